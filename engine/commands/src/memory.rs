//! What `maxmemory` limits: everything that commands can make the server keep.
//!
//! Each structure counts its own allocations by size class, so the sum is the same on every machine.

use std::collections::BTreeSet;

use squall_clock::{Mono, Nanos};
use squall_dataset::budgets::{OVERSHOOT_BYTES_MIN, request_bytes_max};
use squall_store::{Defrag, Entry};

use crate::engine::Engine;

/// Watched keys, subscriptions and tracked keys may each take this part of `maxmemory`, and at least so many bytes.
const TABLE_DIVISOR: u64 = 8;
const TABLE_BYTES_MIN: u64 = 4 << 20;

/// Between two reviews of loans, clients send or leave unread so many bytes for each client and loan.
const BYTES_PER_REVIEWED: u64 = 4 << 10;
const BYTES_PER_REVIEW_MIN: u64 = 256 << 10;

/// Client buffers count beyond `maxmemory` divided by this.
const BUFFERS_DIVISOR: u64 = 16;
/// Buffers that last for less are a burst.
const BURST_WINDOW: Nanos = Nanos::from_millis(2_000);

/// The least excess of client buffers: in the last window, and so far in this one.
#[derive(Default)]
pub(crate) struct StandingBuffers {
    bytes: u64,
    next_bytes: u64,
    window_end: Option<Mono>,
}

/// When the loans of replies were reviewed last, in bytes of traffic, and how many may pass until the next time.
#[derive(Default)]
pub(crate) struct LoanReview {
    at_bytes: u64,
    interval_bytes: u64,
}

/// The running pass of defragmentation, for INFO. All zero if there is none.
#[derive(Clone, Copy, Default, Debug)]
pub struct DefragProgress {
    /// Its share of the command thread.
    pub effort_percent: u64,
    pub running_for: Nanos,
}

impl Engine {
    /// Memory of the keys and of all that lies beside them, without the buffers of clients.
    pub fn counted_bytes(&self) -> usize {
        let of_clients = self.data.watches.heap_bytes()
            + self.data.tracking.heap_bytes()
            + self.subscriptions.heap_bytes();
        self.data.memory_bytes() + of_clients + self.scripts.heap_bytes() + self.acl.heap_bytes()
    }

    /// Bytes in client buffers beyond their share of the limit.
    pub(crate) fn excess_buffer_bytes(&self) -> u64 {
        self.clients.buffer_bytes().saturating_sub(self.config.maxmemory_bytes / BUFFERS_DIVISOR)
    }

    /// The part of them that keys make room for. A burst within the budget of a request costs no keys: its memory is free
    /// again in a moment, and the keys would be gone for good.
    #[inline]
    pub(crate) fn counted_buffer_bytes(&self) -> u64 {
        let excess = self.excess_buffer_bytes();
        // Such a limit would mean nothing beside a burst.
        if excess == 0 || self.config.maxmemory_bytes <= OVERSHOOT_BYTES_MIN as u64 {
            return excess;
        }
        let beyond_burst = self.clients.buffer_bytes().saturating_sub(request_bytes_max(&self.config) as u64);
        excess.min(beyond_burst.max(self.standing_buffers.bytes))
    }

    /// The node calls it in each round.
    pub fn review_buffers(&mut self) {
        self.review_loans();
        let (excess, now) = (self.excess_buffer_bytes(), self.data.now.mono);
        let StandingBuffers { bytes, next_bytes, window_end } = &mut self.standing_buffers;
        (*bytes, *next_bytes) = (excess.min(*bytes), excess.min(*next_bytes));
        if window_end.is_none_or(|end| end <= now) {
            (*bytes, *next_bytes, *window_end) = (*next_bytes, excess, Some(now + BURST_WINDOW));
        }
    }

    /// A long value in a reply takes no memory while its key has it. Finds those that only outputs hold any more, and lets one
    /// output count each of them.
    fn review_loans(&mut self) {
        if self.config.maxmemory_bytes == 0 {
            return;
        }
        let (keyspace, mut counted, mut reviewed) =
            (&self.data.keyspace, BTreeSet::new(), self.clients.len());
        let address =
            |entry: &Entry| Some(entry.string()?.as_bytes(&mut itoa::Buffer::new()).as_ptr().addr());
        self.clients.review_loans(|session, loan| {
            reviewed += 1;
            let key = loan.key.as_deref().filter(|_| session.db < keyspace.databases());
            let stored = key.and_then(|key| keyspace.db(session.db).lookup(key)).and_then(address);
            stored == Some(loan.address) || !counted.insert(loan.address)
        });
        let interval_bytes = (BYTES_PER_REVIEWED * reviewed as u64).max(BYTES_PER_REVIEW_MIN);
        self.loan_review = LoanReview { at_bytes: self.traffic_bytes(), interval_bytes };
    }

    /// Clients can replace much between two rounds of the node, so their traffic brings the next review forward.
    pub(crate) fn review_loans_if_due(&mut self) {
        if self.traffic_bytes().abs_diff(self.loan_review.at_bytes) > self.loan_review.interval_bytes {
            self.review_loans();
        }
    }

    fn traffic_bytes(&self) -> u64 {
        self.stats.input_bytes + self.clients.approximate_memory_bytes()
    }

    /// Whether a table that clients fill without writing has to stop growing: the server is full, and the table of this size
    /// has a large part in that.
    pub(crate) fn is_table_too_large(&self, bytes: usize) -> bool {
        bytes as u64 > (self.config.maxmemory_bytes / TABLE_DIVISOR).max(TABLE_BYTES_MIN)
            && self.is_over_maxmemory()
    }

    /// Continues a pass of defragmentation while its slice lasts. True at the end of the pass.
    pub fn defragment(&mut self, defrag: &mut Defrag) -> bool {
        let is_done = defrag.resume(|defrag| self.data.defragment(defrag));
        self.stats.defrag.add(std::mem::take(&mut defrag.moves));
        is_done
    }
}
