//! Results that a client reads in parts: WITHCURSOR of FT.AGGREGATE and FT.HYBRID, FT.CURSOR READ and DEL.

use rand_core::Rng as _;
use squall_dataset::cursors::{Cursor, CursorOptions};
use squall_dataset::error::OUT_OF_MEMORY;
use squall_resp::Reply;
use squall_search::aggregate::{Row, Rows};
use squall_search::{Meter, Result, SearchError};
use squall_store::allocation::Buffer;

use super::results::reply_rows;
use super::{ARITY, check_permission};
use crate::config::EvictionPolicy;
use crate::{CommandError, CommandResult, Context, Dataset};

/// Replies with the first rows, and keeps the others.
pub(super) fn open_cursor(
    data: &mut Dataset,
    reply: &mut Reply<'_>,
    index: Vec<u8>,
    (rows, bytes): (Rows, usize),
    options: CursorOptions,
) -> Result<()> {
    let is_kept = rows.rows.len() >= options.count;
    check_cursor_room(data, &index, 1, if is_kept { bytes } else { 0 })?;
    let (id, cursor) = new_cursor(data, index, (rows, bytes), options);
    advance_cursor(data, reply, id, cursor, options.count);
    Ok(())
}

/// Keeps all rows of several results. Returns the ids of their cursors.
pub(super) fn open_cursors(
    data: &mut Dataset,
    index: &[u8],
    results: Vec<Rows>,
    options: CursorOptions,
) -> Result<Vec<u64>> {
    let results: Vec<_> = results.into_iter().map(|rows| measured(rows, &Meter::new(0, &|| {}))).collect();
    check_cursor_room(data, index, results.len(), results.iter().map(|(_, bytes)| bytes).sum())?;
    let open = |rows| {
        let (id, cursor) = new_cursor(data, index.to_vec(), rows, options);
        data.cursors.insert(id, cursor);
        id
    };
    Ok(results.into_iter().map(open).collect())
}

/// The rows in a list of their own size, and their memory.
pub(super) fn measured(mut rows: Rows, meter: &Meter<'_>) -> (Rows, usize) {
    let mut list: Vec<_> = rows.rows.collect();
    list.shrink_to_fit();
    let bytes = list.buffer_bytes() + meter.each(5, &list).map(Row::heap_bytes).sum::<usize>();
    rows.rows = list.into_iter();
    let names = rows.columns.buffer_bytes() + rows.columns.iter().map(Buffer::buffer_bytes).sum::<usize>();
    (rows, bytes + names)
}

/// Cursors may take the free memory. A cache has none, so keys are evicted for them, but only up to a small share.
fn cursor_room_bytes(data: &Dataset) -> usize {
    const EVICTED_SHARE: usize = 16;
    let (room, limit) = (data.room_bytes(0), data.config.maxmemory_bytes as usize);
    if room == usize::MAX || data.config.maxmemory_policy == EvictionPolicy::NoEviction {
        return room;
    }
    let share = (limit / EVICTED_SHARE).saturating_sub(data.cursors.heap_bytes());
    room.min(limit.saturating_sub(data.memory_bytes() + data.observer.consumer_bytes).max(share))
}

fn check_cursor_room(data: &mut Dataset, index: &[u8], count: usize, bytes: usize) -> Result<()> {
    data.cursors.drop_expired(data.now.mono);
    if bytes > cursor_room_bytes(data) {
        return Err(SearchError::new(OUT_OF_MEMORY));
    }
    match data.cursors.counts(index).1 + count > data.config.search_cursors_max as usize {
        true => Err(SearchError::new("Too many cursors allocated for index")),
        false => Ok(()),
    }
}

fn new_cursor(
    data: &mut Dataset,
    index: Vec<u8>,
    (rows, bytes): (Rows, usize),
    options: CursorOptions,
) -> (u64, Cursor) {
    let expires = data.now.mono + squall_clock::Nanos::from_millis(options.idle_max_ms);
    loop {
        let id = u64::from(data.rng.next_u32() >> 1);
        if id != 0 && data.cursors.get(id).is_none() {
            return (id, Cursor { index: Some(index), rows, options, expires, bytes });
        }
    }
}

/// Replies with the next rows. As in RediSearch, the cursor ends with the first reply that is not full.
fn advance_cursor(data: &mut Dataset, reply: &mut Reply<'_>, id: u64, mut cursor: Cursor, count: usize) {
    let has_ended = cursor.rows.rows.len() < count;
    cursor.bytes -= cursor.rows.rows.as_slice().iter().take(count).map(Row::heap_bytes).sum::<usize>();
    reply.array(2);
    reply_rows(reply, &mut cursor.rows, count, &Meter::new(0, &|| {}));
    if has_ended {
        reply.integer(0);
        return;
    }
    reply.integer(id as i64);
    cursor.expires = data.now.mono + squall_clock::Nanos::from_millis(cursor.options.idle_max_ms);
    data.cursors.insert(id, cursor);
}

/// `FT.CURSOR READ index id [COUNT count]`, `FT.CURSOR DEL index id`, and `FT.CURSOR GC index 0`, which ends expired cursors.
pub(super) fn cursor(context: &mut Context<'_>) -> CommandResult {
    ARITY.check(context.args, 4..=6)?;
    let data = &mut context.engine.data;
    let before = data.cursors.len();
    data.cursors.drop_expired(data.now.mono);
    let expired = before - data.cursors.len();
    let id = squall_store::parse_i64(context.args.at(3)).and_then(|id| u64::try_from(id).ok());
    let id = id.ok_or(CommandError::line("Bad cursor ID"))?;
    let data = &context.engine.data;
    if let Some(held) = data.cursors.get(id).and_then(|cursor| data.indexes.get(cursor.index.as_ref()?)) {
        check_permission(context, &held.index, false)?;
    }
    let data = &mut context.engine.data;
    match context.args.at(1).to_ascii_uppercase().as_slice() {
        b"READ" => {
            let rest: Vec<&[u8]> = context.args.skip(4).iter().collect();
            let count = match rest[..] {
                [] => None,
                [arg, count] if arg.eq_ignore_ascii_case(b"COUNT") => {
                    let count = squall_dataset::arguments::counts::positive(count);
                    Some(count.ok_or(CommandError::line("Bad value for COUNT"))?)
                }
                _ => return Err(CommandError::line("Unknown argument")),
            };
            let cursor = data.cursors.remove(id).ok_or(CommandError::line("Cursor not found"))?;
            let dropped = CommandError::line("The index was dropped while the cursor was idle");
            data.indexes.use_index(cursor.index.as_ref().ok_or(dropped)?);
            let count = count.unwrap_or(cursor.options.count);
            advance_cursor(data, &mut context.reply, id, cursor, count);
        }
        b"DEL" => {
            data.cursors.remove(id).ok_or(CommandError::line("Cursor does not exist"))?;
            context.reply.ok();
        }
        b"GC" => context.reply.integer(if before == 0 { -1 } else { expired as i64 }),
        _ => return Err(CommandError::line("Unknown subcommand")),
    }
    Ok(())
}
