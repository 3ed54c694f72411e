//! Atomic slot migration. `squall-cluster` decides when; [`SlotMigrator`] copies, applies and deletes the keys.
//! `node::cluster::slot_migration` orders its steps with those of replication and of the protocol.
//!
//! - `copier`: the source's copy of its slots, and the later changes to them;
//! - `outgoing`: connections from this node, and what waits to be sent over them;
//! - `incoming`: CLUSTER SYNCSLOTS, over which another node sends its slots;
//! - `records`: what the shard's replicas have to know, as commands of the stream;
//! - `foreign`: the protocols of Redis and Valkey;
//! - `commands`: CLUSTER MIGRATESLOTS and the like.
//!
//! A source sends SET or RESTORE for each key, many commands for a large one, and the commands that change keys which it has already sent, as arguments of
//! `CLUSTER SYNCSLOTS APPLY`. The target executes them, so that its own replicas and its append-only file get ordinary
//! commands.

pub(crate) mod commands;
mod copier;
mod foreign;
mod incoming;
mod outgoing;
pub(crate) mod records;

use std::collections::{BTreeMap, VecDeque};

use squall_base::Address;
use squall_clock::Now;
use squall_cluster::{Cluster, JobId, MigrationLink, MigrationMessage, MigrationOrder, NodeId, SlotSet};
use squall_commands::node_control::PendingBytes;
use squall_commands::{ClientId, Engine};
use squall_store::Slot;
use squall_store::rdb::VersionSeries;

use self::copier::Copier;
use self::foreign::Bridge;
use self::incoming::{Incoming, write_answer};
use self::outgoing::Outgoing;
pub(crate) use self::outgoing::subject_of;
use crate::effect::{Effect, Effects, LinkId};
use crate::links::Links;
use crate::persistence::LogPosition;
use crate::slice;

#[derive(Default)]
pub(crate) struct SlotMigrator {
    outgoing: BTreeMap<LinkId, Outgoing>,
    /// Clients that are sources or ask for slots. An entry is absent while one of its messages is handled.
    pub incoming: BTreeMap<ClientId, Incoming>,
    link_ends: BTreeMap<MigrationLink, LinkEnd>,
    /// Migrations with nodes of Redis and Valkey.
    pub bridges: BTreeMap<MigrationLink, Bridge>,
    /// Such nodes that `squall-cluster` takes for connected. Its first message says which bridge it needs.
    foreign_peers: BTreeMap<MigrationLink, NodeId>,
    /// The last migration whose keys a Redis could not take, with the reason. Redis would try it again for ever.
    hopeless: Option<(JobId, String)>,
    /// The most that has waited on one of their connections.
    input_peak_bytes: u64,
    pub clearing: VecDeque<(JobId, Vec<Slot>)>,
    pub recording: Vec<Recording>,
}

/// What the migrator acts on.
pub(crate) struct Context<'a> {
    pub engine: &'a mut Engine,
    pub effects: &'a mut Effects,
    pub cluster: &'a mut Cluster,
    pub now: Now,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum LinkEnd {
    Dialed(LinkId),
    Client(ClientId),
}

/// A record that waits until the replicas have it, and the append-only file if that is always synced.
pub(crate) struct Recording {
    pub job: JobId,
    /// Its end in both, once it is flushed.
    pub end: Option<(u64, LogPosition)>,
    /// For a record of an import: the request to secure it, with the keys before it.
    pub securing: Option<u64>,
}

impl SlotMigrator {
    pub fn carry_out(&mut self, cx: &mut Context<'_>, order: MigrationOrder) {
        match order {
            MigrationOrder::Connect { link, node, .. } if cx.cluster.table().is_foreign(node) => {
                self.foreign_peers.insert(link, node);
                cx.cluster.migration_opened(link, cx.now);
            }
            MigrationOrder::Connect { link, host, port, .. } => {
                self.connect(cx, link, Address { host, port })
            }
            MigrationOrder::Close { link } => self.close(cx, link),
            MigrationOrder::Send { link, message } => self.send(cx, link, message),
            MigrationOrder::CopyKeys { link, slots } => self.begin_copy(cx, link, &slots),
            MigrationOrder::DeleteKeys { job, slots } => {
                self.clearing.push_back((job, slots.iter().collect()))
            }
            MigrationOrder::Record { .. } => unreachable!("the node writes records, which need replication"),
        }
    }

    fn close(&mut self, cx: &mut Context<'_>, link: MigrationLink) {
        match self.link_ends.remove(&link) {
            Some(LinkEnd::Dialed(id)) => {
                self.outgoing.remove(&id);
                cx.effects.close_link(id);
            }
            Some(LinkEnd::Client(id)) => {
                if let Some(incoming) = self.incoming.get_mut(&id) {
                    incoming.link = None;
                }
                if let Some(client) = cx.engine.clients.get_mut(id) {
                    client.session.close_after_reply = true;
                }
                cx.effects.push(Effect::CloseClient(id));
            }
            None => self.close_bridge(cx.effects, link),
        }
    }

    fn send(&mut self, cx: &mut Context<'_>, link: MigrationLink, message: MigrationMessage) {
        match self.link_ends.get(&link).copied() {
            Some(LinkEnd::Dialed(id)) => self
                .outgoing
                .get_mut(&id)
                .expect("it was dialed")
                .send_message(&message, cx.engine, cx.effects),
            Some(LinkEnd::Client(id)) => {
                cx.effects.answer(cx.engine, id, |reply| write_answer(&message, reply))
            }
            None => {
                if let Err(failure) = self.translate(cx, link, message) {
                    self.fail_bridge(cx, link, &failure);
                }
            }
        }
    }

    fn begin_copy(&mut self, cx: &mut Context<'_>, link: MigrationLink, slots: &SlotSet) {
        let engine = &*cx.engine;
        let mut whole =
            engine.config.cluster_whole_databases.iter().filter_map(|db| engine.data.slot_of_database(*db));
        let only_squall_takes = match engine.site {
            Some(_) => Some("the slots of a site"),
            None => whole.any(|slot| slots.contains(slot)).then_some("a whole database"),
        };
        if let Some(what) = only_squall_takes.filter(|_| self.bridges.contains_key(&link)) {
            self.close_bridge(cx.effects, link);
            return cx.cluster.migration_failed(link, &format!("only Squall takes {what}"), true, cx.now);
        }
        if engine.has_log_too_long_to_move() {
            let reason = "another site lacks too many writes of this shard: see SITES";
            return cx.cluster.migration_failed(link, reason, true, cx.now);
        }
        let copier = |series| Some(Copier::of(engine, slots.iter().collect(), series));
        if let Some(bridge) = self.bridges.get_mut(&link) {
            bridge.copier = copier(bridge.translator.series());
        } else if let Some(LinkEnd::Dialed(id)) = self.link_ends.get(&link) {
            self.outgoing.get_mut(id).expect("it was dialed").copier = copier(VersionSeries::Redis);
        }
    }

    /// Deletes keys, and takes them off the budget. Returns early with a migration whose keys are all gone.
    pub fn delete_keys(&mut self, engine: &mut Engine, budget: &mut usize) -> Option<JobId> {
        while *budget > 0 {
            let (_, slots) = self.clearing.front_mut()?;
            let Some(slot) = slots.last() else { return self.clearing.pop_front().map(|(job, _)| job) };
            let dropped = engine.purge_slot(*slot, *budget);
            if dropped < *budget {
                slots.pop();
            }
            *budget -= dropped;
        }
        None
    }

    /// Whether there is something to copy, or to say about it.
    pub fn may_copy(&self, links: &Links) -> bool {
        self.outgoing.iter().any(|(id, outgoing)| outgoing.has_work(links.waiting_bytes(*id)))
    }

    /// What each migration gets of a slice.
    pub fn share_of_slice(&self) -> usize {
        slice::BYTES.div_ceil((self.outgoing.len() + self.bridges.len()).max(1))
    }

    pub fn pending_bytes(&self, links: &Links) -> PendingBytes {
        let connections = || self.bridges.values().flat_map(|bridge| &bridge.connections);
        let ends =
            connections().filter_map(|connection| connection.end).chain(self.link_ends.values().copied());
        let waiting = |end| if let LinkEnd::Dialed(id) = end { links.waiting_bytes(id) as u64 } else { 0 };
        PendingBytes {
            slots_out: ends.map(waiting).sum(),
            slots_in: connections().map(|connection| connection.input.len() as u64).sum(),
            slots_in_peak: self.input_peak_bytes,
            ..PendingBytes::default()
        }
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
