//! Finds the time at which all nodes agree after a fault, and all replicas have caught up. The nodes are looked at from
//! outside, so the run is the same with and without this.

use std::cell::Cell;
use std::collections::VecDeque;
use std::rc::Rc;

use squall_clock::{Mono, Nanos};
use squall_scenario_format::file::Scenario;
use squall_sim::{FaultInjector, Testbed};

use crate::nodes::convergence::disagreement;
use crate::nodes::node_state::NodeState;
use crate::nodes::roles::RoleDirectory;

/// The time since which all nodes have agreed, if they have since the last fault.
pub(crate) type AgreedSince = Rc<Cell<Option<Mono>>>;

const INTERVAL: Nanos = Nanos::from_millis(10);
/// Under a steady stream of writes a replica never has everything. It counts as caught up when it has reached an
/// offset that its primary had at most this long ago.
const LAG_MAX: Nanos = Nanos::from_secs(1);

/// The replication ids and offsets of the primaries, at the recent looks at which all nodes agreed.
#[derive(Default)]
struct Targets(VecDeque<(Mono, Vec<(String, u64)>)>);

impl Targets {
    /// Records the primaries' offsets, and returns whether every node has reached the oldest ones within `LAG_MAX`.
    fn are_reached(&mut self, now: Mono, states: &[&NodeState]) -> bool {
        let primaries = states.iter().filter(|state| state.is_primary);
        self.0.push_back((now, primaries.map(|state| (state.replid.clone(), state.offset)).collect()));
        self.0.retain(|(at, _)| now.since(*at) <= LAG_MAX);
        let (_, oldest) = &self.0[0];
        states.iter().all(|state| {
            oldest.iter().any(|(replid, offset)| state.replid == *replid && state.offset >= *offset)
        })
    }
}

/// Starts to watch the nodes. A world has only one watcher, so this one also calls `at_each_look`.
pub(crate) fn watch_recovery<W: Testbed>(
    world: &W,
    scenario: &Rc<Scenario>,
    roles: &RoleDirectory,
    faults: &FaultInjector<W>,
    at_each_look: impl Fn() + 'static,
) -> AgreedSince {
    let found = AgreedSince::default();
    let scenario = Rc::clone(scenario);
    let roles = roles.clone();
    let faults = faults.clone();
    let agreed = found.clone();
    let mut faults_seen = 0;
    // When all faults were found to have ended.
    let mut calm_since = None;
    let mut next_check = Mono(0);
    let mut targets = Targets::default();
    world.watch(INTERVAL, move |now| {
        at_each_look();
        let count = faults.injected_count();
        // The count also shows a fault that has begun and ended between two looks.
        if count != faults_seen || !faults.is_idle() {
            faults_seen = count;
            calm_since = None;
            next_check = Mono(0);
            agreed.set(None);
            targets.0.clear();
        }
        if agreed.get().is_none() && faults.is_idle() && now >= next_check {
            // Reading all states is expensive in a large cluster, so the interval grows to 1% of the time since the
            // faults ended. The measured recovery time is too long by at most one interval.
            let since = *calm_since.get_or_insert(now);
            next_check = now + INTERVAL.max(Nanos(now.since(since).0 / 100));
            let states = roles.states();
            let concerned = states.iter().filter(|(node, _)| !scenario.recovery.without.contains(node));
            let concerned: Vec<&NodeState> = concerned.map(|(_, state)| state).collect();
            if disagreement(&scenario, &states).is_some() || !primaries_know_replicas(&states) {
                targets.0.clear();
            } else if targets.are_reached(now, &concerned) {
                agreed.set(Some(now));
            }
        }
        true
    });
    found
}

/// Whether the nodes count at least as many replicas as claim to be linked. A replica notices late that its primary
/// has restarted, and reports its link as up while the new process does not know it.
fn primaries_know_replicas(states: &[(String, NodeState)]) -> bool {
    let linked = states.iter().filter(|(_, state)| !state.is_primary && state.link_up).count() as u64;
    states.iter().map(|(_, state)| state.replicas).sum::<u64>() >= linked
}
