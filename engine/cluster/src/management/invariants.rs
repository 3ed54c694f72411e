//! What holds for the founding of a cluster, for its members, and for each round of the manager.

use std::collections::BTreeMap;

use squall_base::invariants::{Checked, ensure};
use squall_clock::Mono;
use squall_planner::Presence;

use super::Management;
use super::survey::Decision;
use crate::{Cluster, ClusterId, JoinState, Member};

/// Within how many ticks management has to notice a change of the table.
const LAG_TICKS_MAX: u64 = 20;

/// Management at the end of the last turn.
#[derive(Default)]
pub(crate) struct Observed {
    cluster_id: Option<ClusterId>,
    followers: usize,
    /// The size of the table. Zero before the first turn.
    members: usize,
    joined: usize,
    received: u64,
    /// Whether this node is at its `maxmemory`, and evicts nothing.
    is_full: bool,
    /// The end of the rest after a move. Each accepted order to take slots advances it, which is how such an
    /// order is noticed.
    rests_until: Mono,
    /// The tick since which this replica can neither be elected nor is about to take over.
    stuck_since: Option<u64>,
    ticks: u64,
    decided_at: Mono,
}

impl Management {
    /// Checks management after a turn. `received` counts all messages of the bus.
    pub(crate) fn check_invariants(
        &self,
        cluster: &Cluster,
        received: u64,
        observed: &mut Observed,
    ) -> Checked {
        let decision = self.survey.as_ref().and_then(|survey| survey.decision.as_ref());
        let is_full = self
            .facts
            .as_ref()
            .is_some_and(|it| it.memory_bytes_max.is_some_and(|max| it.memory_bytes >= max));
        let is_stuck =
            self.facts.is_some() && self.without_majority_since.is_none() && is_unelectable(cluster);
        let after = Observed {
            cluster_id: cluster.membership.cluster_id(),
            followers: self.founding.followers.len(),
            members: cluster.members.len(),
            joined: cluster.members.tally().joined,
            received,
            is_full: is_full && !cluster.options.policy().evicts,
            rests_until: self.orders.rests_until,
            stuck_since: is_stuck.then(|| observed.stuck_since.unwrap_or(cluster.ticks)),
            ticks: cluster.ticks,
            decided_at: decision.map_or(Mono(0), |decision| decision.at),
        };
        let before = std::mem::replace(observed, after);
        match before.cluster_id {
            Some(id) => check_member(id, &before, observed)?,
            None if before.members > 0 => self.check_newcomer(cluster, &before)?,
            None => {}
        }
        decision.filter(|it| it.at != before.decided_at).map_or(Ok(()), |it| check_decision(it, cluster))
    }

    /// Checks a node that had no cluster before this turn.
    fn check_newcomer(&self, cluster: &Cluster, before: &Observed) -> Checked {
        let has_keys = self.facts.as_ref().is_some_and(|facts| facts.has_keys);
        if cluster.membership.is_founder() {
            let expected = cluster.options.policy().founding_nodes;
            ensure(before.followers + 1 >= expected, "a founder has the promises of cluster-expect nodes")?;
            ensure(
                self.seeds.asked.values().all(|seed| seed.answer.is_some()),
                "a founder has heard all seeds",
            )?;
            return ensure(!has_keys, "a founder is empty");
        }
        // What begins in a tick is not an operator's MEET.
        let meeting = JoinState::Handshake { since: cluster.now.mono, meet: true };
        let begins_to_join = cluster.ticks > before.ticks
            && cluster.members.len() > before.members
            && cluster.membership.cluster_id().is_none()
            && cluster.members.peers().any(|node| node.join_state == meeting);
        ensure(!(begins_to_join && has_keys), "a node with keys of its own joins no cluster by itself")
    }
}

/// Checks a node that belonged to the cluster `id` before this turn.
fn check_member(id: ClusterId, before: &Observed, after: &Observed) -> Checked {
    if after.cluster_id != Some(id) {
        ensure(id.is_made_up(), "a node stays in its cluster")?;
        let ends_handshake = after.received == before.received + 1
            && after.joined > before.joined
            && after.members - after.joined < before.members - before.joined;
        ensure(!ends_handshake, "a stranger does not change the id of a cluster")?;
    }
    ensure(
        !(before.is_full && after.is_full) || after.rests_until <= before.rests_until,
        "a full node takes no slots from the manager",
    )?;
    ensure(
        after.stuck_since.is_none_or(|since| after.ticks - since <= LAG_TICKS_MAX),
        "no replica waits for an election that cannot happen",
    )
}

/// Whether this replica could serve its shard and hears all nodes that are left, but most voters are gone for
/// good.
fn is_unelectable(cluster: &Cluster) -> bool {
    let members = &cluster.members;
    let is_lost_voter = |node: &Member| node.is_voter() && node.has_vanished();
    members.my_primary().is_some_and(is_lost_voter)
        && cluster.replication.has_synced
        && cluster.group.is_none()
        && !(cluster.options.no_failover || cluster.is_forgotten() || members.is_partial_mesh())
        && members.iter().all(|node| node.is_healthy() || node.has_vanished())
        && 2 * members.owners().filter(|node| is_lost_voter(node)).count() > members.voter_count()
}

/// Checks a new plan, and the view from which it was made.
fn check_decision(Decision { at, census, reports, plan }: &Decision, cluster: &Cluster) -> Checked {
    let view = &census.view;
    let policy = cluster.options.policy();
    ensure(!policy.is_paused && reports.values().all(|it| !it.is_paused), "a paused manager makes no plan")?;
    ensure(reports.values().all(|it| !it.has_open_slots), "no plan is made while an operator moves slots")?;
    ensure(
        reports.values().all(|it| !(it.is_founder && it.is_draining)),
        "a founder takes the slots before it drains",
    )?;
    let has_slots = view.shards.iter().any(|shard| !shard.slots.is_empty());
    ensure(
        has_slots || view.founder.is_some() || policy.discards_lost_slots,
        "only the founder plans for a cluster without slots",
    )?;
    let mut zones = BTreeMap::new();
    for (id, node) in census.ids.iter().zip(&view.nodes) {
        let Some(member) = cluster.members.get(*id) else { continue };
        if node.is_zone_named {
            let zone = zones.entry(&member.announced.zone).or_insert(&node.zone);
            ensure(**zone == node.zone, "the nodes of a zone share one in the plan")?;
        }
        let failed = cluster.members.failed_since(*id).filter(|_| node.presence == Presence::Overdue);
        ensure(
            failed.is_none_or(|since| at.since(since) >= policy.replace_after),
            "a failed node keeps its place for cluster-replace-after",
        )?;
    }
    plan.check_invariants(view)
}
