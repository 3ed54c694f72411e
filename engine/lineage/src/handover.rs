//! FAILOVER: a primary hands its role to one of its replicas, and loses no write.
//!
//! ```text
//!   leading --FAILOVER--> leading, waits for a replica in sync --> following: PSYNC ... FAILOVER --taken--> following
//!      ^                        | timeout, ABORT                         | declined, ABORT
//!      +------------------------+----------------------------------------+
//! ```
//!
//! From the command to the end of the handover, clients' writes are held back. If they were refused, a client
//! could be sent back and forth between two servers that both say that they are replicas. No PING enters the
//! stream either, so the stream stands still, and the target can reach exactly its end.
//!
//! If the handover fails after the target has been asked, this server is promoted again, since it cannot know what the
//! target has made of the old replication id. For the same reason only an operator can end a handover whose target has been
//! asked and does not answer: the target may be leading.

use squall_base::Address;
use squall_clock::{Mono, Nanos};

/// How long each of the two stages may take before it counts as stuck.
const PATIENCE: Nanos = Nanos::from_secs(10);

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Handover {
    /// Without a target, any replica will do.
    pub target: Option<Address>,
    pub deadline: Option<Mono>,
    /// Whether the target takes over at the deadline even if it lacks writes.
    pub is_forced: bool,
    pub is_by_sentinel: bool,
    /// When the present stage has begun.
    pub since: Mono,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum HandoverStep {
    /// The server follows this replica, which has the whole stream, and asks it to take over.
    Ask(Address),
    /// It does so although the replica lacks writes.
    Force(Address),
    /// It goes on as the primary.
    GiveUp,
}

impl Handover {
    /// The step that is due at a primary, if any. `in_sync` has the replicas that have applied the whole stream, and
    /// `attached` all replicas.
    pub fn step<'a>(
        &self,
        mut in_sync: impl Iterator<Item = &'a Address>,
        mut attached: impl Iterator<Item = Address>,
        now: Mono,
    ) -> Option<HandoverStep> {
        let fits = |address: &Address| self.target.as_ref().is_none_or(|target| target == address);
        if let Some(successor) = in_sync.find(|address| fits(address)) {
            return Some(HandoverStep::Ask(successor.clone()));
        }
        // Nobody has been asked yet, so giving up loses nothing.
        let is_over = match self.deadline {
            Some(deadline) => deadline <= now,
            None => self.is_stuck(now) && !attached.any(|address| fits(&address)),
        };
        let forced = self.target.clone().filter(|_| self.is_forced);
        is_over.then(|| forced.map_or(HandoverStep::GiveUp, HandoverStep::Force))
    }

    /// The handover after its target has been asked, when the deadline no longer applies.
    pub fn asked(self, now: Mono) -> Handover {
        Handover { deadline: None, since: now, ..self }
    }

    /// Whether this stage has no end in sight. That is a conflict, and a server that has asked its successor then refuses
    /// writes like any replica, so that its clients look elsewhere.
    pub fn is_stuck(&self, now: Mono) -> bool {
        self.deadline.is_none() && now.since(self.since) >= PATIENCE
    }
}
