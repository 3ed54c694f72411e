//! What scores need to know of all documents: how many there are, how long they are, and how many have each word of
//! a query. In a cluster each shard counts its own, and all score by the sums. Otherwise a document's rank would
//! depend on the shard that its key belongs to.

use std::cell::RefCell;
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::index::Index;

/// What counts as one word in a score.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub(super) enum Unit {
    Word,
    /// All inflected forms of a stem.
    Stem,
    /// All words with a sound.
    Sound,
    EmptyText,
}

/// The statistics of one query, over one shard or several.
#[derive(Clone, Default, Debug, Serialize, Deserialize)]
pub struct Statistics {
    pub(super) documents: u64,
    length_sum: f64,
    having: BTreeMap<(Unit, Vec<u8>), u64>,
}

impl Statistics {
    /// The statistics of an index, still without any word.
    pub(super) fn of(index: &Index) -> Statistics {
        let documents = index.documents.len() as u64;
        Statistics { documents, length_sum: index.documents.length_sum(), having: BTreeMap::new() }
    }

    /// Adds the statistics of another shard.
    pub fn add(&mut self, other: Statistics) {
        self.documents = self.documents.saturating_add(other.documents);
        self.length_sum += other.length_sum;
        for (word, count) in other.having {
            let sum = self.having.entry(word).or_default();
            *sum = sum.saturating_add(count);
        }
    }

    pub(super) fn average_length(&self) -> f64 {
        self.length_sum / self.documents.max(1) as f64
    }
}

/// From where the planner of a query knows how many documents have a word.
#[derive(Clone, Copy)]
pub enum Counts<'s> {
    /// The index has all documents.
    Own,
    /// The planner runs only to find the query's words, which are noted here with the counts of this shard.
    Noting(&'s RefCell<Statistics>),
    OfAllShards(&'s Statistics),
}

impl Counts<'_> {
    /// How many documents have a word that `own` documents of this index have.
    pub(super) fn having(self, unit: Unit, name: &[u8], own: usize) -> usize {
        match self {
            Counts::Own => own,
            Counts::Noting(noted) => {
                noted.borrow_mut().having.insert((unit, name.to_vec()), own as u64);
                own
            }
            // The first document with this word may have come after the shards have counted.
            Counts::OfAllShards(all) => {
                all.having.get(&(unit, name.to_vec())).map_or(own, |count| *count as usize)
            }
        }
    }
}
