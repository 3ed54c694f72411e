//! Sets of words by name: the dictionaries of spell checks, and the groups of synonyms.

use std::collections::{BTreeMap, BTreeSet};

use squall_store::allocation::{allocation_bytes, btree_bytes};

type Words = BTreeSet<Vec<u8>>;

#[derive(Clone, Default, Debug)]
pub struct WordSets {
    by_name: BTreeMap<Vec<u8>, Words>,
    /// Memory of the names and the sets.
    bytes: usize,
}

fn tree_bytes(words: &Words) -> usize {
    btree_bytes::<Vec<u8>, ()>(words.len())
}

impl WordSets {
    pub fn heap_bytes(&self) -> usize {
        btree_bytes::<Vec<u8>, Words>(self.by_name.len()) + self.bytes
    }

    pub fn get(&self, name: &[u8]) -> Option<&Words> {
        self.by_name.get(name)
    }

    pub fn iter(&self) -> impl Iterator<Item = (&Vec<u8>, &Words)> {
        self.by_name.iter()
    }

    /// Returns how many of the words are new.
    pub fn add(&mut self, name: &[u8], words: impl IntoIterator<Item: AsRef<[u8]>>) -> usize {
        let known = self.by_name.entry(name.to_vec()).or_insert_with(|| {
            self.bytes += allocation_bytes(name.len());
            Words::new()
        });
        let before = known.len();
        self.bytes -= tree_bytes(known);
        for word in words {
            if known.insert(word.as_ref().to_vec()) {
                self.bytes += allocation_bytes(word.as_ref().len());
            }
        }
        self.bytes += tree_bytes(known);
        known.len() - before
    }

    /// Returns how many of the words were there. A set goes with its last word.
    pub fn remove_words<'w>(&mut self, name: &[u8], words: impl Iterator<Item = &'w [u8]>) -> usize {
        let Some(known) = self.by_name.get_mut(name) else { return 0 };
        let before = known.len();
        self.bytes -= tree_bytes(known);
        self.bytes -=
            words.filter(|word| known.remove(*word)).map(|word| allocation_bytes(word.len())).sum::<usize>();
        self.bytes += tree_bytes(known);
        let removed = before - known.len();
        if known.is_empty() {
            self.remove(name);
        }
        removed
    }

    pub fn remove(&mut self, name: &[u8]) {
        if let Some(words) = self.by_name.remove(name) {
            let word_bytes: usize = words.iter().map(|word| allocation_bytes(word.len())).sum();
            self.bytes -= allocation_bytes(name.len()) + tree_bytes(&words) + word_bytes;
        }
    }
}
