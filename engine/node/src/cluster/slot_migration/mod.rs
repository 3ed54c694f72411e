//! Atomic slot migration. `squall-cluster`, here called the protocol, decides the steps, and [`SlotMigrator`]
//! copies, applies and deletes the keys. `node::cluster::slot_migration` orders this work with that of
//! replication.
//!
//! # Terms
//!
//! - Slots move from the **source** to the **target**. A **job** is one migration, which may take several
//!   **attempts**.
//! - An **order** ([`MigrationOrder`]) is what the protocol asks of the migrator.
//! - A **record**, or note, is an entry of a shard's replication stream that says how far a job has come, so
//!   that a replica that takes over can continue it (`records`).
//! - The **grant** is the message with which the source gives the slots up.
//! - A **foreign** node runs Redis or Valkey. A **bridge** translates between its protocol and Squall's
//!   (`foreign`).
//!
//! # The normal course
//!
//! 1. An operator (`commands`) or the manager starts a job, and the source connects to the target
//!    (`outgoing`).
//! 2. In slices, the source sends SET or RESTORE for each key, many commands for a large one, and the writes
//!    to slots that it has already sent (`copier`). They travel as arguments of `CLUSTER SYNCSLOTS APPLY`.
//! 3. The target executes them, so that its own replicas and its append-only file get ordinary commands
//!    (`incoming`).
//! 4. When the target has nearly everything, the source pauses the requests for the slots and sends the rest.
//! 5. The target secures its copy, the source grants the slots, and the target claims them.
//! 6. The source deletes its keys, in slices.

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
    /// The connections that this node has opened to other Squall nodes.
    outgoing: BTreeMap<LinkId, Outgoing>,
    /// Clients that are sources or ask for slots. An entry is absent while one of its messages is handled.
    pub incoming: BTreeMap<ClientId, Incoming>,
    /// The connection behind each link of the protocol, except for bridges.
    link_ends: BTreeMap<MigrationLink, LinkEnd>,
    /// Migrations with nodes of Redis and Valkey.
    pub bridges: BTreeMap<MigrationLink, Bridge>,
    /// Foreign nodes that the protocol takes for connected, although they have no bridge yet. The protocol's
    /// first message decides which kind of bridge is needed.
    foreign_peers: BTreeMap<MigrationLink, NodeId>,
    /// The last migration whose keys a Redis target could not take, with the reason. Redis tries again for
    /// ever, so its further attempts are refused before anything is copied.
    hopeless: Option<(JobId, String)>,
    /// The most input that has waited on one connection of a bridge.
    input_peak_bytes: u64,
    /// The jobs that wait for keys to be deleted, each with the slots that are left.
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

/// This node's end of a connection: a link that it has opened, or a client that it has accepted.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum LinkEnd {
    Dialed(LinkId),
    Client(ClientId),
}

/// A record that waits until the replicas have it, and the append-only file if that is always synced.
pub(crate) struct Recording {
    pub job: JobId,
    /// The end of the record in the replication stream and in the append-only file, once it is flushed.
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
            MigrationOrder::Record { .. } | MigrationOrder::SetKeysAside { .. } => {
                unreachable!("the node carries out what needs replication or persistence")
            }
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

    /// Starts copying slots over a link, or fails the migration if they cannot move there.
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
        // At a site, moving slots makes copies of their log. These could make the log overflow, and discard
        // writes that another site still lacks.
        if engine.has_log_too_long_to_move() {
            let reason = "another site lacks too many writes of this shard: see SITES";
            return cx.cluster.migration_failed(link, reason, true, cx.now);
        }
        let copier = |target| Some(Copier::of(engine, slots.iter().collect(), target));
        if let Some(bridge) = self.bridges.get_mut(&link) {
            bridge.copier = copier(bridge.translator.make());
        } else if let Some(LinkEnd::Dialed(id)) = self.link_ends.get(&link) {
            self.outgoing.get_mut(id).expect("it was dialed").copier = copier(copier::Make::Squall);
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

    /// Whether there are keys to copy, or the end of a copy has to be reported.
    pub fn may_copy(&self, links: &Links) -> bool {
        self.outgoing.iter().any(|(id, outgoing)| outgoing.has_work(links.waiting_bytes(*id)))
    }

    /// The bytes that each migration may handle in one slice.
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

    /// Drops the work of a primary when this node becomes a replica. Deleting keys and waiting for
    /// acknowledgements is up to its new primary.
    pub fn leave(&mut self) {
        self.clearing.clear();
        self.recording.clear();
    }

    /// Whether the writes of this server's clients have to be forwarded.
    pub fn watches_stream(&self) -> bool {
        !self.outgoing.is_empty() || !self.incoming.is_empty() || !self.bridges.is_empty()
    }
}
