//! The documents of an index. Each has a number, which stays with its key until the key goes.

use squall_store::Defrag;
use squall_store::allocation::Buffer;

use crate::postings::{put_varint, take_varint};
use crate::shared::{CowHashMap, CowVec};
use crate::text::Language;

/// What queries read of every document that they find.
#[derive(Clone, Copy, Default, Debug)]
pub struct Weights {
    /// How many words it has, and how often its most frequent one, times the weights of the fields.
    pub length: f32,
    pub frequency_max: f32,
    /// The document's own score.
    pub score: f32,
}

/// What is kept of a document, in one allocation: the number of its language, the length of its key, the key, and the words.
/// Empty if the document's number is free.
#[derive(Clone, Default)]
struct Document(Box<[u8]>);

impl Document {
    fn new(key: &[u8], words: &[u8], language: Language) -> Document {
        let mut head = vec![language.0];
        put_varint(&mut head, key.len() as u64);
        Document([&head, key, words].concat().into())
    }

    #[inline]
    fn key_and_words(&self) -> (&[u8], &[u8]) {
        if self.0.is_empty() {
            return (&[], &[]);
        }
        let mut at = 1;
        let len = take_varint(&self.0, &mut at);
        self.0[at..].split_at(len as usize)
    }
}

#[derive(Clone, Default)]
pub struct Documents {
    by_key: CowHashMap,
    all: CowVec<Document>,
    weights: CowVec<Weights>,
    free: CowVec<u32>,
    /// The sum of all lengths.
    pub length_sum: f64,
    bytes: usize,
}

impl Documents {
    pub fn len(&self) -> usize {
        self.all.len() - self.free.len()
    }

    /// One more than the highest number.
    pub fn end(&self) -> u32 {
        self.all.len() as u32
    }

    pub fn heap_bytes(&self) -> usize {
        self.by_key.heap_bytes()
            + self.all.heap_bytes()
            + self.weights.heap_bytes()
            + self.free.heap_bytes()
            + self.bytes
    }

    pub(super) fn defragment(&mut self, defrag: &mut Defrag) {
        self.by_key.defragment(defrag);
        self.all.defragment_each(defrag, |document, defrag| defrag.boxed_slice(&mut document.0));
        self.weights.defragment(defrag);
        self.free.defragment(defrag);
    }

    /// For each text that has words the number of its field and their count; a zero byte; the words' numbers in order.
    #[inline]
    pub fn words(&self, number: u32) -> &[u8] {
        self.all[number].key_and_words().1
    }

    /// Lets the processor fetch the words of these documents together. One after the other, each would be a wait of its own.
    pub fn prefetch_words(&self, numbers: &[u32]) {
        let ends = |number: &u32| {
            let bytes = &self.all[*number].0;
            bytes.first().unwrap_or(&0) ^ bytes.last().unwrap_or(&0)
        };
        std::hint::black_box(numbers.iter().map(ends).fold(0, |all, byte| all ^ byte));
    }

    /// The language of a document that exists.
    pub fn language(&self, number: u32) -> Language {
        Language(self.all[number].0[0])
    }

    /// Writes the documents from this number on, as many as there is room for. Returns how many they are.
    pub fn live_from(&self, from: u32, into: &mut [u32]) -> usize {
        if self.free.len() == 0 {
            return into.iter_mut().zip(from..self.end()).map(|(place, number)| *place = number).count();
        }
        let live = (from..self.end()).filter(|number| self.is_live(*number));
        into.iter_mut().zip(live).map(|(place, number)| *place = number).count()
    }

    #[inline]
    pub fn is_live(&self, number: u32) -> bool {
        match self.free.len() {
            0 => number < self.end(),
            _ => self.all.get(number).is_some_and(|document| !document.0.is_empty()),
        }
    }

    /// The key of a document that exists.
    pub fn key(&self, number: u32) -> &[u8] {
        self.all[number].key_and_words().0
    }

    #[inline]
    pub fn weights(&self, number: u32) -> &Weights {
        &self.weights[number]
    }

    pub fn gather_weights(&self, numbers: &[u32], into: &mut [Weights]) {
        self.weights.gather(numbers, Weights::default(), into);
    }

    pub fn length_sum(&self) -> f64 {
        self.length_sum
    }

    pub fn average_length(&self) -> f64 {
        self.length_sum / self.len().max(1) as f64
    }

    pub fn find(&self, key: &[u8]) -> Option<u32> {
        self.by_key.find(key, |number| self.key(number))
    }

    pub fn number_or_added(&mut self, key: &[u8]) -> u32 {
        if let Some(number) = self.find(key) {
            return number;
        }
        // Results without an order come in the order of these numbers, so that documents should have rising ones. Free
        // numbers are used again only when they are as many as the documents.
        const KEPT_FREE: usize = 64;
        let is_sparse = self.free.len() > KEPT_FREE && self.free.len() > self.len();
        let free = if is_sparse { self.free.pop() } else { None };
        let number = self.all.place(free, Document::new(key, &[], Language::ENGLISH));
        self.weights.place(free, Weights::default());
        self.bytes += self.all[number].0.buffer_bytes();
        self.by_key.insert(number, |number| self.all[number].key_and_words().0);
        number
    }

    pub fn set_weights(&mut self, number: u32, weights: Weights) {
        let before = std::mem::replace(&mut self.weights[number], weights);
        self.length_sum += f64::from(weights.length) - f64::from(before.length);
    }

    pub fn set_words(&mut self, number: u32, words: &[u8], language: Language) {
        let document = Document::new(self.key(number), words, language);
        self.bytes = self.bytes + document.0.buffer_bytes() - self.all[number].0.buffer_bytes();
        self.all[number] = document;
    }

    pub(super) fn free_part(&mut self) -> bool {
        self.all.free_part()
    }

    /// Forgets a document, which must have no words any more.
    pub fn remove(&mut self, number: u32) {
        self.set_weights(number, Weights::default());
        let document = std::mem::take(&mut self.all[number]);
        self.bytes -= document.0.buffer_bytes();
        self.by_key.remove(number, document.key_and_words().0, |number| self.all[number].key_and_words().0);
        self.free.push(number);
        if self.len() == 0 {
            *self = Documents::default();
        }
    }
}
