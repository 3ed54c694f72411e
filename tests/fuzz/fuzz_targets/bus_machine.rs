//! Any messages on the cluster bus to a node of a formed cluster, from members and unknown nodes: the node does not
//! panic. Eleven bytes of the input describe a header and the length of the data behind it.
#![no_main]

use bytes::BytesMut;
use libfuzzer_sys::fuzz_target;
use squall_cluster::wire::{Body, Header, MessageFlags, NodeFlags, encode};
use squall_cluster::{Epoch, NodeId, SlotSet};
use squall_cluster_sim::{World, shard_slots};

const NODES: usize = 6;
const SHARDS: usize = 3;
/// Positions in a message: its length, its type and number of entries, its number of extensions.
const LENGTH: std::ops::Range<usize> = 4..8;
const TYPE_AND_ENTRIES: std::ops::Range<usize> = 12..16;
const EXTENSIONS: std::ops::Range<usize> = 2214..2216;

fuzz_target!(|data: &[u8]| {
    let mut world = World::empty(1, NODES);
    world.start_from_nodes_conf(SHARDS);
    // The other nodes are dead, so the first one receives only the messages made here.
    (1..NODES).for_each(|machine| world.kill(machine));
    let mut rest = data;
    while let Some((fields, after)) = rest.split_first_chunk() {
        let (data, after) = after.split_at(usize::from(fields[10]).min(after.len()));
        rest = after;
        let mut message = message(&world, *fields, data);
        world.run_command(0, |cluster, now| {
            let link = cluster.link_accepted("10.0.0.9".to_owned(), "10.0.0.1".to_owned(), now);
            cluster.data(link, &mut message, now);
        });
        world.run_ms(u64::from(fields[9]));
    }
    world.run_ms(300);
});

fn message(world: &World, fields: [u8; 11], data: &[u8]) -> BytesMut {
    let [sender, primary, kind, entries, extensions, current, configured, flags, slots, ..] = fields;
    let node_id = |number: u8| match usize::from(number) {
        number if number < NODES => world.node_id(number),
        _ => NodeId::from_bytes([number; 20]),
    };
    let header = Header {
        sender: node_id(sender),
        primary: (primary > 0).then(|| node_id(primary - 1)),
        current_epoch: Epoch(u64::from(current)),
        config_epoch: Epoch(u64::from(configured)),
        repl_offset: 1,
        slots: if usize::from(slots) < SHARDS {
            shard_slots(slots.into(), SHARDS)
        } else {
            SlotSet::default()
        },
        host: String::new(),
        ports: world.cluster(0).myself().ports,
        flags: NodeFlags(u16::from(flags)),
        cluster_ok: flags & 1 == 0,
        message_flags: MessageFlags {
            paused: flags & 2 == 0,
            force_vote: flags & 4 == 0,
            extensions: true,
            recent_copy: true,
            has_groups: true,
        },
        is_squall: flags & 8 == 0,
        view_digest: 0,
        cluster_id: Default::default(),
    };
    let mut message = BytesMut::from(&encode(&header, &Body::Vote)[..]);
    message.extend_from_slice(data);
    let len = (message.len() as u32).to_be_bytes();
    message[LENGTH].copy_from_slice(&len);
    message[TYPE_AND_ENTRIES].copy_from_slice(&[0, kind, 0, entries]);
    message[EXTENSIONS].copy_from_slice(&[0, extensions]);
    message
}
