//! Failure detection in a partial mesh. Each voter still judges by its own pings, and FAIL still takes a
//! majority of them. But the reports go to the collectors, the three voters with the smallest ids that
//! answer, and each message names many nodes. So a zone that fails causes about as many messages as a node.
//!
//! ```text
//! watcher   -- Doubts -->  collectors  -- Doubted -->  voters, which ping these nodes
//! voters    -- Doubts -->  collectors  -- Failed  -->  all nodes
//! ```

use std::collections::{BTreeMap, BTreeSet};

use squall_clock::{Mono, Nanos};

use super::{MeshEvent, PartialMesh};
use crate::NodeId;
use crate::cluster::Cluster;
use crate::management::Message;
use crate::member::{Health, Member};

const COLLECTORS: usize = 3;

/// The state of a node as a collector.
#[derive(Default)]
pub(crate) struct Collector {
    /// The nodes that each voter suspects, by its latest report.
    reports: BTreeMap<NodeId, Vec<NodeId>>,
    /// The nodes that the voters were asked to ping. Until `relayed_until` they are not asked again.
    relayed: BTreeSet<NodeId>,
    relayed_until: Mono,
    /// The nodes that the next tick asks the voters to ping.
    doubted: Vec<NodeId>,
    /// The nodes that the next tick announces as failed.
    pub failed: Vec<NodeId>,
}

/// The state of a node as one that reports to the collectors.
#[derive(Default)]
pub(super) struct Reporter {
    last_report: DoubtReport,
    repeat_at: Mono,
}

/// What a node has reported, and to whom.
#[derive(Clone, Default, PartialEq)]
struct DoubtReport {
    collectors: Vec<NodeId>,
    doubted: Vec<NodeId>,
    suspected: Vec<NodeId>,
}

impl PartialMesh {
    /// Tells the collectors which nodes owe this one an answer. That is done at each change, and repeated
    /// twice in a node timeout, because reports expire and messages get lost.
    pub fn report_doubts(&mut self, cluster: &Cluster) {
        let DoubtReport { doubted, suspected, .. } = &self.reporter.last_report;
        if cluster.sparse_gossip.doubted().is_empty() && doubted.is_empty() && suspected.is_empty() {
            return;
        }
        let is_suspected =
            |id: &NodeId| cluster.members.get(*id).is_some_and(|node| node.health == Health::Suspected);
        let (suspected, doubted) = cluster.sparse_gossip.doubted().iter().copied().partition(is_suspected);
        let answers = |node: &&Member| node.is_voter() && node.is_healthy() && !cluster.is_doubted(node);
        let collectors =
            cluster.members.iter().filter(answers).take(COLLECTORS).map(|node| node.id).collect();
        let report = DoubtReport { collectors, doubted, suspected };
        let reporter = &mut self.reporter;
        // A `cluster-node-timeout` that has been lowered applies at once.
        reporter.repeat_at =
            reporter.repeat_at.min(cluster.now.mono + Nanos(cluster.options.node_timeout.0 / 2));
        if report == reporter.last_report && cluster.now.mono < reporter.repeat_at {
            return;
        }
        reporter.last_report.clone_from(&report);
        reporter.repeat_at = cluster.now.mono + Nanos(cluster.options.node_timeout.0 / 2);
        let DoubtReport { mut collectors, doubted, suspected } = report;
        let myself = cluster.my_id();
        if collectors.contains(&myself) {
            collectors.retain(|id| *id != myself);
            self.relay_doubts(cluster, doubted.iter().chain(&suspected));
        }
        // The collectors are pinged too. One that has failed is then doubted in its turn, and the next voter
        // takes its place.
        for id in &collectors {
            self.events.push(MeshEvent::Probe(*id));
        }
        self.events.push(MeshEvent::Send(Message::Doubts { doubted, suspected }, collectors));
    }

    /// Handles a node's report at a collector.
    pub fn collect_doubts(
        &mut self,
        cluster: &Cluster,
        sender: NodeId,
        doubted: &[NodeId],
        mut suspected: Vec<NodeId>,
    ) {
        self.relay_doubts(cluster, doubted.iter().chain(&suspected));
        // A node that merely suspects a failed one has missed the announcement, and is told again.
        let missed: Vec<NodeId> =
            suspected.extract_if(.., |id| cluster.members.failed_since(*id).is_some()).collect();
        if !missed.is_empty() {
            self.events.push(MeshEvent::Send(Message::Failed(missed), vec![sender]));
        }
        // Any node's doubts make the voters ping, but only a voter's suspicion counts for the majority.
        let is_voter = cluster.members.get(sender).is_some_and(Member::is_voter);
        suspected.retain(|id| is_voter && cluster.members.joined(*id).is_some());
        suspected.sort_unstable();
        suspected.dedup();
        // A report is complete: a node that it no longer names has answered.
        let before = self.collector.reports.remove(&sender).unwrap_or_default();
        for id in before.into_iter().filter(|id| suspected.binary_search(id).is_err()) {
            self.events.push(MeshEvent::Trusts(sender, id));
        }
        self.events.extend(suspected.iter().map(|id| MeshEvent::Suspects(sender, *id)));
        if !suspected.is_empty() {
            self.collector.reports.insert(sender, suspected);
        }
    }

    /// Queues these nodes for the voters to ping. Most voters do not watch them, and would otherwise never
    /// suspect them.
    fn relay_doubts<'a>(&mut self, cluster: &Cluster, nodes: impl Iterator<Item = &'a NodeId>) {
        let collector = &mut self.collector;
        if cluster.now.mono >= collector.relayed_until {
            collector.relayed.clear();
            collector.reports.retain(|voter, _| cluster.members.joined(*voter).is_some());
            collector.relayed_until = cluster.now.mono + cluster.options.node_timeout;
        }
        for id in nodes {
            if !collector.relayed.contains(id)
                && cluster.members.joined(*id).is_some_and(|node| !node.is_failed())
            {
                collector.relayed.insert(*id);
                collector.doubted.push(*id);
            }
        }
    }

    /// Sends what this collector has queued. That is done in a full mesh too, whose nodes may be collectors
    /// for others that have already seen the cluster grow beyond the limit.
    pub(super) fn publish_findings(&mut self, cluster: &Cluster) {
        // Nothing can be sent while a new role is not on disk, so the queues are kept until then.
        let Collector { doubted, failed, .. } = &self.collector;
        if doubted.is_empty() && failed.is_empty() || cluster.header().is_none() {
            return;
        }
        let Collector { doubted, failed, .. } = &mut self.collector;
        let doubted = std::mem::take(doubted);
        let failed = std::mem::take(failed);
        if !doubted.is_empty() {
            self.probe_doubted(cluster, &doubted);
            self.events.push(MeshEvent::Broadcast(Message::Doubted(doubted), Member::is_voter));
        }
        if !failed.is_empty() {
            self.events.push(MeshEvent::Broadcast(Message::Failed(failed), |_| true));
        }
    }

    /// Pings the nodes that a collector has named, so that this node judges them by itself.
    pub fn probe_doubted(&mut self, cluster: &Cluster, nodes: &[NodeId]) {
        let living = nodes.iter().copied().filter(|id| cluster.members.failed_since(*id).is_none());
        self.events.extend(living.map(MeshEvent::Probe));
    }
}
