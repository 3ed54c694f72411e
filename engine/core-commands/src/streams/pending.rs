//! XACK, XPENDING.

use squall_dataset::arguments::counts::integer;
use squall_dataset::arguments::stream_ids as ids;
use squall_dataset::{CommandError, CommandResult, DataContext};
use squall_resp::Args;
use squall_store::stream::{Stream, StreamId};

use super::delete::parse_ids;
use super::{find_group, reply_id};
use crate::streams::now_ms;

pub(super) fn xack(context: &mut DataContext<'_>) -> CommandResult {
    let (db, key, name) = (context.db, context.arg(1), context.arg(2));
    let stream = context.data.read::<Stream>(db, key)?;
    if stream.is_none_or(|stream| stream.group(name).is_none()) {
        context.reply.integer(0);
        return Ok(());
    }
    let ids = parse_ids(context.args.skip(3))?;
    let acknowledged = context.data.edit(db, key, |stream: &mut Stream, _| {
        stream.edit_group(name, |group| ids.iter().filter(|id| group.acknowledge(**id)).count())
    })?;
    let acknowledged = acknowledged.flatten().unwrap_or(0);
    if acknowledged > 0 {
        context.data.record_change(db, key);
        context.data.dirty += acknowledged as u64 - 1;
    }
    context.reply.integer(acknowledged as i64);
    Ok(())
}

/// `[IDLE ms] start end count [consumer]`
struct PendingQuery<'a> {
    idle_ms_min: u64,
    start: StreamId,
    end: StreamId,
    count: usize,
    consumer: Option<&'a [u8]>,
}

pub(super) fn xpending(context: &mut DataContext<'_>) -> CommandResult {
    match context.args.len() {
        3 => summary(context),
        _ => list(context),
    }
}

/// Replies with the number of pending entries, the lowest and highest id, and the number per consumer.
fn summary(context: &mut DataContext<'_>) -> CommandResult {
    let (db, key, name) = (context.db, context.args.at(1), context.args.at(2));
    let (_, group) = find_group(context.data, db, key, name)?;
    let reply = &mut context.reply;
    reply.array(4);
    reply.integer(group.pending_len() as i64);
    let first = group.pending_from(StreamId::MIN).next();
    let (Some((first, _)), Some(last)) = (first, group.last_pending()) else {
        reply.null();
        reply.null();
        reply.null_array();
        return Ok(());
    };
    reply_id(reply, first);
    reply_id(reply, last);
    let busy = || group.consumers().filter(|(_, consumer)| consumer.pending_len() > 0);
    reply.array(busy().count());
    for (_, consumer) in busy() {
        reply.array(2);
        reply.bulk(&consumer.name);
        reply.bulk_integer(consumer.pending_len() as i64);
    }
    Ok(())
}

fn list(context: &mut DataContext<'_>) -> CommandResult {
    let query = PendingQuery::parse(context.args)?;
    let now_ms = now_ms(context);
    let (db, key, name) = (context.db, context.args.at(1), context.args.at(2));
    let (_, group) = find_group(context.data, db, key, name)?;
    let reply = &mut context.reply;
    let owner = match query.consumer {
        None => None,
        Some(consumer) => match group.consumer_id(consumer) {
            Some(id) => Some(group.consumer(id)),
            None => {
                reply.array(0);
                return Ok(());
            }
        },
    };
    let of_all = owner.is_none().then(|| group.pending_from(query.start).map(|(id, _)| id));
    let of_one = owner.map(|owner| owner.pending_from(query.start));
    let ids = of_all.into_iter().flatten().chain(of_one.into_iter().flatten());
    let deferred = reply.deferred_array();
    let mut written = 0;
    for id in ids.take_while(|id| *id <= query.end) {
        if written == query.count {
            break;
        }
        let pending = group.pending(id).expect("entries of a consumer are pending");
        let idle_ms = now_ms.saturating_sub(pending.delivered_ms);
        if idle_ms < query.idle_ms_min {
            continue;
        }
        reply.array(4);
        reply_id(reply, id);
        reply.bulk(group.owner_name(&pending));
        reply.integer(pending.consumer.map_or(-1, |_| idle_ms as i64));
        reply.integer(pending.deliveries as i64);
        written += 1;
    }
    reply.set_length(deferred, written);
    Ok(())
}

impl<'a> PendingQuery<'a> {
    fn parse(args: Args<'a>) -> Result<PendingQuery<'a>, CommandError> {
        let number = |index: usize| integer(args.at(index));
        if args.len() < 6 || args.len() > 9 {
            return Err(CommandError::Syntax);
        }
        let (mut from, mut idle_ms_min) = (3, 0);
        if args.at(3).eq_ignore_ascii_case(b"IDLE") {
            idle_ms_min = number(4)?.max(0) as u64;
            from = 5;
            if args.len() < 8 {
                return Err(CommandError::Syntax);
            }
        }
        Ok(PendingQuery {
            idle_ms_min,
            count: number(from + 2)?.max(0) as usize,
            start: ids::parse_start(args.at(from))?,
            end: ids::parse_end(args.at(from + 1))?,
            consumer: args.get(from + 3),
        })
    }
}
