//! Arrays: elements at 64-bit indexes, most of which may be empty.
//!
//! Elements that follow each other share a packed block (`block.rs`). An index costs memory only where there are
//! gaps, and an empty place costs nothing. `ring.rs` has ring buffers, `rdb.rs` the RDB format.

#[doc(hidden)]
pub mod block;
#[doc(hidden)]
pub mod rdb;
mod ring;

use std::sync::Arc;

use block::Block;

use crate::allocation::box_bytes;
use crate::collection::{Collection, ReadableCollection};
use crate::cow_map::CowMap;
use crate::defrag::Defrag;
use crate::digest::{Digest, DigestHash, mix};
use crate::entry::{Entry, Value};
use crate::listpack::Item;

/// The largest index.
pub const INDEX_MAX: u64 = u64::MAX - 1;

/// A longer gap counts as one place in digests.
const DIGEST_GAP_MAX: u64 = 1_024;

/// An array.
#[derive(Clone, Default, Debug)]
pub struct Array {
    /// By an index that is at most that of the block's first element, and larger than all of the block before.
    blocks: CowMap<u64, Arc<Block>>,
    count: u64,
    block_bytes: usize,
    /// Where the last element was inserted without an index. `None` before the first one.
    pub last_inserted: Option<u64>,
}

/// Blocks of one kind, for ARINFO.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub struct Slices {
    pub blocks: usize,
    pub elements: usize,
}

impl Slices {
    pub fn elements_on_average(self) -> f64 {
        if self.blocks == 0 { 0.0 } else { self.elements as f64 / self.blocks as f64 }
    }
}

impl Array {
    /// The number of elements.
    pub fn count(&self) -> u64 {
        self.count
    }

    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// The index after the last element; zero without elements.
    pub fn end(&self) -> u64 {
        self.blocks.last().map_or(0, |(_, block)| block.last() + 1)
    }

    pub fn get(&self, index: u64) -> Option<Item<'_>> {
        self.blocks.rev_from(index).next().and_then(|(_, block)| block.get(index))
    }

    /// The index that the next element without one gets; `None` if there is none left.
    pub fn next_index(&self) -> Option<u64> {
        match self.last_inserted {
            None => Some(0),
            Some(last) => (last < INDEX_MAX).then(|| last + 1),
        }
    }

    /// Sets an element; returns whether its place was empty.
    pub fn set(&mut self, index: u64, value: &[u8]) -> bool {
        assert!(index <= INDEX_MAX, "the caller has checked the index");
        let key = self.block_for(index, value);
        let is_new = self.change(key, |block| block.set(index, value));
        self.count += u64::from(is_new);
        self.split_large(key);
        is_new
    }

    /// Removes the elements from `from` to `to`, both included; returns their number.
    pub fn remove(&mut self, from: u64, to: u64) -> u64 {
        let touched = self.blocks.iter_from_floor(from).take_while(|(key, _)| *key <= to);
        let keys: Vec<u64> = touched.map(|(key, _)| key).collect();
        let mut removed = 0;
        for key in keys {
            let block = self.blocks.get(key).expect("the block was found above");
            if from <= block.first() && block.last() <= to {
                removed += block.len() as u64;
                self.block_bytes -= block.heap_bytes();
                self.blocks.remove(key);
            } else {
                removed += self.change(key, |block| block.remove(from, to)) as u64;
            }
        }
        self.count -= removed;
        removed
    }

    /// The elements from `from` to `to`, both included.
    pub fn range(&self, from: u64, to: u64) -> impl Iterator<Item = (u64, Item<'_>)> + Clone {
        let blocks = self.blocks.iter_from_floor(from).take_while(move |(key, _)| *key <= to);
        blocks.flat_map(move |(_, block)| block.range(from, to))
    }

    /// The elements from `from` down to `to`, both included.
    pub fn range_back(&self, from: u64, to: u64) -> impl Iterator<Item = (u64, Item<'_>)> + Clone {
        let blocks = self.blocks.rev_from(from).take_while(move |(_, block)| block.last() >= to);
        blocks.flat_map(move |(_, block)| block.range_back(from, to))
    }

    pub fn blocks_len(&self) -> usize {
        self.blocks.len()
    }

    /// The number of runs of blocks, for writing in steps.
    pub(crate) fn runs_len(&self) -> usize {
        self.blocks.chunks_len()
    }

    /// The elements of a run of blocks.
    pub(crate) fn run(&self, run: usize) -> impl Iterator<Item = (u64, Item<'_>)> {
        self.blocks.chunk(run).iter().flat_map(|(_, block)| block.range(0, INDEX_MAX))
    }

    /// Blocks without gaps, and the others.
    pub fn slices(&self) -> (Slices, Slices) {
        let (mut dense, mut sparse) = (Slices::default(), Slices::default());
        for (_, block) in self.blocks.iter() {
            let slices = if block.is_dense() { &mut dense } else { &mut sparse };
            slices.blocks += 1;
            slices.elements += block.len();
        }
        (dense, sparse)
    }

    pub fn encoding(&self) -> &'static str {
        "sliced-array"
    }

    pub fn heap_bytes(&self) -> usize {
        box_bytes::<Array>() + self.block_bytes + self.blocks.heap_bytes()
    }

    pub(crate) fn defragment(&mut self, defrag: &mut Defrag) {
        self.blocks.defragment(defrag, |block, defrag| defrag.shared(block, Block::defragment));
    }

    /// The value of [`Array::heap_bytes`], computed anew.
    pub fn recounted_bytes(&self) -> usize {
        let blocks = self.blocks.iter().map(|(_, block)| block.heap_bytes()).sum::<usize>();
        box_bytes::<Array>() + self.blocks.heap_bytes() + blocks
    }

    /// Frees some blocks; returns false if there are none left.
    pub(crate) fn free_part(&mut self) -> bool {
        self.blocks.drop_chunk()
    }

    /// As Redis does, for gaps of any usual length: a place without an element has a text, too.
    pub(crate) fn mix_into<H: DigestHash>(&self, digest: &mut Digest) {
        let (mut next, mut digits) = (0, itoa::Buffer::new());
        for (index, value) in self.range(0, INDEX_MAX) {
            if index - next <= DIGEST_GAP_MAX {
                (next..index).for_each(|_| mix::<H>(digest, b"(null)"));
            } else {
                mix::<H>(digest, &index.to_be_bytes());
            }
            mix::<H>(digest, value.as_bytes(&mut digits));
            next = index + 1;
        }
    }

    /// The key of the block that an element belongs to. Creates one, or makes room.
    fn block_for(&mut self, index: u64, value: &[u8]) -> u64 {
        if let Some((key, block)) = self.blocks.rev_from(index).next() {
            // What lies within a block can go nowhere else.
            if index <= block.last() || block.has_room_for(value) {
                return key;
            }
        }
        // A block after the index takes it at its front, so that blocks are also filled from the end.
        let next = self.blocks.at_or_after(index).filter(|(_, block)| block.has_room_for(value));
        let block = match next.map(|(key, _)| key) {
            Some(key) => self.blocks.remove(key).expect("the block was found above"),
            None => {
                let block = Block::empty(index);
                self.block_bytes += block.heap_bytes();
                Arc::new(block)
            }
        };
        self.blocks.insert(index, block);
        index
    }

    /// Splits a block until its parts are small.
    fn split_large(&mut self, key: u64) {
        if self.blocks.get(key).is_some_and(|block| block.is_too_large()) {
            let upper = self.change(key, Block::split);
            let upper_key = upper.first();
            self.block_bytes += upper.heap_bytes();
            self.blocks.insert(upper_key, Arc::new(upper));
            self.split_large(key);
            self.split_large(upper_key);
        }
    }

    fn change<R>(&mut self, key: u64, change: impl FnOnce(&mut Block) -> R) -> R {
        let block = self.blocks.get_mut(key).expect("the block exists");
        // Computed before the block is copied, since a copy has no spare capacity.
        let before = block.heap_bytes();
        let block = Arc::make_mut(block);
        let result = change(block);
        self.block_bytes = self.block_bytes + block.heap_bytes() - before;
        result
    }
}

/// Arrays are equal if their elements are, in whatever blocks.
impl PartialEq for Array {
    fn eq(&self, other: &Array) -> bool {
        self.count == other.count
            && self.last_inserted == other.last_inserted
            && self.range(0, INDEX_MAX).eq(other.range(0, INDEX_MAX))
    }
}

impl Collection for Array {
    fn downcast_mut(value: &mut Value) -> Option<&mut Array> {
        match value {
            Value::Array(array) => Some(array),
            _ => None,
        }
    }

    fn into_value(self) -> Value {
        Value::Array(Box::new(self))
    }

    fn is_empty(&self) -> bool {
        Array::is_empty(self)
    }

    fn heap_bytes(&self) -> usize {
        Array::heap_bytes(self)
    }

    fn rdb_version(&self) -> u16 {
        rdb::VERSION
    }
}

impl ReadableCollection for Array {
    type Ref<'a> = &'a Array;

    #[inline]
    fn of_entry(entry: &Entry) -> Option<&Array> {
        Array::downcast_ref(entry.object()?)
    }

    fn downcast_ref(value: &Value) -> Option<&Array> {
        match value {
            Value::Array(array) => Some(array),
            _ => None,
        }
    }
}
