//! Slots that move as a whole. `squall-cluster` decides when. This folder holds the connections and the data on its
//! way; `node::cluster::slot_migration` copies, applies and deletes keys.
//!
//! - `copier`: the source's copy of its slots, and the later changes to them;
//! - `outgoing`: connections from this node, and what waits to be sent over them;
//! - `incoming`: CLUSTER SYNCSLOTS, over which another node sends its slots;
//! - `records`: what the shard's replicas have to know, as commands of the stream;
//! - `foreign`: the protocols of Redis and Valkey;
//! - `commands`: CLUSTER MIGRATESLOTS and the like.
//!
//! A source sends SET or RESTORE for each key, and the commands that change keys which it has already sent, as arguments of
//! `CLUSTER SYNCSLOTS APPLY`. The target executes them, so that its own replicas and its append-only file get ordinary
//! commands.

pub(crate) mod commands;
pub(crate) mod copier;
pub(crate) mod foreign;
pub(crate) mod incoming;
pub(crate) mod outgoing;
pub(crate) mod records;

use std::collections::{BTreeMap, VecDeque};

use squall_clock::{Mono, Nanos};
use squall_cluster::{JobId, MigrationLink, MigrationMessage, NodeId};
use squall_commands::ClientId;
use squall_commands::node_control::PendingBytes;
use squall_store::Slot;

use self::foreign::Bridge;
use self::foreign::translator::Channel;
use self::incoming::Incoming;
use self::outgoing::Outgoing;
use crate::effect::LinkId;
use crate::links::Links;
use crate::persistence::LogPosition;

/// How often the acknowledgements of a record are checked.
pub(crate) const ACKNOWLEDGEMENT_POLL: Nanos = Nanos::from_millis(2);
/// Keys deleted in one slice.
pub(crate) const KEYS_PER_SLICE: usize = 2_000;

#[derive(Default)]
pub(crate) struct SlotMigrator {
    pub outgoing: BTreeMap<LinkId, Outgoing>,
    /// Clients that are sources or ask for slots. An entry is absent while one of its messages is handled.
    pub incoming: BTreeMap<ClientId, Incoming>,
    pub link_ends: BTreeMap<MigrationLink, LinkEnd>,
    /// Migrations with nodes of Redis and Valkey.
    pub bridges: BTreeMap<MigrationLink, Bridge>,
    /// Such nodes that `squall-cluster` takes for connected. Its first message says which bridge it needs.
    pub foreign_peers: BTreeMap<MigrationLink, NodeId>,
    /// The last migration whose keys a Redis could not take, with the reason. Redis would try it again for ever.
    pub hopeless: Option<(JobId, String)>,
    /// The most that has waited on one of their connections.
    pub input_peak_bytes: u64,
    pub clearing: VecDeque<(JobId, Vec<Slot>)>,
    pub recording: Vec<Recording>,
    /// The reply to the client whose command is running.
    pub answer: Option<MigrationMessage>,
    /// That client.
    pub asking: Option<ClientId>,
    /// The database that is selected in this server's replication stream.
    pub stream_db: usize,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum LinkEnd {
    Dialled(LinkId),
    Client(ClientId),
}

/// A record that waits until the replicas have it, and the append-only file if that is always synced.
pub(crate) struct Recording {
    pub job: JobId,
    pub offset: u64,
    pub log: LogPosition,
}

impl SlotMigrator {
    /// Whether there is something to copy, or to say about it.
    pub fn may_copy(&self, links: &Links) -> bool {
        self.outgoing.iter().any(|(id, outgoing)| outgoing.has_work(links.waiting_bytes(*id)))
    }

    pub fn next_timeout(&self, links: &Links, now: Mono) -> Option<Mono> {
        let has_work = !self.clearing.is_empty() || self.may_copy(links);
        let polls = !self.recording.is_empty();
        has_work.then_some(now).or(polls.then_some(now + ACKNOWLEDGEMENT_POLL))
    }

    pub fn pending_bytes(&self, links: &Links) -> PendingBytes {
        let connections = || self.bridges.values().flat_map(|bridge| &bridge.connections);
        let ends =
            connections().filter_map(|connection| connection.end).chain(self.link_ends.values().copied());
        let waiting = |end| if let LinkEnd::Dialled(id) = end { links.waiting_bytes(id) as u64 } else { 0 };
        PendingBytes {
            slots_out: ends.map(waiting).sum(),
            slots_in: connections().map(|connection| connection.input.len() as u64).sum(),
            slots_in_peak: self.input_peak_bytes,
            ..PendingBytes::default()
        }
    }

    pub fn bridge_at(&mut self, end: LinkEnd) -> Option<(MigrationLink, Channel, &mut Bridge)> {
        self.bridges.iter_mut().find_map(|(link, bridge)| Some((*link, bridge.channel_of(end)?, bridge)))
    }

    /// This node became a replica: its new primary deletes keys and waits for acknowledgements.
    pub fn leave(&mut self) {
        self.clearing.clear();
        self.recording.clear();
    }

    /// Whether the writes of this server's clients have to be forwarded.
    pub fn watches_stream(&self) -> bool {
        !self.outgoing.is_empty() || !self.incoming.is_empty() || !self.bridges.is_empty()
    }
}
