//! A block of an array: up to a hundred elements that follow each other, packed.

use std::ops::Range;

use crate::allocation::{Buffer, arc_bytes};
use crate::defrag::Defrag;
use crate::listpack::{Item, Listpack};

/// Most elements in a block.
pub const ELEMENTS_MAX: usize = 128;
/// A block with more than one element is split if it has more bytes.
const BYTES_MAX: usize = 4_096;

/// Elements in the order of their indexes.
#[derive(Clone, Debug)]
pub struct Block {
    first: u64,
    /// The index of every element; empty if they follow each other without a gap.
    indexes: Vec<u64>,
    values: Listpack,
}

impl Block {
    /// A block whose first element will be at `index`.
    pub fn empty(index: u64) -> Block {
        Block { first: index, indexes: Vec::new(), values: Listpack::empty() }
    }

    pub fn len(&self) -> usize {
        self.values.len()
    }

    /// Whether its elements follow each other without a gap.
    pub fn is_dense(&self) -> bool {
        self.indexes.is_empty()
    }

    pub fn first(&self) -> u64 {
        self.first
    }

    pub fn last(&self) -> u64 {
        self.indexes.last().copied().unwrap_or(self.first + self.len().saturating_sub(1) as u64)
    }

    pub fn heap_bytes(&self) -> usize {
        arc_bytes(size_of::<Block>()) + self.indexes.buffer_bytes() + self.values.heap_bytes()
    }

    pub(super) fn defragment(&mut self, defrag: &mut Defrag) {
        defrag.vec(&mut self.indexes);
        self.values.defragment(defrag);
    }

    pub fn get(&self, index: u64) -> Option<Item<'_>> {
        let place = self.place(index).ok()?;
        Some(self.values.get(self.values.nth(place).expect("every place has a value")))
    }

    /// Whether another element of this length may be added.
    pub fn has_room_for(&self, value: &[u8]) -> bool {
        self.len() < ELEMENTS_MAX && self.values.byte_len() + value.len() <= BYTES_MAX
    }

    /// Whether the block has to be split.
    pub fn is_too_large(&self) -> bool {
        self.len() > 1 && (self.len() > ELEMENTS_MAX || self.values.byte_len() > BYTES_MAX)
    }

    /// Sets an element; returns whether its place was empty.
    pub fn set(&mut self, index: u64, value: &[u8]) -> bool {
        match self.place(index) {
            Ok(place) => {
                let at = self.values.nth(place).expect("every place has a value");
                self.values.replace(at, Item::of(value));
                false
            }
            Err(place) => {
                let follows = self.len() == 0 || index.checked_sub(1) == Some(self.last());
                if !self.indexes.is_empty() || !follows {
                    self.list_indexes();
                    self.indexes.insert(place, index);
                }
                match self.values.nth(place) {
                    Some(at) => self.values.insert_before(at, Item::of(value)),
                    None => self.values.push_back(Item::of(value)),
                }
                self.first = self.first.min(index);
                self.forget_indexes();
                true
            }
        }
    }

    /// Removes the elements from `from` to `to`, both included; returns their number.
    pub fn remove(&mut self, from: u64, to: u64) -> usize {
        let Range { start, end } = self.places(from, to);
        if start >= end {
            return 0;
        }
        if start == 0 || end == self.len() {
            // What remains has no new gap.
            self.first = if start == 0 && end < self.len() { self.index_at(end) } else { self.first };
        } else {
            self.list_indexes();
        }
        if !self.indexes.is_empty() {
            self.indexes.drain(start..end);
            self.forget_indexes();
        }
        let at = self.values.nth(start).expect("every place has a value");
        self.values.remove(at, end - start);
        end - start
    }

    /// Splits off the second half.
    pub fn split(&mut self) -> Block {
        let middle = self.len() / 2;
        let first = self.index_at(middle);
        let indexes = if self.indexes.is_empty() { Vec::new() } else { self.indexes.split_off(middle) };
        let at = self.values.nth(middle).expect("a block that is split has several elements");
        let mut upper = Block { first, indexes, values: self.values.split_off(at) };
        self.forget_indexes();
        upper.forget_indexes();
        upper
    }

    /// The elements from `from` to `to`, both included.
    #[inline]
    pub fn range(&self, from: u64, to: u64) -> impl Iterator<Item = (u64, Item<'_>)> + Clone {
        let places = self.places(from, to);
        let first = self.values.nth(places.start);
        let mut values = first.map_or_else(|| self.values.iter(), |at| self.values.iter_from(at));
        places.map(
            #[inline(always)]
            move |place| (self.index_at(place), values.next().expect("every place has a value")),
        )
    }

    /// The elements from `from` down to `to`, both included.
    #[inline]
    pub fn range_back(&self, from: u64, to: u64) -> impl Iterator<Item = (u64, Item<'_>)> + Clone {
        let places = self.places(to, from);
        let last = places.end.checked_sub(1).and_then(|place| self.values.nth(place));
        let mut values = last.map_or_else(|| self.values.iter(), |at| self.values.iter_until(at));
        places
            .rev()
            .map(move |place| (self.index_at(place), values.next_back().expect("every place has a value")))
    }

    /// The places of the elements from `from` to `to`, both included.
    fn places(&self, from: u64, to: u64) -> Range<usize> {
        let (Ok(start) | Err(start)) = self.place(from);
        start..self.place(to).map_or_else(|place| place, |place| place + 1)
    }

    #[inline]
    fn index_at(&self, place: usize) -> u64 {
        self.indexes.get(place).copied().unwrap_or_else(|| self.first + place as u64)
    }

    /// The place of an index among the elements, or the one that it would have.
    fn place(&self, index: u64) -> Result<usize, usize> {
        if !self.indexes.is_empty() {
            return self.indexes.binary_search(&index);
        }
        let Some(distance) = index.checked_sub(self.first) else { return Err(0) };
        let place = usize::try_from(distance).unwrap_or(usize::MAX).min(self.len());
        if place < self.len() { Ok(place) } else { Err(place) }
    }

    /// Lists the indexes, because there will be a gap.
    fn list_indexes(&mut self) {
        if self.indexes.is_empty() {
            self.indexes = (0..self.len() as u64).map(|place| self.first + place).collect();
        }
    }

    /// Frees the list of indexes if it has no gap.
    fn forget_indexes(&mut self) {
        if self.indexes.last().is_some_and(|last| last - self.first + 1 == self.indexes.len() as u64) {
            self.indexes = Vec::new();
        }
    }
}
