//! The hashes with expiring fields and the sets with expiring members, in the order of their first expiry time.

use squall_clock::UnixMs;

use super::Db;
use crate::zset::Tree;

/// Their keys, each with the time at which its first field expires as its score.
#[derive(Default)]
pub(super) struct FieldExpiryIndex(pub Tree);

impl FieldExpiryIndex {
    /// Adds a hash whose first field expires at this time.
    #[inline]
    pub fn insert(&mut self, at: Option<UnixMs>, key: &[u8]) {
        if let Some(at) = at {
            self.0.insert(at.0 as f64, key);
        }
    }

    /// Removes a hash whose first field expires at this time.
    #[inline]
    pub fn remove(&mut self, at: Option<UnixMs>, key: &[u8]) {
        if let Some(at) = at {
            let known = self.0.remove(at.0 as f64, key);
            assert!(known, "a hash with expiring fields is listed");
        }
    }
}

impl Db {
    /// Number of hashes and sets with elements that expire.
    pub fn expiring_collections_len(&self) -> usize {
        self.stats.expiring_fields.0.len()
    }

    /// The keys with expired fields.
    pub fn keys_with_expired_fields(&self, now: UnixMs) -> impl Iterator<Item = &[u8]> {
        self.stats.expiring_fields.0.iter().take_while(move |(at, _)| *at as u64 <= now.0).map(|(_, key)| key)
    }
}
