//! TS.CREATE, ALTER, DEL, CREATERULE and DELETERULE, and what renaming a key means for rules.

use std::sync::Arc;

use squall_config::EventClass;
use squall_dataset::{CommandError, CommandResult, DataContext, Dataset};
use squall_store::parse_i64;
use squall_store::time_series::{Aggregation, Buckets, Rule, SeriesOptions, TimeSeries};

use super::options::{check_names, parse_labels, parse_options};
use super::{ARITY, NO_KEY, compaction, creation, parse_time, series, wrong_type};

/// TS.CREATE key [options].
pub(super) fn create(context: &mut DataContext<'_>) -> CommandResult {
    let args = context.args;
    ARITY.check(args, 2..)?;
    let series = creation::parse_series(&context.data.config, args.skip(2))?;
    check_names(context.data, args.skip(2))?;
    if context.data.lookup_no_notify(context.db, args.at(1)).is_some() {
        return Err(CommandError::line("ERR TSDB: key already exists"));
    }
    creation::store(context.data, context.db, args.at(1), series);
    context.data.notify(EventClass::Module, "ts.create", context.db, args.at(1));
    context.reply.ok();
    Ok(())
}

/// TS.ALTER key [options]. The encoding stays.
pub(super) fn alter(context: &mut DataContext<'_>) -> CommandResult {
    let args = context.args;
    ARITY.check(args, 2..)?;
    let (db, key) = (context.db, args.at(1));
    parse_options(args.skip(2), &mut SeriesOptions::default())?;
    let labels = parse_labels(args.skip(2))?;
    check_names(context.data, args.skip(2))?;
    let before = series(context.data, db, key)?.options;
    let mut options = before;
    parse_options(args.skip(2), &mut options)?;
    options.is_compressed = before.is_compressed;
    let alter = |series: &mut TimeSeries| {
        series.options = options;
        if let Some(labels) = labels {
            series.set_labels(labels);
        }
    };
    compaction::alter(context.data, db, key, alter)?;
    context.data.record_write(db, key, 1, EventClass::Module, "ts.alter");
    context.reply.ok();
    Ok(())
}

/// TS.DEL key from to.
pub(super) fn del(context: &mut DataContext<'_>) -> CommandResult {
    let args = context.args;
    ARITY.check(args, 4..=4)?;
    let (db, key) = (context.db, args.at(1));
    let found = series(context.data, db, key)?;
    let from = match args.at(2) {
        b"-" => 0,
        text => parse_time(text).ok_or(CommandError::line("ERR TSDB: wrong fromTimestamp"))?,
    };
    let to = match args.at(3) {
        b"+" => u64::MAX,
        text => parse_time(text).ok_or(CommandError::line("ERR TSDB: wrong toTimestamp"))?,
    };
    let needs_hidden = |rule: &Rule| rule.buckets.start_of(from) < found.oldest_kept();
    if found.options.retention > 0 && found.rules().iter().any(needs_hidden) {
        return Err(CommandError::line(
            "ERR TSDB: When a series has compactions, deleting samples or compaction buckets beyond the series \
             retention period is not possible",
        ));
    }
    let mut edits = context.data.edits();
    let delete = |series: &mut TimeSeries, _: &_| {
        if from <= to { compaction::delete_samples(&mut edits, series, from, to) } else { (0, Vec::new()) }
    };
    let (deleted, compacted) = context.data.edit(db, key, delete)?.ok_or(NO_KEY)?;
    context.data.record_edits(db, key, edits);
    compaction::apply(context.data, db, key, compacted, false);
    context.data.record_write(db, key, 1, EventClass::Module, "ts.del");
    context.reply.integer(deleted as i64);
    Ok(())
}

/// TS.CREATERULE source target AGGREGATION aggregation duration [align].
pub(super) fn create_rule(context: &mut DataContext<'_>) -> CommandResult {
    let args = context.args;
    if !matches!(args.len(), 6 | 7) || !args.at(3).eq_ignore_ascii_case(b"AGGREGATION") {
        return Err(ARITY.error(args));
    }
    let (db, source, target) = (context.db, args.at(1), args.at(2));
    if args.at(4).contains(&b',') {
        return Err(CommandError::line("ERR TSDB: a rule has exactly one aggregation type"));
    }
    let aggregation = Aggregation::by_name(args.at(4));
    let aggregation = aggregation.ok_or(CommandError::line("ERR TSDB: Unknown aggregation type"))?;
    let duration = parse_i64(args.at(5)).ok_or(CommandError::line("ERR TSDB: Couldn't parse AGGREGATION"))?;
    if duration <= 0 {
        return Err(CommandError::line("ERR TSDB: bucketDuration must be greater than zero"));
    }
    let align = args.get(6).map_or(Some(0), parse_time);
    let align = align.ok_or(CommandError::line("ERR TSDB: Couldn't parse alignTimestamp"))?;
    if source == target {
        return Err(CommandError::line("ERR TSDB: the source key and destination key should be different"));
    }
    let data = &mut *context.data;
    series(data, db, source)?;
    if compaction::filling_rule(data, db, source).is_some() {
        return Err(CommandError::line("ERR TSDB: the source key already has a source rule"));
    }
    series(data, db, target)?;
    if rules_in_force(data, db, target) > 0 {
        return Err(CommandError::line("ERR TSDB: the destination key already has a dst rule"));
    }
    if compaction::filling_rule(data, db, target).is_some() {
        return Err(CommandError::line("ERR TSDB: the destination key already has a src rule"));
    }
    let buckets = Buckets { duration: duration as u64, align };
    compaction::link(data, db, source, Rule::new(target, buckets, aggregation));
    record_rule(context, "ts.createrule:src", "ts.createrule:dest");
    Ok(())
}

fn rules_in_force(data: &Dataset, db: usize, key: &[u8]) -> usize {
    let series = data.keyspace.db(db).lookup(key).and_then(|entry| entry.collection::<TimeSeries>());
    let rules = series.map(TimeSeries::rules).unwrap_or_default().iter();
    rules.filter(|rule| compaction::is_in_force(data, db, key, &rule.target)).count()
}

/// TS.DELETERULE source target.
pub(super) fn delete_rule(context: &mut DataContext<'_>) -> CommandResult {
    let args = context.args;
    ARITY.check(args, 3..=3)?;
    let (db, source, target) = (context.db, args.at(1), args.at(2));
    series(context.data, db, source)?;
    let data = &mut *context.data;
    if compaction::filling_rule(data, db, target).is_none_or(|(own, _)| own != source) {
        return Err(CommandError::line("ERR TSDB: compaction rule does not exist"));
    }
    compaction::alter(data, db, source, |series| series.rules_mut().retain(|rule| *rule.target != *target))
        .map_err(wrong_type)?;
    compaction::alter(data, db, target, |series| series.source = None)?;
    record_rule(context, "ts.deleterule:src", "ts.deleterule:dest");
    Ok(())
}

/// Counts a change of both keys of a rule as one.
fn record_rule(context: &mut DataContext<'_>, source_event: &'static str, target_event: &'static str) {
    let (db, source, target) = (context.db, context.args.at(1), context.args.at(2));
    context.data.record_write(db, source, 1, EventClass::Module, source_event);
    context.data.signal_modified(db, target);
    context.data.notify(EventClass::Module, target_event, db, target);
    context.reply.ok();
}

/// Keeps the rules of a series whose key was renamed. Its new name is `to`.
pub fn follow_rename(data: &mut Dataset, db: usize, from: &[u8], to: &[u8]) {
    let Some(series) = data.keyspace.db(db).lookup(to).and_then(|entry| entry.collection::<TimeSeries>())
    else {
        return;
    };
    let (source, targets) = (series.source.clone(), series.rules().iter().map(|rule| rule.target.clone()));
    let targets: Vec<Arc<[u8]>> = targets.collect();
    if source.is_none() && targets.is_empty() {
        return;
    }
    let (from, to) = (Arc::<[u8]>::from(from), Arc::<[u8]>::from(to));
    let rename = |series: &mut TimeSeries, _: &_| series.key = Some(to.clone());
    let _ = data.edit(db, &to, rename);
    if let Some(source) = source {
        let follow = |series: &mut TimeSeries, _: &_| {
            series
                .rules_mut()
                .iter_mut()
                .filter(|rule| rule.target == from)
                .for_each(|rule| rule.target = to.clone());
        };
        // A source that was replaced by another type has no rules.
        if let Ok(Some(())) = data.edit(db, &source, follow) {
            data.signal_modified(db, &source);
        }
    }
    for target in targets {
        let follow = |series: &mut TimeSeries, _: &_| {
            if series.source.as_ref() == Some(&from) {
                series.source = Some(to.clone());
            }
        };
        if let Ok(Some(())) = data.edit(db, &target, follow) {
            data.signal_modified(db, &target);
        }
    }
}
