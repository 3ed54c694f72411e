//! Finds the indexes that may have a key. Every write asks, so this must not take longer with the number of indexes.

use std::collections::BTreeMap;

use squall_store::allocation::btree_bytes;

use crate::schema::Definition;
use crate::word_sets::WordSets;

#[derive(Clone, Default)]
pub(super) struct ByPrefix {
    /// For each prefix, the names of its indexes.
    names: WordSets,
    /// How many pairs of prefix and index there are for each length of a prefix.
    lengths: BTreeMap<usize, usize>,
}

impl ByPrefix {
    pub fn add(&mut self, definition: &Definition) {
        for prefix in &definition.prefixes {
            *self.lengths.entry(prefix.len()).or_default() += self.names.add(prefix, [&definition.name]);
        }
    }

    pub fn remove(&mut self, definition: &Definition) {
        for prefix in &definition.prefixes {
            let removed = self.names.remove_words(prefix, [definition.name.as_slice()].into_iter());
            if let Some(count) = self.lengths.get_mut(&prefix.len()) {
                *count -= removed;
                if *count == 0 {
                    self.lengths.remove(&prefix.len());
                }
            }
        }
    }

    /// The names of the indexes with a prefix of this key. An index with several such prefixes is named for each.
    pub fn of_key<'a>(&'a self, key: &'a [u8]) -> impl Iterator<Item = &'a Vec<u8>> {
        let starts = self.lengths.keys().map_while(|length| key.get(..*length));
        starts.filter_map(|start| self.names.get(start)).flatten()
    }

    pub fn heap_bytes(&self) -> usize {
        self.names.heap_bytes() + btree_bytes::<usize, usize>(self.lengths.len())
    }
}
