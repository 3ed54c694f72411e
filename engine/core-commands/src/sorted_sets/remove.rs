//! ZREM, and the commands that remove ranges.

use squall_config::EventClass;
use squall_dataset::arguments::float::is_unusual_number;
use squall_dataset::{CommandResult, DataContext, ElementChange};
use squall_store::ZSet;

use super::bounds::{Bounds, RangeBy};

pub(super) fn zrem(context: &mut DataContext<'_>) -> CommandResult {
    let (db, key, members) = (context.db, context.arg(1), context.args.skip(2));
    let removed = context.data.edit(db, key, |zset: &mut ZSet, _| {
        members.iter().filter(|member| zset.remove(member).is_some()).count()
    })?;
    let removed = removed.unwrap_or(0);
    context.data.record_write(db, key, removed as u64, EventClass::ZSet, "zrem");
    context.reply.integer(removed as i64);
    Ok(())
}

pub(super) fn remove_range(context: &mut DataContext<'_>, by: RangeBy, event: &'static str) -> CommandResult {
    let bounds = Bounds::parse(by, context.arg(2), context.arg(3))?;
    let (db, key) = (context.db, context.arg(1));
    let (is_observed, mut members) = (context.data.observer.keeps_changes, Vec::new());
    let ranks = context.data.edit(db, key, |zset: &mut ZSet, _| {
        let ranks = bounds.ranks(zset, false);
        if is_observed {
            members.extend(zset.range(ranks.clone(), false).map(|(member, _)| member.to_vec()));
        }
        zset.remove_range(ranks.clone());
        ranks
    })?;
    let ranks = ranks.unwrap_or(0..0);
    let removed = ranks.len();
    context.data.record_write(db, key, removed as u64, EventClass::ZSet, event);
    // Servers disagree on a range of names among different scores.
    let is_ambiguous =
        matches!(bounds, Bounds::Lex(..)) || context.args.skip(2).iter().any(is_unusual_number);
    if removed > 0 && is_ambiguous {
        let [first, last] = [ranks.start, ranks.end - 1].map(|rank| rank.to_string().into_bytes());
        context.data.propagation.replace(&[b"ZREMRANGEBYRANK", key, &first, &last]);
    }
    context.data.record_elements(db, key, || ElementChange::RemovedMembers(members));
    context.reply.integer(removed as i64);
    Ok(())
}
