//! Numbers of documents in order, for ranges and for sorting.
//!
//! A number is kept as the integer with the same order. Places on the earth are such integers, too.

use std::sync::Arc;

use super::column::Column;

/// Entries that lie together.
const BLOCK: usize = 512;
/// A full block gets room for so many more.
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
}

impl Numbers {
    /// The number of entries; a document may have several.
    pub fn len(&self) -> usize {
        self.len
    }

    pub fn heap_bytes(&self) -> usize {
        // Twelve bytes an entry, and the room that blocks have.
        self.values.heap_bytes() + self.len * 14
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
        self.blocks.partition_point(|block| block.last() < Some(entry))
    }

    fn insert(&mut self, key: u64, document: u32) {
        if self.blocks.is_empty() {
            self.blocks.push(Arc::default());
        }
        let number = self.block_of((key, document)).min(self.blocks.len() - 1);
        let block = Arc::make_mut(&mut self.blocks[number]);
        let at = block.place_of(key, document);
        if block.keys.len() == block.keys.capacity() {
            block.keys.reserve_exact(GROWTH);
            block.documents.reserve_exact(GROWTH);
        }
        block.keys.insert(at, key);
        block.documents.insert(at, document);
        self.len += 1;
        if block.keys.len() == BLOCK {
            let half = BLOCK / 2;
            let rest =
                NumberBlock { keys: block.keys.split_off(half), documents: block.documents.split_off(half) };
            block.keys.shrink_to_fit();
            block.documents.shrink_to_fit();
            self.blocks.insert(number + 1, Arc::new(rest));
        }
    }

    fn remove(&mut self, key: u64, document: u32) {
        let number = self.block_of((key, document));
        let block = Arc::make_mut(&mut self.blocks[number]);
        let at = block.place_of(key, document);
        block.keys.remove(at);
        block.documents.remove(at);
        self.len -= 1;
        if block.keys.is_empty() {
            self.blocks.remove(number);
        }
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
