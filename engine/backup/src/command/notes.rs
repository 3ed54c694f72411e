//! The files in a server's directory by which a backup tells the server how far it is, for INFO and the metrics. Another
//! user, or a directory that is mounted for reading, cannot leave them.
#![allow(clippy::disallowed_methods, reason = "the notes are for the server's process, not for the backup")]

use std::cell::Cell;
use std::path::Path;
use std::time::UNIX_EPOCH;

use squall_node::check::LAST_BACKUP_NOTE;

/// It holds the second up to which `--follow` has shipped the log. It stays when that process ends, so the lag grows.
const FOLLOW_NOTE: &str = "backup-follows";

pub(super) struct FollowNote {
    path: String,
    /// There was no note before this process.
    is_first: bool,
    has_warned: Cell<bool>,
}

impl FollowNote {
    /// The lag counts from now, unless an earlier process has left a note.
    pub fn begin(directory: &str, now: u64) -> FollowNote {
        let path = format!("{directory}/{FOLLOW_NOTE}");
        let note = FollowNote { is_first: !Path::new(&path).exists(), path, has_warned: Cell::new(false) };
        if note.is_first {
            note.update(now);
        }
        note
    }

    pub fn update(&self, second: u64) {
        // The server must never read half a number.
        let unfinished = format!("{}.next", self.path);
        let written = std::fs::write(&unfinished, format!("{second}\n"));
        if let Err(error) = written.and_then(|()| std::fs::rename(&unfinished, &self.path))
            && !self.has_warned.replace(true)
        {
            eprintln!("{}: {error}. The server cannot show the lag of this backup.", self.path);
        }
    }

    /// The server has never been followed after all.
    pub fn withdraw(&self) {
        if self.is_first {
            let _ = std::fs::remove_file(&self.path);
        }
    }
}

pub(super) fn note_backup(directory: &str, backup: &str) {
    let _ = std::fs::write(format!("{directory}/{LAST_BACKUP_NOTE}"), format!("{backup}\n"));
}

/// When the server in the current directory was backed up last, in seconds since 1970.
pub fn last_backup() -> Option<u64> {
    let modified = std::fs::metadata(LAST_BACKUP_NOTE).and_then(|note| note.modified()).ok()?;
    Some(modified.duration_since(UNIX_EPOCH).ok()?.as_secs())
}

/// The second up to which its log has been shipped. None if it is not followed.
pub fn followed_until() -> Option<u64> {
    std::fs::read_to_string(FOLLOW_NOTE).ok()?.trim().parse().ok()
}
