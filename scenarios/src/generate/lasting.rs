//! Faults that last, for all swarms: disks, links and processors that stay slow to the end of the run, primaries that
//! never return, nodes that return empty at their address, and rolling restarts that wait for the readiness probe.
//!
//! The recovery phase is the check of liveness. Slow faults are permanent, so a primary has to be elected and serve
//! writes in spite of them. Disks may be far slower than any timeout. Links and processors stay within the timeout of
//! failure detection, which is the operator's definition of a node that can communicate.

use std::collections::BTreeMap;

use rand_chacha::ChaCha8Rng;
use squall_scenario_format::file::{Bound, ClientGroup, Expectation, Order, Scenario, Setting};
use squall_sim::random::{below, chance, seeded_rng};
use squall_sim::{Fault, FaultStep, Latency, LinkChange, Size, Span, Workload, WorkloadKind};

use super::faults::steps::{crash, lost_disk, open_step, order_at, power_loss, slow_disk, step};
use super::loss_age::{EVERY_SECOND_MS, REPLICATED_MS, oldest_lost_write};
use super::swarm::{expect_zero, family_of, pick, unspanned};
use super::{correlated, disks, own_setup};

/// When the slow faults begin.
const SLOW_FROM_MS: u64 = 500;
/// Elections on the slowest disks take several minutes.
const RECOVERY_MAX: Span = Span::from_secs(900);

/// The upper limits of slow faults, in milliseconds.
#[derive(Clone, Copy)]
struct Slowness {
    disk: u64,
    link: u64,
    stall: u64,
}

/// Changes the scenarios of some families, and returns the others as they are.
pub(super) fn vary(seed: u64, mut scenario: Scenario) -> Scenario {
    let family = &mut seeded_rng(family_of(seed), "swarm lasting faults", 0);
    let variant = &mut seeded_rng(seed, "swarm lasting faults' course", 0);
    let has_sites = !scenario.sites.is_empty();
    // The other swarms have nodes that return empty among their own faults.
    let may_return_empty =
        scenario.cluster.is_some_and(|spec| !spec.groups) || !scenario.sentinels.is_empty();
    // This is drawn apart from the other courses, so that it takes the same share from each of them.
    let has_course_of_disks = chance(&mut seeded_rng(family_of(seed), "swarm course of disks", 0), 0.15);
    match below(family, 20) {
        _ if has_course_of_disks => disks::replace_course(family, variant, &mut scenario),
        0..3 if scenario.elects_primaries() => slow_failover(family, variant, &mut scenario),
        0..3 if has_sites => slow_sites(variant, &mut scenario),
        3..5 => rolling_restart(family, variant, &mut scenario),
        5..7 if may_return_empty => empty_return(variant, &mut scenario),
        // Beside the random faults, and within the clients' timeouts.
        7..10 => slow_down(variant, &mut scenario, Slowness { disk: 10, link: 15, stall: 20 }),
        10..12 if !has_sites => match scenario.cluster {
            Some(spec) => correlated::in_cluster(variant, &mut scenario, spec),
            None if !scenario.sentinels.is_empty() => correlated::with_sentinels(variant, &mut scenario),
            None => {}
        },
        12..14 if !has_sites => lost_primary(seed, variant, &mut scenario),
        _ => {}
    }
    scenario.faults.sort_by_key(|step| step.get_ref().at);
    scenario
}

/// In a tenth of the seeds, the connections of one client fall silent for good. The servers keep their ends of them, with
/// whatever these wait for, and have to serve all others and the client's new connections.
pub(super) fn silence_a_client(seed: u64, scenario: &mut Scenario) {
    let rng = &mut seeded_rng(seed, "swarm silent client", 0);
    // A limit of the outage does not allow for the client's timeouts.
    if !chance(rng, 0.1) || scenario.clients.is_empty() || scenario.expects("longest-outage") {
        return;
    }
    let group = pick(rng, &scenario.clients).get_ref();
    // A subscriber would never notice, and the run would have to wait for a long timeout.
    if group.work.kind.is_pubsub() || group.work.timeout > Span::from_secs(5) {
        return;
    }
    let from: Vec<String> = group.machine_names().take(1).collect();
    // Writes that follow a fault have no age for `oldest-lost-write`. An earlier time would thus excuse what the other
    // faults lose.
    let last_fault = scenario.faults.iter().map(|step| step.get_ref().at).max();
    let at = last_fault
        .unwrap_or_default()
        .max(Span::from_millis(scenario.fault_phase.duration.0.as_millis() / 2));
    for answers in [false, true] {
        let fault = Fault::Blackhole { from: from.clone(), to: vec!["*".to_owned()], answers };
        scenario.faults.push(unspanned(FaultStep { at, lasting: Some(Span::default()), fault }));
    }
}

/// A primary vanishes or is cut off for good, under the scenario's own clients and configuration.
fn lost_primary(seed: u64, variant: &mut ChaCha8Rng, scenario: &mut Scenario) {
    // The writes of the first second are then older than `EVERY_SECOND_MS`, so losing all data breaks that bound.
    let at_ms = EVERY_SECOND_MS + 1_000 + below(variant, 2_000);
    if !own_setup::replace_course_by_lost_primary(scenario, seed, at_ms) {
        return;
    }
    if !has_groups(scenario) {
        // The earlier expectations may have counted on a primary that is never replaced.
        let expectations = [oldest_lost_write(EVERY_SECOND_MS), expect_zero("memory-limit-violations")];
        scenario.expectations = expectations.map(unspanned).into();
    } else if !scenario.expects("lost-writes") {
        scenario.expectations.push(unspanned(expect_zero("lost-writes")));
    }
}

/// Primaries fail for good while everything is slow. Each has to be replaced.
fn slow_failover(family: &mut ChaCha8Rng, variant: &mut ChaCha8Rng, scenario: &mut Scenario) {
    let disk = *pick(family, &[150, 400, 1_000]);
    // A write may wait for several disk operations in a row, at its primary and at replicas. The timeout of the clients
    // leaves room for twenty, because the run recovers only when a write is acknowledged.
    start_afresh(scenario, 2_000 + 20 * disk);
    let mut primaries = vec![scenario.first_primary().name.clone()];
    if let Some(spec) = scenario.cluster {
        // With another factor, replicas stop standing after some node timeouts.
        set(scenario, "cluster-replica-validity-factor", Setting::Number(0));
        primaries = spec.member_names();
        // Fewer than half of the primaries fail, so the others are a majority that can elect their successors.
        primaries.truncate(1 + below(variant, u64::from(spec.primaries - 1) / 2) as usize);
    }
    for sentinels in &mut scenario.sentinels {
        // A sentinel abandons a failover after this time. Each epoch, vote and change of role has to reach a slow disk
        // first, so the usual 5 s are extended by the time of forty disk operations.
        let timeout = Setting::Number(5_000 + 40 * disk as i64);
        sentinels.get_mut().config.insert("failover-timeout".to_owned(), timeout);
    }
    // A new connection and its first reply take four one-way trips, and a stall at each end can delay them. With an
    // eighth of the timeout for each of these six delays, a slow node still answers in time.
    let eighth = detection_timeout_ms(scenario) / 8;
    slow_down(variant, scenario, Slowness { disk, link: eighth, stall: eighth });
    let at = 2_000 + below(variant, 1_000);
    for node in &primaries {
        let fault = if chance(variant, 0.5) { crash(node) } else { power_loss(node) };
        scenario.faults.push(unspanned(open_step(at, fault)));
    }
    expect_at_least(scenario, "promotions", primaries.len() as u64);
    if has_groups(scenario) {
        scenario.expectations.push(unspanned(expect_zero("lost-writes")));
    }
    scenario.recovery.without = primaries;
}

/// Sites have no parameter for timeouts, so their links may be of any speed. All connections have to be opened again.
fn slow_sites(variant: &mut ChaCha8Rng, scenario: &mut Scenario) {
    // The timeout of the clients covers two round trips at the highest latency that is drawn below.
    start_afresh(scenario, 10_000);
    let (last, others) = scenario.sites.split_last().expect("there are sites");
    let (near, far): (Vec<_>, _) =
        (others.iter().flat_map(|site| site.nodes.clone()).collect(), last.nodes.clone());
    let latency = 500 + below(variant, 2_000);
    for (from, to) in [(near.clone(), far.clone()), (far, near)] {
        let reset = Fault::Reset { from: from.clone(), to: to.clone() };
        scenario.faults.push(permanent(slow_link(from, to, latency)));
        scenario.faults.push(unspanned(open_step(2_000, reset)));
    }
    slow_down(variant, scenario, Slowness { disk: 100, link: 0, stall: 40 });
    scenario.expectations.extend(["lost-writes", "diverging-nodes"].map(expect_zero).map(unspanned));
}

/// Nodes are restarted in any order, each as soon as the one before is ready. In a cluster without groups,
/// none keeps its dataset on disk, so a node that is ready too early costs the shard all its keys.
fn rolling_restart(family: &mut ChaCha8Rng, variant: &mut ChaCha8Rng, scenario: &mut Scenario) {
    start_afresh(scenario, 1_000);
    let keeps_no_dataset = scenario.cluster.is_some_and(|spec| !spec.groups);
    set(scenario, "appendonly", Setting::Flag(!keeps_no_dataset));
    set(scenario, "repl-diskless-sync-delay", Setting::Number(*pick(family, &[0, 2, 5])));
    let shards = scenario.cluster.map_or(1, |spec| usize::from(spec.primaries));
    let all = scenario.nodes.iter().map(|node| node.get_ref().name.clone());
    // A cluster lists its nodes as a1, a2, ..., b1, b2, ..., so this selects those of the first shard.
    let mut waiting: Vec<String> = all.step_by(shards).collect();
    let nodes =
        (1..=waiting.len() as u64).rev().map(|left| waiting.remove(below(variant, left) as usize)).collect();
    let order = Order::RollingRestart { nodes, config: BTreeMap::new() };
    scenario.operator.push(unspanned(order_at(2_000 + below(variant, 1_000), order)));
    scenario.expectations.push(unspanned(expect_zero("unfinished-orders")));
    // Sentinels may replace a primary that has just returned, which loses the writes that it has accepted since.
    if scenario.sentinels.is_empty() {
        scenario.expectations.push(unspanned(expect_zero("lost-writes")));
    }
}

/// A node returns with an empty disk before anybody has missed it. If it was a primary, the data of its replicas has to
/// survive. In a cluster one of them takes over, and elsewhere the primary may also catch up.
fn empty_return(variant: &mut ChaCha8Rng, scenario: &mut Scenario) {
    start_afresh(scenario, 1_000);
    let is_primary = chance(variant, 0.75);
    let node = if is_primary { scenario.nodes.first() } else { scenario.nodes.last() };
    let node = node.expect("a scenario has nodes").get_ref().name.clone();
    let at = 2_000 + below(variant, 1_000);
    // The downtime is below the shortest timeout of these set-ups, a `down-after-milliseconds` of 500.
    scenario.faults.push(unspanned(step(at, 1 + below(variant, 300), lost_disk(&node))));
    // The others notice the empty process only at their next ping, and until then they seem to agree. So the recovery
    // is judged only after a whole timeout, and 2 s for the downtime and the failover.
    scenario.fault_phase.duration = Span::from_millis(at + 2_000 + detection_timeout_ms(scenario));
    let is_clustered = scenario.cluster.is_some();
    expect_at_least(scenario, "promotions", u64::from(is_primary && is_clustered));
    // Outside a cluster, the empty primary takes writes until a replica calls, and then gives them up.
    let kept = if is_clustered { expect_zero("lost-writes") } else { oldest_lost_write(REPLICATED_MS) };
    scenario.expectations.push(unspanned(kept));
}

/// Keeps the nodes and their configuration, with a few slow writers in place of everything that happens.
pub(super) fn start_afresh(scenario: &mut Scenario, timeout_ms: u64) {
    let names: Vec<String> = scenario.nodes.iter().map(|node| node.get_ref().name.clone()).collect();
    let writers = |name: String, count, nodes| {
        let work = Workload { rate: 2.0, ..Workload::on_nodes(WorkloadKind::Appends, nodes, timeout_ms) };
        unspanned(ClientGroup { name, count, work })
    };
    scenario.clients = match scenario.sites.as_slice() {
        [] => vec![writers("w".to_owned(), if scenario.cluster.is_some() { 8 } else { 2 }, names)],
        sites => {
            sites.iter().map(|site| writers(format!("{}-w", site.name), 1, site.nodes.clone())).collect()
        }
    };
    scenario.add_cluster_nodes();
    scenario.faults.clear();
    scenario.operator.clear();
    scenario.expectations.clear();
    scenario.zones.clear();
    scenario.routes.clear();
    // Lost segments would add to the drawn delays.
    scenario.links.loss = 0.0;
    // A primary whose only replica is away would refuse writes.
    scenario.server.remove("min-replicas-to-write");
    scenario.fault_phase.duration = Span::from_secs(5);
    scenario.recovery.within = RECOVERY_MAX;
}

/// Makes some disks, links and processors of nodes and sentinels slow for the rest of the run.
fn slow_down(rng: &mut ChaCha8Rng, scenario: &mut Scenario, limits: Slowness) {
    scenario.fault_phase.permanent = true;
    let machines = scenario.server_names();
    let [disks, links, processors] = [[0.5, 1.0], [0.0, 0.7], [0.0, 0.5]].map(|shares| *pick(rng, &shares));
    for node in &machines {
        let mut up_to = |share: f64, limit: u64| {
            let millis = limit - below(rng, limit / 2 + 1);
            (chance(rng, share) && millis > 0).then_some(millis)
        };
        let disk = up_to(disks, limits.disk).map(|millis| slow_disk(node, millis));
        let others = machines.iter().filter(|other| *other != node).cloned().collect();
        let link = up_to(links, limits.link).map(|millis| slow_link(vec![node.clone()], others, millis));
        let processor = up_to(processors, limits.stall).map(|millis| {
            let stall = Span::from_millis(millis);
            Fault::CpuStall { node: node.clone(), work: Span::from_millis(millis.max(50)), stall }
        });
        scenario.faults.extend([disk, link, processor].into_iter().flatten().map(permanent));
    }
}

/// The window lets the link carry all writes in spite of its latency.
fn slow_link(from: Vec<String>, to: Vec<String>, latency_ms: u64) -> Fault {
    let latency = Some(Latency::Fixed(Span::from_millis(latency_ms)));
    Fault::Link {
        from,
        to,
        change: LinkChange { latency, window: Some(Size(1 << 20)), ..LinkChange::default() },
    }
}

fn permanent(fault: Fault) -> toml::Spanned<FaultStep> {
    unspanned(open_step(SLOW_FROM_MS, fault))
}

pub(super) fn has_groups(scenario: &Scenario) -> bool {
    scenario.has_group() || scenario.cluster.is_some_and(|spec| spec.groups)
}

/// The shortest silence after which a node of the scenario counts as failed.
fn detection_timeout_ms(scenario: &Scenario) -> u64 {
    const DEFAULT_GROUP_TIMEOUT_MS: u64 = 400;
    let setting = match scenario.sentinels.first() {
        Some(group) => group.get_ref().config.get("down-after-milliseconds"),
        None if has_groups(scenario) => scenario.server.get("group-timeout"),
        None => scenario.server.get("cluster-node-timeout"),
    };
    match setting {
        Some(Setting::Number(millis)) => millis.unsigned_abs(),
        _ => DEFAULT_GROUP_TIMEOUT_MS,
    }
}

pub(super) fn set(scenario: &mut Scenario, name: &str, value: Setting) {
    scenario.server.insert(name.to_owned(), value);
}

fn expect_at_least(scenario: &mut Scenario, measure: &str, count: u64) {
    let at_least = Some(Bound::Count(count));
    scenario.expectations.push(unspanned(Expectation {
        measure: measure.to_owned(),
        program: None,
        replica: None,
        at_least,
        at_most: None,
    }));
}
