//! Periodic work, `hz` times a second: expired keys, idle clients, save points, statistics, certificates.

use squall_clock::{Mono, Nanos};
use squall_commands::administration::latency::EXPIRE_CYCLE;
use squall_commands::search::exchange_definition_versions;
use squall_commands::{Engine, Role};

use super::output_limits;
use super::scheduler::CursorUser;
use super::subsystems::Subsystems;
use super::turn::Phase;
use crate::effect::Effect;
use crate::slice;

/// Interval of the slices that free memory. They take a tenth of the time, so that no client waits longer
/// than one slice, and free two million entries a second, which is more than clients write.
///
/// A thread would not free memory sooner: the allocator's locks and caches are shared, and the entries would
/// have to be handed over. Slices also behave the same in the simulator.
const FREE_PERIOD: Nanos = Nanos::from_millis(10);
/// How long a client whose input has ended may wait for a hold or at the reply gate. While a disk hangs, the
/// connections of clients that have timed out would otherwise pile up to `maxclients`.
const LINGERING_TIME_MAX: Nanos = Nanos::from_secs(30);

pub(crate) struct Cron {
    pub next_round: Mono,
    pub next_free_slice: Mono,
    pub is_expiry_due: bool,
}

impl Cron {
    pub fn new(engine: &Engine) -> Cron {
        let now = engine.data.now.mono;
        Cron { next_round: now + period(engine), next_free_slice: now, is_expiry_due: false }
    }

    /// Deletes a slice of expired keys, and continues an eviction that commands have left unfinished.
    pub fn expire_slice(&mut self, engine: &mut Engine) {
        self.is_expiry_due = false;
        engine.measure_delay(EXPIRE_CYCLE, |engine| engine.active_expire_step(slice::ENTRIES));
        engine.measure_delay("eviction-cycle", |engine| engine.evict_step(slice::EVICTED_KEYS));
        squall_commands::shards::memory::evict(engine);
        self.is_expiry_due = engine.siblings.eviction_target.is_some();
    }

    /// Frees a slice of discarded entries.
    pub fn free_slice(&mut self, engine: &mut Engine) {
        self.next_free_slice = engine.data.now.mono + FREE_PERIOD;
        engine.measure_delay("lazyfree-cycle", |engine| engine.free_step(slice::ENTRIES));
    }
}

impl Subsystems {
    /// Runs one round of periodic work. The next round is due a period from now, so that a stalled node does
    /// not try to catch up on missed rounds.
    pub fn cron(&mut self, engine: &mut Engine) {
        self.cron.next_round = engine.data.now.mono + period(engine);
        if engine.config.shard.is_some() {
            self.review_shard(engine);
        }
        engine.stats.sample_rates(engine.data.now.mono);
        self.replication.timeout(engine, &mut self.persistence, &mut self.effects);
        self.replication.review(engine, &self.persistence, &mut self.effects);
        if self.replication.has_role_change() {
            self.due.mark(Phase::Role);
        }
        self.replication.save_decisions(engine, &mut self.effects);
        self.persistence.copies.review(&mut self.effects, engine.data.now.mono);
        let saving = self.persistence.is_saving();
        self.persistence.log.watch_disk(&engine.config, saving, period(engine), &mut self.effects);
        engine.forget_outdated_copies(slice::KEYS);
        self.cron.is_expiry_due = true;
        engine.buffers.review(&mut engine.clients, &engine.data, &engine.stats);
        engine.flush_items_if_due();
        engine.resume_deferred_clients();
        self.advance_shared_settings(engine);
        exchange_definition_versions(engine);
        self.close_idle_clients(engine);
        self.close_clients_of_removed_member(engine);
        self.member_reserve.close_silent(engine, &mut self.effects);
        self.log_index_restoration(engine);
        self.metrics.close_overdue_readers(&mut self.effects, engine.data.now.mono);
        self.proxy.check_deadlines(engine, &mut self.effects);
        self.certificates.renew_if_due(engine, &mut self.effects);
        output_limits::evict_clients(engine, self);
        super::unread_replies::review_periodically(engine, self);
        self.start_due_copies(engine);
    }

    /// Starts the snapshot or the rewrite of the append-only file that is due.
    pub fn start_due_copies(&mut self, engine: &mut Engine) {
        self.slow_script.has_delayed_copies = engine.scripts.is_suspended();
        // The dataset must not be copied in the middle of a script. Nor may that happen before the load has
        // begun: a first append-only file would replace the existing one.
        if engine.scripts.is_suspended() || !self.is_up && !self.persistence.has_begun_loading {
            return;
        }
        if self.persistence.copies.wants_cursor() {
            self.queue_for_cursor(CursorUser::Copy);
        }
        self.queue_for_cursor(CursorUser::Save);
        // A replayed command has read the clock, so the next replay of the append-only file would give
        // different data. A rewrite replaces the command with its result.
        if engine.data.role == Role::Primary && std::mem::take(&mut engine.data.has_replayed_clock_reading) {
            self.persistence.log.scheduled |= engine.config.appendonly;
        }
        if !self.persistence.is_ending {
            self.persistence.start_due_rewrite(engine, &mut self.effects);
        }
    }

    /// Closes clients that have been silent for longer than `timeout`, except other servers and subscribers.
    /// Time in which a client waits for this server, or reads its replies, does not count.
    ///
    /// This is also where the soft output limit catches clients that send nothing.
    fn close_idle_clients(&mut self, engine: &mut Engine) {
        let idle_max = Nanos::from_secs(engine.config.timeout_seconds);
        let ids: Vec<_> = engine.clients.ids().collect();
        for id in ids {
            let Some(mut client) = engine.clients.take(id) else { continue };
            // Closing such a client would drop requests that it has sent long ago.
            let has_to_read = client.output.len() > client.unread_bytes_max;
            let session = &mut client.session;
            let is_held = session.is_postponed || self.effects.gate.holds(session);
            let has_lingered = client.has_input_ended
                && engine.data.now.mono.since(session.last_interaction) > LINGERING_TIME_MAX;
            if session.blocked.is_some() || session.proxy_bytes > 0 || is_held || has_to_read {
                session.last_seen_waiting = engine.data.now.mono;
            }
            let idle = engine.data.now.mono.since(session.last_interaction.max(session.last_seen_waiting));
            let spared = session.is_replica()
                || session.is_primary_link()
                || session.is_subscribed
                || session.frontend.is_link()
                || session.is_shard_link()
                // The node takes no requests during a script, so the client may only seem to be silent.
                || engine.scripts.is_suspended();
            if idle_max > Nanos::ZERO && idle > idle_max && !spared {
                engine.stats.memcached.idle_kicks += 1;
                self.effects.push(Effect::CloseClient(id));
            } else if is_held && has_lingered {
                self.effects.push(Effect::CloseClient(id));
            } else {
                output_limits::close_if_over_limit(engine, self, &mut client);
            }
            engine.clients.put_back(client);
        }
    }
}

fn period(engine: &Engine) -> Nanos {
    Nanos(1_000_000_000 / u64::from(engine.config.hz.clamp(1, 500)))
}
