//! Counts the members of an object that were added with a greater rank than a late one, which goes before
//! them.
//!
//! Counting from the end for each late member would take quadratic time after a partition. But a site's
//! members arrive in the order of their ranks, so each count goes on from where the last one stopped.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Included};

use super::places::Rank;

#[derive(Clone, Debug, Default)]
pub(super) struct Ranks {
    /// How many members have each rank.
    members: BTreeMap<Rank, usize>,
    /// The rank that was asked about last.
    cursor: Rank,
    /// How many members have a greater rank than the cursor.
    later: usize,
}

impl Ranks {
    pub fn insert(&mut self, rank: Rank) {
        *self.members.entry(rank).or_default() += 1;
        self.later += usize::from(rank > self.cursor);
    }

    pub fn remove(&mut self, rank: Rank) {
        let Some(count) = self.members.remove(&rank) else { return };
        if count > 1 {
            self.members.insert(rank, count - 1);
        }
        self.later -= usize::from(rank > self.cursor);
    }

    /// Returns how many members have a greater rank than this one, and moves the cursor there.
    pub fn count_later(&mut self, rank: Rank) -> usize {
        let between = (Excluded(rank.min(self.cursor)), Included(rank.max(self.cursor)));
        let passed: usize = self.members.range(between).map(|(_, count)| count).sum();
        self.later = if rank < self.cursor { self.later + passed } else { self.later - passed };
        self.cursor = rank;
        self.later
    }
}
