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
use crate::cluster::{Cluster, TICK};
use crate::event::BusLink;
use crate::links::{Direction, Link};
use crate::management::{Message, rest_period};
use crate::{Member, Members, NodeId};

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
    events: Vec<MeshEvent>,
}

/// The mesh only reads the cluster, and asks for these changes.
enum MeshEvent {
    Probe(NodeId),
    Reach(NodeId),
    Send(Message, Vec<NodeId>),
    Broadcast(Message, fn(&Member) -> bool),
    /// What a voter says of a node.
    Suspects(NodeId, NodeId),
    Trusts(NodeId, NodeId),
    CloseIdle(BusLink, Option<NodeId>),
}

/// A node without `cluster-seeds` pings all others, so all return to the full mesh that it needs.
pub fn needs_partial_mesh(cluster: &Cluster) -> bool {
    let founding = cluster.options.management.as_ref().filter(|_| cluster.members.assigned_slots() == 0);
    let nodes = cluster.members.len().max(founding.map_or(0, |options| options.founding_nodes));
    let is_large = nodes > cluster.options.full_mesh_nodes_max && cluster.membership.cluster_id().is_some();
    is_large && cluster.members.tally().unmanaged == 0
}

impl PartialMesh {
    /// Whether this tick looks at other nodes. A partial mesh passes over some: at rest, where there is nothing to do
    /// but to ping now and then, and while many nodes owe an answer, where a tick is long.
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
            if cluster.members.me().is_primary() && cluster.availability.majority_since().is_none() {
                self.call_roll(cluster);
            }
            self.ping_voters(cluster);
        }
    }

    /// Nodes are silent, so this node may be in a minority. It matters only to an owner of slots.
    pub fn doubt_majority(&mut self, cluster: &Cluster) {
        if cluster.members.me().is_voter() {
            self.call_roll(cluster);
        }
    }

    /// Begins to ping all voters, at most once in a node timeout.
    fn call_roll(&mut self, cluster: &Cluster) {
        if cluster.now.mono >= self.next_roll_call && cluster.members.voter_count() > 0 {
            self.next_roll_call = cluster.now.mono + cluster.options.node_timeout;
            // Each node begins with other voters.
            let voters = cluster.members.ring_before(cluster.my_id()).filter(|node| node.is_voter());
            self.unpinged_voters = voters.map(|node| node.id).collect();
        }
    }

    fn ping_voters(&mut self, cluster: &Cluster) {
        if !cluster.members.me().is_primary() {
            self.unpinged_voters.clear();
        }
        // A voter that has spoken since the roll call began needs no ping.
        let began = Mono(self.next_roll_call.0.saturating_sub(cluster.options.node_timeout.0));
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
        let (now, timeout) = (cluster.now.mono, cluster.options.node_timeout);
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
    /// Gives the mesh an input, and carries out its events.
    pub(crate) fn tell_mesh(&mut self, input: impl FnOnce(&mut PartialMesh, &Cluster)) {
        let mut mesh = std::mem::take(&mut self.partial_mesh);
        input(&mut mesh, self);
        self.partial_mesh = mesh;
        for event in std::mem::take(&mut self.partial_mesh.events) {
            match event {
                MeshEvent::Probe(id) => self.probe_member(id),
                MeshEvent::Reach(id) => self.reach(id),
                MeshEvent::Send(message, to) => self.multicast(&message.body(), to),
                MeshEvent::Broadcast(message, wanted) => self.broadcast(&message.body(), wanted),
                MeshEvent::Suspects(voter, id) => self.record_failure_report(voter, id, true),
                MeshEvent::Trusts(voter, id) => self.record_failure_report(voter, id, false),
                MeshEvent::CloseIdle(link, node) => {
                    let node = node.and_then(|id| self.members.get(id)).filter(|node| !node.is_failed());
                    let way = node.map(|node| (node.id, node.is_dialled_by_name));
                    self.close(link);
                    // Being idle says nothing against the address.
                    if let Some((id, by_name)) = way {
                        self.members.known_mut(id).is_dialled_by_name = by_name;
                    }
                }
            }
        }
    }
}
