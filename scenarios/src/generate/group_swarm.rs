//! Generates a random scenario with a group from each seed: three or five members that elect their primary, their
//! configuration, links and clients, faults, and hand-overs by an operator. Seeds have the same structure as in
//! [`super::swarm`]. A group must lose nothing, and every seed expects that unless most members lose their disks.

use std::collections::BTreeMap;

use rand_chacha::ChaCha8Rng;
use squall_scenario_format::file::{ClientGroup, NodeSpec, OperatorStep, Scenario, Setting};
use squall_sim::random::{below, chance, seeded_rng};
use squall_sim::{DiskFault, Fault, FaultKind, FaultStep, Size, Span, Workload, WorkloadKind};

use super::faults::scatter::{Tolerance, scatter};
use super::faults::steps::{crash, disk, ends_process, lost_disk, send_once, slow_sync, stalled_disk, step};
use super::swarm::{
    draw_each, expect_zero, family_of, links, maintenance, mixed_command_clients, node, pick,
    scenario_of_course, spread_over_databases, unspanned,
};
use super::{lasting, templates};

const FAULTS_MAX: u64 = 12;

/// Generates the scenario of a seed.
pub fn draw(seed: u64) -> Scenario {
    let mut family = seeded_rng(family_of(seed), "group swarm shape", 0);
    let count = if chance(&mut family, 0.25) { 5 } else { 3 };
    let names: Vec<String> =
        ["a", "b", "c", "d", "e"][..count].iter().map(|name| (*name).to_owned()).collect();
    let mut nodes: Vec<NodeSpec> = names.iter().map(|name| node(name)).collect();
    let keeps_all = chance(&mut family, 0.85);
    let mut server = configuration(&mut family, &names, keeps_all);
    let links = links(&mut family);
    let mut clients = client_groups(&mut family, &names);
    clients.extend(mixed_command_clients(&mut seeded_rng(family_of(seed), "group swarm medley", 0), &names));
    let mut variant = seeded_rng(seed, "group swarm course", 0);
    let mut lasting = Span::from_secs(8 + below(&mut variant, 18));
    let members = nodes.iter().cloned().map(unspanned).collect();
    let setup = Scenario { nodes: members, server: server.clone(), ..Scenario::default() };
    let tolerance = Tolerance {
        count: below(&mut variant, FAULTS_MAX),
        // A group relies on synced data, and on clocks that are right to one per cent.
        without: &[FaultKind::LostDisk, FaultKind::ClockDrift],
        has_roles: true,
        disk_share: if keeps_all { 0.4 } else { 0.0 },
        failovers_max: 2,
    };
    let (mut faults, mut operator) = scatter(seed, setup, lasting, &tolerance);
    keep_committed_writes(&mut variant, &mut faults, &names, lasting, keeps_all);
    operator.extend(maintenance(&mut seeded_rng(seed, "group swarm maintenance", 0), &names, lasting));
    operator.sort_by_key(|step| step.at);
    let draft = templates::of_group(seed, &names, &mut lasting);
    let is_template = draft.is_some();
    if let Some(mut draft) = draft {
        draft.prepare(&mut nodes, &mut server, &mut clients);
        (faults, operator) = (draft.faults, draft.operator);
    }
    spread_over_databases(&mut seeded_rng(family_of(seed), "group swarm databases", 0), &mut clients);
    nodes[0].keys = *pick(&mut seeded_rng(family_of(seed), "group swarm founder", 0), &[0, 0, 0, 300]);
    let losses = losses(&mut seeded_rng(seed, "group swarm losses", 0), &names, lasting);
    let may_lose = losses.is_some();
    if let Some(losses) = losses {
        (faults, operator) = losses;
        // A template's clients know only the members that its own faults can make the primary.
        for known in clients.iter_mut().map(|group| &mut group.work.write_to) {
            known.extend(names.iter().filter(|name| !known.contains(name)).cloned().collect::<Vec<_>>());
        }
    }
    if !is_template && !may_lose {
        faults.extend(slow_syncs(&mut seeded_rng(seed, "group swarm syncs", 0), &names, lasting));
        faults.extend(stalls(&mut seeded_rng(seed, "group swarm stalls", 0), &names, &mut lasting));
    }
    faults.sort_by_key(|step| step.at);
    let mut zeros = vec!["memory-limit-violations"];
    // The faults of `losses` take committed writes from all members. That also makes later reads stale, withdraws
    // earlier ones, and brings back jobs that were delivered, so none of these measures has a bound then.
    if !may_lose {
        zeros.extend([
            "lost-writes",
            "missing-deliveries",
            "repeated-deliveries",
            "stale-reads",
            "withdrawn-reads",
        ]);
    }
    // A group promises linearizable reads only without READONLY. A client with `replica_reads` may rightly get an old
    // value, and this measure judges all operations of a key together, so it cannot leave those reads out.
    // `stale-reads` holds even then, because it judges registers, and only counters are read with READONLY.
    if !may_lose && !clients.iter().any(|group| group.work.replica_reads) {
        zeros.push("non-linearizable-keys");
    }
    let scenario = Scenario {
        server,
        expectations: zeros.into_iter().map(expect_zero).map(unspanned).collect(),
        nodes: nodes.into_iter().map(unspanned).collect(),
        links,
        ..scenario_of_course(seed, clients, faults, operator, lasting, Span::from_secs(20))
    };
    if is_template { scenario } else { lasting::vary(seed, scenario) }
}

fn configuration(rng: &mut ChaCha8Rng, names: &[String], keeps_all: bool) -> BTreeMap<String, Setting> {
    let text = |text: &str| Setting::Text(text.to_owned());
    let members: Vec<String> = names.iter().map(|name| format!("{name}:6379")).collect();
    let choices = [
        ("group-timeout", vec![Setting::Number(200), Setting::Number(1_000)]),
        ("hz", vec![Setting::Number(1), Setting::Number(100)]),
        ("repl-diskless-sync", vec![Setting::Flag(false)]),
        ("auto-aof-rewrite-min-size", vec![text("2kb"), text("20kb")]),
        ("aof-use-rdb-preamble", vec![Setting::Flag(false)]),
        ("io-threads", vec![Setting::Number(3)]),
    ];
    let mut drawn = BTreeMap::new();
    draw_each(rng, &choices, 0.3, &mut drawn);
    if drawn.contains_key("io-threads") {
        drawn.insert("slow-read-min-elements".to_owned(), Setting::Number(1));
    }
    drawn.insert("group-members".to_owned(), text(&members.join(" ")));
    drawn.insert("appendonly".to_owned(), Setting::Flag(true));
    drawn.insert("appendfsync".to_owned(), text(if keeps_all { "always" } else { "everysec" }));
    drawn
}

fn client_groups(rng: &mut ChaCha8Rng, names: &[String]) -> Vec<ClientGroup> {
    let kinds = [
        ("g", WorkloadKind::Appends),
        ("l", WorkloadKind::Lists),
        ("i", WorkloadKind::Counters),
        ("p", WorkloadKind::Transactions),
        ("x", WorkloadKind::Scripts),
        ("q", WorkloadKind::Queues),
        ("r", WorkloadKind::Registers),
    ];
    let mut groups = Vec::new();
    for (number, (name, kind)) in kinds.into_iter().enumerate() {
        let wanted = chance(rng, 0.3) || (number + 1 == kinds.len() && groups.is_empty());
        let reads = if kind.is_append_only() { 0.0 } else { *pick(rng, &[0.3, 0.5]) };
        let work = Workload {
            rate: *pick(rng, &[2.0, 20.0, 60.0]),
            reads,
            keys: *pick(rng, &[1, 4, 50]),
            value: *pick(rng, &[Size(0), Size(64), Size(2 << 10)]),
            ..Workload::on_nodes(kind, names.to_vec(), *pick(rng, &[200, 500, 1_000]))
        };
        let count = 1 + below(rng, 4) as u32;
        let replica_reads = kind == WorkloadKind::Counters && chance(rng, 0.4);
        // Without READONLY, as from a Sentinel-aware library, a read at a replica has to be linearizable.
        let at_replicas = replica_reads || kind == WorkloadKind::Registers && count.is_multiple_of(2);
        let read_from = if at_replicas { names.to_vec() } else { Vec::new() };
        let work = Workload { replica_reads, read_from, ..work };
        if wanted {
            groups.push(ClientGroup { name: name.to_owned(), count, work });
        }
    }
    groups
}

/// Keeps only faults after which a majority of the members still has each committed write.
///
/// With `appendfsync always`, any number of members may crash or lose power. A log that is synced less often survives
/// any number of crashes, but only one member may lose power or have a faulty disk. One member may also
/// lose its whole disk, if no other fault ends a process or affects a disk.
fn keep_committed_writes(
    rng: &mut ChaCha8Rng,
    faults: &mut Vec<FaultStep>,
    names: &[String],
    lasting: Span,
    keeps_all: bool,
) {
    let is_of_disk = |fault: &Fault| matches!(fault, Fault::Disk { .. });
    // Without synced logs, only the first fault that may take data from a member is kept.
    let mut may_end = true;
    faults.retain(|step| match &step.fault {
        Fault::Crash { .. } => true,
        fault if ends_process(fault) || is_of_disk(fault) => keeps_all || std::mem::take(&mut may_end),
        _ => true,
    });
    if chance(rng, 0.2) && may_end && !faults.iter().any(|step| is_of_disk(&step.fault)) {
        faults.retain(|step| !ends_process(&step.fault));
        let at = below(rng, lasting.0.as_millis() / 2);
        faults.push(step(at, 1 + below(rng, 2_000), lost_disk(pick::<String>(rng, names))));
    }
}

/// In some variants each member has a disk of its own speed, whose syncs take up to 300 ms while the faults last.
fn slow_syncs(rng: &mut ChaCha8Rng, names: &[String], lasting: Span) -> Vec<FaultStep> {
    if !chance(rng, 0.4) {
        return Vec::new();
    }
    let of_member =
        |node: &String| step(0, lasting.0.as_millis(), slow_sync(node, *pick(rng, &[2, 10, 40, 100, 300])));
    names.iter().map(of_member).collect()
}

/// In some variants the run goes on with disks that hang or are full at any of the members, for longer than the default
/// `group-busy-timeout`. No member loses data by that, however many are affected.
fn stalls(rng: &mut ChaCha8Rng, names: &[String], lasting: &mut Span) -> Vec<FaultStep> {
    if !chance(rng, 0.25) {
        return Vec::new();
    }
    let begin_ms = lasting.0.as_millis();
    *lasting = Span::from_millis(begin_ms + 16_000);
    let mut faults = Vec::new();
    for node in names {
        let fault = match below(rng, 4) {
            0 => stalled_disk(node),
            1 => disk(node, DiskFault { capacity: Some(Size(1 << 10)), ..DiskFault::default() }),
            _ => continue,
        };
        faults.push(step(begin_ms + below(rng, 1_000), 11_000 + below(rng, 4_000), fault));
    }
    faults
}

/// In some variants members end one after the other, and then all at once, most of them with their disks. Writes may be
/// lost, but the group goes on when every member answers.
fn losses(
    rng: &mut ChaCha8Rng,
    names: &[String],
    lasting: Span,
) -> Option<(Vec<FaultStep>, Vec<OperatorStep>)> {
    let is_wanted = chance(rng, 0.1);
    let millis = lasting.0.as_millis();
    let ends = |rng: &mut ChaCha8Rng, node: &String, at: u64| {
        let fault = if chance(rng, 0.6) { lost_disk(node) } else { crash(node) };
        step(at, 100 + below(rng, 2_000), fault)
    };
    let mut faults = Vec::new();
    for _ in 0..below(rng, 4) {
        let node = pick(rng, names).clone();
        let at = below(rng, millis / 2);
        faults.push(ends(rng, &node, at));
    }
    // The single failures begin in the first half of the run and last at most 2.1 s, so they are over by then.
    let at = millis / 2 + 2_500;
    faults.extend(names.iter().map(|node| ends(rng, node, at)));
    let saving = names.iter().filter(|_| chance(rng, 0.5));
    let saves = saving.map(|node| send_once(millis / 4, node, &["SAVE"])).collect();
    is_wanted.then_some((faults, saves))
}
