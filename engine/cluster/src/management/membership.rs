//! Who belongs to a cluster that runs itself.
//!
//! - Nodes with different cluster ids never meet. A cluster that is older than its `cluster-seeds` has no id:
//!   each of its nodes makes one up, and takes any smaller one from a node that it knows.
//! - The founder chooses whether the shards are groups. A node learns that together with the id, and keeps both in one
//!   line of nodes.conf. So a release with another default changes no cluster that exists.
//! - A forgotten node leaves a tombstone, which all members keep. When it returns it is told, and begins
//!   again under another id. A tombstone waits while its node owns slots, so a wrong one loses nothing.

use std::cmp::Reverse;

use super::message::Message;
use super::table::send_owners;
use super::{Management, ManagementOrder, Membership};
use crate::cluster::Cluster;
use crate::event::BusLink;
use crate::gossip::MEMBERS_MAX;
use crate::member::{JoinState, Member};
use crate::slots::SLOT_COUNT;
use crate::wire::{Header, Ports};
use crate::{ClusterId, NodeId};

/// How many tombstones are kept. A node whose tombstone was dropped returns like one that was never
/// forgotten.
const TOMBSTONES_MAX: usize = 256;
const TICKS_PER_HANDOVER_REQUEST: u64 = 10;

impl Management {
    /// Makes this node a member of the cluster `id`. Only its founder keeps the promise, which marks it as
    /// the one to take the first slots. `has_groups` is the cluster's choice.
    pub(super) fn belong_to(&mut self, cluster: &mut Cluster, id: ClusterId, has_groups: bool) {
        let myself = cluster.my_id();
        // A made-up id can give way to another one, while the cluster stays the same.
        if cluster.membership.cluster_id.is_none() {
            cluster.membership.has_groups = has_groups;
            cluster.apply_group_choice();
        }
        let stored = &mut cluster.membership;
        stored.cluster_id = Some(id);
        stored.promise.take_if(|promise| promise.founder != myself || promise.cluster != id);
        self.founding = Default::default();
        self.seeds.known_members.clear();
        cluster.durability.save_now();
    }

    pub(super) fn poll_membership(&mut self, cluster: &mut Cluster) {
        if cluster.membership.cluster_id().is_none() {
            // This node is part of a cluster that is older than its `cluster-seeds`, or an operator has made
            // it the beginning of one.
            if cluster.members.me().slots.len() == SLOT_COUNT
                || cluster.members.peers().any(Member::has_joined)
            {
                let id = ClusterId::made_up(&mut cluster.rng);
                self.belong_to(cluster, id, false);
            }
            return;
        }
        // Once there are slots, the founder is a node like any other.
        if cluster.members.assigned_slots() > 0 && cluster.membership.promise.take().is_some() {
            cluster.durability.save_now();
        }
        // A replica may have copied its primary's shard id before it knew that the primary had left that
        // shard. With the old id it would not be recognised as the successor.
        let primary = cluster.members.my_primary().filter(|node| node.is_primary());
        let shard = primary
            .and_then(|node| node.shard)
            .filter(|_| cluster.group.is_none() && cluster.replication.link_up);
        if shard.is_some() && shard != cluster.members.me().shard {
            cluster.members.me_mut().shard = shard;
            cluster.durability.save_and_announce();
        }
        forget_tombstoned_members(cluster);
        // A forgotten node gives its data up only once others own its slots. Until then it may have the only
        // copy.
        if cluster.is_forgotten() && cluster.members.me().slots.is_empty() {
            cluster.ask_server(ManagementOrder::Retire);
        }
    }

    /// Compares the cluster ids of a member and of this node, and returns false if the member's messages are
    /// to be ignored.
    ///
    /// An id that a founder has drawn never changes, so another one means another cluster. A made-up id gives
    /// way to any smaller one, so that all nodes end up with the same.
    pub(crate) fn agree_on_cluster_id(&mut self, cluster: &mut Cluster, header: &Header) -> bool {
        let Some(theirs) = header.cluster_id.if_any() else { return true };
        if !cluster.is_managed() {
            return true;
        }
        match cluster.membership.cluster_id() {
            Some(own) if own == theirs || own < theirs && theirs.is_made_up() => {}
            Some(own) if !own.is_made_up() => return false,
            _ => self.belong_to(cluster, theirs, header.message_flags.has_groups),
        }
        true
    }

    /// Handles the gossip of an unknown node. If that was forgotten, it has to learn so before this node's
    /// PONG. The PONG's claim may take its slots, and a node that did not know would delete their keys
    /// instead of setting them aside.
    pub(crate) fn handle_unknown_sender(&mut self, cluster: &mut Cluster, link: BusLink, header: &Header) {
        if cluster.membership.cluster_id().is_none() && header.cluster_id.if_any().is_some() {
            self.founding.pinged_by_member_at = Some(cluster.now.mono);
        }
        if !cluster.membership.has_tombstone(header.sender) {
            return;
        }
        cluster.send_management_on(link, &cluster.membership.tombstones());
        // The node retires only when it has no slots left, and may not reach their new owners by itself.
        send_owners(cluster, link, &header.slots);
        // Nobody has taken its slots with a higher epoch, so it may bring their only copy. It is let in
        // again.
        if cluster.members.has_winning_claim(header) {
            cluster.handshake_back(link, header);
        }
    }

    /// Leaves the cluster, for CLUSTER RESET. A drain is remembered, so that the node does not join again by
    /// itself.
    pub(crate) fn reset(&mut self, cluster: &mut Cluster) {
        let Membership { is_managed, is_draining, is_drained, cluster_id, .. } = cluster.membership;
        let is_drained = is_drained || is_draining && cluster_id.is_some();
        cluster.membership = Membership { is_managed, is_draining, is_drained, ..Membership::default() };
        cluster.apply_group_choice();
        let seeds = std::mem::take(&mut self.seeds);
        *self = Management { seeds, ..Management::default() };
        self.seeds.foreign = None;
    }
}

/// Hands over to a replica if this primary is draining and cannot save nodes.conf. A grant of slots waits for
/// that file, so the drain would never end otherwise.
pub(super) fn hand_over_stuck_drain(cluster: &mut Cluster) {
    let is_stuck = cluster.durability.is_failing
        && cluster.membership.is_draining_now()
        && cluster.members.me().is_voter();
    let can_hand_over = cluster.group.is_none()
        && cluster.failover_pause.is_none()
        && cluster.replication.replicas_online > 0;
    if is_stuck
        && can_hand_over
        && cluster.ticks.is_multiple_of(TICKS_PER_HANDOVER_REQUEST)
        && let Some(successor) = cluster.start_failover(cluster.now)
    {
        cluster.notice(format!("This node is draining, and its disk fails: {successor} is to take over"));
    }
}

/// Helps a member that probes this seed to be known. It may be new, or have another address.
pub(super) fn introduce(cluster: &mut Cluster, link: BusLink, header: &Header) {
    if header.sender == cluster.my_id() || cluster.membership.has_tombstone(header.sender) {
        return;
    }
    // The node through which the sender has joined may have left before it told anybody. The sender would
    // then stay unknown to all.
    if cluster.members.joined(header.sender).is_none() {
        return cluster.handshake_back(link, header);
    }
    if !cluster.members.is_partial_mesh() {
        return;
    }
    cluster.update_address_from_ping(link, header);
    let node = cluster.members.known(header.sender);
    let message = Message::Members(vec![(node.id, node.host.clone(), node.ports)]);
    if let Some(manager) = cluster
        .membership
        .manager(&cluster.members)
        .filter(|id| ![cluster.my_id(), header.sender].contains(id))
    {
        cluster.send_management(manager, &message);
    }
}

/// Adds the nodes that another member has listed with their ids, so that they need no handshake.
pub(super) fn add_members(cluster: &mut Cluster, members: Vec<(NodeId, String, Ports)>) {
    for (id, host, ports) in members {
        if host.parse::<std::net::IpAddr>().is_ok() && learn_member(cluster, id, &host, ports) {
            cluster.dial(id);
        }
    }
}

/// Adds a node, and returns true, if it is unknown. A partial mesh also takes another address for a known
/// node, unless that node answers at the old one.
pub(super) fn learn_member(cluster: &mut Cluster, id: NodeId, host: &str, ports: Ports) -> bool {
    if let Some(node) = cluster.members.get(id) {
        let has_moved = !host.is_empty() && (node.host != host || node.ports != ports);
        let answers_there = node.outbound_is_open && node.dialled_host() == node.host;
        // A partial mesh may never get a ping from the moved node itself. But hearsay replaces no address
        // that works.
        if has_moved && cluster.members.is_partial_mesh() && id != cluster.my_id() && !answers_there {
            cluster.change_address(id, host.to_owned(), ports);
        }
        return false;
    }
    if cluster.membership.has_tombstone(id)
        || cluster.forgotten.contains_key(&id)
        || cluster.members.len() >= MEMBERS_MAX
    {
        return false;
    }
    cluster.members.insert(Member { host: host.to_owned(), ports, ..Member::new(id, JoinState::Joined) });
    cluster.durability.save_soon();
    true
}

/// Leaves a tombstone for a node, if this one belongs to a managed cluster.
pub(crate) fn add_tombstone(cluster: &mut Cluster, id: NodeId) {
    if cluster.membership.cluster_id().is_some() {
        merge_tombstones(cluster, vec![(id, cluster.now.unix_seconds())]);
    }
}

/// Adds tombstones to this node's, and keeps the newest. The result does not depend on the order in which
/// they arrive, so all nodes end up with the same.
pub(super) fn merge_tombstones(cluster: &mut Cluster, mut all: Vec<(NodeId, u64)>) {
    let own = &mut cluster.membership.tombstones;
    all.extend(own.iter().map(|(id, at)| (*id, *at)));
    all.sort_unstable_by_key(|(id, at)| (*id, Reverse(*at)));
    all.dedup_by_key(|(id, _)| *id);
    all.sort_unstable_by_key(|(id, at)| Reverse((*at, *id)));
    let merged = all.into_iter().take(TOMBSTONES_MAX).collect();
    if *own != merged {
        *own = merged;
        cluster.durability.save_now();
        forget_tombstoned_members(cluster);
    }
}

/// Forgets the nodes that have a tombstone. One that still owns slots, or that this node replicates, stays
/// until that has changed: the tombstone may come from a manager with an outdated view.
fn forget_tombstoned_members(cluster: &mut Cluster) {
    let me = cluster.members.me();
    let tombstoned = cluster.membership.tombstones.keys().filter_map(|id| cluster.members.get(*id));
    let idle =
        tombstoned.filter(|node| node.id != me.id && node.slots.is_empty() && me.primary != Some(node.id));
    for id in idle.map(|node| node.id).collect::<Vec<_>>() {
        cluster.forget_member(id, cluster.now.mono);
    }
}
