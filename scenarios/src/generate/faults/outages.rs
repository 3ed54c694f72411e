//! The episodes that aim at no failover: lost replies, restarts, outages, and single faults of any kind.

use rand_chacha::ChaCha8Rng;
use squall_scenario_format::file::Order;
use squall_scenario_format::random_faults::{Kind, RandomFaults};
use squall_scenario_format::topology::{Leadership, ReplicaSet};
use squall_sim::random::below;
use squall_sim::{Fault, FaultKind};

use super::mix::Mix;
use super::plan::Plan;
use super::steps::{crash, ends_process, one_of};
use crate::generate::swarm::pick;

/// The longest fault of [`any_fault`].
pub(crate) const ANY_FAULT_MS: u64 = 5_000;
/// A restart that is over before most clients give up.
const SHORT_OUTAGE_MS: [u64; 2] = [200, 4_000];
/// An outage that outlasts the timeouts, blocking commands and retries of most clients.
const LONG_OUTAGE_MS: [u64; 2] = [10_000, 25_000];
const OUTAGES: [FaultKind; 5] =
    [FaultKind::Crash, FaultKind::Crash, FaultKind::PowerLoss, FaultKind::Isolate, FaultKind::Pause];

/// The replies that are on their way to one client never arrive, or arrive after its timeout.
pub(crate) fn lose_replies(plan: &mut Plan<'_>) {
    let links: Vec<&(String, String)> = plan.rehearsal.links.iter().collect();
    if links.is_empty() {
        return;
    }
    let nodes = plan.nodes();
    let (client, server) = *pick(&mut plan.rng, &links);
    // Which node a client talks to depends on the seed and on earlier failovers.
    let (client, servers) = match plan.first_victim.take() {
        Some(program) if !nodes.is_empty() => (program, nodes),
        _ if nodes.contains(server) => (client.clone(), nodes),
        _ => (client.clone(), vec![server.clone()]),
    };
    let lasting = plan.between(1_000, ANY_FAULT_MS);
    if plan.has_time_for(lasting) && plan.chance(0.4) {
        plan.add_fault(Fault::Cut { from: servers, to: vec![client] }, lasting);
        plan.now += lasting;
    } else {
        plan.add_fault(Fault::Reset { from: vec![client], to: servers }, 0);
    }
    // The client gets the time to retry at the same server, unless the next episode would then come too late.
    if plan.has_time_for(2_000) {
        plan.now += plan.between(500, 2_000);
    }
}

/// The main episode of a seed without a failover. `set` is `None` in a set-up without nodes.
pub(crate) fn interrupt_service(plan: &mut Plan<'_>, kinds: &mut ChaCha8Rng, set: Option<&ReplicaSet>) {
    let services = plan.services();
    let Some(set) = set else {
        let programs: Vec<String> = plan.setup.program_machines().map(|(name, _)| name).collect();
        let victim = pick(kinds, if services.is_empty() { &programs } else { &services }).clone();
        let fault = one_of(kinds, &OUTAGES, &victim);
        return add_outage(plan, vec![fault], SHORT_OUTAGE_MS);
    };
    match below(kinds, 13) {
        0 | 1 => add_outage(plan, vec![crash(&set.primary())], SHORT_OUTAGE_MS),
        2 | 3 => {
            let crashes = plan.setup.server_names().iter().map(|node| crash(node)).collect();
            add_outage(plan, crashes, LONG_OUTAGE_MS);
        }
        // With a replica, a longer or repeated absence of the primary is a case for a failover.
        4 | 5 if !set.has_replica() => crash_repeatedly(plan, &set.primary()),
        6..=8 if !set.has_replica() => {
            let fault = one_of(kinds, &OUTAGES, &set.primary());
            add_outage(plan, vec![fault], [SHORT_OUTAGE_MS[0], LONG_OUTAGE_MS[1]]);
        }
        9 | 10 if !services.is_empty() => {
            let victim = pick(kinds, &services).clone();
            let fault = one_of(kinds, &OUTAGES, &victim);
            add_outage(plan, vec![fault], [SHORT_OUTAGE_MS[0], LONG_OUTAGE_MS[0]]);
        }
        _ => {
            plan.add_fault(Fault::Reset { from: vec!["*".to_owned()], to: plan.nodes() }, 0);
            plan.now += 1_000;
        }
    }
}

/// Adds faults that begin and end together. A test that ends by itself gets the chance to see their end.
fn add_outage(plan: &mut Plan<'_>, faults: Vec<Fault>, [shortest, longest]: [u64; 2]) {
    let mut lasting = plan.between(shortest, longest);
    if let Some(end) = plan.traffic_ends {
        lasting = lasting.min((end / 2).max(SHORT_OUTAGE_MS[1] / 2));
    }
    let victims: Vec<String> = faults
        .iter()
        .filter(|fault| ends_process(fault))
        .filter_map(Fault::machine)
        .map(str::to_owned)
        .collect();
    for fault in faults {
        plan.add_fault(fault, lasting);
    }
    plan.now += lasting;
    let sets = plan.sets;
    for set in sets.iter().filter(|set| victims.contains(&set.members[0])) {
        let has_restarted_whole = set.members.iter().all(|member| victims.contains(member));
        match set.leadership {
            Leadership::Operator if !has_restarted_whole => reattach_replicas(plan, set),
            // The sentinels may have promoted a replica.
            Leadership::Sentinels { .. } => plan.roles_have_changed |= set.has_replica(),
            _ => {}
        }
    }
    plan.now += plan.between(1_000, 3_000);
}

/// With `replica-keep-dataset`, replicas may refuse an empty primary that cannot catch up, until an operator
/// repeats their REPLICAOF. Redis's replicas follow it unasked, and this order makes Squall's do the same.
fn reattach_replicas(plan: &mut Plan<'_>, set: &ReplicaSet) {
    for replica in &set.members[1..] {
        let primary = plan.setup.configured_primary(replica).expect("a replica has a primary");
        plan.add_order(Order::Replicate { node: replica.clone(), of: primary.clone() });
    }
}

/// A crash loop. Some clients leak a little with each reconnection, and fail only after many.
fn crash_repeatedly(plan: &mut Plan<'_>, node: &str) {
    for _ in 0..plan.between(6, 12) {
        let down = plan.between(1_000, 4_000);
        plan.add_fault(crash(node), down);
        plan.now += down + plan.between(3_000, 7_000);
        if !plan.has_time_for(down) {
            break;
        }
    }
}

/// One fault of any kind that the set-up survives without an operator, on a machine or a link that is in use.
pub(crate) fn any_fault(plan: &mut Plan<'_>) {
    // The default of `[random_faults]` leaves the services alone, unless there is nothing else.
    let nodes = [plan.setup.server_names(), plan.services()].concat();
    let mut mix = Mix::of(&RandomFaults { nodes, ..RandomFaults::default() }, plan);
    mix.kinds.retain(|kind| *kind != Kind::Failover);
    let lasting = plan.between(1, ANY_FAULT_MS);
    mix.add_episode(plan, lasting);
    plan.now += lasting;
}
