//! The scenarios of the other swarms, with plain clients at `proxy-port` in place of theirs. All expectations stay, so a
//! group has to be linearizable behind one address, too.

use squall_scenario_format::file::{ClientGroup, Order, Scenario, Setting};
use squall_sim::random::{chance, seeded_rng};
use squall_sim::{MEMCACHED_PORT, Span, Workload, WorkloadKind};

use super::features::moving_slots;
use super::swarm::{expect_zero, pick, unspanned};
use super::{
    across_shards, cluster_group_swarm, cluster_swarm, features, group_swarm, managed_swarm, sentinel_swarm,
};

/// Generates the scenario of a seed.
pub fn draw(seed: u64) -> Scenario {
    let swarms: [fn(u64) -> Scenario; 5] = [
        group_swarm::draw,
        |seed| {
            across_shards::draw(seed, false, 0.25).unwrap_or_else(|| cluster_swarm::draw_without_past(seed))
        },
        cluster_group_swarm::draw,
        managed_swarm::draw_without_past,
        sentinel_swarm::draw,
    ];
    let mut scenario = swarms[(seed % swarms.len() as u64) as usize](seed);
    for group in &mut scenario.clients {
        group.get_mut().work.proxy = true;
    }
    // The check of a backup supposes that there is one database, in which no key expires.
    if scenario.has_backups() {
        return scenario;
    }
    add_replica_reads(seed, &mut scenario);
    add_plain_clients(seed, &mut scenario);
    features::add_cross_slot_transactions(seed, &mut scenario);
    across_shards::add_clients(seed, &mut scenario);
    features::add_newest_commands_at_proxy(seed, &mut scenario);
    features::add_shared_parameters(seed, &mut scenario);
    add_closing_clients(&mut scenario);
    let moving = moving_slots(&scenario);
    features::add_scans(seed, &mut scenario, moving);
    scenario
}

/// Lets further clients send READONLY, and adds some that do so at every node and mostly read. They share their
/// keys with clients that do not.
fn add_replica_reads(seed: u64, scenario: &mut Scenario) {
    let rng = &mut seeded_rng(seed, "replica reads at the proxy", 0);
    // That measure allows no stale read of a register, whoever makes it.
    let may_be_stale = !scenario.expects("stale-reads");
    for group in &mut scenario.clients {
        let work = &mut group.get_mut().work;
        let suits = match work.kind {
            WorkloadKind::Registers => may_be_stale,
            kind => matches!(kind, WorkloadKind::Counters | WorkloadKind::Transactions),
        };
        work.replica_reads |= suits && work.reads > 0.0 && chance(rng, 0.4);
    }
    let has_groups = scenario.server.contains_key("group-members")
        || scenario.cluster.as_ref().is_some_and(|cluster| cluster.groups);
    // Counters show a read that is taken back, which only a group rules out. Elsewhere two primaries may return the same
    // count, and behind a proxy `oldest-lost-write` cannot tell which of these increments is lost.
    let kind = if has_groups { WorkloadKind::Counters } else { WorkloadKind::Registers };
    // A limit of the outage is made for the scenario's own clients.
    if !scenario.expects("longest-outage") && (has_groups || may_be_stale) && chance(rng, 0.7) {
        let nodes = scenario.nodes.iter().map(|node| node.get_ref().name.clone()).collect();
        let work = Workload {
            proxy: true,
            replica_reads: true,
            reads: 0.8,
            keys: 4,
            slots: moving_slots(scenario),
            ..Workload::on_nodes(kind, nodes, 2_000)
        };
        scenario.clients.push(unspanned(ClientGroup { name: "readonly".to_owned(), count: 3, work }));
    }
    // The other swarms drop this expectation if a client reads at replicas. At `proxy-port` such reads have a bound
    // that the measure knows, so it also shows that they are fresh enough and show only committed writes.
    if has_groups && scenario.expects("lost-writes") && !scenario.expects("non-linearizable-keys") {
        scenario.expectations.push(unspanned(expect_zero("non-linearizable-keys")));
    }
}

/// Adds clients whose timeout is shorter than a failover. Each timeout closes the connection, and the next append goes
/// to another proxy.
fn add_closing_clients(scenario: &mut Scenario) {
    // A limit of the outage leaves no room for their pauses, and an evicted key looks like lost writes.
    if scenario.expects("longest-outage") || scenario.server.contains_key("maxmemory") {
        return;
    }
    let nodes = scenario.nodes.iter().map(|node| node.get_ref().name.clone()).collect();
    let mut work = Workload::on_nodes(WorkloadKind::Appends, nodes, 200);
    work.proxy = true;
    // The pause after a timeout lets the close arrive before the next append begins.
    work.rate = 2.5;
    work.slots = moving_slots(scenario);
    scenario.clients.push(unspanned(ClientGroup { name: "closing".to_owned(), count: 3, work }));
    scenario.expectations.push(unspanned(expect_zero("overtaken-writes")));
}

/// Adds some of these clients at all nodes, with what they expect: ACL users, subscribers of channels and of keyspace
/// events, and Memcached's. For a scenario that is complete otherwise. A second call changes nothing.
pub(super) fn add_plain_clients(seed: u64, scenario: &mut Scenario) {
    if scenario.clients.iter().any(|group| group.get_ref().name.starts_with("plain-")) {
        return;
    }
    let rng = &mut seeded_rng(seed, "plain clients", 0);
    let mut nodes: Vec<String> = scenario.nodes.iter().map(|node| node.get_ref().name.clone()).collect();
    // The clients begin at the first nodes, and subscribers stay there.
    nodes.sort_by_key(|node| !is_drained(scenario, node));
    // A limit of the outage includes the timeouts of the clients that it was made for.
    let limits_outage =
        scenario.expectations.iter().any(|expected| expected.get_ref().measure == "longest-outage");
    let timeouts = scenario.clients.iter().map(|group| group.get_ref().work.timeout.0.as_millis());
    let timeout_ms = timeouts.max().filter(|_| limits_outage).unwrap_or(2_000);
    let plain = |kind| Workload {
        proxy: true,
        rate: 5.0,
        keys: 16,
        ..Workload::on_nodes(kind, nodes.clone(), timeout_ms)
    };
    let moving = moving_slots(scenario);
    let keeps_users = features::keeps_shared_settings(scenario);
    let user = Workload { own_user: true, reads: 0.7, rate: 10.0, ..plain(WorkloadKind::Counters) };
    let channels = match chance(rng, 0.7) {
        true => Workload { keys: 2, subscribers_publish: chance(rng, 0.7), ..plain(WorkloadKind::Channels) },
        false => Workload { keys: 2, slots: moving, ..plain(WorkloadKind::ShardChannels) },
    };
    let lease = Span::from_millis(*pick(rng, &[100, 1_000, 3_000]));
    let events = Workload { lease, slots: moving, rate: 10.0, ..plain(WorkloadKind::KeyspaceEvents) };
    let items = Workload { keys: 4, slots: moving, ..plain(WorkloadKind::CompareAndSwap) };
    // Of all subscribers, only those of channels would stay at a drained node.
    let channels_share = if is_drained(scenario, &nodes[0]) { 1.0 } else { 0.4 };
    let mut zeros = Vec::new();
    for (name, share, work) in
        [("u", 0.6, user), ("c", channels_share, channels), ("e", 0.4, events), ("m", 0.3, items)]
    {
        if !chance(rng, share) || work.own_user && !keeps_users {
            continue;
        }
        zeros.extend(work.own_user.then_some("denied-operations"));
        // A node that is cut off for good gets no messages.
        zeros.extend(
            (work.kind.is_pubsub() && !scenario.fault_phase.permanent).then_some("missed-after-recovery"),
        );
        if work.kind == WorkloadKind::CompareAndSwap {
            scenario.server.insert("memcached-port".to_owned(), Setting::Number(MEMCACHED_PORT.into()));
        }
        let count = *pick(rng, &[2, 3]);
        scenario.clients.push(unspanned(ClientGroup { name: format!("plain-{name}"), count, work }));
    }
    zeros.dedup();
    scenario.expectations.extend(zeros.into_iter().map(expect_zero).map(unspanned));
}

fn is_drained(scenario: &Scenario, name: &str) -> bool {
    let drains = |order: &Order| matches!(order, Order::Send { node, words } if node == name && words == &["CLUSTER", "DRAIN"]);
    scenario.operator.iter().any(|step| drains(&step.get_ref().order))
}
