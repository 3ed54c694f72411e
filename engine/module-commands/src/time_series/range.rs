//! TS.RANGE and REVRANGE, and TS.NRANGE and NREVRANGE, which put the values of several series beside each other.

use std::collections::{BTreeMap, BTreeSet};

use squall_dataset::{CommandError, CommandResult, DataContext, Dataset};
use squall_store::parse_i64;
use squall_store::time_series::{Sample, TimeSeries, row_bytes};

use super::query::{Query, reply_rows};
use super::{ARITY, compaction, reply_value, series};

pub(super) fn range(context: &mut DataContext<'_>) -> CommandResult {
    one_series(context, false)
}

pub(super) fn revrange(context: &mut DataContext<'_>) -> CommandResult {
    one_series(context, true)
}

/// TS.RANGE key from to [options].
fn one_series(context: &mut DataContext<'_>, is_reverse: bool) -> CommandResult {
    let args = context.args;
    ARITY.check(args, 4..)?;
    series(context.data, context.db, args.at(1))?;
    let query = Query::parse(args.skip(2), is_reverse, 1)?;
    let latest = latest_bucket(context.data, context.db, args.at(1));
    let rows = query.rows(series(context.data, context.db, args.at(1))?, latest, 0, context.budget)?;
    reply_rows(&mut context.reply, &rows);
    Ok(())
}

/// The last bucket of a compaction, which has not ended.
pub(super) fn latest_bucket(data: &Dataset, db: usize, key: &[u8]) -> Option<Sample> {
    compaction::filling_rule(data, db, key)?.1.latest()
}

pub(super) fn nrange(context: &mut DataContext<'_>) -> CommandResult {
    several_series(context, false)
}

pub(super) fn nrevrange(context: &mut DataContext<'_>) -> CommandResult {
    several_series(context, true)
}

/// TS.NRANGE numkeys key … from to [options]. With AGGREGATION, each series has its own.
fn several_series(context: &mut DataContext<'_>, is_reverse: bool) -> CommandResult {
    let args = context.args;
    ARITY.check(args, 5..)?;
    let len = parse_i64(args.at(1)).and_then(|len| usize::try_from(len).ok()).filter(|len| *len > 0);
    let len = len.ok_or(CommandError::line("ERR TSDB: invalid numkeys"))?;
    if len > args.len() - 4 {
        return Err(ARITY.error(args));
    }
    let keys = args.skip(2).first(len);
    for key in keys.iter() {
        series(context.data, context.db, key)?;
    }
    let query = Query::parse(args.skip(2 + len), is_reverse, len)?;
    let widths =
        (0..len).map(|at| query.grouping.as_ref().map_or(1, |grouping| grouping.aggregations[at].len()));
    let widths: Vec<usize> = widths.collect();
    let mut times: BTreeMap<u64, Vec<f64>> = BTreeMap::new();
    let (mut first, width): (usize, usize) = (0, widths.iter().sum());
    context.charge_repeated_keys(keys, 1)?;
    let mut seen = BTreeSet::new();
    for (at, key) in keys.iter().enumerate() {
        let latest = latest_bucket(context.data, context.db, key);
        let found: &TimeSeries = series(context.data, context.db, key)?;
        if seen.insert(key) {
            // A sample pays for its own place in the table, and for a few gaps.
            context.budget.add_bytes(found.visible_len() * row_bytes(16));
        }
        for (time, values) in query.rows(found, latest, at, context.budget)? {
            if !times.contains_key(&time) {
                context.budget.spend_bytes(row_bytes(width))?;
            }
            // A series without a sample at this time has no number there.
            let row = times.entry(time).or_insert_with(|| vec![f64::NAN; width]);
            row[first..first + values.len()].copy_from_slice(&values);
        }
        first += widths[at];
    }
    let rows: Vec<_> = match is_reverse {
        true => times.into_iter().rev().take(query.count).collect(),
        false => times.into_iter().take(query.count).collect(),
    };
    context.reply.array(rows.len());
    for (time, values) in &rows {
        context.reply.array(2);
        context.reply.integer(*time as i64);
        context.reply.array(values.len());
        values.iter().for_each(|value| reply_value(&mut context.reply, *value));
    }
    Ok(())
}
