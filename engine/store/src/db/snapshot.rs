//! The database's part in a snapshot: before each change the old content is captured.

use super::{Db, EntryIndex};
use crate::lazy_free::LazyFreeQueue;
use crate::snapshot::{Capture, SnapshotOptions};

impl Db {
    pub(crate) fn begin_capture(&mut self, number: usize, epoch: u32, options: SnapshotOptions) {
        if !self.is_empty() {
            let (keys, volatile) = (self.len(), self.volatile_len());
            self.capture = Some(Box::new(Capture::new(number, keys, volatile, epoch, options)));
        }
    }

    /// The oldest RDB version that can hold all entries.
    pub(crate) fn rdb_version(&self) -> u16 {
        self.stats.rdb_version()
    }

    /// Whether a running snapshot still needs entries of this database.
    pub(crate) fn has_capture(&self) -> bool {
        self.capture.is_some()
    }

    pub(crate) fn capture_mut(&mut self) -> Option<&mut Capture> {
        self.capture.as_deref_mut()
    }

    pub(crate) fn take_capture(&mut self) -> Option<Box<Capture>> {
        self.capture.take()
    }

    /// Captures the next segment in the order of hashes; returns the number of visited segments, zero at the end.
    pub(crate) fn capture_step(&mut self) -> usize {
        let Some(capture) = &mut self.capture else { return 0 };
        let (first, hash) = self.locator.at_position(capture.position());
        let Some(rest) = self.partition_lens.get(first..) else { return 0 };
        let Some(skipped) = rest.iter().position(|&len| len > 0) else { return 0 };
        let (partition, from) = if skipped == 0 { (first, hash) } else { (first + skipped, 0) };
        let dict = &mut self.partitions[partition];
        let number = dict.segment_number(from);
        let segment = dict.segment_mut(number);
        capture.capture_segment(segment);
        capture.advance_to(self.locator.position(partition, segment.last()) + 1);
        1
    }

    /// To be called before an entry is added to this segment.
    pub(super) fn before_push(&mut self, partition: usize, segment: usize) {
        if let Some(capture) = &mut self.capture {
            capture.before_push(self.partitions[partition].segment_mut(segment));
        }
    }

    /// To be called before this segment is merged with another.
    pub(super) fn before_merge(&mut self, partition: usize, segment: usize) {
        if let Some(capture) = &mut self.capture {
            capture.capture_before_reshaping(self.partitions[partition].segment_mut(segment));
        }
    }

    /// Takes a flushed database apart: its part of a running snapshot, and its content.
    pub(crate) fn into_parts(self) -> (Option<Box<Capture>>, LazyFreeQueue) {
        let bytes = self.memory_bytes();
        (self.capture, LazyFreeQueue::new(self.partitions.into_dicts(), self.stats.totals.entries, bytes))
    }
}

impl EntryIndex {
    /// To be called before the entry is changed or removed.
    #[inline]
    pub(super) fn before_change(self, db: &mut Db) {
        if !db.readers.is_empty() || db.capture.is_some() {
            self.preserve(db);
        }
    }

    #[inline(never)]
    fn preserve(self, db: &mut Db) {
        if let Some(reader) = db.readers.last_mut() {
            reader.keep(&db.partitions[self.partition].segments[self.segment].entries()[self.index]);
        }
        if let Some(capture) = &mut db.capture {
            capture.before_change(db.partitions[self.partition].segment_mut(self.segment), self.index);
        }
    }
}
