//! A replica as seen by its primary: what it announced, the phase of its synchronisation, and what it was
//! sent and has acknowledged.

use squall_base::Address;
use squall_clock::{Mono, Nanos};

use super::screening::{DatasetFormat, Screen};
use super::write_throttle::Throttle;
use crate::{Lag, ReplOffset};

/// A replica in INFO and ROLE.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ReplicaInfo {
    /// The replica's address for clients and for Sentinel. The port is zero if it has named none.
    pub address: Address,
    /// `wait_bgsave`, `send_bulk` or `online`.
    pub state: &'static str,
    pub acknowledged: ReplOffset,
    /// Seconds since its last acknowledgement.
    pub lag_seconds: u64,
    /// How far the replica is behind, by its last acknowledgement; `None` before it reads the stream.
    pub lag: Option<Lag>,
}

/// A connection that has sent REPLCONF or PSYNC.
#[derive(Debug)]
pub(super) struct AttachedReplica {
    pub(super) address: Address,
    /// What the replica has announced with `REPLCONF version`.
    pub(super) version: Option<String>,
    pub(super) capabilities: Capabilities,
    pub(super) dataset_options: DatasetOptions,
    pub(super) phase: Phase,
    /// The offset up to which the replica has applied the stream. `None` before its first acknowledgement,
    /// when it may not even have loaded the dataset.
    pub(super) acked_offset: Option<ReplOffset>,
    /// The offset up to which the replica's append-only file is on disk, for WAITAOF. `None` before it has
    /// reported one.
    pub(super) durable_offset: Option<ReplOffset>,
    /// The offset up to which the replica has secured the stream on request: see [`crate::ToSecure`].
    pub(super) secured_offset: Option<ReplOffset>,
    pub(super) acked_at: Mono,
    /// When the replica last sent anything, or read a part of the dataset.
    pub(super) last_heard: Mono,
    pub(super) over_soft_limit_since: Option<Mono>,
    /// The stream before this offset does not count against the output limits: see `sync_channel`.
    pub(super) buffered_until: ReplOffset,
    /// The state of the write throttle, from the beginning of the dataset until the replica has caught up.
    pub(super) throttle: Option<Throttle>,
    /// When its connection has last taken a part of the dataset or of the stream.
    pub(super) last_read: Mono,
    /// Set if the server reads the stream before the replica gets it.
    pub(super) screen: Option<Screen>,
}

/// What a replica has announced with `REPLCONF capa`.
#[derive(Clone, Copy, Default, Debug)]
pub(super) struct Capabilities {
    /// The replica belongs to a site.
    pub(super) site: bool,
    /// The replica can read a dataset of unknown length (`$EOF`).
    pub(super) eof: bool,
    /// The replica accepts a `+CONTINUE` with another replication id.
    pub(super) psync2: bool,
    /// The replica is a member of a group that elects its primary.
    pub(super) group: bool,
    /// The replica can give up a part of its history, and take only the keys that differ.
    pub(super) rewind: bool,
    /// The replica answers requests to secure the stream.
    pub(super) secure: bool,
    /// The replica keeps the records of requests across shards.
    pub(super) cross_shard: bool,
    /// The replica could take its full sync over a second connection.
    pub(super) rdb_channel: bool,
    /// How much of the stream the server that the replica imitates would buffer during a full sync.
    pub(super) stream_buffer_bytes: u64,
}

/// Which parts of the dataset a connection asked for, and in which format.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct DatasetOptions {
    /// The replica disconnects after the dataset, so no stream is kept for it.
    pub(super) rdb_only: bool,
    pub(super) without_keys: bool,
    /// `None` while the server has not decided on it.
    pub(super) format: Option<DatasetFormat>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Phase {
    /// The replica has sent REPLCONF, but not PSYNC yet.
    Handshake,
    /// The replica waits for a dataset. `psync` is false for `SYNC`, whose reply has no replication id.
    WaitingForSnapshot { since: Mono, psync: bool },
    /// The replica's history has parted from this server's. The stream since then is read for the keys that
    /// differ, as far as `read`.
    Rewinding { read: ReplOffset },
    /// The dataset of offset `start` is being made or sent; the stream after it is kept.
    SendingDataset { start: ReplOffset },
    /// The whole dataset was sent. The stream waits for the first acknowledgement, because until then the
    /// replica may take stream bytes for a part of the dataset.
    AwaitingFirstAck { start: ReplOffset },
    /// The replica reads the stream, and was sent everything before `sent`.
    Online { sent: ReplOffset },
}

impl AttachedReplica {
    pub(super) fn new(address: Address, now: Mono) -> AttachedReplica {
        AttachedReplica {
            address,
            version: None,
            capabilities: Capabilities::default(),
            dataset_options: DatasetOptions {
                rdb_only: false,
                without_keys: false,
                format: Some(DatasetFormat::default()),
            },
            phase: Phase::Handshake,
            acked_offset: None,
            durable_offset: None,
            secured_offset: None,
            acked_at: now,
            last_heard: now,
            over_soft_limit_since: None,
            buffered_until: ReplOffset(0),
            throttle: None,
            last_read: Mono(0),
            screen: None,
        }
    }

    /// Whether the replica waits for a dataset with these properties.
    pub(super) fn waits_for(&self, without_keys: bool, format: DatasetFormat) -> bool {
        let wanted = self.dataset_options;
        self.waits_for_snapshot() && wanted.without_keys == without_keys && wanted.format == Some(format)
    }

    /// Whether the replica has sent PSYNC: INFO's `connected_slaves` counts it then.
    pub(super) fn is_attached(&self) -> bool {
        self.phase != Phase::Handshake
    }

    pub(super) fn is_online(&self) -> bool {
        matches!(self.phase, Phase::Online { .. })
    }

    /// Whether the replica has got the whole dataset: INFO calls it `online` then.
    pub(super) fn has_received_dataset(&self) -> bool {
        matches!(self.phase, Phase::AwaitingFirstAck { .. } | Phase::Online { .. })
    }

    /// Whether the replica has applied everything before `offset`.
    pub(super) fn has_applied(&self, offset: ReplOffset) -> bool {
        self.is_online() && self.acked_offset.is_some_and(|acknowledged| acknowledged >= offset)
    }

    pub(super) fn waits_for_snapshot(&self) -> bool {
        matches!(self.phase, Phase::WaitingForSnapshot { .. })
    }

    /// The offset from which the backlog has to keep the stream for this replica. One that still waits for a
    /// dataset needs none, because the dataset will include all writes until it begins.
    pub(super) fn needs_stream_from(&self) -> Option<ReplOffset> {
        match self.phase {
            Phase::Handshake | Phase::WaitingForSnapshot { .. } => None,
            // Such a connection never reads the stream, which would pile up for nothing.
            _ if self.dataset_options.rdb_only => None,
            Phase::SendingDataset { start } | Phase::AwaitingFirstAck { start } => Some(start),
            Phase::Rewinding { read } => Some(read),
            Phase::Online { sent } => Some(sent),
        }
    }

    pub(super) fn info(&self, lag: Lag, now: Mono) -> ReplicaInfo {
        let state = match self.phase {
            Phase::Handshake | Phase::WaitingForSnapshot { .. } => "wait_bgsave",
            Phase::Rewinding { .. } | Phase::SendingDataset { .. } => "send_bulk",
            Phase::AwaitingFirstAck { .. } | Phase::Online { .. } => "online",
        };
        let lag_seconds = if self.is_online() { self.since_acknowledgement(now).as_secs() } else { 0 };
        ReplicaInfo {
            address: self.address.clone(),
            state,
            acknowledged: self.acked_offset.unwrap_or_default(),
            lag_seconds,
            lag: self.is_online().then_some(lag),
        }
    }

    /// The time since its last acknowledgement.
    pub(super) fn since_acknowledgement(&self, now: Mono) -> Nanos {
        now.since(self.acked_at)
    }
}
