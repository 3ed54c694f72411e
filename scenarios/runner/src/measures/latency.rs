//! The latency of operations before, during and after the faults.
//!
//! An operation is *unanswered* if it has timed out or was never sent. Its latency is unknown, so it ranks as slower
//! than any served one. A quantile that falls among them is only a lower bound, which their waits give.

use std::ops::Range;

use squall_analysis::outage::waits_for_elements;
use squall_clock::{Mono, Nanos};

use crate::measures::basis::Basis;
use crate::measures::unsent::Unsent;
use crate::run::run_record::RunRecord;

/// The operations that were due in one phase.
#[derive(Clone, Debug)]
pub(crate) struct Latencies {
    phase: Range<Mono>,
    /// The latencies of the served operations, sorted.
    served: Vec<Nanos>,
    /// How long each operation that timed out had waited, sorted.
    timed_out: Vec<Nanos>,
    /// The unsent operations of all phases, and the time until which they waited.
    unsent: Unsent,
    waited_until: Mono,
}

#[derive(Clone, Debug)]
pub(crate) struct PhaseLatencies {
    pub(crate) before: Latencies,
    pub(crate) during: Latencies,
    pub(crate) after: Latencies,
}

impl PhaseLatencies {
    pub(crate) fn of(record: &RunRecord, unsent: &Unsent) -> PhaseLatencies {
        let first = record.first_fault().unwrap_or(Mono(u64::MAX));
        let last = record.faults_end().max(first);
        PhaseLatencies {
            before: Latencies::of(record, unsent, Mono(0)..first),
            during: Latencies::of(record, unsent, first..last),
            after: Latencies::of(record, unsent, last..Mono(u64::MAX)),
        }
    }
}

impl Latencies {
    fn of(record: &RunRecord, unsent: &Unsent, phase: Range<Mono>) -> Latencies {
        let mut served = Vec::new();
        let mut timed_out = Vec::new();
        // The time that a blocking pop waits at an empty queue says nothing about the server.
        for operation in record.history.iter().filter(|operation| !waits_for_elements(operation)) {
            let latency = record.latency_of(operation).filter(|_| phase.contains(&record.due_at(operation)));
            if operation.is_served() {
                served.extend(latency);
            } else if operation.has_timed_out() {
                timed_out.extend(latency);
            }
        }
        served.sort_unstable();
        timed_out.sort_unstable();
        Latencies { phase, served, timed_out, unsent: unsent.clone(), waited_until: record.told_to_stop }
    }

    /// The quantile, or its lower bound. `None` if the phase had no operation, or only refused ones.
    pub(crate) fn quantile(&self, q: f64) -> Option<Nanos> {
        let rank = self.rank(q)?;
        Some(self.served.get(rank as usize).copied().unwrap_or_else(|| self.wait_at(rank)))
    }

    pub(crate) fn basis(&self, q: f64) -> Basis {
        let basis = Basis::new("operations", self.served.len() as u64, self.unanswered());
        match self.rank(q).is_some_and(|rank| rank >= basis.tally.judged) {
            true => {
                let total = basis.tally.total();
                basis.in_doubt(&format!(
                    "{} of {total} operations timed out or were never sent",
                    self.unanswered()
                ))
            }
            false => basis,
        }
    }

    /// The latency of each served operation, and the wait of each that has timed out.
    pub(crate) fn waits(&self) -> impl Iterator<Item = Nanos> {
        self.served.iter().chain(&self.timed_out).copied()
    }

    fn unanswered(&self) -> u64 {
        self.timed_out.len() as u64 + self.unsent.due_within(self.phase.clone())
    }

    /// The number of operations that are faster than the quantile.
    fn rank(&self, q: f64) -> Option<u64> {
        let last = (self.served.len() as u64 + self.unanswered()).checked_sub(1)?;
        Some((last as f64 * q).round() as u64)
    }

    /// The wait at this rank, among those of all operations. Bisection finds it, since the unsent ones are not listed.
    fn wait_at(&self, rank: u64) -> Nanos {
        let mut candidates = 0..u64::MAX;
        while !candidates.is_empty() {
            let middle = candidates.start.midpoint(candidates.end);
            if self.count_waits_up_to(Nanos(middle)) > rank {
                candidates.end = middle;
            } else {
                candidates.start = middle + 1;
            }
        }
        Nanos(candidates.start)
    }

    fn count_waits_up_to(&self, limit: Nanos) -> u64 {
        let count = |waits: &[Nanos]| waits.partition_point(|wait| *wait <= limit) as u64;
        let due_since = Mono(self.waited_until.0.saturating_sub(limit.0)).max(self.phase.start);
        count(&self.served) + count(&self.timed_out) + self.unsent.due_within(due_since..self.phase.end)
    }
}
