//! A node as one of several shards of a server. Requests travel between them as between the nodes of a cluster. Signals
//! carry what concerns the process.

use squall_base::Address;
use squall_commands::cluster::{Routing, SlotOwner};
use squall_commands::config::{Config, Shard};
pub(crate) use squall_commands::shards::SHARD_HOST as HOST;
use squall_commands::{Engine, ReplyTicket};
use squall_store::Slot;

pub use crate::effect::ShardSignal;
use crate::effect::{Effect, Effects};

impl Effects {
    pub fn signal_first_shard(&mut self, signal: ShardSignal) {
        self.push(Effect::SignalShard { shard: 0, signal });
    }

    pub fn signal_other_shards(&mut self, config: &Config, signal: &ShardSignal) {
        let others = config.shard.into_iter().flat_map(Shard::others);
        self.extend(others.map(|shard| Effect::SignalShard { shard, signal: signal.clone() }));
    }
}

/// Replies OK to a change of settings, when all shards have it.
pub(crate) fn confirm(engine: &mut Engine, effects: &mut Effects, ticket: ReplyTicket) {
    match engine.config.shard {
        Some(_) => squall_commands::shards::settings::confirm(engine, ticket),
        None => effects.answer(engine, ticket, |reply| reply.ok()),
    }
}

/// How many other shards the server has.
pub(crate) fn other_count(config: &Config) -> u16 {
    config.shard.map_or(0, |shard| shard.count - 1)
}

/// The shard of this server that has this address in the routes.
pub(crate) fn index_at(engine: &Engine, address: &Address) -> Option<u16> {
    let shard = engine.config.shard.filter(|_| address.host == engine.node_status.own_host)?;
    address.port.checked_sub(engine.config.port_of_shard(0)).filter(|index| *index < shard.count)
}

/// Gives the engine the routes that it keeps until the server ends.
pub(crate) fn set_fixed_routes(engine: &mut Engine, own: Shard) {
    let mut routing = Routing::default();
    routing.cluster_is_up = true;
    for index in 0..own.count {
        let (address, (first, last)) = ((HOST.to_owned(), index), Shard::slots(index, own.count));
        let number = routing.add_endpoint(|_| format!("{HOST}:{index}"));
        if index == own.index {
            routing.set_owner_of_range(first, last, SlotOwner::ThisNode);
        } else {
            routing.set_owner_of_range(first, last, SlotOwner::OtherNode(number));
            routing.other_primaries.push((address.clone(), true));
            routing.other_nodes.push(address.clone());
        }
        routing.addresses.push(address);
    }
    (engine.routing, engine.node_status.own_host) = (Some(Box::new(routing)), HOST.to_owned());
    engine.handle_slot_changes(None);
}

/// Whether the loaded keys lie mostly in the fixed slots of other shards, where no client would find them.
pub(crate) fn has_files_of_another(engine: &Engine) -> bool {
    let shard = engine.config.shard.filter(|shard| shard.has_fixed_slots && !engine.data.keyspace.is_empty());
    let Some((first, last)) = shard.map(|shard| Shard::slots(shard.index, shard.count)) else { return false };
    let own: usize =
        (first.index()..=last.index()).map(|slot| engine.data.keys_in_slot(Slot::at(slot))).sum();
    2 * own < engine.data.keyspace.len()
}
