//! Convergence: within a bounded time after any faults each slot has one owner, each voter has voted once per
//! epoch, and epochs are unique.

use proptest::prelude::*;
use squall_cluster::{FailoverKind, Health, SetSlot, Slot};
use squall_cluster_sim::{MS, World};

use crate::partial_mesh;
use crate::proptest_config::chosen_cases;

#[test]
fn six_nodes_meet_and_agree() {
    let world = World::with_formed_cluster(1, 3, 1);
    world.check_invariants();
    for cluster in world.running() {
        let info = cluster.info();
        assert_eq!((info.known_nodes, info.size, info.slots_ok), (6, 3, 16_384));
    }
}

/// Some replicas are told to follow a primary that has not announced its shard yet.
#[test]
fn a_replica_belongs_to_the_shard_of_its_primary() {
    for seed in 1..=10 {
        let mut world = World::with_formed_cluster(seed, 3, 2);
        world.run_ms(3_000);
        for machine in 3..9 {
            let shards = [machine, machine % 3].map(|machine| world.cluster(machine).myself().shard);
            assert_eq!(shards[0], shards[1], "seed {seed}, machine {machine}");
        }
    }
}

/// The node dials back, the connection is lost, and it gives up. All other nodes know it then, but it knows
/// none of them.
#[test]
fn a_node_that_could_not_dial_back_is_met_again() {
    let mut world = World::new(4, 3);
    world.settings.latency_min = 10 * MS;
    world.settings.latency_spread = 0;
    for port in [7_001, 7_002] {
        world.run_command(0, |cluster, now| cluster.meet("10.0.0.1", port, port + 10_000, now).unwrap());
    }
    world.run_ms(25);
    world.cut(0, 1);
    world.run_ms(3_000);
    assert_eq!(world.cluster(2).members().count(), 3);
    assert_eq!(world.cluster(1).members().count(), 1);
    world.heal();
    let knows_all = |world: &World| world.cluster(1).members().filter(|node| node.has_joined()).count() == 3;
    world.run_until("it knows the others", 5_000, knows_all);
}

#[test]
fn a_killed_primary_is_replaced_by_its_replica_and_comes_back_as_its_replica() {
    let mut world = World::with_formed_cluster(2, 3, 1);
    world.run_ms(3_000);
    world.kill(0);
    let successor = world.node_id(3);
    let healed = world.run_until("the replica owns the slots", 10_000, |world| {
        world
            .running()
            .all(|cluster| cluster.is_ok() && cluster.owner(slot(0)).map(|node| node.id) == Some(successor))
    });
    assert!(healed < 1_500, "{healed} ms");
    world.start(0);
    world.run_until("the old primary follows", 10_000, |world| {
        world.cluster(0).myself().primary == Some(successor) && world.has_converged()
    });
    world.check_invariants();
}

fn slot(number: u64) -> Slot {
    Slot::checked(number).unwrap()
}

/// The system retries a connection ever less often while a host is down. The other nodes open a new one when
/// the host is back, instead of waiting for the next retry.
#[test]
fn a_node_that_was_away_for_long_is_not_suspected_again() {
    let mut world = World::with_formed_cluster(8, 3, 1);
    world.run_ms(3_000);
    world.power_off(5);
    world.run_ms(20_000);
    world.start(5);
    let all_healthy = |world: &World| {
        world.running().all(|cluster| cluster.members().all(|node| node.health == Health::Ok))
    };
    world.run_until("all nodes have heard from it", 3_000, all_healthy);
    for _ in 0..1_000 {
        world.run_ms(10);
        assert!(all_healthy(&world), "{}", world.describe());
    }
}

#[test]
fn a_manual_failover_exchanges_the_roles() {
    let mut world = World::with_formed_cluster(3, 3, 1);
    world.run_ms(3_000);
    world.run_command(4, |cluster, now| cluster.failover(FailoverKind::Coordinated, now).unwrap());
    let successor = world.node_id(4);
    let took = world.run_until("the roles are exchanged", 3_000, |world| {
        world.has_converged() && world.cluster(1).myself().primary == Some(successor)
    });
    assert!(took < 1_000, "{took} ms");
    world.check_invariants();
}

#[derive(Clone, Debug)]
enum Fault {
    Kill(usize),
    PowerOff(usize),
    Start(usize),
    Partition(Vec<bool>),
    CutOneWay(usize, usize),
    Heal,
    Failover(usize, FailoverKind),
    Bump(usize),
    MoveSlot(usize, u64),
    Wait(u64),
}

fn fault(machines: usize) -> impl Strategy<Value = Fault> {
    let machine = 0..machines;
    let kinds =
        prop::sample::select(vec![FailoverKind::Coordinated, FailoverKind::Force, FailoverKind::Takeover]);
    prop_oneof![
        3 => machine.clone().prop_map(Fault::Kill),
        2 => machine.clone().prop_map(Fault::PowerOff),
        4 => machine.clone().prop_map(Fault::Start),
        2 => prop::collection::vec(any::<bool>(), machines).prop_map(Fault::Partition),
        1 => (machine.clone(), machine.clone()).prop_map(|(from, to)| Fault::CutOneWay(from, to)),
        2 => Just(Fault::Heal),
        2 => (machine.clone(), kinds).prop_map(|(machine, kind)| Fault::Failover(machine, kind)),
        1 => machine.clone().prop_map(Fault::Bump),
        2 => (machine, 0..16_384u64).prop_map(|(machine, slot)| Fault::MoveSlot(machine, slot)),
        6 => (1..4_000u64).prop_map(Fault::Wait),
    ]
}

fn inject(world: &mut World, fault: Fault) {
    let runs = |world: &World, machine: usize| world.machines[machine].cluster.is_some();
    match fault {
        Fault::Kill(machine) if runs(world, machine) => world.kill(machine),
        Fault::PowerOff(machine) if runs(world, machine) => world.power_off(machine),
        Fault::Start(machine) if !runs(world, machine) => world.start(machine),
        Fault::Partition(sides) => {
            let side =
                |wanted| (0..sides.len()).filter(|machine| sides[*machine] == wanted).collect::<Vec<_>>();
            world.partition(&side(true), &side(false));
        }
        Fault::CutOneWay(from, to) => world.cut(from, to),
        Fault::Heal => world.heal(),
        Fault::Failover(machine, kind) if runs(world, machine) => {
            let _ = world.run_command(machine, |cluster, now| cluster.failover(kind, now));
        }
        Fault::Bump(machine) if runs(world, machine) => {
            world.run_command(machine, |cluster, now| cluster.bump_epoch(now));
        }
        Fault::MoveSlot(machine, number) if runs(world, machine) => {
            let owner = world.cluster(machine).owner(slot(number)).map(|node| node.id);
            let to = world.node_id(machine);
            if let Some(from) = owner.and_then(|id| world.machine_of(id)).filter(|from| runs(world, *from))
                && world.cluster(machine).myself().is_primary()
            {
                let replicas_in_sync = replicas_in_sync(world, machine);
                if let Err(refusal) = world.set_slot(machine, slot(number), SetSlot::Owner(to)) {
                    return assert!(refusal.contains("may have been replaced"), "{refusal}");
                }
                // The operator tells the source when the target has answered, which is after its nodes.conf
                // is on disk.
                world.run_until("the target has answered", 1_000, |world| {
                    world.cluster(machine).pending_save().is_none()
                });
                world.run_ms(10);
                if replicas_in_sync {
                    let _ = world.set_slot(from, slot(number), SetSlot::Owner(to));
                }
            }
        }
        Fault::Wait(ms) => world.run_ms(ms),
        _ => {}
    }
}

/// Whether all replicas of the node receive its SETSLOT. A replica that does not may be elected without
/// knowing of the slot, just as it may lack the latest writes. Then the source must not give the slot up, or
/// the slot might end without an owner; so these tests, like a careful operator, continue only if this holds.
fn replicas_in_sync(world: &World, machine: usize) -> bool {
    let id = world.node_id(machine);
    let replicas =
        (0..world.machines.len()).filter(|replica| world.machines[*replica].primary == Some(id)).count();
    replicas == world.followers_reached(machine).len()
}

/// Runs a cluster with shards of two nodes through the faults, repairs everything, and checks that the views
/// converge. `is_sparse`: with sparse gossip.
fn converges_after(seed: u64, shards: usize, is_sparse: bool, faults: Vec<Fault>, disk_ms: u64) {
    let mut world = World::empty(seed, shards * 2);
    world.options.full_gossip_nodes_max = if is_sparse { 0 } else { usize::MAX };
    (0..shards * 2).for_each(|machine| world.start(machine));
    world.form_cluster(shards);
    check_convergence(world, faults, disk_ms);
}

fn check_convergence(mut world: World, faults: Vec<Fault>, disk_ms: u64) {
    world.settings.disk_latency = disk_ms * MS;
    world.run_ms(2_500);
    for fault in faults {
        inject(&mut world, fault);
    }
    world.heal();
    for machine in 0..world.machines.len() {
        if world.machines[machine].cluster.is_none() {
            world.start(machine);
        }
    }
    // Nodes that were silent before may still be marked as failed, and the mark stays for a while.
    world.run_ms(5_000);
    // Twice the time for which a failure counts, and an election with a second attempt.
    world.run_until("the views have converged", 40_000, |world| world.has_converged());
    world.run_ms(5_000);
    world.check_invariants();
}

#[test]
fn the_new_owner_of_a_slot_loses_power_after_its_answer() {
    converges_after(0, 3, false, vec![Fault::MoveSlot(2, 2_923), Fault::PowerOff(2)], 0);
}

proptest! {
    #![proptest_config(chosen_cases(12))]

    #[test]
    fn views_converge_after_any_faults(
        seed in any::<u64>(), faults in prop::collection::vec(fault(6), 1..25), disk_ms in 0..40u64,
    ) {
        converges_after(seed, 3, false, faults, disk_ms);
    }

    #[test]
    fn views_converge_after_any_faults_with_sparse_gossip(
        seed in any::<u64>(), faults in prop::collection::vec(fault(12), 1..25), disk_ms in 0..40u64,
    ) {
        converges_after(seed, 6, true, faults, disk_ms);
    }

    #[test]
    fn views_converge_after_any_faults_in_a_partial_mesh(
        seed in any::<u64>(), faults in prop::collection::vec(fault(18), 1..25), disk_ms in 0..40u64,
    ) {
        let mut world = partial_mesh::formed(seed, 18);
        // The manager would undo the moves and failovers, and the check wants a cluster at rest.
        world.options.management.as_mut().expect("it runs itself").is_paused = true;
        world.kill(17);
        world.start(17);
        check_convergence(world, faults, disk_ms);
    }
}
