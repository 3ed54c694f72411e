//! One file of the log, and what waits to be appended to it.

use std::collections::VecDeque;

use bytes::{Bytes, BytesMut};
use squall_replication::{Position, ReplId};
use squall_store::rdb::crc64;

use super::super::annotation::{begin_frame, end_frame, put_frame_end, put_history, set_synced_bytes};
use super::LogPosition;
use crate::effect::FileId;

/// How much of a long frame is checksummed and appended at a time.
const SLICE_BYTES: usize = 1 << 20;

/// One file of the log.
pub(super) struct Target {
    pub file: FileId,
    pub path: String,
    /// The length of the file after the last successful append.
    pub size_bytes: u64,
    /// The length of the file when the last successful sync began.
    pub synced_bytes: u64,
    /// The durable length that each frame states. It does not grow after a failed sync.
    pub durable_bytes: u64,
    /// The commands and annotations that have not been handed to the disk yet.
    pub recorded: BytesMut,
    /// The long frames that have to be appended before `recorded`. While there are any, `recorded` is not
    /// empty.
    pub long_frames: VecDeque<LongFrame>,
    /// The start of the open frame in `recorded`, or the length of `recorded` if no frame is open.
    pub frame_start: usize,
    /// The log position after the last command that was recorded for this file.
    pub end: LogPosition,
    /// The replication position of the last frame that was handed to the disk. In a sealed file, it is that
    /// of the file's last frame.
    pub handed_over: Option<Position>,
    /// The replication position up to which appends to this file have finished.
    pub written_to: Option<Position>,
    /// The replication id of the file's last `#ID` line. None before the first.
    pub named: Option<Option<ReplId>>,
    /// Whether the writer has switched to a later file, so that nothing more is recorded for this one.
    pub sealed: bool,
}

/// A frame that is too long to be copied or checksummed in one turn.
pub(super) struct LongFrame {
    /// The complete frames that have to be appended before this one.
    earlier: Bytes,
    /// The bytes of this frame that have not been handed to the disk yet.
    parts: VecDeque<Bytes>,
    /// The checksum of the bytes that have been handed to the disk.
    checksum: u64,
    offset: Option<u64>,
    /// All commands of the frame. None of them counts as written before the frame's last line is.
    commands: Vec<Bytes>,
    has_begun: bool,
    has_ended: bool,
}

impl Target {
    pub fn at(file: FileId, path: String, size_bytes: u64, end: LogPosition) -> Target {
        Target {
            file,
            path,
            size_bytes,
            synced_bytes: size_bytes,
            durable_bytes: size_bytes,
            recorded: BytesMut::new(),
            long_frames: VecDeque::new(),
            frame_start: 0,
            end,
            handed_over: None,
            written_to: None,
            named: None,
            sealed: false,
        }
    }

    /// Makes sure that a frame with the replication id `id` is open. An open frame with another id is first
    /// ended at the position `before`.
    pub fn begin_frame(&mut self, id: Option<ReplId>, before: Option<Position>) {
        if self.named != Some(id) {
            self.end_frame(before);
        }
        if self.frame_start == self.recorded.len() {
            begin_frame(&mut self.recorded);
        }
        if self.named != Some(id) {
            put_history(&mut self.recorded, id);
            self.named = Some(id);
        }
    }

    /// Ends the open frame, if there is one.
    pub fn end_frame(&mut self, position: Option<Position>) {
        if self.frame_start < self.recorded.len() {
            let offset = position.map(|position| position.offset.0);
            end_frame(&mut self.recorded, self.frame_start, self.durable_bytes, offset);
            self.frame_start = self.recorded.len();
        }
    }

    /// Ends the open frame with long `commands`, without copying them. An empty frame follows, because only
    /// an ordinary append advances the positions of the log.
    pub fn end_long_frame(&mut self, commands: impl Iterator<Item = Bytes>, position: Option<Position>) {
        set_synced_bytes(&mut self.recorded, self.frame_start, self.durable_bytes);
        let earlier = self.recorded.split_to(self.frame_start).freeze();
        let commands: Vec<Bytes> = commands.collect();
        let parts = [self.recorded.split().freeze()].into_iter().chain(commands.iter().cloned()).collect();
        let offset = position.map(|position| position.offset.0);
        self.long_frames.push_back(LongFrame {
            earlier,
            parts,
            checksum: 0,
            offset,
            commands,
            has_begun: false,
            has_ended: false,
        });
        self.frame_start = 0;
        begin_frame(&mut self.recorded);
    }

    /// The next bytes of the long frames. A frame is removed only by the call after its last bytes.
    pub fn next_long_slice(&mut self) -> Option<Bytes> {
        self.long_frames.pop_front_if(|frame| frame.has_ended);
        self.long_frames.front_mut().map(LongFrame::next_slice)
    }

    /// Whether the latest append was a slice of a long frame.
    pub fn is_within_long_frame(&self) -> bool {
        self.long_frames.front().is_some_and(|frame| frame.has_begun)
    }

    /// The whole commands and annotations that wait for an append, with all of a long frame that has begun.
    pub fn waiting(&self) -> impl Iterator<Item = &[u8]> {
        let long =
            self.long_frames.iter().flat_map(|frame| std::iter::once(&frame.earlier).chain(&frame.commands));
        long.map(|part| &part[..]).chain([&self.recorded[..]])
    }

    /// Bytes that have not been handed over.
    pub fn pending_bytes(&self) -> usize {
        let long = self.long_frames.iter().flat_map(|frame| frame.parts.iter().chain([&frame.earlier]));
        long.map(Bytes::len).sum::<usize>() + self.recorded.len()
    }
}

impl LongFrame {
    fn next_slice(&mut self) -> Bytes {
        if !self.earlier.is_empty() {
            return std::mem::take(&mut self.earlier);
        }
        self.has_begun = true;
        let Some(part) = self.parts.front_mut() else {
            let mut line = BytesMut::new();
            put_frame_end(&mut line, self.checksum, self.offset);
            self.has_ended = true;
            return line.freeze();
        };
        let slice = part.split_to(part.len().min(SLICE_BYTES));
        self.parts.pop_front_if(|part| part.is_empty());
        self.checksum = crc64(self.checksum, &slice);
        slice
    }
}
