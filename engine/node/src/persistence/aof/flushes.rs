//! Finds the FLUSHALL and FLUSHDB commands of a log, for a restore that undoes one of them.
//!
//! A flush is often sent twice, by a retry or by a second instance of an application. The state before the
//! second one is empty, so the finder leaves out each flush of databases that the log shows to be empty.

use std::collections::BTreeSet;

use bytes::{Buf, BytesMut};
use squall_resp::Args;

use super::scanner::{Item, Scanned, Scanner};

/// A flush that may have removed keys.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Flush {
    /// Its number among all flushes since the base, for `LogStop::BeforeFlush`.
    pub number: u64,
    /// The database of a FLUSHDB. None for a FLUSHALL.
    pub database: Option<usize>,
    /// The second in which it was written, if the log has times.
    pub second: Option<u64>,
    /// The number of writes since the previous flush, or since the base.
    pub writes_before: u64,
}

/// Reads the increments of a log in order, as their bytes arrive.
pub struct FlushFinder {
    scanner: Scanner,
    input: BytesMut,
    databases: Databases,
    second: Option<u64>,
    flushes: u64,
    writes: u64,
}

/// Which databases are known to be empty. Those of the base are not.
#[derive(Default)]
struct Databases {
    selected: usize,
    /// Whether a FLUSHALL has emptied all databases but `written`.
    are_others_empty: bool,
    written: BTreeSet<usize>,
    /// Those that a FLUSHDB has emptied, and that were not written since.
    emptied: BTreeSet<usize>,
}

impl Default for FlushFinder {
    fn default() -> FlushFinder {
        FlushFinder {
            scanner: Scanner::starting_at(0),
            input: BytesMut::new(),
            databases: Databases::default(),
            second: None,
            flushes: 0,
            writes: 0,
        }
    }
}

impl FlushFinder {
    /// Prepares for the next increment. If a rewrite has begun it, its flushes are numbered anew.
    pub fn begin_file(&mut self, follows_base: bool) {
        self.scanner = Scanner::starting_at(0);
        self.input.clear();
        self.databases.selected = 0;
        if follows_base {
            self.flushes = 0;
        }
    }

    /// Reads more of the increment, and returns the flushes in that part.
    pub fn take(&mut self, bytes: &[u8]) -> Result<Vec<Flush>, String> {
        self.input.extend_from_slice(bytes);
        let mut found = Vec::new();
        while let Scanned::Item { item, len } =
            self.scanner.look(&self.input).map_err(|damage| damage.to_string())?
        {
            match item {
                Item::Time(second) => self.second = second,
                Item::Command => found.extend(self.note_command()),
                _ => {}
            }
            self.scanner.pass(item, &self.input[..len]);
            self.input.advance(len);
        }
        Ok(found)
    }

    fn note_command(&mut self) -> Option<Flush> {
        let args = self.scanner.args(&self.input);
        let is = |name: &[u8]| args.at(0).eq_ignore_ascii_case(name);
        if is(b"flushall") || is(b"flushdb") {
            self.flushes += 1;
            let database = is(b"flushdb").then_some(self.databases.selected);
            return self.databases.flush(database).then(|| Flush {
                number: self.flushes,
                database,
                second: self.second,
                writes_before: std::mem::take(&mut self.writes),
            });
        }
        if is(b"select") {
            self.databases.selected = std::str::from_utf8(args.get(1)?).ok()?.parse().ok()?;
        } else if !is(b"multi") && !is(b"exec") {
            self.writes += 1;
            self.databases.write(args);
        }
        None
    }
}

impl Databases {
    fn write(&mut self, args: Args<'_>) {
        let may_fill_others =
            ["move", "copy", "swapdb"].iter().any(|name| args.at(0).eq_ignore_ascii_case(name.as_bytes()));
        if may_fill_others {
            *self = Databases { selected: self.selected, ..Databases::default() };
        }
        self.emptied.remove(&self.selected);
        self.written.insert(self.selected);
    }

    /// Empties one database or all of them. Returns whether they may have had keys.
    fn flush(&mut self, database: Option<usize>) -> bool {
        let Some(database) = database else {
            let were_empty = self.are_others_empty && self.written.is_empty();
            self.are_others_empty = true;
            self.written.clear();
            return !were_empty;
        };
        let was_written = self.written.remove(&database);
        let was_emptied = !self.emptied.insert(database);
        was_written || !(was_emptied || self.are_others_empty)
    }
}
