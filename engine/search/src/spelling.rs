//! What a word may have been meant to be: words of the index and of dictionaries that differ in few letters.

use std::collections::BTreeMap;

use crate::error::Result;
use crate::meter::Meter;
use crate::query::{Node, Tree};
use crate::text::{DISTANCE_STEPS, FuzzyWord, lowercase};
use crate::view::IndexView;

/// Words, each with the number of documents that have it.
pub type NearWords = BTreeMap<Vec<u8>, usize>;

impl Tree {
    /// Appends the words of a query, each with the text fields in which it counts.
    pub fn words_to_check(&self, index: &crate::Index, fields: u128, words: &mut Vec<(Vec<u8>, u128)>) {
        let fields =
            if self.fields.is_empty() { fields } else { fields & index.text_fields_of(&self.fields) };
        match &self.node {
            Node::Word(word) => words.push((word.text.clone(), fields)),
            Node::Phrase(phrase) => words.extend(phrase.iter().map(|word| (word.clone(), fields))),
            _ => self.parts().iter().for_each(|part| part.words_to_check(index, fields, words)),
        }
    }
}

impl IndexView<'_> {
    /// The words in these text fields that differ in few letters. Only the word itself, if the index has it.
    pub fn near_words(&self, word: &[u8], fields: u128, distance_max: usize) -> Result<NearWords> {
        let dictionary = &self.index.dictionary;
        let counted = |term| {
            let postings = &dictionary.term(term).postings;
            let is_in_fields = |(_, code): &(u32, u32)| self.index.patterns.get(*code).fields & fields != 0;
            let is_wanted =
                fields == u128::MAX || self.meter.each(1, postings.iter()).any(|entry| is_in_fields(&entry));
            is_wanted.then(|| (dictionary.term(term).text.to_vec(), postings.len()))
        };
        if dictionary.find(word).is_some() {
            return Ok(NearWords::from([(word.to_vec(), 0)]));
        }
        let word = FuzzyWord::new(word, distance_max);
        let is_near = |term: &u32| word.distance(&dictionary.term(*term).text).is_some();
        let terms = self.meter.each(DISTANCE_STEPS, dictionary.maybe_near(&word));
        let near: NearWords =
            terms.take_while(|_| !self.meter.has_timed_out()).filter(is_near).filter_map(counted).collect();
        self.meter.budget.spend_bytes(near.keys().map(|word| near_word_bytes(word)).sum())?;
        Ok(near)
    }
}

/// Adds the words of a dictionary that differ in few letters.
pub fn add_near_words(
    near: &mut NearWords,
    word: &[u8],
    distance_max: usize,
    listed: &[Vec<u8>],
    meter: &Meter<'_>,
) -> Result<()> {
    let fuzzy = FuzzyWord::new(word, distance_max);
    for other in meter.each(DISTANCE_STEPS + word.len(), listed) {
        if fuzzy.distance(&lowercase(other)).is_some() && !near.contains_key(other) {
            meter.budget.spend_bytes(near_word_bytes(other))?;
            near.insert(other.clone(), 0);
        }
    }
    Ok(())
}

/// The memory of a suggestion, and of its reply.
fn near_word_bytes(word: &[u8]) -> usize {
    96 + 2 * word.len()
}
