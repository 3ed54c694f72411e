//! The links of all nodes on the lowest level of the graph, in chunks that clones share until one of them
//! writes.
//!
//! ```text
//! chunk := row*              of up to 62 nodes
//! row   := links:u32 (node:u32)* unused:u32*
//! ```
//! The rows of a chunk are as wide as its longest one needs, so that memory follows the number of links that
//! there are, not the number that there may be.

use std::sync::Arc;

use crate::Defrag;
use crate::allocation::{Buffer, arc_bytes};

/// With the usual 32 links and their count, so many rows fill a size class.
const CHUNK_ROWS: usize = 62;
/// A row grows by at least this many links.
const GROWTH_LINKS: usize = 8;
/// Memory of a chunk besides its cells.
const CHUNK_OVERHEAD_BYTES: usize = arc_bytes(size_of::<Chunk>());

#[derive(Clone, Default)]
pub(super) struct Links {
    /// All chunks are full, except the last one. None is empty.
    chunks: Vec<Arc<Chunk>>,
    len: usize,
    heap_bytes: usize,
}

#[derive(Clone)]
struct Chunk {
    /// Cells of a row.
    width: usize,
    cells: Vec<u32>,
}

impl Links {
    /// Memory on the heap; shared memory counts for each owner.
    pub fn heap_bytes(&self) -> usize {
        self.heap_bytes + self.chunks.buffer_bytes()
    }

    pub fn defragment(&mut self, defrag: &mut Defrag) {
        defrag.vec(&mut self.chunks);
        defrag.each(&mut self.chunks, |chunk, defrag| {
            if let Some(chunk) = defrag.arc(chunk) {
                defrag.vec(&mut chunk.cells);
            }
        });
    }

    /// The nodes that a node is linked with.
    #[inline]
    pub fn of(&self, node: u32) -> &[u32] {
        self.chunks[node as usize / CHUNK_ROWS].row(node as usize % CHUNK_ROWS)
    }

    /// Begins to load the links of a node. Asking for them would wait for their count.
    #[inline]
    pub fn prefetch(&self, node: u32) {
        let Chunk { width, cells } = &*self.chunks[node as usize / CHUNK_ROWS];
        crate::cpu_cache::prefetch(&cells[node as usize % CHUNK_ROWS * width..][..*width]);
    }

    /// Adds a node without links.
    pub fn push(&mut self) {
        if self.len.is_multiple_of(CHUNK_ROWS) {
            self.chunks.push(Arc::new(Chunk { width: 1, cells: Vec::new() }));
            self.heap_bytes += CHUNK_OVERHEAD_BYTES;
        }
        self.change(self.len, |chunk, _| {
            let wanted = chunk.cells.len() + chunk.width;
            if wanted > chunk.cells.capacity() {
                let rows = chunk.cells.len() / chunk.width;
                let room = (1 + rows / 4).min(CHUNK_ROWS - rows);
                chunk.cells.reserve_exact(room * chunk.width);
            }
            chunk.cells.resize(wanted, 0);
        });
        self.len += 1;
    }

    pub fn add(&mut self, node: u32, linked: u32) {
        self.change(node as usize, |chunk, row| {
            let links = chunk.row(row).len();
            if links + 1 == chunk.width {
                chunk.widen();
            }
            let start = row * chunk.width;
            chunk.cells[start + links + 1] = linked;
            chunk.cells[start] += 1;
        });
    }

    pub fn remove(&mut self, node: u32, linked: u32) {
        self.change(node as usize, |chunk, row| {
            let (start, links) = (row * chunk.width, chunk.row(row));
            let at = links.iter().position(|other| *other == linked).expect("links are mutual");
            let last = links.len() - 1;
            chunk.cells.swap(start + 1 + at, start + 1 + last);
            chunk.cells[start] -= 1;
        });
    }

    /// Replaces the number of a linked node, which has changed.
    pub fn renumber(&mut self, node: u32, from: u32, to: u32) {
        self.change(node as usize, |chunk, row| {
            let at = chunk.row(row).iter().position(|other| *other == from).expect("links are mutual");
            chunk.cells[row * chunk.width + 1 + at] = to;
        });
    }

    /// Removes a node without links. The last node takes its number.
    pub fn swap_remove(&mut self, node: u32) {
        let last = self.len - 1;
        let moved = self.of(last as u32).to_vec();
        self.change(last, |chunk, row| chunk.cells.truncate(row * chunk.width));
        self.len = last;
        if last.is_multiple_of(CHUNK_ROWS) {
            let emptied = self.chunks.pop().expect("the last node had a chunk");
            self.heap_bytes -= emptied.heap_bytes() + CHUNK_OVERHEAD_BYTES;
        }
        if (node as usize) < last {
            moved.into_iter().for_each(|linked| self.add(node, linked));
        }
    }

    /// Frees a chunk; returns false if there is none left. For freeing everything in steps.
    pub fn pop_chunk(&mut self) -> bool {
        self.chunks.pop().is_some()
    }

    /// Changes the chunk of a node, which is copied first if a clone shares it, and updates the memory size.
    fn change(&mut self, node: usize, change: impl FnOnce(&mut Chunk, usize)) {
        let chunk = &mut self.chunks[node / CHUNK_ROWS];
        // Computed before the chunk is copied, since the copy may have less spare capacity.
        let before = chunk.heap_bytes();
        let chunk = Arc::make_mut(chunk);
        change(chunk, node % CHUNK_ROWS);
        self.heap_bytes = self.heap_bytes + chunk.heap_bytes() - before;
    }
}

impl Chunk {
    fn heap_bytes(&self) -> usize {
        self.cells.buffer_bytes()
    }

    #[inline]
    fn row(&self, number: usize) -> &[u32] {
        let row = &self.cells[number * self.width..(number + 1) * self.width];
        &row[1..=row[0] as usize]
    }

    fn widen(&mut self) {
        let width = self.width + GROWTH_LINKS.max(self.width / 4);
        let rows = self.cells.len() / self.width;
        let mut cells = Vec::with_capacity(rows * width);
        for row in self.cells.chunks_exact(self.width) {
            cells.extend_from_slice(row);
            cells.resize(cells.len() + width - self.width, 0);
        }
        *self = Chunk { width, cells };
    }
}
