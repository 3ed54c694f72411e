//! The list family, and the functions that its files share.
//!
//! - `push_pop.rs`: commands on both ends; `range.rs`: on ranges; `position.rs`: on single elements;
//!   `list_move.rs`: LMOVE and RPOPLPUSH; `move_many.rs`: LMOVEM;
//! - `command_table.rs`: the commands as data. The blocking commands are in `blocking/pop_commands.rs`.

mod command_table;
pub(crate) mod list_move;
pub(crate) mod move_many;
mod position;
pub(crate) mod push_pop;
mod range;

pub use command_table::COMMANDS;
pub(crate) use command_table::{HOW_MANY, SOURCE_AND_DESTINATION};

use squall_config::EventClass;
use squall_dataset::{CommandError, DataContext, ElementChange};
use squall_resp::{Reply, one_of};
use squall_store::{End, List};

use squall_dataset::collections::reply_item;

/// Parses `LEFT` or `RIGHT`.
pub(crate) fn parse_end(arg: &[u8]) -> Result<End, CommandError> {
    one_of(arg, &[("LEFT", End::Head), ("RIGHT", End::Tail)]).ok_or(CommandError::Syntax)
}

pub(crate) fn push_event(end: End) -> &'static str {
    if end == End::Head { "lpush" } else { "rpush" }
}

pub(crate) fn pop_event(end: End) -> &'static str {
    if end == End::Head { "lpop" } else { "rpop" }
}

/// The name of the command that pops from this end.
pub(crate) fn pop_command(end: End) -> &'static [u8] {
    if end == End::Head { b"LPOP" } else { b"RPOP" }
}

/// The name of the command that pushes to this end.
pub(crate) fn push_command(end: End) -> &'static [u8] {
    if end == End::Head { b"LPUSH" } else { b"RPUSH" }
}

/// Pops up to `count` elements and replies with them as an array. `before` writes the replies that
/// precede the array. Returns the number of elements, or `None` without a reply if the list does not
/// exist.
pub(crate) fn pop_elements(
    context: &mut DataContext<'_>,
    key: &[u8],
    end: End,
    count: usize,
    before: impl FnOnce(&mut Reply<'_>),
) -> Result<Option<usize>, CommandError> {
    let (db, reply) = (context.db, &mut context.reply);
    let popped = context.data.edit(db, key, |list: &mut List, limits| {
        let count = count.min(list.len());
        before(reply);
        reply.array(count);
        list.for_each(end, 0, count, |item| reply_item(reply, item));
        list.drop_end(end, count, limits);
        count
    })?;
    if let Some(count) = popped {
        record_pop(context, key, end, count);
    }
    Ok(popped)
}

/// Pops one element, and replies with it after `before`. Returns false without a reply if the list does not exist.
#[inline(always)]
pub(crate) fn pop_element(
    context: &mut DataContext<'_>,
    key: &[u8],
    end: End,
    before: impl FnOnce(&mut Reply<'_>),
) -> Result<bool, CommandError> {
    let popped = context.data.edit(context.db, key, |list: &mut List, limits| {
        before(&mut context.reply);
        reply_item(&mut context.reply, list.end(end).expect("no list is empty"));
        list.drop_end(end, 1, limits);
    })?;
    Ok(popped.map(|()| record_pop(context, key, end, 1)).is_some())
}

#[inline(always)]
fn record_pop(context: &mut DataContext<'_>, key: &[u8], end: End, count: usize) {
    context.data.record_write(context.db, key, count as u64, EventClass::List, pop_event(end));
    context.data.record_elements(context.db, key, || ElementChange::AtEnd(end));
}

/// Converts an index, which may count from the end. `None` if it is out of range.
fn index_within(index: i64, len: usize) -> Option<usize> {
    let index = if index < 0 { index.checked_add_unsigned(len as u64)? } else { index };
    usize::try_from(index).ok().filter(|&index| index < len)
}

/// Converts two indexes, which may count from the end or be out of range. Returns the first element and the
/// number of elements.
pub(crate) fn range_of(start: i64, stop: i64, len: usize) -> (usize, usize) {
    let len = len as i64;
    let from_end = |index: i64| if index < 0 { (len + index).max(0) } else { index };
    let (start, stop) = (from_end(start), if stop < 0 { len + stop } else { stop.min(len - 1) });
    if start > stop || start >= len { (0, 0) } else { (start as usize, (stop - start + 1) as usize) }
}
