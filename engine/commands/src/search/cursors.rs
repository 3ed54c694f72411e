//! Results that a client reads in parts: WITHCURSOR of FT.AGGREGATE and FT.HYBRID, FT.CURSOR READ and DEL.

use std::collections::BTreeMap;

use rand_core::Rng as _;
use squall_clock::Mono;
use squall_resp::Reply;
use squall_search::aggregate::Rows;
use squall_search::{Meter, Result, SearchError, Words};

use super::aggregate::reply_rows;
use super::{check_arity, check_permission};
use crate::{CommandError, CommandResult, Context, Dataset};

const ROWS_DEFAULT: usize = 1000;

/// The cursors of all indexes, by their ids.
#[derive(Default)]
pub struct Cursors(BTreeMap<u64, Cursor>);

struct Cursor {
    /// `None` once the index is dropped.
    index: Option<Vec<u8>>,
    rows: Rows,
    options: CursorOptions,
    expires: Mono,
}

#[derive(Clone, Copy)]
pub(super) struct CursorOptions {
    count: usize,
    idle_max_ms: u64,
}

impl CursorOptions {
    /// Reads what may follow `WITHCURSOR`.
    pub fn parse(words: &mut Words<'_>, idle_max_ms: u64) -> Result<CursorOptions> {
        let mut options = CursorOptions { count: ROWS_DEFAULT, idle_max_ms };
        loop {
            if words.take("COUNT") {
                options.count = words.positive("COUNT")?;
            } else if words.take("MAXIDLE") {
                options.idle_max_ms = (words.positive("MAXIDLE")? as u64).min(idle_max_ms);
            } else {
                return Ok(options);
            }
        }
    }
}

impl Cursors {
    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    /// How many cursors there are, and how many belong to this index.
    pub(super) fn counts(&self, index: &[u8]) -> (usize, usize) {
        (self.0.len(), self.0.values().filter(|cursor| cursor.index.as_deref() == Some(index)).count())
    }

    pub(crate) fn clear(&mut self) {
        self.0.clear();
    }

    pub(crate) fn forget_index(&mut self, index: &[u8]) {
        for cursor in self.0.values_mut().filter(|cursor| cursor.index.as_deref() == Some(index)) {
            (cursor.index, cursor.rows) = Default::default();
        }
    }

    fn drop_expired(&mut self, now: Mono) {
        self.0.retain(|_, cursor| cursor.expires > now);
    }
}

impl Dataset {
    /// Replies with the first rows, and keeps the others.
    pub(super) fn open_cursor(
        &mut self,
        reply: &mut Reply<'_>,
        index: Vec<u8>,
        rows: Rows,
        options: CursorOptions,
    ) -> Result<()> {
        self.check_cursor_room(&index, 1)?;
        let (id, cursor) = self.new_cursor(index, rows, options);
        self.advance_cursor(reply, id, cursor, options.count);
        Ok(())
    }

    /// Keeps all rows of several results. Returns the ids of their cursors.
    pub(super) fn open_cursors(
        &mut self,
        index: &[u8],
        results: Vec<Rows>,
        options: CursorOptions,
    ) -> Result<Vec<u64>> {
        self.check_cursor_room(index, results.len())?;
        let open = |rows| {
            let (id, cursor) = self.new_cursor(index.to_vec(), rows, options);
            self.cursors.0.insert(id, cursor);
            id
        };
        Ok(results.into_iter().map(open).collect())
    }

    fn check_cursor_room(&mut self, index: &[u8], count: usize) -> Result<()> {
        self.cursors.drop_expired(self.now.mono);
        match self.cursors.counts(index).1 + count > self.config.search_cursors_max as usize {
            true => Err(SearchError::new("Too many cursors allocated for index")),
            false => Ok(()),
        }
    }

    fn new_cursor(&mut self, index: Vec<u8>, rows: Rows, options: CursorOptions) -> (u64, Cursor) {
        let expires = self.now.mono + squall_clock::Nanos::from_millis(options.idle_max_ms);
        loop {
            let id = u64::from(self.rng.next_u32() >> 1);
            if id != 0 && !self.cursors.0.contains_key(&id) {
                return (id, Cursor { index: Some(index), rows, options, expires });
            }
        }
    }

    /// Replies with the next rows. As in RediSearch, the cursor ends with the first reply that is not full.
    fn advance_cursor(&mut self, reply: &mut Reply<'_>, id: u64, mut cursor: Cursor, count: usize) {
        let has_ended = cursor.rows.rows.len() < count;
        reply.array(2);
        reply_rows(reply, &mut cursor.rows, count, &Meter::new(0, &|| {}));
        if has_ended {
            reply.integer(0);
            return;
        }
        reply.integer(id as i64);
        cursor.expires = self.now.mono + squall_clock::Nanos::from_millis(cursor.options.idle_max_ms);
        self.cursors.0.insert(id, cursor);
    }
}

/// `FT.CURSOR READ index id [COUNT count]`, `FT.CURSOR DEL index id`, and `FT.CURSOR GC index 0`, which ends expired cursors.
pub(super) fn cursor(context: &mut Context<'_>) -> CommandResult {
    check_arity(context, 4, 6)?;
    let data = &mut context.engine.data;
    let before = data.cursors.0.len();
    data.cursors.drop_expired(data.now.mono);
    let expired = before - data.cursors.0.len();
    let id = squall_store::parse_i64(context.args.at(3)).and_then(|id| u64::try_from(id).ok());
    let id = id.ok_or(CommandError::line("Bad cursor ID"))?;
    let data = &context.engine.data;
    if let Some(held) = data.cursors.0.get(&id).and_then(|cursor| data.indexes.get(cursor.index.as_ref()?)) {
        check_permission(context, &held.index, false)?;
    }
    let data = &mut context.engine.data;
    match context.args.at(1).to_ascii_uppercase().as_slice() {
        b"READ" => {
            let rest: Vec<&[u8]> = context.args.skip(4).iter().collect();
            let count = match rest[..] {
                [] => None,
                [word, count] if word.eq_ignore_ascii_case(b"COUNT") => {
                    let count = crate::counts::positive(count);
                    Some(count.ok_or(CommandError::line("Bad value for COUNT"))?)
                }
                _ => return Err(CommandError::line("Unknown argument")),
            };
            let cursor = data.cursors.0.remove(&id).ok_or(CommandError::line("Cursor not found"))?;
            let dropped = CommandError::line("The index was dropped while the cursor was idle");
            data.indexes.use_index(cursor.index.as_ref().ok_or(dropped)?);
            let count = count.unwrap_or(cursor.options.count);
            data.advance_cursor(&mut context.reply, id, cursor, count);
        }
        b"DEL" => {
            data.cursors.0.remove(&id).ok_or(CommandError::line("Cursor does not exist"))?;
            context.reply.ok();
        }
        b"GC" => context.reply.integer(if before == 0 { -1 } else { expired as i64 }),
        _ => return Err(CommandError::line("Unknown subcommand")),
    }
    Ok(())
}
