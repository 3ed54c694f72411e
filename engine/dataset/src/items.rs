//! Memcached's items: strings with flags and a CAS number.
//!
//! A CAS number must never match after a change, also if the history that gave it out is lost in a failover or a restart.
//! So it is no counter of the dataset. Its upper bits are the time in milliseconds, and each server counts on from a random
//! point of the lower ones.
//!
//! A short number has 10 such bits, and is cut to 32 in all, because some clients drop a longer one and then write without a
//! comparison. A long number has 20, and is greater than the number that it replaces, whatever the clocks say.
//!
//! A string that a Redis client has written has no number, and a read must not add to it. It borrows one from a table of
//! fixed size until it changes. A number that has left the table matches no more, which costs a client one more try.

use rand_core::Rng;
use squall_clock::UnixMs;
use squall_store::rdb::DelayedFlush;
use squall_store::{ItemMetadata, fnv};

use crate::Dataset;

const LONG_COUNTER_BITS: u32 = 20;
const SHORT_COUNTER_BITS: u32 = 10;
/// Numbers stay below 2^63, even after one from a forged file.
const FLOOR_MAX: u64 = i64::MAX as u64 - (1 << 62 >> 8);
const LOANS: usize = 1 << 14;

#[derive(Default)]
pub(crate) struct CasNumbers {
    last_long: u64,
    /// The latest short number, before it was cut.
    last_short: u64,
    /// The hash of a key with its database, and the number. Empty until the first one is lent.
    loans: Vec<(u64, u64)>,
}

impl CasNumbers {
    #[inline]
    pub fn note_change(&mut self, db: usize, key: &[u8]) {
        if !self.loans.is_empty() {
            let (hash, loan) = self.loan_of(db, key);
            if loan.0 == hash {
                loan.1 = 0;
            }
        }
    }

    /// Any key may have changed.
    pub fn end_loans(&mut self) {
        self.loans = Vec::new();
    }

    pub fn heap_bytes(&self) -> usize {
        size_of_val(&self.loans[..])
    }

    fn loan_of(&mut self, db: usize, key: &[u8]) -> (u64, &mut (u64, u64)) {
        let hash = fnv::digest(key).wrapping_add(db as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        (hash, &mut self.loans[(hash >> (u64::BITS - LOANS.ilog2())) as usize])
    }
}

/// The number after `last`. If that is below `floor`, counting begins anew in the first half of the `bits` above it.
#[inline]
fn count_on(last: &mut u64, floor: u64, bits: u32, rng: &mut impl Rng) -> u64 {
    if *last < floor {
        *last = floor + (rng.next_u64() >> (u64::BITS - bits + 1));
    }
    *last += 1;
    *last
}

impl Dataset {
    /// A CAS number for the item that replaces one with the number `replaced`, which may be zero.
    #[inline]
    pub fn next_cas(&mut self, replaced: u64) -> u64 {
        let now_ms = self.now.unix_ms().0;
        let CasNumbers { last_long, last_short, .. } = &mut self.cas_numbers;
        if !self.config.memcached_short_cas {
            let floor = now_ms.saturating_mul(1 << LONG_COUNTER_BITS).max(replaced).min(FLOOR_MAX);
            return count_on(last_long, floor, LONG_COUNTER_BITS, &mut self.rng);
        }
        loop {
            let number =
                count_on(last_short, now_ms << SHORT_COUNTER_BITS, SHORT_COUNTER_BITS, &mut self.rng);
            let cas = number & u64::from(u32::MAX);
            if cas != 0 && cas != replaced {
                return cas;
            }
        }
    }

    /// The CAS number of a string that has none of its own.
    pub fn lend_cas(&mut self, db: usize, key: &[u8]) -> u64 {
        self.cas_numbers.loans.resize(LOANS, (0, 0));
        let (hash, &mut (lent_to, cas)) = self.cas_numbers.loan_of(db, key);
        if lent_to == hash && cas != 0 {
            return cas;
        }
        let cas = self.next_cas(0);
        *self.cas_numbers.loan_of(db, key).1 = (hash, cas);
        cas
    }

    /// Stores an item, replaces any existing value, and propagates that.
    pub fn set_item(
        &mut self,
        db: usize,
        key: &[u8],
        value: &[u8],
        expire_at: Option<UnixMs>,
        metadata: ItemMetadata,
    ) {
        self.store_string(db, key, value, expire_at, Some(metadata));
        if self.propagation.has_consumers() {
            let mut digits = itoa::Buffer::new();
            match expire_at.map(|at| digits.format(at.0).as_bytes()) {
                None => self.propagation.replace(&[b"SET", key, value]),
                Some(at) => self.propagation.replace(&[b"SET", key, value, b"PXAT", at]),
            }
            metadata.with_command(key, |command| self.propagation.replace(command));
        }
    }

    /// Replaces the metadata of a string, if there is one, and propagates that.
    pub fn set_item_metadata(&mut self, db: usize, key: &[u8], metadata: ItemMetadata) {
        if self.keyspace.db_mut(db).lookup_mut(key).is_some_and(|mut entry| entry.set_item_metadata(metadata))
        {
            self.record_silent_change(db, key);
            metadata.with_command(key, |command| self.propagation.replace(command));
        }
    }

    /// Replaces the `flush_all` that waits for its time, and propagates that, so that it outlasts a restart or a failover.
    pub fn set_delayed_flush(&mut self, flush: Option<DelayedFlush>) {
        if std::mem::replace(&mut self.delayed_flush, flush) != flush {
            self.dirty += 1;
            self.observer.journal.record_beyond_keys();
            DelayedFlush::with_command(flush, |command| self.propagation.replace(command));
        }
    }

    /// A string was copied or moved to `key`, and takes its flags along. Replicas do the same.
    pub fn carry_item_flags(&mut self, db: usize, key: &[u8], original: Option<ItemMetadata>) {
        if let Some(metadata) = original.and_then(ItemMetadata::of_copy)
            && let Some(mut entry) = self.keyspace.db_mut(db).lookup_mut(key)
        {
            entry.set_item_metadata(metadata);
        }
    }
}
