//! Iteration over a database: SCAN, and all entries of a database or a slot.
//!
//! A cursor is a position in the order of hashes (see `hash_position.rs`). A call returns the entries from
//! that position on, in order. So a key that exists during the whole scan is returned exactly once: its
//! position never changes, whatever is split, merged, added or removed meanwhile.

use std::ops::Range;

use super::Db;
use crate::Slot;
use crate::dict::{Dict, NEVER, Segment};
use crate::entry::Entry;
use crate::hash_position::{POSITION_END, Partitioning};
use crate::work::{self, Work};

/// Where a scan continues. Zero starts a scan, and is returned when it is complete. Always below 2^46.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct Cursor(pub u64);

impl Cursor {
    pub const START: Cursor = Cursor(0);
}

/// Where [`Db::next_volatile`] continues.
#[derive(Clone, Copy, Debug, Default)]
pub struct SegmentWalk {
    partition: usize,
    segment: usize,
}

impl Db {
    /// Calls `visit` for about `count` entries from `cursor` on, and returns the cursor to continue with. Any
    /// number is a valid cursor.
    pub fn scan(&self, cursor: Cursor, count: usize, visit: impl FnMut(&Entry)) -> Cursor {
        let position = self.scan_between(cursor.0.min(POSITION_END), POSITION_END, count, visit);
        Cursor(if position < POSITION_END { position } else { 0 })
    }

    /// As [`Db::scan`], within one slot; the cursor counts from the slot's beginning. Only in a cluster.
    pub fn scan_slot(&self, slot: Slot, cursor: Cursor, count: usize, visit: impl FnMut(&Entry)) -> Cursor {
        let partitions = self.partitions_of(slot);
        let (start, end) =
            (self.locator.position(partitions.start, 0), self.locator.position(partitions.end, 0));
        let position = self.scan_between(start.saturating_add(cursor.0).min(end), end, count, visit);
        Cursor(if position < end { position - start } else { 0 })
    }

    /// Visits about `count` entries between `position` and `end`; returns the position to continue with.
    fn scan_between(&self, mut position: u64, end: u64, count: usize, mut visit: impl FnMut(&Entry)) -> u64 {
        let mut wanted = count.max(1);
        while position < end && wanted > 0 {
            let found = self.segment_at_or_after(position);
            let found = found.filter(|(_, _, partition)| self.locator.position(*partition, 0) < end);
            let Some((segment, from, partition)) = found else { return end };
            let next = if from <= segment.start() && segment.len() <= wanted {
                wanted -= segment.len();
                self.in_order(segment, from).for_each(|(_, entry)| visit(entry));
                None
            } else {
                self.scan_within(segment, from, &mut wanted, &mut visit)
            };
            position = match next {
                Some(hash) => self.locator.position(partition, hash),
                None => self.locator.position(partition, segment.last()) + 1,
            };
        }
        position
    }

    /// The entries with an expiry time in the next segment that has any, from `walk` on and once around. Other
    /// segments are skipped without a look at their entries.
    pub fn next_volatile(&self, walk: &mut SegmentWalk) -> impl Iterator<Item = &Entry> {
        let partitions = self.partition_lens.len();
        let mut found = None;
        for _ in 0..=partitions {
            let dict = self.partitions.get(walk.partition).filter(|dict| dict.earliest_expiry != NEVER);
            let rest = dict.and_then(|dict| dict.segments.get(walk.segment..)).unwrap_or_default();
            if let Some(skipped) = rest.iter().position(|segment| segment.has_volatile()) {
                found = Some(&rest[skipped]);
                walk.segment += skipped + 1;
                break;
            }
            *walk = SegmentWalk { partition: (walk.partition + 1) % partitions.max(1), segment: 0 };
        }
        found.into_iter().flat_map(|segment| segment.entries()).filter(|entry| entry.expire_at().is_some())
    }

    /// All entries in an arbitrary order.
    pub fn iter(&self) -> impl Iterator<Item = &Entry> {
        self.partitions.iter().flat_map(Dict::segments).flat_map(visit_entries)
    }

    /// The slot of all keys, if they are kept in one.
    #[inline]
    pub fn only_slot(&self) -> Option<Slot> {
        match self.locator.partitioning() {
            Partitioning::InSlot(slot) => Some(slot),
            Partitioning::ByHash | Partitioning::BySlot => None,
        }
    }

    /// Number of keys in a slot. Only in a cluster.
    pub fn slot_len(&self, slot: Slot) -> usize {
        self.partition_lens.get(self.partitions_of(slot)).into_iter().flatten().map(|&len| len as usize).sum()
    }

    /// The entries of a slot in an arbitrary order. Only in a cluster.
    pub fn slot_iter(&self, slot: Slot) -> impl Iterator<Item = &Entry> {
        let partitions = self.partitions_of(slot).filter_map(|partition| self.partitions.get(partition));
        partitions.flat_map(Dict::segments).flat_map(visit_entries)
    }

    fn partitions_of(&self, slot: Slot) -> Range<usize> {
        match self.locator.partitioning() {
            Partitioning::BySlot => slot.index()..slot.index() + 1,
            whole @ Partitioning::InSlot(only) if only == slot => 0..whole.count(),
            Partitioning::InSlot(_) => 0..0,
            Partitioning::ByHash => panic!("only the databases of a cluster have slots"),
        }
    }

    /// The first segment at or after `position`, the hash to start from, and the segment's partition.
    fn segment_at_or_after(&self, position: u64) -> Option<(&Segment, u64, usize)> {
        let (first, hash) = self.locator.at_position(position);
        let rest = self.partition_lens.get(first..)?;
        let skipped = rest.iter().position(|&len| len > 0)?;
        let from = if skipped == 0 { hash } else { 0 };
        let segment = self.partitions[first + skipped].segment_of(from)?;
        Some((segment, from, first + skipped))
    }

    /// Visits up to `wanted` entries of one segment; returns the hash to continue from, or `None` at the end
    /// of the segment. Entries with the same position are never split between two calls.
    fn scan_within(
        &self,
        segment: &Segment,
        from: u64,
        wanted: &mut usize,
        visit: &mut impl FnMut(&Entry),
    ) -> Option<u64> {
        let mut last = None;
        for (hash, entry) in self.in_order(segment, from) {
            let position = self.locator.position(0, hash);
            if *wanted == 0 && last != Some(position) {
                return Some(hash);
            }
            *wanted = wanted.saturating_sub(1);
            last = Some(position);
            visit(entry);
        }
        None
    }

    /// The segment's entries from the hash `from` on, in the order of hashes.
    fn in_order<'a>(&self, segment: &'a Segment, from: u64) -> impl Iterator<Item = (u64, &'a Entry)> {
        work::count(Work::KeyVisited, segment.len());
        let mut entries: Vec<(u64, &Entry)> = segment
            .entries()
            .iter()
            .map(|entry| (self.locator.locate(entry.key()).hash, entry))
            .filter(|&(hash, _)| hash >= from)
            .collect();
        entries.sort_unstable_by(|(a, x), (b, y)| (a, x.key()).cmp(&(b, y.key())));
        entries.into_iter()
    }
}

/// The entries of a segment, for a walk that counts as work.
fn visit_entries(segment: &Segment) -> &[Entry] {
    work::count(Work::KeyVisited, segment.len());
    segment.entries()
}
