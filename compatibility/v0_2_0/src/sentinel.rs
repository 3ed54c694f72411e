//! The reachable items that `squall-sentinel` defines.

use crate::any;

/// `squall_sentinel::ConfigError` is exhaustive.
fn fields_of_config_error_2(it: &squall_sentinel::ConfigError) {
    let _: squall_sentinel::ConfigError = squall_sentinel::ConfigError {
        line_number: any::<usize>(),
        line: any::<String>(),
        message: any::<String>(),
    };
}

fn traits_of_config_error_2(
    it: squall_sentinel::ConfigError,
) -> impl Clone + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display
{
    it
}

fn traits_of_sentinel_config(
    it: squall_sentinel::SentinelConfig,
) -> impl Clone + Default + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn sentinel_config_parse(
    text: &[u8],
) -> Result<squall_sentinel::SentinelConfig, squall_sentinel::ConfigError> {
    squall_sentinel::SentinelConfig::parse(text)
}

fn sentinel_config_check(
    text: &[u8],
) -> (squall_sentinel::SentinelConfig, Vec<squall_sentinel::ConfigError>) {
    squall_sentinel::SentinelConfig::check(text)
}

fn sentinel_config_groups<'this>(
    this: &'this squall_sentinel::SentinelConfig,
) -> impl Iterator<Item = &'this str> {
    squall_sentinel::SentinelConfig::groups(this)
}

/// `squall_sentinel::ConnectionId` is exhaustive.
fn fields_of_connection_id(it: &squall_sentinel::ConnectionId) {
    let _: squall_sentinel::ConnectionId = squall_sentinel::ConnectionId(any::<u64>());
}

fn traits_of_connection_id(
    it: squall_sentinel::ConnectionId,
) -> impl Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash
{
    it
}

/// `squall_sentinel::ScriptEnd` is exhaustive.
fn match_script_end(it: &squall_sentinel::ScriptEnd) {
    match *it {
        squall_sentinel::ScriptEnd::Exited { .. } => {}
        squall_sentinel::ScriptEnd::Killed { .. } => {}
        squall_sentinel::ScriptEnd::NotStarted { .. } => {}
    }
}

fn variants_of_script_end(it: &squall_sentinel::ScriptEnd) {
    let _: squall_sentinel::ScriptEnd = squall_sentinel::ScriptEnd::Exited(any::<i32>());
    let _: squall_sentinel::ScriptEnd = squall_sentinel::ScriptEnd::Killed;
    let _: squall_sentinel::ScriptEnd = squall_sentinel::ScriptEnd::NotStarted;
}

fn traits_of_script_end(
    it: squall_sentinel::ScriptEnd,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn traits_of_sentinel(it: squall_sentinel::Sentinel) -> impl Send + Sync + Unpin {
    it
}

fn sentinel_poll_timeout(this: &squall_sentinel::Sentinel) -> Option<squall_sim::Mono> {
    squall_sentinel::Sentinel::poll_timeout(this)
}

fn sentinel_is_stranger(this: &squall_sentinel::Sentinel, connection: squall_sentinel::ConnectionId) -> bool {
    squall_sentinel::Sentinel::is_stranger(this, connection)
}

fn sentinel_primary_of(this: &squall_sentinel::Sentinel, group: &str) -> Option<(String, u16)> {
    squall_sentinel::Sentinel::primary_of(this, group)
}
