//! Replicas outside a group, when this server is a member. They get only what the group has committed. Otherwise:
//!
//! 1. The primary A sends a write to the outside replica R, and fails before another member has it.
//! 2. R has shown a write that never happened. Its history is in no member's, so it also needs a full sync.

use super::attached_replica::{AttachedReplica, Phase};
use super::{Primary, ReplicaKey};
use crate::ReplOffset;

impl Primary {
    /// Sets how far this server's group has committed the stream. `None` without a group. Returns the outside replicas
    /// that may have more to read now.
    pub fn set_committed(&mut self, committed: Option<ReplOffset>) -> impl Iterator<Item = ReplicaKey> {
        let has_changed = std::mem::replace(&mut self.committed, committed) != committed;
        let replicas = self.replicas.iter().take_while(move |_| has_changed);
        replicas
            .filter(|(_, replica)| replica.is_online() && !replica.capabilities.group)
            .map(|(key, _)| *key)
    }

    /// Whether the connection has announced `capa group`.
    pub fn is_member(&self, key: ReplicaKey) -> bool {
        self.replicas.get(&key).is_some_and(|replica| replica.capabilities.group)
    }

    /// Whether the connection is that of a cluster's node which would ignore the records of requests across shards. Only
    /// such nodes announce `capa secure`.
    pub fn is_older_member(&self, key: ReplicaKey) -> bool {
        self.replicas.get(&key).is_some_and(|it| it.capabilities.secure && !it.capabilities.cross_shard)
    }

    /// Whether such a node is a replica of this server.
    pub fn has_older_member(&self) -> bool {
        self.replicas
            .values()
            .any(|it| it.capabilities.secure && !it.capabilities.cross_shard && it.is_attached())
    }

    /// The offset of the dataset or of the keys that an outside replica is being sent, unless that is committed. The server
    /// has to hold them back until it is.
    pub fn uncommitted_start(&self, key: ReplicaKey) -> Option<ReplOffset> {
        let replica = self.replicas.get(&key)?;
        let committed = self.limit_for(replica)?;
        match replica.phase {
            Phase::SendingDataset { start }
            | Phase::AwaitingFirstAck { start }
            | Phase::Online { sent: start } => Some(start).filter(|start| *start > committed),
            Phase::Handshake | Phase::WaitingForSnapshot { .. } | Phase::Rewinding { .. } => None,
        }
    }

    /// Disconnects the members of a group that has ended.
    pub fn detach_members(&mut self) {
        for key in self.keys_where(|_, replica| replica.is_attached() && replica.capabilities.group) {
            self.detach(key, "the group has ended");
        }
    }

    /// The offset at which the stream ends for this replica, if that is not its real end.
    pub(super) fn limit_for(&self, replica: &AttachedReplica) -> Option<ReplOffset> {
        self.committed.filter(|_| !replica.capabilities.group)
    }
}
