//! ARSET, ARMSET, ARGET, ARMGET, ARGETRANGE, ARSCAN, ARDEL, ARDELRANGE, ARLEN, ARCOUNT, ARINFO.

use squall_config::EventClass;
use squall_dataset::collections::reply_item;
use squall_dataset::edits::Edit;
use squall_dataset::{CommandError, CommandResult, DataContext};
use squall_store::Array;
use squall_store::array::{INDEX_MAX, block};

use super::{parse_index, parse_limit, reply_index, reply_pair};

/// Most places that ARGETRANGE returns.
const RANGE_MAX: u64 = 1_000_000;

/// `ARSET key index value [value ...]`
pub(super) fn arset(context: &mut DataContext<'_>) -> CommandResult {
    let (first, values) = (parse_index(context.arg(2))?, context.args.skip(3));
    if INDEX_MAX - first < values.len() as u64 - 1 {
        return Err(CommandError::line("ERR array index overflow"));
    }
    let indexes: Vec<u64> = (first..).take(values.len()).collect();
    set_all(context, indexes.into_iter().zip(values), "arset")
}

/// `ARMSET key index value [index value ...]`
pub(super) fn armset(context: &mut DataContext<'_>) -> CommandResult {
    let pairs = context.args.skip(2);
    if !pairs.len().is_multiple_of(2) {
        return Err(CommandError::Arity { command: "armset".to_owned() });
    }
    let indexes = pairs.iter().step_by(2).map(parse_index).collect::<Result<Vec<u64>, _>>()?;
    set_all(context, indexes.into_iter().zip(pairs.iter().skip(1).step_by(2)), "armset")
}

fn set_all<'v>(
    context: &mut DataContext<'_>,
    elements: impl ExactSizeIterator<Item = (u64, &'v [u8])>,
    event: &'static str,
) -> CommandResult {
    let (db, key, changes) = (context.db, context.arg(1), elements.len() as u64);
    let mut edits = context.data.edits();
    let elements = elements.inspect(|(index, value)| edits.report(Edit::PutInArray { index: *index, value }));
    let new = context.data.edit_or_create(db, key, |array: &mut Array, _| {
        elements.map(|(index, value)| u64::from(array.set(index, value))).sum::<u64>()
    })?;
    context.data.record_edits(db, key, edits);
    context.data.record_write(db, key, changes, EventClass::Array, event);
    context.reply.integer(new as i64);
    Ok(())
}

pub(super) fn arget(context: &mut DataContext<'_>) -> CommandResult {
    let (index, reply) = (parse_index(context.args.at(2)), &mut context.reply);
    let array = context.data.read::<Array>(context.db, context.args.at(1))?;
    let index = index?;
    match array.and_then(|array| array.get(index)) {
        Some(value) => reply_item(reply, value),
        None => reply.null(),
    }
    Ok(())
}

pub(super) fn armget(context: &mut DataContext<'_>) -> CommandResult {
    let indexes = context.args.skip(2).iter().map(parse_index).collect::<Result<Vec<u64>, _>>();
    let array = context.data.read::<Array>(context.db, context.args.at(1))?;
    let indexes = indexes?;
    context.reply.array(indexes.len());
    for index in indexes {
        match array.and_then(|array| array.get(index)) {
            Some(value) => reply_item(&mut context.reply, value),
            None => context.reply.null(),
        }
    }
    Ok(())
}

/// `ARGETRANGE key start end`: one reply for each place, backwards if the start is the greater one.
pub(super) fn argetrange(context: &mut DataContext<'_>) -> CommandResult {
    let (start, end) = (parse_index(context.args.at(2))?, parse_index(context.args.at(3))?);
    if start.abs_diff(end) >= RANGE_MAX {
        return Err(CommandError::line("ERR range exceeds maximum of 1000000 items"));
    }
    let array = context.data.read::<Array>(context.db, context.args.at(1))?;
    let reply = &mut context.reply;
    reply.array(start.abs_diff(end) as usize + 1);
    let is_backwards = start > end;
    let mut places = 0;
    if let Some(array) = array {
        let elements: &mut dyn Iterator<Item = _> =
            if is_backwards { &mut array.range_back(start, end) } else { &mut array.range(start, end) };
        for (index, value) in elements {
            (places..index.abs_diff(start)).for_each(|_| reply.null());
            reply_item(reply, value);
            places = index.abs_diff(start) + 1;
        }
    }
    (places..=start.abs_diff(end)).for_each(|_| reply.null());
    Ok(())
}

/// `ARSCAN key start end [LIMIT limit]`
pub(super) fn arscan(context: &mut DataContext<'_>) -> CommandResult {
    let (start, end) = (parse_index(context.args.at(2))?, parse_index(context.args.at(3))?);
    let limit = match context.args.len() {
        4 => usize::MAX,
        6 if context.args.at(4).eq_ignore_ascii_case(b"LIMIT") => parse_limit(context.args.at(5))?,
        6 => return Err(CommandError::Syntax),
        _ => return Err(CommandError::Arity { command: "arscan".to_owned() }),
    };
    let array = context.data.read::<Array>(context.db, context.args.at(1))?;
    let reply = &mut context.reply;
    let Some(array) = array else {
        reply.array(0);
        return Ok(());
    };
    let len = reply.deferred_array();
    let mut found = 0;
    let elements: &mut dyn Iterator<Item = _> =
        if start > end { &mut array.range_back(start, end) } else { &mut array.range(start, end) };
    for (index, value) in elements.take(limit) {
        reply_pair(reply, index, value);
        found += 1;
    }
    reply.set_length(len, found);
    Ok(())
}

pub(super) fn ardel(context: &mut DataContext<'_>) -> CommandResult {
    let indexes = context.args.skip(2).iter().map(parse_index).collect::<Result<Vec<u64>, _>>()?;
    delete_ranges(context, indexes.into_iter().map(|index| (index, index)), "ardel")
}

/// `ARDELRANGE key start end [start end ...]`
pub(super) fn ardelrange(context: &mut DataContext<'_>) -> CommandResult {
    let bounds = context.args.skip(2);
    if !bounds.len().is_multiple_of(2) {
        return Err(CommandError::Arity { command: "ardelrange".to_owned() });
    }
    let bounds = bounds.iter().map(parse_index).collect::<Result<Vec<u64>, _>>()?;
    let ranges = bounds.as_chunks::<2>().0.iter().map(|pair| (pair[0].min(pair[1]), pair[0].max(pair[1])));
    delete_ranges(context, ranges, "ardelrange")
}

fn delete_ranges(
    context: &mut DataContext<'_>,
    ranges: impl Iterator<Item = (u64, u64)>,
    event: &'static str,
) -> CommandResult {
    let (db, key) = (context.db, context.arg(1));
    let mut edits = context.data.edits();
    let deleted = context.data.edit(db, key, |array: &mut Array, _| {
        let remove = |(from, to)| {
            edits.report(Edit::RemoveFromArray { array, from, to });
            array.remove(from, to)
        };
        ranges.map(remove).sum::<u64>()
    })?;
    context.data.record_edits(db, key, edits);
    let deleted = deleted.unwrap_or(0);
    context.data.record_write(db, key, deleted, EventClass::Array, event);
    context.reply.integer(deleted as i64);
    Ok(())
}

pub(super) fn arlen(context: &mut DataContext<'_>) -> CommandResult {
    let array = context.data.read::<Array>(context.db, context.args.at(1))?;
    reply_index(&mut context.reply, array.map_or(0, Array::end));
    Ok(())
}

pub(super) fn arcount(context: &mut DataContext<'_>) -> CommandResult {
    let array = context.data.read::<Array>(context.db, context.args.at(1))?;
    reply_index(&mut context.reply, array.map_or(0, Array::count));
    Ok(())
}

/// `ARINFO key [FULL]`. Slices are the blocks in which Squall keeps the elements.
pub(super) fn arinfo(context: &mut DataContext<'_>) -> CommandResult {
    let is_full = match context.args.len() {
        2 => false,
        3 if context.args.at(2).eq_ignore_ascii_case(b"FULL") => true,
        _ => return Err(CommandError::Syntax),
    };
    let array = context.data.read::<Array>(context.db, context.args.at(1))?;
    let array = array.ok_or(CommandError::line("ERR no such key"))?;
    let reply = &mut context.reply;
    reply.map(if is_full { 12 } else { 7 });
    let numbers = [
        ("count", Some(array.count())),
        ("len", Some(array.end())),
        ("next-insert-index", array.next_index()),
        ("slices", Some(array.blocks_len() as u64)),
        ("directory-size", Some(array.blocks_len() as u64)),
        ("super-dir-entries", Some(0)),
        ("slice-size", Some(block::ELEMENTS_MAX as u64)),
    ];
    for (name, number) in numbers {
        reply.bulk_str(name);
        match number {
            Some(number) => reply_index(reply, number),
            None => reply.null(),
        }
    }
    if is_full {
        let (dense, sparse) = array.slices();
        reply.bulk_str("dense-slices");
        reply.integer(dense.blocks as i64);
        reply.bulk_str("sparse-slices");
        reply.integer(sparse.blocks as i64);
        for (name, number) in [
            ("avg-dense-size", dense.elements_on_average()),
            ("avg-dense-fill", dense.elements_on_average() / block::ELEMENTS_MAX as f64),
            ("avg-sparse-size", sparse.elements_on_average()),
        ] {
            reply.bulk_str(name);
            reply.double(number);
        }
    }
    Ok(())
}
