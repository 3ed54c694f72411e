//! What arrives from the other shards of this server.

use squall_commands::{ClientId, Engine};

use super::shutdown;
use super::subsystems::Subsystems;
use crate::shards::{HOST, ShardSignal};

impl Subsystems {
    pub(super) fn shard_signal(&mut self, engine: &mut Engine, _from: u16, signal: ShardSignal) {
        match signal {
            ShardSignal::Started => {
                self.starting_shards -= 1;
                self.log_readiness(engine);
            }
            ShardSignal::ShutdownAsked(options, restart) => {
                shutdown::begin(engine, self, options, restart, None)
            }
            ShardSignal::ShutdownBegun { attempt, options } => {
                shutdown::follow(engine, self, attempt, options)
            }
            ShardSignal::Stopped { attempt } => shutdown::shard_stopped(self, attempt),
            ShardSignal::ShutdownCancelled { attempt } => shutdown::cancelled(engine, self, attempt),
        }
    }
}

/// Such a link needs no login, and is never refused.
pub(super) fn link_opened(engine: &mut Engine, from: u16) -> ClientId {
    let mut session = engine.open_session(format!("{HOST}:{from}"), String::new());
    session.authenticated = true;
    let id = session.id;
    engine.clients.insert(session);
    id
}
