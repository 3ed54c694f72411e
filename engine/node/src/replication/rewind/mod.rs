//! The rewind of a replica whose history has parted from its primary's, such as a former primary after a
//! failover. The replica gives up the writes that the new primary never got, and fetches only the keys that
//! differ. `squall-replication` has the messages.
//!
//! # Terms
//!
//! - The **common position** is the last one that both histories contain.
//! - The **journal** lists the keys that a server has changed, with marks for replication offsets.
//! - The **keys that differ** are those that either server has changed since the common position. The
//!   **changes** are the commands that give these keys the primary's values.
//!
//! # The normal course
//!
//! 1. The primary answers PSYNC with its replication ids, from which the replica finds the common position.
//! 2. The replica sends PSYNC again, with the keys that it has changed since then (`target`).
//! 3. The primary adds the keys from its own journal, copies all of them in slices, and sends the changes
//!    (`source`).
//! 4. The replica checks the changes, executes them in one turn, and follows the stream from there
//!    (`target`).
//!
//! A full sync takes over if a journal does not reach back far enough, if too much differs, or if something
//! other than keys has changed. The table of requests across shards is the exception: it changes too often for that, and is
//! replaced as a whole.

mod source;
mod target;

use squall_commands::Engine;

pub(super) use self::source::Rewind;
pub(crate) use self::target::Changes;
pub(super) use self::target::IncomingChanges;
use super::Replication;
use super::primary_link::PrimaryLink;

/// If the copies of the keys that differ take more bytes than this, the whole dataset is sent.
const CHANGES_BYTES_MAX: usize = 16 << 20;

impl Replication {
    /// Marks the current offset in the journal, unless the dataset has changes that the offset does not count
    /// yet. Those would lie before the mark, and a rewind to this offset would miss their keys.
    pub(super) fn mark_journal(&self, engine: &mut Engine) {
        let data = &mut engine.data;
        if !data.loading {
            data.observer.journal.keep_history(self.primary.has_backlog());
            let is_ahead = !data.propagation.is_empty()
                || data.propagation.has_unfinished_request()
                || self.role.link().is_some_and(PrimaryLink::is_executing);
            if !is_ahead {
                data.observer.journal.reached(self.offset());
            }
        }
        data.observer.journal.trim();
    }
}
