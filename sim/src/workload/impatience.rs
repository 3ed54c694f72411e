//! The settings of impatient clients: those that send without waiting, load in bulk, close their sending side, or back
//! off between retries.

use rand_chacha::ChaCha8Rng;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use squall_clock::Nanos;

use super::{Workload, WorkloadKind};
use crate::quantity::Span;
use crate::random::below;

/// Each operation in flight takes a few kilobytes of the simulator's memory.
const IN_FLIGHT_MAX: u32 = 100_000;

/// Exponential backoff with jitter: before a retry, the client waits for a random time below a limit that doubles.
#[derive(Clone, Copy, PartialEq, Debug, JsonSchema, Serialize, Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table such as { first = \"100ms\", max = \"5s\" }")]
pub struct Backoff {
    /// The limit before the first retry of an operation.
    pub first: Span,
    /// The limit does not grow beyond this.
    pub max: Span,
}

impl Backoff {
    /// A backoff whose limit grows from `first` to `max`.
    pub fn new(first: Span, max: Span) -> Backoff {
        Backoff { first, max }
    }

    /// Draws the wait of an operation that has had `earlier_retries`.
    pub(super) fn draw(self, rng: &mut ChaCha8Rng, earlier_retries: u32) -> Nanos {
        let limit = self.first.0.0.saturating_mul(2_u64.saturating_pow(earlier_retries));
        Nanos(below(rng, limit.min(self.max.0.0)))
    }
}

impl Workload {
    /// Whether the workload may have `in_flight` above 1, or `half_close`. That needs operations which neither block
    /// nor depend on the client's previous operation or on its connection.
    pub fn can_overlap(&self) -> bool {
        let is_independent = match self.kind {
            WorkloadKind::Registers
            | WorkloadKind::Counters
            | WorkloadKind::Transactions
            | WorkloadKind::CrossSlotTransactions
            | WorkloadKind::Scripts
            | WorkloadKind::ListAppend
            | WorkloadKind::Transfers
            | WorkloadKind::RateLimits
            | WorkloadKind::Races
            | WorkloadKind::EditRaces
            | WorkloadKind::MixedCommands => true,
            kind if kind.is_consumed() => self.reads == 0.0,
            kind => kind.is_append_only() || kind.is_pubsub(),
        };
        // A WAIT of its own could travel over a later connection than its write, and would then confirm nothing.
        is_independent && self.wait.is_none_or(|wait| wait.pipelined) && !self.own_user
    }

    /// Whether the workload has any of the settings with which clients can overload or hurry a server.
    pub fn is_impatient(&self) -> bool {
        self.in_flight > 1
            || self.half_close
            || self.backoff.is_some()
            || self.from.is_some()
            || self.until.is_some()
            || !self.preceded_by.is_empty()
    }

    /// Whether several operations of a client can be on one connection at a time.
    pub fn is_pipelined(&self) -> bool {
        self.in_flight > 1 && !self.pool
    }

    pub(super) fn check_impatience(&self) -> Result<(), String> {
        if !(1..=IN_FLIGHT_MAX).contains(&self.in_flight) {
            return Err(format!("in_flight is {}; it lies between 1 and {IN_FLIGHT_MAX}", self.in_flight));
        }
        if !(1..=self.in_flight).contains(&self.batch) {
            return Err(format!(
                "batch is {}; it lies between 1 and in_flight, which is {}",
                self.batch, self.in_flight
            ));
        }
        if self.pool && self.in_flight == 1 {
            return Err("pool needs in_flight above 1, which is the size of the pool".to_owned());
        }
        if self.half_close && self.wait.is_some() {
            return Err(
                "half_close does not work with wait, since a server drops a blocked client that closes"
                    .to_owned(),
            );
        }
        if (self.in_flight > 1 || self.half_close) && !self.can_overlap() {
            let obstacle = match self.kind {
                _ if self.wait.is_some_and(|wait| !wait.pipelined) => "a wait that is not pipelined",
                _ if self.own_user => "own_user",
                kind if kind.is_consumed() => "reads that wait for an element",
                kind => kind.name_and_meaning().0,
            };
            return Err(format!(
                "in_flight and half_close need independent operations, so they do not work with {obstacle}"
            ));
        }
        if self.backoff.is_some() && self.retries == 0 {
            return Err("backoff is the wait before a retry; retries must be at least 1".to_owned());
        }
        if self.backoff.is_some_and(|backoff| backoff.first.0 == Nanos::ZERO || backoff.first > backoff.max) {
            return Err("backoff needs a `first` above 0, and a `max` that is at least as long".to_owned());
        }
        if self.until.is_some_and(|until| until <= self.from.unwrap_or_default()) {
            return Err("until must be later than from".to_owned());
        }
        if !self.preceded_by.is_empty() && self.kind == WorkloadKind::CompareAndSwap {
            return Err("preceded_by needs clients of Redis's protocol".to_owned());
        }
        Ok(())
    }
}
