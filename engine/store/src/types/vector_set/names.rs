//! The names of the elements: the number of the element with a name, and the names in order.

use crate::table::{SeededHasher, Table};
use crate::zset::Tree;

/// A tree sorts members with equal scores by their texts.
const SCORE: f64 = 0.0;

#[derive(Clone)]
pub(super) struct Names {
    /// The number of each element in four bytes.
    numbers: Table,
    sorted: Tree,
}

impl Names {
    pub fn empty(hasher: &SeededHasher) -> Names {
        Names { numbers: Table::empty(hasher), sorted: Tree::default() }
    }

    pub fn heap_bytes(&self) -> usize {
        self.numbers.heap_bytes() + self.sorted.heap_bytes()
    }

    pub fn defragment(&mut self, defrag: &mut crate::Defrag) {
        self.numbers.defragment(defrag);
        self.sorted.defragment(defrag);
    }

    #[inline]
    pub fn find(&self, name: &[u8]) -> Option<u32> {
        let number = self.numbers.get(name)?;
        Some(u32::from_le_bytes(number.try_into().expect("a number has four bytes")))
    }

    /// Sets the number of the element with this name.
    pub fn set(&mut self, name: &[u8], number: u32) {
        if self.numbers.insert(name, &number.to_le_bytes()) {
            self.sorted.insert(SCORE, name);
        }
    }

    pub fn remove(&mut self, name: &[u8]) {
        let are_removed = self.numbers.remove(name) && self.sorted.remove(SCORE, name);
        assert!(are_removed, "the name exists in both");
    }

    /// The names that `is_before` is false for, in order. It must be true for all names up to some rank, and
    /// false for the rest.
    pub fn from(&self, is_before: impl Fn(&[u8]) -> bool) -> impl Iterator<Item = &[u8]> {
        let first = self.sorted.partition_point(|_, name| is_before(name));
        self.sorted.range(first..self.sorted.len(), false).map(|(_, name)| name)
    }

    /// Frees a part; returns false when nothing is left.
    pub fn free_part(&mut self) -> bool {
        self.numbers.pop_page().is_some() || self.sorted.pop_leaf()
    }
}
