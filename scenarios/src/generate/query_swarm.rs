//! Generates a cluster from each seed whose clients send queries to `proxy-port` while primaries hand over, slots move and
//! nodes restart one after the other. None of that loses a write. So every result has to be exact, and no query may be
//! refused: it waits, as other reads do. Further clients scan collections in the slots that move.

use std::collections::BTreeMap;

use rand_chacha::ChaCha8Rng;
use squall_scenario_format::clients::slots_of_shard;
use squall_scenario_format::file::{
    ClientGroup, ClusterFormation, ClusterSpec, FailoverMode, OperatorStep, Order, Scenario, Setting,
};
use squall_sim::random::{below, chance, seeded_rng};
use squall_sim::{Span, Workload, WorkloadKind};

use super::cluster_swarm::scenario_of;
use super::swarm::{expect_zero, family_of, links, pick};
use super::templates::ClusterDraft;

/// The clients have their indexes and some keys by then.
const FIRST_ORDER_MS: u64 = 1_000;
const LASTING_MS: u64 = 4_000;
/// Orders run one after the other. A rolling restart takes three seconds, and each lost segment up to one.
const LASTING_WITH_SLOW_ORDERS_MS: u64 = 9_000;
/// How many of the first slots of the first shard move. One client has all its keys there.
const MOVED_SLOTS: u16 = 6;

/// Generates the scenario of a seed.
pub fn draw(seed: u64) -> Scenario {
    let family = &mut seeded_rng(family_of(seed), "query swarm shape", 0);
    let groups = chance(family, 0.25);
    let spec = ClusterSpec {
        primaries: if groups { 2 } else { 3 },
        replicas: if groups { 2 } else { 1 },
        spares: 0,
        formed: ClusterFormation::FromFiles,
        groups,
    };
    let lines = [
        ("appendonly", "yes"),
        ("appendfsync", "always"),
        ("cluster-node-timeout", *pick(family, &["2000", "4000"])),
        ("proxy-timeout", "20000"),
        ("repl-diskless-sync-delay", "0"),
    ];
    let server: BTreeMap<_, _> =
        lines.into_iter().map(|(name, value)| (name.to_owned(), Setting::Text(value.to_owned()))).collect();
    let (first, _) = slots_of_shard(spec.primaries, 1);
    let moved = [first, first + MOVED_SLOTS - 1];
    let course = &mut seeded_rng(seed, "query swarm course", 0);
    let links = links(family);
    let operator = orders(course, spec, moved);
    let has_restart = operator.iter().any(|step| matches!(step.order, Order::RollingRestart { .. }));
    let are_orders_slow = links.loss > 0.0 || has_restart && operator.len() > 1;
    let draft = ClusterDraft {
        spec,
        server,
        links,
        clients: vec![clients(family, "q", 3, None), clients(family, "m", 1, Some(moved)), scanners(moved)],
        lasting: Span::from_millis(if are_orders_slow { LASTING_WITH_SLOW_ORDERS_MS } else { LASTING_MS }),
        faults: Vec::new(),
        operator,
        without: Vec::new(),
        expectations: ["wrong-query-results", "refused-operations", "unfinished-orders"]
            .map(expect_zero)
            .to_vec(),
    };
    scenario_of(seed, draft)
}

fn clients(rng: &mut ChaCha8Rng, name: &str, count: u32, slots: Option<[u16; 2]>) -> ClientGroup {
    let mut work = Workload::on_nodes(WorkloadKind::Queries, Vec::new(), 30_000);
    (work.proxy, work.slots) = (true, slots);
    (work.rate, work.keys) = (*pick(rng, &[10.0, 30.0]), *pick(rng, &[4, 24]));
    ClientGroup { name: name.to_owned(), count, work }
}

fn scanners(slots: [u16; 2]) -> ClientGroup {
    let mut work = Workload::on_nodes(WorkloadKind::Scans, Vec::new(), 30_000);
    work.proxy = true;
    work.slots = Some(slots);
    ClientGroup { name: "scanner".to_owned(), count: 2, work }
}

/// Handovers, and in most seeds either a move of slots or a rolling restart of one shard.
fn orders(rng: &mut ChaCha8Rng, spec: ClusterSpec, slots: [u16; 2]) -> Vec<OperatorStep> {
    let from = "primary of shard 1".to_owned();
    let to = "primary of shard 2".to_owned();
    let shard = |rng: &mut ChaCha8Rng| below(rng, u64::from(spec.primaries)) as usize;
    let mut orders: Vec<Order> = (0..below(rng, 3))
        .map(|_| Order::Failover {
            node: format!("replica of shard {}", 1 + shard(rng)),
            how: FailoverMode::Agreed,
        })
        .collect();
    orders.push(match below(rng, 3) {
        0 => Order::Reshard { from, to, slots },
        1 => {
            let range = slots.map(|slot| slot.to_string());
            let target = format!("{{id {to}}}");
            let words = ["CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", &range[0], &range[1], "NODE", &target];
            Order::SendOnce { node: from, words: words.map(str::to_owned).to_vec() }
        }
        _ => {
            let members = spec.member_names().into_iter().skip(shard(rng));
            let nodes = members.step_by(usize::from(spec.primaries)).collect();
            Order::RollingRestart { nodes, config: Default::default() }
        }
    });
    let at = |rng: &mut ChaCha8Rng| {
        Span::from_millis(FIRST_ORDER_MS + below(rng, LASTING_MS - 2 * FIRST_ORDER_MS))
    };
    orders.into_iter().map(|order| OperatorStep { at: at(rng), order }).collect()
}
