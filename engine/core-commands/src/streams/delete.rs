//! XDEL, XDELEX, XACKDEL.

use bytes::Bytes;
use squall_config::EventClass;
use squall_dataset::arguments::counts::positive;
use squall_dataset::arguments::stream_ids as ids;
use squall_dataset::{CommandError, CommandResult, DataContext};
use squall_resp::Args;
use squall_store::stream::{References, Removal, SideEffects, Stream, StreamId};

use super::removal_effects::propagate_removal;
use super::trimming;

pub(super) fn xdel(context: &mut DataContext<'_>) -> CommandResult {
    let (db, key) = (context.db, context.arg(1));
    if context.data.read::<Stream>(db, key)?.is_none() {
        context.reply.integer(0);
        return Ok(());
    }
    let ids = parse_ids(context.args.skip(2))?;
    let deleted = context.data.edit(db, key, |stream: &mut Stream, _| {
        ids.iter().filter(|id| stream.delete(**id, References::Keep) == Removal::Removed).count()
    })?;
    let deleted = deleted.unwrap_or(0);
    context.data.record_write(db, key, deleted as u64, EventClass::Stream, "xdel");
    context.reply.integer(deleted as i64);
    Ok(())
}

/// Replies of XDELEX and XACKDEL for an entry.
const MISSING: i64 = -1;
const DONE: i64 = 1;
const REFERENCED: i64 = 2;

pub(super) fn xdelex(context: &mut DataContext<'_>) -> CommandResult {
    let (db, key) = (context.db, context.arg(1));
    // The type of the key is checked before the arguments.
    context.data.read::<Stream>(db, key)?;
    let (references, args) = parse_choice(context.args, 2)?;
    // Redis does not validate the ids if the key is missing.
    let ids = match context.data.read::<Stream>(db, key)? {
        Some(_) => parse_ids(args)?,
        None => return reply_all_missing(context, args.len()),
    };
    let mut effects = SideEffects::default();
    let outcomes = context.data.edit(db, key, |stream: &mut Stream, _| {
        ids.iter()
            .map(|id| outcome(stream.delete_noting(*id, references, Some(&mut effects))))
            .collect::<Vec<_>>()
    })?;
    finish(context, outcomes.unwrap_or_default(), &effects);
    Ok(())
}

pub(super) fn xackdel(context: &mut DataContext<'_>) -> CommandResult {
    let (db, key, group) = (context.db, context.arg(1), context.arg(2));
    context.data.read::<Stream>(db, key)?;
    let (references, args) = parse_choice(context.args, 3)?;
    let ids = match context.data.read::<Stream>(db, key)?.and_then(|stream| stream.group(group)) {
        Some(_) => parse_ids(args)?,
        None => return reply_all_missing(context, args.len()),
    };
    let mut effects = SideEffects::default();
    let outcomes = context.data.edit(db, key, |stream: &mut Stream, _| {
        let acknowledge_and_delete = |id: &StreamId| {
            if stream.edit_group(group, |group| group.acknowledge(*id)) != Some(true) {
                return MISSING;
            }
            effects.acknowledged.entry(Bytes::copy_from_slice(group)).or_default().push(*id);
            match stream.delete_noting(*id, references, Some(&mut effects)) {
                Removal::Referenced => REFERENCED,
                Removal::Removed | Removal::Missing => DONE,
            }
        };
        ids.iter().map(acknowledge_and_delete).collect::<Vec<_>>()
    })?;
    finish(context, outcomes.unwrap_or_default(), &effects);
    Ok(())
}

fn outcome(removal: Removal) -> i64 {
    match removal {
        Removal::Missing => MISSING,
        Removal::Removed => DONE,
        Removal::Referenced => REFERENCED,
    }
}

fn reply_all_missing(context: &mut DataContext<'_>, count: usize) -> CommandResult {
    finish(context, vec![MISSING; count], &SideEffects::default());
    Ok(())
}

/// Records and propagates the change, and replies with the result for each entry.
fn finish(context: &mut DataContext<'_>, outcomes: Vec<i64>, effects: &SideEffects) {
    let (db, key) = (context.db, context.arg(1));
    let changes = outcomes.iter().filter(|outcome| **outcome != MISSING).count();
    let deleted = outcomes.contains(&DONE);
    if deleted {
        context.data.record_write(db, key, changes as u64, EventClass::Stream, "xdel");
    } else if changes > 0 || !effects.acknowledged.is_empty() {
        // DELREF also ends the references to an entry that is missing.
        context.data.record_change(db, key);
    }
    propagate_removal(context, key, effects);
    context.reply.array(outcomes.len());
    outcomes.into_iter().for_each(|outcome| context.reply.integer(outcome));
}

/// Parses `[KEEPREF | DELREF | ACKED] IDS count id ...` at `index`.
fn parse_choice(args: Args<'_>, index: usize) -> Result<(References, Args<'_>), CommandError> {
    const TOO_FEW: &str = "ERR The `numids` parameter must match the number of arguments";
    let (mut references, mut ids) = (None, None);
    let mut args = args.reader_at(index);
    while !args.is_empty() {
        if references.is_none()
            && let Some(choice) = args.take_one_of(trimming::REFERENCES)
        {
            references = Some(choice);
        } else if let Some(count) = args.take_value("IDS") {
            let count =
                positive(count).ok_or(CommandError::line("ERR Number of IDs must be a positive integer"))?;
            ids = Some(args.values(count).map_err(|_| CommandError::line(TOO_FEW))?);
        } else {
            return Err(CommandError::Syntax);
        }
    }
    Ok((references.unwrap_or(References::Keep), ids.ok_or(CommandError::Syntax)?))
}

pub(super) fn parse_ids(args: Args<'_>) -> Result<Vec<StreamId>, CommandError> {
    args.iter().map(|arg| ids::parse(arg, 0)).collect()
}
