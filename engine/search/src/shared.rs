//! Containers whose clones share their parts until one of them writes. A long query reads such a clone of an index.

use std::hash::BuildHasher;
use std::ops::{Index, IndexMut};
use std::sync::Arc;

use foldhash::fast::FixedState;
use hashbrown::HashTable;

/// CowVec that a write copies together.
const CHUNK: usize = 512;
const TABLE_PARTS: usize = 128;

/// Values by their numbers.
#[derive(Clone, Debug)]
pub struct CowVec<T> {
    /// All chunks are full, except the last one.
    chunks: Vec<Arc<Vec<T>>>,
    len: usize,
}

impl<T> Default for CowVec<T> {
    fn default() -> CowVec<T> {
        CowVec { chunks: Vec::new(), len: 0 }
    }
}

impl<T: Clone> CowVec<T> {
    pub fn len(&self) -> usize {
        self.len
    }

    #[inline]
    pub fn get(&self, number: u32) -> Option<&T> {
        self.chunks.get(number as usize / CHUNK)?.get(number as usize % CHUNK)
    }

    /// Copies the cells with these numbers. The loop has no other work, so the processor fetches many of them at once.
    #[inline]
    pub fn gather(&self, numbers: &[u32], absent: T, into: &mut [T]) {
        let (mut chunk, mut cells) = (usize::MAX, &[][..]);
        for (number, place) in numbers.iter().zip(into) {
            if chunk != *number as usize / CHUNK {
                chunk = *number as usize / CHUNK;
                cells = self.chunks.get(chunk).map_or(&[], |cells| cells);
            }
            *place = cells.get(*number as usize % CHUNK).unwrap_or(&absent).clone();
        }
    }

    /// Returns the number of the cell.
    pub fn push(&mut self, cell: T) -> u32 {
        if self.len.is_multiple_of(CHUNK) {
            self.chunks.push(Arc::default());
        }
        Arc::make_mut(&mut self.chunks[self.len / CHUNK]).push(cell);
        self.len += 1;
        self.len as u32 - 1
    }

    pub fn pop(&mut self) -> Option<T> {
        let cell = Arc::make_mut(self.chunks.last_mut()?).pop();
        self.len -= 1;
        self.chunks.truncate(self.len.div_ceil(CHUNK));
        cell
    }

    /// Stores a cell under a free number, or behind all others. Returns its number.
    pub fn place(&mut self, free: Option<u32>, cell: T) -> u32 {
        let Some(number) = free else { return self.push(cell) };
        self[number] = cell;
        number
    }

    /// Adds copies of `empty` until there is a cell with this number.
    pub fn reach(&mut self, number: u32, empty: T) -> &mut T {
        while self.len <= number as usize {
            self.push(empty.clone());
        }
        &mut self[number]
    }

    /// Frees the last chunk. False if there was none.
    pub fn free_part(&mut self) -> bool {
        self.chunks.pop().map(|chunk| self.len -= chunk.len()).is_some()
    }
}

impl<T> Index<u32> for CowVec<T> {
    type Output = T;

    #[inline]
    fn index(&self, number: u32) -> &T {
        &self.chunks[number as usize / CHUNK][number as usize % CHUNK]
    }
}

impl<T: Clone> IndexMut<u32> for CowVec<T> {
    #[inline]
    fn index_mut(&mut self, number: u32) -> &mut T {
        &mut Arc::make_mut(&mut self.chunks[number as usize / CHUNK])[number as usize % CHUNK]
    }
}

/// Numbers by the hashes of their texts. The caller keeps the texts, and `text_of` reads them.
#[derive(Clone, Default)]
pub struct CowHashMap {
    /// Empty before the first insertion.
    parts: Vec<Arc<HashTable<u32>>>,
}

fn hash_of(text: &[u8]) -> u64 {
    FixedState::default().hash_one(text)
}

/// A table uses the lowest and the highest bits of a hash.
fn part_of(hash: u64) -> usize {
    (hash >> 40) as usize % TABLE_PARTS
}

impl CowHashMap {
    pub fn find<'t>(&self, text: &[u8], text_of: impl Fn(u32) -> &'t [u8]) -> Option<u32> {
        let hash = hash_of(text);
        self.parts.get(part_of(hash))?.find(hash, |number| text_of(*number) == text).copied()
    }

    pub fn insert<'t>(&mut self, number: u32, text_of: impl Fn(u32) -> &'t [u8]) {
        if self.parts.is_empty() {
            self.parts.resize(TABLE_PARTS, Arc::default());
        }
        let hash = hash_of(text_of(number));
        let part = Arc::make_mut(&mut self.parts[part_of(hash)]);
        part.insert_unique(hash, number, |other| hash_of(text_of(*other)));
    }

    pub fn remove(&mut self, number: u32, text: &[u8]) {
        let hash = hash_of(text);
        let part = Arc::make_mut(&mut self.parts[part_of(hash)]);
        if let Ok(entry) = part.find_entry(hash, |other| *other == number) {
            entry.remove();
        }
    }
}

/// Numbers in the order of their texts. The caller keeps the texts, and `text_of` reads them.
#[derive(Clone, Default, Debug)]
pub struct CowOrderedMap {
    /// No block is empty.
    blocks: Vec<Arc<Vec<u32>>>,
}

impl CowOrderedMap {
    pub fn iter(&self) -> impl Iterator<Item = u32> + '_ {
        self.iter_from((0, 0))
    }

    /// The numbers from a result of [`CowOrderedMap::place_of`] on.
    pub fn iter_from(&self, (block, at): (usize, usize)) -> impl Iterator<Item = u32> + '_ {
        self.blocks[block..].iter().flat_map(|block| block.iter()).skip(at).copied()
    }

    /// The block that has a text or would take it, and the place there.
    pub fn place_of<'t>(&self, text: &[u8], text_of: impl Fn(u32) -> &'t [u8]) -> (usize, usize) {
        let block = self.blocks.partition_point(|block| text_of(block[0]) <= text).saturating_sub(1);
        let numbers = self.blocks.get(block).map_or(&[][..], |numbers| numbers);
        (block, numbers.partition_point(|number| text_of(*number) < text))
    }

    pub fn insert<'t>(&mut self, number: u32, text_of: impl Fn(u32) -> &'t [u8]) {
        let (block, at) = self.place_of(text_of(number), text_of);
        if self.blocks.is_empty() {
            self.blocks.push(Arc::default());
        }
        let numbers = Arc::make_mut(&mut self.blocks[block]);
        numbers.insert(at, number);
        if numbers.len() == CHUNK {
            let rest = numbers.split_off(CHUNK / 2);
            self.blocks.insert(block + 1, Arc::new(rest));
        }
    }

    pub fn remove<'t>(&mut self, number: u32, text_of: impl Fn(u32) -> &'t [u8]) {
        let (block, at) = self.place_of(text_of(number), text_of);
        Arc::make_mut(&mut self.blocks[block]).remove(at);
        if self.blocks[block].is_empty() {
            self.blocks.remove(block);
        }
    }
}
