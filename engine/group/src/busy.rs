//! Members that are busy with a long command, and so neither send nor answer heartbeats.
//!
//! Another thread of such a member repeats [`Message::Busy`], for at most `group-busy-timeout`. Replicas then wait for
//! their primary, and a primary waits for its replicas. Without that:
//!
//! 1. A client sends the primary A a command that takes longer than `group-timeout`.
//! 2. B is elected. A discards the command's writes, and closes the client's connection.
//! 3. The client repeats the command at B, which is deposed in the same way.
//!
//! **Everything here only postpones elections.** Nothing makes a lease or counts as an acknowledgement, so nothing can
//! cause a stale read or a lost write. The lease of a busy primary ends as usual, and its next requests wait until
//! a majority has answered a new heartbeat.

use squall_clock::Mono;

use crate::group::{Group, Role};
use crate::{Envelope, Member, MemberId, Message, Term};

impl Group {
    /// The message to repeat while this member is busy. Returns `None` before it belongs to a group.
    pub fn busy_message(&self) -> Option<Envelope> {
        self.group()?;
        Some(self.envelope(Message::Busy { term: self.term(), leads: self.is_primary() }))
    }

    /// Reports that this member has been busy until `now`, so that messages may be waiting in its sockets.
    pub fn was_busy(&mut self, now: Mono) {
        self.now = now;
        if self.is_primary() {
            return self.wait_for_lease();
        }
        // A replica reads the waiting heartbeats before it stands. The limit keeps one that is busy again and again
        // from waiting for a dead primary.
        let limit = self.promise.until + self.options.timeout;
        let has_read_at = limit.min(now + self.heartbeat_period());
        self.promise.election_deadline = self.promise.election_deadline.max(has_read_at);
    }

    /// Waits for the busy member `from`, if this member depends on it.
    pub(crate) fn handle_busy(&mut self, from: MemberId, term: Term, leads: bool) {
        // A deposed primary must not delay the election of its successor.
        if term != self.term() {
            return;
        }
        match &self.role {
            // A primary that has stepped down is still in its term, but nobody should wait for it.
            Role::Replica(replica) if leads && replica.primary == Some(from) => {
                // The promise grows too, or one member that does not hear the primary would get this one's vote.
                self.promise.until = self.promise.until.max(self.now + self.promise_duration());
                self.promise.election_deadline = self.promise.until + self.jitter();
                self.excuse_reads();
            }
            // All replicas apply a slow write at the same time, so none of them answers heartbeats.
            Role::Primary(_) if self.hears_majority() => self.wait_for_lease(),
            _ => {}
        }
    }

    /// Gives this primary another `group-timeout` to get a lease before it steps down.
    fn wait_for_lease(&mut self) {
        let Role::Primary(primary) = &mut self.role else { return };
        // A slow write keeps first the primary busy and then its replicas, so the limit allows for both. Without a
        // limit, a primary that is often busy and hears nobody would keep its replicas from electing another.
        let limit = primary.lease_until + self.options.busy_timeout + self.options.busy_timeout;
        primary.excused_until = limit.min(self.now + self.options.timeout);
    }

    /// Whether a majority has said anything within `group-timeout`, this member included.
    fn hears_majority(&self) -> bool {
        let is_heard = |member: &&Member| {
            member.id == self.me() || self.now.since(self.spoke_at(&member.address)) < self.options.timeout
        };
        self.list().is_some_and(|list| list.members.iter().filter(is_heard).count() >= list.majority())
    }
}
