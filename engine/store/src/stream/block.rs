//! Some entries of a stream in one buffer.
//!
//! ```text
//! block := fields:varint field* entry*                     (the fields of the first entry, whose id is the block's key)
//! entry := (length << 2 | flags):varint ms:varint seq:varint ( value* | fields:varint (field value)* )
//! ```
//! Fields and values are elements of a listpack, without their lengths for reading backwards. `length` counts the
//! bytes behind it, so that an entry is skipped in one step. `ms` is the difference from the block's first id, and so
//! is `seq` while `ms` is zero. An entry with the flag `SAME_FIELDS` has the fields of the first one, so only its values
//! are stored. `listpack_form.rs` converts from and to the form in RDB files.

use super::StreamId;
use crate::allocation::{Buffer, arc_bytes, reserve_to_class};
use crate::cpu_cache::prefetch;
use crate::defrag::Defrag;
use crate::listpack::item::{encoded_len, split_item, write_unframed};
use crate::listpack::{self, Item};
use crate::work::{self, Work};

pub(super) const DELETED: u8 = 1;
pub(super) const SAME_FIELDS: u8 = 2;
const FLAG_BITS: u32 = 2;
const VARINT_BYTES_MAX: usize = 10;
const PREFETCHED_BYTES_MAX: usize = 512;

/// A block of entries in order.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Block {
    first: StreamId,
    bytes: Vec<u8>,
    /// Where the entries begin in `bytes`.
    entries_at: usize,
    live: u32,
    deleted: u32,
    /// Its length as a listpack, which `stream-node-max-bytes` limits, without the two counts of entries.
    listpack_bytes: usize,
}

/// An entry in its block.
#[derive(Clone, Copy)]
pub struct StreamEntry<'a> {
    pub id: StreamId,
    pub(super) flags: u8,
    /// Where it begins in the block.
    at: usize,
    field_count: usize,
    /// The block's fields, if it has the same.
    names: &'a [u8],
    /// Its values, or its fields with their values.
    content: &'a [u8],
}

impl Block {
    /// An empty block, whose first entry will have these fields.
    pub fn begin<'f>(first: StreamId, names: impl ExactSizeIterator<Item = Item<'f>>) -> Block {
        let mut bytes = Vec::new();
        let mut listpack_bytes = listpack::EMPTY_BYTES + number_len(names.len() as i64) + number_len(0);
        put_varint(&mut bytes, names.len() as u64);
        for name in names {
            listpack_bytes += encoded_len(name);
            write_unframed(&mut bytes, name);
        }
        Block { first, entries_at: bytes.len(), bytes, live: 0, deleted: 0, listpack_bytes }
    }

    /// The id to which the entries' ids are relative.
    pub fn first(&self) -> StreamId {
        self.first
    }

    /// Number of entries that are not deleted.
    pub fn live_len(&self) -> u64 {
        self.live.into()
    }

    /// Number of entries, including deleted ones.
    pub fn total_len(&self) -> u64 {
        u64::from(self.live) + u64::from(self.deleted)
    }

    /// Its length as a listpack.
    pub fn byte_len(&self) -> usize {
        self.listpack_bytes + number_len(self.live.into()) + number_len(self.deleted.into())
    }

    /// Begins to load the first entries. The processor foresees the later ones by itself.
    #[inline]
    pub fn prefetch(&self) {
        prefetch(&self.bytes[..self.bytes.len().min(PREFETCHED_BYTES_MAX)]);
    }

    pub fn heap_bytes(&self) -> usize {
        arc_bytes(size_of::<Block>()) + self.bytes.buffer_bytes()
    }

    pub fn defragment(&mut self, defrag: &mut Defrag) {
        defrag.vec(&mut self.bytes);
    }

    /// Makes room for about this many more bytes. [`Block::shrink`] gives back what is not used.
    pub fn reserve(&mut self, bytes: usize) {
        self.bytes.reserve_exact(bytes);
    }

    pub fn shrink(&mut self) {
        self.bytes.shrink_to_fit();
    }

    /// Appends an entry; its id must be larger than the last one.
    pub fn push<'f>(
        &mut self,
        id: StreamId,
        fields: impl ExactSizeIterator<Item = (&'f [u8], &'f [u8])> + Clone,
    ) {
        let count = fields.len();
        let is_same = count == self.names().len()
            && fields.clone().zip(self.names()).all(|((field, _), own)| own.is(field));
        match is_same {
            true => self.push_items(id, SAME_FIELDS, count, fields.map(|(_, value)| Item::of(value))),
            false => {
                self.push_items(id, 0, count, fields.flat_map(|(field, value)| [field, value]).map(Item::of))
            }
        }
    }

    /// Appends an entry with `count` fields. With the flag `SAME_FIELDS`, `items` are only their values.
    pub fn push_items<'f>(
        &mut self,
        id: StreamId,
        flags: u8,
        count: usize,
        items: impl Iterator<Item = Item<'f>> + Clone,
    ) {
        let (ms, seq) = (id.ms.wrapping_sub(self.first.ms), id.seq.wrapping_sub(self.first.seq));
        let own_count = (flags & SAME_FIELDS == 0).then_some(count as u64);
        let stored_seq = if ms == 0 { seq } else { id.seq };
        let mut len = varint_len(ms) + varint_len(stored_seq) + own_count.map_or(0, varint_len);
        for item in items.clone() {
            len += listpack::item::unframed_len(item);
            self.listpack_bytes += encoded_len(item);
        }
        self.listpack_bytes += number_len(flags.into())
            + number_len(ms as i64)
            + number_len(seq as i64)
            + own_count.map_or(0, |count| number_len(count as i64))
            + number_len(listpack_elements(flags, count));
        let head = (len as u64) << FLAG_BITS | u64::from(flags);
        reserve_to_class(&mut self.bytes, varint_len(head) + len);
        put_varint(&mut self.bytes, head);
        put_varint(&mut self.bytes, ms);
        put_varint(&mut self.bytes, stored_seq);
        if let Some(count) = own_count {
            put_varint(&mut self.bytes, count);
        }
        items.for_each(|item| write_unframed(&mut self.bytes, item));
        *if flags & DELETED == 0 { &mut self.live } else { &mut self.deleted } += 1;
    }

    /// Marks an entry as deleted; it stays until the whole block is removed. Returns false if it does not exist.
    pub fn delete(&mut self, id: StreamId) -> bool {
        let Some(at) = self.find(id).map(|entry| entry.at) else { return false };
        self.bytes[at] |= DELETED;
        (self.live, self.deleted) = (self.live - 1, self.deleted + 1);
        true
    }

    pub fn find(&self, id: StreamId) -> Option<StreamEntry<'_>> {
        self.iter().find(|entry| entry.id >= id).filter(|entry| entry.id == id)
    }

    /// The entries in order, without deleted ones.
    pub fn iter(&self) -> impl Iterator<Item = StreamEntry<'_>> + Clone {
        self.slots().filter(|entry| entry.flags & DELETED == 0)
    }

    /// The entries in reverse order, without deleted ones.
    pub fn iter_back(&self) -> impl Iterator<Item = StreamEntry<'_>> + Clone {
        let mut live = Vec::with_capacity(self.live as usize);
        live.extend(self.starts().filter(|&at| self.bytes[at] & DELETED == 0));
        live.into_iter().rev().map(|at| self.slot(at))
    }

    /// All entries in order, also deleted ones.
    pub fn slots(&self) -> impl Iterator<Item = StreamEntry<'_>> + Clone {
        self.starts().map(|at| self.slot(at))
    }

    /// The fields of the first entry.
    pub fn names(&self) -> impl ExactSizeIterator<Item = Item<'_>> {
        let (count, mut names) = split_varint(&self.bytes);
        (0..count as usize).map(move |_| next_item(&mut names))
    }

    /// Where each entry begins.
    fn starts(&self) -> impl Iterator<Item = usize> + Clone {
        let within = |at: usize| (at < self.bytes.len()).then_some(at);
        std::iter::successors(within(self.entries_at), move |&at| {
            let (head, rest) = split_varint(&self.bytes[at..]);
            within(self.bytes.len() - rest.len() + (head >> FLAG_BITS) as usize)
        })
    }

    #[inline]
    fn slot(&self, at: usize) -> StreamEntry<'_> {
        work::count(Work::PackedElement, 1);
        let flags = self.bytes[at] & (DELETED | SAME_FIELDS);
        let (_, rest) = split_varint(&self.bytes[at..]);
        let (ms, rest) = split_varint(rest);
        let (seq, rest) = split_varint(rest);
        let id = match ms {
            0 => StreamId { ms: self.first.ms, seq: self.first.seq.wrapping_add(seq) },
            _ => StreamId { ms: self.first.ms.wrapping_add(ms), seq },
        };
        let ((count, names), content) = match flags & SAME_FIELDS {
            0 => {
                let (count, content) = split_varint(rest);
                ((count, &[][..]), content)
            }
            _ => (split_varint(&self.bytes), rest),
        };
        StreamEntry { id, flags, at, field_count: count as usize, names, content }
    }
}

impl<'a> StreamEntry<'a> {
    pub fn len(&self) -> usize {
        self.field_count
    }

    pub fn is_empty(&self) -> bool {
        self.field_count == 0
    }

    /// Fields with their values in their original order.
    pub fn fields(&self) -> impl ExactSizeIterator<Item = (Item<'a>, Item<'a>)> + Clone + use<'a> {
        let (is_same, mut names, mut content) = (self.flags & SAME_FIELDS != 0, self.names, self.content);
        (0..self.field_count).map(move |_| {
            let name = next_item(if is_same { &mut names } else { &mut content });
            (name, next_item(&mut content))
        })
    }
}

/// How many elements an entry has in a listpack, without the last one, which is this number.
pub(super) fn listpack_elements(flags: u8, fields: usize) -> i64 {
    if flags & SAME_FIELDS != 0 { fields as i64 + 3 } else { 2 * fields as i64 + 4 }
}

#[inline(always)]
fn next_item<'a>(bytes: &mut &'a [u8]) -> Item<'a> {
    let (item, rest) = split_item(bytes);
    *bytes = rest;
    item
}

/// The length of a number in a listpack.
#[inline]
fn number_len(number: i64) -> usize {
    encoded_len(Item::Int(number))
}

#[inline]
fn varint_len(number: u64) -> usize {
    (number | 1).ilog2() as usize / 7 + 1
}

/// Seven bits in each byte, the lowest first.
#[inline]
fn put_varint(out: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        out.push(number as u8 | 0x80);
        number >>= 7;
    }
    out.push(number as u8);
}

#[inline(always)]
fn split_varint(bytes: &[u8]) -> (u64, &[u8]) {
    match *bytes {
        [low @ 0..0x80, ref rest @ ..] => (u64::from(low), rest),
        [low, high @ 0..0x80, ref rest @ ..] => (u64::from(low & 0x7f) | u64::from(high) << 7, rest),
        _ => split_long_varint(bytes),
    }
}

fn split_long_varint(bytes: &[u8]) -> (u64, &[u8]) {
    let mut number = 0;
    for (index, byte) in bytes.iter().take(VARINT_BYTES_MAX).enumerate() {
        number |= u64::from(byte & 0x7f) << (7 * index);
        if *byte < 0x80 {
            return (number, &bytes[index + 1..]);
        }
    }
    unreachable!("a number begins here")
}
