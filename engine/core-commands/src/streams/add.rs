//! XADD, XTRIM, XSETID.

use squall_config::EventClass;
use squall_dataset::arguments::counts::unsigned;
use squall_dataset::arguments::stream_ids as ids;
use squall_dataset::arguments::stream_ids::RequestedId;
use squall_dataset::{CommandError, CommandResult, DataContext, ElementChange};
use squall_store::stream::{Producers, SideEffects, Stream, StreamId};

use super::producers::{NamedMessage, is_repeated, new_limits, propagate_witness, reply_to_repeated};
use super::removal_effects::propagate_trim;
use super::reply_id;
use super::trimming::Trimming;
use crate::streams::now_ms;

/// Maximum size of an entry.
const ENTRY_BYTES_MAX: usize = 1 << 30;

pub(super) fn xadd(context: &mut DataContext<'_>) -> CommandResult {
    let args = context.args;
    let (mut trimming, mut creates, mut message) = (Trimming::default(), true, None);
    let mut message_place = 0..0;
    let mut options = args.reader_at(2);
    let wanted = loop {
        // A wrong trimming option is reported before a missing ID.
        let Some(arg) = options.peek() else { break None };
        let place = options.position();
        if arg == b"*" {
            break Some(RequestedId::Auto);
        } else if options.take("NOMKSTREAM") {
            creates = false;
        } else if let Some(named) = NamedMessage::take(&mut options)? {
            message_place = place..options.position();
            if message.replace(named).is_some() {
                return Err(CommandError::line("ERR syntax error, IDMP/IDMPAUTO specified multiple times"));
            }
        } else if !trimming.take(&mut options)? {
            break Some(ids::parse_requested(arg, 0)?);
        }
    };
    let index = options.position();
    let from_primary = context.data.caller.is_primary_link;
    // The primary's stream and the append-only file name the entry; only there, a message without one was repeated.
    let is_decided = from_primary || context.data.loading;
    if message.is_some() && !is_decided && wanted.is_some_and(|wanted| wanted != RequestedId::Auto) {
        return Err(CommandError::line(
            "ERR syntax error, IDMP/IDMPAUTO can be used only with auto-generated IDs",
        ));
    }
    let trim = trimming.resolve(&context.data.config, from_primary)?;
    let wanted = wanted.ok_or_else(arity)?;
    let pairs = args.skip(index + 1);
    if pairs.is_empty() || !pairs.len().is_multiple_of(2) {
        return Err(arity());
    }
    if wanted == RequestedId::Explicit(StreamId::MIN) {
        return Err(CommandError::line("ERR The ID specified in XADD must be greater than 0-0"));
    }
    if pairs.iter().map(<[u8]>::len).sum::<usize>() > ENTRY_BYTES_MAX {
        return Err(CommandError::line("ERR Elements are too large to be stored"));
    }
    let (db, key, now_ms) = (context.db, context.arg(1), now_ms(context));
    if !creates && context.data.lookup_write(db, key).is_none() {
        context.reply.null();
        return Ok(());
    }
    let message = message.map(|message| message.names(pairs));
    if let Some((producer, name)) = &message {
        let is_known_as_repeated = is_decided && wanted == RequestedId::Auto;
        if is_known_as_repeated || (!is_decided && is_repeated(context, producer, name)?) {
            return reply_to_repeated(context, producer, name);
        }
    }
    let limits_of_new = new_limits(context, key);
    let mark = context.data.id_mark.filter(|_| !matches!(wanted, RequestedId::Explicit(_)));
    let is_propagated = context.data.propagation.has_consumers();
    let mut arguments: Vec<Vec<u8>> = Vec::new();
    let mut effects = SideEffects::default();
    let mut limits_of_first_producer = None;
    let added = context.data.edit_or_create(db, key, |stream: &mut Stream, limits| {
        let id = marked(choose_id(stream.last_id, wanted, now_ms)?, mark);
        let fields = (0..pairs.len() / 2).map(|pair| (pairs.at(2 * pair), pairs.at(2 * pair + 1)));
        stream.push(id, fields, limits);
        let is_first_producer = message.is_some() && stream.producers().is_none_or(|known| known.added == 0);
        if let Some(limits) = limits_of_new {
            stream.edit_producers(|producers| producers.set_limits(limits));
        }
        if let Some((producer, name)) = &message {
            stream.edit_producers(|producers| producers.add(producer, name, id, now_ms));
        }
        limits_of_first_producer = stream.producers().filter(|_| is_first_producer).map(Producers::limits);
        let trimmed = trim.map_or(0, |trim| stream.trim_noting(trim, trimming.references, &mut effects));
        let is_chosen = !matches!(wanted, RequestedId::Explicit(_));
        if is_propagated && trimming.looks_at_groups() {
            let without_trim = (0..2).chain(message_place.clone()).chain(index..args.len());
            arguments = without_trim.map(|at| args.at(at).to_vec()).collect();
            arguments[2 + message_place.len()] = id.to_string().into_bytes();
        } else if is_propagated && (is_chosen || is_first_producer || trimming.needs_rewrite()) {
            arguments = args.iter().map(<[u8]>::to_vec).collect();
            arguments[index] = id.to_string().into_bytes();
            trimming.rewrite(&mut arguments, stream);
        }
        Ok::<_, CommandError>((id, trimmed))
    });
    let (id, trimmed) = added??;
    context.data.record_write(db, key, 1, EventClass::Stream, "xadd");
    if let Some((producer, message)) = message {
        let produced = || ElementChange::Produced { producer: producer.to_vec(), message, id };
        context.data.record_elements(db, key, produced);
    }
    if trimmed > 0 {
        context.data.notify(EventClass::Stream, "xtrim", db, key);
    }
    propagate(context, &arguments);
    if trimmed > 0 && trimming.looks_at_groups() {
        propagate_trim(context, key, &effects);
    }
    if let Some(limits) = limits_of_first_producer {
        propagate_witness(context, key, limits);
    }
    reply_id(&mut context.reply, id);
    Ok(())
}

pub(super) fn xtrim(context: &mut DataContext<'_>) -> CommandResult {
    let args = context.args;
    let (mut trimming, mut options) = (Trimming::default(), args.reader_at(2));
    while trimming.take(&mut options)? {}
    if !options.is_empty() {
        return Err(CommandError::Syntax);
    }
    let trim = trimming.resolve(&context.data.config, context.data.caller.is_primary_link)?;
    let trim =
        trim.ok_or(CommandError::line("ERR syntax error, XTRIM must be called with a trimming strategy"))?;
    let (db, key) = (context.db, context.arg(1));
    let mut arguments: Vec<Vec<u8>> = Vec::new();
    let mut effects = SideEffects::default();
    let trimmed = context.data.edit(db, key, |stream: &mut Stream, _| {
        let trimmed = stream.trim_noting(trim, trimming.references, &mut effects);
        if trimmed > 0 && trimming.needs_rewrite() {
            arguments = args.iter().map(<[u8]>::to_vec).collect();
            trimming.rewrite(&mut arguments, stream);
        }
        trimmed
    })?;
    let trimmed = trimmed.unwrap_or(0);
    context.data.record_write(db, key, trimmed, EventClass::Stream, "xtrim");
    if trimmed > 0 && trimming.looks_at_groups() {
        propagate_trim(context, key, &effects);
    } else {
        propagate(context, &arguments);
    }
    context.reply.integer(trimmed as i64);
    Ok(())
}

pub(super) fn xsetid(context: &mut DataContext<'_>) -> CommandResult {
    let id = ids::parse(context.arg(2), 0)?;
    let (mut added, mut max_deleted) = (None, None);
    let mut args = context.args.reader_at(3);
    while !args.is_empty() {
        if let Some(number) = args.take_value("ENTRIESADDED") {
            added = Some(unsigned(number, "ERR entries_added must be positive")?);
        } else if let Some(deleted) = args.take_value("MAXDELETEDID") {
            let deleted = ids::parse(deleted, 0)?;
            if id < deleted {
                return Err(CommandError::line(
                    "ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id",
                ));
            }
            max_deleted = Some(deleted);
        } else {
            return Err(CommandError::Syntax);
        }
    }
    let (db, key) = (context.db, context.arg(1));
    let set = context.data.edit(db, key, |stream: &mut Stream, _| {
        let deleted = max_deleted.unwrap_or(stream.max_deleted_id);
        if id < deleted.max(stream.max_deleted_id) {
            return Err("ERR The ID specified in XSETID is smaller than current max_deleted_entry_id");
        }
        if stream.last().is_some_and(|last| id < last.id) {
            return Err("ERR The ID specified in XSETID is smaller than the target stream top item");
        }
        if added.is_some_and(|added| added < stream.len()) {
            return Err("ERR The entries_added specified in XSETID is smaller than the target stream length");
        }
        stream.last_id = id;
        stream.entries_added = added.unwrap_or(stream.entries_added);
        stream.max_deleted_id = deleted;
        Ok(())
    })?;
    set.ok_or(CommandError::NoSuchKey)?.map_err(CommandError::line)?;
    context.data.record_write(db, key, 1, EventClass::Stream, "xsetid");
    context.reply.ok();
    Ok(())
}

/// The id of the new entry.
fn choose_id(last: StreamId, wanted: RequestedId, now_ms: u64) -> Result<StreamId, CommandError> {
    let too_small = || {
        CommandError::line("ERR The ID specified in XADD is equal or smaller than the target stream top item")
    };
    let next = last.next().ok_or(CommandError::line(
        "ERR The stream has exhausted the last possible ID, unable to add more items",
    ))?;
    match wanted {
        RequestedId::Auto => Ok(next.max(StreamId { ms: now_ms, seq: 0 })),
        RequestedId::AutoSequence { ms } if ms > last.ms => Ok(StreamId { ms, seq: 0 }),
        RequestedId::AutoSequence { ms } => Some(next).filter(|next| next.ms == ms).ok_or_else(too_small),
        RequestedId::Explicit(id) => Some(id).filter(|id| *id > last).ok_or_else(too_small),
    }
}

/// The first id from `id` on whose last five digits are the mark of this server, so that no other one chooses it.
fn marked(id: StreamId, mark: Option<u16>) -> StreamId {
    const MARKS: u64 = 100_000;
    let ahead = mark.map_or(0, |mark| (u64::from(mark) + MARKS - id.seq % MARKS) % MARKS);
    StreamId { seq: id.seq.saturating_add(ahead), ..id }
}

/// Propagates the command with the generated id and with the exact result of an approximate trim.
fn propagate(context: &mut DataContext<'_>, args: &[Vec<u8>]) {
    if !args.is_empty() {
        let args: Vec<&[u8]> = args.iter().map(Vec::as_slice).collect();
        context.data.propagation.replace(&args);
    }
}

fn arity() -> CommandError {
    CommandError::Arity { command: "xadd".into() }
}
