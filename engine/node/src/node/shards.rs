//! What arrives from the other shards of this server.

use squall_commands::shards::Finding;
use squall_commands::{ClientId, Engine, Session, shards};

use super::shutdown;
use super::subsystems::Subsystems;
use crate::effect::Effect;
use crate::shards::{HOST, ShardSignal};

impl Subsystems {
    /// At the end of a shard's turn.
    #[inline]
    pub(super) fn tell_other_shards(&mut self, engine: &mut Engine) {
        if engine.config.maxmemory_bytes != 0 {
            shards::memory::tell_growth(engine);
        }
        if !engine.siblings.outbox.is_empty() {
            let signal =
                |(shard, message)| Effect::SignalShard { shard, signal: ShardSignal::Engine(message) };
            self.effects.extend(engine.siblings.outbox.drain(..).map(signal));
        }
    }

    /// The periodic work of a shard. At rest it sends nothing.
    pub(super) fn review_shard(&mut self, engine: &mut Engine) {
        shards::discount_links(engine);
        engine.apply_shared_settings(self);
        if engine.config.maxmemory_bytes != 0 {
            shards::memory::review(engine);
        }
    }

    pub(super) fn shard_signal(&mut self, engine: &mut Engine, from: u16, signal: ShardSignal) {
        match signal {
            ShardSignal::Engine(message) => {
                match shards::receive(engine, self, from, message) {
                    Some(Finding::Figures(figures)) => self.send_metrics(engine, &figures),
                    Some(Finding::NotReady(cause)) => self.send_readiness(Err(&cause)),
                    Some(Finding::Ready) => self.send_readiness(Ok(())),
                    None => {}
                }
                // Eviction that its first slice has not finished.
                self.cron.is_expiry_due |=
                    engine.siblings.eviction_target.is_some() && engine.siblings.outbox.is_empty();
            }
            ShardSignal::SavePoint => {
                self.persistence.scheduled |= engine.data.dirty > 0 && !self.persistence.is_saving()
            }
            ShardSignal::Started => {
                self.starting_shards -= 1;
                self.finish_start(engine);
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
    let id = engine.clients.next_link_id();
    engine.clients.insert(Session::shard_link(id, format!("{HOST}:{from}"), engine.data.now));
    id
}
