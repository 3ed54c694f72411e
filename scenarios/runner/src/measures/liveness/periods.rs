//! A set of times, with quick answers about any window.

use std::ops::Range;

use squall_clock::{Mono, Nanos};

/// Periods in order, none of which overlap. Each comes with the total length of those before it.
pub(super) struct Periods(Vec<(Range<Mono>, Nanos)>);

impl Periods {
    pub(super) fn union(periods: impl IntoIterator<Item = Range<Mono>>) -> Periods {
        let mut sorted = Vec::from_iter(periods);
        sorted.sort_by_key(|period| period.start);
        let mut merged: Vec<(Range<Mono>, Nanos)> = Vec::new();
        for period in sorted {
            match merged.last_mut() {
                Some((last, _)) if period.start <= last.end => last.end = last.end.max(period.end),
                Some((last, before)) => {
                    let total = *before + last.end.since(last.start);
                    merged.push((period, total));
                }
                None => merged.push((period, Nanos::ZERO)),
            }
        }
        Periods(merged)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = Range<Mono>> {
        self.0.iter().map(|(period, _)| period.clone())
    }

    /// All other times. An instant between two of them still keeps them apart.
    pub(super) fn complement(&self) -> Periods {
        let starts =
            [Mono(0)].into_iter().chain(self.iter().map(|period| Mono(period.end.0.saturating_add(1))));
        let ends = self.iter().map(|period| period.start).chain([Mono(u64::MAX)]);
        Periods::union(starts.zip(ends).map(|(start, end)| start..end).filter(|gap| !gap.is_empty()))
    }

    /// The longest part of `window` that one period covers.
    pub(super) fn longest_within(&self, window: Range<Mono>) -> Nanos {
        let overlap = |period: Range<Mono>| period.end.min(window.end).since(period.start.max(window.start));
        self.iter().map(overlap).max().unwrap_or_default()
    }

    /// How much of `window` the periods cover.
    pub(super) fn time_within(&self, window: Range<Mono>) -> Nanos {
        Nanos(self.time_before(window.end).0.saturating_sub(self.time_before(window.start).0))
    }

    pub(super) fn touches(&self, window: Range<Mono>) -> bool {
        self.last_begun_by(window.end).is_some_and(|(period, _)| window.start <= period.end)
    }

    fn time_before(&self, at: Mono) -> Nanos {
        let Some((period, before)) = self.last_begun_by(at) else { return Nanos::ZERO };
        *before + period.end.min(at).since(period.start)
    }

    fn last_begun_by(&self, at: Mono) -> Option<&(Range<Mono>, Nanos)> {
        self.0[..self.0.partition_point(|(period, _)| period.start <= at)].last()
    }
}
