//! Gossip in large clusters. By default each node pings all others twice per node timeout, so the traffic
//! grows with the square of the cluster's size. Where all members are Squall's and there are many, each node
//! pings only its shard and the few nodes whose ids follow its own, but more often; then the traffic grows
//! linearly. (Few watchers per node, and more pings only in doubt, is the idea of SWIM: Das, Gupta and
//! Motivala, 2002.) Three properties of full gossip remain:
//!
//! - **Each voter judges by its own pings.** A watched node that answers late is doubted. Its watcher starts
//!   full gossip: it pings all nodes, and its pings name the doubted one, which the receivers ping as well. A
//!   voter that gets no answer within the node timeout suspects the node, and tells the node's watchers and
//!   replicas, which count the reports.
//! - **A minority notices that it is one.** A node that starts full gossip pings all nodes, and a node that
//!   hears of two doubted nodes starts it, too.
//! - **Views converge.** Each message carries a digest of its sender's view of the cluster. Two nodes whose
//!   views differ for long start full gossip and hear from all others.

use std::collections::BTreeSet;

use squall_base::fnv;
use squall_clock::{Mono, Nanos};

use crate::NodeId;
use crate::cluster::Cluster;
use crate::member::{Health, Member};
use crate::members::Members;
use crate::partial_mesh::PartialMesh;
use crate::wire::{GossipEntry, GossipKind, Header, NodeFlags};

/// How many nodes, next in the order of ids, a node watches.
const WATCHED_MEMBERS: usize = 3;
/// A watched node is pinged when it has been silent for the node timeout divided by this number.
const PING_DIVISOR: u64 = 8;
/// A node is doubted when a ping has had no answer for the node timeout divided by this number.
const DOUBT_DIVISOR: u64 = 4;
/// How long full gossip lasts after its last cause, in node timeouts.
const FULL_GOSSIP_NODE_TIMEOUTS: u64 = 2;
/// This many doubted nodes are more than a single failure, and start full gossip.
const DOUBTS_FOR_FULL_GOSSIP: usize = 2;
/// Views may differ for half a node timeout, but at least for this long, before full gossip starts.
const VIEW_DIFFERENCE_MIN: Nanos = Nanos::from_secs(2);
/// Ticks between two computations of this node's view digest.
const TICKS_PER_VIEW: u64 = 10;
/// A node is calm after this many ticks without a change or a suspicion. It then reads its whole table only
/// once in as many ticks.
const TICKS_OF_CALM: u64 = 100;

#[derive(Default)]
pub(crate) struct SparseGossip {
    /// Whether sparse gossip applies to this cluster.
    is_active: bool,
    full_gossip_until: Mono,
    /// Nodes that are in every message: the suspected ones and, with sparse gossip, the doubted ones.
    doubted: Vec<NodeId>,
    /// Digest of this node's view of the cluster.
    view: u64,
    reported_at: Mono,
    /// The other nodes of this node's shard.
    shard: BTreeSet<NodeId>,
    /// The version of the table, and the tick since which it has had that version and all is well.
    calm: (u64, u64),
}

impl SparseGossip {
    pub fn view(&self) -> u64 {
        self.view
    }

    pub fn shard(&self) -> &BTreeSet<NodeId> {
        &self.shard
    }

    pub fn doubted(&self) -> &[NodeId] {
        &self.doubted
    }

    /// Whether this node pings all members that have been silent for long.
    pub(crate) fn pings_all(&self, members: &Members, now: Mono) -> bool {
        let is_full = !self.is_active || now < self.full_gossip_until;
        is_full && !members.is_partial_mesh()
    }
}

impl Cluster {
    /// The nodes that this node watches, and after which silence it pings them. Without sparse gossip there
    /// are none.
    pub(crate) fn watched_members(&self) -> (BTreeSet<NodeId>, Nanos) {
        let interval = Nanos(self.options.node_timeout.0 / PING_DIVISOR);
        if !self.sparse_gossip.is_active {
            return (BTreeSet::new(), interval);
        }
        let next =
            self.members.ring_after(self.my_id()).filter(|node| is_watchable(node)).take(WATCHED_MEMBERS);
        let shard_nodes = self.sparse_gossip.shard.iter().filter_map(|id| self.members.get(*id));
        let shard_nodes = shard_nodes.filter(|node| is_watchable(node));
        (next.chain(shard_nodes).map(|node| node.id).collect(), interval)
    }

    /// Restarts the count of calm ticks if the table has changed, or anything is amiss.
    pub(crate) fn note_calm(&mut self) {
        let is_well =
            self.is_ok() && self.members.restless_peers().all(|node| node.health != Health::Suspected);
        if !(self.sparse_gossip.is_active && is_well && self.sparse_gossip.calm.0 == self.durability.version)
        {
            self.sparse_gossip.calm = (self.durability.version, self.ticks);
        }
    }

    /// Whether this tick does the work that has to read the whole table. In a large cluster at rest, few
    /// ticks do.
    pub(crate) fn is_full_scan_due(&self) -> bool {
        self.ticks - self.sparse_gossip.calm.1 < TICKS_OF_CALM || self.ticks.is_multiple_of(TICKS_OF_CALM)
    }

    /// Decides whether sparse gossip applies, and starts full gossip if a watched node answers late.
    pub(crate) fn poll_sparse_gossip(&mut self) {
        let is_large = self.members.len() > self.options.full_gossip_nodes_max;
        // Other servers do not know the flag for doubted nodes, so one of them makes all nodes ping all.
        // Nodes that have sent nothing yet do not count, or each start would begin with full gossip.
        let is_foreign = |node: &Member| {
            node.has_joined() && !node.is_failed() && node.data_received.is_some() && !node.is_squall
        };
        self.sparse_gossip.is_active =
            self.members.is_partial_mesh() || is_large && !self.members.restless_peers().any(is_foreign);
        self.update_doubted();
        if self.sparse_gossip.is_active && self.is_full_scan_due() {
            self.sparse_gossip.shard = self.members.shard_peers();
        }
        if self.members.is_partial_mesh() {
            self.sparse_gossip.view = self.members.tally().digest;
        } else if self.ticks.is_multiple_of(TICKS_PER_VIEW) && self.is_full_scan_due()
            || self.sparse_gossip.view == 0
        {
            self.sparse_gossip.view = view_digest(&self.members);
        }
        let (watched, _) = self.watched_members();
        if self.sparse_gossip.doubted.iter().any(|id| watched.contains(id)) {
            self.start_full_gossip();
        }
        let half = Nanos(self.options.node_timeout.0 / 2);
        // Reports expire and messages get lost, so they are repeated.
        if self.now.mono.since(self.sparse_gossip.reported_at) > half {
            self.report_suspects();
        }
    }

    /// Updates the list of doubted nodes for the next messages.
    pub(crate) fn update_doubted(&mut self) {
        let doubted = self.members.restless_peers().filter(|node| self.is_doubted(node));
        self.sparse_gossip.doubted = doubted.map(|node| node.id).collect();
    }

    /// Whether other nodes should check this one: it is suspected or, with sparse gossip, answers late. They
    /// do not ping it on their own, and would otherwise start their node timeout only after this node's had
    /// ended.
    pub(crate) fn is_doubted(&self, node: &Member) -> bool {
        let limit = Nanos(self.options.node_timeout.0 / DOUBT_DIVISOR);
        match node.health {
            Health::Suspected => true,
            Health::Ok if self.members.is_partial_mesh() && node.refused_since.is_some() => node.has_joined(),
            Health::Ok => self.sparse_gossip.is_active && node.has_joined() && self.silence_of(node) > limit,
            Health::Failed { .. } => false,
        }
    }

    /// Pings the nodes that a message names as doubted, and starts full gossip if there are several.
    pub(crate) fn react_to_doubts(&mut self, entries: &[GossipEntry]) {
        if !self.sparse_gossip.is_active {
            return;
        }
        let silent = NodeFlags(NodeFlags::SUSPECTED | NodeFlags::DOUBTED);
        let doubted = entries.iter().filter(|entry| entry.flags.0 & silent.0 != 0);
        let doubted = doubted.filter_map(|entry| self.members.joined(entry.node));
        let doubted: Vec<NodeId> = doubted.filter(|node| is_watchable(node)).map(|node| node.id).collect();
        for id in &doubted {
            self.probe_member(*id);
        }
        if doubted.len() >= DOUBTS_FOR_FULL_GOSSIP {
            self.start_full_gossip();
        }
    }

    /// Pings a node, unless it owes an answer already, or has just given one.
    pub(crate) fn probe_member(&mut self, id: NodeId) {
        let recently = Nanos(self.options.node_timeout.0 / PING_DIVISOR);
        let is_due = |node: &Member| {
            node.ping_sent.is_none() && self.now.mono.since(node.pong_received.unwrap_or(Mono(0))) > recently
        };
        if id != self.my_id() && self.members.joined(id).is_some_and(is_due) {
            self.ping(id, GossipKind::Ping);
        }
    }

    /// Compares the sender's view of the cluster with this node's.
    pub(crate) fn compare_view(&mut self, header: &Header) {
        let now = self.now.mono;
        let mine = self.sparse_gossip.view;
        let is_compared = header.is_squall && !self.members.is_partial_mesh();
        let Some(node) = self.members.get_mut(header.sender) else { return };
        if !is_compared || header.view_digest == mine {
            node.view_differs_since = None;
            return;
        }
        // A short difference is news on its way. A lasting one means that one of the two has missed
        // something, which the few pings of sparse gossip might never bring.
        let since = *node.view_differs_since.get_or_insert(now);
        let timeout = Nanos(self.options.node_timeout.0 / 2).max(VIEW_DIFFERENCE_MIN);
        if now.since(since) > timeout {
            self.start_full_gossip();
        }
    }

    /// Sends this voter's suspicions to the watchers and replicas of each suspect at once. There they add up
    /// to a majority, without waiting for random gossip.
    pub(crate) fn report_suspects(&mut self) {
        let is_reporting =
            (self.sparse_gossip.is_active || self.has_quick_elections) && !self.members.is_partial_mesh();
        if !is_reporting || !self.members.me().is_voter() {
            return;
        }
        let suspects = self.members.restless_peers().filter(|node| node.health == Health::Suspected);
        let mut receivers = BTreeSet::new();
        for suspect in suspects {
            let watchers =
                self.members.ring_before(suspect.id).filter(|node| is_watchable(node)).take(WATCHED_MEMBERS);
            receivers.extend(watchers.chain(self.members.replicas_of(suspect.id)).map(|node| node.id));
        }
        receivers.remove(&self.my_id());
        if receivers.is_empty() {
            return;
        }
        self.sparse_gossip.reported_at = self.now.mono;
        self.broadcast_pong(|node| receivers.contains(&node.id));
    }

    /// Makes this node ping all others for a while. A partial mesh pings only the voters, to see whether it
    /// still has a majority.
    fn start_full_gossip(&mut self) {
        if self.members.is_partial_mesh() {
            return self.with_mesh(PartialMesh::doubt_majority);
        }
        self.sparse_gossip.full_gossip_until =
            self.now.mono + self.options.node_timeouts(FULL_GOSSIP_NODE_TIMEOUTS);
    }

    /// Pings a node even if it has failed, unless a ping is already waiting on a link to it.
    pub(crate) fn ping_even_if_failed(&mut self, id: NodeId) {
        if self.members.get(id).is_some_and(|node| node.outbound_link.is_none() || node.ping_sent.is_none()) {
            self.ping(id, GossipKind::Ping);
        }
    }
}

fn is_watchable(node: &Member) -> bool {
    node.has_joined() && !node.is_failed() && !node.host.is_empty()
}

/// Digest of all members, their primaries, and the slot count and epoch of each owner, in the order of ids.
/// Never zero.
fn view_digest(members: &Members) -> u64 {
    let mut digest = fnv::EMPTY;
    let mut add = |bytes: &[u8]| digest = fnv::extend(digest, bytes);
    for node in members.iter().filter(|node| node.has_joined()) {
        add(node.id.bytes());
        match node.primary {
            Some(primary) => add(primary.bytes()),
            None if node.slots.is_empty() => {}
            None => {
                add(&node.config_epoch.0.to_be_bytes());
                add(&(node.slots.len() as u16).to_be_bytes());
            }
        }
    }
    digest.max(1)
}
