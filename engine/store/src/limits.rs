//! The sizes at which collections change their encoding, from redis.conf, and the seed of their hash tables.
//! A keyspace has one [`EncodingLimits`]; every function that changes a collection takes it as an argument.

use crate::table::SeededHasher;

/// The limits of all data types, with the defaults of redis.conf.
#[derive(Clone, Debug)]
pub struct EncodingLimits {
    pub hasher: SeededHasher,
    /// `hash-max-listpack-entries`, `hash-max-listpack-value`
    pub hash_listpack_entries_max: usize,
    pub hash_listpack_value_bytes_max: usize,
    /// `list-max-listpack-size`: elements per node; negative: one of five sizes in bytes.
    pub list_node_size: i32,
    /// `list-compress-depth`: the nodes at each end of a list that are not compressed; zero: none is compressed.
    pub list_compress_depth: u32,
    /// `set-max-intset-entries`, `set-max-listpack-entries`, `set-max-listpack-value`
    pub set_intset_entries_max: usize,
    pub set_listpack_entries_max: usize,
    pub set_listpack_value_bytes_max: usize,
    /// `zset-max-listpack-entries`, `zset-max-listpack-value`
    pub zset_listpack_entries_max: usize,
    pub zset_listpack_value_bytes_max: usize,
    /// `stream-node-max-bytes`, `stream-node-max-entries`; zero: no limit
    pub stream_node_bytes_max: usize,
    pub stream_node_entries_max: usize,
}

impl EncodingLimits {
    /// The defaults, with this seed for hash tables.
    pub fn seeded(seed: u64) -> EncodingLimits {
        EncodingLimits {
            hasher: SeededHasher::seeded(seed),
            hash_listpack_entries_max: 512,
            hash_listpack_value_bytes_max: 64,
            list_node_size: -2,
            list_compress_depth: 0,
            set_intset_entries_max: 512,
            set_listpack_entries_max: 128,
            set_listpack_value_bytes_max: 64,
            zset_listpack_entries_max: 128,
            zset_listpack_value_bytes_max: 64,
            stream_node_bytes_max: 4096,
            stream_node_entries_max: 100,
        }
    }
}
