//! Active defragmentation: values move their small allocations to new ones, a slice at a time.
//!
//! Without its thread cache, jemalloc serves a request from the oldest slab that has room. So when every allocation of
//! a size class has moved once, the oldest slabs are full and the others are free. No allocation has to be asked where
//! it lies, and the move needs no extra memory.
//!
//! A move changes an address and nothing else: capacities stay, so the accounting of memory stays. Whatever a clone
//! shares is left where it is.
//!
//! A value offers `defragment(&mut self, &mut Defrag)`. That function names its allocations, and goes through
//! anything that can be long with [`Defrag::each`], which stops when the slice is used up and resumes there.
#![allow(unsafe_code)]

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use squall_base::allocation::{SLAB_ALLOCATION_BYTES_MAX, allocation_bytes, arc_bytes, btree_bytes};

use crate::types::ModuleValue;

/// Copying this many bytes counts as much work as visiting one allocation.
const BYTES_PER_UNIT: usize = 512;
/// A B-tree is built again in one step.
const REBUILT_PAIRS_MAX: usize = 1_000;

/// A set of the size classes that lie in slabs.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct SizeClasses(u64);

impl SizeClasses {
    pub const ALL: SizeClasses = SizeClasses(u64::MAX);

    pub fn insert(&mut self, bytes: usize) {
        self.0 |= Self::bit(bytes);
    }

    pub fn is_empty(self) -> bool {
        self.0 == 0
    }

    #[inline]
    fn bit(bytes: usize) -> u64 {
        match allocation_bytes(bytes) {
            class @ 1..=128 => 1 << (class / 16),
            class @ 129..=SLAB_ALLOCATION_BYTES_MAX => {
                let doubling = class.ilog2();
                1 << (8 + 4 * (doubling as usize - 7) + (class >> (doubling - 2) & 3))
            }
            _ => 0,
        }
    }
}

/// One pass over the data.
#[derive(Debug, Default)]
pub struct Defrag {
    classes: SizeClasses,
    /// Units of work left in this slice.
    work: usize,
    /// Where the last slice stopped: the number of a part at each level, the outermost last.
    path: Vec<usize>,
    /// Parts of the current level that lie behind.
    passed: usize,
    is_stopped: bool,
    pub moves: Moves,
}

/// What a pass has done, for INFO.
#[derive(Clone, Copy, Debug, Default)]
pub struct Moves {
    /// Allocations that were moved, and that were left in place.
    pub hits: u64,
    pub misses: u64,
    /// Keys of which something was moved, and the others.
    pub key_hits: u64,
    pub key_misses: u64,
}

impl Moves {
    pub fn add(&mut self, more: Moves) {
        self.hits += more.hits;
        self.misses += more.misses;
        self.key_hits += more.key_hits;
        self.key_misses += more.key_misses;
    }
}

impl Defrag {
    /// A pass that moves the allocations of these classes.
    pub fn of(classes: SizeClasses) -> Defrag {
        Defrag { classes, ..Defrag::default() }
    }

    /// Begins a slice. A unit of work is about one small allocation.
    pub fn grant(&mut self, work: usize) {
        self.work = work;
    }

    pub fn has_work_left(&self) -> bool {
        self.work > 0
    }

    /// Visits one value, from where the last call stopped. False if it needs another slice.
    pub fn resume(&mut self, visit: impl FnOnce(&mut Defrag)) -> bool {
        self.passed = 0;
        visit(self);
        self.spend(1);
        let is_done = !std::mem::take(&mut self.is_stopped);
        if is_done {
            self.path.clear();
        }
        is_done
    }

    /// Visits parts while the slice lasts. Calls may be nested, and may follow each other. `parts` has to skip
    /// quickly, as the iterators of slices and ranges do. If parts come or go between slices, some are visited twice
    /// or not at all, which is harmless.
    pub fn each<I: IntoIterator<IntoIter: ExactSizeIterator>>(
        &mut self,
        parts: I,
        mut visit: impl FnMut(I::Item, &mut Defrag),
    ) {
        let parts = parts.into_iter();
        let (first, end) = (self.passed, self.passed + parts.len());
        self.passed = end;
        if self.is_stopped || self.path.last().is_some_and(|&resumed| resumed >= end) {
            return;
        }
        let start = self.path.pop().unwrap_or(first).max(first);
        for (number, part) in (start..).zip(parts.skip(start - first)) {
            if self.work == 0 && self.path.is_empty() {
                self.is_stopped = true;
            } else {
                self.passed = 0;
                visit(part, self);
            }
            if self.is_stopped {
                self.path.push(number);
                return;
            }
            self.path.clear();
            self.spend(1);
        }
        self.passed = end;
    }

    /// Whether an allocation of this size is to move now. Counts the work.
    #[inline]
    pub fn wants(&mut self, bytes: usize) -> bool {
        // While a path is followed, everything on the way was visited in an earlier slice.
        if bytes == 0 || self.is_stopped || !self.path.is_empty() {
            return false;
        }
        let is_wanted = self.classes.0 & SizeClasses::bit(bytes) != 0;
        if is_wanted {
            self.moves.hits += 1;
            self.spend(1 + bytes / BYTES_PER_UNIT);
        } else {
            self.moves.misses += 1;
        }
        is_wanted
    }

    pub fn vec<T>(&mut self, buffer: &mut Vec<T>) {
        if self.wants(buffer.capacity() * size_of::<T>()) {
            let mut moved = Vec::with_capacity(buffer.capacity());
            moved.append(buffer);
            *buffer = moved;
        }
    }

    pub fn deque<T>(&mut self, buffer: &mut VecDeque<T>) {
        if self.wants(buffer.capacity() * size_of::<T>()) {
            let mut moved = VecDeque::with_capacity(buffer.capacity());
            moved.append(buffer);
            *buffer = moved;
        }
    }

    pub fn string(&mut self, text: &mut String) {
        if self.wants(text.capacity()) {
            let mut moved = String::with_capacity(text.capacity());
            moved.push_str(text);
            *text = moved;
        }
    }

    pub fn boxed_slice<T>(&mut self, slice: &mut Box<[T]>) {
        let mut buffer = std::mem::take(slice).into_vec();
        self.vec(&mut buffer);
        *slice = buffer.into_boxed_slice();
    }

    /// For a buffer that is no part of a larger one.
    pub fn bytes(&mut self, bytes: &mut Bytes) {
        if bytes.is_unique() && self.wants(bytes.len()) {
            *bytes = Bytes::copy_from_slice(bytes);
        }
    }

    pub fn arc_slice<T: Clone>(&mut self, slice: &mut Arc<[T]>) {
        if Arc::get_mut(slice).is_some() && self.wants(arc_bytes(size_of_val::<[T]>(slice))) {
            *slice = Arc::from(&slice[..]);
        }
    }

    pub fn boxed<T>(&mut self, boxed: &mut Box<T>) {
        if self.wants(size_of::<T>()) {
            // SAFETY: the box is read out and a new one is written in its place, so the content has one owner at
            // the end. Nothing in between unwinds: a failed allocation aborts.
            unsafe { std::ptr::write(boxed, Box::new(*std::ptr::read(boxed))) }
        }
    }

    /// Moves the allocation of an `Arc`, and returns its content to go on with. `None` if a clone shares it.
    pub fn arc<'a, T>(&mut self, arc: &'a mut Arc<T>) -> Option<&'a mut T> {
        Arc::get_mut(arc)?;
        if self.wants(arc_bytes(size_of::<T>())) {
            // SAFETY: as in `boxed`. The `Arc` is unique, so `try_unwrap` succeeds; otherwise it is put back.
            unsafe {
                let moved = Arc::try_unwrap(std::ptr::read(arc)).map_or_else(|shared| shared, Arc::new);
                std::ptr::write(arc, moved);
            }
        }
        Arc::get_mut(arc)
    }

    /// Builds a small map again, which moves its nodes. `key` moves what a key points to. A large map stays.
    pub fn btree<K: Ord, V>(&mut self, map: &mut BTreeMap<K, V>, mut key: impl FnMut(&mut K, &mut Defrag)) {
        let node_bytes = btree_bytes::<K, V>(map.len().min(1));
        if map.len() > REBUILT_PAIRS_MAX || self.is_stopped || !self.path.is_empty() {
            return;
        }
        self.wants(node_bytes);
        self.spend(map.len());
        // One by one, so that the nodes are as full as `btree_bytes` assumes.
        for (mut moved, value) in std::mem::take(map) {
            key(&mut moved, self);
            map.insert(moved, value);
        }
    }

    /// Moves an `Arc` and what its content points to, unless a clone shares it.
    pub fn shared<T>(&mut self, arc: &mut Arc<T>, content: impl FnOnce(&mut T, &mut Defrag)) {
        if let Some(unshared) = self.arc(arc) {
            content(unshared, self);
        }
    }

    /// Moves the box of a module's value.
    pub(crate) fn module(&mut self, value: &mut Box<dyn ModuleValue>) {
        if self.wants(size_of_val::<dyn ModuleValue>(&**value)) {
            // SAFETY: as in `boxed`; `reboxed` only allocates.
            unsafe { std::ptr::write(value, std::ptr::read(value).reboxed()) }
        }
    }

    /// Counts a key when its last part is visited. `hits` is the count from before.
    pub(crate) fn count_key(&mut self, hits: u64) {
        if !self.is_stopped {
            *if self.moves.hits > hits { &mut self.moves.key_hits } else { &mut self.moves.key_misses } += 1;
        }
    }

    #[inline]
    fn spend(&mut self, units: usize) {
        self.work = self.work.saturating_sub(units);
    }
}
