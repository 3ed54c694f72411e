//! `--keep-expired`: a server deletes the restored keys whose time to live has passed since. Which keys those are is known
//! only at the end of the log. So the dataset is loaded here, by the server's own code, and saved without these times.

use squall_net::OpenMode;
use squall_node::check::ExpiredBetween;

use super::files::unfinished;
use super::load::load;
use crate::error::{About, BackupError, Result};
use crate::host::DynHost;

/// Loads `files`, a value of `preload-file`. If anything has expired in this time, it writes the dataset to `base`. Returns
/// the number of changed keys.
pub(super) async fn rewrite_without_expiry(
    host: &dyn DynHost,
    files: &str,
    base: &str,
    between: ExpiredBetween,
) -> Result<u64> {
    let mut dataset = load(host, files, &|| Ok(()))
        .await
        .map_err(|why| BackupError::Failed(format!("--keep-expired cannot load the dataset: {why}")))?;
    let kept_keys = dataset.keep_expired(between);
    if kept_keys == 0 {
        return Ok(0);
    }
    let written = unfinished(base);
    let file = host.disk().open(&written, OpenMode::Truncate).await.about(&written)?;
    loop {
        let (slices, is_last) = dataset.snapshot_slice();
        for slice in slices {
            file.append(slice).await.about(&written)?;
        }
        if is_last {
            break;
        }
    }
    file.sync().await.about(&written)?;
    host.disk().rename(&written, base).await.about(base)?;
    Ok(kept_keys)
}
