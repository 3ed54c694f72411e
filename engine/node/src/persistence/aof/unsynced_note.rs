//! After a failed sync. The kernel may drop pages that it could not write and report success for the next sync. So
//! writes are refused until the dataset has been written to a new base.
//!
//! If only the process ends before that, the next process reads the file from the kernel's memory, where it looks
//! whole. A note tells it what has happened: an empty file beside the manifest, which is removed when a new base is
//! published. The note need not be durable, because a loss of power also clears the kernel's memory.

use squall_replication::Position;

use super::writer::{LogPosition, Writer};
use super::{AppendLog, FileNames};
use crate::effect::{DiskOp, DiskOwner, DiskQueue, DiskTicket, Effects, FileId, OpenFor};

/// A sync of this file has failed, and no base with its content has been published since.
pub(super) struct FailedSync {
    pub file: FileId,
    pub reason: String,
    /// How far the file was durable before, as a position and as a replication offset.
    pub durable: LogPosition,
    pub position: Option<Position>,
}

/// The note for the next process.
pub(super) struct UnsyncedNote {
    path: String,
    pub may_be_there: bool,
    /// The process exits with this reason when the operation is done.
    ending: Option<(DiskTicket, String)>,
}

impl UnsyncedNote {
    pub fn of(names: &FileNames) -> UnsyncedNote {
        UnsyncedNote { path: names.unsynced_note(), may_be_there: false, ending: None }
    }

    /// Creates the note if there is none, and returns its ticket. If that fails, nothing else changes.
    pub fn leave(&mut self, effects: &mut Effects) -> Option<DiskTicket> {
        if std::mem::replace(&mut self.may_be_there, true) {
            return None;
        }
        let file = effects.next_file();
        let path = self.path.clone();
        let ticket = effects.disk(
            DiskOwner::AppendLog,
            DiskQueue::Meta,
            DiskOp::Open { file, path, mode: OpenFor::Replacing },
        );
        effects.disk(DiskOwner::AppendLog, DiskQueue::Meta, DiskOp::Close { file });
        Some(ticket)
    }

    fn remove(&mut self, effects: &mut Effects) {
        if std::mem::replace(&mut self.may_be_there, false) {
            effects.disk(DiskOwner::AppendLog, DiskQueue::Meta, DiskOp::Remove { path: self.path.clone() });
        }
    }

    /// Whether the process exits as soon as the note exists.
    pub fn is_exit_pending(&self) -> bool {
        self.ending.is_some()
    }

    pub fn owns(&self, own: DiskTicket) -> bool {
        self.ending.as_ref().is_some_and(|(ticket, _)| *ticket == own)
    }

    /// Why the process exits now, if it waited for this operation.
    pub fn done(&mut self, own: DiskTicket) -> Option<String> {
        self.ending.take_if(|(ticket, _)| *ticket == own).map(|(_, reason)| reason)
    }
}

impl AppendLog {
    /// A sync has failed. The process continues, or creates the note and exits.
    pub(super) fn sync_failed(
        &mut self,
        verdict: Result<(), String>,
        effects: &mut Effects,
    ) -> Result<(), String> {
        let ticket = self.unsynced_note.leave(effects);
        self.abort_unsafe_rewrite(effects);
        match (verdict, ticket) {
            (Err(reason), Some(ticket)) => {
                self.unsynced_note.ending = Some((ticket, reason));
                Ok(())
            }
            (verdict, _) => verdict,
        }
    }

    /// A rewrite that has not switched yet would append an increment to data that may be missing, and no process could
    /// read it after a loss of power. Another kind of rewrite replaces it.
    pub(super) fn abort_unsafe_rewrite(&mut self, effects: &mut Effects) {
        let continues = self.rewrite.as_ref().is_some_and(|rewrite| rewrite.is_about_to_continue());
        if continues && self.is_distrusted() {
            self.give_up_rewrite(effects);
        }
    }

    /// Whether only a new base can make the dataset durable.
    pub(super) fn is_distrusted(&self) -> bool {
        self.writer.as_ref().is_some_and(Writer::sync_failed)
    }

    /// A base has been published. The note is removed, unless a sync of the increment after the base has failed.
    pub(super) fn remove_note(&mut self, effects: &mut Effects) {
        if !self.is_distrusted() {
            self.unsynced_note.remove(effects);
        }
    }
}
