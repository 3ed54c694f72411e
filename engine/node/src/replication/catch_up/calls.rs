//! The calls with which a replica reaches a restarted primary in time. Usually the handshake of its link is that call.
//! A separate connection is needed in two cases:
//!
//! - The replica is loading its files, which may take longer than the primary waits.
//! - The link has fallen silent. If the primary's machine has rebooted, TCP may take half a minute to notice.

use bytes::BytesMut;
use squall_base::Address;
use squall_clock::Nanos;
use squall_commands::Engine;

use crate::effect::{Effects, LinkId};
use crate::persistence::Persistence;
use crate::replication::Replication;
use crate::replication::lineage::Report;
use crate::replication::primary_link::PrimaryLink;

const PERIOD: Nanos = Nanos::from_secs(1);
/// How long a connection, an answer or a ping may be late.
const PATIENCE: Nanos = Nanos::from_secs(2);

impl Replication {
    /// Calls the primary if that is due.
    pub(in crate::replication) fn review_call(&mut self, engine: &Engine, effects: &mut Effects) {
        let is_due = self.call.is_due(effects, engine.data.now.mono);
        if let Some(primary) = self.primary_to_call(engine).filter(|_| is_due) {
            let question = self.question_of_replica(engine, primary.clone());
            self.call.ask(engine, effects, primary, &question, PERIOD);
        }
    }

    fn primary_to_call(&self, engine: &Engine) -> Option<Address> {
        let (source, _) =
            self.decisions.past.source.as_ref().filter(|_| engine.config.replica_keep_dataset)?;
        let Some(link) = self.upstream.link() else {
            return self.next_primary.clone().filter(|primary| primary == source);
        };
        let ping_period = Nanos::from_secs(engine.config.repl_ping_replica_period_seconds);
        let usual = if link.is_streaming() { ping_period } else { Nanos::ZERO };
        (link.replica.silent_for(engine.data.now.mono) > usual + PATIENCE).then(|| link.primary())
    }

    /// Reads the answer to a call. Returns false, and takes nothing, if `id` is another connection.
    pub fn call_data(
        &mut self,
        engine: &mut Engine,
        persistence: &mut Persistence,
        effects: &mut Effects,
        id: LinkId,
        input: &mut BytesMut,
    ) -> bool {
        if !self.call.uses(id) {
            return false;
        }
        let answer = self.call.read(effects, input).flatten();
        let is_another_process =
            |(link, answer): (&PrimaryLink, Report)| link.primary_chain.first() != answer.chain.first();
        if self.upstream.link().zip(answer).is_some_and(is_another_process) {
            self.reconnect_primary(engine, persistence, effects);
        }
        true
    }
}
