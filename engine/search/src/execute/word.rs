//! A word, with the other forms of its stem. A document's score counts three terms: the word, all inflected forms
//! together, and the stem itself.

use super::score::Scoring;
use super::statistics::{Counts, Unit};
use crate::index::{Index, Weights};
use crate::meter::Meter;
use crate::postings::{Cursor, END, Postings};
use crate::text::Language;

/// How often a document has each of the three terms.
type Frequencies = [f32; 3];

/// For which of the terms a form counts. The word as it was asked for may be an inflected form itself.
const EXACT: Frequencies = [1.0, 0.0, 0.0];
const EXACT_AND_INFLECTED: Frequencies = [1.0, 1.0, 0.0];
const INFLECTED: Frequencies = [0.0, 1.0, 0.0];
const STEM: Frequencies = [0.0, 0.0, 1.0];

/// Documents in another language are found by their stems, whatever their words are.
const NO_TERM: u32 = u32::MAX;

struct Form<'i> {
    term: u32,
    shares: Frequencies,
    cursor: Cursor<'i>,
    /// The text fields in which it counts, one bit each.
    fields: u128,
}

pub struct WordMatcher<'i> {
    index: &'i Index,
    meter: &'i Meter<'i>,
    forms: Vec<Form<'i>>,
    /// `None` for one form in all fields: its list is the answer.
    merged: Option<Merged>,
    pub document: u32,
    rarities: [f64; 3],
    len: usize,
}

/// The next documents with any of the forms. All cursors are behind them.
#[derive(Default)]
struct Merged {
    documents: Vec<u32>,
    frequencies: Vec<Frequencies>,
    at: usize,
    /// Room for the entries of all forms.
    entries: Vec<(u32, Frequencies)>,
}

/// What to look for.
pub struct Wanted<'a> {
    pub text: &'a [u8],
    pub is_expanded: bool,
    pub language: Language,
    pub fields: u128,
}

impl Form<'_> {
    #[inline]
    fn frequencies(&self, frequency: f32) -> Frequencies {
        let counted = |at: usize| if self.shares[at] == 0.0 { 0.0 } else { frequency };
        [counted(0), counted(1), counted(2)]
    }
}

impl<'i> WordMatcher<'i> {
    pub fn new(
        index: &'i Index,
        meter: &'i Meter<'i>,
        wanted: &Wanted<'_>,
        scoring: &Scoring,
        counts: Counts<'_>,
    ) -> Self {
        let rarity = |unit, name: &[u8], own| scoring.rarity(counts.having(unit, name, own));
        let (dictionary, forms, rarities) = (&index.dictionary, Vec::new(), [0.0; 3]);
        let mut matcher = WordMatcher { index, meter, forms, merged: None, document: END, rarities, len: 0 };
        let exact = dictionary.find(wanted.text);
        // `\+stem` stands for the inflected forms, also with VERBATIM.
        let named_stem = wanted.text.strip_prefix(b"+").filter(|stem| dictionary.find_stem(stem).is_some());
        let stem = match named_stem {
            Some(stem) => Some(stem.to_vec()),
            None => wanted.is_expanded.then(|| index.stem(wanted.text, wanted.language)),
        };
        if let Some(term) = exact {
            let is_inflected = stem.as_ref().is_some_and(|stem| stem != wanted.text);
            matcher.rarities[0] = rarity(Unit::Word, wanted.text, dictionary.term(term).postings.len());
            matcher.add(term, if is_inflected { EXACT_AND_INFLECTED } else { EXACT }, wanted.fields);
        }
        if let Some(group) = stem.as_ref().and_then(|stem| dictionary.find_stem(stem)) {
            let group = dictionary.stem(group);
            let foreign = group.foreign.as_deref();
            matcher.rarities[1] =
                rarity(Unit::Stem, &group.text, group.documents as usize + foreign.map_or(0, Postings::len));
            let stemmed = index.stemmed_fields();
            let all_fields = index.definition.text_fields().fold(0, |all, (_, text)| all | 1 << text.number);
            let fields = if stemmed == all_fields { wanted.fields } else { wanted.fields & stemmed };
            for &term in group.terms.iter().filter(|term| Some(**term) != exact) {
                if *dictionary.term(term).text != *group.text {
                    matcher.add(term, INFLECTED, fields);
                } else if named_stem.is_none() {
                    matcher.rarities[2] =
                        rarity(Unit::Word, &group.text, dictionary.term(term).postings.len());
                    // The stem is found in fields without stems, too.
                    matcher.add(term, STEM, wanted.fields);
                }
            }
            if let Some(foreign) = foreign {
                matcher.add_list(NO_TERM, foreign, INFLECTED, fields);
            }
        }
        match &matcher.forms[..] {
            [form] if form.fields == u128::MAX => matcher.document = form.cursor.document(),
            _ => matcher.merge_from(0),
        }
        matcher
    }

    fn add(&mut self, term: u32, shares: Frequencies, fields: u128) {
        self.add_list(term, &self.index.dictionary.term(term).postings, shares, fields);
    }

    fn add_list(&mut self, term: u32, postings: &'i Postings, shares: Frequencies, fields: u128) {
        self.len += postings.len();
        self.forms.push(Form { term, shares, cursor: Cursor::new(postings), fields });
    }

    pub fn estimate(&self) -> usize {
        self.len
    }

    /// The current document and some that follow.
    #[inline]
    pub fn ahead(&self) -> &[u32] {
        match &self.merged {
            Some(merged) => &merged.documents[merged.at..],
            None => self.forms[0].cursor.ahead(),
        }
    }

    /// Skips the first `count` documents of [`WordMatcher::ahead`].
    #[inline]
    pub fn pass(&mut self, count: usize) {
        let Some(merged) = &mut self.merged else {
            self.forms[0].cursor.pass(count);
            self.document = self.forms[0].cursor.document();
            return;
        };
        merged.at += count;
        match merged.documents.get(merged.at) {
            Some(document) => self.document = *document,
            None => self.merge_from(0),
        }
    }

    /// Moves to the first document that is not before this one, which is behind the current one.
    #[inline]
    pub fn seek(&mut self, target: u32) {
        if self.merged.is_none() {
            self.forms[0].cursor.seek(target);
            self.document = self.forms[0].cursor.document();
            return;
        }
        match super::count_before(self.ahead(), target) {
            count if count < self.ahead().len() => self.pass(count),
            _ => self.merge_from(target),
        }
    }

    /// Merges what the cursors have from `target` on, until the first of their blocks ends.
    fn merge_from(&mut self, target: u32) {
        let (merged, patterns) = (self.merged.get_or_insert_default(), &self.index.patterns);
        self.forms.iter_mut().for_each(|form| form.cursor.seek(target));
        merged.entries.clear();
        while merged.entries.is_empty()
            && let Some(last) = self.forms.iter().filter_map(|form| form.cursor.ahead().last().copied()).min()
        {
            for form in &mut self.forms {
                let documents = form.cursor.ahead();
                let count = documents.partition_point(|document| *document <= last);
                for (place, document) in documents[..count].iter().enumerate() {
                    let pattern = patterns.get(form.cursor.code_ahead(place));
                    if pattern.fields & form.fields != 0 {
                        merged.entries.push((*document, form.frequencies(pattern.frequency)));
                    }
                }
                form.cursor.pass(count);
                self.meter.spend(1 + count);
            }
        }
        // This sort merges the runs that it finds.
        merged.entries.sort_by_key(|(document, _)| *document);
        merged.documents.clear();
        merged.frequencies.clear();
        for entries in merged.entries.chunk_by(|one, other| one.0 == other.0) {
            merged.documents.push(entries[0].0);
            let add =
                |sum: Frequencies, (_, more): &(u32, Frequencies)| [0, 1, 2].map(|at| sum[at] + more[at]);
            merged.frequencies.push(entries[1..].iter().fold(entries[0].1, add));
        }
        merged.at = 0;
        self.document = merged.documents.first().copied().unwrap_or(END);
    }

    /// What the word adds to the scores of the first documents of [`WordMatcher::ahead`].
    #[inline]
    pub fn score(&self, scoring: &Scoring, weights: &[Weights], scores: &mut [f64]) {
        let score_of = |frequencies: Frequencies, weights| {
            let mut sum = 0.0;
            for (frequency, rarity) in frequencies.into_iter().zip(self.rarities) {
                if frequency > 0.0 {
                    sum += scoring.of_word(rarity, f64::from(frequency), weights);
                }
            }
            sum
        };
        let places = scores.iter_mut().zip(weights);
        if let Some(merged) = &self.merged {
            for ((score, weights), frequencies) in places.zip(&merged.frequencies[merged.at..]) {
                *score = score_of(*frequencies, weights);
            }
            return;
        }
        let (form, patterns) = (&self.forms[0], &*self.index.patterns);
        for (place, (score, weights)) in places.enumerate() {
            *score =
                score_of(form.frequencies(patterns.get(form.cursor.code_ahead(place)).frequency), weights);
        }
    }

    pub fn current_score(&self, scoring: &Scoring) -> f64 {
        let mut score = [0.0];
        self.score(scoring, &[*self.index.documents.weights(self.document)], &mut score);
        score[0]
    }

    /// Those of the three terms that the current document has: a form of the word, the frequency, and the rarity.
    pub fn current_terms(&self) -> impl Iterator<Item = (&[u8], f64, f64)> {
        let frequencies = match &self.merged {
            Some(merged) => merged.frequencies[merged.at],
            None => self.forms[0].frequencies(self.index.patterns.get(self.forms[0].cursor.code()).frequency),
        };
        (0..3).filter(move |at| frequencies[*at] > 0.0).map(move |at| {
            let form = self.forms.iter().find(|form| form.shares[at] > 0.0 && form.term != NO_TERM);
            let text = form.map_or(&[][..], |form| &self.index.dictionary.term(form.term).text);
            (text, f64::from(frequencies[at]), self.rarities[at])
        })
    }

    /// The forms, with the fields in which they count.
    pub fn terms(&self) -> impl Iterator<Item = (u32, u128)> + '_ {
        self.forms.iter().map(|form| (form.term, form.fields))
    }
}
