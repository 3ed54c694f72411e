//! ARINSERT, ARRING, ARNEXT, ARSEEK, ARLASTITEMS: elements that get the next index.

use squall_config::EventClass;
use squall_dataset::arguments::counts::parse_u64;
use squall_dataset::collections::reply_item;
use squall_dataset::edits::Edit;
use squall_dataset::{CommandError, CommandResult, DataContext};
use squall_store::{Array, parse_i64};

use super::{INVALID_INDEX, reply_index};

/// `ARINSERT key value [value ...]`
pub(super) fn arinsert(context: &mut DataContext<'_>) -> CommandResult {
    let (db, key, values) = (context.db, context.arg(1), context.args.skip(2));
    let mut edits = context.data.edits();
    let last = context.data.edit_or_create(db, key, |array: &mut Array, _| {
        let first = array.next_index()?;
        let last = first.checked_add(values.len() as u64 - 1).filter(|last| *last < u64::MAX)?;
        for (index, value) in (first..=last).zip(values) {
            array.set(index, value);
            edits.report(Edit::PutInArray { index, value });
        }
        array.last_inserted = Some(last);
        edits.report(Edit::PutLastInserted { array });
        Some(last)
    })?;
    let last = last.ok_or(CommandError::line("ERR insert index overflow"))?;
    context.data.record_edits(db, key, edits);
    context.data.record_write(db, key, values.len() as u64, EventClass::Array, "arinsert");
    reply_index(&mut context.reply, last);
    Ok(())
}

/// `ARRING key size value [value ...]`: as ARINSERT, but begins again at 0 after `size` elements.
pub(super) fn arring(context: &mut DataContext<'_>) -> CommandResult {
    let (db, key, values) = (context.db, context.arg(1), context.args.skip(3));
    let size = parse_i64(context.arg(2)).ok_or(CommandError::line("ERR invalid size"))?;
    let size = u64::try_from(size).ok().filter(|size| *size > 0);
    let size = size.ok_or(CommandError::line("ERR size must be positive"))?;
    let mut edits = context.data.edits();
    let last = context.data.edit_or_create(db, key, |array: &mut Array, _| {
        if array.fit_ring(size) {
            edits.give_up();
        }
        for value in values {
            let index = array.last_inserted.map_or(0, |last| last.wrapping_add(1)) % size;
            array.set(index, value);
            edits.report(Edit::PutInArray { index, value });
            array.last_inserted = Some(index);
        }
        edits.report(Edit::PutLastInserted { array });
        array.last_inserted.expect("there is at least one value")
    })?;
    context.data.record_edits(db, key, edits);
    context.data.record_write(db, key, values.len() as u64, EventClass::Array, "arring");
    reply_index(&mut context.reply, last);
    Ok(())
}

pub(super) fn arnext(context: &mut DataContext<'_>) -> CommandResult {
    let array = context.data.read::<Array>(context.db, context.args.at(1))?;
    match array.map_or(Some(0), Array::next_index) {
        Some(next) => reply_index(&mut context.reply, next),
        None => context.reply.null(),
    }
    Ok(())
}

/// `ARSEEK key index`. The index after the largest one means that nothing more can be inserted.
pub(super) fn arseek(context: &mut DataContext<'_>) -> CommandResult {
    let (db, key) = (context.db, context.arg(1));
    let index = parse_u64(context.arg(2)).ok_or(INVALID_INDEX)?;
    let mut edits = context.data.edits();
    let found = context.data.edit(db, key, |array: &mut Array, _| {
        array.last_inserted = index.checked_sub(1);
        edits.report(Edit::PutLastInserted { array });
    })?;
    context.data.record_edits(db, key, edits);
    context.data.record_write(db, key, u64::from(found.is_some()), EventClass::Array, "arseek");
    context.reply.integer(i64::from(found.is_some()));
    Ok(())
}

/// `ARLASTITEMS key count [REV]`: the places that were filled last, oldest first.
pub(super) fn arlastitems(context: &mut DataContext<'_>) -> CommandResult {
    let count = parse_i64(context.args.at(2)).ok_or(CommandError::line("ERR invalid COUNT"))?;
    let option = match context.args.len() {
        3 | 4 => context.args.get(3),
        _ => return Err(CommandError::Arity { command: "arlastitems".to_owned() }),
    };
    if count <= 0 {
        context.reply.array(0);
        return Ok(());
    }
    let newest_first = option.is_some();
    if option.is_some_and(|arg| !arg.eq_ignore_ascii_case(b"REV")) {
        return Err(CommandError::Syntax);
    }
    let array = context.data.read::<Array>(context.db, context.args.at(1))?;
    let reply = &mut context.reply;
    let Some(array) = array else {
        reply.array(0);
        return Ok(());
    };
    let mut items = array.last_items(u64::try_from(count).unwrap_or(0));
    if !newest_first {
        items.reverse();
    }
    reply.array(items.len());
    for item in items {
        match item {
            Some(value) => reply_item(reply, value),
            None => reply.null(),
        }
    }
    Ok(())
}
