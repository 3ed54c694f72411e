//! SETBIT and GETBIT.

use squall_config::EventClass;
use squall_dataset::{CommandError, CommandResult, DataContext, string_of};

use super::{bit_offset, read_string};

pub(super) fn setbit(context: &mut DataContext<'_>) -> CommandResult {
    let offset = bit_offset(context, context.arg(2), None)?;
    let wanted = match context.arg(3) {
        b"0" => false,
        b"1" => true,
        _ => return Err(CommandError::line("ERR bit is not an integer or out of range")),
    };
    let (db, key) = (context.db, context.arg(1));
    let (at, mask) = ((offset / 8) as usize, 0x80u8 >> (offset % 8));
    context.data.check_size(db, key, at)?;
    let mut entry = context.data.edit_or_create_string(db, key)?;
    let grows = string_of(&entry)?.len() <= at;
    let was_set = entry.edit_string(std::slice::from_ref(&(at..at + 1)), |bytes| {
        let old = bytes[at];
        bytes[at] = if wanted { old | mask } else { old & !mask };
        old & mask != 0
    });
    drop(entry);
    if grows || was_set != wanted {
        context.data.record_change(db, key);
        context.data.notify(EventClass::String, "setbit", db, key);
    }
    context.reply.integer(i64::from(was_set));
    Ok(())
}

pub(super) fn getbit(context: &mut DataContext<'_>) -> CommandResult {
    let offset = bit_offset(context, context.arg(2), None)?;
    let byte = read_string(context, |bytes| bytes.get((offset / 8) as usize).copied().unwrap_or(0))?;
    context.reply.integer(i64::from(byte >> (7 - offset % 8) & 1));
    Ok(())
}
