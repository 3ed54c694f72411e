//! A segment: up to [`SEGMENT_ENTRIES_MAX`] entries whose hashes share their top bits.
//!
//! The pointers to the entries are stored without gaps, next to an array of 16-bit tags. A lookup compares
//! all tags with a few vector instructions, and reads only entries whose tag matches; for an absent key that
//! happens once in a thousand lookups. Compared with open addressing this needs no empty slots, grows in
//! steps that fit the allocator, and allows access to entries by index.
//!
//! The tags are part of the segment, so a lookup waits for memory three times: for the segment, the entry's
//! pointer and the entry.

use std::hint::black_box;

use squall_clock::UnixMs;

use super::captured::Captured;
use crate::allocation::{Buffer, grow_to};
use crate::cpu_cache::{prefetch, prefetch_line};
use crate::defrag::Defrag;
use crate::entry::Entry;
use crate::short_bytes::bytes_equal;
use crate::tag_masks::{LANES, equal_tags};
use crate::work::{self, Work};

/// A segment with this many entries is split before the next one is added.
pub const SEGMENT_ENTRIES_MAX: usize = 80;

/// Capacities for pointers, one for each size class of the allocator.
const CAPACITIES: [usize; 13] = [4, 8, 12, 16, 20, 24, 28, 32, 40, 48, 56, 64, SEGMENT_ENTRIES_MAX];

/// The expiry time of entries that never expire.
pub(crate) const NEVER: UnixMs = UnixMs(u64::MAX);

// The tags are compared in whole groups, and one mask has a bit for each of them.
const _: () = assert!(SEGMENT_ENTRIES_MAX.is_multiple_of(LANES) && SEGMENT_ENTRIES_MAX < u128::BITS as usize);

pub struct Segment {
    entries: Vec<Entry>,
    /// The tags of the entries with the same indexes. If there are more entries than tags, because their
    /// hashes are equal, the entries without a tag are compared by key.
    tags: [u16; SEGMENT_ENTRIES_MAX],
    /// The lowest hash of this segment.
    start: u64,
    expiries: SegmentExpiry,
    captured: Captured,
    /// How many top bits all hashes of the segment share.
    depth: u8,
}

/// The expiry times of a segment's entries.
#[derive(Clone, Copy)]
pub struct SegmentExpiry {
    /// No entry expires before this time. It may be too early, but never too late.
    earliest: UnixMs,
    /// Number of entries with an expiry time.
    volatile: u32,
}

impl Segment {
    pub fn covering_all() -> Segment {
        Segment {
            entries: Vec::new(),
            tags: [0; SEGMENT_ENTRIES_MAX],
            start: 0,
            expiries: SegmentExpiry::NONE,
            captured: Captured::default(),
            depth: 0,
        }
    }

    /// The `number`th of 2^`depth` equal parts of all hashes.
    pub fn covering(number: u64, depth: u8) -> Segment {
        let start = if depth == 0 { 0 } else { number << (64 - depth) };
        Segment { start, depth, ..Segment::covering_all() }
    }

    pub fn len(&self) -> usize {
        self.entries.len()
    }

    /// Memory of the pointers to the entries.
    #[inline]
    pub fn pointer_bytes(&self) -> usize {
        self.entries.buffer_bytes()
    }

    pub fn has_volatile(&self) -> bool {
        self.expiries.volatile > 0
    }

    pub fn entries(&self) -> &[Entry] {
        &self.entries
    }

    pub fn into_entries(self) -> Vec<Entry> {
        self.entries
    }

    /// An entry for a change, with the expiry times that may have to be updated.
    #[inline]
    pub fn entry_and_expiries(&mut self, index: usize) -> (&mut Entry, &mut SegmentExpiry) {
        (&mut self.entries[index], &mut self.expiries)
    }

    pub fn start(&self) -> u64 {
        self.start
    }

    /// The highest hash of this segment.
    pub fn last(&self) -> u64 {
        match self.depth {
            0 => u64::MAX,
            depth => self.start | u64::MAX >> depth,
        }
    }

    pub fn depth(&self) -> u8 {
        self.depth
    }

    /// The entries that the snapshot of this epoch has not captured yet; marks them as captured.
    pub fn capture_rest(&mut self, epoch: u32) -> impl Iterator<Item = &Entry> {
        let before = self.captured;
        if !before.is_whole(epoch) {
            work::count(Work::KeyVisited, self.len());
            self.prefetch_entries();
            self.entries.iter().for_each(Entry::prefetch_small_collection);
            self.captured.set_whole(epoch);
        }
        let numbered = self.entries.iter().enumerate();
        numbered.filter(move |(index, _)| !before.has(epoch, *index)).map(|(_, entry)| entry)
    }

    /// The entry at `index`, unless the snapshot of this epoch has captured it; marks it as captured.
    pub fn capture(&mut self, epoch: u32, index: usize) -> Option<&Entry> {
        self.captured.mark(epoch, index).then(|| &self.entries[index])
    }

    /// The next entry that is added does not belong to the snapshot of this epoch.
    pub fn skip_next(&mut self, epoch: u32) {
        self.captured.mark(epoch, self.entries.len());
    }

    pub fn earliest_expiry(&self) -> UnixMs {
        self.expiries.earliest
    }

    /// The index of the entry with this key.
    #[inline]
    pub fn find(&self, tag: u16, key: &[u8]) -> Option<usize> {
        work::count(Work::KeyLookup, 1);
        // Nearly always, the first entry with the tag has the key, or no entry has the tag.
        let first = self.first_with_tag(tag);
        if bytes_equal(self.entries.get(first)?.key(), key) {
            return Some(first);
        }
        self.find_from(first + 1, tag, key)
    }

    /// Continues a search after an entry that has turned out to have another key.
    #[cold]
    fn find_from(&self, from: usize, tag: u16, key: &[u8]) -> Option<usize> {
        (from..self.entries.len()).find(|&index| {
            let may_match = self.tags.get(index).is_none_or(|stored| *stored == tag);
            may_match && self.entries[index].key() == key
        })
    }

    /// The index of the first entry that has this tag, or that has no tag at all. If there is none, the result is at least the
    /// number of entries: removed entries leave their tags behind, but only after those of all present ones.
    #[inline(always)]
    fn first_with_tag(&self, tag: u16) -> usize {
        let groups = self.tags.as_chunks::<LANES>().0;
        if self.entries.len() <= LANES {
            return equal_tags(&groups[0], tag).trailing_zeros() as usize;
        }
        // This bit stands for the first entry without a tag.
        let mut mask: u128 = 1 << SEGMENT_ENTRIES_MAX;
        for (number, group) in groups.iter().enumerate() {
            mask |= u128::from(equal_tags(group, tag)) << (number * LANES);
        }
        mask.trailing_zeros() as usize
    }

    /// Begins to load its length and depth.
    #[inline]
    pub fn prefetch_size(&self) {
        prefetch(&self.entries);
        prefetch(&self.depth);
    }

    /// Reads from each entry, so that an iteration does not wait for one after the other.
    pub fn prefetch_entries(&self) {
        black_box(self.entries.iter().fold(0, |seen, entry| seen ^ entry.access()));
    }

    /// Begins to load the pointer to the first entry with this tag, which is nearly always the one that `find` returns,
    /// and returns that entry without reading it. If there is none, it begins to load the place for a new pointer.
    #[inline]
    pub(crate) fn prefetch_pointer(&self, tag: u16) -> Option<&Entry> {
        let index = self.first_with_tag(tag).min(self.entries.len());
        prefetch_line(self.entries.as_ptr().wrapping_add(index));
        self.entries.get(index)
    }

    pub fn push(&mut self, tag: u16, entry: Entry) {
        let index = self.entries.len();
        if index == self.entries.capacity() {
            self.reserve(index + 1);
        }
        self.expiries.change(None, entry.expire_at());
        if let Some(slot) = self.tags.get_mut(index) {
            *slot = tag;
        }
        self.entries.push(entry);
    }

    /// Removes an entry; the last one takes its place. `tag` computes the tag of a key.
    pub fn swap_remove(&mut self, index: usize, tag: impl Fn(&[u8]) -> u16) -> Entry {
        let last = self.entries.len() - 1;
        let entry = self.entries.swap_remove(index);
        self.captured.entry_moved(last, index);
        if index < SEGMENT_ENTRIES_MAX && index < last {
            self.tags[index] = match self.tags.get(last) {
                Some(&moved) => moved,
                None => tag(self.entries[index].key()),
            };
        }
        self.expiries.change(entry.expire_at(), None);
        if self.entries.capacity() > CAPACITIES[0] && last < self.entries.capacity() / 4 {
            self.entries.shrink_to(2 * last);
        }
        entry
    }

    /// Recomputes the lower bound of the earliest expiry time, so that it is exact.
    pub fn refresh_earliest_expiry(&mut self) -> UnixMs {
        self.expiries.earliest = match self.expiries.volatile {
            0 => NEVER,
            _ => self.entries.iter().filter_map(Entry::expire_at).min().unwrap_or(NEVER),
        };
        self.expiries.earliest
    }

    /// Moves the upper half of the hash range to a new segment. `locate` computes the hash and tag of a key.
    /// A running snapshot has captured all entries before.
    pub fn split(&mut self, locate: impl Fn(&[u8]) -> (u64, u16)) -> Segment {
        let bit = 1 << (63 - self.depth);
        self.depth += 1;
        let mut upper = Segment {
            start: self.start | bit,
            depth: self.depth,
            captured: self.captured,
            ..Segment::covering_all()
        };
        self.prefetch_entries();
        let entries = std::mem::take(&mut self.entries);
        self.expiries = SegmentExpiry::NONE;
        // Half of them, and a little more for the probable deviation.
        let room = entries.len() / 2 + entries.len() / 16;
        self.reserve(room);
        upper.reserve(room);
        for entry in entries {
            let (hash, tag) = locate(entry.key());
            let half = if hash & bit == 0 { &mut *self } else { &mut upper };
            half.push(tag, entry);
        }
        upper
    }

    /// Merges the other half of the hash range into this segment. A running snapshot has captured all entries
    /// of both before.
    pub fn absorb(&mut self, neighbour: Segment) {
        assert_eq!(self.depth, neighbour.depth, "both are halves of one segment");
        self.start = self.start.min(neighbour.start);
        self.depth -= 1;
        self.reserve(self.entries.len() + neighbour.entries.len());
        for (tag, entry) in neighbour.tags.into_iter().zip(neighbour.entries) {
            self.push(tag, entry);
        }
    }

    pub fn defragment(&mut self, defrag: &mut Defrag) {
        defrag.vec(&mut self.entries);
        self.prefetch_entries();
        defrag.each(&mut self.entries, Entry::defragment);
    }

    /// Makes room for `count` entries in total.
    fn reserve(&mut self, count: usize) {
        let step = CAPACITIES.into_iter().find(|&step| step >= count);
        let capacity = step.unwrap_or(count.next_multiple_of(SEGMENT_ENTRIES_MAX));
        grow_to(&mut self.entries, capacity);
    }
}

impl SegmentExpiry {
    const NONE: SegmentExpiry = SegmentExpiry { earliest: NEVER, volatile: 0 };

    /// Updates the expiry times after one entry's expiry time changed from `before` to `after`.
    pub fn change(&mut self, before: Option<UnixMs>, after: Option<UnixMs>) {
        self.volatile = self.volatile + u32::from(after.is_some()) - u32::from(before.is_some());
        self.earliest = self.earliest.min(after.unwrap_or(NEVER));
    }
}
