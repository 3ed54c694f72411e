//! A lock on nodes.conf, because two processes that share one file would use one node id. nodes.conf is replaced as a
//! whole, so the lock is on a file beside it. It ends with the process. Of several shards, the first has this file.

use std::fs::{File, TryLockError};

use squall_node::Config;

/// Holds the lock until it is dropped. None without a cluster.
pub fn take(config: &Config) -> Result<Option<File>, String> {
    if !config.cluster_enabled {
        return Ok(None);
    }
    let name = &config.cluster_config_file;
    let path = format!("{name}.lock");
    let file = File::options().create(true).truncate(false).write(true).open(&path);
    let file =
        file.map_err(|error| format!("the cluster configuration cannot be locked: {path}: {error}"))?;
    match file.try_lock() {
        Ok(()) => Ok(Some(file)),
        Err(TryLockError::WouldBlock) => Err(format!(
            "the cluster configuration file {name} is used by another server that runs. Each node of a cluster needs \
             one of its own, in another directory or by another 'cluster-config-file'"
        )),
        Err(TryLockError::Error(error)) => {
            Err(format!("the cluster configuration cannot be locked: {path}: {error}"))
        }
    }
}
