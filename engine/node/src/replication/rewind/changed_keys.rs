//! The keys that have changed since a replication offset, from the dataset's journal. It may name more keys than have
//! changed: a copy of such a key does no harm.

use std::collections::BTreeSet;

use squall_commands::{Change, Engine, JournalPosition};
use squall_replication::ReplOffset;

/// A key, after the number of its database.
pub(in super::super) type KeyInDb = (usize, Vec<u8>);

const TOO_OLD: &str = "the changes since the histories parted are not known any more";

pub(super) struct ChangedKeys {
    pub keys: BTreeSet<KeyInDb>,
    /// How far the journal has been read.
    read: JournalPosition,
}

impl ChangedKeys {
    pub fn since(engine: &Engine, offset: ReplOffset) -> Result<ChangedKeys, &'static str> {
        if engine.data.site.is_some() {
            return Err("a site keeps versions beside its keys");
        }
        let read = engine.data.journal.position_at(offset.0).ok_or(TOO_OLD)?;
        Ok(ChangedKeys { keys: BTreeSet::new(), read })
    }

    /// Reads up to `count` changes, and returns whether no more are left. The error says why keys are not enough.
    pub fn read(&mut self, engine: &Engine, count: usize) -> Result<bool, &'static str> {
        let journal = &engine.data.journal;
        for (change, next) in journal.since(self.read).ok_or(TOO_OLD)?.take(count) {
            let Change::Key(db, key) = change else { return Err("more than keys has changed") };
            self.keys.insert((db, key.to_vec()));
            self.read = next;
        }
        Ok(self.read == journal.end())
    }
}
