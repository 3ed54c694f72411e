//! Generates a cluster that runs itself from each seed. Its nodes start in any order and during partitions; some come
//! late, and some are drained, for good or until that is cancelled. Some clusters are full caches. Each seed adds one kind
//! of trouble. Other seeds convert an asynchronous cluster to groups, under faults.

use std::collections::BTreeMap;

use rand_chacha::ChaCha8Rng;
use squall_scenario_format::file::{
    ClientGroup, ClusterFormation, ClusterSpec, Condition, OperatorStep, Order, Scenario, Setting, Zone,
};
use squall_sim::random::{below, chance, seeded_rng};
use squall_sim::{Fault, FaultKind, FaultStep, Size, Span, Workload, WorkloadKind};

use super::cluster_swarm::{client_groups, configuration, random_faults, scenario_of};
use super::correlated::{LOST_WINDOW_MAX, delay_returns, loss_limit, lost_window_limit, power_cut};
use super::faults::steps::{crash, lost_disk, one_of, open_step, order_at, power_loss, send, step};
use super::swarm::{cache_clients, expect_zero, family_of, links, pick, unspanned};
use super::templates::{self, ClusterDraft};

const LASTING_MS: u64 = 16_000;
/// All founders have started by this time.
const STARTED_MS: u64 = 2_500;
/// The founders have formed the cluster by this time, 5.5 s after the last partition of `starts` has healed.
const FORMED_MS: u64 = 9_000;
const ZONES: usize = 3;

/// Generates the scenario of a seed.
pub fn draw(seed: u64) -> Scenario {
    if chance(&mut seeded_rng(seed, "managed swarm converts", 0), 0.15) {
        return conversion(seed);
    }
    match templates::of_cluster_with_past(seed, true) {
        Some(draft) => scenario_of(seed, draft),
        None => draw_without_past(seed),
    }
}

/// Generates a scenario whose nodes have no past of long absences and restarts.
pub(super) fn draw_without_past(seed: u64) -> Scenario {
    let family = &mut seeded_rng(family_of(seed), "managed swarm shape", 0);
    let groups = chance(family, 0.3);
    let replicas = if groups { 2 } else { *pick(family, &[0, 1, 1, 1, 1, 2]) };
    let spec = ClusterSpec {
        primaries: if groups { 2 } else { 3 },
        replicas,
        spares: below(family, u64::from(replicas) + 3) as u16,
        formed: if groups || chance(family, 0.8) {
            ClusterFormation::ByItself
        } else {
            ClusterFormation::FromFiles
        },
        groups,
    };
    let spares = (1..=spec.spares).map(|number| format!("x{number}"));
    let nodes: Vec<String> = spec.member_names().into_iter().chain(spares).collect();
    let zones = zones(family, &nodes);
    let mut clients = client_groups(family, None);
    clients.truncate(2);
    clients.iter_mut().for_each(|group| (group.work.rate, group.work.value) = (5.0, Size(0)));
    clients.extend(chance(family, 0.2).then(|| heavy_keys(family)));
    let mut server = server(family, spec);
    let mut links = links(family);
    // A partial mesh from the start, or as nodes come and go.
    let mesh = &mut seeded_rng(seed, "managed swarm mesh", 0);
    if chance(mesh, 0.4) {
        let nodes_max = *pick(mesh, &[2, 2, nodes.len() - 1]);
        server.insert("cluster-full-mesh-nodes-max".to_owned(), Setting::Text(nodes_max.to_string()));
    }
    // The simulated bus delivers whole messages only, and a report of many slots may be long.
    links.window = links.window.max(Size(64 << 10));

    let course = &mut seeded_rng(seed, "managed swarm course", 0);
    let mut faults = starts(course, spec, &nodes);
    let is_founded_calmly = faults.iter().all(|step| matches!(step.fault, Fault::Crash { .. }));
    let (trouble, without) = trouble(course, seed, spec, &nodes, &zones);
    let is_calm = trouble.is_empty() && is_founded_calmly;
    let mut zeros = Vec::new();
    // Groups never lose a write. Plain replicas may lose some in a failover, but not in the handovers and moves that
    // the manager plans, and without faults there is nothing else.
    if groups || is_calm && spec.formed == ClusterFormation::ByItself {
        zeros.push("lost-writes");
    }
    // A group promises linearizable reads only at its primary. A client with `replica_reads` may rightly get an old
    // value, and this measure judges all operations of a key together, so it cannot leave those reads out.
    if groups && !clients.iter().any(|group| group.work.replica_reads) {
        zeros.push("non-linearizable-keys");
    }
    faults.extend(trouble);
    let operator = drains(course, spec, &nodes, &without);
    let lasting = Span::from_millis(LASTING_MS);
    let expectations = zeros.into_iter().map(expect_zero).collect();
    let mut draft =
        ClusterDraft { spec, server, links, clients, lasting, faults, operator, without, expectations };
    let kind = &mut seeded_rng(family_of(seed), "managed swarm kind", 0);
    let course = &mut seeded_rng(seed, "managed swarm twist", 0);
    match below(kind, 10) {
        0 | 1 if replicas > 0 => correlated_failure(course, &mut draft, &nodes),
        2 => full_cache(kind, &mut draft),
        3 if spec.spares > 0 => index_dropped_during_a_drain(course, &mut draft, &nodes),
        _ => cancel_drains(course, &mut draft),
    }
    let mut scenario = scenario_of(seed, draft);
    scenario.zones = zones.into_iter().map(unspanned).collect();
    scenario.fault_phase.permanent = !scenario.recovery.without.is_empty();
    scenario.recovery.within = Span::from_secs(50);
    scenario
}

/// The nodes of an asynchronous cluster restart with `cluster-groups yes`, and six more come. Faults hit at any stage. The
/// recovery awaits a settled plan, which needs all slots to be at groups.
fn conversion(seed: u64) -> Scenario {
    const BEGIN_MS: u64 = 6_000;
    const FAULT_PERIOD_MS: u64 = 6_000;
    let rng = &mut seeded_rng(seed, "managed swarm conversion", 0);
    let replicas = *pick(rng, &[0, 1, 1, 1, 2]);
    let spec =
        ClusterSpec { primaries: 3, replicas, spares: 6, formed: ClusterFormation::ByItself, groups: false };
    let spares: Vec<String> = (1..=spec.spares).map(|number| format!("x{number}")).collect();
    let nodes = [spec.member_names(), spares.clone()].concat();
    let mut clients = client_groups(rng, None);
    clients.truncate(2);
    clients.iter_mut().for_each(|group| (group.work.rate, group.work.value) = (5.0, Size(0)));
    let mut server = server(rng, spec);
    server.remove("cluster-expect");
    server.insert("cluster-seeds".to_owned(), Setting::Text("a*:6379".to_owned()));
    let mut links = links(rng);
    links.window = links.window.max(Size(64 << 10));
    let mut faults: Vec<FaultStep> = spares.iter().map(|node| open_step(0, crash(node))).collect();
    let mut may_lose_disk = replicas > 0;
    for period in 0..3 {
        let at = BEGIN_MS + period * FAULT_PERIOD_MS + below(rng, 2_000);
        let node = match chance(rng, 0.6) {
            true => format!("primary of shard {}", 1 + below(rng, 3)),
            false => pick(rng, &spec.member_names()).clone(),
        };
        let fault = match chance(rng, 0.2) && std::mem::take(&mut may_lose_disk) {
            true => lost_disk(&node),
            false => one_of(rng, &[FaultKind::Crash, FaultKind::Isolate, FaultKind::PowerLoss], &node),
        };
        faults.push(step(at, 1 + below(rng, 4_000), fault));
    }
    let lines = [("cluster-groups", Setting::Flag(true)), ("cluster-replicas", Setting::Number(2))];
    let config = lines.into_iter().map(|(name, value)| (name.to_owned(), value)).collect();
    let draft = ClusterDraft {
        spec,
        server,
        links,
        clients,
        lasting: Span::from_millis(BEGIN_MS + 3 * FAULT_PERIOD_MS),
        faults,
        operator: vec![order_at(BEGIN_MS, Order::RollingRestart { nodes: nodes.clone(), config })],
        without: Vec::new(),
        expectations: vec![expect_zero("unfinished-orders")],
    };
    let mut scenario = scenario_of(seed, draft);
    scenario.zones = zones(rng, &nodes).into_iter().map(unspanned).collect();
    scenario
}

fn server(rng: &mut ChaCha8Rng, spec: ClusterSpec) -> BTreeMap<String, Setting> {
    let mut server = configuration(rng);
    for name in ["min-replicas-to-write", "hz"] {
        server.remove(name);
    }
    let mut set = |name: &str, value: &str| server.insert(name.to_owned(), Setting::Text(value.to_owned()));
    set("cluster-node-timeout", pick::<&str>(rng, &["1000", "2000"]));
    set("cluster-replace-after", pick::<&str>(rng, &["2s", "4s"]));
    // No slots reach a shard while its primary waits for a replica that has lost power.
    set("repl-timeout", pick::<&str>(rng, &["3", "10"]));
    set("cluster-replicas", &spec.replicas.to_string());
    set("cluster-rebalance-rate", pick::<&str>(rng, &["100kb", "64mb"]));
    let seeds = *pick(rng, &["a*:6379", "a1:6379", "a1:6379 a2:6379"]);
    set("cluster-seeds", seeds);
    // Nodes that see different seeds would be enough for two clusters.
    if !seeds.contains('*') && chance(rng, 0.3) {
        set("cluster-expect", &(spec.member_names().len() / 2).to_string());
    }
    if spec.groups {
        set("appendfsync", "always");
    }
    if chance(rng, if spec.groups { 0.5 } else { 0.3 }) {
        set("cluster-announce-hostname", "{node}");
    }
    server
}

/// None, or three: with nodes in turn, or at random.
fn zones(rng: &mut ChaCha8Rng, nodes: &[String]) -> Vec<Zone> {
    let count = *pick(rng, &[0, ZONES, ZONES]);
    let is_even = chance(rng, 0.7);
    let mut zones: Vec<Zone> =
        (1..=count).map(|number| Zone { name: format!("zone{number}"), machines: Vec::new() }).collect();
    for (number, node) in nodes.iter().enumerate().filter(|_| count > 0) {
        zones[if is_even { number % ZONES } else { below(rng, ZONES as u64) as usize }]
            .machines
            .push(node.clone());
    }
    zones.retain(|zone| !zone.machines.is_empty());
    zones
}

/// One huge key, or a few large ones in neighbouring slots.
fn heavy_keys(rng: &mut ChaCha8Rng) -> ClientGroup {
    let (keys, bytes) = *pick(rng, &[(1, 600_000), (12, 60_000)]);
    let on_nodes = Workload::on_nodes(WorkloadKind::Registers, Vec::new(), 2_000);
    let rate = if keys == 1 { 0.3 } else { 2.0 };
    let work = Workload { rate, reads: 0.0, keys, value: Size(bytes), slots: Some([100, 400]), ..on_nodes };
    ClientGroup { name: "heavy".to_owned(), count: 1, work }
}

fn starts(rng: &mut ChaCha8Rng, spec: ClusterSpec, nodes: &[String]) -> Vec<FaultStep> {
    let mut steps = Vec::new();
    if spec.formed != ClusterFormation::ByItself {
        return steps;
    }
    for node in nodes {
        let latest = if node.starts_with('x') { LASTING_MS - 4_000 } else { STARTED_MS };
        let late = step(0, 1 + below(rng, latest), crash(node));
        steps.extend(chance(rng, 0.5).then_some(late));
    }
    let (left, right): (Vec<String>, Vec<String>) = nodes.iter().cloned().partition(|_| chance(rng, 0.5));
    if !left.is_empty() && !right.is_empty() && chance(rng, 0.3) {
        steps.push(step(below(rng, 1_000), 1 + below(rng, STARTED_MS), Fault::Partition { left, right }));
    }
    steps
}

/// The faults, and the nodes that never return. `a1` does, since it may be the only seed.
fn trouble(
    rng: &mut ChaCha8Rng,
    seed: u64,
    spec: ClusterSpec,
    nodes: &[String],
    zones: &[Zone],
) -> (Vec<FaultStep>, Vec<String>) {
    let node = pick(rng, &spec.member_names()[1..]).clone();
    let any_time = below(rng, FORMED_MS);
    let formed = FORMED_MS + below(rng, 4_000);
    let manager = || vec!["primary of shard 1".to_owned()];
    // Plain replicas cannot replace one of fewer than three primaries.
    let survives_loss = spec.replicas > 0
        && (spec.groups || spec.formed == ClusterFormation::FromFiles || spec.primaries > 2);
    let steps = match below(rng, 9) {
        0 => Vec::new(),
        1 => {
            // Each zone is back for more than a second before the next one loses power.
            let outages = zones
                .iter()
                .zip(0..)
                .flat_map(|(zone, turn)| zone.machines.iter().map(move |node| (node, turn)));
            outages.map(|(node, turn)| step(3_000 + turn * 4_300, 3_000, power_loss(node))).collect()
        }
        // The node is away for longer than `cluster-replace-after`, so the cluster forgets it.
        2 => vec![step(any_time, 7_000, crash(&node))],
        3 => vec![step(
            any_time,
            7_000,
            Fault::Isolate { nodes: if chance(rng, 0.5) { manager() } else { vec![node] } },
        )],
        4 if survives_loss => vec![step(formed, 500, lost_disk(&node))],
        5 if survives_loss => return (vec![open_step(formed, power_loss(&node))], vec![node]),
        6 => nodes.iter().map(|node| step(formed, 1, Fault::ChangeAddress { node: node.clone() })).collect(),
        // The former manager goes on beside the next one.
        7 => {
            let from = nodes.iter().filter(|_| chance(rng, 0.6)).cloned().chain([node]).collect();
            vec![step(any_time, 6_000, Fault::Cut { from, to: manager() })]
        }
        // A group relies on clocks that are right to one per cent.
        _ => random_faults(rng, seed, spec, Span::from_millis(LASTING_MS), &[FaultKind::ClockDrift], 0.0),
    };
    (steps, Vec::new())
}

/// As many nodes stay as the cluster was founded with, or one shard fewer where that cluster can still fail over.
fn drains(
    rng: &mut ChaCha8Rng,
    spec: ClusterSpec,
    nodes: &[String],
    without: &[String],
) -> Vec<OperatorStep> {
    let most = if spec.groups && without.is_empty() { 2 } else { 0 } + u64::from(spec.spares);
    let mut candidates: Vec<&String> = nodes[1..].iter().filter(|node| !without.contains(node)).collect();
    let count = below(rng, most.saturating_sub(without.len() as u64) + 1);
    let drain = |_| {
        let node = candidates.swap_remove(below(rng, candidates.len() as u64) as usize).clone();
        send(FORMED_MS + below(rng, 4_000), &node, &["CLUSTER", "DRAIN"])
    };
    (0..count).map(drain).collect()
}

/// Some drains are cancelled: before they have begun, in the middle, or when the node has left.
fn cancel_drains(rng: &mut ChaCha8Rng, draft: &mut ClusterDraft) {
    for step in draft.operator.clone() {
        let at = step.at.0.as_millis() + 1 + below(rng, 2_900);
        let cancel = send(at, step.order.node_names()[0], &["CLUSTER", "DRAIN", "CANCEL"]);
        draft.operator.extend(chance(rng, 0.3).then_some(cancel));
    }
}

/// Only the starts of the nodes are left of the faults.
fn remove_trouble(draft: &mut ClusterDraft) {
    draft.faults.retain(|step| step.at == Span::from_millis(0) && matches!(step.fault, Fault::Crash { .. }));
    draft.without.clear();
}

/// A power cut in place of other trouble. Either seeds lose their disks, or the primaries of any of the shards, and in groups
/// perhaps one more member. Or a primary is away while its successor loses its disk.
fn correlated_failure(rng: &mut ChaCha8Rng, draft: &mut ClusterDraft, nodes: &[String]) {
    let spec = draft.spec;
    remove_trouble(draft);
    draft.server.insert("appendfsync".to_owned(), Setting::Text("always".to_owned()));
    let work = Workload { rate: 2.0, ..Workload::on_nodes(WorkloadKind::Appends, Vec::new(), 1_000) };
    draft.clients = vec![ClientGroup { name: "w".to_owned(), count: 8, work }];
    let roles = ["primary", "replicas"]
        .into_iter()
        .flat_map(|role| (1..=spec.primaries).map(move |shard| format!("{role} of shard {shard}")));
    let (machines, wiped) = match chance(rng, 0.4) {
        true => (nodes.to_vec(), if spec.groups { 1 } else { spec.replicas.into() }),
        false => (roles.collect(), 1 + below(rng, spec.primaries.into()) as usize),
    };
    // The last spare starts 4 s before `LASTING_MS`, so all nodes have run for half a second by then.
    let at = LASTING_MS - 3_500 + below(rng, 2_000);
    let mut wiped = machines[..wiped].to_vec();
    let (mut steps, limit) = match (chance(rng, 0.3), spec.groups) {
        (false, _) => (power_cut(rng, at, &wiped, &machines), loss_limit(spec)),
        // The successor loses its disk up to 4 s after the primary has left, and may have the only copy of the writes
        // of that time.
        (true, false) => (successor_returns_empty(rng, at), lost_window_limit("4s")),
        // A group that loses most of its disks may lose its last writes.
        (true, true) => {
            wiped.push(pick(rng, nodes).clone());
            (power_cut(rng, at, &wiped, &machines), lost_window_limit(LOST_WINDOW_MAX))
        }
    };
    // Without a delay, the longest of these faults is an absence of 6 s.
    draft.lasting = Span::from_millis(at + 6_000 + delay_returns(rng, &mut steps));
    draft.faults.extend(steps);
    // A node forgets with its disk that it was drained. So only those drains are kept that have had a second to spread.
    draft.operator.retain(|step| step.at.0.as_millis() + 1_000 < at);
    draft.expectations = vec![limit];
}

/// The primary is away until after the node that then has its role has lost its disk.
fn successor_returns_empty(rng: &mut ChaCha8Rng, at: u64) -> Vec<FaultStep> {
    let primary = "primary of shard 1";
    let later = 1_000 + below(rng, 3_000);
    let away = later + 1 + below(rng, 2_000);
    let absence = step(at, away, one_of(rng, &[FaultKind::Crash, FaultKind::Isolate], primary));
    vec![absence, step(at + later, 1 + below(rng, 1_000), lost_disk(primary))]
}

/// Every shard is at its `maxmemory` and evicts when nodes are drained.
fn full_cache(rng: &mut ChaCha8Rng, draft: &mut ClusterDraft) {
    let policy = *pick(rng, &["allkeys-lru", "allkeys-lfu", "allkeys-random", "allkeys-adaptive"]);
    for (name, value) in [("maxmemory", "400kb"), ("maxmemory-policy", policy)] {
        draft.server.insert(name.to_owned(), Setting::Text(value.to_owned()));
    }
    draft.clients = vec![cache_clients(Vec::new(), 2_000)];
    // An evicted key looks like a lost write.
    draft.expectations.clear();
}

/// A node misses the change while it is drained, and joins again. All shards must have the same indexes at the end.
fn index_dropped_during_a_drain(rng: &mut ChaCha8Rng, draft: &mut ClusterDraft, nodes: &[String]) {
    remove_trouble(draft);
    let node = pick(rng, &nodes[1..]);
    let primary = "primary of shard 1";
    let at = LASTING_MS;
    let left = Order::Await { node: node.clone(), until: Condition::ClusterDown };
    draft.operator = vec![
        send(at, primary, &["FT.CREATE", "old", "SCHEMA", "t", "TAG"]),
        send(at, node, &["CLUSTER", "DRAIN"]),
        order_at(at, left),
        send(at + 4_000, primary, &["FT.DROPINDEX", "old"]),
        send(at + 4_000, node, &["CLUSTER", "DRAIN", "CANCEL"]),
    ];
    draft.lasting = Span::from_millis(at + 5_000);
}
