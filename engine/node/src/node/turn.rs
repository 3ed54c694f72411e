//! The end of a turn. The code that handles an input only marks a [`Phase`] as due, and this file runs it.
//!
//! The first due phase always runs next, even if a later phase has just marked it. So each phase can rely on
//! those before it: no role changes, no snapshot begins and no decision of a protocol is carried out while a
//! write is missing from the replication stream.

use std::ops::Range;

use bytes::Bytes;
use squall_commands::{Engine, Hold, Session};

use super::scheduler::CursorUser;
use super::shutdown;
use super::subsystems::Subsystems;
use crate::effect::Effect;
use crate::facts::Fact;
use crate::persistence::Recorded;
use crate::{group, reply_gate};

/// The kinds of follow-up work, in the order of their priority.
#[derive(Clone, Copy)]
pub(crate) enum Phase {
    /// Writes are sealed, replicated and logged. Their replies go to the reply gate.
    Flush,
    /// What the cluster has decided is carried out.
    Cluster,
    /// The server takes the role that a command or the cluster has given it.
    Role,
    /// Disk operations begin, and the replies leave whose writes are logged.
    Persist,
    /// The snapshot cursor goes to the next user in its queue.
    Snapshot,
    /// A pending shutdown advances.
    Shutdown,
    /// The group learns how far the data goes, and the replies leave whose writes are committed.
    Commit,
    /// The writers of a site follow the role and the slots.
    SiteRole,
    /// Writes of other sites are applied.
    Merge,
    /// Other sites get this one's writes.
    Send,
    /// The server's other shards get their messages.
    Shards,
    /// The output that clients have got without a request becomes a segment at the reply gate.
    Segments,
}

/// The phase for each bit of a [`Due`]. The order must be that of the enum.
const PHASES: [Phase; 12] = {
    use Phase::*;
    [Flush, Cluster, Role, Persist, Snapshot, Shutdown, Commit, SiteRole, Merge, Send, Shards, Segments]
};

/// A set of phases.
#[derive(Clone, Copy, Default)]
pub(crate) struct Due(u32);

impl Due {
    /// No phase is due after requests, because the request loop flushes by itself. A shutdown waits for a
    /// later turn, so that the replies before it can leave.
    pub const AFTER_REQUESTS: Due = Due(0);
    pub const AFTER_INPUT: Due = Due(0).and(Phase::Flush);
    pub const AFTER_DISK_OR_TIMER: Due =
        Due::AFTER_INPUT.and(Phase::Persist).and(Phase::Snapshot).and(Phase::Shutdown);

    /// The phases that a node with this configuration runs in every turn.
    pub fn always(engine: &Engine) -> Due {
        if engine.config.shard.is_some() {
            Due(0).and(Phase::Shards)
        } else if group::is_enabled(&engine.config) {
            Due(0).and(Phase::Commit)
        } else {
            Due(0)
        }
    }

    #[inline(always)]
    const fn and(self, phase: Phase) -> Due {
        Due(self.0 | 1 << phase as u32)
    }

    #[inline(always)]
    pub fn mark(&mut self, phase: Phase) {
        *self = self.and(phase);
    }

    #[inline(always)]
    pub fn has(self, phase: Phase) -> bool {
        self.0 & 1 << phase as u32 != 0
    }

    /// Removes and returns the first due phase, unless it comes after `up_to`.
    #[inline(always)]
    fn take_first(&mut self, up_to: Phase) -> Option<Phase> {
        let first = self.0.trailing_zeros() as usize;
        if first > up_to as usize {
            return None;
        }
        self.0 ^= 1 << first;
        Some(PHASES[first])
    }
}

impl Subsystems {
    /// Sets the phases of every turn anew, after this node has entered or left a group, or begun or ended a procedure.
    pub(super) fn review_phases(&mut self, engine: &Engine) {
        self.always_due = Due::always(engine);
        if self.procedure.is_some() || self.departure.is_some() {
            self.always_due.mark(Phase::Commit);
        }
    }

    /// Runs the phases in `due` and all others that the turn has marked.
    #[inline(always)]
    pub(super) fn end_turn(&mut self, engine: &mut Engine, due: Due) {
        self.due.0 |= due.0 | self.always_due.0;

        if engine.site.is_some() {
            self.due = self.due.and(Phase::SiteRole).and(Phase::Merge).and(Phase::Send);
        }
        if self.due.0 != 0 {
            self.run_phases(engine, Phase::Segments);
        }
        if !self.waiters.is_empty() {
            self.wake_released(engine);
        }
        if engine.slow_reads.may_start(&engine.config) {
            self.effects.push(Effect::RunSlowReads);
        }
    }

    /// Runs the phases up to the change of role between two requests or timers of one turn, so that the
    /// second sees the role and the routes that the first has caused.
    ///
    /// The flush has to come first. Otherwise:
    ///
    /// 1. A client sends MULTI, a write, REPLICAOF and EXEC to a primary.
    /// 2. The server becomes a replica, and stops feeding its own writes to the stream.
    /// 3. The server's replicas never get the transaction that it has executed.
    #[cold]
    pub(super) fn settle(&mut self, engine: &mut Engine, session: Option<&mut Session>) {
        self.due.take_first(Phase::Flush);
        self.flush_writes(engine, session);
        self.run_phases(engine, Phase::Role);
    }

    #[inline(never)]
    fn run_phases(&mut self, engine: &mut Engine, up_to: Phase) {
        while let Some(phase) = self.due.take_first(up_to) {
            match phase {
                Phase::Flush => {
                    self.flush_writes(engine, None);
                    if self.group_state.is_configured() || self.site.is_some() {
                        self.due = self.due.and(Phase::Commit).and(Phase::SiteRole);
                    }
                    // Reads at a replica of a group may wait for the commit of the whole stream. So even a PING in it has to
                    // reach the log now, and not with the next timer.
                    if self.group_state.has_left_primary_to_others() && engine.config.appendonly {
                        self.due.mark(Phase::Persist);
                    }
                }
                Phase::Cluster => self.poll_cluster(engine),
                // The writes of a suspended script are in the dataset, but not in the stream. A primary that became a
                // replica now would continue from its offset, and keep those writes. The script's end marks this phase.
                Phase::Role if self.replication.has_role_change() && engine.scripts.is_suspended() => {}
                Phase::Role if self.replication.has_role_change() => {
                    self.replication.obey_authority(engine, &mut self.persistence, &mut self.effects);
                    self.cancel_securing(engine);
                    self.follow_role_in_site(engine);
                    self.due.mark(Phase::Flush);
                }
                // A REPLICAOF that repeats the role may still have something to record.
                Phase::Role => self.replication.save_decisions(engine, &mut self.effects),
                Phase::Persist => self.persist(engine),
                Phase::Snapshot => self.grant_cursor(engine),
                Phase::Shutdown => shutdown::advance(engine, self),
                Phase::Commit => self.poll_group(engine),
                Phase::SiteRole => self.follow_role_in_site(engine),
                Phase::Merge => self.merge(engine),
                Phase::Send => self.send_to_sites(engine),
                Phase::Shards => self.tell_other_shards(engine),
                Phase::Segments => self.end_segments(engine),
            }
        }
    }

    /// Passes the pending writes to the replicas and the append-only file, and the new replies to the reply
    /// gate. `session` is the client whose batch of requests ends here, if there is one.
    pub fn flush_writes(&mut self, engine: &mut Engine, session: Option<&mut Session>) {
        engine.notify_clients(self);
        engine.seal_batch();
        let has_written = !engine.data.propagation.is_empty();
        if has_written || engine.data.propagation.feeds_slot_migration() {
            self.distribute_writes(engine);
        }
        if engine.data.facts.is_observed() {
            self.collect_facts(engine);
        }
        let is_member = self.group_state.running().is_some() || engine.data.observer.unwritten.is_for_group();
        let has_applied = is_member && self.note_stream_end(engine);
        if engine.clients.has_unflushed() {
            self.release_to_receivers(engine, has_written, has_applied);
        }
        if let Some(session) = session {
            self.release_replies(engine, session, has_written);
        }
    }

    /// Passes the facts of the dataset on. Its writes have to be in the stream, so that the offset is that of the data.
    #[cold]
    pub(super) fn collect_facts(&mut self, engine: &mut Engine) {
        let offset = self.replication.shown_offset();
        for fact in engine.data.facts.take() {
            self.effects.report(|| Fact::of_data(fact, offset));
        }
        for (attempt, step) in engine.data.cross_shard.take_steps() {
            self.effects.report(|| Fact::Participated { attempt, step });
        }
    }

    /// Passes the pending writes to the targets of slot migrations, the replicas and the append-only file.
    #[inline(never)]
    fn distribute_writes(&mut self, engine: &mut Engine) {
        let mut stream = std::mem::take(&mut self.stream_parts);
        engine.data.propagation.take_parts(&mut stream);
        if engine.data.propagation.feeds_slot_migration() {
            match &stream[..] {
                [whole] => self.forward_to_targets(engine, whole),
                parts => self.forward_to_targets(engine, &parts.concat()),
            }
        }
        if !stream.is_empty() {
            let unlogged = engine.data.propagation.take_replica_only_ranges();
            self.record_writes(engine, &stream, &unlogged);
            stream.clear();
        }
        self.stream_parts = stream;
    }

    /// Appends this server's own writes to the replication stream and the append-only file. The byte ranges
    /// in `unlogged` are only for the replicas.
    fn record_writes(&mut self, engine: &mut Engine, stream: &[Bytes], unlogged: &[Range<usize>]) {
        let follows = self.replication.is_following();
        self.replication.log_lineage(engine, &mut self.persistence);
        // A writable replica keeps its own writes out of the stream, whose offsets must match its primary's.
        if !follows {
            self.replication.feed(engine, &mut self.effects, stream);
        }
        let ends_in = engine.data.propagation.stream_database();
        let position = self.replication.position();
        let recorded = Recorded { stream, unlogged, begins_in: None, ends_in, position };
        if !follows && recorded.end_of_writes().is_some() {
            self.replication.note_write(self.replication.offset());
        }
        self.persistence.record(engine, &mut self.effects, &recorded);
        // The commit of a message may need this primary's log, which would otherwise get its offset with the next timer.
        if self.group_state.leads() && recorded.is_for_replicas_alone() {
            self.due.mark(Phase::Persist);
        }
        self.persistence.decide_on_writes(engine);
        // The writes of a suspended script are recorded only when it ends.
        if !engine.scripts.is_suspended() && !engine.data.observer.unwritten.is_for_group() {
            engine.data.observer.unwritten.recorded_until(self.persistence.log.position().0);
        }
        self.persistence.report_written(engine, &self.effects);
        if follows {
            // The primary's commands go to the same file and may select another database there, so the next
            // local write needs its own SELECT.
            engine.data.propagation.force_select();
        }
    }

    /// Ends a segment for each client that has got messages or forwarded replies. The request loop does that before
    /// each batch, but a subscriber sends none, and each further message would delay all earlier ones.
    fn end_segments(&mut self, engine: &mut Engine) {
        for id in self.effects.gate.held_receivers.drain(..) {
            if let Some(receiver) = engine.clients.get_mut(id) {
                reply_gate::end_segment(receiver);
            }
        }
    }

    /// Starts the disk operations that are due, and continues whatever has waited for the append-only file.
    fn persist(&mut self, engine: &mut Engine) {
        self.save_shared_settings(engine);
        self.persistence.note_position(self.replication.position());
        self.replication.log_lineage(engine, &mut self.persistence);
        if self.securing.is_busy() {
            self.poll_securing(engine);
        }
        self.effects.gate.requeue_for_log(&engine.clients);
        let was_held = engine.is_held(Hold::Room);
        self.persistence.poll_log(engine, &mut self.effects);
        if was_held && !engine.is_held(Hold::Room) {
            self.effects.extend(self.replication.primary_link_id().map(Effect::WakeLink));
        }
        // Fast writers could use up the room before the next periodic work.
        if self.persistence.is_short_of_room(engine)
            && !engine.scripts.is_suspended()
            && self.shutdown.is_none()
        {
            self.persistence.start_due_rewrite(engine, &mut self.effects);
        }
        let log = &self.persistence.log;
        self.replication.log_reached(engine, &mut self.effects, log.durable(), log.durable_position());
        if self.is_up {
            self.replication.poll_decisions(engine, &self.persistence, &mut self.effects);
            // The branches below end the node's start. A later load, such as that of a primary's dataset,
            // must not take them.
        } else if self.persistence.log.is_published() && !self.persistence.delays_load() {
            self.loaded(engine);
        } else if self.has_awaited_base && !self.persistence.log.is_beginning() {
            // CONFIG SET has switched the log off, so no base will end the wait.
            self.loaded(engine);
        } else if engine.data.loading && self.persistence.log.has_failed_to_begin() {
            // A member starts without its log. It acknowledges nothing, and tries again as it does after a full sync.
            match self.group_state.is_configured() {
                true => self.loaded(engine),
                false => self.effects.push(Effect::Exit { status: 1 }),
            }
        }
        self.answer_for_log(engine);
        self.persistence.answer_for_backup(engine, &mut self.effects);
        self.close_unlogged_clients(engine);
        if self.persistence.wants_base(engine) {
            self.queue_for_cursor(CursorUser::Base);
        }
        if self.persistence.wants_snapshot_for_imports(engine) || self.securing.awaits_snapshot() {
            self.queue_for_cursor(CursorUser::Save);
        }
        if self.log_reload.is_some() {
            self.queue_for_cursor(CursorUser::LogReload);
        }
    }

    /// Wakes the clients whose requests need not wait any more.
    #[cold]
    fn wake_released(&mut self, engine: &Engine) {
        let woken = self.waiters.wake(|hold| !engine.is_held(hold));
        self.effects.extend(woken.into_iter().map(Effect::WakeClient));
        let is_serving = engine.serves_as_primary() && self.shutdown.is_none();
        if std::mem::replace(&mut self.was_serving_proxies, is_serving) && !is_serving {
            self.wake_paused_proxies(engine);
        }
    }

    /// Lets the paused requests of this server's proxy be routed anew, now that they will not run here. Otherwise
    /// they would wait for the end of a pause that the new primary does not have.
    fn wake_paused_proxies(&mut self, engine: &Engine) {
        for id in self.waiters.wake(|hold| hold == Hold::Pause) {
            if engine.clients.get(id).is_some_and(|client| !client.session.frontend.is_direct()) {
                self.effects.push(Effect::WakeClient(id));
            } else {
                self.waiters.park(id, Hold::Pause);
            }
        }
    }
}
