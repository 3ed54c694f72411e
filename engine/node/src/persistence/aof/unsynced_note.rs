//! Recovery from a failed sync. The kernel may drop pages that it could not write, and report success for the
//! next sync. So writes are refused until the dataset has been written to a new base.
//!
//! A restart of the process must not forget the failure:
//!
//! 1. A sync fails, and the process exits before it has a new base.
//! 2. The next process reads the file from the page cache, where it looks intact, and appends to it.
//! 3. The power fails. The file now has a hole in front of writes that counted as durable.
//!
//! The server therefore leaves a **note**: an empty file beside the manifest, which is removed when a new
//! base is published. The note need not be durable, because a power failure also clears the page cache.
//!
//! A disk that fails a sync may refuse the note as well. So a start that finds no note compares the end of the log
//! with the disk. That is only the second choice, because it drops the pages that have the missing writes.

use squall_replication::Position;

use super::writer::{LogPosition, Writer};
use super::{AppendLog, FileNames};
use crate::effect::{DiskOp, DiskOwner, DiskQueue, DiskTicket, Effects, FileId, OpenFor};

/// A sync of this file has failed, and no base with its content has been published since.
pub(super) struct FailedSync {
    pub file: FileId,
    pub reason: String,
    /// The position up to which the log was durable before the failure.
    pub durable: LogPosition,
    /// The replication position that corresponds to `durable`.
    pub position: Option<Position>,
}

/// The note for the next process.
pub(super) struct UnsyncedNote {
    path: String,
    pub may_be_there: bool,
    /// The operation that creates the note, and the reason with which the process exits after it.
    ending: Option<(DiskTicket, String)>,
}

impl UnsyncedNote {
    pub fn of(names: &FileNames) -> UnsyncedNote {
        UnsyncedNote { path: names.unsynced_note(), may_be_there: false, ending: None }
    }

    /// Creates the note, and returns the ticket of that operation. Returns `None` if the note may exist
    /// already. A failure to create it is ignored.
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
    /// Leaves the note after a failed sync. If the writer's `verdict` is to exit, the exit is put off until
    /// the note exists, so that the next process finds it.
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

    /// Gives up a continuing rewrite that has not switched yet, if the log is distrusted. A renewing rewrite
    /// takes its place. Otherwise the log could become unloadable:
    ///
    /// 1. A failed sync leaves a hole in the old increment.
    /// 2. The writer switches, and appends to the new increment, which the manifest names.
    /// 3. The power fails. The loader cannot cut at the hole, because a file with content follows.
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

    /// Removes the note after a base has been published, unless a sync of the new increment has failed too.
    pub(super) fn remove_note(&mut self, effects: &mut Effects) {
        if !self.is_distrusted() {
            self.unsynced_note.remove(effects);
        }
    }
}
