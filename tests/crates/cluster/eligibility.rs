//! Which copies may replace a failed primary: recent ones at once, and others when the primary is gone for good.

use squall_cluster::FailoverKind;
use squall_cluster_sim::World;

const PRIMARY: usize = 0;
const REPLICA: usize = 3;
/// Several times as long as a failover takes.
const WAIT_MS: u64 = 15_000;

fn leads(world: &World, machine: usize) -> bool {
    world.cluster(machine).myself().is_voter()
}

fn formed_cluster(validity_factor: u64) -> World {
    let mut world = World::with_formed_cluster(7, 3, 1);
    // Only the nodes that start from now on get this setting.
    world.options.replica_validity_factor = validity_factor;
    world.run_ms(3_000);
    world
}

/// The replica was down for a second. It starts while its primary is down.
fn restarted_replica(validity_factor: u64) -> World {
    let mut world = formed_cluster(validity_factor);
    world.kill(REPLICA);
    world.run_ms(1_000);
    world.kill(PRIMARY);
    world.start(REPLICA);
    world
}

/// The primary was replaced. It starts while its successor is down.
fn former_primary(validity_factor: u64) -> World {
    let mut world = formed_cluster(validity_factor);
    world.kill(PRIMARY);
    world.run_until("the replica takes over", WAIT_MS, |world| leads(world, REPLICA));
    world.run_ms(1_000);
    world.kill(REPLICA);
    // The server reports the keys that it loads as a copy.
    world.machines[PRIMARY].replication.has_synced = true;
    world.start(PRIMARY);
    world.run_until("it learns of its successor", WAIT_MS, |world| !leads(world, PRIMARY));
    world
}

#[test]
fn a_node_that_has_not_synced_since_its_start_waits_for_its_primary() {
    let cases = [(restarted_replica(10), REPLICA, PRIMARY), (former_primary(10), PRIMARY, REPLICA)];
    for (mut world, outdated, latest) in cases {
        world.run_ms(WAIT_MS);
        assert!(!leads(&world, outdated));
        assert!(world.cluster(outdated).awaits_failed_primary());
        world.start(latest);
        world.run_until("all agree", WAIT_MS, World::has_converged);
        assert!(leads(&world, latest));
        world.kill(latest);
        world.run_until("it stands once it has synced", WAIT_MS, |world| leads(world, outdated));
    }
}

#[test]
fn an_outdated_copy_gets_time_to_catch_up_with_a_primary_that_still_counts_as_failed() {
    let mut world = restarted_replica(10);
    world.run_until("it waits", WAIT_MS, |world| world.cluster(REPLICA).awaits_failed_primary());
    world.start(PRIMARY);
    world.run_until("it is linked", WAIT_MS, |world| world.machines[REPLICA].replication.link_up);
    world.run_ms(400);
    assert!(!leads(&world, REPLICA));
}

#[test]
fn any_copy_stands_without_a_validity_factor() {
    for (mut world, outdated) in [(restarted_replica(0), REPLICA), (former_primary(0), PRIMARY)] {
        world.run_until("it takes over", WAIT_MS, |world| leads(world, outdated));
    }
}

#[test]
fn a_forced_failover_ends_the_wait() {
    let mut world = restarted_replica(10);
    world.run_until("it waits", WAIT_MS, |world| world.cluster(REPLICA).awaits_failed_primary());
    assert_eq!(world.run_command(REPLICA, |cluster, now| cluster.failover(FailoverKind::Force, now)), Ok(()));
    world.run_until("it takes over", WAIT_MS, |world| leads(world, REPLICA));
}

#[test]
fn an_outdated_copy_replaces_a_primary_that_has_returned_empty() {
    let mut world = restarted_replica(10);
    world.machines[PRIMARY].nodes_conf = None;
    world.start(PRIMARY);
    world.run_until("it takes over", WAIT_MS, |world| leads(world, REPLICA));
}

/// Its offset may count writes that it took while it was cut off.
#[test]
fn a_former_primary_does_not_pass_for_being_ahead_of_its_restarted_successor() {
    let mut world = former_primary(10);
    world.machines[PRIMARY].replication.offset = 1_000_000;
    world.run_ms(3_000);
    let former = world.node_id(PRIMARY);
    let announced = world.cluster(1).member(former).map(|node| node.repl_offset);
    assert!(announced.is_some_and(|offset| offset < world.machines[REPLICA].replication.offset));
}

/// The offset by which the second primary ranks this machine.
fn announced_offset(world: &World, machine: usize) -> u64 {
    world.cluster(1).member(world.node_id(machine)).expect("it is a member").repl_offset
}

#[test]
fn nodes_that_were_cut_off_do_not_pass_for_being_ahead_until_they_have_synced() {
    const SIBLING: usize = 6;
    let mut world = World::with_formed_cluster(7, 3, 2);
    world.run_ms(3_000);
    world.partition(&[PRIMARY, SIBLING], &[1, 2, REPLICA, 4, 5, 7, 8]);
    world.machines[PRIMARY].replication.offset = 1_000_000;
    world.run_until("the replica takes over", WAIT_MS, |world| leads(world, REPLICA));
    world.heal();
    // They learn of the successor from the others, and cannot sync with it.
    world.partition(&[PRIMARY, SIBLING], &[REPLICA]);
    world.run_ms(WAIT_MS);
    let successor_offset = world.machines[REPLICA].replication.offset;
    for machine in [PRIMARY, SIBLING] {
        assert_eq!(world.cluster(machine).myself().primary, Some(world.node_id(REPLICA)));
        assert!(announced_offset(&world, machine) <= successor_offset);
        world.kill(machine);
        world.start(machine);
        world.partition(&[machine], &[REPLICA]);
        world.run_ms(3_000);
        assert!(announced_offset(&world, machine) <= successor_offset, "the limit outlasts a restart");
    }
    world.heal();
    world.run_ms(3_000);
    world.kill(SIBLING);
    world.kill(REPLICA);
    world.start(SIBLING);
    world.run_ms(1_000);
    assert!(announced_offset(&world, SIBLING) > successor_offset, "a sync lifts the limit for good");
}
