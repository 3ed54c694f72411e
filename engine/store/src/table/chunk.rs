//! A chunk of a table: the records of a few dozen keys in one buffer.
//!
//! ```text
//! heads:   | tag (8 bits), offset (24 bits) | ... |                 one u32 per record, in the order of the records
//! records: | key length | value length | key | value |  ...         lengths: one byte, or 0xff and a u32 LE
//! large:   key length 0xfe: the record has its own allocation, and a u32 LE is its index
//! stamped: | 0xfd | stamp: u48 LE | record |                        see `stamps.rs`
//! ```
//! A lookup compares the tags of all heads at once, then the one record that probably matches.

use std::sync::Arc;

use crate::allocation::{Buffer, allocation_bytes, reserve_to_class, shrink_if_sparse};
use crate::cpu_cache::{prefetch, prefetch_line};
use crate::defrag::Defrag;
use crate::short_bytes::bytes_equal;
use crate::tag_masks::{LANES, equal_top_bytes};
use crate::work::{self, Work};

/// Longer records have their own allocation, so that a chunk stays small and cheap to copy.
const INLINE_BYTES_MAX: usize = 512;
const OFFSET_BITS: u32 = 24;
const OFFSET_MAX: usize = (1 << OFFSET_BITS) - 1;
const LONG: u8 = 0xff;
const LARGE: u8 = 0xfe;
const LARGE_RECORD_BYTES: usize = 5;
const STAMPED: u8 = 0xfd;
/// The length of a stamp with its mark.
const STAMP_BYTES: usize = 7;
/// How much of a record is prefetched. Its real length is not known before it has been loaded.
const PREFETCHED_RECORD_BYTES: usize = 32;

/// A key with its value.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Record<'a> {
    pub key: &'a [u8],
    pub value: &'a [u8],
}

#[derive(Clone, Default)]
pub(super) struct Chunk {
    heads: Vec<u32>,
    records: Vec<u8>,
    large_records: Vec<Option<LargeRecord>>,
    /// Memory of the records with their own allocation.
    large_record_bytes: usize,
}

#[derive(Clone)]
struct LargeRecord {
    key: Arc<[u8]>,
    value: Arc<[u8]>,
}

/// All that decides how much memory a chunk takes. Comparing it is cheaper than computing the size classes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Capacities {
    heads: usize,
    records: usize,
    large_records: usize,
    large_record_bytes: usize,
}

impl Capacities {
    pub fn heap_bytes(self) -> usize {
        allocation_bytes(self.heads * size_of::<u32>())
            + allocation_bytes(self.records)
            + allocation_bytes(self.large_records * size_of::<Option<LargeRecord>>())
            + self.large_record_bytes
    }
}

impl Chunk {
    pub fn len(&self) -> usize {
        self.heads.len()
    }

    #[inline]
    pub fn heap_bytes(&self) -> usize {
        self.capacities().heap_bytes()
    }

    #[inline]
    pub fn capacities(&self) -> Capacities {
        Capacities {
            heads: self.heads.capacity(),
            records: self.records.capacity(),
            large_records: self.large_records.capacity(),
            large_record_bytes: self.large_record_bytes,
        }
    }

    /// An empty chunk with room for a little less than half of this one's records.
    pub fn for_half(&self) -> Chunk {
        let mut half = Chunk::default();
        reserve_to_class(&mut half.heads, self.heads.len() * 3 / 8);
        reserve_to_class(&mut half.records, self.records.len() * 3 / 8);
        half
    }

    pub fn defragment(&mut self, defrag: &mut Defrag) {
        defrag.vec(&mut self.heads);
        defrag.vec(&mut self.records);
        defrag.vec(&mut self.large_records);
        for record in self.large_records.iter_mut().flatten() {
            defrag.arc_slice(&mut record.key);
            defrag.arc_slice(&mut record.value);
        }
    }

    /// The index of the record with this key.
    #[inline]
    pub fn find(&self, hash: u64, key: &[u8]) -> Option<usize> {
        work::count(Work::MemberLookup, 1);
        let mut from = 0;
        while let Some(index) = self.next_with_tag(hash, from) {
            if bytes_equal(self.record(index).key, key) {
                return Some(index);
            }
            from = index + 1;
        }
        None
    }

    /// The index of the first record, at `from` or later, whose hash has the same tag.
    #[inline(always)]
    pub fn next_with_tag(&self, hash: u64, mut from: usize) -> Option<usize> {
        let tag = tag(hash);
        let Some(last_start) = self.heads.len().checked_sub(LANES) else {
            return (from..self.heads.len()).find(|&index| self.heads[index] >> OFFSET_BITS == tag);
        };
        while from < self.heads.len() {
            // The last group ends with the heads, so it may begin before `from`. The shift drops those matches.
            let start = from.min(last_start);
            let group = self.heads[start..].first_chunk()?;
            let mask = equal_top_bytes(group, tag as u8) >> (from - start);
            if mask != 0 {
                return Some(from + mask.trailing_zeros() as usize);
            }
            from += LANES;
        }
        None
    }

    /// Begins to load the heads.
    #[inline]
    pub fn prefetch_heads(&self) {
        prefetch(self.heads.as_slice());
    }

    /// Begins to load the first record with the tag of `hash`, which is nearly always the one that `find` returns. If there
    /// is none, it begins to load the place for a new record.
    #[inline]
    pub fn prefetch_record(&self, hash: u64) {
        let at = self.next_with_tag(hash, 0).map_or(self.records.len(), |index| offset(self.heads[index]));
        let start = self.records.as_ptr().wrapping_add(at);
        prefetch_line(start);
        prefetch_line(start.wrapping_add(PREFETCHED_RECORD_BYTES - 1));
    }

    #[inline]
    pub fn record(&self, index: usize) -> Record<'_> {
        self.record_at(offset(self.heads[index]))
    }

    pub fn iter(&self) -> impl Iterator<Item = Record<'_>> {
        work::count(Work::MemberVisited, self.heads.len());
        (0..self.heads.len()).map(|index| self.record(index))
    }

    /// Adds a record for a key that does not exist.
    pub fn push(&mut self, hash: u64, key: &[u8], value: &[u8]) {
        work::count(Work::MemberAdded, 1);
        let start = self.records.len();
        assert!(start <= OFFSET_MAX, "a chunk is split long before this");
        reserve_to_class(&mut self.heads, 1);
        self.heads.push(tag(hash) << OFFSET_BITS | start as u32);
        self.append_record(key, value);
    }

    /// Adds a record of another chunk, with the stamp that it has there.
    pub fn push_stamped(&mut self, hash: u64, record: Record<'_>, stamp: Option<u64>) {
        self.push(hash, record.key, record.value);
        if stamp.is_some() {
            self.set_stamp(self.heads.len() - 1, stamp);
        }
    }

    #[inline]
    pub fn stamp(&self, index: usize) -> Option<u64> {
        let [STAMPED, stamp @ ..] = self.records[offset(self.heads[index])..].first_chunk::<STAMP_BYTES>()?
        else {
            return None;
        };
        let mut bytes = [0; 8];
        bytes[..stamp.len()].copy_from_slice(stamp);
        Some(u64::from_le_bytes(bytes))
    }

    pub fn set_stamp(&mut self, index: usize, stamp: Option<u64>) {
        let at = offset(self.heads[index]);
        match (self.records[at] == STAMPED, stamp) {
            (false, Some(_)) => {
                let end = self.records.len();
                assert!(end + STAMP_BYTES <= OFFSET_MAX, "a chunk is split long before this");
                reserve_to_class(&mut self.records, STAMP_BYTES);
                self.records.resize(end + STAMP_BYTES, 0);
                self.records.copy_within(at..end, at + STAMP_BYTES);
                self.heads[index + 1..].iter_mut().for_each(|head| *head += STAMP_BYTES as u32);
            }
            (true, None) => {
                self.records.drain(at..at + STAMP_BYTES);
                self.heads[index + 1..].iter_mut().for_each(|head| *head -= STAMP_BYTES as u32);
            }
            (true, Some(_)) | (false, None) => {}
        }
        if let Some(stamp) = stamp {
            let [bytes @ .., 0, 0] = stamp.to_le_bytes() else { panic!("a stamp has 48 bits") };
            self.records[at] = STAMPED;
            self.records[at + 1..at + STAMP_BYTES].copy_from_slice(&bytes);
        }
    }

    /// Replaces the value of a record, which keeps its stamp.
    pub fn set_value(&mut self, index: usize, value: &[u8]) {
        let at = self.after_stamp(offset(self.heads[index]));
        let old = self.record_at(at);
        if old.value.len() == value.len() && self.records[at] != LARGE {
            let end = at + self.record_len(at);
            self.records[end - value.len()..end].copy_from_slice(value);
            return;
        }
        let (key, stamp) = (old.key.to_vec(), self.stamp(index));
        let (head, last) = (self.heads[index], self.heads.len() - 1);
        self.remove(index);
        let start = self.records.len();
        assert!(start <= OFFSET_MAX, "a chunk is split long before this");
        reserve_to_class(&mut self.heads, 1);
        self.heads.push(head & !(OFFSET_MAX as u32) | start as u32);
        self.append_record(&key, value);
        debug_assert_eq!(last, self.heads.len() - 1);
        if stamp.is_some() {
            self.set_stamp(last, stamp);
        }
    }

    pub fn remove(&mut self, index: usize) {
        let start = offset(self.heads[index]);
        let at = self.after_stamp(start);
        let len = at - start + self.record_len(at);
        if self.records[at] == LARGE {
            let slot = self.large_record_index(at);
            let removed = self.large_records[slot].take().expect("a large record has an index");
            self.large_record_bytes -= removed.bytes();
        }
        self.records.drain(start..start + len);
        self.heads.remove(index);
        // The records after it have moved to the front.
        self.heads[index..].iter_mut().for_each(|head| *head -= len as u32);
        self.shrink();
    }

    fn append_record(&mut self, key: &[u8], value: &[u8]) {
        if key.len() + value.len() > INLINE_BYTES_MAX {
            let record = LargeRecord { key: key.into(), value: value.into() };
            self.large_record_bytes += record.bytes();
            let index = match self.large_records.iter().position(Option::is_none) {
                Some(index) => index,
                None => {
                    self.large_records.reserve_exact(1);
                    self.large_records.push(None);
                    self.large_records.len() - 1
                }
            };
            self.large_records[index] = Some(record);
            reserve_to_class(&mut self.records, LARGE_RECORD_BYTES);
            self.records.push(LARGE);
            self.records.extend_from_slice(&(index as u32).to_le_bytes());
            return;
        }
        reserve_to_class(
            &mut self.records,
            length_bytes(key.len()) + length_bytes(value.len()) + key.len() + value.len(),
        );
        put_length(&mut self.records, key.len());
        put_length(&mut self.records, value.len());
        self.records.extend_from_slice(key);
        self.records.extend_from_slice(value);
    }

    #[inline(always)]
    fn record_at(&self, at: usize) -> Record<'_> {
        match self.records[at..] {
            [key_len @ 0..STAMPED, value_len @ 0..STAMPED, ref rest @ ..] => {
                let (key, rest) = rest.split_at(usize::from(key_len));
                Record { key, value: &rest[..usize::from(value_len)] }
            }
            _ => self.long_record_at(at),
        }
    }

    /// The offset of the record itself, given that of its head.
    #[inline]
    fn after_stamp(&self, at: usize) -> usize {
        if self.records[at] == STAMPED { at + STAMP_BYTES } else { at }
    }

    /// A record that has a stamp, its own allocation, or a length of more than one byte.
    fn long_record_at(&self, at: usize) -> Record<'_> {
        let at = self.after_stamp(at);
        if self.records[at] == LARGE {
            let record = self.large_records[self.large_record_index(at)]
                .as_ref()
                .expect("a large record has an index");
            return Record { key: &record.key, value: &record.value };
        }
        let (key_len, at) = length_at(&self.records, at);
        let (value_len, at) = length_at(&self.records, at);
        let (key, rest) = self.records[at..].split_at(key_len);
        Record { key, value: &rest[..value_len] }
    }

    fn record_len(&self, at: usize) -> usize {
        if self.records[at] == LARGE {
            return LARGE_RECORD_BYTES;
        }
        let (key_len, next) = length_at(&self.records, at);
        let (value_len, next) = length_at(&self.records, next);
        next - at + key_len + value_len
    }

    fn large_record_index(&self, at: usize) -> usize {
        let bytes = self.records[at + 1..at + LARGE_RECORD_BYTES].try_into().expect("four bytes");
        u32::from_le_bytes(bytes) as usize
    }

    fn shrink(&mut self) {
        shrink_if_sparse(&mut self.records);
        shrink_if_sparse(&mut self.heads);
        if self.large_record_bytes == 0 {
            self.large_records = Vec::new();
        }
    }
}

impl LargeRecord {
    fn bytes(&self) -> usize {
        self.key.buffer_bytes() + self.value.buffer_bytes()
    }
}

#[inline]
fn tag(hash: u64) -> u32 {
    (hash >> 56) as u32
}

#[inline]
fn offset(head: u32) -> usize {
    head as usize & OFFSET_MAX
}

fn length_bytes(len: usize) -> usize {
    if len < usize::from(STAMPED) { 1 } else { 5 }
}

fn put_length(records: &mut Vec<u8>, len: usize) {
    match u8::try_from(len) {
        Ok(len) if len < STAMPED => records.push(len),
        _ => {
            records.push(LONG);
            records.extend_from_slice(&(len as u32).to_le_bytes());
        }
    }
}

/// A length, and the offset after it.
#[inline]
fn length_at(records: &[u8], at: usize) -> (usize, usize) {
    match records[at] {
        LONG => {
            let bytes = records[at + 1..at + 5].try_into().expect("four bytes");
            (u32::from_le_bytes(bytes) as usize, at + 5)
        }
        len => (usize::from(len), at + 1),
    }
}
