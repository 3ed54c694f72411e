//! Features that are added to a swarm's finished scenario, each with what would notice its faults: whole databases,
//! transactions across slots, shared parameters, scans, and the commands of Redis 8.12. Each draws from a random stream of its own,
//! so it changes only the seeds that get it.

use std::collections::BTreeMap;

use rand_chacha::ChaCha8Rng;
use squall_scenario_format::clients::slots_of_shard;
use squall_scenario_format::file::{Bound, ClientGroup, OperatorStep, Order, Scenario, Setting};
use squall_sim::random::{below, chance, seeded_rng};
use squall_sim::{Fault, Span, Workload, WorkloadKind, slot_of};

use super::faults::steps::send_once;
use super::lasting::set;
use super::swarm::{expect_zero, family_of, pick, unspanned};

/// No other clients use this database.
const WHOLE_DATABASE: u32 = 2;
/// This database does not exist until it is whole, so no client can put keys into it too early.
const ADDED_DATABASE: u32 = 16;
/// These parameters change nothing that a run depends on.
const EARLY_PARAMETER: &str = "acllog-max-len";
const EARLY_VALUE: &str = "500";
const COMPETING_PARAMETER: &str = "slowlog-max-len";
const COMPETING_VALUES: [&str; 3] = ["3000", "1000", "2000"];
const DEFAULT_VALUE: &str = "128";

/// In half of the families with `mixed-commands`, a client sends the commands of Redis 8.12 to the same nodes and slots.
pub(super) fn add_newest_commands(seed: u64, scenario: &mut Scenario) {
    let rng = &mut seeded_rng(family_of(seed), "newest commands", 0);
    let mut works = scenario.clients.iter().map(|group| &group.get_ref().work);
    let Some(mixed) = works.find(|work| work.kind == WorkloadKind::MixedCommands) else { return };
    if may_change_one_key(scenario, mixed) || !chance(rng, 0.5) {
        return;
    }
    let mut work = mixed.clone();
    work.kind = WorkloadKind::Members;
    work.rate = 8.0;
    work.keys = *pick(rng, &[1, 4]);
    scenario.clients.push(unspanned(ClientGroup { name: "members".to_owned(), count: 1, work }));
}

/// In some families without `mixed-commands`, two clients send those commands at `proxy-port`. One can then serve the
/// other's BZMOVE.
pub(super) fn add_newest_commands_at_proxy(seed: u64, scenario: &mut Scenario) {
    let rng = &mut seeded_rng(family_of(seed), "newest commands at the proxy", 0);
    let Some(mut work) = work_at_proxy(scenario, WorkloadKind::Members) else { return };
    let has_mixed =
        scenario.clients.iter().any(|group| group.get_ref().work.kind == WorkloadKind::MixedCommands);
    if has_mixed || may_change_one_key(scenario, &work) || !chance(rng, 0.25) {
        return;
    }
    work.rate = 4.0;
    work.keys = 1;
    scenario.clients.push(unspanned(ClientGroup { name: "members".to_owned(), count: 2, work }));
}

/// In half of the variants, two clients scan collections at `proxy-port`, in the slots that move if there are any.
pub(super) fn add_scans(seed: u64, scenario: &mut Scenario, moving_slots: Option<[u16; 2]>) {
    let rng = &mut seeded_rng(seed, "scans of collections", 0);
    let Some(mut work) = work_at_proxy(scenario, WorkloadKind::Scans) else { return };
    // A flipped bit may rename a member, and a limit of the memory was made for the scenario's own keys.
    let flips_bits = faults(scenario).any(|fault| matches!(fault, Fault::FlipBit { .. }));
    if flips_bits || scenario.server.contains_key("maxmemory") || !chance(rng, 0.5) {
        return;
    }
    work.rate = 10.0;
    work.keys = 3;
    work.slots = moving_slots;
    scenario.clients.push(unspanned(ClientGroup { name: "scanner".to_owned(), count: 2, work }));
}

/// The workload `members` compares keys with each other. An eviction or a flipped bit changes one of them alone, and
/// MIGRATE leaves a blessing behind by design.
fn may_change_one_key(scenario: &Scenario, work: &Workload) -> bool {
    scenario.server.contains_key("maxmemory")
        || faults(scenario).any(|fault| matches!(fault, Fault::FlipBit { .. }))
        || work.slots.is_none() && orders(scenario).any(|order| matches!(order, Order::Reshard { .. }))
}

/// In most clusters, clients at `proxy-port` send transactions with keys of several slots. Either the proxy runs them
/// across shards, or they lie in a whole database.
pub(super) fn add_cross_slot_transactions(seed: u64, scenario: &mut Scenario) {
    let rng = &mut seeded_rng(family_of(seed), "cross-slot transactions", 0);
    // An eviction would take one counter of a pair.
    if scenario.cluster.is_none() || scenario.server.contains_key("maxmemory") || !chance(rng, 0.6) {
        return;
    }
    let Some(mut work) = work_at_proxy(scenario, WorkloadKind::CrossSlotTransactions) else { return };
    work.rate = 5.0;
    work.reads = 0.2;
    work.keys = 8;
    if chance(rng, 0.5) {
        work.across_shards = true;
        // This parameter makes pipelines unordered, and must not make a transaction any less atomic.
        if chance(rng, 0.5) {
            set(scenario, "proxy-split-transactions", Setting::Flag(true));
        }
        exhaust_memory(seed, scenario);
    } else {
        work.database = WHOLE_DATABASE;
        set(scenario, "cluster-whole-databases", Setting::Number(WHOLE_DATABASE.into()));
        move_whole_database(seed, scenario);
        add_blocking_consumers(seed, scenario, work.clone());
        add_whole_database(seed, scenario, work.clone());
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
    let step = send_once(at_ms, &format!("primary of shard {owner}"), &words);
    let position = scenario.operator.partition_point(|other| other.get_ref().at <= step.at);
    scenario.operator.insert(position, unspanned(step));
    // The target takes the slot under a new epoch. If it fails meanwhile, its successor skips one more.
    let target = format!("a{}", 1 + owner % cluster.primaries);
    let epochs = 1 + u64::from(faults(scenario).any(|fault| stops(fault, &target)));
    for expected in scenario.expectations.iter_mut().map(|it| it.get_mut()).filter(|it| it.measure == "epoch")
    {
        if let Some(Bound::Count(most)) = &mut expected.at_most {
            *most += epochs;
        }
    }
}

/// In some clusters of groups, a rolling restart after the faults makes a further database whole, which a client then
/// uses. Other clusters may lose writes in a restart, which their scenarios do not allow for.
fn add_whole_database(seed: u64, scenario: &mut Scenario, mut work: Workload) {
    const RESTART_PERIOD_MS: u64 = 300;
    const USE_MS: u64 = 2_000;
    let rng = &mut seeded_rng(seed, "further whole database", 0);
    let survives_restarts = scenario.cluster.is_some_and(|spec| spec.groups)
        && !scenario.is_managed()
        && !scenario.fault_phase.permanent
        && lost_disks(scenario).is_empty();
    if !survives_restarts || !may_refuse_writes(scenario) || !chance(rng, 0.7) {
        return;
    }
    let both = Setting::Text(format!("{WHOLE_DATABASE} {ADDED_DATABASE}"));
    let config = BTreeMap::from([("cluster-whole-databases".to_owned(), both)]);
    let mut at_ms = scenario.fault_phase.duration.0.as_millis();
    at_ms = append_order(scenario, at_ms, Order::Heal);
    for node in remaining_nodes(scenario) {
        at_ms = append_order(
            scenario,
            at_ms + RESTART_PERIOD_MS,
            Order::Restart { node, config: config.clone() },
        );
    }
    work.database = ADDED_DATABASE;
    work.from = Some(Span::from_millis(at_ms + RESTART_PERIOD_MS));
    scenario.fault_phase.duration = Span::from_millis(at_ms + RESTART_PERIOD_MS + USE_MS);
    scenario.clients.push(unspanned(ClientGroup { name: "added".to_owned(), count: 1, work }));
}

/// In half of the variants, consumers block at a queue of the whole database.
fn add_blocking_consumers(seed: u64, scenario: &mut Scenario, mut work: Workload) {
    let rng = &mut seeded_rng(seed, "queue in a whole database", 0);
    if !chance(rng, 0.5) {
        return;
    }
    work.kind = *pick(rng, &[WorkloadKind::Queues, WorkloadKind::ReliableQueues]);
    work.rate = 3.0;
    work.reads = 0.6;
    work.keys = 1;
    // A set-up that may lose writes may also lose a job, or the pop that has taken it.
    let mut expectations = scenario.expectations.iter().map(|expected| expected.get_ref());
    if expectations.any(|expected| {
        expected.measure == "lost-writes" && matches!(expected.at_most, Some(Bound::Count(0)))
    }) {
        scenario.expectations.push(unspanned(expect_zero("missing-deliveries")));
        if work.kind == WorkloadKind::Queues {
            scenario.expectations.push(unspanned(expect_zero("repeated-deliveries")));
        }
    }
    scenario.clients.push(unspanned(ClientGroup { name: "jobs".to_owned(), count: 2, work }));
}

/// In most variants, one of the first primaries is out of memory for two seconds. It refuses new parts of
/// transactions, and has to run those that it has stored.
pub(super) fn exhaust_memory(seed: u64, scenario: &mut Scenario) {
    let rng = &mut seeded_rng(seed, "shard without memory", 0);
    let Some(cluster) = scenario.cluster else { return };
    let node = cluster.member_names().swap_remove(below(rng, cluster.primaries as u64) as usize);
    if !may_refuse_writes(scenario) || scenario.recovery.without.contains(&node) || !chance(rng, 0.8) {
        return;
    }
    let limit = |bytes| Order::Send { node: node.clone(), words: config_set("maxmemory", bytes) };
    let at_ms = below(rng, scenario.fault_phase.duration.0.as_millis() / 2);
    for order in [limit("1"), Order::Wait { lasting: Span::from_secs(2) }, limit("0")] {
        append_order(scenario, at_ms, order);
    }
}

/// Whether further orders may keep a shard from taking writes or slots for a while.
fn may_refuse_writes(scenario: &Scenario) -> bool {
    let limits = ["longest-outage", "longest-write-outage", "refused-operations", "moved-slots"];
    takes_further_orders(scenario) && !limits.iter().any(|measure| scenario.expects(measure))
}

/// In half of the variants, an operator sets parameters at the `proxy-port` of several nodes. In the end all nodes must
/// agree on them, also those that were away, have restarted or have lost their disks.
pub(super) fn add_shared_parameters(seed: u64, scenario: &mut Scenario) {
    let rng = &mut seeded_rng(seed, "shared parameters", 0);
    if all_nodes_stay_members(scenario) && chance(rng, 0.5) {
        set_before_faults(rng, scenario);
        set_in_competition(rng, scenario);
    }
}

/// Whether the settings that all nodes have before the faults must survive them. That takes one disk that is not lost.
///
/// Under sentinels, a replica gives settings back only to its own restarted primary. So they are given up together with the
/// data if an empty primary fails again before any replica with a disk is back, and its empty replica is promoted.
pub(super) fn keeps_shared_settings(scenario: &Scenario) -> bool {
    let is_wiped = |name: &String| lost_disks(scenario).into_iter().any(|fault| stops(fault, name));
    let names = scenario.nodes.iter().map(|node| &node.get_ref().name);
    let (wiped, intact): (Vec<&String>, Vec<&String>) = names.partition(|name| is_wiped(name));
    let steps = || scenario.faults.iter().map(|step| step.get_ref());
    let is_down = |name: &str, at: Span| {
        steps().any(|step| {
            stops(&step.fault, name) && step.at <= at && step.lasting.is_none_or(|it| at.0 < step.at.0 + it.0)
        })
    };
    let fails_again = steps().any(|step| {
        matches!(&step.fault, Fault::Crash { node } if wiped.contains(&node))
            && intact.iter().all(|name| is_down(name, step.at))
    });
    let may_promote_empty_replica = !scenario.sentinels.is_empty() && wiped.len() > 1 && fails_again;
    !intact.is_empty() && !may_promote_empty_replica
}

/// Sets a parameter while all nodes are well, so that each has it on its disk.
fn set_before_faults(rng: &mut ChaCha8Rng, scenario: &mut Scenario) {
    let fault_times = scenario.faults.iter().map(|step| step.get_ref().at);
    let mut times = fault_times.chain(scenario.operator.iter().map(|step| step.get_ref().at));
    let begins_calmly = !scenario.forms_by_itself() && times.all(|at| at >= Span::from_secs(1));
    let nodes = remaining_nodes(scenario);
    if !begins_calmly || lost_disks(scenario).len() >= nodes.len() || !keeps_shared_settings(scenario) {
        return;
    }
    let order = Order::SendToProxy {
        node: pick(rng, &nodes).clone(),
        words: config_set(EARLY_PARAMETER, EARLY_VALUE),
    };
    scenario.operator.insert(0, unspanned(OperatorStep { at: Span::default(), order }));
    scenario.recovery.parameters.insert(EARLY_PARAMETER.to_owned(), Setting::Text(EARLY_VALUE.to_owned()));
}

/// Gives one parameter three values during the faults, at nodes that may be cut off from each other.
fn set_in_competition(rng: &mut ChaCha8Rng, scenario: &mut Scenario) {
    let has_sentinels = !scenario.sentinels.is_empty();
    let loses_disks = !lost_disks(scenario).is_empty();
    let skews_clocks =
        faults(scenario).any(|fault| matches!(fault, Fault::ClockJump { .. } | Fault::ClockDrift { .. }));
    // With Sentinel, a change can stay behind at a former primary until a later one replaces it. So the last change
    // has to come after all failovers, and has to be the latest by every clock.
    let may_stay_behind = has_sentinels && (skews_clocks || scenario.fault_phase.permanent);
    if may_stay_behind || !takes_further_orders(scenario) {
        return;
    }
    let nodes = remaining_nodes(scenario);
    let duration_ms = scenario.fault_phase.duration.0.as_millis();
    let [.., last_value] = COMPETING_VALUES;
    let mut at_ms = 0;
    for value in COMPETING_VALUES {
        at_ms += below(rng, duration_ms / 4);
        if has_sentinels && value == last_value {
            append_order(scenario, duration_ms, Order::Settle);
        }
        let words = config_set(COMPETING_PARAMETER, value);
        append_order(scenario, at_ms, Order::SendToProxy { node: pick(rng, &nodes).clone(), words });
    }
    // An earlier value may win if its clock is ahead, or if an attempt that has timed out arrives late. A change that
    // only one node has accepted is lost with that node or its disk.
    let may_lose_changes = loses_disks || !scenario.recovery.without.is_empty();
    let keeps_order = faults(scenario).all(|fault| {
        matches!(
            fault,
            Fault::Crash { .. } | Fault::PowerLoss { .. } | Fault::Disk { .. } | Fault::Bus { .. }
        )
    });
    let mut winners = vec![last_value];
    if may_lose_changes || !keeps_order {
        winners = COMPETING_VALUES.to_vec();
        winners.extend(may_lose_changes.then_some(DEFAULT_VALUE));
    }
    let winners = Setting::Several(winners.into_iter().map(str::to_owned).collect());
    scenario.recovery.parameters.insert(COMPETING_PARAMETER.to_owned(), winners);
}

/// Whether each node belongs to the set-up in the end. Any other node gets no settings.
fn all_nodes_stay_members(scenario: &Scenario) -> bool {
    // Without a group or a manager, nobody brings a node back into the cluster that it has forgotten with its disk.
    let has_outsiders = !scenario.is_managed()
        && scenario
            .cluster
            .is_some_and(|spec| spec.spares > 0 || !spec.groups && !lost_disks(scenario).is_empty());
    let removes_node = |order: &Order| match order {
        Order::Send { words, .. } | Order::SendOnce { words, .. } => {
            words.iter().any(|word| ["DRAIN", "RESET", "FORGET"].contains(&word.as_str()))
        }
        _ => false,
    };
    !has_outsiders && !orders(scenario).any(removes_node)
}

/// No order is executed after `close`.
fn takes_further_orders(scenario: &Scenario) -> bool {
    !orders(scenario).any(|order| matches!(order, Order::Close { .. }))
}

/// Adds an order for this time or later, and returns its time. An order waits while its node is down. So the new one
/// comes last, where it delays no order that has to meet a fault.
fn append_order(scenario: &mut Scenario, earliest_ms: u64, order: Order) -> u64 {
    let last = scenario.operator.last().map(|step| step.get_ref().at).unwrap_or_default();
    let at = Span::from_millis(earliest_ms).max(last);
    scenario.operator.push(unspanned(OperatorStep { at, order }));
    at.0.as_millis()
}

fn config_set(name: &str, value: &str) -> Vec<String> {
    ["CONFIG", "SET", name, value].map(str::to_owned).to_vec()
}

/// A workload at `proxy-port`. It has the nodes and the timeout of the scenario's own clients, for which a limit of the
/// outage was made.
fn work_at_proxy(scenario: &Scenario, kind: WorkloadKind) -> Option<Workload> {
    let model = &scenario.clients.first()?.get_ref().work;
    let mut work = Workload::on_nodes(kind, model.write_to.clone(), model.timeout.0.as_millis());
    work.proxy = true;
    Some(work)
}

/// The first slots that the operator moves.
pub(super) fn moving_slots(scenario: &Scenario) -> Option<[u16; 2]> {
    scenario.operator.iter().find_map(|step| match &step.get_ref().order {
        Order::Reshard { slots, .. } => Some(*slots),
        Order::Send { words, .. } | Order::SendOnce { words, .. } => match &words[..] {
            [_, _, range, first, last, ..] if range == "SLOTSRANGE" => {
                Some([first.parse().ok()?, last.parse().ok()?])
            }
            _ => None,
        },
        _ => None,
    })
}

/// The nodes that no permanent fault takes away.
fn remaining_nodes(scenario: &Scenario) -> Vec<String> {
    let names = scenario.nodes.iter().map(|node| node.get_ref().name.clone());
    names.filter(|name| !scenario.recovery.without.contains(name)).collect()
}

fn lost_disks(scenario: &Scenario) -> Vec<&Fault> {
    faults(scenario).filter(|fault| matches!(fault, Fault::PowerLoss { empty_disk: true, .. })).collect()
}

fn stops(fault: &Fault, name: &str) -> bool {
    matches!(fault, Fault::Crash { node } | Fault::PowerLoss { node, .. } if node == name)
}

fn faults(scenario: &Scenario) -> impl Iterator<Item = &Fault> {
    scenario.all_faults()
}

fn orders(scenario: &Scenario) -> impl Iterator<Item = &Order> {
    scenario.operator.iter().map(|step| &step.get_ref().order)
}
