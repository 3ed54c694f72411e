//! The documents that have a word or a tag, in blocks that are changed in place.
//!
//! An entry is a document's number and a code, which tells how often the word is in which fields. A full block has 128
//! entries: the distances between the numbers, then the codes, each with as many bits as the largest needs. The last
//! entries are in a tail of bytes, which grows.

mod block;
mod cursor;

use squall_store::Defrag;
use squall_store::allocation::{Buffer, allocation_bytes};
use squall_store::cpu_cache::prefetch;

pub use block::BLOCK;
use block::{Block, Entries};
pub use cursor::{Cursor, END};

/// The code that needs no byte in a tail. Frequent codes should be low.
pub const PLAIN: u32 = 0;

#[derive(Default, Debug)]
pub struct Postings {
    len: u32,
    tail_last: u32,
    tail_count: u32,
    blocks: Vec<Block>,
    /// `varint(distance << 1 | plain)`, then the code unless the entry is plain.
    tail: Vec<u8>,
}

/// A clone has the same capacities, since its owner has counted them.
impl Clone for Postings {
    fn clone(&self) -> Postings {
        let (mut blocks, mut tail) =
            (Vec::with_capacity(self.blocks.capacity()), Vec::with_capacity(self.tail.capacity()));
        blocks.extend_from_slice(&self.blocks);
        tail.extend_from_slice(&self.tail);
        Postings { blocks, tail, ..*self }
    }
}

#[inline]
pub fn put_varint(bytes: &mut Vec<u8>, mut number: u64) {
    while number >= 128 {
        bytes.push(number as u8 | 128);
        number >>= 7;
    }
    bytes.push(number as u8);
}

#[inline]
pub fn take_varint(bytes: &[u8], at: &mut usize) -> u64 {
    let (mut number, mut shift) = (0, 0);
    loop {
        let byte = bytes[*at];
        *at += 1;
        number |= u64::from(byte & 127) << shift;
        if byte < 128 {
            return number;
        }
        shift += 7;
    }
}

impl Postings {
    /// The number of documents.
    pub fn len(&self) -> usize {
        self.len as usize
    }

    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    pub fn heap_bytes(&self) -> usize {
        self.buffer_bytes() as usize + self.blocks.iter().map(Block::heap_bytes).sum::<usize>()
    }

    /// Memory without that of the blocks' entries.
    #[inline]
    fn buffer_bytes(&self) -> isize {
        (self.blocks.buffer_bytes() + self.tail.buffer_bytes()) as isize
    }

    pub fn defragment(&mut self, defrag: &mut Defrag) {
        defrag.vec(&mut self.blocks);
        defrag.vec(&mut self.tail);
        defrag.each(&mut self.blocks, Block::defragment);
    }

    /// Begins to load what adding a new document touches.
    #[inline]
    pub fn prefetch_end(&self) {
        self.tail.last().into_iter().for_each(prefetch);
        self.blocks.last().into_iter().for_each(|block| prefetch(&block.last));
    }

    /// The documents with their codes, in order.
    pub fn iter(&self) -> impl Iterator<Item = (u32, u32)> + '_ {
        let mut cursor = Cursor::new(self);
        std::iter::from_fn(move || {
            (cursor.document() != END).then(|| {
                let entry = (cursor.document(), cursor.code());
                cursor.advance();
                entry
            })
        })
    }

    /// Adds a document, or changes its code. Returns by how many bytes the list has grown.
    pub fn insert(&mut self, document: u32, code: u32) -> isize {
        let before = self.buffer_bytes();
        let is_last = self.blocks.last().is_none_or(|block| block.last < document)
            && (document > self.tail_last || self.tail_count == 0);
        let grown = if is_last {
            self.push_to_tail(document, code);
            self.len += 1;
            self.pack_tail()
        } else {
            self.change(self.block_of(document), |entries| entries.insert(document, code))
        };
        grown + self.buffer_bytes() - before
    }

    /// Removes a document that is in the list. Returns by how many bytes the list has grown.
    pub fn remove(&mut self, document: u32) -> isize {
        let (before, block) = (self.buffer_bytes(), self.block_of(document));
        let grown = self.change(block, |entries| entries.remove(document)) + self.join_blocks(block);
        if self.tail.capacity() > 2 * self.tail.len() + if self.blocks.is_empty() { 8 } else { 48 } {
            self.tail.shrink_to(allocation_bytes(self.tail.len()));
        }
        if self.blocks.capacity() > 2 * self.blocks.len() {
            self.blocks.shrink_to_fit();
        }
        grown + self.buffer_bytes() - before
    }

    /// Joins a block with a neighbour if both together fill at most three quarters of one. Returns by how many bytes the entries
    /// have grown.
    fn join_blocks(&mut self, number: usize) -> isize {
        let are_short = |first: &usize| {
            self.blocks
                .get(*first..first + 2)
                .is_some_and(|pair| pair[0].len() + pair[1].len() <= BLOCK * 3 / 4)
        };
        let Some(first) = [number.saturating_sub(1), number].into_iter().find(are_short) else { return 0 };
        let (second, mut moved) = (self.blocks.remove(first + 1), Entries::default());
        let count = second.decode(&mut moved.documents, &mut moved.codes);
        self.len -= count as u32;
        let append = |entries: &mut Entries| {
            (0..count).for_each(|at| entries.insert(moved.documents[at], moved.codes[at]))
        };
        self.change(first, append) - second.heap_bytes() as isize
    }

    /// The block that has the document or would take it; after the last one, the tail.
    fn block_of(&self, document: u32) -> usize {
        self.blocks.partition_point(|block| block.last < document)
    }

    /// Returns by how many bytes the blocks' entries have grown.
    fn change(&mut self, number: usize, change: impl FnOnce(&mut Entries)) -> isize {
        let mut entries = Entries::default();
        let Some(block) = self.blocks.get_mut(number) else {
            entries.count = self.decode_tail(&mut entries.documents, &mut entries.codes);
            let count = entries.count;
            change(&mut entries);
            self.len = self.len + entries.count as u32 - count as u32;
            self.tail.clear();
            (self.tail_last, self.tail_count) = (0, 0);
            (0..entries.count).for_each(|at| self.push_to_tail(entries.documents[at], entries.codes[at]));
            return self.pack_tail();
        };
        let before = block.heap_bytes() as isize;
        entries.count = block.decode(&mut entries.documents, &mut entries.codes);
        let count = entries.count;
        change(&mut entries);
        self.len = self.len + entries.count as u32 - count as u32;
        if entries.count == 0 {
            self.blocks.remove(number);
            return -before;
        }
        if entries.count <= BLOCK {
            *block = entries.pack(0..entries.count);
            return block.heap_bytes() as isize - before;
        }
        let half = BLOCK / 2;
        let (first, second) = (entries.pack(0..half), entries.pack(half..entries.count));
        let after = (first.heap_bytes() + second.heap_bytes()) as isize;
        *block = first;
        self.blocks.insert(number + 1, second);
        after - before
    }

    #[inline]
    fn push_to_tail(&mut self, document: u32, code: u32) {
        // The tail grows by a quarter, not by the double: most words have few documents.
        if self.tail.capacity() - self.tail.len() < 6 {
            let len = self.tail.len();
            // A word with full blocks is frequent, and will fill its tail soon.
            let more = if self.blocks.is_empty() { 6 + len / 4 } else { 32 + len / 2 };
            self.tail.reserve_exact(allocation_bytes(len + more) - len);
        }
        let distance = u64::from(document - self.tail_last);
        put_varint(&mut self.tail, distance << 1 | u64::from(code == PLAIN));
        if code != PLAIN {
            put_varint(&mut self.tail, u64::from(code));
        }
        self.tail_last = document;
        self.tail_count += 1;
    }

    /// Makes a full tail a block. Returns the bytes of its entries.
    fn pack_tail(&mut self) -> isize {
        if (self.tail_count as usize) < BLOCK {
            return 0;
        }
        let mut entries = Entries::default();
        entries.count = self.decode_tail(&mut entries.documents, &mut entries.codes);
        let capacity = self.blocks.capacity();
        if self.blocks.len() == capacity {
            self.blocks.reserve_exact(1 + capacity / 4);
        }
        self.blocks.push(entries.pack(0..entries.count));
        self.tail = Vec::new();
        (self.tail_last, self.tail_count) = (0, 0);
        self.blocks.last().map_or(0, Block::heap_bytes) as isize
    }

    fn decode_tail(&self, documents: &mut [u32], codes: &mut [u32]) -> usize {
        let (mut at, mut document, mut count) = (0, 0, 0);
        while at < self.tail.len() {
            let word = take_varint(&self.tail, &mut at);
            document += (word >> 1) as u32;
            documents[count] = document;
            codes[count] = if word & 1 == 0 { take_varint(&self.tail, &mut at) as u32 } else { PLAIN };
            count += 1;
        }
        count
    }
}
