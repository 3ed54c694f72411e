//! Random entries. A draw mostly waits for memory, so several of them go step by step together, and their loads overlap.

use std::hint::black_box;

use rand_core::Rng;

use super::Db;
use crate::dict::{Dict, SEGMENT_ENTRIES_MAX, Segment};
use crate::entry::Entry;
use crate::hnsw::prefetch;
use crate::sampling::below;

const BATCH_LEN_MAX: usize = 8;
/// How many random segments are tried before the entry is found by counting.
const TRIES_MAX: usize = 64;
/// With so few segments, counting is faster than any try.
const COUNTED_SEGMENTS_MAX: usize = 4;

/// The search for a random entry of a partition. A random hash selects a segment in proportion to its share of all hashes,
/// and rejecting some tries makes up for its number of entries.
#[derive(Clone, Copy)]
struct Draw<'a> {
    dict: &'a Dict,
    /// A random index into `dict`, for counting.
    index: usize,
    /// The segment of the next try. `None` if the entry is found by counting.
    segment: Option<&'a Segment>,
    entry: Option<&'a Entry>,
}

impl Db {
    /// A random entry; all are equally likely.
    pub fn random(&self, rng: &mut impl Rng) -> Option<&Entry> {
        self.random_batch(rng, 1).next()
    }

    /// Independent random entries: `count`, or as many as a batch holds.
    pub fn random_batch<'a, R: Rng>(
        &'a self,
        rng: &mut R,
        count: usize,
    ) -> impl Iterator<Item = &'a Entry> + use<'a, R> {
        let mut batch = [None; BATCH_LEN_MAX];
        let draws = &mut batch[..count.min(BATCH_LEN_MAX)];
        for draw in draws.iter_mut() {
            let Some(index) = below(rng, self.len()) else { break };
            let (partition, index) = self.partition_lens.locate(index);
            let dict = &self.partitions[partition];
            prefetch(dict);
            *draw = Some(Draw { dict, index, segment: None, entry: None });
        }
        for Draw { dict, .. } in draws.iter().flatten() {
            prefetch(&dict.segments[0]);
            dict.directory.first().into_iter().for_each(prefetch);
        }
        for tries in 0.. {
            let (mut is_done, is_open) = (true, |draw: &&mut Draw<'_>| draw.entry.is_none());
            for draw in draws.iter_mut().flatten().filter(is_open) {
                draw.select_segment(rng, tries);
            }
            for draw in draws.iter_mut().flatten().filter(is_open) {
                draw.entry = draw.try_segment(rng).inspect(|entry| prefetch(*entry));
                is_done &= draw.entry.is_some();
            }
            if is_done {
                break;
            }
        }
        let entries = batch.map(|draw| draw?.entry);
        black_box(entries.iter().flatten().fold(0, |seen, entry| seen ^ entry.access()));
        entries.into_iter().flatten()
    }
}

impl<'a> Draw<'a> {
    fn select_segment(&mut self, rng: &mut impl Rng, tries: usize) {
        let counts = tries == TRIES_MAX || self.dict.segments_len() <= COUNTED_SEGMENTS_MAX;
        self.segment = if counts { None } else { self.dict.segment_of(rng.next_u64()) };
        match self.segment {
            Some(segment) => segment.prefetch_size(),
            None => self.dict.segments().for_each(Segment::prefetch_size),
        }
    }

    /// `None` if the try is rejected.
    fn try_segment(&self, rng: &mut impl Rng) -> Option<&'a Entry> {
        let Some(segment) = self.segment.filter(|segment| segment.len() <= SEGMENT_ENTRIES_MAX) else {
            let counted = self.dict.segments().flat_map(Segment::entries).nth(self.index);
            return Some(counted.expect("the index is below the length"));
        };
        // A segment of depth d is selected by 2^-d of the tries, so with one bit less it is rejected half as often.
        segment.entries().get(below(rng, SEGMENT_ENTRIES_MAX << (self.dict.depth() - segment.depth()))?)
    }
}
