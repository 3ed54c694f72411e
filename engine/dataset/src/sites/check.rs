//! SITES CHECK: compares two sites by a digest for each slot. Slots that were written between the two looks are left out.

use std::collections::BTreeSet;

use squall_site::{Change, Comparison, VersionVector};
use squall_store::{Entry, SLOT_COUNT, slot_of};
use xxhash_rust::xxh3::Xxh3;

use super::elements::expiry_of;
use crate::Dataset;

/// The keys of so many different slots are compared.
const LISTED_SLOTS_MAX: usize = 64;

fn slot(key: &[u8]) -> usize {
    slot_of(key).index()
}

fn digest(db: usize, entry: &Entry) -> u64 {
    let mut hasher = Xxh3::with_seed(db as u64);
    [&entry.digest()[..], &expiry_of(entry).unwrap_or(0).to_be_bytes(), entry.key()]
        .iter()
        .for_each(|part| hasher.update(part));
    hasher.digest()
}

impl Dataset {
    fn all_entries(&self) -> impl Iterator<Item = (usize, &Entry)> {
        (0..self.keyspace.databases())
            .flat_map(|db| self.keyspace.db(db).iter().map(move |entry| (db, entry)))
    }

    pub fn slot_digests(&self) -> Vec<u64> {
        let mut digests = vec![0; SLOT_COUNT];
        self.all_entries().for_each(|(db, entry)| digests[slot(entry.key())] ^= digest(db, entry));
        digests
    }

    /// Compares with the digests of a dataset that had `seen`. This one has all of that.
    pub fn compare_slots(&self, seen: &VersionVector, digests: &[u64]) -> Comparison {
        let batches = self.site.as_ref().and_then(|site| site.ledger()?.batches_beyond(seen));
        let mut is_written = vec![batches.is_none(); SLOT_COUNT];
        for batch in batches.into_iter().flatten() {
            batch.effects().for_each(|effect| match effect.change {
                Change::Flush => is_written.fill(true),
                _ => is_written[slot(effect.key.name)] = true,
            });
        }
        let own = self.slot_digests();
        let different_slots: Vec<usize> =
            (0..SLOT_COUNT).filter(|at| !is_written[*at] && digests.get(*at) != Some(&own[*at])).collect();
        let skipped_slots = is_written.iter().filter(|is_written| **is_written).count();
        Comparison { keys: self.keys_in_first(&different_slots), different_slots, skipped_slots }
    }

    /// The keys in which this dataset differs from the other one, as far as they are listed.
    pub fn different_keys(&self, other: &Comparison) -> BTreeSet<(usize, Vec<u8>)> {
        let own = BTreeSet::from_iter(self.keys_in_first(&other.different_slots));
        let others = other.keys.iter().cloned().collect();
        own.symmetric_difference(&others).map(|(db, key, _)| (*db, key.clone())).collect()
    }

    fn keys_in_first(&self, slots: &[usize]) -> Vec<(usize, Vec<u8>, u64)> {
        let slots = &slots[..slots.len().min(LISTED_SLOTS_MAX)];
        let entries = self.all_entries().take_while(|_| !slots.is_empty());
        let listed = entries.filter(|(_, entry)| slots.contains(&slot(entry.key())));
        listed.map(|(db, entry)| (db, entry.key().to_vec(), digest(db, entry))).collect()
    }
}
