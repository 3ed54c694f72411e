//! What is left of batches that have left the log before every site had them: for each key that they have changed, and that
//! exists, the last version of each writer. Sites reconcile by it. One version would not do: the newest one by the clocks
//! can be the one that the other site has.
//!
//! Deleted keys are not bounded by the dataset. So they share a fixed number of rows, which tell only that a key may have
//! been deleted. So do keys that were deleted as expired. A string that was appended to has a row for that.

use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::codec::{Put, Reader};
use crate::effect::Change;
use crate::ledger::Batch;
use crate::store::{Key, Store};
use crate::table::Table;
use crate::version_vector::Version;

/// Higher databases share this number.
const DB_MAX: usize = 255;
/// With more writers of one key, the oldest version goes.
const WRITERS_MAX: usize = 8;
/// The deleted keys of a database have so many rows for each writer. The next id stands for a flush.
const DELETION_IDS: u64 = 1 << 16;
/// The keys that were deleted as expired have so many, after that of the flush.
const EXPIRY_IDS: u64 = 1 << 10;
/// The clocks of sites are taken to differ by less.
const SKEW_MS_MAX: u64 = 600_000;

/// Each row has the key's database in its highest byte, and a hash of its name in the others.
#[derive(Clone, Debug, Default)]
pub struct ChangedKeys(Table<(u64, Version)>);

fn id_of(key: Key<'_>) -> u64 {
    (key.db.min(DB_MAX) as u64) << 56 | xxh3_64_with_seed(key.name, key.db as u64) >> 8
}

fn deletion_id(id: u64) -> u64 {
    id >> 56 << 56 | (id % DELETION_IDS)
}

fn flush_id(id: u64) -> u64 {
    id >> 56 << 56 | DELETION_IDS
}

fn expiry_id(id: u64) -> u64 {
    flush_id(id) + 1 + id % EXPIRY_IDS
}

fn append_id(id: u64) -> u64 {
    id ^ 1 << 53
}

/// Whether the change surely came first. A batch does not name all that its author had seen.
fn is_before(change: Version, batch: &Batch) -> bool {
    if change.writer == batch.version.writer {
        return change.number < batch.version.number;
    }
    batch.learned.has(change) || change.unix_ms < batch.version.unix_ms.saturating_sub(SKEW_MS_MAX)
}

impl ChangedKeys {
    pub fn keys_len(&self) -> usize {
        self.0.len()
    }

    pub fn memory_bytes(&self) -> usize {
        self.0.len() * Table::<(u64, Version)>::ROW_BYTES
    }

    /// The newest change of the key among the batches that `counts`.
    pub fn newest(&self, key: Key<'_>, counts: impl Fn(Version) -> bool) -> Option<Version> {
        self.versions(id_of(key)).filter(|version| counts(*version)).max()
    }

    /// Whether one of the batches that `counts` may have deleted the key.
    pub fn may_have_deleted(&self, key: Key<'_>, counts: impl Fn(Version) -> bool) -> bool {
        self.versions(deletion_id(id_of(key))).chain(self.versions(flush_id(id_of(key)))).any(counts)
    }

    /// Whether one of the batches that `counts` has appended to the key.
    pub fn has_appended(&self, key: Key<'_>, counts: impl Fn(Version) -> bool) -> bool {
        self.versions(append_id(id_of(key))).any(counts)
    }

    /// Whether one of the batches that `counts` may have deleted the key as expired.
    pub fn may_have_expired(&self, key: Key<'_>, counts: impl Fn(Version) -> bool) -> bool {
        self.versions(expiry_id(id_of(key))).any(counts)
    }

    fn versions(&self, id: u64) -> impl Iterator<Item = Version> {
        self.0.candidates(id).filter(move |row| row.0 == id).map(|row| row.1)
    }

    fn remove_oldest(&mut self, id: u64) -> Option<(u64, Version)> {
        let oldest = self.versions(id).min()?;
        self.0.remove(id, |row| *row == (id, oldest))
    }

    pub(crate) fn note(&mut self, batch: &Batch, store: &impl Store) {
        for effect in batch.effects().filter(|effect| store.owns(effect.key)) {
            let id = id_of(effect.key);
            if effect.change.is_expiry() {
                self.raise(expiry_id(id), batch.version);
            }
            match effect.change {
                Change::WithinSite(_) => {}
                change if change.is_remark() => {}
                Change::Flush => {
                    if effect.key.db < DB_MAX {
                        self.0.retain(|row| row.0 >> 56 != id >> 56 || !is_before(row.1, batch));
                    }
                    self.raise(flush_id(id), batch.version);
                }
                change if store.head(effect.key).is_none() => {
                    while self.remove_oldest(id).or_else(|| self.remove_oldest(append_id(id))).is_some() {}
                    if matches!(
                        change,
                        Change::Delete { has_expired: false, .. }
                            | Change::Remove { .. }
                            | Change::FieldExpired(_)
                            | Change::Edit { .. }
                    ) {
                        self.raise(deletion_id(id), batch.version);
                    }
                }
                change if change.is_append() => {
                    [id, append_id(id)].into_iter().for_each(|id| self.raise(id, batch.version))
                }
                _ => self.raise(id, batch.version),
            }
        }
    }

    pub(crate) fn note_key(&mut self, key: Key<'_>, version: Version) {
        self.raise(id_of(key), version);
    }

    fn raise(&mut self, id: u64, version: Version) {
        if let Some((_, known)) = self.0.get_mut(id, |row| row.0 == id && row.1.writer == version.writer) {
            known.unix_ms = known.unix_ms.max(version.unix_ms);
            known.number = known.number.max(version.number);
            return;
        }
        if self.versions(id).count() == WRITERS_MAX {
            self.remove_oldest(id);
        }
        self.0.insert(id, (id, version));
    }

    pub fn into_pieces(self) -> impl Iterator<Item = Vec<u8>> {
        self.0.into_pieces(|out, (id, version)| {
            out.number(*id);
            version.write(out);
        })
    }

    pub(crate) fn read_row(&mut self, from: &mut Reader<'_>) -> Option<()> {
        let id = from.number()?;
        let version = Version::read(from)?;
        self.raise(id, version);
        Some(())
    }
}
