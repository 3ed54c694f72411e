//! How long clients' writes have waited for a replica that is catching up, for INFO, LATENCY and the log.

use squall_base::Address;
use squall_clock::{Mono, Nanos};
use squall_commands::Engine;

use super::Replication;
use crate::effect::Effects;

/// While clients wait, the log says so this often.
const NOTE_PERIOD: Nanos = Nanos::from_secs(60);
/// A throttle consists of many short waits, so INFO goes on naming its replica for this long after each.
const SHOWN_PERIOD: Nanos = Nanos::from_secs(5);

#[derive(Default)]
pub(super) struct WriteDelay {
    /// The start of the current wait, if writes are waiting.
    since: Option<Mono>,
    /// The sum of all earlier waits.
    before: Nanos,
    last_note: Option<Mono>,
    /// The replica of the latest wait.
    replica: Option<Address>,
    /// When the latest wait has ended.
    ended: Mono,
}

impl WriteDelay {
    pub fn total(&self, now: Mono) -> Nanos {
        Nanos(self.before.0 + self.since.map_or(0, |since| now.since(since).0))
    }

    /// The replica for which writes wait, or have waited just now.
    pub fn replica(&self, now: Mono) -> Option<&Address> {
        self.replica.as_ref().filter(|_| self.since.is_some() || now.since(self.ended) < SHOWN_PERIOD)
    }

    pub fn set(&mut self, engine: &mut Engine, awaited: Option<&Address>) {
        let now = engine.data.now.mono;
        if awaited.is_some() {
            self.since.get_or_insert(now);
            if self.replica.as_ref() != awaited {
                self.replica = awaited.cloned();
            }
        } else if let Some(since) = self.since.take() {
            self.ended = now;
            self.before = Nanos(self.before.0 + now.since(since).0);
            engine.latency_monitor.record_delay("replica-throttle", now.since(since), &engine.data);
        }
    }
}

impl Replication {
    /// Warns in the log that writes wait for a replica, at most once in `NOTE_PERIOD`.
    pub(super) fn note_write_delay(&mut self, engine: &Engine, effects: &mut Effects) {
        let now = engine.data.now.mono;
        let is_due = self.write_delay.last_note.is_none_or(|last| now.since(last) >= NOTE_PERIOD);
        if let Some(replica) = self.primary.awaited_replica().filter(|_| is_due) {
            effects.warning(format!(
                "Clients' writes wait for the replica {replica}, which takes in less than they write. With \
                 'repl-throttle-writes no' it would lose its connection instead"
            ));
            self.write_delay.last_note = Some(now);
        }
    }
}
