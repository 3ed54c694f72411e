//! All numbered databases: swapping and flushing them, and snapshots.

use std::ops::RangeInclusive;

use bytes::Bytes;

use crate::Slot;
use crate::db::Db;
use crate::defrag::Defrag;
use crate::hash_position::{KeyLocator, Partitioning};
use crate::lazy_free::LazyFreeQueue;
use crate::limits::EncodingLimits;
use crate::rdb::Aux;
use crate::rdb::UnreadableKey;
use crate::snapshot::{Snapshot, SnapshotOptions, SnapshotRunning, SnapshotState};
use crate::table::SeededHasher;

/// All databases of a server.
pub struct Keyspace {
    dbs: Vec<Db>,
    hash_seed: u64,
    /// Whether `hash-seed` in the configuration gave the seed, so that no loaded file changes it.
    keeps_hash_seed: bool,
    limits: EncodingLimits,
    snapshot: Option<Snapshot>,
    /// Number of snapshots that have begun.
    snapshot_epoch: u32,
    /// The first key of the latest snapshot that its reader cannot load.
    unreadable_key: Option<UnreadableKey>,
}

impl Keyspace {
    /// `seed` determines the location of keys; two keyspaces with the same seed and the same calls are equal.
    pub fn new(databases: usize, seed: u64, partitioning: Partitioning) -> Keyspace {
        let locator = KeyLocator::seeded(partitioning, seed);
        Keyspace {
            dbs: (0..databases).map(|_| Db::empty(locator.clone())).collect(),
            hash_seed: seed,
            keeps_hash_seed: false,
            limits: EncodingLimits::seeded(seed),
            snapshot: None,
            snapshot_epoch: 0,
            unreadable_key: None,
        }
    }

    /// Puts all keys of a database, which has to be empty, into one slot.
    pub fn keep_in_slot(&mut self, number: usize, slot: Slot) {
        assert!(self.dbs[number].is_empty(), "keys keep their partitions");
        self.dbs[number] = Db::empty(KeyLocator::seeded(Partitioning::InSlot(slot), self.hash_seed));
    }

    pub fn hash_seed(&self) -> u64 {
        self.hash_seed
    }

    /// Keeps the seed, whatever a loaded file says.
    pub fn keep_hash_seed(&mut self) {
        self.keeps_hash_seed = true;
    }

    /// Takes the seed of a file that is about to be loaded, so that keys keep their order.
    pub(crate) fn adopt_hash_seed(&mut self, seed: u64) {
        if seed == self.hash_seed || self.keeps_hash_seed || !self.is_empty() || self.snapshot.is_some() {
            return;
        }
        self.hash_seed = seed;
        self.limits.hasher = SeededHasher::seeded(seed);
        self.dbs.iter_mut().for_each(|db| db.reseed(seed));
    }

    /// Number of databases.
    pub fn databases(&self) -> usize {
        self.dbs.len()
    }

    pub fn db(&self, number: usize) -> &Db {
        &self.dbs[number]
    }

    pub fn db_mut(&mut self, number: usize) -> &mut Db {
        &mut self.dbs[number]
    }

    /// The sizes at which collections change their encoding.
    pub fn limits(&self) -> &EncodingLimits {
        &self.limits
    }

    pub fn limits_mut(&mut self) -> &mut EncodingLimits {
        &mut self.limits
    }

    /// A database to change, with the limits for its collections.
    pub fn db_and_limits(&mut self, number: usize) -> (&mut Db, &EncodingLimits) {
        (&mut self.dbs[number], &self.limits)
    }

    /// Sets the access word for entries that are stored from now on, in all databases.
    pub fn set_new_entry_access(&mut self, access: u32) {
        self.dbs.iter_mut().for_each(|db| db.set_new_entry_access(access));
    }

    /// Number of keys in all databases.
    pub fn len(&self) -> usize {
        self.dbs.iter().map(Db::len).sum()
    }

    pub fn is_empty(&self) -> bool {
        self.dbs.iter().all(Db::is_empty)
    }

    /// Memory of the entries of all databases.
    pub fn memory_bytes(&self) -> usize {
        self.dbs.iter().map(Db::memory_bytes).sum()
    }

    /// Moves the allocations of all keys. No content changes, so a running snapshot is not told.
    pub fn defragment(&mut self, defrag: &mut Defrag) {
        defrag.each(&mut self.dbs, Db::defragment);
    }

    /// Exchanges two databases.
    pub fn swap(&mut self, one: usize, other: usize) {
        self.dbs.swap(one, other);
        self.dbs[one].end_all_readers();
        self.dbs[other].end_all_readers();
    }

    /// Empties a database. Returns its content, to be freed in steps or by dropping it. If a running snapshot
    /// still has to write the content, the snapshot keeps and frees it.
    pub fn flush(&mut self, number: usize) -> LazyFreeQueue {
        let mut queue = LazyFreeQueue::default();
        self.flush_into(number, &mut queue);
        queue
    }

    /// Empties all databases, like [`Keyspace::flush`].
    pub fn flush_all(&mut self) -> LazyFreeQueue {
        let mut queue = LazyFreeQueue::default();
        for number in 0..self.dbs.len() {
            self.flush_into(number, &mut queue);
        }
        queue
    }

    /// Replaces all keys by those of `other`, of which no snapshot has been taken. A running snapshot goes on with the
    /// old ones.
    pub fn take_keys_of(&mut self, other: Keyspace) -> LazyFreeQueue {
        let old = self.flush_all();
        (self.dbs, self.hash_seed, self.limits.hasher) = (other.dbs, other.hash_seed, other.limits.hasher);
        old
    }

    /// Begins a snapshot of the current content.
    pub fn begin_snapshot(&mut self, options: SnapshotOptions, aux: &Aux) -> Result<(), SnapshotRunning> {
        if self.snapshot.is_some() {
            return Err(SnapshotRunning);
        }
        self.snapshot_epoch = self.snapshot_epoch.wrapping_add(1);
        self.unreadable_key = None;
        self.snapshot = Some(Snapshot::begin(options, &self.dbs, aux));
        for (number, db) in self.dbs.iter_mut().enumerate() {
            db.begin_capture(number, self.snapshot_epoch, options);
        }
        Ok(())
    }

    /// The snapshot that has just begun gets only the keys of these slots.
    pub fn limit_snapshot(&mut self, slots: RangeInclusive<Slot>) {
        for db in &mut self.dbs {
            match db.only_slot() {
                Some(slot) if slots.contains(&slot) => {}
                Some(_) => drop(db.take_capture()),
                None => db.capture_mut().into_iter().for_each(|capture| capture.slots = Some(slots.clone())),
            }
        }
    }

    /// Sets whether the running snapshot compresses its further strings.
    pub fn set_snapshot_compression(&mut self, compress: bool) {
        self.snapshot.iter_mut().for_each(|snapshot| snapshot.options.compress = compress);
        self.dbs
            .iter_mut()
            .filter_map(Db::capture_mut)
            .for_each(|capture| capture.options.compress = compress);
    }

    /// Continues the snapshot by about `budget_bytes` of output.
    pub fn snapshot_step(&mut self, budget_bytes: usize) -> SnapshotState {
        let Some(snapshot) = &mut self.snapshot else { return SnapshotState::Done };
        let state = snapshot.step(&mut self.dbs, budget_bytes);
        self.unreadable_key = self.unreadable_key.take().or(snapshot.unreadable.take());
        state
    }

    /// The first key of the latest snapshot that needs something which the snapshot's dialect lacks. It is known before
    /// its bytes can be taken.
    pub fn unreadable_key(&self) -> Option<&UnreadableKey> {
        self.unreadable_key.as_ref()
    }

    /// The next piece of the snapshot's bytes; empty if there is none yet. After [`SnapshotState::Done`] the
    /// first empty piece ends the snapshot, and another one may begin.
    pub fn take_snapshot_bytes(&mut self) -> Bytes {
        let Some(snapshot) = &mut self.snapshot else { return Bytes::new() };
        let bytes = snapshot.take();
        if bytes.is_empty() && snapshot.is_done() {
            self.snapshot = None;
        }
        bytes
    }

    /// Continues the snapshot by about `budget_bytes`, and returns the pieces that are full. With
    /// [`SnapshotState::Done`] it returns all that is left, and the snapshot has ended.
    pub fn take_snapshot_slice(&mut self, budget_bytes: usize) -> (Vec<Bytes>, SnapshotState) {
        let state = self.snapshot_step(budget_bytes);
        let next = || match state {
            SnapshotState::Running => self.snapshot.as_mut().and_then(Snapshot::take_full),
            SnapshotState::Done => Some(self.take_snapshot_bytes()).filter(|piece| !piece.is_empty()),
        };
        (std::iter::from_fn(next).collect(), state)
    }

    /// Continues the snapshot by its smallest step, and returns all its bytes so far, even if they fill no piece.
    pub fn take_smallest_snapshot_slice(&mut self) -> (Vec<Bytes>, SnapshotState) {
        let state = self.snapshot_step(1);
        let next = || Some(self.take_snapshot_bytes()).filter(|piece| !piece.is_empty());
        (std::iter::from_fn(next).collect(), state)
    }

    /// About how many keys the running snapshot has written.
    pub fn snapshot_written_keys(&self) -> u64 {
        self.snapshot.as_ref().map_or(0, |snapshot| snapshot.written_keys)
    }

    /// Whether a snapshot has begun, and its last byte has not been taken.
    pub fn snapshot_running(&self) -> bool {
        self.snapshot.is_some()
    }

    /// Ends a running snapshot. Returns the content of flushed databases that it kept.
    pub fn abort_snapshot(&mut self) -> LazyFreeQueue {
        for db in &mut self.dbs {
            db.take_capture();
        }
        let mut queue = LazyFreeQueue::default();
        if let Some(snapshot) = self.snapshot.take() {
            snapshot.into_flushed().for_each(|flushed| queue.append(flushed));
        }
        queue
    }

    fn flush_into(&mut self, number: usize, queue: &mut LazyFreeQueue) {
        let empty = self.dbs[number].empty_like();
        let (capture, content) = std::mem::replace(&mut self.dbs[number], empty).into_parts();
        match (capture, &mut self.snapshot) {
            (Some(capture), Some(snapshot)) => snapshot.keep_flushed(*capture, content),
            (Some(_), None) => unreachable!("only a running snapshot captures"),
            (None, _) => queue.append(content),
        }
    }
}
