//! Where a key lies: its partition, its hash within the partition, and its position in the order of SCAN.
//!
//! ```text
//! position (46 bits, in a cursor):   | partition | top bits of the hash |
//! hash within the partition (64 bits): | directory bits ... | tag (16) | 8 |
//! ```
//! The location of a key depends only on the key and the seed, not on other keys. So a position stays valid
//! while the database grows and shrinks.
//!
//! Cursors have 46 bits, so that programs can keep them as floating-point numbers, and Lua's `tostring`,
//! which writes 14 digits, does not change them. Keys with the same position are always returned together.

use std::hash::Hasher;

use foldhash::SharedSeed;
use foldhash::quality::FoldHasher;

use crate::{SLOT_COUNT, Slot, slot_of};

/// One past the last position of a key in a database.
pub const POSITION_END: u64 = 1 << POSITION_BITS;
pub(crate) const POSITION_BITS: u32 = 46;
pub const FINGERPRINT_BITS: u32 = 17;

/// Tells the orders of different hash seeds apart in a cursor. It is never zero, which starts a scan.
pub fn seed_fingerprint(seed: u64) -> u64 {
    seed % ((1 << FINGERPRINT_BITS) - 1) + 1
}

/// How a database divides its keys into partitions.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Partitioning {
    /// 256 partitions by hash, without cluster mode.
    ByHash,
    /// One partition per hash slot, so that the keys of a slot can be counted, listed, moved or deleted.
    BySlot,
    /// As `ByHash`, and all keys belong to this slot, whatever their names are.
    InSlot(Slot),
}

impl Partitioning {
    pub fn bits(self) -> u32 {
        match self {
            Partitioning::ByHash | Partitioning::InSlot(_) => 8,
            Partitioning::BySlot => SLOT_COUNT.ilog2(),
        }
    }

    pub fn count(self) -> usize {
        1 << self.bits()
    }
}

/// The location of one key.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct KeyLocation {
    pub partition: usize,
    /// The top bits select the segment.
    pub hash: u64,
}

impl KeyLocation {
    /// A part of the hash that is compared before the key. No directory uses these bits.
    pub fn tag(self) -> u16 {
        (self.hash >> 8) as u16
    }

    pub fn hash_and_tag(self) -> (u64, u16) {
        (self.hash, self.tag())
    }
}

/// Computes the locations of keys.
#[derive(Clone)]
pub struct KeyLocator {
    partitioning: Partitioning,
    seed: u64,
    shared: SharedSeed,
}

impl KeyLocator {
    pub fn seeded(partitioning: Partitioning, seed: u64) -> KeyLocator {
        KeyLocator { partitioning, seed, shared: SharedSeed::from_u64(seed) }
    }

    pub fn partitioning(&self) -> Partitioning {
        self.partitioning
    }

    #[inline]
    pub fn locate(&self, key: &[u8]) -> KeyLocation {
        let mut hasher = FoldHasher::with_seed(self.seed, &self.shared);
        hasher.write(key);
        let hash = hasher.finish();
        match self.partitioning {
            Partitioning::ByHash | Partitioning::InSlot(_) => {
                KeyLocation { partition: (hash >> 56) as usize, hash: hash.rotate_left(8) }
            }
            Partitioning::BySlot => KeyLocation { partition: slot_of(key).index(), hash },
        }
    }

    /// The position of a location.
    pub fn position(&self, partition: usize, hash: u64) -> u64 {
        let bits = POSITION_BITS - self.partitioning.bits();
        (partition as u64) << bits | hash >> (u64::BITS - bits)
    }

    /// The partition and the lowest hash of a position.
    pub fn at_position(&self, position: u64) -> (usize, u64) {
        let bits = POSITION_BITS - self.partitioning.bits();
        ((position >> bits) as usize, position << (u64::BITS - bits))
    }
}
