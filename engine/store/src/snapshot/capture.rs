//! What a database has captured for a running snapshot: its content when the snapshot began.
//!
//! An entry is captured by the snapshot or by the first write to it, whichever comes first: it is encoded,
//! and marked in its segment. Large values are only referenced, and encoded later by the snapshot. So a write
//! waits for one small value to be encoded, or for those of a segment if it splits the segment.

use std::collections::VecDeque;
use std::ops::RangeInclusive;

use bytes::{Bytes, BytesMut};

use super::{Loan, Loans, SnapshotOptions};
use crate::dict::{SEGMENT_ENTRIES_MAX, Segment};
use crate::entry::{Entry, Value};
use crate::rdb::{UnreadableKey, has_to_be_sliced, put_entry_head, put_value};
use crate::{Slot, slot_of};

/// Larger strings and collections are encoded later.
const IMMEDIATE_BYTES_MAX: usize = 1024;
/// Encoded entries are stored in chunks of this size, which one more entry may exceed. A single growing
/// buffer would be copied while clients wait.
const CHUNK_BYTES: usize = 64 * 1024;

pub(crate) struct Capture {
    /// The database's number when the snapshot began.
    pub(super) number: usize,
    /// Its number of keys at that time, and how many of them had an expiry time.
    pub(super) keys: usize,
    pub(super) volatile: usize,
    /// Marks captured entries.
    epoch: u32,
    pub options: SnapshotOptions,
    /// Entries in RDB format.
    pub(super) encoded: Encoded,
    /// About how many entries `encoded` has.
    pub(super) encoded_keys: u64,
    /// Entries whose values still have to be encoded.
    pub(super) deferred: Vec<DeferredEntry>,
    pub loans: Loans,
    /// Only the keys of these slots are written.
    pub slots: Option<RangeInclusive<Slot>>,
    /// The first captured key that the reader of the snapshot cannot load.
    pub(super) unreadable: Option<UnreadableKey>,
    /// The cursor: all entries at lower positions are captured.
    position: u64,
}

/// A sequence of bytes in chunks.
#[derive(Default)]
pub(super) struct Encoded {
    full: VecDeque<BytesMut>,
    tail: BytesMut,
}

/// An entry with a large value.
pub(super) struct DeferredEntry {
    /// The RDB format of everything before the value.
    pub head: BytesMut,
    pub value: DeferredValue,
}

pub(super) enum DeferredValue {
    String(Bytes),
    LongString(Loan),
    /// A clone, which later writes do not change.
    Collection(Value),
}

impl Capture {
    pub fn new(number: usize, keys: usize, volatile: usize, epoch: u32, options: SnapshotOptions) -> Capture {
        let (encoded, deferred) = (Encoded::default(), Vec::new());
        Capture {
            number,
            keys,
            volatile,
            epoch,
            options,
            encoded,
            encoded_keys: 0,
            deferred,
            unreadable: None,
            loans: Loans::default(),
            slots: None,
            position: 0,
        }
    }

    pub fn position(&self) -> u64 {
        self.position
    }

    pub fn advance_to(&mut self, position: u64) {
        self.position = position;
    }

    /// Captures the remaining entries of a segment.
    pub fn capture_segment(&mut self, segment: &mut Segment) {
        let compress = self.options.compress;
        segment.capture_rest(self.epoch).for_each(|entry| self.capture_entry(entry, compress));
    }

    /// The same before a split or merge. A client is waiting, so nothing is compressed.
    pub fn capture_before_reshaping(&mut self, segment: &mut Segment) {
        segment.capture_rest(self.epoch).for_each(|entry| self.capture_entry(entry, false));
    }

    /// Captures an entry before it changes. A client is waiting here, too.
    pub fn before_change(&mut self, segment: &mut Segment, index: usize) {
        if segment.len() > SEGMENT_ENTRIES_MAX {
            self.capture_before_reshaping(segment);
        } else if let Some(entry) = segment.capture(self.epoch, index) {
            self.capture_entry(entry, false);
        }
    }

    /// To be called before an entry is added, which does not belong to the snapshot.
    pub fn before_push(&mut self, segment: &mut Segment) {
        if segment.len() >= SEGMENT_ENTRIES_MAX {
            self.capture_before_reshaping(segment);
        } else {
            segment.skip_next(self.epoch);
        }
    }

    fn capture_entry(&mut self, entry: &Entry, compress: bool) {
        if self.slots.as_ref().is_some_and(|slots| !slots.contains(&slot_of(entry.key()))) {
            return;
        }
        let SnapshotOptions { access_clock, dialect, .. } = self.options;
        if let Some(feature) = dialect.lacks.first_needed_by(entry) {
            let db = self.number;
            self.unreadable.get_or_insert_with(|| UnreadableKey { db, key: entry.key().to_vec(), feature });
        }
        let value = match (entry.string(), entry.object()) {
            (Some(string), _) if has_to_be_sliced(string.len()) => {
                DeferredValue::LongString(self.loans.lend(string.to_bytes()))
            }
            (Some(string), _) if string.len() > IMMEDIATE_BYTES_MAX => {
                DeferredValue::String(string.to_bytes())
            }
            (None, Some(value)) if value.heap_bytes() > IMMEDIATE_BYTES_MAX => {
                DeferredValue::Collection(value.clone())
            }
            _ => {
                let tail = self.encoded.tail();
                put_entry_head(tail, entry, access_clock, dialect);
                put_value(tail, entry, compress, dialect);
                self.encoded_keys += 1;
                return;
            }
        };
        let mut head = BytesMut::new();
        put_entry_head(&mut head, entry, access_clock, dialect);
        self.deferred.push(DeferredEntry { head, value });
    }
}

impl Encoded {
    pub fn is_empty(&self) -> bool {
        self.full.is_empty() && self.tail.is_empty()
    }

    /// Approximate number of bytes.
    pub fn len(&self) -> usize {
        self.full.len() * CHUNK_BYTES + self.tail.len()
    }

    /// The first chunk.
    pub fn first(&mut self) -> &mut BytesMut {
        self.full.front_mut().unwrap_or(&mut self.tail)
    }

    /// Removes the first chunk.
    pub fn forget_first(&mut self) {
        self.full.pop_front();
    }

    /// The buffer for the next entry.
    fn tail(&mut self) -> &mut BytesMut {
        if self.tail.len() >= CHUNK_BYTES {
            self.full.push_back(std::mem::take(&mut self.tail));
        }
        if self.tail.capacity() == 0 {
            self.tail.reserve(CHUNK_BYTES + 2 * IMMEDIATE_BYTES_MAX);
        }
        &mut self.tail
    }
}
