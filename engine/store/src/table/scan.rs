//! Scans a table in steps, between which the table may change, or the client may reach another server.
//!
//! ```text
//! cursor (46 bits):  | position (29) | fingerprint of the hash seed (17) |
//! ```
//! A scan visits the hashes in the order of their reversed bits. In that order each chunk is a range, and splitting divides
//! the range, so a position stays valid while the table grows and shrinks.
//!
//! After a failover, a restart or a move of its slot, the collection may have another seed, and so another order. A cursor
//! with another fingerprint therefore starts the scan again. That repeats records, as a scan may, and skips none.

use super::{Record, Table};
use crate::hash_position::{FINGERPRINT_BITS, POSITION_BITS, seed_fingerprint};

/// With the fingerprint, a cursor is as long as one of keys, which Lua's `tostring` does not round.
const RECORD_POSITION_BITS: u32 = POSITION_BITS - FINGERPRINT_BITS;
const END: u64 = 1 << RECORD_POSITION_BITS;

impl Table {
    /// Calls `visit` for `count` records from `cursor` on, and returns the cursor to continue with; zero
    /// starts and ends a scan. Records with the same position are visited together, so there may be a few
    /// more. A record that exists during the whole scan is visited once, unless the seed changes. Any number
    /// is a valid cursor.
    pub fn scan(&self, cursor: u64, count: usize, mut visit: impl FnMut(Record<'_>)) -> u64 {
        let fingerprint = seed_fingerprint(self.hasher.seed());
        let has_same_order = cursor % (1 << FINGERPRINT_BITS) == fingerprint;
        let mut position = if has_same_order { cursor >> FINGERPRINT_BITS } else { 0 };
        let mut wanted = count.max(1);
        while position < END && wanted > 0 {
            let number = self.number((position << (u64::BITS - RECORD_POSITION_BITS)).reverse_bits());
            // A cursor may point into a chunk.
            let records = self.chunk(number).iter().map(|record| (self.position(record.key), record));
            let mut records: Vec<_> = records.filter(|(at, _)| *at >= position).collect();
            position = (position | (END - 1) >> self.bits(number)) + 1;
            if records.len() > wanted {
                records.sort_unstable_by_key(|(at, record)| (*at, record.key));
                let last = records[wanted - 1].0;
                records.truncate(records.partition_point(|(at, _)| *at <= last));
                position = last + 1;
            }
            wanted = wanted.saturating_sub(records.len());
            records.into_iter().for_each(|(_, record)| visit(record));
        }
        if position < END { position << FINGERPRINT_BITS | fingerprint } else { 0 }
    }

    /// The position of a key in a scan.
    fn position(&self, key: &[u8]) -> u64 {
        self.hasher.hash(key).reverse_bits() >> (u64::BITS - RECORD_POSITION_BITS)
    }
}
