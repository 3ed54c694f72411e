//! Generates a random installation with Sentinel from each seed: a primary with replicas, three or five sentinels,
//! clients, faults of both, and failovers by an operator. Writes may be lost, as with every Sentinel. But at the end
//! there must be one primary that all replicas follow, and that takes writes.

use std::collections::BTreeMap;

use rand_chacha::ChaCha8Rng;
use squall_scenario_format::file::{ClientGroup, NodeSpec, OperatorStep, Order, Scenario, Setting};
use squall_scenario_format::sentinel_group::SentinelGroup;
use squall_sim::random::{below, chance, seeded_rng};
use squall_sim::{Fault, FaultPlan, FaultStep, RandomPlanOptions, Span, Workload, WorkloadKind};

use super::group_swarm::node;
use super::lasting;
use super::swarm::{draw_each, family_of, links, pick, scenario_of_course, unspanned};

const FAULTS_MAX: u64 = 10;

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
    let machines: Vec<String> = names.iter().cloned().chain(sentinels.machine_names()).collect();
    let mut faults = faults(&mut variant, seed, &machines, &names, lasting);
    faults.sort_by_key(|step| step.at);
    let operator = failovers(&mut variant, &sentinels, lasting);
    let scenario = Scenario {
        server,
        sentinels: vec![unspanned(sentinels)],
        nodes: nodes.into_iter().map(unspanned).collect(),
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

/// Draws faults of the network, of processes and of clocks, for servers and sentinels. Disks and addresses stay as they
/// are. Servers that return empty are drawn by [`lasting`], with expectations of their own.
fn faults(
    rng: &mut ChaCha8Rng,
    seed: u64,
    machines: &[String],
    servers: &[String],
    lasting: Span,
) -> Vec<FaultStep> {
    let steps = below(rng, FAULTS_MAX) as usize;
    let options = RandomPlanOptions { nodes: machines.to_vec(), within: lasting, steps };
    let mut faults = FaultPlan::random(seed, &options).steps;
    faults.retain(|step| match &step.fault {
        Fault::FlipBit { .. } | Fault::ChangeAddress { .. } | Fault::Disk { .. } => false,
        Fault::PowerLoss { empty_disk, .. } => !empty_disk,
        _ => true,
    });
    if chance(rng, 0.5) {
        // The fault that Sentinel is for.
        let at = Span::from_millis(below(rng, lasting.0.as_millis() / 2));
        let downtime = Some(Span::from_millis(1_000 + below(rng, 20_000)));
        faults.push(FaultStep {
            at,
            lasting: downtime,
            fault: Fault::Crash { node: pick(rng, servers).clone() },
        });
    }
    faults
}

/// In some variants an operator asks a sentinel for a failover.
fn failovers(rng: &mut ChaCha8Rng, sentinels: &SentinelGroup, lasting: Span) -> Vec<OperatorStep> {
    let names: Vec<String> = sentinels.machine_names().collect();
    let steps = (0..below(rng, 3)).map(|_| {
        let at = Span::from_millis(below(rng, lasting.0.as_millis()));
        let words = ["SENTINEL", "FAILOVER", "mymaster"].map(str::to_owned).to_vec();
        OperatorStep { at, order: Order::SendOnce { node: pick(rng, &names).clone(), words } }
    });
    let mut steps: Vec<OperatorStep> = steps.collect();
    steps.sort_by_key(|step| step.at);
    steps
}
