//! Facts: what a node has done, for the tests and the simulator, whose checks would otherwise have to guess it from the
//! node's state. They are kept only from the first call of `Node::take_facts` on, and nothing in the node reads them.
//!
//! To add one: a variant below, and `effects.report(|| Fact::...)` where it happens. Code below the node reports a
//! `DataFact`.

use bytes::Bytes;
use squall_commands::ClientId;
pub use squall_commands::cross_shard::protocol::{AttemptId, Round, Step};
pub use squall_commands::facts::Cause;
use squall_commands::facts::{DataFact, KeyHash};

/// Something that a node has done. A position in a client's output counts the bytes since its connection was opened.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Fact {
    /// Requests of the client have looked these keys up while the data was at this replication offset. Their replies begin at
    /// the position `reply_at`.
    Read { client: ClientId, reply_at: u64, keys: Vec<KeyHash>, at_offset: u64 },
    /// The key has changed at a member of a group, whose data was at this replication offset afterwards.
    Changed { key: KeyHash, at_offset: u64 },
    /// The client's output before the position `until` has left a member of a group, which knew this offset to be
    /// committed.
    Released { client: ClientId, until: u64, committed: u64 },
    /// The key has lost its value, or may have lost a part of it.
    Removed { db: usize, key: Bytes, cause: Cause },
    /// The database was emptied, or swapped with another one.
    Flushed { db: usize, at_offset: u64 },
    /// The node has left its history, and given up its data or a part of it. `has_tried_copy` says whether it had begun
    /// to save the writes of that history in a file, with whatever success.
    Discarded { has_tried_copy: bool },
    /// The node has carried out an order. A replica that turns to another primary goes from `Following` to `Following`.
    RoleChanged { from: RoleName, to: RoleName },
    /// The node's proxy has all replies to a round of a request across shards. Rounds without messages are left out.
    RoundEnded { attempt: AttemptId, round: Round },
    /// The node has done this for its shard's part of such a request. Its group may not have committed that yet.
    Participated { attempt: AttemptId, step: Step },
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RoleName {
    Loading,
    Waiting,
    CatchingUp,
    Leading,
    Following,
}

impl Fact {
    /// `at_offset` is the offset that the data has reached.
    pub(crate) fn of_data(fact: DataFact, at_offset: u64) -> Fact {
        match fact {
            DataFact::Read { client, reply_at, keys } => Fact::Read { client, reply_at, keys, at_offset },
            DataFact::Changed { key } => Fact::Changed { key, at_offset },
            DataFact::Removed { db, key, cause } => Fact::Removed { db, key, cause },
            DataFact::Flushed { db } => Fact::Flushed { db, at_offset },
        }
    }
}
