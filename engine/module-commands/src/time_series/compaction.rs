//! What a change of a series means for the targets of its rules. A rule is in force while its target names the series as its
//! source, so that deleting, copying or replacing either key ends it.

use squall_config::EventClass;
use squall_dataset::edits::{Edit, Edits};
use squall_dataset::{CommandError, Dataset};
use squall_store::time_series::{
    self, Added, Compacted, CompactedTargets, DuplicatePolicy, Rule, TimeSeries,
};

/// Whether the target of a rule names this key as its source.
pub(super) fn is_in_force(data: &Dataset, db: usize, key: &[u8], target: &[u8]) -> bool {
    let target = data.keyspace.db(db).lookup(target).and_then(|entry| entry.collection::<TimeSeries>());
    target.is_some_and(|target| target.source.as_deref() == Some(key))
}

/// The rule that fills a series, if there is one.
pub(super) fn filling_rule<'d>(data: &'d Dataset, db: usize, key: &[u8]) -> Option<(&'d [u8], &'d Rule)> {
    time_series::filling_rule(data.keyspace.db(db), key)
}

/// Changes the targets of a series' rules. The end of a bucket is an event, and later changes of it are not.
pub(super) fn apply(data: &mut Dataset, db: usize, key: &[u8], compacted: CompactedTargets, is_end: bool) {
    for (target, compacted) in compacted {
        if !is_in_force(data, db, key, &target) {
            continue;
        }
        let mut edits = data.edits();
        let change = |series: &mut TimeSeries, _: &_| match compacted {
            // Nobody else's samples are expected here, and a target has no rules of its own.
            Compacted::Sample(sample) => {
                if let Ok(Added::Done(_)) = series.add(sample, DuplicatePolicy::Last) {
                    edits.report(Edit::PutSample { series, time: sample.time });
                }
            }
            Compacted::Deleted(from, to) => drop(delete_samples(&mut edits, series, from, to)),
        };
        let changed = data.edit(db, &target, change);
        if changed.is_ok_and(|changed| changed.is_some()) {
            data.record_edits(db, &target, edits);
            data.signal_modified(db, &target);
        }
        if is_end {
            data.notify(EventClass::Module, "ts.add:dest", db, &target);
        }
    }
}

/// As [`TimeSeries::delete`].
pub(super) fn delete_samples(
    edits: &mut Edits,
    series: &mut TimeSeries,
    from: u64,
    to: u64,
) -> (usize, CompactedTargets) {
    edits.report(Edit::RemoveSamples { series, from, to });
    let deleted = series.delete(from, to);
    edits.report(Edit::RemovedSamples { series });
    deleted
}

/// Changes anything of a series but its samples.
pub(super) fn alter(
    data: &mut Dataset,
    db: usize,
    key: &[u8],
    change: impl FnOnce(&mut TimeSeries),
) -> Result<(), CommandError> {
    let mut edits = data.edits();
    data.edit(db, key, |series: &mut TimeSeries, _| {
        let retention = series.options.retention;
        change(series);
        match series.options.retention == retention {
            true => edits.report(Edit::PutSettings { series }),
            false => edits.give_up(),
        }
    })?;
    data.record_edits(db, key, edits);
    Ok(())
}

/// Gives a series a rule, and drops those of its rules that are no longer in force. Both series exist.
pub(super) fn link(data: &mut Dataset, db: usize, source: &[u8], rule: Rule) {
    let found = data.keyspace.db(db).lookup(source).and_then(|entry| entry.collection::<TimeSeries>());
    let mut rules = found.map(TimeSeries::rules).unwrap_or_default().to_vec();
    rules.retain(|old| is_in_force(data, db, source, &old.target));
    let target = rule.target.clone();
    rules.push(rule);
    let _ = alter(data, db, source, |series| {
        *series.rules_mut() = rules;
        series.key = Some(source.into());
    });
    let _ = alter(data, db, &target, |series| {
        series.source = Some(source.into());
        series.key = Some(target.clone());
        series.rules_mut().clear();
    });
}
