//! The memory of all indexes. With `maxmemory` every write asks for it, so only those that have changed are counted anew.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};

use squall_store::allocation::{allocation_bytes, arc_bytes};

use super::HeldIndex;
use crate::index::Index;

#[derive(Clone, Default)]
pub(super) struct Sizes {
    /// The sum of [`HeldIndex::bytes`], and the names of the indexes in which that is `None`.
    counted_bytes: Cell<usize>,
    uncounted: RefCell<BTreeSet<Vec<u8>>>,
}

impl Sizes {
    pub fn add(&mut self, name: &[u8]) {
        self.uncounted.get_mut().insert(name.to_vec());
    }

    pub fn remove(&mut self, held: &HeldIndex) {
        *self.counted_bytes.get_mut() -= held.bytes.get().unwrap_or(0);
        self.uncounted.get_mut().remove(&held.index.definition.name);
    }

    /// To be called before an index changes.
    pub fn note_change(&mut self, held: &HeldIndex) {
        if let Some(bytes) = held.bytes.take() {
            *self.counted_bytes.get_mut() -= bytes;
            self.add(&held.index.definition.name);
        }
    }

    pub fn total_bytes(&self, indexes: &BTreeMap<Vec<u8>, HeldIndex>) -> usize {
        while let Some(name) = self.uncounted.borrow_mut().pop_first() {
            let held = &indexes[&name];
            let bytes =
                allocation_bytes(name.len()) + arc_bytes(size_of::<Index>()) + held.index.heap_bytes();
            held.bytes.set(Some(bytes));
            self.counted_bytes.set(self.counted_bytes.get() + bytes);
        }
        self.counted_bytes.get()
    }
}
