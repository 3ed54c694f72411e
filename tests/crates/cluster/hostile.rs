//! Messages of unknown senders: they never change what a node knows of its cluster.

use bytes::BytesMut;
use proptest::prelude::*;
use squall_clock::Nanos;
use squall_cluster::wire::{Body, GossipEntry, GossipKind, Header, MessageFlags, NodeFlags, Ports, encode};
use squall_cluster::{CloseReason, Cluster, Epoch, Event, NodeId, SlotSet};
use squall_cluster_sim::{World, shard_slots};

use crate::proptest_config::chosen_cases;

/// A valid message with arbitrary content.
#[derive(Clone, Debug)]
struct Forged {
    sender: usize,
    primary: Option<usize>,
    epochs: (u64, u64),
    claims: usize,
    kind: u8,
    about: usize,
    flags: u16,
}

prop_compose! {
    fn forged()(
        sender in 6..9usize, primary in prop::option::of(0..8usize),
        epochs in (0..40u64, 0..40u64), claims in 0..6usize, kind in 0..8u8, about in 0..9usize,
        flags in any::<u16>(),
    ) -> Forged {
        Forged { sender, primary, epochs, claims, kind, about, flags }
    }
}

fn node_id(world: &World, number: usize) -> NodeId {
    if number < 6 { world.node_id(number) } else { NodeId::from_bytes([number as u8; 20]) }
}

fn bytes_of(world: &World, forged: &Forged) -> BytesMut {
    let ports =
        Ports { client: 7_000 + forged.about as u16, bus: 17_000 + forged.about as u16, other_client: 0 };
    let slots = if forged.claims < 3 { shard_slots(forged.claims, 3) } else { SlotSet::default() };
    let header = Header {
        sender: node_id(world, forged.sender),
        primary: forged.primary.map(|number| node_id(world, number)),
        current_epoch: Epoch(forged.epochs.0),
        config_epoch: Epoch(forged.epochs.1),
        repl_offset: 1,
        slots: slots.clone(),
        host: "10.0.0.1".to_owned(),
        ports,
        flags: NodeFlags(forged.flags),
        cluster_ok: true,
        message_flags: MessageFlags {
            paused: true,
            force_vote: forged.flags & 1 == 0,
            extensions: true,
            recent_copy: true,
            has_groups: true,
        },
        is_squall: forged.flags & 2 == 0,
        view_digest: u64::from(forged.flags),
        cluster_id: Default::default(),
    };
    let about = node_id(world, forged.about);
    let entry = GossipEntry {
        node: about,
        ping_sent_s: 0,
        pong_received_s: u32::MAX,
        host: "10.0.0.1".to_owned(),
        ports,
        flags: NodeFlags(forged.flags),
    };
    let gossip = |kind| Body::Gossip { kind, entries: vec![entry.clone()], extensions: Vec::new() };
    let body = match forged.kind {
        0 => gossip(GossipKind::Ping),
        1 => gossip(GossipKind::Pong),
        2 => gossip(GossipKind::Meet),
        3 => Body::Fail(about),
        4 => Body::VoteRequest,
        5 => Body::Vote,
        6 => Body::Update { config_epoch: header.config_epoch, node: about, slots },
        _ => Body::ManualFailoverStart,
    };
    BytesMut::from(&encode(&header, &body)[..])
}

/// Sends the message to node 0 over a new link.
fn deliver(world: &mut World, forged: &Forged) {
    let mut bytes = bytes_of(world, forged);
    world.run_command(0, |cluster: &mut Cluster, now| {
        let link = cluster.link_accepted("10.0.0.9".to_owned(), "10.0.0.1".to_owned(), now);
        cluster.data(link, &mut bytes, now);
    });
}

proptest! {
    #![proptest_config(chosen_cases(8))]

    /// Messages of unknown senders change neither the owners of slots nor the members.
    #[test]
    fn unknown_senders_change_nothing(messages in prop::collection::vec(forged(), 1..20)) {
        let mut world = World::with_formed_cluster(5, 3, 1);
        let before = squall_cluster_sim::slot_owners(world.cluster(0));
        let members = |world: &World| {
            world.cluster(0).members().filter(|node| node.has_joined()).map(|node| node.id).collect::<Vec<_>>()
        };
        let known = members(&world);
        for message in messages {
            deliver(&mut world, &message);
        }
        prop_assert_eq!(squall_cluster_sim::slot_owners(world.cluster(0)), before);
        prop_assert_eq!(members(&world), known);
        world.run_ms(5_000);
        world.check_invariants();
    }
}

/// After the last epoch there could be no other election. A flipped bit is enough to name a far one.
#[test]
fn epochs_that_no_election_has_reached_are_not_believed() {
    for (current, own) in [(u64::MAX, 1), (1, u64::MAX), (u64::MAX, u64::MAX), (1 << 63, 1 << 62)] {
        let mut world = World::with_formed_cluster(5, 3, 1);
        for kind in 0..8 {
            let forged = Forged {
                sender: 1,
                primary: None,
                epochs: (current, own),
                claims: 0,
                kind,
                about: 2,
                flags: 1,
            };
            deliver(&mut world, &forged);
        }
        assert!(world.cluster(0).current_epoch() < Epoch(1_000), "{}", world.cluster(0).current_epoch());
        world.run_ms(5_000);
        world.kill(1);
        world.run_until("a replica replaces it", 60_000, World::has_converged);
        world.check_invariants();
    }
}

/// Bytes that are no message close the link, with the reason in the log.
#[test]
fn invalid_bytes_close_the_link() {
    let mut world = World::new(8, 1);
    let now = world.time();
    let cluster = world.machines[0].cluster.as_mut().expect("it runs");
    let link = cluster.link_accepted("10.0.0.9".to_owned(), "10.0.0.1".to_owned(), now);
    cluster.data(link, &mut BytesMut::from(&b"GET / HTTP/1.1\r\n"[..]), now);
    let events: Vec<Event> = std::iter::from_fn(|| cluster.poll_event()).collect();
    assert!(events.contains(&Event::Close { link }), "{events:?}");
    assert!(format!("{events:?}").contains("not a message of the cluster bus"), "{events:?}");
}

/// A node that is still loading its files accepts connections and drops them.
#[test]
fn a_peer_that_drops_connections_is_dialled_once_per_tick() {
    let mut world = World::new(8, 1);
    let mut now = world.time();
    let cluster = world.machines[0].cluster.as_mut().expect("it runs");
    cluster.meet("10.0.0.9", 7_000, 17_000, now).expect("the handshake begins");
    let mut dialled = 0;
    for _ in 0..500 {
        for event in std::iter::from_fn(|| cluster.poll_event()).collect::<Vec<_>>() {
            if let Event::Connect { link, .. } = event {
                dialled += 1;
                cluster.link_opened(link, now);
                cluster.link_closed(link, CloseReason::Lost, now);
            }
        }
        now.mono = now.mono + Nanos::from_millis(1);
        cluster.timeout(now);
    }
    assert!((4..=6).contains(&dialled), "dialled {dialled} times in half a second");
}
