//! Showing why a document was found: marks around the words of the query, and the parts of a text that have them.

use std::collections::BTreeSet;

use crate::error::Result;
use crate::index::Index;
use crate::meter::Meter;
use crate::query::{Expander, Node, Pattern, Query, Tree};
use crate::text::{Language, Sound, Token, tokens};

/// Found words that are so near to each other are shown together.
const JOINED_WORDS: usize = 8;
/// As in RediSearch, the context of a fragment is measured in bytes, so many for a word.
const WORD_BYTES: usize = 6;

/// The work of finding a word in a text, and of looking for its stem.
const WORD_STEPS: usize = 50;

/// The words that a query looks for.
pub struct SoughtWords {
    language: Language,
    words: BTreeSet<Vec<u8>>,
    /// Stems of words of which every form is sought.
    stems: BTreeSet<Vec<u8>>,
    sounds: BTreeSet<Sound>,
    patterns: Vec<Pattern>,
}

/// What stands before a word, and behind it.
pub type Marks = (Vec<u8>, Vec<u8>);

/// Which parts of a text to show.
#[derive(Clone, Debug)]
pub struct Summary {
    pub fragments_max: usize,
    /// Words of a fragment.
    pub len: usize,
    pub separator: Vec<u8>,
}

impl Default for Summary {
    fn default() -> Summary {
        Summary { fragments_max: 3, len: 20, separator: b"... ".to_vec() }
    }
}

impl SoughtWords {
    pub fn of(index: &Index, query: &Query, language: Language) -> SoughtWords {
        let (words, stems, sounds, patterns) = Default::default();
        let mut sought = SoughtWords { language, words, stems, sounds, patterns };
        sought.add(&query.root, index);
        sought
    }

    fn add(&mut self, tree: &Tree, index: &Index) {
        match &tree.node {
            Node::Word(word) => {
                if word.expander.includes(Expander::Stems) {
                    self.stems.insert(index.stem(&word.text, self.language));
                }
                if word.expander.includes(Expander::Synonyms) {
                    self.words.extend(index.synonyms.of(&word.text).map(<[u8]>::to_vec));
                }
                self.sounds.extend(word.sound);
                self.words.insert(word.text.clone());
                self.words.extend(word.parts.iter().cloned());
            }
            Node::EmptyText => drop(self.words.insert(Vec::new())),
            Node::Phrase(words) => self.words.extend(words.iter().cloned()),
            Node::Pattern(pattern) => self.patterns.push(pattern.clone()),
            Node::And(parts) | Node::Or(parts) => parts.iter().for_each(|part| self.add(part, index)),
            Node::Optional(part) => self.add(part, index),
            _ => {}
        }
    }

    pub(crate) fn has(&self, index: &Index, word: &[u8]) -> bool {
        self.words.contains(word)
            || self.patterns.iter().any(|pattern| pattern.fits(word))
            || (!self.stems.is_empty()
                && self.stems.contains(&*index.stem_of_document_word(word, self.language)))
            || (!self.sounds.is_empty()
                && word.len() >= index.settings.phonetic_bytes_min
                && Sound::of(word).is_some_and(|sound| self.sounds.contains(&sound)))
    }

    /// An empty text is one empty word, for a query that asks for it.
    fn tokens<'t>(&self, text: &'t [u8], language: Language) -> impl Iterator<Item = Token<'t>> {
        let is_sought = text.is_empty() && self.words.contains(text);
        tokens(text, language).chain(is_sought.then(|| Token { word: text.into(), place: 0..0 }))
    }

    /// The text with marks around the words.
    pub fn highlight(
        &self,
        index: &Index,
        text: &[u8],
        language: Language,
        marks: &Marks,
        meter: &Meter<'_>,
    ) -> Result<Vec<u8>> {
        let (mut marked, mut copied) = (Vec::with_capacity(text.len()), 0);
        for token in
            meter.each(WORD_STEPS, self.tokens(text, language)).filter(|token| self.has(index, &token.word))
        {
            meter.budget.check_bytes(marked.len())?;
            marked.extend(&text[copied..token.place.start]);
            marked.extend(&marks.0);
            marked.extend(&text[token.place.clone()]);
            marked.extend(&marks.1);
            copied = token.place.end;
        }
        marked.extend(&text[copied..]);
        Ok(marked)
    }

    /// The parts of a text that have the words, or its beginning if it has none.
    pub fn summarize(
        &self,
        index: &Index,
        text: &[u8],
        language: Language,
        summary: &Summary,
        marks: Option<&Marks>,
        meter: &Meter<'_>,
    ) -> Result<Vec<u8>> {
        let words: Vec<Token<'_>> = meter.each(5, self.tokens(text, language)).collect();
        let found: Vec<usize> = meter
            .each(WORD_STEPS, 0..words.len())
            .filter(|place| self.has(index, &words[*place].word))
            .collect();
        // The words that end before this byte.
        let before =
            |limit: usize| &words[..words.partition_point(|word| word.place.end < limit.min(text.len()))];
        if found.is_empty() {
            let len = summary.len.saturating_mul(summary.fragments_max).saturating_add(1);
            let cut = words.get(before(len.saturating_mul(WORD_BYTES)).len().max(1));
            return Ok(text[..cut.map_or(text.len(), |word| word.place.start)].trim_ascii_end().to_vec());
        }
        // Stop words take no place.
        let distance = |from: usize, to: usize| {
            words[from..to].iter().filter(|word| !index.is_stop_word(&word.word)).count()
        };
        // Those with most words, in the order of the text.
        let mut fragments: Vec<&[usize]> =
            found.chunk_by(|one, other| distance(*one, *other) <= JOINED_WORDS).collect();
        fragments.sort_by_key(|places| std::cmp::Reverse(places.len()));
        fragments.truncate(summary.fragments_max);
        fragments.sort();
        let mut shown = Vec::new();
        for (number, places) in fragments.iter().enumerate() {
            let (first, last) = (places[0], places[places.len() - 1]);
            let room = summary.len.saturating_sub((distance(first, last) + 1).saturating_sub(places.len()));
            let around = (room / 2).saturating_mul(WORD_BYTES);
            // The context ends before the found words of other fragments.
            let lowest =
                fragments[..number].last().map_or(0, |other| words[other[other.len() - 1]].place.end);
            let highest = fragments.get(number + 1).map_or(text.len(), |other| words[other[0]].place.start);
            // A word at its edge may be cut, and is left out. Room that holds no word gets a blank.
            let from = words[first].place.start.saturating_sub(around).max(lowest);
            let start = words[words[..first].partition_point(|word| word.place.start <= from)].place.start;
            let found_end = words[last].place.end;
            let end = before((found_end + 1).saturating_add(around).min(highest))
                .last()
                .map(|word| word.place.end)
                .filter(|end| *end > found_end);
            let blank = usize::from(room > 0 && text.get(found_end).is_some_and(u8::is_ascii));
            let fragment = &text[start..end.unwrap_or(found_end + blank)];
            match marks {
                Some(marks) => shown.extend(self.highlight(index, fragment, language, marks, meter)?),
                None => shown.extend(fragment),
            }
            shown.extend(&summary.separator);
            meter.spend(fragment.len() / 64);
            meter.budget.check_bytes(shown.len())?;
        }
        Ok(shown)
    }
}
