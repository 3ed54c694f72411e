//! The conversion of an asynchronous cluster to groups. No shard changes its kind, since two kinds of election would then
//! govern it. Free nodes form groups instead, and the asynchronous shards give them their slots, one shard after the other.
//! The nodes that this frees form further groups.
//!
//! An asynchronous shard fails over only by the votes of a majority of the shards with slots. So three of those stay
//! until the last asynchronous one is empty. Otherwise:
//!
//! 1. Of the asynchronous shards A, B and C, the first two give all their slots to the group G.
//! 2. The primary of C fails. G alone is no majority, so the slots of C are down although it has a replica.

use crate::layout::{Layout, SHARDS_FOR_FAILOVER};

impl Layout<'_> {
    /// Whether an asynchronous shard would be left without a majority for its failover if `giver` had no slots any more.
    /// Only a group that has none yet may then take from it, which makes up for the vote.
    pub fn needs_vote_of(&self, giver: usize) -> bool {
        let others = || (0..self.view.shards.len()).filter(|shard| *shard != giver && self.has_slots(*shard));
        others().any(|shard| self.view.shards[shard].is_being_replaced)
            && others().count() < SHARDS_FOR_FAILOVER
    }

    /// Keeps the plan from counting as settled while asynchronous shards have slots.
    pub fn explain_stalled_conversion(&mut self) {
        if !self.view.is_converting() || !self.plan.is_settled() {
            return;
        }
        let left = self.view.shards.iter().filter(|shard| shard.is_being_replaced && !shard.slots.is_empty());
        let (left, lacking) =
            (left.count(), self.view.policy.copies.saturating_sub(self.free_count()).max(1));
        self.wait(format!(
            "{left} shards are no groups yet, and their slots need one more group to move to. Add {lacking} nodes"
        ));
    }
}
