//! Orders, by which a server's role changes. Clusters and groups give their servers the same ones.

use squall_base::Address;
use squall_clock::UnixMs;
use squall_replication::ReplId;

use crate::generation::Generation;

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Order {
    Lead(History),
    /// The server keeps its data, and offers its position to this primary.
    Follow(Address, FollowReason),
    CatchUp,
    /// The server follows nobody and takes no writes: in a group until an election, and otherwise until REPLICAOF.
    Wait,
    /// The role is confirmed as it is, which takes back an earlier order of the same transaction.
    Stay,
}

/// The history that a new primary writes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum History {
    /// It goes on from the server's files. A restart is no decision. Otherwise this server's epoch would catch up with that
    /// of a replica which has replaced it, and nobody could tell that this data is older.
    Loaded,
    /// It goes on from the data that the server has now, also in the same epoch.
    Continued,
    /// The server has led just before, and has had no write since, so it even keeps its replication id.
    Resumed,
    /// A decision begins a later epoch.
    Promoted,
    /// An operator has put older files in place, which begin this epoch.
    Restored { generation: Generation, epoch: UnixMs },
    /// In a group: the term with this replication id.
    Term(ReplId),
    /// In a cluster: that of a new dataset, after the server has dropped its own.
    Empty,
}

/// Why a server follows its primary.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum FollowReason {
    /// The configuration or the record names that primary, or it has replaced this server.
    Configured,
    /// Somebody has edited `replicaof` since the last start, which counts as an order.
    Edited,
    /// REPLICAOF, or a decision of the cluster.
    Ordered,
    /// FAILOVER: the other server is to take over.
    Failover,
    /// The other server is a replica that gives back what this primary has lost. Only a link has this reason, and no order.
    CatchUp,
    /// In a cluster: the same primary as before this node's restart, or at another address.
    Resumed,
    /// The group has elected the primary. `is_member` tells whether this server has had the group's data
    /// before. If not, its dataset may be the only copy of something else, and stays guarded.
    Elected { is_member: bool },
}
