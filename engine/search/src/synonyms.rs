//! Words that mean the same: a query for one of a group finds all of them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use squall_store::allocation::arc_bytes;

use crate::word_sets::WordSets;

#[derive(Clone, Default, Debug)]
pub struct Synonyms {
    /// The words of each group, in small letters.
    groups: Arc<WordSets>,
}

impl Synonyms {
    pub fn add(&mut self, group: &[u8], words: &[&[u8]]) {
        Arc::make_mut(&mut self.groups).add(group, words.iter().map(|word| crate::text::lowercase(word)));
    }

    pub fn heap_bytes(&self) -> usize {
        arc_bytes(size_of::<WordSets>()) + self.groups.heap_bytes()
    }

    pub fn groups(&self) -> impl Iterator<Item = (&Vec<u8>, &BTreeSet<Vec<u8>>)> {
        self.groups.iter()
    }

    /// Each word with its groups.
    pub fn by_word(&self) -> BTreeMap<&[u8], Vec<&[u8]>> {
        let mut words: BTreeMap<&[u8], Vec<&[u8]>> = BTreeMap::new();
        for (group, members) in self.groups() {
            members.iter().for_each(|word| words.entry(word).or_default().push(group));
        }
        words
    }

    /// The other words of all groups that have this one.
    pub fn of<'a>(&'a self, word: &'a [u8]) -> impl Iterator<Item = &'a [u8]> {
        let groups = self.groups().map(|(_, words)| words).filter(move |words| words.contains(word));
        groups.flatten().map(Vec::as_slice).filter(move |other| *other != word)
    }
}
