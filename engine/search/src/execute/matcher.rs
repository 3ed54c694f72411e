//! Goes through the documents that fit, in the order of their numbers.

use std::collections::BTreeSet;

use super::every::Every;
use super::proximity::distance;
use super::score::Scoring;
use super::word::WordMatcher;
use crate::index::{Index, Weights};
use crate::meter::Meter;
use crate::postings::{BLOCK, Cursor, END};

/// The work of finding the places of words in one document.
pub const PLACES_STEPS: usize = 60;
/// A list with more terms has them in order, for a binary search.
pub const SCANNED_TERMS_MAX: usize = 64;

/// A part of a query, at the next document that fits it.
pub enum Matcher<'i> {
    Nothing,
    All {
        index: &'i Index,
        document: u32,
    },
    Word(Box<WordMatcher<'i>>, f64),
    /// The documents of one tag.
    Tag(Box<Cursor<'i>>, &'i Index, usize),
    List(List<'i>),
    Every(Box<Every<'i>>),
    Any {
        parts: Vec<Matcher<'i>>,
        meter: &'i Meter<'i>,
        document: u32,
    },
    Not {
        index: &'i Index,
        meter: &'i Meter<'i>,
        part: Box<Matcher<'i>>,
        document: u32,
    },
    Optional {
        index: &'i Index,
        part: Box<Matcher<'i>>,
        document: u32,
    },
}

/// Documents that were found before, in order.
pub struct List<'i> {
    pub index: &'i Index,
    pub documents: Vec<u32>,
    /// What each adds to the score. Empty if it is the same as that of a tag.
    pub scores: Vec<f32>,
    pub at: usize,
    /// The words that were searched for.
    pub terms: Vec<(u32, u128)>,
}

fn next_live(index: &Index, from: u32) -> u32 {
    (from..index.documents.end()).find(|document| index.documents.is_live(*document)).unwrap_or(END)
}

impl<'i> Matcher<'i> {
    pub fn all(index: &'i Index) -> Matcher<'i> {
        Matcher::All { index, document: next_live(index, 0) }
    }

    pub fn not(index: &'i Index, meter: &'i Meter<'i>, mut part: Matcher<'i>) -> Matcher<'i> {
        let document = next_without(index, meter, &mut part, 0);
        Matcher::Not { index, meter, part: Box::new(part), document }
    }

    pub fn any(parts: Vec<Matcher<'i>>, meter: &'i Meter<'i>) -> Matcher<'i> {
        Matcher::Any { document: parts.iter().map(Matcher::document).min().unwrap_or(END), parts, meter }
    }

    pub fn optional(index: &'i Index, part: Matcher<'i>) -> Matcher<'i> {
        Matcher::Optional { index, part: Box::new(part), document: next_live(index, 0) }
    }

    /// The first document that fits and was not skipped.
    #[inline]
    pub fn document(&self) -> u32 {
        match self {
            Matcher::Nothing => END,
            Matcher::All { document, .. }
            | Matcher::Any { document, .. }
            | Matcher::Not { document, .. }
            | Matcher::Optional { document, .. } => *document,
            Matcher::Word(word, _) => word.document,
            Matcher::Tag(cursor, ..) => cursor.document(),
            Matcher::List(list) => list.documents.get(list.at).copied().unwrap_or(END),
            Matcher::Every(every) => every.document,
        }
    }

    /// The current document and those that are known to follow, at most a block. Empty at the end.
    #[inline]
    pub fn block_ahead(&self) -> &[u32] {
        let ahead = match self {
            Matcher::Word(word, _) => word.ahead(),
            Matcher::Tag(cursor, ..) => cursor.ahead(),
            Matcher::List(list) => &list.documents[list.at..],
            Matcher::Every(every) => every.ahead(),
            Matcher::All { document, .. }
            | Matcher::Any { document, .. }
            | Matcher::Not { document, .. }
            | Matcher::Optional { document, .. }
                if *document != END =>
            {
                std::slice::from_ref(document)
            }
            _ => &[],
        };
        &ahead[..ahead.len().min(BLOCK)]
    }

    /// Whether [`Matcher::block_ahead`] mostly has many documents.
    pub fn has_blocks(&self) -> bool {
        match self {
            Matcher::Word(..) | Matcher::Tag(..) | Matcher::List(_) => true,
            Matcher::Every(every) => every.has_blocks(),
            _ => false,
        }
    }

    /// Lets the processor fetch the weights of the next documents together. Returns the document at which that is due again.
    pub fn prefetch_weights(&self, index: &Index, room: &mut [Weights]) -> u32 {
        const PARTS_MAX: usize = 8;
        let parts = if let Matcher::Any { parts, .. } = self { parts } else { std::slice::from_ref(self) };
        let prefetch = |part: &Matcher<'_>| {
            index.documents.gather_weights(part.block_ahead(), room);
            std::hint::black_box(&*room);
            part.block_ahead().last().map_or(END, |last| last + 1)
        };
        parts.iter().take(PARTS_MAX).filter(|part| part.has_blocks()).map(prefetch).min().unwrap_or(END)
    }

    /// Moves to the first document that is not before this one.
    pub fn seek(&mut self, target: u32) {
        if self.document() >= target {
            return;
        }
        match self {
            Matcher::Nothing => {}
            Matcher::All { index, document } => *document = next_live(index, target),
            Matcher::Word(word, _) => word.seek(target),
            Matcher::Tag(cursor, ..) => cursor.seek(target),
            Matcher::List(list) => list.at += super::count_before(&list.documents[list.at..], target),
            Matcher::Every(every) => every.seek(target),
            Matcher::Any { parts, meter, document } => {
                *document = END;
                for part in meter.each(2, parts) {
                    part.seek(target);
                    *document = part.document().min(*document);
                }
            }
            Matcher::Not { index, meter, part, document } => {
                *document = next_without(index, meter, part, target)
            }
            Matcher::Optional { index, part, document } => {
                *document = next_live(index, target);
                part.seek(*document);
            }
        }
    }

    /// About how many documents fit.
    pub fn estimate(&self) -> usize {
        match self {
            Matcher::Nothing => 0,
            Matcher::All { index, .. } | Matcher::Not { index, .. } | Matcher::Optional { index, .. } => {
                index.documents.len()
            }
            Matcher::Word(word, _) => word.estimate(),
            Matcher::Tag(_, _, len) => *len,
            Matcher::List(list) => list.documents.len(),
            Matcher::Every(every) => every.parts.first().map_or(0, Matcher::estimate),
            Matcher::Any { parts, .. } => parts.iter().map(Matcher::estimate).sum(),
        }
    }

    /// What the part adds to the score of `document`, at which it is.
    pub fn score(&self, document: u32, scoring: &Scoring) -> f64 {
        if self.document() != document {
            return 0.0;
        }
        match self {
            Matcher::Nothing | Matcher::Not { .. } => 0.0,
            Matcher::Word(word, weight) => weight * word.current_score(scoring),
            Matcher::All { index, .. } => scoring.of_all(index.documents.weights(document)),
            Matcher::Tag(_, index, _) => scoring.of_other(index.documents.weights(document)),
            Matcher::List(list) => match list.scores.get(list.at) {
                Some(score) => f64::from(*score),
                None => scoring.of_other(list.index.documents.weights(document)),
            },
            Matcher::Every(every) => {
                let parts: f64 = every.parts.iter().map(|part| part.score(document, scoring)).sum();
                let tests =
                    every.tests.len() as f64 * scoring.of_other(every.index.documents.weights(document));
                every.weight * (parts + tests)
            }
            Matcher::Any { parts, .. } => {
                let scores = parts.iter().map(|part| part.score(document, scoring));
                match scoring.scorer {
                    super::Scorer::DisMax => scores.fold(0.0, f64::max),
                    _ => scores.sum(),
                }
            }
            Matcher::Optional { part, .. } => part.score(document, scoring),
        }
    }

    /// What a part without others in it adds to the scores of its next documents.
    pub fn score_ahead(&self, scoring: &Scoring, weights: &[Weights], scores: &mut [f64]) {
        match self {
            Matcher::Word(word, weight) => {
                word.score(scoring, weights, scores);
                scores.iter_mut().for_each(|score| *score *= weight);
            }
            Matcher::All { .. } => {
                scores.iter_mut().zip(weights).for_each(|(score, weights)| *score = scoring.of_all(weights))
            }
            Matcher::List(list) if !list.scores.is_empty() => {
                scores
                    .iter_mut()
                    .zip(&list.scores[list.at..])
                    .for_each(|(score, own)| *score = f64::from(*own));
            }
            _ => {
                scores.iter_mut().zip(weights).for_each(|(score, weights)| *score = scoring.of_other(weights))
            }
        }
    }

    /// The words by which `document` is found, with the fields in which they count.
    pub fn terms(&self, document: u32, terms: &mut Vec<(u32, u128)>) {
        if self.document() != document {
            return;
        }
        match self {
            Matcher::Word(word, _) => terms.extend(word.terms()),
            Matcher::List(list) if list.terms.len() > SCANNED_TERMS_MAX => {
                let words = list.index.placed_words(document).into_iter();
                let found: BTreeSet<usize> = words
                    .filter_map(|word| list.terms.binary_search_by_key(&word.term, |(term, _)| *term).ok())
                    .collect();
                terms.extend(found.into_iter().map(|place| list.terms[place]));
            }
            Matcher::List(list) => terms.extend(&list.terms),
            Matcher::Every(every) => every.parts.iter().for_each(|part| part.terms(document, terms)),
            Matcher::Any { parts, .. } => parts.iter().for_each(|part| part.terms(document, terms)),
            Matcher::Optional { part, .. } => part.terms(document, terms),
            _ => {}
        }
    }

    /// How far the words by which a document is found are from each other.
    pub fn distance(&self, index: &Index, meter: &Meter<'_>, document: u32) -> usize {
        match self {
            Matcher::Every(every) => distance(&places(index, meter, document, every.parts_in_order())),
            Matcher::Any { parts, .. } => distance(&places(index, meter, document, parts.iter())),
            _ => 1,
        }
    }
}

fn next_without(index: &Index, meter: &Meter<'_>, part: &mut Matcher<'_>, target: u32) -> u32 {
    let mut document = next_live(index, target);
    while document != END && !meter.has_timed_out() {
        meter.spend(2);
        part.seek(document);
        if part.document() != document {
            break;
        }
        document = next_live(index, document + 1);
    }
    document
}

/// For each part with words, where the document has them.
pub fn places<'m, 'i: 'm>(
    index: &Index,
    meter: &Meter<'_>,
    document: u32,
    parts: impl Iterator<Item = &'m Matcher<'i>>,
) -> Vec<Vec<u32>> {
    let words = index.placed_words(document);
    let mut all = Vec::new();
    for part in parts.take_while(|_| !meter.has_timed_out()) {
        let mut terms = Vec::new();
        part.terms(document, &mut terms);
        if terms.is_empty() {
            continue;
        }
        meter.spend(words.len() * terms.len() / 4);
        let is_here = |field: u8, term: u32| {
            terms.iter().any(|(wanted, fields)| *wanted == term && fields & 1 << field != 0)
        };
        all.push(
            words.iter().filter(|word| is_here(word.field, word.term)).map(|word| word.position).collect(),
        );
    }
    all
}
