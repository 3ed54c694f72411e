//! The bytes of a snapshot in their final order, with their checksum.

use std::collections::VecDeque;

use bytes::{BufMut, Bytes, BytesMut};

use crate::rdb::crc64;

/// Size of the pieces that callers get.
const PIECE_BYTES: usize = 64 * 1024;
/// Fewer bytes than this are copied into the current piece. More become a piece of their own.
const COPIED_BYTES_MAX: usize = PIECE_BYTES / 4;

pub(super) struct Stream {
    ready: VecDeque<Bytes>,
    tail: BytesMut,
    /// The checksum of all ready pieces; `None` if it is switched off.
    crc: Option<u64>,
}

impl Stream {
    pub fn starting(checksum: bool) -> Stream {
        Stream { ready: VecDeque::new(), tail: BytesMut::new(), crc: checksum.then_some(0) }
    }

    /// The buffer for the next bytes.
    pub fn tail(&mut self) -> &mut BytesMut {
        if self.tail.len() >= PIECE_BYTES {
            self.seal();
        }
        if self.tail.is_empty() {
            // The last addition exceeds the size of a piece. Without room for it, the whole piece would be moved.
            self.tail.reserve(PIECE_BYTES + COPIED_BYTES_MAX);
        }
        &mut self.tail
    }

    /// Appends bytes, without a copy if they are long.
    pub fn push(&mut self, bytes: Bytes) {
        if bytes.len() < COPIED_BYTES_MAX {
            self.tail().extend_from_slice(&bytes);
        } else {
            self.seal();
            self.crc = self.crc.map(|crc| crc64(crc, &bytes));
            self.ready.push_back(bytes);
        }
    }

    /// Appends collected bytes. Few bytes are copied, so that their buffer can be used again.
    pub fn push_gathered(&mut self, bytes: &mut BytesMut) {
        if bytes.len() < COPIED_BYTES_MAX {
            self.tail().extend_from_slice(bytes);
            bytes.clear();
        } else {
            self.push(bytes.split().freeze());
        }
    }

    /// Appends the checksum of everything before, or zero if it is switched off.
    pub fn finish(&mut self) {
        self.seal();
        let crc = self.crc.unwrap_or(0);
        self.tail.put_u64_le(crc);
        self.ready.push_back(self.tail.split().freeze());
    }

    /// The next full piece.
    pub fn take_full(&mut self) -> Option<Bytes> {
        self.ready.pop_front()
    }

    /// The next piece, full or not; empty if there is none.
    pub fn take(&mut self) -> Bytes {
        if self.ready.is_empty() {
            self.seal();
        }
        self.ready.pop_front().unwrap_or_default()
    }

    fn seal(&mut self) {
        if !self.tail.is_empty() {
            self.crc = self.crc.map(|crc| crc64(crc, &self.tail));
            self.ready.push_back(self.tail.split().freeze());
        }
    }
}
