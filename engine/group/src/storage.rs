//! Schedules the writes of `group.conf`, and holds messages back until what they say is on the disk.
//!
//! The file is always written as a whole, one write at a time. Each write has a number, its **generation**. A
//! held message waits for the first generation that includes all changes made before the message.
//!
//! A **note** is a change on which no message rests. It is written at most once a second, and holds nothing back.

use std::collections::VecDeque;

use squall_clock::{Mono, Nanos};

use crate::progress::STALL_TIME_MIN;
use crate::{Address, Envelope};

const RETRY_DELAY: Nanos = Nanos::from_millis(200);
/// The least pause between the end of a write and the next note.
const NOTE_PERIOD: Nanos = Nanos::from_secs(1);

#[derive(Clone, Debug, Default)]
pub(crate) struct Storage {
    /// Whether there are changes that no write has begun to store.
    is_dirty: bool,
    /// The number of the latest write that has begun.
    generation: u64,
    is_writing: bool,
    /// Whether the write that is under way has nothing new but a note.
    pub(crate) is_writing_note: bool,
    /// When the latest write began.
    began: Mono,
    /// How long the last write took.
    duration: Nanos,
    next_note: Mono,
    retry_at: Mono,
    /// The held messages, oldest first, each with the generation that it waits for.
    pub(crate) waiting: VecDeque<(u64, Address, Envelope)>,
}

impl Storage {
    pub fn mark_dirty(&mut self) {
        self.is_dirty = true;
    }

    /// Whether everything but notes is on the disk.
    pub fn is_settled(&self) -> bool {
        !self.is_dirty && (!self.is_writing || self.is_writing_note)
    }

    pub fn awaits_retry(&self, now: Mono) -> bool {
        self.is_dirty && now < self.retry_at
    }

    /// When the write began that is under way, if a change waits for it.
    pub fn awaited_since(&self) -> Option<Mono> {
        (self.is_writing && !self.is_settled()).then_some(self.began)
    }

    /// How long another member with a disk like this one may take to store a vote, which can wait behind a note. The limit
    /// keeps a disk that once hung from delaying the next failover by as much again.
    pub fn patience(&self) -> Nanos {
        Nanos(self.duration.min(STALL_TIME_MIN).0 * 2)
    }

    /// Begins to write a note if that is allowed now, and returns whether it did.
    pub fn begin_note(&mut self, now: Mono) -> bool {
        if self.is_dirty || self.is_writing || now < self.next_note {
            return false;
        }
        self.is_writing = true;
        self.began = now;
        self.is_writing_note = true;
        true
    }

    /// Holds the message back until everything that has changed so far is on the disk.
    pub fn hold(&mut self, to: Address, message: Envelope) {
        // The write that is under way lacks the changes made since it began. If there are any, the next write
        // is needed.
        let needed = self.generation + u64::from(self.is_dirty);
        // A message replaces an earlier one of its kind to the same member. Otherwise the queue would grow
        // without bound while the disk takes nothing.
        let kind = std::mem::discriminant(&message.message);
        self.waiting
            .retain(|(_, other, earlier)| *other != to || std::mem::discriminant(&earlier.message) != kind);
        self.waiting.push_back((needed, to, message));
    }

    /// Begins a write if one is needed and allowed now, and returns whether it did. Writes never overlap, so
    /// that an older content cannot replace a newer one.
    pub fn begin(&mut self, now: Mono) -> bool {
        if !self.is_dirty || self.is_writing || now < self.retry_at {
            return false;
        }
        self.is_dirty = false;
        self.is_writing = true;
        self.began = now;
        self.generation += 1;
        true
    }

    /// Ends the write, and returns the messages that may leave now.
    pub fn written(&mut self, now: Mono) -> Vec<(Address, Envelope)> {
        assert!(self.is_writing, "a text was being written");
        self.end_write(now);
        let count = self.waiting.partition_point(|(needed, ..)| *needed <= self.generation);
        self.waiting.drain(..count).map(|(_, to, message)| (to, message)).collect()
    }

    /// Ends a write that has failed. Its messages wait for the next one.
    pub fn failed(&mut self, now: Mono) {
        // A note is not repeated. Acknowledgements would wait for it, although the append-only file may still work.
        self.is_dirty |= !self.is_writing_note;
        self.end_write(now);
        self.retry_at = now + RETRY_DELAY;
        for (needed, ..) in &mut self.waiting {
            *needed = (*needed).max(self.generation + 1);
        }
    }

    fn end_write(&mut self, now: Mono) {
        self.is_writing = false;
        self.is_writing_note = false;
        // A vote has to wait for a note that is under way, so notes get at most a fifth of a slow disk's time.
        self.duration = now.since(self.began);
        self.next_note = now + NOTE_PERIOD.max(Nanos(self.duration.0.saturating_mul(4)));
    }

    pub fn next_timeout(&self) -> Option<Mono> {
        (self.is_dirty && !self.is_writing).then_some(self.retry_at)
    }
}
