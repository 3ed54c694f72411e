//! Published messages on their way to the other nodes.

use bytes::{Bytes, BytesMut};
use squall_clock::Nanos;
use squall_cluster::wire::{
    Body, Extension, GossipKind, Header, Message, MessageFlags, MessageKind, Published, decode, encode,
};
use squall_cluster::{CloseReason, Cluster, Event};
use squall_cluster_sim::World;

use crate::messages::header;

/// Each node gets the message once, with a light header if it can read that.
#[test]
fn published_messages_have_a_light_header() {
    let mut world = World::with_formed_cluster(22, 3, 1);
    world.run_ms(3_000);
    let before = world.bytes_sent;
    world.run_command(0, |cluster, now| cluster.publish(false, "ch".into(), "message".into(), now));
    let (others, bytes) = (5, 16 + 8 + 2 + 7);
    assert_eq!(world.bytes_sent - before, others * bytes);
    let before = world.bytes_sent;
    world.run_command(0, |cluster, now| cluster.publish(true, "ch".into(), "message".into(), now));
    assert_eq!(world.bytes_sent - before, bytes, "only the shard's replica gets it");
    world.run_ms(50);
    for (machine, cluster) in world.running().enumerate() {
        let received = |kind| cluster.info().received.get(&kind).copied().unwrap_or(0);
        let expected = (u64::from(machine != 0), u64::from(machine == 3));
        assert_eq!(
            (received(MessageKind::Publish), received(MessageKind::PublishSharded)),
            expected,
            "at {machine}"
        );
    }
}

/// Redis 7.2 to 7.4 and Valkey 8.0 set the flag for extensions in gossip, but not in published messages. If
/// this node stopped sending extensions then, the peer would forget this node's hostname.
#[test]
fn a_published_message_does_not_end_the_use_of_extensions() {
    let mut world = World::with_formed_cluster(22, 3, 1);
    let header = header(&world, 1);
    let message = |extensions: bool, body: &Body| {
        let flags = MessageFlags { extensions, ..header.message_flags };
        BytesMut::from(
            &encode(&Header { message_flags: flags, is_squall: false, ..header.clone() }, body)[..],
        )
    };
    let ping = Body::Gossip { kind: GossipKind::Ping, entries: Vec::new(), extensions: Vec::new() };
    let published = Published { sharded: false, channel: "ch".into(), message: "message".into() };
    let now = world.time();
    let cluster = world.machines[0].cluster.as_mut().expect("it runs");
    let link = cluster.link_accepted("10.0.0.1".to_owned(), "10.0.0.1".to_owned(), now);
    let reply_has_shard = |cluster: &mut Cluster, mut bytes: BytesMut| {
        cluster.data(link, &mut bytes, now);
        std::iter::from_fn(|| cluster.poll_event()).any(|event| is_answer_with_shard(&event))
    };
    assert!(!reply_has_shard(cluster, message(false, &ping)), "the peer has not said that it reads them");
    assert!(reply_has_shard(cluster, message(true, &ping)));
    reply_has_shard(cluster, message(false, &Body::Publish(published)));
    assert!(reply_has_shard(cluster, message(false, &ping)));
}

/// A node that has stood still finds several links of one sender, and may read them in any order.
#[test]
fn a_message_from_an_earlier_link_does_not_follow_one_from_a_later_link() {
    let mut world = World::with_formed_cluster(22, 3, 1);
    let published = Published { sharded: false, channel: "ch".into(), message: "message".into() };
    let message = encode(&header(&world, 1), &Body::Publish(published));
    let now = world.time();
    let cluster = world.machines[0].cluster.as_mut().expect("it runs");
    let [first, second, third] =
        [(); 3].map(|()| cluster.link_accepted("10.0.0.1".to_owned(), "10.0.0.1".to_owned(), now));
    let delivered = [second, first, third].map(|link| {
        cluster.data(link, &mut BytesMut::from(&message[..]), now);
        cluster.link_closed(link, CloseReason::Lost, now);
        let events = std::iter::from_fn(|| cluster.poll_event());
        events.filter(|event| matches!(event, Event::Published { .. })).count()
    });
    assert_eq!(delivered, [1, 0, 1]);
}

/// The node at that address gets the messages over its own link too.
#[test]
fn a_link_carries_no_published_messages_while_another_member_may_have_its_address() {
    for has_moved in [false, true] {
        let mut world = World::with_formed_cluster(22, 3, 1);
        world.run_ms(3_000);
        let (silent, mut now) = (world.cluster(1).myself().id, world.time());
        let mut ping = header(&world, 2);
        let cluster = world.machines[0].cluster.as_mut().expect("it runs");
        let entry =
            |cluster: &Cluster| cluster.members().find(|node| node.id == silent).cloned().expect("a member");
        cluster.link_closed(entry(cluster).outbound_link.expect("it is linked"), CloseReason::Lost, now);
        if has_moved {
            now.mono = now.mono + Nanos::from_millis(1);
            ping.host = entry(cluster).host;
            ping.ports = entry(cluster).ports;
            let body = Body::Gossip { kind: GossipKind::Ping, entries: Vec::new(), extensions: Vec::new() };
            let inbound = cluster.link_accepted(ping.host.clone(), "10.0.0.1".to_owned(), now);
            cluster.data(inbound, &mut BytesMut::from(&encode(&ping, &body)[..]), now);
        }
        cluster.publish(false, "ch".into(), "before".into(), now);
        let dialled = entry(cluster).outbound_link.expect("it is dialled again");
        cluster.link_opened(dialled, now);
        cluster.publish(false, "ch".into(), "after".into(), now);
        let is_published = |event: &Event| matches!(event, Event::Send { link, bytes } if *link == dialled && matches!(decode(bytes), Ok(Message::Light(_))));
        let sent = std::iter::from_fn(|| cluster.poll_event()).filter(is_published).count();
        assert_eq!(sent, if has_moved { 0 } else { 2 });
    }
}

fn is_answer_with_shard(event: &Event) -> bool {
    let Event::Send { bytes, .. } = event else { return false };
    let Ok(Message::Full { body: Body::Gossip { extensions, .. }, .. }) = decode(&Bytes::clone(bytes)) else {
        return false;
    };
    extensions.iter().any(|extension| matches!(extension, Extension::Shard(_)))
}
