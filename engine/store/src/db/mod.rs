//! One database: keys with their entries. This file reads, writes and removes; `scan.rs` iterates, `random.rs` draws,
//! `expire.rs` finds expired entries, `entry_mut.rs` changes an entry in place, `prefetch.rs` loads entries
//! into the processor's cache, `readers.rs` keeps old documents for long queries.
//!
//! The database counts its keys, expiry times and bytes with each change, so that no statistic needs an iteration.

mod blessed;
mod db_stats;
mod entry_mut;
mod expire;
mod field_expiry;
mod partition_lens;
mod partitions;
mod prefetch;
mod random;
mod readers;
mod scan;
mod series_index;
mod snapshot;

use db_stats::DbStats;
pub use entry_mut::EntryMut;
pub use expire::SweepProgress;
use partition_lens::PartitionLens;
use partitions::Partitions;
pub use prefetch::{PREFETCHED_KEYS_MAX, Prefetch};
pub use readers::StoredDocument;
pub use scan::{Cursor, SegmentWalk};

use crate::defrag::Defrag;
use crate::dict::Dict;
use crate::entry::{Content, DataType, Entry, ItemMetadata, Removed, Value, string_content, with_content};
use crate::hash_position::{KeyLocation, KeyLocator};
use crate::snapshot::Capture;
use squall_clock::UnixMs;

/// Memory is reserved in advance for at most this many keys, which takes some dozen MB of segments.
pub const EXPECTED_KEYS_MAX: u64 = 8_000_000;
/// Average number of entries for segments that are allocated in advance; low enough that few of them have to
/// be split.
pub const EXPECTED_SEGMENT_ENTRIES: u64 = 60;

/// One of the databases that SELECT chooses from.
pub struct Db {
    locator: KeyLocator,
    partitions: Partitions,
    /// Empty until the first key is stored.
    partition_lens: PartitionLens,
    stats: DbStats,
    /// Memory of the partitions and their segments.
    table_bytes: usize,
    /// The access word for entries that are stored from now on.
    new_entry_access: u32,
    /// Memory in which small collections are changed.
    edit_buffer: Vec<u8>,
    /// What a running snapshot still needs from this database.
    capture: Option<Box<Capture>>,
    /// The oldest first.
    readers: Vec<readers::Reader>,
}

/// Whether a stored value replaced another one.
#[derive(Debug)]
pub enum Inserted {
    /// The key did not exist.
    Created,
    /// The key existed. Contains the type of its old value, and the value if it was an object, so that the caller
    /// may free it later.
    Replaced(DataType, Option<Value>),
}

/// Where an entry is; valid until the next insertion or removal.
#[derive(Clone, Copy)]
struct EntryIndex {
    partition: usize,
    segment: usize,
    index: usize,
}

impl Db {
    pub fn empty(locator: KeyLocator) -> Db {
        Db {
            locator,
            partitions: Partitions::default(),
            partition_lens: PartitionLens::default(),
            stats: DbStats::default(),
            table_bytes: 0,
            new_entry_access: 0,
            edit_buffer: Vec::new(),
            capture: None,
            readers: Vec::new(),
        }
    }

    /// An empty database with the same settings.
    pub(crate) fn empty_like(&self) -> Db {
        Db { new_entry_access: self.new_entry_access, ..Db::empty(self.locator.clone()) }
    }

    /// Changes the order of keys. The database is empty.
    pub(crate) fn reseed(&mut self, seed: u64) {
        let locator = KeyLocator::seeded(self.locator.partitioning(), seed);
        *self = Db { locator, ..self.empty_like() };
    }

    /// Sets the access word for entries that are stored from now on.
    #[inline]
    pub fn set_new_entry_access(&mut self, access: u32) {
        self.new_entry_access = access;
    }

    pub fn lookup(&self, key: &[u8]) -> Option<&Entry> {
        let location = self.locator.locate(key);
        let segment = self.partitions.get(location.partition)?.segment_of(location.hash)?;
        segment.find(location.tag(), key).map(|index| &segment.entries()[index])
    }

    pub fn contains(&self, key: &[u8]) -> bool {
        self.lookup(key).is_some()
    }

    /// The entry, to be changed in place.
    #[inline]
    pub fn lookup_mut(&mut self, key: &[u8]) -> Option<EntryMut<'_>> {
        let at = self.find(self.locator.locate(key), key)?;
        Some(EntryMut::new(self, at))
    }

    /// Stores a value with this expiry time, or with none, and replaces an existing one.
    pub fn insert(&mut self, key: &[u8], value: Value, expire_at: Option<UnixMs>) -> Inserted {
        with_content(value, |content| self.store(key, content, expire_at, None))
    }

    /// Stores a string. If the old string has about the same length, no memory is allocated.
    #[inline]
    pub fn set_string(&mut self, key: &[u8], bytes: &[u8], expire_at: Option<UnixMs>) -> Inserted {
        self.set_item(key, bytes, expire_at, None)
    }

    /// The same, with the metadata of a Memcached item.
    #[inline]
    pub fn set_item(
        &mut self,
        key: &[u8],
        bytes: &[u8],
        expire_at: Option<UnixMs>,
        item: Option<ItemMetadata>,
    ) -> Inserted {
        self.store(key, string_content(bytes), expire_at, item)
    }

    /// Stores an entry of another database as it is. Returns it if its key exists.
    pub fn insert_entry(&mut self, entry: Entry) -> Result<(), Entry> {
        let location = self.locator.locate(entry.key());
        if self.find(location, entry.key()).is_some() {
            return Err(entry);
        }
        self.insert_new(location, entry);
        Ok(())
    }

    /// Prepares an empty database for about `keys` keys: allocates their segments at once. The number may be
    /// wrong; the memory that it can take is limited.
    pub fn reserve_keys(&mut self, keys: u64) {
        if !self.is_empty() || self.capture.is_some() {
            return;
        }
        let partitions = self.locator.partitioning().count();
        let segments = keys.min(EXPECTED_KEYS_MAX) / (EXPECTED_SEGMENT_ENTRIES * partitions as u64);
        if let Some(depth @ 1..) = segments.checked_next_power_of_two().map(u64::ilog2) {
            self.ensure_partitions();
            for number in 0..partitions {
                let dict = self.partitions.get_or_create(number, &mut self.table_bytes);
                if dict.segments_len() == 0 {
                    dict.preallocate(depth as u8, &mut self.table_bytes);
                }
            }
        }
    }

    pub fn remove(&mut self, key: &[u8]) -> Option<Removed> {
        let at = self.find(self.locator.locate(key), key)?;
        Some(self.remove_at(at))
    }

    /// Sets or removes a key's expiry time. Returns false if the key does not exist.
    pub fn set_expire(&mut self, key: &[u8], expire_at: Option<UnixMs>) -> bool {
        match self.lookup_mut(key) {
            Some(mut entry) => {
                entry.set_expire(expire_at);
                true
            }
            None => false,
        }
    }

    pub fn len(&self) -> usize {
        self.stats.totals.entries
    }

    pub fn is_empty(&self) -> bool {
        self.stats.totals.entries == 0
    }

    /// Number of keys with an expiry time.
    pub fn volatile_len(&self) -> usize {
        self.stats.totals.volatile
    }

    /// Average remaining time of the keys with an expiry time; zero if there are none.
    pub fn average_ttl_ms(&self, now: UnixMs) -> u64 {
        match self.stats.totals.volatile {
            0 => 0,
            count => ((self.stats.totals.expiry_ms_sum / count as u128) as u64).saturating_sub(now.0),
        }
    }

    /// Memory of the entries and of all that finds them.
    #[inline]
    pub fn memory_bytes(&self) -> usize {
        match self.stats.totals.entries {
            // No eviction can free what is left of the tables, which is little.
            0 => 0,
            _ => self.entry_bytes() + self.table_bytes + self.stats.index_bytes(),
        }
    }

    /// Number of the tables' segments.
    pub fn segments_len(&self) -> usize {
        self.partitions.iter().map(Dict::segments_len).sum()
    }

    /// Memory of the entries alone.
    pub fn entry_bytes(&self) -> usize {
        self.stats.totals.bytes
    }

    /// Memory of the tables.
    pub fn table_bytes(&self) -> usize {
        self.table_bytes
    }

    /// The value of [`Db::table_bytes`], computed anew.
    #[doc(hidden)]
    pub fn recounted_table_bytes(&self) -> usize {
        self.partitions.recounted_bytes() + self.partition_lens.heap_bytes()
    }

    pub(crate) fn defragment(&mut self, defrag: &mut Defrag) {
        self.partitions.defragment(defrag);
        self.stats.defragment(defrag);
    }

    fn store(
        &mut self,
        key: &[u8],
        content: Content<'_>,
        expire_at: Option<UnixMs>,
        item: Option<ItemMetadata>,
    ) -> Inserted {
        let location = self.locator.locate(key);
        match self.find(location, key) {
            Some(at) => {
                let dict = &self.partitions[at.partition];
                let kind = dict.segments[at.segment].entries()[at.index].data_type();
                Inserted::Replaced(kind, self.store_at(at, content, expire_at, item))
            }
            None => {
                let entry = Entry::create_item(key, content, expire_at, item);
                entry.touch(self.new_entry_access);
                self.insert_new(location, entry);
                Inserted::Created
            }
        }
    }

    /// Replaces the value and expiry time of an entry.
    #[inline]
    fn store_at(
        &mut self,
        at: EntryIndex,
        content: Content<'_>,
        expire_at: Option<UnixMs>,
        item: Option<ItemMetadata>,
    ) -> Option<Value> {
        let access = self.new_entry_access;
        let mut entry = EntryMut::new(self, at);
        entry.touch(access);
        entry.set_expire(expire_at);
        entry.set_item(content, item)
    }

    #[inline]
    fn find(&self, location: KeyLocation, key: &[u8]) -> Option<EntryIndex> {
        let dict = self.partitions.get(location.partition)?;
        let number = dict.segment_number(location.hash);
        let index = dict.segment_of(location.hash)?.find(location.tag(), key)?;
        Some(EntryIndex { partition: location.partition, segment: number, index })
    }

    /// Adds an entry for a key that does not exist.
    #[inline(always)]
    fn insert_new(&mut self, location: KeyLocation, entry: Entry) {
        self.ensure_partitions();
        self.stats.add(&entry);
        self.partition_lens.add(location.partition, 1);
        self.partitions
            .get_or_create(location.partition, &mut self.table_bytes)
            .ensure_segment(&mut self.table_bytes);
        self.before_push(
            location.partition,
            self.partitions[location.partition].segment_number(location.hash),
        );
        let dict = &mut self.partitions[location.partition];
        let number = dict
            .make_room(location.hash, &mut self.table_bytes, |key| self.locator.locate(key).hash_and_tag());
        if let Some(at) = entry.expire_at() {
            dict.earliest_expiry = dict.earliest_expiry.min(at);
        }
        dict.change_segment(number, &mut self.table_bytes, |segment| segment.push(location.tag(), entry));
    }

    fn ensure_partitions(&mut self) {
        if self.partition_lens.is_empty() {
            let count = self.locator.partitioning().count();
            self.partitions = Partitions::new(count);
            self.partition_lens = PartitionLens::new(count);
            self.table_bytes = self.recounted_table_bytes();
        }
    }

    fn remove_at(&mut self, at: EntryIndex) -> Removed {
        at.before_change(self);
        let entry =
            self.partitions[at.partition].change_segment(at.segment, &mut self.table_bytes, |segment| {
                segment.swap_remove(at.index, |key| self.locator.locate(key).tag())
            });
        self.stats.remove(&entry);
        self.partition_lens.add(at.partition, -1);
        let mut number = at.segment;
        while let Some(neighbour) = self.partitions[at.partition].merge_candidate(number) {
            self.before_merge(at.partition, number);
            self.before_merge(at.partition, neighbour);
            number = self.partitions[at.partition].merge(number, neighbour, &mut self.table_bytes);
        }
        self.partitions[at.partition].release_if_empty(&mut self.table_bytes);
        Removed(entry)
    }
}
