//! Containers whose clones share their parts until one of them writes. A long query reads such a clone of an index.

use std::hash::BuildHasher;
use std::ops::{Index, IndexMut};
use std::sync::Arc;

use foldhash::fast::FixedState;
use hashbrown::HashTable;
use squall_store::Defrag;
use squall_store::allocation::{Buffer, allocation_bytes, arc_bytes};
use squall_store::short_bytes::bytes_equal;

/// Cells that a write copies together.
const CHUNK: usize = 512;
const TABLE_PARTS: usize = 128;

/// Memory of a chunk with so many cells. It does not depend on whether a query has made a write copy the chunk.
fn chunk_bytes<T>(cells: usize) -> usize {
    arc_bytes(size_of::<Vec<T>>()) + allocation_bytes(cells.next_power_of_two() * size_of::<T>())
}

/// Makes room for one more cell, by doubling.
fn reserve_cell<T>(cells: &mut Vec<T>) {
    cells.reserve_exact((cells.len() + 1).next_power_of_two() - cells.len());
}

fn defragment_chunks<T>(
    chunks: &mut Vec<Arc<Vec<T>>>,
    defrag: &mut Defrag,
    mut move_cells: impl FnMut(&mut [T], &mut Defrag),
) {
    defrag.vec(chunks);
    defrag.each(chunks, |chunk, defrag| {
        if let Some(cells) = defrag.arc(chunk) {
            defrag.vec(cells);
            move_cells(cells, defrag);
        }
    });
}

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

    /// Memory on the heap, without what the cells point to.
    pub fn heap_bytes(&self) -> usize {
        let rest = self.len % CHUNK;
        self.chunks.buffer_bytes()
            + self.len / CHUNK * chunk_bytes::<T>(CHUNK)
            + usize::from(rest > 0) * chunk_bytes::<T>(rest)
    }

    pub fn defragment(&mut self, defrag: &mut Defrag) {
        defragment_chunks(&mut self.chunks, defrag, |_, _| {});
    }

    /// The same for cells with allocations of their own.
    pub fn defragment_each(&mut self, defrag: &mut Defrag, mut move_cell: impl FnMut(&mut T, &mut Defrag)) {
        defragment_chunks(&mut self.chunks, defrag, |cells, defrag| defrag.each(cells, &mut move_cell));
    }

    pub fn last(&self) -> Option<&T> {
        self.chunks.last()?.last()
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
        let cells = Arc::make_mut(&mut self.chunks[self.len / CHUNK]);
        reserve_cell(cells);
        cells.push(cell);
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

/// Takes out a cell, and adds its number to the free ones. These share one empty cell.
pub fn vacate<T: Default>(cells: &mut CowVec<Arc<T>>, free: &mut CowVec<u32>, number: u32) -> Arc<T> {
    let empty = free.last().map(|free| Arc::clone(&cells[*free])).unwrap_or_default();
    free.push(number);
    std::mem::replace(&mut cells[number], empty)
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
    len: usize,
}

fn hash_of(text: &[u8]) -> u64 {
    FixedState::default().hash_one(text)
}

/// A table uses the lowest and the highest bits of a hash.
fn part_of(hash: u64) -> usize {
    (hash >> 40) as usize % TABLE_PARTS
}

impl CowHashMap {
    /// Memory on the heap. An estimate from the length, since the capacity of a table depends on the processor.
    pub fn heap_bytes(&self) -> usize {
        let table = |len: usize| {
            let buckets = (len * 8).div_ceil(7).next_power_of_two().max(4);
            arc_bytes(size_of::<HashTable<u32>>()) + allocation_bytes(buckets * (size_of::<u32>() + 1) + 16)
        };
        self.parts.buffer_bytes() + self.len.min(TABLE_PARTS) * table(self.len.div_ceil(TABLE_PARTS))
    }

    pub fn defragment(&mut self, defrag: &mut Defrag) {
        defrag.each(&mut self.parts, |part, defrag| {
            if let Some(table) = defrag.arc(part)
                && defrag.wants(table.allocation_size())
            {
                *table = table.clone();
            }
        });
    }

    /// The number that [`CowHashMap::find`] most likely gives, without a look at a text. Only for prefetching.
    #[inline]
    pub fn guess(&self, text: &[u8]) -> Option<u32> {
        let hash = hash_of(text);
        self.parts.get(part_of(hash))?.find(hash, |_| true).copied()
    }

    pub fn find<'t>(&self, text: &[u8], text_of: impl Fn(u32) -> &'t [u8]) -> Option<u32> {
        let hash = hash_of(text);
        self.parts.get(part_of(hash))?.find(hash, |number| bytes_equal(text_of(*number), text)).copied()
    }

    pub fn insert<'t>(&mut self, number: u32, text_of: impl Fn(u32) -> &'t [u8]) {
        if self.parts.is_empty() {
            self.parts.resize(TABLE_PARTS, Arc::default());
        }
        let hash = hash_of(text_of(number));
        let part = Arc::make_mut(&mut self.parts[part_of(hash)]);
        part.insert_unique(hash, number, |other| hash_of(text_of(*other)));
        self.len += 1;
    }

    /// `text_of` has to know the texts of the other numbers.
    pub fn remove<'t>(&mut self, number: u32, text: &[u8], text_of: impl Fn(u32) -> &'t [u8]) {
        let hash = hash_of(text);
        let part = Arc::make_mut(&mut self.parts[part_of(hash)]);
        if let Ok(entry) = part.find_entry(hash, |other| *other == number) {
            entry.remove();
            self.len -= 1;
        }
        if part.capacity() > 3 * part.len() {
            part.shrink_to_fit(|other| hash_of(text_of(*other)));
        }
    }
}

/// Numbers in the order of their texts. The caller keeps the texts, and `text_of` reads them.
#[derive(Clone, Default, Debug)]
pub struct CowOrderedMap {
    /// No block is empty.
    blocks: Vec<Arc<Vec<u32>>>,
    block_bytes: usize,
}

impl CowOrderedMap {
    pub fn heap_bytes(&self) -> usize {
        self.blocks.buffer_bytes() + self.block_bytes
    }

    pub fn defragment(&mut self, defrag: &mut Defrag) {
        defragment_chunks(&mut self.blocks, defrag, |_, _| {});
    }

    /// Changes a block, and fits its capacity to its length.
    fn change<R>(&mut self, block: usize, change: impl FnOnce(&mut Vec<u32>) -> R) -> R {
        let bytes = |numbers: &[u32]| usize::from(!numbers.is_empty()) * chunk_bytes::<u32>(numbers.len());
        let numbers = Arc::make_mut(&mut self.blocks[block]);
        self.block_bytes -= bytes(numbers);
        let result = change(numbers);
        numbers.shrink_to(numbers.len().next_power_of_two());
        self.block_bytes += bytes(numbers);
        result
    }

    /// The numbers in order, in blocks of which none is empty.
    pub fn blocks(&self) -> &[Arc<Vec<u32>>] {
        &self.blocks
    }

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
        let rest = self.change(block, |numbers| {
            reserve_cell(numbers);
            numbers.insert(at, number);
            (numbers.len() == CHUNK).then(|| numbers.split_off(CHUNK / 2))
        });
        if let Some(rest) = rest {
            self.block_bytes += chunk_bytes::<u32>(rest.len());
            self.blocks.insert(block + 1, Arc::new(rest));
        }
    }

    pub fn remove<'t>(&mut self, number: u32, text_of: impl Fn(u32) -> &'t [u8]) {
        let (block, at) = self.place_of(text_of(number), text_of);
        self.change(block, |numbers| numbers.remove(at));
        if self.blocks[block].is_empty() {
            self.blocks.remove(block);
        }
    }
}
