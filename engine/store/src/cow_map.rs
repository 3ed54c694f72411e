//! An ordered map whose clones are cheap: a list of shared chunks, each a sorted list of pairs. A write
//! copies the chunk that it changes if a clone shares it, so clones do not change with the original.

use std::sync::Arc;

use crate::allocation::{Buffer, arc_bytes, reserve_to_class, shrink_if_sparse};
use crate::defrag::Defrag;

/// Most pairs in a chunk.
const CHUNK_PAIRS_MAX: usize = 128;

/// An ordered map that is copied on write.
#[derive(Clone, Debug)]
pub struct CowMap<K, V> {
    /// No chunk is empty, and all keys of a chunk are smaller than those of the next.
    chunks: Vec<Arc<Vec<(K, V)>>>,
    len: usize,
    /// Memory of all chunks.
    chunk_bytes: usize,
}

/// The location of a pair, or the one at which it would be inserted.
#[derive(Clone, Copy)]
struct Location {
    chunk: usize,
    index: usize,
}

impl<K: Ord + Copy, V: Clone> CowMap<K, V> {
    pub fn new() -> CowMap<K, V> {
        CowMap { chunks: Vec::new(), len: 0, chunk_bytes: 0 }
    }

    pub fn len(&self) -> usize {
        self.len
    }

    pub fn get(&self, key: K) -> Option<&V> {
        let location = self.find(key).ok()?;
        Some(&self.chunks[location.chunk][location.index].1)
    }

    pub fn get_mut(&mut self, key: K) -> Option<&mut V> {
        let location = self.find(key).ok()?;
        Some(&mut self.chunk_mut(location.chunk)[location.index].1)
    }

    pub fn first(&self) -> Option<(K, &V)> {
        let (key, value) = self.chunks.first()?.first()?;
        Some((*key, value))
    }

    pub fn last(&self) -> Option<(K, &V)> {
        let (key, value) = self.chunks.last()?.last()?;
        Some((*key, value))
    }

    pub fn last_mut(&mut self) -> Option<&mut V> {
        let chunk = self.chunks.len().checked_sub(1)?;
        self.chunk_mut(chunk).last_mut().map(|(_, value)| value)
    }

    /// Sets the value of a key; returns the old one.
    pub fn insert(&mut self, key: K, value: V) -> Option<V> {
        let location = match self.find(key) {
            Ok(location) => {
                return Some(std::mem::replace(&mut self.chunk_mut(location.chunk)[location.index].1, value));
            }
            Err(location) => location,
        };
        self.len += 1;
        let Some(chunk) = self.chunks.get(location.chunk) else {
            self.insert_chunk(0, vec![(key, value)]);
            return None;
        };
        let Location { chunk: mut number, mut index } = location;
        if chunk.len() == CHUNK_PAIRS_MAX {
            if index == chunk.len() && number + 1 == self.chunks.len() {
                // Keys mostly arrive in order, so full chunks are not split.
                self.insert_chunk(number + 1, vec![(key, value)]);
                return None;
            }
            let upper = self.resize_chunk(number, |chunk| {
                let upper = chunk.split_off(CHUNK_PAIRS_MAX / 2);
                chunk.shrink_to_fit();
                upper
            });
            self.insert_chunk(number + 1, upper);
            if index > CHUNK_PAIRS_MAX / 2 {
                (number, index) = (number + 1, index - CHUNK_PAIRS_MAX / 2);
            }
        }
        self.resize_chunk(number, |chunk| {
            reserve_to_class(chunk, 1);
            chunk.insert(index, (key, value));
        });
        None
    }

    pub fn remove(&mut self, key: K) -> Option<V> {
        let location = self.find(key).ok()?;
        self.len -= 1;
        let (_, value) = self.resize_chunk(location.chunk, |chunk| {
            let removed = chunk.remove(location.index);
            shrink_if_sparse(chunk);
            removed
        });
        if self.chunks[location.chunk].is_empty() {
            self.chunk_bytes -= chunk_bytes(&self.chunks.remove(location.chunk));
            shrink_if_sparse(&mut self.chunks);
        }
        Some(value)
    }

    /// Removes a chunk; returns false if there is none.
    pub fn drop_chunk(&mut self) -> bool {
        let Some(chunk) = self.chunks.pop() else { return false };
        self.len -= chunk.len();
        self.chunk_bytes -= chunk_bytes(&chunk);
        true
    }

    /// `value` moves what a value points to.
    pub(crate) fn defragment(&mut self, defrag: &mut Defrag, mut value: impl FnMut(&mut V, &mut Defrag)) {
        defrag.vec(&mut self.chunks);
        defrag.each(&mut self.chunks, |chunk, defrag| {
            defrag.shared(chunk, |chunk, defrag| {
                defrag.vec(chunk);
                if std::mem::needs_drop::<V>() {
                    defrag.each(chunk, |(_, it), defrag| value(it, defrag));
                }
            });
        });
    }

    /// Number of chunks, for iterating in steps.
    pub fn chunks_len(&self) -> usize {
        self.chunks.len()
    }

    pub fn chunk(&self, index: usize) -> &[(K, V)] {
        &self.chunks[index]
    }

    /// The pairs in order.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = (K, &V)> + Clone {
        self.chunks.iter().flat_map(|chunk| chunk.iter()).map(|(key, value)| (*key, value))
    }

    /// The pairs from `key` on, in order.
    pub fn from(&self, key: K) -> impl Iterator<Item = (K, &V)> + Clone {
        let (Ok(location) | Err(location)) = self.find(key);
        self.pairs_from(location)
    }

    /// The first pair with a key of at least `key`.
    pub fn at_or_after(&self, key: K) -> Option<(K, &V)> {
        self.from(key).next()
    }

    /// The pairs from the largest key that is at most `key`; from the first one if there is none.
    pub fn iter_from_floor(&self, key: K) -> impl Iterator<Item = (K, &V)> + Clone {
        let location = match self.find(key) {
            Ok(location) => location,
            Err(location) => self.before(location).unwrap_or(location),
        };
        self.pairs_from(location)
    }

    /// The pairs in reverse order, from the largest key that is at most `key`.
    pub fn rev_from(&self, key: K) -> impl Iterator<Item = (K, &V)> + Clone {
        let end = match self.find(key) {
            Ok(location) => Location { index: location.index + 1, ..location },
            Err(location) => location,
        };
        let (whole, rest) = self.chunks.split_at(end.chunk.min(self.chunks.len()));
        let partial = rest.first().map_or(&[][..], |chunk| &chunk[..end.index]);
        let pairs = partial.iter().rev().chain(whole.iter().rev().flat_map(|chunk| chunk.iter().rev()));
        pairs.map(|(key, value)| (*key, value))
    }

    /// Memory on the heap, without what the values point to.
    pub fn heap_bytes(&self) -> usize {
        self.chunks.buffer_bytes() + self.chunk_bytes
    }

    fn pairs_from(&self, location: Location) -> impl Iterator<Item = (K, &V)> + Clone {
        let rest = self.chunks.get(location.chunk..).unwrap_or_default();
        let pairs = rest.iter().flat_map(|chunk| chunk.iter()).skip(location.index);
        pairs.map(|(key, value)| (*key, value))
    }

    fn before(&self, location: Location) -> Option<Location> {
        match location.index.checked_sub(1) {
            Some(index) => Some(Location { index, ..location }),
            None => {
                let chunk = location.chunk.checked_sub(1)?;
                Some(Location { chunk, index: self.chunks[chunk].len() - 1 })
            }
        }
    }

    /// The location of a key, or the one at which it would be inserted; a key after all others belongs to the
    /// last chunk.
    fn find(&self, key: K) -> Result<Location, Location> {
        let Some((last, _)) = self.last() else { return Err(Location { chunk: 0, index: 0 }) };
        if key > last {
            let chunk = self.chunks.len() - 1;
            return Err(Location { chunk, index: self.chunks[chunk].len() });
        }
        let chunk = self.chunks.partition_point(|chunk| chunk.last().is_some_and(|(last, _)| *last < key));
        let location = |index| Location { chunk, index };
        self.chunks[chunk].binary_search_by(|(other, _)| other.cmp(&key)).map(location).map_err(location)
    }

    fn chunk_mut(&mut self, number: usize) -> &mut [(K, V)] {
        if Arc::get_mut(&mut self.chunks[number]).is_none() {
            // The copy has no spare capacity.
            self.resize_chunk(number, |_| ());
        }
        Arc::make_mut(&mut self.chunks[number]).as_mut_slice()
    }

    fn resize_chunk<R>(&mut self, number: usize, change: impl FnOnce(&mut Vec<(K, V)>) -> R) -> R {
        self.chunk_bytes -= chunk_bytes(&self.chunks[number]);
        let chunk = Arc::make_mut(&mut self.chunks[number]);
        let result = change(chunk);
        self.chunk_bytes += chunk_bytes(chunk);
        result
    }

    fn insert_chunk(&mut self, number: usize, chunk: Vec<(K, V)>) {
        self.chunk_bytes += chunk_bytes(&chunk);
        reserve_to_class(&mut self.chunks, 1);
        self.chunks.insert(number, Arc::new(chunk));
    }
}

fn chunk_bytes<T>(chunk: &Vec<T>) -> usize {
    arc_bytes(size_of::<Vec<T>>()) + chunk.buffer_bytes()
}

impl<K: Ord + Copy, V: Clone + PartialEq> PartialEq for CowMap<K, V> {
    fn eq(&self, other: &CowMap<K, V>) -> bool {
        self.len == other.len && self.iter().eq(other.iter())
    }
}

impl<K: Ord + Copy, V: Clone> Default for CowMap<K, V> {
    fn default() -> CowMap<K, V> {
        CowMap::new()
    }
}
