//! The documents that have a word or a tag, in blocks that are changed in place.
//!
//! An entry is a document's number and a code, which tells how often the word is in which fields. A full block has 128
//! entries: the distances between the numbers, then the codes, each with as many bits as the largest needs. The last
//! entries are in a tail of bytes, which grows.

mod block;
mod cursor;

pub use block::BLOCK;
use block::{Block, Entries};
pub use cursor::{Cursor, END};

/// The code that needs no byte in a tail. Frequent codes should be low.
pub const PLAIN: u32 = 0;

#[derive(Clone, Default, Debug)]
pub struct Postings {
    len: u32,
    tail_last: u32,
    tail_count: u32,
    blocks: Vec<Block>,
    /// `varint(distance << 1 | plain)`, then the code unless the entry is plain.
    tail: Vec<u8>,
}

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
        self.blocks.capacity() * size_of::<Block>()
            + self.blocks.iter().map(Block::heap_bytes).sum::<usize>()
            + self.tail.capacity()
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
        let block = self.block_of(document);
        if block == self.blocks.len() && (document > self.tail_last || self.tail_count == 0) {
            let before = self.tail.capacity();
            self.push_to_tail(document, code);
            self.len += 1;
            let grown = self.tail.capacity() as isize - before as isize;
            return grown + self.pack_tail();
        }
        self.change(block, |entries| entries.insert(document, code))
    }

    /// Removes a document that is in the list. Returns by how many bytes the list has grown.
    pub fn remove(&mut self, document: u32) -> isize {
        self.change(self.block_of(document), |entries| entries.remove(document))
    }

    /// The block that has the document or would take it; after the last one, the tail.
    fn block_of(&self, document: u32) -> usize {
        self.blocks.partition_point(|block| block.last < document)
    }

    fn change(&mut self, number: usize, change: impl FnOnce(&mut Entries)) -> isize {
        let mut entries = Entries::default();
        let tail_before = self.tail.capacity() as isize;
        let Some(block) = self.blocks.get_mut(number) else {
            entries.count = self.decode_tail(&mut entries.documents, &mut entries.codes);
            let count = entries.count;
            change(&mut entries);
            self.len = self.len + entries.count as u32 - count as u32;
            self.tail.clear();
            (self.tail_last, self.tail_count) = (0, 0);
            (0..entries.count).for_each(|at| self.push_to_tail(entries.documents[at], entries.codes[at]));
            let grown = self.tail.capacity() as isize - tail_before;
            return grown + self.pack_tail();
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
        let capacity = self.blocks.capacity();
        self.blocks.insert(number + 1, second);
        after - before + ((self.blocks.capacity() - capacity) * size_of::<Block>()) as isize
    }

    fn push_to_tail(&mut self, document: u32, code: u32) {
        // The tail grows by a quarter, not by the double: most words have few documents.
        if self.tail.capacity() - self.tail.len() < 6 {
            self.tail.reserve_exact(6 + self.tail.len() / 4);
        }
        let distance = u64::from(document - self.tail_last);
        put_varint(&mut self.tail, distance << 1 | u64::from(code == PLAIN));
        if code != PLAIN {
            put_varint(&mut self.tail, u64::from(code));
        }
        self.tail_last = document;
        self.tail_count += 1;
    }

    /// Makes a full tail a block.
    fn pack_tail(&mut self) -> isize {
        if (self.tail_count as usize) < BLOCK {
            return 0;
        }
        let mut entries = Entries::default();
        entries.count = self.decode_tail(&mut entries.documents, &mut entries.codes);
        let (capacity, tail) = (self.blocks.capacity(), self.tail.capacity() as isize);
        if self.blocks.len() == capacity {
            self.blocks.reserve_exact(1 + capacity / 4);
        }
        self.blocks.push(entries.pack(0..entries.count));
        self.tail = Vec::new();
        (self.tail_last, self.tail_count) = (0, 0);
        let table = ((self.blocks.capacity() - capacity) * size_of::<Block>()) as isize;
        table + self.blocks.last().map_or(0, Block::heap_bytes) as isize - tail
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
