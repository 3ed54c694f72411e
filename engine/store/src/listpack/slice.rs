//! Reading a listpack, wherever its bytes are.

use std::borrow::Cow;

use super::item::{Encoded, backlen_bytes, decode, head_and_text_len, read_backlen, split_item};
use super::{
    COMPARED_ITEMS_MAX, ELEMENT_OVERHEAD_BYTES, END, HEADER_BYTES, Item, LISTPACK_BYTES_MAX,
    LISTPACK_ELEMENTS_MAX, Position,
};
use crate::short_bytes::copy_prefix;
use crate::work::{self, Work};

/// The valid, canonical bytes of a listpack. A [`Listpack`](super::Listpack) owns them, as a `String` owns a `str`.
#[derive(PartialEq, Eq)]
#[repr(transparent)]
pub struct ListpackBytes([u8]);

impl ListpackBytes {
    /// `bytes` must come from a listpack. With others, methods panic or find nonsense.
    #[allow(unsafe_code, reason = "a slice cannot be put into a type of its own without")]
    #[inline]
    pub(crate) fn new(bytes: &[u8]) -> &ListpackBytes {
        // SAFETY: `repr(transparent)` gives the type the layout of its only field, and any bytes are valid in it.
        unsafe { &*(std::ptr::from_ref(bytes) as *const ListpackBytes) }
    }

    /// Checks every byte of a listpack from another server. It may not be canonical, so it is only good for `iter`.
    pub(crate) fn checked<'a>(bytes: &'a mut Cow<'_, [u8]>) -> Result<&'a ListpackBytes, super::Malformed> {
        super::validation::validate(bytes)?;
        Ok(ListpackBytes::new(bytes))
    }

    /// The bytes as in an RDB file.
    pub fn as_listpack(&self) -> &[u8] {
        &self.0
    }

    /// Writes only the elements, without their lengths for reading backwards. `out` is at least as long as the listpack.
    pub(crate) fn write_elements<'o>(&self, out: &'o mut [u8]) -> &'o [u8] {
        let (mut at, mut written) = (HEADER_BYTES, 0);
        while let Some((head, text)) = head_and_text_len(&self.0[at..]) {
            let len = head + text;
            copy_prefix(&self.0[at..], &mut out[written..], len);
            (at, written) = (at + len + backlen_bytes(len), written + len);
        }
        &out[..written]
    }

    /// Number of elements.
    #[inline]
    pub fn len(&self) -> usize {
        match u16::from_le_bytes([self.0[4], self.0[5]]) {
            u16::MAX => self.positions().count(),
            count => usize::from(count),
        }
    }

    /// Whether an element occurs twice among every `step`th one.
    pub fn has_duplicates(&self, step: usize) -> bool {
        if self.len() <= COMPARED_ITEMS_MAX * step {
            // Equal elements have equal bytes. Most differ in their last ones, which are compared as a number.
            let (mut ends, mut starts, mut len) = ([0; COMPARED_ITEMS_MAX], [0; COMPARED_ITEMS_MAX], 0);
            // Each number sets one bit of this filter. An element whose bit is new needs no comparison.
            let mut filter = 0_u64;
            let mut at = HEADER_BYTES;
            while self.0[at] != END {
                let element = &self.0[at..at + self.element_len(at)];
                let end = element
                    .last_chunk()
                    .map_or(u64::from(element[element.len() - 2]), |end| u64::from_le_bytes(*end));
                let bit = 1 << (end.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 58);
                if filter & bit != 0
                    && (0..len).any(|seen| ends[seen] == end && self.0[starts[seen]..].starts_with(element))
                {
                    return true;
                }
                filter |= bit;
                (ends[len], starts[len]) = (end, at);
                len += 1;
                at += element.len();
                for _ in 1..step {
                    at += self.element_at(at).map_or(0, |_| self.element_len(at));
                }
            }
            return false;
        }
        let mut items: Vec<Item<'_>> = self.iter().step_by(step).collect();
        items.sort_unstable();
        items.windows(2).any(|pair| pair[0] == pair[1])
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Length in bytes.
    #[inline]
    pub fn byte_len(&self) -> usize {
        self.0.len()
    }

    /// Whether `elements` more elements fit, which have `text_bytes` bytes of text in total.
    #[inline]
    pub fn has_room_for(&self, elements: usize, text_bytes: usize) -> bool {
        let frames = elements.saturating_mul(ELEMENT_OVERHEAD_BYTES);
        self.len().saturating_add(elements) <= LISTPACK_ELEMENTS_MAX
            && self.0.len().saturating_add(text_bytes).saturating_add(frames) <= LISTPACK_BYTES_MAX
    }

    #[inline]
    pub fn first(&self) -> Option<Position> {
        self.element_at(HEADER_BYTES)
    }

    pub fn last(&self) -> Option<Position> {
        self.element_before(self.0.len() - 1)
    }

    /// The element after this one.
    #[inline]
    pub fn next(&self, at: Position) -> Option<Position> {
        work::count(Work::SkippedElement, 1);
        self.element_at(at.0 + self.element_len(at.0))
    }

    /// The element before this one.
    pub fn previous(&self, at: Position) -> Option<Position> {
        self.element_before(at.0)
    }

    /// The element with this index.
    pub fn nth(&self, index: usize) -> Option<Position> {
        let len = self.len();
        if index >= len {
            return None;
        }
        if index < len / 2 {
            return self.positions().nth(index);
        }
        let mut at = self.last();
        for _ in index + 1..len {
            at = at.and_then(|at| self.previous(at));
        }
        at
    }

    #[inline]
    pub fn get(&self, at: Position) -> Item<'_> {
        decode(&self.0[at.0..])
    }

    /// The elements in order; can be iterated from both ends.
    #[inline]
    pub fn iter(&self) -> Iter<'_> {
        Iter { bytes: &self.0, front: HEADER_BYTES, back: self.0.len() - 1 }
    }

    /// The elements from this one on.
    pub fn iter_from(&self, at: Position) -> Iter<'_> {
        Iter { front: at.0, ..self.iter() }
    }

    /// The elements up to and including this one.
    pub fn iter_until(&self, at: Position) -> Iter<'_> {
        Iter { back: at.0 + self.element_len(at.0), ..self.iter() }
    }

    pub fn positions(&self) -> impl Iterator<Item = Position> {
        std::iter::successors(self.first(), |at| self.next(*at))
    }

    /// The first element from `from` on that equals `wanted`; only every `stride`th one is compared.
    #[inline]
    pub fn find(&self, from: Option<Position>, wanted: Item<'_>, stride: usize) -> Option<Position> {
        let wanted = Encoded::of(wanted);
        if work::is_counting() {
            // A search passes half of the elements on average. An exact count would slow this loop down.
            work::count(Work::SkippedElement, self.len() / 2);
        }
        let (mut at, mut skip) = (from?.0, 0);
        while self.0[at] != END {
            if skip == 0 {
                if wanted.begins(&self.0[at..]) {
                    return Some(Position(at));
                }
                skip = stride;
            }
            skip -= 1;
            at += self.element_len(at);
        }
        None
    }

    #[inline]
    pub(super) fn element_len(&self, offset: usize) -> usize {
        // In the two most common forms, the head and the backwards length have one byte each.
        match self.0[offset] {
            0..0x80 => return 2,
            head @ 0x80..0xc0 => return 2 + usize::from(head & 0x3f),
            _ => {}
        }
        let (head, text) = head_and_text_len(&self.0[offset..]).expect("an element starts here");
        head + text + backlen_bytes(head + text)
    }

    #[inline]
    pub(super) fn element_at(&self, offset: usize) -> Option<Position> {
        (self.0[offset] != END).then_some(Position(offset))
    }

    fn element_before(&self, offset: usize) -> Option<Position> {
        if offset == HEADER_BYTES {
            return None;
        }
        let (len, backlen) = read_backlen(&self.0[..offset]).expect("an element ends here");
        Some(Position(offset - backlen - len))
    }
}

impl std::fmt::Debug for ListpackBytes {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}

/// The elements of a listpack, from both ends.
#[derive(Clone)]
pub struct Iter<'a> {
    bytes: &'a [u8],
    front: usize,
    back: usize,
}

impl<'a> Iterator for Iter<'a> {
    type Item = Item<'a>;

    #[inline(always)]
    fn next(&mut self) -> Option<Item<'a>> {
        if self.front == self.back {
            return None;
        }
        let rest = &self.bytes[self.front..];
        let (item, behind) = split_item(rest);
        let len = rest.len() - behind.len();
        self.front += len + backlen_bytes(len);
        Some(item)
    }
}

impl DoubleEndedIterator for Iter<'_> {
    #[inline]
    fn next_back(&mut self) -> Option<Self::Item> {
        if self.front == self.back {
            return None;
        }
        let (len, backlen) = read_backlen(&self.bytes[..self.back]).expect("an element ends here");
        self.back -= len + backlen;
        Some(decode(&self.bytes[self.back..]))
    }
}
