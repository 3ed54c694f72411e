//! Failure detection. A node suspects a peer that has not answered for `cluster-node-timeout` (PFAIL). Gossip
//! spreads the suspicions; when a majority of primaries has one, the peer has failed (FAIL), and all nodes
//! are told.
//!
//! One node's suspicion is not enough, or a single broken link would replace a primary that all others reach.
//!
//! Where all voters are Squall nodes, refused connections count as well, because a running process does not
//! refuse them. They have to last for a while, so that a quick restart is no failure, and the majority still
//! has to agree.

use squall_base::LogLevel;
use squall_clock::Nanos;

use crate::NodeId;
use crate::cluster::Cluster;
use crate::member::{Health, Member};
use crate::probes::ClusterProbe;
use crate::wire::Body;

/// How long a failure report counts, in node timeouts.
const REPORT_VALIDITY_NODE_TIMEOUTS: u64 = 2;
/// FAIL is cleared when a primary answers again and no replica took over within this many node timeouts.
const FAIL_UNDO_NODE_TIMEOUTS: u64 = 2;
/// For how long connections must be refused: the node timeout divided by this number, within these bounds.
const REFUSAL_TIMEOUT_DIVISOR: u64 = 10;
const REFUSAL_TIMEOUT_MIN: Nanos = Nanos::from_millis(500);
const REFUSAL_TIMEOUT_MAX: Nanos = Nanos::from_secs(3);
/// How often FAIL is sent again while the failed node owns slots.
const TICKS_PER_REPEAT: u64 = 10;

impl Cluster {
    /// Suspects the members that have not answered in time, and fails those for which a majority has
    /// reported.
    pub(crate) fn suspect_silent_members(&mut self) {
        let timeout = self.options.node_timeout;
        let refusal_timeout = Nanos(timeout.0 / REFUSAL_TIMEOUT_DIVISOR)
            .clamp(REFUSAL_TIMEOUT_MIN, REFUSAL_TIMEOUT_MAX)
            .min(timeout);
        let now = self.now.mono;
        let is_silent = |node: &&Member| {
            let refused = node.refused_since.is_some_and(|since| now.since(since) > refusal_timeout);
            self.silence_of(node) > timeout
                || (self.options.quick_failover && self.has_quick_elections && refused)
        };
        let healthy = self.members.restless_peers().filter(|node| node.has_joined() && node.is_healthy());
        let silent: Vec<NodeId> = healthy.filter(is_silent).map(|node| node.id).collect();
        for id in &silent {
            self.probes.insert(ClusterProbe::Suspected);
            self.log(LogLevel::Debug, format!("*** NODE {id} possibly failing"));
            self.members.known_mut(*id).health = Health::Suspected;
        }
        if !silent.is_empty() {
            self.update_doubted();
            self.report_suspects();
        }
        if self.members.me().is_voter() && self.members.quorum() == 1 {
            // The only voter is a majority by itself, and gets no reports from others.
            for id in &silent {
                self.mark_failed_if_quorum(*id);
            }
        }
        let suspected = self.members.restless_peers().filter(|node| node.health == Health::Suspected);
        let suspected: Vec<NodeId> = suspected.map(|node| node.id).collect();
        for id in suspected {
            self.mark_failed_if_quorum(id);
        }
    }

    /// Stores a voter's report that a node is failing, or removes it when the voter finds the node healthy.
    pub(crate) fn record_failure_report(&mut self, voter: NodeId, id: NodeId, silent: bool) {
        let now = self.now.mono;
        let Some(node) = self.members.get_mut(id) else { return };
        if silent {
            node.failure_reports.insert(voter, now);
            self.mark_failed_if_quorum(id);
        } else {
            node.failure_reports.remove(&voter);
        }
    }

    /// Marks a suspected node as failed if enough voters report it, this node included.
    fn mark_failed_if_quorum(&mut self, id: NodeId) {
        let now = self.now.mono;
        let validity = self.options.node_timeouts(REPORT_VALIDITY_NODE_TIMEOUTS);
        let needed = self.members.quorum();
        let my_report = usize::from(self.members.me().is_voter());
        let is_partial_mesh = self.members.is_partial_mesh();
        let Some(node) = self.members.get_mut(id) else { return };
        // This node has to suspect the node itself, since its own report is counted. In a partial mesh, too
        // few reports end the check early: a collector would otherwise go through all of them for each one
        // that comes.
        if node.health != Health::Suspected
            || is_partial_mesh && node.failure_reports.len() + my_report < needed
        {
            return;
        }
        // Reports expire, or short outages that different voters saw at different times would add up to a
        // majority. They last two node timeouts, because the voters notice the same outage at different
        // times.
        node.failure_reports.retain(|_, reported| now.since(*reported) <= validity);
        if node.failure_reports.len() + my_report < needed {
            return;
        }
        node.health = Health::Failed { since: now };
        self.probes.insert(ClusterProbe::Failed);
        self.notice(format!("Marking node {id} as failing (quorum reached)."));
        self.durability.save_soon();
        // A collector sends one message for all nodes that have failed in a tick.
        if is_partial_mesh {
            self.partial_mesh.collector.failed.push(id)
        } else {
            self.broadcast(&Body::Fail(id), |_| true)
        }
        self.update_availability();
    }

    /// Handles FAIL: `teller` has seen that a majority suspects the node `id`. This node believes that
    /// without a suspicion of its own, so that voters and replicas agree at once.
    pub(crate) fn handle_fail(&mut self, teller: NodeId, id: NodeId) {
        let now = self.now.mono;
        // FAIL ends with an answer to a ping. This node does not ping itself, so it would stay failed.
        if id == self.my_id() {
            return;
        }
        let Some(node) = self.members.get_mut(id) else { return };
        // A repeated FAIL must not renew the time of the failure, or the failure would never grow old enough
        // to be cleared.
        if node.is_failed() || !node.has_joined() {
            return;
        }
        node.health = Health::Failed { since: now };
        self.probes.insert(ClusterProbe::FailMessageReceived);
        self.notice(format!("FAIL message received from {teller} about {id}"));
        self.durability.save_soon();
        self.update_availability();
    }

    /// Handles the answer of a failed node. Its FAIL ends at once, unless a replica may be replacing it.
    pub(crate) fn clear_failure(&mut self, id: NodeId) {
        let now = self.now.mono;
        let undo_timeout = self.options.node_timeouts(FAIL_UNDO_NODE_TIMEOUTS);
        let Some(node) = self.members.get(id) else { return };
        let Health::Failed { since } = node.health else { return };
        // An owner of slots stays failed for a while, so that an election can finish. Otherwise a primary
        // that answers only now and then would have the votes refused each time, and would never be replaced.
        let has_successor = self.members.replicas_of(id).any(|replica| !replica.is_failed());
        if node.is_primary() && !node.slots.is_empty() && has_successor && now.since(since) <= undo_timeout {
            return;
        }
        self.members.known_mut(id).health = Health::Ok;
        self.probes.insert(ClusterProbe::FailureCleared);
        self.notice(format!("Clear FAIL state for node {id}: it is reachable again"));
        self.durability.save_soon();
        self.update_availability();
    }

    /// Repeats FAIL for owners of slots once a second. A replica that was cut off when it was first sent
    /// would otherwise stand only after it had collected a majority of reports itself.
    pub(crate) fn rebroadcast_failures(&mut self) {
        if !self.ticks.is_multiple_of(TICKS_PER_REPEAT) || !self.members.me().is_voter() {
            return;
        }
        // One voter does this for all: the healthy one with the smallest id.
        let first = self
            .members
            .owners()
            .filter(|node| node.is_voter() && node.is_healthy())
            .map(|node| node.id)
            .min();
        if first != Some(self.my_id()) {
            return;
        }
        let is_current = |node: &&Member| !node.slots.is_empty() && self.has_current_failure(node.id);
        let failed: Vec<NodeId> = self.members.peers().filter(is_current).map(|node| node.id).collect();
        for id in failed {
            self.broadcast(&Body::Fail(id), |_| true);
        }
    }

    /// Whether this node's FAIL for `id` is recent enough to be sent to others. Otherwise:
    ///
    /// 1. The voters A and B hold each other for failed after a partition, which has ended.
    /// 2. Each repeats FAIL for the other, and all nodes mark both as failed anew.
    /// 3. The cluster stays down on a healthy network.
    ///
    /// So the node must not have answered since, and the failure must be neither old nor read from
    /// nodes.conf.
    pub(crate) fn has_current_failure(&self, id: NodeId) -> bool {
        let answered = self.members.get(id).and_then(|node| node.pong_received);
        self.members.failed_since(id).is_some_and(|since| {
            answered <= Some(since)
                && since > self.started
                && self.now.mono.since(since) <= self.options.node_timeouts(REPORT_VALIDITY_NODE_TIMEOUTS)
        })
    }

    /// CLUSTER COUNT-FAILURE-REPORTS.
    pub fn failure_reports(&self, id: NodeId) -> Option<usize> {
        let validity = self.options.node_timeouts(REPORT_VALIDITY_NODE_TIMEOUTS);
        let now = self.now.mono;
        let node = self.members.get(id)?;
        Some(node.failure_reports.values().filter(|reported| now.since(**reported) <= validity).count())
    }
}
