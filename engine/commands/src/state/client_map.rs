//! A hash map by client id that finds the most recently used entry without hashing.
//!
//! Reading a request, executing it and sending its reply look up the same client about seven times in a row.

use std::cell::Cell;
use std::hash::BuildHasher;

use foldhash::fast::FixedState;
use hashbrown::HashTable;

use crate::session::ClientId;

#[derive(Default)]
pub(super) struct ClientMap<V> {
    table: HashTable<(ClientId, V)>,
    /// Where the last search found an entry. This is only a hint, since the entry may have gone or moved.
    recent_bucket: Cell<usize>,
}

fn hash(id: ClientId) -> u64 {
    FixedState::default().hash_one(id)
}

impl<V> ClientMap<V> {
    /// Adds an entry for an id that has none.
    pub fn insert(&mut self, id: ClientId, value: V) {
        assert!(self.get(id).is_none(), "client ids are never reused");
        self.table.insert_unique(hash(id), (id, value), |(other, _)| hash(*other));
    }

    pub fn remove(&mut self, id: ClientId) -> Option<V> {
        let entry = self.table.find_entry(hash(id), |(other, _)| *other == id).ok()?;
        let ((_, value), _) = entry.remove();
        Some(value)
    }

    #[inline(always)]
    pub fn get(&self, id: ClientId) -> Option<&V> {
        self.recent(id).or_else(|| self.search(id))
    }

    #[inline(always)]
    pub fn get_mut(&mut self, id: ClientId) -> Option<&mut V> {
        // This leaves the hint at the entry.
        self.get(id)?;
        self.table.get_bucket_mut(self.recent_bucket.get()).map(|(_, value)| value)
    }

    pub fn values(&self) -> impl Iterator<Item = &V> {
        self.table.iter().map(|(_, value)| value)
    }

    pub fn len(&self) -> usize {
        self.table.len()
    }

    pub fn is_empty(&self) -> bool {
        self.table.is_empty()
    }

    /// The value of `id`, if the hint points to its entry.
    #[inline(always)]
    fn recent(&self, id: ClientId) -> Option<&V> {
        match self.table.get_bucket(self.recent_bucket.get()) {
            Some((recent, value)) if *recent == id => Some(value),
            _ => None,
        }
    }

    /// Finds the value of `id` by its hash, and points the hint to its entry.
    #[inline(never)]
    fn search(&self, id: ClientId) -> Option<&V> {
        let bucket = self.table.find_bucket_index(hash(id), |(other, _)| *other == id)?;
        self.recent_bucket.set(bucket);
        self.table.get_bucket(bucket).map(|(_, value)| value)
    }
}
