//! A hash table of small records, for collections that are too large for a listpack: fields of a hash,
//! members of a set or of a sorted set.
//!
//! ```text
//! Table -> pages: Arc<Page>, ... -> chunks: Arc<Chunk>, ... -> records of a few dozen keys in one buffer
//! ```
//! Linear hashing: with `n` chunks the low bits of a key's hash select its chunk. When the chunks become
//! full, one of them, the next in turn, is split; when they become empty, the last one is merged into the one
//! from which it was split. So an insertion never moves more than one chunk's records.
//!
//! **A clone does not change with the original**, and costs one pointer per page of some thousand records:
//! the two share their chunks until one of them writes to a chunk, which copies only that chunk. Snapshots
//! use such clones.

mod chunk;
mod prefetch;
mod scan;
mod seeded_hasher;
mod stamps;

pub use chunk::Record;
#[doc(hidden)]
pub use prefetch::RecordPrefetch;
pub use seeded_hasher::SeededHasher;
pub use stamps::Fingerprint;

use std::sync::Arc;

use rand_core::Rng;

use crate::allocation::{Buffer, arc_bytes, reserve_to_class, shrink_if_sparse};
use crate::defrag::Defrag;
use crate::sampling::below;
use chunk::Chunk;

/// With more records per chunk on average, a chunk is split.
const CHUNK_RECORDS_MAX: usize = 24;
/// With fewer, two chunks are merged.
#[doc(hidden)]
pub const CHUNK_RECORDS_MIN: usize = 10;
/// A length from a file may be false, and preparing the chunks for millions would pause the clients.
const RESERVED_RECORDS_MAX: usize = 1 << 18;
const PAGE_CHUNKS: usize = 64;
/// Memory of a chunk besides its buffers: the chunk itself with its reference counts, and its pointer in a page.
const CHUNK_OVERHEAD_BYTES: usize = arc_bytes(size_of::<Chunk>()) + size_of::<usize>();

/// Keys with values.
#[derive(Clone)]
pub struct Table {
    hasher: SeededHasher,
    /// All pages are full, except the last one.
    pages: Vec<Arc<Page>>,
    chunks: usize,
    len: usize,
    heap_bytes: usize,
}

#[derive(Clone, Default)]
struct Page {
    chunks: Vec<Arc<Chunk>>,
}

impl Table {
    pub fn empty(hasher: &SeededHasher) -> Table {
        let page = Page { chunks: vec![Arc::default()] };
        Table {
            hasher: hasher.clone(),
            pages: vec![Arc::new(page)],
            chunks: 1,
            len: 0,
            heap_bytes: CHUNK_OVERHEAD_BYTES,
        }
    }

    /// An empty table that takes `len` records without moving any, unless they are hundreds of thousands.
    pub fn with_capacity(len: usize, hasher: &SeededHasher) -> Table {
        let mut table = Table::empty(hasher);
        while len.min(RESERVED_RECORDS_MAX) > table.chunks * CHUNK_RECORDS_MAX {
            table.push_chunk(Chunk::default());
        }
        table
    }

    #[inline]
    pub fn len(&self) -> usize {
        self.len
    }

    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Memory on the heap; shared memory counts for each owner.
    #[inline]
    pub fn heap_bytes(&self) -> usize {
        self.heap_bytes + self.page_bytes()
    }

    #[inline]
    fn page_bytes(&self) -> usize {
        self.pages.buffer_bytes() + self.pages.len() * arc_bytes(size_of::<Page>())
    }

    pub(crate) fn defragment(&mut self, defrag: &mut Defrag) {
        defrag.vec(&mut self.pages);
        defrag.each(&mut self.pages, |page, defrag| {
            defrag.shared(page, |page, defrag| {
                defrag.vec(&mut page.chunks);
                defrag.each(&mut page.chunks, |chunk, defrag| defrag.shared(chunk, Chunk::defragment));
            });
        });
    }

    /// The value of [`Table::heap_bytes`], computed anew.
    #[doc(hidden)]
    pub fn recounted_bytes(&self) -> usize {
        let chunks = self.pages.iter().flat_map(|page| &page.chunks);
        chunks.map(|chunk| chunk.heap_bytes() + CHUNK_OVERHEAD_BYTES).sum::<usize>() + self.page_bytes()
    }

    /// The value under a key.
    #[inline]
    pub fn get(&self, key: &[u8]) -> Option<&[u8]> {
        let hash = self.hasher.hash(key);
        let chunk = self.chunk(self.number(hash));
        chunk.find(hash, key).map(|index| chunk.record(index).value)
    }

    pub fn contains(&self, key: &[u8]) -> bool {
        self.get(key).is_some()
    }

    /// Stores a value under a key; returns true if the key is new.
    pub fn insert(&mut self, key: &[u8], value: &[u8]) -> bool {
        let hash = self.hasher.hash(key);
        let number = self.number(hash);
        let is_added = self.change(number, |chunk| match chunk.find(hash, key) {
            Some(index) => {
                chunk.set_value(index, value);
                false
            }
            None => {
                chunk.push(hash, key, value);
                true
            }
        });
        if is_added {
            self.len += 1;
            if self.len > self.chunks * CHUNK_RECORDS_MAX {
                self.split();
            }
        }
        is_added
    }

    /// Adds a key; returns false, and changes nothing, if the key exists.
    pub fn insert_absent(&mut self, key: &[u8], value: &[u8]) -> bool {
        let hash = self.hasher.hash(key);
        let number = self.number(hash);
        if self.chunk(number).find(hash, key).is_some() {
            return false;
        }
        self.change(number, |chunk| chunk.push(hash, key, value));
        self.len += 1;
        if self.len > self.chunks * CHUNK_RECORDS_MAX {
            self.split();
        }
        true
    }

    /// Removes a key; returns false if it does not exist.
    pub fn remove(&mut self, key: &[u8]) -> bool {
        let hash = self.hasher.hash(key);
        let number = self.number(hash);
        let Some(index) = self.chunk(number).find(hash, key) else { return false };
        self.change(number, |chunk| chunk.remove(index));
        self.len -= 1;
        if self.chunks > 1 && self.len < self.chunks * CHUNK_RECORDS_MIN {
            self.merge();
        }
        true
    }

    /// All records in an arbitrary order.
    pub fn iter(&self) -> impl Iterator<Item = Record<'_>> {
        self.pages.iter().flat_map(|page| page.chunks.iter()).flat_map(|chunk| chunk.iter())
    }

    /// A random record; all are equally likely.
    pub fn random(&self, rng: &mut impl Rng) -> Option<Record<'_>> {
        if self.chunks == 1 {
            let chunk = self.chunk(0);
            return below(rng, chunk.len()).map(|index| chunk.record(index));
        }
        loop {
            let chunk = self.chunk(below(rng, self.chunks)?);
            // Each chunk has the same number of slots, some of them empty, so that all records are equally likely.
            let slot = below(rng, chunk.len().max(CHUNK_RECORDS_MAX * 3))?;
            if slot < chunk.len() {
                return Some(chunk.record(slot));
            }
        }
    }

    /// Number of chunks, for [`Table::chunk_records`].
    pub fn chunks_len(&self) -> usize {
        self.chunks
    }

    /// The records of one chunk.
    pub fn chunk_records(&self, number: usize) -> impl Iterator<Item = Record<'_>> {
        self.chunk(number).iter()
    }

    /// Frees a page of a few thousand records; returns their number, or `None` at the end. For freeing a
    /// large table in steps.
    pub fn pop_page(&mut self) -> Option<usize> {
        let page = self.pages.pop()?;
        Some(page.chunks.iter().map(|chunk| chunk.len()).sum())
    }

    /// The number of the chunk for a hash.
    #[inline]
    fn number(&self, hash: u64) -> usize {
        let floor = self.floor();
        let low = hash as usize & (2 * floor - 1);
        if low < self.chunks { low } else { low - floor }
    }

    /// How many low bits of the hash all records of a chunk share.
    fn bits(&self, number: usize) -> u32 {
        let floor = self.floor();
        let is_split = number >= floor || number < self.chunks - floor;
        floor.ilog2() + u32::from(is_split)
    }

    /// The largest power of two that does not exceed the number of chunks.
    #[inline]
    fn floor(&self) -> usize {
        1 << self.chunks.ilog2()
    }

    #[inline]
    fn chunk(&self, number: usize) -> &Arc<Chunk> {
        &self.pages[number / PAGE_CHUNKS].chunks[number % PAGE_CHUNKS]
    }

    /// Changes a chunk, which is copied first if a clone shares it, and updates the memory size.
    #[inline]
    fn change<R>(&mut self, number: usize, change: impl FnOnce(&mut Chunk) -> R) -> R {
        let page = Arc::make_mut(&mut self.pages[number / PAGE_CHUNKS]);
        let chunk = &mut page.chunks[number % PAGE_CHUNKS];
        // Read before the chunk is copied, since the copy may have less spare capacity.
        let before = chunk.capacities();
        let chunk = Arc::make_mut(chunk);
        let result = change(chunk);
        if chunk.capacities() != before {
            self.heap_bytes = self.heap_bytes + chunk.heap_bytes() - before.heap_bytes();
        }
        result
    }

    /// Splits the next chunk in turn.
    fn split(&mut self) {
        let bit = self.floor();
        let number = self.chunks - bit;
        let old = self.take_chunk(number);
        let (mut lower, mut upper) = (old.for_half(), old.for_half());
        for (index, record) in old.iter().enumerate() {
            let hash = self.hasher.hash(record.key);
            let half = if hash as usize & bit == 0 { &mut lower } else { &mut upper };
            half.push_stamped(hash, record, old.stamp(index));
        }
        self.heap_bytes += lower.heap_bytes();
        self.put_chunk(number, lower);
        self.push_chunk(upper);
    }

    fn push_chunk(&mut self, chunk: Chunk) {
        self.heap_bytes += chunk.heap_bytes() + CHUNK_OVERHEAD_BYTES;
        if self.chunks.is_multiple_of(PAGE_CHUNKS) {
            self.pages.push(Arc::default());
        }
        let page = Arc::make_mut(self.pages.last_mut().expect("there is a page"));
        reserve_to_class(&mut page.chunks, 1);
        page.chunks.push(Arc::new(chunk));
        self.chunks += 1;
    }

    /// Merges the last chunk into the one from which it was split.
    fn merge(&mut self) {
        let page = Arc::make_mut(self.pages.last_mut().expect("there is a page"));
        let last = page.chunks.pop().expect("the last page is not empty");
        if page.chunks.is_empty() {
            self.pages.pop();
            shrink_if_sparse(&mut self.pages);
        }
        self.chunks -= 1;
        self.heap_bytes -= last.heap_bytes() + CHUNK_OVERHEAD_BYTES;
        let number = self.chunks - self.floor();
        let hasher = self.hasher.clone();
        self.change(number, |chunk| {
            for (index, record) in last.iter().enumerate() {
                chunk.push_stamped(hasher.hash(record.key), record, last.stamp(index));
            }
        });
    }

    fn take_chunk(&mut self, number: usize) -> Arc<Chunk> {
        let page = Arc::make_mut(&mut self.pages[number / PAGE_CHUNKS]);
        let chunk = std::mem::take(&mut page.chunks[number % PAGE_CHUNKS]);
        self.heap_bytes -= chunk.heap_bytes();
        chunk
    }

    fn put_chunk(&mut self, number: usize, chunk: Chunk) {
        let page = Arc::make_mut(&mut self.pages[number / PAGE_CHUNKS]);
        page.chunks[number % PAGE_CHUNKS] = Arc::new(chunk);
    }
}

impl std::fmt::Debug for Table {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}
