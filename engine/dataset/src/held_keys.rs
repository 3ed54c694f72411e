//! The keys that a request across shards holds. They neither expire nor are evicted, or a watched key could vanish between
//! its check and the part that relies on it.

use xxhash_rust::xxh3::xxh3_64;

use crate::Dataset;

/// What stands for a key in a claim, in whichever database.
pub fn name_of_key(key: &[u8]) -> u64 {
    xxh3_64(key)
}

impl Dataset {
    #[inline]
    pub fn is_held_key(&self, db: usize, key: &[u8]) -> bool {
        self.cross_shard.is_active()
            && self.cross_shard.keeps(self.slot_of_key(db, key).number(), name_of_key(key))
    }
}
