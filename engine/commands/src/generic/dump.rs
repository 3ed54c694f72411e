//! DUMP and RESTORE: values in the RDB format, followed by a version and a checksum.

use squall_clock::UnixMs;
use squall_dataset::access_clock;
use squall_dataset::arguments::counts::{integer, unsigned};
use squall_resp::Args;
use squall_store::access_clock::AccessInfo;
use squall_store::rdb::{self, RdbError, RdbErrorKind};

use crate::config::EventClass;
use crate::readers::configured_dialect;
use crate::readers::portable::propagate_key;
use crate::{CommandError, CommandResult, DataContext};

pub(super) fn dump(context: &mut DataContext<'_>) -> CommandResult {
    context.charge_unwritten_bytes(context.arg(1))?;
    let dialect = configured_dialect(&context.data.config);
    match context.data.lookup_read(context.db, context.args.at(1)) {
        Some(entry) => context.reply.bulk_bytes(rdb::dump_for(entry, dialect).into()),
        None => context.reply.null(),
    }
    Ok(())
}

#[derive(Clone, Copy, Default)]
struct RestoreOptions {
    replace: bool,
    absolute_ttl: bool,
    idle_seconds: Option<u64>,
    frequency: Option<u8>,
}

pub(super) fn restore(context: &mut DataContext<'_>) -> CommandResult {
    let options = RestoreOptions::parse(context.args)?;
    let (db, key, payload) = (context.db, context.arg(1), context.arg(3));
    if !options.replace && context.data.lookup_write(db, key).is_some() {
        return Err(CommandError::line("BUSYKEY Target key name already exists."));
    }
    let ttl = context.integer(2)?;
    if ttl < 0 {
        return Err(CommandError::line("ERR Invalid TTL value, must be >= 0"));
    }
    let expire_at = restored_expiry(context, ttl, options);
    let value = rdb::restore(payload, context.data.keyspace.limits()).map_err(refusal)?;
    if expire_at.is_some_and(|at| context.is_already_expired(at.0 as i64)) {
        if context.data.delete(db, key) {
            context.data.notify(EventClass::Generic, "del", db, key);
            let frees_later = context.data.config.lazyfree_lazy_server_del;
            let command: &[u8] = if frees_later { b"UNLINK" } else { b"DEL" };
            context.data.propagation.replace(&[command, key]);
        }
        context.reply.ok();
        return Ok(());
    }
    if let squall_store::Value::Module(value) = &value {
        // A filter without items has a short payload.
        context.data.check_size(db, key, value.heap_bytes())?;
    }
    context.data.insert(db, key, value, expire_at);
    restore_access_word(context, options);
    context.data.notify(EventClass::Generic, "restore", db, key);
    propagate_key(context.data, db, key, &Vec::from_iter(context.args.skip(4)));
    context.reply.ok();
    Ok(())
}

fn refusal(error: RdbError) -> CommandError {
    CommandError::line(match error.kind {
        RdbErrorKind::Footer => "ERR DUMP payload version or checksum are wrong",
        kind @ RdbErrorKind::ModuleVersion { .. } => {
            return CommandError::line(format!("ERR Bad data format: {kind}"));
        }
        _ => "ERR Bad data format",
    })
}

fn restored_expiry(context: &DataContext<'_>, ttl: i64, options: RestoreOptions) -> Option<UnixMs> {
    let base = if options.absolute_ttl { 0 } else { context.data.now.unix_ms().0 };
    (ttl != 0).then(|| UnixMs(base.saturating_add(ttl as u64).min(i64::MAX as u64)))
}

/// `IDLETIME` and `FREQ` set the access word to that of the original key.
fn restore_access_word(context: &mut DataContext<'_>, options: RestoreOptions) {
    let data = &mut *context.data;
    let clock = access_clock::stored_recency(&data.config, data.now);
    let idle = options.idle_seconds.map(AccessInfo::IdleSeconds);
    let given = [options.frequency.map(AccessInfo::Frequency), idle];
    if let Some(access) = given.into_iter().flatten().find_map(|info| clock.access_word(info)) {
        data.restore_access(context.db, context.args.at(1), access);
    }
}

impl RestoreOptions {
    fn parse(args: Args<'_>) -> Result<RestoreOptions, CommandError> {
        let mut options = RestoreOptions::default();
        let mut args = args.reader_at(4);
        while !args.is_empty() {
            if args.take("REPLACE") {
                options.replace = true;
            } else if args.take("ABSTTL") {
                options.absolute_ttl = true;
            } else if options.frequency.is_none() && args.take("IDLETIME") {
                options.idle_seconds =
                    Some(unsigned(args.value()?, "ERR Invalid IDLETIME value, must be >= 0")?);
            } else if options.idle_seconds.is_none() && args.take("FREQ") {
                let frequency = u8::try_from(integer(args.value()?)?)
                    .map_err(|_| CommandError::line("ERR Invalid FREQ value, must be >= 0 and <= 255"))?;
                options.frequency = Some(frequency);
            } else {
                return Err(CommandError::Syntax);
            }
        }
        Ok(options)
    }
}
