//! What a change of a series means for the targets of its rules. A rule is in force while its target names the series as its
//! source, so that deleting, copying or replacing either key ends it.

use squall_config::EventClass;
use squall_dataset::Dataset;
use squall_store::time_series::{Compacted, CompactedTargets, DuplicatePolicy, Rule, TimeSeries};

/// Whether the target of a rule names this key as its source.
pub(super) fn is_in_force(data: &Dataset, db: usize, key: &[u8], target: &[u8]) -> bool {
    let target = data.keyspace.db(db).lookup(target).and_then(|entry| entry.collection::<TimeSeries>());
    target.is_some_and(|target| target.source.as_deref() == Some(key))
}

/// The rule that fills a series, if there is one.
pub(super) fn filling_rule<'d>(data: &'d Dataset, db: usize, key: &[u8]) -> Option<(&'d [u8], &'d Rule)> {
    let lookup = |key: &[u8]| data.keyspace.db(db).lookup(key)?.collection::<TimeSeries>();
    let source = lookup(key)?.source.as_deref()?;
    let rule = lookup(source)?.rules().iter().find(|rule| *rule.target == *key)?;
    Some((source, rule))
}

/// Changes the targets of a series' rules. The end of a bucket is an event, and later changes of it are not.
pub(super) fn apply(data: &mut Dataset, db: usize, key: &[u8], compacted: CompactedTargets, is_end: bool) {
    for (target, compacted) in compacted {
        if !is_in_force(data, db, key, &target) {
            continue;
        }
        let change = |series: &mut TimeSeries, _: &_| match compacted {
            // Nobody else's samples are expected here, and a target has no rules of its own.
            Compacted::Sample(sample) => drop(series.add(sample, DuplicatePolicy::Last)),
            Compacted::Deleted(from, to) => drop(series.delete(from, to)),
        };
        let changed = data.edit(db, &target, change);
        if changed.is_ok_and(|changed| changed.is_some()) {
            data.signal_modified(db, &target);
        }
        if is_end {
            data.notify(EventClass::Module, "ts.add:dest", db, &target);
        }
    }
}

/// Gives a series a rule, and drops those of its rules that are no longer in force. Both series exist.
pub(super) fn link(data: &mut Dataset, db: usize, source: &[u8], rule: Rule) {
    let found = data.keyspace.db(db).lookup(source).and_then(|entry| entry.collection::<TimeSeries>());
    let mut rules = found.map(TimeSeries::rules).unwrap_or_default().to_vec();
    rules.retain(|old| is_in_force(data, db, source, &old.target));
    let target = rule.target.clone();
    rules.push(rule);
    let _ = data.edit(db, source, |series: &mut TimeSeries, _| {
        *series.rules_mut() = rules;
        series.key = Some(source.into());
    });
    let _ = data.edit(db, &target, |series: &mut TimeSeries, _| {
        series.source = Some(source.into());
        series.key = Some(target.clone());
        series.rules_mut().clear();
    });
}
