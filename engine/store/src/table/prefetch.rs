//! Prefetching the records of several lookups. Each step reads what the next one needs, so that all lookups
//! take one step before any of them takes the next.

use std::sync::Arc;

use super::Table;
use super::chunk::Chunk;
use crate::cpu_cache::prefetch;

/// A smaller table stays in the cache without prefetching.
const TABLE_RECORDS_MIN: usize = 10_000;

#[derive(Clone, Copy)]
#[doc(hidden)]
pub struct RecordPrefetch<'a> {
    /// The place of the chunk in its page. Following it is a cache miss already, which is left to the first step.
    chunk: &'a Arc<Chunk>,
    hash: u64,
}

impl Table {
    /// `None` if prefetching would not help.
    #[doc(hidden)]
    pub fn prefetch(&self, key: &[u8]) -> Option<RecordPrefetch<'_>> {
        if self.len < TABLE_RECORDS_MIN {
            return None;
        }
        let hash = self.hasher.hash(key);
        let chunk = self.chunk(self.number(hash));
        prefetch(chunk);
        Some(RecordPrefetch { chunk, hash })
    }
}

impl RecordPrefetch<'_> {
    /// Reads the chunk.
    pub fn load_chunk(&self) -> u64 {
        // A write also reads the reference count, which can lie in another cache line.
        prefetch(&**self.chunk);
        Arc::strong_count(self.chunk) as u64
    }

    /// Reads the tags of the records.
    pub fn load_heads(&self) -> u64 {
        self.chunk.prefetch_heads()
    }

    /// Reads the record that probably has the key.
    pub fn load_record(&self) -> u64 {
        self.chunk.first_with_tag(self.hash).map_or(0, |record| record.key.len() as u64)
    }
}
