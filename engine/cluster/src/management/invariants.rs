//! What holds for the founding of a cluster, and for each round of the manager.

use std::collections::BTreeMap;

use squall_clock::Mono;
use squall_planner::Presence;

use super::Management;
use super::survey::Decision;
use crate::invariants::{Checked, ensure};
use crate::{Cluster, ClusterId, JoinState};

/// Management at the end of the last turn.
#[derive(Default)]
pub(crate) struct Observed {
    cluster_id: Option<ClusterId>,
    followers: usize,
    /// Zero before the first turn.
    members: usize,
    ticks: u64,
    decided_at: Mono,
}

impl Management {
    pub(crate) fn check_invariants(&self, cluster: &Cluster, observed: &mut Observed) -> Checked {
        let decision = self.survey.as_ref().and_then(|survey| survey.decision.as_ref());
        let after = Observed {
            cluster_id: cluster.membership.cluster_id(),
            followers: self.founding.followers.len(),
            members: cluster.members.len(),
            ticks: cluster.ticks,
            decided_at: decision.map_or(Mono(0), |decision| decision.at),
        };
        let before = std::mem::replace(observed, after);
        match before.cluster_id {
            Some(id) => {
                ensure(id.is_made_up() || observed.cluster_id == Some(id), "a node stays in its cluster")?
            }
            None if before.members > 0 => self.check_newcomer(cluster, &before)?,
            None => {}
        }
        decision.filter(|it| it.at != before.decided_at).map_or(Ok(()), |it| check_decision(it, cluster))
    }

    /// A node that had no cluster before this turn.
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

fn check_decision(Decision { at, census, reports, plan }: &Decision, cluster: &Cluster) -> Checked {
    let (view, policy) = (&census.view, cluster.options.policy());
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
