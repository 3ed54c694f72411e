//! Prefetching. In a large database a lookup mostly waits for memory: for the directory, the segment, the
//! entry's pointer and the entry. [`Prefetch`] gets the keys of requests that arrived together, and the
//! members that they need of large collections. It asks for what their lookups will read, step by step for all
//! of them at once, so that the cache misses overlap. A step reads only what the step before it has asked for.
//! The lookups then find everything in the processor's cache. Prefetching changes nothing.

use super::Db;
use crate::cpu_cache::prefetch;
use crate::dict::{Dict, Segment};
use crate::entry::{Entry, StringRef};
use crate::hash_position::KeyLocation;
use crate::table::RecordPrefetch;

/// About the number of loads that a core can have in flight.
pub const PREFETCHED_KEYS_MAX: usize = 16;

/// A smaller database stays in the cache without prefetching.
const DB_BYTES_MIN: usize = 1024 * 1024;

/// Keys that will be looked up soon.
pub struct Prefetch<'a> {
    db: &'a Db,
    /// The locations of the keys. Consecutive requests for one key share a location.
    locations: [KeyLocation; PREFETCHED_KEYS_MAX],
    locations_len: usize,
    /// The members that are needed of collections, each with the index of its key in `locations`.
    members: [(usize, &'a [u8]); PREFETCHED_KEYS_MAX],
    members_len: usize,
    /// How many keys were added, including repeated ones.
    count: usize,
}

impl Db {
    /// `None` if prefetching would not help.
    #[inline]
    pub fn prefetch<'a>(&'a self) -> Option<Prefetch<'a>> {
        if self.memory_bytes() < DB_BYTES_MIN {
            return None;
        }
        let nowhere = KeyLocation { partition: 0, hash: 0 };
        Some(Prefetch {
            db: self,
            locations: [nowhere; PREFETCHED_KEYS_MAX],
            locations_len: 0,
            members: [(0, &[]); PREFETCHED_KEYS_MAX],
            members_len: 0,
            count: 0,
        })
    }
}

impl<'a> Prefetch<'a> {
    /// Adds a key, and the member that is needed if it holds a collection. A full prefetch ignores them.
    #[inline]
    pub fn add(&mut self, key: &[u8], member: Option<&'a [u8]>) {
        if self.is_full() {
            return;
        }
        self.count += 1;
        let location = self.db.locator.locate(key);
        if self.locations[..self.locations_len].last() != Some(&location) {
            self.locations[self.locations_len] = location;
            self.locations_len += 1;
            if let Some(dict) = self.db.partitions.get(location.partition) {
                prefetch(dict);
            }
        }
        if let Some(member) = member {
            self.members[self.members_len] = (self.locations_len - 1, member);
            self.members_len += 1;
        }
    }

    #[inline]
    pub fn is_full(&self) -> bool {
        self.count == PREFETCHED_KEYS_MAX
    }

    /// Loads everything. Returns false if there was only one location to load, so that nothing could overlap.
    pub fn load(self) -> bool {
        let entries = self.load_entries();
        let records = self.load_members(&entries);
        records > 1 || self.locations_len > 1
    }

    /// Loads the entry that each location probably has, and returns these entries. Each loop is one step for all keys.
    fn load_entries(&self) -> [Option<&'a Entry>; PREFETCHED_KEYS_MAX] {
        let locations = &self.locations[..self.locations_len];
        let mut dicts: [Option<&Dict>; PREFETCHED_KEYS_MAX] = [None; PREFETCHED_KEYS_MAX];
        for (dict, location) in dicts.iter_mut().zip(locations) {
            *dict = self.db.partitions.get(location.partition);
            if let Some(dict) = dict {
                dict.prefetch_directory(location.hash);
            }
        }
        let mut pointers = [None; PREFETCHED_KEYS_MAX];
        for ((pointer, dict), location) in pointers.iter_mut().zip(&dicts).zip(locations) {
            *pointer = dict.and_then(|dict| dict.prefetch_pointer(location.hash));
        }
        for segment in pointers.iter().flatten() {
            prefetch::<Segment>(segment);
        }
        let mut entries = [None; PREFETCHED_KEYS_MAX];
        for ((entry, segment), location) in entries.iter_mut().zip(&pointers).zip(locations) {
            *entry = segment.and_then(|segment| segment.prefetch_pointer(location.tag()));
        }
        for entry in entries.iter().flatten() {
            entry.prefetch_header();
        }
        for entry in entries.iter().flatten() {
            if let Some(StringRef::Bytes([.., last])) = entry.string() {
                prefetch(last);
            }
        }
        entries
    }

    /// Loads the members of those `entries` that are large collections, and returns the number of these members.
    fn load_members(&self, entries: &[Option<&Entry>]) -> usize {
        let members = &self.members[..self.members_len];
        let mut records: [Option<RecordPrefetch<'_>>; PREFETCHED_KEYS_MAX] = [None; PREFETCHED_KEYS_MAX];
        let mut count = 0;
        for (key_index, member) in members {
            let table = entries[*key_index].and_then(Entry::table);
            if let Some(record) = table.and_then(|table| table.prefetch(member)) {
                records[count] = Some(record);
                count += 1;
            }
        }
        let records = || records[..count].iter().flatten();
        records().for_each(RecordPrefetch::load_pointer);
        records().for_each(RecordPrefetch::load_chunk);
        records().for_each(RecordPrefetch::load_heads);
        records().for_each(RecordPrefetch::load_record);
        count
    }
}
