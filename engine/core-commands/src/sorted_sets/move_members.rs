//! ZMOVE, BZMOVE, ZMOVEMEMBER: move members with their scores from one sorted set to another.

use squall_config::EventClass;
use squall_dataset::arguments::counts::positive;
use squall_dataset::{CommandError, CommandResult, DataContext, ElementChange};
use squall_resp::{Args, DoubleText};
use squall_store::ZSet;

use super::bounds::{Bounds, RangeBy};
use super::pop::{Popped, ScoreEnd, take_range};

/// Replicas get more members in several commands.
const PROPAGATED_MEMBERS_MAX: usize = 1_000;

/// Which members to move.
#[derive(Clone, Copy)]
enum Selection<'a> {
    End(ScoreEnd),
    Scores(Bounds<'a>),
}

/// `ZMOVE source destination MIN | MAX | BYSCORE min max [COUNT count]`
pub(super) fn zmove(context: &mut DataContext<'_>) -> CommandResult {
    let args = context.args;
    let (selection, options) = if args.at(3).eq_ignore_ascii_case(b"BYSCORE") {
        let (Some(min), Some(max)) = (args.get(4), args.get(5)) else { return Err(CommandError::Syntax) };
        (Selection::Scores(Bounds::parse(RangeBy::Score, min, max)?), 6)
    } else {
        (Selection::End(ScoreEnd::parse(args.at(3))?), 4)
    };
    let count = count_option(args, options)?.map(squall_dataset::arguments::counts::parse_count);
    if !move_selected(context, selection, count.transpose()?)? {
        context.reply.null_array();
    }
    Ok(())
}

/// `BZMOVE source destination MIN | MAX timeout [COUNT count]`. Returns false without a reply if nothing was moved.
pub(crate) fn bzmove(context: &mut DataContext<'_>) -> Result<bool, CommandError> {
    let end = ScoreEnd::parse(context.arg(3))?;
    let refusal = CommandError::line("ERR count should be greater than 0");
    let count = count_option(context.args, 5)?.map(|text| positive(text).ok_or(refusal));
    move_selected(context, Selection::End(end), count.transpose()?)
}

/// `ZMOVEMEMBER source destination [NX | XX] MEMBERS count member [member ...]`
pub(super) fn zmovemember(context: &mut DataContext<'_>) -> CommandResult {
    let mut args = context.args.reader_at(3);
    let (mut must_exist, mut members) = (None, None);
    while !args.is_empty() {
        if must_exist.is_none()
            && let Some(exists) = args.take_one_of(&[("NX", false), ("XX", true)])
        {
            must_exist = Some(exists);
        } else if members.is_none() && args.take("MEMBERS") {
            let count = positive(args.value()?);
            let count = count.ok_or(CommandError::line("ERR num-members should be greater than 0"))?;
            members = Some(args.values(count)?);
        } else {
            return Err(CommandError::Syntax);
        }
    }
    let members = members.ok_or(CommandError::Syntax)?;
    let (db, source, destination) = (context.db, context.arg(1), context.arg(2));
    if are_movable(context, source, destination)? {
        let present = context.data.edit(db, destination, |zset: &mut ZSet, _| match must_exist {
            None => Vec::new(),
            Some(_) => members.iter().map(|member| zset.score(member).is_some()).collect(),
        })?;
        let is_allowed = |index: usize| match (must_exist, &present) {
            (None, _) => true,
            (Some(must_exist), Some(present)) => present[index] == must_exist,
            (Some(must_exist), None) => !must_exist,
        };
        let removed = context.data.edit(db, source, |zset: &mut ZSet, _| {
            // A member that is given twice is gone the second time.
            let allowed = members.iter().enumerate().filter(|(index, _)| is_allowed(*index));
            allowed
                .filter_map(|(_, member)| Some((member.to_vec(), zset.remove(member)?)))
                .collect::<Popped>()
        })?;
        if add_removed(context, &removed.unwrap_or_default())? {
            return Ok(());
        }
    }
    context.reply.null_array();
    Ok(())
}

/// The text after `COUNT`, the only option.
fn count_option(args: Args<'_>, index: usize) -> Result<Option<&[u8]>, CommandError> {
    let mut args = args.reader_at(index);
    let count = args.take_value("COUNT");
    if args.is_empty() { Ok(count) } else { Err(CommandError::Syntax) }
}

/// Whether there is a source, and a destination other than it. Checks the types of both before anything is moved.
fn are_movable(
    context: &mut DataContext<'_>,
    source: &[u8],
    destination: &[u8],
) -> Result<bool, CommandError> {
    let db = context.db;
    Ok(context.data.edit(db, source, |_: &mut ZSet, _| ())?.is_some()
        && context.data.edit(db, destination, |_: &mut ZSet, _| ()).map(|_| source != destination)?)
}

/// Without a count, an end gives one member, and a range all. Returns false without a reply if nothing was moved.
fn move_selected(
    context: &mut DataContext<'_>,
    selection: Selection<'_>,
    count: Option<usize>,
) -> Result<bool, CommandError> {
    let (db, source, destination) = (context.db, context.arg(1), context.arg(2));
    if !are_movable(context, source, destination)? {
        return Ok(false);
    }
    let removed = context.data.edit(db, source, |zset: &mut ZSet, _| match selection {
        Selection::End(end) => end.pop(zset, count.unwrap_or(1)),
        Selection::Scores(bounds) => {
            let ranks = bounds.ranks(zset, false);
            let end = ranks.start.saturating_add(count.unwrap_or(usize::MAX)).min(ranks.end);
            take_range(zset, ranks.start..end, false)
        }
    })?;
    add_removed(context, &removed.unwrap_or_default())
}

/// Adds members to the destination that were removed from the source, and replies with them. Returns false without a
/// reply if there are none.
fn add_removed(context: &mut DataContext<'_>, moved: &Popped) -> Result<bool, CommandError> {
    let (db, source, destination) = (context.db, context.arg(1), context.arg(2));
    if moved.is_empty() {
        return Ok(false);
    }
    context.data.edit_or_create(db, destination, |zset: &mut ZSet, limits| {
        for (member, score) in moved {
            zset.insert(member, *score, limits);
        }
    })?;
    context.data.record_write(db, destination, moved.len() as u64, EventClass::ZSet, "zadd");
    context.data.signal_modified(db, source);
    let members = || moved.iter().map(|(member, _)| member.clone()).collect();
    context.data.record_elements(db, source, || ElementChange::RemovedMembers(members()));
    context.data.record_elements(db, destination, || ElementChange::PutMembers(members()));
    context.data.notify_edited(db, source, EventClass::ZSet, "zrem");
    // Older replicas do not know the commands, but what they consist of.
    for part in moved.chunks(PROPAGATED_MEMBERS_MAX) {
        let args = [b"ZREM", source].into_iter().chain(part.iter().map(|(member, _)| member.as_slice()));
        context.data.propagation.replace(&args.collect::<Vec<_>>());
    }
    propagate_zadd(context, destination, moved);
    context.reply.array(moved.len());
    for (member, score) in moved {
        context.reply.array(2);
        context.reply.bulk(member);
        context.reply.double(*score);
    }
    Ok(true)
}

/// Propagates members and scores instead of the command that computed them.
pub(super) fn propagate_zadd(context: &mut DataContext<'_>, key: &[u8], members: &Popped) {
    for part in members.chunks(PROPAGATED_MEMBERS_MAX) {
        let scores: Vec<DoubleText> = part.iter().map(|(_, score)| DoubleText::of(*score)).collect();
        let mut args: Vec<&[u8]> = vec![b"ZADD", key];
        for ((member, _), score) in part.iter().zip(&scores) {
            args.extend([score.as_bytes(), member]);
        }
        context.data.propagation.replace(&args);
    }
}
