//! The limit on open files, which has to allow `maxclients` connections beside the files of the server itself.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use squall_node::Config;

/// Listeners, links, data files, the event loop.
const OWN_FILES: u64 = 32;
/// The event loop of an I/O thread.
const FILES_PER_WORKER: u64 = 8;
/// Each node of a cluster has a link in both directions, and a second handle to each.
const FILES_PER_NODE: u64 = 4;
/// Clusters may be larger. Most of those that run with a low limit are not.
const NODES: u64 = 64;

/// Raises the limit as far as it goes, because CONFIG SET can ask for more clients and threads later. If it does not
/// suffice, lowers `maxclients` and returns a warning.
pub fn raise_limit(config: &mut Config) -> Option<String> {
    let reserved = reserved(config);
    let wanted = u64::from(config.maxclients) + reserved;
    let limit = getrlimit(Resource::Nofile);
    let maximum = limit.maximum.unwrap_or(u64::MAX);
    if maximum < wanted {
        // Only a privileged process may do this.
        let _ = setrlimit(Resource::Nofile, Rlimit { current: Some(wanted), maximum: Some(wanted) });
    } else {
        let _ = setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, maximum: limit.maximum });
    }
    let got = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    if got < maximum.min(wanted) {
        // Some systems refuse the maximum, but not what is needed.
        let _ = setrlimit(
            Resource::Nofile,
            Rlimit { current: Some(maximum.min(wanted)), maximum: limit.maximum },
        );
    }
    let got = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    if got >= wanted {
        return None;
    }
    let fitting = clients_max(config);
    let wish = config.maxclients;
    config.maxclients = u32::try_from(fitting).unwrap_or(u32::MAX);
    Some(format!(
        "The limit on open files is {got} and cannot be raised to {wanted}: maxclients is {fitting} instead of {wish}. \
         Raise it with 'ulimit -n' or the service's LimitNOFILE."
    ))
}

/// How many clients there are files for.
pub fn clients_max(config: &Config) -> u64 {
    let limit = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    limit.saturating_sub(reserved(config)).max(1)
}

/// Files that are not clients' connections.
fn reserved(config: &Config) -> u64 {
    let workers = u64::from(config.io_threads).saturating_sub(1);
    let nodes = if config.has_cluster_bus() { NODES } else { 0 };
    u64::from(config.shards) * (OWN_FILES + nodes * FILES_PER_NODE) + workers * FILES_PER_WORKER
}
