//! Message headers as a node of the world sends them, for tests that change something in them.

use squall_cluster::wire::{Header, MessageFlags, NodeFlags};
use squall_cluster_sim::World;

/// The header of a primary.
pub fn header(world: &World, sender: usize) -> Header {
    let current_epoch = world.cluster(sender).current_epoch();
    let sender = world.cluster(sender).myself();
    Header {
        sender: sender.id,
        primary: None,
        current_epoch,
        config_epoch: sender.config_epoch,
        repl_offset: 1,
        slots: sender.slots.clone(),
        host: String::new(),
        ports: sender.ports,
        flags: NodeFlags(NodeFlags::PRIMARY | NodeFlags::MYSELF),
        cluster_ok: true,
        message_flags: MessageFlags { extensions: true, ..MessageFlags::default() },
        is_squall: true,
        view_digest: 0,
        cluster_id: Default::default(),
    }
}
