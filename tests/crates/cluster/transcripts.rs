//! The messages between nodes, line by line, when two nodes meet, a primary dies, a manual failover happens,
//! and a slot moves. Pings and their answers are shown only if they contain a new role or new slots.

use insta::assert_snapshot;
use squall_cluster::{Epoch, FailoverKind, SetSlot, Slot};
use squall_cluster_sim::{World, shard_slots};

/// Records all messages from now on.
fn start_transcript(world: &mut World) {
    world.transcript.clear();
    world.settings.keeps_transcript = true;
    // With one latency for all messages their order is that of sending.
    world.settings.latency_min = squall_cluster_sim::MS;
    world.settings.latency_spread = 0;
}

/// The recorded lines, without pings and answers that repeat an earlier one of the same sender.
fn transcript(world: &World) -> String {
    let mut known = std::collections::BTreeSet::new();
    let mut lines = Vec::new();
    for line in &world.transcript {
        let message = line.split_once("ms  ").map_or("", |(_, message)| message);
        let is_gossip = message.contains("  PING  ") || message.contains("  PONG  ");
        // Only the sender and its facts matter, not the kind and the receiver.
        let sender = message.split(' ').next().unwrap_or_default();
        let facts = message.split_once('(').map_or("", |(_, facts)| facts);
        if !is_gossip || known.insert(format!("{sender} {facts}")) {
            lines.push(line.clone());
        }
    }
    lines.join("\n")
}

#[test]
fn two_nodes_meet() {
    let mut world = World::new(7, 2);
    start_transcript(&mut world);
    world.run_command(0, |cluster, now| cluster.add_slots(&shard_slots(0, 1), now).unwrap());
    world.run_command(0, |cluster, now| cluster.set_config_epoch(Epoch(1), now).unwrap());
    world.run_command(0, |cluster, now| cluster.meet("10.0.0.1", 7001, 17001, now).unwrap());
    world.run_ms(3_000);
    assert_snapshot!(transcript(&world));
}

#[test]
fn a_primary_dies_and_its_replica_takes_its_place() {
    let mut world = World::with_formed_cluster(7, 3, 1);
    world.run_ms(3_000);
    start_transcript(&mut world);
    world.kill(0);
    let successor = world.node_id(3);
    world.run_until("it is replaced", 5_000, |world| {
        world.running().all(|cluster| cluster.owner(slot(0)).map(|node| node.id) == Some(successor))
    });
    world.start(0);
    world.run_ms(300);
    assert_snapshot!(transcript(&world));
}

#[test]
fn a_manual_failover() {
    let mut world = World::with_formed_cluster(7, 3, 1);
    world.run_ms(3_000);
    start_transcript(&mut world);
    world.run_command(3, |cluster, now| cluster.failover(FailoverKind::Coordinated, now).unwrap());
    world.run_ms(500);
    assert_snapshot!(transcript(&world));
}

#[test]
fn a_slot_moves() {
    let mut world = World::with_formed_cluster(7, 3, 0);
    world.run_ms(3_000);
    start_transcript(&mut world);
    let (source, target) = (world.node_id(0), world.node_id(1));
    world.set_slot(1, slot(0), SetSlot::Importing(source)).unwrap();
    world.set_slot(0, slot(0), SetSlot::Migrating(target)).unwrap();
    world.run_ms(200);
    world.set_slot(1, slot(0), SetSlot::Owner(target)).unwrap();
    world.set_slot(0, slot(0), SetSlot::Owner(target)).unwrap();
    world.run_ms(300);
    assert_snapshot!(transcript(&world));
}

fn slot(number: u64) -> Slot {
    Slot::checked(number).unwrap()
}
