//! Heartbeats, promises and leases, as a replica sees them.
//!
//! A member that answers a heartbeat promises neither to vote nor to stand for `group-timeout`, by its own
//! clock. When a majority has answered, the primary knows that there is no other primary for a little less
//! than that time, counted from when it *sent* the heartbeat. So it can answer reads alone. Without a lease:
//!
//! 1. The primary A is cut off. B and C elect B, which commits a write.
//! 2. A has not noticed anything, and answers a read with the old value.

use squall_clock::{Mono, Nanos, Now, UnixMs};

use crate::group::{Group, Replica, Role};
use crate::message::{Released, VoteReason};
use crate::{LogEnd, MemberId, MemberReport, Message, Term};

/// The largest value of `group-timeout`.
const TIMEOUT_MAX: Nanos = Nanos::from_secs(60);

/// The two clocks are not read at the same instant, so they differ by a little from one turn to the next.
const SKIPPED_TIME_MIN: Nanos = Nanos::from_millis(1);

/// A member's latest promise to a primary, and the election timer that follows it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Promise {
    /// The end of the promise. Before this time the member neither votes nor stands.
    pub until: Mono,
    /// When the member stands for election if it hears nothing more.
    pub election_deadline: Mono,
    /// The last heartbeat that was answered.
    pub(crate) last: Option<Released>,
}

impl Promise {
    /// The promise that a new process assumes its predecessor to have given. No handover can release it.
    pub fn after_start(until: Mono) -> Promise {
        Promise { until, election_deadline: until, last: None }
    }

    /// Whether the primary has given up every lease that rests on this promise. A release covers only the
    /// heartbeats up to its round. Otherwise:
    ///
    /// 1. A releases its lease and asks C to take over, but C's request for votes is delayed.
    /// 2. A gives the handover up and sends new heartbeats. B's answer gives it a new lease.
    /// 3. C's request reaches B with the old release. B elects C while A serves reads.
    pub fn is_released_by(&self, released: Released) -> bool {
        self.last.is_some_and(|last| last.term == released.term && last.round <= released.round)
    }
}

/// How long a lease lasts. It is two per cent shorter than the promises, so that it ends first even if the
/// primary's clock is one per cent slow and a replica's is one per cent fast.
pub(crate) fn lease_duration(timeout: Nanos) -> Nanos {
    Nanos(timeout.0 / 100 * 98)
}

impl Group {
    /// Follows the sender of a heartbeat as the primary, renews the promise to it, and learns the committed
    /// offset.
    pub(crate) fn handle_heartbeat(
        &mut self,
        from: MemberId,
        term: Term,
        round: u64,
        commit: u64,
        timeout: Nanos,
        reports: &[MemberReport],
    ) {
        // The sender has been deposed. A promise would renew its lease beside the new primary.
        if term < self.term() {
            return self.send(from, Message::Outdated { term: self.term() });
        }
        if term > self.term() {
            self.adopt_term(term);
        }
        let is_known_primary = match &self.role {
            Role::Replica(replica) => replica.primary == Some(from),
            // Another member leads this term, so this one's candidacy is over.
            Role::Candidate(_) => false,
            // A term has one primary, so no healthy member sends this heartbeat.
            Role::Primary(_) | Role::Founding(_) => return,
        };
        if !is_known_primary {
            let Some(address) = self.address_of(from) else { return };
            self.role = Role::Replica(Replica::of(Some(from)));
            self.is_removed = false;
            self.awaited.clear();
            self.notice(format!("The primary of term {} is {}", term.0, address));
        }
        if !is_known_primary || self.is_comparing() {
            self.follow_or_ask(from);
        }
        self.first_heard.get_or_insert(LogEnd { term, offset: commit });
        // No configuration allows such a value. A promise for that long would keep the group from electing anybody.
        if timeout > TIMEOUT_MAX {
            return;
        }
        // The primary computes its lease from its own `group-timeout`. If that is the longer one, a promise for this
        // member's would end before the lease. So the values may differ, as they do while they are being changed.
        let duration = timeout.max(self.options.timeout);
        if duration != self.promise_duration() {
            self.update_stored(|stored| stored.timeout_ms = duration.as_millis());
            self.start_store();
        }
        if timeout != self.options.timeout {
            let theirs = timeout.as_millis();
            let ours = self.options.timeout.as_millis();
            self.warn_once(format!(
                "group-timeout is {ours} here and {theirs} at the primary: the longer one counts"
            ));
        }
        let until = self.now + duration;
        let election_deadline = until + self.jitter();
        self.promise = Promise { until, election_deadline, last: Some(Released { term, round }) };
        // Heartbeats and the stream use different connections. The committed offset says nothing about this
        // member's data until it has synchronised:
        // 1. B has uncommitted writes of term 1 between the offsets 100 and 150.
        // 2. C, the primary of term 2, lacks them, and commits other writes up to 160.
        // 3. C's heartbeat reaches B first. B takes its own writes for committed and shows them to a
        //    `READONLY` client, just before it discards them.
        if let Role::Replica(Replica { is_streaming: true, .. }) = &self.role {
            self.learn_commit(commit);
            self.commit_progress.observe(self.committed, self.end.offset, self.options.timeout, self.now);
        }
        self.review_reads();
        // A primary whose lease rested on this member would keep its role, although it could commit nothing.
        if self.hindrances.is_overdue {
            return;
        }
        let reply = Message::HeartbeatReply { term, round };
        if duration > self.options.timeout {
            // Only `group.conf` tells the next process of a promise that is longer than its own `group-timeout`.
            // Without it, that process would vote while the lease still runs.
            self.send_when_stored(from, reply);
        } else {
            self.send(from, reply);
        }
        self.repeat_ack(commit, reports);
    }

    /// Takes over the committed offset of the primary whose stream this member reads.
    pub(crate) fn learn_commit(&mut self, commit: u64) {
        let committed = commit.min(self.end.offset);
        if committed > self.committed {
            self.committed = committed;
            self.failed_elections = 0;
        }
        self.check_readmission();
    }

    /// Reports both clocks, at the beginning of each turn. If the wall clock has gone further than the monotonic one, the
    /// machine may have been suspended, and a lease counts that time too. Otherwise:
    ///
    /// 1. The machine of the primary A is suspended, and its monotonic clock with it. B is elected, and commits a write.
    /// 2. A wakes with a lease, and answers a read with the old value.
    ///
    /// A promise never ends by the wall clock. A jump of that clock would let a member vote while a lease counts on it.
    pub fn observe_clocks(&mut self, now: Now) {
        let before = std::mem::replace(&mut self.clocks, now);
        let expected_us = before.unix_us + now.mono.since(before.mono).as_micros();
        let skipped = Nanos::from_micros(now.unix_us.saturating_sub(expected_us));
        if skipped < SKIPPED_TIME_MIN {
            return;
        }
        // A lease ends no earlier than now, or a primary would step down for a mere jump of its clock.
        let earlier = |time: Mono| Mono(time.0.saturating_sub(skipped.0));
        if let Role::Primary(primary) = &mut self.role {
            primary.lease_until = earlier(primary.lease_until).max(primary.lease_until.min(now.mono));
            primary.sent_heartbeats.iter_mut().for_each(|(_, sent_at)| *sent_at = earlier(*sent_at));
        }
        self.reads.age(earlier);
    }

    /// What the wall clock showed at `time`, by its present setting.
    pub(crate) fn wall_clock_at(&self, time: Mono) -> UnixMs {
        UnixMs(self.clocks.unix_ms().0.saturating_sub(self.clocks.mono.since(time).as_millis()))
    }

    /// For how long this member's promises last.
    pub(crate) fn promise_duration(&self) -> Nanos {
        self.stored.as_ref().map_or(self.options.timeout, |stored| Nanos::from_millis(stored.timeout_ms))
    }

    /// Starts an election if the primary has been silent until the deadline.
    pub(crate) fn watch_primary(&mut self) {
        let due = self.election_deadline();
        if due > self.now {
            return;
        }
        // A timer that fires this late shows that this process was busy or stopped, and heartbeats may be
        // waiting in its sockets. It reads them first. Otherwise each long command would make a replica leave
        // a healthy primary.
        if self.now.since(due) > self.heartbeat_period() {
            let pause = self.heartbeat_period();
            self.promise.election_deadline = self.now + pause + self.jitter();
            return;
        }
        self.stand_for_election(VoteReason::Silence);
    }

    /// When this member stands for election. That is never during its promise, because a candidate votes for
    /// itself.
    pub(crate) fn election_deadline(&self) -> Mono {
        let delay = if self.hindrances.stands_last { self.options.timeout } else { Nanos::ZERO };
        self.promise.election_deadline.max(self.promise.until + delay)
    }
}
