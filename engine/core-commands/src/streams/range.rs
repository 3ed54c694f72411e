//! XLEN, XRANGE, XREVRANGE.

use squall_dataset::arguments::counts::integer;
use squall_dataset::arguments::stream_ids as ids;
use squall_dataset::{CommandError, CommandResult, DataContext};
use squall_store::stream::{Stream, StreamEntry};

use super::reply_entry;

pub(super) fn xlen(context: &mut DataContext<'_>) -> CommandResult {
    let stream = context.data.read::<Stream>(context.db, context.args.at(1))?;
    let len = stream.map_or(0, Stream::len);
    context.reply.integer(len as i64);
    Ok(())
}

pub(super) fn xrange(context: &mut DataContext<'_>) -> CommandResult {
    range(context, false)
}

pub(super) fn xrevrange(context: &mut DataContext<'_>) -> CommandResult {
    range(context, true)
}

fn range(context: &mut DataContext<'_>, backwards: bool) -> CommandResult {
    let (start, end) = if backwards { (3, 2) } else { (2, 3) };
    let (start, end) = (ids::parse_start(context.arg(start))?, ids::parse_end(context.arg(end))?);
    let mut count = None;
    let mut args = context.args.reader_at(4);
    while !args.is_empty() {
        count = Some(integer(args.take_value("COUNT").ok_or(CommandError::Syntax)?)?.max(0) as usize);
    }
    let Some(stream) = context.data.read::<Stream>(context.db, context.args.at(1))? else {
        context.reply.array(0);
        return Ok(());
    };
    if count == Some(0) {
        context.reply.null_array();
        return Ok(());
    }
    let count = count.unwrap_or(usize::MAX);
    let reply = &mut context.reply;
    let deferred = reply.deferred_array();
    let mut written = 0;
    let mut write = |entry: StreamEntry<'_>| {
        reply_entry(reply, &entry);
        written += 1;
    };
    match backwards {
        false => stream.range(start, end).take(count).for_each(&mut write),
        true => stream.range_back(end, start).take(count).for_each(&mut write),
    }
    context.reply.set_length(deferred, written);
    Ok(())
}
