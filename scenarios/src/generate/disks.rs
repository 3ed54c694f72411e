//! Courses for all swarms in which disks let their servers down for longer than any timeout: disks that are full or hang
//! at any subset of the servers, and a log that an operator shortens while the others who have its writes are away.
//! In one more course the disks are only small, and no client may notice.

use rand_chacha::ChaCha8Rng;
use squall_scenario_format::file::{Bound, ClientGroup, LogShortening, Order, Scenario, Setting};
use squall_scenario_format::topology::Leadership;
use squall_sim::random::{below, chance};
use squall_sim::{DiskFault, Size, Span, Workload, WorkloadKind};

use super::faults::steps::{crash, disk, order_at, send_once, stalled_disk, step};
use super::lasting::{has_groups, set, start_afresh};
use super::swarm::{at_most, expect_zero, pick, unspanned};

/// When the disks begin to fail.
const STUCK_FROM_MS: u64 = 1_000;
/// A group that has given up on its primary gets this time to hand the role over, and its clients to find the successor.
const HAND_OVER_MS: u64 = 6_000;

/// Replaces the course of the scenario by one of this module.
pub(super) fn replace_course(family: &mut ChaCha8Rng, variant: &mut ChaCha8Rng, scenario: &mut Scenario) {
    start_afresh(scenario, 500);
    set(scenario, "appendonly", Setting::Flag(true));
    scenario.expectations.push(unspanned(expect_zero("unfinished-orders")));
    // Elsewhere a failover may lose writes. Sites without groups have none in this course.
    if has_groups(scenario) || !scenario.sites.is_empty() {
        scenario.expectations.push(unspanned(expect_zero("lost-writes")));
    }
    if scenario.has_any_group() && chance(family, 0.4) {
        shortened_log(variant, scenario);
    } else if scenario.sites.is_empty() && chance(family, 0.4) {
        small_disks(family, variant, scenario);
    } else {
        stuck_disks(family, variant, scenario);
    }
}

/// Each disk has three times the size of the data, which clients overwrite many times.
fn small_disks(family: &mut ChaCha8Rng, variant: &mut ChaCha8Rng, scenario: &mut Scenario) {
    const VALUE_BYTES: u64 = 2_000;
    /// The room that a key takes in memory.
    const KEY_BYTES: u64 = 2_200;
    const LASTING_MS: u64 = 8_000;
    // A snapshot or a file for a replica would need room of its own.
    let defaults = ["save", "auto-aof-rewrite-min-size", "aof-use-rdb-preamble", "repl-diskless-sync"];
    scenario.server.retain(|name, _| !defaults.contains(&name.as_str()));
    for node in &mut scenario.nodes {
        node.get_mut().config.retain(|name, _| !defaults.contains(&name.as_str()));
    }
    // The clients' values would otherwise take next to no room in a base.
    set(scenario, "rdbcompression", Setting::Flag(chance(family, 0.3)));
    let names = node_names(scenario);
    let keys = *pick(family, &[60, 150]);
    let on_nodes = Workload::on_nodes(WorkloadKind::Registers, names.clone(), 2_000);
    let cluster = scenario.cluster.map(|_| true);
    let work = Workload { cluster, rate: 50.0, reads: 0.0, keys, value: Size(VALUE_BYTES), ..on_nodes };
    scenario.clients.push(unspanned(ClientGroup { name: "large".to_owned(), count: 3, work }));
    let small = DiskFault { capacity: Some(Size(3 * keys * KEY_BYTES)), ..DiskFault::default() };
    for node in &names {
        // On a slow disk, many writes arrive during each rewrite.
        let latency = chance(variant, 0.3).then(|| Span::from_millis(1 + below(variant, 10)));
        let state = DiskFault { latency, ..small.clone() };
        scenario.faults.push(unspanned(step(0, LASTING_MS, disk(node, state))));
    }
    scenario.fault_phase.duration = Span::from_millis(LASTING_MS);
    scenario.expectations.push(unspanned(at_most("longest-outage", Bound::Text("2s".to_owned()))));
    scenario.expectations.push(unspanned(expect_zero("full-resyncs")));
}

/// Some disks are full, or hang in all operations, or only in syncs.
fn stuck_disks(family: &mut ChaCha8Rng, variant: &mut ChaCha8Rng, scenario: &mut Scenario) {
    let fsync = if scenario.has_any_group() { "always" } else { *pick(family, &["always", "everysec"]) };
    set(scenario, "appendfsync", Setting::Text(fsync.to_owned()));
    let busy_timeout_ms = *pick(family, &[3_000, 10_000]);
    let mut lasting_ms = 9_000;
    if scenario.has_any_group() {
        set(scenario, "group-busy-timeout", Setting::Number(busy_timeout_ms as i64));
        lasting_ms += busy_timeout_ms;
    }
    scenario.fault_phase.duration = Span::from_millis(STUCK_FROM_MS + lasting_ms);
    let names = node_names(scenario);
    // The first node is a primary. A fault of only that node, or of all but that node, would otherwise be rare.
    let nodes: Vec<String> = match below(variant, 4) {
        0 => names[..1].to_vec(),
        1 => names[1..].to_vec(),
        _ => names.iter().filter(|_| chance(variant, 0.5)).cloned().collect(),
    };
    // This leaves out sites, some of which may be plain servers that nobody replaces.
    let keeps_majorities = has_groups(scenario)
        && groups(scenario)
            .iter()
            .all(|group| 2 * group.iter().filter(|it| nodes.contains(it)).count() < group.len());
    if keeps_majorities {
        let limit = Bound::Text(format!("{}ms", busy_timeout_ms + HAND_OVER_MS));
        scenario.expectations.push(unspanned(at_most("longest-outage", limit)));
    }
    let mut without_syncs = Vec::new();
    for node in nodes {
        let fault = match below(variant, 3) {
            0 => stalled_disk(&node),
            1 => disk(&node, DiskFault { capacity: Some(Size(1)), ..DiskFault::default() }),
            _ => {
                without_syncs.push(node);
                continue;
            }
        };
        scenario.faults.push(unspanned(step(STUCK_FROM_MS, lasting_ms, fault)));
    }
    if !without_syncs.is_empty() {
        let order = Order::HoldSyncs { nodes: without_syncs, lasting: Span::from_millis(lasting_ms) };
        scenario.operator.push(unspanned(order_at(STUCK_FROM_MS, order)));
    }
}

/// A minority of a group falls behind. Then the others crash, and only one of them returns at once, with a shortened log.
/// Together with those that are behind it makes a majority, which must not elect a primary.
fn shortened_log(variant: &mut ChaCha8Rng, scenario: &mut Scenario) {
    // A rewrite would leave only the last moments in the file that is cut.
    scenario.server.remove("auto-aof-rewrite-min-size");
    let mut up_to_date = groups(scenario).swap_remove(0);
    let behind = up_to_date.split_off(up_to_date.len() / 2 + 1);
    let shortened = up_to_date.remove(below(variant, up_to_date.len() as u64) as usize);
    let at = 7_000;
    scenario.faults.extend(behind.iter().map(|node| unspanned(step(1_000, 6_000, crash(node)))));
    scenario.faults.extend(up_to_date.iter().map(|node| unspanned(step(at, 6_000, crash(node)))));
    // Those that are behind have to keep their votes through their crash, and so their synced logs.
    set(scenario, "appendfsync", Setting::Text("always".to_owned()));
    // A server whose log is gone loads its older snapshot.
    scenario.operator.push(unspanned(send_once(1_000, &shortened, &["SAVE"])));
    let how = *pick(variant, &[LogShortening::Repair, LogShortening::Cut, LogShortening::Remove]);
    scenario.operator.push(unspanned(order_at(at, Order::ShortenLog { node: shortened, how })));
    scenario.fault_phase.duration = Span::from_secs(14);
}

fn node_names(scenario: &Scenario) -> Vec<String> {
    scenario.nodes.iter().map(|node| node.get_ref().name.clone()).collect()
}

/// The members of each group, whether that is the whole set-up, a shard or a site.
fn groups(scenario: &Scenario) -> Vec<Vec<String>> {
    let has_groups = scenario.cluster.is_some_and(|spec| spec.groups);
    let sets = scenario.replica_sets().into_iter();
    sets.filter(|set| has_groups || matches!(set.leadership, Leadership::Group))
        .map(|set| set.members)
        .collect()
}
