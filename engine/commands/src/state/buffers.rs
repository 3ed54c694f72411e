//! How much of the buffers of clients counts for `maxmemory`.

use std::collections::BTreeSet;

use squall_clock::{Mono, Nanos};
use squall_dataset::budgets::{OVERSHOOT_BYTES_MIN, request_bytes_max};
use squall_store::Entry;

use crate::stats::Stats;
use crate::{Client, Clients, Config, Dataset};

/// Between two reviews of loans, so many bytes are sent, left unread or evicted for each client and loan.
const BYTES_PER_REVIEWED: u64 = 4 << 10;
const BYTES_PER_REVIEW_MIN: u64 = 256 << 10;

/// Client buffers count beyond `maxmemory` divided by this.
const BUFFERS_DIVISOR: u64 = 16;
/// Buffers that last for less are a burst.
const BURST_WINDOW: Nanos = Nanos::from_millis(2_000);

#[derive(Default)]
pub struct Buffers {
    /// The least excess of client buffers: in the last window, and so far in this one.
    standing_bytes: u64,
    next_bytes: u64,
    window_end: Option<Mono>,
    /// When the loans of replies were reviewed last, in bytes of traffic, and how many may pass until the next time.
    reviewed_at_bytes: u64,
    interval_bytes: u64,
}

impl Buffers {
    /// Bytes in client buffers beyond their share of the limit.
    pub(crate) fn excess_bytes(clients: &Clients, config: &Config) -> u64 {
        clients.buffer_bytes().saturating_sub(config.maxmemory_bytes / BUFFERS_DIVISOR)
    }

    /// Whether the buffers of all clients, with those of the one being served, exceed their share of `maxmemory`.
    pub(crate) fn are_crowded(clients: &Clients, served: &Client, config: &Config) -> bool {
        let share = (config.maxmemory_bytes / BUFFERS_DIVISOR).max(OVERSHOOT_BYTES_MIN as u64);
        config.maxmemory_bytes != 0 && clients.buffer_bytes() + served.buffer_bytes() > share
    }

    /// The bytes beyond their share that keys make room for. A burst within the budget of a request costs no keys: its memory is free
    /// again in a moment, and the keys would be gone for good.
    #[inline]
    pub(crate) fn counted_bytes(&self, clients: &Clients, config: &Config) -> u64 {
        let excess = Buffers::excess_bytes(clients, config);
        // Such a limit would mean nothing beside a burst.
        if excess == 0 || config.maxmemory_bytes <= OVERSHOOT_BYTES_MIN as u64 {
            return excess;
        }
        let beyond_burst = clients.buffer_bytes().saturating_sub(request_bytes_max(config) as u64);
        excess.min(beyond_burst.max(self.standing_bytes))
    }

    /// The node calls it in each round.
    pub fn review(&mut self, clients: &mut Clients, data: &Dataset, stats: &Stats) {
        self.review_loans(clients, data, stats);
        let (excess, now) = (Buffers::excess_bytes(clients, &data.config), data.now.mono);
        let Buffers { standing_bytes: bytes, next_bytes, window_end, .. } = self;
        (*bytes, *next_bytes) = (excess.min(*bytes), excess.min(*next_bytes));
        if window_end.is_none_or(|end| end <= now) {
            (*bytes, *next_bytes, *window_end) = (*next_bytes, excess, Some(now + BURST_WINDOW));
        }
    }

    /// A long value in a reply takes no memory while its key has it. Finds those that only outputs hold any more, and lets one
    /// output count each of them.
    fn review_loans(&mut self, clients: &mut Clients, data: &Dataset, stats: &Stats) {
        if data.config.maxmemory_bytes == 0 {
            return;
        }
        let (keyspace, mut counted, mut reviewed) = (&data.keyspace, BTreeSet::new(), clients.len());
        let address =
            |entry: &Entry| Some(entry.string()?.as_bytes(&mut itoa::Buffer::new()).as_ptr().addr());
        clients.review_loans(|session, loan| {
            reviewed += 1;
            let key = loan.key.as_deref().filter(|_| session.db < keyspace.databases());
            let stored = key.and_then(|key| keyspace.db(session.db).lookup(key)).and_then(address);
            stored == Some(loan.address) || !counted.insert(loan.address)
        });
        self.interval_bytes = (BYTES_PER_REVIEWED * reviewed as u64).max(BYTES_PER_REVIEW_MIN);
        self.reviewed_at_bytes = traffic_bytes(clients, stats);
    }

    /// Clients can replace much between two rounds of the node, so their traffic brings the next review forward.
    pub(crate) fn review_loans_if_due(&mut self, clients: &mut Clients, data: &Dataset, stats: &Stats) {
        if traffic_bytes(clients, stats).abs_diff(self.reviewed_at_bytes) >= self.interval_bytes {
            self.review_loans(clients, data, stats);
        }
    }

    /// Brings the next review forward too. Evicting a value that a reply still holds frees nothing, and eviction must
    /// learn that before it stops. Otherwise the process grows with each write, for as long as the victims are such values.
    pub(crate) fn note_eviction(&mut self, bytes: usize) {
        self.interval_bytes = self.interval_bytes.saturating_sub(bytes as u64);
    }
}

fn traffic_bytes(clients: &Clients, stats: &Stats) -> u64 {
    stats.input_bytes + clients.approximate_memory_bytes()
}
