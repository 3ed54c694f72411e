//! The keys that have changed, in order, as the dataset has seen it. The arguments of a command do not tell: TS.ADD changes
//! the targets of compaction rules, and RENAME the series that refer to its key.
//!
//! A rewind asks what has changed since a replication offset, and a slot migration what has changed since it last asked.
//! Nothing is recorded while neither can ask.
//!
//! ```text
//!   a change:   database + 1 | length of the key | key        both numbers in LEB128
//!               0                                             more than keys has changed
//! ```

use std::collections::VecDeque;

use bytes::{Buf, BufMut, BytesMut};

/// With a backlog whose changes take more memory, a rewind reaches less far back than a partial sync.
const HISTORY_BYTES_MAX: u64 = 64 << 20;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Change<'a> {
    Key(usize, &'a [u8]),
    /// A whole database, or what lies beside the keys: functions, indexes, the records of slot migrations.
    BeyondKeys,
}

/// A place between two changes. It stays valid while older changes are dropped.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct JournalPosition(u64);

#[derive(Default)]
pub struct Journal {
    changes: BytesMut,
    /// The position of the first byte of `changes`.
    start: JournalPosition,
    /// Replication offsets, ascending, each with the end of the journal when the dataset reached it.
    marks: VecDeque<(u64, JournalPosition)>,
    keeps_history: bool,
    /// Whether history or unread changes are kept. Every write asks.
    is_recording: bool,
    /// For how many bytes of the replication stream the changes are kept.
    pub reach_bytes: u64,
    /// While slots are migrated: where the changes begin that the migration has not seen.
    unread: Option<JournalPosition>,
}

impl Journal {
    #[inline]
    pub fn is_recording(&self) -> bool {
        self.is_recording
    }

    #[inline]
    pub(crate) fn record_key(&mut self, db: usize, key: &[u8]) {
        if self.is_recording() {
            put_number(&mut self.changes, db + 1);
            put_number(&mut self.changes, key.len());
            self.changes.extend_from_slice(key);
        }
    }

    pub fn record_beyond_keys(&mut self) {
        if self.is_recording() {
            self.changes.put_u8(0);
        }
    }

    pub fn end(&self) -> JournalPosition {
        JournalPosition(self.start.0 + self.changes.len() as u64)
    }

    /// The changes from `position` on, each with the position behind it. `None` if some have been dropped.
    pub fn since(
        &self,
        position: JournalPosition,
    ) -> Option<impl Iterator<Item = (Change<'_>, JournalPosition)>> {
        let mut rest = self.changes.get(usize::try_from(position.0.checked_sub(self.start.0)?).ok()?..)?;
        let end = self.end().0;
        Some(std::iter::from_fn(move || {
            let change = match take_number(&mut rest)?.checked_sub(1) {
                None => Change::BeyondKeys,
                Some(db) => {
                    let len = take_number(&mut rest)?;
                    Change::Key(db, rest.split_off(..len)?)
                }
            };
            Some((change, JournalPosition(end - rest.len() as u64)))
        }))
    }
}

/// For rewinds.
impl Journal {
    /// Whether changes are kept by replication offset.
    pub fn keep_history(&mut self, keeps: bool) {
        (self.keeps_history, self.is_recording) = (keeps, keeps || self.unread.is_some());
        if !keeps {
            self.forget_history();
        }
    }

    /// The earlier offsets belong to another dataset.
    pub fn forget_history(&mut self) {
        self.marks.clear();
    }

    /// The dataset holds the replication stream up to `offset`, and nothing of what follows.
    pub fn reached(&mut self, offset: u64) {
        if self.marks.back().is_some_and(|(last, _)| offset < *last) {
            // The server went back in its history.
            self.marks.clear();
        }
        // Writes that are not replicated do not move the offset, so the first mark of an offset stays.
        if self.keeps_history && self.marks.back().is_none_or(|(last, _)| offset > *last) {
            self.marks.push_back((offset, self.end()));
        }
    }

    /// A position from which on the journal has all changes after `offset`, and maybe a few before it.
    pub fn position_at(&self, offset: u64) -> Option<JournalPosition> {
        let later = self.marks.partition_point(|(reached, _)| *reached <= offset);
        Some(self.marks[later.checked_sub(1)?].1)
    }

    /// Drops the changes that nobody can ask for any more.
    pub fn trim(&mut self) {
        let oldest = self.marks.back().map_or(0, |(last, _)| last.saturating_sub(self.reach_bytes));
        let end = self.end();
        while let Some((_, first)) = self.marks.front() {
            let bytes = end.0 - first.0 + size_of_val(&self.marks[0]) as u64 * self.marks.len() as u64;
            if bytes <= HISTORY_BYTES_MAX && self.marks.get(1).is_none_or(|(second, _)| *second > oldest) {
                break;
            }
            self.marks.pop_front();
        }
        let kept = self.marks.front().map_or(end, |(_, position)| *position).min(self.unread.unwrap_or(end));
        self.changes.advance((kept.0 - self.start.0) as usize);
        self.start = kept;
        if !self.is_recording() && self.changes.capacity() + self.marks.capacity() > 0 {
            (self.changes, self.marks) = Default::default();
        }
    }
}

/// For slot migrations.
impl Journal {
    /// Whether changes are kept until [`Journal::take_unread`] has returned them.
    pub fn keep_unread(&mut self, keeps: bool) {
        self.unread = keeps.then(|| self.unread.unwrap_or(self.end()));
        self.is_recording = keeps || self.keeps_history;
    }

    /// Where the changes since the last call begin. They are there until the next [`Journal::trim`].
    pub fn take_unread(&mut self) -> Option<JournalPosition> {
        let end = self.end();
        self.unread.as_mut().map(|unread| std::mem::replace(unread, end))
    }
}

#[inline]
fn put_number(out: &mut BytesMut, mut number: usize) {
    while number >= 0x80 {
        out.put_u8(number as u8 | 0x80);
        number >>= 7;
    }
    out.put_u8(number as u8);
}

fn take_number(bytes: &mut &[u8]) -> Option<usize> {
    let digits = bytes.split_off(..=bytes.iter().position(|byte| *byte < 0x80)?)?;
    Some(digits.iter().rev().fold(0, |number, digit| number << 7 | usize::from(digit & 0x7f)))
}
