//! A merge of shards whose new files could not be written at the start, usually because the disk was full.
//!
//! The node then serves the merged data from memory, and the files of the shards stay valid. It saves as any
//! node does, which ends with renaming a finished file to `dbfilename` or to the manifest. The first such rename
//! goes through the journal, together with the removal of the old files. Otherwise a crash could leave both
//! datasets, and the next start could not tell which is newer.

use squall_net::{Disk, Host};
use squall_node::check::Manifest;
use squall_node::resharding::Layout;
use squall_node::{Config, LogLevel};
use tokio::sync::Mutex;

use super::files;
use super::resharding::{Failure, Resharder};
use crate::driver::Driver;

/// Locked during the commit, because a snapshot and a log can be finished at the same time.
pub(crate) type LateMerge = Mutex<Option<Box<Unmerged>>>;

/// The shards that are still on the disk.
pub(crate) struct Unmerged {
    pub layout: Layout,
    /// The configuration at the start, which tells which of their files were loaded.
    pub config: Config,
}

/// Carries out a rename that completes the merge. Returns `None` for any other rename.
pub(crate) async fn commit_with<H: Host>(
    driver: &Driver<H>,
    from: &str,
    to: &str,
) -> Option<Result<(), String>> {
    let mut pending = driver.late_merge.lock().await;
    let Unmerged { layout, config } = pending.as_deref()?;
    let is_manifest = to == files::manifest_of(config);
    // A snapshot under a name from CONFIG SET replaces nothing. A restart with the same configuration would not
    // load it, and still needs the files of the shards.
    if !is_manifest && to != config.dbfilename {
        return None;
    }
    let disk = driver.host.disk();
    let new_log = if is_manifest { files_of_manifest(disk, from).await } else { Vec::new() };
    let resharder = Resharder::new(&driver.host, config, &*driver.log);
    let stored = if is_manifest && !config.appendonly {
        // A restart with the same configuration would not load this log, and would find no snapshot either.
        Err(Failure::Uncommitted("the files of the shards are not merged yet. Run SAVE first".to_owned()))
    } else {
        resharder.store_saved(layout, from, to).await
    };
    match stored {
        Ok(()) => {
            resharder.say(LogLevel::Notice, "The files of the shards are merged now");
            *pending = None;
            Some(Ok(()))
        }
        Err(Failure::Uncommitted(reason)) => {
            discard(disk, &new_log).await;
            Some(Err(reason))
        }
        Err(Failure::Incomplete(reason)) => {
            // The node must not hear of the failure. It would remove its new files, which are now the valid
            // ones.
            resharder.say(LogLevel::Warning, &format!("Can't complete the resharding: {reason}"));
            driver.exit(1);
            std::future::pending().await
        }
    }
}

/// The paths of the files that the manifest at `path` names, as far as it can be read.
async fn files_of_manifest(disk: &impl Disk, path: &str) -> Vec<String> {
    let text = files::read(disk, path).await.ok().flatten().unwrap_or_default();
    let manifest = Manifest::parse(&text).unwrap_or_default();
    manifest.files().map(|file| files::join(files::parent(path), &file.name)).collect()
}

/// Removes a log that could not be committed. The node keeps its files, since it cannot know whether a failed rename
/// has taken effect, and writes new ones at each attempt. They would use up whatever room the operator makes.
async fn discard(disk: &impl Disk, new_log: &[String]) {
    // A commit can have taken effect although the disk has reported an error. The new log is then the only data.
    let are_shards_valid = files::exists(disk, Layout::JOURNAL).await == Ok(false)
        && files::exists(disk, Layout::FILE).await == Ok(true);
    if are_shards_valid {
        for path in new_log {
            let _ = disk.remove(path).await;
        }
    }
}
