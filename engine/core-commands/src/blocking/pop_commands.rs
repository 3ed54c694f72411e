//! The blocking commands BLPOP, BRPOP, BLMPOP, BLMOVE, BLMOVEM, BRPOPLPUSH, BZPOPMIN, BZPOPMAX,
//! BZMPOP and BZMOVE. Each acts
//! on the first of its keys that has data, like its non-blocking form, and is propagated as that form.

use squall_clock::Mono;
use squall_dataset::blocked_clients::KeyWait;
use squall_dataset::collections::parse_mpop;
use squall_dataset::{CommandResult, DataContext};
use squall_resp::{Args, OwnedArgs, Reply};
use squall_store::{DataType, End};

use crate::lists::list_move::move_element;
use crate::lists::move_many::{MoveMany, move_elements};
use crate::lists::push_pop::pop_from_first;
use crate::lists::{parse_end, pop_command, pop_element};
use crate::sorted_sets::move_members;
use crate::sorted_sets::pop::{ScoreEnd, pop_members, pop_members_from_first};

pub(super) fn pop_first(context: &mut DataContext<'_>, end: End) -> CommandResult {
    let (keys, deadline) = keys_and_deadline(context)?;
    for key in keys {
        let before = |reply: &mut Reply<'_>| {
            reply.array(2);
            reply.bulk(key);
        };
        if pop_element(context, key, end, before)? {
            context.data.propagation.replace(&[pop_command(end), key]);
            return Ok(());
        }
    }
    block_or_reply_null(context, keys.iter(), DataType::List, deadline);
    Ok(())
}

/// `BLMPOP timeout numkeys key [key ...] LEFT | RIGHT [COUNT count]`
pub(super) fn blmpop(context: &mut DataContext<'_>) -> CommandResult {
    let (keys, end, count) = parse_mpop(context.args, 2, parse_end)?;
    let deadline = context.deadline_from_seconds(context.arg(1))?;
    if !pop_from_first(context, keys, end, count)? {
        block_or_reply_null(context, keys.iter(), DataType::List, deadline);
    }
    Ok(())
}

pub(super) fn blmove(context: &mut DataContext<'_>) -> CommandResult {
    let (from, to) = (parse_end(context.arg(3))?, parse_end(context.arg(4))?);
    let deadline = context.deadline_from_seconds(context.arg(5))?;
    move_or_block(context, from, to, deadline, b"LMOVE")
}

/// `BLMOVEM source destination LEFT | RIGHT LEFT | RIGHT timeout [COUNT | EXACTLY number OBO | BULK]`
pub(super) fn blmovem(context: &mut DataContext<'_>) -> CommandResult {
    let request = MoveMany::between(context.args)?;
    let deadline = context.deadline_from_seconds(context.arg(5))?;
    let request = request.with_options(context.args.skip(6))?;
    if !move_elements(context, request)? {
        block_or_reply_null(context, std::iter::once(context.arg(1)), DataType::List, deadline);
    }
    Ok(())
}

pub(super) fn brpoplpush(context: &mut DataContext<'_>) -> CommandResult {
    let deadline = context.deadline_from_seconds(context.arg(3))?;
    move_or_block(context, End::Tail, End::Head, deadline, b"RPOPLPUSH")
}

/// Blocks on the source only. The last argument, the timeout, is not propagated.
fn move_or_block(
    context: &mut DataContext<'_>,
    from: End,
    to: End,
    deadline: Option<Mono>,
    name: &[u8],
) -> CommandResult {
    let args = context.args;
    if move_element(context, from, to)? {
        let rest = args.first(args.len() - 1).iter().skip(1);
        let arguments: Vec<&[u8]> = std::iter::once(name).chain(rest).collect();
        context.data.propagation.replace(&arguments);
        return Ok(());
    }
    let wait = KeyWait { kind: DataType::List, unblocks_on_key_loss: false, deadline };
    if !context.block_on_keys(std::iter::once(args.at(1)), wait, OwnedArgs::from_args(args)) {
        context.reply.null();
    }
    Ok(())
}

pub(super) fn pop_first_member(context: &mut DataContext<'_>, end: ScoreEnd) -> CommandResult {
    let (keys, deadline) = keys_and_deadline(context)?;
    for key in keys {
        let popped = pop_members(context.data, context.db, key, end, 1)?.unwrap_or_default();
        if let Some((member, score)) = popped.first() {
            context.reply.array(3);
            context.reply.bulk(key);
            context.reply.bulk(member);
            context.reply.double(*score);
            context.data.propagation.replace(&[end.pop_name(), key]);
            return Ok(());
        }
    }
    block_or_reply_null(context, keys.iter(), DataType::ZSet, deadline);
    Ok(())
}

/// `BZMPOP timeout numkeys key [key ...] MIN | MAX [COUNT count]`
pub(super) fn bzmpop(context: &mut DataContext<'_>) -> CommandResult {
    let (keys, end, count) = parse_mpop(context.args, 2, ScoreEnd::parse)?;
    let deadline = context.deadline_from_seconds(context.arg(1))?;
    if !pop_members_from_first(context, keys, end, count)? {
        block_or_reply_null(context, keys.iter(), DataType::ZSet, deadline);
    }
    Ok(())
}

/// Blocks on the source only.
pub(super) fn bzmove(context: &mut DataContext<'_>) -> CommandResult {
    let deadline = context.deadline_from_seconds(context.arg(4))?;
    if move_members::bzmove(context)? {
        return Ok(());
    }
    if context.arg(1) == context.arg(2) {
        context.reply.null_array();
    } else {
        block_or_reply_null(context, std::iter::once(context.arg(1)), DataType::ZSet, deadline);
    }
    Ok(())
}

/// Parses `key [key ...] timeout`.
fn keys_and_deadline<'a>(
    context: &DataContext<'a>,
) -> Result<(Args<'a>, Option<Mono>), squall_dataset::CommandError> {
    let last = context.args.len() - 1;
    let deadline = context.deadline_from_seconds(context.arg(last))?;
    Ok((context.args.skip(1).first(last - 1), deadline))
}

fn block_or_reply_null<'k>(
    context: &mut DataContext<'_>,
    keys: impl Iterator<Item = &'k [u8]>,
    kind: DataType,
    deadline: Option<Mono>,
) {
    let request = OwnedArgs::from_args(context.args);
    if !context.block_on_keys(keys, KeyWait { kind, unblocks_on_key_loss: false, deadline }, request) {
        context.reply.null_array();
    }
}
