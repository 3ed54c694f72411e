//! How well a document fits a query.
//!
//! `f` is how often a word is in a document, times the weights of its fields; `len` the sum of all `f`, `max` the largest
//! one. `N` documents, `n` of them with the word:
//!
//! | scorer | formula, times the document's own score |
//! | --- | --- |
//! | BM25STD | ln(1 + (N − n + 0.5) / (n + 0.5)) · 2.2 f / (f + 1.2 (0.25 + 0.75 len / average)) |
//! | TFIDF | ⌊log₂(1 + (N + 1) / n)⌋ · f / max |
//! | TFIDF.DOCNORM | the same with len instead of max |
//! | BM25 | ⌊log₂(1 + (N + 1) / n)⌋ · f / (f + 1.2 (0.5 + 0.5 average)) |
//! | DISMAX | f, and for alternatives the largest one |
//! | DOCSCORE | 1 |
//! | HAMMING | 1 / (1 + the bits in which the payloads differ) |
//!
//! TFIDF and BM25 are divided by the distance of the words.

use super::Statistics;
use crate::index::{Index, Weights};

/// k1 of BM25. RediSearch has it in single precision.
const SATURATION: f32 = 1.2;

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
    /// Compares payloads.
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
}

/// A scorer with what it needs to know of an index.
#[derive(Clone, Copy, Debug)]
pub struct Scoring {
    pub scorer: Scorer,
    documents: f64,
    pub(super) average_length: f64,
    tanh_factor: f64,
}

impl Scoring {
    pub fn new(request: &super::Request, index: &Index) -> Scoring {
        let (scorer, tanh_factor) = (request.scorer, request.tanh_factor);
        let own = Statistics::of(index);
        let statistics = request.statistics.as_deref().unwrap_or(&own);
        let average_length = statistics.average_length().max(f64::MIN_POSITIVE);
        Scoring { scorer, documents: statistics.documents as f64, average_length, tanh_factor }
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
                let length = 0.25 + 0.75 * f64::from(weights.length) / self.average_length;
                rarity * frequency * f64::from(SATURATION + 1.0)
                    / (frequency + f64::from(SATURATION) * length)
            }
            Scorer::Tfidf => rarity * frequency / f64::from(weights.frequency_max).max(1.0),
            Scorer::TfidfDocNorm => rarity * frequency / f64::from(weights.length).max(1.0),
            Scorer::Bm25 => {
                rarity * frequency / (frequency + f64::from(SATURATION) * (0.5 + 0.5 * self.average_length))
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

    /// What `*` adds: as much as one word that tells nothing special.
    #[inline]
    pub fn of_all(&self, weights: &Weights) -> f64 {
        self.of_word(1.0, 1.0, weights)
    }

    pub fn divides_by_distance(&self) -> bool {
        matches!(self.scorer, Scorer::Tfidf | Scorer::TfidfDocNorm | Scorer::Bm25)
    }

    /// The score of a document, whose parts have this sum.
    #[inline]
    pub fn total(&self, sum: f64, distance: usize, weights: &Weights) -> f64 {
        let own = f64::from(weights.score);
        match self.scorer {
            Scorer::DocScore => own,
            Scorer::DisMax | Scorer::Hamming => sum,
            Scorer::Bm25StdTanh => libm::tanh(sum * own / self.tanh_factor),
            _ if distance <= 1 => sum * own,
            _ => sum * own / distance as f64,
        }
    }
}

/// The score of HAMMING. Zero for payloads that cannot be compared.
pub fn hamming(one: &[u8], other: &[u8]) -> f64 {
    if one.is_empty() || one.len() != other.len() {
        return 0.0;
    }
    let bits: u64 = one.iter().zip(other).map(|(one, other)| u64::from((one ^ other).count_ones())).sum();
    1.0 / (1.0 + bits as f64)
}
