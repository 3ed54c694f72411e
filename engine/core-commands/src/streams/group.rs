//! XGROUP: creates, resets and removes consumer groups and their consumers.

use squall_config::EventClass;
use squall_dataset::arguments::counts::integer;
use squall_dataset::arguments::stream_ids as ids;
use squall_dataset::{CommandError, CommandResult, DataContext};
use squall_resp::Args;
use squall_store::stream::{Group, Stream, StreamId};

use super::no_group_of_key;
use super::producers::new_limits;
use crate::streams::now_ms;

/// `[MKSTREAM] [ENTRIESREAD number]`
#[derive(Default)]
struct GroupOptions {
    makes_stream: bool,
    /// The outer option tells whether it was given, the inner one whether the number is known.
    entries_read: Option<Option<u64>>,
}

pub(super) fn create(context: &mut DataContext<'_>) -> CommandResult {
    let options = GroupOptions::parse(context.args, true)?;
    let (db, key, name) = (context.db, context.arg(2), context.arg(3));
    let stream = context.data.read::<Stream>(db, key)?;
    let last_id = stream.map(|stream| stream.last_id);
    if last_id.is_none() && !options.makes_stream {
        return Err(no_key());
    }
    refuse_more_than(context, 8)?;
    let id = starting_id(context.arg(4), last_id.unwrap_or_default())?;
    let limits_of_new = new_limits(context, key);
    let (created, read) = context.data.edit_or_create(db, key, |stream: &mut Stream, _| {
        if let Some(limits) = limits_of_new {
            stream.edit_producers(|producers| producers.set_limits(limits));
        }
        let read = options.entries_read.flatten().map(|read| read.min(stream.entries_added));
        (stream.add_group(name, Group::starting_after(id, read)), read)
    })?;
    if !created {
        return Err(CommandError::line("BUSYGROUP Consumer Group name already exists"));
    }
    context.data.record_write(db, key, 1, EventClass::Stream, "xgroup-create");
    options.propagate_lowered_count(context, read);
    context.reply.ok();
    Ok(())
}

pub(super) fn setid(context: &mut DataContext<'_>) -> CommandResult {
    let options = GroupOptions::parse(context.args, false)?;
    let last_id = existing_group(context)?;
    refuse_more_than(context, 7)?;
    let (db, key, name) = (context.db, context.arg(2), context.arg(3));
    let id = match context.arg(4) {
        b"-" => StreamId::MIN,
        b"+" => StreamId::MAX,
        text => starting_id(text, last_id)?,
    };
    let read = context.data.edit(db, key, |stream: &mut Stream, _| {
        let read = options.entries_read.flatten().map(|read| read.min(stream.entries_added));
        stream.edit_group(name, |group| (group.last_id, group.entries_read) = (id, read));
        read
    })?;
    context.data.record_write(db, key, 1, EventClass::Stream, "xgroup-setid");
    options.propagate_lowered_count(context, read.flatten());
    context.reply.ok();
    Ok(())
}

pub(super) fn destroy(context: &mut DataContext<'_>) -> CommandResult {
    let (db, key, name) = (context.db, context.arg(2), context.arg(3));
    let destroyed =
        context.data.edit(db, key, |stream: &mut Stream, _| stream.remove_group(name))?.ok_or_else(no_key)?;
    context.data.record_write(db, key, u64::from(destroyed), EventClass::Stream, "xgroup-destroy");
    context.reply.integer(destroyed.into());
    Ok(())
}

pub(super) fn createconsumer(context: &mut DataContext<'_>) -> CommandResult {
    existing_group(context)?;
    let (db, key, name, consumer) = (context.db, context.arg(2), context.arg(3), context.arg(4));
    let now_ms = now_ms(context);
    let created = context.data.edit(db, key, |stream: &mut Stream, _| {
        stream.edit_group(name, |group| {
            let is_missing = group.consumer_id(consumer).is_none();
            if is_missing {
                group.add_consumer(consumer, now_ms);
            }
            is_missing
        })
    })?;
    let created = created.flatten().expect("the group exists");
    context.data.record_write(db, key, u64::from(created), EventClass::Stream, "xgroup-createconsumer");
    context.reply.integer(created.into());
    Ok(())
}

pub(super) fn delconsumer(context: &mut DataContext<'_>) -> CommandResult {
    existing_group(context)?;
    let (db, key, name, consumer) = (context.db, context.arg(2), context.arg(3), context.arg(4));
    let removed = context.data.edit(db, key, |stream: &mut Stream, _| {
        stream.edit_group(name, |group| group.remove_consumer(consumer))
    })?;
    let removed = removed.flatten().expect("the group exists");
    context.data.record_write(
        db,
        key,
        u64::from(removed.is_some()),
        EventClass::Stream,
        "xgroup-delconsumer",
    );
    context.reply.integer(removed.unwrap_or(0) as i64);
    Ok(())
}

/// Checks that the group exists. Returns the last id of its stream.
fn existing_group(context: &mut DataContext<'_>) -> Result<StreamId, CommandError> {
    let (db, key, name) = (context.db, context.arg(2), context.arg(3));
    let stream = context.data.read::<Stream>(db, key)?.ok_or_else(no_key)?;
    match stream.group(name) {
        Some(_) => Ok(stream.last_id),
        None => Err(no_group_of_key(key, name)),
    }
}

/// Like Redis, accepts repeated options only up to the number of arguments that all options need once.
fn refuse_more_than(context: &DataContext<'_>, args: usize) -> CommandResult {
    match context.args.len() > args {
        true => Err(CommandError::unknown_subcommand("XGROUP", context.arg(1))),
        false => Ok(()),
    }
}

/// Parses `$` or an id.
fn starting_id(text: &[u8], last_id: StreamId) -> Result<StreamId, CommandError> {
    if text == b"$" { Ok(last_id) } else { ids::parse(text, 0) }
}

fn no_key() -> CommandError {
    CommandError::line(
        "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the MKSTREAM \
         option to create an empty stream automatically.",
    )
}

impl GroupOptions {
    /// Propagates the count of entries that the group has got, if that is lower than ENTRIESREAD. Only Redis 8 lowers the count to
    /// the number of entries that the stream has had.
    fn propagate_lowered_count(&self, context: &mut DataContext<'_>, read: Option<u64>) {
        let Some(read) = read.filter(|_| read != self.entries_read.flatten()) else { return };
        let read = read.to_string();
        let mut args: Vec<&[u8]> = context.args.iter().take(5).collect();
        args.extend(self.makes_stream.then_some(&b"MKSTREAM"[..]));
        args.extend([b"ENTRIESREAD", read.as_bytes()]);
        context.data.propagation.replace(&args);
    }

    fn parse(args: Args<'_>, creates: bool) -> Result<GroupOptions, CommandError> {
        let mut options = GroupOptions::default();
        let mut rest = args.reader_at(5);
        while !rest.is_empty() {
            if creates && rest.take("MKSTREAM") {
                options.makes_stream = true;
            } else if let Some(number) = rest.take_value("ENTRIESREAD") {
                let number = integer(number)?;
                if number < -1 {
                    return Err(CommandError::line("ERR value for ENTRIESREAD must be positive or -1"));
                }
                options.entries_read = Some(u64::try_from(number).ok());
            } else {
                return Err(CommandError::unknown_subcommand("XGROUP", args.at(1)));
            }
        }
        Ok(options)
    }
}
