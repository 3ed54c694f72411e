//! The output of [`crate::Cluster`]: plain values, polled in order.

use bytes::Bytes;
use squall_base::LogLevel;
use squall_clock::Mono;

use crate::NodeId;
use crate::management::ManagementOrder;
use crate::slot_migration::job::MigrationOrder;
use crate::slots::SlotSet;
use crate::wire::Published;

/// A connection of the cluster bus, inbound or outbound. Ids are never reused.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Hash)]
pub struct BusLink(pub u64);

/// What the server has to do, in order.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Event {
    /// Open a connection; the answer is `link_opened` or `link_closed`.
    Connect {
        link: BusLink,
        host: String,
        port: u16,
    },
    Send {
        link: BusLink,
        bytes: Bytes,
    },
    /// Close the connection; `link_closed` is not called for it.
    Close {
        link: BusLink,
    },
    /// Write nodes.conf durably, then call `persisted` with the generation.
    Persist {
        generation: u64,
        text: String,
    },
    /// This node becomes a primary.
    Promote,
    /// This node becomes a primary without a dataset, because it was reset.
    StartEmpty,
    /// This node replicates `primary`. Sent again when the primary's address changes.
    Follow {
        primary: NodeId,
        host: String,
        port: u16,
        /// Whether this node's dataset comes from that primary's shard. If not, it is no copy of the shard's
        /// data until it has synchronised.
        same_shard: bool,
    },
    /// Other nodes own these slots now: delete their keys.
    SlotsLost(SlotSet),
    /// A manual failover begins: block clients' writes, then call `writes_paused`.
    PauseWrites,
    /// The manual failover ended, with or without success.
    ResumeWrites,
    /// A client has published a message at another node, which is a primary if `at_primary` is set.
    Published {
        published: Published,
        at_primary: bool,
    },
    /// `cluster_state` of this node changed.
    Availability {
        ok: bool,
    },
    /// A step of an atomic slot migration.
    SlotMigration(MigrationOrder),
    /// A step of a cluster that runs itself.
    Management(ManagementOrder),
    Log {
        level: LogLevel,
        message: String,
    },
}

/// The state of this node's replication, told by the server.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct ReplicationInfo {
    /// Replication offset: written by a primary, applied by a replica. Zero for a replica whose dataset is
    /// not that of its shard.
    pub offset: u64,
    /// Offset of the dataset that was loaded at start; zero: there was none; `None`: unknown.
    pub offset_at_start: Option<u64>,
    /// The loaded keys were saved while this primary had no replica, and so counted no offsets. `offset_at_start` is zero.
    pub keys_predate_stream: bool,
    /// Whether a replica's link to its primary is up (`master_link_status`).
    pub link_up: bool,
    /// Since when a replica's link is down.
    pub down_since: Option<Mono>,
    /// How many replicas are online at this primary.
    pub replicas_online: usize,
    /// Whether the dataset ever was that of a primary. A replica without a finished first synchronisation has
    /// no data.
    pub has_synced: bool,
    /// The files are still being read, so `offset` says nothing.
    pub is_loading: bool,
    /// The server has `appendonly` or `save`, and yet has started without any data.
    pub has_lost_files: bool,
}
