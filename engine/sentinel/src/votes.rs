//! Votes: which sentinel leads the failover of a replica set. A sentinel has one vote in each epoch. The vote is on disk
//! before it is sent.
//!
//! A sentinel that has voted does not vote for another one soon afterwards, in a later epoch either. Otherwise two
//! leaders could be elected in a row while the first one is at work, and promote two replicas.

use std::collections::BTreeMap;

use squall_base::LogLevel;
use squall_clock::Nanos;

use crate::core::Core;
use crate::replica_set::ReplicaSet;

impl Core {
    /// A message has named a later epoch.
    pub fn learn_epoch(&mut self, epoch: u64) {
        if epoch > self.epoch {
            self.epoch = epoch;
            self.changed();
            self.event(LogLevel::Warning, "+new-epoch", &epoch.to_string());
        }
    }
}

impl ReplicaSet {
    /// Votes for `candidate` if this sentinel has not voted in this epoch. The result is its vote.
    pub fn vote(&mut self, core: &mut Core, candidate: &str, epoch: u64) -> (Option<String>, u64) {
        if !core.believes_epoch(epoch, candidate) {
            return (self.voted_for.clone(), self.vote_epoch);
        }
        core.learn_epoch(epoch);
        if self.vote_epoch < epoch && core.epoch <= epoch && !self.has_other_leader(core, candidate) {
            self.vote_epoch = epoch;
            self.voted_for = Some(candidate.to_owned());
            self.voted_at = Some(core.now.mono);
            core.changed();
            self.event(core, LogLevel::Warning, "+vote-for-leader", &format!("{candidate} {epoch}"));
            self.redial_silent_primary(core);
            if candidate != core.my_id {
                // The other one has time to succeed before this sentinel tries.
                self.tried_at = Some(core.now.mono + core.random_ms(crate::failover::DELAY_MAX_MS));
            }
        }
        (self.voted_for.clone(), self.vote_epoch)
    }

    /// A candidate has called its failover off before it gave any order. If it has this sentinel's vote, nothing waits for it any more.
    pub fn release_vote(&mut self, candidate: &str, epoch: u64) {
        if self.vote_epoch == epoch && self.voted_for.as_deref() == Some(candidate) {
            self.voted_at = None;
            self.tried_at.take_if(|_| self.failover.is_none());
        }
    }

    /// Whether a sentinel that got this one's vote may still be at work. After a restart the name is forgotten; then
    /// everybody waits, for a shorter time, because all sentinels may have been restarted at once.
    fn has_other_leader(&self, core: &Core, candidate: &str) -> bool {
        let Some(voted_at) = self.voted_at.filter(|_| !self.settings.is_redis_compatible) else {
            return false;
        };
        let limit = match &self.voted_for {
            Some(leader) if leader == candidate => return false,
            Some(_) => self.failover_timeout(),
            None => self.failover_timeout().min(Nanos::from_millis(core.timings.election_timeout_ms)),
        };
        core.now.mono.since(voted_at) < limit
    }

    /// The sentinel that has won an epoch: it needs a majority of all known sentinels, and at least `quorum` votes.
    pub fn leader(&mut self, core: &mut Core, epoch: u64) -> Option<String> {
        let favourite = self.votes_in(epoch).into_iter().max_by_key(|(name, count)| (*count, *name));
        // This sentinel follows the others, or votes for itself if it is the first.
        let choice = favourite.map_or(core.my_id.as_str(), |(name, _)| name).to_owned();
        self.vote(core, &choice, epoch);
        let winner = self.votes_in(epoch).into_iter().find(|(_, count)| *count >= self.votes_needed());
        winner.map(|(name, _)| name.to_owned())
    }

    /// How many votes each candidate is known to have in an epoch, with that of this sentinel.
    fn votes_in(&self, epoch: u64) -> BTreeMap<&str, usize> {
        let of_others = self.opinions.values().filter_map(|opinion| opinion.vote.as_ref());
        let own = self.voted_for.as_ref().map(|name| (name, self.vote_epoch));
        let mut votes = BTreeMap::new();
        for (name, voted_in) in of_others.map(|(name, voted_in)| (name, *voted_in)).chain(own) {
            if voted_in == epoch {
                *votes.entry(name.as_str()).or_default() += 1;
            }
        }
        votes
    }

    fn votes_needed(&self) -> usize {
        let voters = self.opinions.len() + 1;
        (voters / 2 + 1).max(self.settings.quorum as usize)
    }
}
