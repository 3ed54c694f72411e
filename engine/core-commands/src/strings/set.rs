//! SET, SETNX, SETEX, PSETEX, GETSET.

use std::mem::discriminant;

use squall_clock::UnixMs;
use squall_config::EventClass;
use squall_dataset::table::{FoundKey, KeyFlag, KeyFlags};
use squall_dataset::{CommandError, CommandResult, DataContext};
use squall_resp::Args;
use squall_store::Entry;

use super::condition::Condition;
use super::reply_value;
use crate::expire_options::{ExpireOption, ExpiryChange, TimeUnit};
use crate::sets::propagate_deletion;

/// The options of SET.
#[derive(Clone, Copy, Default)]
struct SetOptions<'a> {
    condition: Option<Condition<'a>>,
    expiration: ExpiryChange<'a>,
    /// Reply with the old value.
    get: bool,
}

/// SET only reads the old value if GET is given.
pub(super) fn keys_of_set(args: Args<'_>) -> Option<Vec<FoundKey>> {
    let reads = args.iter().skip(3).any(|arg| arg.eq_ignore_ascii_case(b"get"));
    let flags: &[KeyFlag] = if reads {
        &[KeyFlag::Rw, KeyFlag::Access, KeyFlag::Update]
    } else {
        &[KeyFlag::Ow, KeyFlag::Update]
    };
    Some(vec![FoundKey { index: 1, flags: KeyFlags::of(flags) }])
}

pub(super) fn set(context: &mut DataContext<'_>) -> CommandResult {
    if context.args.len() == 3 {
        store(context, None);
        context.reply.ok();
        return Ok(());
    }
    let options = SetOptions::parse(context.args)?;
    let expire_at = match options.expiration {
        ExpiryChange::At(deadline) => Some(deadline.resolve_positive(context.data.now.unix_ms(), "set")?),
        ExpiryChange::Clear | ExpiryChange::Keep => None,
    };
    let (db, key) = (context.db, context.arg(1));
    let (holds, kept) = if options.get {
        let entry = context.data.lookup_read(db, key);
        let holds = options.holds(entry)?;
        let kept = options.kept(entry);
        reply_value(&mut context.reply, entry)?;
        (holds, kept)
    } else {
        let entry = context.data.lookup_write(db, key);
        (options.holds(entry.as_deref())?, options.kept(entry.as_deref()))
    };
    if holds && expire_at.is_some_and(|at| context.is_already_expired(at.0 as i64)) {
        context.data.stats.expired_keys += 1;
        if context.data.delete(db, key) {
            context.data.notify(EventClass::Generic, "del", db, key);
            propagate_deletion(context, key);
        }
    } else if holds {
        store(context, expire_at.or(kept));
        if expire_at.is_some() {
            notify_expire(context);
        }
        options.propagate(context, expire_at);
    }
    match (options.get, holds) {
        (true, _) => {}
        (false, true) => context.reply.ok(),
        (false, false) => context.reply.null(),
    }
    Ok(())
}

pub(super) fn setnx(context: &mut DataContext<'_>) -> CommandResult {
    let missing = context.data.lookup_write(context.db, context.args.at(1)).is_none();
    if missing {
        store(context, None);
    }
    context.reply.integer(i64::from(missing));
    Ok(())
}

pub(super) fn getset(context: &mut DataContext<'_>) -> CommandResult {
    let (key, value) = (context.arg(1), context.arg(2));
    let entry = context.data.lookup_read(context.db, key);
    reply_value(&mut context.reply, entry)?;
    store(context, None);
    context.data.propagation.replace(&[b"SET", key, value]);
    Ok(())
}

pub(super) fn set_until(
    context: &mut DataContext<'_>,
    unit: TimeUnit,
    command: &'static str,
) -> CommandResult {
    let (db, key, value) = (context.db, context.arg(1), context.arg(3));
    let deadline = ExpireOption { text: context.arg(2), unit, absolute: false };
    let expire_at = deadline.resolve_positive(context.data.now.unix_ms(), command)?;
    context.data.set_string(db, key, value, Some(expire_at));
    context.data.notify(EventClass::String, "set", db, key);
    notify_expire(context);
    propagate_set(context, value, expire_at);
    context.reply.ok();
    Ok(())
}

/// Stores the command's second argument under its first.
fn store(context: &mut DataContext<'_>, expire_at: Option<UnixMs>) {
    let (key, value) = (context.arg(1), context.arg(2));
    let db = context.db;
    context.data.set_string(db, key, value, expire_at);
    context.data.notify(EventClass::String, "set", db, key);
}

fn notify_expire(context: &mut DataContext<'_>) {
    let (db, key) = (context.db, context.arg(1));
    context.data.notify(EventClass::Generic, "expire", db, key);
}

/// Propagates the expiry as a Unix time, because replicas execute the command later.
fn propagate_set(context: &mut DataContext<'_>, value: &[u8], expire_at: UnixMs) {
    let mut digits = itoa::Buffer::new();
    let at = digits.format(expire_at.0).as_bytes();
    let key = context.arg(1);
    context.data.propagation.replace(&[b"SET", key, value, b"PXAT", at]);
}

impl<'a> SetOptions<'a> {
    fn parse(args: Args<'a>) -> Result<SetOptions<'a>, CommandError> {
        let mut options = SetOptions::default();
        let mut args = args.reader_at(3);
        while !args.is_empty() {
            if args.take("GET") {
                options.get = true;
            } else if !matches!(options.expiration, ExpiryChange::At(_)) && args.take("KEEPTTL") {
                options.expiration = ExpiryChange::Keep;
            } else if let Some(deadline) = ExpireOption::take(&mut args) {
                if !options.expiration.may_be_followed_by(deadline) {
                    return Err(CommandError::Syntax);
                }
                options.expiration = ExpiryChange::At(deadline);
            } else {
                let condition = Condition::take(&mut args).ok_or(CommandError::Syntax)?;
                // A condition may be repeated, but not joined by another one.
                let earlier = options.condition.replace(condition);
                if earlier.is_some_and(|earlier| discriminant(&earlier) != discriminant(&condition)) {
                    return Err(CommandError::Syntax);
                }
            }
        }
        Ok(options)
    }

    fn holds(&self, entry: Option<&Entry>) -> Result<bool, CommandError> {
        self.condition.map_or(Ok(true), |condition| condition.holds(entry))
    }

    /// The old expiry time if KEEPTTL is given.
    fn kept(&self, entry: Option<&Entry>) -> Option<UnixMs> {
        matches!(self.expiration, ExpiryChange::Keep).then(|| entry?.expire_at()).flatten()
    }

    fn propagate(&self, context: &mut DataContext<'_>, expire_at: Option<UnixMs>) {
        let (key, value) = (context.arg(1), context.arg(2));
        let is_as_sent = matches!(
            self.expiration,
            ExpiryChange::At(ExpireOption { unit: TimeUnit::Milliseconds, absolute: true, .. })
        ) && !self.get
            && self.condition.is_none();
        if let Some(at) = expire_at.filter(|_| !is_as_sent) {
            return propagate_set(context, value, at);
        }
        // The condition was checked here, so it is not propagated. Older replicas do not know all conditions.
        if self.get || self.condition.is_some_and(|condition| !condition.is_nx_or_xx()) {
            match self.expiration {
                ExpiryChange::Keep => context.data.propagation.replace(&[b"SET", key, value, b"KEEPTTL"]),
                _ => context.data.propagation.replace(&[b"SET", key, value]),
            }
        }
    }
}
