//! A large cluster that runs itself. Where every node has links to all others and tells them its news, the work grows
//! with the square of the nodes, and with the cube when a zone fails. Above `cluster-full-mesh-nodes-max`:
//!
//! - **Links are opened on demand**, and closed when they are idle. A node keeps those to its shard and to the few
//!   nodes that it watches. The manager keeps one to each node.
//! - **The manager passes news on** (`management/table.rs`). A node tells only its shard and the manager, except that
//!   it has won an election.
//! - **Three voters collect the failure reports** (`collectors`).
//! - **Shards elect one after the other** (`election/candidate.rs`).
//!
//! Votes, epochs and claims follow the same rules as in a full mesh, and no failover needs the manager.

mod collectors;

use squall_clock::{Mono, Nanos};

use self::collectors::{Collector, Reporter};
use crate::NodeId;
use crate::cluster::{Cluster, TICK};
use crate::event::BusLink;
use crate::links::{Direction, Link};
use crate::wire::GossipKind;

/// The nodes that owe an answer are looked at one tick later for so many of them, and once a second at least.
const RESTLESS_PER_TICK: u64 = 50;
/// Without any, they are looked at so often.
const RESTING_TICKS_PER_NODE_TIMEOUT: u64 = 30;
const TICKS_PER_SECOND: u64 = 10;
/// So many voters are pinged in one tick.
const PINGS_PER_TICK: usize = 64;
/// The node that has opened a link closes it after half a node timeout without a message, the other after so many.
const INBOUND_IDLE_NODE_TIMEOUTS: u64 = 4;

#[derive(Default)]
pub(crate) struct PartialMesh {
    pub collector: Collector,
    reporter: Reporter,
    /// The last tick that has looked at other nodes.
    last_watch: u64,
    /// The voters that this node is about to ping, and when it may ping all of them again.
    unpinged_voters: Vec<NodeId>,
    next_roll_call: Mono,
}

impl Cluster {
    pub(crate) fn is_partial_mesh(&self) -> bool {
        self.members.is_partial_mesh()
    }

    /// A node without `cluster-seeds` pings all others, so all return to the full mesh that it needs.
    pub(crate) fn choose_mesh(&mut self) {
        let founding = self.options.management.as_ref().filter(|_| self.members.assigned_slots() == 0);
        let nodes = self.members.len().max(founding.map_or(0, |options| options.founding_nodes));
        let is_large = nodes > self.options.full_mesh_nodes_max && self.cluster_id().is_some();
        self.members.set_partial_mesh(is_large && self.members.tally().unmanaged == 0);
    }

    /// Whether this tick looks at other nodes. A partial mesh passes over some: at rest, where there is nothing to do
    /// but to ping now and then, and while many nodes owe an answer, where a tick is long.
    pub(crate) fn is_watch_due(&mut self) -> bool {
        let mesh = &mut self.partial_mesh;
        let pause = match self.members.restless_len() as u64 {
            0 => self.options.node_timeout.0 / TICK.0 / RESTING_TICKS_PER_NODE_TIMEOUT,
            restless => 1 + restless / RESTLESS_PER_TICK,
        };
        let is_due = self.ticks - mesh.last_watch >= pause.min(TICKS_PER_SECOND);
        if is_due {
            mesh.last_watch = self.ticks;
        }
        is_due || !self.members.is_partial_mesh()
    }

    pub(crate) fn poll_partial_mesh(&mut self) {
        if self.members.me().is_primary() && self.availability.majority_since().is_none() {
            self.call_roll();
        }
        self.ping_voters();
        if self.ticks.is_multiple_of(TICKS_PER_SECOND) {
            self.close_idle_links();
            for id in self.sparse_gossip.shard().clone() {
                if self.failed_since(id).is_some() {
                    self.reach(id);
                }
            }
        }
    }

    /// Pings a node, also one that has failed.
    pub(crate) fn reach(&mut self, id: NodeId) {
        if self.members.get(id).is_some_and(|node| node.outbound_link.is_none() || node.ping_sent.is_none()) {
            self.ping(id, GossipKind::Ping);
        }
    }

    /// Nodes are silent, so this node may be in a minority. It matters only to an owner of slots.
    pub(crate) fn doubt_majority(&mut self) {
        if self.members.me().is_voter() {
            self.call_roll();
        }
    }

    /// Begins to ping all voters, at most once in a node timeout.
    fn call_roll(&mut self) {
        if self.now.mono >= self.partial_mesh.next_roll_call && self.members.voter_count() > 0 {
            self.partial_mesh.next_roll_call = self.now.mono + self.options.node_timeout;
            // Each node begins with other voters.
            let voters = self.members.ring_before(self.my_id()).filter(|node| node.is_voter());
            self.partial_mesh.unpinged_voters = voters.map(|node| node.id).collect();
        }
    }

    fn ping_voters(&mut self) {
        if !self.members.me().is_primary() {
            self.partial_mesh.unpinged_voters.clear();
        }
        // A voter that has spoken since the roll call began needs no ping.
        let began = Mono(self.partial_mesh.next_roll_call.0.saturating_sub(self.options.node_timeout.0));
        for _ in 0..PINGS_PER_TICK {
            let Some(id) = self.partial_mesh.unpinged_voters.pop() else { return };
            if self.members.get(id).is_some_and(|node| node.data_received < Some(began) && !node.is_failed())
            {
                self.probe_member(id);
            }
        }
    }

    fn close_idle_links(&mut self) {
        let (now, timeout, manages) = (self.now.mono, self.options.node_timeout, self.is_surveying());
        let is_idle = |link: &Link| match link.direction {
            Direction::Inbound => {
                now.since(link.used).0 / INBOUND_IDLE_NODE_TIMEOUTS > timeout.max(self.rest_period()).0
            }
            Direction::Outbound if now.since(link.used) <= Nanos(timeout.0 / 2) => false,
            // The link to a node that owes an answer is renewed by the rules for pings.
            Direction::Outbound => link
                .node
                .and_then(|id| self.members.get(id))
                .is_some_and(|node| node.is_failed() || node.ping_sent.is_none() && !manages),
        };
        let idle: Vec<(BusLink, Option<NodeId>)> =
            self.links.iter().filter(|(_, link)| is_idle(link)).map(|(id, link)| (id, link.node)).collect();
        for (link, node) in idle {
            let node = node.and_then(|id| self.members.get(id)).filter(|node| !node.is_failed());
            let way = node.map(|node| (node.id, node.is_dialled_by_name));
            self.close(link);
            // Being idle says nothing against the address.
            if let Some((id, by_name)) = way {
                self.members.get_mut(id).expect("looked up above").is_dialled_by_name = by_name;
            }
        }
    }
}
