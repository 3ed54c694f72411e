//! The hash function for keys of collections. It is seeded, so that clients cannot choose keys with equal hashes.

use std::hash::Hasher;

use foldhash::SharedSeed;
use foldhash::quality::FoldHasher;

/// A seeded hash function.
#[derive(Clone, Debug)]
pub struct SeededHasher {
    seed: u64,
    shared: SharedSeed,
}

impl SeededHasher {
    pub fn seeded(seed: u64) -> SeededHasher {
        SeededHasher { seed, shared: SharedSeed::from_u64(seed) }
    }

    pub(super) fn seed(&self) -> u64 {
        self.seed
    }

    #[inline]
    pub fn hash(&self, bytes: &[u8]) -> u64 {
        let mut hasher = FoldHasher::with_seed(self.seed, &self.shared);
        hasher.write(bytes);
        hasher.finish()
    }
}
