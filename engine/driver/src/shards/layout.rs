//! Where the shards keep their files.

use squall_net::{Disk, Host};
use squall_node::Config;

use crate::LogLine;

/// Returns the folder of each shard. None: the server runs as one ordinary node, in `dir` itself.
pub(super) async fn prepare(
    host: &impl Host,
    _config: &Config,
    count: u16,
    _log: &dyn Fn(LogLine<'_>),
) -> Result<Vec<String>, String> {
    let folders: Vec<_> = (0..count).filter(|_| count > 1).map(|index| format!("shard-{index}")).collect();
    for folder in &folders {
        host.disk().create_dir(folder).await.map_err(|error| format!("{folder}: {error}"))?;
        host.disk().sync_dir(".").await.map_err(|error| error.to_string())?;
    }
    Ok(folders)
}
