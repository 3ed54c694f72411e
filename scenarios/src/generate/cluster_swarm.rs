//! Generates a random cluster scenario from each seed: the cluster, its configuration, links and clients, faults of
//! nodes (by name or by role), failovers by an operator, and slot migrations. Seeds have the same structure as in
//! [`super::swarm`].

use std::collections::BTreeMap;

use rand_chacha::ChaCha8Rng;
use squall_scenario_format::clients::slots_of_shard;
use squall_scenario_format::file::{
    ClientGroup, ClusterFormation, ClusterSpec, FailoverMode, OperatorStep, Order, RecoveryPhase, Scenario,
    Setting,
};
use squall_sim::random::{below, chance, seeded_rng};
use squall_sim::{FaultKind, FaultStep, Size, Span, Workload, WorkloadKind, slot_of};

use super::faults::scatter::{Tolerance, scatter};
use super::faults::steps::send_once;
use super::lasting;
use super::swarm::{
    draw_each, expect_zero, family_of, links, maybe_wait_for_replicas, mixed_command_clients, pick,
    scenario_of_course, spread_over_databases, unspanned,
};
use super::templates::{self, ClusterDraft};

const FAULTS_MAX: u64 = 8;
/// The share of the variants with further faults of disks.
pub(super) const DISK_SHARE: f64 = 0.2;
const ORDERS_MAX: u64 = 4;
/// Limits the number of migrated slots, as each takes an operator several round trips.
const MOVED_SLOTS_MAX: u64 = 12;

/// Generates the scenario of a seed.
pub fn draw(seed: u64) -> Scenario {
    match templates::of_cluster_with_past(seed, false) {
        Some(draft) => scenario_of(seed, draft),
        None => draw_without_past(seed),
    }
}

/// Generates a scenario whose nodes have no past of long absences and restarts.
pub(super) fn draw_without_past(seed: u64) -> Scenario {
    match templates::of_cluster(seed) {
        Some(draft) => scenario_of(seed, draft),
        None => lasting::vary(seed, scenario_of(seed, random_draft(seed))),
    }
}

pub(super) fn scenario_of(seed: u64, mut draft: ClusterDraft) -> Scenario {
    draft.faults.sort_by_key(|step| step.at);
    draft.operator.sort_by_key(|step| step.at);
    let within = Span::from_secs(120);
    let mut scenario = Scenario {
        server: draft.server,
        cluster: Some(draft.spec),
        links: draft.links,
        expectations: draft.expectations.into_iter().map(unspanned).collect(),
        recovery: RecoveryPhase { within, without: draft.without, ..RecoveryPhase::default() },
        ..scenario_of_course(seed, draft.clients, draft.faults, draft.operator, draft.lasting, within)
    };
    scenario.add_cluster_nodes();
    scenario
}

/// A draft with independent random features.
fn random_draft(seed: u64) -> ClusterDraft {
    let mut family = seeded_rng(family_of(seed), "cluster swarm shape", 0);
    let spec = ClusterSpec {
        primaries: *pick(&mut family, &[3, 3, 3, 4, 5]),
        replicas: *pick(&mut family, &[1, 1, 1, 2, 2]),
        spares: 0,
        formed: if chance(&mut family, 0.1) {
            ClusterFormation::ByCommands
        } else {
            ClusterFormation::FromFiles
        },
        groups: false,
    };
    let mut server = configuration(&mut family);
    let links = links(&mut family);
    let moved = moved_slots(&mut family, spec);
    let mut clients = client_groups(&mut family, moved);
    let mut confirmed = seeded_rng(family_of(seed), "cluster swarm confirmed", 0);
    // The first group never waits for replicas, so that some writes are always acknowledged.
    for group in clients.iter_mut().skip(1) {
        maybe_wait_for_replicas(&mut confirmed, &mut group.work);
        if let Some(wait) = &mut group.work.wait {
            // Clients wait for no more replicas than a shard has, and not for disks that are synced once a second.
            // Otherwise no write would ever be acknowledged.
            (wait.replicas, wait.on_disks) = (wait.replicas.min(u64::from(spec.replicas)), false);
        }
    }
    clients.extend(mixed_command_clients(&mut seeded_rng(family_of(seed), "cluster swarm medley", 0), &[]));
    let mut variant = seeded_rng(seed, "cluster swarm course", 0);
    let lasting = Span::from_secs(8 + below(&mut variant, 12));
    let faults = random_faults(&mut variant, seed, spec, lasting, &[], DISK_SHARE);
    let mut operator = orders(&mut variant, spec, lasting, moved);
    operator.extend(slot_migration_orders(
        &mut seeded_rng(seed, "cluster swarm servers' own", 0),
        spec,
        lasting,
    ));
    operator.extend(migration_under_mixed_commands(seed, spec, lasting, &mut clients));
    operator.extend(cancelled_slot_transfer(
        &mut seeded_rng(seed, "cluster swarm second thoughts", 0),
        spec,
        lasting,
    ));
    operator.extend(saves(&mut seeded_rng(seed, "cluster swarm saves", 0), spec, lasting));
    let resets = resets(&mut seeded_rng(seed, "cluster swarm resets", 0), spec, lasting);
    if !resets.is_empty() {
        // A primary whose replica has been taken away would refuse writes for good.
        server.remove("min-replicas-to-write");
        operator.extend((1..=spec.primaries).map(|shard| first_key(spec, shard)));
        fail_over_where_replicas_stay(spec, &resets, &mut operator);
    }
    operator.extend(resets);
    if moved.is_none() {
        // An operator who moves slots key by key looks into the first database only.
        spread_over_databases(&mut seeded_rng(family_of(seed), "cluster swarm databases", 0), &mut clients);
        server.insert("cluster-databases".to_owned(), Setting::Number(4));
    }
    // A forced failover does not wait for data that the primary has not sent yet.
    let forced = |step: &OperatorStep| matches!(step.order, Order::Failover { how: FailoverMode::Force, .. });
    let is_calm = faults.is_empty() && !operator.iter().any(forced);
    // Without faults and forced failovers, no acknowledged write may be lost.
    let expectations = if is_calm { vec![expect_zero("lost-writes")] } else { Vec::new() };
    ClusterDraft {
        spec,
        server,
        links,
        clients,
        lasting,
        faults,
        operator,
        without: Vec::new(),
        expectations,
    }
}

/// The log is always on. A primary without data that restarts before its failure is detected has no slots to offer,
/// and its replicas wait for an operator.
pub(super) fn configuration(rng: &mut ChaCha8Rng) -> BTreeMap<String, Setting> {
    let text = |text: &str| Setting::Text(text.to_owned());
    let mut drawn = BTreeMap::from([
        ("appendonly".to_owned(), Setting::Flag(true)),
        // After a power loss, any damage behind the last intact record is truncated. Redis takes no unit here.
        ("aof-load-corrupt-tail-max-size".to_owned(), Setting::Number(1 << 20)),
        ("repl-diskless-sync-delay".to_owned(), Setting::Number(0)),
        ("repl-ping-replica-period".to_owned(), Setting::Number(1)),
        ("cluster-node-timeout".to_owned(), Setting::Number(*pick(rng, &[1_000, 2_000, 4_000]))),
    ]);
    let choices = [
        ("appendfsync", vec![text("always"), text("no")]),
        ("cluster-require-full-coverage", vec![Setting::Flag(false)]),
        ("cluster-replica-validity-factor", vec![Setting::Number(0), Setting::Number(50)]),
        ("cluster-migration-barrier", vec![Setting::Number(0), Setting::Number(2)]),
        ("cluster-allow-replica-migration", vec![Setting::Flag(false)]),
        ("repl-timeout", vec![Setting::Number(3), Setting::Number(10)]),
        ("repl-backlog-size", vec![text("16kb"), text("256kb")]),
        ("min-replicas-to-write", vec![Setting::Number(1)]),
        ("hz", vec![Setting::Number(100)]),
    ];
    draw_each(rng, &choices, 0.4, &mut drawn);
    drawn
}

pub(super) fn moved_slots(rng: &mut ChaCha8Rng, spec: ClusterSpec) -> Option<[u16; 2]> {
    let (first, _) = slots_of_shard(spec.primaries, 1 + below(rng, u64::from(spec.primaries)) as u16);
    let count = 1 + below(rng, MOVED_SLOTS_MAX) as u16;
    chance(rng, 0.5).then_some([first, first + count - 1])
}

/// Some clients use the slots that move; the keys of all others are anywhere.
pub(super) fn client_groups(rng: &mut ChaCha8Rng, moved: Option<[u16; 2]>) -> Vec<ClientGroup> {
    let kinds = [
        ("g", WorkloadKind::Appends),
        ("l", WorkloadKind::Lists),
        ("s", WorkloadKind::Sets),
        ("i", WorkloadKind::Counters),
        ("p", WorkloadKind::Transactions),
        ("r", WorkloadKind::Registers),
    ];
    let mut groups = Vec::new();
    for (number, (name, kind)) in kinds.into_iter().enumerate() {
        let wanted = chance(rng, 0.4) || (number + 1 == kinds.len() && groups.is_empty());
        let grows = matches!(kind, WorkloadKind::Appends | WorkloadKind::Lists | WorkloadKind::Sets);
        let reads = if grows { 0.0 } else { *pick(rng, &[0.0, 0.3, 0.7]) };
        let work = Workload {
            rate: *pick(rng, &[5.0, 20.0]),
            reads,
            replica_reads: chance(rng, 0.3) && reads > 0.0 && kind == WorkloadKind::Registers,
            keys: *pick(rng, &[1, 8, 50]),
            value: *pick(rng, &[Size(0), Size(64), Size(500)]),
            slots: moved.filter(|_| chance(rng, 0.5)),
            ..Workload::on_nodes(kind, Vec::new(), *pick(rng, &[300, 500, 1_000]))
        };
        let count = 1 + below(rng, 3) as u32;
        if wanted {
            groups.push(ClientGroup { name: name.to_owned(), count, work });
        }
    }
    groups
}

/// Faults of the members, by name or by role. No disk is erased, because a node without data waits for an operator.
pub(super) fn random_faults(
    rng: &mut ChaCha8Rng,
    seed: u64,
    spec: ClusterSpec,
    lasting: Span,
    without: &[FaultKind],
    disk_share: f64,
) -> Vec<FaultStep> {
    let mut setup = Scenario { cluster: Some(ClusterSpec { spares: 0, ..spec }), ..Scenario::default() };
    setup.add_cluster_nodes();
    let without = &[without, &[FaultKind::LostDisk]].concat();
    let count = below(rng, FAULTS_MAX);
    scatter(
        seed,
        setup,
        lasting,
        &Tolerance { count, without, has_roles: true, disk_share, failovers_max: 0 },
    )
    .0
}

pub(super) fn orders(
    rng: &mut ChaCha8Rng,
    spec: ClusterSpec,
    lasting: Span,
    moved: Option<[u16; 2]>,
) -> Vec<OperatorStep> {
    let shard = |rng: &mut ChaCha8Rng| 1 + below(rng, u64::from(spec.primaries)) as u16;
    let count = below(rng, ORDERS_MAX);
    let millis = lasting.0.as_millis();
    let mut times: Vec<u64> = (0..count).map(|_| below(rng, millis * 4 / 5)).collect();
    times.sort_unstable();
    let mut steps = Vec::new();
    for at in times {
        let how = *pick(rng, &[FailoverMode::Agreed, FailoverMode::Agreed, FailoverMode::Force]);
        let order = Order::Failover { node: format!("replica of shard {}", shard(rng)), how };
        steps.push(OperatorStep { at: Span::from_millis(at), order });
    }
    if let Some(slots) = moved {
        let home = (1..=spec.primaries).find(|shard| slots_of_shard(spec.primaries, *shard).0 == slots[0]);
        let from = home.expect("they are the first of a shard");
        let to = 1 + (from + below(rng, u64::from(spec.primaries) - 1) as u16) % spec.primaries;
        let part = |shard: u16| format!("primary of shard {shard}");
        let order = Order::Reshard { from: part(from), to: part(to), slots };
        let at = below(rng, millis / 2);
        let address = steps.partition_point(|step| step.at.0.as_millis() <= at);
        steps.insert(address, OperatorStep { at: Span::from_millis(at), order });
    }
    steps
}

/// In some variants servers migrate slots themselves, and are told to stop. Each command is sent once. No replica
/// takes over without votes, as nothing is guaranteed about concurrent changes then.
pub(super) fn slot_migration_orders(
    rng: &mut ChaCha8Rng,
    spec: ClusterSpec,
    lasting: Span,
) -> Vec<OperatorStep> {
    let mut steps = Vec::new();
    let millis = lasting.0.as_millis();
    let shard = 1 + below(rng, u64::from(spec.primaries)) as u16;
    let next = 1 + shard % spec.primaries;
    let (primary, target) = (format!("primary of shard {shard}"), format!("{{id primary of shard {next}}}"));
    // Above the slots that an operator moves key by key.
    let first = slots_of_shard(spec.primaries, shard).0 + 100 + below(rng, 50) as u16;
    let range = [first.to_string(), (first + below(rng, 200) as u16).to_string()];
    let moves = chance(rng, 0.4);
    let at = below(rng, millis / 2);
    let cancels = chance(rng, 0.3);
    let later = 1 + below(rng, 400);
    if moves {
        let words = ["CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", &range[0], &range[1], "NODE", &target];
        steps.push(send_once(at, &primary, &words));
        if cancels {
            steps.push(send_once(at + later, &primary, &["CLUSTER", "CANCELSLOTMIGRATIONS"]));
        }
    }
    steps
}

/// In half of the families with `mixed-commands`, these clients work in slots that the servers move back and forth.
fn migration_under_mixed_commands(
    seed: u64,
    spec: ClusterSpec,
    lasting: Span,
    clients: &mut [ClientGroup],
) -> Vec<OperatorStep> {
    let family = &mut seeded_rng(family_of(seed), "cluster swarm moving medley", 0);
    let mixed = clients.iter_mut().find(|group| group.work.kind == WorkloadKind::MixedCommands);
    let Some(mixed) = mixed.filter(|_| chance(family, 0.5)) else { return Vec::new() };
    // Above all other slots that move.
    let first = slots_of_shard(spec.primaries, 1).0 + 500;
    mixed.work.slots = Some([first, first + 3]);
    let (first, last) = (first.to_string(), (first + 3).to_string());
    let variant = &mut seeded_rng(seed, "cluster swarm moving medley's course", 0);
    let quarter = lasting.0.as_millis() / 4;
    let moves = [(1, 1, 2), (2, 2, 1)].map(|(turn, from, to)| {
        let target = format!("{{id primary of shard {to}}}");
        let words = ["CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", &first, &last, "NODE", &target];
        send_once(turn * quarter + below(variant, quarter), &format!("primary of shard {from}"), &words)
    });
    moves.to_vec()
}

/// In some variants nodes are told to save a snapshot, which a failing or full disk may prevent.
fn saves(rng: &mut ChaCha8Rng, spec: ClusterSpec, lasting: Span) -> Vec<OperatorStep> {
    let names = spec.member_names();
    let count = if chance(rng, 0.3) { 1 + below(rng, 3) } else { 0 };
    let steps = (0..count).map(|_| {
        let at = below(rng, lasting.0.as_millis());
        send_once(at, pick::<String>(rng, &names), &["BGSAVE"])
    });
    steps.collect()
}

/// Gives a shard a key. A primary without keys obeys CLUSTER RESET, and its slots then have no owner.
fn first_key(spec: ClusterSpec, shard: u16) -> OperatorStep {
    // The first slots of a shard may move.
    let (first, last) = slots_of_shard(spec.primaries, shard);
    let mut keys = (0..u32::MAX).map(|number| format!("first:{number}"));
    let key = keys.find(|key| (first.midpoint(last)..=last).contains(&slot_of(key.as_bytes())));
    send_once(0, &format!("primary of shard {shard}"), &["SET", &key.expect("each slot has keys"), "1"])
}

/// In some variants replicas are taken out of the cluster, or only from their primary, and come back. A node that is a
/// primary by then refuses.
fn resets(rng: &mut ChaCha8Rng, spec: ClusterSpec, lasting: Span) -> Vec<OperatorStep> {
    // After RESET HARD, every node would have to be told to forget the old id.
    const LEAVES: [&[&str]; 2] = [&["CLUSTER", "RESET"], &["CLUSTER", "REPLICATE", "NO", "ONE"]];
    let replicas = &spec.member_names()[usize::from(spec.primaries)..];
    let count = if chance(rng, 0.3) { 1 + below(rng, 2) } else { 0 };
    let mut steps = Vec::new();
    for _ in 0..count {
        let node = pick(rng, replicas).clone();
        let leaves = *pick(rng, &LEAVES);
        let at = below(rng, lasting.0.as_millis() / 2);
        let shard = 1 + below(rng, u64::from(spec.primaries));
        let primary = format!("{{id primary of shard {shard}}}");
        steps.push(send_once(at, &node, leaves));
        steps.push(send_once(at + below(rng, 500), &node, &["CLUSTER", "MEET", "{ip a1}", "6379"]));
        // The node may not know the primary yet, or the command may be lost.
        for later in [500, 1_500, 3_000] {
            steps.push(send_once(at + later, &node, &["CLUSTER", "REPLICATE", &primary]));
        }
    }
    steps
}

/// Moves the failovers of a shard that `resets` leave without a replica to another shard. Such an order is repeated until
/// a replica accepts it, so the operator would never get to the later ones, such as closing an open slot.
fn fail_over_where_replicas_stay(spec: ClusterSpec, resets: &[OperatorStep], operator: &mut [OperatorStep]) {
    let is_reset = |name: &String| resets.iter().any(|step| step.order.node_names().contains(&name.as_str()));
    let names = spec.member_names();
    let primaries = usize::from(spec.primaries);
    let keeps_replica =
        |shard: &usize| !names[primaries + shard - 1..].iter().step_by(primaries).all(is_reset);
    let role = |shard: usize| format!("replica of shard {shard}");
    let (kept, emptied): (Vec<usize>, Vec<usize>) = (1..=primaries).partition(keeps_replica);
    for step in operator {
        if let Order::Failover { node, .. } = &mut step.order
            && emptied.iter().any(|shard| role(*shard) == *node)
        {
            // There are at most two resets, and at least three shards.
            *node = role(kept[0]);
        }
    }
}

/// In some variants an operator opens a slot for migration and leaves it in place. The command that opens it is sent
/// once and may arrive after the one that closes it, so at the end the operator closes it wherever it is open.
pub(super) fn cancelled_slot_transfer(
    rng: &mut ChaCha8Rng,
    spec: ClusterSpec,
    lasting: Span,
) -> Vec<OperatorStep> {
    let wanted = chance(rng, 0.15);
    let at = below(rng, lasting.0.as_millis() / 2);
    let shard = 1 + below(rng, u64::from(spec.primaries)) as u16;
    // Above the slots that move.
    let number = slots_of_shard(spec.primaries, shard).0 + 400 + below(rng, 50) as u16;
    let slot = number.to_string();
    let primary = format!("primary of shard {shard}");
    let next = 1 + shard % spec.primaries;
    let target = format!("{{id primary of shard {next}}}");
    let words = ["CLUSTER", "SETSLOT", &slot, "STABLE"].map(str::to_owned).to_vec();
    let later = Span::from_millis(at + 100 + below(rng, 2_000));
    let opens = send_once(at, &primary, &["CLUSTER", "SETSLOT", &slot, "MIGRATING", &target]);
    let closes = OperatorStep { at: later, order: Order::Send { node: primary, words } };
    let tidies = OperatorStep { at: lasting, order: Order::Close { slot: number } };
    if wanted { vec![opens, closes, tidies] } else { Vec::new() }
}
