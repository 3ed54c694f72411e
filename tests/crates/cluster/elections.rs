//! Elections with several candidates, and primaries that come back meanwhile.

use squall_cluster::ShardGroup;
use squall_cluster_sim::{MS, World};

const PRIMARY: usize = 0;
const VOTERS: [usize; 2] = [1, 2];
const REPLICAS: [usize; 2] = [3, 6];

/// Each replica has one of two votes and needs both; each renews its vote before it expires.
#[test]
fn two_candidates_with_one_vote_each_do_not_block_each_other() {
    for seed in 1..=10 {
        let mut world = World::with_formed_cluster(seed, 3, 2);
        world.run_ms(3_000);
        world.partition(&[REPLICAS[0]], &[VOTERS[0]]);
        world.partition(&[REPLICAS[1]], &[VOTERS[1]]);
        world.kill(PRIMARY);
        world.run_until("each has a vote", 20_000, |world| {
            VOTERS.iter().all(|voter| !world.machines[*voter].votes.is_empty())
        });
        world.heal();
        let healed = world.run_until("one of them wins", 60_000, World::has_converged);
        assert!(healed < 6_000, "seed {seed}: {healed} ms");
        world.check_invariants();
    }
}

/// One replica reaches only one voter, which it asks again and again; the other replica could get both votes.
#[test]
fn a_candidate_that_cannot_win_does_not_block_others() {
    for seed in 1..=10 {
        for (isolated, connected) in [(REPLICAS[0], REPLICAS[1]), (REPLICAS[1], REPLICAS[0])] {
            let mut world = World::with_formed_cluster(seed, 3, 2);
            world.run_ms(3_000);
            world.partition(&[isolated], &[VOTERS[0], connected]);
            world.kill(PRIMARY);
            let successor = world.node_id(connected);
            let took = world.run_until("the other wins", 60_000, |world| {
                VOTERS
                    .iter()
                    .all(|voter| world.cluster(*voter).member(successor).is_some_and(|node| node.is_voter()))
            });
            assert!(took < 30_000, "seed {seed}: {took} ms");
            world.heal();
            world.run_until("all agree", 20_000, World::has_converged);
            world.check_invariants();
        }
    }
}

/// The primary was paused until it counted as failed, and runs again. Its replicas cannot win. Each of their
/// attempts reported the failure once more, also to nodes that had cleared it.
#[test]
fn a_primary_that_is_back_is_not_reported_as_failed_for_ever() {
    for seed in 1..=10 {
        let mut world = World::with_formed_cluster(seed, 3, 2);
        world.run_ms(3_000);
        world.partition(&REPLICAS, &[VOTERS[1]]);
        world.pause(PRIMARY, 4_000);
        // One replica learns of the failure long after the other.
        world.pause(REPLICAS[1], 6_000);
        let primary = world.node_id(PRIMARY);
        let is_failed =
            |world: &World, to: usize| world.cluster(to).member(primary).is_some_and(|node| node.is_failed());
        world.run_until("the primary counts as failed", 4_000, |world| is_failed(world, VOTERS[0]));
        world.run_ms(12_000);
        for _ in 0..100 {
            world.run_ms(100);
            let outdated = (1..9).find(|machine| is_failed(&world, *machine));
            assert_eq!(outdated, None, "seed {seed}: the primary has been back for long");
        }
        world.heal();
        world.run_until("all agree", 20_000, World::has_converged);
        world.check_invariants();
    }
}

/// Both voters lose power before their votes are on disk, and then each votes for another replica. After the
/// restart they did not know that the failed primary was a Squall node, and used longer timeouts than its
/// replicas did.
#[test]
fn restarted_voters_do_not_block_the_election() {
    for seed in 1..=20 {
        let mut world = World::with_formed_cluster(seed, 3, 2);
        world.run_ms(3_000);
        world.settings.disk_latency = 50 * MS;
        world.kill(PRIMARY);
        for voter in VOTERS {
            let has_voted = |world: &World| world.cluster(voter).last_vote_epoch().0 > 0;
            world.run_until("the voter has decided", 10_000, has_voted);
            world.power_off(voter);
            world.start(voter);
        }
        world.settings.disk_latency = 2 * MS;
        let took = world.run_until("one of them wins", 60_000, World::has_converged);
        assert!(took < 10_000, "seed {seed}: {took} ms");
        world.check_invariants();
    }
}

/// The replica stops while its primary counts as failed, and restarts long after the primary has come back.
#[test]
fn a_restarted_replica_does_not_report_an_old_failure() {
    let mut world = World::with_formed_cluster(1, 3, 1);
    world.run_ms(3_000);
    let (primary, replica) = (world.node_id(PRIMARY), REPLICAS[0]);
    world.kill(replica);
    let conf = world.machines[replica].nodes_conf.take().expect("it has written one");
    let lines = conf.lines().map(|line| match line.starts_with(&primary.to_string()) {
        true => line.replace(" master ", " master,fail ") + "\n",
        false => line.to_owned() + "\n",
    });
    world.machines[replica].nodes_conf = Some(lines.collect());
    world.start(replica);
    assert!(world.cluster(replica).member(primary).is_some_and(|node| node.is_failed()));
    // The other nodes are heard first.
    world.partition(&[replica], &[PRIMARY]);
    world.run_ms(1_000);
    world.heal();
    world.run_ms(10_000);
    assert!(world.cluster(PRIMARY).myself().is_primary(), "it was replaced without need");
    world.check_invariants();
}

/// The replica has no data yet when its primary fails. It gets data long after the primary has come back,
/// which it cannot reach.
#[test]
fn a_replica_that_could_not_start_an_election_does_not_report_an_old_failure() {
    let mut world = World::with_formed_cluster(1, 3, 1);
    world.run_ms(3_000);
    let (primary, replica) = (world.node_id(PRIMARY), REPLICAS[0]);
    let is_failed =
        |world: &World, to: usize| world.cluster(to).member(primary).is_some_and(|node| node.is_failed());
    world.machines[replica].replication.has_synced = false;
    world.partition(&[replica], &[PRIMARY]);
    world.pause(PRIMARY, 4_000);
    world.run_until("the primary counts as failed", 4_000, |world| is_failed(world, replica));
    world.run_until("the primary is back", 20_000, |world| {
        !VOTERS.iter().any(|voter| is_failed(world, *voter))
    });
    world.machines[replica].replication.has_synced = true;
    world.run_ms(10_000);
    assert!(world.cluster(PRIMARY).myself().is_primary(), "it was replaced without need");
    world.heal();
    world.run_until("all agree", 20_000, World::has_converged);
    world.check_invariants();
}

/// Two primaries take the next configuration epoch at the same time, and the disk of one of them is slow.
/// That one takes another epoch before it announces the first, whatever the order of their ids is.
#[test]
fn an_epoch_that_is_not_on_disk_yields_to_an_announced_one() {
    for (late, early) in [(0, 1), (1, 0)] {
        let mut world = World::with_formed_cluster(31, 2, 1);
        world.settings.disk_latency = 700 * MS;
        world.run_command(late, |cluster, now| cluster.bump_epoch(now));
        world.settings.disk_latency = MS;
        let taken = world.run_command(early, |cluster, now| cluster.bump_epoch(now).1);
        let epoch = |world: &World, machine: usize| world.cluster(machine).info().my_epoch;
        for _ in 0..2_000 {
            world.run_ms(1);
            assert_ne!(epoch(&world, late), epoch(&world, early));
        }
        assert_eq!((epoch(&world, early), epoch(&world, late)), (taken, taken.next()));
    }
}

/// The first shard is a group, whose leader changes while the cluster is divided. Each leader counts the group's vote for
/// itself and reaches one other voter, so both win. Under one epoch, neither claim would ever beat the other.
#[test]
fn successive_leaders_of_a_group_win_different_epochs() {
    let mut world = World::with_formed_cluster(1, 3, 2);
    world.run_ms(3_000);
    world.kill(PRIMARY);
    world.partition(&[REPLICAS[0], VOTERS[0], 4, 7], &[REPLICAS[1], VOTERS[1], 5, 8]);
    let mut epochs = Vec::new();
    for (place, leader) in REPLICAS.into_iter().enumerate() {
        let shard = world.cluster(leader).myself().shard.expect("a member has a shard");
        let part = |leads| ShardGroup { shard, leads, seat: (place + 1, 3) };
        world.run_command(leader, |cluster, now| cluster.set_group(part(true), now));
        world.run_until("it wins", 5_000, |world| world.cluster(leader).myself().is_voter());
        epochs.push(world.cluster(leader).myself().config_epoch);
        world.run_command(leader, |cluster, now| cluster.set_group(part(false), now));
    }
    assert_ne!(epochs[0], epochs[1]);
}
