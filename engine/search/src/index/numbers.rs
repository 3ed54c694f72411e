//! Numbers of documents in order, for ranges and for sorting.
//!
//! A number is kept as the integer with the same order. Places on the earth are such integers, too.

use std::sync::Arc;

use squall_store::Defrag;
use squall_store::allocation::{Buffer, allocation_bytes, arc_bytes};

use super::column::Column;

/// Entries that lie together.
const BLOCK: usize = 512;
/// A block has room for a multiple of so many entries.
const GROWTH: usize = 64;

/// The integer with the same order among others.
#[inline]
pub fn key_of(number: f64) -> u64 {
    // Both zeros are one number.
    let bits = (number + 0.0).to_bits();
    if bits >> 63 == 1 { !bits } else { bits | 1 << 63 }
}

#[inline]
pub fn number_of(key: u64) -> f64 {
    f64::from_bits(if key >> 63 == 1 { key & !(1 << 63) } else { !key })
}

#[derive(Clone, Default, Debug)]
pub struct Numbers {
    pub values: Column<u64>,
    blocks: Vec<Arc<NumberBlock>>,
    /// The last entry of each block, so that a search reads only the block that it finds.
    lasts: Vec<(u64, u32)>,
    block_bytes: usize,
    len: usize,
}

/// Entries in the order of their keys, and of their documents where the keys are equal.
#[derive(Clone, Default, Debug)]
struct NumberBlock {
    keys: Vec<u64>,
    documents: Vec<u32>,
}

impl NumberBlock {
    fn place_of(&self, key: u64, document: u32) -> usize {
        let at = self.keys.partition_point(|other| *other < key);
        let equal = self.keys[at..].partition_point(|other| *other == key);
        at + self.documents[at..at + equal].partition_point(|other| *other < document)
    }

    fn last(&self) -> Option<(u64, u32)> {
        self.keys.last().copied().zip(self.documents.last().copied())
    }

    /// Its memory once it is fitted. An empty block is dropped.
    fn heap_bytes(&self) -> usize {
        let room = self.keys.len().next_multiple_of(GROWTH);
        usize::from(room > 0) * arc_bytes(size_of::<NumberBlock>())
            + allocation_bytes(room * size_of::<u64>())
            + allocation_bytes(room * size_of::<u32>())
    }

    /// Gives it the room for so many entries.
    fn fit(&mut self, len: usize) {
        let room = len.next_multiple_of(GROWTH);
        self.keys.reserve_exact(room - self.keys.len());
        self.keys.shrink_to(room);
        self.documents.reserve_exact(room - self.documents.len());
        self.documents.shrink_to(room);
    }
}

impl Numbers {
    /// The number of entries; a document may have several.
    pub fn len(&self) -> usize {
        self.len
    }

    pub fn heap_bytes(&self) -> usize {
        self.values.heap_bytes() + self.blocks.buffer_bytes() + self.lasts.buffer_bytes() + self.block_bytes
    }

    pub(super) fn defragment(&mut self, defrag: &mut Defrag) {
        self.values.defragment(defrag);
        defrag.each(&mut self.blocks, |block, defrag| {
            if let Some(block) = defrag.arc(block) {
                defrag.vec(&mut block.keys);
                defrag.vec(&mut block.documents);
            }
        });
    }

    /// Replaces the values of a document. `keys` are different.
    pub fn set(&mut self, document: u32, keys: &[u64]) {
        let before = self.values.get(document).to_vec();
        if before == keys {
            return;
        }
        for key in before {
            self.remove(key, document);
        }
        for key in keys {
            self.insert(*key, document);
        }
        self.values.set(document, keys);
    }

    fn block_of(&self, entry: (u64, u32)) -> usize {
        self.lasts.partition_point(|last| *last < entry)
    }

    fn insert(&mut self, key: u64, document: u32) {
        if self.blocks.is_empty() {
            self.blocks.push(Arc::default());
            self.lasts.push((key, document));
        }
        let number = self.block_of((key, document)).min(self.blocks.len() - 1);
        self.len += 1;
        let rest = self.change(number, |block| {
            squall_store::cpu_cache::prefetch(&block.keys[..]);
            let at = block.place_of(key, document);
            block.fit(block.keys.len() + 1);
            block.keys.insert(at, key);
            block.documents.insert(at, document);
            (block.keys.len() == BLOCK).then(|| NumberBlock {
                keys: block.keys.split_off(BLOCK / 2),
                documents: block.documents.split_off(BLOCK / 2),
            })
        });
        if let Some(rest) = rest {
            self.block_bytes += rest.heap_bytes();
            self.lasts.insert(number + 1, rest.last().expect("it has half of a block"));
            self.blocks.insert(number + 1, Arc::new(rest));
        }
    }

    fn remove(&mut self, key: u64, document: u32) {
        self.len -= 1;
        self.change(self.block_of((key, document)), |block| {
            let at = block.place_of(key, document);
            block.keys.remove(at);
            block.documents.remove(at);
        });
    }

    /// Changes a block. It goes if it is empty then.
    fn change<R>(&mut self, number: usize, change: impl FnOnce(&mut NumberBlock) -> R) -> R {
        let block = Arc::make_mut(&mut self.blocks[number]);
        self.block_bytes -= block.heap_bytes();
        let result = change(block);
        block.fit(block.keys.len());
        self.block_bytes += block.heap_bytes();
        match block.last() {
            Some(last) => self.lasts[number] = last,
            None => drop((self.blocks.remove(number), self.lasts.remove(number))),
        }
        result
    }

    /// About how many entries lie between these keys, both included.
    pub fn estimate(&self, from: u64, to: u64) -> usize {
        let (first, last) = (self.block_of((from, 0)), self.block_of((to, u32::MAX)));
        self.blocks[first..self.blocks.len().min(last + 1).max(first)]
            .iter()
            .map(|block| block.keys.len())
            .sum()
    }

    /// The entries between these keys, both included, in their order.
    pub fn range(&self, from: u64, to: u64) -> impl Iterator<Item = (u64, u32)> + '_ {
        let blocks = self.blocks[self.block_of((from, 0))..].iter();
        let entries =
            blocks.flat_map(|block| block.keys.iter().copied().zip(block.documents.iter().copied()));
        entries.skip_while(move |(key, _)| *key < from).take_while(move |(key, _)| *key <= to)
    }
}
