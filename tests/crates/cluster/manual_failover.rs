//! CLUSTER FAILOVER: the new primary has every write that the old one acknowledged, whatever the latency of
//! the disks is, and whichever nodes are disconnected or paused meanwhile.

use proptest::prelude::*;
use squall_clock::Nanos;
use squall_cluster::{FailoverKind, Slot};
use squall_cluster_sim::{MS, World};

use crate::proptest_config::chosen_cases;

const OLD: usize = 0;
const REPLICA: usize = 3;

fn slot() -> Slot {
    Slot::checked(0).expect("a slot")
}

/// Runs the world and writes at the old primary each millisecond; counts the acknowledged writes.
fn write_for(world: &mut World, ms: u64, acknowledged: &mut u64) {
    for _ in 0..ms {
        world.run_ms(1);
        *acknowledged += u64::from(world.write(OLD, slot()));
    }
}

fn writes_at_owner(world: &World) -> u64 {
    let owner = world.cluster(1).owner(slot()).expect("it has an owner").id;
    let machine = world.machine_of(owner).expect("a machine of this world");
    world.machines[machine].migration.writes.get(&slot()).copied().unwrap_or(0)
}

/// `pause`: after how many milliseconds the replica's process is paused, and for how long.
fn run_failover(
    seed: u64,
    is_quick: bool,
    cut_after_ms: Option<u64>,
    pause: Option<(u64, u64)>,
    disk_ms: u64,
) -> World {
    let mut world = World::empty(seed, 6);
    world.options.quick_failover = is_quick;
    world.options.quick_elections = is_quick;
    world.options.node_timeout = Nanos::from_millis(6_000);
    (0..6).for_each(|machine| world.start(machine));
    world.form_cluster(3);
    world.run_ms(3_000);
    let mut acknowledged = 0;
    write_for(&mut world, 100, &mut acknowledged);
    world.settings.disk_latency = disk_ms * MS;
    world.run_command(REPLICA, |cluster, now| cluster.failover(FailoverKind::Coordinated, now).unwrap());
    if let Some(after_ms) = cut_after_ms {
        write_for(&mut world, after_ms, &mut acknowledged);
        world.partition(&[REPLICA], &[OLD]);
    }
    if let Some((after_ms, ms)) = pause {
        write_for(&mut world, after_ms, &mut acknowledged);
        world.pause(REPLICA, ms);
    }
    write_for(&mut world, 12_000, &mut acknowledged);
    world.heal();
    world.settings.disk_latency = MS;
    world.run_until("the views have converged", 60_000, World::has_converged);
    write_for(&mut world, 3_000, &mut acknowledged);
    assert!(
        writes_at_owner(&world) >= acknowledged,
        "{} of {acknowledged}\n{}",
        writes_at_owner(&world),
        world.describe()
    );
    world.check_invariants();
    world
}

/// The votes arrive before the deadline of the failover, but the winner's new role is on disk after it.
#[test]
fn the_old_primary_waits_for_a_late_winner() {
    let world = run_failover(1, false, None, None, 2_000);
    assert_eq!(world.machines[REPLICA].promotions, 1, "the replica was promoted");
}

/// The request arrives before the former primary has announced its new role.
#[test]
fn a_failover_can_be_reversed_at_once() {
    let mut world = World::with_formed_cluster(4, 3, 1);
    world.run_ms(3_000);
    world.settings.disk_latency = 100 * MS;
    for (replica, primary) in [(REPLICA, OLD), (OLD, REPLICA), (REPLICA, OLD)] {
        world.run_command(replica, |cluster, now| cluster.failover(FailoverKind::Coordinated, now).unwrap());
        world.run_until("it is replaced", 3_000, |world| !world.cluster(primary).myself().is_primary());
    }
    world.check_invariants();
}

/// A primary that is about to shut down asks its replica to take over.
#[test]
fn a_primary_that_starts_its_own_failover_loses_nothing() {
    let mut world = World::with_formed_cluster(4, 3, 1);
    world.run_ms(3_000);
    let mut acknowledged = 0;
    write_for(&mut world, 100, &mut acknowledged);
    let id = world.cluster(REPLICA).myself().id;
    world.run_command(OLD, |cluster, now| assert_eq!(cluster.start_failover(now), Some(id)));
    world.run_until("it is replaced", 1_000, |world| !world.cluster(OLD).myself().is_primary());
    assert_eq!(world.machines[REPLICA].promotions, 1);
    assert!(writes_at_owner(&world) >= acknowledged, "{} of {acknowledged}", writes_at_owner(&world));
    world.check_invariants();
    world.run_command(OLD, |cluster, now| {
        assert_eq!(cluster.start_failover(now), None, "a replica cannot start a failover")
    });
}

/// A cluster in which a manual failover began 100 ms ago.
fn world_with_failover(seed: u64, disk_ms: u64) -> World {
    let mut world = World::with_formed_cluster(seed, 3, 1);
    world.run_ms(3_000);
    world.settings.disk_latency = disk_ms * MS;
    world.run_command(REPLICA, |cluster, now| cluster.failover(FailoverKind::Coordinated, now).unwrap());
    world.run_ms(100);
    world
}

fn assert_pause_ends_at_deadline(world: &mut World) {
    let paused_ms =
        world.run_until("clients can write again", 30_000, |world| !world.cluster(OLD).has_writes_paused());
    assert!((4_800..6_500).contains(&paused_ms), "{paused_ms} ms");
}

/// The disks are so slow that no vote can arrive in time. The replica reports the end, and clients can write again.
#[test]
fn a_failed_manual_failover_resumes_writes() {
    let mut world = world_with_failover(2, 10_000);
    assert!(world.cluster(OLD).has_writes_paused());
    assert_pause_ends_at_deadline(&mut world);
}

/// The replica dies before it has requested votes: the voters report that they have not voted.
#[test]
fn writes_resume_when_the_replica_dies() {
    let mut world = world_with_failover(3, 1_000);
    world.kill(REPLICA);
    assert_pause_ends_at_deadline(&mut world);
}

proptest! {
    #![proptest_config(chosen_cases(8))]

    #[test]
    fn no_acknowledged_write_is_lost(
        seed in any::<u64>(), is_quick: bool, cut_after_ms in prop::option::of(0..30u64),
        pause in prop::option::of((0..6_000u64, 0..4_000u64)), disk_ms in 0..3_000u64,
    ) {
        run_failover(seed, is_quick, cut_after_ms, pause, disk_ms);
    }
}

/// `cluster-manual-failover-timeout`: the replica has asked for the failover and is paused. The primary
/// resumes writes at the deadline, since no voter has voted.
#[test]
fn the_pause_ends_at_the_configured_timeout() {
    for timeout_ms in [1_000, 8_000] {
        let mut world = World::empty(31, 6);
        world.options.node_timeout = Nanos::from_millis(15_000);
        world.options.manual_failover_timeout = Nanos::from_millis(timeout_ms);
        (0..6).for_each(|machine| world.start(machine));
        world.form_cluster(3);
        world.run_ms(3_000);
        world.run_command(REPLICA, |cluster, now| cluster.failover(FailoverKind::Coordinated, now).unwrap());
        world.pause(REPLICA, 30_000);
        world.run_until("the primary blocks writes", 100, |world| world.cluster(OLD).has_writes_paused());
        let paused_ms = world
            .run_until("the primary accepts writes", 20_000, |world| !world.cluster(OLD).has_writes_paused());
        assert!(paused_ms.abs_diff(timeout_ms) < 1_000, "{paused_ms} ms of {timeout_ms}");
    }
}
