//! Probabilistic types. They set the same bits as RedisBloom, so their RDB data can be exchanged.
//!
//! - `bloom`, `cuckoo`: filters, which have false positives but no false negatives. A cuckoo filter can also delete;
//! - `count_min`: how often items were counted; `top_k`: which ones were counted most;
//! - `t_digest`: the distribution of numbers; `quantiles`: queries on it;
//! - `chunks`: copying filters piece by piece; `pages`: sparse copy-on-write memory for all types; `murmur`: the hash
//!   functions; `logarithm`: the logarithm of C libraries.

pub(crate) mod bloom;
mod chunks;
pub(crate) mod count_min;
pub(crate) mod cuckoo;
mod logarithm;
mod murmur;
mod pages;
mod pages_reader;
mod quantiles;
pub(crate) mod t_digest;
pub(crate) mod top_k;

pub use bloom::{BloomFilter, BloomFull, BloomLayer, Growth};
pub use chunks::BadChunk;
pub use count_min::{CountMinSketch, MergeOverflow};
pub use cuckoo::{CuckooFilter, CuckooFull, CuckooOptions};
pub use quantiles::Quantiles;
pub use t_digest::TDigest;
pub use top_k::TopK;

/// No part of a value may be larger, because strings in RDB files are not.
const BYTES_MAX: u64 = u32::MAX as u64;

/// A value would be larger than it may be.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct TooLarge;
