//! Persist before announcing. What a node says of itself on the bus (epochs, role, slots) is what its
//! nodes.conf holds on disk. Votes, vote requests and new claims wait until they are written. Otherwise:
//!
//! 1. A1 wins an election and announces it. A follows A1, and clients write there.
//! 2. A1 crashes before nodes.conf is written, and restarts as A's replica. No node claims the slots.
//!
//! Pings do not wait. With a slow disk they repeat the state that was saved last, so that the node does not
//! count as failed.
//!
//! The file is written as a whole, one write at a time. Each write has a number, its **generation**.

use std::collections::VecDeque;

use squall_clock::{Mono, Nanos};

use crate::slots::SlotSet;
use crate::{Epoch, JobId, NodeId};

/// Delay between a failed write of nodes.conf and the next attempt.
const RETRY_DELAY: Nanos = Nanos::from_millis(500);

/// What a node claims for itself on the bus.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct SavedState {
    pub current_epoch: Epoch,
    pub config_epoch: Epoch,
    pub primary: Option<NodeId>,
    pub slots: SlotSet,
}

/// An action that waits until the state that it depends on is on disk.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Deferred {
    SendVote {
        candidate: NodeId,
        epoch: Epoch,
    },
    RequestVotes {
        epoch: Epoch,
    },
    /// Announce the won role and slots, and act on them.
    Promote,
    /// Send the header to all nodes now instead of with the next ping.
    Announce,
    /// The migrated slots are no longer claimed, so the target may have them.
    GrantSlots(JobId),
    /// The disk works, so this node will be able to claim the slots of which it has a complete copy.
    ConfirmCopy(JobId),
    /// The migrated slots are claimed by this node.
    SlotsTaken(JobId),
}

/// When nodes.conf has to be written.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
enum SaveUrgency {
    #[default]
    Nothing,
    /// The write can wait for the next tick. That is enough for facts about other nodes.
    Soon,
    Now,
}

#[derive(Debug, Default)]
pub(crate) struct Durability {
    urgency: SaveUrgency,
    /// The number of the latest write that has begun.
    generation: u64,
    /// Grows with every change that nodes.conf or clients can see.
    pub version: u64,
    /// The state that is being written.
    in_flight: Option<SavedState>,
    retry_at: Mono,
    /// The last write has failed.
    pub is_failing: bool,
    /// The state on disk, which other nodes may be told.
    pub saved: SavedState,
    /// The waiting actions, oldest first, each with the generation that it needs.
    deferred: VecDeque<(u64, Deferred)>,
}

impl Durability {
    /// `saved` is what the file holds already.
    pub fn new(saved: SavedState) -> Durability {
        Durability { saved, ..Durability::default() }
    }

    pub fn save_soon(&mut self) {
        self.urgency = self.urgency.max(SaveUrgency::Soon);
        self.version += 1;
    }

    pub fn save_now(&mut self) {
        self.urgency = SaveUrgency::Now;
        self.version += 1;
    }

    /// Notes a change that clients may see, but that nodes.conf does not hold.
    pub fn bump_version(&mut self) {
        self.version += 1;
    }

    /// The generation that will hold all ordered changes, if it is not on disk yet.
    pub fn pending_generation(&self) -> Option<u64> {
        match (self.urgency, &self.in_flight) {
            (SaveUrgency::Now, _) => Some(self.generation + 1),
            (_, Some(_)) => Some(self.generation),
            (_, None) => None,
        }
    }

    /// Whether that generation, or a later one, is on disk.
    pub fn has_written(&self, generation: u64) -> bool {
        let last_ended = self.generation - u64::from(self.in_flight.is_some());
        last_ended >= generation && !self.is_failing
    }

    /// Does `then` once the state at the end of the current call is on disk.
    pub fn defer(&mut self, then: Deferred) {
        self.save_now();
        // A write that is under way began before this change, so only the next one counts.
        self.deferred.push_back((self.generation + 1, then));
    }

    /// Whether the vote of this epoch still waits for the disk.
    pub fn holds_vote(&self, wanted: Epoch) -> bool {
        let is_wanted =
            |action: &Deferred| matches!(action, Deferred::SendVote { epoch, .. } if *epoch == wanted);
        self.deferred.iter().any(|(_, action)| is_wanted(action))
    }

    /// Announces this node's state to all nodes as soon as it is on disk.
    pub fn save_and_announce(&mut self) {
        self.defer(Deferred::Announce);
    }

    /// Whether a write has to begin now.
    pub fn is_save_due(&self, is_tick: bool, now: Mono) -> bool {
        let is_wanted = self.urgency == SaveUrgency::Now || (self.urgency == SaveUrgency::Soon && is_tick);
        is_wanted && self.in_flight.is_none() && now >= self.retry_at
    }

    /// Begins the write that is due, and returns its generation.
    pub fn begin_save(&mut self, state: SavedState) -> u64 {
        self.urgency = SaveUrgency::Nothing;
        self.generation += 1;
        self.in_flight = Some(state);
        self.generation
    }

    /// Notes that this generation is on disk, and returns the actions that waited for it, in order.
    pub fn persisted(&mut self, generation: u64) -> Vec<Deferred> {
        assert_eq!(generation, self.generation, "one generation is written at a time");
        let written = self.in_flight.take().expect("a save is in flight");
        self.version += u64::from(written.config_epoch != self.saved.config_epoch);
        self.saved = written;
        self.is_failing = false;
        let mut ready = Vec::new();
        while let Some((needed, deferred)) = self.deferred.front() {
            if *needed > generation {
                break;
            }
            ready.push(*deferred);
            self.deferred.pop_front();
        }
        ready
    }

    /// Keeps the claim that is being written from being announced, because another node has turned out to
    /// have its epoch. Two claims under one epoch could not be ordered. The next write has a new epoch.
    pub fn hold_back_claims(&mut self) {
        if let Some(written) = &mut self.in_flight {
            written.config_epoch = self.saved.config_epoch;
            written.slots = self.saved.slots.clone();
        }
    }

    /// Notes that the write has failed. The deferred actions keep waiting, and the next attempt comes after a
    /// delay.
    pub fn save_failed(&mut self, generation: u64, now: Mono) {
        assert_eq!(generation, self.generation, "one generation is written at a time");
        self.in_flight = None;
        self.is_failing = true;
        self.urgency = SaveUrgency::Now;
        self.retry_at = now + RETRY_DELAY;
        // What waited for the failed generation waits for the next, which contains the same changes.
        for (needed, _) in &mut self.deferred {
            *needed = (*needed).max(generation + 1);
        }
    }

    pub fn next_timeout(&self, now: Mono) -> Option<Mono> {
        (self.urgency == SaveUrgency::Now && self.in_flight.is_none()).then_some(self.retry_at.max(now))
    }

    /// Drops an action that still waits for the disk.
    pub fn cancel(&mut self, action: Deferred) {
        self.deferred.retain(|(_, waiting)| *waiting != action);
    }

    /// Drops the actions of a former role, after a reset or a change of the primary.
    pub fn cancel_deferred(&mut self) {
        self.deferred.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_deferred_action_waits_for_the_save_that_covers_it() {
        let mut durability = Durability::new(SavedState::default());
        let state = |epoch| SavedState { current_epoch: Epoch(epoch), ..SavedState::default() };
        durability.save_now();
        assert!(durability.is_save_due(false, Mono(0)));
        assert_eq!(durability.begin_save(state(1)), 1);
        // Deferred while the first save is in flight, which does not cover it.
        durability.defer(Deferred::RequestVotes { epoch: Epoch(2) });
        assert!(!durability.is_save_due(false, Mono(0)), "one save at a time");
        assert_eq!(durability.persisted(1), []);
        assert_eq!(durability.saved, state(1));
        assert!(durability.is_save_due(false, Mono(0)));
        assert_eq!(durability.begin_save(state(2)), 2);
        durability.save_failed(2, Mono(0));
        assert!(!durability.is_save_due(true, Mono(0)), "a delay after a failure");
        assert!(durability.is_save_due(true, Mono(0) + RETRY_DELAY));
        assert_eq!(durability.begin_save(state(2)), 3);
        assert_eq!(durability.persisted(3), [Deferred::RequestVotes { epoch: Epoch(2) }]);
    }
}
