//! Servers with `threads` or `shards`. Some seeds are those of `swarm`, with all its checks. Others have one server, which restarts
//! with other numbers of threads and crashes while it starts, or a cluster, which loses whole servers. Some of both
//! kinds are full caches.

use std::collections::BTreeMap;

use rand_chacha::ChaCha8Rng;
use squall_scenario_format::file::{Bound, ClientGroup, NodeSpec, Order, Scenario, Setting};
use squall_sim::random::{below, chance, seeded_rng};
use squall_sim::{DiskFault, DiskOp, Fault, Size, Span, Workload, WorkloadKind, WriteConfirmation};

use super::faults::steps::{crash, disk, lost_disk, order_at, power_loss, send, step};
use super::loss_age;
use super::swarm::{self, at_most, expect_zero, node, pick, unspanned};

/// The duration of the faults in the seeds with a single server. It holds three restarts that are 3.5 s apart.
const LASTING_MS: u64 = 12_000;

/// Generates the scenario of a seed.
pub fn draw(seed: u64) -> Scenario {
    let rng = &mut seeded_rng(seed, "shard swarm", 0);
    let scenario = match seed % 10 {
        0 | 5 => cluster(rng, seed),
        3 => full_cache(alone(rng, seed), rng),
        8 => full_cache(cluster_of_one(rng, seed), rng),
        1 | 4 | 7 => return with_replicas(rng, seed),
        _ => alone(rng, seed),
    };
    Scenario { links: swarm::links(rng), ..scenario }
}

fn with_replicas(rng: &mut ChaCha8Rng, seed: u64) -> Scenario {
    let mut scenario = loss_age::bounded(swarm::draw(seed));
    scenario.server.extend(settings([("io-threads", *pick(rng, &["2", "3", "auto", "7"]))]));
    scenario
}

/// One server, whose shards are a whole cluster and share its memory.
fn cluster_of_one(rng: &mut ChaCha8Rng, seed: u64) -> Scenario {
    let shards = *pick(rng, &["3", "4"]);
    let server = settings([
        ("shards", shards),
        ("cluster-enabled", "yes"),
        ("cluster-seeds", "a:6379"),
        ("cluster-expect", shards),
        ("cluster-replicas", "0"),
        ("appendonly", "yes"),
    ]);
    let faults = vec![step(6_000 + below(rng, 2_000), 200, crash("a"))];
    let lasting = Span::from_millis(LASTING_MS);
    Scenario {
        server,
        nodes: vec![unspanned(node("a"))],
        expectations: vec![unspanned(expect_zero("memory-limit-violations"))],
        ..swarm::scenario_of_course(seed, Vec::new(), faults, Vec::new(), lasting, Span::from_secs(30))
    }
}

fn alone(rng: &mut ChaCha8Rng, seed: u64) -> Scenario {
    let names = ["a".to_owned()];
    let lasting = Span::from_millis(LASTING_MS);
    let threads =
        |rng: &mut ChaCha8Rng| settings([("io-threads", *pick(rng, &["1", "2", "3", "auto", "7"]))]);
    let is_synced = chance(rng, 0.7);
    let mut server = swarm::durability(rng);
    server.extend(threads(rng));
    server.extend(settings([("appendonly", "yes")]));
    if is_synced {
        server.extend(settings([("appendfsync", "always"), ("no-appendfsync-on-rewrite", "no")]));
    }
    let mut clients = swarm::client_groups(rng, &names);
    clients.push(writers(&names, None));
    clients.extend(swarm::mixed_command_clients(rng, &names));
    swarm::spread_over_databases(rng, &mut clients);
    let mut operator = swarm::maintenance(rng, &names, lasting);
    let mut faults = Vec::new();
    for round in 0..3 {
        let at = 1_000 + round * 3_500 + below(rng, 1_000);
        let order = match chance(rng, 0.8) {
            true => Order::Restart { node: "a".to_owned(), config: threads(rng) },
            false => Order::SendOnce {
                node: "a".to_owned(),
                words: vec!["DEBUG".to_owned(), "RESTART".to_owned()],
            },
        };
        operator.push(order_at(at, order));
        // With a slow disk, the crash falls between the steps of the start.
        let mut state =
            DiskFault { latency: Some(Span::from_millis(1 + below(rng, 10))), ..DiskFault::default() };
        match below(rng, 8) {
            0 => state.capacity = Some(Size(below(rng, 256 << 10))),
            1 => state.fails = vec![*pick(rng, &[DiskOp::Sync, DiskOp::Append])],
            _ => {}
        }
        faults.push(step(at, 1_500, disk("a", state)));
        if chance(rng, 0.7) {
            faults.push(step(at + 1 + below(rng, 800), 200, crash_or_power_loss(rng, "a", is_synced)));
        }
    }
    operator.sort_by_key(|step| step.at);
    let zeros = ["lost-writes", "missing-deliveries", "non-linearizable-keys", "memory-limit-violations"];
    Scenario {
        server,
        nodes: vec![unspanned(NodeSpec { keys: *pick(rng, &[0, 500]), ..node("a") })],
        expectations: zeros.map(expect_zero).map(unspanned).into(),
        ..swarm::scenario_of_course(seed, clients, faults, operator, lasting, Span::from_secs(30))
    }
}

fn full_cache(mut scenario: Scenario, rng: &mut ChaCha8Rng) -> Scenario {
    let policy =
        *pick(rng, &["allkeys-lru", "allkeys-lfu", "allkeys-random", "allkeys-adaptive", "noeviction"]);
    scenario.server.extend(settings([("maxmemory", "1mb"), ("maxmemory-policy", policy)]));
    scenario.clients = vec![unspanned(swarm::cache_clients(vec!["a".to_owned()], 500))];
    if policy == "noeviction" {
        // Then all shards have to take writes again.
        scenario.operator.push(unspanned(send(LASTING_MS, "a", &["FLUSHALL"])));
    }
    scenario
}

/// One server is away at a time, for longer than clients may have to wait.
fn cluster(rng: &mut ChaCha8Rng, seed: u64) -> Scenario {
    let names: Vec<String> = ["a", "b", "c", "d"].map(str::to_owned)[..3 + below(rng, 2) as usize].into();
    let shards = *pick(rng, &[2, 3, 4]);
    let server = settings([
        ("shards", &shards.to_string()),
        ("cluster-enabled", "yes"),
        ("cluster-seeds", "a:6379 b:6379"),
        ("cluster-expect", &(shards * names.len()).to_string()),
        ("cluster-node-timeout", "1000"),
        ("cluster-replace-after", pick::<&str>(rng, &["4s", "10m"])),
        ("appendonly", "yes"),
        ("appendfsync", "always"),
    ]);
    let wait = WriteConfirmation {
        replicas: 1,
        within: Span::from_millis(300),
        on_disks: true,
        in_script: false,
        pipelined: false,
    };
    // A shard without its replica confirms no write, and one that fails over may lose those that it has not confirmed.
    let wait = chance(rng, 0.5).then_some(wait);
    let expected = match wait {
        Some(_) => expect_zero("lost-writes"),
        None => at_most("longest-outage", Bound::Text("10s".to_owned())),
    };
    let clients = vec![writers(&names, wait)];
    let victim = pick(rng, &names);
    let fault = match below(rng, 4) {
        0 => Fault::Pause { node: victim.clone() },
        1 => lost_disk(victim),
        _ => crash_or_power_loss(rng, victim, true),
    };
    // The server is away for 12 s. Clients that had to wait for its return would exceed the outage of 10 s.
    let faults = vec![step(1_000 + below(rng, 2_000), 12_000, fault)];
    Scenario {
        server,
        nodes: names.iter().map(|name| unspanned(node(name))).collect(),
        expectations: vec![unspanned(expected)],
        ..swarm::scenario_of_course(
            seed,
            clients,
            faults,
            Vec::new(),
            Span::from_secs(16),
            Span::from_secs(90),
        )
    }
}

/// Their keys lie in all shards.
fn writers(names: &[String], wait: Option<WriteConfirmation>) -> ClientGroup {
    let work = Workload {
        keys: 50,
        rate: 20.0,
        wait,
        ..Workload::on_nodes(WorkloadKind::Appends, names.to_vec(), 500)
    };
    ClientGroup { name: "w".to_owned(), count: 3, work }
}

fn crash_or_power_loss(rng: &mut ChaCha8Rng, node: &str, may_lose_power: bool) -> Fault {
    if may_lose_power && chance(rng, 0.5) { power_loss(node) } else { crash(node) }
}

fn settings<const N: usize>(lines: [(&str, &str); N]) -> BTreeMap<String, Setting> {
    lines.map(|(name, value)| (name.to_owned(), Setting::Text(value.to_owned()))).into()
}
