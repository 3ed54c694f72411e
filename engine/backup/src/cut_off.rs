//! The note by which a replica tells its backups that it has no link to its primary. Its files alone look like those
//! of a server whose primary is idle.

use std::io::ErrorKind;

use squall_net::OpenMode;
use squall_node::Config;

use crate::error::{About, Result};
use crate::host::DynDisk;
use crate::source::{Source, read_small_file};

/// The file holds the second since which the replica has had no link.
const NOTE: &str = "replica-cut-off";

/// A replica and its primary can share a directory, in which their snapshots have different names.
fn note_beside(snapshot: &str) -> String {
    if snapshot == "dump.rdb" { NOTE.to_owned() } else { format!("{snapshot}.{NOTE}") }
}

/// For a replica in the directory of `disk` that has had no link to its primary since this second.
pub async fn note_cut_off(disk: &dyn DynDisk, config: &Config, since: u64) -> Result<()> {
    let path = note_beside(&config.dbfilename);
    // The note of an earlier process stays, because a restart does not make the data any younger.
    if second_in(disk, &path).await.is_some() {
        return Ok(());
    }
    // A server that keeps no data in its directory must not leave anything else there.
    let exists = async |path: &str| disk.open(path, OpenMode::Read).await.is_ok();
    if !exists(&config.dbfilename).await && !exists(&Source::of(config, None).manifest).await {
        return Ok(());
    }
    let note = disk.open(&path, OpenMode::Truncate).await.about(&path)?;
    note.append(format!("{since}\n").into()).await.about(&path)
}

/// For a server in the directory of `disk` that is a primary, or receives the writes of one.
pub async fn note_not_cut_off(disk: &dyn DynDisk, config: &Config) -> Result<()> {
    let path = note_beside(&config.dbfilename);
    match disk.remove(&path).await {
        // A file system that is mounted for reading refuses the removal before it looks for the file.
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::ReadOnlyFilesystem) => Ok(()),
        removed => removed.about(&path),
    }
}

/// The second since which the server of `source` has had no link to its primary.
pub(crate) async fn cut_off_since(disk: &dyn DynDisk, source: &Source) -> Option<u64> {
    second_in(disk, &source.path_of(&note_beside(&source.snapshot))).await
}

/// None unless the file has a whole line.
async fn second_in(disk: &dyn DynDisk, path: &str) -> Option<u64> {
    let text = read_small_file(disk, path).await.ok()??;
    std::str::from_utf8(&text).ok()?.strip_suffix('\n')?.parse().ok()
}
