//! What the node reports to the engine about replication and persistence.

use std::collections::BTreeMap;

use crate::cluster::NodeAddress;

/// Set by the node. Depending on it, commands are rejected or postponed.
#[derive(Clone, Default, Debug)]
pub struct NodeStatus {
    /// Set on a replica while the link to its primary is down. With `replica-serve-stale-data no`, most
    /// commands are answered with `-MASTERDOWN`.
    pub primary_link_down: bool,
    /// The number of online replicas that acknowledged recently, for `min-replicas-to-write`.
    pub good_replicas: u32,
    pub replication_buffers: ReplicationBuffers,
    /// Set after a failed snapshot. With `stop-writes-on-bgsave-error`, writes are rejected.
    pub snapshot_failed: bool,
    /// Set while the append-only file cannot be written. Writes are rejected with this reason.
    pub aof_write_error: Option<String>,
    /// What this server may do with data as a member of a group. `None` for a server that belongs to none.
    pub group: Option<GroupService>,
    /// In a cluster: the identity of the node that has to answer at each address.
    pub expected_nodes: BTreeMap<NodeAddress, String>,
}

/// What a member of a group may do with data now.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum GroupService {
    /// The primary, while it knows that there is no other.
    Serves,
    /// The primary has not heard from the others for a moment. Requests are postponed.
    Waits,
    /// Another member is the primary, if any is.
    Replica { primary: Option<(String, u16)> },
    /// The group has gone on without this server.
    Removed,
}

/// Memory that replication holds in addition to the dataset.
#[derive(Clone, Copy, Default, Debug)]
pub struct ReplicationBuffers {
    /// The part of the replication stream that is kept.
    pub stream_bytes: u64,
    /// The part that is kept even without a slow replica: the size of the backlog.
    pub backlog_bytes_max: u64,
}

impl ReplicationBuffers {
    /// Bytes that are kept only because a replica is slow. They do not count towards `maxmemory`: evicting
    /// keys would add to them.
    pub fn beyond_backlog_bytes(self) -> u64 {
        self.stream_bytes.saturating_sub(self.backlog_bytes_max)
    }
}
