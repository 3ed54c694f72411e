//! The probabilistic types: the commands of RedisBloom.
//!
//! - `bloom.rs`: BF.*; `cuckoo.rs`: CF.*; `count_min.rs`: CMS.*; `top_k.rs`: TOPK.*; `t_digest.rs`: TDIGEST.*;
//! - `command_table.rs`: the commands as data.
//!
//! As in RedisBloom, the commands check the number of their arguments themselves, and publish no keyspace events.

mod bloom;
mod command_table;
mod count_min;
mod cuckoo;
mod t_digest;
mod top_k;

pub use command_table::COMMANDS;

use squall_dataset::arguments::arity::ArityCheck;
use squall_dataset::budgets::SMALL_WRITE_BYTES;
use squall_dataset::{CommandError, CommandResult, DataContext};
use squall_store::budget::Budget;
use squall_store::{Collection, DataType, ModuleType, ReadableCollection};

const ARITY: ArityCheck = ArityCheck::LowerCaseName;

/// Whether the command's key has a value of this type. Another type is an error.
fn is_there(context: &mut DataContext<'_>, kind: ModuleType) -> Result<bool, CommandError> {
    match context.data.lookup_no_notify(context.db, context.args.at(1)) {
        None => Ok(false),
        Some(entry) if entry.data_type() == DataType::Module(kind) => Ok(true),
        Some(_) => Err(CommandError::WrongType),
    }
}

/// A new filter, and the arguments after the key of the command that reserves an equal one. Replicas and the append-only file get that
/// command, so their own defaults do not matter.
struct Reserved<T> {
    filter: T,
    command: &'static str,
    arguments: Vec<String>,
}

impl<T> Reserved<T> {
    /// Propagates the reservation instead of the current command.
    fn propagate(&self, context: &mut DataContext<'_>) {
        let mut command = vec![self.command.as_bytes(), context.arg(1)];
        command.extend(self.arguments.iter().map(String::as_bytes));
        context.data.propagation.replace(&command);
    }
}

/// Changes the filter under the command's key, or a new one, which is stored then. `change` also returns whether it counts as
/// a change. If the filter is new, its reservation is propagated, and the caller has to propagate the rest. Returns whether it is.
fn edit_or_insert<T: ReadableCollection, R>(
    context: &mut DataContext<'_>,
    create: impl FnOnce() -> Result<Reserved<T>, CommandError>,
    change: impl FnOnce(&mut T) -> Result<(R, bool), CommandError>,
) -> Result<(R, bool), CommandError> {
    let (db, key) = (context.db, context.arg(1));
    if context.data.lookup_no_notify(db, key).is_none() {
        let mut reserved = create()?;
        check_room(context, &reserved.filter)?;
        let (result, _) = change(&mut reserved.filter)?;
        reserved.propagate(context);
        context.data.insert(db, key, reserved.filter.into_value(), None);
        return Ok((result, true));
    }
    let edited = context.data.edit(db, key, |value: &mut T, _| change(value))?;
    let (result, is_changed) = edited.expect("the key exists")?;
    if is_changed {
        context.data.record_change(db, key);
    }
    Ok((result, false))
}

/// Refuses a new value that reserves far more than `maxmemory` has left.
fn check_room(context: &DataContext<'_>, value: &impl Collection) -> CommandResult {
    context.data.check_growth(context.db, context.arg(1), value.heap_bytes())
}

/// Pays for items that each visit so many rows or layers. As many as are of any use are free.
fn charge_rows(budget: &Budget, items: usize, rows: usize) -> CommandResult {
    const FREE_ROWS: usize = 128;
    const ROW_STEPS: usize = 4;
    Ok(budget.spend_steps(items.saturating_mul(rows.saturating_sub(FREE_ROWS) * ROW_STEPS))?)
}

/// How large the filter under the command's key may get.
fn bytes_max(context: &DataContext<'_>) -> usize {
    if context.data.config.maxmemory_bytes == 0 {
        return usize::MAX;
    }
    let held = context.data.key_bytes(context.db, context.arg(1));
    // A small filter grows as other keys do, until the server is full.
    held.saturating_add(context.data.room_bytes(held).max(SMALL_WRITE_BYTES))
}

/// Propagates the current command after others that it has propagated.
fn propagate_verbatim(context: &mut DataContext<'_>) {
    context.data.propagation.replace(&context.args.iter().collect::<Vec<_>>());
}

/// Whether a number is a possible share of errors.
fn is_share(number: f64) -> bool {
    number > 0.0 && number < 1.0
}
