//! Heartbeats and leases. A member that answers a heartbeat promises neither to vote nor to stand for `group-timeout`,
//! by its own clock. When a majority has answered, the primary knows for a little less than that time, counted from
//! when it *sent* the heartbeat, that there is no other primary. So it answers reads alone.

use squall_clock::{Mono, Nanos};

use crate::group::{Group, GroupEvent, Replica, Role};
use crate::message::{Released, VoteReason};
use crate::{MemberId, Message, Term};

/// What a member has promised to primaries.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Promise {
    pub until: Mono,
    /// When the member stands if it hears nothing, some time after the end of the promise.
    pub stands_at: Mono,
    /// The last heartbeat that was answered.
    pub(crate) last: Option<Released>,
}

impl Promise {
    pub fn after_start(until: Mono) -> Promise {
        Promise { until, stands_at: until, last: None }
    }

    /// The primary has given up the lease that rests on this promise.
    pub fn is_released_by(&self, released: Released) -> bool {
        self.last.is_some_and(|last| last.term == released.term && last.round <= released.round)
    }
}

/// The part of `group-timeout` for which a lease is valid, if every clock is right to one per cent.
pub(crate) fn lease_duration(timeout: Nanos) -> Nanos {
    Nanos(timeout.0 / 100 * 98)
}

impl Group {
    pub(crate) fn heartbeat(&mut self, from: MemberId, term: Term, round: u64, commit: u64, timeout: Nanos) {
        if term < self.term() {
            return self.send(from, Message::Outdated { term: self.term() });
        }
        if term > self.term() {
            self.adopt(term);
        }
        let known = match &self.role {
            Role::Replica(replica) => replica.primary == Some(from),
            Role::Candidate(_) => false,
            Role::Primary(_) | Role::Founding(_) => return,
        };
        if !known {
            let Some(address) = self.address_of(from) else { return };
            self.role = Role::Replica(Replica::of(Some(from)));
            self.is_removed = false;
            self.awaited.clear();
            self.notice(format!("The primary of term {} is {}", term.0, address));
            self.events.push_back(GroupEvent::Follow(address));
        }
        if timeout != self.options.timeout {
            // The lease would outlast the promise, or the promise the lease.
            let (theirs, ours) = (timeout.as_millis(), self.options.timeout.as_millis());
            // The primary is alive all the same.
            self.promise.stands_at = self.now + self.options.timeout + self.jitter();
            return self.warn_once(format!(
                "group-timeout is {ours} here and {theirs} at the primary, which cannot count on this member"
            ));
        }
        let until = self.now + self.options.timeout;
        let stands_at = until + self.jitter();
        self.promise = Promise { until, stands_at, last: Some(Released { term, round }) };
        if let Role::Replica(Replica { is_streaming: true, .. }) = &self.role {
            // Before this member follows the stream, the offset says nothing about its own data.
            let committed = commit.min(self.end.offset);
            if committed > self.committed {
                (self.committed, self.failed_elections) = (committed, 0);
            }
            self.readmitted();
        }
        self.send(from, Message::HeartbeatReply { term, round });
        self.repeat_holds();
    }

    /// A replica whose primary is silent stands for election.
    pub(crate) fn watch_primary(&mut self) {
        let due = self.stands_at();
        if due > self.now {
            return;
        }
        // The timer comes late to a process that was busy or stopped. What waits in its sockets is read first.
        if self.now.since(due) > self.heartbeat_period() {
            let pause = self.heartbeat_period();
            self.promise.stands_at = self.now + pause + self.jitter();
            return;
        }
        self.ask_for_votes(VoteReason::Silence);
    }

    pub(crate) fn stands_at(&self) -> Mono {
        self.promise.stands_at.max(self.promise.until)
    }
}
