//! Whether the nodes agree. Without a cluster, all must follow one primary, or each its own
//! where there are several from the start. In a cluster, all must have the same view
//! of slots and roles, every slot must be served, and every replica must be linked.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use squall_analysis::outage::{OUTAGE_MIN, waits_for_elements};
use squall_clock::{Mono, Nanos};
use squall_scenario_format::file::{ClientGroup, Scenario};
use squall_sim::checkers::{ClusterView, ObservedView, replicas_of_replicas};
use squall_sim::{Action, History, Operation, Outcome, slot_of};

use crate::nodes::node_state::NodeState;
use crate::nodes::roles::SLOT_COUNT;

/// The nodes that must agree at the end.
pub(crate) fn nodes_to_agree(scenario: &Scenario) -> BTreeSet<String> {
    let without = |name: &String| !scenario.recovery.without.contains(name);
    scenario.nodes.iter().map(|node| node.get_ref().name.clone()).filter(without).collect()
}

/// Whether a node that has survived the permanent faults has acknowledged a write that began after `since`. A primary that
/// is cut off for good may go on serving its own clients, which must not pass for the recovery of the others. It is also
/// true if no client has ever tried to write at a survivor.
pub(crate) fn have_survivors_written(scenario: &Scenario, history: &History, since: Mono) -> bool {
    let lost = &scenario.recovery.without;
    if !scenario.fault_phase.permanent || lost.is_empty() {
        return true;
    }
    let is_for_survivor = |it: &&Operation| it.action != Action::Read && !lost.contains(&it.node);
    let has_writers = history.inspect(|operations| operations.iter().any(|it| is_for_survivor(&it)));
    !has_writers
        || history.inspect_since(since, |later| {
            later.iter().filter(is_for_survivor).any(Operation::is_acknowledged)
        })
}

/// A shard, or one of several independent primaries, that still fails the writes of the clients. The writes at the others
/// must not pass for its recovery. One that has acknowledged a write since `since`, or since its last failure, has recovered.
pub(crate) fn failing_shard(
    scenario: &Scenario,
    states: &[(String, NodeState)],
    history: &History,
    (since, now): (Mono, Mono),
) -> Option<String> {
    /// An older failure is forgotten, since nobody may ever ask that shard again.
    const FAILURE_AGE_MAX: Nanos = Nanos::from_secs(5);
    let lost = &scenario.recovery.without;
    let views = || {
        states
            .iter()
            .filter(|(node, _)| !lost.contains(node))
            .filter_map(|(node, state)| Some((node, state.view.as_deref()?)))
    };
    let names: BTreeMap<&str, &str> =
        views().map(|(node, view)| (view.myself.as_str(), node.as_str())).collect();
    let view = views().next().filter(|_| scenario.cluster.is_some()).map(|(_, view)| view);
    if view.is_none() && (scenario.cluster.is_some() || !scenario.has_independent_primaries()) {
        return None;
    }
    let shard_of = |write: &Operation| match view {
        Some(view) => names.get(view.owner(slot_of(write.key.as_bytes()))?).copied(),
        None => Some(scenario.replica_set_of(&states.iter().find(|(node, _)| *node == write.node)?.0)),
    };
    let groups = || scenario.clients.iter().map(toml::Spanned::get_ref);
    let leavers: Vec<String> =
        groups().filter(|group| group.work.until.is_some()).flat_map(ClientGroup::machine_names).collect();
    let patience = groups().map(|group| group.work.timeout.0).max()?;
    history.inspect_since(Mono(now.0.saturating_sub((FAILURE_AGE_MAX + patience).0)), |recent| {
        let mut errors = BTreeMap::new();
        let mut recovered = BTreeSet::new();
        for write in recent.iter().filter(|it| !matches!(it.action, Action::Read | Action::Publish)) {
            let Some(shard) = shard_of(write) else { continue };
            if write.is_served() {
                errors.remove(shard);
                recovered.extend((write.invoked > since).then_some(shard));
            } else if !leavers.contains(&write.client) && !lost.contains(&write.node) {
                errors.extend(failure_of(write, now).map(|error| (shard, error)));
            }
        }
        let (shard, error) = errors.into_iter().find(|(shard, _)| !recovered.contains(shard))?;
        Some(format!("writes to the shard of {shard} still fail, with `{error}`"))
    })
}

/// Why a write has not been served. One whose WAIT was not confirmed has been served all the same.
fn failure_of(write: &Operation, now: Mono) -> Option<&str> {
    match &write.outcome {
        Outcome::Refused(error) => Some(error),
        Outcome::Unknown(reason) if write.has_timed_out() => Some(reason),
        Outcome::Pending if now.since(write.invoked) >= OUTAGE_MIN && !waits_for_elements(write) => {
            Some("no reply")
        }
        _ => None,
    }
}

/// The reason why the nodes do not agree, if there is one.
pub(crate) fn disagreement(scenario: &Scenario, states: &[(String, NodeState)]) -> Option<String> {
    let concerned = nodes_to_agree(scenario);
    let states: Vec<&(String, NodeState)> =
        states.iter().filter(|(name, _)| concerned.contains(name)).collect();
    if let Some(silent) = concerned.iter().find(|name| !states.iter().any(|(node, _)| node == *name)) {
        return Some(format!("{silent} does not answer"));
    }
    // A cluster that runs itself may agree between two steps of its plan, but has not come to rest then.
    let pending = |(node, state): &&(String, NodeState)| {
        Some(format!("the plan of {node} says `{}`", state.managed.as_ref()?.pending.as_ref()?))
    };
    if let Some(reason) = states.iter().find_map(pending).or_else(|| differing_indexes(&states)) {
        return Some(reason);
    }
    match scenario.cluster {
        None if !scenario.sites.is_empty() => disagreement_of_sites(scenario, &states),
        None if scenario.has_independent_primaries() => disagreement_of_replica_sets(scenario, &states),
        None if scenario.nodes.is_empty() || agree_on_primary(&states) => None,
        None => Some("not all follow one primary".to_owned()),
        // A node that is gone for good stays in the views as failed. That is accepted once it owns no slots.
        Some(_) if scenario.fault_phase.permanent && !scenario.recovery.without.is_empty() => {
            let states: Vec<_> = states.iter().map(|state| without_departed(state, &states)).collect();
            let states: Vec<_> = states.iter().collect();
            agree_on_views(&states).err().or_else(|| departed_owner(&states))
        }
        Some(_) => agree_on_views(&states).err(),
    }
}

/// In a cluster that runs itself, all shards have the same search indexes.
fn differing_indexes(states: &[&(String, NodeState)]) -> Option<String> {
    let has_slots =
        |state: &NodeState| state.view.as_ref().is_some_and(|view| !view.own_member().slots.is_empty());
    let owners = states.iter().filter(|(_, state)| has_slots(state));
    let mut indexes = owners.filter_map(|(node, state)| Some((node, &state.managed.as_ref()?.indexes)));
    let (first, expected) = indexes.next()?;
    let (other, _) = indexes.find(|(_, names)| *names != expected)?;
    Some(format!("{first} and {other} have different search indexes"))
}

/// The nodes also agree while none of them has noticed that an owner of slots is gone for good.
fn departed_owner(states: &[&(String, NodeState)]) -> Option<String> {
    let members = states.iter().filter_map(|(_, state)| state.view.as_ref()).flat_map(|view| &view.members);
    let mut owners = members.filter(|(_, member)| !member.slots.is_empty());
    let (_, departed) = owners.find(|(id, _)| !is_running(id, states))?;
    Some(format!("{} still owns slots", departed.address))
}

/// Whether one of these nodes has this id.
fn is_running(id: &str, states: &[&(String, NodeState)]) -> bool {
    states.iter().filter_map(|(_, state)| state.view.as_ref()).any(|view| view.myself == id)
}

/// The state without the members that have failed, have been replaced, and are none of the running nodes.
fn without_departed(
    (node, state): &(String, NodeState),
    all: &[&(String, NodeState)],
) -> (String, NodeState) {
    let mut state = state.clone();
    if let Some(view) = &mut state.view {
        let members = &mut Arc::make_mut(view).members;
        members.retain(|id, member| !member.is_failed || !member.slots.is_empty() || is_running(id, all));
    }
    (node.clone(), state)
}

/// Each of several independent primaries is judged alone, with its replicas. An order may have joined it to another.
fn disagreement_of_replica_sets(scenario: &Scenario, states: &[&(String, NodeState)]) -> Option<String> {
    // The sets in which a primary has been found. A second one is a split brain.
    let mut led = BTreeSet::new();
    states.iter().find_map(|(node, state)| {
        let set = scenario.replica_set_of(node);
        let agrees = if state.is_primary { led.insert(set) } else { state.link_up && !state.syncing };
        (!agrees).then(|| format!("{set} and its replicas do not follow one primary"))
    })
}

/// Each site has one primary, which exchanges writes with all others.
fn disagreement_of_sites(scenario: &Scenario, states: &[&(String, NodeState)]) -> Option<String> {
    for site in &scenario.sites {
        let own: Vec<_> = states.iter().copied().filter(|(node, _)| site.nodes.contains(node)).collect();
        if site.shards.is_some() {
            if let Err(reason) = agree_on_views(&own) {
                return Some(reason);
            }
        } else if !own.is_empty() && !agree_on_primary(&own) {
            return Some(format!("not all nodes of {} follow one primary", site.name));
        }
    }
    states
        .iter()
        .find_map(|(node, state)| Some(format!("{node} says {}", state.site.as_ref()?.trouble.as_ref()?)))
}

/// Whether all follow one primary, directly or through other replicas, with all links up.
pub fn agree_on_primary(states: &[&(String, NodeState)]) -> bool {
    states.iter().filter(|(_, state)| state.is_primary).count() == 1
        && states.iter().all(|(_, state)| state.is_primary || state.link_up && !state.syncing)
}

/// Checks that all nodes of a cluster have the same, healthy view. A spare that has not joined is left out, since it
/// forms a cluster by itself.
pub fn agree_on_views(states: &[&(String, NodeState)]) -> Result<(), String> {
    let has_joined = |state: &&&(String, NodeState)| state.1.view.as_ref().is_none_or(|view| !is_alone(view));
    let mut first: Option<&ClusterView> = None;
    for (node, state) in states.iter().filter(has_joined) {
        let Some(view) = &state.view else { return Err(format!("{node} says nothing of its cluster")) };
        if let Some(flaw) = view_problem(view, state) {
            return Err(format!("{node} {flaw}"));
        }
        if let Some(difference) = first.and_then(|first| view.difference(first)) {
            return Err(format!("{node} sees another cluster than others do: {difference}"));
        }
        first.get_or_insert(view);
    }
    let first = first.ok_or("no node has joined the cluster")?;
    let observed = ObservedView { at: Mono(0), node: String::new(), view: first.clone() };
    replicas_of_replicas(&[observed])
        .is_empty()
        .then_some(())
        .ok_or_else(|| "replicas follow replicas".to_owned())
}

/// The first problem that a node reports about itself or another node.
fn view_problem(view: &ClusterView, state: &NodeState) -> Option<String> {
    let known = || view.members.values().filter(|member| !member.is_unconfirmed);
    if let Some(member) = known().find(|member| member.is_failed || member.is_suspected) {
        return Some(format!("marks {} as failed", member.address));
    }
    if view.members.values().any(|member| member.is_unconfirmed && !member.slots.is_empty()) {
        return Some("knows no address of an owner of slots".to_owned());
    }
    if view.own_member().is_primary != state.is_primary {
        return Some("has not taken up its role".to_owned());
    }
    if !state.is_primary && (!state.link_up || state.syncing) {
        return Some(format!("is not in step with {}", state.primary));
    }
    if view.slots_owned() != u64::from(SLOT_COUNT) {
        return Some(format!("knows owners of {} slots", view.slots_owned()));
    }
    if let Some(slot) = view.own_member().open_slots.first() {
        return Some(format!("has slot {slot} open"));
    }
    (!view.ok).then(|| "says that the cluster is down".to_owned())
}

fn is_alone(view: &ClusterView) -> bool {
    view.members.len() == 1 && view.slots_owned() == 0
}
