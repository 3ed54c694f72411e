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

use crate::NodeId;
use crate::cluster::Cluster;
use crate::management::Message;
use crate::member::{Health, Member};
use crate::wire::Body;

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

impl Cluster {
    /// Tells the collectors which nodes owe this one an answer: at each change, and twice in a node timeout.
    pub(crate) fn report_doubts(&mut self) {
        let [_, doubted, suspected] = &self.partial_mesh.reporter.told;
        if self.sparse_gossip.doubted().is_empty() && doubted.is_empty() && suspected.is_empty() {
            return;
        }
        let is_suspected =
            |id: &NodeId| self.members.get(*id).is_some_and(|node| node.health == Health::Suspected);
        let (suspected, doubted) = self.sparse_gossip.doubted().iter().copied().partition(is_suspected);
        let answers = |node: &&Member| node.is_voter() && node.is_healthy() && !self.is_doubted(node);
        let collectors = self.members.iter().filter(answers).take(COLLECTORS).map(|node| node.id).collect();
        let (report, reporter) = ([collectors, doubted, suspected], &mut self.partial_mesh.reporter);
        if report == reporter.told && self.now.mono < reporter.repeat_at {
            return;
        }
        reporter.told.clone_from(&report);
        reporter.repeat_at = self.now.mono + Nanos(self.options.node_timeout.0 / 2);
        let ([mut collectors, doubted, suspected], myself) = (report, self.my_id());
        if collectors.contains(&myself) {
            collectors.retain(|id| *id != myself);
            self.relay_doubts(doubted.iter().chain(&suspected));
        }
        // A collector that has failed is doubted in its turn, and the next voter takes its place.
        collectors.iter().for_each(|id| self.probe_member(*id));
        self.multicast(&Body::Management(Message::Doubts { doubted, suspected }.encode()), collectors);
    }

    /// At a collector.
    pub(crate) fn collect_doubts(&mut self, sender: NodeId, doubted: &[NodeId], mut suspected: Vec<NodeId>) {
        self.relay_doubts(doubted.iter().chain(&suspected));
        let missed: Vec<NodeId> = suspected.extract_if(.., |id| self.failed_since(*id).is_some()).collect();
        if !missed.is_empty() {
            self.multicast(&Body::Management(Message::Failed(missed).encode()), [sender]);
        }
        let is_voter = self.members.get(sender).is_some_and(Member::is_voter);
        suspected.retain(|id| is_voter && self.members.joined(*id).is_some());
        suspected.sort_unstable();
        suspected.dedup();
        let before = self.partial_mesh.collector.reports.remove(&sender).unwrap_or_default();
        for id in before.into_iter().filter(|id| suspected.binary_search(id).is_err()) {
            self.record_failure_report(sender, id, false);
        }
        suspected.iter().for_each(|id| self.record_failure_report(sender, *id, true));
        if !suspected.is_empty() {
            self.partial_mesh.collector.reports.insert(sender, suspected);
        }
    }

    fn relay_doubts<'a>(&mut self, nodes: impl Iterator<Item = &'a NodeId>) {
        let collector = &mut self.partial_mesh.collector;
        if self.now.mono >= collector.relayed_until {
            collector.relayed.clear();
            collector.reports.retain(|voter, _| self.members.joined(*voter).is_some());
            collector.relayed_until = self.now.mono + self.options.node_timeout;
        }
        for id in nodes {
            if !collector.relayed.contains(id)
                && self.members.joined(*id).is_some_and(|node| !node.is_failed())
            {
                collector.relayed.insert(*id);
                collector.doubted.push(*id);
            }
        }
    }

    /// Also in a full mesh, whose nodes may be collectors while the cluster grows beyond the limit.
    pub(crate) fn publish_findings(&mut self) {
        // Nothing can be sent while a new role is not on disk.
        let Collector { doubted, failed, .. } = &self.partial_mesh.collector;
        if doubted.is_empty() && failed.is_empty() || self.header().is_none() {
            return;
        }
        let Collector { doubted, failed, .. } = &mut self.partial_mesh.collector;
        let (doubted, failed) = (std::mem::take(doubted), std::mem::take(failed));
        if !doubted.is_empty() {
            self.probe_doubted(&doubted);
            self.broadcast(&Body::Management(Message::Doubted(doubted).encode()), Member::is_voter);
        }
        if !failed.is_empty() {
            self.broadcast(&Body::Management(Message::Failed(failed).encode()), |_| true);
        }
    }

    pub(crate) fn probe_doubted(&mut self, nodes: &[NodeId]) {
        for id in nodes {
            if self.failed_since(*id).is_none() {
                self.probe_member(*id);
            }
        }
    }
}
