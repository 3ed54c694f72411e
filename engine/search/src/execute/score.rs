//! How well a document fits a query.
//!
//! `f` is how often a word is in a document, times the weights of its fields; `len` the sum of all `f`, `max` the largest
//! one. `N` documents, `n` of them with the word:
//!
//! | scorer | formula, times the document's own score |
//! | --- | --- |
//! | BM25STD | ln(1 + (N − n + 0.5) / (n + 0.5)) · 2.2 f / (f + 1.2 (0.5 + 0.5 len / average)) |
//! | TFIDF | ⌊log₂(1 + (N + 1) / n)⌋ · f / max |
//! | TFIDF.DOCNORM | the same with len instead of max |
//! | BM25 | ⌊log₂(1 + (N + 1) / n)⌋ · f / (f + 1.2 (0.5 + 0.5 average)) |
//! | DISMAX | f, and for alternatives the largest one |
//! | DOCSCORE | 1 |
//!
//! TFIDF and BM25 are divided by the distance of the words.

use crate::index::{Index, Weights};

#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub enum Scorer {
    #[default]
    Bm25Std,
    /// The same between 0 and 1.
    Bm25StdTanh,
    /// The same, divided by the best.
    Bm25StdNorm,
    Tfidf,
    TfidfDocNorm,
    Bm25,
    DisMax,
    DocScore,
    /// Compares payloads; there are none.
    Hamming,
}

impl Scorer {
    const NAMES: [(&'static str, Scorer); 9] = [
        ("BM25STD", Scorer::Bm25Std),
        ("BM25STD.TANH", Scorer::Bm25StdTanh),
        ("BM25STD.NORM", Scorer::Bm25StdNorm),
        ("TFIDF", Scorer::Tfidf),
        ("TFIDF.DOCNORM", Scorer::TfidfDocNorm),
        ("BM25", Scorer::Bm25),
        ("DISMAX", Scorer::DisMax),
        ("DOCSCORE", Scorer::DocScore),
        ("HAMMING", Scorer::Hamming),
    ];

    pub fn by_name(name: &[u8]) -> Option<Scorer> {
        Scorer::NAMES.into_iter().find(|(known, _)| known.as_bytes() == name).map(|(_, scorer)| scorer)
    }

    pub fn name(self) -> &'static str {
        Scorer::NAMES.into_iter().find(|(_, scorer)| *scorer == self).map_or("", |(name, _)| name)
    }
}

/// A scorer with what it needs to know of an index.
#[derive(Clone, Copy, Debug)]
pub struct Scoring {
    pub scorer: Scorer,
    documents: f64,
    average_length: f64,
}

impl Scoring {
    pub fn new(scorer: Scorer, index: &Index) -> Scoring {
        let average_length = index.documents.average_length().max(f64::MIN_POSITIVE);
        Scoring { scorer, documents: index.documents.len() as f64, average_length }
    }

    /// How much a word tells that this many documents have.
    pub fn rarity(&self, documents: usize) -> f64 {
        let having = documents as f64;
        match self.scorer {
            Scorer::Tfidf | Scorer::TfidfDocNorm | Scorer::Bm25 => {
                libm::log2(1.0 + (self.documents + 1.0) / having.max(1.0)).floor()
            }
            _ => libm::log(1.0 + ((self.documents - having).max(0.0) + 0.5) / (having + 0.5)),
        }
    }

    /// What a word adds to a document's score.
    #[inline]
    pub fn of_word(&self, rarity: f64, frequency: f64, weights: &Weights) -> f64 {
        match self.scorer {
            Scorer::Bm25Std | Scorer::Bm25StdTanh | Scorer::Bm25StdNorm => {
                let length = 0.5 + 0.5 * f64::from(weights.length) / self.average_length;
                rarity * 2.2 * frequency / (frequency + 1.2 * length)
            }
            Scorer::Tfidf => rarity * frequency / f64::from(weights.frequency_max).max(1.0),
            Scorer::TfidfDocNorm => rarity * frequency / f64::from(weights.length).max(1.0),
            Scorer::Bm25 => {
                // RediSearch has this number in single precision.
                let saturation = f64::from(1.2f32);
                rarity * frequency / (frequency + saturation * (0.5 + 0.5 * self.average_length))
            }
            Scorer::DisMax => frequency,
            Scorer::DocScore | Scorer::Hamming => 0.0,
        }
    }

    /// What a part adds that is no word, such as a tag.
    #[inline]
    pub fn of_other(&self, weights: &Weights) -> f64 {
        match self.scorer {
            Scorer::Tfidf | Scorer::TfidfDocNorm | Scorer::DisMax => self.of_word(1.0, 1.0, weights),
            _ => 0.0,
        }
    }

    pub fn divides_by_distance(&self) -> bool {
        matches!(self.scorer, Scorer::Tfidf | Scorer::TfidfDocNorm | Scorer::Bm25)
    }

    /// The score of a document, whose parts have this sum.
    #[inline]
    pub fn total(&self, sum: f64, distance: usize, weights: &Weights) -> f64 {
        const TANH_FACTOR: f64 = 4.0;
        let own = f64::from(weights.score);
        match self.scorer {
            Scorer::DocScore => own,
            Scorer::DisMax | Scorer::Hamming => sum,
            Scorer::Bm25StdTanh => libm::tanh(sum * own / TANH_FACTOR),
            _ if distance <= 1 => sum * own,
            _ => sum * own / distance as f64,
        }
    }
}
