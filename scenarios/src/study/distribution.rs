//! The distributions of a study: of an outcome over the seeds, and of the samples within runs.
//!
//! A run may have millions of samples. They are rounded to three significant digits and counted, so the counts of
//! runs and of shards add up in any order.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use squall_clock::Nanos;
use squall_runner::measures::Measures;
use squall_runner::measures::samples::{SampleKind, Series};

/// What the samples within a run are. All are times.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub(super) enum Quantity {
    Latency,
    Staleness,
    /// At this replica.
    Lag(String),
    Outage,
    Failover,
    /// For each read that was fresh, and for each stale one: the time since the last write was acknowledged.
    DelayOfFreshReads,
    DelayOfStaleReads,
}

/// How often each time occurs, by its nanoseconds.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct TimeCounts(BTreeMap<u64, u64>);

/// Values in ascending order, each with how often it occurs. There is at least one.
pub(super) struct Distribution(Vec<(f64, u64)>);

impl Quantity {
    fn of(series: &Series) -> Quantity {
        match series.kind {
            SampleKind::Latency => Quantity::Latency,
            SampleKind::Staleness => Quantity::Staleness,
            SampleKind::Lag => Quantity::Lag(series.node.clone().unwrap_or_default()),
            SampleKind::Outage => Quantity::Outage,
            SampleKind::Failover => Quantity::Failover,
        }
    }

    /// `None` for the times of reads, which are drawn as one curve instead.
    pub(super) fn words(&self) -> Option<QuantityWords> {
        let (name, cases, meaning) = match self {
            Quantity::Latency => (
                "latency".to_owned(),
                "operations",
                "the time from when an operation was due until its reply or its timeout",
            ),
            Quantity::Staleness => (
                "staleness".to_owned(),
                "stale reads",
                "for how long the value of a read had been overwritten",
            ),
            Quantity::Lag(replica) => (
                format!("lag of {replica}"),
                "writes",
                "the time from a write at the primary until this replica has applied it",
            ),
            Quantity::Outage => (
                "outage length".to_owned(),
                "outages",
                "the time for which a client waited to be served by a shard",
            ),
            Quantity::Failover => (
                "failover time".to_owned(),
                "failovers",
                "the time from the end of a primary's service to its successor's first acknowledged write",
            ),
            Quantity::DelayOfFreshReads | Quantity::DelayOfStaleReads => return None,
        };
        Some(QuantityWords { name, cases, meaning })
    }
}

/// How tables and figures speak of a quantity.
pub(super) struct QuantityWords {
    pub(super) name: String,
    /// What has one sample each, in the plural.
    pub(super) cases: &'static str,
    pub(super) meaning: &'static str,
}

/// The word that the measures which are taken from these samples have in their names.
pub(super) fn keyword(kind: SampleKind) -> &'static str {
    match kind {
        SampleKind::Latency => "latency",
        SampleKind::Staleness => "stale",
        SampleKind::Lag => "lag",
        SampleKind::Outage => "outage",
        SampleKind::Failover => "failover",
    }
}

/// Counts the samples of these kinds in a run.
pub(super) fn count_samples(measures: &Measures, kinds: &[SampleKind]) -> Vec<(Quantity, TimeCounts)> {
    let wanted = measures.samples.iter().filter(|series| kinds.contains(&series.kind));
    let count = |series: &Series| {
        // Most reads are fresh, and their zeros would flatten the rest. The curve of fresh reads has their share.
        let is_shown = |time: &Nanos| series.kind != SampleKind::Staleness || *time > Nanos::ZERO;
        (Quantity::of(series), TimeCounts::of(series.values.iter().copied().filter(is_shown)))
    };
    let mut counted = Vec::from_iter(wanted.map(count));
    if kinds.contains(&SampleKind::Staleness) {
        for (quantity, is_stale) in
            [(Quantity::DelayOfFreshReads, false), (Quantity::DelayOfStaleReads, true)]
        {
            let reads = measures.reads_after_writes.iter().filter(|read| read.1 == is_stale);
            counted.push((quantity, TimeCounts::of(reads.map(|(delay, _)| *delay))));
        }
    }
    counted.retain(|(_, counts)| !counts.0.is_empty());
    counted
}

impl TimeCounts {
    fn of(times: impl Iterator<Item = Nanos>) -> TimeCounts {
        let mut counts = BTreeMap::new();
        for Nanos(nanos) in times {
            let step = 10_u64.pow(nanos.checked_ilog10().unwrap_or(0).saturating_sub(2));
            *counts.entry((nanos + step / 2) / step * step).or_default() += 1;
        }
        TimeCounts(counts)
    }

    pub(super) fn add(&mut self, other: &TimeCounts) {
        for (nanos, count) in other.iter() {
            *self.0.entry(nanos).or_default() += count;
        }
    }

    /// Each time in nanoseconds with its count, in ascending order.
    pub(super) fn iter(&self) -> impl Iterator<Item = (u64, u64)> {
        self.0.iter().map(|(nanos, count)| (*nanos, *count))
    }

    pub(super) fn total(&self) -> Total {
        let sum = self.iter().map(|(nanos, count)| u128::from(nanos) * u128::from(count)).sum();
        Total { count: self.0.values().sum(), nanos: sum }
    }

    /// In seconds.
    pub(super) fn distribution(&self) -> Option<Distribution> {
        Distribution::of(self.iter().map(|(nanos, count)| (nanos as f64 / 1e9, count)))
    }
}

/// The number of samples in a run, and their sum.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(super) struct Total {
    pub(super) count: u64,
    pub(super) nanos: u128,
}

impl Distribution {
    pub(super) fn of(values: impl Iterator<Item = (f64, u64)>) -> Option<Distribution> {
        let mut values = Vec::from_iter(values);
        values.sort_by(|one, other| one.0.total_cmp(&other.0));
        (!values.is_empty()).then_some(Distribution(values))
    }

    pub(super) fn values(&self) -> impl Iterator<Item = (f64, u64)> {
        self.0.iter().copied()
    }

    pub(super) fn count(&self) -> u64 {
        self.values().map(|(_, count)| count).sum()
    }

    pub(super) fn least(&self) -> f64 {
        self.0[0].0
    }

    pub(super) fn most(&self) -> f64 {
        self.0[self.0.len() - 1].0
    }

    /// Each value with the share of all that are not above it, from 0 to 1.
    pub(super) fn cumulative(&self) -> impl Iterator<Item = (f64, f64)> {
        let total = self.count() as f64;
        self.values().scan(0, move |so_far, (value, count)| {
            *so_far += count;
            Some((value, *so_far as f64 / total))
        })
    }

    /// The least value that this share of all does not exceed.
    pub(super) fn quantile(&self, share: f64) -> f64 {
        self.cumulative().find(|(_, reached)| *reached >= share).map_or(self.most(), |(value, _)| value)
    }

    pub(super) fn without_zeros(&self) -> Option<Distribution> {
        Distribution::of(self.values().filter(|(value, _)| *value > 0.0))
    }
}
