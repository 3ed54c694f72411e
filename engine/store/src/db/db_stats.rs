//! Statistics of a database: totals over all entries, and lists of what expires. They are updated whenever an
//! entry is added, changed or removed.

use std::collections::BTreeMap;

use squall_clock::UnixMs;

use super::blessed::BlessedIndex;
use super::expire::SweepState;
use super::field_expiry::FieldExpiryIndex;
use super::series_index::SeriesIndex;
use crate::collection::Collection;
use crate::defrag::Defrag;
use crate::entry::Entry;
use crate::rdb::RDB_VERSION;
use crate::time_series::Labels;

#[derive(Default)]
pub(super) struct DbStats {
    pub totals: Totals,
    pub expiry_sweep: SweepState,
    pub expiring_fields: FieldExpiryIndex,
    pub series: SeriesIndex,
    pub blessed: BlessedIndex,
    /// How many entries need each RDB version after the common one.
    newer_entries: BTreeMap<u16, usize>,
}

/// Totals over all entries.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub(super) struct Totals {
    pub entries: usize,
    pub volatile: usize,
    /// Sum of all expiry times, for their average.
    pub expiry_ms_sum: u128,
    pub bytes: usize,
}

/// The contribution of one entry, without its own expiry time.
pub(super) struct EntryStats {
    bytes: usize,
    field_expiry: Option<UnixMs>,
    rdb_version: u16,
    /// Of a time series.
    labels: Option<Labels>,
}

impl DbStats {
    pub fn add(&mut self, entry: &Entry) {
        self.totals.entries += 1;
        self.blessed.insert(entry);
        self.totals.bytes += entry.memory_bytes();
        self.add_expiry(entry.expire_at());
        let field_expiry = entry.next_field_expiry();
        self.expiring_fields.insert(field_expiry, entry.key());
        self.count_version(entry.rdb_version());
        if let Some(labels) = entry.series_labels() {
            self.series.replace(None, Some(labels), entry.key());
        }
    }

    pub fn remove(&mut self, entry: &Entry) {
        self.totals.entries -= 1;
        self.blessed.remove(entry);
        self.totals.bytes -= entry.memory_bytes();
        self.subtract_expiry(entry.expire_at());
        self.expiring_fields.remove(entry.next_field_expiry(), entry.key());
        self.discount_version(entry.rdb_version());
        if let Some(labels) = entry.series_labels() {
            self.series.replace(Some(labels), None, entry.key());
        }
    }

    /// Memory of the lists of keys.
    #[inline]
    pub fn index_bytes(&self) -> usize {
        self.expiring_fields.0.heap_bytes() + self.series.heap_bytes() + self.blessed.keys.heap_bytes()
    }

    pub fn defragment(&mut self, defrag: &mut Defrag) {
        self.expiring_fields.0.defragment(defrag);
        self.series.defragment(defrag);
        self.blessed.keys.defragment(defrag);
    }

    pub fn change_expiry(&mut self, before: Option<UnixMs>, after: Option<UnixMs>) {
        self.subtract_expiry(before);
        self.add_expiry(after);
    }

    /// Replaces an entry's contribution.
    #[inline]
    pub fn update(&mut self, before: &EntryStats, after: &EntryStats, entry: &Entry) {
        self.totals.bytes = self.totals.bytes + after.bytes - before.bytes;
        if after.field_expiry != before.field_expiry {
            self.update_field_expiry(before, after, entry.key());
        }
        if after.rdb_version != before.rdb_version {
            self.discount_version(before.rdb_version);
            self.count_version(after.rdb_version);
        }
        if before.labels != after.labels {
            self.series.replace(before.labels.as_ref(), after.labels.as_ref(), entry.key());
        }
    }

    /// The oldest RDB version that can hold all entries.
    pub fn rdb_version(&self) -> u16 {
        self.newer_entries.last_key_value().map_or(RDB_VERSION, |(version, _)| *version)
    }

    fn count_version(&mut self, version: u16) {
        if version > RDB_VERSION {
            *self.newer_entries.entry(version).or_default() += 1;
        }
    }

    fn discount_version(&mut self, version: u16) {
        if version > RDB_VERSION {
            let count = self.newer_entries.get_mut(&version).expect("the entry was counted");
            *count -= 1;
            if *count == 0 {
                self.newer_entries.remove(&version);
            }
        }
    }

    #[cold]
    fn update_field_expiry(&mut self, before: &EntryStats, after: &EntryStats, key: &[u8]) {
        self.expiring_fields.remove(before.field_expiry, key);
        self.expiring_fields.insert(after.field_expiry, key);
    }

    fn add_expiry(&mut self, expire_at: Option<UnixMs>) {
        if let Some(at) = expire_at {
            self.totals.volatile += 1;
            self.totals.expiry_ms_sum += u128::from(at.0);
            self.expiry_sweep.lower_earliest(at);
        }
    }

    fn subtract_expiry(&mut self, expire_at: Option<UnixMs>) {
        if let Some(at) = expire_at {
            self.totals.volatile -= 1;
            self.totals.expiry_ms_sum -= u128::from(at.0);
        }
    }
}

impl EntryStats {
    #[inline]
    pub fn new(entry: &Entry) -> EntryStats {
        let (field_expiry, rdb_version) = (entry.next_field_expiry(), entry.rdb_version());
        let labels = entry.series_labels().cloned();
        EntryStats { bytes: entry.memory_bytes(), field_expiry, rdb_version, labels }
    }

    /// The part of an entry's contribution that comes from its collection.
    #[inline]
    pub fn of_collection(collection: &impl Collection) -> EntryStats {
        let (field_expiry, rdb_version) = (collection.next_expiry(), collection.rdb_version());
        let labels = collection.series_labels().cloned();
        EntryStats { bytes: collection.heap_bytes(), field_expiry, rdb_version, labels }
    }
}
