//! The latency of operations before, during and after the faults.

use squall_analysis::outage::waits_for_elements;
use squall_clock::{Mono, Nanos};

use crate::measures::statistics::quantile;
use crate::run::run_record::RunRecord;

/// The latencies of one phase, sorted.
#[derive(Clone, Debug, Default)]
pub(crate) struct Latencies(Vec<Nanos>);

/// The latencies of served operations by the phase in which they were due.
#[derive(Clone, Debug, Default)]
pub(crate) struct PhaseLatencies {
    pub(crate) before: Latencies,
    pub(crate) during: Latencies,
    pub(crate) after: Latencies,
}

impl PhaseLatencies {
    pub(crate) fn of(record: &RunRecord) -> PhaseLatencies {
        let (first, last) = (record.first_fault().unwrap_or(Mono(u64::MAX)), record.faults_end());
        let mut phases = PhaseLatencies::default();
        for operation in record.history.iter().filter(|operation| operation.is_served()) {
            let phase = match record.due_at(operation) {
                at if at < first => &mut phases.before,
                at if at < last => &mut phases.during,
                _ => &mut phases.after,
            };
            // The time that a blocking pop waits at an empty queue says nothing about the server.
            phase.0.extend(record.latency_of(operation).filter(|_| !waits_for_elements(operation)));
        }
        for phase in [&mut phases.before, &mut phases.during, &mut phases.after] {
            phase.0.sort_unstable();
        }
        phases
    }
}

impl Latencies {
    /// `None` if no operation was served in this phase.
    pub(crate) fn quantile(&self, q: f64) -> Option<Nanos> {
        quantile(&self.0, q)
    }
}
