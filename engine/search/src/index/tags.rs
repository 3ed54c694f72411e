//! The values of a tag field, each with the documents that have it.

use std::sync::Arc;

use squall_store::Defrag;
use squall_store::allocation::{Buffer, allocation_bytes, arc_bytes};

use super::column::Column;
use crate::postings::{PLAIN, Postings};
use crate::shared::{CowHashMap, CowOrderedMap, CowVec, vacate};

#[derive(Clone, Default)]
pub struct Tags {
    by_text: CowHashMap,
    ordered: CowOrderedMap,
    all: CowVec<Arc<Tag>>,
    free: CowVec<u32>,
    /// The tags of each document, by number.
    pub values: Column<u32>,
    /// The entries of all lists.
    pub records: usize,
    bytes: isize,
}

#[derive(Clone, Default, Debug)]
pub struct Tag {
    pub text: Box<[u8]>,
    pub postings: Postings,
}

impl Tags {
    pub fn heap_bytes(&self) -> usize {
        let tags = (self.all.len() - self.free.len()) * arc_bytes(size_of::<Tag>());
        let tables = self.by_text.heap_bytes()
            + self.ordered.heap_bytes()
            + self.all.heap_bytes()
            + self.free.heap_bytes();
        usize::try_from(self.bytes).unwrap_or(0) + tags + tables + self.values.heap_bytes()
    }

    pub(super) fn defragment(&mut self, defrag: &mut Defrag) {
        self.by_text.defragment(defrag);
        self.ordered.defragment(defrag);
        self.all.defragment_each(defrag, |tag, defrag| {
            if let Some(tag) = defrag.arc(tag) {
                defrag.boxed_slice(&mut tag.text);
                tag.postings.defragment(defrag);
            }
        });
        self.free.defragment(defrag);
        self.values.defragment(defrag);
    }

    pub fn get(&self, number: u32) -> &Tag {
        &self.all[number]
    }

    pub fn find(&self, text: &[u8]) -> Option<&Tag> {
        self.number_of(text).map(|number| self.get(number))
    }

    fn number_of(&self, text: &[u8]) -> Option<u32> {
        self.by_text.find(text, |tag| &self.all[tag].text)
    }

    /// All tags in order.
    pub fn iter(&self) -> impl Iterator<Item = &Tag> {
        self.ordered.iter().map(|number| self.get(number))
    }

    pub fn with_prefix<'t, 'p>(&'t self, prefix: &'p [u8]) -> impl Iterator<Item = &'t Tag> + use<'t, 'p> {
        let from = self.ordered.place_of(prefix, |tag| &self.all[tag].text);
        self.ordered
            .iter_from(from)
            .map(|number| self.get(number))
            .take_while(move |tag| tag.text.starts_with(prefix))
    }

    /// Replaces the tags of a document. `texts` are different.
    pub fn set(&mut self, document: u32, texts: &[Vec<u8>]) {
        let mut after: Vec<u32> = texts.iter().map(|text| self.number_or_added(text)).collect();
        after.sort_unstable();
        let before = self.values.get(document).to_vec();
        if before == after {
            return;
        }
        for tag in after.iter().filter(|tag| before.binary_search(tag).is_err()) {
            self.bytes += Arc::make_mut(&mut self.all[*tag]).postings.insert(document, PLAIN);
        }
        for tag in before.iter().filter(|tag| after.binary_search(tag).is_err()) {
            self.bytes += Arc::make_mut(&mut self.all[*tag]).postings.remove(document);
            self.reclaim(*tag);
        }
        self.records = self.records + after.len() - before.len();
        self.values.set(document, &after);
    }

    fn number_or_added(&mut self, text: &[u8]) -> u32 {
        if let Some(number) = self.number_of(text) {
            return number;
        }
        let tag = Tag { text: text.into(), postings: Postings::default() };
        let number = self.all.place(self.free.pop(), Arc::new(tag));
        self.by_text.insert(number, |tag| &self.all[tag].text);
        self.ordered.insert(number, |tag| &self.all[tag].text);
        self.bytes += allocation_bytes(text.len()) as isize;
        number
    }

    fn reclaim(&mut self, number: u32) {
        if self.all[number].postings.is_empty() {
            self.ordered.remove(number, |tag| &self.all[tag].text);
            let tag = vacate(&mut self.all, &mut self.free, number);
            self.by_text.remove(number, &tag.text, |tag| &self.all[tag].text);
            self.bytes -= (tag.text.buffer_bytes() + tag.postings.heap_bytes()) as isize;
        }
    }

    pub(super) fn free_part(&mut self) -> bool {
        self.all.free_part() || self.values.free_part()
    }
}
