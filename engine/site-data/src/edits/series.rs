//! Edits of time series. A sample is named by its time. The empty name stands for options, labels and rules.
//!
//! Samples beyond the retention are dropped a chunk at a time, and chunks differ between sites. So a site
//! refuses a change that would show such samples again.

use squall_site::{Operation, Segment};
use squall_store::time_series::{Sample, TimeSeries};
use squall_store::{Collection, EncodingLimits, rdb};

use super::{Edits, Type, dump, number_in, push, remove_numbered};

/// Encodes the sample with this time, after the series has taken it. The edit holds the stored value, so the
/// other sites need not apply the policy for duplicates.
pub(super) fn put_sample(edits: &mut Edits, series: &mut TimeSeries, time: u64) {
    if align_rules(edits, series)
        && let Some(sample) = series.last_until(time).filter(|sample| sample.time == time)
    {
        push_sample(edits, sample);
    }
}

/// Encodes all samples of a series, in order to add them to another one.
pub(super) fn put_samples(edits: &mut Edits, series: &TimeSeries) {
    series.samples(0, u64::MAX).for_each(|sample| push_sample(edits, sample));
}

fn push_sample(edits: &mut Edits, Sample { time, value }: Sample) {
    push(edits, Type::Series, &[Segment::Name(&time.to_be_bytes())], Operation::Put(&value.to_be_bytes()));
}

/// Encodes the removal of the samples between two times, before the series loses them.
pub(super) fn remove_samples(edits: &mut Edits, series: &TimeSeries, from: u64, to: u64) {
    remove_numbered(edits, Type::Series, series.samples(from, to).map(|sample| sample.time));
}

/// Encodes the options, labels and rules of a series, after a change of anything but samples and the
/// retention.
pub(super) fn put_settings(edits: &mut Edits, series: &mut TimeSeries) {
    if align_rules(edits, series) {
        let settings = dump(series.settings().into_value());
        push(edits, Type::Series, &[Segment::Name(b"")], Operation::Put(&settings));
    }
}

/// Gives the rules the state that follows from the samples, as the other sites do after each edit. Returns
/// false if the series has to be sent whole, as when a bucket is longer than the retention and so lacks
/// samples.
pub(super) fn align_rules(edits: &mut Edits, series: &mut TimeSeries) -> bool {
    edits.list.take_if(|_| !series.keeps_open_buckets());
    if edits.list.is_some() {
        series.align_rules();
    }
    edits.list.is_some()
}

/// Applies an edit to a series. Returns `None` if the edit is malformed.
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

/// Adds to `series` the samples at the times that only `other` has.
pub(super) fn unite(series: &mut TimeSeries, other: &TimeSeries) {
    for sample in other.samples(0, u64::MAX) {
        if !has_sample(series, sample.time) {
            series.put(sample);
        }
    }
    series.align_rules();
}
