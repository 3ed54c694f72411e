//! What clients can ask: the data behind CLUSTER NODES, SLOTS, SHARDS, INFO and LINKS, and the owner of a
//! slot.

use std::collections::BTreeMap;

use crate::cluster::Cluster;
use crate::event::BusLink;
use crate::links::Link;
use crate::member::{Health, Member};
use crate::nodes_conf;
use crate::slots::Slot;
use crate::wire::MessageKind;
use crate::{Epoch, Members, Membership, NodeId, SlotMigrations};

/// CLUSTER INFO.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ClusterInfo {
    pub ok: bool,
    pub slots_assigned: usize,
    pub slots_ok: usize,
    pub slots_pfail: usize,
    pub slots_fail: usize,
    pub known_nodes: usize,
    pub size: usize,
    pub current_epoch: Epoch,
    pub my_epoch: Epoch,
    pub sent: BTreeMap<MessageKind, u64>,
    pub received: BTreeMap<MessageKind, u64>,
}

impl Cluster {
    pub fn myself(&self) -> &Member {
        self.members.me()
    }

    /// Whether this node belongs to no cluster, or is about to leave one that has forgotten it.
    pub fn is_outside(&self) -> bool {
        self.members.is_alone() || self.is_forgotten() && self.members.me().slots.is_empty()
    }

    pub fn member(&self, id: NodeId) -> Option<&Member> {
        self.members.get(id)
    }

    /// All nodes by id, including those in a handshake, which have a temporary id.
    pub fn members(&self) -> impl Iterator<Item = &Member> {
        self.members.iter()
    }

    pub fn current_epoch(&self) -> Epoch {
        self.current_epoch
    }

    pub fn last_vote_epoch(&self) -> Epoch {
        self.last_vote_epoch
    }

    pub fn owner(&self, slot: Slot) -> Option<&Member> {
        self.members.owner(slot).and_then(|id| self.members.get(id))
    }

    /// The node from which this slot is imported.
    pub fn importing_from(&self, slot: Slot) -> Option<&Member> {
        self.importing.get(&slot).and_then(|id| self.members.get(*id))
    }

    /// Whether this primary blocks clients' writes for a manual failover.
    pub fn has_writes_paused(&self) -> bool {
        self.failover_pause.is_some()
    }

    pub fn links(&self) -> impl Iterator<Item = (BusLink, &Link)> {
        self.links.iter()
    }

    /// `None` if this node has closed the link, or never had it.
    pub fn link(&self, id: BusLink) -> Option<&Link> {
        self.links.get(id)
    }

    /// A line of CLUSTER NODES, with the address at which the asking client reaches the node.
    pub fn cluster_nodes_line(&self, node: &Member, address: (&str, u16)) -> String {
        nodes_conf::member_line(self, node, address)
    }

    /// A number that changes with every fact that clients may have to be told: owners, addresses, roles.
    pub fn version(&self) -> u64 {
        self.durability.version
    }

    /// The generation of nodes.conf that will hold the ordered changes; `None` if nothing is waiting to be
    /// saved.
    pub fn pending_save(&self) -> Option<u64> {
        self.durability.pending_generation()
    }

    /// Whether it makes sense to wait longer for that generation of nodes.conf: it is not on disk, and writes
    /// succeed.
    pub fn is_saving(&self, generation: u64) -> bool {
        !self.durability.has_written(generation) && !self.durability.is_failing
    }

    /// Migrating slots with their targets, and importing slots with their sources.
    pub fn open_slots(&self) -> (&BTreeMap<Slot, NodeId>, &BTreeMap<Slot, NodeId>) {
        (&self.migrating, &self.importing)
    }

    /// The open slots that nodes.conf and CLUSTER NODES show: only those whose other node has joined, since
    /// the file could not be parsed with an unknown one.
    pub fn known_open_slots(&self) -> [impl Iterator<Item = (&Slot, &NodeId)>; 2] {
        let is_known = |(_, other): &(&Slot, &NodeId)| self.members.joined(**other).is_some();
        [&self.migrating, &self.importing].map(|transfers| transfers.iter().filter(is_known))
    }

    pub fn nodes_conf_text(&self) -> String {
        nodes_conf::file_text(self)
    }

    pub fn info(&self) -> ClusterInfo {
        let mut info = ClusterInfo {
            ok: self.is_ok(),
            slots_assigned: self.members.assigned_slots(),
            known_nodes: self.members.len(),
            size: self.members.voter_count(),
            current_epoch: self.current_epoch,
            my_epoch: self.visible_epoch(self.members.me()),
            sent: self.messages_sent.clone(),
            received: self.messages_received.clone(),
            ..ClusterInfo::default()
        };
        for owner in self.members.owners() {
            let count = match owner.health {
                Health::Ok => &mut info.slots_ok,
                Health::Suspected => &mut info.slots_pfail,
                Health::Failed { .. } => &mut info.slots_fail,
            };
            *count += owner.slots.len();
        }
        info
    }

    /// The configuration epoch that clients see. A replica shows that of its primary. This node shows the
    /// epoch that is on disk, because another node may still get the one that is being written.
    pub fn visible_epoch(&self, node: &Member) -> Epoch {
        let primary = self.members.primary_or_self(node);
        let saved = &self.durability.saved;
        if primary.id == self.my_id() && saved.primary.is_none() {
            saved.config_epoch
        } else {
            primary.config_epoch
        }
    }

    /// The slots that go with [`Cluster::visible_epoch`]. Those that this node is taking belong to the epoch
    /// that is being written, and are neither announced nor served until then.
    pub fn slots_of_visible_epoch(&self, node: &Member) -> crate::SlotSet {
        let mut slots = node.slots.clone();
        if node.id == self.my_id() && node.is_primary() && self.visible_epoch(node) != node.config_epoch {
            slots.intersect(&self.durability.saved.slots);
        }
        slots
    }

    /// The table of all nodes.
    pub fn table(&self) -> &Members {
        &self.members
    }

    pub fn migrations(&self) -> &SlotMigrations {
        &self.migrations
    }

    pub fn membership(&self) -> &Membership {
        &self.membership
    }
}
