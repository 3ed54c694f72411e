//! MSET, MSETNX, MSETEX.

use squall_clock::UnixMs;
use squall_config::EventClass;
use squall_dataset::{CommandError, CommandResult, DataContext};
use squall_resp::Args;
use squall_store::parse_i64;

use crate::expire_options::{ExpireOption, ExpiryChange};

pub(super) fn mset(context: &mut DataContext<'_>) -> CommandResult {
    let pairs = pairs(context.args, "mset")?;
    set_all(context, pairs);
    context.reply.ok();
    Ok(())
}

pub(super) fn msetnx(context: &mut DataContext<'_>) -> CommandResult {
    let pairs = pairs(context.args, "msetnx")?;
    let none_exists = count_existing(context, pairs) == 0;
    if none_exists {
        set_all(context, pairs);
    }
    context.reply.integer(i64::from(none_exists));
    Ok(())
}

/// `MSETEX numkeys key value [key value ...] [NX | XX] [EX ... | KEEPTTL]`
pub(super) fn msetex(context: &mut DataContext<'_>) -> CommandResult {
    let count = parse_i64(context.arg(1)).filter(|count| (1..=i64::from(i32::MAX)).contains(count));
    let count = count.ok_or_else(|| CommandError::line("ERR invalid numkeys value"))? as usize;
    let options_at = count.saturating_mul(2).saturating_add(2);
    if options_at > context.args.len() {
        return Err(CommandError::line("ERR wrong number of key-value pairs"));
    }
    let (exist, expiration) = options(context.args, options_at)?;
    let expire_at = match expiration {
        ExpiryChange::At(deadline) => Some(deadline.resolve_positive(context.data.now.unix_ms(), "msetex")?),
        ExpiryChange::Clear | ExpiryChange::Keep => None,
    };
    let pairs = context.args.skip(2).first(count * 2);
    let holds = match exist {
        None => true,
        Some(exist) => count_existing(context, pairs) == if exist { count } else { 0 },
    };
    if holds {
        for index in (0..pairs.len()).step_by(2) {
            set_one(context, pairs.at(index), pairs.at(index + 1), expiration, expire_at);
        }
    }
    context.reply.integer(i64::from(holds));
    Ok(())
}

/// Sets one key of MSETEX. Propagated as SET, which older replicas understand.
fn set_one(
    context: &mut DataContext<'_>,
    key: &[u8],
    value: &[u8],
    expiration: ExpiryChange<'_>,
    expire_at: Option<UnixMs>,
) {
    let db = context.db;
    let data = &mut *context.data;
    let mut digits = itoa::Buffer::new();
    match (expiration, expire_at) {
        (_, Some(at)) => {
            data.set_string(db, key, value, expire_at);
            data.notify(EventClass::String, "set", db, key);
            data.notify(EventClass::Generic, "expire", db, key);
            data.propagation.replace(&[b"SET", key, value, b"PXAT", digits.format(at.0).as_bytes()]);
        }
        (ExpiryChange::Keep, None) => {
            let kept = data.lookup_write(db, key).and_then(|entry| entry.expire_at());
            data.set_string(db, key, value, kept);
            data.notify(EventClass::String, "set", db, key);
            data.propagation.replace(&[b"SET", key, value, b"KEEPTTL"]);
        }
        (_, None) => {
            data.set_string(db, key, value, None);
            data.notify(EventClass::String, "set", db, key);
            data.propagation.replace(&[b"SET", key, value]);
        }
    }
}

/// Parses the options: whether all keys must exist (or none), and the new expiry.
fn options<'a>(args: Args<'a>, from: usize) -> Result<(Option<bool>, ExpiryChange<'a>), CommandError> {
    let (mut exist, mut expiration) = (None, ExpiryChange::Clear);
    let mut args = args.reader_at(from);
    while !args.is_empty() {
        if exist != Some(true) && args.take("NX") {
            exist = Some(false);
        } else if exist != Some(false) && args.take("XX") {
            exist = Some(true);
        } else if !matches!(expiration, ExpiryChange::At(_)) && args.take("KEEPTTL") {
            expiration = ExpiryChange::Keep;
        } else {
            let deadline = ExpireOption::take(&mut args).filter(|next| expiration.may_be_followed_by(*next));
            expiration = ExpiryChange::At(deadline.ok_or(CommandError::Syntax)?);
        }
    }
    Ok((exist, expiration))
}

fn pairs<'a>(args: Args<'a>, command: &str) -> Result<Args<'a>, CommandError> {
    match args.len() % 2 {
        1 => Ok(args.skip(1)),
        _ => Err(CommandError::Arity { command: command.to_owned() }),
    }
}

fn count_existing(context: &mut DataContext<'_>, pairs: Args<'_>) -> usize {
    let db = context.db;
    pairs.iter().step_by(2).filter(|key| context.data.lookup_write(db, key).is_some()).count()
}

fn set_all(context: &mut DataContext<'_>, pairs: Args<'_>) {
    for index in (0..pairs.len()).step_by(2) {
        super::prefetch_keys(context, pairs, index, 2);
        let db = context.db;
        let key = pairs.at(index);
        context.data.set_string(db, key, pairs.at(index + 1), None);
        context.data.notify(EventClass::String, "set", db, key);
    }
}
