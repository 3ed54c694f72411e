//! Incidents of real clusters, replayed: each with the issue in which it was reported. Each has to end well here.

use squall_cluster::{FailoverKind, NodeId, SetSlot, Slot};
use squall_cluster_sim::{MS, World};

fn slot(number: u64) -> Slot {
    Slot::checked(number).unwrap()
}

fn owner_everywhere(world: &World, number: u64) -> Option<NodeId> {
    let mut owners: Vec<Option<NodeId>> =
        world.running().map(|cluster| cluster.owner(slot(number)).map(|node| node.id)).collect();
    owners.dedup();
    if owners.len() == 1 { owners[0] } else { None }
}

/// Asserts that in no view a replica follows another replica.
fn assert_no_replica_chains(world: &World) {
    for cluster in world.running() {
        for node in cluster.members() {
            let mut at = node.primary;
            for _ in 0..3 {
                at = at.and_then(|id| cluster.member(id)).and_then(|node| node.primary);
            }
            assert_eq!(at, None, "a cycle\n{}", world.describe());
        }
    }
}

/// C01, valkey#753: in a manual failover the old primary first learns of the new one from another replica's
/// ping, which carries the new primary's slots.
#[test]
fn replicaof_cycle_by_replica_ping() {
    let mut world = World::with_formed_cluster(11, 3, 2);
    world.run_ms(3_000);
    let (old, successor, sibling) = (0, 3, 6);
    world.settings.latency_spread = MS;
    world.run_command(successor, |cluster, now| cluster.failover(FailoverKind::Coordinated, now).unwrap());
    world.run_ms(2);
    // For a second the old primary hears nothing from the new one, but from the other replica.
    for _ in 0..100 {
        world.cut(successor, old);
        world.run_ms(10);
        assert_no_replica_chains(&world);
    }
    world.heal();
    world.run_until("the old primary follows", 10_000, |world| {
        world.cluster(old).myself().primary == Some(world.node_id(successor)) && world.has_converged()
    });
    assert_eq!(world.cluster(sibling).myself().primary, Some(world.node_id(successor)));
    assert_no_replica_chains(&world);
    world.check_invariants();
}

/// C07, valkey#2169: a primary raises its epoch, announces it to the voters but not to its replica, and dies.
/// The replica requests votes with the old epoch, is refused, and has to get an UPDATE.
#[test]
fn epoch_bumped_then_died() {
    let mut world = World::with_formed_cluster(12, 3, 1);
    world.run_ms(3_000);
    world.cut(0, 3);
    world.run_command(0, |cluster, now| cluster.bump_epoch(now));
    world.run_ms(500);
    world.kill(0);
    world.heal();
    let successor = world.node_id(3);
    world.run_until("the replica takes over", 10_000, |world| owner_everywhere(world, 0) == Some(successor));
    world.check_invariants();
}

/// C09, redis#5857: several primaries die at once, and their replicas request votes from the same voters.
#[test]
fn same_epoch_split_vote() {
    let mut world = World::with_formed_cluster(13, 7, 1);
    world.run_ms(3_000);
    for primary in 0..3 {
        world.kill(primary);
    }
    let healed = world.run_until("all three are replaced", 10_000, World::has_converged);
    // At most two split votes, each followed by another election.
    assert!(healed < 5_000, "{healed} ms");
    world.check_invariants();
}

/// C10, valkey#782: the winner of an election dies at once, and the other replica starts a new election.
#[test]
fn second_failover_inherits_old_timer() {
    let mut world = World::with_formed_cluster(14, 3, 2);
    world.run_ms(3_000);
    world.kill(0);
    let first = world.run_until("one of the replicas takes over", 10_000, |world| {
        owner_everywhere(world, 0).is_some_and(|id| world.is_live(id))
    });
    assert!(first < 3_000);
    let winner = owner_everywhere(&world, 0).and_then(|id| world.machine_of(id)).expect("seen above");
    world.kill(winner);
    let second = world.run_until("the last replica takes over", 10_000, |world| {
        owner_everywhere(world, 0).is_some_and(|id| world.is_live(id))
    });
    assert!(second < 3_000, "{second} ms");
    world.check_invariants();
}

/// After a manual failover in one shard, the primary of another shard cannot reach the new primary. It hears
/// from the old one which node is its primary now, and which slots that node owns.
#[test]
fn one_cut_path_after_a_manual_failover() {
    let mut world = World::with_formed_cluster(23, 3, 1);
    world.run_ms(3_000);
    let (old, successor, isolated) = (0, 3, 1);
    world.partition(&[successor], &[isolated]);
    world.run_command(successor, |cluster, now| cluster.failover(FailoverKind::Coordinated, now).unwrap());
    for _ in 0..1_000 {
        world.run_ms(10);
        assert!(
            world.cluster(isolated).is_ok(),
            "it refuses requests for its own slots\n{}",
            world.describe()
        );
    }
    assert_eq!(
        world.cluster(isolated).member(world.node_id(old)).and_then(|node| node.primary),
        Some(world.node_id(successor))
    );
    assert_eq!(world.cluster(isolated).owner(slot(0)).map(|node| node.id), Some(world.node_id(successor)));
    world.heal();
    world.run_until("all agree", 10_000, World::has_converged);
    world.check_invariants();
}

/// A primary gives its last slot away by SETSLOT: it joins the shard of the new owner, and so does its replica.
#[test]
fn a_primary_that_gives_its_last_slot_away_follows_the_new_owner() {
    let mut world = World::with_formed_cluster(24, 3, 1);
    world.run_ms(3_000);
    let (source, taker, last) = (2, 0, 16_383);
    let mut most = world.cluster(source).myself().slots.clone();
    most.subtract(&[slot(last)].into_iter().collect());
    world.run_command(source, |cluster, now| cluster.delete_slots(&most, now).unwrap());
    world.run_command(taker, |cluster, now| {
        cluster.delete_slots(&most, now).unwrap();
        cluster.add_slots(&most, now).unwrap();
    });
    let target = world.node_id(taker);
    // The source learns of the new owner from the operator, not from the bus.
    world.cut(taker, source);
    world.set_slot(taker, slot(last), SetSlot::Owner(target)).unwrap();
    world.set_slot(source, slot(last), SetSlot::Owner(target)).unwrap();
    assert_eq!(world.cluster(source).myself().primary, Some(target));
    world.heal();
    world.run_until("both follow", 10_000, |world| {
        [source, source + 3].iter().all(|machine| world.cluster(*machine).myself().primary == Some(target))
    });
    world.run_until("all agree", 10_000, World::has_converged);
    world.check_invariants();
}

/// Half of the voters hear from a former primary that it follows another node, but hear nothing from that
/// node. The former primary still counts for the quorum, so they are no majority of the rest.
#[test]
fn a_missing_successor_counts_for_the_quorum() {
    let mut world = World::with_formed_cluster(18, 4, 1);
    world.run_ms(3_000);
    let (messenger, successor, bystanders) = (0, 4, [2, 3, 6, 7]);
    world.partition(&[0, 1, 4, 5], &bystanders);
    world.run_command(successor, |cluster, now| cluster.failover(FailoverKind::Takeover, now).unwrap());
    world.run_ms(4_000);
    let before: Vec<usize> = world.machines.iter().map(|machine| machine.promotions).collect();
    world.heal();
    world.partition(&[1, 4, 5], &bystanders);
    world.run_ms(10_000);
    let known_primary = world.cluster(2).member(world.node_id(messenger)).and_then(|node| node.primary);
    assert_eq!(known_primary, Some(world.node_id(successor)), "the news has come");
    for bystander in bystanders {
        assert!(!world.cluster(bystander).is_ok(), "{bystander} takes two of four for a majority");
    }
    world.heal();
    world.run_until("all agree", 10_000, World::has_converged);
    let after: Vec<usize> = world.machines.iter().map(|machine| machine.promotions).collect();
    assert_eq!(before, after, "no primary had to be replaced");
    world.check_invariants();
}

/// C14, valkey#4425: the only candidate has never finished its first synchronisation.
#[test]
fn never_synced_replica_is_the_only_candidate() {
    let mut world = World::with_formed_cluster(15, 3, 1);
    world.run_ms(3_000);
    world.machines[3].replication.has_synced = false;
    world.machines[3].primary = None;
    world.kill(0);
    world.run_ms(15_000);
    assert_eq!(world.machines[3].promotions, 0, "it would have won an empty shard");
    world.run_command(3, |cluster, now| cluster.failover(FailoverKind::Force, now).unwrap());
    let successor = world.node_id(3);
    world.run_until("CLUSTER FAILOVER FORCE makes it the primary", 10_000, |world| {
        owner_everywhere(world, 0) == Some(successor)
    });
}

/// C16, redis#12336: a slot moves from B to C while A cannot reach C. B's epoch rises above C's by a
/// collision, and A hears from B first.
#[test]
fn collision_bump_hides_a_migrated_slot() {
    let mut world = World::with_formed_cluster(16, 4, 0);
    world.run_ms(3_000);
    let (a, b, c) = (0, 1, 2);
    world.cut(c, a);
    let target = world.node_id(c);
    let moved = 16_384 / 4;
    world.set_slot(c, slot(moved), SetSlot::Owner(target)).unwrap();
    world.set_slot(b, slot(moved), SetSlot::Owner(target)).unwrap();
    world.run_ms(200);
    world.run_command(b, |cluster, now| cluster.bump_epoch(now));
    world.run_ms(700);
    world.heal();
    world.run_until("all name the owner", 10_000, |world| owner_everywhere(world, moved) == Some(target));
    world.check_invariants();
}

/// C17, redis#10346: SETSLOT NODE at a node that was not importing, and that has the lowest epoch of all. The
/// old owner dies before it announces that it has given the slot up.
#[test]
fn setslot_node_without_importing() {
    let mut world = World::with_formed_cluster(17, 3, 0);
    world.run_ms(3_000);
    let target = world.node_id(0);
    let moved = 16_384 / 3 + 10;
    world.power_off(1);
    world.set_slot(0, slot(moved), SetSlot::Owner(target)).unwrap();
    world.run_until("all running nodes know the owner", 5_000, |world| {
        owner_everywhere(world, moved) == Some(target)
    });
    world.start(1);
    world.run_until("the old owner knows it, too", 10_000, |world| {
        owner_everywhere(world, moved) == Some(target)
    });
    world.run_until("the cluster is ok", 20_000, World::has_converged);
    world.check_invariants();
}

/// C24, valkey-operator#103: FORGET of the failed primary before its replica has requested votes.
#[test]
fn forget_before_the_election() {
    let mut world = World::with_formed_cluster(18, 3, 1);
    world.run_ms(3_000);
    let dead = world.node_id(0);
    // Slow disks delay the election.
    world.settings.disk_latency = 300 * MS;
    world.kill(0);
    world.run_until("it has failed", 5_000, |world| {
        world.cluster(1).member(dead).is_none_or(|node| node.is_failed())
    });
    for voter in [1, 2, 4, 5] {
        let _ = world.run_command(voter, |cluster, now| cluster.forget(dead, now));
    }
    let successor = world.node_id(3);
    world.run_until("the replica takes over", 5_000, |world| owner_everywhere(world, 0) == Some(successor));
    world.check_invariants();
}

/// C33, redis#1479: a voter that loses power before its vote is on disk has not voted.
#[test]
fn vote_sent_before_it_is_durable() {
    let mut world = World::with_formed_cluster(19, 3, 2);
    world.run_ms(3_000);
    world.settings.disk_latency = 50 * MS;
    world.kill(0);
    for voter in [1, 2] {
        let has_voted = |world: &World| world.cluster(voter).last_vote_epoch().0 > 0;
        world.run_until("the voter has decided", 10_000, has_voted);
        let on_disk = world.machines[voter].nodes_conf.clone().unwrap_or_default();
        assert!(on_disk.ends_with("lastVoteEpoch 0\n"), "the disk is slow");
        assert_eq!(world.machines[voter].votes, [], "the vote is sent only when it is on disk");
        world.power_off(voter);
        world.start(voter);
        assert!(!has_voted(&world));
    }
    world.settings.disk_latency = 2 * MS;
    world.run_until("the shard is served again", 30_000, World::has_converged);
    world.check_invariants();
}

/// C38: four primaries, cut into two halves: neither is a majority.
#[test]
fn exactly_half_is_not_a_majority() {
    let mut world = World::empty(20, 4);
    // With full coverage required, both halves would stop in any case.
    world.options.require_full_coverage = false;
    (0..4).for_each(|machine| world.start(machine));
    world.form_cluster(4);
    world.run_ms(3_000);
    world.partition(&[0, 1], &[2, 3]);
    world.run_until("both halves stop", 5_000, |world| world.running().all(|cluster| !cluster.is_ok()));
    world.heal();
    world.run_until("they serve again", 20_000, World::has_converged);
}

/// D02: a primary that is cut off stops within a node timeout and a few ticks, and follows its successor when
/// it is back.
#[test]
fn minority_primary_keeps_accepting() {
    let mut world = World::with_formed_cluster(21, 3, 1);
    world.run_ms(3_000);
    world.partition(&[0], &[1, 2, 3, 4, 5]);
    let stopped = world.run_until("the isolated primary stops", 5_000, |world| !world.cluster(0).is_ok());
    assert!(stopped <= 3_300, "{stopped} ms");
    world.run_ms(3_000);
    world.heal();
    let successor = world.node_id(3);
    world.run_until("it follows its successor", 20_000, |world| {
        world.has_converged() && world.cluster(0).myself().primary == Some(successor)
    });
    world.check_invariants();
}
