//! HSET, HMSET, HSETNX, HGET, HMGET, HEXISTS, HSTRLEN, HDEL.

use squall_config::EventClass;
use squall_dataset::collections::reply_item;
use squall_dataset::{CommandError, CommandResult, DataContext};
use squall_resp::Args;
use squall_store::Hash;

pub(super) fn hset(context: &mut DataContext<'_>) -> CommandResult {
    let added = set_pairs(context, "hset")?;
    context.reply.integer(added as i64);
    Ok(())
}

pub(super) fn hmset(context: &mut DataContext<'_>) -> CommandResult {
    set_pairs(context, "hmset")?;
    context.reply.ok();
    Ok(())
}

/// Sets the fields in the arguments. Returns how many are new.
fn set_pairs(context: &mut DataContext<'_>, command: &str) -> Result<usize, CommandError> {
    let (db, key, pairs) = (context.db, context.arg(1), context.args.skip(2));
    if !pairs.len().is_multiple_of(2) {
        return Err(CommandError::Arity { command: command.into() });
    }
    let added = context.data.edit_or_create_fields(db, key, context.args, |hash: &mut Hash, limits| {
        (0..pairs.len()).step_by(2).filter(|&at| hash.set(pairs.at(at), pairs.at(at + 1), limits)).count()
    })?;
    context.data.name_subkeys(pairs.iter().step_by(2));
    context.data.record_write(db, key, pairs.len() as u64 / 2, EventClass::Hash, "hset");
    Ok(added)
}

pub(super) fn hsetnx(context: &mut DataContext<'_>) -> CommandResult {
    let (db, key, field, value) = (context.db, context.arg(1), context.arg(2), context.arg(3));
    let added = context.data.edit_or_create_fields(db, key, context.args, |hash: &mut Hash, limits| {
        !hash.contains(field) && hash.set(field, value, limits)
    })?;
    context.data.name_subkeys([field]);
    context.data.record_write(db, key, u64::from(added), EventClass::Hash, "hset");
    context.reply.integer(i64::from(added));
    Ok(())
}

pub(super) fn hget(context: &mut DataContext<'_>) -> CommandResult {
    let field = context.arg(2);
    let hash = context.data.read_hash(context.db, context.args.at(1))?;
    match hash.and_then(|hash| hash.get(field)) {
        Some(value) => reply_item(&mut context.reply, value),
        None => context.reply.null(),
    }
    Ok(())
}

pub(super) fn hmget(context: &mut DataContext<'_>) -> CommandResult {
    reply_values(context, context.args.at(1), context.args.skip(2))
}

/// Replies with the values of the fields, null for missing ones.
pub(super) fn reply_values(context: &mut DataContext<'_>, key: &[u8], fields: Args<'_>) -> CommandResult {
    let hash = context.data.read_hash(context.db, key)?;
    context.reply.array(fields.len());
    for field in fields {
        match hash.and_then(|hash| hash.get(field)) {
            Some(value) => reply_item(&mut context.reply, value),
            None => context.reply.null(),
        }
    }
    Ok(())
}

pub(super) fn hexists(context: &mut DataContext<'_>) -> CommandResult {
    let field = context.arg(2);
    let hash = context.data.read_hash(context.db, context.args.at(1))?;
    let exists = hash.is_some_and(|hash| hash.get(field).is_some());
    context.reply.integer(i64::from(exists));
    Ok(())
}

pub(super) fn hstrlen(context: &mut DataContext<'_>) -> CommandResult {
    let field = context.arg(2);
    let hash = context.data.read_hash(context.db, context.args.at(1))?;
    let len = hash.and_then(|hash| hash.get(field)).map_or(0, |value| value.text_len());
    context.reply.integer(len as i64);
    Ok(())
}

pub(super) fn hdel(context: &mut DataContext<'_>) -> CommandResult {
    let (db, key, fields) = (context.db, context.arg(1), context.args.skip(2));
    let (has_names, mut names) = (context.data.config.notify_keyspace_events.name_subkeys(), Vec::new());
    let removed = context.data.edit_fields(db, key, context.args, |hash: &mut Hash, _| {
        let removed = fields.iter().filter(|field| hash.remove(field));
        removed.inspect(|field| names.extend(has_names.then_some(*field))).count()
    })?;
    let removed = removed.unwrap_or(0);
    context.data.name_subkeys(names);
    context.data.record_write(db, key, removed as u64, EventClass::Hash, "hdel");
    context.reply.integer(removed as i64);
    Ok(())
}
