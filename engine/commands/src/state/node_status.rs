//! What the node reports to the engine about replication and persistence.

use std::collections::{BTreeMap, BTreeSet};

use squall_base::Address;
use squall_clock::Mono;

use super::routing::NodeAddress;
use crate::{CommandError, CommandResult, Config};

/// Set by the node. Depending on it, commands are rejected or postponed.
#[derive(Clone, Default, Debug)]
pub struct NodeStatus {
    /// With `shards`: the host under which the routes name the nodes of this server.
    pub own_host: String,
    /// Set on a replica while the link to its primary is down. With `replica-serve-stale-data no`, most
    /// commands are answered with `-MASTERDOWN`.
    pub primary_link_down: bool,
    /// Set on a replica that refuses its primary's data, so that its own must not be read.
    pub is_refusing: bool,
    /// Set on a primary that waits for its replicas' writes before it leads. It has the role of a replica meanwhile.
    pub is_catching_up: bool,
    /// Until when a primary that has started without files takes no requests through a proxy.
    pub proxies_wait_until: Mono,
    /// Set on a primary that its sentinels may have replaced. Writes are rejected.
    pub is_cut_off: bool,
    /// The changes of the dataset that snapshots have taken off its count of unsaved ones.
    pub saved_changes: u64,
    /// Whether the latest hello message that a sentinel has published here names this server as the primary.
    pub is_named_by_sentinel: bool,
    /// The number of online replicas that acknowledged recently, for `min-replicas-to-write`.
    pub good_replicas: u32,
    /// Whether a replica of this shard has a release that knows no requests across shards.
    pub has_older_member: bool,
    pub replication_buffers: ReplicationBuffers,
    /// Set after a failed snapshot. With `stop-writes-on-bgsave-error`, writes are rejected.
    pub snapshot_failed: bool,
    /// Set while the append-only file cannot be written. Writes are rejected with this reason.
    pub aof_write_error: Option<String>,
    pub unlogged: Unlogged,
    /// Until when the node holds requests back to attend to its peers. Admission sets this after a long turn,
    /// and the node's timer clears it.
    pub break_until: Option<Mono>,
    /// Reads of many values wait while the buffers of all clients are larger than this.
    pub reads_wait_beyond_bytes: Option<u64>,
    /// What this server may do with data as a member of a group. `None` for a server that belongs to none.
    pub group: Option<GroupService>,
    pub replica_reads: ReplicaReads,
    /// In a cluster: the identity of the node that has to answer at each address.
    pub expected_nodes: BTreeMap<NodeAddress, String>,
}

/// What has changed in memory and is missing from the append-only file, while appends to that file fail.
#[derive(Clone, Default, Debug)]
pub struct Unlogged {
    /// The names of the changed keys, in whichever database.
    pub keys: BTreeSet<Vec<u8>>,
    /// Whether any other key may have changed too, as after FLUSHALL.
    pub has_any_key: bool,
}

impl NodeStatus {
    /// Whether this server belongs to a group, or is on its way into one.
    pub fn is_member(&self) -> bool {
        !matches!(self.group, None | Some(GroupService::Removed))
    }

    /// False if the shard is a group that this node does not lead.
    pub(crate) fn leads_shard(&self) -> bool {
        !matches!(self.group, Some(GroupService::Replica { .. } | GroupService::Removed))
    }

    /// The error for a command that needs current data, if this replica must not serve what it has.
    pub fn staleness(&self, config: &Config) -> Option<&'static str> {
        if !self.primary_link_down {
            None
        } else if self.is_catching_up {
            Some("LOADING This primary waits for its replicas, which may have later writes")
        } else if self.is_refusing {
            Some(
                "MASTERDOWN This replica keeps writes that its primary lacks. INFO replication names the command that \
                 ends this.",
            )
        } else if !config.replica_serve_stale_data {
            Some("MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'.")
        } else {
            None
        }
    }

    /// Fails while the append-only file cannot be written. Whatever this server takes then piles up in its memory.
    pub fn check_log(&self) -> CommandResult {
        if let Some(reason) = &self.aof_write_error {
            return Err(CommandError::line(format!("MISCONF Errors writing to the AOF file: {reason}")));
        }
        Ok(())
    }

    /// The primary of this replica, outside a cluster.
    pub fn known_primary<'a>(&'a self, config: &'a Config) -> Option<&'a (String, u16)> {
        match &self.group {
            Some(GroupService::Replica { primary }) => primary.as_ref(),
            Some(_) => None,
            None => config.replicaof.as_ref(),
        }
    }
}

/// What a member of a group may do with data now.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum GroupService {
    /// The primary, while it knows that there is no other.
    Serves,
    /// The primary has not heard from the others for a moment. Requests are postponed.
    Waits,
    /// The primary cannot commit writes, because it or a majority of the members stores nothing. Requests are refused.
    Stalled,
    /// Another member is the primary, if any is.
    Replica { primary: Option<(String, u16)> },
    /// The group has gone on without this server.
    Removed,
}

/// Which reads a replica of a group may serve now. It asks its primary how much is committed, and numbers these questions.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct ReplicaReads {
    /// Whether the replica has lately had all committed writes, which is enough after READONLY.
    pub is_recent: bool,
    /// Whether the replica has writes that it cannot store, or that its group has stopped committing.
    pub is_stalled: bool,
    /// The number of the next question.
    pub next_question: u64,
    /// The latest question whose answer the replica has caught up with.
    pub answered: u64,
    /// The latest question that has been answered or given up.
    pub settled: u64,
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

/// The group as this member knows it.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub struct GroupView {
    pub members: Vec<GroupMember>,
    pub term: u64,
    /// Servers that GROUP ADD has named and that have not joined yet.
    pub joining: Vec<String>,
    /// Members without which there is no primary.
    pub awaited: Vec<String>,
    /// Whether the group has a primary, but has stopped committing its writes.
    pub is_stalled: bool,
    /// Whether writes in this member's stream have waited for a commit for some seconds.
    pub has_overdue_commit: bool,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct GroupMember {
    pub id: u32,
    pub host: String,
    pub port: u16,
    pub is_primary: bool,
    /// Whether this is the server that answers.
    pub is_me: bool,
    pub state: MemberState,
    /// By how many bytes of the stream the member is behind, if that is known.
    pub lag_bytes: Option<u64>,
}

impl GroupMember {
    pub fn address(&self) -> Address {
        Address::new(&self.host, self.port)
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum MemberState {
    Online,
    /// It has no vote until it has all data.
    Syncing,
    /// It answers the primary, but stores none of its writes.
    Stalled,
    /// It does not answer the primary.
    Silent,
    /// This member knows no primary that could tell.
    Unknown,
}

impl MemberState {
    pub fn name(self) -> &'static str {
        match self {
            MemberState::Online => "online",
            MemberState::Syncing => "syncing",
            MemberState::Stalled => "stalled",
            MemberState::Silent => "silent",
            MemberState::Unknown => "unknown",
        }
    }
}

impl GroupView {
    pub fn online(&self) -> usize {
        self.members.iter().filter(|member| member.state == MemberState::Online).count()
    }

    pub fn has_primary(&self) -> bool {
        self.members.iter().any(|member| member.is_primary)
    }
}
