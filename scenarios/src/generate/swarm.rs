//! Generates a random scenario from each seed. Each seed leaves out some features and emphasises others (swarm
//! testing), because some bugs need a lot of one feature, which an even mix never has.

use std::collections::BTreeMap;

use rand_chacha::ChaCha8Rng;
use squall_scenario_format::file::{
    Bound, ClientGroup, Expectation, FaultPhase, NodeSpec, Observe, OperatorStep, Order, RecoveryPhase,
    Route, Scenario, Setting, Zone,
};
use squall_sim::random::{below, chance, seeded_rng};
use squall_sim::{
    DiskFault, Fault, FaultStep, Latency, LinkChange, LinkSettings, LogNormal, Size, Span, Workload,
    WorkloadKind, WriteConfirmation,
};
use toml::Spanned;

use super::faults::scatter::{Tolerance, scatter};
use super::faults::steps::{disk, ends_process, lost_disk, order_at, send_once, step};
use super::{lasting, templates};

const FAMILY_BITS: u32 = 48;
const NODES_MAX: u64 = 6;
const FAULTS_MAX: u64 = 14;

/// The part of a seed that decides its set-up. Seeds that differ only in their upper bits differ only in their faults.
pub(super) fn family_of(seed: u64) -> u64 {
    seed & ((1 << FAMILY_BITS) - 1)
}

/// Generates the scenario of a seed.
pub fn draw(seed: u64) -> Scenario {
    let mut family = seeded_rng(family_of(seed), "swarm shape", 0);
    let names = node_names(&mut family);
    let mut nodes = topology(&mut family, &names);
    let mut server = configuration(&mut family);
    let links = links(&mut family);
    let mut clients = client_groups(&mut family, &names);
    let (mut zones, mut routes) = zones(&mut family, &names, &clients);
    let mut keeping = seeded_rng(family_of(seed), "swarm durability", 0);
    server.extend(durability(&mut keeping));
    // The first group that stores anything never waits for replicas, so that some writes are always acknowledged.
    let from_first_writer = clients.iter_mut().skip_while(|group| group.work.kind == WorkloadKind::Channels);
    from_first_writer.skip(1).for_each(|group| maybe_wait_for_replicas(&mut keeping, &mut group.work));
    clients.extend(mixed_command_clients(&mut seeded_rng(family_of(seed), "swarm medley", 0), &names));
    let mut variant = seeded_rng(seed, "swarm course", 0);
    let lasting = Span::from_secs(8 + below(&mut variant, 18));
    let setup = Scenario { nodes: nodes.iter().cloned().map(unspanned).collect(), ..Scenario::default() };
    let tolerance =
        Tolerance { count: below(&mut variant, FAULTS_MAX), disk_share: 0.4, ..Tolerance::default() };
    let (mut faults, _) = scatter(seed, setup, lasting, &tolerance);
    faults.extend(corrupt_transfers(
        &mut seeded_rng(family_of(seed), "swarm damage", 0),
        &mut server,
        &names,
        lasting,
    ));
    let mut operator = operator(&mut variant, &names, &faults, lasting);
    operator.extend(maintenance(&mut seeded_rng(seed, "swarm maintenance", 0), &names, lasting));
    operator.sort_by_key(|step| step.at);
    let mut promised = Vec::new();
    let draft = templates::draw(seed, &names, lasting);
    let is_template = draft.is_some();
    if let Some(mut draft) = draft {
        draft.prepare(&mut nodes, &mut server, &mut clients);
        (faults, operator, promised) = (draft.faults, draft.operator, draft.expectations);
        // The template has its own clients and links.
        (zones, routes) = (Vec::new(), Vec::new());
    }
    spread_over_databases(&mut seeded_rng(family_of(seed), "swarm databases", 0), &mut clients);
    operator.splice(0..0, lazy_expiry(&mut seeded_rng(family_of(seed), "swarm expiry", 0), &names, &clients));
    faults.sort_by_key(|step| step.at);
    promised.extend(expectations(&nodes, &server, &clients, &faults, &operator));
    let scenario = Scenario {
        server,
        nodes: nodes.into_iter().map(unspanned).collect(),
        links,
        zones: zones.into_iter().map(unspanned).collect(),
        routes: routes.into_iter().map(unspanned).collect(),
        expectations: promised.into_iter().map(unspanned).collect(),
        ..scenario_of_course(seed, clients, faults, operator, lasting, Span::from_secs(90))
    };
    if is_template { scenario } else { lasting::vary(seed, scenario) }
}

/// A scenario with what happens in it, but without servers.
pub(super) fn scenario_of_course(
    seed: u64,
    clients: Vec<ClientGroup>,
    faults: Vec<FaultStep>,
    operator: Vec<OperatorStep>,
    lasting: Span,
    recovers_within: Span,
) -> Scenario {
    Scenario {
        title: format!("What seed {seed} draws"),
        links: local_links(),
        observe: observe(&clients),
        clients: clients.into_iter().map(unspanned).collect(),
        faults: faults.into_iter().map(unspanned).collect(),
        operator: operator.into_iter().map(unspanned).collect(),
        fault_phase: FaultPhase { duration: lasting, ..FaultPhase::default() },
        recovery: RecoveryPhase { within: recovers_within, ..RecoveryPhase::default() },
        ..Scenario::default()
    }
}

/// The links of a seed that draws none. Their window is small enough for a stalled reader to fill it.
pub(super) fn local_links() -> LinkSettings {
    LinkSettings { window: Size(256 << 10), ..LinkSettings::default() }
}

/// A primary without keys or settings of its own.
pub(super) fn node(name: &str) -> NodeSpec {
    NodeSpec {
        name: name.to_owned(),
        replica_of: None,
        keys: 0,
        config: BTreeMap::new(),
        binary: None,
        cpu_speed: None,
        is_generated: false,
    }
}

pub(super) fn unspanned<T>(value: T) -> Spanned<T> {
    Spanned::new(0..0, value)
}

pub(super) fn pick<'a, T>(rng: &mut ChaCha8Rng, choices: &'a [T]) -> &'a T {
    &choices[below(rng, choices.len() as u64) as usize]
}

fn node_names(rng: &mut ChaCha8Rng) -> Vec<String> {
    // Small numbers are more likely, as three nodes can show most problems.
    let count = 2 + below(rng, NODES_MAX - 1).min(below(rng, NODES_MAX - 1));
    ["a", "b", "c", "d", "e", "f"].iter().take(count as usize).map(|name| (*name).to_owned()).collect()
}

fn topology(rng: &mut ChaCha8Rng, names: &[String]) -> Vec<NodeSpec> {
    let chains = chance(rng, 0.4);
    let spec = |(number, name): (usize, &String)| {
        let above = if chains { below(rng, number as u64) as usize } else { 0 };
        let replica_of = (number > 0).then(|| names[above].clone());
        NodeSpec { replica_of, ..node(name) }
    };
    names.iter().enumerate().map(spec).collect()
}

/// Half of the directives keep their defaults.
fn configuration(rng: &mut ChaCha8Rng) -> BTreeMap<String, Setting> {
    let text = |text: &str| Setting::Text(text.to_owned());
    let choices = [
        ("repl-backlog-size", vec![text("16kb"), text("64kb"), text("256kb")]),
        ("repl-timeout", vec![Setting::Number(3), Setting::Number(5), Setting::Number(10)]),
        ("repl-ping-replica-period", vec![Setting::Number(1), Setting::Number(2)]),
        ("repl-diskless-sync", vec![Setting::Flag(true), Setting::Flag(false)]),
        ("repl-diskless-sync-delay", vec![Setting::Number(0), Setting::Number(1)]),
        ("save", vec![text("1 1"), text("5 20")]),
        ("min-replicas-to-write", vec![Setting::Number(1)]),
        ("min-replicas-max-lag", vec![Setting::Number(2), Setting::Number(5)]),
        ("client-output-buffer-limit", vec![text("replica 8mb 4mb 10")]),
        ("hz", vec![Setting::Number(1), Setting::Number(100)]),
        ("rdbcompression", vec![Setting::Flag(false)]),
    ];
    let mut drawn = BTreeMap::new();
    draw_each(rng, &choices, 0.5, &mut drawn);
    drawn
}

/// Chooses a value for each directive, and includes it with this probability.
pub(super) fn draw_each(
    rng: &mut ChaCha8Rng,
    choices: &[(&str, Vec<Setting>)],
    probability: f64,
    drawn: &mut BTreeMap<String, Setting>,
) {
    for (name, values) in choices {
        let value = pick(rng, values).clone();
        if chance(rng, probability) {
            drawn.insert((*name).to_owned(), value);
        }
    }
}

/// In half of the families, settings of the append-only file, and of how a replica loads a dataset.
pub(super) fn durability(rng: &mut ChaCha8Rng) -> BTreeMap<String, Setting> {
    let text = |text: &str| Setting::Text(text.to_owned());
    let mut drawn = BTreeMap::new();
    if chance(rng, 0.5) {
        let choices = [
            ("appendfsync", vec![text("always"), text("everysec"), text("no")]),
            ("auto-aof-rewrite-min-size", vec![text("2kb"), text("20kb")]),
            ("aof-use-rdb-preamble", vec![Setting::Flag(false)]),
            ("no-appendfsync-on-rewrite", vec![Setting::Flag(true)]),
            ("aof-timestamp-enabled", vec![Setting::Flag(true)]),
        ];
        draw_each(rng, &choices, 0.6, &mut drawn);
        drawn.insert("appendonly".to_owned(), Setting::Flag(true));
    }
    let choices =
        [("repl-diskless-load", vec![text("swapdb"), text("flush-before-load"), text("on-empty-db")])];
    draw_each(rng, &choices, 0.4, &mut drawn);
    drawn
}

pub(super) fn links(rng: &mut ChaCha8Rng) -> LinkSettings {
    let median = Span::from_micros(100 + below(rng, 900));
    let latency = Latency::LogNormal(LogNormal { median, sigma: *pick(rng, &[0.0, 0.3, 0.8]) });
    LinkSettings {
        latency,
        bandwidth: None,
        window: *pick(rng, &[Size(256 << 10), Size(64 << 10), Size(4 << 10)]),
        loss: *pick(rng, &[0.0, 0.0, 0.001, 0.01]),
        short: *pick(rng, &[0.0, 0.0, 0.05, 0.3]),
    }
}

/// In some families the machines are in two distant places.
fn zones(rng: &mut ChaCha8Rng, names: &[String], clients: &[ClientGroup]) -> (Vec<Zone>, Vec<Route>) {
    let apart = chance(rng, 0.15);
    let latency = Span::from_millis(5 + below(rng, 40));
    let machines = names.iter().cloned().chain(clients.iter().flat_map(ClientGroup::machine_names));
    let mut zones = ["near", "far"].map(|name| Zone { name: name.to_owned(), machines: Vec::new() });
    machines.for_each(|machine| zones[below(rng, 2) as usize].machines.push(machine));
    if !apart {
        return (Vec::new(), Vec::new());
    }
    // The link must be able to carry all writes in spite of its latency.
    let latency = Some(Latency::Fixed(latency));
    let window = Some(Size(64 << 10));
    let link = LinkChange { latency, window, ..Default::default() };
    let between = ["near", "far"].map(str::to_owned);
    (zones.to_vec(), vec![Route { between, link }])
}

pub(super) fn client_groups(rng: &mut ChaCha8Rng, names: &[String]) -> Vec<ClientGroup> {
    let mut groups = Vec::new();
    let kinds = [
        ("g", WorkloadKind::Appends),
        ("l", WorkloadKind::Lists),
        ("s", WorkloadKind::Sets),
        ("i", WorkloadKind::Counters),
        ("p", WorkloadKind::Transactions),
        ("x", WorkloadKind::Scripts),
        ("k", WorkloadKind::Locks),
        ("q", WorkloadKind::Queues),
        ("j", WorkloadKind::ReliableQueues),
        ("m", WorkloadKind::Streams),
        ("h", WorkloadKind::Channels),
        ("r", WorkloadKind::Registers),
    ];
    for (number, (name, kind)) in kinds.into_iter().enumerate() {
        let wanted = chance(rng, 0.2) || (number + 1 == kinds.len() && groups.is_empty());
        let work = work(rng, kind, names);
        let count = 1 + below(rng, 4) as u32;
        if wanted {
            groups.push(ClientGroup { name: name.to_owned(), count, work });
        }
    }
    groups
}

fn work(rng: &mut ChaCha8Rng, kind: WorkloadKind, names: &[String]) -> Workload {
    let reads_replicas = chance(rng, 0.5) && !kind.is_consumed();
    let reads = match kind {
        kind if kind.is_append_only() || kind.is_pubsub() || kind == WorkloadKind::Locks => [0.0; 3],
        // Without pops there are no deliveries, and with too many the queue is always empty.
        WorkloadKind::Queues | WorkloadKind::ReliableQueues | WorkloadKind::Streams => [0.3, 0.5, 0.6],
        _ => [0.0, 0.3, 0.7],
    };
    let waits = kind == WorkloadKind::Locks || kind.is_consumed();
    Workload {
        kind,
        rate: *pick(rng, &[5.0, 20.0, 60.0]),
        reads: *pick(rng, &reads),
        skew: *pick(rng, &[0.0, 0.0, 1.0]),
        open: chance(rng, 0.3) && !waits,
        keys: *pick(rng, &[1, 4, 50]),
        value: *pick(rng, &[Size(0), Size(64), Size(500), Size(2 << 10)]),
        retries: *pick(rng, &[0, 0, 0, 2]),
        read_from: if reads_replicas { names[1..].to_vec() } else { Vec::new() },
        ..Workload::on_nodes(kind, names.to_vec(), *pick(rng, &[200, 500, 1_000]))
    }
}

/// In some families, clients send random changes of all types, and only the equality of the nodes' data is checked.
pub(super) fn mixed_command_clients(rng: &mut ChaCha8Rng, names: &[String]) -> Option<ClientGroup> {
    let wanted = chance(rng, 0.4);
    let count = 1 + below(rng, 3) as u32;
    let work = Workload {
        rate: *pick(rng, &[20.0, 60.0]),
        keys: *pick(rng, &[1, 4, 50]),
        value: *pick(rng, &[Size(0), Size(64)]),
        ..Workload::on_nodes(WorkloadKind::MixedCommands, names.to_vec(), *pick(rng, &[200, 500, 1_000]))
    };
    wanted.then(|| ClientGroup { name: "y".to_owned(), count, work })
}

/// Clients that write several times a small `maxmemory`.
pub(super) fn cache_clients(nodes: Vec<String>, timeout_ms: u64) -> ClientGroup {
    let on_nodes = Workload::on_nodes(WorkloadKind::Registers, nodes, timeout_ms);
    let work = Workload { rate: 20.0, reads: 0.0, keys: 2_000, value: Size(15_000), ..on_nodes };
    ClientGroup { name: "cache".to_owned(), count: 2, work }
}

/// In half of the families, clients use other databases than the first.
pub(super) fn spread_over_databases(rng: &mut ChaCha8Rng, clients: &mut [ClientGroup]) {
    let is_wanted = chance(rng, 0.5);
    for group in clients.iter_mut().filter(|group| !group.work.kind.is_pubsub()) {
        let database = *pick(rng, &[0, 1, 1, 3]);
        // Mixed commands select databases themselves.
        if is_wanted && group.work.kind != WorkloadKind::MixedCommands {
            group.work.database = database;
        }
    }
}

/// In some variants an operator saves, rewrites and reloads datasets while clients work.
pub(super) fn maintenance(rng: &mut ChaCha8Rng, names: &[String], lasting: Span) -> Vec<OperatorStep> {
    const ORDERS: [&[&str]; 6] = [
        &["BGSAVE"],
        &["BGREWRITEAOF"],
        &["DEBUG", "RELOAD"],
        &["DEBUG", "LOADAOF"],
        &["CONFIG", "SET", "appendonly", "yes"],
        &["CLIENT", "KILL", "TYPE", "replica"],
    ];
    let count = if chance(rng, 0.3) { 1 + below(rng, 4) } else { 0 };
    let steps = (0..count).map(|_| {
        let at = below(rng, lasting.0.as_millis());
        send_once(at, pick::<String>(rng, names), pick::<&[&str]>(rng, &ORDERS))
    });
    steps.collect()
}

/// In half of the families with `mixed-commands`, expired keys are only removed on access.
fn lazy_expiry(rng: &mut ChaCha8Rng, names: &[String], clients: &[ClientGroup]) -> Vec<OperatorStep> {
    if !chance(rng, 0.5) || clients.iter().all(|group| group.work.kind != WorkloadKind::MixedCommands) {
        return Vec::new();
    }
    names.iter().map(|node| send_once(1, node, &["DEBUG", "SET-ACTIVE-EXPIRE", "0"])).collect()
}

/// Differences caused by `mixed-commands` may soon be overwritten, so digests are sampled more often.
fn observe(clients: &[ClientGroup]) -> Observe {
    let has_medley = clients.iter().any(|group| group.work.kind == WorkloadKind::MixedCommands);
    let digest_every = Span::from_millis(if has_medley { 500 } else { 2_000 });
    Observe { digest_every, ..Observe::default() }
}

/// Some clients wait until replicas or disks have their writes.
pub(super) fn maybe_wait_for_replicas(rng: &mut ChaCha8Rng, work: &mut Workload) {
    let wants = chance(rng, 0.4);
    let replicas = 1 + below(rng, 2);
    let on_disks = chance(rng, 0.3);
    let in_script = work.kind == WorkloadKind::Appends && chance(rng, 0.2);
    let within = Span::from_millis(work.timeout.0.as_millis() * 3 / 4);
    let writes = [
        WorkloadKind::Registers,
        WorkloadKind::Counters,
        WorkloadKind::Transactions,
        WorkloadKind::Appends,
        WorkloadKind::Lists,
        WorkloadKind::Sets,
    ];
    if wants && writes.contains(&work.kind) {
        work.wait = Some(WriteConfirmation { replicas, within, on_disks, in_script, pipelined: false });
    }
}

/// In some families, snapshots pass a disk that corrupts them on their way to a replica without data.
fn corrupt_transfers(
    rng: &mut ChaCha8Rng,
    server: &mut BTreeMap<String, Setting>,
    names: &[String],
    lasting: Span,
) -> Vec<FaultStep> {
    let damages = chance(rng, 0.05);
    let replica = pick(rng, &names[1..]).clone();
    if !damages {
        return Vec::new();
    }
    server.insert("repl-diskless-sync".to_owned(), Setting::Flag(false));
    let state = DiskFault { rots: "temp-repl-".to_owned(), ..DiskFault::default() };
    let rotten = |node: &String| step(1, lasting.0.as_millis(), disk(node, state.clone()));
    let mut steps: Vec<FaultStep> = names.iter().map(rotten).collect();
    // The replica loses its data while all disks corrupt snapshots, so its full sync meets one.
    steps.push(step(2_000, 500, lost_disk(&replica)));
    steps
}

/// Up to two failovers during the faults. After a failover the roles are set again at the end, because a restarted
/// process uses the roles of its configuration.
fn operator(
    rng: &mut ChaCha8Rng,
    names: &[String],
    faults: &[FaultStep],
    lasting: Span,
) -> Vec<OperatorStep> {
    let failovers = below(rng, 3);
    if failovers == 0 && !faults.iter().any(|step| ends_process_of(step, &names[0])) {
        return Vec::new();
    }
    let millis = lasting.0.as_millis();
    let mut times: Vec<u64> = (0..failovers).map(|_| below(rng, millis * 4 / 5)).collect();
    times.sort_unstable();
    let mut steps = Vec::new();
    let mut chosen = names[0].clone();
    for at in times {
        if chance(rng, 0.3) {
            // The current primary hands over to a replica of its choice, or the failover times out. Until then it
            // accepts no other order.
            let patience = if chance(rng, 0.5) { "1500" } else { "15000" };
            steps.extend(names.iter().map(|node| send_once(at, node, &["FAILOVER", "TIMEOUT", patience])));
            continue;
        }
        chosen = pick(rng, names).clone();
        let others: Vec<_> = names.iter().filter(|_| chance(rng, 0.7)).collect();
        promote_and_repoint(&mut steps, Span::from_millis(at), &chosen, others);
    }
    // Replicas reject an empty primary after its restart, so each has to be told to discard its data.
    let afterwards = millis + 500;
    if steps.iter().any(|step| matches!(step.order, Order::SendOnce { .. })) {
        steps.extend(names.iter().map(|node| send_once(afterwards, node, &["FAILOVER", "ABORT"])));
    }
    for node in names.iter().filter(|node| failovers > 0 && **node != chosen) {
        steps.push(order_at(afterwards, Order::Promote { node: node.clone() }));
    }
    promote_and_repoint(&mut steps, Span::from_millis(afterwards), &chosen, names.iter().collect());
    steps
}

pub(super) fn promote_and_repoint(
    steps: &mut Vec<OperatorStep>,
    at: Span,
    chosen: &str,
    others: Vec<&String>,
) {
    steps.push(OperatorStep { at, order: Order::Promote { node: chosen.to_owned() } });
    for node in others.into_iter().filter(|node| *node != chosen) {
        let order = Order::Replicate { node: node.clone(), of: chosen.to_owned() };
        steps.push(OperatorStep { at, order });
    }
}

fn ends_process_of(step: &FaultStep, name: &str) -> bool {
    match &step.fault {
        // A server that cannot sync its log exits.
        Fault::Disk { node, state } => {
            node == name && *state != DiskFault { latency: state.latency, ..DiskFault::default() }
        }
        other => ends_process(other) && other.machine() == Some(name),
    }
}

/// Every run checks the general invariants. If only the first primary ever serves, and its process never ends or
/// recovers all of its log, stricter limits hold: no write is lost, and its replies are never stale.
fn expectations(
    nodes: &[NodeSpec],
    server: &BTreeMap<String, Setting>,
    clients: &[ClientGroup],
    faults: &[FaultStep],
    operator: &[OperatorStep],
) -> Vec<Expectation> {
    let primary = &nodes[0].name;
    // Whether the first primary certainly keeps its role through an order.
    let leads_on = |step: &OperatorStep| match &step.order {
        Order::Promote { node } => node == primary,
        Order::Replicate { node, .. } => node != primary,
        Order::SendOnce { words, .. } => words[0] != "FAILOVER",
        _ => false,
    };
    // The first primary keeps all writes if its process never ends, or if it finds them all in its log.
    let keeps_all = !faults.iter().any(|step| ends_process_of(step, primary))
        || recovers_from_log(server, faults, primary);
    let mut expected = vec![expect_zero("memory-limit-violations")];
    if keeps_all && operator.iter().all(leads_on) {
        for measure in ["lost-writes", "missing-deliveries", "repeated-deliveries"] {
            expected.push(expect_zero(measure));
        }
        // A client whose node is down may read from the next one, which may be a replica.
        if clients.iter().all(|group| group.work.reads == 0.0) {
            expected.push(expect_zero("non-linearizable-keys"));
        }
    }
    expected
}

pub(super) fn expect_zero(measure: &str) -> Expectation {
    at_most(measure, Bound::Count(0))
}

pub(super) fn at_most(measure: &str, bound: Bound) -> Expectation {
    Expectation {
        measure: measure.to_owned(),
        program: None,
        replica: None,
        at_least: None,
        at_most: Some(bound),
    }
}

/// Whether the node recovers every acknowledged write after a restart: all writes were synced, or the machine never
/// lost power.
fn recovers_from_log(server: &BTreeMap<String, Setting>, faults: &[FaultStep], node: &str) -> bool {
    let is = |name: &str, wanted: &str| {
        server.get(name).is_some_and(|value| value.config_lines(name) == [format!("{name} {wanted}")])
    };
    let syncs_each = is("appendfsync", "always") && !is("no-appendfsync-on-rewrite", "yes");
    is("appendonly", "yes")
        && !faults.iter().any(|step| match &step.fault {
            Fault::FlipBit { node: other, .. } => other == node,
            Fault::PowerLoss { node: other, empty_disk } => other == node && (*empty_disk || !syncs_each),
            _ => false,
        })
}
