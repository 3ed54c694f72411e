//! The courses in which an operator does only what the manuals describe, so that the nodes have to agree in the end. Any
//! workload and any command may meet any procedure.

use rand_chacha::ChaCha8Rng;
use squall_scenario_format::file::{ClientGroup, Order, Scenario};
use squall_sim::random::{below, chance};
use squall_sim::{Fault, Size, Workload, WorkloadKind};

use super::data_commands::DataCommands;
use super::description::Servers;
use crate::generate::faults::plan::Plan;
use crate::generate::faults::steps::words;
use crate::generate::faults::{failovers, outages};
use crate::generate::swarm::{pick, unspanned};

/// The workloads whose checks hold with any failover, each with its share of reads and a command that it needs.
const WORKLOADS: [(WorkloadKind, f64, &str); 13] = [
    (WorkloadKind::Appends, 0.0, "append"),
    (WorkloadKind::Lists, 0.0, "rpush"),
    (WorkloadKind::Sets, 0.0, "sadd"),
    (WorkloadKind::Registers, 0.3, "set"),
    (WorkloadKind::Counters, 0.3, "incr"),
    (WorkloadKind::Transactions, 0.3, "exec"),
    (WorkloadKind::Scripts, 0.3, "eval"),
    (WorkloadKind::Locks, 0.0, "eval"),
    (WorkloadKind::Queues, 0.5, "blpop"),
    (WorkloadKind::ReliableQueues, 0.5, "blmove"),
    (WorkloadKind::Streams, 0.5, "xautoclaim"),
    (WorkloadKind::Channels, 0.0, "publish"),
    (WorkloadKind::ShardChannels, 0.0, "spublish"),
];
/// The series of a seed without faults are spread over this time.
const CALM_MS: u64 = 1_200;
/// The last pipeline of a series comes at most this long after its first.
const SERIES_MS: u64 = 1_200;
/// A slot has moved after this time, and all nodes know it.
const MOVE_MS: u64 = 1_000;

/// Adds one or two groups of clients. In a cluster, some have all their keys in the slot that may move.
pub(super) fn add_clients(rng: &mut ChaCha8Rng, servers: &Servers, slot: u16, scenario: &mut Scenario) {
    let workloads = Vec::from_iter(WORKLOADS.iter().filter(|(.., command)| servers.has_command(command)));
    let first = below(rng, workloads.len() as u64) as usize;
    // Two groups of one kind would share their keys, so the second has the kind at some distance from the first.
    let second = (first + 1 + below(rng, workloads.len() as u64 - 1) as usize) % workloads.len();
    for (name, number) in [("v", first), ("w", second)].into_iter().take(1 + below(rng, 2) as usize) {
        let (kind, reads, _) = *workloads[number];
        let work = Workload {
            reads,
            keys: *pick(rng, &[1, 4]),
            value: *pick(rng, &[Size(0), Size(100)]),
            slots: (scenario.cluster.is_some() && chance(rng, 0.6)).then_some([slot, slot]),
            ..light_workload(kind, scenario)
        };
        let count = if kind.is_pubsub() || kind == WorkloadKind::Locks { 2 } else { 1 };
        scenario.clients.push(unspanned(ClientGroup { name: name.to_owned(), count, work }));
    }
}

/// A workload at all nodes, with as few operations as still meet every fault.
pub(super) fn light_workload(kind: WorkloadKind, scenario: &Scenario) -> Workload {
    let nodes = scenario.nodes.iter().map(|node| node.get_ref().name.clone()).collect();
    Workload { rate: 5.0, ..Workload::on_nodes(kind, nodes, 1_000) }
}

/// Many series, sometimes in a slot that moves. In the end a replica may load its own files, and must still equal its primary.
pub(super) fn add_calm_course(plan: &mut Plan<'_>, servers: &Servers, data: &mut DataCommands<'_>) {
    let begin = plan.now;
    data.spread(if plan.setup.cluster.is_some() { 40 } else { 60 }, begin, begin + CALM_MS);
    if servers.share_format() && plan.chance(0.6) {
        plan.now += plan.between(0, CALM_MS);
        move_busiest_slot(plan, data);
    }
    let set = &plan.sets[data.busiest_set()];
    // A large value may cause a full sync, during which the files of a replica are rightly out of date.
    if set.has_replica() && data.large_values() == 0 && plan.chance(0.7) {
        plan.now = plan.now.max(begin + CALM_MS + SERIES_MS);
        // A primary would drop its expired keys while it loads, and not tell its replicas.
        let has_log = plan.setup.server.contains_key("appendonly");
        let command = words(&["DEBUG", if has_log && plan.chance(0.6) { "LOADAOF" } else { "RELOAD" }]);
        plan.add_order(Order::Pipeline { node: set.replica_role(), commands: vec![command] });
    }
}

/// A move of a slot, a failover and other faults, each in some seeds, with series throughout.
pub(super) fn add_course(plan: &mut Plan<'_>, data: &mut DataCommands<'_>) {
    let begin = plan.now;
    plan.now += plan.between(200, 1_000);
    let set = &plan.sets[data.busiest_set()];
    if plan.chance(0.4) {
        move_busiest_slot(plan, data);
    }
    let uses_names = plan.setup.sentinels.iter().any(|group| group.get_ref().announces_names());
    if uses_names && plan.chance(0.6) {
        let node = pick(&mut plan.rng, &set.successors).clone();
        plan.add_fault(Fault::ChangeAddress { node }, 300);
        plan.now += plan.between(2_000, 4_000);
    }
    let fails_over = plan.chance(0.7);
    if fails_over {
        let kinds = &mut plan.rng.clone();
        failovers::fail_over(plan, kinds, set);
    }
    for _ in 0..plan.between(0, 1) + u64::from(!fails_over) {
        outages::any_fault(plan);
    }
    data.spread(15, begin, plan.now.min(begin + 8_000));
}

/// In a cluster, moves the slot key by key. A slot with many keys stays open for long, so this one is opened early.
pub(super) fn move_busiest_slot(plan: &mut Plan<'_>, data: &DataCommands<'_>) {
    let shards = plan.sets.len();
    if shards < 2 {
        return;
    }
    let source = data.busiest_set();
    let target = (source + plan.between(1, shards as u64 - 1) as usize) % shards;
    let [from, to] = [source, target].map(|shard| plan.sets[shard].members[0].clone());
    let slot = data.busiest_slot();
    for (node, state, other) in [(&to, "IMPORTING", &from), (&from, "MIGRATING", &to)] {
        let words = words(&["CLUSTER", "SETSLOT", &slot.to_string(), state, &format!("{{id {other}}}")]);
        plan.add_order(Order::Send { node: node.clone(), words });
    }
    plan.now += plan.between(0, 1_200);
    plan.add_order(Order::Reshard { from, to, slots: [slot, slot] });
    plan.now += MOVE_MS;
}
