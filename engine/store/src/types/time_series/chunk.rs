//! Samples in the order of their times, in little memory. As in RedisTimeSeries, a sample takes two bits if it comes at the same
//! distance as the one before and has its value:
//!
//! ```text
//! sample := time value                                                    the first one is stored apart
//! time   := 0 | 10 i5 | 110 i8 | 1110 i11 | 11110 i15 | 111110 i32 | 111111 i64      how much the distance has changed
//! value  := 0 | 10 bits | 11 leading:u5 (count - 1):u6 bits               which bits differ from the value before
//! ```
//! After `10` the bits are those of the window that the last `11` has opened. Numbers begin with their lowest bit.
//!
//! Uncompressed chunks have the same interface, with 16 bytes for a sample.

use super::bits::{BitReader, Bits};
use crate::allocation::arc_bytes;
use crate::work::{self, Work};

/// A value at a time in milliseconds.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Sample {
    pub time: u64,
    pub value: f64,
}

pub(super) fn is_number(sample: &Sample) -> bool {
    !sample.value.is_nan()
}

/// The widths of changed distances, and how many ones precede them.
const TIERS: [(u32, u32); 6] = [(5, 1), (8, 2), (11, 3), (15, 4), (32, 5), (64, 6)];
const ONES_MAX: u32 = 6;
const LEADING_MAX: u32 = 31;
/// What `11` needs more than `10`.
const WINDOW_BITS: u32 = 11;
const PLAIN_SAMPLE_BITS: usize = 128;

#[derive(Clone, Debug)]
pub struct Chunk {
    pub(super) is_compressed: bool,
    pub(super) len: u32,
    pub(super) first: Sample,
    pub(super) bits: Bits,
    pub(super) state: State,
}

/// What the next sample is compared with.
#[derive(Clone, Copy, Debug)]
pub(super) struct State {
    pub last: Sample,
    /// The distance of the last two samples.
    pub distance: u64,
    /// The window: how many bits are left out at both ends.
    pub leading: u8,
    pub trailing: u8,
}

impl Chunk {
    pub fn new(is_compressed: bool, first: Sample) -> Chunk {
        let mut bits = Bits::default();
        if !is_compressed {
            push_plain(&mut bits, first);
        }
        let state = State { last: first, distance: 0, leading: 32, trailing: 32 };
        Chunk { is_compressed, len: 1, first, bits, state }
    }

    pub fn len(&self) -> usize {
        self.len as usize
    }

    pub fn first(&self) -> Sample {
        self.first
    }

    pub fn last(&self) -> Sample {
        self.state.last
    }

    pub fn heap_bytes(&self) -> usize {
        arc_bytes(size_of::<Chunk>()) + self.bits.heap_bytes()
    }

    /// Appends a later sample. Returns false if that would take more than `bytes_max`.
    #[inline]
    pub fn push(&mut self, sample: Sample, bytes_max: usize) -> bool {
        let before = (self.bits.len(), self.state);
        if self.is_compressed {
            self.push_time(sample.time);
            self.push_value(sample.value);
        } else {
            push_plain(&mut self.bits, sample);
        }
        if self.bits.len() > 8 * bytes_max {
            self.bits.truncate(before.0);
            self.bits.shrink();
            self.state = before.1;
            return false;
        }
        self.state.last = sample;
        self.len += 1;
        true
    }

    #[inline]
    fn push_time(&mut self, time: u64) {
        let distance = time.wrapping_sub(self.state.last.time);
        let change = distance.wrapping_sub(self.state.distance) as i64;
        self.state.distance = distance;
        if change == 0 {
            return self.bits.push(0, 1);
        }
        let fits = |width: u32| width == 64 || change >> (width - 1) == 0 || change >> (width - 1) == -1;
        let (width, ones) = TIERS.into_iter().find(|(width, _)| fits(*width)).expect("all fit into 64 bits");
        // The last width needs no zero behind the ones.
        self.bits.push((1 << ones) - 1, (ones + 1).min(ONES_MAX) as usize);
        self.bits.push(change as u64, width as usize);
    }

    #[inline]
    fn push_value(&mut self, value: f64) {
        let changed = value.to_bits() ^ self.state.last.value.to_bits();
        if changed == 0 {
            return self.bits.push(0, 1);
        }
        let State { leading, trailing, .. } = self.state;
        let (new_leading, new_trailing) =
            (changed.leading_zeros().min(LEADING_MAX), changed.trailing_zeros());
        let (window, width) =
            (64 - u32::from(leading) - u32::from(trailing), 64 - new_leading - new_trailing);
        let fits = new_leading >= leading.into() && new_trailing >= trailing.into();
        if fits && window < width + WINDOW_BITS {
            self.bits.push(0b01, 2);
            self.bits.push(changed >> trailing, window as usize);
            return;
        }
        self.bits.push(0b11, 2);
        self.bits.push(new_leading.into(), 5);
        self.bits.push((width - 1).into(), 6);
        self.bits.push(changed >> new_trailing, width as usize);
        (self.state.leading, self.state.trailing) = (new_leading as u8, new_trailing as u8);
    }

    pub fn samples(&self) -> Samples<'_> {
        let state = State { last: self.first, distance: 0, leading: 32, trailing: 32 };
        Samples { chunk: self, reader: self.bits.reader(), state, read: 0 }
    }
}

fn push_plain(bits: &mut Bits, sample: Sample) {
    bits.push(sample.time, 64);
    bits.push(sample.value.to_bits(), 64);
}

/// The samples of a chunk from the first to the last.
pub struct Samples<'a> {
    chunk: &'a Chunk,
    reader: BitReader<'a>,
    pub(super) state: State,
    read: u32,
}

impl Samples<'_> {
    /// How many bits were read.
    pub(super) fn position(&self) -> usize {
        self.reader.position()
    }

    #[inline]
    fn read_time(&mut self) -> u64 {
        let ones = self.reader.peek().trailing_ones().min(ONES_MAX);
        self.reader.skip((ones + 1).min(ONES_MAX) as usize);
        if let Some((width, _)) = ones.checked_sub(1).map(|tier| TIERS[tier as usize]) {
            let change = self.reader.take(width as usize) << (64 - width);
            let change = (change as i64 >> (64 - width)) as u64;
            self.state.distance = self.state.distance.wrapping_add(change);
        }
        self.state.last.time.wrapping_add(self.state.distance)
    }

    #[inline]
    fn read_value(&mut self) -> f64 {
        let head = self.reader.peek();
        match head & 0b11 {
            0b01 => self.reader.skip(2),
            0b11 => {
                let (leading, width) = ((head >> 2 & 31) as u8, (head >> 7 & 63) as u8 + 1);
                (self.state.leading, self.state.trailing) = (leading, 64u8.saturating_sub(leading + width));
                self.reader.skip(2 + WINDOW_BITS as usize);
            }
            _ => {
                self.reader.skip(1);
                return self.state.last.value;
            }
        }
        let width = 64 - usize::from(self.state.leading) - usize::from(self.state.trailing);
        let changed = self.reader.take(width) << self.state.trailing;
        f64::from_bits(self.state.last.value.to_bits() ^ changed)
    }
}

impl Iterator for Samples<'_> {
    type Item = Sample;

    #[inline]
    fn next(&mut self) -> Option<Sample> {
        work::count(Work::Sample, 1);
        if self.read == self.chunk.len {
            return None;
        }
        self.read += 1;
        if !self.chunk.is_compressed {
            let (time, value) = (self.reader.take(64), self.reader.take(64));
            return Some(Sample { time, value: f64::from_bits(value) });
        }
        if self.read > 1 {
            let time = self.read_time();
            let value = self.read_value();
            self.state.last = Sample { time, value };
        }
        Some(self.state.last)
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        let left = (self.chunk.len - self.read) as usize;
        (left, Some(left))
    }
}

/// The greatest number of samples in this many bytes.
pub(super) fn len_max(is_compressed: bool, bytes: usize) -> usize {
    if is_compressed { 1 + 4 * bytes } else { 8 * bytes / PLAIN_SAMPLE_BITS }
}
