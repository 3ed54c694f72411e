//! Failure detection in a partial mesh. Each voter still judges by its own pings, and FAIL still takes a majority of
//! them. But the reports go to the collectors, the three voters with the smallest ids that answer, and each message
//! names many nodes. So a zone that fails causes about as many messages as a node.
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

#[derive(Default)]
pub(crate) struct Collector {
    /// The nodes that each voter suspects, by its latest report.
    reports: BTreeMap<NodeId, Vec<NodeId>>,
    /// The nodes that the voters were asked to ping, and when that is forgotten.
    relayed: BTreeSet<NodeId>,
    relayed_until: Mono,
    /// What the next tick tells.
    doubted: Vec<NodeId>,
    pub failed: Vec<NodeId>,
}

#[derive(Default)]
pub(super) struct Reporter {
    /// The collectors of the last report, and its doubted and suspected nodes.
    told: [Vec<NodeId>; 3],
    repeat_at: Mono,
}

impl PartialMesh {
    /// Tells the collectors which nodes owe this one an answer: at each change, and twice in a node timeout.
    pub fn report_doubts(&mut self, cluster: &Cluster) {
        let [_, doubted, suspected] = &self.reporter.told;
        if cluster.sparse_gossip.doubted().is_empty() && doubted.is_empty() && suspected.is_empty() {
            return;
        }
        let is_suspected =
            |id: &NodeId| cluster.members.get(*id).is_some_and(|node| node.health == Health::Suspected);
        let (suspected, doubted) = cluster.sparse_gossip.doubted().iter().copied().partition(is_suspected);
        let answers = |node: &&Member| node.is_voter() && node.is_healthy() && !cluster.is_doubted(node);
        let collectors =
            cluster.members.iter().filter(answers).take(COLLECTORS).map(|node| node.id).collect();
        let (report, reporter) = ([collectors, doubted, suspected], &mut self.reporter);
        if report == reporter.told && cluster.now.mono < reporter.repeat_at {
            return;
        }
        reporter.told.clone_from(&report);
        reporter.repeat_at = cluster.now.mono + Nanos(cluster.options.node_timeout.0 / 2);
        let ([mut collectors, doubted, suspected], myself) = (report, cluster.my_id());
        if collectors.contains(&myself) {
            collectors.retain(|id| *id != myself);
            self.relay_doubts(cluster, doubted.iter().chain(&suspected));
        }
        // A collector that has failed is doubted in its turn, and the next voter takes its place.
        collectors.iter().for_each(|id| self.events.push(MeshEvent::Probe(*id)));
        self.events.push(MeshEvent::Send(Message::Doubts { doubted, suspected }, collectors));
    }

    /// At a collector.
    pub fn collect_doubts(
        &mut self,
        cluster: &Cluster,
        sender: NodeId,
        doubted: &[NodeId],
        mut suspected: Vec<NodeId>,
    ) {
        self.relay_doubts(cluster, doubted.iter().chain(&suspected));
        let missed: Vec<NodeId> =
            suspected.extract_if(.., |id| cluster.members.failed_since(*id).is_some()).collect();
        if !missed.is_empty() {
            self.events.push(MeshEvent::Send(Message::Failed(missed), vec![sender]));
        }
        let is_voter = cluster.members.get(sender).is_some_and(Member::is_voter);
        suspected.retain(|id| is_voter && cluster.members.joined(*id).is_some());
        suspected.sort_unstable();
        suspected.dedup();
        let before = self.collector.reports.remove(&sender).unwrap_or_default();
        for id in before.into_iter().filter(|id| suspected.binary_search(id).is_err()) {
            self.events.push(MeshEvent::Trusts(sender, id));
        }
        self.events.extend(suspected.iter().map(|id| MeshEvent::Suspects(sender, *id)));
        if !suspected.is_empty() {
            self.collector.reports.insert(sender, suspected);
        }
    }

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

    /// Also in a full mesh, whose nodes may be collectors while the cluster grows beyond the limit.
    pub(super) fn publish_findings(&mut self, cluster: &Cluster) {
        // Nothing can be sent while a new role is not on disk.
        let Collector { doubted, failed, .. } = &self.collector;
        if doubted.is_empty() && failed.is_empty() || cluster.header().is_none() {
            return;
        }
        let Collector { doubted, failed, .. } = &mut self.collector;
        let (doubted, failed) = (std::mem::take(doubted), std::mem::take(failed));
        if !doubted.is_empty() {
            self.probe_doubted(cluster, &doubted);
            self.events.push(MeshEvent::Broadcast(Message::Doubted(doubted), Member::is_voter));
        }
        if !failed.is_empty() {
            self.events.push(MeshEvent::Broadcast(Message::Failed(failed), |_| true));
        }
    }

    pub fn probe_doubted(&mut self, cluster: &Cluster, nodes: &[NodeId]) {
        let living = nodes.iter().copied().filter(|id| cluster.members.failed_since(*id).is_none());
        self.events.extend(living.map(MeshEvent::Probe));
    }
}
