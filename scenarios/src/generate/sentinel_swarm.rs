//! Generates a random installation with Sentinel from each seed: a primary with replicas, three or five sentinels,
//! clients, faults of both, and failovers by an operator. Writes may be lost, as with every Sentinel. But at the end
//! there must be one primary that all replicas follow, and that takes writes.

use std::collections::BTreeMap;

use rand_chacha::ChaCha8Rng;
use squall_scenario_format::file::{ClientGroup, NodeSpec, Scenario, Setting};
use squall_scenario_format::sentinel_group::SentinelGroup;
use squall_sim::random::{below, chance, seeded_rng};
use squall_sim::{FaultKind, Span, Workload, WorkloadKind};

use super::faults::scatter::{Tolerance, scatter};
use super::faults::steps::{crash, step};
use super::lasting;
use super::swarm::{draw_each, family_of, links, node, pick, scenario_of_course, unspanned};

const FAULTS_MAX: u64 = 10;
/// Disks and addresses stay as they are. Servers that return empty are drawn by [`lasting`], with expectations of their own.
const UNBEARABLE: [FaultKind; 4] =
    [FaultKind::ChangeAddress, FaultKind::SlowDisk, FaultKind::StalledDisk, FaultKind::FullDisk];

/// Generates the scenario of a seed.
pub fn draw(seed: u64) -> Scenario {
    let mut family = seeded_rng(family_of(seed), "sentinel swarm shape", 0);
    let count = 2 + below(&mut family, 3) as usize;
    let names: Vec<String> = ["a", "b", "c", "d"][..count].iter().map(|name| (*name).to_owned()).collect();
    let replica = |name: &String| NodeSpec { replica_of: Some(names[0].clone()), ..node(name) };
    let nodes: Vec<NodeSpec> = [node(&names[0])].into_iter().chain(names[1..].iter().map(replica)).collect();
    let server = configuration(&mut family);
    let sentinels = sentinels(&mut family);
    let links = links(&mut family);
    let work = Workload {
        rate: *pick(&mut family, &[5.0, 20.0]),
        keys: 20,
        ..Workload::on_nodes(WorkloadKind::Appends, names.clone(), 500)
    };
    let clients = vec![ClientGroup { name: "w".to_owned(), count: 1 + below(&mut family, 4) as u32, work }];
    let mut variant = seeded_rng(seed, "sentinel swarm course", 0);
    let lasting = Span::from_secs(10 + below(&mut variant, 20));
    let nodes = nodes.into_iter().map(unspanned).collect();
    let setup = Scenario { nodes, sentinels: vec![unspanned(sentinels)], ..Scenario::default() };
    let count = below(&mut variant, FAULTS_MAX);
    let tolerance =
        Tolerance { count, without: &UNBEARABLE, has_roles: true, disk_share: 0.0, failovers_max: 2 };
    let (mut faults, operator) = scatter(seed, setup.clone(), lasting, &tolerance);
    if chance(&mut variant, 0.5) {
        // The fault that Sentinel is for.
        let at = below(&mut variant, lasting.0.as_millis() / 2);
        faults.push(step(
            at,
            1_000 + below(&mut variant, 20_000),
            crash(pick::<String>(&mut variant, &names)),
        ));
    }
    let scenario = Scenario {
        server,
        sentinels: setup.sentinels,
        nodes: setup.nodes,
        links,
        ..scenario_of_course(seed, clients, faults, operator, lasting, Span::from_secs(180))
    };
    lasting::vary(seed, scenario)
}

fn configuration(rng: &mut ChaCha8Rng) -> BTreeMap<String, Setting> {
    let mut drawn = BTreeMap::from([
        ("appendonly".to_owned(), Setting::Flag(true)),
        ("repl-diskless-sync-delay".to_owned(), Setting::Number(0)),
    ]);
    let choices = [
        ("repl-timeout", vec![Setting::Number(3), Setting::Number(10)]),
        ("repl-ping-replica-period", vec![Setting::Number(1)]),
        ("min-replicas-to-write", vec![Setting::Number(1)]),
        ("hz", vec![Setting::Number(100)]),
    ];
    draw_each(rng, &choices, 0.4, &mut drawn);
    drawn
}

fn sentinels(rng: &mut ChaCha8Rng) -> SentinelGroup {
    let count = if chance(rng, 0.3) { 5 } else { 3 };
    let number = |name: &str, value| (name.to_owned(), Setting::Number(value));
    let config = BTreeMap::from([
        number("down-after-milliseconds", *pick(rng, &[500, 1_000, 3_000])),
        number("failover-timeout", *pick(rng, &[5_000, 20_000])),
        number("parallel-syncs", *pick(rng, &[1, 3])),
    ]);
    SentinelGroup { count, config, ..SentinelGroup::default() }
}
