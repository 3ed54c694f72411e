//! Random entries. A draw mostly waits for memory, so several of them go step by step together, and their loads overlap.

use std::hint::black_box;

use rand_core::Rng;

use super::Db;
use crate::Partitioning;
use crate::cpu_cache::prefetch;
use crate::dict::{Dict, SEGMENT_ENTRIES_MAX, Segment};
use crate::entry::Entry;
use crate::sampling::below;

const BATCH_LEN_MAX: usize = 8;
/// How many random segments are tried before the entry is found by counting.
const TRIES_MAX: usize = 64;
/// With so few segments, counting is faster than any try.
const COUNTED_SEGMENTS_MAX: usize = 4;
/// From this size on, each of the 256 partitions by hash has about 32 entries.
const SPREAD_SAMPLE_ENTRIES_MIN: usize = 8_192;

type Batch<'a> = [Option<&'a Entry>; BATCH_LEN_MAX];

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

    /// Entries for eviction to choose from: `count`, or as many as a batch holds. All are equally likely, but they are not
    /// independent. In a large table they come from one segment, which takes one search instead of `count`.
    pub fn random_sample<'a, R: Rng>(
        &'a self,
        rng: &mut R,
        count: usize,
    ) -> impl Iterator<Item = &'a Entry> + use<'a, R> {
        let count = count.min(BATCH_LEN_MAX);
        let entries =
            self.draw_from_one_segment(rng, count).unwrap_or_else(|| self.draw_independently(rng, count));
        entries.into_iter().flatten()
    }

    /// `None` if the segments may have too few entries for a sample: the table is small, or divided into slots.
    fn draw_from_one_segment(&self, rng: &mut impl Rng, count: usize) -> Option<Batch<'_>> {
        if self.locator.partitioning() == Partitioning::BySlot || self.len() < SPREAD_SAMPLE_ENTRIES_MIN {
            return None;
        }
        let (partition, index) = self.partition_lens.locate(below(rng, self.len())?);
        let (entries, mut index) = random_neighbourhood(&self.partitions[partition], index, rng)?;
        // Neighbours in a segment are often of about the same age, so the sample is spread over all of it.
        let stride = entries.len().checked_div(count).filter(|stride| *stride > 0)?;
        let mut batch = [None; BATCH_LEN_MAX];
        for drawn in &mut batch[..count] {
            *drawn = Some(&entries[index]);
            index += stride;
            if index >= entries.len() {
                index -= entries.len();
            }
        }
        load_together(&batch);
        Some(batch)
    }

    /// Independent random entries: `count`, or as many as a batch holds.
    pub fn random_batch<'a, R: Rng>(
        &'a self,
        rng: &mut R,
        count: usize,
    ) -> impl Iterator<Item = &'a Entry> + use<'a, R> {
        self.draw_independently(rng, count).into_iter().flatten()
    }

    fn draw_independently(&self, rng: &mut impl Rng, count: usize) -> Batch<'_> {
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
        load_together(&entries);
        entries
    }
}

/// A random entry of a partition, as the entries of its segment and its place among them. `index` is a random one below the
/// length of the partition.
fn random_neighbourhood<'a>(
    dict: &'a Dict,
    mut index: usize,
    rng: &mut impl Rng,
) -> Option<(&'a [Entry], usize)> {
    let tries = if dict.segments_len() <= COUNTED_SEGMENTS_MAX { 0 } else { TRIES_MAX };
    for _ in 0..tries {
        let segment = dict.segment_of(rng.next_u64())?;
        let place = random_place(dict, segment, rng)?;
        if place < segment.entries().len() {
            return Some((segment.entries(), place));
        }
    }
    for entries in dict.segments().map(Segment::entries) {
        if index < entries.len() {
            return Some((entries, index));
        }
        index -= entries.len();
    }
    None
}

/// Reads from each entry, so that the caller does not wait for one after the other.
#[inline]
fn load_together(batch: &Batch<'_>) {
    black_box(batch.iter().flatten().fold(0, |seen, entry| seen ^ entry.access()));
}

/// A random index for a segment that a random hash has selected. The try is rejected if it lies behind the entries.
#[inline]
fn random_place(dict: &Dict, segment: &Segment, rng: &mut impl Rng) -> Option<usize> {
    // A segment of depth d is selected by 2^-d of the tries, so with one bit less it is rejected half as often.
    below(rng, SEGMENT_ENTRIES_MAX << (dict.depth() - segment.depth()))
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
        segment.entries().get(random_place(self.dict, segment, rng)?)
    }
}
