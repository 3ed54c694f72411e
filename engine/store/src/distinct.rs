//! Finds the repeated members in a union of collections, without copying any.

use hashbrown::hash_table::{Entry, HashTable};

use crate::listpack::Item;
use crate::table::SeededHasher;
use crate::work::{self, Work};

/// Different items, in the order in which they were first added.
pub struct DistinctItems<'a, 'h> {
    items: Vec<Item<'a>>,
    /// The index of each item.
    indexes: HashTable<usize>,
    hasher: &'h SeededHasher,
}

impl<'a, 'h> DistinctItems<'a, 'h> {
    pub fn new(expected_len: usize, hasher: &'h SeededHasher) -> DistinctItems<'a, 'h> {
        DistinctItems {
            items: Vec::with_capacity(expected_len),
            indexes: HashTable::with_capacity(expected_len),
            hasher,
        }
    }

    /// Adds an item. If it was added before, returns its index instead.
    pub fn add(&mut self, item: Item<'a>) -> Option<usize> {
        work::count(Work::MemberLookup, 1);
        let DistinctItems { items, indexes, hasher } = self;
        let item = item.canonical();
        let hash = |item: Item<'_>| match item {
            Item::Int(number) => hasher.hash(&number.to_le_bytes()),
            Item::Bytes(text) => hasher.hash(text),
        };
        match indexes.entry(hash(item), |index| items[*index] == item, |index| hash(items[*index])) {
            Entry::Occupied(entry) => Some(*entry.get()),
            Entry::Vacant(entry) => {
                entry.insert(items.len());
                items.push(item);
                None
            }
        }
    }

    pub fn into_items(self) -> Vec<Item<'a>> {
        self.items
    }
}
