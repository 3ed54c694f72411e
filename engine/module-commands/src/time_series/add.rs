//! TS.ADD, MADD, INCRBY and DECRBY.

use squall_config::EventClass;
use squall_dataset::edits::Edit;
use squall_dataset::{CommandError, CommandResult, DataContext};
use squall_store::time_series::{Added, DuplicatePolicy, Refused, Sample, TimeSeries};

use super::options::{check_names, parse_policy};
use super::{ARITY, BAD_TIME, compaction, creation, parse_time, parse_value, wrong_type};

const NO_SERIES: &str = "ERR TSDB: the key is not a TSDB key";
const NO_VALUE: &str = "ERR TSDB: invalid value";

/// TS.ADD key time|* value [options]. The options are for a series that does not exist yet. As for RedisTimeSeries, there is an event
/// for each request, also if it changes nothing.
pub(super) fn add(context: &mut DataContext<'_>) -> CommandResult {
    ARITY.check(context.args, 4..)?;
    let result = add_with_options(context);
    context.data.notify(EventClass::Module, "ts.add", context.db, context.args.at(1));
    result
}

fn add_with_options(context: &mut DataContext<'_>) -> CommandResult {
    let args = context.args;
    let value = parse_value(args.at(3)).ok_or(CommandError::line(NO_VALUE))?;
    let sample = Sample { time: time(context, args.at(2))?, value };
    check_names(context.data, args.skip(4))?;
    let exists = context.data.lookup_no_notify(context.db, args.at(1)).is_some();
    let mut policy = parse_policy(args.skip(4), "ON_DUPLICATE");
    if !exists {
        // RedisTimeSeries and earlier releases do not read the policy of a first sample.
        if !context.data.is_replaying() {
            policy?;
        }
        policy = Ok(None);
        creation::create_for_sample(context, args.at(1), args.skip(4))?;
    }
    let changes = context.data.dirty;
    let time = match add_sample(context, args.at(1), sample, policy) {
        Ok(Some(time)) => time,
        Ok(None) | Err(CommandError::WrongType) => return Err(CommandError::line(NO_SERIES)),
        Err(error) => return Err(error),
    };
    if context.data.dirty != changes && (!exists || args.at(2) == b"*") {
        replicate_with_time(context, 2, sample.time);
    }
    // The series and its first sample are one change.
    context.data.dirty -= u64::from(!exists);
    context.reply.integer(time as i64);
    Ok(())
}

/// TS.MADD key time|* value …
pub(super) fn madd(context: &mut DataContext<'_>) -> CommandResult {
    let args = context.args;
    ARITY.check(args, 4..)?;
    let triples = args.skip(1);
    if !triples.len().is_multiple_of(3) {
        return Err(ARITY.error(args));
    }
    let changes = context.data.dirty;
    let (mut added, mut results) = (vec![b"TS.MADD".to_vec()], Vec::with_capacity(triples.len() / 3));
    for at in (0..triples.len()).step_by(3) {
        let key = triples.at(at);
        let result = add_one(context, key, triples.at(at + 1), triples.at(at + 2));
        if let Ok((time, _)) = result {
            added.extend([key.to_vec(), time.to_string().into_bytes(), triples.at(at + 2).to_vec()]);
        }
        results.push(result);
    }
    for at in (0..triples.len()).step_by(3) {
        context.data.notify(EventClass::Module, "ts.add", context.db, triples.at(at));
    }
    if added.len() > 1 {
        // All samples are one change.
        context.data.dirty = context.data.dirty.min(changes + 1);
        let arguments: Vec<&[u8]> = added.iter().map(Vec::as_slice).collect();
        context.data.propagation.replace(&arguments);
    }
    context.reply.array(results.len());
    for result in results {
        match result {
            Ok((_, reported)) => context.reply.integer(reported as i64),
            Err(error) => context.reply.error(&error.to_string()),
        }
    }
    Ok(())
}

/// Returns the sample's time, and the one to report.
fn add_one(
    context: &mut DataContext<'_>,
    key: &[u8],
    time: &[u8],
    value: &[u8],
) -> Result<(u64, u64), CommandError> {
    let value = parse_value(value).ok_or(CommandError::line(NO_VALUE))?;
    let time = self::time(context, time)?;
    match add_sample(context, key, Sample { time, value }, Ok(None)) {
        Ok(Some(reported)) => Ok((time, reported)),
        Ok(None) | Err(CommandError::WrongType) => Err(CommandError::line(NO_SERIES)),
        Err(error) => Err(error),
    }
}

fn time(context: &DataContext<'_>, text: &[u8]) -> Result<u64, CommandError> {
    match parse_time(text) {
        Some(time) => Ok(time),
        None if text == b"*" => Ok(context.data.now.unix_ms().0),
        None if squall_store::parse_i64(text).is_some() => {
            Err(CommandError::line("ERR TSDB: invalid timestamp, must be a nonnegative integer"))
        }
        None => Err(BAD_TIME),
    }
}

/// Replicas get the time that this server has chosen.
fn replicate_with_time(context: &mut DataContext<'_>, at: usize, time: u64) {
    let time = time.to_string();
    let arg = |(index, arg)| if index == at { time.as_bytes() } else { arg };
    let args: Vec<&[u8]> = context.args.iter().enumerate().map(arg).collect();
    context.data.propagation.replace(&args);
}

/// Adds a sample, also to the targets of rules. Returns the time to report, or `None` if there is no series. A wrong `policy` matters
/// only if there is one.
fn add_sample(
    context: &mut DataContext<'_>,
    key: &[u8],
    sample: Sample,
    policy: Result<Option<DuplicatePolicy>, CommandError>,
) -> Result<Option<u64>, CommandError> {
    let (db, data) = (context.db, &mut *context.data);
    // A series of an older release has no policy. It gets the configured one, and replicas learn that.
    let configured = data.config.ts_duplicate_policy;
    let is_replaying = data.is_replaying();
    let may_adopt = configured != DuplicatePolicy::Block && !is_replaying;
    let mut edits = data.edits();
    let add = |series: &mut TimeSeries, _: &_| {
        let policy = policy?.or(series.options.duplicates).unwrap_or(configured);
        let is_last = series.last().is_none_or(|last| last.time < sample.time);
        if !is_last && !is_replaying && merges_nan(series, sample, policy) {
            return Err(CommandError::line(
                "ERR TSDB: Error at upsert, the policies MIN, MAX and SUM cannot combine NaN and a number",
            ));
        }
        let added = series.add(sample, policy).map_err(refusal)?;
        let adopts = may_adopt && series.options.duplicates.is_none() && matches!(added, Added::Done(_));
        if adopts {
            series.options.duplicates = Some(configured);
            edits.report(Edit::PutSettings { series });
        }
        if matches!(added, Added::Done(_)) {
            edits.report(Edit::PutSample { series, time: sample.time });
        }
        Ok::<_, CommandError>((added, is_last, adopts))
    };
    match data.edit(db, key, add)?.transpose()? {
        None => Ok(None),
        Some((Added::Ignored(last), ..)) => Ok(Some(last)),
        Some((Added::Done(compacted), is_last, adopts)) => {
            if adopts {
                data.propagation
                    .add(db, &[b"TS.ALTER", key, b"DUPLICATE_POLICY", configured.name().as_bytes()]);
            }
            if !compacted.is_empty() {
                compaction::apply(data, db, key, compacted, is_last);
            }
            data.record_edits(db, key, edits);
            data.record_change(db, key);
            Ok(Some(sample.time))
        }
    }
}

/// Whether the policy would compute with a number and NaN.
fn merges_nan(series: &TimeSeries, sample: Sample, policy: DuplicatePolicy) -> bool {
    let differs = |old: Sample| old.time == sample.time && old.value.is_nan() != sample.value.is_nan();
    matches!(policy, DuplicatePolicy::Min | DuplicatePolicy::Max | DuplicatePolicy::Sum)
        && series.last_until(sample.time).is_some_and(differs)
}

fn refusal(refused: Refused) -> CommandError {
    CommandError::line(match refused {
        Refused::TooOld => "ERR TSDB: Timestamp is older than retention",
        Refused::Duplicate => {
            "ERR TSDB: Error at upsert, update is not supported when DUPLICATE_POLICY is set to BLOCK mode"
        }
    })
}

/// TS.INCRBY key value [TIMESTAMP time|*] [options]
pub(super) fn add_to_last(context: &mut DataContext<'_>, sign: f64, event: &'static str) -> CommandResult {
    let args = context.args;
    ARITY.check(args, 3..)?;
    let key = args.at(1);
    let found = context.data.read::<TimeSeries>(context.db, key).map_err(wrong_type)?;
    let (exists, last) = (found.is_some(), found.and_then(TimeSeries::last));
    let by = squall_dataset::arguments::float::parse_float(args.at(2));
    let by = by.ok_or(CommandError::line("ERR TSDB: invalid increase/decrease value"))?;
    check_names(context.data, args.skip(3))?;
    let time_at = args.position("TIMESTAMP").map(|at| at + 1);
    let mut time = match time_at.map(|at| args.get(at).ok_or(BAD_TIME)).transpose()? {
        None | Some(b"*") => {
            context.data.has_replayed_clock_reading |= context.data.is_replaying();
            context.data.now.unix_ms().0
        }
        Some(text) => parse_time(text).ok_or(BAD_TIME)?,
    };
    if context.data.is_replaying() {
        // RedisTimeSeries replicates an increment without its time, so the last sample may be younger here. No increment is lost.
        time = time.max(last.map_or(0, |last| last.time));
    }
    if last.is_some_and(|last| time < last.time) {
        return Err(CommandError::line(
            "TSDB: timestamp must be equal to or higher than the maximum existing timestamp",
        ));
    }
    if last.is_some_and(|last| last.value.is_nan()) && !context.data.is_replaying() {
        return Err(CommandError::line("ERR TSDB: cannot increment/decrement NaN value"));
    }
    let value = last.map_or(0.0, |last| last.value) + sign * by;
    let sample = Sample { time, value };
    if !exists {
        creation::create_for_sample(context, key, args.skip(3))?;
    }
    let reported = add_sample(context, key, sample, Ok(Some(DuplicatePolicy::Last)))?.unwrap_or(time);
    context.data.dirty -= u64::from(!exists);
    context.data.notify(EventClass::Module, event, context.db, key);
    match time_at {
        Some(at) if args.at(at) == b"*" || !exists => replicate_with_time(context, at, time),
        Some(_) => {}
        None => {
            let time = time.to_string();
            let mut rest: Vec<&[u8]> = args.iter().collect();
            rest.splice(3..3, [&b"TIMESTAMP"[..], time.as_bytes()]);
            context.data.propagation.replace(&rest);
        }
    }
    context.reply.integer(reported as i64);
    Ok(())
}
