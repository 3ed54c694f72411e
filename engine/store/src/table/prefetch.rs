//! Prefetching the records of several lookups. Each step reads what the step before it has asked for, and asks for what
//! the next one needs. All lookups take one step before any of them takes the next, so that their cache misses overlap.

use std::sync::Arc;

use super::chunk::Chunk;
use super::{PAGE_CHUNKS, Page, Table};
use crate::cpu_cache::{prefetch, prefetch_shared};

/// A smaller table stays in the cache without prefetching.
const TABLE_RECORDS_MIN: usize = 10_000;

/// A lookup that is being prefetched. Its methods are the remaining steps, in their order.
#[derive(Clone, Copy)]
#[doc(hidden)]
pub struct RecordPrefetch<'a> {
    page: &'a Page,
    /// The index of the chunk in its page.
    index: usize,
    hash: u64,
}

impl Table {
    /// Begins to load the page of a key. Returns `None` if prefetching would not help.
    #[doc(hidden)]
    #[inline]
    pub fn prefetch(&self, key: &[u8]) -> Option<RecordPrefetch<'_>> {
        if self.len < TABLE_RECORDS_MIN {
            return None;
        }
        let hash = self.hasher.hash(key);
        let number = self.number(hash);
        let page = &self.pages[number / PAGE_CHUNKS];
        prefetch_shared(page);
        Some(RecordPrefetch { page, index: number % PAGE_CHUNKS, hash })
    }
}

impl RecordPrefetch<'_> {
    /// Begins to load the page's pointer to the chunk.
    #[inline]
    pub fn load_pointer(&self) {
        prefetch(self.chunk());
    }

    /// Begins to load the chunk, without its buffers.
    #[inline]
    pub fn load_chunk(&self) {
        prefetch_shared(self.chunk());
    }

    /// Begins to load the tags of the records.
    #[inline]
    pub fn load_heads(&self) {
        self.chunk().prefetch_heads();
    }

    /// Begins to load the record that probably has the key, or else the place of a new record.
    #[inline]
    pub fn load_record(&self) {
        self.chunk().prefetch_record(self.hash);
    }

    /// The key of the record that [`RecordPrefetch::load_record`] loads. Tests check the guess with it.
    pub fn likely_key(&self) -> Option<&[u8]> {
        let chunk = self.chunk();
        chunk.next_with_tag(self.hash, 0).map(|index| chunk.record(index).key)
    }

    #[inline]
    fn chunk(&self) -> &Arc<Chunk> {
        &self.page.chunks[self.index]
    }
}
