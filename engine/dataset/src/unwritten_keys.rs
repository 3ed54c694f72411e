//! The keys whose latest change the append-only file has yet to get, so that a read of such a key can wait for it.
//!
//! A list of names would cost each write an allocation. So keys share a fixed number of buckets, and each bucket has the
//! position in the file at which its latest change ends. A key may thus count as unwritten because of another one.

use xxhash_rust::xxh3::xxh3_64;

const KEY_BUCKETS: usize = 4096;
/// One more bucket is for changes of whole databases.
const DATABASE_BUCKET: usize = KEY_BUCKETS;
/// The position of a change that is not even in the file's buffer yet.
const UNRECORDED: u64 = u64::MAX;

#[derive(Default)]
pub struct UnwrittenKeys {
    /// The position of each bucket. Empty without an append-only file.
    positions: Vec<u64>,
    /// The buckets whose position is `UNRECORDED`.
    unrecorded: Vec<usize>,
    /// How far the file is written, while it lacks something. `None` while no read has to wait.
    written: Option<u64>,
}

impl UnwrittenKeys {
    /// Whether changes are noted.
    pub fn set_enabled(&mut self, is_enabled: bool) {
        if is_enabled {
            self.positions.resize(KEY_BUCKETS + 1, 0);
        } else {
            *self = UnwrittenKeys::default();
        }
    }

    #[inline(always)]
    pub(crate) fn note_key(&mut self, key: &[u8]) {
        if !self.positions.is_empty() {
            self.note(bucket_of(key));
        }
    }

    pub(crate) fn note_database(&mut self) {
        self.note(DATABASE_BUCKET);
    }

    fn note(&mut self, bucket: usize) {
        if let Some(position) = self.positions.get_mut(bucket).filter(|position| **position != UNRECORDED) {
            *position = UNRECORDED;
            self.unrecorded.push(bucket);
        }
    }

    /// All changes so far are in the file's buffer, which ends at `end`.
    pub fn recorded_until(&mut self, end: u64) {
        for bucket in self.unrecorded.drain(..) {
            self.positions[bucket] = end;
        }
    }

    /// The file is written up to this position and lacks the rest. `None` lets all keys count as written.
    pub fn written_until(&mut self, written: Option<u64>) {
        self.written = written.filter(|_| !self.positions.is_empty());
    }

    /// Whether the file lacks any change.
    #[inline(always)]
    pub fn has_any(&self) -> bool {
        self.written.is_some()
    }

    /// Whether the file may lack a change of a key of this name, in whichever database.
    pub fn may_contain(&self, key: &[u8]) -> bool {
        let position = || self.positions[bucket_of(key)].max(self.positions[DATABASE_BUCKET]);
        self.written.is_some_and(|written| position() > written)
    }
}

#[inline(never)]
fn bucket_of(key: &[u8]) -> usize {
    (xxh3_64(key) % KEY_BUCKETS as u64) as usize
}
