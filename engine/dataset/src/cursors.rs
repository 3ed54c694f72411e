//! The results of queries that clients read in parts, with FT.CURSOR.

use std::collections::BTreeMap;

use squall_clock::Mono;
use squall_search::aggregate::Rows;
use squall_search::{Result, SearchArgs};

const ROWS_DEFAULT: usize = 1000;

/// The cursors of all indexes, by their ids.
#[derive(Default)]
pub struct Cursors(pub BTreeMap<u64, Cursor>);

pub struct Cursor {
    /// `None` once the index is dropped.
    pub index: Option<Vec<u8>>,
    pub rows: Rows,
    pub options: CursorOptions,
    pub expires: Mono,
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
        self.0.len()
    }

    /// How many cursors there are, and how many belong to this index.
    pub fn counts(&self, index: &[u8]) -> (usize, usize) {
        (self.0.len(), self.0.values().filter(|cursor| cursor.index.as_deref() == Some(index)).count())
    }

    pub fn clear(&mut self) {
        self.0.clear();
    }

    pub fn forget_index(&mut self, index: &[u8]) {
        for cursor in self.0.values_mut().filter(|cursor| cursor.index.as_deref() == Some(index)) {
            (cursor.index, cursor.rows) = Default::default();
        }
    }

    pub fn drop_expired(&mut self, now: Mono) {
        self.0.retain(|_, cursor| cursor.expires > now);
    }
}
