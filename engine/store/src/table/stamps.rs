//! Stamps: a record may carry a number of 48 bits besides its value, which costs the other records nothing. A hash keeps
//! the expiry time of a field there. An index of the stamps can name a record by its short fingerprint instead of its key.

use super::Table;

/// The bits of a key's hash that select its chunk, and its tag there. Different keys may have the same.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Fingerprint(pub [u8; Fingerprint::BYTES]);

impl Fingerprint {
    pub const BYTES: usize = 5;

    fn of(hash: u64) -> Fingerprint {
        let [first, second, third, fourth, .., tag] = hash.to_le_bytes();
        Fingerprint([first, second, third, fourth, tag])
    }

    /// A hash that leads to the same chunk and tag as the key's own.
    fn hash(self) -> u64 {
        let [first, second, third, fourth, tag] = self.0;
        u64::from_le_bytes([first, second, third, fourth, 0, 0, 0, tag])
    }
}

impl Table {
    pub fn fingerprint(&self, key: &[u8]) -> Fingerprint {
        Fingerprint::of(self.hasher.hash(key))
    }

    /// The stamp of a record, if that exists and has one.
    pub fn stamp(&self, key: &[u8]) -> Option<u64> {
        let hash = self.hasher.hash(key);
        let chunk = self.chunk(self.number(hash));
        chunk.stamp(chunk.find(hash, key)?)
    }

    /// Sets or removes the stamp of a record, which keeps it when its value changes. Returns the old stamp, or `None`
    /// if the record does not exist.
    pub fn replace_stamp(&mut self, key: &[u8], stamp: Option<u64>) -> Option<Option<u64>> {
        let hash = self.hasher.hash(key);
        let number = self.number(hash);
        let index = self.chunk(number).find(hash, key)?;
        let old = self.chunk(number).stamp(index);
        if old != stamp {
            self.change(number, |chunk| chunk.set_stamp(index, stamp));
        }
        Some(old)
    }

    /// The keys that have this fingerprint and this stamp. There is seldom more than one.
    pub fn stamped_keys(&self, fingerprint: Fingerprint, stamp: u64) -> impl Iterator<Item = &[u8]> {
        let hash = fingerprint.hash();
        let chunk = self.chunk(self.number(hash));
        std::iter::successors(chunk.next_with_tag(hash, 0), move |index| chunk.next_with_tag(hash, index + 1))
            .filter(move |index| chunk.stamp(*index) == Some(stamp))
            .map(|index| chunk.record(index).key)
            .filter(move |key| self.fingerprint(key) == fingerprint)
    }
}
