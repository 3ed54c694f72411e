//! The results of queries that clients read in parts, with FT.CURSOR.

use std::collections::BTreeMap;

use squall_clock::Mono;
use squall_search::aggregate::Rows;
use squall_search::{Result, SearchArgs};
use squall_store::allocation::btree_bytes;

const ROWS_DEFAULT: usize = 1000;

/// The cursors of all indexes, by their ids.
#[derive(Default)]
pub struct Cursors {
    by_id: BTreeMap<u64, Cursor>,
    /// The sum of their `bytes`.
    bytes: usize,
}

pub struct Cursor {
    /// `None` once the index is dropped.
    pub index: Option<Vec<u8>>,
    pub rows: Rows,
    pub options: CursorOptions,
    pub expires: Mono,
    /// The memory of its rows.
    pub bytes: usize,
}

#[derive(Clone, Copy)]
pub struct CursorOptions {
    pub count: usize,
    pub idle_max_ms: u64,
}

impl CursorOptions {
    /// Reads what may follow `WITHCURSOR`.
    pub fn parse(args: &mut SearchArgs<'_>, idle_max_ms: u64) -> Result<CursorOptions> {
        let mut options = CursorOptions { count: ROWS_DEFAULT, idle_max_ms };
        loop {
            if args.take("COUNT") {
                options.count = args.positive("COUNT")?;
            } else if args.take("MAXIDLE") {
                options.idle_max_ms = (args.positive("MAXIDLE")? as u64).min(idle_max_ms);
            } else {
                return Ok(options);
            }
        }
    }
}

impl Cursors {
    #[allow(clippy::len_without_is_empty, reason = "only INFO asks")]
    pub fn len(&self) -> usize {
        self.by_id.len()
    }

    #[inline]
    pub fn heap_bytes(&self) -> usize {
        self.bytes + btree_bytes::<u64, Cursor>(self.by_id.len())
    }

    pub fn get(&self, id: u64) -> Option<&Cursor> {
        self.by_id.get(&id)
    }

    /// `id` is not in use.
    pub fn insert(&mut self, id: u64, cursor: Cursor) {
        self.bytes += cursor.bytes;
        self.by_id.insert(id, cursor);
    }

    pub fn remove(&mut self, id: u64) -> Option<Cursor> {
        self.by_id.remove(&id).inspect(|cursor| self.bytes -= cursor.bytes)
    }

    /// How many cursors there are, and how many belong to this index.
    pub fn counts(&self, index: &[u8]) -> (usize, usize) {
        (self.len(), self.by_id.values().filter(|cursor| cursor.index.as_deref() == Some(index)).count())
    }

    pub fn clear(&mut self) {
        *self = Cursors::default();
    }

    pub fn forget_index(&mut self, index: &[u8]) {
        for cursor in self.by_id.values_mut().filter(|cursor| cursor.index.as_deref() == Some(index)) {
            self.bytes -= std::mem::take(&mut cursor.bytes);
            (cursor.index, cursor.rows) = Default::default();
        }
    }

    pub fn drop_expired(&mut self, now: Mono) {
        let expired = self.by_id.extract_if(.., |_, cursor| cursor.expires <= now);
        self.bytes -= expired.map(|(_, cursor)| cursor.bytes).sum::<usize>();
    }
}
