//! Compresses a long string in steps, between which clients are served.

use std::collections::VecDeque;

use bytes::{Bytes, BytesMut};

use super::lzf::compress_part;
use crate::snapshot::Loan;

/// If this much of a string gets no shorter, the rest is not tried.
const TRIED_BYTES: usize = 256 * 1024;

/// A string that is being compressed.
pub(crate) struct LongString {
    string: Loan,
    /// How much of it has been compressed.
    done: usize,
    compressed: VecDeque<Bytes>,
    compressed_len: usize,
}

pub(crate) enum Compressed {
    Unfinished(LongString),
    /// In parts, with the length of all.
    Shorter {
        parts: VecDeque<Bytes>,
        len: usize,
    },
    /// Compression would not make it shorter.
    Plain(Loan),
}

impl LongString {
    pub fn new(string: Loan) -> LongString {
        LongString { string, done: 0, compressed: VecDeque::new(), compressed_len: 0 }
    }

    pub fn len(&self) -> usize {
        self.string.len()
    }

    /// Compresses `bytes` more.
    pub fn step(mut self, bytes: usize) -> Compressed {
        let mut part = BytesMut::with_capacity(bytes);
        let slice = self.string.read(self.done, bytes);
        compress_part(&slice, &mut part);
        self.done += slice.len();
        self.compressed_len += part.len();
        self.compressed.push_back(Bytes::copy_from_slice(&part));
        let done = self.done;
        let is_done = done == self.string.len();
        if (is_done || done >= TRIED_BYTES) && self.compressed_len >= done {
            Compressed::Plain(self.string)
        } else if is_done {
            Compressed::Shorter { parts: self.compressed, len: self.compressed_len }
        } else {
            Compressed::Unfinished(self)
        }
    }
}
