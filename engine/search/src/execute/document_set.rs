//! A set of documents with one bit for each. It puts many documents in order faster than a sort.

use crate::meter::Meter;

pub struct DocumentSet {
    words: Vec<u64>,
}

impl DocumentSet {
    /// `end` is above all documents.
    pub fn of(end: u32, documents: impl Iterator<Item = u32>) -> DocumentSet {
        let mut words = vec![0; (end as usize).div_ceil(64)];
        documents.for_each(|document| words[document as usize / 64] |= 1 << (document % 64));
        DocumentSet { words }
    }

    pub fn len(&self) -> usize {
        self.words.iter().map(|word| word.count_ones() as usize).sum()
    }

    #[inline]
    pub fn contains(&self, document: u32) -> bool {
        self.words[document as usize / 64] & 1 << (document % 64) != 0
    }

    /// The documents in order, and a function that gives the place of one among them.
    pub fn in_order(&self, meter: &Meter<'_>) -> (Vec<u32>, impl Fn(u32) -> usize) {
        let (mut documents, mut before) = (Vec::new(), Vec::with_capacity(self.words.len()));
        for (number, word) in self.words.iter().enumerate() {
            before.push(documents.len() as u32);
            let mut rest = *word;
            while rest != 0 {
                documents.push(number as u32 * 64 + rest.trailing_zeros());
                rest &= rest - 1;
            }
            meter.spend((documents.len() - before[number] as usize).div_ceil(4));
        }
        let place_of = move |document: u32| {
            let lower = self.words[document as usize / 64] & ((1 << (document % 64)) - 1);
            (before[document as usize / 64] + lower.count_ones()) as usize
        };
        (documents, place_of)
    }
}
