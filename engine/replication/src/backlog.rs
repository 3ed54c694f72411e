//! The end of the replication stream, kept in memory once for all replicas. A replica reads it from its own
//! position, so ten replicas cost ten numbers; a replica that reconnects soon enough finds the bytes that it
//! missed.
//!
//! ```text
//!         first                                       end
//!           v                                          v
//!   ...[ 16 KiB block ][ one 3 MB value ][ block ][ tail ]
//! ```
//!
//! The backlog does not know its readers: its owner passes the offset of the slowest one to `trim`. The
//! readable part begins exactly at `first`, but memory is freed block by block.

use std::collections::VecDeque;
use std::io::IoSlice;

use bytes::{Bytes, BytesMut};

use crate::ReplOffset;

/// Small appends are collected into blocks of this size; larger ones become blocks of their own without a
/// copy.
const BLOCK_BYTES: usize = 16 * 1024;

/// The bytes of the stream between two offsets.
#[derive(Debug)]
pub struct Backlog {
    limit_bytes: u64,
    first: ReplOffset,
    end: ReplOffset,
    blocks: VecDeque<Block>,
    /// The newest bytes, which still grow; they start at `end - tail.len()`.
    tail: BytesMut,
}

#[derive(Debug)]
struct Block {
    start: ReplOffset,
    bytes: Bytes,
}

impl Backlog {
    /// An empty backlog that starts at `start`.
    pub fn new(start: ReplOffset, limit_bytes: u64) -> Backlog {
        Backlog { limit_bytes, first: start, end: start, blocks: VecDeque::new(), tail: BytesMut::new() }
    }

    /// The oldest position from which the stream can be read.
    pub fn first(&self) -> ReplOffset {
        self.first
    }

    /// The position after the newest byte.
    pub fn end(&self) -> ReplOffset {
        self.end
    }

    pub fn len(&self) -> u64 {
        self.end.bytes_since(self.first)
    }

    pub fn is_empty(&self) -> bool {
        self.first == self.end
    }

    pub fn limit_bytes(&self) -> u64 {
        self.limit_bytes
    }

    /// Sets how many bytes are kept for replicas that may reconnect. The limit takes effect at the next
    /// [`trim`](Self::trim).
    pub fn set_limit(&mut self, limit_bytes: u64) {
        self.limit_bytes = limit_bytes;
    }

    /// Whether the stream can be read from `position`. The end counts too: a replica there has missed
    /// nothing.
    pub fn contains(&self, position: ReplOffset) -> bool {
        self.first <= position && position <= self.end
    }

    /// The memory in use. It exceeds [`len`](Self::len) by the part of the oldest block that is no longer
    /// readable, and by the free space of the tail.
    pub fn memory_bytes(&self) -> u64 {
        let oldest = self.blocks.front().map_or(self.tail_start(), |block| block.start);
        self.end.bytes_since(oldest) + (self.tail.capacity() - self.tail.len()) as u64
    }

    pub fn append(&mut self, bytes: Bytes) {
        let start = self.end;
        self.end = ReplOffset(self.end.0 + bytes.len() as u64);
        if bytes.len() >= BLOCK_BYTES {
            self.seal_tail(start);
            self.blocks.push_back(Block { start, bytes });
            return;
        }
        if self.tail.len() + bytes.len() > BLOCK_BYTES {
            self.seal_tail(start);
        }
        if self.tail.capacity() == 0 {
            self.tail.reserve(BLOCK_BYTES);
        }
        self.tail.extend_from_slice(&bytes);
    }

    /// Drops what exceeds the limit, except what the slowest reader still has to read.
    pub fn trim(&mut self, slowest: Option<ReplOffset>) {
        let within_limit = ReplOffset(self.end.0.saturating_sub(self.limit_bytes));
        let first = slowest.map_or(within_limit, |slowest| slowest.min(within_limit));
        // The beginning never moves back, even if the limit has grown: the bytes before it may have been
        // freed.
        self.first = self.first.max(first);
        while self.blocks.front().is_some_and(|block| block.end() <= self.first) {
            self.blocks.pop_front();
        }
    }

    /// Fills `slices` with the stream from `from` on; returns how many it filled.
    pub fn slices<'a>(&'a self, from: ReplOffset, slices: &mut [IoSlice<'a>]) -> usize {
        let mut filled = 0;
        for (slice, piece) in slices.iter_mut().zip(self.pieces(from)) {
            *slice = IoSlice::new(piece);
            filled += 1;
        }
        filled
    }

    /// The stream from `from` on, piece by piece.
    pub fn pieces(&self, from: ReplOffset) -> impl Iterator<Item = &[u8]> {
        assert!(self.contains(from), "{from} lies outside the backlog {}..{}", self.first, self.end);
        let blocks_read = self.blocks.partition_point(|block| block.end() <= from);
        let sealed = self.blocks.range(blocks_read..).map(|block| (block.start, &block.bytes[..]));
        let all = sealed.chain([(self.tail_start(), &self.tail[..])]);
        all.map(move |(start, bytes)| &bytes[from.bytes_since(start).min(bytes.len() as u64) as usize..])
            .filter(|piece| !piece.is_empty())
    }

    fn tail_start(&self) -> ReplOffset {
        ReplOffset(self.end.0 - self.tail.len() as u64)
    }

    /// Turns the tail, which ends at `end`, into a block.
    fn seal_tail(&mut self, end: ReplOffset) {
        if !self.tail.is_empty() {
            let start = ReplOffset(end.0 - self.tail.len() as u64);
            self.blocks.push_back(Block { start, bytes: std::mem::take(&mut self.tail).freeze() });
        }
    }
}

impl Block {
    fn end(&self) -> ReplOffset {
        ReplOffset(self.start.0 + self.bytes.len() as u64)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn read(backlog: &Backlog, from: ReplOffset) -> Vec<u8> {
        let mut read = Vec::new();
        let mut position = from;
        loop {
            let mut slices = [IoSlice::new(&[]), IoSlice::new(&[])];
            let filled = backlog.slices(position, &mut slices);
            if filled == 0 {
                return read;
            }
            for slice in &slices[..filled] {
                read.extend_from_slice(slice);
                position.0 += slice.len() as u64;
            }
        }
    }

    proptest! {
        /// After any appends and trims a reader gets exactly the stream, and the backlog holds no more than
        /// its limit and the slowest reader require.
        #[test]
        fn a_reader_gets_the_stream(
            start in 0u64..1000,
            limit in 1u64..60_000,
            steps in prop::collection::vec((prop_oneof![1usize..200, 10_000usize..50_000], any::<u8>(), any::<u16>()), 1..60),
        ) {
            let mut history = vec![0; start as usize];
            let mut backlog = Backlog::new(ReplOffset(start), limit);
            let mut reader = ReplOffset(start);
            for (len, byte, advance) in steps {
                history.extend(std::iter::repeat_n(byte, len));
                backlog.append(Bytes::from(vec![byte; len]));
                reader.0 = (reader.0 + u64::from(advance)).min(history.len() as u64);
                backlog.trim(Some(reader));

                let end = history.len() as u64;
                prop_assert_eq!(backlog.end(), ReplOffset(end));
                let expected_first = reader.0.min(end.saturating_sub(limit)).max(start);
                prop_assert!(backlog.first().0 <= expected_first, "the reader's bytes are still there");
                prop_assert!(backlog.len() <= limit.max(end - reader.0));
                prop_assert!(backlog.memory_bytes() <= backlog.len() + 50_000 + BLOCK_BYTES as u64);
                for from in [backlog.first(), reader, backlog.end()] {
                    prop_assert_eq!(&read(&backlog, from)[..], &history[from.0 as usize..]);
                }
            }
        }
    }

    #[test]
    fn without_readers_the_backlog_has_exactly_its_limit() {
        let mut backlog = Backlog::new(ReplOffset(0), 100);
        for _ in 0..50 {
            backlog.append(Bytes::from_static(b"0123456789"));
            backlog.trim(None);
        }
        assert_eq!((backlog.first(), backlog.end()), (ReplOffset(400), ReplOffset(500)));
        assert!(!backlog.contains(ReplOffset(399)) && backlog.contains(ReplOffset(400)));
    }
}
