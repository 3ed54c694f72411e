//! When the log gets a new base without being asked. Each cause bounds something else:
//!
//! | cause | what it bounds |
//! | --- | --- |
//! | The log has grown by `auto-aof-rewrite-percentage` | Its size |
//! | The disk is short of room (`room`) | Its size on a small disk |
//! | The replay would take longer than the load of a base | The start after a crash |
//! | A default save point is reached, or the server shuts down | The start after a quiet time, or after a shutdown |
//!
//! Bytes say little about the replay, since a ZUNIONSTORE of 60 bytes can take a second. So its time is taken to be what
//! the writing commands have needed when they first ran. A simulated node has no stopwatch, and so lacks that cause.
//!
//! An operator can undo a flush as long as the log has it. So after a flush, neither a save point nor a shutdown causes a
//! rewrite, and the time of the replay counts anew, although the load of what is left would be quick.

use squall_clock::{Mono, Nanos};
use squall_commands::Engine;
use squall_commands::administration::info::InfoFields;

use super::Persistence;
use super::room::memory_bytes;
use crate::effect::Effects;

/// The time that a load takes for each byte that the dataset has in memory.
const LOAD_NANOS_PER_BYTE: u64 = 2;
/// A shorter replay causes no rewrite. A small dataset would otherwise be rewritten many times a second.
const REPLAY_TIME_MIN: Nanos = Nanos::from_millis(500);

/// How much has been logged since the base.
pub(super) struct SinceBase {
    base: Moment,
    /// The moment of the base that is being written.
    next_base: Moment,
    /// The time that all writing commands of this process have taken, including those that it has replayed.
    write_nanos: u64,
    /// The part of that which the command statistics have. CONFIG RESETSTAT clears them.
    counted_nanos: u64,
    /// What `write_nanos` was when the first flush since the base was noticed.
    write_nanos_at_flush: Option<u64>,
}

#[derive(Clone, Copy)]
struct Moment {
    at: Mono,
    changes: u64,
    flushes: u64,
    write_nanos: u64,
}

fn changes(engine: &Engine) -> u64 {
    engine.node_status.saved_changes + engine.data.dirty
}

impl SinceBase {
    pub fn new(now: Mono) -> SinceBase {
        let base = Moment { at: now, changes: 0, flushes: 0, write_nanos: 0 };
        SinceBase { base, next_base: base, write_nanos: 0, counted_nanos: 0, write_nanos_at_flush: None }
    }

    pub fn note_replay(&mut self, took: Nanos) {
        self.write_nanos = self.base.write_nanos + took.0;
        self.write_nanos_at_flush = None;
    }

    pub fn note_base_begun(&mut self, engine: &Engine) {
        self.count_writes(engine);
        self.next_base = Moment {
            at: engine.data.now.mono,
            changes: changes(engine),
            flushes: engine.data.flushes,
            write_nanos: self.write_nanos,
        };
    }

    pub fn note_base_saved(&mut self) {
        self.base = self.next_base;
        self.write_nanos_at_flush = None;
    }

    fn count_writes(&mut self, engine: &Engine) {
        let nanos = engine.stats.write_nanos(engine.table);
        self.write_nanos += nanos.checked_sub(self.counted_nanos).unwrap_or(nanos);
        self.counted_nanos = nanos;
        if self.has_flush(engine) {
            self.write_nanos_at_flush.get_or_insert(self.write_nanos);
        }
    }

    fn has_flush(&self, engine: &Engine) -> bool {
        engine.data.flushes != self.base.flushes
    }

    fn changes(&self, engine: &Engine) -> u64 {
        changes(engine).saturating_sub(self.base.changes)
    }

    fn replay_time(&self) -> Nanos {
        Nanos(self.write_nanos.saturating_sub(self.base.write_nanos))
    }

    fn has_slow_replay(&self, engine: &Engine) -> bool {
        let load_time = Nanos(memory_bytes(engine) * LOAD_NANOS_PER_BYTE);
        let counted =
            self.write_nanos_at_flush.map_or(self.replay_time(), |then| Nanos(self.write_nanos - then));
        self.changes(engine) > 0 && counted > load_time.max(REPLAY_TIME_MIN)
    }

    fn has_reached_save_point(&self, engine: &Engine) -> bool {
        let seconds = engine.data.now.mono.since(self.base.at).as_secs();
        engine.config.saves_to_log()
            && !self.has_flush(engine)
            && engine.config.reached_save_point(self.changes(engine), seconds).is_some()
    }

    pub fn info(&self, fields: &mut InfoFields<'_>) {
        fields.add("squall_aof_replay_ms", self.replay_time().as_millis());
    }
}

impl Persistence {
    /// Starts a rewrite that was scheduled, that an error calls for, or that one of this module's causes makes due.
    pub fn start_due_rewrite(&mut self, engine: &Engine, effects: &mut Effects) {
        let now = engine.data.now.mono;
        let is_reading = self.log_loading.is_some() || self.loading.is_some();
        if self.has_begun_loading
            && !is_reading
            && !self.is_saving()
            && self.log.may_rewrite(now)
            && (self.log.needs_rewrite() || self.is_worth_rewriting(engine))
        {
            self.log.begin_rewrite(&engine.config, effects, now);
        }
    }

    fn is_worth_rewriting(&mut self, engine: &Engine) -> bool {
        if !self.may_renew_base(engine) {
            return false;
        }
        self.since_base.count_writes(engine);
        let has_own_cause = || {
            self.is_short_of_room(engine)
                || self.since_base.has_slow_replay(engine)
                || self.since_base.has_reached_save_point(engine)
        };
        self.log.has_outgrown(&engine.config) || engine.config.imitated.is_none() && has_own_cause()
    }

    pub(super) fn may_renew_base(&self, engine: &Engine) -> bool {
        self.log.is_published()
            && engine.config.auto_aof_rewrite_percentage > 0
            && self.has_room_for_base(engine)
    }

    /// Whether a shutdown should leave a new base, so that the next start has nothing to replay.
    pub fn wants_last_base(&self, engine: &Engine) -> bool {
        engine.config.imitated.is_none()
            && self.may_renew_base(engine)
            && self.log.write_error().is_none()
            && self.since_base.changes(engine) > 0
            && !self.since_base.has_flush(engine)
    }
}
