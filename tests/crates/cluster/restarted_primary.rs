//! A primary that restarts from a dataset that may be older than those of its replicas.

use bytes::BytesMut;
use squall_clock::Nanos;
use squall_cluster::wire::{Body, GossipKind, Header, Message, MessageKind, NodeFlags, decode, encode};
use squall_cluster::{Cluster, Event};
use squall_cluster_sim::World;

use crate::messages::header;

const PRIMARY: usize = 0;
const REPLICA: usize = 3;

fn header_of_replica(world: &World, replica: usize) -> Header {
    let primary = world.cluster(PRIMARY).myself();
    Header {
        primary: Some(primary.id),
        config_epoch: primary.config_epoch,
        slots: primary.slots.clone(),
        flags: NodeFlags(NodeFlags::REPLICA),
        ..header(world, replica)
    }
}

/// A ping of the replica, with its replication offset.
fn ping(world: &World, repl_offset: u64) -> BytesMut {
    let header = Header { repl_offset, ..header_of_replica(world, REPLICA) };
    let body = Body::Gossip { kind: GossipKind::Ping, entries: Vec::new(), extensions: Vec::new() };
    BytesMut::from(&encode(&header, &body)[..])
}

fn is_failover_start(event: &Event) -> bool {
    let Event::Send { bytes, .. } = event else { return false };
    matches!(decode(bytes), Ok(Message::Full { body, .. }) if body.kind() == MessageKind::ManualFailoverStart)
}

/// Restarts the primary with a dataset at offset `started_from`, while its replica reports offset 1,000,000.
/// Returns whether the primary asks the replica to take over, and whether the primary serves clients two
/// seconds later.
fn restart(started_from: Option<u64>) -> (bool, bool) {
    let mut world = World::with_formed_cluster(25, 3, 1);
    world.run_ms(3_000);
    let message = ping(&world, 1_000_000);
    restart_in(&mut world, started_from, message)
}

fn restart_in(world: &mut World, started_from: Option<u64>, mut message: BytesMut) -> (bool, bool) {
    world.kill(PRIMARY);
    world.run_ms(100);
    world.machines[PRIMARY].replication.offset_at_start = started_from;
    world.start(PRIMARY);
    world.run_ms(500);
    let mut now = world.time();
    let cluster: &mut Cluster = world.machines[PRIMARY].cluster.as_mut().expect("it runs");
    let link = cluster.link_accepted("10.0.0.1".to_owned(), "10.0.0.1".to_owned(), now);
    cluster.data(link, &mut message, now);
    let mut has_asked = false;
    for _ in 0..17 {
        now.mono = now.mono + Nanos::from_millis(100);
        cluster.timeout(now);
        has_asked |= std::iter::from_fn(|| cluster.poll_event()).any(|event| is_failover_start(&event));
    }
    (has_asked, cluster.is_ok())
}

#[test]
fn a_primary_that_restarts_with_fewer_writes_is_replaced_before_it_serves() {
    assert_eq!(restart(Some(1_000)), (true, false));
    assert_eq!(restart(Some(0)), (true, false), "it has lost everything");
}

#[test]
fn keys_from_before_the_stream_give_way_only_to_a_recent_copy() {
    for recent_copy in [true, false] {
        let mut world = World::with_formed_cluster(25, 3, 1);
        world.run_ms(3_000);
        let ping = ping(&world, 1_000_000).freeze();
        let Ok(Message::Full { mut header, body }) = decode(&ping) else { panic!("a ping") };
        header.message_flags.recent_copy = recent_copy;
        let message = BytesMut::from(&encode(&header, &body)[..]);
        world.machines[PRIMARY].replication.keys_predate_stream = true;
        assert_eq!(restart_in(&mut world, Some(0), message), (recent_copy, !recent_copy));
    }
}

#[test]
fn a_restarted_primary_hands_over_to_no_replica_that_is_behind_another() {
    for (offset, may_take_over) in [(1_000, false), (1_000_000, true)] {
        let mut world = World::with_formed_cluster(25, 3, 2);
        world.run_ms(3_000);
        let primary = world.cluster(PRIMARY).myself().id;
        let is_sibling = |at: &usize| *at != REPLICA && world.cluster(*at).myself().primary == Some(primary);
        let sibling = (0..world.machines.len()).find(is_sibling).expect("there are two replicas");
        let header = Header { repl_offset: offset, ..header_of_replica(&world, sibling) };
        let mut request = BytesMut::from(&encode(&header, &Body::ManualFailoverStart)[..]);
        let message = ping(&world, 1_000_000);
        restart_in(&mut world, Some(1_000), message);
        let mut now = world.time();
        now.mono = now.mono + Nanos::from_secs(2);
        let cluster = world.machines[PRIMARY].cluster.as_mut().expect("it runs");
        let link = cluster.link_accepted("10.0.0.1".to_owned(), "10.0.0.1".to_owned(), now);
        cluster.data(link, &mut request, now);
        let mut events = std::iter::from_fn(|| cluster.poll_event());
        assert_eq!(events.any(|event| matches!(event, Event::PauseWrites)), may_take_over, "{offset}");
    }
}

#[test]
fn a_primary_that_restarts_with_all_writes_serves() {
    assert_eq!(restart(Some(1_000_000)), (false, true));
    assert_eq!(restart(None), (false, true), "the age of the dataset is unknown");
}

#[test]
fn a_restarted_primary_waits_a_while_for_a_silent_replica() {
    let mut world = World::with_formed_cluster(25, 3, 1);
    world.run_ms(3_000);
    world.kill(PRIMARY);
    world.pause(REPLICA, 20_000);
    world.options.node_timeout = Nanos::from_millis(15_000);
    world.machines[PRIMARY].replication.offset_at_start = Some(1_000);
    world.start(PRIMARY);
    world.run_ms(2_500);
    assert!(!world.cluster(PRIMARY).is_ok(), "the replica may have more writes");
    world.run_ms(9_000);
    assert!(world.cluster(PRIMARY).is_ok());
}

#[test]
fn a_replica_that_was_away_during_an_earlier_restart_does_not_count_as_ahead() {
    // A primary that starts empty yields to any copy.
    for started_from in [2_000, 0] {
        let mut world = World::with_formed_cluster(25, 3, 1);
        world.run_ms(3_000);
        let message = ping(&world, 1_000_000);
        world.kill(PRIMARY);
        // With this timeout the replica does not count as failed, so only its absence can rule it out.
        world.options.node_timeout = Nanos::from_millis(60_000);
        world.pause(REPLICA, 60_000);
        (1..world.machines.len()).filter(|other| *other != REPLICA).for_each(|other| {
            world.kill(other);
            world.start(other);
        });
        world.machines[PRIMARY].replication.offset_at_start = Some(1_000);
        world.start(PRIMARY);
        world.run_ms(12_000);
        assert!(world.cluster(PRIMARY).is_ok());
        let (_, serves) = restart_in(&mut world, Some(started_from), message);
        assert_eq!(serves, started_from > 0, "from {started_from}");
    }
}
