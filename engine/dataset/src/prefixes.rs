//! The prefixes of the keys that a broadcasting client tracks.

use std::collections::BTreeSet;
use std::ops::Bound::{Included, Unbounded};

use bytes::Bytes;

/// None of them begins with another one. So the only one that a key can begin with is the last one that is not greater.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Prefixes {
    /// The sum of their lengths. It comes first, so that most comparisons end with it.
    bytes: usize,
    sorted: BTreeSet<Bytes>,
}

impl Prefixes {
    pub fn len(&self) -> usize {
        self.sorted.len()
    }

    pub fn is_empty(&self) -> bool {
        self.sorted.is_empty()
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    pub fn iter(&self) -> impl Iterator<Item = &Bytes> {
        self.sorted.iter()
    }

    /// The prefix overlaps with none of these.
    pub fn insert(&mut self, prefix: Bytes) {
        self.bytes += prefix.len();
        self.sorted.insert(prefix);
    }

    /// The prefix that a key begins with.
    pub(crate) fn of_key(&self, key: &[u8]) -> Option<&Bytes> {
        let before = self.sorted.range::<[u8], _>((Unbounded, Included(key))).next_back();
        before.filter(|prefix| key.starts_with(prefix))
    }

    /// The first one that begins with `prefix`, or that `prefix` begins with.
    pub fn overlapping(&self, prefix: &[u8]) -> Option<&Bytes> {
        let after = self.sorted.range::<[u8], _>((Included(prefix), Unbounded)).next();
        self.of_key(prefix).or(after.filter(|longer| longer.starts_with(prefix)))
    }
}
