//! The reachable items that `squall-sentinel` defines.

fn fields_of_config_error_2(it: &squall_sentinel::ConfigError) {
    let _: usize = it.line_number;
    let _: String = it.line;
    let _: String = it.message;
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

fn fields_of_connection_id(it: &squall_sentinel::ConnectionId) {
    let _: u64 = it.0;
}

fn traits_of_connection_id(
    it: squall_sentinel::ConnectionId,
) -> impl Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash
{
    it
}

fn match_script_end(it: &squall_sentinel::ScriptEnd) {
    match *it {
        squall_sentinel::ScriptEnd::Exited { .. } => {}
        squall_sentinel::ScriptEnd::Killed { .. } => {}
        squall_sentinel::ScriptEnd::NotStarted { .. } => {}
        _ => {}
    }
}

fn variants_of_script_end(it: &squall_sentinel::ScriptEnd) {
    if let squall_sentinel::ScriptEnd::Exited { 0: field, .. } = it {
        let _: &i32 = field;
    }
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
