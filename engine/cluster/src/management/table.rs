//! How a partial mesh learns of other shards. Each round of the manager begins with the rows of its table that have
//! changed since the last one. A node that has missed a change asks for all rows.
//!
//! A row may be old, so it counts for less than a node's own word: a claim needs its epoch, as in an UPDATE; an owner
//! of slots never becomes a replica by a row; and a node takes none about the roles in its own shard. Where a row
//! cannot be taken, the node pings the one that it is about.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::BytesMut;
use serde::{Deserialize, Serialize};
use squall_base::fnv;

use super::message::{Message, Ranges};
use crate::announced::Announced;
use crate::cluster::Cluster;
use crate::event::BusLink;
use crate::member::{Health, Member};
use crate::slots::SlotSet;
use crate::wire::{Body, EPOCH_MAX, Extension, Header, Ports, is_address};
use crate::{Epoch, NodeId, ShardId};

#[derive(Serialize, Deserialize)]
pub(crate) struct Table {
    rows: Vec<Row>,
    /// Of the roles and failures in the manager's whole table. Nodes also learn of those from each other.
    digest: u64,
    /// The digest of all descriptions before these rows, unless they are all rows, and after them.
    described_before: Option<u64>,
    described: u64,
}

/// What the manager knows of one node.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Row {
    id: NodeId,
    description: Description,
    primary: Option<NodeId>,
    /// The slots of an owner, and their epoch.
    claim: Option<(Epoch, Ranges)>,
    is_managed: bool,
    /// `None` while the manager suspects it, or has the failure only from its nodes.conf.
    is_failed: Option<bool>,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
struct Description {
    host: String,
    ports: Ports,
    shard: Option<ShardId>,
    /// Of a primary without slots. It decides nothing, but CLUSTER NODES shows it.
    idle_epoch: Epoch,
    /// Encoded as the extensions of gossip.
    announced: Vec<u8>,
    no_failover: bool,
    has_dataset: bool,
}

/// At the manager.
#[derive(Default)]
pub(super) struct Sent {
    rows: BTreeMap<NodeId, Row>,
    described: u64,
    /// The nodes that have reported in the last round.
    pub reported: BTreeSet<NodeId>,
    wanting_all: BTreeSet<NodeId>,
}

/// At the other nodes.
#[derive(Default)]
pub(super) struct Received {
    pub sender: Option<NodeId>,
    /// The digest of the descriptions that this node has.
    described: Option<u64>,
    /// For how many rounds the digests have differed.
    differences: u64,
}

impl Cluster {
    /// Begins a round.
    pub(super) fn send_table(&mut self, is_asked: impl Fn(&Member) -> bool) {
        let survey = self.management.survey.as_mut().expect("this node is the manager");
        let (has_heard_all, mut sent) = (survey.since.is_some(), std::mem::take(&mut survey.table));
        let is_missing = |node: &&Member| !sent.reported.contains(&node.id) || node.outbound_link.is_none();
        let missing: Vec<NodeId> = self.members.peers().filter(is_missing).map(|node| node.id).collect();
        missing.into_iter().for_each(|id| self.reach(id));
        // The table of a new manager may be old until those pings are answered.
        if let Some(header) = self.header().filter(|_| has_heard_all && self.has_authority()) {
            let joined = self.members.iter().filter(|node| node.has_joined());
            let rows: Vec<Row> = joined.map(|node| self.row_of(node, &header)).collect();
            let descriptions: Vec<&Description> = rows.iter().map(|row| &row.description).collect();
            let described =
                fnv::digest(&postcard::to_allocvec(&descriptions).expect("all lengths are known"));
            // A new manager assumes that the nodes know what it knows. Its own row tells new nodes who it is.
            let is_first = sent.rows.is_empty();
            let is_told =
                |row: &&Row| row.id == header.sender || !is_first && sent.rows.get(&row.id) != Some(row);
            let changed = rows.iter().filter(is_told).cloned().collect();
            let described_before = Some(if is_first { described } else { sent.described });
            let asked =
                self.members.peers().filter(|node| node.has_joined() && is_asked(node)).map(|node| node.id);
            let (behind, current): (Vec<NodeId>, _) = asked.partition(|id| sent.wanting_all.contains(id));
            let digest = self.members.tally().digest;
            let table = |rows, described_before| {
                Body::Management(Message::Table(Table { rows, digest, described_before, described }).encode())
            };
            self.multicast(&table(changed, described_before), current);
            if !behind.is_empty() {
                self.multicast(&table(rows.clone(), None), behind);
            }
            (sent.rows, sent.described) = (rows.into_iter().map(|row| (row.id, row)).collect(), described);
            sent.wanting_all.clear();
        }
        self.management.survey.as_mut().expect("this node is the manager").table = sent;
    }

    /// A node that only stands in for a missing founder has none.
    fn has_authority(&self) -> bool {
        self.is_surveying() && (self.is_founder() || self.members.me().is_voter())
    }

    pub(super) fn note_table_wanted(&mut self, sender: NodeId) {
        if let Some(survey) = &mut self.management.survey {
            survey.table.wanting_all.insert(sender);
        }
    }

    /// A forgotten node keeps its slots until it knows their owners. If its own table is large, it pings few nodes.
    pub(super) fn tell_owners(&mut self, link: BusLink, slots: &SlotSet) {
        let Some(header) = self.header().filter(|_| !slots.is_empty()) else { return };
        let owners: BTreeMap<NodeId, &Member> =
            self.members.owner_ranges(slots).filter_map(|(_, owner)| Some((owner?.id, owner?))).collect();
        let rows = owners.into_values().map(|owner| self.row_of(owner, &header)).collect();
        self.tell_on(link, &Message::Owners(rows));
    }

    /// `own` has what this node may claim.
    fn row_of(&self, node: &Member, own: &Header) -> Row {
        let (epoch, slots) = match node.id == own.sender {
            true => (own.config_epoch, own.slots.clone()),
            false => (node.config_epoch, self.members.claimed_by(node.id)),
        };
        let mut announced = BytesMut::new();
        node.announced.extensions().for_each(|extension| extension.encode(&mut announced));
        Row {
            id: node.id,
            description: Description {
                host: node.host.clone(),
                ports: node.ports,
                shard: node.shard,
                idle_epoch: if node.is_primary() && slots.is_empty() { epoch } else { Epoch::ZERO },
                announced: announced.into(),
                no_failover: node.no_failover,
                has_dataset: node.repl_offset > 0,
            },
            primary: node.primary,
            claim: (node.is_primary() && !slots.is_empty()).then(|| (epoch, Ranges::of_set(&slots))),
            is_managed: node.is_managed,
            is_failed: match node.health {
                Health::Ok => Some(false),
                Health::Suspected => None,
                Health::Failed { since } if since <= self.started => None,
                Health::Failed { since } => Some(node.pong_received <= Some(since)),
            },
        }
    }

    pub(super) fn take_table(&mut self, link: BusLink, sender: NodeId, table: Table) {
        // A manager hears all nodes themselves.
        if self.is_buried(sender) || self.has_authority() {
            return;
        }
        self.take_rows(sender, &table.rows);
        self.identify_inbound_link(link, sender);
        self.update_availability();
        let (is_equal, received) = (self.members.tally().digest == table.digest, &mut self.management.table);
        let has_all = table.described_before.is_none() || table.described_before == received.described;
        (received.sender, received.described) = (Some(sender), has_all.then_some(table.described));
        received.differences = if is_equal { 0 } else { received.differences + 1 };
        // One difference may be news that is on its way. One that all rows do not mend is asked about ever less often.
        if !has_all || received.differences > 1 && received.differences.is_power_of_two() {
            self.tell_on(link, &Message::TableWanted);
        }
    }

    pub(super) fn take_rows(&mut self, sender: NodeId, rows: &[Row]) {
        let (myself, own_shard) = (self.my_id(), self.shard_peers());
        let (mut without_slots, mut decoded) = (Vec::new(), BTreeMap::new());
        for row in rows.iter().filter(|row| row.id != myself && is_address(row.description.host.as_bytes())) {
            self.learn_member(row.id, &row.description.host, row.description.ports);
            let Some(node) = self.members.get_mut(row.id).filter(|node| node.has_joined()) else { continue };
            if row.is_managed && node.data_received.is_none() {
                (node.is_managed, node.is_squall) = (true, true);
            }
            if !own_shard.contains(&row.id) {
                let bytes = &row.description.announced;
                let announced =
                    decoded.entry(bytes).or_insert_with(|| self.members.share(decode_announced(bytes)));
                self.take_description(row.id, &row.description, announced);
                // Claims come first, since they take the slots from former primaries.
                match row.claim {
                    Some(_) => self.take_role(row),
                    None => without_slots.push(row),
                }
            }
            if row.is_failed == Some(true) && self.failed_since(row.id).is_none() {
                self.handle_fail(sender, row.id);
            }
        }
        without_slots.into_iter().for_each(|row| self.take_role(row));
    }

    fn take_description(&mut self, id: NodeId, description: &Description, announced: &Arc<Announced>) {
        let node = self.members.get_mut(id).expect("a member");
        // Clients are sent only to replicas with an offset.
        let offset = if description.has_dataset { node.repl_offset.max(1) } else { 0 };
        if (node.repl_offset, node.no_failover, &node.announced)
            != (offset, description.no_failover, announced)
        {
            (node.repl_offset, node.no_failover, node.announced) =
                (offset, description.no_failover, announced.clone());
            self.durability.save_soon();
        }
        description.shard.into_iter().for_each(|shard| self.set_shard(id, shard));
    }

    fn take_role(&mut self, row: &Row) {
        let node = self.members.get(row.id).expect("a member");
        match &row.claim {
            Some((epoch, _)) if *epoch > EPOCH_MAX => {}
            Some((epoch, slots)) if *epoch == node.config_epoch && node.is_primary() => {
                let slots = slots.slots();
                if slots != node.slots {
                    self.assign_claimed_slots(row.id, *epoch, &slots);
                }
            }
            Some((epoch, slots)) => self.apply_update(*epoch, row.id, &slots.slots()),
            None if node.primary == row.primary || !node.slots.is_empty() => {}
            None => {
                let is_possible = |primary| {
                    self.members.joined(primary).is_some() && !self.members.is_or_follows(primary, row.id)
                };
                if row.primary.is_none_or(is_possible) {
                    self.members.get_mut(row.id).expect("a member").primary = row.primary;
                    self.durability.save_soon();
                }
            }
        }
        let epoch = row.description.idle_epoch;
        self.raise_epoch(epoch);
        let node = self.members.get(row.id).expect("a member");
        if epoch > node.config_epoch && epoch <= self.current_epoch && node.slots.is_empty() {
            self.members.get_mut(row.id).expect("a member").config_epoch = epoch;
            self.durability.save_soon();
        }
        if row.is_failed == Some(false) && self.failed_since(row.id).is_some() {
            self.take_recovery(row.id);
        }
        let (me, node) = (self.members.me(), self.members.get(row.id).expect("a member"));
        let collides = me.is_voter() && node.is_voter() && me.config_epoch == node.config_epoch;
        if (collides || node.primary != row.primary) && !node.is_failed() {
            self.probe_member(row.id);
        }
    }

    fn take_recovery(&mut self, id: NodeId) {
        self.clear_failure(id);
        let node = self.members.get_mut(id).expect("a member");
        // Its silence has ended, and a link from that time may lead nowhere.
        if !node.is_failed() {
            (node.ping_sent, node.refused_since) = (None, None);
            node.outbound_link.into_iter().for_each(|link| self.close(link));
        }
    }
}

fn decode_announced(mut bytes: &[u8]) -> Arc<Announced> {
    let mut announced = Announced::default();
    while let Ok((extension, rest)) = Extension::decode(bytes) {
        announced.apply_extension(&extension);
        bytes = rest;
    }
    announced.into()
}
