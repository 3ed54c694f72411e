//! Prefetching. In a large database a lookup mostly waits for memory: for the directory, the segment, the
//! entry's pointer and the entry. [`Prefetch`] gets the keys of requests that arrived together, and the
//! members that they need of large collections. It reads what their lookups will read, step by step for all
//! of them at once, so that independent loads overlap. The lookups then find everything in the processor's
//! cache. It changes nothing.

use std::hint::black_box;

use super::Db;
use crate::dict::Segment;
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
    locations: [KeyLocation; PREFETCHED_KEYS_MAX],
    /// The member that is needed of the collection under each key.
    members: [Option<&'a [u8]>; PREFETCHED_KEYS_MAX],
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
            members: [None; PREFETCHED_KEYS_MAX],
            count: 0,
        })
    }
}

impl<'a> Prefetch<'a> {
    pub fn add(&mut self, key: &[u8], member: Option<&'a [u8]>) {
        if !self.is_full() {
            self.locations[self.count] = self.db.locator.locate(key);
            self.members[self.count] = member;
            self.count += 1;
        }
    }

    pub fn is_full(&self) -> bool {
        self.count == PREFETCHED_KEYS_MAX
    }

    /// Loads everything; each loop is one step for all keys. Returns false if there was only one location to
    /// load, so that nothing could overlap.
    pub fn load(self) -> bool {
        let locations = &self.locations[..self.count];
        let mut segments: [Option<&Segment>; PREFETCHED_KEYS_MAX] = [None; PREFETCHED_KEYS_MAX];
        for (segment, location) in segments.iter_mut().zip(locations) {
            *segment =
                self.db.partitions.get(location.partition).and_then(|dict| dict.segment_of(location.hash));
        }
        let mut seen = 0;
        for segment in segments.iter().flatten() {
            seen ^= segment.prefetch();
        }
        let mut entries: [Option<&Entry>; PREFETCHED_KEYS_MAX] = [None; PREFETCHED_KEYS_MAX];
        for ((entry, segment), location) in entries.iter_mut().zip(segments).zip(locations) {
            *entry = segment.and_then(|segment| segment.first_with_tag(location.tag()));
        }
        for entry in entries.iter().flatten() {
            seen ^= entry.key().len() as u64;
        }
        for entry in entries.iter().flatten() {
            if let Some(StringRef::Bytes(bytes)) = entry.string() {
                seen ^= u64::from(bytes.last().copied().unwrap_or(0));
            }
        }
        let (members, seen_of_members) = prefetch_members(&entries[..self.count], &self.members);
        black_box(seen ^ seen_of_members);
        members > 1 || locations.iter().any(|location| location.hash != locations[0].hash)
    }
}

/// The same for members of collections whose entries are loaded; returns their number, and a value that keeps
/// the loads.
fn prefetch_members(entries: &[Option<&Entry>], members: &[Option<&[u8]>]) -> (usize, u64) {
    let mut records: [Option<RecordPrefetch<'_>>; PREFETCHED_KEYS_MAX] = [None; PREFETCHED_KEYS_MAX];
    for ((record, entry), member) in records.iter_mut().zip(entries).zip(members) {
        *record =
            entry.and_then(Entry::table).zip(*member).and_then(|(table, member)| table.prefetch(member));
    }
    let records = || records.iter().flatten();
    let seen = records().fold(0, |seen, record| seen ^ record.load_chunk());
    let seen = records().fold(seen, |seen, record| seen ^ record.load_heads());
    (records().count(), records().fold(seen, |seen, record| seen ^ record.load_record()))
}
