//! Compactions: a series whose buckets are aggregated into another one. Its last bucket is kept as the state of an
//! aggregation, until a sample behind it comes. Samples that come late, and those that are deleted, have their buckets
//! aggregated anew.

use std::sync::Arc;

use super::TimeSeries;
use super::aggregation::{Aggregation, Aggregator, between};
use super::buckets::Buckets;
use super::chunk::{Sample, is_number};
use crate::Db;

#[derive(Clone, Debug)]
pub struct Rule {
    /// The key of the series with the results.
    pub target: Arc<[u8]>,
    pub buckets: Buckets,
    pub aggregation: Aggregation,
    /// The start of the last bucket. `None`: no sample has been appended since the rule was created.
    pub(super) start: Option<u64>,
    pub(super) state: Aggregator,
    /// The state is known to be that of all samples of the last bucket.
    pub(super) is_aligned: bool,
}

/// What has to happen to the target of a rule.
#[derive(Clone, PartialEq, Debug)]
pub enum Compacted {
    /// The result of a bucket.
    Sample(Sample),
    /// Buckets without samples; both included.
    Deleted(u64, u64),
}

/// What has to happen to which key.
pub type CompactedTargets = Vec<(Arc<[u8]>, Compacted)>;

impl Rule {
    pub fn new(target: &[u8], buckets: Buckets, aggregation: Aggregation) -> Rule {
        Rule {
            target: target.into(),
            buckets,
            aggregation,
            start: None,
            state: Aggregator::new(aggregation),
            is_aligned: false,
        }
    }

    /// The result of the last bucket so far.
    pub fn latest(&self) -> Option<Sample> {
        self.start.filter(|_| self.state.has_result()).map(|time| Sample { time, value: self.state.result() })
    }

    /// Takes a sample behind all others; `last` is the one before. Returns the result of the bucket that this ends.
    fn push(&mut self, last: Option<Sample>, sample: Sample) -> Option<Sample> {
        // The line of a weighted average only goes through numbers, so only a number ends its bucket.
        let is_weighted = self.aggregation == Aggregation::Twa;
        if is_weighted && sample.value.is_nan() {
            return None;
        }
        let last = if is_weighted {
            last.filter(|last| !last.value.is_nan()).or(self.state.area.last)
        } else {
            last
        };
        let start = self.buckets.start_of(sample.time);
        let mut ended = None;
        if self.start != Some(start) {
            if let (Some(old), Some(last)) = (self.start, last) {
                if is_weighted {
                    self.state.area.push(between(last, sample, self.buckets.next(old)));
                }
                ended = self.latest();
            }
            // Without a start, the state may have samples of the series' last bucket.
            let last_start = last.map(|last| self.buckets.start_of(last.time));
            if self.start.is_some() || last_start != Some(start) {
                self.state = Aggregator::new(self.aggregation);
            }
            self.start = Some(start);
            if let Some(last) =
                last.filter(|_| is_weighted && sample.time > start && !self.state.has_result())
            {
                self.state.area.push(between(last, sample, start));
            }
        }
        self.state.push(sample);
        ended
    }
}

/// Which values an aggregation keeps besides its result does not matter.
impl PartialEq for Rule {
    fn eq(&self, other: &Rule) -> bool {
        let latest = |rule: &Rule| rule.latest().map(|latest| (latest.time, latest.value.to_bits()));
        (&self.target, self.buckets, self.aggregation, latest(self))
            == (&other.target, other.buckets, other.aggregation, latest(other))
    }
}

/// The rule that fills the series at `key`, if there is one, and the key of its source.
pub fn filling_rule<'d>(db: &'d Db, key: &[u8]) -> Option<(&'d [u8], &'d Rule)> {
    let lookup = |key: &[u8]| db.lookup(key)?.collection::<TimeSeries>();
    let source = lookup(key)?.source.as_deref()?;
    let rule = lookup(source)?.rules().iter().find(|rule| *rule.target == *key)?;
    Some((source, rule))
}

impl TimeSeries {
    pub fn rules(&self) -> &[Rule] {
        &self.rules
    }

    pub fn rules_mut(&mut self) -> &mut Vec<Rule> {
        &mut self.rules
    }

    /// Whether the retention is so long that the last bucket of each rule has all its samples.
    pub fn keeps_open_buckets(&self) -> bool {
        let retention = self.options.retention;
        retention == 0 || self.rules.iter().all(|rule| rule.buckets.duration <= retention)
    }

    /// Gives each rule the state that follows from the samples, whenever it was created and in whichever order they came.
    pub fn align_rules(&mut self) {
        let (keeps_all, mut rules) = (self.keeps_open_buckets(), std::mem::take(&mut self.rules));
        for rule in &mut rules {
            let is_weighted = rule.aggregation == Aggregation::Twa;
            if !rule.is_aligned || rule.start.is_none() || is_weighted || !keeps_all {
                let newest = if is_weighted { self.number_until(u64::MAX) } else { self.last() };
                rule.start = newest.map(|last| rule.buckets.start_of(last.time));
                let state = |start| self.aggregate_bucket(start, rule.buckets.next(start), rule.aggregation);
                rule.state = rule.start.and_then(state).unwrap_or(Aggregator::new(rule.aggregation));
                rule.is_aligned = true;
            }
        }
        self.rules = rules;
    }

    /// Makes rules begin anew whose state, read from outside, is about samples that the series does not have.
    pub(super) fn restart_rules_ahead(&mut self) {
        let last = self.last().map(|last| last.time);
        for rule in &mut self.rules {
            if rule.start.max(rule.state.area.last.map(|sample| sample.time)) > last {
                (rule.start, rule.state) = (None, Aggregator::new(rule.aggregation));
            }
        }
    }

    /// Tells the rules of a sample that was appended; `last` is the one before. Returns what has to happen to their targets.
    pub(super) fn compact_appended(&mut self, last: Option<Sample>, sample: Sample) -> CompactedTargets {
        let ended = |rule: &mut Rule| {
            let ended = rule.push(last, sample)?;
            Some((rule.target.clone(), Compacted::Sample(ended)))
        };
        self.rules.iter_mut().filter_map(ended).collect()
    }

    /// The same after samples between two times were changed or deleted.
    pub(super) fn compact_changed(&mut self, from: u64, to: u64) -> CompactedTargets {
        let mut rules = std::mem::take(&mut self.rules);
        let mut compacted = Vec::new();
        for rule in &mut rules {
            let newest =
                if rule.aggregation == Aggregation::Twa { self.number_until(u64::MAX) } else { self.last() };
            let new_last = newest.map(|last| rule.buckets.start_of(last.time));
            let last = rule.start.or(new_last).unwrap_or(u64::MAX);
            let (first, end) = (rule.buckets.start_of(from), rule.buckets.start_of(to));
            // Buckets within the range are empty, since their samples were deleted. So only those at its ends are read.
            if rule.buckets.next(first) < end.min(last) {
                let within = (rule.buckets.next(first), end.min(last) - 1);
                compacted.push((rule.target.clone(), Compacted::Deleted(within.0, within.1)));
            }
            for start in [Some(first), Some(end).filter(|end| *end != first)].into_iter().flatten() {
                if start < last {
                    compacted.push((rule.target.clone(), self.recompacted(rule, start)));
                }
            }
            if end >= last {
                // If nothing is left of the last bucket, the one before is open again, and leaves the target.
                let state = new_last.and_then(|start| {
                    self.aggregate_bucket(start, rule.buckets.next(start), rule.aggregation)
                });
                if rule.start.is_some_and(|start| new_last.is_none_or(|last| last < start)) {
                    let open = Compacted::Deleted(new_last.unwrap_or(last), rule.buckets.next(last) - 1);
                    compacted.push((rule.target.clone(), open));
                } else if rule.start.is_some() && new_last > rule.start {
                    // A number has come late, after the last one and before a NaN. It ends the bucket of a weighted average.
                    compacted.push((rule.target.clone(), self.recompacted(rule, last)));
                }
                rule.start = rule.start.and(new_last);
                rule.state = state.unwrap_or(Aggregator::new(rule.aggregation));
            }
        }
        self.rules = rules;
        compacted
    }

    fn recompacted(&self, rule: &Rule, start: u64) -> Compacted {
        let end = rule.buckets.next(start);
        let Some(mut state) = self.aggregate_bucket(start, end, rule.aggregation) else {
            return Compacted::Deleted(start, end - 1);
        };
        if let (Some(last), Some(next)) = (state.area.last, self.samples(end, u64::MAX).find(is_number)) {
            state.area.push(between(last, next, end));
        }
        Compacted::Sample(Sample { time: start, value: state.result() })
    }
}
