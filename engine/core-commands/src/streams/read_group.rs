//! XREADGROUP, which delivers each entry to one consumer of a group, and pending entries that have been idle for some
//! time to another one (CLAIM).

use squall_clock::{Mono, Nanos};
use squall_config::EventClass;
use squall_dataset::arguments::stream_ids as ids;
use squall_dataset::{CommandError, CommandResult, DataContext, Dataset};
use squall_resp::OwnedArgs;
use squall_store::stream::{ConsumerId, Pending, Stream, StreamId};

use super::claim::{next_deliveries, touch_consumer};
use super::read::{
    AFTER_THE_LAST, FROM_THE_LAST, GroupReader, NEVER_DELIVERED, ReadOptions, Room, begin_reply,
    begin_stream, wait,
};
use super::{no_group, reply_entry, reply_entry_parts, reply_id};
use crate::streams::claim::propagate_claim;
use crate::streams::now_ms;

const NO_GROUP_TAIL: &str = " in XREADGROUP with GROUP option";

/// Which entries of a stream to read.
#[derive(Clone, Copy)]
enum Position {
    /// Entries that the group has not delivered.
    New,
    /// Pending entries of the consumer after this id.
    Unacknowledged(StreamId),
}

pub(super) fn xreadgroup(context: &mut DataContext<'_>) -> CommandResult {
    let options = ReadOptions::parse(context, true)?;
    let reader = options.group.expect("XREADGROUP has a group");
    let mut positions = Vec::with_capacity(options.keys.len());
    for (key, id) in options.keys.iter().zip(options.ids.iter()) {
        positions.push(resolve(context, key, id, reader.name)?);
        let len = || stream_of(context.data, context.db, key).len() as usize;
        super::charge_names(context, [key, reader.name, reader.consumer], || options.count.min(len()))?;
    }
    if options.keys.len() > 2 {
        // Reading changes the group, so the most that it could show is paid first.
        context.budget.spend_bytes(context.repeated_bytes(options.keys, 2))?;
    }
    let mut room = options.room(context);
    let deferred = begin_reply(context);
    let mut streams = 0;
    for (key, position) in options.keys.iter().zip(&positions) {
        if !room.is_left(&mut context.reply) {
            break;
        }
        let created = ensure_consumer(context, key, reader);
        let delivered = match position {
            Position::New => deliver(context, key, reader, options.count, &mut room),
            Position::Unacknowledged(id) => {
                redeliver(context, key, reader, *id, options.count, &mut room);
                true
            }
        };
        streams += usize::from(delivered);
        // Replicas create the consumer when they execute the propagated XCLAIM.
        let is_implied = delivered && matches!(position, Position::New) && !reader.no_ack;
        if created && !is_implied {
            let args: [&[u8]; 5] = [b"XGROUP", b"CREATECONSUMER", key, reader.name, reader.consumer];
            context.data.propagation.add(context.db, &args);
        }
    }
    context.data.propagation.suppress();
    if streams > 0 {
        context.reply.set_length(deferred, streams);
        return Ok(());
    }
    if wait(context, &options, OwnedArgs::from_args(context.args))
        && let (Some(idle_ms), Some(client)) = (reader.claims_idle_ms, context.data.caller.id)
    {
        // Nothing changes when an entry has been idle for long enough, so the client is served at that time.
        let next = options.keys.iter().filter_map(|key| next_idle(context, key, reader.name, idle_ms)).min();
        context.data.blocked_clients.retry_at(client, next);
    }
    Ok(())
}

/// When the next pending entry of the group will have been idle for this time.
fn next_idle(context: &DataContext<'_>, key: &[u8], group: &[u8], idle_ms: u64) -> Option<Mono> {
    let now_ms = now_ms(context);
    let group = stream_of(context.data, context.db, key).group(group)?;
    let (delivered_ms, _) = group.delivered_from((now_ms + 1).saturating_sub(idle_ms)).next()?;
    let wait_ms = delivered_ms.saturating_add(idle_ms).saturating_sub(now_ms);
    Some(Mono(context.data.now.mono.0.saturating_add(Nanos::from_millis(wait_ms).0)))
}

/// Creates the consumer if it does not exist. Returns whether it was created.
fn ensure_consumer(context: &mut DataContext<'_>, key: &[u8], reader: GroupReader<'_>) -> bool {
    let (db, now_ms) = (context.db, now_ms(context));
    let created = edit(context.data, db, key, |stream| {
        stream.edit_group(reader.name, |group| touch_consumer(group, reader.consumer, now_ms).1)
    });
    let created = created.expect("the group was looked up");
    if created {
        context.data.record_silent_change(db, key);
        context.data.notify(EventClass::Stream, "xgroup-createconsumer", db, key);
    }
    created
}

/// Delivers idle entries that the consumer claims, and then new entries of the group. Returns false if there are none.
fn deliver(
    context: &mut DataContext<'_>,
    key: &[u8],
    reader: GroupReader<'_>,
    count: usize,
    room: &mut Room,
) -> bool {
    let (db, now_ms) = (context.db, now_ms(context));
    if reader.claims_idle_ms.is_some() {
        edit(context.data, db, key, |stream| {
            stream.edit_group(reader.name, |group| group.index_deliveries())
        });
    }
    let stream = stream_of(context.data, db, key);
    let group = stream.group(reader.name).expect("the group was looked up");
    let consumer = group.consumer_id(reader.consumer).expect("the consumer was created above");
    let idle = reader.claims_idle_ms.into_iter().flat_map(|idle_ms| group.idle_for(idle_ms, now_ms));
    let takes_late = context.data.is_shared && reader.claims_idle_ms.is_none();
    let idle = idle.chain(takes_late.then(|| group.late()).into_iter().flatten());
    let mut idle = idle.filter_map(|(id, pending)| Some((stream.find(id)?, pending))).take(count).peekable();
    let from = group.last_id.next().filter(|from| *from <= stream.last_id);
    let mut new = from.into_iter().flat_map(|from| stream.range(from, StreamId::MAX)).peekable();
    if idle.peek().is_none() && new.peek().is_none() {
        return false;
    }
    begin_stream(&mut context.reply, key);
    let deferred = context.reply.deferred_array();
    let (mut claimed, mut delivered) = (Vec::new(), Vec::new());
    while room.is_left(&mut context.reply)
        && let Some((entry, before)) = idle.next()
    {
        if takes_late {
            reply_entry(&mut context.reply, &entry);
        } else {
            context.reply.array(4);
            reply_entry_parts(&mut context.reply, &entry);
            context.reply.integer(now_ms.saturating_sub(before.delivered_ms) as i64);
            context.reply.integer(before.deliveries as i64);
        }
        let deliveries = next_deliveries(before.deliveries);
        claimed.push((entry.id, Pending { consumer: Some(consumer), delivered_ms: now_ms, deliveries }));
        room.take_entry();
    }
    while claimed.len() + delivered.len() < count
        && room.is_left(&mut context.reply)
        && let Some(entry) = new.next()
    {
        if reader.claims_idle_ms.is_some() {
            context.reply.array(4);
            reply_entry_parts(&mut context.reply, &entry);
            context.reply.integer(0);
            context.reply.integer(0);
        } else {
            reply_entry(&mut context.reply, &entry);
        }
        delivered.push(entry.id);
        room.take_entry();
    }
    drop((idle, new));
    context.reply.set_length(deferred, claimed.len() + delivered.len());
    record_claims(context, key, reader, consumer, &claimed);
    for (id, _) in claimed.iter().filter(|_| takes_late && reader.no_ack) {
        edit(context.data, db, key, |stream| stream.edit_group(reader.name, |group| group.acknowledge(*id)));
        context.data.propagation.add(db, &[b"XACK", key, reader.name, id.to_string().as_bytes()]);
    }
    if !delivered.is_empty() {
        record_deliveries(context, key, reader, consumer, &delivered);
    }
    true
}

/// Gives idle entries to the consumer, here and on replicas.
fn record_claims(
    context: &mut DataContext<'_>,
    key: &[u8],
    reader: GroupReader<'_>,
    consumer: ConsumerId,
    claimed: &[(StreamId, Pending)],
) {
    if claimed.is_empty() {
        return;
    }
    let (db, now_ms) = (context.db, now_ms(context));
    let last_id = edit(context.data, db, key, |stream| {
        stream.edit_group(reader.name, |group| {
            claimed.iter().for_each(|(id, pending)| group.assign(*id, *pending));
            group.consumer_mut(consumer).active_ms = Some(now_ms);
            group.last_id
        })
    });
    let last_id = last_id.expect("the group was looked up").to_string();
    context.data.record_silent_change(db, key);
    for (id, pending) in claimed {
        propagate_claim(context.data, key, reader.name, reader.consumer, *id, pending, &last_id);
    }
}

/// Moves the group behind new entries, here and on replicas.
fn record_deliveries(
    context: &mut DataContext<'_>,
    key: &[u8],
    reader: GroupReader<'_>,
    consumer: ConsumerId,
    delivered: &[StreamId],
) {
    let (db, now_ms) = (context.db, now_ms(context));
    let pending = Pending { consumer: Some(consumer), delivered_ms: now_ms, deliveries: 1 };
    let record = (!reader.no_ack).then_some(pending);
    let progress = edit(context.data, db, key, |stream| {
        delivered.iter().for_each(|id| stream.deliver(reader.name, *id, record));
        stream.edit_group(reader.name, |group| {
            group.consumer_mut(consumer).active_ms = Some(now_ms);
            (group.last_id, group.entries_read)
        })
    });
    let (last_id, entries_read) = progress.expect("the group was looked up");
    let data = &mut *context.data;
    data.record_silent_change(db, key);
    let last_id = last_id.to_string();
    if record.is_some() {
        for id in delivered {
            propagate_claim(data, key, reader.name, reader.consumer, *id, &pending, &id.to_string());
        }
    }
    let read = entries_read.map_or(-1, |read| read as i64).to_string();
    let args: [&[u8]; 7] =
        [b"XGROUP", b"SETID", key, reader.name, last_id.as_bytes(), b"ENTRIESREAD", read.as_bytes()];
    data.propagation.add(db, &args);
}

/// Delivers the pending entries of the consumer again. Deleted entries are null.
fn redeliver(
    context: &mut DataContext<'_>,
    key: &[u8],
    reader: GroupReader<'_>,
    after: StreamId,
    count: usize,
    room: &mut Room,
) {
    let (db, now_ms) = (context.db, now_ms(context));
    begin_stream(&mut context.reply, key);
    let stream = stream_of(context.data, db, key);
    let group = stream.group(reader.name).expect("the group was looked up");
    let consumer = group.consumer_id(reader.consumer).expect("the consumer was created above");
    let pending = after.next().into_iter().flat_map(|from| group.consumer(consumer).pending_from(from));
    let mut pending = pending.take(count);
    let (deferred, mut delivered) = (context.reply.deferred_array(), Vec::new());
    while room.is_left(&mut context.reply)
        && let Some(id) = pending.next()
    {
        match stream.find(id) {
            Some(entry) => reply_entry(&mut context.reply, &entry),
            None => {
                context.reply.array(2);
                reply_id(&mut context.reply, id);
                context.reply.null_array();
            }
        }
        delivered.push(id);
        room.take_entry();
    }
    drop(pending);
    context.reply.set_length(deferred, delivered.len());
    edit(context.data, db, key, |stream| {
        let existing: Vec<StreamId> = delivered.into_iter().filter(|id| stream.find(*id).is_some()).collect();
        stream.edit_group(reader.name, |group| {
            for id in existing {
                let before = group.pending(id).expect("the key was just listed");
                let deliveries = before.deliveries + 1;
                group.assign(id, Pending { delivered_ms: now_ms, deliveries, ..before });
            }
        })
    });
}

pub(super) fn stream_of<'e>(data: &'e Dataset, db: usize, key: &[u8]) -> &'e Stream {
    let entry = data.keyspace.db(db).lookup(key).and_then(|entry| entry.collection::<Stream>());
    entry.expect("the stream was looked up")
}

fn edit<R>(data: &mut Dataset, db: usize, key: &[u8], change: impl FnOnce(&mut Stream) -> R) -> R {
    let result = data.edit(db, key, |stream: &mut Stream, _| change(stream));
    result.ok().flatten().expect("the stream was looked up")
}

fn resolve(
    context: &mut DataContext<'_>,
    key: &[u8],
    id: &[u8],
    group: &[u8],
) -> Result<Position, CommandError> {
    let stream = context.data.read::<Stream>(context.db, key)?;
    if stream.is_none_or(|stream| stream.group(group).is_none()) {
        return Err(no_group(key, group, NO_GROUP_TAIL));
    }
    match id {
        AFTER_THE_LAST | FROM_THE_LAST => {
            let id = String::from_utf8_lossy(id);
            Err(CommandError::line(format!(
                "ERR The {id} ID is meaningless in the context of XREADGROUP: you want to read the history of this consumer \
                 by specifying a proper ID, or use the > ID to get new messages. The {id} ID would just return an empty \
                 result set."
            )))
        }
        NEVER_DELIVERED => Ok(Position::New),
        // There can be no pending entry after the largest id, so this requests new entries.
        id => ids::parse(id, 0).map(|id| match id {
            StreamId::MAX => Position::New,
            id => Position::Unacknowledged(id),
        }),
    }
}
