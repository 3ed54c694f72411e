//! TDIGEST.*: quantiles and ranks of many numbers.

use std::borrow::Cow;

use squall_dataset::arguments::float::parse_float;
use squall_dataset::{CommandError, CommandResult, DataContext};
use squall_resp::{Args, Reply};
use squall_store::probabilistic::{Quantiles, TDigest, TooLarge};
use squall_store::{Collection, ModuleType, parse_i64};

use super::{ARITY, is_there};

const NO_KEY: CommandError = CommandError::Line(Cow::Borrowed("ERR T-Digest: key does not exist"));
const WRONG_KEYWORD: CommandError = CommandError::Line(Cow::Borrowed("ERR T-Digest: wrong keyword"));
const COMPRESSION: u64 = 100;

/// TDIGEST.CREATE key [COMPRESSION n].
pub(super) fn create(context: &mut DataContext<'_>) -> CommandResult {
    if !matches!(context.args.len(), 2 | 4) {
        return Err(ARITY.error(context.args));
    }
    if is_there(context, ModuleType::TDigest)? {
        return Err(CommandError::line("ERR T-Digest: key already exists"));
    }
    let compression = match context.args.get(2) {
        None => COMPRESSION,
        Some(arg) if arg.eq_ignore_ascii_case(b"COMPRESSION") => compression(context.arg(3))?,
        Some(_) => return Err(WRONG_KEYWORD),
    };
    let digest = new_digest(compression)?;
    context.data.insert(context.db, context.arg(1), digest.into_value(), None);
    context.reply.ok();
    Ok(())
}

fn compression(text: &[u8]) -> Result<u64, CommandError> {
    let compression =
        parse_i64(text).ok_or(CommandError::line("ERR T-Digest: error parsing compression parameter"))?;
    u64::try_from(compression)
        .ok()
        .filter(|compression| *compression > 0)
        .ok_or(CommandError::line("ERR T-Digest: compression parameter needs to be a positive integer"))
}

fn new_digest(compression: u64) -> Result<TDigest, CommandError> {
    TDigest::new(compression).map_err(|TooLarge| CommandError::line("ERR T-Digest: allocation failed"))
}

/// Parses all arguments before anything is done with one.
fn parsed<T>(
    args: Args<'_>,
    parse: impl Fn(&[u8]) -> Option<T>,
    error: &'static str,
) -> Result<Vec<T>, CommandError> {
    args.iter().map(|arg| parse(arg).ok_or(CommandError::line(error))).collect()
}

fn check_key(context: &mut DataContext<'_>) -> CommandResult {
    if is_there(context, ModuleType::TDigest)? { Ok(()) } else { Err(NO_KEY) }
}

pub(super) fn add(context: &mut DataContext<'_>) -> CommandResult {
    ARITY.check(context.args, 3..)?;
    check_key(context)?;
    let (db, key) = (context.db, context.arg(1));
    let number = |text| match parse_float(text) {
        Some(number) if number.is_finite() => Ok(number),
        Some(_) => Err(CommandError::line("ERR T-Digest: val parameter needs to be a finite number")),
        None => Err(CommandError::line("ERR T-Digest: error parsing val parameter")),
    };
    let numbers: Vec<f64> = context.args.skip(2).iter().map(number).collect::<Result<_, _>>()?;
    let add = |digest: &mut TDigest, _: &_| numbers.iter().for_each(|number| digest.add(*number, 1.0));
    context.data.edit(db, key, add)?;
    context.data.record_change(db, key);
    context.reply.ok();
    Ok(())
}

pub(super) fn reset(context: &mut DataContext<'_>) -> CommandResult {
    ARITY.check(context.args, 2..=2)?;
    let (db, key) = (context.db, context.arg(1));
    let reset = |digest: &mut TDigest, _: &_| {
        *digest = TDigest::new(digest.compression()).expect("it has had this compression");
    };
    context.data.edit(db, key, reset)?.ok_or(NO_KEY)?;
    context.data.record_change(db, key);
    context.reply.ok();
    Ok(())
}

/// TDIGEST.MERGE destination numkeys source … [COMPRESSION n] [OVERRIDE]
pub(super) fn merge(context: &mut DataContext<'_>) -> CommandResult {
    ARITY.check(context.args, 4..)?;
    let (db, key) = (context.db, context.arg(1));
    let count = parse_i64(context.arg(2)).ok_or(CommandError::line("ERR T-Digest: error parsing numkeys"))?;
    let count = usize::try_from(count).ok().filter(|count| *count > 0);
    let count = count.ok_or(CommandError::line("ERR T-Digest: numkeys needs to be a positive integer"))?;
    let mut args = context.args.reader_at(3);
    let keys = args.values(count).map_err(|_| ARITY.error(context.args))?;
    context.charge_repeated_keys(context.args.skip(3).first(count), 2)?;
    let mut sources = Vec::with_capacity(count + 1);
    for source in keys {
        sources.push(context.data.read::<TDigest>(db, source)?.ok_or(NO_KEY)?.to_source());
    }
    let (mut wanted, mut overrides) = (None, false);
    while !args.is_empty() {
        if args.take("OVERRIDE") {
            overrides = true;
        } else if args.take("COMPRESSION") {
            wanted = Some(compression(args.value().map_err(|_| ARITY.error(context.args))?)?);
        } else {
            return Err(WRONG_KEYWORD);
        }
    }
    let before = digest(context, key)?.filter(|_| !overrides);
    let kept = before.as_ref().map(TDigest::compression);
    sources.splice(0..0, before);
    let most = sources.iter().map(TDigest::compression).max().expect("there is a source");
    let mut merged = new_digest(wanted.or(kept).unwrap_or(most))?;
    // Earlier releases have logged merges that overflow. These keep the sources that fit.
    if sources.iter().try_for_each(|source| merged.absorb(source)).is_err() && !context.data.is_replaying() {
        return Err(CommandError::line("ERR T-Digest: overflow detected"));
    }
    if !is_there(context, ModuleType::TDigest)? {
        context.data.insert(db, key, merged.into_value(), None);
    } else {
        context.data.edit(db, key, |digest: &mut TDigest, _| *digest = merged)?;
        context.data.record_change(db, key);
    }
    context.reply.ok();
    Ok(())
}

fn digest(context: &mut DataContext<'_>, key: &[u8]) -> Result<Option<TDigest>, CommandError> {
    Ok(context.data.read::<TDigest>(context.db, key)?.cloned())
}

pub(super) fn extreme(context: &mut DataContext<'_>, choose: fn((f64, f64)) -> f64) -> CommandResult {
    ARITY.check(context.args, 2..=2)?;
    let digest = context.data.read::<TDigest>(context.db, context.args.at(1))?.ok_or(NO_KEY)?;
    let extreme = digest.extremes().map_or(f64::NAN, choose);
    context.reply.double(extreme);
    Ok(())
}

/// Replies with an answer for each argument.
fn answer<T: Copy>(
    context: &mut DataContext<'_>,
    parse: fn(&[u8]) -> Option<T>,
    parse_error: &'static str,
    answer: impl Fn(&mut Reply<'_>, Option<&Quantiles<'_>>, T),
) -> CommandResult {
    ARITY.check(context.args, 3..)?;
    check_key(context)?;
    let args = parsed(context.args.skip(2), parse, parse_error)?;
    let digest = context.data.read::<TDigest>(context.db, context.args.at(1))?.ok_or(NO_KEY)?;
    let quantiles = digest.quantiles();
    context.reply.array(args.len());
    args.iter().for_each(|arg| answer(&mut context.reply, quantiles.as_ref(), *arg));
    Ok(())
}

/// The same with a number for each argument; none without numbers in the digest.
fn answer_number<T: Copy>(
    context: &mut DataContext<'_>,
    parse: fn(&[u8]) -> Option<T>,
    parse_error: &'static str,
    find: fn(&Quantiles<'_>, T) -> f64,
) -> CommandResult {
    answer(context, parse, parse_error, |reply, quantiles, arg| {
        reply.double(quantiles.map_or(f64::NAN, |quantiles| find(quantiles, arg)));
    })
}

pub(super) fn quantile(context: &mut DataContext<'_>) -> CommandResult {
    ARITY.check(context.args, 3..)?;
    check_key(context)?;
    let shares = parsed(context.args.skip(2), parse_float, "ERR T-Digest: error parsing quantile")?;
    if !shares.iter().all(|share| (0.0..=1.0).contains(share)) {
        return Err(CommandError::line("ERR T-Digest: quantile should be in [0,1]"));
    }
    answer_number(context, parse_float, "", |quantiles, share| quantiles.quantile(share))
}

pub(super) fn cdf(context: &mut DataContext<'_>) -> CommandResult {
    answer_number(context, parse_float, "ERR T-Digest: error parsing cdf", |quantiles, number| {
        quantiles.share_below(number)
    })
}

pub(super) fn rank(context: &mut DataContext<'_>) -> CommandResult {
    answer_rank(context, |quantiles, number| quantiles.rank(number))
}

pub(super) fn revrank(context: &mut DataContext<'_>) -> CommandResult {
    answer_rank(context, |quantiles, number| quantiles.reverse_rank(number))
}

/// -2 without numbers in the digest.
fn answer_rank(context: &mut DataContext<'_>, find: fn(&Quantiles<'_>, f64) -> i64) -> CommandResult {
    answer(context, parse_float, "ERR T-Digest: error parsing value", |reply, quantiles, number| {
        reply.integer(quantiles.map_or(-2, |quantiles| find(quantiles, number)));
    })
}

pub(super) fn byrank(context: &mut DataContext<'_>) -> CommandResult {
    answer_by_rank(context, |quantiles, rank| quantiles.by_rank(rank))
}

pub(super) fn byrevrank(context: &mut DataContext<'_>) -> CommandResult {
    answer_by_rank(context, |quantiles, rank| quantiles.by_reverse_rank(rank))
}

fn answer_by_rank(context: &mut DataContext<'_>, find: fn(&Quantiles<'_>, u64) -> f64) -> CommandResult {
    const NO_RANK: &str = "ERR T-Digest: error parsing rank";
    ARITY.check(context.args, 3..)?;
    check_key(context)?;
    if parsed(context.args.skip(2), parse_i64, NO_RANK)?.iter().any(|rank| *rank < 0) {
        return Err(CommandError::line("ERR T-Digest: rank needs to be non negative"));
    }
    answer_number(context, |arg| parse_i64(arg).map(i64::unsigned_abs), NO_RANK, find)
}

/// TDIGEST.TRIMMED_MEAN key low high.
pub(super) fn trimmed_mean(context: &mut DataContext<'_>) -> CommandResult {
    ARITY.check(context.args, 4..=4)?;
    check_key(context)?;
    let low = parse_float(context.arg(2))
        .ok_or(CommandError::line("ERR T-Digest: error parsing low_cut_percentile"))?;
    let high = parse_float(context.arg(3))
        .ok_or(CommandError::line("ERR T-Digest: error parsing high_cut_percentile"))?;
    if !(0.0..=1.0).contains(&low) || !(0.0..=1.0).contains(&high) {
        return Err(CommandError::line(
            "ERR T-Digest: low_cut_percentile and high_cut_percentile should be in [0,1]",
        ));
    }
    if low >= high {
        return Err(CommandError::line(
            "ERR T-Digest: low_cut_percentile should be lower than high_cut_percentile",
        ));
    }
    let digest = context.data.read::<TDigest>(context.db, context.args.at(1))?.ok_or(NO_KEY)?;
    let mean = digest.quantiles().map_or(f64::NAN, |quantiles| quantiles.trimmed_mean(low, high));
    context.reply.double(mean);
    Ok(())
}

/// TDIGEST.INFO. The memory is the one that RedisBloom reserves.
pub(super) fn info(context: &mut DataContext<'_>) -> CommandResult {
    ARITY.check(context.args, 2..=2)?;
    let digest = context.data.read::<TDigest>(context.db, context.args.at(1))?.ok_or(NO_KEY)?;
    let [(merged, merged_weight), (unmerged, unmerged_weight)] = digest.sizes();
    let fields = [
        ("Compression", digest.compression()),
        ("Capacity", digest.capacity() as u64),
        ("Merged nodes", merged as u64),
        ("Unmerged nodes", unmerged as u64),
        ("Merged weight", merged_weight as u64),
        ("Unmerged weight", unmerged_weight as u64),
        ("Observations", digest.weight() as u64),
        ("Total compressions", digest.merges()),
        ("Memory usage", 8 + 16 * digest.capacity() as u64),
    ];
    context.reply.map(fields.len());
    for (name, value) in fields {
        context.reply.simple(name);
        context.reply.integer(value as i64);
    }
    Ok(())
}
