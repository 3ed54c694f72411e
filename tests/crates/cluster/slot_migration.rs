//! Atomic slot migration: no acknowledged write is lost, and no two shards serve a slot, whichever of source
//! and target crash, fail over or lose their connection.

use proptest::prelude::*;
use squall_cluster::{FailoverKind, JobState, RecordKind, Slot, SlotSet};
use squall_cluster_sim::{MS, World, write_counts};

use crate::proptest_config::chosen_cases;

const SOURCE: usize = 0;
const TARGET: usize = 1;

fn slots(first: u64, last: u64) -> SlotSet {
    (first..=last).filter_map(Slot::checked).collect()
}

fn slot(number: u64) -> Slot {
    Slot::checked(number).expect("a slot")
}

/// Three shards of two nodes; the slots that are going to move have keys.
fn world_with_data(seed: u64) -> World {
    let mut world = World::with_formed_cluster(seed, 3, 1);
    world.run_ms(3_000);
    for number in 0..10 {
        assert!(world.write(SOURCE, slot(number)));
    }
    world
}

fn start_migration(world: &mut World) {
    let target = world.node_id(TARGET);
    world
        .run_command(SOURCE, |cluster, now| cluster.migrate_slots(vec![(slots(0, 9), target)], now).unwrap());
}

fn state(world: &World, machine: usize) -> Option<JobState> {
    world.cluster(machine).migrations().status(100).last().map(|job| job.state)
}

#[test]
fn slots_move_as_a_whole() {
    let mut world = world_with_data(1);
    start_migration(&mut world);
    let took = world.run_until("it is done", 2_000, |world| state(world, SOURCE) == Some(JobState::Success));
    assert!(took < 200, "{took} ms");
    world.run_until("all nodes agree", 2_000, World::has_converged);
    for number in 0..10 {
        assert_eq!(world.machines_serving(slot(number)), [TARGET]);
        // The target and its replica.
        assert_eq!(write_counts(&world, slot(number)).into_iter().collect::<Vec<_>>(), [(1, 1), (4, 1)]);
    }
    world.check_invariants();
}

/// The replication stream can say that the migration is over before the bus tells under which epoch.
#[test]
fn a_replica_leaves_out_the_epoch_that_its_primary_may_have_taken_for_slots() {
    const REPLICA: usize = 4;
    let mut world = world_with_data(1);
    start_migration(&mut world);
    world.run_until("it is done", 2_000, |world| state(world, SOURCE) == Some(JobState::Success));
    world.run_until("all nodes agree", 2_000, World::has_converged);
    let before = world.cluster(REPLICA).current_epoch();
    world.run_command(REPLICA, |cluster, now| cluster.failover(FailoverKind::Force, now).unwrap());
    world.run_until("the replica has won", 2_000, |world| world.cluster(REPLICA).myself().is_primary());
    assert_eq!(world.cluster(REPLICA).myself().config_epoch.0, before.0 + 2);
}

#[test]
fn messages_of_a_migration() {
    let mut world = world_with_data(1);
    world.settings.keeps_transcript = true;
    start_migration(&mut world);
    world.run_until("it is done", 2_000, |world| state(world, SOURCE) == Some(JobState::Success));
    let lines: Vec<&str> = world
        .transcript
        .iter()
        .map(|line| line.split_once("ms  ").expect("a time and what happened").1)
        .filter(|line| line.contains("=>"))
        .collect();
    insta::assert_snapshot!(lines.join("\n"));
}

#[test]
fn the_target_requests_an_import() {
    let mut world = world_with_data(2);
    world.run_command(TARGET, |cluster, now| cluster.import_slots(slots(0, 9), now).unwrap());
    world.run_until("it is done", 2_000, |world| state(world, TARGET) == Some(JobState::Success));
    world.run_until("all nodes agree", 2_000, World::has_converged);
    assert_eq!(world.machines_serving(slot(3)), [TARGET]);
    world.check_invariants();
}

/// Each node would refuse the other's migration because of its own.
#[test]
fn a_migration_that_both_ends_order_runs_once() {
    let mut world = world_with_data(2);
    world.run_command(TARGET, |cluster, now| cluster.import_slots(slots(0, 9), now).unwrap());
    start_migration(&mut world);
    world.run_until("it is done", 2_000, |world| state(world, SOURCE) == Some(JobState::Success));
    assert_eq!(world.machines_serving(slot(3)), [TARGET]);
}

#[test]
fn a_cancelled_migration_leaves_nothing_behind() {
    let mut world = world_with_data(3);
    start_migration(&mut world);
    world.run_ms(8);
    assert_eq!(world.run_command(SOURCE, |cluster, now| cluster.cancel_exports(now)), 1);
    world.run_ms(1_000);
    assert_eq!(state(&world, SOURCE), Some(JobState::Cancelled));
    assert_eq!(world.machines_serving(slot(0)), [SOURCE]);
    assert_eq!(write_counts(&world, slot(0)).len(), 2, "the source and its replica");
}

/// The source of a long copy sends nothing else meanwhile, and still makes progress.
#[test]
fn a_long_copy_that_loses_its_connection_is_repeated() {
    for ordered_at in [SOURCE, TARGET] {
        let mut world = world_with_data(4);
        world.settings.copy_duration = 60_000 * MS;
        match ordered_at {
            SOURCE => start_migration(&mut world),
            _ => drop(
                world.run_command(TARGET, |cluster, now| cluster.import_slots(slots(0, 9), now).unwrap()),
            ),
        }
        world.run_ms(45_000);
        assert_eq!(state(&world, TARGET), Some(JobState::Copying));
        world.settings.copy_duration = MS;
        world.partition(&[SOURCE], &[TARGET]);
        world.close_migrations_over_cut_paths();
        world.heal();
        world.run_ms(5_000);
        assert_eq!(state(&world, ordered_at), Some(JobState::Success), "{}", world.describe());
        assert_eq!(world.machines_serving(slot(3)), [TARGET]);
    }
}

#[derive(Clone, Debug)]
enum Fault {
    Kill(usize),
    Start(usize),
    Partition(usize, usize),
    Heal,
    Failover(usize),
    Cancel,
    Wait(u64),
}

fn fault() -> impl Strategy<Value = Fault> {
    // The nodes of the two shards between which the slots move.
    let machine = prop::sample::select(vec![0usize, 1, 3, 4]);
    prop_oneof![
        3 => machine.clone().prop_map(Fault::Kill),
        3 => machine.clone().prop_map(Fault::Start),
        2 => (machine.clone(), machine.clone()).prop_map(|(one, other)| Fault::Partition(one, other)),
        1 => Just(Fault::Heal),
        2 => machine.prop_map(Fault::Failover),
        1 => Just(Fault::Cancel),
        6 => prop_oneof![3 => 1..40u64, 1 => 40..4_000u64].prop_map(Fault::Wait),
    ]
}

/// Writes to the slots while a migration runs, and checks that only one shard serves each of them.
struct Writer {
    acknowledged: [u64; 10],
}

impl Writer {
    /// Runs the world for `ms` milliseconds with one write in each.
    fn run(&mut self, world: &mut World, ms: u64) {
        for step in 0..ms {
            world.run_ms(1);
            world.close_migrations_over_cut_paths();
            let number = step % 10;
            let servers = world.machines_serving(slot(number));
            let shards: Vec<_> =
                servers.iter().filter_map(|machine| world.cluster(*machine).myself().shard).collect();
            assert!(
                shards.windows(2).all(|pair| pair[0] == pair[1]),
                "slot {number} is served by {servers:?}\n{}",
                world.describe()
            );
            // A replaced primary that does not know it yet loses its writes; that is not the migration's fault.
            if let [server] = servers[..]
                && !is_cut_off(world, server)
                && world.write(server, slot(number))
            {
                self.acknowledged[number as usize] += 1;
            }
        }
    }
}

/// Whether the node's replica may be elected without its latest writes.
fn is_cut_off(world: &World, machine: usize) -> bool {
    let sibling = (machine + 3) % 6;
    world.machines[sibling].cluster.is_some() && world.machines[sibling].primary != world.machines[machine].id
}

fn migrates_despite(seed: u64, faults: Vec<Fault>, disk_ms: u64, imports: bool) {
    let mut world = world_with_data(seed);
    world.settings.disk_latency = disk_ms * MS;
    let mut writer = Writer { acknowledged: [1; 10] };
    match imports {
        true => {
            world.run_command(TARGET, |cluster, now| cluster.import_slots(slots(0, 9), now).unwrap());
        }
        false => start_migration(&mut world),
    }
    for fault in faults {
        let runs = |world: &World, machine: usize| world.machines[machine].cluster.is_some();
        match fault {
            Fault::Kill(machine) if runs(&world, machine) => world.kill(machine),
            Fault::Start(machine) if !runs(&world, machine) => world.start(machine),
            Fault::Partition(one, other) if one != other => world.partition(&[one], &[other]),
            Fault::Heal => world.heal(),
            Fault::Failover(machine) if runs(&world, machine) => {
                let _ = world
                    .run_command(machine, |cluster, now| cluster.failover(FailoverKind::Coordinated, now));
            }
            Fault::Cancel => {
                for machine in 0..6 {
                    if runs(&world, machine) {
                        world.run_command(machine, |cluster, now| cluster.cancel_migrations(None, now));
                    }
                }
            }
            Fault::Wait(ms) => writer.run(&mut world, ms),
            _ => {}
        }
        writer.run(&mut world, 1);
    }
    world.heal();
    for machine in 0..6 {
        if world.machines[machine].cluster.is_none() {
            world.start(machine);
        }
    }
    let is_settled = |world: &World| {
        let is_over = |cluster: &squall_cluster::Cluster| {
            cluster.migrations().status(0).is_empty() && cluster.migrations().paused_slots().is_empty()
        };
        world.has_converged() && world.running().all(is_over)
    };
    world.run_until("the views have converged and no migration runs", 90_000, is_settled);
    world.run_ms(5_000);
    world.check_invariants();
    for number in 0..10u64 {
        let servers = world.machines_serving(slot(number));
        assert_eq!(servers.len(), 1, "one serves slot {number}\n{}", world.describe());
        let kept = world.machines[servers[0]].migration.writes.get(&slot(number)).copied().unwrap_or(0);
        let acknowledged = writer.acknowledged[number as usize];
        assert!(
            kept >= acknowledged,
            "slot {number} has {kept} of {acknowledged} writes: {:?}\n{}",
            write_counts(&world, slot(number)),
            world.describe()
        );
        // Replicas delete their keys with the next write.
        let is_leftover =
            |machine: &usize| world.cluster(*machine).myself().is_primary() && *machine != servers[0];
        let holding = write_counts(&world, slot(number)).into_iter().map(|(machine, _)| machine);
        let leftover: Vec<usize> = holding.filter(is_leftover).collect();
        assert!(leftover.is_empty(), "slot {number} is still at {leftover:?}\n{}", world.describe());
    }
}

proptest! {
    #![proptest_config(chosen_cases(8))]

    #[test]
    fn no_write_is_lost_and_no_slot_is_served_twice(
        seed in any::<u64>(), faults in prop::collection::vec(fault(), 1..12), disk_ms in 0..20u64, imports: bool,
    ) {
        migrates_despite(seed, faults, disk_ms, imports);
    }

    /// A crash of source or target at any moment of a migration.
    #[test]
    fn a_migration_survives_one_crash(
        seed in any::<u64>(), at_ms in 0..45u64, target: bool, back_ms in 0..3_000u64, imports: bool,
    ) {
        let machine = if target { TARGET } else { SOURCE };
        let faults = vec![Fault::Wait(at_ms), Fault::Kill(machine), Fault::Wait(back_ms), Fault::Start(machine)];
        migrates_despite(seed, faults, 3, imports);
    }
}

/// The source is replaced between READY and GRANT, and its successor asks for the outcome. The target does
/// not know the successor yet, and still assigns the slots to the old source.
#[test]
fn the_successor_of_a_source_takes_its_slots_back() {
    let faults =
        [Fault::Failover(3), Fault::Wait(19), Fault::Wait(37), Fault::Heal, Fault::Kill(0), Fault::Cancel];
    migrates_despite(9130285501493981750, faults.to_vec(), 8, false);
}

/// A replica that has lost its primary may still be elected, so no slots are imported without it.
#[test]
fn a_target_with_a_disconnected_replica_imports_nothing() {
    migrates_despite(
        0,
        vec![Fault::Partition(4, 1), Fault::Wait(21), Fault::Kill(1), Fault::Wait(1_682)],
        0,
        false,
    );
}

/// During an import an operator replaces the target by its replica, with FORCE. A target that has voted for
/// its successor must not take the slots under a new epoch: that epoch could equal the successor's, or be
/// higher and undo the election.
#[test]
fn a_target_that_is_being_replaced_takes_no_slots() {
    for at_ms in 0..60 {
        let mut world = world_with_data(5);
        start_migration(&mut world);
        world.run_ms(at_ms);
        world.run_command(4, |cluster, now| cluster.failover(FailoverKind::Force, now).unwrap());
        for _ in 0..2_000 {
            world.run_ms(1);
            let claims = [1, 4].map(|machine| world.cluster(machine).myself());
            let collide = claims.iter().all(|node| node.is_primary() && node.slots.iter().count() > 0)
                && claims[0].config_epoch == claims[1].config_epoch;
            assert!(!collide, "begun after {at_ms} ms\n{}", world.describe());
        }
        world.run_until("no migration runs", 10_000, |world| {
            world.has_converged() && world.running().all(|cluster| cluster.migrations().status(0).is_empty())
        });
        assert!(world.cluster(4).myself().is_primary(), "it was elected\n{}", world.describe());
        assert_eq!(world.machines_serving(slot(3)).len(), 1);
        world.check_invariants();
    }
}

/// The same at the source: after its vote for its successor it grants nothing, since the successor gets its slots.
#[test]
fn a_source_that_is_being_replaced_grants_no_slots() {
    for at_ms in 0..60 {
        let mut world = world_with_data(7);
        // The target does not learn of the election, and takes the same epoch.
        world.partition(&[3], &[TARGET]);
        start_migration(&mut world);
        world.run_ms(at_ms);
        world.run_command(3, |cluster, now| cluster.failover(FailoverKind::Force, now).unwrap());
        for _ in 0..2_000 {
            world.run_ms(1);
            let claims = [3, TARGET].map(|machine| world.cluster(machine)).into_iter().filter(|cluster| {
                let node = cluster.myself();
                node.is_primary()
                    && node.slots.contains(slot(3))
                    && !cluster.migrations().is_slot_paused(slot(3))
            });
            let epochs: Vec<_> = claims.map(|cluster| cluster.myself().config_epoch).collect();
            let collide = epochs.len() == 2 && epochs[0] == epochs[1];
            assert!(!collide, "begun after {at_ms} ms\n{}", world.describe());
        }
        world.heal();
        world.run_until("no migration runs", 10_000, |world| {
            world.has_converged() && world.running().all(|cluster| cluster.migrations().status(0).is_empty())
        });
        // The nodes agree on the owners before the two with the same epoch have heard from each other.
        world.run_ms(2_000);
        assert_eq!(world.machines_serving(slot(3)).len(), 1);
        world.check_invariants();
    }
}

/// The slots are granted, the target is unreachable, and the source's shard changes its primary twice.
/// Granted slots are claimed by no node, so the second successor does not find them among the slots of the
/// first.
#[test]
fn the_successor_of_a_successor_settles_a_grant() {
    let mut world = world_with_data(6);
    // The grant takes long enough to be lost with its connection.
    world.settings.latency_min = 10 * squall_cluster_sim::MS;
    start_migration(&mut world);
    while state(&world, SOURCE) != Some(JobState::Granted) {
        world.run_ms(1);
    }
    world.partition(&[TARGET], &[SOURCE, 3]);
    world.close_migrations_over_cut_paths();
    for successor in [3, SOURCE] {
        world.run_command(successor, |cluster, now| cluster.failover(FailoverKind::Force, now).unwrap());
        world.run_until("it is the primary", 5_000, |world| world.cluster(successor).myself().is_primary());
        world.run_ms(1_500);
    }
    world.heal();
    world.run_until("it is over", 60_000, |world| {
        world.running().all(|cluster| cluster.migrations().status(0).is_empty()) && world.has_converged()
    });
    assert_eq!(world.machines_serving(slot(3)).len(), 1);
    world.check_invariants();
}

/// A loss of power has taken the end of an import's record from the target, which was then replaced. While it loads its data, it
/// hears that its slots are gone, but not that their owner is its successor. The source confirms that it has granted the slots.
#[test]
fn a_replaced_target_takes_no_slots_back_for_an_old_import() {
    const SUCCESSOR: usize = 4;
    let mut world = world_with_data(8);
    start_migration(&mut world);
    let records = |world: &World| world.machines[TARGET].migration.records.clone();
    world.run_until("the copy is whole", 2_000, |world| {
        records(world).values().any(|record| record.kind == RecordKind::Taking)
    });
    let old_records = records(&world);
    world.run_ms(2_000);

    // The target's file is from a time when its successor belonged to another shard.
    let shard = world.cluster(TARGET).myself().shard.expect("a member has a shard").to_string();
    let file = world.cluster(TARGET).nodes_conf_text();
    let successor = world.node_id(SUCCESSOR).to_string();
    let line = file.lines().find(|line| line.starts_with(&successor)).expect("it is listed");
    let as_replica = format!("slave {}", world.node_id(TARGET));
    let old_line = line.replace(&shard, &"f".repeat(40)).replace(&as_replica, "master -");
    world.power_off(TARGET);
    world.machines[TARGET].nodes_conf = Some(file.replace(line, &old_line));
    world.run_until("it is replaced", 60_000, |world| world.machines_serving(slot(3)) == [SUCCESSOR]);
    assert!(world.write(SUCCESSOR, slot(3)));

    world.options.allow_replica_migration = false;
    world.start(TARGET);
    world.partition(&[TARGET], &[SUCCESSOR]);
    world.run_until("it has no slots", 5_000, |world| world.cluster(TARGET).myself().slots.is_empty());
    assert!(world.cluster(TARGET).myself().is_primary());
    world.run_command(TARGET, |cluster, now| {
        cluster.set_migration_records(old_records);
        cluster.dataset_loaded(now);
    });
    world.run_ms(1_000);
    world.heal();
    world.run_ms(20_000);
    assert_eq!(world.machines_serving(slot(3)), [SUCCESSOR], "{}", world.describe());
    assert_eq!(Vec::from_iter(write_counts(&world, slot(3))), [(TARGET, 2), (SUCCESSOR, 2)]);
    world.check_invariants();
}
