//! Tells a server how much memory the process may use, of which `maxmemory 75%` is a share.

use squall_net::real::platform;
use squall_node::Config;

/// Enters the present limit into the configuration. If `maxmemory` is a percentage, this returns a line for the log
/// that says of what, because a container's limit can be hidden from the process.
pub fn apply(config: &mut Config) -> Option<String> {
    let limit = platform::memory_limit_bytes()?;
    config.set_memory_limit(limit);
    let percent = config.maxmemory_percent?;
    let whole = if Some(limit) == platform::total_memory_bytes() {
        "the whole machine's memory, since no control group shows a lower limit"
    } else {
        "the memory limit of the control group"
    };
    Some(format!("maxmemory is {} bytes: {percent}% of {whole}", config.maxmemory_bytes))
}
