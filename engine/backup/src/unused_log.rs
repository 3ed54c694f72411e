//! An append-only file that its server has left behind, and that no backup may take for the data.
//!
//! A server that runs without the log in its directory leaves a note beside the manifest. The note is one line with
//! the hash of the manifest, the size of the increments, and the server's `dbfilename`. It lapses when the log changes,
//! because some server then uses that log. Earlier releases wrote only the hash.

use std::io::ErrorKind;

use squall_net::OpenMode;
use squall_node::Config;
use squall_node::check::Manifest;
use squall_node::resharding::Layout;

use crate::error::{About, Result};
use crate::host::{DynDisk, DynHost};
use crate::key::hash;
use crate::source::{Source, SourceFiles, read_small_file};

/// For a server that has started in the directory of `disk`. If it does not use the append-only file that lies there,
/// this leaves the note. Otherwise it removes the note.
pub async fn note_whether_log_is_used(disk: &dyn DynDisk, config: &Config) -> Result<()> {
    let manifest = Source::of(config, None).manifest;
    let path = note_beside(&manifest);
    if config.appendonly {
        return match disk.remove(&path).await {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            removed => removed.about(&path),
        };
    }
    let text = read_small_file(disk, &manifest).await?;
    // A server with shards has a placeholder here, which never changes.
    let Some(text) = text.filter(|text| text != Layout::PLACEHOLDER) else { return Ok(()) };
    let line = format!("{} {}", state_of_log(disk, &manifest, &text).await, config.dbfilename);
    let note = disk.open(&path, OpenMode::Truncate).await.about(&path)?;
    note.append(line.into()).await.about(&path)
}

impl Source {
    /// Whether this server runs without the log that has this `manifest`.
    pub(crate) async fn is_log_unused(&self, host: &dyn DynHost, manifest: &[u8]) -> Result<bool> {
        let Some(noted_snapshot) = self.noted_snapshot(host.disk(), manifest).await? else {
            return Ok(false);
        };
        // The note may be that of a second server in the directory, while the log's own server is idle.
        let is_own = noted_snapshot == self.snapshot;
        Ok(match (self.has_log, self.open_snapshot(host).await) {
            (Some(true), Ok(snapshot)) if is_own => {
                self.open_as_named(host, manifest).await.is_none_or(|log| snapshot.is_later_than(&log))
            }
            // The server without the log has saved nothing, and the log has gone on after this snapshot.
            (_, Ok(snapshot)) if snapshot.header.is_beside_log => false,
            (Some(true), _) | (None, Ok(_)) => is_own,
            // Nothing speaks for the log. It is better to fail for the lack of a snapshot than to copy old data.
            (None, Err(_)) | (Some(false), _) => true,
        })
    }

    /// The `dbfilename` of the server that has left a note. None if there is no note, or if it has lapsed.
    async fn noted_snapshot(&self, disk: &dyn DynDisk, manifest: &[u8]) -> Result<Option<String>> {
        let path = self.path_of(&self.manifest);
        let Some(note) = read_small_file(disk, &note_beside(&path)).await? else { return Ok(None) };
        if note == hash(manifest) {
            return Ok(Some(self.snapshot.clone()));
        }
        let state = state_of_log(disk, &path, manifest).await + " ";
        Ok(String::from_utf8_lossy(&note).strip_prefix(&state).map(str::to_owned))
    }

    /// The files that a `manifest` names. None if they cannot be read.
    async fn open_as_named(&self, host: &dyn DynHost, manifest: &[u8]) -> Option<SourceFiles> {
        let manifest = Manifest::parse(manifest).ok()?;
        self.open_files_of(host.disk(), &manifest, host.now().unix_seconds()).await.ok()?
    }
}

/// The part of the note that changes with each write to the log. `manifest` is the content of the file at `path`.
async fn state_of_log(disk: &dyn DynDisk, path: &str, manifest: &[u8]) -> String {
    let folder = path.rsplit_once('/').map_or(".", |(folder, _)| folder);
    let mut bytes = 0;
    for increment in Manifest::parse(manifest).unwrap_or_default().increments {
        if let Ok(file) = disk.open(&format!("{folder}/{}", increment.name), OpenMode::Read).await {
            bytes += file.len().await.unwrap_or(0);
        }
    }
    format!("{} {bytes}", hash(manifest))
}

fn note_beside(manifest: &str) -> String {
    format!("{}.unused", manifest.trim_end_matches(".manifest"))
}
