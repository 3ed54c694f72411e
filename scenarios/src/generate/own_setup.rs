//! Faults and orders for a set-up of the user's: `--random-faults`, and a hunt of a file that has none.
//!
//! They are episodes of the library of [`faults`](super::faults). The replica sets say who replaces a primary, and how long
//! that takes. A [`Rehearsal`] says which links and slots carry traffic, and how long that lasts. A seed has:
//!
//! 1. sometimes a lost reply, or a move of slots;
//! 2. the main episode, which is usually one of the [`failovers`] if there is a replica, and else one of the [`outages`];
//! 3. a few further faults, if the traffic lasts;
//! 4. sometimes a heavy request on a slow core, as [`load`].
//!
//! Some seeds have a single episode instead, with a [`permanent`] fault.
//!
//! As in the swarms, the family of a seed decides the kinds of the first two, and the whole seed decides everything
//! else. A hunt can thus try a promising kind again with other times.

use squall_runner::run::rehearsal::{DURATION_OF_TESTS, Rehearsal, has_test};
use squall_scenario_format::file::Scenario;
use squall_scenario_format::topology::ReplicaSet;
use squall_sim::Span;
use squall_sim::random::{chance, seeded_rng};

use super::busy;
use super::faults::plan::Plan;
use super::faults::{failovers, load, outages, permanent, slot_moves};
use super::swarm::{family_of, pick, unspanned};

/// The share of the seeds whose main episode is a failover, if the set-up has a replica.
const FAILOVER_SHARE: f64 = 0.85;
/// The share of the seeds with a fault that never ends.
const PERMANENT_SHARE: f64 = 0.2;
/// The longest timeout with which a program counts as correct.
const CLIENT_TIMEOUT_MAX_MS: u64 = 60_000;
/// The traffic goes on for this time after the last episode, so that an outage which never ends can be told from a
/// slow recovery.
const CALM_MS: u64 = 10_000;

/// Adds the faults and orders of this seed to the scenario, and gives it the time that they need.
pub(crate) fn invent_faults(scenario: &mut Scenario, rehearsal: &Rehearsal, seed: u64) {
    let setup = scenario.clone();
    let sets = setup.judged_replica_sets();
    let kinds = &mut seeded_rng(family_of(seed), "kinds of faults for a set-up", 0);
    let mut plan = Plan::new(&setup, rehearsal, &sets, seed);

    // The file's own faults and orders may change roles, and the drawn ones could not know who leads afterwards.
    let has_own_course =
        !setup.faults.is_empty() || !setup.operator.is_empty() || setup.random_faults.is_some();
    let permanent_kinds = &mut seeded_rng(family_of(seed), "permanent faults for a set-up", 0);
    if !has_own_course
        && !plan.users_of_nodes().is_empty()
        && !sets.is_empty()
        && chance(permanent_kinds, PERMANENT_SHARE)
    {
        plan.begin_amid_traffic();
        let set = *pick(permanent_kinds, &busiest(sets.iter().collect(), &plan));
        permanent::fail_for_good(&mut plan, permanent_kinds, set);
        // The run waits for a service whose timeout is still running. But a test that lasts as long as the faults would
        // end right after its timeout, and seem never to have recovered.
        if has_test(&setup) && plan.traffic_ends.is_none() {
            plan.now += CLIENT_TIMEOUT_MAX_MS;
        }
        // A further fault could take the last copy of the data, or wake a program that waits without a timeout.
        return write_into(scenario, plan);
    }
    if has_own_course {
        plan.roles_have_changed = true;
        plan.begin_after_warm_up();
        outages::any_fault(&mut plan);
    } else {
        plan.begin_amid_traffic();
        if chance(kinds, 0.4) {
            outages::lose_replies(&mut plan);
        }
        if chance(kinds, 0.35) {
            slot_moves::move_slots(&mut plan);
        }
        let replicated: Vec<&ReplicaSet> = sets.iter().filter(|set| set.has_replica()).collect();
        if !replicated.is_empty() && chance(kinds, FAILOVER_SHARE) {
            let set = *pick(kinds, &busiest(replicated, &plan));
            failovers::fail_over(&mut plan, kinds, set);
        } else {
            let candidates = busiest(sets.iter().collect(), &plan);
            let set = (!candidates.is_empty()).then(|| *pick(kinds, &candidates));
            outages::interrupt_service(&mut plan, kinds, set);
        }
    }
    add_further_faults(&mut plan);

    let load_kinds = &mut seeded_rng(family_of(seed), "load for a set-up", 0);
    // Real servers take no computing time in the simulator.
    let can_be_busy = !has_own_course && !sets.is_empty() && setup.real_servers().is_empty();
    let is_busy = can_be_busy && chance(load_kinds, busy::BUSY_SHARE);
    if is_busy {
        let set = *pick(load_kinds, &busiest(sets.iter().collect(), &plan));
        scenario.cpu_speed = Some(load::stall_primary(&mut plan, set));
    }
    write_into(scenario, plan);
    if is_busy && let Some(work) = busy::burst(&mut seeded_rng(seed, "burst for a set-up", 0), scenario) {
        busy::add_client(scenario, "burst", work);
    }
}

/// Replaces the faults and orders of a swarm's scenario by the permanent loss of a primary at `at_ms`. Returns false,
/// and changes nothing, if the set-up could not recover from that.
pub(super) fn replace_course_by_lost_primary(scenario: &mut Scenario, seed: u64, at_ms: u64) -> bool {
    let setup = scenario.clone();
    let sets = setup.judged_replica_sets();
    // Only programs need a rehearsal.
    let rehearsal = Rehearsal::default();
    let mut plan = Plan::new(&setup, &rehearsal, &sets, seed);
    let set = pick(&mut plan.rng, &sets);
    if !permanent::can_lose_primary(&plan, set) {
        return false;
    }
    plan.now = at_ms;
    let keeps_clients = plan.chance(0.6);
    permanent::lose_primary(&mut plan, set, keeps_clients);
    scenario.fault_phase.duration = Span::from_millis(plan.end() + 1_000);
    scenario.faults.clear();
    scenario.operator.clear();
    add_course(scenario, plan);
    true
}

/// Whether the set-up can fail over at all.
pub(crate) fn has_replica(scenario: &Scenario) -> bool {
    scenario.judged_replica_sets().iter().any(ReplicaSet::has_replica)
}

/// The sets that carry traffic; all of them if none is known to.
fn busiest<'a>(sets: Vec<&'a ReplicaSet>, plan: &Plan<'_>) -> Vec<&'a ReplicaSet> {
    let busy: Vec<&ReplicaSet> = sets.iter().copied().filter(|set| plan.carries_traffic(set)).collect();
    if busy.is_empty() { sets } else { busy }
}

/// Adds up to two faults, and as many more as fill a `duration` that the file asks for.
fn add_further_faults(plan: &mut Plan<'_>) {
    let asked_until = plan.setup.fault_phase.duration.0.as_millis().saturating_sub(CALM_MS);
    let mut left = plan.between(0, 2);
    while (left > 0 || plan.now < asked_until) && plan.has_time_for(outages::ANY_FAULT_MS) {
        left = left.saturating_sub(1);
        plan.now += plan.between(500, 3_000);
        if plan.chance(0.3) {
            outages::lose_replies(plan);
        } else {
            outages::any_fault(plan);
        }
    }
}

fn write_into(scenario: &mut Scenario, plan: Plan<'_>) {
    let mut duration = Span::from_millis(plan.end() + plan.endpoint_delay() + CALM_MS);
    if has_test(scenario) {
        duration = duration.max(DURATION_OF_TESTS);
    }
    scenario.fault_phase.duration = scenario.fault_phase.duration.max(duration);
    if let Some(number) = plan.at_command {
        scenario.fault_phase.at_command = Some(number);
    } else if plan.traffic_ends.is_some() {
        // The usual delay of up to a second could outlast a short test.
        scenario.fault_phase.jitter.get_or_insert(Span::default());
    }

    scenario.recovery.within = scenario.recovery.within.max(plan.recovery_time());
    add_course(scenario, plan);
}

fn add_course(scenario: &mut Scenario, plan: Plan<'_>) {
    scenario.fault_phase.permanent |= plan.lost_node.is_some();
    scenario.recovery.without.extend(plan.lost_node);
    scenario.faults.extend(plan.faults.into_iter().map(unspanned));
    scenario.operator.extend(plan.orders.into_iter().map(unspanned));
}
