//! Commands on whole databases: SELECT, SWAPDB, FLUSHDB, FLUSHALL.

use std::ops::Range;

use squall_dataset::indexes::INDEXED_DB;
use squall_resp::Args;
use squall_store::parse_i64;

use crate::{CommandError, CommandResult, Context, DataContext, Dataset};

pub(super) fn select(context: &mut Context<'_>) -> CommandResult {
    let number = database_number(context.arg(1))?;
    if context.session.is_primary_link() && database(&context.engine.data, number).is_err() {
        context.engine.whole_databases.missing = usize::try_from(number).ok();
    }
    let has_one = context.engine.data.keyspace.databases() == 1 && context.engine.config.has_cluster_bus();
    if has_one && number != 0 {
        return Err(CommandError::line(match context.engine.hides_nodes_from(context.session) {
            true => {
                "ERR SELECT is not allowed in cluster mode, unless the nodes are started with cluster-whole-databases"
            }
            false => "ERR SELECT is not allowed in cluster mode",
        }));
    }
    context.session.db = database(&context.engine.data, number)?;
    context.reply.ok();
    Ok(())
}

pub(super) fn swapdb(context: &mut DataContext<'_>) -> CommandResult {
    if context.data.config.cluster_enabled {
        return Err(CommandError::line("ERR SWAPDB is not allowed in cluster mode"));
    }
    let number = |text, which| match database_number(text) {
        Ok(number) => Ok(number),
        Err(_) => Err(CommandError::line(format!("ERR invalid {which} DB index"))),
    };
    let (one, other) = (number(context.arg(1), "first")?, number(context.arg(2), "second")?);
    let data = &mut *context.data;
    let (one, other) = (database(data, one)?, database(data, other)?);
    data.swap_databases(one, other);
    data.dirty += 1;
    context.reply.ok();
    Ok(())
}

pub(super) fn flushdb(context: &mut DataContext<'_>) -> CommandResult {
    check_flush_options(context.args)?;
    flush_as_sent(context.data, context.db..context.db + 1, context.args);
    context.reply.ok();
    Ok(())
}

pub(super) fn flushall(context: &mut Context<'_>) -> CommandResult {
    check_flush_options(context.args)?;
    let databases = context.engine.data.keyspace.databases();
    flush_as_sent(&mut context.engine.data, 0..databases, context.args);
    context.node.drop_background_save(context.engine);
    context.engine.snapshot_requested |= !context.engine.config.save.is_empty();
    context.reply.ok();
    Ok(())
}

pub(crate) fn flush(data: &mut Dataset, databases: Range<usize>) {
    if databases.contains(&INDEXED_DB) {
        data.indexes.clear();
        data.cursors.clear();
    }
    for db in databases {
        data.dirty += data.keyspace.db(db).len() as u64;
        data.signal_modified_where(db, |keyspace, key, was_absent| {
            !was_absent && keyspace.db(db).contains(key)
        });
        data.flush_database(db);
    }
    data.invalidate_everything();
}

fn flush_as_sent(data: &mut Dataset, databases: Range<usize>, args: Args<'_>) {
    let dirty_before = data.dirty;
    flush(data, databases);
    data.flushes += u64::from(data.dirty != dirty_before);
    // Propagated even if the database was empty, because a replica may have keys that its primary does not
    // have.
    let arguments: Vec<&[u8]> = args.iter().collect();
    data.propagation.replace(&arguments);
}

/// Accepts `ASYNC` and `SYNC`. Both free memory in slices over later turns.
fn check_flush_options(args: Args<'_>) -> CommandResult {
    match is_flush_mode(args.skip(1)) {
        true => Ok(()),
        false => Err(CommandError::Syntax),
    }
}

/// Whether the arguments are a valid flush mode: none, `ASYNC` or `SYNC`.
pub(crate) fn is_flush_mode(args: Args<'_>) -> bool {
    let known = |arg: &[u8]| arg.eq_ignore_ascii_case(b"ASYNC") || arg.eq_ignore_ascii_case(b"SYNC");
    args.len() <= 1 && args.iter().all(known)
}

/// Parses a database number, which need not be in range.
pub(crate) fn database_number(text: &[u8]) -> Result<i32, CommandError> {
    let number = parse_i64(text).ok_or(CommandError::NotAnInteger)?;
    i32::try_from(number).map_err(|_| {
        CommandError::line("ERR value is out of range, value must between -2147483648 and 2147483647")
    })
}

/// Checks that a database exists.
pub(super) fn database(data: &Dataset, number: i32) -> Result<usize, CommandError> {
    usize::try_from(number)
        .ok()
        .filter(|db| *db < data.keyspace.databases())
        .ok_or_else(|| CommandError::line("ERR DB index is out of range"))
}
