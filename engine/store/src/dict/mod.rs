//! An extendible hash table: a directory, indexed by the top bits of the hash, of [`Segment`]s.
//!
//! A full segment is split in two. Only if it already uses all bits of the directory, the directory doubles,
//! which copies small integers. So an insertion never moves more than one segment's entries. Neighbours that
//! are nearly empty are merged again.

mod captured;
mod segment;

pub(crate) use segment::NEVER;
pub use segment::{SEGMENT_ENTRIES_MAX, Segment, SegmentExpiry};

use squall_clock::UnixMs;

use crate::allocation::{Buffer, box_bytes, shrink_if_sparse};
use crate::cpu_cache::prefetch;
use crate::defrag::Defrag;

/// Largest depth of the directory: 2^24 segments have room for more than a billion entries. Beyond that, and
/// for keys whose hashes are equal, segments grow longer instead.
const DEPTH_MAX: u8 = 24;

/// Two neighbours are merged if they fill at most half a segment together. So a single key that is added and
/// removed repeatedly does not cause a split and a merge each time.
const MERGED_ENTRIES_MAX: usize = SEGMENT_ENTRIES_MAX / 2;

/// Boxed, so that little is copied when the list of segments grows.
pub type BoxedSegment = Box<Segment>;

/// A dictionary without entries needs no memory. Methods that allocate or free keep the count in `bytes` right.
pub struct Dict {
    /// Indexes into `segments`: 2^depth of them, or none while there is one segment.
    pub directory: Vec<u32>,
    pub segments: Vec<BoxedSegment>,
    /// No entry expires before this time. It may be too early, but never too late.
    pub earliest_expiry: UnixMs,
    pub depth: u8,
}

impl Dict {
    pub const fn empty() -> Dict {
        Dict { directory: Vec::new(), segments: Vec::new(), earliest_expiry: NEVER, depth: 0 }
    }

    /// How many top bits of the hash the directory uses.
    pub fn depth(&self) -> u8 {
        self.depth
    }

    /// The number of the segment for `hash`; meaningless in a dictionary without segments.
    #[inline]
    pub fn segment_number(&self, hash: u64) -> usize {
        self.directory_slot(hash).map_or(0, |&number| number as usize)
    }

    /// The place in the directory that has the number of the segment for `hash`. A single segment needs no directory.
    #[inline]
    fn directory_slot(&self, hash: u64) -> Option<&u32> {
        (self.depth > 0).then(|| &self.directory[(hash >> (64 - self.depth)) as usize])
    }

    #[inline]
    pub fn segment_of(&self, hash: u64) -> Option<&Segment> {
        self.segments.get(self.segment_number(hash)).map(|segment| &**segment)
    }

    /// Begins to load the part of the directory that has the number of the segment for `hash`.
    #[inline]
    pub(crate) fn prefetch_directory(&self, hash: u64) {
        if let Some(slot) = self.directory_slot(hash) {
            prefetch(slot);
        }
    }

    /// Begins to load the pointer to the segment for `hash`, and returns its place without reading it.
    #[inline]
    pub(crate) fn prefetch_pointer(&self, hash: u64) -> Option<&BoxedSegment> {
        let pointer = self.segments.get(self.segment_number(hash))?;
        prefetch(pointer);
        Some(pointer)
    }

    pub fn segment_mut(&mut self, number: usize) -> &mut Segment {
        &mut self.segments[number]
    }

    /// A segment for a change, and the lower bound of all expiry times.
    #[inline]
    pub fn segment_and_earliest_expiry(&mut self, number: usize) -> (&mut Segment, &mut UnixMs) {
        (&mut self.segments[number], &mut self.earliest_expiry)
    }

    /// All segments in the order of their creation.
    pub fn segments(&self) -> impl Iterator<Item = &Segment> {
        self.segments.iter().map(|segment| &**segment)
    }

    pub fn segments_len(&self) -> usize {
        self.segments.len()
    }

    /// Memory of the tables, computed anew.
    pub fn recounted_bytes(&self) -> usize {
        self.frame_bytes() + self.segments().map(Segment::pointer_bytes).sum::<usize>()
    }

    /// Memory without the pointers to the entries.
    fn frame_bytes(&self) -> usize {
        self.directory.buffer_bytes()
            + self.segments.buffer_bytes()
            + self.segments.len() * box_bytes::<Segment>()
    }

    /// Adds or removes entries of a segment.
    #[inline]
    pub fn change_segment<R>(
        &mut self,
        number: usize,
        bytes: &mut usize,
        change: impl FnOnce(&mut Segment) -> R,
    ) -> R {
        let segment = &mut *self.segments[number];
        *bytes -= segment.pointer_bytes();
        let result = change(segment);
        *bytes += segment.pointer_bytes();
        result
    }

    /// Creates the first segment if there is none.
    #[inline]
    pub fn ensure_segment(&mut self, bytes: &mut usize) {
        if self.segments.is_empty() {
            self.segments = vec![Box::new(Segment::covering_all())];
            *bytes += self.frame_bytes();
        }
    }

    /// Creates 2^`depth` segments in an empty dictionary, so that none has to be split later.
    pub fn preallocate(&mut self, depth: u8, bytes: &mut usize) {
        assert!(self.segments.is_empty() && depth <= DEPTH_MAX, "the dictionary has no segments yet");
        if depth > 0 {
            self.directory = (0..1 << depth).collect();
        }
        self.depth = depth;
        let segment = |number: u64| Box::new(Segment::covering(number, depth));
        self.segments = (0..1 << depth).map(segment).collect();
        *bytes += self.frame_bytes();
    }

    /// Splits the segment for `hash` until it has room, and returns its number. `locate` computes the hash
    /// and tag of a key.
    pub fn make_room(&mut self, hash: u64, bytes: &mut usize, locate: impl Fn(&[u8]) -> (u64, u16)) -> usize {
        loop {
            let number = self.segment_number(hash);
            let segment = &mut self.segments[number];
            if segment.len() < SEGMENT_ENTRIES_MAX || segment.depth() == DEPTH_MAX {
                return number;
            }
            let needs_more_bits = segment.depth() == self.depth;
            *bytes -= self.frame_bytes();
            if needs_more_bits {
                self.double_directory();
            }
            let upper = self.change_segment(number, bytes, |segment| segment.split(&locate));
            *bytes += upper.pointer_bytes();
            self.point_directory_at(&upper, self.segments.len());
            self.segments.push(Box::new(upper));
            *bytes += self.frame_bytes();
        }
    }

    /// The number of the neighbour with which this segment can be merged, if both are nearly empty.
    pub fn merge_candidate(&self, number: usize) -> Option<usize> {
        let segment = &self.segments[number];
        if segment.depth() == 0 || segment.len() > MERGED_ENTRIES_MAX / 2 {
            return None;
        }
        let neighbour_number = self.segment_number(segment.start() ^ 1 << (64 - segment.depth()));
        let neighbour = &self.segments[neighbour_number];
        (neighbour.depth() == segment.depth() && segment.len() + neighbour.len() <= MERGED_ENTRIES_MAX)
            .then_some(neighbour_number)
    }

    /// Merges two segments from `merge_candidate`; returns the number of the merged one.
    pub fn merge(&mut self, one: usize, other: usize, bytes: &mut usize) -> usize {
        *bytes -= self.frame_bytes();
        let (kept, gone) = (one.min(other), one.max(other));
        let absorbed = self.segments.swap_remove(gone);
        if gone < self.segments.len() {
            self.redirect_directory(gone);
        }
        *bytes -= absorbed.pointer_bytes();
        self.change_segment(kept, bytes, |segment| segment.absorb(*absorbed));
        self.redirect_directory(kept);
        self.shrink_directory();
        shrink_if_sparse(&mut self.segments);
        *bytes += self.frame_bytes();
        kept
    }

    /// Removes the only segment if it is empty.
    pub fn release_if_empty(&mut self, bytes: &mut usize) {
        if let [only] = self.segments.as_slice()
            && only.len() == 0
        {
            *bytes -= self.recounted_bytes();
            *self = Dict::empty();
        }
    }

    pub fn defragment(&mut self, defrag: &mut Defrag) {
        defrag.vec(&mut self.directory);
        defrag.vec(&mut self.segments);
        defrag.each(&mut self.segments, |segment, defrag| {
            defrag.boxed(segment);
            segment.defragment(defrag);
        });
    }

    pub fn into_segments(self) -> Vec<BoxedSegment> {
        self.segments
    }

    fn double_directory(&mut self) {
        self.directory = match self.depth {
            0 => vec![0, 0],
            _ => self.directory.iter().flat_map(|&number| [number, number]).collect(),
        };
        self.depth += 1;
    }

    /// Halves the directory as long as no segment needs its last bit.
    fn shrink_directory(&mut self) {
        // A segment that uses all bits has one directory entry, which differs from the neighbouring one.
        while self.depth > 0 && self.directory.as_chunks().0.iter().all(|[one, other]| one == other) {
            self.depth -= 1;
            self.directory = match self.depth {
                0 => Vec::new(),
                _ => self.directory.iter().step_by(2).copied().collect(),
            };
        }
    }

    fn redirect_directory(&mut self, number: usize) {
        let (start, depth) = (self.segments[number].start(), self.segments[number].depth());
        self.fill_directory(start, depth, number);
    }

    fn point_directory_at(&mut self, segment: &Segment, number: usize) {
        self.fill_directory(segment.start(), segment.depth(), number);
    }

    fn fill_directory(&mut self, start: u64, depth: u8, number: usize) {
        if self.depth == 0 {
            return;
        }
        let first = (start >> (64 - self.depth)) as usize;
        let count = 1 << (self.depth - depth);
        self.directory[first..first + count].fill(number as u32);
    }
}
