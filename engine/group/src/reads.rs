//! Reads at a replica.
//!
//! A replica **asks** its primary for the committed offset (Raft's ReadIndex). The primary answers under its lease, so
//! the answer covers every write that was acknowledged before the question left. A read that arrived before the question
//! is therefore linearizable once the replica has applied that much. Without the question:
//!
//! 1. A commits a write with B's acknowledgement, and the client gets its reply.
//! 2. The client reads at C, which has not got the write yet.
//!
//! The replica's data may also be ahead of the commit, and a reply that shows it has to wait. So the question names the
//! replica's offset, and the primary answers when that is committed. The reply would otherwise wait for a heartbeat.
//!
//! A replica has one question open at a time, and all reads that arrive meanwhile share the next one.
//!
//! A client that accepts stale data needs no question while the replica is **recent**: it has caught up with the answer to a
//! question that it asked within the last three `group-timeout`s. So it also asks when no read waits. A heartbeat would
//! not do, since nothing tells for how long it was under way:
//!
//! 1. C is frozen for a minute, and heartbeats pile up in its socket.
//! 2. C wakes, finds that it has all that the first one reports as committed, and serves a read.

use squall_clock::{Mono, Nanos};

use crate::group::{Group, Replica, Role};
use crate::progress::STALL_TIME_MIN;
use crate::{MemberId, Message, Term};

/// For how many `group-timeout`s a replica stays recent. That outlasts an ordinary failover.
const RECENT_TIMEOUTS: u64 = 3;

/// How far a member's questions have come. They are numbered in the order in which they leave.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct Questions {
    pub asked: u64,
    /// The latest question whose answer this member has caught up with.
    pub answered: u64,
    /// The latest question that has been answered or given up.
    pub settled: u64,
}

/// What a member keeps for reads at a replica.
#[derive(Clone, Debug)]
pub(crate) struct Reads {
    questions: Questions,
    open: Option<OpenQuestion>,
    recent_until: Mono,
    /// When the latest question was asked.
    asked_at: Mono,
}

#[derive(Clone, Copy, Debug)]
struct OpenQuestion {
    /// The end of the replica's stream when it asked.
    offset: u64,
    deadline: Mono,
    /// The committed offset, once the primary has answered.
    answer: Option<u64>,
}

impl Reads {
    /// The numbers begin at a random one, so that a late answer to an earlier process fits no question of this one.
    pub fn new(process: u64) -> Reads {
        let first = process / 2;
        let questions = Questions { asked: first, answered: first, settled: first };
        Reads { questions, open: None, recent_until: Mono(0), asked_at: Mono(0) }
    }

    /// Gives up the open question, and the next one, for which reads may be waiting already.
    pub fn abandon(&mut self) {
        self.open = None;
        self.questions.asked += 1;
        self.questions.settled = self.questions.asked;
    }

    /// Makes all that this member knows of the commit older, by time that its monotonic clock has missed.
    pub fn age(&mut self, earlier: impl Fn(Mono) -> Mono) {
        self.recent_until = earlier(self.recent_until);
        self.asked_at = earlier(self.asked_at);
    }

    fn stay_recent(&mut self, complete_at: Mono, timeout: Nanos) {
        self.recent_until = self.recent_until.max(complete_at + Nanos(timeout.0 * RECENT_TIMEOUTS));
    }
}

impl Group {
    pub fn questions(&self) -> Questions {
        self.reads.questions
    }

    /// Whether this replica may serve reads that can be stale, without a question.
    pub fn is_recent(&self, now: Mono) -> bool {
        now < self.reads.recent_until
    }

    /// Asks the primary for the committed offset, because a read or its reply waits. Does nothing while a question is open.
    pub fn ask_for_commit(&mut self, now: Mono) {
        self.now = now;
        if self.reads.open.is_none() && matches!(self.role, Role::Replica(Replica { primary: Some(_), .. })) {
            self.reads.questions.asked += 1;
            self.reads.asked_at = now;
            // Before this member has synchronised, its offset may count bytes that will never be committed.
            let offset = if self.is_streaming() { self.end.offset } else { 0 };
            self.reads.open = Some(OpenQuestion { offset, deadline: self.answer_deadline(), answer: None });
            self.send_question();
        }
    }

    fn send_question(&mut self) {
        if let Role::Replica(Replica { primary: Some(primary), .. }) = self.role
            && let Some(OpenQuestion { offset, answer: None, .. }) = self.reads.open
        {
            let number = self.reads.questions.asked;
            self.send(primary, Message::AskCommit { term: self.term(), number, offset });
        }
    }

    fn answer_deadline(&self) -> Mono {
        self.now + STALL_TIME_MIN.max(Nanos(self.options.timeout.0 * RECENT_TIMEOUTS))
    }

    fn is_streaming(&self) -> bool {
        matches!(self.role, Role::Replica(Replica { is_streaming: true, .. }))
    }

    /// Handles a heartbeat. An open question may have been lost, so it is repeated.
    pub(crate) fn review_reads(&mut self) {
        if self.reads.open.is_some_and(|open| open.deadline <= self.now) {
            self.reads.abandon();
        }
        if self.reads.open.is_some() {
            self.send_question();
        } else if self.now.since(self.reads.asked_at) >= Nanos(self.options.timeout.0 / 2) {
            self.ask_for_commit(self.now);
        }
    }

    /// Notes that the primary is busy. It acknowledges no write meanwhile, and answers no question.
    pub(crate) fn excuse_reads(&mut self) {
        if self.is_recent(self.now) && self.reads.open.is_none_or(|open| open.answer.is_none()) {
            self.reads.stay_recent(self.now, self.options.timeout);
        }
        let deadline = self.answer_deadline();
        if let Some(open) = &mut self.reads.open {
            open.deadline = deadline;
        }
    }

    /// Notes that this primary steps down. It has had all committed writes for as long as it had a lease.
    pub(crate) fn end_leading_reads(&mut self) {
        if let Role::Primary(primary) = &self.role
            && primary.opening_end.is_some_and(|end| self.committed >= end)
        {
            self.reads.stay_recent(primary.lease_until.min(self.now), self.options.timeout);
        }
    }

    pub(crate) fn handle_commit_answer(&mut self, term: Term, number: u64, committed: u64) {
        if term == self.term()
            && number == self.reads.questions.asked
            && let Some(open) = &mut self.reads.open
        {
            open.answer = Some(committed);
            self.advance_reads();
        }
    }

    /// Settles what has waited for this replica to apply more of the stream.
    pub(crate) fn advance_reads(&mut self) {
        // A new primary may report less than earlier ones have committed. Its opening lies behind all of that.
        if !self.is_streaming() || self.end.term != self.term() {
            return;
        }
        let end = self.end.offset;
        let Some(committed) = self.reads.open.and_then(|open| open.answer) else { return };
        self.learn_commit(committed);
        if committed <= end {
            self.reads.open = None;
            self.reads.stay_recent(self.reads.asked_at, self.options.timeout);
            let questions = &mut self.reads.questions;
            questions.answered = questions.asked;
            questions.settled = questions.asked;
        }
    }

    // --- At the primary ---

    pub(crate) fn handle_commit_question(&mut self, from: MemberId, term: Term, number: u64, offset: u64) {
        let is_current = term == self.term();
        if let Some(address) = self.address_of(from).filter(|_| is_current)
            && let Role::Primary(primary) = &mut self.role
        {
            primary.questions.insert(address, (number, offset));
            self.answer_questions();
        }
    }

    /// Answers the questions whose offset is committed.
    pub(crate) fn answer_questions(&mut self) {
        let committed = self.committed;
        let term = self.term();
        let Role::Primary(primary) = &mut self.role else { return };
        // Without a lease another primary may have committed more. Before the opening is committed, this one does not
        // know how much earlier ones have.
        if !primary.has_lease(self.now) || primary.opening_end.is_none_or(|end| committed < end) {
            return;
        }
        let due = Vec::from_iter(primary.questions.extract_if(.., |_, (_, offset)| *offset <= committed));
        for (address, (number, _)) in due {
            self.send_to(address, Message::Commit { term, number, committed });
        }
    }
}
