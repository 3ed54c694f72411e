//! What proxies and shards say to each other. Servers exchange these types as postcard encodes them, so variants and fields
//! are added at the end only.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::SlotNumber;

/// Names one attempt of one request, in the whole cluster and for all time.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub struct AttemptId {
    /// A random number that the proxy's process has drawn at its start.
    pub proxy: u64,
    pub number: u64,
}

impl fmt::Display for AttemptId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:04x}-{}", self.proxy >> 48, self.number)
    }
}

/// What a proxy wants a shard to do with a part.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub enum Verb {
    /// Round 1. The message has the [`Offer`] and the commands.
    Hold,
    /// Round 2 or 3: the part does its [`Duty`].
    Act,
    /// Round 4.
    Finish,
    /// The attempt is certainly undecided, and is over. This gets no reply.
    Drop,
    /// The proxy leaves the attempt without knowing its outcome, so a stored part has to ask. This gets no reply.
    Abandon,
}

/// Describes a part when its hold is requested.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Offer {
    /// The proxy's time at the request's first attempt, in microseconds. It orders conflicting requests, so a wrong clock
    /// affects only fairness.
    pub age: u64,
    /// One of the part's slots. Later messages go to the owner of this slot, since the primary may change.
    pub slot: SlotNumber,
    pub duty: Duty,
    /// Whether this is the only part. If its hold is granted at once, it acts without a further message.
    pub is_alone: bool,
    /// Whether the part queues for keys that others hold. If not, it is refused with [`Refusal::Conflict`].
    pub may_wait: bool,
}

/// What a part does when it acts.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Duty {
    /// It runs, and changes nothing.
    Read,
    /// It is stored, and runs if the owner of `home` decides so.
    Store { home: SlotNumber },
    /// It runs, and thereby decides for the parts that are stored at the owners of these slots.
    Decide { writers: Vec<SlotNumber> },
}

impl Duty {
    /// Whether acting adds a stored part or a decision to the table.
    pub fn needs_table(&self) -> bool {
        match self {
            Duty::Read => false,
            Duty::Store { .. } => true,
            Duty::Decide { writers } => !writers.is_empty(),
        }
    }
}

/// A shard's reply to a [`Verb`].
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Reply {
    /// The hold has to wait. A later notice says `Held` or `Refused`.
    Queued,
    Held,
    Stored,
    /// The part has run. The results of its commands come with this reply.
    Ran,
    /// The message has had no effect. Unless it was `Finish`, the part has no hold any more.
    Refused(Refusal),
    /// There is no stored part to finish. It has already run, and its results are lost.
    Gone,
}

/// Why a shard has not done what it was asked.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Refusal {
    /// This is not the right server, or it cannot take the part at the moment.
    NotNow,
    /// The hold has been broken. A new attempt can follow at once.
    Broken,
    /// The claim with this index is held by others, and the part may not wait.
    Conflict(usize),
    /// A server of the shard has a release without this protocol.
    Unsupported,
    /// A watched key has changed, or a key exists that must not.
    ConditionFailed,
    /// The error that the client gets, for example because the shard is out of memory.
    Error(Vec<u8>),
}

/// What one shard asks the owner of a slot about an attempt. The answer is yes or no.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub struct Question {
    pub id: AttemptId,
    pub slot: SlotNumber,
    pub topic: Topic,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub enum Topic {
    /// An orphan asks the home whether it has the decision.
    Decision,
    /// The home asks another writer whether it still has its part.
    Part,
}
