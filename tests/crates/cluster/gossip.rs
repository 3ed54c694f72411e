//! Gossip about third nodes, also with a flipped bit.

use bytes::BytesMut;
use proptest::collection::vec;
use proptest::prelude::*;
use squall_clock::Nanos;
use squall_cluster::wire::{Body, GossipEntry, GossipKind, NodeFlags, Ports, encode};
use squall_cluster::{Epoch, FailoverKind, NodeId, SlotSet};
use squall_cluster_sim::World;

use crate::messages::header;

const RECEIVER: usize = 0;
const SENDER: usize = 1;
const ABSENT: usize = 4;

/// A ping of `SENDER` with a gossip entry: the node `about` has these ports.
fn ping(world: &World, about: NodeId, ports: Ports) -> BytesMut {
    let entry = GossipEntry {
        node: about,
        ping_sent_s: 0,
        pong_received_s: 0,
        host: world.cluster(SENDER).myself().host.clone(),
        ports,
        flags: NodeFlags(NodeFlags::REPLICA),
    };
    let body = Body::Gossip { kind: GossipKind::Ping, entries: vec![entry], extensions: Vec::new() };
    BytesMut::from(&encode(&header(world, SENDER), &body)[..])
}

fn send_to_receiver(world: &mut World, message: BytesMut) {
    send(world, RECEIVER, message);
}

fn send(world: &mut World, receiver: usize, mut message: BytesMut) {
    world.run_command(receiver, |cluster, now| {
        let link = cluster.link_accepted("10.0.0.1".to_owned(), "10.0.0.1".to_owned(), now);
        cluster.data(link, &mut message, now);
    });
}

/// C44, redis#12921: the gossiped address of an unreachable node is used when it is repeated; a damaged one is not.
#[test]
fn corrupt_node_id_spreads() {
    let mut world = World::with_formed_cluster(23, 3, 1);
    world.run_ms(3_000);
    world.power_off(ABSENT);
    let absent = world.node_id(ABSENT);
    world.run_until("the node is suspected", 20_000, |world| {
        world.cluster(RECEIVER).member(absent).is_some_and(|node| !node.is_healthy())
    });
    let at = |world: &World| world.cluster(RECEIVER).member(absent).expect("it is known").ports;
    let right = at(&world);
    for bit in 0..12 {
        let damaged = Ports { bus: right.bus ^ (1 << bit), ..right };
        let message = ping(&world, absent, damaged);
        send_to_receiver(&mut world, message);
        assert_eq!(at(&world), right, "bit {bit} was flipped");
    }
    let moved = Ports { client: 7_777, bus: 17_777, other_client: 0 };
    for expected in [right, moved] {
        let message = ping(&world, absent, moved);
        send_to_receiver(&mut world, message);
        assert_eq!(at(&world), expected);
    }
    // The node itself announces its address as soon as it runs.
    world.start(ABSENT);
    world.run_until("it is reached again", 20_000, |world| {
        at(world) == right && world.cluster(RECEIVER).member(absent).is_some_and(|node| node.is_healthy())
    });
    assert_eq!(world.cluster(RECEIVER).members().count(), 6);
}

/// The same incident: a damaged id belongs to no node, and would stay in the table for ever.
#[test]
fn a_damaged_id_adds_no_member() {
    let mut world = World::with_formed_cluster(25, 3, 1);
    world.run_ms(3_000);
    let ports = world.cluster(ABSENT).myself().ports;
    let id = world.node_id(ABSENT).text();
    for digit in 0..id.len() {
        let mut damaged = id;
        damaged[digit] = if id[digit] == b'0' { b'1' } else { b'0' };
        let message = ping(&world, NodeId::parse(&damaged).expect("digits"), ports);
        send_to_receiver(&mut world, message);
    }
    world.run_ms(10_000);
    for cluster in world.running() {
        assert_eq!(cluster.members().count(), 6);
    }
}

/// `cluster-blacklist-ttl`: for that time gossip cannot bring a forgotten node back.
#[test]
fn gossip_brings_a_forgotten_node_back_after_the_ttl() {
    for seconds in [5, 20] {
        let mut world = World::empty(24, 6);
        world.options.blacklist_ttl = Nanos::from_secs(seconds);
        (0..6).for_each(|machine| world.start(machine));
        world.form_cluster(3);
        world.run_ms(3_000);
        let (forgotten, ports) = (world.node_id(ABSENT), world.cluster(ABSENT).myself().ports);
        world.run_command(RECEIVER, |cluster, now| cluster.forget(forgotten, now).unwrap());
        let is_known = |world: &World| world.cluster(RECEIVER).member(forgotten).is_some();
        world.run_ms(seconds * 1_000 - 600);
        let message = ping(&world, forgotten, ports);
        send_to_receiver(&mut world, message);
        world.run_ms(500);
        assert!(!is_known(&world), "forgotten for {seconds} s");
        world.run_ms(200);
        let message = ping(&world, forgotten, ports);
        send_to_receiver(&mut world, message);
        world.run_until("it is back", 2_000, is_known);
    }
}

/// A former primary comes back and follows its successor, which its replica does not know.
#[test]
fn a_replica_follows_a_new_primary_once_it_has_met_it() {
    let (replica, former, newcomer) = (2, 0, 5);
    let mut world = World::empty(27, 6);
    world.options.blacklist_ttl = Nanos::from_secs(1);
    (0..6).for_each(|machine| world.start(machine));
    world.form_cluster(2);
    let successor = world.node_id(newcomer);
    world.pause(former, 10_000);
    world.run_command(replica, |cluster, now| cluster.forget(successor, now).unwrap());
    world.run_command(newcomer, |cluster, now| cluster.failover(FailoverKind::Takeover, now).unwrap());
    let mut header = header(&world, former);
    header.flags = NodeFlags(NodeFlags::REPLICA | NodeFlags::MYSELF);
    (header.primary, header.slots) = (Some(successor), SlotSet::default());
    header.config_epoch = Epoch(100);
    let body = Body::Gossip { kind: GossipKind::Ping, entries: Vec::new(), extensions: Vec::new() };
    send(&mut world, replica, BytesMut::from(&encode(&header, &body)[..]));
    let follows = |world: &World| world.cluster(replica).myself().primary;
    assert_eq!(follows(&world), Some(world.node_id(former)), "the successor is unknown");
    world.run_until("they have met", 5_000, |world| follows(world) == Some(successor));
}

/// A replica counted as failed and has won an election since, as an UPDATE of a third node says. Its new
/// replicas do not try to replace it.
#[test]
fn an_update_clears_the_failure_of_the_new_primary() {
    let (receiver, winner) = (2, 4);
    let mut world = World::with_formed_cluster(28, 2, 2);
    world.run_ms(3_000);
    let id = world.node_id(winner);
    let slots = world.cluster(0).myself().slots.clone();
    let won = Body::Update { config_epoch: Epoch(100), node: id, slots };
    for (body, is_healthy) in [(Body::Fail(id), false), (won, true)] {
        let message = encode(&header(&world, SENDER), &body);
        send(&mut world, receiver, BytesMut::from(&message[..]));
        assert_eq!(
            world.cluster(receiver).member(id).expect("it is known").is_healthy(),
            is_healthy,
            "{body:?}"
        );
    }
    assert_eq!(world.cluster(receiver).myself().primary, Some(id));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    /// Each header is true when it is sent, but this node's view of the other nodes may be older. Without
    /// care a primary, its successor and that one's successor would follow one another until the last header
    /// arrives.
    #[test]
    fn no_chain_of_primaries_is_a_cycle(headers in vec((1..6usize, 0..6usize), 1..12)) {
        let mut world = World::with_formed_cluster(26, 2, 2);
        world.run_ms(3_000);
        for receiver in [0, 5] {
            for (number, (sender, primary)) in headers.iter().enumerate() {
                let sender = if *sender == receiver { 0 } else { *sender };
                if sender == *primary {
                    continue;
                }
                let mut header = header(&world, sender);
                header.flags = NodeFlags(NodeFlags::REPLICA | NodeFlags::MYSELF);
                header.primary = Some(world.node_id(*primary));
                header.slots = SlotSet::default();
                header.config_epoch = Epoch(100 + number as u64);
                let body = Body::Gossip { kind: GossipKind::Ping, entries: Vec::new(), extensions: Vec::new() };
                send(&mut world, receiver, BytesMut::from(&encode(&header, &body)[..]));
                let cluster = world.cluster(receiver);
                for node in cluster.members() {
                    let above = |id: &NodeId| cluster.member(*id).and_then(|node| node.primary);
                    let mut chain = std::iter::successors(node.primary, above).take(6);
                    prop_assert!(chain.all(|above| above != node.id), "{} follows itself", node.id);
                }
            }
        }
    }
}

/// Two nodes that repeat FAIL would renew it for each other without an end.
#[test]
fn fail_is_not_repeated_for_a_primary_that_answers_again() {
    let mut world = World::empty(3, 6);
    world.options.no_failover = true;
    world.start_from_nodes_conf(3);
    world.run_ms(3_000);
    let primary = world.node_id(0);
    let is_failed = |world: &World| world.cluster(1).member(primary).is_some_and(|node| node.is_failed());
    world.kill(0);
    world.run_until("the primary has failed", 60_000, is_failed);
    world.start(0);
    world.run_ms(1_200);
    assert!(is_failed(&world), "its replica could still take over");
    world.settings.keeps_transcript = true;
    world.run_ms(5_000);
    assert_eq!(world.transcript.iter().find(|line| line.contains(" FAIL")), None);
}

#[test]
fn fail_does_not_count_on_a_link_that_its_sender_has_replaced() {
    let mut world = World::with_formed_cluster(29, 3, 0);
    world.run_ms(3_000);
    let (accused, header) = (world.node_id(2), header(&world, SENDER));
    let ping = Body::Gossip { kind: GossipKind::Ping, entries: Vec::new(), extensions: Vec::new() };
    world.run_command(RECEIVER, |cluster, now| {
        let [old, new] = [0; 2].map(|_| cluster.link_accepted("10.0.0.2".into(), "10.0.0.1".into(), now));
        let fail = Body::Fail(accused);
        for (link, body, is_failed) in [(new, &ping, false), (old, &fail, false), (new, &fail, true)] {
            cluster.data(link, &mut BytesMut::from(&encode(&header, body)[..]), now);
            assert_eq!(cluster.member(accused).expect("it is known").is_failed(), is_failed, "{link:?}");
        }
    });
}

/// The replica got its order right after the handshakes, and its primary died before their first regular ping. A slot
/// migration finds the successor of its target by the shard.
#[test]
fn a_new_replica_is_known_to_be_in_the_shard_of_its_primary() {
    for seed in 1..=20 {
        let mut world = World::new(seed, 6);
        world.form_cluster(3);
        let dead = world.node_id(1);
        let shard = world.cluster(1).myself().shard;
        world.power_off(1);
        let heir = world.node_id(4);
        world.run_until("the replica has taken over", 20_000, |world| {
            world.running().all(|cluster| cluster.member(heir).is_some_and(|node| node.is_voter()))
        });
        for cluster in world.running() {
            let shard_of = |id| cluster.member(id).expect("it is known").shard;
            assert_eq!([shard_of(dead), shard_of(heir)], [shard; 2], "seed {seed}");
        }
    }
}

#[test]
fn a_handshake_tells_the_shard() {
    for seed in 1..=20 {
        let mut world = World::new(seed, 6);
        for port in 7_001..7_006 {
            world.run_command(0, |cluster, now| cluster.meet("10.0.0.1", port, port + 10_000, now).unwrap());
        }
        world.run_until("all have met", 30_000, |world| {
            let joined =
                || world.running().flat_map(|cluster| cluster.members()).filter(|node| node.has_joined());
            assert!(joined().all(|node| node.shard.is_some()), "seed {seed}");
            joined().count() == 6 * 6
        });
    }
}

#[test]
fn a_replica_that_becomes_an_empty_primary_is_known_by_its_own_epoch() {
    const PRIMARY: usize = 0;
    const REPLICA: usize = 3;
    let known_epoch =
        |world: &World| world.cluster(1).member(world.node_id(REPLICA)).map(|node| node.config_epoch);
    let own_epoch = |world: &World| Some(world.cluster(REPLICA).myself().config_epoch);
    for is_reset in [false, true] {
        let mut world = World::with_formed_cluster(1, 3, 1);
        world.run_command(PRIMARY, |cluster, now| cluster.bump_epoch(now));
        world.run_ms(5_000);
        assert!(known_epoch(&world) > own_epoch(&world), "a replica announces the epoch of its primary");
        world.run_command(REPLICA, |cluster, now| match is_reset {
            true => cluster.reset(false, true, now).unwrap(),
            false => cluster.replicate_no_one(now).unwrap(),
        });
        world.run_until("the epochs agree", 10_000, |world| known_epoch(world) == own_epoch(world));
    }
}

/// A busy node cannot open or accept links, so its watchdog depends on those that were open before each long command.
#[test]
fn a_long_command_costs_no_link_whose_answer_is_still_unread() {
    const BUSY: usize = 0;
    const SLOW: usize = 1;
    let mut world = World::with_formed_cluster(26, 3, 0);
    let timeout_ms = world.options.node_timeout.as_millis();
    // Only links that are older than the timeout are ever replaced.
    world.run_ms(2 * timeout_ms);
    let slow = world.node_id(SLOW);
    let as_seen = |world: &World| world.cluster(BUSY).member(slow).expect("it is known").clone();
    while as_seen(&world).ping_sent.is_none() {
        world.pause(SLOW, 20);
        world.run_ms(10);
    }
    // The command begins some ticks after the ping, and the answer arrives during the command.
    world.pause(SLOW, 500);
    world.run_ms(250);
    let link = as_seen(&world).outbound_link;
    let began = world.time().mono;
    world.pause(BUSY, timeout_ms * 3 / 5 + 1);
    world.run_ms(timeout_ms * 3 / 5);
    world.run_command(BUSY, |cluster, now| cluster.was_busy(began..now.mono));

    world.run_ms(50);
    assert_eq!(as_seen(&world).outbound_link, link);
    assert_eq!(as_seen(&world).ping_sent, None, "the answer has been read");
}
