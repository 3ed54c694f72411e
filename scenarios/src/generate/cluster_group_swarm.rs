//! Generates a random cluster whose shards are groups from each seed. Clients, orders and most faults are those of
//! [`super::cluster_swarm`]. Disks keep what was synced, so every seed expects that nothing is lost.

use squall_scenario_format::file::{ClusterFormation, ClusterSpec, Scenario, Setting};
use squall_sim::random::{below, chance, seeded_rng};
use squall_sim::{Fault, FaultKind, Span};

use super::cluster_swarm::{
    DISK_SHARE, cancelled_slot_transfer, client_groups, configuration, moved_slots, orders, random_faults,
    scenario_of, slot_migration_orders,
};
use super::faults::steps::{lost_disk, step};
use super::swarm::{expect_zero, family_of, links};
use super::templates::ClusterDraft;
use super::{across_shards, lasting};

/// The share of the families that are all about requests across shards.
const ACROSS_SHARDS_SHARE: f64 = 0.5;

/// Generates the scenario of a seed.
pub fn draw(seed: u64) -> Scenario {
    across_shards::draw(seed, true, ACROSS_SHARDS_SHARE).unwrap_or_else(|| {
        let mut scenario = with_random_faults(seed);
        across_shards::add_clients(seed, &mut scenario);
        scenario
    })
}

fn with_random_faults(seed: u64) -> Scenario {
    let mut family = seeded_rng(family_of(seed), "cluster group swarm shape", 0);
    let spec = ClusterSpec {
        primaries: 3,
        replicas: 2,
        spares: 0,
        formed: if chance(&mut family, 0.1) {
            ClusterFormation::ByCommands
        } else {
            ClusterFormation::FromFiles
        },
        groups: true,
    };
    let mut server = configuration(&mut family);
    server.insert("appendfsync".to_owned(), Setting::Text("always".to_owned()));
    server.remove("min-replicas-to-write");
    let links = links(&mut family);
    let moved = moved_slots(&mut family, spec);
    let clients = client_groups(&mut family, moved);
    let mut variant = seeded_rng(seed, "cluster group swarm course", 0);
    let lasting = Span::from_secs(8 + below(&mut variant, 12));
    // A group relies on clocks that are right to one per cent, and a cluster finds its nodes by their addresses.
    let without = [FaultKind::ClockDrift, FaultKind::ChangeAddress];
    let mut faults = random_faults(&mut variant, seed, spec, lasting, &without, DISK_SHARE);
    if chance(&mut seeded_rng(seed, "cluster group swarm losses", 0), 0.2) {
        // One member returns without its files. No other process ends and no other disk fails, so the two other members
        // of its group still have each committed write.
        faults.retain(|step| {
            !matches!(step.fault, Fault::Crash { .. } | Fault::PowerLoss { .. } | Fault::Disk { .. })
        });
        faults.push(step(2_000, 500, lost_disk("b1")));
    }
    let mut operator = orders(&mut variant, spec, lasting, moved);
    operator.extend(slot_migration_orders(&mut variant, spec, lasting));
    operator.extend(cancelled_slot_transfer(&mut variant, spec, lasting));
    let mut zeros = vec!["lost-writes", "withdrawn-reads"];
    // A group promises linearizable reads only at its primary. A client with `replica_reads` may rightly get an old
    // value, and this measure judges all operations of a key together, so it cannot leave those reads out.
    if !clients.iter().any(|group| group.work.replica_reads) {
        zeros.push("non-linearizable-keys");
    }
    let expectations = zeros.into_iter().map(expect_zero).collect();
    let scenario = scenario_of(
        seed,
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
        },
    );
    lasting::vary(seed, scenario)
}
