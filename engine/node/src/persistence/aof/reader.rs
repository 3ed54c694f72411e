//! Reads a log for a backup. The reader finds the places at which the log can be cut, the seconds to which it
//! can be restored, and its position in the replication history.
//!
//! To restore a second, the log is cut before the first `#TS` of a later second in the same run of notes (see
//! `time_notes`). If the clock was set back, so that the second ended twice, the first end counts.

use bytes::{Buf, Bytes, BytesMut};

use super::annotation::Annotation;
use super::scanner::{Item, Place, Scanned, Scanner};

/// The number of replication ids that are remembered besides the current one.
const EARLIER_IDS_MAX: usize = 4;

/// The seconds that a log can be restored to, up to some place in it. All spans include both ends.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct LogTimes {
    /// The latest second of the last run of notes.
    pub newest: u64,
    /// The first second of the current run. None if the time of the last command is unknown.
    pub since: Option<u64>,
    /// The role of the server in the last run. None if the log does not say, like those of Redis.
    pub is_primary: Option<bool>,
    /// The spans of earlier runs, except those of a replica.
    pub closed: Vec<(u64, u64)>,
    pub closed_as_replica: Vec<(u64, u64)>,
}

/// The place of a log's dataset in the replication history.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct LogHistory {
    pub id: Option<String>,
    pub offset: Option<u64>,
    /// The ids that the log had before, the latest one last.
    pub earlier_ids: Vec<String>,
}

/// A summary of a log from its start up to some place in it.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct LogProgress {
    /// The number of commands other than SELECT, MULTI and EXEC.
    pub commands: u64,
    /// The number of FLUSHALL and FLUSHDB commands.
    pub flushes: u64,
    pub times: LogTimes,
    /// None until the log says anything about replication.
    pub history: Option<LogHistory>,
}

/// Where a restored log ends.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum LogStop {
    /// At the end of `second`. `as_replica` chooses between the runs of a replica and all other runs.
    AfterSecond { second: u64, as_replica: bool },
    /// Before the flush with this number, counted from 1.
    BeforeFlush(u64),
}

/// Reads one file of a log, as its bytes arrive. It keeps no more of them than the command that is
/// incomplete.
pub struct LogReader {
    scanner: Scanner,
    input: BytesMut,
    in_transaction: bool,
    /// The progress up to the last item that was read.
    now: LogProgress,
    /// The last place outside of a transaction. A cut is made there, so that it splits no transaction.
    place: Place,
    /// The number of writes before `place`.
    place_commands: u64,
    /// The last file offset outside of both transactions and frames, and the progress up to it.
    whole: (u64, LogProgress),
}

/// Where a log is cut.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LogCut {
    /// This many bytes of the file stay.
    pub offset: u64,
    /// The bytes to append after the cut. They close an open frame, which the loader would otherwise take for
    /// a torn end.
    pub ending: Bytes,
    /// The number of writes before the cut, including those of earlier files.
    pub commands: u64,
    /// The latest second that is noted before the cut, or zero.
    pub newest: u64,
}

impl LogTimes {
    /// The spans of restorable seconds in which the server was a replica, or those in which it was not. The
    /// caller guarantees that the log has every write up to the end of the second `complete_until`.
    pub fn spans(&self, complete_until: u64, as_replica: bool) -> Vec<(u64, u64)> {
        let mut spans = if as_replica { self.closed_as_replica.clone() } else { self.closed.clone() };
        if self.is_replica() == as_replica {
            spans.extend(self.open_span(complete_until));
        }
        spans
    }

    pub fn is_replica(&self) -> bool {
        self.is_primary == Some(false)
    }

    fn open_span(&self, complete_until: u64) -> Option<(u64, u64)> {
        // The newest second may not be over.
        let end = complete_until.max(self.newest.saturating_sub(1));
        self.since.filter(|since| *since <= end).map(|since| (since, end))
    }

    fn note(&mut self, second: Option<u64>) {
        match (second, self.since) {
            // If the clock was set back a little, only the newest second follows all that was written before.
            (Some(second), Some(_)) => self.newest = self.newest.max(second),
            (Some(second), None) => {
                self.newest = second;
                self.since = Some(second);
            }
            (None, _) => {
                let span = self.open_span(0);
                let closed = if self.is_replica() { &mut self.closed_as_replica } else { &mut self.closed };
                closed.extend(span);
                self.since = None;
            }
        }
    }
}

impl LogHistory {
    fn rename(&mut self, id: Option<String>) {
        if self.id == id {
            return;
        }
        self.earlier_ids.extend(std::mem::replace(&mut self.id, id));
        if self.earlier_ids.len() > EARLIER_IDS_MAX {
            self.earlier_ids.remove(0);
        }
    }
}

impl LogStop {
    /// Whether a log with this progress goes beyond the stop.
    pub fn is_within(self, progress: &LogProgress) -> bool {
        match self {
            LogStop::AfterSecond { second, as_replica } => progress
                .times
                .spans(0, as_replica)
                .iter()
                .any(|(from, until)| (*from..=*until).contains(&second)),
            LogStop::BeforeFlush(number) => progress.flushes >= number,
        }
    }
}

impl LogReader {
    /// A reader for the part of a file that follows `offset`, a place outside of frames.
    pub fn new(offset: u64, progress: LogProgress) -> LogReader {
        let scanner = Scanner::starting_at(offset);
        LogReader {
            place: scanner.place(),
            place_commands: progress.commands,
            scanner,
            input: BytesMut::new(),
            in_transaction: false,
            now: progress.clone(),
            whole: (offset, progress),
        }
    }

    /// Reads more of the file. With `stop`, returns its cut once that is found; nothing may be read after it.
    pub fn take(&mut self, bytes: &[u8], stop: Option<LogStop>) -> Result<Option<LogCut>, String> {
        self.input.extend_from_slice(bytes);
        let mut passed = 0;
        let cut = loop {
            let rest = &self.input[passed..];
            let (item, len) = match self.scanner.look(rest).map_err(|damage| damage.to_string())? {
                Scanned::Incomplete => break None,
                Scanned::Item { item, len } => (item, len),
            };
            let newest = self.now.times.newest;
            let may_stop = self.note(item, passed);
            if may_stop && stop.is_some_and(|stop| stop.is_within(&self.now)) {
                let ending = self.place.ending().freeze();
                break Some(LogCut {
                    offset: self.place.offset,
                    ending,
                    commands: self.place_commands,
                    newest,
                });
            }
            self.scanner.pass(item, &self.input[passed..passed + len]);
            passed += len;
            if !self.in_transaction {
                self.place = self.scanner.place();
                self.place_commands = self.now.commands;
                if self.scanner.frame_start().is_none() {
                    self.whole.0 = self.place.offset;
                    self.whole.1.clone_from(&self.now);
                }
            }
        };
        self.input.advance(passed);
        Ok(cut)
    }

    /// The last place outside of frames and transactions, and what the log holds up to there.
    pub fn whole(&self) -> (u64, &LogProgress) {
        (self.whole.0, &self.whole.1)
    }

    /// Counts the item that begins at `passed`. True if it is of a kind before which a log is cut.
    fn note(&mut self, item: Item, passed: usize) -> bool {
        match item {
            Item::Command => return self.note_command(passed),
            Item::Time(second) => {
                self.now.times.note(second);
                return true;
            }
            Item::Role { is_primary } => self.now.times.is_primary = Some(is_primary),
            Item::History(id) => self.now.history.get_or_insert_default().rename(id.map(|id| id.to_string())),
            Item::Offset(offset) => self.now.history.get_or_insert_default().offset = offset,
            Item::DatasetId(_)
            | Item::Synced(_)
            | Item::Ended
            | Item::Record
            | Item::Lineage
            | Item::Other => {}
        }
        false
    }

    /// Counts the command that begins at `passed`, and returns whether it is FLUSHALL or FLUSHDB.
    fn note_command(&mut self, passed: usize) -> bool {
        let name = self.scanner.args(&self.input[passed..]).at(0);
        let is = |other: &[u8]| name.eq_ignore_ascii_case(other);
        let is_flush = is(b"flushall") || is(b"flushdb");
        if is(b"multi") {
            self.in_transaction = true;
        } else if is(b"exec") {
            self.in_transaction = false;
        } else if !is(b"select") {
            self.now.commands += 1;
            self.now.flushes += u64::from(is_flush);
        }
        is_flush
    }
}

/// The second in which the server began a file, if these first bytes of the file name it.
pub fn log_began_at(front: &[u8]) -> Option<u64> {
    let end = front.windows(2).position(|pair| pair == b"\r\n")?;
    match Annotation::parse(&front[..end]) {
        Annotation::Time(second) => second,
        _ => None,
    }
}

/// The second in which the server gave up a log, if these last bytes of it say so.
pub fn log_ended_at(tail: &[u8]) -> Option<u64> {
    let last_line = tail.strip_suffix(b"\r\n")?.rsplit(|byte| *byte == b'\n').next()?;
    match Annotation::parse(last_line) {
        Annotation::Ended(second) => Some(second),
        _ => None,
    }
}
