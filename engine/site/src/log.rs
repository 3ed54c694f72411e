//! The log of one writer, oldest batch first: its backlog, and then the batches that some site may lack.
//!
//! The batches lie in chunks that are copied on write, so a snapshot shares the log instead of copying it.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;

/// The memory that is counted for a batch besides its bytes.
const OVERHEAD_BYTES: u64 = 64;
const CHUNK_BATCHES: usize = 256;

/// An encoded batch, and the running total of the sizes up to and including it. The size of any run of
/// batches is thus a difference of two totals.
pub(crate) type Logged = (Bytes, u64);

#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub(crate) struct Log {
    /// Every chunk but the last has `CHUNK_BATCHES` entries, so an index finds its chunk by a division.
    chunks: VecDeque<Arc<Vec<Logged>>>,
    /// How many batches of the first chunk have been dropped. Their entries stay, without their bytes.
    gone: usize,
}

pub(crate) fn logged_size(batch: &Bytes) -> u64 {
    batch.len() as u64 + OVERHEAD_BYTES
}

impl Log {
    pub fn len(&self) -> usize {
        self.chunks.back().map_or(0, |last| (self.chunks.len() - 1) * CHUNK_BATCHES + last.len() - self.gone)
    }

    pub fn get(&self, index: usize) -> Option<&Logged> {
        let index = index.checked_add(self.gone)?;
        self.chunks.get(index / CHUNK_BATCHES)?.get(index % CHUNK_BATCHES)
    }

    /// The size of the oldest `count` batches, or of all if there are fewer.
    pub fn bytes_of(&self, count: usize) -> u64 {
        let last = count.min(self.len()).checked_sub(1).and_then(|last| self.get(last));
        self.get(0).zip(last).map_or(0, |(first, last)| last.1 - first.1 + logged_size(&first.0))
    }

    /// Appends a batch, and returns the size that is counted for it.
    pub fn push(&mut self, batch: Bytes) -> u64 {
        let size = logged_size(&batch);
        let end = self.chunks.back().and_then(|chunk| chunk.last()).map_or(0, |last| last.1) + size;
        match self.chunks.back_mut().filter(|chunk| chunk.len() < CHUNK_BATCHES) {
            Some(chunk) => Arc::make_mut(chunk).push((batch, end)),
            None => self.chunks.push_back(Arc::new(vec![(batch, end)])),
        }
        size
    }

    /// Drops the oldest batches, and returns their size.
    pub fn pop(&mut self, count: usize) -> u64 {
        let size = self.bytes_of(count);
        let mut left = count;
        while let Some(chunk) = self.chunks.front_mut().filter(|_| left > 0) {
            if let Some(rest) = left.checked_sub(chunk.len() - self.gone) {
                self.chunks.pop_front();
                self.gone = 0;
                left = rest;
            } else {
                Arc::make_mut(chunk)[self.gone..][..left].iter_mut().for_each(|it| it.0 = Bytes::new());
                self.gone += left;
                left = 0;
            }
        }
        size
    }

    pub fn into_batches(self) -> impl Iterator<Item = Bytes> {
        self.chunks.into_iter().flat_map(Arc::unwrap_or_clone).skip(self.gone).map(|(batch, _)| batch)
    }
}
