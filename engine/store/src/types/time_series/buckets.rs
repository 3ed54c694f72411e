//! Buckets: equal spans of time, of which a query or a compaction aggregates the samples.

use super::TimeSeries;
use super::aggregation::{Aggregation, Aggregator, between};
use super::chunk::{Sample, is_number};
use crate::budget::{Budget, OverBudget};

/// How time is divided.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Buckets {
    /// The length of a bucket in milliseconds; at least one.
    pub duration: u64,
    /// A time at which a bucket begins.
    pub align: u64,
}

impl Buckets {
    /// The start of the bucket that a time is in. The first bucket begins at zero at the earliest.
    #[inline]
    pub fn start_of(self, time: u64) -> u64 {
        let offset = self.align % self.duration;
        time.checked_sub(offset).map_or(0, |since| time - since % self.duration)
    }

    /// The start of the bucket behind the one that begins at `start`.
    pub fn next(self, start: u64) -> u64 {
        match self.align % self.duration {
            // The first bucket may be shorter.
            offset @ 1.. if start < offset => offset,
            _ => start.saturating_add(self.duration),
        }
    }
}

/// The samples of a query.
#[derive(Clone, Copy, Debug)]
pub struct Selection<'a> {
    /// Both included.
    pub from: u64,
    pub to: u64,
    /// Sorted. `None`: all.
    pub times: Option<&'a [u64]>,
    pub values: Option<(f64, f64)>,
}

impl Selection<'_> {
    pub fn all(from: u64, to: u64) -> Selection<'static> {
        Selection { from, to, times: None, values: None }
    }

    #[inline]
    pub fn has(&self, sample: &Sample) -> bool {
        self.times.is_none_or(|times| times.binary_search(&sample.time).is_ok())
            && self.values.is_none_or(|(min, max)| sample.value >= min && sample.value <= max)
    }
}

/// How a query aggregates.
#[derive(Clone, Copy, Debug)]
pub struct Grouping<'a> {
    pub buckets: Buckets,
    pub aggregations: &'a [Aggregation],
    /// Whether buckets without samples have a result if there is a sample before them and one after them.
    pub with_empty: bool,
    /// How many buckets are wanted.
    pub count: usize,
    /// Pays for empty buckets, and for repeated aggregations.
    pub budget: &'a Budget,
}

/// A bucket's start, with a result for each aggregation.
pub type Aggregated = (u64, Vec<f64>);

/// So many aggregations count as reading a series once: more than there are kinds.
const FREE_AGGREGATIONS: usize = 16;

/// The memory of a result with so many values, and of its reply.
pub fn row_bytes(values: usize) -> usize {
    40 + 24 * values
}

impl TimeSeries {
    /// Aggregates the selected samples in buckets, from the first one on.
    pub fn aggregate(
        &self,
        selection: &Selection<'_>,
        grouping: &Grouping<'_>,
    ) -> Result<Vec<Aggregated>, OverBudget> {
        if selection.from > selection.to {
            return Ok(Vec::new());
        }
        let mut run = Run::new(self, selection, grouping);
        for sample in self.samples(selection.from, selection.to).filter(|sample| selection.has(sample)) {
            run.push(sample)?;
            if run.results.len() >= grouping.count {
                run.results.truncate(grouping.count);
                return Ok(run.results);
            }
        }
        run.finish()?;
        run.results.truncate(grouping.count);
        Ok(run.results)
    }

    /// How many empty buckets there are at least between two times, if no sample is filtered out. Reads no sample between them.
    pub fn empty_buckets_min(&self, from: u64, to: u64, buckets: Buckets) -> usize {
        let Some((first, last)) = self.first_visible().zip(self.last()) else { return 0 };
        let span = last.time.min(to).saturating_sub(first.max(from));
        let samples: usize = self.chunks().map(|chunk| chunk.len()).sum();
        ((span / buckets.duration) as usize).saturating_sub(samples)
    }

    /// From which time on the last `grouping.count` buckets of a selection lie.
    pub fn start_of_last(&self, selection: &Selection<'_>, grouping: &Grouping<'_>) -> u64 {
        let Grouping { buckets, aggregations, count, .. } = *grouping;
        let back = |to| self.samples_back(selection.from, to).filter(|sample| selection.has(sample));
        let start = match grouping.with_empty {
            _ if count == usize::MAX => None,
            true => back(u64::MAX).next().map(|last| {
                let earlier = buckets.duration.saturating_mul(count.saturating_sub(1) as u64);
                buckets.start_of(last.time.min(selection.to)).saturating_sub(earlier)
            }),
            false => {
                let counts = |sample: &Sample| aggregations.iter().any(|each| each.counts(sample.value));
                let mut starts =
                    back(selection.to).filter(counts).map(|sample| buckets.start_of(sample.time));
                let last = starts.next();
                std::iter::successors(last, |later| starts.find(|start| start < later)).take(count).last()
            }
        };
        start.unwrap_or(0).max(selection.from)
    }

    /// Aggregates the samples of one bucket, as a compaction does; `None` if it has none.
    pub(super) fn aggregate_bucket(
        &self,
        start: u64,
        end: u64,
        aggregation: Aggregation,
    ) -> Option<Aggregator> {
        let mut state = Aggregator::new(aggregation);
        let is_weighted = aggregation == Aggregation::Twa;
        let before = start.checked_sub(1).filter(|_| is_weighted).and_then(|time| self.number_until(time));
        for sample in self.samples(start, end.saturating_sub(1)) {
            state.begin_line(before, sample, start);
            state.push(sample);
        }
        state.has_result().then_some(state)
    }
}

impl Aggregator {
    /// Lets the line of a weighted average begin at a time, if `sample` is its first number and `before` the one before.
    #[inline]
    fn begin_line(&mut self, before: Option<Sample>, sample: Sample, begin: u64) {
        if self.numbers == 0
            && self.aggregation == Aggregation::Twa
            && let Some(before) = before.filter(|_| is_number(&sample) && sample.time > begin)
        {
            self.area.push(between(before, sample, begin));
        }
    }
}

/// Aggregates samples as they come. Those that the selection's filters refuse do not exist for it, in its range or outside.
struct Run<'a> {
    series: &'a TimeSeries,
    selection: &'a Selection<'a>,
    grouping: &'a Grouping<'a>,
    /// The start of the current bucket, if it has samples.
    start: Option<u64>,
    /// The start of the first bucket after all samples so far. `None` before the first sample.
    gap: Option<u64>,
    states: Vec<Aggregator>,
    last_number: Option<Sample>,
    /// The number after `last_number`, once it has been looked for.
    next_number: Option<Option<Sample>>,
    results: Vec<Aggregated>,
}

impl<'a> Run<'a> {
    fn new(series: &'a TimeSeries, selection: &'a Selection<'a>, grouping: &'a Grouping<'a>) -> Run<'a> {
        let states = grouping.aggregations.iter().map(|aggregation| Aggregator::new(*aggregation)).collect();
        let looks_back =
            grouping.with_empty || !matches!(grouping.aggregations, [one] if *one != Aggregation::Twa);
        let earlier = selection.from.checked_sub(1).filter(|_| looks_back).into_iter();
        let earlier = earlier.flat_map(|time| series.samples_back(0, time));
        let mut earlier = earlier.filter(|sample| selection.has(sample)).peekable();
        let gap = earlier.peek().map(|_| grouping.buckets.start_of(selection.from));
        let last_number = earlier.find(is_number);
        Run {
            series,
            selection,
            grouping,
            start: None,
            gap,
            states,
            last_number,
            next_number: None,
            results: Vec::new(),
        }
    }

    #[inline]
    fn push(&mut self, sample: Sample) -> Result<(), OverBudget> {
        // Most samples are in the bucket of the one before, which spares two divisions.
        let current = self.start.filter(|_| self.gap.is_some_and(|gap| sample.time < gap));
        let start = current.unwrap_or_else(|| self.grouping.buckets.start_of(sample.time));
        if let charged @ 1.. = self.states.len().saturating_sub(FREE_AGGREGATIONS) {
            self.grouping.budget.spend_steps(charged)?;
            self.grouping.budget.spend_bytes(if self.start == Some(start) {
                0
            } else {
                row_bytes(charged)
            })?;
        }
        if self.start != Some(start) {
            if is_number(&sample) {
                self.next_number = Some(Some(sample));
            }
            self.close();
            self.fill(start)?;
            (self.start, self.gap) = (Some(start), Some(self.grouping.buckets.next(start)));
        }
        for state in &mut self.states {
            state.begin_line(self.last_number, sample, start.max(self.selection.from));
            state.push(sample);
        }
        if is_number(&sample) {
            (self.last_number, self.next_number) = (Some(sample), None);
        }
        Ok(())
    }

    fn finish(&mut self) -> Result<(), OverBudget> {
        self.close();
        let end = self.selection.to.saturating_add(1);
        if self.grouping.with_empty && self.selected_from(end).next().is_some() {
            self.fill(end)?;
        }
        Ok(())
    }

    fn selected_from(&self, time: u64) -> impl Iterator<Item = Sample> {
        self.series.samples(time, u64::MAX).filter(|sample| self.selection.has(sample))
    }

    /// Ends the current bucket.
    fn close(&mut self) {
        let Some(start) = self.start.take() else { return };
        if self.grouping.with_empty || self.states.iter().any(Aggregator::has_result) {
            self.report(start);
        }
        self.states.iter_mut().for_each(|state| *state = Aggregator::new(state.aggregation));
    }

    /// Adds the buckets without samples that begin before `end`.
    fn fill(&mut self, end: u64) -> Result<(), OverBudget> {
        let Grouping { buckets, aggregations, with_empty, count, budget } = *self.grouping;
        let Some(mut start) = self.gap.filter(|_| with_empty) else { return Ok(()) };
        let len = end.saturating_sub(start).div_ceil(buckets.duration) as usize;
        let len = len.min(count.saturating_sub(self.results.len()));
        budget.spend_bytes(len.saturating_mul(row_bytes(aggregations.len())))?;
        while start < end && self.results.len() < count {
            self.report(start);
            start = buckets.next(start);
        }
        Ok(())
    }

    fn report(&mut self, start: u64) {
        let before = self.last_number.map_or(f64::NAN, |last| last.value);
        let len = self.states.len();
        let result = |at: usize| match self.states[at] {
            state if state.aggregation == Aggregation::Twa => self.weighted_average(state, start),
            state if state.has_result() => state.result(),
            state => Aggregator::of_empty(state.aggregation, before),
        };
        let values = (0..len).map(result).collect();
        self.results.push((start, values));
    }

    /// The line goes on towards the next number, up to where the bucket or the query ends.
    fn weighted_average(&mut self, mut state: Aggregator, start: u64) -> f64 {
        let Some(last) = self.last_number else { return f64::NAN };
        let next = self.next_number.unwrap_or_else(|| self.selected_from(last.time + 1).find(is_number));
        self.next_number = Some(next);
        let end = self.grouping.buckets.next(start).min(self.selection.to);
        if let Some(next) = next.filter(|_| last.time < end) {
            if !state.has_result() {
                state.area.push(between(last, next, start.max(self.selection.from)));
            }
            state.area.push(between(last, next, end));
        }
        state.result()
    }
}
