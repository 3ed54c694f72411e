//! Courses for all swarms in which disks let their servers down for longer than any timeout: disks that are full or hang
//! at any subset of the servers, and a log that an operator shortens while the others who have its writes are away.

use rand_chacha::ChaCha8Rng;
use squall_scenario_format::file::{
    Bound, Expectation, LogShortening, OperatorStep, Order, Scenario, Setting,
};
use squall_sim::random::{below, chance};
use squall_sim::{DiskFault, Fault, FaultStep, Size, Span};

use super::lasting::{has_groups, set, start_afresh};
use super::swarm::{expect_zero, pick, unspanned};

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
    if has_any_group(scenario) && chance(family, 0.4) {
        shortened_log(variant, scenario);
    } else {
        stuck_disks(family, variant, scenario);
    }
}

/// Some disks are full, or hang in all operations, or only in syncs.
fn stuck_disks(family: &mut ChaCha8Rng, variant: &mut ChaCha8Rng, scenario: &mut Scenario) {
    let fsync = *pick(family, &["always", "everysec"]);
    set(scenario, "appendfsync", Setting::Text(fsync.to_owned()));
    let busy_timeout_ms = *pick(family, &[3_000, 10_000]);
    let mut lasting_ms = 9_000;
    if has_any_group(scenario) {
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
        let at_most = Some(Bound::Text(format!("{}ms", busy_timeout_ms + HAND_OVER_MS)));
        scenario.expectations.push(unspanned(Expectation { at_most, ..expect_zero("longest-outage") }));
    }
    let at = Span::from_millis(STUCK_FROM_MS);
    let lasting = Span::from_millis(lasting_ms);
    let mut without_syncs = Vec::new();
    for node in nodes {
        let state = match below(variant, 3) {
            0 => DiskFault { stalled: true, ..DiskFault::default() },
            1 => DiskFault { capacity: Some(Size(1)), ..DiskFault::default() },
            _ => {
                without_syncs.push(node);
                continue;
            }
        };
        let fault = Fault::Disk { node, state };
        scenario.faults.push(unspanned(FaultStep { at, lasting: Some(lasting), fault }));
    }
    if !without_syncs.is_empty() {
        let order = Order::HoldSyncs { nodes: without_syncs, lasting };
        scenario.operator.push(unspanned(OperatorStep { at, order }));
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
    let at = Span::from_secs(7);
    for node in behind {
        let lasting = Some(Span::from_secs(6));
        scenario.faults.push(unspanned(FaultStep {
            at: Span::from_secs(1),
            lasting,
            fault: Fault::Crash { node },
        }));
    }
    for node in up_to_date {
        let lasting = Some(Span::from_secs(6));
        scenario.faults.push(unspanned(FaultStep { at, lasting, fault: Fault::Crash { node } }));
    }
    // Those that are behind have to keep their votes through their crash, and so their synced logs.
    set(scenario, "appendfsync", Setting::Text("always".to_owned()));
    // A server whose log is gone loads its older snapshot.
    let save = Order::SendOnce { node: shortened.clone(), words: vec!["SAVE".to_owned()] };
    scenario.operator.push(unspanned(OperatorStep { at: Span::from_secs(1), order: save }));
    let how = *pick(variant, &[LogShortening::Repair, LogShortening::Cut, LogShortening::Remove]);
    scenario.operator.push(unspanned(OperatorStep { at, order: Order::ShortenLog { node: shortened, how } }));
    scenario.fault_phase.duration = Span::from_secs(14);
}

fn node_names(scenario: &Scenario) -> Vec<String> {
    scenario.nodes.iter().map(|node| node.get_ref().name.clone()).collect()
}

/// Unlike [`has_groups`], this also counts the groups that are sites.
pub(super) fn has_any_group(scenario: &Scenario) -> bool {
    !groups(scenario).is_empty()
}

/// The members of each group, whether that is the whole set-up, a shard or a site.
fn groups(scenario: &Scenario) -> Vec<Vec<String>> {
    if let Some(spec) = scenario.cluster.filter(|spec| spec.groups) {
        // A cluster lists its nodes as a1, a2, ..., b1, b2, ...
        let shards = usize::from(spec.primaries);
        let members_of = |shard| spec.member_names().into_iter().skip(shard).step_by(shards).collect();
        (0..shards).map(members_of).collect()
    } else if scenario.has_group() {
        vec![node_names(scenario)]
    } else {
        scenario.sites.iter().filter(|site| site.group).map(|site| site.nodes.clone()).collect()
    }
}
