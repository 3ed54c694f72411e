//! ZPOPMIN, ZPOPMAX, ZMPOP, and [`pop_members`], which the blocking commands use as well.

use std::ops::Range;

use squall_config::EventClass;
use squall_dataset::collections::parse_mpop;
use squall_dataset::{CommandError, CommandResult, DataContext, Dataset, ElementChange};
use squall_resp::Args;
use squall_store::listpack::Item;
use squall_store::{ZSet, parse_i64};

use super::reply_members;

/// Removed members and their scores.
pub(crate) type Popped = Vec<(Vec<u8>, f64)>;

/// Whether the lowest or the highest scores are removed first.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum ScoreEnd {
    Min,
    Max,
}

impl ScoreEnd {
    /// Parses `MIN` or `MAX`.
    pub(crate) fn parse(arg: &[u8]) -> Result<ScoreEnd, CommandError> {
        match arg.to_ascii_uppercase().as_slice() {
            b"MIN" => Ok(ScoreEnd::Min),
            b"MAX" => Ok(ScoreEnd::Max),
            _ => Err(CommandError::Syntax),
        }
    }

    /// Removes up to `count` members from this end.
    pub(super) fn pop(self, zset: &mut ZSet, count: usize) -> Popped {
        let count = count.min(zset.len());
        match self {
            ScoreEnd::Min => take_range(zset, 0..count, false),
            ScoreEnd::Max => take_range(zset, zset.len() - count..zset.len(), true),
        }
    }

    /// The name of the command that pops from this end, for events.
    pub(crate) fn command(self) -> &'static str {
        match self {
            ScoreEnd::Min => "zpopmin",
            ScoreEnd::Max => "zpopmax",
        }
    }

    /// The name of the command that pops from this end, for propagation.
    pub(crate) fn pop_name(self) -> &'static [u8] {
        match self {
            ScoreEnd::Min => b"ZPOPMIN",
            ScoreEnd::Max => b"ZPOPMAX",
        }
    }
}

/// Removes the members with these ranks, and returns them in order or backwards.
pub(super) fn take_range(zset: &mut ZSet, ranks: Range<usize>, backwards: bool) -> Popped {
    let members = zset.range(ranks.clone(), backwards);
    let taken = members.map(|(member, score)| (member.to_vec(), score)).collect();
    zset.remove_range(ranks);
    taken
}

/// Removes up to `count` members. Counts the change and publishes the event, but leaves the propagation
/// to the caller. Returns `None` if the key is missing.
pub(crate) fn pop_members(
    data: &mut Dataset,
    db: usize,
    key: &[u8],
    end: ScoreEnd,
    count: usize,
) -> Result<Option<Popped>, CommandError> {
    let popped = data.edit(db, key, |zset: &mut ZSet, _| end.pop(zset, count))?;
    let count_popped = popped.as_ref().map_or(0, Vec::len);
    data.record_write(db, key, count_popped as u64, EventClass::ZSet, end.command());
    let members = || popped.iter().flatten().map(|(member, _)| member.clone()).collect();
    data.record_elements(db, key, || ElementChange::RemovedMembers(members()));
    Ok(popped)
}

/// `ZMPOP numkeys key [key ...] MIN | MAX [COUNT count]`
pub(super) fn zmpop(context: &mut DataContext<'_>) -> CommandResult {
    let (keys, end, count) = parse_mpop(context.args, 1, ScoreEnd::parse)?;
    if !pop_members_from_first(context, keys, end, count)? {
        context.reply.null_array();
    }
    Ok(())
}

/// Executes ZMPOP on the first of `keys` that exists, and propagates the number of members popped from
/// this key. Returns false without a reply if none exists.
pub(crate) fn pop_members_from_first(
    context: &mut DataContext<'_>,
    keys: Args<'_>,
    end: ScoreEnd,
    count: usize,
) -> Result<bool, CommandError> {
    for key in keys {
        if let Some(popped) = pop_members(context.data, context.db, key, end, count)? {
            let mut digits = itoa::Buffer::new();
            let args = [end.pop_name(), key, digits.format(popped.len()).as_bytes()];
            context.data.propagation.replace(&args);
            reply_popped_from(context, key, &popped);
            return Ok(true);
        }
    }
    Ok(false)
}

/// Writes the reply of ZMPOP: the key, and a pair for each member.
fn reply_popped_from(context: &mut DataContext<'_>, key: &[u8], popped: &Popped) {
    context.reply.array(2);
    context.reply.bulk(key);
    context.reply.array(popped.len());
    for (member, score) in popped {
        context.reply.array(2);
        context.reply.bulk(member);
        context.reply.double(*score);
    }
}

pub(super) fn pop(context: &mut DataContext<'_>, end: ScoreEnd) -> CommandResult {
    let (db, key) = (context.db, context.arg(1));
    let count = match context.args.len() {
        2 => None,
        3 => {
            let count = parse_i64(context.arg(2)).and_then(|count| usize::try_from(count).ok());
            Some(count.ok_or(CommandError::line("ERR value is out of range, must be positive"))?)
        }
        _ => return Err(CommandError::Syntax),
    };
    let popped = pop_members(context.data, db, key, end, count.unwrap_or(1))?.unwrap_or_default();
    if count.is_none() {
        context.reply.array(2 * popped.len());
        for (member, score) in &popped {
            context.reply.bulk(member);
            context.reply.double(*score);
        }
        return Ok(());
    }
    let pairs = popped.iter().map(|(member, score)| (Item::Bytes(member), *score));
    reply_members(&mut context.reply, pairs, true);
    Ok(())
}
