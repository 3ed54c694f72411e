//! Count-min sketches: how often each item was counted, or a little more. An item has a counter in each row, which it shares
//! with others; the smallest one tells most.

use bytes::BytesMut;

use super::murmur::murmur32;
use super::pages::Pages;
use super::pages_reader::PagesReader;
use super::{BYTES_MAX, TooLarge};
use crate::Defrag;
use crate::allocation::box_bytes;
use crate::collection::Collection;
use crate::digest::Mixer;
use crate::entry::Value;
use crate::limits::EncodingLimits;
use crate::rdb::{
    ElementReader, RdbErrorKind, ReadError, Reader, ValueRead, put_module_end, put_module_integers,
};
use crate::types::{ModuleType, ModuleValue};

const MALFORMED: RdbErrorKind = RdbErrorKind::Malformed("count-min sketch");

#[derive(Clone, PartialEq)]
pub struct CountMinSketch {
    width: u64,
    depth: u64,
    /// The sum of all increments.
    total: i64,
    /// Rows of 32-bit counters. They stop at the largest number.
    counters: Pages,
}

/// A counter would leave its range.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct MergeOverflow;

impl CountMinSketch {
    /// A sketch with `depth` rows of `width` counters.
    pub fn new(width: u64, depth: u64) -> Result<CountMinSketch, TooLarge> {
        let bytes = width.checked_mul(depth).and_then(|counters| counters.checked_mul(4));
        let bytes = bytes.filter(|bytes| *bytes <= BYTES_MAX).ok_or(TooLarge)?;
        Ok(CountMinSketch { width, depth, total: 0, counters: Pages::empty(bytes as usize) })
    }

    pub fn width(&self) -> u64 {
        self.width
    }

    pub fn depth(&self) -> u64 {
        self.depth
    }

    /// The sum of all increments.
    pub fn total(&self) -> i64 {
        self.total
    }

    /// Returns the new estimate.
    pub fn increment(&mut self, item: &[u8], by: u64) -> u32 {
        let mut estimate = u32::MAX;
        for row in 0..self.depth {
            let counter = self.counter(item, row);
            let count = u64::from(self.counters.word(counter)).saturating_add(by);
            let count = u32::try_from(count).unwrap_or(u32::MAX);
            self.counters.set_word(counter, count);
            estimate = estimate.min(count);
        }
        self.total = self.total.saturating_add_unsigned(by);
        estimate
    }

    pub fn estimate(&self, item: &[u8]) -> u32 {
        (0..self.depth).map(|row| self.counters.word(self.counter(item, row))).min().unwrap_or(0)
    }

    /// The weighted sum of sketches of equal size.
    pub fn merged(sources: &[(CountMinSketch, i64)]) -> Result<CountMinSketch, MergeOverflow> {
        let (first, _) = sources.first().expect("there is a source");
        let mut merged = CountMinSketch { counters: Pages::empty(first.counters.len()), total: 0, ..*first };
        let (mut sums, mut bytes) = (Vec::<i128>::new(), Vec::new());
        for number in 0..first.counters.len().div_ceil(<Pages>::PAGE_LEN) {
            sums.clear();
            for (sketch, weight) in sources {
                let Some(page) = sketch.counters.page(number) else { continue };
                sums.resize(page.len() / 4, 0);
                // A product has at most 95 bits, so the sum of fewer than 2^32 never wraps, and needs no check.
                for (sum, counter) in sums.iter_mut().zip(page.as_chunks().0) {
                    *sum = sum.wrapping_add(
                        i128::from(u32::from_le_bytes(*counter)).wrapping_mul((*weight).into()),
                    );
                }
            }
            bytes.resize(sums.len() * 4, 0);
            let mut all_bits = 0;
            for (counter, sum) in bytes.as_chunks_mut().0.iter_mut().zip(&sums) {
                *counter = (*sum as u32).to_le_bytes();
                all_bits |= sum;
            }
            u32::try_from(all_bits).map_err(|_| MergeOverflow)?;
            merged.counters.write(number * <Pages>::PAGE_LEN, &bytes);
        }
        let mut totals =
            sources.iter().map(|(sketch, weight)| i128::from(sketch.total) * i128::from(*weight));
        let total = totals.try_fold(0, i128::checked_add).ok_or(MergeOverflow)?;
        merged.total = i64::try_from(total).ok().filter(|total| *total >= 0).ok_or(MergeOverflow)?;
        Ok(merged)
    }

    fn counter(&self, item: &[u8], row: u64) -> usize {
        (row * self.width + u64::from(murmur32(item, row as u32)) % self.width) as usize
    }
}

impl ModuleValue for CountMinSketch {
    fn module_type(&self) -> ModuleType {
        ModuleType::CountMinSketch
    }

    fn heap_bytes(&self) -> usize {
        box_bytes::<CountMinSketch>() + self.counters.heap_bytes()
    }

    fn unwritten_bytes(&self) -> usize {
        self.counters.unwritten_bytes()
    }

    fn defragment(&mut self, defrag: &mut Defrag) {
        self.counters.defragment(defrag, |_, _| {});
    }

    fn is_empty(&self) -> bool {
        false
    }

    fn free_part(&mut self) -> bool {
        self.counters.free_part()
    }

    /// The width, the depth, the total, and all counters as a text.
    fn put_piece(&self, number: usize, out: &mut BytesMut, compress_strings: bool) -> bool {
        if number == 0 {
            put_module_integers(out, [self.width, self.depth, self.total as u64]);
        }
        self.counters.put_piece(number, out, compress_strings);
        let has_more = number + 1 < self.counters.pieces();
        if !has_more {
            put_module_end(out);
        }
        has_more
    }

    fn mix_into(&self, digest: &mut Mixer) {
        digest.mix(&[self.width, self.depth, self.total as u64].map(u64::to_le_bytes).concat());
        self.counters.mix_into(digest);
    }
}

/// Without counters, only to be replaced.
impl Default for CountMinSketch {
    fn default() -> CountMinSketch {
        CountMinSketch { width: 1, depth: 0, total: 0, counters: Pages::empty(0) }
    }
}

impl std::fmt::Debug for CountMinSketch {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "CountMinSketch({} rows of {}, total {})", self.depth, self.width, self.total)
    }
}

pub(crate) fn begin(
    _version: u64,
    reader: &mut Reader<'_>,
    _limits: &EncodingLimits,
) -> Result<ValueRead, ReadError> {
    let (width, depth) = (reader.module_integer(MALFORMED)?, reader.module_integer(MALFORMED)?);
    let total = reader.module_integer(MALFORMED)? as i64;
    let string = PagesReader::default();
    Ok(ValueRead::Partial(Box::new(CounterReader { width, depth, total, string, counters: None })))
}

struct CounterReader {
    width: u64,
    depth: u64,
    total: i64,
    string: PagesReader,
    counters: Option<Pages>,
}

impl ElementReader for CounterReader {
    fn read_next(&mut self, reader: &mut Reader<'_>, _: &EncodingLimits) -> Result<Option<Value>, ReadError> {
        if self.counters.is_none() {
            self.counters = self.string.read(reader, MALFORMED)?;
            return Ok(None);
        }
        reader.module_end(MALFORMED)?;
        let CounterReader { width, depth, total, .. } = *self;
        let bytes = width.checked_mul(depth).and_then(|counters| counters.checked_mul(4));
        let counters = self.counters.take().filter(|it| it.len() > 0 && bytes == Some(it.len() as u64));
        Ok(Some(CountMinSketch { width, depth, total, counters: counters.ok_or(MALFORMED)? }.into_value()))
    }
}
