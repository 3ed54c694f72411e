//! How a partial mesh learns of other shards. Each round of the manager begins with the rows of its table
//! that have changed since the last one. A node that has missed a change asks for all rows.
//!
//! A row may be old, so it counts for less than a node's own word: a claim needs its epoch, as in an UPDATE;
//! an owner of slots never becomes a replica by a row; and a member takes none about the roles in its own
//! shard. Where a row cannot be taken, the node pings the one that it is about.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::BytesMut;
use serde::{Deserialize, Serialize};
use squall_base::fnv;

use super::Management;
use super::membership::learn_member;
use super::message::{Message, Ranges};
use super::survey::Survey;
use crate::announced::Announced;
use crate::cluster::Cluster;
use crate::event::BusLink;
use crate::member::{Health, Member};
use crate::slots::SlotSet;
use crate::wire::{EPOCH_MAX, Extension, Header, Ports, is_address};
use crate::{Epoch, NodeId, ShardId};

/// Rows of the manager's table, with the digests by which a node finds out whether it lacks any.
#[derive(Serialize, Deserialize)]
pub(crate) struct Table {
    rows: Vec<Row>,
    /// The digest of the roles and failures in the manager's whole table. Nodes also learn of those from each
    /// other, so each compares it with its own table.
    digest: u64,
    /// The digest of all descriptions before these rows. `None` if these are all rows.
    described_before: Option<u64>,
    /// The digest of all descriptions with these rows.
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
    /// Whether the node has failed. `None` while the manager only suspects it, or has the failure only from
    /// its nodes.conf.
    is_failed: Option<bool>,
}

/// The part of a row that the receiver takes as it is.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
struct Description {
    host: String,
    ports: Ports,
    shard: Option<ShardId>,
    /// The epoch of a primary without slots. It decides nothing, but CLUSTER NODES shows it.
    idle_epoch: Epoch,
    /// What the node announces, encoded as the extensions of gossip.
    announced: Vec<u8>,
    no_failover: bool,
    has_dataset: bool,
}

/// What the manager has sent of its table.
#[derive(Default)]
pub(super) struct Sent {
    rows: BTreeMap<NodeId, Row>,
    described: u64,
    /// The nodes that have reported in the last round.
    pub reported: BTreeSet<NodeId>,
    wanting_all: BTreeSet<NodeId>,
}

/// What a node has received of the manager's table.
#[derive(Default)]
pub(super) struct Received {
    /// The digest of the descriptions that this node has.
    described: Option<u64>,
    /// For how many rounds the digests have differed.
    differences: u64,
}

impl Survey {
    /// Sends the rows that have changed, or all rows to the nodes that have asked for them.
    pub(super) fn send_table(&mut self, cluster: &mut Cluster, is_asked: impl Fn(&Member) -> bool) {
        let has_ended_a_round = self.since.is_some();
        let sent = &mut self.table;
        let is_missing = |node: &&Member| !sent.reported.contains(&node.id) || node.outbound_link.is_none();
        let missing: Vec<NodeId> = cluster.members.peers().filter(is_missing).map(|node| node.id).collect();
        for id in missing {
            cluster.ping_even_if_failed(id);
        }
        // A new manager sends nothing in its first round. Its table may be old until those pings are
        // answered, and it would spread old addresses and failures to all nodes.
        if let Some(header) = cluster.header()
            && has_ended_a_round
            && has_authority(cluster)
        {
            let joined = cluster.members.iter().filter(|node| node.has_joined());
            let rows: Vec<Row> = joined.map(|node| row_of(cluster, node, &header)).collect();
            let descriptions: Vec<&Description> = rows.iter().map(|row| &row.description).collect();
            let described = fnv::digest(&postcard::to_vec(&descriptions).expect("all lengths are known"));
            // A new manager assumes that the nodes know what it knows. Its own row tells new nodes who it is.
            let is_first = sent.rows.is_empty();
            let is_told =
                |row: &&Row| row.id == header.sender || !is_first && sent.rows.get(&row.id) != Some(row);
            let changed = rows.iter().filter(is_told).cloned().collect();
            let described_before = Some(if is_first { described } else { sent.described });
            let asked = cluster
                .members
                .peers()
                .filter(|node| node.has_joined() && is_asked(node))
                .map(|node| node.id);
            let (behind, current): (Vec<NodeId>, _) = asked.partition(|id| sent.wanting_all.contains(id));
            let digest = cluster.members.tally().digest;
            let table = |rows, described_before| {
                Message::Table(Table { rows, digest, described_before, described }).body()
            };
            cluster.multicast(&table(changed, described_before), current);
            if !behind.is_empty() {
                cluster.multicast(&table(rows.clone(), None), behind);
            }
            sent.rows = rows.into_iter().map(|row| (row.id, row)).collect();
            sent.described = described;
            sent.wanting_all.clear();
        }
    }
}

impl Management {
    pub(super) fn note_table_wanted(&mut self, sender: NodeId) {
        if let Some(survey) = &mut self.survey {
            survey.table.wanting_all.insert(sender);
        }
    }

    /// Applies rows of the manager's table, and asks for all of them if some seem to be missing.
    pub(super) fn take_table(&mut self, cluster: &mut Cluster, link: BusLink, sender: NodeId, table: Table) {
        // A forgotten node may still take itself for the manager. And a real manager hears all nodes
        // first-hand, so another one's rows could only be older.
        if cluster.membership.has_tombstone(sender) || self.is_surveying() && has_authority(cluster) {
            return;
        }
        take_rows(cluster, sender, &table.rows);
        if table.described_before.is_none() {
            report_unlisted_members(cluster, link, &table.rows);
        }
        cluster.identify_inbound_link(link, sender);
        cluster.update_availability();
        let is_equal = cluster.members.tally().digest == table.digest;
        let received = &mut self.table;
        let has_all = table.described_before.is_none() || table.described_before == received.described;
        cluster.membership.table_sender = Some(sender);
        received.described = has_all.then_some(table.described);
        received.differences = if is_equal { 0 } else { received.differences + 1 };
        // A single difference may be news that is on its way. One that even all rows do not mend is asked
        // about ever less often, since the whole table is large.
        if !has_all || received.differences > 1 && received.differences.is_power_of_two() {
            cluster.send_management_on(link, &Message::TableWanted);
        }
    }
}

/// Deals with the members that the manager's whole table lacks. Nobody watches such a node in a partial mesh, so it could stay
/// in this node's table for ever:
///
/// 1. A node loses its disk while there is no manager, and joins this node under a new id.
/// 2. It loses its disk again before anybody else has heard of that id.
///
/// The manager is told of them, and then replaces those that do not answer, like any other member. One without an address
/// cannot be passed on, and is forgotten here.
fn report_unlisted_members(cluster: &mut Cluster, link: BusLink, all_rows: &[Row]) {
    let listed: BTreeSet<NodeId> = all_rows.iter().map(|row| row.id).collect();
    let own_primary = cluster.members.me().primary;
    let mut reachable = Vec::new();
    let mut vanished = Vec::new();
    for node in cluster.members.peers().filter(|node| node.has_joined() && !listed.contains(&node.id)) {
        if !node.host.is_empty() {
            reachable.push((node.id, node.host.clone(), node.ports));
        } else if node.slots.is_empty() && own_primary != Some(node.id) {
            vanished.push(node.id);
        }
    }
    for id in vanished {
        cluster.forget_member(id, cluster.now.mono);
    }
    if !reachable.is_empty() {
        cluster.send_management_on(link, &Message::Members(reachable));
    }
}

/// Whether this manager's table is to be believed. That of a node that only stands in for a missing founder
/// is not.
fn has_authority(cluster: &Cluster) -> bool {
    cluster.membership.is_founder() || cluster.members.me().is_voter()
}

/// Tells a forgotten node who owns these slots. It keeps them until it knows, and in a partial mesh it pings
/// too few nodes to find out by itself.
pub(super) fn send_owners(cluster: &mut Cluster, link: BusLink, slots: &SlotSet) {
    let Some(header) = cluster.header() else { return };
    if slots.is_empty() {
        return;
    }
    let owners: BTreeMap<NodeId, &Member> =
        cluster.members.owner_ranges(slots).filter_map(|(_, owner)| Some((owner?.id, owner?))).collect();
    let rows = owners.into_values().map(|owner| row_of(cluster, owner, &header)).collect();
    cluster.send_management_on(link, &Message::Owners(rows));
}

/// The row of a node. `own` is this node's header, which has the part of its own claim that is on disk.
fn row_of(cluster: &Cluster, node: &Member, own: &Header) -> Row {
    let (epoch, slots) = if node.id == own.sender {
        (own.config_epoch, own.slots.clone())
    } else {
        (node.config_epoch, cluster.members.claimed_by(node.id))
    };
    let mut announced = BytesMut::new();
    for extension in node.announced.extensions() {
        extension.encode(&mut announced);
    }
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
            // The failure was read from nodes.conf, and may be long over. It must not spread to all nodes.
            Health::Failed { since } if since <= cluster.started => None,
            Health::Failed { since } => Some(node.pong_received <= Some(since)),
        },
    }
}

/// Applies rows that another node has sent.
pub(super) fn take_rows(cluster: &mut Cluster, sender: NodeId, rows: &[Row]) {
    let myself = cluster.my_id();
    let own_shard = cluster.members.shard_peers();
    let mut without_slots = Vec::new();
    let mut decoded = BTreeMap::new();
    for row in rows.iter().filter(|row| row.id != myself && is_address(row.description.host.as_bytes())) {
        learn_member(cluster, row.id, &row.description.host, row.description.ports);
        let Some(node) = cluster.members.get_mut(row.id).filter(|node| node.has_joined()) else { continue };
        // This node may never hear the other one itself. What it has heard first-hand is not overwritten.
        if row.is_managed && node.data_received.is_none() {
            node.is_managed = true;
            node.is_squall = true;
        }
        // A member hears its own shard first-hand, and an older row could undo a failover there. But a forgotten node
        // gets no UPDATE, so only a row can tell it of a successor that is down. Otherwise:
        // 1. A1 replaces A, and the cluster forgets A. Then all nodes of the shard stop.
        // 2. A returns first. The other primaries answer its pings, so it accepts writes.
        // 3. A1 returns, and A gives those writes up.
        if !own_shard.contains(&row.id) || cluster.is_forgotten() {
            let bytes = &row.description.announced;
            let announced =
                decoded.entry(bytes).or_insert_with(|| cluster.members.share(decode_announced(bytes)));
            take_description(cluster, row.id, &row.description, announced);
            // Claims come first. They take the slots from former primaries, which can only then become
            // replicas.
            match row.claim {
                Some(_) => take_role(cluster, row),
                None => without_slots.push(row),
            }
        }
        if row.is_failed == Some(true) && cluster.members.failed_since(row.id).is_none() {
            cluster.handle_fail(sender, row.id);
        }
    }
    for row in without_slots {
        take_role(cluster, row);
    }
}

fn take_description(
    cluster: &mut Cluster,
    id: NodeId,
    description: &Description,
    announced: &Arc<Announced>,
) {
    let node = cluster.members.known_mut(id);
    // Clients are sent only to replicas with an offset.
    let offset = if description.has_dataset { node.repl_offset.max(1) } else { 0 };
    if (node.repl_offset, node.no_failover, &node.announced) != (offset, description.no_failover, announced) {
        node.repl_offset = offset;
        node.no_failover = description.no_failover;
        node.announced = announced.clone();
        cluster.durability.save_soon();
    }
    if let Some(shard) = description.shard {
        cluster.set_shard(id, shard);
    }
}

/// Applies the role, the claim and the recovery in a row.
fn take_role(cluster: &mut Cluster, row: &Row) {
    let node = cluster.members.known(row.id);
    match &row.claim {
        // The decoder of the bus does not see the epochs in rows, so its bound is applied here.
        Some((epoch, _)) if *epoch > EPOCH_MAX => {}
        Some((epoch, slots)) if *epoch == node.config_epoch && node.is_primary() => {
            let slots = slots.slots();
            if slots != node.slots {
                cluster.assign_claimed_slots(row.id, *epoch, &slots);
            }
        }
        Some((epoch, slots)) => cluster.apply_update(*epoch, row.id, &slots.slots()),
        // A row without a claim has no epoch by which to judge its age. It may be from before the node's
        // election, so it takes no slots from an owner.
        None if node.primary == row.primary || !node.slots.is_empty() => {}
        None => {
            // Rows may be older than the table, and must not make a cycle of replicas.
            let is_possible = |primary| {
                cluster.members.joined(primary).is_some() && !cluster.members.is_or_follows(primary, row.id)
            };
            if row.primary.is_none_or(is_possible) {
                cluster.members.known_mut(row.id).primary = row.primary;
                cluster.durability.save_soon();
            }
        }
    }
    let epoch = row.description.idle_epoch;
    cluster.raise_epoch(epoch);
    let node = cluster.members.known(row.id);
    // An epoch without a claim is stored only for a node without slots. For an owner it would make slots that
    // it has since lost win against their real claim.
    if epoch > node.config_epoch && epoch <= cluster.current_epoch && node.slots.is_empty() {
        cluster.members.known_mut(row.id).config_epoch = epoch;
        cluster.durability.save_soon();
    }
    if row.is_failed == Some(false) && cluster.members.failed_since(row.id).is_some() {
        take_recovery(cluster, row.id);
    }
    let me = cluster.members.me();
    let node = cluster.members.known(row.id);
    let collides = me.is_voter() && node.is_voter() && me.config_epoch == node.config_epoch;
    // Only the node's own header can settle a collision of epochs, or a role that the row could not change.
    if (collides || node.primary != row.primary) && !node.is_failed() {
        cluster.probe_member(row.id);
    }
}

/// Clears the failure of a node that answers the manager again.
fn take_recovery(cluster: &mut Cluster, id: NodeId) {
    cluster.clear_failure(id);
    let node = cluster.members.known_mut(id);
    // The unanswered ping would make this node suspect the other one again at once, and a link from that time
    // may lead nowhere.
    if !node.is_failed() {
        node.ping_sent = None;
        node.refused_since = None;
        if let Some(link) = node.outbound_link {
            cluster.close(link);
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
