//! Rows of equal length, numbered without gaps, in chunks that clones share until one of them writes.

use std::sync::Arc;

use crate::Defrag;
use crate::allocation::{Buffer, allocation_bytes, arc_bytes};

/// A chunk is copied as a whole, while a client waits.
const CHUNK_BYTES_MAX: usize = 64 * 1024;
/// A full chunk should leave at most this part of its size class unused.
const UNUSED_DIVISOR: usize = 32;

#[derive(Clone)]
pub struct Chunked<T> {
    /// All chunks are full, except the last one. None is empty.
    chunks: Vec<Arc<Vec<T>>>,
    /// Cells of a row.
    width: usize,
    /// Rows of a full chunk.
    rows: usize,
    /// `u64::MAX / rows`. Multiplying is faster than dividing.
    reciprocal: u64,
    len: usize,
}

impl<T: Clone> Chunked<T> {
    /// No rows of `width` cells, of which a chunk holds at most `rows_max`.
    pub fn of_width(width: usize, rows_max: usize) -> Chunked<T> {
        let row_bytes = (width * size_of::<T>()).max(1);
        let most = (CHUNK_BYTES_MAX / row_bytes).clamp(1, rows_max);
        let fills = |rows: &usize| {
            allocation_bytes(rows * row_bytes) - rows * row_bytes <= rows * row_bytes / UNUSED_DIVISOR
        };
        let rows = (most.div_ceil(2)..=most).rfind(fills).unwrap_or(most);
        Chunked { chunks: Vec::new(), width, rows, reciprocal: u64::MAX / rows as u64, len: 0 }
    }

    pub fn len(&self) -> usize {
        self.len
    }

    pub fn width(&self) -> usize {
        self.width
    }

    /// Memory on the heap; shared memory counts for each owner.
    pub fn heap_bytes(&self) -> usize {
        let Some(last) = self.chunks.last() else { return self.chunks.buffer_bytes() };
        self.chunks.buffer_bytes()
            + self.chunks.len() * arc_bytes(size_of::<Vec<T>>())
            + (self.chunks.len() - 1) * allocation_bytes(self.rows * self.width * size_of::<T>())
            + allocation_bytes(size_of_val::<[T]>(last))
    }

    /// Moves its allocations. `move_cells` moves those of a chunk's cells.
    pub fn defragment(&mut self, defrag: &mut Defrag, mut move_cells: impl FnMut(&mut [T], &mut Defrag)) {
        defrag.vec(&mut self.chunks);
        defrag.each(&mut self.chunks, |chunk, defrag| {
            if let Some(cells) = defrag.arc(chunk) {
                defrag.vec(cells);
                move_cells(cells, defrag);
            }
        });
    }

    /// The chunk of a row, and its cells there.
    #[inline]
    fn locate(&self, number: u32) -> (usize, std::ops::Range<usize>) {
        let chunk = ((u128::from(number) + 1).wrapping_mul(u128::from(self.reciprocal)) >> 64) as usize;
        let start = (number as usize).wrapping_sub(chunk.wrapping_mul(self.rows)).wrapping_mul(self.width);
        (chunk, start..start.wrapping_add(self.width))
    }

    #[inline]
    pub fn row(&self, number: u32) -> &[T] {
        let (chunk, cells) = self.locate(number);
        &self.chunks[chunk][cells]
    }

    pub fn row_mut(&mut self, number: u32) -> &mut [T] {
        let (chunk, cells) = self.locate(number);
        &mut Arc::make_mut(&mut self.chunks[chunk])[cells]
    }

    /// How many cells the size class of so many holds.
    fn capacity_for(cells: usize) -> usize {
        allocation_bytes(cells * size_of::<T>()) / size_of::<T>().max(1)
    }

    pub fn push(&mut self, row: Vec<T>) {
        assert_eq!(row.len(), self.width, "all rows have the same width");
        if self.len.is_multiple_of(self.rows) {
            self.chunks.push(Arc::default());
        }
        let chunk = Arc::make_mut(self.chunks.last_mut().expect("there is a chunk with room"));
        chunk.reserve_exact(Self::capacity_for(chunk.len() + self.width).saturating_sub(chunk.len()));
        chunk.extend(row);
        self.len += 1;
    }

    /// Removes a row. The last one takes its number.
    pub fn swap_remove(&mut self, number: u32) {
        let chunk = Arc::make_mut(self.chunks.last_mut().expect("the row exists"));
        let moved = chunk.split_off(chunk.len() - self.width);
        chunk.shrink_to(Self::capacity_for(chunk.len()));
        self.len -= 1;
        if self.len.is_multiple_of(self.rows) {
            self.chunks.pop();
        }
        if (number as usize) < self.len {
            self.row_mut(number).iter_mut().zip(moved).for_each(|(cell, moved)| *cell = moved);
        }
    }

    /// Frees a chunk; returns false if there is none left. For freeing everything in steps.
    pub fn pop_chunk(&mut self) -> bool {
        self.chunks.pop().is_some()
    }
}
