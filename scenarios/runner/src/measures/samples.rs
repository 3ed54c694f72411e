//! The samples from which measures take a maximum or a quantile. Studies draw their distributions.

use squall_clock::Nanos;

use super::checked_run::Results;

/// What the samples of a series are. All are times.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum SampleKind {
    /// The latency of each operation, from the time at which it was due. One that has timed out counts with its wait.
    Latency,
    /// The age of each read of a register: the time since its value was overwritten, or zero if it was fresh.
    Staleness,
    /// The lag of each write at one replica.
    Lag,
    /// The length of each outage of a client at a shard.
    Outage,
    /// The time of each failover.
    Failover,
}

/// The samples of one kind in one run.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Series {
    pub kind: SampleKind,
    /// For the lag: the replica.
    pub node: Option<String>,
    /// In ascending order, and never empty.
    pub values: Vec<Nanos>,
}

impl SampleKind {
    pub const ALL: [SampleKind; 5] = [
        SampleKind::Latency,
        SampleKind::Staleness,
        SampleKind::Lag,
        SampleKind::Outage,
        SampleKind::Failover,
    ];
}

/// The series of those checkers that have run.
pub(super) fn series_of(results: &Results) -> Vec<Series> {
    let mut all = Vec::new();
    let mut add = |kind, node: Option<&String>, mut values: Vec<Nanos>| {
        values.sort();
        if !values.is_empty() {
            all.push(Series { kind, node: node.cloned(), values });
        }
    };
    if let Some(phases) = results.latencies.get() {
        let waits = phases.before.waits().chain(phases.during.waits()).chain(phases.after.waits());
        add(SampleKind::Latency, None, waits.collect());
    }
    if let Some(reads) = results.reads.get() {
        let mut ages: Vec<Nanos> = reads.stale.iter().map(|(_, age)| *age).collect();
        ages.resize(reads.reads as usize, Nanos::ZERO);
        add(SampleKind::Staleness, None, ages);
    }
    for (node, lag) in results.lag.get().into_iter().flat_map(|lag| &lag.replicas) {
        add(SampleKind::Lag, Some(node), lag.of_writes.clone());
    }
    add(SampleKind::Outage, None, results.outages.get().map(|all| all.lengths.clone()).unwrap_or_default());
    add(SampleKind::Failover, None, results.failovers.get().cloned().unwrap_or_default());
    all
}
