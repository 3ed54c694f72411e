//! TOPK.*: the items that were counted most.

use std::borrow::Cow;
use std::sync::Arc;

use squall_dataset::arguments::float::parse_float;
use squall_dataset::{CommandError, CommandResult, DataContext};
use squall_store::probabilistic::{TooLarge, TopK};
use squall_store::{Collection, ModuleType, parse_i64};

use super::{ARITY, charge_rows, check_room, is_there};

const NO_KEY: CommandError = CommandError::Line(Cow::Borrowed("TopK: key does not exist"));
const INCREMENT_MAX: u32 = 100_000;
const BAD_INCREMENT: &str = concat!(
    "TopK: increment must be an integer greater or equal to 0",
    "                            and smaller or equal to 100,000",
);

/// TOPK.RESERVE key k [width depth decay].
pub(super) fn reserve(context: &mut DataContext<'_>) -> CommandResult {
    if !matches!(context.args.len(), 3 | 6) {
        return Err(ARITY.error(context.args));
    }
    if !matches!(is_there(context, ModuleType::TopK), Ok(false)) {
        return Err(CommandError::line("TopK: key already exists"));
    }
    let size = |index: usize, default: u32, error: &'static str| {
        let Some(text) = context.args.get(index) else { return Ok(default) };
        let size = parse_i64(text).and_then(|size| u32::try_from(size).ok());
        size.filter(|size| *size > 0).ok_or(CommandError::line(error))
    };
    let k = size(2, 0, "TopK: invalid k")?;
    let (width, depth) = (size(3, 8, "TopK: invalid width")?, size(4, 7, "TopK: invalid depth")?);
    let decay =
        context.args.get(5).map_or(Some(0.9), parse_float).filter(|decay| *decay > 0.0 && *decay <= 1.0);
    let decay = decay.ok_or(CommandError::line("TopK: invalid decay value. must be '<= 1' & '> 0'"))?;
    let top = TopK::new(k, width, depth, decay)
        .map_err(|TooLarge| CommandError::line("ERR Insufficient memory to create topk data structure"))?;
    check_room(context, &top)?;
    context.data.insert(context.db, context.arg(1), top.into_value(), None);
    context.reply.ok();
    Ok(())
}

pub(super) fn add(context: &mut DataContext<'_>) -> CommandResult {
    ARITY.check(context.args, 3..)?;
    let items = context.args.skip(2).iter().map(|item| (item, Some(1))).collect();
    count_items(context, items)
}

/// TOPK.INCRBY key item increment …
pub(super) fn incrby(context: &mut DataContext<'_>) -> CommandResult {
    ARITY.check(context.args, 4..)?;
    let pairs = context.args.skip(2);
    if !pairs.len().is_multiple_of(2) {
        return Err(ARITY.error(context.args));
    }
    let increment = |text| parse_i64(text).and_then(|by| u32::try_from(by).ok());
    let increment = |text| increment(text).filter(|by| *by <= INCREMENT_MAX);
    let pairs = (0..pairs.len()).step_by(2).map(|at| (pairs.at(at), increment(pairs.at(at + 1))));
    count_items(context, pairs.collect())
}

/// Replies with the item that each one has expelled. An item without an increment gets an error.
fn count_items(context: &mut DataContext<'_>, items: Vec<(&[u8], Option<u32>)>) -> CommandResult {
    let (db, key) = (context.db, context.arg(1));
    let count = |top: &mut TopK, _: &_| {
        charge_rows(context.budget, items.len(), top.depth() as usize)?;
        let count = |(item, by): (&[u8], Option<u32>)| by.map(|by| top.add(item, by));
        Ok::<Vec<Option<Option<Arc<[u8]>>>>, CommandError>(items.into_iter().map(count).collect())
    };
    let expelled = context.data.edit(db, key, count)?.ok_or(NO_KEY)??;
    context.data.record_change(db, key);
    context.reply.array(expelled.len());
    for expelled in expelled {
        match expelled {
            Some(Some(item)) => context.reply.bulk(&item),
            Some(None) => context.reply.null(),
            None => context.reply.error(BAD_INCREMENT),
        }
    }
    Ok(())
}

fn top<'d>(context: &'d mut DataContext<'_>) -> Result<&'d TopK, CommandError> {
    context.data.read::<TopK>(context.db, context.args.at(1))?.ok_or(NO_KEY)
}

pub(super) fn query(context: &mut DataContext<'_>) -> CommandResult {
    ARITY.check(context.args, 3..)?;
    let items = context.args.skip(2);
    let top = context.data.read::<TopK>(context.db, context.args.at(1))?.ok_or(NO_KEY)?;
    context.reply.array(items.len());
    items.iter().for_each(|item| context.reply.boolean(top.contains(item)));
    Ok(())
}

pub(super) fn count(context: &mut DataContext<'_>) -> CommandResult {
    ARITY.check(context.args, 3..)?;
    let items = context.args.skip(2);
    let top = context.data.read::<TopK>(context.db, context.args.at(1))?.ok_or(NO_KEY)?;
    charge_rows(context.budget, items.len(), top.depth() as usize)?;
    context.reply.array(items.len());
    items.iter().for_each(|item| context.reply.integer(top.count(item).into()));
    Ok(())
}

/// TOPK.LIST key [WITHCOUNT].
pub(super) fn list(context: &mut DataContext<'_>) -> CommandResult {
    ARITY.check(context.args, 2..=3)?;
    let with_count = match context.args.get(2) {
        None => false,
        Some(arg) if arg.eq_ignore_ascii_case(b"WITHCOUNT") => true,
        Some(_) => return Err(CommandError::line("WITHCOUNT keyword expected")),
    };
    let top = context.data.read::<TopK>(context.db, context.args.at(1))?.ok_or(NO_KEY)?;
    let ranking = top.ranking();
    context.reply.array(ranking.len() * if with_count { 2 } else { 1 });
    for (item, count) in ranking {
        context.reply.bulk(item);
        if with_count {
            context.reply.integer(count.into());
        }
    }
    Ok(())
}

pub(super) fn info(context: &mut DataContext<'_>) -> CommandResult {
    ARITY.check(context.args, 2..=2)?;
    let top = top(context)?;
    let (fields, decay) =
        ([("k", top.k() as i64), ("width", top.width().into()), ("depth", top.depth().into())], top.decay());
    context.reply.map(4);
    for (name, value) in fields {
        context.reply.simple(name);
        context.reply.integer(value);
    }
    context.reply.simple("decay");
    context.reply.double(decay);
    Ok(())
}
