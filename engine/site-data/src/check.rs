//! SITES CHECK, which compares the keys of two sites while both take writes.
//!
//! 1. Each site makes a pass over its keys, in slices, and computes a digest for each slot.
//! 2. One site sends its digests, and the other finds the slots that differ.
//! 3. A second pass lists the keys of those slots, each with a digest of its own.
//!
//! A slot that is written during the check is left out, because the sites may have read it at different
//! moments.

use std::collections::BTreeSet;

use squall_dataset::Dataset;
use squall_site::{Change, Comparison, Key, SlotRange, VersionVector};
use squall_store::{Cursor, Entry, SLOT_COUNT, slot_of};
use xxhash_rust::xxh3::Xxh3;

use crate::elements::expiry_of;
use crate::site::{Site, is_in};

/// The most differing slots whose keys are listed.
const LISTED_SLOTS_MAX: usize = 64;
/// A slice ends after this many keys or [`SLICE_BYTES`], which is a millisecond or two of work.
const SLICE_KEYS: usize = 1_000;
const SLICE_BYTES: usize = 256 << 10;
const KEYS_PER_SCAN: usize = 50;
/// The digest that is sent for a slot which was written during the check.
const WRITTEN: u64 = u64::MAX;

fn slot(key: &[u8]) -> usize {
    slot_of(key).index()
}

/// A hash of a key's database, name, value and expiry time.
pub(crate) fn digest(db: usize, entry: &Entry) -> u64 {
    let mut hasher = Xxh3::with_seed(db as u64);
    [&entry.digest()[..], &expiry_of(entry).unwrap_or(0).to_be_bytes(), entry.key()]
        .iter()
        .for_each(|part| hasher.update(part));
    hasher.digest()
}

/// One site's part in a check: a pass over its keys for the digests, and one more for the keys of slots that
/// differ.
#[derive(Clone)]
pub struct SlotScan {
    slots: SlotRange,
    /// The batches whose slots are noted in `is_written`.
    seen: VersionVector,
    is_written: Vec<bool>,
    /// The XOR of the digests of each slot's keys, which does not depend on the order of the pass.
    digests: Vec<u64>,
    /// The slots that differ. `None` during the first pass.
    different: Option<Vec<usize>>,
    /// The database, name and digest of each key that the second pass has listed.
    keys: Vec<(usize, Vec<u8>, u64)>,
    db: usize,
    cursor: Cursor,
}

impl SlotScan {
    /// Begins the first pass. A slot counts as written if a batch beyond `seen` changes it.
    pub fn begin(slots: SlotRange, seen: VersionVector) -> SlotScan {
        let is_written = vec![false; SLOT_COUNT];
        let digests = vec![0; SLOT_COUNT];
        SlotScan {
            slots,
            seen,
            is_written,
            digests,
            different: None,
            keys: Vec::new(),
            db: 0,
            cursor: Cursor::START,
        }
    }

    /// Marks the slots that new batches have written. The caller has to do this in every turn, before batches
    /// leave the log. If one has left unread, all slots count as written.
    pub fn note_writes(&mut self, site: Option<&Site>) {
        let Some(ledger) = site.and_then(|site| site.range(self.slots)?.ledger()) else {
            return;
        };
        let Some(batches) = ledger.batches_beyond(&self.seen) else { return self.is_written.fill(true) };
        for batch in batches {
            batch.effects().for_each(|effect| match effect.change {
                Change::Flush => self.is_written.fill(true),
                _ => self.is_written[slot(effect.key.name)] = true,
            });
        }
        self.seen.unite(&ledger.seen);
    }

    /// Reads a slice of the keys. Returns true at the end of the pass.
    pub fn step(&mut self, data: &Dataset) -> bool {
        let listed = self.different.as_ref().map(|slots| &slots[..slots.len().min(LISTED_SLOTS_MAX)]);
        let mut keys = 0;
        let mut bytes = 0;
        while self.db < data.keyspace.databases() && listed.is_none_or(|slots| !slots.is_empty()) {
            if keys >= SLICE_KEYS || bytes >= SLICE_BYTES {
                return false;
            }
            self.cursor = data.keyspace.db(self.db).scan(self.cursor, KEYS_PER_SCAN, |entry| {
                let slot = slot(entry.key());
                keys += 1;
                match listed {
                    _ if self.is_written[slot]
                        || !is_in(data, self.slots, Key { db: self.db, name: entry.key() }) =>
                    {
                        return;
                    }
                    None => self.digests[slot] ^= digest(self.db, entry),
                    Some(slots) if !slots.contains(&slot) => return,
                    Some(_) => self.keys.push((self.db, entry.key().to_vec(), digest(self.db, entry))),
                }
                bytes += entry.memory_bytes();
            });
            self.db += usize::from(self.cursor == Cursor::START);
        }
        true
    }

    /// The result of the first pass: the batches that the other site must have before it compares, and the
    /// digest of each slot.
    pub fn digests(&self) -> (VersionVector, Vec<u64>) {
        let digests = self.digests.iter().zip(&self.is_written);
        (
            self.seen.clone(),
            digests.map(|(digest, is_written)| if *is_written { WRITTEN } else { *digest }).collect(),
        )
    }

    /// Whether the second pass has begun.
    pub fn is_listing(&self) -> bool {
        self.different.is_some()
    }

    /// Compares the result of the first pass with another site's digests, and begins the second pass.
    pub fn compare(&mut self, other: &[u64]) {
        self.is_written
            .iter_mut()
            .zip(other)
            .for_each(|(is_written, digest)| *is_written |= *digest == WRITTEN);
        self.list((0..SLOT_COUNT).filter(|at| other.get(*at) != Some(&self.digests[*at])).collect());
    }

    /// Begins the second pass, over those of the `different` slots that have not been written.
    pub fn list(&mut self, mut different: Vec<usize>) {
        different.retain(|slot| self.is_written.get(*slot) == Some(&false));
        self.different = Some(different);
        self.db = 0;
        self.cursor = Cursor::START;
    }

    /// The result of the second pass, without the slots that have been written until now.
    pub fn into_comparison(self) -> Comparison {
        let is_compared = |slot: usize| !self.is_written[slot];
        Comparison {
            different_slots: self.different.into_iter().flatten().filter(|slot| is_compared(*slot)).collect(),
            keys: self.keys.into_iter().filter(|(_, key, _)| is_compared(slot(key))).collect(),
            skipped_slots: self.is_written.iter().filter(|is_written| **is_written).count(),
        }
    }
}

/// The keys in which two sites differ, in the slots that both have listed.
pub fn different_keys(one: &Comparison, other: &Comparison) -> BTreeSet<(usize, Vec<u8>)> {
    let is_listed = |(_, key, _): &&(usize, Vec<u8>, u64)| {
        [one, other]
            .iter()
            .all(|it| it.different_slots.iter().take(LISTED_SLOTS_MAX).any(|at| *at == slot(key)))
    };
    let [one, other] = [one, other].map(|it| it.keys.iter().filter(is_listed).collect::<BTreeSet<_>>());
    one.symmetric_difference(&other).map(|(db, key, _)| (*db, key.clone())).collect()
}
