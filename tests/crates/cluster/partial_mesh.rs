//! Clusters that run themselves above `cluster-full-mesh-nodes-max`: few links, and the same promises.

use std::collections::BTreeSet;

use squall_clock::Nanos;
use squall_cluster::{Cluster, NodeId, Options, Slot};
use squall_cluster_sim::World;
use squall_cluster_sim::gossip_cost::{PrimaryFailure, failover_time_ms};

const NODE_TIMEOUT_MS: u64 = 2_000;

fn options(full_mesh_nodes_max: usize) -> Options {
    Options { node_timeout: Nanos::from_millis(NODE_TIMEOUT_MS), full_mesh_nodes_max, ..Options::default() }
}

/// At rest, and without the links of its start.
pub fn formed(seed: u64, nodes: usize) -> World {
    let mut world = World::with_seeds(seed, nodes, options(0));
    world.run_until("it is formed", 30_000, World::is_settled);
    world.run_ms(2 * NODE_TIMEOUT_MS);
    world
}

fn manager(world: &World) -> usize {
    let owner = world.running().next().and_then(|cluster| cluster.owner(Slot::at(0)));
    world.machine_of(owner.expect("the slot has an owner").id).expect("it is of this world")
}

/// The most links of a node that is not the manager.
fn most_links(world: &World) -> usize {
    let others = (0..world.machines.len()).filter(|machine| *machine != manager(world));
    others.map(|machine| world.cluster(machine).links().count()).max().unwrap_or(0)
}

/// What a node tells its clients of the others.
fn view(cluster: &Cluster) -> Vec<String> {
    let line = |node: &squall_cluster::Member| {
        let has_dataset = node.primary.map(|_| node.repl_offset > 0);
        let role = (node.primary, node.shard, node.health, has_dataset);
        format!("{} {:?} {} {role:?} {}", node.id, node.ports, node.announced.zone, node.slots)
    };
    cluster.members().map(line).collect()
}

fn have_one_view(world: &World) -> bool {
    let first = world.running().next().map(view);
    world.running().all(|cluster| Some(view(cluster)) == first)
}

#[test]
fn a_node_knows_all_others_and_has_links_to_few() {
    let world = formed(1, 60);
    assert!(have_one_view(&world), "{}", world.describe());
    // Three watched nodes, three watchers, and both directions within the shard and to the manager.
    assert!(most_links(&world) <= 10, "{} links", most_links(&world));
}

#[test]
fn a_published_message_opens_the_links_that_it_needs() {
    let mut world = formed(2, 30);
    // The second time the nodes know each other, and use the light header.
    for times in [1, 2] {
        for sender in 0..30 {
            world.run_command(sender, |cluster, now| cluster.publish(false, "ch".into(), "text".into(), now));
        }
        world.run_ms(2 * NODE_TIMEOUT_MS);
        assert!(world.machines.iter().all(|machine| machine.published == times * 29));
        assert!(most_links(&world) <= 10, "{} links", most_links(&world));
    }
}

#[test]
fn at_most_16_mb_wait_for_a_link_to_open() {
    let mut world = formed(2, 16);
    let (sender, message) = ((manager(&world) + 1) % 16, bytes::Bytes::from(vec![b'x'; 4 << 20]));
    world.run_command(sender, |cluster, now| {
        (0..6).for_each(|_| cluster.publish(false, "ch".into(), message.clone(), now))
    });
    world.run_ms(NODE_TIMEOUT_MS);
    let received: BTreeSet<_> = world.machines.iter().map(|machine| machine.published).collect();
    assert_eq!(received, [0, 4, 6].into(), "the sender, links that had to open, and open ones");
}

#[test]
fn the_manager_is_replaced_like_any_primary() {
    for (failure, ms_max) in
        [(PrimaryFailure::ProcessKilled, 1_500), (PrimaryFailure::PowerLost, 2 * NODE_TIMEOUT_MS)]
    {
        let mut world = formed(3, 30);
        let victim = manager(&world);
        let ms = failover_time_ms(&mut world, victim, failure);
        assert!(ms < ms_max, "{ms} ms after {failure:?}");
        world.start(victim);
        world.run_until("all agree", 20_000, have_one_view);
    }
}

/// The minority has the voters with the smallest ids, which collect the failure reports, and their replicas are
/// outside.
#[test]
fn a_minority_with_the_collectors_stops_and_is_replaced() {
    let mut world = formed(4, 40);
    let mut minority: Vec<usize> =
        (0..40).filter(|machine| world.cluster(*machine).myself().is_voter()).collect();
    minority.sort_by_key(|machine| world.node_id(*machine));
    minority.truncate(9);
    let majority: Vec<usize> = (0..40).filter(|machine| !minority.contains(machine)).collect();
    world.partition(&minority, &majority);
    world.run_until("no primary of the minority serves", 2 * NODE_TIMEOUT_MS, |world| {
        minority.iter().all(|machine| !world.cluster(*machine).is_ok())
    });
    world.run_until("the majority has replaced them", 10_000, |world| {
        majority.iter().filter(|machine| world.cluster(**machine).myself().is_voter()).count() == 20
    });
    world.heal();
    world.run_until("all agree", 30_000, |world| world.is_settled() && have_one_view(world));
    world.check_invariants();
}

#[test]
fn a_cluster_that_grows_beyond_the_limit_gives_up_its_full_mesh() {
    let mut world = World::with_seeds(5, 18, options(20));
    world.run_until("it is formed", 30_000, World::is_settled);
    assert!(most_links(&world) >= 2 * 17);
    for nodes in [24, 30] {
        while world.machines.len() < nodes {
            world.machines.push(Default::default());
            world.start(world.machines.len() - 1);
        }
        world.run_until("the new nodes have slots", 30_000, |world| {
            world.serves_with(nodes / 2) && world.is_settled() && have_one_view(world)
        });
    }
    world.run_ms(3 * NODE_TIMEOUT_MS);
    assert!(most_links(&world) <= 10, "{} links", most_links(&world));
    world.check_invariants();
}

#[test]
fn all_nodes_restart_at_once() {
    let mut world = formed(6, 30);
    (0..30).for_each(|machine| world.power_off(machine));
    (0..30).for_each(|machine| world.start(machine));
    world.run_until("all agree", 20_000, |world| world.is_settled() && have_one_view(world));
    assert!(world.running().all(|cluster| cluster.members().all(|node| node.is_managed)));
    world.check_invariants();
}

/// The source of a migration tries again and again, and may reach its target after that has left the shard.
#[test]
fn slots_do_not_follow_a_node_that_changes_its_shard() {
    let mut world = formed(7, 6);
    let manager = manager(&world);
    let is_source = |machine: &usize| *machine != manager && world.cluster(*machine).myself().is_voter();
    let source = (0..6).find(is_source).expect("there are three shards");
    let (target, slots) = (world.followers_reached(source)[0], world.cluster(source).myself().slots.clone());
    world.pause(manager, 500);
    world.run_command(target, |cluster, now| cluster.leave_shard(now));
    world.machines[target].primary = None;
    world.run_ms(200);
    let request = vec![(slots.iter().take(10).collect(), world.node_id(target))];
    world.run_command(source, |cluster, now| cluster.migrate_slots(request, now).unwrap());
    for message in ["ERR I belong to no shard", "the target has left its shard"] {
        let says = |world: &World| world.cluster(source).migrations().status(1)[0].message == message;
        world.run_until(message, 5_000, says);
        // It takes another shard id, as it would by following a primary.
        world.run_command(target, |cluster, now| cluster.leave_shard(now));
    }
    assert_eq!(world.cluster(source).myself().slots, slots);
}

/// Restarts a replica with one more member in its table, of which no other node has heard. That member has lost its disk since, so
/// it never answers. Returns the member's id.
fn restart_with_a_lost_member(world: &mut World, address: &str, flags: &str) -> NodeId {
    let is_replica = |machine: &usize| !world.cluster(*machine).myself().is_primary();
    let witness = (0..world.machines.len()).rfind(is_replica).expect("there are replicas");
    let id = "f".repeat(40);
    let file = world.cluster(witness).nodes_conf_text();
    world.kill(witness);
    world.machines[witness].nodes_conf = Some(format!("{id} {address} {flags} - 0 0 0 disconnected\n{file}"));
    world.start(witness);
    let id = NodeId::parse(id.as_bytes()).expect("an id");
    assert!(knows(world.cluster(witness), id));
    id
}

fn knows(cluster: &Cluster, id: NodeId) -> bool {
    cluster.members().any(|node| node.id == id)
}

/// Only the manager replaces a member that stays away.
#[test]
fn the_manager_learns_of_a_lost_member_that_only_one_node_knows() {
    let mut world = formed(8, 12);
    let last = world.cluster(11).myself();
    let address = format!("{}:{}@{}", last.host, last.ports.client + 1, last.ports.bus + 1);
    let manager = manager(&world);
    let lost = restart_with_a_lost_member(&mut world, &address, "master,fail");
    world.machines.push(Default::default());
    world.run_until("the manager knows it", 20_000, |world| knows(world.cluster(manager), lost));
}

#[test]
fn a_lost_member_without_an_address_is_forgotten_by_the_only_node_that_knows_it() {
    let mut world = formed(8, 12);
    let lost = restart_with_a_lost_member(&mut world, ":3@4", "master,fail,noaddr");
    world.run_until("nobody knows it", 20_000, |world| world.running().all(|cluster| !knows(cluster, lost)));
}
