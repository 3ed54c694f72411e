//! The checks of a cluster. The final owners of slots, and violations during the run: two owners of one slot, two
//! claims of a slot under one epoch, two votes in one epoch, cycles of replicas, nodes that are suspected after the
//! cluster has recovered, and members that no operator has added.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde_json::{Value, json};
use squall_clock::Nanos;
use squall_sim::checkers::{
    ClusterView, ObservedView, double_votes, epoch_conflicts, owner_conflicts, replicas_of_replicas,
    replication_cycles, unexpected_members,
};

use crate::excuses::{Excuse, Excuses};
use crate::measures::managed_checks;
use crate::run::run_record::RunRecord;

#[derive(Clone, Debug, Default)]
pub struct ClusterChecks {
    /// `None` if the cluster did not converge.
    pub(crate) final_membership: Option<FinalMembership>,
    pub(crate) owner_conflicts: Vec<String>,
    pub(crate) epoch_conflicts: Vec<String>,
    pub(crate) double_votes: Vec<String>,
    pub(crate) cycles: Vec<String>,
    pub(crate) false_suspicions: Vec<String>,
    /// Of a cluster that runs itself.
    harmful_steps: Vec<String>,
    pub(crate) unexpected_members: u64,
    pub(crate) members: u64,
    /// Primaries without slots.
    pub(crate) idle_primaries: u64,
    pub(crate) votes: u64,
    /// Slots that belong to another shard than at the beginning.
    pub(crate) moved_slots: u64,
    pub(crate) initial_epoch: u64,
    pub(crate) excuses: Excuses,
}

/// The members after convergence, as all nodes see them.
#[derive(Clone, Debug)]
pub(crate) struct FinalMembership {
    pub(crate) epoch: u64,
    pub(crate) members: Vec<MemberState>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct MemberState {
    pub(crate) node: String,
    pub(crate) primary: Option<String>,
    pub(crate) epoch: u64,
    pub(crate) slots: Vec<(u16, u16)>,
}

impl ClusterChecks {
    pub(crate) fn check(record: &RunRecord) -> ClusterChecks {
        let views = views(record);
        let rest = &record.final_views;
        let names: BTreeMap<&str, &str> =
            views.iter().chain(rest).map(|one| (one.view.myself.as_str(), one.node.as_str())).collect();
        let name = |id: &str| names.get(id).map_or_else(|| id.to_owned(), |name| (*name).to_owned());
        // A node that knows only itself is outside the cluster, like a spare that nobody has met or a node after
        // CLUSTER RESET. Its final view has no owners, and must not count as a conflict with those of the members.
        let met: Vec<ObservedView> =
            rest.iter().filter(|observed| observed.view.members.len() > 1).cloned().collect();
        let owners = owner_conflicts(&met);
        // A node that was no member at the start may have chosen slots and an epoch before it knew the cluster. Its
        // conflicts are therefore no violations, and are counted as an excuse below.
        let is_member = |one: &&ObservedView| record.initial_members.contains(&one.view.myself);
        let claims: Vec<ObservedView> = views.iter().filter(is_member).cloned().collect();
        let conflicting_claims = epoch_conflicts(&claims);
        let mut excuses = Excuses::default();
        // The clusters of two sites rightly claim the same slots.
        if record.samples.iter().all(|sample| sample.state.site.is_none()) {
            let of_all_nodes = epoch_conflicts(&views).len();
            excuses.grant(Excuse::LaterMember, of_all_nodes.saturating_sub(conflicting_claims.len()));
        }
        // Suspicions that only the time for reconnecting explains are counted as an excuse.
        let suspected = false_suspicions(&views, record, RECONNECTION);
        let suspected_at_once = false_suspicions(&views, record, Nanos::ZERO);
        excuses.grant(Excuse::Reconnecting, suspected_at_once.difference(&suspected).count());
        let harmful_steps = managed_checks::violations(record, &mut excuses);
        // A cycle of replicas is wrong at any time. A chain of them is normal while news of a failover spreads, so it
        // is wrong only in the final views.
        let round =
            replication_cycles(&views).into_iter().chain(replicas_of_replicas(&met)).map(|(node, _)| node);
        let round: BTreeSet<String> = round.collect();
        let at_rest = met.first().map(|observed| FinalMembership::from_view(&observed.view, name));
        ClusterChecks {
            owner_conflicts: owners
                .into_iter()
                .map(|(one, other, slot)| format!("{one} and {other} name different owners of slot {slot}"))
                .collect(),
            epoch_conflicts: conflicting_claims
                .into_iter()
                .map(|(slot, epoch, one, other)| {
                    format!(
                        "{} and {} both claimed slot {slot} under epoch {epoch}",
                        name(&one),
                        name(&other)
                    )
                })
                .collect(),
            double_votes: double_votes(&record.votes)
                .into_iter()
                .map(|(voter, epoch)| format!("{} voted for two candidates in epoch {epoch}", name(&voter)))
                .collect(),
            cycles: round.into_iter().map(|node| format!("{node} saw replicas follow replicas")).collect(),
            false_suspicions: suspected
                .into_iter()
                .map(|id| format!("{} counted as failing when the cluster had recovered", name(id)))
                .collect(),
            harmful_steps,
            excuses,
            members: at_rest.as_ref().map_or(0, |rest| rest.members.len() as u64),
            idle_primaries: at_rest.as_ref().map_or(0, FinalMembership::idle_primaries),
            unexpected_members: unexpected_members(&met, &record.initial_members).len() as u64,
            votes: record.votes.len() as u64,
            moved_slots: moved_slots(&views, &met),
            final_membership: at_rest,
            // A spare node begins with an epoch of its own.
            initial_epoch: views
                .iter()
                .find(|one| one.view.members.len() > 1)
                .map_or(0, |one| one.view.current_epoch),
        }
    }

    /// Descriptions of all violations.
    pub fn violations(&self) -> impl Iterator<Item = &String> {
        let claims = self.owner_conflicts.iter().chain(&self.epoch_conflicts);
        claims
            .chain(&self.double_votes)
            .chain(&self.cycles)
            .chain(&self.false_suspicions)
            .chain(&self.harmful_steps)
    }

    pub fn to_json(&self) -> Value {
        let Some(rest) = &self.final_membership else { return Value::Null };
        let member = |member: &MemberState| {
            let role = if member.primary.is_none() { "primary" } else { "replica" };
            let MemberState { node, primary: follows, epoch, slots } = member;
            json!({ "node": node, "role": role, "follows": follows, "epoch": epoch, "slots": slots })
        };
        json!({ "epoch": rest.epoch, "nodes": rest.members.iter().map(member).collect::<Vec<_>>() })
    }

    /// The rows for the summary.
    pub fn summary_rows(&self) -> Vec<(&'static str, String)> {
        let Some(rest) = &self.final_membership else { return Vec::new() };
        let (votes, moved) = (self.votes, self.moved_slots);
        let mut rows = vec![(
            "cluster",
            format!("epoch {} from {}, {votes} votes, {moved} slots moved", rest.epoch, self.initial_epoch),
        )];
        for primary in rest.members.iter().filter(|member| member.primary.is_none()) {
            let mine = |member: &&MemberState| member.primary.as_ref() == Some(&primary.node);
            let replicas: Vec<&str> =
                rest.members.iter().filter(mine).map(|member| member.node.as_str()).collect();
            let slots: Vec<String> =
                primary.slots.iter().map(|(first, last)| format!("{first}-{last}")).collect();
            let slots = if slots.is_empty() { "no slots".to_owned() } else { slots.join(" ") };
            let followed = if replicas.is_empty() {
                "by nobody".to_owned()
            } else {
                format!("by {}", replicas.join(", "))
            };
            rows.push((
                "",
                format!("{} has {slots}, epoch {}, followed {followed}", primary.node, primary.epoch),
            ));
        }
        rows
    }
}

impl FinalMembership {
    fn idle_primaries(&self) -> u64 {
        self.members.iter().filter(|member| member.primary.is_none() && member.slots.is_empty()).count()
            as u64
    }

    fn from_view(view: &ClusterView, name: impl Fn(&str) -> String) -> FinalMembership {
        let members = view.members.iter().filter(|(_, member)| !member.is_unconfirmed);
        let mut members: Vec<MemberState> = members
            .map(|(id, member)| MemberState {
                node: name(id),
                primary: member.primary.as_deref().map(&name),
                epoch: member.epoch,
                slots: member.slots.clone(),
            })
            .collect();
        members.sort_by(|one, other| one.node.cmp(&other.node));
        FinalMembership { epoch: view.current_epoch, members }
    }
}

/// All cluster views that were sampled during the run.
fn views(record: &RunRecord) -> Vec<ObservedView> {
    let mut last: BTreeMap<&str, &Arc<ClusterView>> = BTreeMap::new();
    let mut views = Vec::new();
    for sample in &record.samples {
        let Some(view) = &sample.state.view else { continue };
        // An unchanged view adds nothing.
        if last.insert(&sample.node, view) != Some(view) {
            views.push(ObservedView {
                at: sample.at,
                node: sample.node.clone(),
                view: ClusterView::clone(view),
            });
        }
    }
    views
}

/// A connection that was begun during a cut may take this long after its end, since TCP repeats it with growing pauses.
const RECONNECTION: Nanos = Nanos::from_secs(2);

/// Nodes that were suspected after all nodes had agreed. From then on no fault is active. Only a ping that has waited since the
/// last fault may still run out, for the time `grace`.
fn false_suspicions<'v>(views: &'v [ObservedView], record: &RunRecord, grace: Nanos) -> BTreeSet<&'v str> {
    let reconnected =
        record.injected_faults.iter().filter_map(|fault| fault.until).max().map(|end| end + grace);
    let later = views.iter().filter(|observed| record.recovered.is_some_and(|at| observed.at > at));
    // A node that is cut off for good, and takes no part in the recovery, rightly suspects all others.
    let is_cut_off = |node: &String| {
        let mut permanent = record.injected_faults.iter().filter(|fault| fault.until.is_none());
        permanent.any(|fault| fault.machines.contains(node))
            && record.final_views.iter().all(|last| last.node != *node)
    };
    let silent = later.filter(|observed| !is_cut_off(&observed.node)).flat_map(|observed| {
        let is_connected = reconnected.is_none_or(|at| observed.at > at);
        observed
            .view
            .members
            .iter()
            .filter(move |(_, member)| member.is_failed || member.is_suspected && is_connected)
    });
    // A member that has left for good is rightly suspected.
    let is_running = |id: &&str| record.final_views.iter().any(|last| last.view.myself == *id);
    silent.map(|(id, _)| id.as_str()).filter(is_running).collect()
}

/// Counts the slots whose final owner was never in the shard of the first owner, by the first and the last view.
pub fn moved_slots(views: &[ObservedView], rest: &[ObservedView]) -> u64 {
    let whole =
        |observed: &&ObservedView| observed.view.slots_owned() == u64::from(crate::nodes::roles::SLOT_COUNT);
    let (Some(first), Some(last)) = (views.iter().find(whole), rest.first()) else { return 0 };
    let head = |id: &'_ String| {
        let follows = first.view.members.get(id).and_then(|member| member.primary.as_ref());
        follows.unwrap_or(id).clone()
    };
    let mut kept = 0;
    for (before, theirs) in &first.view.members {
        let heirs = last.view.members.iter().filter(|(after, _)| head(before) == head(after));
        for (begin, end) in heirs.flat_map(|(_, heir)| &heir.slots) {
            let shared = theirs.slots.iter().map(|(first, last)| (*first.max(begin), *last.min(end)));
            kept +=
                shared.map(|(first, last)| (u64::from(last) + 1).saturating_sub(first.into())).sum::<u64>();
        }
    }
    u64::from(crate::nodes::roles::SLOT_COUNT) - kept
}
