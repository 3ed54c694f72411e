//! Listpacks: a sequence of small elements in one allocation, in the layout of Redis, because RDB files
//! contain these bytes.
//!
//! ```text
//! | bytes: u32 LE | elements: u16 LE | element | element | ... | 0xff |
//! ```
//! `item.rs` describes an element, and `slice.rs` reads. A [`Listpack`] is always valid and canonical (a text that is
//! an integer is stored as one, in the shortest form), so equal elements have equal bytes;
//! [`Listpack::from_listpack`] ensures that for bytes from other servers. The owner decides what the elements mean
//! (pairs, triples).

#[doc(hidden)]
pub mod item;
mod padding;
mod slice;
mod validation;

pub use item::Item;
pub(crate) use padding::SHORTEST_DISPUTED_TEXT_BYTES;
pub use slice::{Iter, ListpackBytes};

use std::borrow::Cow;
use std::ops::Deref;

use squall_base::allocation::{Buffer, allocation_bytes};

use crate::defrag::Defrag;
use crate::short_bytes::append_prefix;
use item::{
    Encoded, backlen_bytes, encoded_len, head_and_text_len, unframed_len, write_backlen, write_unframed,
};

/// Most elements whose number the header stores; with more, they are counted one by one. Only listpacks that
/// are created at once may have more.
pub const LISTPACK_ELEMENTS_MAX: usize = u16::MAX as usize - 1;
/// Longest listpack, whatever the configuration says.
pub const LISTPACK_BYTES_MAX: usize = 1 << 30;

/// Length of an empty listpack.
pub(crate) const EMPTY_BYTES: usize = HEADER_BYTES + 1;

const HEADER_BYTES: usize = 6;
pub const END: u8 = 0xff;
/// With at most this many elements duplicates are found by comparing each pair, with more by sorting.
const COMPARED_ITEMS_MAX: usize = 16;
/// Most bytes of an element besides its text.
const ELEMENT_OVERHEAD_BYTES: usize = 10;

/// A sequence of elements in one block of memory.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Listpack {
    bytes: Vec<u8>,
}

/// The position of an element; valid until the listpack changes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Position(usize);

/// The bytes are no valid listpack.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Malformed;

impl Listpack {
    pub fn empty() -> Listpack {
        Listpack { bytes: vec![EMPTY_BYTES as u8, 0, 0, 0, 0, 0, END] }
    }

    /// An empty listpack that can grow to this length without an allocation.
    pub(crate) fn with_capacity(bytes: usize) -> Listpack {
        let mut buffer = Vec::with_capacity(allocation_bytes(bytes));
        buffer.extend_from_slice(&[EMPTY_BYTES as u8, 0, 0, 0, 0, 0, END]);
        Listpack { bytes: buffer }
    }

    /// Checks every byte of a listpack from another server, and makes it canonical if necessary.
    pub fn from_listpack(bytes: &[u8]) -> Result<Listpack, Malformed> {
        Listpack::from_vec(bytes.to_vec())
    }

    /// The same, in the memory of `bytes`.
    pub fn from_vec(bytes: Vec<u8>) -> Result<Listpack, Malformed> {
        let mut bytes = Cow::Owned(bytes);
        let facts = validation::validate(&mut bytes)?;
        let mut listpack = Listpack { bytes: bytes.into_owned() };
        if !facts.is_canonical {
            let mut rebuilt = Listpack::empty();
            let texts: Vec<Vec<u8>> = listpack.iter().map(|item| item.to_vec()).collect();
            rebuilt.extend(texts.iter().map(|text| Item::of(text)));
            listpack = rebuilt;
        }
        listpack.write_count(facts.count);
        Ok(listpack)
    }

    /// A listpack of bytes that [`ListpackBytes::as_listpack`] has returned, which need no check.
    pub(crate) fn of_own_bytes(bytes: Vec<u8>) -> Listpack {
        Listpack { bytes }
    }

    /// A listpack of these elements, in one allocation.
    pub(crate) fn of_items(items: &[Item<'_>]) -> Listpack {
        let len = EMPTY_BYTES + items.iter().map(|item| encoded_len(*item)).sum::<usize>();
        let mut listpack = Listpack::with_capacity(len);
        // The elements overwrite all of the filling except the last byte.
        listpack.bytes.resize(len, END);
        let mut rest = &mut listpack.bytes[HEADER_BYTES..];
        for &item in items {
            let encoded = Encoded::of(item);
            let (place, after) = rest.split_at_mut(encoded.len());
            encoded.copy_to(place);
            rest = after;
        }
        listpack.write_len();
        listpack.write_count(items.len());
        listpack
    }

    /// A copy of a listpack in a buffer, whose memory it takes over.
    #[inline]
    pub(crate) fn copied_into(mut buffer: Vec<u8>, listpack: &ListpackBytes) -> Listpack {
        buffer.clear();
        buffer.reserve_exact(allocation_bytes(listpack.byte_len()));
        buffer.extend_from_slice(listpack.as_listpack());
        Listpack { bytes: buffer }
    }

    /// A listpack of what [`ListpackBytes::write_elements`] has written, in a buffer whose memory it takes over.
    pub(crate) fn from_elements(mut buffer: Vec<u8>, mut elements: &[u8], count_max: usize) -> Listpack {
        buffer.clear();
        buffer.reserve_exact(allocation_bytes(EMPTY_BYTES + elements.len() + count_max));
        buffer.extend_from_slice(&[0; HEADER_BYTES]);
        let mut count = 0;
        while let Some((head, text)) = head_and_text_len(elements) {
            let len = head + text;
            append_prefix(elements, &mut buffer, len);
            write_backlen(&mut buffer, len);
            elements = &elements[len..];
            count += 1;
        }
        buffer.push(END);
        let mut listpack = Listpack { bytes: buffer };
        listpack.write_len();
        listpack.write_count(count);
        listpack
    }

    pub(crate) fn into_buffer(self) -> Vec<u8> {
        self.bytes
    }

    /// Memory on the heap.
    #[inline]
    pub fn heap_bytes(&self) -> usize {
        self.bytes.buffer_bytes()
    }

    pub(crate) fn defragment(&mut self, defrag: &mut Defrag) {
        defrag.vec(&mut self.bytes);
    }

    pub fn push_back(&mut self, item: Item<'_>) {
        self.insert_at(self.bytes.len() - 1, item);
    }

    pub fn push_front(&mut self, item: Item<'_>) {
        self.insert_at(HEADER_BYTES, item);
    }

    /// Appends several elements.
    pub fn extend<'i>(&mut self, items: impl Iterator<Item = Item<'i>>) {
        let mut count = self.len();
        self.bytes.pop();
        for item in items {
            let len = unframed_len(item);
            self.make_room(self.bytes.len() + len + backlen_bytes(len) + 1);
            write_unframed(&mut self.bytes, item);
            write_backlen(&mut self.bytes, len);
            count += 1;
        }
        self.bytes.push(END);
        self.write_len();
        self.write_count(count);
    }

    /// Inserts before the element at `at`; the new element has that position afterwards.
    pub fn insert_before(&mut self, at: Position, item: Item<'_>) {
        self.insert_at(at.0, item);
    }

    pub fn insert_after(&mut self, at: Position, item: Item<'_>) {
        self.insert_at(at.0 + self.element_len(at.0), item);
    }

    pub fn replace(&mut self, at: Position, item: Item<'_>) {
        let encoded = Encoded::of(item);
        let old_len = self.element_len(at.0);
        if old_len != encoded.len() {
            self.resize_range(at.0, old_len, encoded.len());
        }
        encoded.write(&mut self.bytes[at.0..at.0 + encoded.len()]);
    }

    /// Removes `count` elements from `at` on; returns the position of the next element.
    pub fn remove(&mut self, at: Position, count: usize) -> Option<Position> {
        let (mut end, mut removed) = (at.0, 0);
        while removed < count && self.bytes[end] != END {
            end += self.element_len(end);
            removed += 1;
        }
        let left = self.len() - removed;
        self.resize_range(at.0, end - at.0, 0);
        self.write_count(left);
        self.element_at(at.0)
    }

    /// Moves all elements from `at` on into a new listpack.
    pub fn split_off(&mut self, at: Position) -> Listpack {
        let mut tail = Listpack::empty();
        tail.bytes.truncate(HEADER_BYTES);
        tail.bytes.extend_from_slice(&self.bytes[at.0..]);
        tail.write_len();
        let count = tail.positions().count();
        tail.write_count(count);
        let left = self.len() - count;
        self.resize_range(at.0, self.bytes.len() - 1 - at.0, 0);
        self.write_count(left);
        tail
    }

    /// Appends all elements of another listpack.
    pub fn append(&mut self, other: &Listpack) {
        self.insert_block(self.bytes.len() - 1, other);
    }

    /// Inserts all elements of another listpack at the beginning.
    pub fn prepend(&mut self, other: &Listpack) {
        self.insert_block(HEADER_BYTES, other);
    }

    fn insert_block(&mut self, offset: usize, other: &Listpack) {
        let count = self.len() + other.len();
        let body = &other.bytes[HEADER_BYTES..other.bytes.len() - 1];
        self.resize_range(offset, 0, body.len());
        self.bytes[offset..offset + body.len()].copy_from_slice(body);
        self.write_count(count);
    }

    fn insert_at(&mut self, offset: usize, item: Item<'_>) {
        let encoded = Encoded::of(item);
        let count = self.len() + 1;
        self.resize_range(offset, 0, encoded.len());
        encoded.write(&mut self.bytes[offset..offset + encoded.len()]);
        self.write_count(count);
    }

    /// Replaces `before` bytes at `offset` by `after` bytes with undefined content, and updates the header's length.
    fn resize_range(&mut self, offset: usize, before: usize, after: usize) {
        let old_len = self.bytes.len();
        if after > before {
            let len = old_len + (after - before);
            self.make_room(len);
            self.bytes.resize(len, 0);
            self.bytes.copy_within(offset + before..old_len, offset + after);
        } else if after < before {
            self.bytes.copy_within(offset + before.., offset + after);
            self.bytes.truncate(old_len - (before - after));
            if allocation_bytes(self.bytes.len()) * 2 <= self.bytes.capacity() {
                self.bytes.shrink_to(allocation_bytes(self.bytes.len()));
            }
        }
        assert!(
            self.bytes.len() <= LISTPACK_BYTES_MAX + ELEMENT_OVERHEAD_BYTES,
            "the owner has checked the size"
        );
        self.write_len();
    }

    fn make_room(&mut self, len: usize) {
        if len > self.bytes.capacity() {
            self.bytes.reserve_exact(allocation_bytes(len) - self.bytes.len());
        }
    }

    fn write_len(&mut self) {
        let len = self.bytes.len() as u32;
        self.bytes[..4].copy_from_slice(&len.to_le_bytes());
    }

    fn write_count(&mut self, count: usize) {
        let stored = u16::try_from(count).unwrap_or(u16::MAX);
        self.bytes[4..6].copy_from_slice(&stored.to_le_bytes());
    }
}

impl Deref for Listpack {
    type Target = ListpackBytes;

    #[inline]
    fn deref(&self) -> &ListpackBytes {
        ListpackBytes::new(&self.bytes)
    }
}

impl Default for Listpack {
    fn default() -> Listpack {
        Listpack::empty()
    }
}
