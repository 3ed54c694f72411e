//! A hash map by client id that finds the most recently changed entry without hashing.
//!
//! Reading a request, executing it and sending its reply look up the same client about seven times in a row.

use std::hash::BuildHasher;

use foldhash::fast::FixedState;
use hashbrown::HashTable;

use crate::session::ClientId;

#[derive(Default)]
pub(super) struct ClientMap<V> {
    table: HashTable<(ClientId, V)>,
    /// Where `get_mut` last found an entry. This is only a hint, since the entry may have gone or moved.
    recent_bucket: usize,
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

    #[inline]
    pub fn get(&self, id: ClientId) -> Option<&V> {
        self.table.get_bucket(self.bucket_of(id)?).map(|(_, value)| value)
    }

    #[inline]
    pub fn get_mut(&mut self, id: ClientId) -> Option<&mut V> {
        self.recent_bucket = self.bucket_of(id)?;
        self.table.get_bucket_mut(self.recent_bucket).map(|(_, value)| value)
    }

    pub fn len(&self) -> usize {
        self.table.len()
    }

    pub fn is_empty(&self) -> bool {
        self.table.is_empty()
    }

    #[inline]
    fn bucket_of(&self, id: ClientId) -> Option<usize> {
        match self.table.get_bucket(self.recent_bucket) {
            Some((recent, _)) if *recent == id => Some(self.recent_bucket),
            _ => self.search(id),
        }
    }

    #[inline(never)]
    fn search(&self, id: ClientId) -> Option<usize> {
        self.table.find_bucket_index(hash(id), |(other, _)| *other == id)
    }
}
