//! When documents change by themselves: they stand in a queue by time, since nothing changes their keys in time.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use squall_clock::UnixMs;
use squall_store::Entry;
use squall_store::allocation::{Buffer, allocation_bytes, btree_bytes};

/// Keys that are freed at once.
const FREED_KEYS: usize = 1024;

#[derive(Clone, Default)]
pub(super) struct Expiring {
    queue: BTreeSet<(u64, Arc<[u8]>)>,
    by_key: BTreeMap<Arc<[u8]>, u64>,
    /// Keys that were read after a time of theirs had come, and the latest time at which that was. They are there until they are
    /// deleted, and a clock that is set back shows them again.
    overdue: BTreeSet<Box<[u8]>>,
    latest: u64,
    key_bytes: usize,
}

impl Expiring {
    pub fn heap_bytes(&self) -> usize {
        2 * btree_bytes::<Arc<[u8]>, u64>(self.queue.len())
            + btree_bytes::<Box<[u8]>, ()>(self.overdue.len())
            + self.key_bytes
    }

    /// Notes when a key changes next without a command.
    pub fn set(&mut self, key: &[u8], entry: Option<&Entry>, now: UnixMs) {
        let times = || {
            entry.into_iter().flat_map(|entry| entry.expire_at().into_iter().chain(entry.next_field_expiry()))
        };
        if times().any(|at| at <= now) {
            self.key_bytes += usize::from(self.overdue.insert(key.into())) * allocation_bytes(key.len());
            self.latest = self.latest.max(now.0);
        } else if self.overdue.remove(key) {
            self.key_bytes -= allocation_bytes(key.len());
        }
        if let Some((known, before)) = self.by_key.remove_entry(key) {
            self.key_bytes -= known.buffer_bytes();
            self.queue.remove(&(before, known));
        }
        if let Some(UnixMs(at)) = entry.and_then(|entry| next_change(entry, now)) {
            let key: Arc<[u8]> = key.into();
            self.key_bytes += key.buffer_bytes();
            self.by_key.insert(Arc::clone(&key), at);
            self.queue.insert((at, key));
        }
    }

    pub fn take_due(&mut self, now: UnixMs) -> Option<Arc<[u8]>> {
        if self.queue.first()?.0 > now.0 {
            return None;
        }
        let (_, key) = self.queue.pop_first()?;
        self.by_key.remove(&key);
        self.key_bytes -= key.buffer_bytes();
        Some(key)
    }

    /// The keys that a clock which was set back may show again.
    pub fn take_revived(&mut self, now: UnixMs) -> BTreeSet<Box<[u8]>> {
        if now.0 >= self.latest {
            return BTreeSet::new();
        }
        self.latest = 0;
        self.key_bytes -= self.overdue.iter().map(Buffer::buffer_bytes).sum::<usize>();
        std::mem::take(&mut self.overdue)
    }

    /// Frees a part of a queue that is of no more use. False if little is left.
    pub fn free_part(&mut self) -> bool {
        (0..FREED_KEYS).all(|_| self.queue.pop_first().and(self.by_key.pop_first()).is_some())
    }
}

/// When a document will change without a command.
fn next_change(entry: &Entry, now: UnixMs) -> Option<UnixMs> {
    // The first field to expire may have expired, and not be deleted yet.
    let overdue = entry.hash().filter(|hash| hash.next_expiry().is_some_and(|at| at <= now));
    let of_fields = overdue
        .into_iter()
        .flat_map(|hash| hash.iter().filter_map(move |(field, _)| hash.expiry(&field.to_vec())));
    let times = entry.expire_at().into_iter().chain(entry.next_field_expiry()).chain(of_fields);
    times.filter(|at| at.0 > now.0).min()
}
