//! EXPIRE and its variants, TTL and its variants, PERSIST.

use squall_clock::UnixMs;
use squall_core_commands::expire_options::{ExpireOption, TimeUnit};
use squall_resp::Args;

use crate::config::EventClass;
use crate::{CommandError, CommandResult, DataContext};

/// Which current expiry times EXPIRE may replace. A key without expiry time counts as expiring never.
#[derive(Clone, Copy, Default)]
struct ExpireCondition {
    /// NX: only if the key has none.
    nx: bool,
    /// XX: only if the key has one.
    xx: bool,
    /// GT: only an earlier one.
    gt: bool,
    /// LT: only a later one.
    lt: bool,
}

pub(super) fn expire(context: &mut DataContext<'_>) -> CommandResult {
    expire_at(context, TimeUnit::Seconds, false, "expire")
}

pub(super) fn pexpire(context: &mut DataContext<'_>) -> CommandResult {
    expire_at(context, TimeUnit::Milliseconds, false, "pexpire")
}

pub(super) fn expireat(context: &mut DataContext<'_>) -> CommandResult {
    expire_at(context, TimeUnit::Seconds, true, "expireat")
}

pub(super) fn pexpireat(context: &mut DataContext<'_>) -> CommandResult {
    expire_at(context, TimeUnit::Milliseconds, true, "pexpireat")
}

fn expire_at(
    context: &mut DataContext<'_>,
    unit: TimeUnit,
    absolute: bool,
    command: &'static str,
) -> CommandResult {
    let replaces = ExpireCondition::parse(context.args)?;
    let deadline = ExpireOption { text: context.arg(2), unit, absolute };
    let at = deadline.resolve_ms(context.data.now.unix_ms(), command)?;
    let (db, key) = (context.db, context.arg(1));
    let old = context.data.lookup_write(db, key).map(|entry| entry.expire_at());
    if !old.is_some_and(|old| replaces.allow(old, at)) {
        context.reply.integer(0);
        return Ok(());
    }
    if context.is_already_expired(at) {
        context.data.delete(db, key);
        context.data.notify(EventClass::Generic, "del", db, key);
        let verb = context.expiry_command();
        context.data.propagation.replace(&[verb, key]);
    } else {
        context.data.set_expire(db, key, Some(UnixMs(at.max(0) as u64)));
        context.data.notify(EventClass::Generic, "expire", db, key);
        // The condition was checked here, so the command is propagated without it.
        let mut digits = itoa::Buffer::new();
        context.data.propagation.replace(&[b"PEXPIREAT", key, digits.format(at).as_bytes()]);
    }
    context.reply.integer(1);
    Ok(())
}

pub(super) fn ttl(context: &mut DataContext<'_>) -> CommandResult {
    reply_expiry(context, |at, now| (at.0.saturating_sub(now.0) + 500) / 1_000)
}

pub(super) fn pttl(context: &mut DataContext<'_>) -> CommandResult {
    reply_expiry(context, |at, now| at.0.saturating_sub(now.0))
}

pub(super) fn expiretime(context: &mut DataContext<'_>) -> CommandResult {
    reply_expiry(context, |at, _| at.0.saturating_add(500) / 1_000)
}

pub(super) fn pexpiretime(context: &mut DataContext<'_>) -> CommandResult {
    reply_expiry(context, |at, _| at.0)
}

pub(super) fn persist(context: &mut DataContext<'_>) -> CommandResult {
    let (db, key) = (context.db, context.arg(1));
    let expires = context.data.lookup_write(db, key).is_some_and(|entry| entry.expire_at().is_some());
    if expires {
        context.data.set_expire(db, key, None);
        context.data.notify(EventClass::Generic, "persist", db, key);
    }
    context.reply.integer(i64::from(expires));
    Ok(())
}

/// Replies the expiry, -1 for a key without one, or -2 for a missing key.
fn reply_expiry(context: &mut DataContext<'_>, show: fn(UnixMs, UnixMs) -> u64) -> CommandResult {
    let now = context.data.now.unix_ms();
    let entry = context.data.lookup_no_touch(context.db, context.args.at(1));
    context.reply.integer(match entry.map(|entry| entry.expire_at()) {
        None => -2,
        Some(None) => -1,
        Some(Some(at)) => show(at, now) as i64,
    });
    Ok(())
}

impl ExpireCondition {
    fn parse(args: Args<'_>) -> Result<ExpireCondition, CommandError> {
        let mut replaces = ExpireCondition::default();
        for arg in args.skip(3) {
            let flag = match arg.to_ascii_uppercase().as_slice() {
                b"NX" => &mut replaces.nx,
                b"XX" => &mut replaces.xx,
                b"GT" => &mut replaces.gt,
                b"LT" => &mut replaces.lt,
                _ => return Err(CommandError::Bytes([b"ERR Unsupported option ", arg].concat())),
            };
            *flag = true;
        }
        if replaces.nx && (replaces.xx || replaces.gt || replaces.lt) {
            let text = "ERR NX and XX, GT or LT options at the same time are not compatible";
            return Err(CommandError::line(text));
        }
        if replaces.gt && replaces.lt {
            return Err(CommandError::line("ERR GT and LT options at the same time are not compatible"));
        }
        Ok(replaces)
    }

    fn allow(self, old: Option<UnixMs>, at: i64) -> bool {
        let Some(UnixMs(old)) = old else { return !self.xx && !self.gt };
        let old = old as i64;
        !self.nx && (!self.gt || at > old) && (!self.lt || at < old)
    }
}
