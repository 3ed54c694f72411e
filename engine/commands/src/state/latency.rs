//! Histograms of the duration of commands, and the events that exceeded `latency-monitor-threshold`.

use std::collections::{BTreeMap, VecDeque};

use squall_clock::{Nanos, Now};

use crate::table::{CommandId, Flag, Row};
use crate::{Config, Dataset};

/// The event of deleting expired keys.
pub const EXPIRE_CYCLE: &str = "expire-cycle";

/// Samples kept per event.
const SAMPLES_MAX: usize = 160;
/// Powers of two, up to about an hour.
const BUCKETS: usize = 32;

/// Counts durations: bucket `i` has those below 2^i microseconds that are not in a lower bucket.
#[derive(Clone, Default, PartialEq, Debug)]
pub struct Histogram {
    buckets: [u64; BUCKETS],
}

impl Histogram {
    fn record(&mut self, usec: u64) {
        let bucket = (u64::BITS - usec.leading_zeros()) as usize;
        self.buckets[bucket.min(BUCKETS - 1)] += 1;
    }

    /// An upper bound, in microseconds, for the fastest `percent` of the calls.
    pub fn percentile(&self, percent: f64) -> u64 {
        let wanted = (self.count() as f64 * percent / 100.0).ceil() as u64;
        let mut seen = 0;
        let bucket = self.buckets.iter().position(|count| {
            seen += count;
            seen >= wanted.max(1)
        });
        1 << bucket.unwrap_or(0)
    }

    pub fn count(&self) -> u64 {
        self.buckets.iter().sum()
    }

    /// The upper bound in microseconds of each bucket that is not empty, and the number of calls below it.
    pub fn cumulative(&self) -> impl Iterator<Item = (u64, u64)> {
        let used = self.buckets.iter().enumerate().filter(|(_, count)| **count > 0);
        used.scan(0, |total, (bucket, count)| {
            *total += count;
            Some((1 << bucket, *total))
        })
    }
}

/// The latest sample of an event.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct LatestDelay {
    pub event: &'static str,
    pub last_second: u64,
    pub last_ms: u64,
    pub max_ms: u64,
}

/// Samples of one event: a Unix time in seconds and a duration in milliseconds.
#[derive(Clone, Default, PartialEq, Debug)]
#[doc(hidden)]
pub struct DelayHistory {
    pub samples: VecDeque<(u64, u64)>,
    pub max_ms: u64,
}

/// Histograms and events.
#[derive(Clone, Default, PartialEq, Debug)]
pub struct LatencyMonitor {
    /// Indexed by the row's id. `None` until the command is called.
    histograms: Vec<Option<Box<Histogram>>>,
    pub(crate) events: BTreeMap<&'static str, DelayHistory>,
}

impl LatencyMonitor {
    /// Records the duration of a command.
    #[inline(always)]
    pub(crate) fn record_command(&mut self, usec: u64, row: &Row, config: &Config, now: Now) {
        if config.latency_tracking {
            self.histogram_mut(row.id).record(usec);
        }
        let threshold = config.latency_monitor_threshold_ms;
        if threshold != 0 && usec / 1000 >= threshold {
            let is_fast = row.command.flags.has(Flag::Fast);
            self.add_sample(if is_fast { "fast-command" } else { "command" }, usec / 1000, now);
        }
    }

    #[inline(always)]
    fn histogram_mut(&mut self, id: CommandId) -> &mut Histogram {
        let index = usize::from(id.0);
        if index >= self.histograms.len() {
            self.histograms.resize(index + 1, None);
        }
        self.histograms[index].get_or_insert_default()
    }

    /// Records the duration of an event, if it reaches the threshold.
    pub fn record_delay(&mut self, event: &'static str, took: Nanos, data: &Dataset) {
        if (1..=took.as_millis()).contains(&data.config.latency_monitor_threshold_ms) {
            self.add_sample(event, took.as_millis(), data.now);
        }
    }

    /// Samples within one second are merged into the longest.
    fn add_sample(&mut self, name: &'static str, ms: u64, now: Now) {
        let event = self.events.entry(name).or_default();
        event.max_ms = event.max_ms.max(ms);
        let second = now.unix_seconds();
        match event.samples.back_mut() {
            Some((last, longest)) if *last == second => *longest = ms.max(*longest),
            _ => event.samples.push_back((second, ms)),
        }
        if event.samples.len() > SAMPLES_MAX {
            event.samples.pop_front();
        }
    }

    pub(crate) fn take_histogram(&mut self, id: CommandId) -> Option<Box<Histogram>> {
        self.histograms.get_mut(usize::from(id.0))?.take()
    }

    pub(crate) fn add_histogram(&mut self, id: CommandId, other: &Histogram) {
        for (sum, count) in self.histogram_mut(id).buckets.iter_mut().zip(other.buckets) {
            *sum += count;
        }
    }

    /// Adds what another shard has recorded.
    pub(crate) fn merge(&mut self, other: &LatencyMonitor) {
        for (id, histogram) in other.histograms() {
            self.add_histogram(id, histogram);
        }
        self.add_events(&other.events);
    }

    pub(crate) fn add_events(&mut self, events: &BTreeMap<&'static str, DelayHistory>) {
        for (name, history) in events {
            let event = self.events.entry(name).or_default();
            let mut samples: Vec<_> = event.samples.iter().chain(&history.samples).copied().collect();
            samples.sort_by(|one, other| other.cmp(one));
            samples.dedup_by_key(|(second, _)| *second);
            event.samples = samples.into_iter().take(SAMPLES_MAX).rev().collect();
            event.max_ms = event.max_ms.max(history.max_ms);
        }
    }

    pub fn delays(&self) -> impl Iterator<Item = LatestDelay> {
        self.events.iter().map(|(event, delays)| {
            let (last_second, last_ms) = delays.samples.back().copied().unwrap_or_default();
            LatestDelay { event, last_second, last_ms, max_ms: delays.max_ms }
        })
    }

    pub fn histograms(&self) -> impl Iterator<Item = (CommandId, &Histogram)> {
        let numbered = (0..).map(CommandId).zip(&self.histograms);
        numbered.filter_map(|(id, histogram)| Some((id, histogram.as_deref()?)))
    }

    /// `CONFIG RESETSTAT`.
    pub fn reset_histograms(&mut self) {
        self.histograms.clear();
    }
}
