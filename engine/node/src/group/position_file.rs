//! `group.position`, from which a member's next process learns how much the append-only file had. Without it:
//!
//! 1. A and B acknowledge a write while C is away, and both crash.
//! 2. An operator cuts a damaged end off B's file, and the write with it.
//! 3. B takes its data for whole, and elects C. When A returns, it discards the write.
//!
//! The member appends a line whenever it has stored more, and the last whole line counts:
//!
//! ```text
//! <replication id> <offset> <number of the log's base> <bytes of the log> <boot id of the machine>
//! ```
//!
//! The position shows a loss at the end of the log, and the size one before its end, such as a missing base.
//!
//! The file is never synced, so no write waits for it. It thus survives a crash, but may be out of date after a power
//! loss. For that case the protocol also notes the position in `group.conf`, which it can afford only once a second.

use bytes::Bytes;
use squall_group::{GroupId, LogEnd, Term};
use squall_replication::{Position, ReplId, ReplOffset};

use super::{log_end, replication_id};
use crate::effect::{DiskDone, DiskOp, DiskOwner, DiskQueue, DiskTicket, Effects, FileId, OpenFor};

pub(crate) const FILE_NAME: &str = "group.position";
/// A file of this size is begun anew.
const FILE_BYTES_MAX: usize = 256 << 10;
/// The other queues wait for syncs, which would hold the lines up just when a disk is slow.
pub(super) const QUEUE: DiskQueue = DiskQueue::Load;

/// The number of a log's base, and the bytes of all its files. In this order it only ever grows.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub(crate) struct Extent {
    pub base: u64,
    pub bytes: u64,
}

/// The writer of the file. It does not wait for its lines to be written, so a commit costs no turn for them. Those that
/// pile up behind a hanging disk fill one file at most, because the writer does wait for the next one to be opened.
#[derive(Default)]
pub(crate) struct PositionFile {
    /// The open file, and its size.
    file: Option<(FileId, usize)>,
    /// The latest operation, whose result may never be reported if it is a line.
    latest: Option<DiskTicket>,
    /// The position of the latest line, or of the latest attempt that has failed.
    attempted: Option<LogEnd>,
    /// The position for which the file is being opened.
    opening_for: Option<(FileId, LogEnd)>,
}

impl PositionFile {
    /// Writes `end`, unless the file has it or is being opened. The caller repeats this at the end of every turn.
    pub fn note(
        &mut self,
        effects: &mut Effects,
        group: GroupId,
        end: LogEnd,
        extent: Extent,
        boot_id: &str,
    ) {
        if self.opening_for.is_some() || self.attempted == Some(end) {
            return;
        }
        let op = match &mut self.file {
            Some((file, size)) if *size < FILE_BYTES_MAX => {
                let id = replication_id(group, end.term);
                let line =
                    format!("{} {} {} {} {boot_id}\n", id.as_str(), end.offset, extent.base, extent.bytes);
                *size += line.len();
                self.attempted = Some(end);
                DiskOp::AppendNote { file: *file, data: Bytes::from(line) }
            }
            _ => {
                self.close(effects);
                let file = effects.next_file();
                self.opening_for = Some((file, end));
                DiskOp::Open { file, path: FILE_NAME.to_owned(), mode: OpenFor::Replacing }
            }
        };
        self.latest = Some(effects.disk(DiskOwner::GroupConf, QUEUE, op));
    }

    pub fn owns(&self, ticket: DiskTicket) -> bool {
        self.latest == Some(ticket)
    }

    /// Handles the result of an operation. After a failure, the next position begins the file anew.
    pub fn disk_done(&mut self, effects: &mut Effects, done: &DiskDone) {
        self.latest = None;
        match (self.opening_for.take(), done.result.is_ok()) {
            (Some((file, _)), true) => self.file = Some((file, 0)),
            // Otherwise the next turn would try again at once, and so on for as long as the disk fails.
            (Some((_, end)), false) => self.attempted = Some(end),
            (None, true) => {}
            // A part of the line may have been written, which would spoil the next one.
            (None, false) => self.close(effects),
        }
    }

    pub fn close(&mut self, effects: &mut Effects) {
        let opening = self.opening_for.take().map(|(file, _)| file);
        if let Some(file) = self.file.take().map(|(file, _)| file).or(opening) {
            effects.disk(DiskOwner::GroupConf, QUEUE, DiskOp::Close { file });
        }
    }
}

/// A line of the file.
pub(crate) struct Note<'a> {
    pub end: LogEnd,
    pub extent: Extent,
    pub boot_id: &'a str,
}

/// The last line in the text of the file, unless it is about another group.
pub(crate) fn last_note(text: &[u8], group: GroupId) -> Option<Note<'_>> {
    let note = text.split_inclusive(|byte| *byte == b'\n').rev().find_map(|line| parse(line, group))?;
    (note.end.term > Term(0)).then_some(note)
}

fn parse(line: &[u8], group: GroupId) -> Option<Note<'_>> {
    let mut words = std::str::from_utf8(line).ok()?.strip_suffix('\n')?.splitn(5, ' ');
    let id = ReplId::parse(words.next()?.as_bytes())?;
    let mut number = || words.next()?.parse().ok();
    let end = log_end(Some(group), Position { id, offset: ReplOffset(number()?) });
    let extent = Extent { base: number()?, bytes: number()? };
    Some(Note { end, extent, boot_id: words.next()? })
}
