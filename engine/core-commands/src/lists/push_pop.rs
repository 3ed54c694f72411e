//! LPUSH, RPUSH, LPUSHX, RPUSHX, LPOP, RPOP, LMPOP, LLEN.

use squall_config::EventClass;
use squall_dataset::arguments::counts::parse_count;
use squall_dataset::collections::parse_mpop;
use squall_dataset::{CommandError, CommandResult, DataContext, ElementChange};
use squall_resp::{Args, Reply};
use squall_store::{End, List};

use super::{parse_end, pop_command, pop_element, pop_elements, push_event};

pub(super) fn lpush(context: &mut DataContext<'_>) -> CommandResult {
    push(context, End::Head, false)
}

pub(super) fn rpush(context: &mut DataContext<'_>) -> CommandResult {
    push(context, End::Tail, false)
}

pub(super) fn lpushx(context: &mut DataContext<'_>) -> CommandResult {
    push(context, End::Head, true)
}

pub(super) fn rpushx(context: &mut DataContext<'_>) -> CommandResult {
    push(context, End::Tail, true)
}

fn push(context: &mut DataContext<'_>, end: End, only_existing: bool) -> CommandResult {
    let (db, key, elements) = (context.db, context.arg(1), context.args.skip(2));
    let push = |list: &mut List, limits: &squall_store::EncodingLimits| {
        elements.iter().for_each(|element| list.push(end, element, limits));
        list.len()
    };
    let len = match only_existing {
        true => context.data.edit(db, key, push)?,
        false => Some(context.data.edit_or_create(db, key, push)?),
    };
    if len.is_some() {
        context.data.record_write(db, key, elements.len() as u64, EventClass::List, push_event(end));
        context.data.record_elements(db, key, || ElementChange::AtEnd(end));
    }
    context.reply.integer(len.unwrap_or(0) as i64);
    Ok(())
}

pub(super) fn pop(context: &mut DataContext<'_>, end: End, command: &str) -> CommandResult {
    let key = context.arg(1);
    match context.args.len() {
        2 => {
            if !pop_element(context, key, end, |_| ())? {
                context.reply.null();
            }
            Ok(())
        }
        3 => {
            let count = parse_count(context.arg(2))?;
            if pop_elements(context, key, end, count, |_| ())?.is_none() {
                context.reply.null_array();
            }
            Ok(())
        }
        _ => Err(CommandError::Arity { command: command.into() }),
    }
}

pub(super) fn lmpop(context: &mut DataContext<'_>) -> CommandResult {
    let (keys, end, count) = parse_mpop(context.args, 1, parse_end)?;
    if !pop_from_first(context, keys, end, count)? {
        context.reply.null_array();
    }
    Ok(())
}

/// Executes LMPOP on the first of `keys` that exists, and propagates the number of elements popped from
/// this key. Returns false without a reply if none exists.
pub(crate) fn pop_from_first(
    context: &mut DataContext<'_>,
    keys: Args<'_>,
    end: End,
    count: usize,
) -> Result<bool, CommandError> {
    for key in keys {
        let before = |reply: &mut Reply<'_>| {
            reply.array(2);
            reply.bulk(key);
        };
        if let Some(popped) = pop_elements(context, key, end, count, before)? {
            let mut digits = itoa::Buffer::new();
            context.data.propagation.replace(&[pop_command(end), key, digits.format(popped).as_bytes()]);
            return Ok(true);
        }
    }
    Ok(false)
}

pub(super) fn llen(context: &mut DataContext<'_>) -> CommandResult {
    let len = context.data.read::<List>(context.db, context.args.at(1))?.map_or(0, |list| list.len());
    context.reply.integer(len as i64);
    Ok(())
}
