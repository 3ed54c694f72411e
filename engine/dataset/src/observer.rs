//! The one observer of changes. The write methods of [`Dataset`] report each changed key, and handlers add what only they
//! know: the elements that they have chosen, and their edits.
//!
//! Rewinds and slot migrations read the keys in the journal. A consumer that propagates changes in place of commands takes
//! them with their details after each command. Nothing is kept that no consumer has asked for.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use squall_store::stream::StreamId;
use squall_store::{End, Slot};

use crate::edits::{EditEncoder, Edits, IntegerWrite};
use crate::{Dataset, Journal, UnwrittenKeys};

#[derive(Default)]
pub struct Observer {
    pub journal: Journal,
    pub unwritten: UnwrittenKeys,
    pub keeps_changes: bool,
    /// What the consumer has yet to take.
    pub changes: Vec<KeyChange>,
    /// Set while the running command may report edits.
    pub edit_encoder: Option<EditEncoder>,
    pub edits: BTreeMap<(usize, Vec<u8>), Edits>,
    /// In a cluster: the slots whose changes the consumer propagates.
    pub consumed_slots: Vec<RangeInclusive<Slot>>,
    /// The memory that the consumer had beside the keys when the command began.
    pub consumer_bytes: usize,
}

pub struct KeyChange {
    pub db: usize,
    pub key: Vec<u8>,
    pub elements: Option<ElementChange>,
}

/// What a command has done to the elements of one collection.
pub enum ElementChange {
    RemovedMembers(Vec<Vec<u8>>),
    /// These members of a sorted set have been added, or have got a new score.
    PutMembers(Vec<Vec<u8>>),
    /// These integers within a string have been written, in this order.
    Integers(Vec<IntegerWrite>),
    /// A list has grown or shrunk at this end.
    AtEnd(End),
    /// So many elements have left a list at the first end, and come back at the second.
    Rotated(usize, End, End),
    /// A list begins at this index now, which counts from the end if it is negative. It may also end earlier.
    Trimmed(i64),
    Replaced(usize, Vec<u8>),
    Inserted(usize, Vec<u8>),
    RemovedAt(Vec<usize>),
    /// A producer's message has become an entry of a stream.
    Produced {
        producer: Vec<u8>,
        message: Vec<u8>,
        id: StreamId,
    },
}

impl Observer {
    #[inline(always)]
    pub(crate) fn record_key(&mut self, db: usize, key: &[u8]) {
        self.journal.record_key(db, key);
        self.unwritten.note_key(key);
        if self.keeps_changes {
            self.keep(db, key);
        }
    }

    #[inline(never)]
    fn keep(&mut self, db: usize, key: &[u8]) {
        self.changes.push(KeyChange { db, key: key.to_vec(), elements: None });
    }

    /// Each changed key once, in order.
    pub fn take_changes(&mut self) -> Vec<KeyChange> {
        let mut changes = std::mem::take(&mut self.changes);
        // The sort is stable, so the first report of a key stays, which has its elements.
        changes.sort_by(|one, other| (one.db, &one.key).cmp(&(other.db, &other.key)));
        changes.dedup_by(|one, other| (one.db, &one.key) == (other.db, &other.key));
        changes
    }
}

impl Dataset {
    /// After the change of a key is recorded: tells all that the command has done to its elements.
    #[inline(always)]
    pub fn record_elements(&mut self, db: usize, key: &[u8], elements: impl FnOnce() -> ElementChange) {
        if self.observer.keeps_changes
            && let Some(change) = self.observer.changes.iter_mut().find(|it| it.db == db && it.key == key)
        {
            change.elements = Some(elements());
        }
    }
}
