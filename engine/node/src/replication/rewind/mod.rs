//! A replica whose history has parted from its primary's, such as an old primary after a failover: it gives up the
//! writes that the new primary never got, and takes only the keys that differ. `squall-replication` has the messages.
//!
//! - `source`: the primary's side; `target`: the replica's side.

mod source;
mod target;

use squall_commands::Engine;

pub(super) use self::source::Rewind;
pub(crate) use self::target::Changes;
pub(super) use self::target::IncomingChanges;
use super::Replication;
use super::primary_link::PrimaryLink;

/// With more keys than this that differ, in bytes, the whole dataset is sent.
const CHANGES_BYTES_MAX: usize = 16 << 20;

impl Replication {
    /// Tells the journal at which offset the dataset is, unless the dataset is ahead of the stream just now.
    pub(super) fn mark_journal(&self, engine: &mut Engine) {
        let data = &mut engine.data;
        if !data.loading {
            data.observer.journal.keep_history(self.primary.has_backlog());
            let is_ahead = !data.propagation.is_empty()
                || data.propagation.has_unfinished_request()
                || self.upstream.link().is_some_and(PrimaryLink::is_executing);
            if !is_ahead {
                data.observer.journal.reached(self.offset());
            }
        }
        data.observer.journal.trim();
    }
}
