//! CMS.*: count-min sketches.

use std::borrow::Cow;

use squall_dataset::arguments::float::parse_float;
use squall_dataset::edits::Edit;
use squall_dataset::{CommandError, CommandResult, DataContext};
use squall_resp::Args;
use squall_store::probabilistic::{CountMinSketch, MergeOverflow, TooLarge};
use squall_store::{Collection, ModuleType, parse_i64};

use super::{ARITY, charge_rows, check_room, is_share, is_there};

const NO_KEY: CommandError = CommandError::Line(Cow::Borrowed("CMS: key does not exist"));

/// CMS.INITBYDIM key width depth.
pub(super) fn init_by_dim(context: &mut DataContext<'_>) -> CommandResult {
    ARITY.check(context.args, 4..=4)?;
    refuse_existing(context)?;
    let size = |index: usize| parse_i64(context.arg(index)).and_then(|size| u64::try_from(size).ok());
    let width = size(2).filter(|size| *size > 0).ok_or(CommandError::line("CMS: invalid width"))?;
    let depth = size(3).filter(|size| *size > 0).ok_or(CommandError::line("CMS: invalid depth"))?;
    create(context, width, depth)
}

/// CMS.INITBYPROB key error probability: estimates exceed the truth by more than `error` of all counts only with this
/// probability.
pub(super) fn init_by_prob(context: &mut DataContext<'_>) -> CommandResult {
    ARITY.check(context.args, 4..=4)?;
    refuse_existing(context)?;
    let share = |index: usize| parse_float(context.arg(index)).filter(|share| is_share(*share));
    let error = share(2).ok_or(CommandError::line("CMS: invalid overestimation value"))?;
    let probability = share(3).ok_or(CommandError::line("CMS: invalid prob value"))?;
    let width = libm::ceil(2.0 / error) as u64;
    let depth = libm::ceil(libm::log10(probability) / libm::log10(0.5)) as u64;
    create(context, width, depth)
}

fn refuse_existing(context: &mut DataContext<'_>) -> CommandResult {
    match is_there(context, ModuleType::CountMinSketch) {
        Ok(false) => Ok(()),
        _ => Err(CommandError::line("CMS: key already exists")),
    }
}

fn create(context: &mut DataContext<'_>, width: u64, depth: u64) -> CommandResult {
    if width.checked_mul(depth).is_none() {
        return Err(CommandError::line("CMS: invalid init arguments"));
    }
    let sketch = CountMinSketch::new(width, depth)
        .map_err(|TooLarge| CommandError::line("CMS: Insufficient memory to create the key"))?;
    check_room(context, &sketch)?;
    context.data.insert(context.db, context.arg(1), sketch.into_value(), None);
    context.reply.ok();
    Ok(())
}

/// CMS.INCRBY key item increment …
pub(super) fn incrby(context: &mut DataContext<'_>) -> CommandResult {
    ARITY.check(context.args, 4..)?;
    let pairs = context.args.skip(2);
    if !pairs.len().is_multiple_of(2) {
        return Err(ARITY.error(context.args));
    }
    let (db, key) = (context.db, context.arg(1));
    if !is_there(context, ModuleType::CountMinSketch)? {
        return Err(NO_KEY);
    }
    let mut increments = Vec::with_capacity(pairs.len() / 2);
    for at in (0..pairs.len()).step_by(2) {
        let by = parse_i64(pairs.at(at + 1)).ok_or(CommandError::line("CMS: Cannot parse number"))?;
        let by = u64::try_from(by).map_err(|_| CommandError::line("CMS: Number cannot be negative"))?;
        increments.push((pairs.at(at), by));
    }
    let mut edits = context.data.edits();
    increments.iter().for_each(|(item, by)| edits.report(Edit::Count { item, amount: *by }));
    let increment = |sketch: &mut CountMinSketch, _: &_| {
        charge_rows(context.budget, increments.len(), sketch.depth() as usize).map(|()| {
            increments.into_iter().map(|(item, by)| sketch.increment(item, by)).collect::<Vec<u32>>()
        })
    };
    let estimates = context.data.edit(db, key, increment)?.expect("the key exists")?;
    context.data.record_edits(db, key, edits);
    context.data.record_change(db, key);
    context.reply.array(estimates.len());
    for estimate in estimates {
        match estimate {
            u32::MAX => context.reply.error("CMS: INCRBY overflow"),
            _ => context.reply.integer(estimate.into()),
        }
    }
    Ok(())
}

pub(super) fn query(context: &mut DataContext<'_>) -> CommandResult {
    ARITY.check(context.args, 3..)?;
    let items = context.args.skip(2);
    let sketch = context.data.read::<CountMinSketch>(context.db, context.args.at(1))?.ok_or(NO_KEY)?;
    charge_rows(context.budget, items.len(), sketch.depth() as usize)?;
    context.reply.array(items.len());
    items.iter().for_each(|item| context.reply.integer(sketch.estimate(item).into()));
    Ok(())
}

pub(super) fn info(context: &mut DataContext<'_>) -> CommandResult {
    ARITY.check(context.args, 2..=2)?;
    let sketch = context.data.read::<CountMinSketch>(context.db, context.args.at(1))?.ok_or(NO_KEY)?;
    let fields =
        [("width", sketch.width() as i64), ("depth", sketch.depth() as i64), ("count", sketch.total())];
    context.reply.map(fields.len());
    for (name, value) in fields {
        context.reply.simple(name);
        context.reply.integer(value);
    }
    Ok(())
}

/// CMS.MERGE destination numkeys source … [WEIGHTS weight …]
pub(super) fn merge(context: &mut DataContext<'_>) -> CommandResult {
    const WRONG_NUMBER: CommandError = CommandError::Line(Cow::Borrowed("CMS: wrong number of keys"));
    ARITY.check(context.args, 4..)?;
    let (db, key) = (context.db, context.arg(1));
    let target = sketch(context, key)?;
    let count = parse_i64(context.arg(2)).ok_or(CommandError::line("CMS: invalid numkeys"))?;
    let count = usize::try_from(count).unwrap_or(0);
    if count == 0 {
        return Err(CommandError::line("CMS: Number of keys must be positive"));
    }
    let args = context.args.skip(3);
    let weights = match args.position("WEIGHTS") {
        None if args.len() == count => None,
        None => return Err(WRONG_NUMBER),
        Some(at) if at == count && args.len() - at - 1 == count => Some(args.skip(at + 1)),
        Some(_) => return Err(CommandError::line("CMS: wrong number of keys/weights")),
    };
    context.charge_repeated_keys(args.first(count), 16)?;
    let mut sources = Vec::with_capacity(count);
    for source in args.first(count).iter() {
        let source = sketch(context, source)?;
        if (source.width(), source.depth()) != (target.width(), target.depth()) {
            return Err(CommandError::line("CMS: width/depth is not equal"));
        }
        sources.push(source);
    }
    let weights = weights.map_or_else(|| Ok(vec![1; count]), parse_weights)?;
    let sources: Vec<_> = sources.into_iter().zip(weights).collect();
    let merged = CountMinSketch::merged(&sources)
        .map_err(|MergeOverflow| CommandError::line("CMS: MERGE overflow"))?;
    context.data.edit(db, key, |sketch: &mut CountMinSketch, _| *sketch = merged)?;
    context.data.record_change(db, key);
    context.reply.ok();
    Ok(())
}

fn parse_weights(args: Args<'_>) -> Result<Vec<i64>, CommandError> {
    let weight = |arg| parse_i64(arg).ok_or(CommandError::line("CMS: invalid weight value"));
    args.iter().map(weight).collect()
}

/// A clone, which shares all counters.
fn sketch(context: &mut DataContext<'_>, key: &[u8]) -> Result<CountMinSketch, CommandError> {
    context.data.read::<CountMinSketch>(context.db, key)?.cloned().ok_or(NO_KEY)
}
