//! How much memory an allocation takes: its size, rounded up to a size class of jemalloc.
//!
//! This is arithmetic and never asks the allocator, so `maxmemory` evicts the same keys on every machine.

use std::collections::VecDeque;

/// Smaller allocations share slabs with others of their class. Larger ones have pages of their own.
pub const SLAB_ALLOCATION_BYTES_MAX: usize = 14 * 1024;

/// The size class for `len` bytes: 8, multiples of 16 up to 128, and then four classes per doubling.
#[inline]
pub const fn allocation_bytes(len: usize) -> usize {
    match len {
        0..=8 => len.next_multiple_of(8),
        9..=128 => (len + 15) & !15,
        _ => {
            let step = 1 << ((len - 1).ilog2() - 2);
            len.saturating_add(step - 1) & !(step - 1)
        }
    }
}

/// The allocation of a `Box<T>`.
pub const fn box_bytes<T>() -> usize {
    allocation_bytes(size_of::<T>())
}

/// The allocation of an `Arc` or `Rc` whose content has `len` bytes.
#[inline]
pub const fn arc_bytes(len: usize) -> usize {
    allocation_bytes(2 * size_of::<usize>() + len.next_multiple_of(8))
}

/// The nodes of a `BTreeMap` with `len` pairs. An estimate: nodes hold up to eleven pairs, and about seven on average.
pub const fn btree_bytes<K, V>(len: usize) -> usize {
    let leaf = 11 * (size_of::<K>() + size_of::<V>()) + 16;
    match len {
        0 => 0,
        1..=11 => allocation_bytes(leaf),
        12..=77 => (len + 2) / 7 * allocation_bytes(leaf) + allocation_bytes(leaf + 12 * 8),
        // One node in eight has children.
        _ => len.div_ceil(7) * (7 * allocation_bytes(leaf) + allocation_bytes(leaf + 12 * 8)) / 8,
    }
}

/// The share of one pair in a large `BTreeMap`.
pub const fn btree_pair_bytes<K, V>() -> usize {
    btree_bytes::<K, V>(700) / 700
}

/// Makes room for `more` elements, and no more than fills the size class. For buffers of a few KiB at most.
#[inline]
pub fn reserve_to_class<T>(buffer: &mut Vec<T>, more: usize) {
    let wanted = buffer.len() + more;
    if wanted > buffer.capacity() {
        grow_to(buffer, allocation_bytes(wanted * size_of::<T>()) / size_of::<T>());
    }
}

/// Gives a buffer exactly this capacity, unless it has as much already.
#[inline(never)]
pub fn grow_to<T>(buffer: &mut Vec<T>, capacity: usize) {
    if capacity <= buffer.capacity() {
        return;
    }
    if capacity * size_of::<T>() > SLAB_ALLOCATION_BYTES_MAX {
        return buffer.reserve_exact(capacity - buffer.len());
    }
    // An allocation in a slab cannot grow beyond its class in place. `realloc` would move it too, but only after looking
    // up its size in the allocator's tables, which misses the cache in a large dataset.
    let mut grown = Vec::with_capacity(capacity);
    grown.append(buffer);
    *buffer = grown;
}

/// Gives back the capacity of a buffer that is less than half full.
#[inline]
pub fn shrink_if_sparse<T>(buffer: &mut Vec<T>) {
    if buffer.len() * 2 < buffer.capacity() {
        buffer.shrink_to(allocation_bytes(buffer.len() * 5 / 4 * size_of::<T>()) / size_of::<T>());
    }
}

/// A buffer with one allocation.
pub trait Buffer {
    /// Memory of that allocation, without what its elements point to.
    fn buffer_bytes(&self) -> usize;
}

impl<T> Buffer for Vec<T> {
    #[inline]
    fn buffer_bytes(&self) -> usize {
        allocation_bytes(self.capacity() * size_of::<T>())
    }
}

impl<T> Buffer for VecDeque<T> {
    #[inline]
    fn buffer_bytes(&self) -> usize {
        allocation_bytes(self.capacity() * size_of::<T>())
    }
}

impl<T> Buffer for Box<[T]> {
    #[inline]
    fn buffer_bytes(&self) -> usize {
        allocation_bytes(size_of_val::<[T]>(self))
    }
}

impl<T> Buffer for std::sync::Arc<[T]> {
    #[inline]
    fn buffer_bytes(&self) -> usize {
        arc_bytes(size_of_val::<[T]>(self))
    }
}

impl Buffer for String {
    #[inline]
    fn buffer_bytes(&self) -> usize {
        allocation_bytes(self.capacity())
    }
}
