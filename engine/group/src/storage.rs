//! Nothing leaves that rests on what the disk does not have yet. `group.conf` is written as a whole, one text after the
//! other; a message waits for the text that holds what it says.

use std::collections::VecDeque;

use squall_clock::{Mono, Nanos};

use crate::{Address, Envelope};

const RETRY_DELAY: Nanos = Nanos::from_millis(200);

#[derive(Clone, Debug, Default)]
pub(crate) struct Storage {
    /// There are changes that no text has been made of.
    is_dirty: bool,
    /// The number of the latest text.
    generation: u64,
    is_writing: bool,
    retry_at: Mono,
    pub(crate) waiting: VecDeque<(u64, Address, Envelope)>,
}

impl Storage {
    pub fn change(&mut self) {
        self.is_dirty = true;
    }

    /// Whether everything is on the disk.
    pub fn is_settled(&self) -> bool {
        !self.is_dirty && !self.is_writing
    }

    /// Holds the message back until everything that has changed so far is on the disk.
    pub fn hold(&mut self, to: Address, message: Envelope) {
        let needed = self.generation + u64::from(self.is_dirty);
        // While the disk takes nothing, the same is said again and again. The last word counts.
        let kind = std::mem::discriminant(&message.message);
        self.waiting
            .retain(|(_, other, earlier)| *other != to || std::mem::discriminant(&earlier.message) != kind);
        self.waiting.push_back((needed, to, message));
    }

    /// Whether a text has to be written now. If so, it counts as being written.
    pub fn begin(&mut self, now: Mono) -> bool {
        if !self.is_dirty || self.is_writing || now < self.retry_at {
            return false;
        }
        self.is_dirty = false;
        self.is_writing = true;
        self.generation += 1;
        true
    }

    /// The text is on the disk: returns the messages that may leave.
    pub fn written(&mut self) -> Vec<(Address, Envelope)> {
        assert!(self.is_writing, "a text was being written");
        self.is_writing = false;
        let count = self.waiting.partition_point(|(needed, ..)| *needed <= self.generation);
        self.waiting.drain(..count).map(|(_, to, message)| (to, message)).collect()
    }

    pub fn failed(&mut self, now: Mono) {
        self.is_writing = false;
        self.is_dirty = true;
        self.retry_at = now + RETRY_DELAY;
        for (needed, ..) in &mut self.waiting {
            *needed = (*needed).max(self.generation + 1);
        }
    }

    pub fn next_timeout(&self) -> Option<Mono> {
        (self.is_dirty && !self.is_writing).then_some(self.retry_at)
    }
}
