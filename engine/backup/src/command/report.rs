//! What the commands have to tell, and the choice between text and JSON.

use indicatif::{ProgressBar, ProgressStyle};
use squall_clock::Nanos;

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

/// A short operation shows no progress.
const QUIET: Nanos = Nanos::from_secs(2);
const PROGRESS_TEMPLATE: &str = "{percent} % of {decimal_total_bytes}, {decimal_bytes_per_sec}";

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
    progress_bar: ProgressBar,
}

impl Printer {
    pub fn new(prints_json: bool) -> Printer {
        let style = ProgressStyle::with_template(PROGRESS_TEMPLATE).expect("the template is valid");
        Printer { prints_json, progress_bar: ProgressBar::no_length().with_style(style) }
    }

    pub fn show_progress(&self, progress: &Progress) {
        if progress.elapsed >= QUIET && !self.progress_bar.is_finished() {
            self.progress_bar.update(|state| {
                state.set_len(progress.total_bytes);
                state.set_pos(progress.done_bytes);
            });
        }
    }

    pub fn print(&self, report: &Report<'_>) {
        if !self.progress_bar.is_finished() {
            self.progress_bar.finish_and_clear();
        }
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
