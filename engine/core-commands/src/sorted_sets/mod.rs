//! The sorted set family, and the functions that its files share.
//!
//! - `add.rs`: ZADD; `remove.rs`: ZREM and removing ranges; `pop.rs`: ZPOPMIN and its variants;
//!   `move_members.rs`: ZMOVE and its variants;
//! - `lookup.rs`: scores and ranks; `range.rs`: ranges, parsed by `bounds.rs`; `random.rs`: ZRANDMEMBER;
//!   `scan.rs`: ZSCAN;
//! - `combine.rs`: unions, intersections and differences; `command_table.rs`: the commands as data.

mod add;
mod bounds;
mod combine;
mod command_table;
mod lookup;
pub(crate) mod move_members;
pub(crate) mod pop;
mod random;
mod range;
mod remove;
mod scan;

pub use command_table::COMMANDS;
pub(crate) use command_table::SOURCE_AND_DESTINATION;

use squall_config::EventClass;
use squall_dataset::arguments::float::is_unusual_number;
use squall_dataset::collections::reply_item;
use squall_dataset::{CommandResult, DataContext};
use squall_resp::Reply;
use squall_store::ZSet;
use squall_store::listpack::Item;

/// Replies with members and optionally their scores: as pairs in RESP3, flat in RESP2.
fn reply_members<'a>(
    reply: &mut Reply<'_>,
    members: impl ExactSizeIterator<Item = (Item<'a>, f64)>,
    with_scores: bool,
) {
    begin_members(reply, members.len(), with_scores);
    members.for_each(|member| reply_member(reply, member, with_scores));
}

/// Also for the fields of a hash, with their values.
#[inline]
pub(crate) fn begin_members(reply: &mut Reply<'_>, len: usize, with_scores: bool) {
    reply.array(if with_scores && !reply.is_resp3() { 2 * len } else { len });
}

#[inline]
fn reply_member(reply: &mut Reply<'_>, (member, score): (Item<'_>, f64), with_scores: bool) {
    if with_scores && reply.is_resp3() {
        reply.array(2);
    }
    reply_item(reply, member);
    if with_scores {
        reply.double(score);
    }
}

/// Stores a result under `key` and replies with its size. An empty result deletes the key.
pub(crate) fn store(
    context: &mut DataContext<'_>,
    key: &[u8],
    result: ZSet,
    event: &'static str,
) -> CommandResult {
    if context.args.skip(2).iter().any(is_unusual_number) {
        return store_as_members(context, key, result, event);
    }
    put_result(context, key, result, event)
}

/// Like [`store`], but propagates the members in place of the command that has computed them.
pub(crate) fn store_as_members(
    context: &mut DataContext<'_>,
    key: &[u8],
    result: ZSet,
    event: &'static str,
) -> CommandResult {
    let changes_key = !result.is_empty() || context.data.keyspace.db(context.db).lookup(key).is_some();
    if changes_key && context.data.propagation.has_consumers() {
        context.data.propagation.replace(&[b"DEL", key]);
        let members = result.iter().map(|(member, score)| (member.to_vec(), score)).collect();
        move_members::propagate_zadd(context, key, &members);
        if !result.is_empty() {
            context.data.propagate_blessing(context.db, key);
        }
    }
    put_result(context, key, result, event)
}

fn put_result(context: &mut DataContext<'_>, key: &[u8], result: ZSet, event: &'static str) -> CommandResult {
    let (db, len) = (context.db, result.len());
    context.data.store_result(db, key, result, EventClass::ZSet, event);
    context.reply.integer(len as i64);
    Ok(())
}
