//! A node as one of several shards of a server. Requests travel between them as between the nodes of a cluster. Signals
//! carry what concerns the process.

use squall_base::Address;
use squall_commands::config::{Config, Shard};
pub(crate) use squall_commands::shards::SHARD_HOST as HOST;
use squall_commands::{Engine, ReplyTicket};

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
