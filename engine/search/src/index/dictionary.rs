//! The words of an index: each with the documents that have it, in a table, in order, by stem and by sound.

use std::sync::Arc;

use squall_store::Defrag;
use squall_store::allocation::{Buffer, allocation_bytes, arc_bytes};
use squall_store::cpu_cache::prefetch;

use crate::postings::Postings;
use crate::shared::{CowHashMap, CowOrderedMap, CowVec, vacate};
use crate::text::{Extent, FuzzyWord, Language, Sound};

const NO_SOUND: [u8; 8] = [0; 8];

#[derive(Clone, Default)]
pub struct Term {
    pub text: Box<[u8]>,
    pub stem: u32,
    /// Whether the word is another form of its stem.
    pub is_inflected: bool,
    /// Its sound and then its number, once a field with PHONETIC has had it. Otherwise zeros.
    sound_key: [u8; 8],
    pub postings: Postings,
}

/// The words with one stem.
#[derive(Clone, Default)]
pub struct Stem {
    pub text: Box<[u8]>,
    pub terms: Vec<u32>,
    /// How many documents have an inflected form.
    pub documents: u32,
    /// Documents in another language than the index's, whose words have this stem there.
    pub foreign: Option<Box<Postings>>,
}

#[derive(Clone, Default)]
pub struct Dictionary {
    by_text: CowHashMap,
    by_stem: CowHashMap,
    terms: CowVec<Arc<Term>>,
    stems: CowVec<Arc<Stem>>,
    free_terms: CowVec<u32>,
    free_stems: CowVec<u32>,
    ordered: CowOrderedMap,
    by_sound: CowOrderedMap,
    text_bytes: usize,
}

impl Dictionary {
    pub fn len(&self) -> usize {
        self.terms.len() - self.free_terms.len()
    }

    /// Memory, without that of the lists of documents.
    pub fn heap_bytes(&self) -> usize {
        let stems = self.stems.len() - self.free_stems.len();
        self.len() * arc_bytes(size_of::<Term>())
            // A stem lists its words.
            + stems * arc_bytes(size_of::<Stem>()) + (stems + self.len()) * size_of::<u32>()
            + self.text_bytes
            + self.by_text.heap_bytes() + self.by_stem.heap_bytes()
            + self.terms.heap_bytes() + self.stems.heap_bytes()
            + self.free_terms.heap_bytes() + self.free_stems.heap_bytes()
            + self.ordered.heap_bytes() + self.by_sound.heap_bytes()
    }

    pub(super) fn defragment(&mut self, defrag: &mut Defrag) {
        self.terms.defragment_each(defrag, |term, defrag| {
            if let Some(term) = defrag.arc(term) {
                defrag.boxed_slice(&mut term.text);
                term.postings.defragment(defrag);
            }
        });
        self.stems.defragment_each(defrag, |stem, defrag| {
            let Some(stem) = defrag.arc(stem) else { return };
            defrag.boxed_slice(&mut stem.text);
            defrag.vec(&mut stem.terms);
            if let Some(foreign) = &mut stem.foreign {
                defrag.boxed(foreign);
                foreign.defragment(defrag);
            }
        });
        [&mut self.by_text, &mut self.by_stem].into_iter().for_each(|table| table.defragment(defrag));
        [&mut self.free_terms, &mut self.free_stems].into_iter().for_each(|free| free.defragment(defrag));
        [&mut self.ordered, &mut self.by_sound].into_iter().for_each(|order| order.defragment(defrag));
    }

    /// Begins to load what adding a document with these words touches. One word after the other, each step would be a wait for
    /// memory.
    pub(super) fn prefetch<'w>(&self, words: impl Iterator<Item = &'w [u8]>) {
        let mut numbers = Vec::with_capacity(words.size_hint().0);
        numbers.extend(words.filter_map(|word| self.by_text.guess(word)));
        numbers.iter().for_each(|number| prefetch(self.term(*number)));
        for term in numbers.iter().map(|number| self.term(*number)) {
            term.text.first().into_iter().for_each(prefetch);
            term.postings.prefetch_end();
            if term.is_inflected {
                prefetch(self.stem(term.stem));
            }
        }
    }

    #[inline]
    pub fn term(&self, number: u32) -> &Term {
        &self.terms[number]
    }

    #[inline]
    pub fn term_mut(&mut self, number: u32) -> &mut Term {
        Arc::make_mut(&mut self.terms[number])
    }

    pub fn stem(&self, number: u32) -> &Stem {
        &self.stems[number]
    }

    pub fn stem_mut(&mut self, number: u32) -> &mut Stem {
        Arc::make_mut(&mut self.stems[number])
    }

    pub fn find(&self, word: &[u8]) -> Option<u32> {
        self.by_text.find(word, |term| &self.terms[term].text)
    }

    pub fn find_stem(&self, stem: &[u8]) -> Option<u32> {
        self.by_stem.find(stem, |number| &self.stems[number].text)
    }

    /// The number of a word, which is added if it is not known.
    pub fn term_or_added(&mut self, word: &[u8], language: Language, stem_bytes_min: usize) -> u32 {
        if let Some(term) = self.find(word) {
            return term;
        }
        let stem_text = language.stem(word, stem_bytes_min);
        let stem = self.stem_or_added(&stem_text);
        let (is_inflected, postings) = (stem_text != word, Postings::default());
        let term = Term { text: word.into(), stem, is_inflected, sound_key: NO_SOUND, postings };
        let number = self.terms.place(self.free_terms.pop(), Arc::new(term));
        self.text_bytes += allocation_bytes(word.len());
        self.by_text.insert(number, |term| &self.terms[term].text);
        self.ordered.insert(number, |term| &self.terms[term].text);
        // Most stems have one word.
        self.stem_mut(stem).terms.reserve_exact(1);
        self.stem_mut(stem).terms.push(number);
        number
    }

    /// Lets a word be found by its sound.
    pub fn add_sound(&mut self, number: u32) {
        let term = self.term(number);
        if term.sound_key != NO_SOUND {
            return;
        }
        let Some(Sound(sound)) = Sound::of(&term.text) else { return };
        self.term_mut(number).sound_key.copy_from_slice(&[sound, number.to_be_bytes()].concat());
        self.by_sound.insert(number, |term| &self.terms[term].sound_key);
    }

    pub fn with_sound(&self, Sound(sound): Sound) -> impl Iterator<Item = u32> + '_ {
        let from = self.by_sound.place_of(&sound, |term| &self.terms[term].sound_key);
        self.by_sound.iter_from(from).take_while(move |term| self.term(*term).sound_key.starts_with(&sound))
    }

    pub fn stem_or_added(&mut self, text: &[u8]) -> u32 {
        if let Some(stem) = self.find_stem(text) {
            return stem;
        }
        let stem = Stem { text: text.into(), terms: Vec::new(), documents: 0, foreign: None };
        let number = self.stems.place(self.free_stems.pop(), Arc::new(stem));
        self.text_bytes += allocation_bytes(text.len());
        self.by_stem.insert(number, |stem| &self.stems[stem].text);
        number
    }

    /// Forgets a word that no document has any more. Returns the memory that its empty list had.
    pub fn reclaim(&mut self, number: u32) -> usize {
        if !self.term(number).postings.is_empty() {
            return 0;
        }
        self.ordered.remove(number, |term| &self.terms[term].text);
        if self.term(number).sound_key != NO_SOUND {
            self.by_sound.remove(number, |term| &self.terms[term].sound_key);
        }
        let term = vacate(&mut self.terms, &mut self.free_terms, number);
        self.text_bytes -= term.text.buffer_bytes();
        self.by_text.remove(number, &term.text, |term| &self.terms[term].text);
        self.stem_mut(term.stem).terms.retain(|term| *term != number);
        self.reclaim_stem(term.stem);
        term.postings.heap_bytes()
    }

    pub fn reclaim_stem(&mut self, number: u32) {
        let stem = self.stem(number);
        if !stem.terms.is_empty() || stem.foreign.is_some() || stem.text.is_empty() {
            return;
        }
        let stem = vacate(&mut self.stems, &mut self.free_stems, number);
        self.text_bytes -= stem.text.buffer_bytes();
        self.by_stem.remove(number, &stem.text, |stem| &self.stems[stem].text);
    }

    /// All words in order.
    pub fn iter(&self) -> impl Iterator<Item = u32> + '_ {
        self.ordered.iter()
    }

    /// The words that begin with `prefix`, in order.
    pub fn with_prefix<'a>(&'a self, prefix: &'a [u8]) -> impl Iterator<Item = u32> + 'a {
        let from = self.ordered.place_of(prefix, |term| &self.terms[term].text);
        self.ordered.iter_from(from).take_while(move |term| self.term(*term).text.starts_with(prefix))
    }

    /// Some words in order, among which are all that a fuzzy word stands for.
    pub fn maybe_near(&self, word: &FuzzyWord) -> impl Iterator<Item = u32> {
        word.candidates(Extent::Whole, self.ordered.blocks(), |term| &self.term(*term).text).copied()
    }

    pub(super) fn free_part(&mut self) -> bool {
        self.terms.free_part() || self.stems.free_part()
    }
}
