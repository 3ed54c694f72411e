//! What the output of a flush has to wait for at the reply gate.
//!
//! The reply to a write waits for the end of all writes, and that to a read for the latest change of its keys.
//!
//! **At a member of a group, only the commit decides.** The member's own log counts towards the commit like any other,
//! so a further wait for it would let one slow disk slow the whole group. At any other server, output waits for the
//! append-only file, and with `appendfsync always` all output does.

use squall_commands::session::Peer;
use squall_commands::{Engine, Session};

use super::output_limits;
use super::subsystems::Subsystems;
use super::turn::Phase;
use crate::effect::Effect;

impl Subsystems {
    /// Gives the changes of a member's keys their offset, once they are in the stream. Returns whether this member is a
    /// replica that has applied more of the stream since the last flush.
    #[inline(never)]
    pub(super) fn note_stream_end(&mut self, engine: &mut Engine) -> bool {
        let end = self.group_state.running().and_then(|_| self.replication.position());
        let before = std::mem::replace(&mut self.effects.gate.stream_end, end);
        let unwritten = &mut engine.data.observer.unwritten;
        let Some(end) = end else {
            // This server has left its group.
            *unwritten = Default::default();
            unwritten.set_enabled(self.persistence.log.is_recording());
            return false;
        };
        let offset = self.replication.shown_offset();
        // After a start or a sync, and at the opening of a term, any key may have an uncommitted change. Otherwise:
        // 1. B gets a write that no other member has, restarts, and is elected.
        // 2. B has not seen the key change, and shows the write to a reader at once.
        // 3. B fails before its opening is committed, and the next primary lacks the write.
        if before.is_none_or(|before| before.id != end.id) {
            unwritten.begin_for_group(offset);
        } else if !engine.scripts.is_suspended() {
            unwritten.recorded_until(offset);
        }
        self.replication.is_following() && before != Some(end)
    }

    /// Passes on the replies to the batch of requests that ends for `session`.
    pub(super) fn release_replies(&mut self, engine: &mut Engine, session: &mut Session, has_written: bool) {
        // An answer to another member of the group shows no data. If it waited, that member could take the link for dead.
        if session.is_replica() || !has_written && session.peer == Peer::Member {
            session.shown_until = 0;
            return;
        }
        if has_written {
            session.wrote(self.replication.offset(), self.persistence.log.position().0);
        }
        let shows_all = has_written || engine.must_await_commit && self.group_state.running().is_some();
        self.hold_output(engine, session, shows_all);
        if engine.has_taken_moved_key {
            self.hold_until_secured(engine, session);
        }
        if self.securing.has_flushed {
            self.hold_until_saved(session);
        }
    }

    /// Passes on what clients have got without a request of their own: messages, keyspace events, invalidations, and the
    /// replies to blocked requests. If the primary's stream has caused that at a replica of a group (`has_applied`), it
    /// waits for the commit like the reply to a write. Otherwise:
    ///
    /// 1. In one transaction, a client stores an order and publishes that it is paid. Only one replica of four gets that.
    /// 2. A subscriber at that replica hears the message.
    /// 3. The primary and the replica fail, and the others elect a primary without the order.
    pub(super) fn release_to_receivers(&mut self, engine: &mut Engine, has_written: bool, has_applied: bool) {
        self.proxy.queue_messages(engine, &mut self.effects);
        for id in engine.clients.take_unflushed() {
            let Some(mut client) = engine.clients.take(id) else { continue };
            if has_written {
                // The batch may have written on behalf of this client, as when it serves a BLPOP. A later
                // WAIT of the client has to cover that write.
                client.session.wrote(self.replication.offset(), self.persistence.log.position().0);
            }
            let waits_for_log = self.hold_output(engine, &mut client.session, has_written || has_applied);
            if self.effects.gate.holds(&client.session) {
                self.effects.gate.held_receivers.push(id);
                self.due.mark(Phase::Segments);
            }
            if !waits_for_log {
                self.effects.push(Effect::WakeClient(id));
            }
            output_limits::close_if_over_limit(engine, self, &mut client);
            engine.clients.put_back(client);
        }
    }

    /// Holds the session's new output back until the changes that its reads show are safe, or with `shows_all` all
    /// changes so far. Returns whether it waits for the append-only file.
    #[inline(always)]
    fn hold_output(&mut self, engine: &Engine, session: &mut Session, shows_all: bool) -> bool {
        let read_until = std::mem::take(&mut session.shown_until);
        let shown_until = if shows_all { u64::MAX } else { read_until };
        if self.group_state.running().is_some() {
            let commit = self.awaited_commit(shown_until);
            self.effects.gate.hold(session, None, commit);
            return false;
        }
        let shown = self.persistence.shown_position(engine, shown_until > 0).map(|position| position.0);
        let log = shown.filter(|position| self.effects.gate.log.is_before(*position));
        self.effects.gate.hold(session, log, None);
        log.is_some()
    }
}
