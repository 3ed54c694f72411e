//! Counts the members of an object that were added later than another one. A site's members arrive in order, so each count
//! goes on from the last one.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Included};

use super::places::Rank;

#[derive(Clone, Debug, Default)]
pub(super) struct Ranks {
    members: BTreeMap<Rank, usize>,
    cursor: Rank,
    /// How many members are later than the cursor.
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

    pub fn count_later(&mut self, rank: Rank) -> usize {
        let between = (Excluded(rank.min(self.cursor)), Included(rank.max(self.cursor)));
        let passed: usize = self.members.range(between).map(|(_, count)| count).sum();
        self.later = if rank < self.cursor { self.later + passed } else { self.later - passed };
        self.cursor = rank;
        self.later
    }
}
