//! What queries read of many documents, by document number: close together, and nothing else beside it.

use squall_store::Defrag;
use squall_store::allocation::{Buffer, allocation_bytes};

use crate::shared::{CowHashMap, CowVec};

/// A value with two patterns that never occur: for no value, and for several.
pub trait Cell: Copy + PartialEq {
    const NONE: Self;
    const MANY: Self;
}

impl Cell for u32 {
    const NONE: u32 = u32::MAX;
    const MANY: u32 = u32::MAX - 1;
}

impl Cell for u64 {
    const NONE: u64 = u64::MAX;
    const MANY: u64 = u64::MAX - 1;
}

#[derive(Clone, Debug)]
pub struct Column<T> {
    cells: CowVec<T>,
    /// The values of documents that have several.
    many: CowVec<Box<[T]>>,
    many_bytes: usize,
}

impl<T> Default for Column<T> {
    fn default() -> Column<T> {
        Column { cells: CowVec::default(), many: CowVec::default(), many_bytes: 0 }
    }
}

impl<T: Cell> Column<T> {
    #[inline]
    pub fn get(&self, document: u32) -> &[T] {
        match self.cells.get(document) {
            None => &[],
            Some(cell) if *cell == T::NONE => &[],
            Some(cell) if *cell == T::MANY => &self.many[document],
            Some(cell) => std::slice::from_ref(cell),
        }
    }

    /// Whether no document has ever had a value.
    pub fn is_unused(&self) -> bool {
        self.cells.len() == 0
    }

    /// The first value of each document, or [`Cell::NONE`].
    pub fn gather_first(&self, documents: &[u32], into: &mut [T]) {
        self.gather(documents, into);
        if self.many_bytes > 0 {
            let several = into.iter_mut().zip(documents).filter(|(cell, _)| **cell == T::MANY);
            several.for_each(|(cell, document)| *cell = self.many[*document][0]);
        }
    }

    /// The only value of each document, [`Cell::NONE`] or [`Cell::MANY`].
    pub fn gather(&self, documents: &[u32], into: &mut [T]) {
        self.cells.gather(documents, T::NONE, into);
    }

    pub fn set(&mut self, document: u32, values: &[T]) {
        if self.get(document) == values {
            return;
        }
        if self.get(document).len() > 1 {
            self.many_bytes -= std::mem::take(&mut self.many[document]).buffer_bytes();
        }
        *self.cells.reach(document, T::NONE) = match values {
            [] => T::NONE,
            [value] => *value,
            _ => {
                *self.many.reach(document, Box::default()) = values.into();
                self.many_bytes += allocation_bytes(size_of_val(values));
                T::MANY
            }
        };
    }

    pub fn heap_bytes(&self) -> usize {
        self.cells.heap_bytes() + self.many.heap_bytes() + self.many_bytes
    }

    pub(crate) fn defragment(&mut self, defrag: &mut Defrag) {
        self.cells.defragment(defrag);
        self.many.defragment_each(defrag, |values, defrag| defrag.boxed_slice(values));
    }

    pub(crate) fn free_part(&mut self) -> bool {
        self.many.free_part()
    }
}

/// Texts to sort and group by. Equal texts are kept once, under a number.
#[derive(Clone, Default)]
pub struct TextColumn {
    pub numbers: Column<u32>,
    texts: CowVec<CountedText>,
    by_text: CowHashMap,
    free: CowVec<u32>,
    text_bytes: usize,
}

#[derive(Clone, Default)]
struct CountedText {
    text: Box<[u8]>,
    documents: u32,
}

impl TextColumn {
    pub fn get(&self, document: u32) -> Option<&[u8]> {
        self.numbers.get(document).first().map(|number| &*self.texts[*number].text)
    }

    /// One more than the highest number of a text.
    pub fn end(&self) -> usize {
        self.texts.len()
    }

    pub fn set(&mut self, document: u32, text: Option<&[u8]>) {
        if self.get(document) == text {
            return;
        }
        if let Some(before) = self.numbers.get(document).first() {
            self.release(*before);
        }
        let number = text.map(|text| self.hold(text));
        self.numbers.set(document, number.as_slice());
    }

    fn hold(&mut self, text: &[u8]) -> u32 {
        if let Some(number) = self.by_text.find(text, |number| &self.texts[number].text) {
            self.texts[number].documents += 1;
            return number;
        }
        let number = self.texts.place(self.free.pop(), CountedText { text: text.into(), documents: 1 });
        self.by_text.insert(number, |number| &self.texts[number].text);
        self.text_bytes += allocation_bytes(text.len());
        number
    }

    fn release(&mut self, number: u32) {
        self.texts[number].documents -= 1;
        if self.texts[number].documents == 0 {
            let CountedText { text, .. } = std::mem::take(&mut self.texts[number]);
            self.by_text.remove(number, &text, |number| &self.texts[number].text);
            self.text_bytes -= text.buffer_bytes();
            self.free.push(number);
        }
    }

    pub fn heap_bytes(&self) -> usize {
        self.numbers.heap_bytes()
            + self.texts.heap_bytes()
            + self.by_text.heap_bytes()
            + self.free.heap_bytes()
            + self.text_bytes
    }

    pub(super) fn defragment(&mut self, defrag: &mut Defrag) {
        self.numbers.defragment(defrag);
        self.texts.defragment_each(defrag, |counted, defrag| defrag.boxed_slice(&mut counted.text));
        self.by_text.defragment(defrag);
        self.free.defragment(defrag);
    }

    pub(super) fn free_part(&mut self) -> bool {
        self.texts.free_part()
    }
}
