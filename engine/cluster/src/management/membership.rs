//! Who belongs to a cluster that runs itself.
//!
//! - Nodes with different cluster ids never meet. A cluster that is older than its `cluster-seeds` has no id: each of
//!   its nodes makes one up, and takes any smaller one from a node that it knows.
//! - A forgotten node leaves a tombstone, which all members keep. When it returns it is told, and begins again under
//!   another id. A tombstone waits while its node owns slots, so a wrong one loses nothing.

use std::cmp::Reverse;

use squall_base::{Address, LogLevel};
use squall_clock::Now;

use super::message::Message;
use super::seeds::PROBES_OF_MEMBER;
use super::{Management, ManagementOrder, Stored};
use crate::admin::OrderResult;
use crate::cluster::Cluster;
use crate::event::BusLink;
use crate::gossip::MEMBERS_MAX;
use crate::member::{JoinState, Member};
use crate::slots::SLOT_COUNT;
use crate::wire::{Header, Ports};
use crate::{ClusterId, NodeId};

/// A node whose tombstone was dropped returns like one that was never forgotten.
const TOMBSTONES_MAX: usize = 256;
const TICKS_PER_HANDOVER_REQUEST: u64 = 10;

impl Cluster {
    /// The id of the cluster, if this node is managed and belongs to one.
    pub fn cluster_id(&self) -> Option<ClusterId> {
        self.management.stored.cluster_id.filter(|_| self.is_managed())
    }

    /// The same, unless the nodes have made the id up, and may still change it.
    pub fn founded_id(&self) -> Option<ClusterId> {
        self.cluster_id().filter(|id| !id.is_made_up())
    }

    /// Whether this node stays out of any cluster, until CLUSTER DRAIN CANCEL.
    pub fn is_drained(&self) -> bool {
        self.is_managed() && self.management.stored.is_draining && self.management.stored.cluster_id.is_none()
    }

    pub(crate) fn announced_cluster_id(&self) -> ClusterId {
        self.cluster_id().unwrap_or(if self.is_managed() {
            ClusterId::NONE_YET
        } else {
            ClusterId::UNMANAGED
        })
    }

    /// CLUSTER DRAIN, and its CANCEL.
    pub fn drain(&mut self, is_draining: bool, now: Now) -> OrderResult {
        self.now = now;
        if !self.is_managed() {
            return Err("ERR Only a cluster that runs itself drains nodes: set cluster-seeds".into());
        }
        let (myself, stored) = (self.my_id(), &mut self.management.stored);
        stored.is_draining = is_draining;
        stored.is_drained &= is_draining;
        if is_draining && stored.cluster_id.is_none() {
            // It founds no cluster now, which frees those that have promised themselves to it.
            stored.promise.take_if(|promise| promise.founder == myself);
        }
        self.finish_command()
    }

    pub(super) fn belong_to(&mut self, cluster: ClusterId) {
        let (myself, stored) = (self.my_id(), &mut self.management.stored);
        stored.cluster_id = Some(cluster);
        stored.promise.take_if(|promise| promise.founder != myself || promise.cluster != cluster);
        self.management.founding = Default::default();
        self.management.seeds.known_members.clear();
        self.durability.save_now();
    }

    pub(super) fn is_founder(&self) -> bool {
        self.cluster_id().is_some() && self.management.stored.promise.is_some()
    }

    /// A founder drains only after it has taken the slots, which no other node may do.
    pub(super) fn gives_work_away(&self) -> bool {
        self.management.stored.is_draining && !self.is_founder()
    }

    /// A primary cannot give slots away unless it can save nodes.conf. Its replica can do that for it.
    pub(super) fn hand_over_stuck_drain(&mut self) {
        let is_stuck = self.durability.is_failing && self.gives_work_away() && self.members.me().is_voter();
        let can_hand_over =
            self.group.is_none() && self.failover_pause.is_none() && self.replication.replicas_online > 0;
        if is_stuck
            && can_hand_over
            && self.ticks.is_multiple_of(TICKS_PER_HANDOVER_REQUEST)
            && let Some(successor) = self.start_failover(self.now)
        {
            self.log(
                LogLevel::Notice,
                format!("This node is draining, and its disk fails: {successor} is to take over"),
            );
        }
    }

    pub(super) fn poll_membership(&mut self) {
        if self.cluster_id().is_none() {
            if self.members.me().slots.len() == SLOT_COUNT || self.members.peers().any(Member::has_joined) {
                let id = ClusterId::made_up(&mut self.rng);
                self.belong_to(id);
            }
            return;
        }
        if self.members.assigned_slots() > 0 && self.management.stored.promise.take().is_some() {
            self.durability.save_now();
        }
        // A replica may have been added before it knew that its primary had left a former shard.
        let primary =
            self.members.me().primary.and_then(|id| self.members.get(id)).filter(|node| node.is_primary());
        let shard =
            primary.and_then(|node| node.shard).filter(|_| self.group.is_none() && self.replication.link_up);
        if shard.is_some() && shard != self.members.me().shard {
            self.members.me_mut().shard = shard;
            self.announce_when_durable();
        }
        self.forget_buried_members();
        if self.is_forgotten() && self.members.me().slots.is_empty() {
            self.ask_server(ManagementOrder::Retire);
        }
    }

    /// Compares the cluster ids of a member and of this node. False if its messages are to be ignored.
    pub(crate) fn agree_on_cluster_id(&mut self, header: &Header) -> bool {
        let Some(theirs) = header.cluster_id.if_any().filter(|_| self.is_managed()) else { return true };
        match self.cluster_id() {
            Some(own) if own == theirs || own < theirs && theirs.is_made_up() => {}
            Some(own) if !own.is_made_up() => return false,
            _ => self.belong_to(theirs),
        }
        true
    }

    /// Whether the sender may not become a member. `is_invited`: this node has asked for it with a MEET.
    pub(crate) fn is_shut_out(&self, header: &Header, is_invited: bool) -> bool {
        // Two nodes without an id would make one up, and be a second cluster. A seed may just have lost its id.
        let Some(own) = self.cluster_id() else {
            return self.is_managed() && header.cluster_id == ClusterId::NONE_YET;
        };
        // Without an id it may be about to join another cluster.
        let is_undecided = header.cluster_id == ClusterId::NONE_YET && !is_invited;
        let is_foreign = header.cluster_id.if_any().is_some_and(|theirs| theirs != own);
        is_undecided || is_foreign || self.is_buried(header.sender) && !self.has_winning_claim(header)
    }

    fn has_winning_claim(&self, header: &Header) -> bool {
        header.primary.is_none() && !self.claimable(&header.slots, header.config_epoch).is_empty()
    }

    /// Gossip of an unknown node. If it was forgotten, it learns that before the PONG takes its slots and keys.
    pub(crate) fn greet_stranger(&mut self, link: BusLink, header: &Header) {
        if self.cluster_id().is_none() && header.cluster_id.if_any().is_some() {
            self.management.founding.called_at = Some(self.now.mono);
        }
        if !self.is_buried(header.sender) {
            return;
        }
        self.tell_on(link, &self.tombstones());
        self.tell_owners(link, &header.slots);
        if self.has_winning_claim(header) {
            self.handshake_back(link, header);
        }
    }

    /// A member asks this seed because it hears no manager. It may be new, or have another address.
    pub(super) fn introduce(&mut self, link: BusLink, header: &Header) {
        if header.sender == self.my_id() || self.is_buried(header.sender) {
            return;
        }
        // The node through which it has joined may have left before it told anybody.
        if self.members.joined(header.sender).is_none() {
            return self.handshake_back(link, header);
        }
        if !self.is_partial_mesh() {
            return;
        }
        self.update_address_from_ping(link, header);
        let node = self.members.get(header.sender).expect("looked up above");
        let message = Message::Members(vec![(node.id, node.host.clone(), node.ports)]);
        if let Some(manager) = self.manager().filter(|id| ![self.my_id(), header.sender].contains(id)) {
            self.tell(manager, &message);
        }
    }

    /// Another member knows these nodes, so they need no handshake.
    pub(super) fn add_members(&mut self, members: Vec<(NodeId, String, Ports)>) {
        for (id, host, ports) in members {
            if host.parse::<std::net::IpAddr>().is_ok() && self.learn_member(id, &host, ports) {
                self.dial(id);
            }
        }
    }

    /// Adds a node, and returns true, if it is unknown. A partial mesh also takes another address for a known node,
    /// unless that node answers at the old one.
    pub(super) fn learn_member(&mut self, id: NodeId, host: &str, ports: Ports) -> bool {
        if let Some(node) = self.members.get(id) {
            let has_moved = !host.is_empty() && (node.host != host || node.ports != ports);
            let answers_there = node.outbound_is_open && node.dialled_host() == node.host;
            if has_moved && self.is_partial_mesh() && id != self.my_id() && !answers_there {
                self.change_address(id, host.to_owned(), ports);
            }
            return false;
        }
        if self.is_buried(id) || self.forgotten.contains_key(&id) || self.members.len() >= MEMBERS_MAX {
            return false;
        }
        self.members.insert(Member { host: host.to_owned(), ports, ..Member::new(id, JoinState::Joined) });
        self.durability.save_soon();
        true
    }

    // --- Tombstones ---

    pub(crate) fn is_buried(&self, id: NodeId) -> bool {
        self.is_managed() && self.management.stored.tombstones.contains_key(&id)
    }

    /// Whether the cluster goes on without this node. It then changes none of its keys until they are set aside.
    pub fn is_forgotten(&self) -> bool {
        self.is_buried(self.my_id())
    }

    pub(crate) fn bury(&mut self, id: NodeId) {
        if self.cluster_id().is_some() {
            self.merge_tombstones(vec![(id, self.now.unix_seconds())]);
        }
    }

    pub(super) fn tombstones(&self) -> Message {
        Message::Tombstones(self.management.stored.tombstones.iter().map(|(id, at)| (*id, *at)).collect())
    }

    pub(super) fn tombstone_digest(&self) -> u64 {
        let tombstones = self.management.stored.tombstones.iter();
        tombstones.fold(0, |digest, (id, at)| digest ^ id.prefix().wrapping_add(*at))
    }

    pub(super) fn merge_tombstones(&mut self, mut all: Vec<(NodeId, u64)>) {
        let own = &mut self.management.stored.tombstones;
        all.extend(own.iter().map(|(id, at)| (*id, *at)));
        all.sort_unstable_by_key(|(id, at)| (*id, Reverse(*at)));
        all.dedup_by_key(|(id, _)| *id);
        all.sort_unstable_by_key(|(id, at)| Reverse((*at, *id)));
        let merged = all.into_iter().take(TOMBSTONES_MAX).collect();
        if *own != merged {
            *own = merged;
            self.durability.save_now();
            self.forget_buried_members();
        }
    }

    fn forget_buried_members(&mut self) {
        let me = self.members.me();
        let buried = self.management.stored.tombstones.keys().filter_map(|id| self.members.get(*id));
        let idle =
            buried.filter(|node| node.id != me.id && node.slots.is_empty() && me.primary != Some(node.id));
        for id in idle.map(|node| node.id).collect::<Vec<_>>() {
            self.forget_member(id, self.now.mono);
        }
    }

    /// The data of this forgotten node is gone. It joins again under another id, unless it was drained.
    pub fn retired(&mut self, now: Now) {
        let is_draining = self.management.stored.is_draining;
        let peers = self.members.peers().filter(|node| node.outbound_is_open && !node.host.is_empty());
        self.management.seeds.known_members =
            peers.take(PROBES_OF_MEMBER).map(|node| Address::new(&node.host, node.ports.bus)).collect();
        self.reset(true, true, now).expect("an empty node can be reset");
        let text = if is_draining {
            "was drained, and can be stopped"
        } else {
            "was forgotten, and joins as a new one"
        };
        self.log(LogLevel::Warning, format!("This node {text}"));
    }

    /// CLUSTER RESET: this node belongs to no cluster.
    pub(crate) fn reset_management(&mut self) {
        let Stored { is_draining, is_drained, cluster_id, .. } = self.management.stored;
        let is_drained = is_drained || is_draining && cluster_id.is_some();
        let stored = Stored { is_draining, is_drained, ..Stored::default() };
        let seeds = std::mem::take(&mut self.management.seeds);
        self.management = Management { stored, seeds, ..Management::default() };
        self.management.seeds.foreign = None;
    }
}
