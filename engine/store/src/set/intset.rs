//! A sorted array of integers, in the format of RDB files. All have the width that the largest of them needs.
//!
//! ```text
//! | width: u32 LE (2, 4 or 8) | length: u32 LE | integers, ascending, each of that width, LE |
//! ```

use crate::allocation::{Buffer, allocation_bytes};
use crate::defrag::Defrag;
use crate::work::{self, Work};

const HEADER_BYTES: usize = 8;

/// A set of integers in one block of memory.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct IntSet {
    bytes: Vec<u8>,
}

impl IntSet {
    pub fn empty() -> IntSet {
        IntSet { bytes: vec![2, 0, 0, 0, 0, 0, 0, 0] }
    }

    /// A set of different numbers in ascending order.
    pub fn of_sorted(numbers: &[i64]) -> IntSet {
        let width = numbers
            .first()
            .into_iter()
            .chain(numbers.last())
            .map(|number| width_of(*number))
            .max()
            .unwrap_or(2);
        let mut bytes = Vec::with_capacity(allocation_bytes(HEADER_BYTES + numbers.len() * width));
        bytes.extend_from_slice(&(width as u64).to_le_bytes());
        numbers.iter().for_each(|number| bytes.extend_from_slice(&number.to_le_bytes()[..width]));
        let mut set = IntSet { bytes };
        set.set_len(numbers.len());
        set
    }

    /// Checks every byte of a block from a file; returns `None` if it is invalid.
    pub fn from_block(bytes: &[u8]) -> Option<IntSet> {
        let header = bytes.get(..HEADER_BYTES)?;
        let width = u32::from_le_bytes(header[..4].try_into().ok()?) as usize;
        let len = u32::from_le_bytes(header[4..].try_into().ok()?) as usize;
        if ![2, 4, 8].contains(&width) || bytes.len() - HEADER_BYTES != len.checked_mul(width)? {
            return None;
        }
        let set = IntSet { bytes: bytes.to_vec() };
        set.iter().is_sorted_by(|one, next| one < next).then_some(set)
    }

    /// The bytes as in an RDB file.
    pub fn as_block(&self) -> &[u8] {
        &self.bytes
    }

    #[inline]
    pub fn len(&self) -> usize {
        u32::from_le_bytes(self.bytes[4..HEADER_BYTES].try_into().expect("four bytes")) as usize
    }

    pub fn heap_bytes(&self) -> usize {
        self.bytes.buffer_bytes()
    }

    pub(super) fn defragment(&mut self, defrag: &mut Defrag) {
        defrag.vec(&mut self.bytes);
    }

    /// A copy of the bytes of a set, in a buffer whose memory it takes over.
    pub(crate) fn copied_into(mut buffer: Vec<u8>, block: &[u8]) -> IntSet {
        buffer.clear();
        buffer.extend_from_slice(block);
        IntSet { bytes: buffer }
    }

    pub(super) fn into_buffer(self) -> Vec<u8> {
        self.bytes
    }

    /// The integer with this index, in ascending order.
    #[inline]
    pub fn get(&self, index: usize) -> i64 {
        let integers = &self.bytes[HEADER_BYTES..];
        match self.width() {
            2 => i16::from_le_bytes(integers.as_chunks().0[index]).into(),
            4 => i32::from_le_bytes(integers.as_chunks().0[index]).into(),
            _ => i64::from_le_bytes(integers.as_chunks().0[index]),
        }
    }

    pub fn iter(&self) -> impl Iterator<Item = i64> {
        work::count(Work::PackedElement, self.len());
        (0..self.len()).map(|index| self.get(index))
    }

    pub fn contains(&self, number: i64) -> bool {
        self.search(number).is_ok()
    }

    /// Adds a number; returns false if it exists.
    pub fn insert(&mut self, number: i64) -> bool {
        let Err(index) = self.search(number) else { return false };
        let width = width_of(number);
        if width > self.width() {
            self.widen(width);
        }
        let (len, width) = (self.len(), self.width());
        let (at, old_len) = (HEADER_BYTES + index * width, self.bytes.len());
        if old_len + width > self.bytes.capacity() {
            self.bytes.reserve_exact(allocation_bytes(old_len + width) - old_len);
        }
        self.bytes.resize(old_len + width, 0);
        self.bytes.copy_within(at..old_len, at + width);
        self.bytes[at..at + width].copy_from_slice(&number.to_le_bytes()[..width]);
        self.set_len(len + 1);
        true
    }

    /// Removes a number; returns false if it does not exist.
    pub fn remove(&mut self, number: i64) -> bool {
        let Ok(index) = self.search(number) else { return false };
        let (len, width) = (self.len(), self.width());
        let at = HEADER_BYTES + index * width;
        self.bytes.drain(at..at + width);
        if allocation_bytes(self.bytes.len()) * 2 <= self.bytes.capacity() {
            self.bytes.shrink_to(allocation_bytes(self.bytes.len()));
        }
        self.set_len(len - 1);
        true
    }

    /// The index of a number, or the index at which it would be inserted.
    fn search(&self, number: i64) -> Result<usize, usize> {
        work::count(Work::PackedElement, 1);
        let integers = &self.bytes[HEADER_BYTES..];
        match self.width() {
            2 => integers
                .as_chunks()
                .0
                .binary_search_by_key(&number, |bytes| i16::from_le_bytes(*bytes).into()),
            4 => integers
                .as_chunks()
                .0
                .binary_search_by_key(&number, |bytes| i32::from_le_bytes(*bytes).into()),
            _ => integers.as_chunks().0.binary_search_by_key(&number, |bytes| i64::from_le_bytes(*bytes)),
        }
    }

    fn widen(&mut self, width: usize) {
        let mut wide = Vec::with_capacity(allocation_bytes(HEADER_BYTES + (self.len() + 1) * width));
        wide.extend_from_slice(&(width as u32).to_le_bytes());
        wide.extend_from_slice(&self.bytes[4..HEADER_BYTES]);
        self.iter().for_each(|number| wide.extend_from_slice(&number.to_le_bytes()[..width]));
        self.bytes = wide;
    }

    #[inline]
    fn width(&self) -> usize {
        usize::from(self.bytes[0])
    }

    fn set_len(&mut self, len: usize) {
        let len = u32::try_from(len).expect("a set becomes a table long before this");
        self.bytes[4..HEADER_BYTES].copy_from_slice(&len.to_le_bytes());
    }
}

fn width_of(number: i64) -> usize {
    if i16::try_from(number).is_ok() {
        2
    } else if i32::try_from(number).is_ok() {
        4
    } else {
        8
    }
}
