//! Slots that an operator moves with SETSLOT, while their source or target is replaced. The replicas receive
//! each SETSLOT before the operator gets an answer.

use bytes::BytesMut;
use squall_cluster::wire::{Body, GossipKind, Header, encode};
use squall_cluster::{FailoverKind, Observed, SetSlot, Slot};
use squall_cluster_sim::World;

use crate::messages::header;

/// Enough shards for a majority without the two between which the slot moves.
const SHARDS: usize = 5;
const SOURCE: usize = 0;
const TARGET: usize = 1;

fn slot() -> Slot {
    Slot::checked(7).expect("a slot")
}

/// Slot 7 is open between two shards; each shard has two nodes.
fn world_with_open_slot(seed: u64) -> World {
    let mut world = World::with_formed_cluster(seed, SHARDS, 1);
    world.run_ms(3_000);
    let (source, target) = (world.node_id(SOURCE), world.node_id(TARGET));
    world.set_slot(TARGET, slot(), SetSlot::Importing(source)).unwrap();
    world.set_slot(SOURCE, slot(), SetSlot::Migrating(target)).unwrap();
    world
}

/// The node loses power, and its replica is elected.
fn replace(world: &mut World, machine: usize) -> usize {
    let successor = machine + SHARDS;
    world.power_off(machine);
    world.run_until("the replica is the primary", 20_000, |world| {
        world.cluster(successor).myself().is_primary()
    });
    successor
}

/// The node loses power, and its replica takes over before any later message of the node has arrived.
fn replace_at_once(world: &mut World, machine: usize) -> usize {
    let successor = machine + SHARDS;
    world.power_off(machine);
    world.run_command(successor, |cluster, now| cluster.failover(FailoverKind::Takeover, now).unwrap());
    successor
}

/// Only one of two primaries with the same epoch gives way, so the other may still have it when it takes the slot.
#[test]
fn a_target_that_shares_the_highest_epoch_with_the_source_takes_a_new_one() {
    for seed in 1..=6 {
        let mut world = World::with_formed_cluster(seed, SHARDS, 1);
        world.run_ms(3_000);
        // Taking another slot gives the target the highest epoch.
        let id = world.node_id(TARGET);
        world.set_slot(TARGET, Slot::checked(8).expect("a slot"), SetSlot::Owner(id)).unwrap();
        world.run_ms(3_000);
        let shared = world.cluster(TARGET).myself().config_epoch;
        let ping = Body::Gossip { kind: GossipKind::Ping, entries: Vec::new(), extensions: Vec::new() };
        let ping = encode(&Header { config_epoch: shared, ..header(&world, SOURCE) }, &ping);
        let now = world.time();
        let cluster = world.machines[TARGET].cluster.as_mut().expect("it runs");
        assert_eq!(cluster.current_epoch(), shared);
        let link = cluster.link_accepted("10.0.0.1".to_owned(), "10.0.0.1".to_owned(), now);
        cluster.data(link, &mut BytesMut::from(&ping[..]), now);
        cluster.set_slot(slot(), SetSlot::Owner(id), false, now).unwrap();
        assert!(cluster.myself().config_epoch > shared, "seed {seed}");
    }
}

#[test]
fn the_successor_of_a_source_continues_the_migration() {
    let mut world = world_with_open_slot(1);
    let successor = replace(&mut world, SOURCE);
    assert_eq!(world.cluster(successor).open_slots().0.get(&slot()).copied(), Some(world.node_id(TARGET)));
    world.run_until("the target knows the new source", 10_000, |world| {
        world.cluster(TARGET).importing_from(slot()).map(|node| node.id) == Some(world.node_id(successor))
    });
    // The operator continues with the new source.
    let target = world.node_id(TARGET);
    world.set_slot(TARGET, slot(), SetSlot::Owner(target)).unwrap();
    world.set_slot(successor, slot(), SetSlot::Owner(target)).unwrap();
    world.start(SOURCE);
    world.run_until("the views have converged", 20_000, World::has_converged);
    assert_eq!(world.cluster(SOURCE).owner(slot()).map(|node| node.id), Some(target));
    world.check_invariants();
}

#[test]
fn the_successor_of_a_target_continues_the_import() {
    let mut world = world_with_open_slot(2);
    let successor = replace(&mut world, TARGET);
    assert_eq!(
        world.cluster(successor).importing_from(slot()).map(|node| node.id),
        Some(world.node_id(SOURCE))
    );
}

/// The target dies before any node has received its claim, and the source has given the slot up.
#[test]
fn the_successor_of_a_target_owns_the_slot() {
    let mut world = world_with_open_slot(3);
    let target = world.node_id(TARGET);
    world.set_slot(TARGET, slot(), SetSlot::Owner(target)).unwrap();
    world.set_slot(SOURCE, slot(), SetSlot::Owner(target)).unwrap();
    let successor = replace_at_once(&mut world, TARGET);
    assert_eq!(world.cluster(successor).owner(slot()).map(|node| node.id), Some(world.node_id(successor)));
    world.run_until("the views have converged", 20_000, |world| {
        world
            .running()
            .all(|cluster| cluster.owner(slot()).map(|node| node.id) == Some(world.node_id(successor)))
    });
}

/// The source has given the slot up, and its replica has not received the new owner's claim.
#[test]
fn the_successor_of_a_source_does_not_take_the_slot_back() {
    let mut world = world_with_open_slot(5);
    let target = world.node_id(TARGET);
    world.set_slot(TARGET, slot(), SetSlot::Owner(target)).unwrap();
    world.set_slot(SOURCE, slot(), SetSlot::Owner(target)).unwrap();
    let successor = replace_at_once(&mut world, SOURCE);
    assert_eq!(world.cluster(successor).owner(slot()).map(|node| node.id), Some(target));
    world.run_until("the views have converged", 20_000, |world| {
        world.running().all(|cluster| cluster.owner(slot()).map(|node| node.id) == Some(target))
    });
}

/// A successor took the primary's slots and gave the last one to another shard. The former primary must
/// follow the successor.
#[test]
fn a_former_primary_follows_its_successor_not_the_owner_of_its_last_slot() {
    let mut world = World::with_formed_cluster(8, SHARDS, 1);
    world.run_ms(3_000);
    let (last, target) =
        (world.cluster(SOURCE).myself().slots.iter().last().expect("it has slots"), world.node_id(TARGET));
    let successor = replace(&mut world, SOURCE);
    world.set_slot(TARGET, last, SetSlot::Owner(target)).unwrap();
    world.set_slot(successor, last, SetSlot::Owner(target)).unwrap();
    world.run_until("all agree", 20_000, World::has_converged);
    // It hears from the successor first, and later of the slot that was given away.
    world.start(SOURCE);
    let others: Vec<usize> =
        (0..2 * SHARDS).filter(|machine| ![SOURCE, successor].contains(machine)).collect();
    world.partition(&[SOURCE], &others);
    world.run_until("its slots are taken", 20_000, |world| world.cluster(SOURCE).myself().slots.len() <= 1);
    world.heal();
    world.run_until("it is a replica", 20_000, |world| {
        !world.cluster(SOURCE).myself().is_primary() && world.has_converged()
    });
    assert_eq!(world.cluster(SOURCE).myself().primary, Some(world.node_id(successor)));
    world.check_invariants();
}

/// The target was cut off and replaced by its replica. Before it learns that, it receives the operator's
/// SETSLOT NODE. With the new epoch for that slot it would take back all its other slots.
#[test]
fn a_target_that_may_have_been_replaced_takes_no_slot() {
    let mut world = world_with_open_slot(9);
    let (target, successor) = (world.node_id(TARGET), TARGET + SHARDS);
    let others: Vec<usize> = (0..2 * SHARDS).filter(|machine| *machine != TARGET).collect();
    world.partition(&[TARGET], &others);
    world.run_until("the replica is the primary", 20_000, |world| {
        world.cluster(successor).myself().is_primary()
    });
    world.run_ms(1_000);
    let before = world.cluster(successor).myself().slots.len();
    world.heal();
    for _ in 0..500 {
        world.run_ms(1);
        let _ = world.set_slot(TARGET, slot(), SetSlot::Owner(target));
    }
    world.run_until("the views have converged", 20_000, World::has_converged);
    assert_eq!(world.cluster(successor).myself().slots.len(), before);
    assert_eq!(world.cluster(TARGET).myself().primary, Some(world.node_id(successor)));
    world.check_invariants();
}

/// The target learns of its successor after it has taken the slot and the source has given it up.
#[test]
fn a_slot_taken_after_the_replacement_belongs_to_the_successor() {
    let mut world = world_with_open_slot(10);
    let (target, successor) = (world.node_id(TARGET), TARGET + SHARDS);
    // The target's epoch is the highest, so it takes the slot without a new one.
    world.run_command(TARGET, |cluster, now| cluster.bump_epoch(now));
    world.run_ms(3_000);
    world.cut(successor, TARGET);
    world.run_command(successor, |cluster, now| cluster.failover(FailoverKind::Takeover, now).unwrap());
    for machine in [TARGET, SOURCE] {
        world.set_slot(machine, slot(), SetSlot::Owner(target)).unwrap();
        // The operator waits for the answer, which comes when nodes.conf is on disk.
        world.run_ms(10);
    }
    world.heal();
    world.run_until("the views have converged", 20_000, World::has_converged);
    assert_eq!(world.cluster(SOURCE).owner(slot()).map(|node| node.id), Some(world.node_id(successor)));
    assert_eq!(world.cluster(TARGET).myself().primary, Some(world.node_id(successor)));
    world.check_invariants();
}

/// The replica received a SETSLOT that its primary never executed, as the primary's headers have shown ever since.
#[test]
fn a_setslot_that_was_never_executed_expires() {
    let mut world = world_with_open_slot(6);
    let target = world.node_id(TARGET);
    let replica = SOURCE + SHARDS;
    world.run_command(replica, |cluster, now| cluster.replay_set_slot(slot(), SetSlot::Owner(target), now));
    world.run_ms(60_000);
    let successor = replace(&mut world, SOURCE);
    assert_eq!(world.cluster(successor).owner(slot()).map(|node| node.id), Some(world.node_id(successor)));
}

/// SETSLOT STABLE closes the slot at the replicas, too.
#[test]
fn stable_closes_the_slot_at_the_replicas() {
    let mut world = world_with_open_slot(4);
    for machine in [SOURCE, TARGET] {
        world.set_slot(machine, slot(), SetSlot::Stable).unwrap();
    }
    for replica in [SOURCE + SHARDS, TARGET + SHARDS] {
        assert_eq!(
            world.cluster(replica).open_slots().0.len() + world.cluster(replica).open_slots().1.len(),
            0
        );
    }
    let successor = replace(&mut world, SOURCE);
    assert!(!world.cluster(successor).open_slots().0.contains_key(&slot()));
}

/// The transfer has ended, and the replicas receive earlier steps of it late.
#[test]
fn late_steps_do_not_open_a_slot_again() {
    let mut world = world_with_open_slot(7);
    let (source, target) = (world.node_id(SOURCE), world.node_id(TARGET));
    for machine in [TARGET, SOURCE] {
        world.set_slot(machine, slot(), SetSlot::Owner(target)).unwrap();
    }
    world.run_ms(3_000);
    let late = [(SOURCE + SHARDS, SetSlot::Migrating(target)), (TARGET + SHARDS, SetSlot::Importing(source))];
    for (replica, step) in late {
        world.run_command(replica, |cluster, now| cluster.replay_set_slot(slot(), step, now));
        let (migrating, importing) = world.cluster(replica).open_slots();
        assert_eq!(migrating.len() + importing.len(), 0, "{step:?}");
    }
    for machine in [SOURCE, TARGET] {
        let successor = replace_at_once(&mut world, machine);
        let (migrating, importing) = world.cluster(successor).open_slots();
        assert!(migrating.is_empty() && importing.is_empty());
    }
}

#[test]
fn a_late_step_does_not_open_a_slot_whose_target_has_been_replaced() {
    let mut world = world_with_open_slot(7);
    let target = world.node_id(TARGET);
    for machine in [TARGET, SOURCE] {
        world.set_slot(machine, slot(), SetSlot::Owner(target)).unwrap();
    }
    world.run_ms(3_000);
    replace(&mut world, TARGET);
    world.run_ms(3_000);
    let replica = SOURCE + SHARDS;
    world.run_command(replica, |cluster, now| {
        cluster.replay_set_slot(slot(), SetSlot::Migrating(target), now)
    });
    assert!(world.cluster(replica).open_slots().0.is_empty());
}

/// The target has taken the slot. Before the source learns that, it gets a higher epoch for another reason,
/// so its claim would win again; and then it would give the slot up.
#[test]
fn a_target_keeps_the_slot_against_a_newer_epoch_of_the_source() {
    for source_is_first in [false, true] {
        let mut world = world_with_open_slot(9);
        let target = world.node_id(TARGET);
        world.run_command(TARGET, |cluster, now| cluster.bump_epoch(now));
        world.run_ms(3_000);
        let raise = |world: &mut World| world.run_command(SOURCE, |cluster, now| cluster.bump_epoch(now));
        if source_is_first {
            raise(&mut world);
        }
        world.set_slot(TARGET, slot(), SetSlot::Owner(target)).unwrap();
        if !source_is_first {
            raise(&mut world);
        }
        world.run_ms(20);
        assert_eq!(world.cluster(TARGET).owner(slot()).map(|node| node.id), Some(target));
        world.set_slot(SOURCE, slot(), SetSlot::Owner(target)).unwrap();
        world.run_until("the views have converged", 20_000, World::has_converged);
        assert!(world.running().all(|cluster| cluster.owner(slot()).is_some_and(|owner| owner.id == target)));
        world.check_invariants();
    }
}

/// The source's replica takes over without having received the SETSLOT or the target's claim, and claims the
/// slot with the others.
#[test]
fn a_target_keeps_the_slot_against_the_successor_of_the_source() {
    let mut world = world_with_open_slot(11);
    let (target, successor) = (world.node_id(TARGET), SOURCE + SHARDS);
    // With the highest epoch the target takes the slot without a new one.
    world.run_command(TARGET, |cluster, now| cluster.bump_epoch(now));
    world.run_ms(3_000);
    world.set_slot(TARGET, slot(), SetSlot::Owner(target)).unwrap();
    world.run_command(successor, |cluster, now| cluster.failover(FailoverKind::Takeover, now).unwrap());
    world.run_until("the views have converged", 20_000, World::has_converged);
    assert!(world.running().all(|cluster| cluster.owner(slot()).is_some_and(|owner| owner.id == target)));
    assert!(!world.cluster(successor).open_slots().0.contains_key(&slot()));
    world.check_invariants();
}

#[test]
fn a_replica_that_leaves_its_shard_leaves_the_open_slots_behind() {
    let mut world = world_with_open_slot(9);
    let replica = SOURCE + SHARDS;
    world.run_until("the replica knows the open slot", 10_000, |world| {
        world.cluster(replica).open_slots().0.contains_key(&slot())
    });
    world.run_command(replica, |cluster, now| cluster.replicate_no_one(now).unwrap());
    assert!(!world.cluster(replica).open_slots().0.contains_key(&slot()));
}

/// A primary that kept them would report open slots for ever, and its manager would wait. An invariant forbids that.
#[test]
fn a_reset_forgets_unconfirmed_owners() {
    for hard in [false, true] {
        let mut world = world_with_open_slot(6);
        let (replica, target) = (SOURCE + SHARDS, world.node_id(TARGET));
        world.run_command(replica, |cluster, now| {
            cluster.replay_set_slot(slot(), SetSlot::Owner(target), now);
            cluster.reset(hard, true, now).unwrap();
            assert_eq!(cluster.check_invariants(&mut Observed::default()), Ok(()), "hard: {hard}");
        });
    }
}

/// The target is replaced before its second replica has heard it claim the slot.
#[test]
fn the_claim_of_a_successor_ends_the_import_at_the_other_replicas() {
    let mut world = World::with_formed_cluster(1, SHARDS, 2);
    world.run_ms(3_000);
    let source = world.node_id(SOURCE);
    let target = world.node_id(TARGET);
    let other_replica = TARGET + 2 * SHARDS;
    world.set_slot(TARGET, slot(), SetSlot::Importing(source)).unwrap();
    world.set_slot(TARGET, slot(), SetSlot::Owner(target)).unwrap();
    assert!(world.cluster(other_replica).importing_from(slot()).is_some());
    let successor = replace_at_once(&mut world, TARGET);
    world.run_until("the other replica follows the successor", 10_000, |world| {
        world.cluster(other_replica).myself().primary == Some(world.node_id(successor))
    });
    assert!(world.cluster(other_replica).importing_from(slot()).is_none());
}
