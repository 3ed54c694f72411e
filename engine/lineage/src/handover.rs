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
//! target has made of the old replication id.

use squall_base::Address;
use squall_clock::Mono;

/// A handover at a primary that has not asked its successor yet.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Handover {
    /// Without a target, any replica will do.
    pub target: Option<Address>,
    pub deadline: Option<Mono>,
    /// Whether the target takes over at the deadline even if it lacks writes.
    pub is_forced: bool,
    pub is_by_sentinel: bool,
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
    /// The step that is due, if any. `in_sync` has the replicas that have applied the whole stream.
    pub fn step<'a>(
        &self,
        mut in_sync: impl Iterator<Item = &'a Address>,
        now: Mono,
    ) -> Option<HandoverStep> {
        let fits = |address: &&Address| self.target.as_ref().is_none_or(|target| target == *address);
        if let Some(successor) = in_sync.find(fits) {
            return Some(HandoverStep::Ask(successor.clone()));
        }
        let forced = self.target.clone().filter(|_| self.is_forced);
        self.deadline.filter(|deadline| *deadline <= now)?;
        Some(forced.map_or(HandoverStep::GiveUp, HandoverStep::Force))
    }
}
