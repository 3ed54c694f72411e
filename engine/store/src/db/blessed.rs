//! The keys that must not be evicted (BLESS), so that they are counted and listed without a walk over all others.

use xxhash_rust::xxh3::xxh3_64;

use super::Db;
use crate::entry::Entry;
use crate::hash_position::POSITION_END;
use crate::zset::Tree;

#[derive(Default)]
pub(super) struct BlessedIndex {
    /// Each key with its position in a scan as its score, which is the same on all servers.
    pub keys: Tree,
    /// How many of them have an expiry time.
    volatile: usize,
}

impl BlessedIndex {
    /// Lists the entry if it is blessed.
    #[inline]
    pub fn insert(&mut self, entry: &Entry) {
        if entry.is_blessed() {
            self.keys.insert(position(entry), entry.key());
            self.volatile += usize::from(entry.expire_at().is_some());
        }
    }

    #[inline]
    pub fn remove(&mut self, entry: &Entry) {
        if entry.is_blessed() {
            self.keys.remove(position(entry), entry.key());
            self.volatile -= usize::from(entry.expire_at().is_some());
        }
    }
}

#[cold]
fn position(entry: &Entry) -> f64 {
    (xxh3_64(entry.key()) % POSITION_END) as f64
}

impl Db {
    pub fn blessed_len(&self) -> usize {
        self.stats.blessed.keys.len()
    }

    /// Number of keys that are not blessed; with `volatile_only`, of those that have an expiry time.
    pub fn evictable_len(&self, volatile_only: bool) -> usize {
        match volatile_only {
            true => self.volatile_len() - self.stats.blessed.volatile,
            false => self.len() - self.blessed_len(),
        }
    }

    /// About `count` blessed keys from `cursor` on, and the cursor to continue with; zero at the end.
    pub fn scan_blessed(&self, cursor: u64, count: usize) -> (Vec<Vec<u8>>, u64) {
        let (mut found, mut last) = (Vec::new(), cursor);
        let keys = &self.stats.blessed.keys;
        let first = keys.partition_point(|position, _| (position as u64) < cursor);
        for (position, key) in keys.range(first..keys.len(), false) {
            if found.len() >= count && position as u64 != last {
                return (found, position as u64);
            }
            found.push(key.to_vec());
            last = position as u64;
        }
        (found, 0)
    }
}
