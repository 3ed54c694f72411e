//! The episodes that aim at no failover: lost replies, restarts, outages, and single faults of any kind.

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::Rng;
use squall_scenario_format::file::Order;
use squall_sim::random::below;
use squall_sim::{Fault, FaultPlan, RandomPlanOptions, Span};

use super::plan::Plan;
use super::topology::{Leadership, ReplicaSet, configured_primary};
use crate::generate::swarm::pick;

/// The longest fault of [`any_fault`].
pub(super) const ANY_FAULT_MS: u64 = 5_000;
/// A restart that is over before most clients give up.
const SHORT_OUTAGE_MS: [u64; 2] = [200, 4_000];
/// An outage that outlasts the timeouts, blocking commands and retries of most clients.
const LONG_OUTAGE_MS: [u64; 2] = [10_000, 25_000];

/// The replies that are on their way to one client never arrive, or arrive after its timeout.
pub(super) fn lose_replies(plan: &mut Plan<'_>) {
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
pub(super) fn interrupt_service(plan: &mut Plan<'_>, kinds: &mut ChaCha8Rng, set: Option<&ReplicaSet>) {
    let services = plan.services();
    let Some(set) = set else {
        let programs: Vec<String> = plan.setup.program_machines().map(|(name, _)| name).collect();
        let victim = pick(kinds, if services.is_empty() { &programs } else { &services }).clone();
        let fault = outage_of(kinds, victim);
        return add_outage(plan, vec![fault], SHORT_OUTAGE_MS);
    };
    let crash = |node| Fault::Crash { node };
    match below(kinds, 13) {
        0 | 1 => add_outage(plan, vec![crash(set.primary())], SHORT_OUTAGE_MS),
        2 | 3 => {
            let everyone = [plan.nodes(), plan.sentinels()].concat();
            add_outage(plan, everyone.into_iter().map(crash).collect(), LONG_OUTAGE_MS);
        }
        // With a replica, a longer or repeated absence of the primary is a case for a failover.
        4 | 5 if !set.has_replica() => crash_repeatedly(plan, &set.primary()),
        6..=8 if !set.has_replica() => {
            let fault = outage_of(kinds, set.primary());
            add_outage(plan, vec![fault], [SHORT_OUTAGE_MS[0], LONG_OUTAGE_MS[1]]);
        }
        9 | 10 if !services.is_empty() => {
            let victim = pick(kinds, &services).clone();
            let fault = outage_of(kinds, victim);
            add_outage(plan, vec![fault], [SHORT_OUTAGE_MS[0], LONG_OUTAGE_MS[0]]);
        }
        _ => {
            plan.add_fault(Fault::Reset { from: vec!["*".to_owned()], to: plan.nodes() }, 0);
            plan.now += 1_000;
        }
    }
}

fn outage_of(kinds: &mut ChaCha8Rng, node: String) -> Fault {
    match below(kinds, 5) {
        0 | 1 => Fault::Crash { node },
        2 => Fault::PowerLoss { node, empty_disk: false },
        3 => Fault::Isolate { nodes: vec![node] },
        _ => Fault::Pause { node },
    }
}

/// Adds faults that begin and end together. A test that ends by itself gets the chance to see their end.
fn add_outage(plan: &mut Plan<'_>, faults: Vec<Fault>, [shortest, longest]: [u64; 2]) {
    let mut lasting = plan.between(shortest, longest);
    if let Some(end) = plan.traffic_ends {
        lasting = lasting.min((end / 2).max(SHORT_OUTAGE_MS[1] / 2));
    }
    let victims: Vec<String> = faults.iter().filter_map(killed_by).map(str::to_owned).collect();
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
        let primary = configured_primary(plan.setup, replica).expect("a replica has a primary");
        plan.add_order(Order::Replicate { node: replica.clone(), of: primary.clone() });
    }
}

/// A crash loop. Some clients leak a little with each reconnection, and fail only after many.
fn crash_repeatedly(plan: &mut Plan<'_>, node: &str) {
    for _ in 0..plan.between(6, 12) {
        let down = plan.between(1_000, 4_000);
        plan.add_fault(Fault::Crash { node: node.to_owned() }, down);
        plan.now += down + plan.between(3_000, 7_000);
        if !plan.has_time_for(down) {
            break;
        }
    }
}

/// One fault of any kind that the set-up survives without an operator, on a machine or a link that is in use.
pub(super) fn any_fault(plan: &mut Plan<'_>) {
    let mut targets = [plan.nodes(), plan.sentinels(), plan.services()].concat();
    if targets.is_empty() {
        targets.extend(plan.setup.program_machines().map(|(name, _)| name));
    }
    // A random plan lets a fault last for up to a third of its time.
    let options = RandomPlanOptions { nodes: targets, within: Span::from_millis(3 * ANY_FAULT_MS), steps: 1 };
    let seed = plan.rng.next_u64();
    let drawn = FaultPlan::random_where(seed, &options, |fault| is_suitable(plan, fault));
    for step in drawn.steps {
        let lasting = step.lasting.unwrap_or_default().0.as_millis();
        plan.add_fault(step.fault, lasting);
        plan.now += lasting;
    }
}

fn killed_by(fault: &Fault) -> Option<&str> {
    match fault {
        Fault::Crash { node } | Fault::PowerLoss { node, .. } => Some(node),
        _ => None,
    }
}

fn is_suitable(plan: &Plan<'_>, fault: &Fault) -> bool {
    if plan.setup.misapplied(fault).is_some() {
        return false;
    }
    match fault {
        // These need a person to repair them.
        Fault::ChangeAddress { .. } => false,
        Fault::Disk { state, .. } => state.capacity.is_none(),
        Fault::Crash { node } | Fault::PowerLoss { node, .. } => restarts_in_its_role(plan, node),
        Fault::Isolate { nodes } => nodes.first() != nodes.last(),
        Fault::Reset { from, to } | Fault::Blackhole { from, to, .. } => connects(plan, &from[0], &to[0]),
        Fault::Cut { from, to } => connects(plan, &from[0], &to[0]) || connects(plan, &to[0], &from[0]),
        _ => true,
    }
}

/// Whether the machine finds its place again after a restart. Clusters and groups store their roles, but other nodes
/// go back to those of the file, and the replicas of a node that comes back empty wait for an operator.
fn restarts_in_its_role(plan: &Plan<'_>, machine: &String) -> bool {
    let Some(set) = plan.sets.iter().find(|set| set.members.contains(machine)) else { return true };
    match set.leadership {
        Leadership::Group | Leadership::Shard(_) => true,
        _ if !set.has_replica() => true,
        _ => {
            let has_replicas =
                set.members.iter().any(|it| configured_primary(plan.setup, it) == Some(machine));
            !has_replicas && !plan.roles_have_changed
        }
    }
}

/// Whether one machine opens connections to the other.
fn connects(plan: &Plan<'_>, from: &String, to: &String) -> bool {
    if from == to {
        return false;
    }
    let nodes = plan.nodes();
    let sentinels = plan.sentinels();
    if sentinels.contains(from) {
        return nodes.contains(to) || sentinels.contains(to);
    }
    if !nodes.contains(from) {
        return plan.rehearsal.links.contains(&(from.clone(), to.clone()));
    }
    if plan.setup.cluster.is_some() || !plan.setup.sites.is_empty() || plan.setup.has_group() {
        return nodes.contains(to);
    }
    if plan.roles_have_changed {
        return plan.sets.iter().any(|set| set.members.contains(from) && set.members.contains(to));
    }
    configured_primary(plan.setup, from) == Some(to)
}
