//! The words of a document: which lists to change when its text changes.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use squall_store::allocation::box_bytes;

use super::patterns::FieldCount;
use super::{Index, Values, Weights};
use crate::postings::{Postings, put_varint, take_varint};
use crate::schema::FieldKind;
use crate::text::{Language, is_stop_word, lowercase, tokens};

/// A word of a document, with how often it is in which fields.
type Counts = Vec<(u32, FieldCounts)>;

/// Most words are in one field, which needs no allocation.
#[derive(PartialEq)]
enum FieldCounts {
    One([FieldCount; 1]),
    Many(Vec<FieldCount>),
}

impl std::ops::Deref for FieldCounts {
    type Target = [FieldCount];

    fn deref(&self) -> &[FieldCount] {
        match self {
            FieldCounts::One(one) => one,
            FieldCounts::Many(many) => many,
        }
    }
}

/// Words whose entries in the dictionary are prefetched together.
const PREFETCHED_WORDS: usize = 64;

impl Index {
    /// Whether a word is not indexed.
    pub fn is_stop_word(&self, word: &[u8]) -> bool {
        match &self.definition.stop_words {
            Some(own) => own.contains(word),
            None => is_stop_word(word),
        }
    }

    pub fn stem(&self, word: &[u8], language: Language) -> Vec<u8> {
        language.stem(word, self.settings.stem_bytes_min)
    }

    /// The same for a word that the dictionary probably has. A look-up there takes a fraction of a stemmer's time.
    pub fn stem_of_document_word<'w>(&'w self, word: &'w [u8], language: Language) -> Cow<'w, [u8]> {
        if word.len() < self.settings.stem_bytes_min {
            return word.into();
        }
        match self.dictionary.find(word).filter(|_| language == self.definition.language) {
            Some(term) => Cow::Borrowed(&self.dictionary.stem(self.dictionary.term(term).stem).text),
            None => self.stem(word, language).into(),
        }
    }

    /// The words of a document in order.
    pub fn placed_words(&self, document: u32) -> Vec<PlacedWord> {
        placed_words(self.documents.words(document), self.settings.value_gap)
    }

    /// Replaces the words of a document.
    pub(super) fn set_words(&mut self, number: u32, values: &[Values<'_>], language: Language) {
        let words = self.words_of(values, language);
        let (old_words, old_language) = (self.documents.words(number), self.documents.language(number));
        if words == old_words && language == old_language {
            return;
        }
        let (old, new) = (counts(old_words), counts(&words));
        self.word_records = self.word_records + new.len() - old.len();
        self.change_stems(number, &old, old_language, false);
        self.change_stems(number, &new, language, true);
        let mut weights = Weights { score: self.documents.weights(number).score, ..Weights::default() };
        for (term, fields) in &new {
            let code = self.code_of(fields);
            let frequency = self.patterns.get(code).frequency;
            weights.length += frequency;
            weights.frequency_max = weights.frequency_max.max(frequency);
            if old.binary_search_by_key(term, |entry| entry.0).is_ok_and(|at| old[at].1 == *fields) {
                continue;
            }
            self.postings_bytes += self.dictionary.term_mut(*term).postings.insert(number, code);
        }
        for (term, _) in &old {
            if new.binary_search_by_key(term, |entry| entry.0).is_err() {
                self.postings_bytes += self.dictionary.term_mut(*term).postings.remove(number);
                self.postings_bytes -= self.dictionary.reclaim(*term) as isize;
            }
        }
        self.documents.set_words(number, &words, language);
        self.documents.set_weights(number, weights);
    }

    fn code_of(&mut self, fields: &[FieldCount]) -> u32 {
        let definition = &self.definition;
        let weight =
            |field: u8| definition.text_fields().nth(usize::from(field)).map_or(1.0, |(_, text)| text.weight);
        self.patterns.code(fields).unwrap_or_else(|| Arc::make_mut(&mut self.patterns).add(fields, weight))
    }

    /// The words as a document keeps them. Unknown ones are added.
    fn words_of(&mut self, values: &[Values<'_>], language: Language) -> Vec<u8> {
        let (mut head, mut body, mut batch) = (Vec::new(), Vec::new(), Vec::new());
        for (place, values) in values.iter().enumerate() {
            let field = &self.definition.fields[place];
            let (FieldKind::Text(options), Values::Texts(texts), false) =
                (&field.kind, values, field.is_unindexed)
            else {
                continue;
            };
            for text in texts {
                let (mut count, mut tokens) = (0, tokens(text, language).map(|token| token.word));
                body.reserve(text.len() / 2);
                batch.reserve(PREFETCHED_WORDS);
                loop {
                    batch.extend(
                        tokens.by_ref().filter(|word| !self.is_stop_word(word)).take(PREFETCHED_WORDS),
                    );
                    if batch.is_empty() {
                        break;
                    }
                    self.dictionary.prefetch(batch.iter().map(|word| &**word));
                    for word in batch.drain(..) {
                        let (language, settings) = (self.definition.language, self.settings);
                        let term = self.dictionary.term_or_added(&word, language, settings.stem_bytes_min);
                        if options.phonetic.is_some() && word.len() >= settings.phonetic_bytes_min {
                            self.dictionary.add_sound(term);
                        }
                        put_varint(&mut body, u64::from(term));
                        count += 1;
                    }
                }
                if count > 0 {
                    put_varint(&mut head, u64::from(options.number) + 1);
                    put_varint(&mut head, count);
                }
            }
        }
        if !body.is_empty() {
            head.push(0);
            head.extend(body);
        }
        head
    }

    /// Counts a document for the stems of its words, or takes it out of these counts.
    fn change_stems(&mut self, number: u32, counts: &Counts, language: Language, is_added: bool) {
        if language != self.definition.language {
            return self.change_foreign_stems(number, counts, language, is_added);
        }
        let stemmed = self.stemmed_fields();
        let inflected =
            counts.iter().filter(|(_, fields)| fields.iter().any(|(field, _)| stemmed & 1 << field != 0));
        let terms = inflected.map(|(term, _)| self.dictionary.term(*term)).filter(|term| term.is_inflected);
        let mut stems: Vec<u32> = terms.map(|term| term.stem).collect();
        stems.sort_unstable();
        stems.dedup();
        for stem in stems {
            let documents = &mut self.dictionary.stem_mut(stem).documents;
            *documents = if is_added { *documents + 1 } else { *documents - 1 };
        }
    }

    /// A document in another language than the index's is on lists of its own, one for each stem.
    fn change_foreign_stems(&mut self, number: u32, counts: &Counts, language: Language, is_added: bool) {
        let stemmed = self.stemmed_fields();
        let mut stems: BTreeMap<u32, BTreeMap<u8, u32>> = BTreeMap::new();
        for (term, fields) in counts {
            let stem = self.stem(&self.dictionary.term(*term).text, language);
            for (field, count) in fields.iter().filter(|(field, _)| stemmed & 1 << field != 0) {
                let stem = self.dictionary.stem_or_added(&stem);
                *stems.entry(stem).or_default().entry(*field).or_default() += count;
            }
        }
        for (stem, fields) in stems {
            let code = self.code_of(&fields.into_iter().collect::<Vec<_>>());
            let foreign = self.dictionary.stem_mut(stem).foreign.get_or_insert_with(|| {
                self.postings_bytes += box_bytes::<Postings>() as isize;
                Box::default()
            });
            if is_added {
                self.postings_bytes += foreign.insert(number, code);
            } else {
                self.postings_bytes += foreign.remove(number);
                if foreign.is_empty() {
                    self.postings_bytes -= (box_bytes::<Postings>() + foreign.heap_bytes()) as isize;
                    self.dictionary.stem_mut(stem).foreign = None;
                }
                self.dictionary.reclaim_stem(stem);
            }
        }
    }

    /// The text fields with PHONETIC, one bit each.
    pub fn phonetic_fields(&self) -> u128 {
        let phonetic = self.definition.text_fields().filter(|(_, text)| text.phonetic.is_some());
        phonetic.fold(0, |fields, (_, text)| fields | 1 << text.number)
    }

    /// The text fields with these names, one bit each.
    pub fn text_fields_of(&self, names: &[Vec<u8>]) -> u128 {
        let named = self.definition.text_fields().filter(|(field, _)| names.contains(&field.name));
        named.fold(0, |fields, (_, text)| fields | 1 << text.number)
    }

    /// The text fields whose words have stems, one bit each.
    pub fn stemmed_fields(&self) -> u128 {
        let stemmed = self.definition.text_fields().filter(|(_, text)| text.is_stemmed);
        stemmed.fold(0, |fields, (_, text)| fields | 1 << text.number)
    }
}

/// A word of a document: its number, the field's, and its position.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct PlacedWord {
    pub term: u32,
    pub field: u8,
    pub position: u32,
}

/// The words of a document in order, as it keeps them. Two values of one field are `value_gap` positions apart.
fn placed_words(words: &[u8], value_gap: u32) -> Vec<PlacedWord> {
    let (mut at, mut fields) = (0, Vec::new());
    while at < words.len() {
        match take_varint(words, &mut at) {
            0 => break,
            field => fields.push((field as u8 - 1, take_varint(words, &mut at))),
        }
    }
    let mut placed: Vec<PlacedWord> = Vec::with_capacity(words.len() - at);
    for (field, count) in fields {
        let start = placed
            .last()
            .map_or(0, |last| last.position.saturating_add(if last.field == field { value_gap } else { 1 }));
        placed.extend((0..count as u32).map(|offset| PlacedWord {
            term: take_varint(words, &mut at) as u32,
            field,
            position: start.saturating_add(offset),
        }));
    }
    placed
}

/// By term number.
fn counts(words: &[u8]) -> Counts {
    let placed = placed_words(words, 1).into_iter();
    let mut sorted: Vec<u64> = placed.map(|word| u64::from(word.term) << 8 | u64::from(word.field)).collect();
    sorted.sort_unstable();
    let count = |equal: &[u64]| (equal[0] as u8, equal.len() as u32);
    let of_term = |all: &[u64]| match all[0] == all[all.len() - 1] {
        true => FieldCounts::One([count(all)]),
        false => FieldCounts::Many(all.chunk_by(u64::eq).map(count).collect()),
    };
    let mut counts = Counts::with_capacity(sorted.len());
    counts.extend(
        sorted.chunk_by(|one, other| one >> 8 == other >> 8).map(|all| ((all[0] >> 8) as u32, of_term(all))),
    );
    counts
}

impl crate::schema::TagOptions {
    /// The tags in the texts of a document, each once.
    pub fn tags_of(&self, texts: &[impl AsRef<[u8]>], keeps_empty: bool) -> Vec<Vec<u8>> {
        let mut tags = Vec::new();
        let mut add = |tag: &[u8]| {
            if keeps_empty || !tag.is_empty() {
                tags.push(if self.is_case_sensitive { tag.to_vec() } else { lowercase(tag) });
            }
        };
        for text in texts.iter().map(AsRef::as_ref) {
            match self.separator {
                Some(separator) => {
                    text.split(|byte| *byte == separator).map(<[u8]>::trim_ascii).for_each(&mut add)
                }
                None => add(text),
            }
        }
        tags.sort_unstable();
        tags.dedup();
        tags
    }
}
