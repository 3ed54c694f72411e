//! The batches of one writer that some site may lack, in chunks that a snapshot shares.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;

/// What a batch takes besides its bytes.
const OVERHEAD_BYTES: u64 = 64;
const CHUNK_BATCHES: usize = 256;

/// A batch, and the size of all up to it.
pub(crate) type Logged = (Bytes, u64);

#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub(crate) struct Log {
    chunks: VecDeque<Arc<Vec<Logged>>>,
    /// So many batches of the first chunk have left.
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

    /// Returns its size.
    pub fn push(&mut self, batch: Bytes) -> u64 {
        let size = logged_size(&batch);
        let end = self.chunks.back().and_then(|chunk| chunk.last()).map_or(0, |last| last.1) + size;
        match self.chunks.back_mut().filter(|chunk| chunk.len() < CHUNK_BATCHES) {
            Some(chunk) => Arc::make_mut(chunk).push((batch, end)),
            None => self.chunks.push_back(Arc::new(vec![(batch, end)])),
        }
        size
    }

    /// Drops the oldest batch, and returns its size.
    pub fn pop(&mut self) -> u64 {
        let Some(chunk) = self.chunks.front_mut() else { return 0 };
        let size = logged_size(&std::mem::take(&mut Arc::make_mut(chunk)[self.gone].0));
        self.gone += 1;
        if self.gone == chunk.len() {
            self.chunks.pop_front();
            self.gone = 0;
        }
        size
    }

    pub fn into_batches(self) -> impl Iterator<Item = Bytes> {
        self.chunks.into_iter().flat_map(Arc::unwrap_or_clone).skip(self.gone).map(|(batch, _)| batch)
    }
}
