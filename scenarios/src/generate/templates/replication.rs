//! Templates about replication: slow full synchronisations, planned failovers, and writes confirmed by every replica.

use rand_chacha::ChaCha8Rng;
use squall_scenario_format::file::{Bound, ClientGroup, OperatorStep, Order, Setting};
use squall_sim::random::{below, chance};
use squall_sim::{
    DiskFault, Fault, Latency, LinkChange, Rate, Span, TornTail, Workload, WorkloadKind, WriteConfirmation,
};

use super::{Draft, appending_clients, client_group, coin_flip, large_values, path, text};
use crate::generate::faults::steps::{crash, disk, lost_disk, power_loss, send_once, step};
use crate::generate::swarm::{at_most, expect_zero, pick, promote_and_repoint};

/// Replicas without data receive a large dataset over a slow link, while writes continue, links break and processes
/// pause. A dataset is sent again only after a fault has interrupted it.
pub(super) fn large_datasets(
    family: &mut ChaCha8Rng,
    variant: &mut ChaCha8Rng,
    names: &[String],
    lasting: Span,
) -> Draft {
    let millis = lasting.0.as_millis();
    let limit = *pick(family, &["replica 0 0 0", "replica 256kb 0 0", "replica 64kb 0 0"]);
    let backlog = *pick(family, &["16kb", "64kb", "4mb"]);
    let server = vec![
        ("repl-backlog-size", text(backlog)),
        ("client-output-buffer-limit", text(limit)),
        ("repl-diskless-sync-delay", Some(Setting::Number(0))),
        ("repl-timeout", Some(Setting::Number(5))),
        ("rdbcompression", Some(Setting::Flag(false))),
        ("min-replicas-to-write", None),
    ];
    // If a single value exceeds the buffer limit, only one is in flight at a time.
    let choices = [(3, 12.0, 150, 8_000), (3, 30.0, 2_000, 400), (1, 0.6, 4, 200_000)];
    let (writers, rate, keys, value) = *pick(family, &choices);
    let counters = Workload {
        rate: 40.0,
        keys: *pick(family, &[8, 3_000]),
        ..Workload::on_nodes(WorkloadKind::Counters, names[..1].to_vec(), 5_000)
    };
    let clients = vec![
        client_group("w", writers, large_values(&names[..1], rate, keys, value)),
        client_group("i", 3, counters),
    ];
    let bandwidth = Some(Rate::from_kilobits(*pick(family, &[4_000, 8_000, 30_000])));
    // Slow, but fast enough for the writes. Without loss, because data that waits for a retransmission would count
    // towards the replica's output buffer.
    let narrow = LinkChange { bandwidth, loss: Some(0.0), ..Default::default() };
    let before = LinkChange { loss: Some(0.0), ..Default::default() };
    let mut faults =
        vec![step(0, millis / 4, path(&names[0], before)), step(millis / 4, millis, path(&names[0], narrow))];
    // The dataset grows during the first quarter of the run. Replicas lose their disks in the second quarter, and the
    // breaks begin a little later, so that they hit transfers that are under way.
    let losses = below(variant, 3);
    let breaks = if coin_flip(family) { below(variant, 6) } else { 0 };
    for _ in 0..losses {
        let lost = lost_disk(pick::<String>(variant, &names[1..]));
        faults.push(step(millis / 4 + below(variant, millis / 4), 300, lost));
    }
    for _ in 0..breaks {
        let at = millis / 3 + below(variant, millis / 2);
        let node = pick(variant, &names[1..]).clone();
        let reset = Fault::Reset { from: vec![node.clone()], to: names[..1].to_vec() };
        faults.push(match chance(variant, 0.7) {
            true => step(at, 0, reset),
            false => step(at, 200 + below(variant, 800), Fault::Pause { node }),
        });
    }
    // Each lost disk needs one full sync, and each break may cause or interrupt one more.
    let resyncs = at_most("full-resyncs", Bound::Count(losses + breaks));
    Draft { server, clients, is_flat: true, faults, expectations: vec![resyncs], ..Draft::default() }
}

/// The dataset has reached `maxmemory` and replicas lag. Their buffers must not evict keys, so keys in constant use
/// remain, as in every generated scenario without failures.
pub(super) fn full_memory(
    family: &mut ChaCha8Rng,
    variant: &mut ChaCha8Rng,
    names: &[String],
    lasting: Span,
) -> Draft {
    let policy = *pick(family, &["allkeys-lru", "allkeys-lfu"]);
    let server = vec![
        ("maxmemory", text("1mb")),
        ("maxmemory-policy", text(policy)),
        ("repl-backlog-size", text("16kb")),
        ("client-output-buffer-limit", None),
        ("min-replicas-to-write", None),
        ("repl-timeout", Some(Setting::Number(20))),
    ];
    let (rate, keys, value) = *pick(family, &[(25.0, 2_000, 2_000), (60.0, 8_000, 500)]);
    let first = &names[..1];
    let clients = vec![
        client_group("l", 3, appending_clients(first, 20.0, 1_000)),
        client_group("w", 4, large_values(first, rate, keys, value)),
    ];
    let bandwidth = Some(Rate::from_kilobits(*pick(variant, &[200, 400, 800])));
    let narrow = LinkChange { bandwidth, ..Default::default() };
    let lag = Fault::Link { from: first.to_vec(), to: names[1..].to_vec(), change: narrow };
    let begin = 1_000 + below(variant, 2_000);
    Draft {
        server,
        clients,
        is_flat: true,
        faults: vec![step(begin, lasting.0.as_millis() - begin, lag)],
        ..Draft::default()
    }
}

/// Primaries are told to hand over with FAILOVER on a slow network. No acknowledged write is lost.
pub(super) fn planned_failovers(
    family: &mut ChaCha8Rng,
    variant: &mut ChaCha8Rng,
    names: &[String],
    lasting: Span,
) -> Draft {
    let millis = lasting.0.as_millis();
    let server =
        vec![("min-replicas-to-write", None), ("repl-timeout", Some(Setting::Number(30))), ("hz", None)];
    let counters = Workload {
        rate: 20.0,
        keys: 4,
        ..Workload::on_nodes(WorkloadKind::Counters, names.to_vec(), 10_000)
    };
    let clients = vec![
        client_group("l", 4, appending_clients(names, *pick(family, &[0.5, 5.0, 60.0]), 10_000)),
        client_group("i", 2, counters),
    ];
    let latency = Some(Latency::Fixed(Span::from_millis(*pick(family, &[1, 20, 300, 1_000]))));
    let slow = |from: &String| {
        let to = names.iter().filter(|to| *to != from).cloned().collect();
        let change = LinkChange { latency: latency.clone(), ..Default::default() };
        step(1_000, millis, Fault::Link { from: vec![from.clone()], to, change })
    };
    let faults = names.iter().map(slow).collect();
    let mut times: Vec<u64> = (0..1 + below(variant, 3)).map(|_| 1_500 + below(variant, millis)).collect();
    times.sort_unstable();
    // The current primary executes the command; all others reject it.
    let all = |at: &u64| names.iter().map(|node| send_once(*at, node, &["FAILOVER"])).collect::<Vec<_>>();
    let operator = times.iter().flat_map(all).collect();
    let expectations = vec![expect_zero("lost-writes")];
    Draft { server, clients, is_flat: true, faults, operator, expectations }
}

/// A primary without persistence restarts immediately and is empty. Its replicas keep their data until one of them is
/// promoted.
pub(super) fn empty_primary_restart(
    family: &mut ChaCha8Rng,
    variant: &mut ChaCha8Rng,
    names: &[String],
    lasting: Span,
) -> Draft {
    let server = vec![
        ("save", None),
        ("appendonly", None),
        ("min-replicas-to-write", None),
        ("repl-diskless-sync-delay", Some(Setting::Number(0))),
    ];
    let first = &names[0];
    let successor = pick(family, &names[1..]);
    // The crash comes so late that losing the whole dataset exceeds the limit of `lost-window`. The primary is back
    // before the promotion, so the replicas have time to sync from it by mistake.
    let crash_at = lasting.0.as_millis() * 2 / 3 + below(variant, 1_000);
    let faults = vec![step(crash_at, 50 + below(variant, 500), crash(first))];
    let mut operator = Vec::new();
    promote_and_repoint(
        &mut operator,
        Span::from_millis(crash_at + 1_000 + below(variant, 500)),
        successor,
        names.iter().collect(),
    );
    Draft {
        server,
        clients: vec![client_group("l", 4, appending_clients(names, 20.0, 300))],
        is_flat: true,
        faults,
        operator,
        // The writes that the empty primary acknowledges in the 1.5 s until the promotion are lost, and the limit is
        // twice that. Losing the dataset would take those of more than 5 s, two thirds of the shortest run.
        expectations: vec![at_most("lost-window", Bound::Text("3s".to_owned()))],
    }
}

/// Every acknowledged write has been confirmed by all replicas, or by the disks of all. So whichever replica is
/// promoted after the primary is cut off has it.
pub(super) fn confirmed_writes(
    family: &mut ChaCha8Rng,
    variant: &mut ChaCha8Rng,
    names: &[String],
    lasting: Span,
) -> Draft {
    let millis = lasting.0.as_millis();
    let on_disks = chance(family, 0.4);
    let policy = *pick(family, &["always", "everysec"]);
    let server = vec![
        ("appendonly", on_disks.then_some(Setting::Flag(true))),
        ("appendfsync", text(policy)),
        ("no-appendfsync-on-rewrite", None),
        ("aof-load-corrupt-tail-max-size", Some(Setting::Number(1 << 20))),
        ("min-replicas-to-write", None),
        // A replica that drops its dataset before it has the next one cannot keep what it confirmed.
        ("repl-diskless-load", None),
        ("repl-timeout", Some(Setting::Number(5))),
    ];
    let mut faults = Vec::new();
    if on_disks {
        let state = DiskFault { torn_tail: TornTail::Lost, ..DiskFault::default() };
        faults.extend(names.iter().map(|node| step(0, millis, disk(node, state.clone()))));
    }
    let mut operator = Vec::new();
    let mut primary = names[0].clone();
    let failovers = 1 + below(variant, 3);
    for number in 1..=failovers {
        let cut_at = number * millis / (failovers + 1);
        let others: Vec<&String> = names.iter().filter(|node| **node != primary).collect();
        let successor = (*pick(variant, &others)).clone();
        // The successor's link is narrow from well before the cut until just after it. So the successor lags at the cut,
        // and lacks any write that WAIT has confirmed too early.
        let narrow_from = cut_at - 1_500;
        let narrow_until = cut_at + 100;
        let promoted_at = cut_at + 400;
        let bandwidth = Some(Rate::from_kilobits(*pick(variant, &[300, 700, 30_000])));
        let narrow = LinkChange { bandwidth, ..Default::default() };
        let link = Fault::Link { from: vec![primary.clone()], to: vec![successor.clone()], change: narrow };
        faults.push(step(narrow_from, narrow_until - narrow_from, link));
        let apart = Fault::Partition { left: vec![primary.clone()], right: vec!["*".to_owned()] };
        faults.push(step(cut_at, 500 + below(variant, 2_500), apart));
        if on_disks {
            // The successor restarts between the cut and its promotion, so it has only what it had synced.
            let lost = power_loss(&successor);
            faults.push(step(cut_at + 10, 100, lost));
        }
        if coin_flip(variant) {
            // The successor is paused across the cut. What it confirms meanwhile has to survive its promotion.
            operator.push(send_once(cut_at - 1_000, &successor, &["CLIENT", "PAUSE", "60000", "WRITE"]));
            operator.push(send_once(promoted_at - 100, &successor, &["CLIENT", "UNPAUSE"]));
        }
        let followers = names.iter().filter(|node| **node != primary).chain([&primary]).collect();
        promote_and_repoint(&mut operator, Span::from_millis(promoted_at), &successor, followers);
        primary = successor;
    }
    // A restarted node has the role of its configuration, so all roles are set again after the faults.
    promote_and_repoint(&mut operator, Span::from_millis(millis + 500), &primary, names.iter().collect());
    Draft {
        server,
        clients: confirmed(family, names, on_disks),
        is_flat: true,
        faults,
        operator,
        expectations: vec![expect_zero("lost-writes")],
    }
}

/// Clients that wait for all replicas, and others whose writes keep the replicas busy.
fn confirmed(rng: &mut ChaCha8Rng, names: &[String], on_disks: bool) -> Vec<ClientGroup> {
    let timeout = if on_disks { 3_000 } else { 800 };
    // WAIT ends 100 ms before the client would give up, so that the client still gets its count.
    let within = Span::from_millis(timeout - 100);
    let asking = |in_script| {
        let wait = WriteConfirmation {
            replicas: names.len() as u64 - 1,
            within,
            on_disks,
            in_script,
            pipelined: false,
        };
        Workload { wait: Some(wait), ..appending_clients(names, 15.0, timeout) }
    };
    vec![
        client_group("l", 4, asking(false)),
        client_group("s", if coin_flip(rng) { 2 } else { 1 }, asking(true)),
        client_group("w", 3, large_values(names, 15.0, 50, 2_000)),
    ]
}

/// An operator empties all databases while clients change them and links break. Replicas that say they are in step have
/// forgotten the same keys.
pub(super) fn flushed_datasets(
    family: &mut ChaCha8Rng,
    variant: &mut ChaCha8Rng,
    names: &[String],
    lasting: Span,
) -> Draft {
    let millis = lasting.0.as_millis();
    let server = vec![("appendonly", coin_flip(family).then_some(Setting::Flag(true)))];
    let mut operator = Vec::new();
    for _ in 0..2 + below(variant, 6) {
        let at = below(variant, millis);
        let how = *pick(variant, &["ASYNC", "SYNC"]);
        // Replicas refuse it.
        operator.extend(names.iter().map(|node| send_once(at, node, &["FLUSHALL", how])));
    }
    let faults = (0..below(variant, 6)).map(|_| {
        let at = below(variant, millis);
        let node = pick(variant, &names[1..]).clone();
        match coin_flip(variant) {
            true => step(at, 0, Fault::Reset { from: vec![node], to: vec!["*".to_owned()] }),
            false => step(at, 100 + below(variant, 500), crash(&node)),
        }
    });
    Draft {
        server,
        clients: vec![client_group("y", 3, Workload { keys: *pick(family, &[1, 4, 50]), ..changes(names) })],
        faults: faults.collect(),
        operator,
        ..Draft::default()
    }
}

/// A replica that accepts writes gets a string where its primary has a hash. So the primary's next command for the hash
/// fails there alone, and the replica has to take the whole dataset.
pub(super) fn one_sided_failures(
    family: &mut ChaCha8Rng,
    variant: &mut ChaCha8Rng,
    names: &[String],
    _lasting: Span,
) -> Draft {
    let first = &names[0];
    let replica = pick(variant, &names[1..]);
    // Datasets are compared twice a second. Both writes lie between two comparisons, on links without delay.
    let at = 600 + 500 * below(variant, 12);
    let write = |node: &String, command: &[&str]| {
        let commands = [&["SELECT", "8"][..], command];
        let commands = commands.map(|words| words.iter().map(|word| (*word).to_owned()).collect()).to_vec();
        OperatorStep { at: Span::from_millis(at), order: Order::Transaction { node: node.clone(), commands } }
    };
    let mut near = names.to_vec();
    near.push("operator".to_owned());
    let latency = Some(Latency::Fixed(Span::from_millis(1)));
    let change = LinkChange { latency, loss: Some(0.0), ..Default::default() };
    Draft {
        server: vec![("replica-read-only", Some(Setting::Flag(false)))],
        clients: vec![client_group(
            "y",
            4,
            Workload { keys: *pick(family, &[1, 4]), ..changes(&names[..1]) },
        )],
        is_flat: true,
        faults: vec![step(at - 500, 1_000, Fault::Link { from: near.clone(), to: near, change })],
        operator: vec![
            write(replica, &["SET", "{medley:0}:hash", "own"]),
            write(first, &["HSET", "{medley:0}:hash", "1", "1"]),
        ],
        ..Draft::default()
    }
}

/// Random changes of all types.
fn changes(names: &[String]) -> Workload {
    Workload { rate: 40.0, ..Workload::on_nodes(WorkloadKind::MixedCommands, names.to_vec(), 500) }
}
