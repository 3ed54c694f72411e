//! What the commands have to tell, and the choice between text and JSON.

use std::cell::Cell;
use std::io::IsTerminal;

use super::{json, output};
use crate::choice::RestoreRequest;
use crate::cluster::RestoredCluster;
use crate::error::{BackupError, StorageFault};
use crate::list::Listed;
use crate::make::Made;
use crate::pace::Progress;
use crate::restore::Restored;
use crate::retention::Removed;
use crate::source::Source;
use crate::verify::Verified;

pub(super) enum Report<'a> {
    /// The backup of a cluster has no source.
    Made(&'a Made, Option<&'a Source>),
    /// The server of a backup is a replica that has had no link to its primary since this second.
    CutOff {
        since: u64,
        now: u64,
    },
    /// The result of `--keep` after a backup.
    Removed(Removed),
    Pruned(Removed),
    WouldPrune(&'a [String]),
    Listed(&'a [Listed]),
    Verified(&'a [Verified]),
    Restored {
        restored: &'a Restored,
        directory: &'a str,
        request: &'a RestoreRequest,
    },
    WouldRestore {
        restored: &'a Restored,
        directory: &'a str,
        request: &'a RestoreRequest,
    },
    /// The number of restored keys, or why it is unknown.
    Counted(&'a Result<u64, String>),
    RestoredCluster(&'a RestoredCluster),
    WouldRestoreCluster(&'a RestoredCluster),
    /// A continuous backup goes on after this error.
    Retrying(&'a BackupError),
    Recovered,
    Stopping,
    Stopped,
    /// The command ends with this error.
    Failed(&'a BackupError),
}

pub(super) struct Printer {
    prints_json: bool,
    /// Progress is shown on a terminal, up to the first report. A continuous backup has no end to make progress to after it.
    may_show_progress: Cell<bool>,
    is_progress_shown: Cell<bool>,
}

impl Printer {
    pub fn new(prints_json: bool) -> Printer {
        let may_show_progress = Cell::new(std::io::stderr().is_terminal());
        Printer { prints_json, may_show_progress, is_progress_shown: Cell::new(false) }
    }

    pub fn show_progress(&self, progress: &Progress) {
        if self.may_show_progress.get() && output::show_progress(progress) {
            self.is_progress_shown.set(true);
        }
    }

    pub fn print(&self, report: &Report<'_>) {
        self.may_show_progress.set(false);
        output::clear_progress(self.is_progress_shown.take());
        if self.prints_json {
            output::say(&json::of(report).to_string());
        } else {
            output::print(report);
        }
    }
}

/// Adds the way out to the error of a backup whose target is full.
pub(super) fn advise_pruning(error: BackupError) -> BackupError {
    if !error.is(StorageFault::Full) {
        return error;
    }
    let advice = "To make room, run --prune-backups with a lower --keep";
    BackupError::Storage(StorageFault::Full, format!("{error}. {advice}"))
}
