//! Edits of time series. A sample is named by its time. The empty name stands for options, labels and rules.
//!
//! Samples beyond the retention are dropped a chunk at a time, and chunks differ between sites. So a change that would
//! show such samples again sends the whole series.

use squall_site::{Operation, Segment};
use squall_store::time_series::{CompactedTargets, Sample, TimeSeries};
use squall_store::{Collection, EncodingLimits, rdb};

use super::{Edits, Type, dump, number_in};

impl Edits {
    /// After the series has taken a sample with this time.
    pub fn put_sample(&mut self, series: &mut TimeSeries, time: u64) {
        if self.align_rules(series)
            && let Some(sample) = series.last_until(time).filter(|sample| sample.time == time)
        {
            self.push_sample(sample);
        }
    }

    pub(super) fn put_samples(&mut self, series: &TimeSeries) {
        series.samples(0, u64::MAX).for_each(|sample| self.push_sample(sample));
    }

    fn push_sample(&mut self, Sample { time, value }: Sample) {
        self.push(Type::Series, &[Segment::Name(&time.to_be_bytes())], Operation::Put(&value.to_be_bytes()));
    }

    /// Deletes as [`TimeSeries::delete`] does.
    pub fn delete_samples(
        &mut self,
        series: &mut TimeSeries,
        from: u64,
        to: u64,
    ) -> (usize, CompactedTargets) {
        if self.are_wanted() {
            self.remove_numbered(Type::Series, series.samples(from, to).map(|sample| sample.time));
        }
        if series.options.retention > 0 && series.last().is_some_and(|last| (from..=to).contains(&last.time))
        {
            self.give_up();
        }
        let deleted = series.delete(from, to);
        // A concurrent series may have a retention, and end with one of these samples.
        self.fit_one_value |= deleted.0 > 0;
        self.align_rules(series);
        deleted
    }

    /// After a change of anything but samples and the retention.
    pub fn put_settings(&mut self, series: &mut TimeSeries) {
        if self.align_rules(series) {
            self.push(
                Type::Series,
                &[Segment::Name(b"")],
                Operation::Put(&dump(series.settings().into_value())),
            );
        }
    }

    /// False if edits are not wanted, or if the state of the rules does not follow from the samples.
    fn align_rules(&mut self, series: &mut TimeSeries) -> bool {
        self.list.take_if(|_| !series.keeps_open_buckets());
        if self.are_wanted() {
            series.align_rules();
        }
        self.are_wanted()
    }
}

pub(super) fn apply(
    series: &mut TimeSeries,
    path: &[Segment<'_>],
    operation: Operation<'_>,
    limits: &EncodingLimits,
) -> Option<()> {
    let [Segment::Name(name)] = path else { return None };
    match (number_in(name).filter(|time| i64::try_from(*time).is_ok()), operation) {
        (None, Operation::Put(payload)) => {
            series.take_settings(TimeSeries::downcast_mut(&mut rdb::restore(payload, limits).ok()?)?)
        }
        (Some(time), Operation::Put(value)) => {
            series.put(Sample { time, value: f64::from_bits(number_in(value)?) })
        }
        (Some(time), Operation::Remove) => drop(series.delete(time, time)),
        _ => return None,
    }
    series.align_rules();
    Some(())
}

pub(super) fn has_sample(series: &TimeSeries, time: u64) -> bool {
    series.last_until(time).is_some_and(|sample| sample.time == time)
}

pub(super) fn unite(series: &mut TimeSeries, other: &TimeSeries) {
    for sample in other.samples(0, u64::MAX) {
        if !has_sample(series, sample.time) {
            series.put(sample);
        }
    }
    series.align_rules();
}
