//! The keys whose latest change is not safe yet, so that a read of such a key can wait for it. At a member of a group, a
//! change is safe when it is committed, and a **position** is an offset in the replication stream. At any other server it
//! is safe when it is written to the append-only file, and a position is one in that file.
//!
//! A list of names would cost each write an allocation. So keys share a fixed number of buckets, and each bucket has the
//! position at which its latest change ends. A key may thus count as unwritten because of another one.

use xxhash_rust::xxh3::xxh3_64;

const KEY_BUCKETS: usize = 4096;
/// One more bucket is for changes of whole databases.
const DATABASE_BUCKET: usize = KEY_BUCKETS;
/// The position of a change that is neither in the stream nor in the file's buffer yet.
const UNRECORDED: u64 = u64::MAX;

#[derive(Default)]
pub struct UnwrittenKeys {
    /// The position of each bucket. Empty without an append-only file or a group.
    positions: Vec<u64>,
    /// The buckets whose position is `UNRECORDED`.
    unrecorded: Vec<usize>,
    /// How far the file is written, while it lacks something. `None` while no read has to wait.
    written: Option<u64>,
    /// Whether the positions are offsets of a group's stream. The node compares those with the commit by itself.
    is_for_group: bool,
}

impl UnwrittenKeys {
    /// Whether changes are noted for the append-only file. A member of a group notes them in any case.
    pub fn set_enabled(&mut self, is_enabled: bool) {
        if is_enabled || self.is_for_group {
            self.positions.resize(KEY_BUCKETS + 1, 0);
        } else {
            *self = UnwrittenKeys::default();
        }
    }

    /// Begins anew with the offsets of a group's stream. All keys count as changed at `floor`.
    pub fn begin_for_group(&mut self, floor: u64) {
        let mut positions = vec![0; KEY_BUCKETS + 1];
        positions[DATABASE_BUCKET] = floor;
        *self = UnwrittenKeys { positions, unrecorded: Vec::new(), written: Some(0), is_for_group: true };
    }

    #[inline(always)]
    pub fn is_for_group(&self) -> bool {
        self.is_for_group
    }

    #[inline(always)]
    pub(crate) fn note_key(&mut self, key: &[u8]) {
        if !self.positions.is_empty() {
            self.note(bucket_of(key));
        }
    }

    /// Notes a change that a read of any key may show.
    pub fn note_database(&mut self) {
        self.note(DATABASE_BUCKET);
    }

    fn note(&mut self, bucket: usize) {
        if let Some(position) = self.positions.get_mut(bucket).filter(|position| **position != UNRECORDED) {
            *position = UNRECORDED;
            self.unrecorded.push(bucket);
        }
    }

    /// All changes so far end at or before this position.
    pub fn recorded_until(&mut self, end: u64) {
        for bucket in self.unrecorded.drain(..) {
            self.positions[bucket] = end;
        }
    }

    /// The file is written up to this position and lacks the rest. `None` lets all keys count as written.
    pub fn written_until(&mut self, written: Option<u64>) {
        if !self.is_for_group {
            self.written = written.filter(|_| !self.positions.is_empty());
        }
    }

    /// Whether any read may have to wait.
    #[inline(always)]
    pub fn has_any(&self) -> bool {
        self.written.is_some()
    }

    /// The position at which the latest change of any of these keys ends, in whichever database, or that of a whole
    /// database. Zero if the file has it.
    pub fn latest_change<'k>(&self, keys: impl Iterator<Item = &'k [u8]>) -> u64 {
        let Some(written) = self.written else { return 0 };
        let latest =
            keys.map(|key| self.positions[bucket_of(key)]).fold(self.positions[DATABASE_BUCKET], u64::max);
        if latest > written { latest } else { 0 }
    }
}

#[inline(never)]
fn bucket_of(key: &[u8]) -> usize {
    (xxh3_64(key) % KEY_BUCKETS as u64) as usize
}
