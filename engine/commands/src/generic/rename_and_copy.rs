//! RENAME, RENAMENX, COPY, MOVE.

use squall_resp::Args;
use squall_store::{DataType, ModuleType};

use crate::config::EventClass;
use crate::databases::{database, database_number};
use crate::readers::portable::propagate_key;
use crate::{CommandError, CommandResult, DataContext};

pub(super) fn rename(context: &mut DataContext<'_>) -> CommandResult {
    if rename_to(context, true)? {
        context.reply.ok();
    }
    Ok(())
}

pub(super) fn renamenx(context: &mut DataContext<'_>) -> CommandResult {
    let is_renamed = rename_to(context, false)?;
    context.reply.integer(i64::from(is_renamed));
    Ok(())
}

/// Renames a key. Returns false if the new name exists and `replace` is false.
fn rename_to(context: &mut DataContext<'_>, replace: bool) -> Result<bool, CommandError> {
    let (db, from, to) = (context.db, context.arg(1), context.arg(2));
    let data = &mut *context.data;
    if data.lookup_write(db, from).is_none() {
        return Err(CommandError::NoSuchKey);
    }
    if from == to {
        return Ok(replace);
    }
    if !replace && data.lookup_write(db, to).is_some() {
        return Ok(false);
    }
    data.move_entry((db, from), (db, to));
    squall_module_commands::time_series::follow_rename(data, db, from, to);
    data.notify(EventClass::Generic, "rename_from", db, from);
    data.notify(EventClass::Generic, "rename_to", db, to);
    Ok(true)
}

pub(super) fn move_key(context: &mut DataContext<'_>) -> CommandResult {
    if context.data.config.has_cluster_bus() && context.data.keyspace.databases() == 1 {
        return Err(CommandError::line("ERR MOVE is not allowed in cluster mode"));
    }
    let (from, key) = (context.db, context.arg(1));
    let to = database(context.data, database_number(context.arg(2))?)?;
    if from == to {
        return Err(same_object());
    }
    check_one_slot(context, to)?;
    let data = &mut *context.data;
    let moves = data.lookup_write(from, key).is_some() && data.lookup_write(to, key).is_none();
    if moves {
        data.move_entry((from, key), (to, key));
        data.notify(EventClass::Generic, "move_from", from, key);
        data.notify(EventClass::Generic, "move_to", to, key);
    }
    context.reply.integer(i64::from(moves));
    Ok(())
}

#[derive(Clone, Copy)]
struct CopyOptions {
    db: usize,
    replace: bool,
}

pub(super) fn copy(context: &mut DataContext<'_>) -> CommandResult {
    let options = CopyOptions::parse(context)?;
    let (from_db, from, to_db, to) = (context.db, context.arg(1), options.db, context.arg(2));
    if from_db == to_db && from == to {
        return Err(same_object());
    }
    check_one_slot(context, to_db)?;
    let data = &mut *context.data;
    let source = data
        .lookup_read(from_db, from)
        .map(|entry| (entry.clone_value(), entry.expire_at(), entry.item_metadata()));
    let copied = match source {
        Some((value, expire_at, item)) if options.replace || data.lookup_write(to_db, to).is_none() => {
            data.check_size(to_db, to, data.key_bytes(from_db, from))?;
            let is_copied_by_redis = is_copied_by_redis(value.data_type());
            data.insert(to_db, to, value, expire_at);
            data.carry_item_flags(to_db, to, item);
            if !is_copied_by_redis {
                propagate_key(data, to_db, to, &[b"REPLACE"]);
            }
            data.notify(EventClass::Generic, "copy_to", to_db, to);
            true
        }
        _ => false,
    };
    context.reply.integer(i64::from(copied));
    Ok(())
}

/// Redis refuses the COPY of a module's value unless the module has code for it, and a replica would skip the command.
fn is_copied_by_redis(data_type: DataType) -> bool {
    match data_type {
        DataType::Module(module) => matches!(module, ModuleType::Json | ModuleType::TimeSeries),
        _ => true,
    }
}

impl CopyOptions {
    fn parse(context: &DataContext<'_>) -> Result<CopyOptions, CommandError> {
        let mut options = CopyOptions { db: context.db, replace: false };
        let mut args = context.args.reader_at(3);
        while !args.is_empty() {
            if args.take("REPLACE") {
                options.replace = true;
            } else if args.take("DB") {
                let number = database_number(args.value()?)?;
                options.db = database(context.data, number)?;
            } else {
                return Err(CommandError::Syntax);
            }
        }
        Ok(options)
    }
}

/// A key changes its slot when it enters or leaves a whole database.
fn check_one_slot(context: &DataContext<'_>, to: usize) -> CommandResult {
    let is_whole = |db| context.data.slot_of_database(db).is_some();
    if to != context.db && (is_whole(context.db) || is_whole(to)) && !context.data.caller.is_primary_link {
        return Err(CommandError::line(
            "CROSSSLOT A whole database has a slot of its own. Use DUMP and RESTORE",
        ));
    }
    Ok(())
}

fn same_object() -> CommandError {
    CommandError::line("ERR source and destination objects are the same")
}

/// The argument of COPY's option DB.
pub(super) fn database_of_copy(args: Args<'_>) -> Vec<&[u8]> {
    // The option may be repeated.
    let options = (3..args.len()).filter(|at| args.at(*at).eq_ignore_ascii_case(b"db"));
    options.filter_map(|at| args.get(at + 1)).collect()
}
