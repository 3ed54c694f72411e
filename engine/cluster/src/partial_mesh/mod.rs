//! A large cluster that runs itself. Where every node has links to all others and tells them its news, the
//! work grows with the square of the nodes, and with the cube when a zone fails. Above
//! `cluster-full-mesh-nodes-max`:
//!
//! - **Links are opened on demand**, and closed when they are idle. A node keeps those to its shard and to
//!   the few nodes that it watches. The manager keeps one to each node.
//! - **The manager passes news on** (`management/table.rs`). A node tells only its shard and the manager,
//!   except that it has won an election.
//! - **Three voters collect the failure reports** (`collectors`).
//! - **Shards elect one after the other** (`election/candidate.rs`).
//!
//! Votes, epochs and claims follow the same rules as in a full mesh, and no failover needs the manager.

mod collectors;

use squall_clock::{Mono, Nanos};

use self::collectors::{Collector, Reporter};
use crate::cluster::{Cluster, TICK};
use crate::event::BusLink;
use crate::links::{Direction, Link};
use crate::management::{Message, rest_period};
use crate::{Member, Members, NodeId};

/// The check of the nodes that owe an answer is put off by one tick for each this many of them, up to a
/// second.
const RESTLESS_PER_TICK: u64 = 50;
/// How often in a node timeout that check runs while no node owes an answer.
const RESTING_TICKS_PER_NODE_TIMEOUT: u64 = 30;
const TICKS_PER_SECOND: u64 = 10;
/// How many voters are pinged in one tick.
const PINGS_PER_TICK: usize = 64;
/// After how many idle node timeouts an inbound link is closed. Normally its opener closes it first, after
/// half a node timeout, so that no message is lost by the close.
const INBOUND_IDLE_NODE_TIMEOUTS: u64 = 4;

#[derive(Default)]
pub(crate) struct PartialMesh {
    pub collector: Collector,
    reporter: Reporter,
    /// The last tick that has looked at other nodes.
    last_watch: u64,
    /// The voters that this node is about to ping, and when it may ping all of them again.
    unpinged_voters: Vec<NodeId>,
    next_voter_pings: Mono,
    events: Vec<MeshEvent>,
}

/// The mesh only reads the cluster, and asks for these changes.
enum MeshEvent {
    Probe(NodeId),
    Reach(NodeId),
    Send(Message, Vec<NodeId>),
    Broadcast(Message, fn(&Member) -> bool),
    /// The first node, a voter, suspects the second.
    Suspects(NodeId, NodeId),
    /// The first node no longer suspects the second.
    Trusts(NodeId, NodeId),
    CloseIdle(BusLink, Option<NodeId>),
}

/// Whether the cluster is large enough for a partial mesh, and all its nodes are managed. A node without
/// `cluster-seeds` expects a full mesh, so all return to that for its sake.
pub fn needs_partial_mesh(cluster: &Cluster) -> bool {
    // A large cluster that is still forming counts with its expected size, so that it never builds the full
    // mesh first.
    let founding = cluster.options.management.as_ref().filter(|_| cluster.members.assigned_slots() == 0);
    let nodes = cluster.members.len().max(founding.map_or(0, |options| options.founding_nodes));
    let is_large = nodes > cluster.options.full_mesh_nodes_max && cluster.membership.cluster_id().is_some();
    is_large && cluster.members.tally().unmanaged == 0
}

impl PartialMesh {
    /// Whether this tick runs failure detection. A partial mesh skips some ticks: at rest, when there is
    /// little to do, and while many nodes owe an answer, when each run is expensive.
    pub fn is_watch_due(&mut self, members: &Members, node_timeout: Nanos, tick: u64) -> bool {
        let pause = match members.restless_len() as u64 {
            0 => node_timeout.0 / TICK.0 / RESTING_TICKS_PER_NODE_TIMEOUT,
            restless => 1 + restless / RESTLESS_PER_TICK,
        };
        let is_due = tick - self.last_watch >= pause.min(TICKS_PER_SECOND);
        if is_due {
            self.last_watch = tick;
        }
        is_due || !members.is_partial_mesh()
    }

    pub fn tick(&mut self, cluster: &Cluster) {
        self.publish_findings(cluster);
        if cluster.members.is_partial_mesh() {
            // A primary serves only after it has heard a majority, and would hear too few voters from its few
            // links.
            if cluster.members.me().is_primary() && cluster.availability.majority_since().is_none() {
                self.start_pinging_voters(cluster);
            }
            self.ping_voters(cluster);
        }
    }

    /// Pings all voters, because nodes are silent and this one may be in a minority. With its few links it
    /// would not notice that, and would go on accepting writes. Only an owner of slots needs to know.
    pub fn doubt_majority(&mut self, cluster: &Cluster) {
        if cluster.members.me().is_voter() {
            self.start_pinging_voters(cluster);
        }
    }

    /// Begins to ping all voters, at most once in a node timeout.
    fn start_pinging_voters(&mut self, cluster: &Cluster) {
        // A `cluster-node-timeout` that has been lowered applies at once.
        self.next_voter_pings = self.next_voter_pings.min(cluster.now.mono + cluster.options.node_timeout);
        if cluster.now.mono >= self.next_voter_pings && cluster.members.voter_count() > 0 {
            self.next_voter_pings = cluster.now.mono + cluster.options.node_timeout;
            // Each node begins with other voters, so that not all open their links to the same ones at once.
            let voters = cluster.members.ring_before(cluster.my_id()).filter(|node| node.is_voter());
            self.unpinged_voters = voters.map(|node| node.id).collect();
        }
    }

    fn ping_voters(&mut self, cluster: &Cluster) {
        if !cluster.members.me().is_primary() {
            self.unpinged_voters.clear();
        }
        // A voter that has spoken since the roll call began needs no ping.
        let began = Mono(self.next_voter_pings.0.saturating_sub(cluster.options.node_timeout.0));
        for _ in 0..PINGS_PER_TICK {
            let Some(id) = self.unpinged_voters.pop() else { return };
            if cluster
                .members
                .get(id)
                .is_some_and(|node| node.data_received < Some(began) && !node.is_failed())
            {
                self.events.push(MeshEvent::Probe(id));
            }
        }
    }

    /// Once a second: closes idle links, and tries the failed nodes of this shard again.
    pub fn review_links(&mut self, cluster: &Cluster) {
        if !cluster.ticks.is_multiple_of(TICKS_PER_SECOND) {
            return;
        }
        let now = cluster.now.mono;
        let timeout = cluster.options.node_timeout;
        let manages = cluster.management().is_surveying();
        let is_idle = |link: &Link| match link.direction {
            Direction::Inbound => {
                now.since(link.used).0 / INBOUND_IDLE_NODE_TIMEOUTS > timeout.max(rest_period(cluster)).0
            }
            Direction::Outbound if now.since(link.used) <= Nanos(timeout.0 / 2) => false,
            // The link to a node that owes an answer is renewed by the rules for pings.
            Direction::Outbound => link
                .node
                .and_then(|id| cluster.members.get(id))
                .is_some_and(|node| node.is_failed() || node.ping_sent.is_none() && !manages),
        };
        let idle = cluster.links.iter().filter(|(_, link)| is_idle(link));
        self.events.extend(idle.map(|(id, link)| MeshEvent::CloseIdle(id, link.node)));
        let has_failed = |id: &NodeId| cluster.members.failed_since(*id).is_some();
        self.events
            .extend(cluster.sparse_gossip.shard().iter().copied().filter(has_failed).map(MeshEvent::Reach));
    }
}

impl Cluster {
    /// Calls `input` with the mesh and a read-only cluster, and then carries out the events that it has asked
    /// for.
    pub(crate) fn with_mesh(&mut self, input: impl FnOnce(&mut PartialMesh, &Cluster)) {
        let mut mesh = std::mem::take(&mut self.partial_mesh);
        input(&mut mesh, self);
        self.partial_mesh = mesh;
        for event in std::mem::take(&mut self.partial_mesh.events) {
            match event {
                MeshEvent::Probe(id) => self.probe_member(id),
                MeshEvent::Reach(id) => self.ping_even_if_failed(id),
                MeshEvent::Send(message, to) => self.multicast(&message.body(), to),
                MeshEvent::Broadcast(message, wanted) => self.broadcast(&message.body(), wanted),
                MeshEvent::Suspects(voter, id) => self.record_failure_report(voter, id, true),
                MeshEvent::Trusts(voter, id) => self.record_failure_report(voter, id, false),
                MeshEvent::CloseIdle(link, node) => {
                    let node = node.and_then(|id| self.members.get(id)).filter(|node| !node.is_failed());
                    let way = node.map(|node| (node.id, node.is_dialled_by_name));
                    self.close(link);
                    // `close` switches between address and hostname for the next attempt. An idle link is no
                    // reason for that.
                    if let Some((id, by_name)) = way {
                        self.members.known_mut(id).is_dialled_by_name = by_name;
                    }
                }
            }
        }
    }
}
