//! Features that are added to a swarm's finished scenario, each with what would notice its faults: whole databases,
//! split transactions, shared parameters, and the commands of Redis 8.12. Each draws from a random stream of its own,
//! so it changes only the seeds that get it.

use squall_scenario_format::file::{ClientGroup, OperatorStep, Order, Scenario, Setting};
use squall_sim::random::{below, chance, seeded_rng};
use squall_sim::{Fault, Span, WorkKind, WorkSpec, slot_of};

use super::cluster_swarm::send_once;
use super::lasting::set;
use super::swarm::{family_of, pick, unspanned};
use crate::nodes::roles::slots_of_shard;

/// No other clients use this database.
const WHOLE_DATABASE: u32 = 2;
/// These parameters change nothing that a run depends on.
const SHARED_PARAMETERS: [&str; 2] = ["slowlog-max-len", "acllog-max-len"];

/// In half of the families with `mixed-commands`, a client sends the commands of Redis 8.12 to the same nodes and slots.
pub(super) fn add_newest_commands(seed: u64, scenario: &mut Scenario) {
    let rng = &mut seeded_rng(family_of(seed), "newest commands", 0);
    let mut works = scenario.clients.iter().map(|group| &group.get_ref().work);
    let Some(mixed) = works.find(|work| work.kind == WorkKind::MixedCommands) else { return };
    // The workload compares keys with each other. An eviction or a flipped bit changes one of them alone, and MIGRATE
    // leaves a blessing behind by design.
    let may_change_one_key = scenario.server.contains_key("maxmemory")
        || faults(scenario).any(|fault| matches!(fault, Fault::FlipBit { .. }))
        || mixed.slots.is_none() && orders(scenario).any(|order| matches!(order, Order::Reshard { .. }));
    if may_change_one_key || !chance(rng, 0.5) {
        return;
    }
    let mut work = mixed.clone();
    work.kind = WorkKind::Members;
    work.rate = 8.0;
    work.keys = *pick(rng, &[1, 4]);
    scenario.clients.push(unspanned(ClientGroup { name: "members".to_owned(), count: 1, work }));
}

/// In most clusters, clients at `proxy-port` send transactions with keys of several slots. Either the proxy splits them,
/// or they lie in a whole database.
pub(super) fn add_cross_slot_transactions(seed: u64, scenario: &mut Scenario) {
    let rng = &mut seeded_rng(family_of(seed), "cross-slot transactions", 0);
    // An eviction would take one counter of a pair.
    if scenario.cluster.is_none() || scenario.server.contains_key("maxmemory") || !chance(rng, 0.6) {
        return;
    }
    // A scenario's limit of the outage allows for the nodes and the timeout of its own clients.
    let Some(model) = scenario.clients.first().map(|group| &group.get_ref().work) else { return };
    let timeout_ms = model.timeout.0.as_millis();
    let mut work = WorkSpec::on_nodes(WorkKind::CrossSlotTransactions, model.write_to.clone(), timeout_ms);
    work.proxy = true;
    work.rate = 5.0;
    work.reads = 0.2;
    work.keys = 8;
    if chance(rng, 0.5) {
        set(scenario, "proxy-split-transactions", Setting::Flag(true));
    } else {
        work.database = WHOLE_DATABASE;
        set(scenario, "cluster-whole-databases", Setting::Number(WHOLE_DATABASE.into()));
        move_whole_database(seed, scenario);
    }
    scenario.clients.push(unspanned(ClientGroup { name: "cross".to_owned(), count: 2, work }));
}

/// In half of the variants, the slot of the whole database moves to the next shard during the faults.
fn move_whole_database(seed: u64, scenario: &mut Scenario) {
    let rng = &mut seeded_rng(seed, "move of a whole database", 0);
    // A cluster that runs itself moves its slots without orders.
    let Some(cluster) = scenario.cluster.filter(|_| !scenario.is_managed()) else { return };
    // Some templates count the slots that have moved.
    if scenario.expects("moved-slots") || !chance(rng, 0.5) {
        return;
    }
    let slot = slot_of(WHOLE_DATABASE.to_string().as_bytes());
    let owner = (1..=cluster.primaries).find(|shard| slot <= slots_of_shard(cluster.primaries, *shard).1);
    let owner = owner.expect("the last shard ends with the last slot");
    let target = format!("{{id primary of shard {}}}", 1 + owner % cluster.primaries);
    let slot = slot.to_string();
    let words = ["CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", &slot, &slot, "NODE", &target];
    let at_ms = below(rng, scenario.fault_phase.duration.0.as_millis() / 2);
    let step = send_once(at_ms, format!("primary of shard {owner}"), &words);
    let position = scenario.operator.partition_point(|other| other.get_ref().at <= step.at);
    scenario.operator.insert(position, unspanned(step));
}

/// In half of the variants, an operator sets parameters at `proxy-port` during the faults, each at one node and twice.
/// In the end every node must have the second value, also one that was away or has restarted since.
pub(super) fn add_shared_parameters(seed: u64, scenario: &mut Scenario) {
    let rng = &mut seeded_rng(seed, "shared parameters", 0);
    if !keeps_shared_parameters(scenario) || !chance(rng, 0.5) {
        return;
    }
    let names = scenario.nodes.iter().map(|node| node.get_ref().name.clone());
    let nodes: Vec<String> = names.filter(|name| !scenario.recovery.without.contains(name)).collect();
    // An order waits while its node is down. So these come last, where they delay no order that has to meet a fault.
    let last_order = scenario.operator.last().map(|step| step.get_ref().at).unwrap_or_default();
    let at = Span::from_millis(below(rng, scenario.fault_phase.duration.0.as_millis() / 2)).max(last_order);
    for parameter in SHARED_PARAMETERS {
        let node = pick(rng, &nodes);
        for _ in 0..2 {
            let value = (1_000 + below(rng, 1_000)).to_string();
            let words = ["CONFIG", "SET", parameter, &value].map(str::to_owned).to_vec();
            let order = Order::SendToProxy { node: node.clone(), words };
            scenario.operator.push(unspanned(OperatorStep { at, order }));
            scenario.recovery.parameters.insert(parameter.to_owned(), value);
        }
    }
}

/// Whether every node has to get a parameter that one of them has accepted.
fn keeps_shared_parameters(scenario: &Scenario) -> bool {
    // A node that is cut off accepts a change alone. It is lost with that node's disk, and with Sentinel in a failover.
    let may_lose_change = !scenario.sentinels.is_empty()
        || faults(scenario).any(|fault| matches!(fault, Fault::PowerLoss { empty_disk: true, .. }));
    let has_unjoined_nodes = scenario.cluster.is_some_and(|spec| spec.spares > 0) && !scenario.is_managed();
    let removes_node = |order: &Order| match order {
        Order::Send { words, .. } | Order::SendOnce { words, .. } => {
            words.iter().any(|word| ["DRAIN", "RESET", "FORGET"].contains(&word.as_str()))
        }
        _ => false,
    };
    // No order is executed after `close`.
    let ends_orders = |order: &Order| matches!(order, Order::Close { .. });
    !may_lose_change && !has_unjoined_nodes && !orders(scenario).any(|it| removes_node(it) || ends_orders(it))
}

fn faults(scenario: &Scenario) -> impl Iterator<Item = &Fault> {
    scenario.faults.iter().map(|step| &step.get_ref().fault)
}

fn orders(scenario: &Scenario) -> impl Iterator<Item = &Order> {
    scenario.operator.iter().map(|step| &step.get_ref().order)
}
