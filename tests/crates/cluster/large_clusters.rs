//! Clusters of forty nodes: the gossip cost per node does not grow with the cluster, and a failed primary is
//! replaced as quickly as in small ones.

use squall_clock::Nanos;
use squall_cluster::Options;
use squall_cluster_sim::World;
use squall_cluster_sim::gossip_cost::{
    ClusterSetup, PrimaryFailure, TransientFaults, count_false_failovers, failover_time_ms,
    measure_gossip_cost,
};

const SPARSE: ClusterSetup =
    ClusterSetup { nodes: 40, node_timeout_ms: 15_000, is_sparse: true, is_quick: true };

#[test]
#[ignore = "slow"]
fn gossip_cost_per_node_does_not_grow_with_the_cluster() {
    let per_node = |setting: ClusterSetup| measure_gossip_cost(&mut setting.start(1), 10).bytes;
    let (forty, eighty) = (per_node(SPARSE), per_node(ClusterSetup { nodes: 80, ..SPARSE }));
    assert!(eighty < forty * 1.1, "{forty} bytes a second with 40 nodes, {eighty} with 80");
    let full = per_node(ClusterSetup { nodes: 80, is_sparse: false, ..SPARSE });
    assert!(full > eighty * 1.5, "{full} bytes a second with full gossip, {eighty} with sparse gossip");
}

#[test]
fn sparse_gossip_does_not_delay_a_failover() {
    for is_sparse in [true, false] {
        let mut world = ClusterSetup { is_sparse, ..SPARSE }.start(2);
        let killed = failover_time_ms(&mut world, 0, PrimaryFailure::ProcessKilled);
        assert!(killed < 3_000, "{killed} ms after the process died");
        // A ping is sent at most half a node timeout after the last answer, and its answer is awaited for a
        // whole one.
        let lost = failover_time_ms(&mut world, 1, PrimaryFailure::PowerLost);
        assert!(lost < 15_000 * 3 / 2 + 3_000, "{lost} ms after the machine died");
    }
}

/// `cluster-ping-interval`: each node pings all others after that time, as redis-server does.
#[test]
fn pings_can_be_made_more_frequent() {
    let mut world = ClusterSetup { nodes: 6, is_sparse: false, ..SPARSE }.start(5);
    let usual = measure_gossip_cost(&mut world, 10).messages;
    let options = Options { ping_interval: Some(Nanos::from_millis(300)), ..world.options.clone() };
    for machine in 0..6 {
        world.run_command(machine, |cluster, now| cluster.set_options(options.clone(), now));
    }
    let frequent = measure_gossip_cost(&mut world, 10).messages;
    // Five others, three times a second, and their answers.
    assert!(usual < 6.0 && (24.0..34.0).contains(&frequent), "{usual}, then {frequent} messages a second");
}

/// Nine of twenty primaries are cut off, with replicas of other shards. Each of them stops by itself,
/// although it can reach most of the nodes that it watches.
#[test]
fn all_primaries_of_a_minority_stop() {
    let mut world = SPARSE.start(3);
    let (minority, majority): (Vec<usize>, Vec<usize>) =
        (0..40).partition(|machine| !(9..29).contains(machine));
    world.partition(&minority, &majority);
    world.run_until("no primary of the minority serves", 15_000 * 3 / 2 + 1_000, |world| {
        minority.iter().all(|machine| !world.cluster(*machine).is_ok())
    });
    world.run_until("the majority has replaced them", 30_000, |world| {
        majority.iter().all(|machine| world.cluster(*machine).is_ok())
    });
    world.heal();
    world.run_until("the views have converged", 60_000, |world| world.has_converged());
    world.check_invariants();
}

/// Nine primaries die at once; their replicas are healthy.
#[test]
fn almost_half_of_the_primaries_die_at_once() {
    let mut world = SPARSE.start(4);
    (0..9).for_each(|machine| world.kill(machine));
    world.run_until("all are replaced", 20_000, |world| world.has_converged());
    world.check_invariants();
}

/// Pauses and retransmissions do not count as failures.
#[test]
fn no_primary_is_replaced_for_being_slow() {
    let faults = TransientFaults {
        lost_per_million: 10_000,
        pause_every_ms: 2_000,
        pause_ms_max: 6_000,
        restart_every_ms: 0,
        restart_ms_max: 0,
    };
    assert_eq!(count_false_failovers(&mut SPARSE.start(5), faults, 60), 0);
}

#[test]
#[ignore = "slow"]
fn empty_nodes_form_a_cluster_that_outlives_a_zone_and_spreads_its_primaries_again() {
    for full_mesh_nodes_max in [42, 41] {
        let options =
            Options { node_timeout: Nanos::from_secs(2), full_mesh_nodes_max, ..Options::default() };
        let mut world = World::with_seeds(1, 42, options);
        world.run_until("it is formed", 10_000, World::is_settled);
        assert_eq!(world.primaries_by_zone(), [7, 7, 7]);
        // Long enough for the nodes to become calm.
        world.run_ms(20_000);
        world.machines_in_zone(0).for_each(|machine| world.power_off(machine));
        world.run_until("the other zones serve all slots", 20_000, |world| world.serves_with(21));
        world.machines_in_zone(0).for_each(|machine| world.start(machine));
        world.run_ms(1_000);
        world.run_until("it is settled", 60_000, World::is_settled);
        assert_eq!(world.primaries_by_zone(), [7, 7, 7]);
        world.check_invariants();
    }
}
