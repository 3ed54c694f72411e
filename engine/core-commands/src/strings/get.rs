//! GET, GETEX, GETDEL, MGET, STRLEN, GETRANGE.

use squall_config::EventClass;
use squall_dataset::{CommandError, CommandResult, DataContext, string_of};
use squall_resp::Args;
use squall_store::ItemMetadata;
use squall_store::rdb::DelayedFlush;

use super::{reply_string, reply_value};
use crate::expire_options::ExpireOption;

pub(super) fn get(context: &mut DataContext<'_>) -> CommandResult {
    let entry = context.data.lookup_read(context.db, context.args.at(1));
    reply_value(&mut context.reply, entry)
}

pub(super) fn getdel(context: &mut DataContext<'_>) -> CommandResult {
    let (db, key) = (context.db, context.arg(1));
    let entry = context.data.lookup_read(db, key);
    let exists = entry.is_some();
    reply_value(&mut context.reply, entry)?;
    if exists {
        context.data.delete(db, key);
        context.data.notify(EventClass::Generic, "del", db, key);
        context.data.propagation.replace(&[b"DEL", key]);
    }
    Ok(())
}

/// The change to the expiry time by GETEX.
#[derive(Clone, Copy)]
enum GetexOption<'a> {
    Nothing,
    Persist,
    At(ExpireOption<'a>),
}

pub(super) fn getex(context: &mut DataContext<'_>) -> CommandResult {
    let option = GetexOption::parse(context.args)?;
    let (db, key) = (context.db, context.arg(1));
    let now = context.data.now.unix_ms();
    let Some(entry) = context.data.lookup_read(db, key) else {
        context.reply.null();
        return Ok(());
    };
    let value = string_of(entry)?;
    let volatile = entry.expire_at().is_some();
    let expire_at = match option {
        GetexOption::At(deadline) => Some(deadline.resolve_positive(now, "getex")?),
        GetexOption::Nothing | GetexOption::Persist => None,
    };
    reply_string(&mut context.reply, entry, value);
    match (option, expire_at) {
        (_, Some(at)) if context.is_already_expired(at.0 as i64) => {
            context.data.delete(db, key);
            context.data.notify(EventClass::Generic, "del", db, key);
            let command = context.expiry_command();
            context.data.propagation.replace(&[command, key]);
        }
        (_, Some(at)) => {
            context.data.set_expire(db, key, expire_at);
            context.data.notify(EventClass::Generic, "expire", db, key);
            let mut digits = itoa::Buffer::new();
            let at = digits.format(at.0).as_bytes();
            context.data.propagation.replace(&[b"PEXPIREAT", key, at]);
        }
        (GetexOption::Persist, None) if volatile => {
            context.data.set_expire(db, key, None);
            context.data.notify(EventClass::Generic, "persist", db, key);
            context.data.propagation.replace(&[b"PERSIST", key]);
        }
        (_, None) => {}
    }
    Ok(())
}

pub(super) fn mget(context: &mut DataContext<'_>) -> CommandResult {
    let keys = context.args.skip(1);
    context.reply.array(keys.len());
    for (index, key) in keys.iter().enumerate() {
        super::prefetch_keys(context, keys, index, 1);
        let entry = context.data.lookup_read(context.db, key);
        match entry.and_then(|entry| Some((entry, entry.string()?))) {
            Some((entry, value)) => reply_string(&mut context.reply, entry, value),
            None => context.reply.null(),
        }
    }
    Ok(())
}

pub(super) fn strlen(context: &mut DataContext<'_>) -> CommandResult {
    let len = match context.data.lookup_read(context.db, context.args.at(1)) {
        Some(entry) => string_of(entry)?.len(),
        None => 0,
    };
    context.reply.integer(len as i64);
    Ok(())
}

/// From a primary or the append-only file, SUBSTR carries the metadata of a Memcached item, or the time of a delayed
/// `flush_all`. No server propagates it for another reason.
pub(super) fn substr(context: &mut DataContext<'_>) -> CommandResult {
    if !context.data.caller.is_primary_link || context.data.caller.in_script {
        return getrange(context);
    }
    let (key, first, second) = (context.arg(1), context.integer(2)?, context.integer(3)?);
    if let Some(metadata) = ItemMetadata::of_command(first, second) {
        context.data.set_item_metadata(context.db, key, metadata);
    } else if !key.is_empty() {
        return getrange(context);
    } else if !context.data.is_in_hidden_slot(context.db, key) {
        // A slot that is being imported brings the commands of another shard, whose flush is not this one's.
        context.data.set_delayed_flush(DelayedFlush::of_command(first, second));
    }
    context.reply.bulk(b"");
    Ok(())
}

pub(super) fn getrange(context: &mut DataContext<'_>) -> CommandResult {
    let (start, end) = (context.integer(2)?, context.integer(3)?);
    let Some(entry) = context.data.lookup_read(context.db, context.args.at(1)) else {
        context.reply.bulk(b"");
        return Ok(());
    };
    let mut digits = itoa::Buffer::new();
    let bytes = string_of(entry)?.as_bytes(&mut digits);
    context.reply.bulk(&bytes[range_within(bytes.len(), start, end)]);
    Ok(())
}

impl<'a> GetexOption<'a> {
    fn parse(args: Args<'a>) -> Result<GetexOption<'a>, CommandError> {
        let mut option = GetexOption::Nothing;
        let mut args = args.reader_at(2);
        while !args.is_empty() {
            let next = match ExpireOption::take(&mut args) {
                Some(deadline) => GetexOption::At(deadline),
                None if args.take("PERSIST") => GetexOption::Persist,
                None => return Err(CommandError::Syntax),
            };
            match (option, next) {
                (GetexOption::Nothing, _) | (GetexOption::Persist, GetexOption::Persist) => {}
                (GetexOption::At(one), GetexOption::At(other)) if one.is_same_option(other) => {}
                _ => return Err(CommandError::Syntax),
            }
            option = next;
        }
        Ok(option)
    }
}

/// The range of bytes from `start` to `end` (included). Negative positions count from the end.
fn range_within(len: usize, start: i64, end: i64) -> std::ops::Range<usize> {
    if start < 0 && end < 0 && start > end {
        return 0..0;
    }
    let from_start = |position: i64| match position {
        0.. => position.min(len as i64) as usize,
        _ => (len as i64).saturating_add(position).max(0) as usize,
    };
    let (start, end) = (from_start(start), from_start(end));
    if start > end || start >= len { 0..0 } else { start..(end + 1).min(len) }
}
