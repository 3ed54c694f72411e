//! The words of an index: each with the documents that have it, in a table, in order, by stem and by sound.

use std::sync::Arc;

use crate::postings::Postings;
use crate::shared::{CowHashMap, CowOrderedMap, CowVec};
use crate::text::{Language, Sound};

const NO_SOUND: [u8; 8] = [0; 8];

#[derive(Clone)]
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
#[derive(Clone)]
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
        self.terms.len() * (size_of::<Term>() + 4 * size_of::<usize>())
            + self.stems.len() * (size_of::<Stem>() + 5 * size_of::<usize>())
            + self.text_bytes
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
        self.text_bytes += word.len();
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
        self.text_bytes += text.len();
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
        let term = self.term_mut(number);
        let (text, stem) = (std::mem::take(&mut term.text), term.stem);
        let postings = std::mem::take(&mut term.postings);
        self.text_bytes -= text.len();
        self.by_text.remove(number, &text);
        self.free_terms.push(number);
        self.stem_mut(stem).terms.retain(|term| *term != number);
        self.reclaim_stem(stem);
        postings.heap_bytes()
    }

    pub fn reclaim_stem(&mut self, number: u32) {
        let stem = self.stem_mut(number);
        if !stem.terms.is_empty() || stem.foreign.is_some() || stem.text.is_empty() {
            return;
        }
        let text = std::mem::take(&mut stem.text);
        self.text_bytes -= text.len();
        self.by_stem.remove(number, &text);
        self.free_stems.push(number);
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

    pub(super) fn free_part(&mut self) -> bool {
        self.terms.free_part() || self.stems.free_part()
    }
}
