//! What is left of the batches that were dropped before every site had them. Sites that can neither merge nor
//! rebase compare their keys, and this table tells them which side has changed a key.
//!
//! For each changed key that exists, the table has the last version of each writer. The newest version alone
//! would not do:
//!
//! 1. fra writes a key. nyc merges that and overwrites the key, but nyc's clock is behind.
//! 2. The sites are parted before fra gets nyc's write, and both logs overflow.
//! 3. nyc remembers only fra's version, the newest by the clocks. fra has that one, so nyc takes the key for
//!    unchanged, and its write is lost.
//!
//! The dataset does not bound the number of deleted keys. So these share a fixed number of rows, which tell
//! only that a key *may* have been deleted. Keys that were deleted as expired share further rows in the same
//! way. A string that was appended to has an extra row, because equal appends at two sites give equal
//! strings, and the comparison would otherwise miss that one of them is lost.
//!
//! The batch that has given birth to a key has a row of its own too, which later changes leave alone. It tells
//! a rebase that a time was meant for a predecessor of the key.

use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::codec::{Put, Reader};
use crate::effect::{Change, Effect};
use crate::ledger::Batch;
use crate::store::{Key, Store};
use crate::table::Table;
use crate::version_vector::{Version, VersionVector};

/// An id has one byte for the database, so all higher databases share this number.
const DB_MAX: usize = 255;
/// The most rows for one id. A further writer displaces the oldest version.
const WRITERS_MAX: usize = 8;
/// How many ids the deleted keys of a database share. The id after them stands for a flush.
const DELETION_IDS: u64 = 1 << 16;
/// How many ids the expired keys of a database share. They follow the id of the flush.
const EXPIRY_IDS: u64 = 1 << 10;
/// The clocks of sites are assumed to differ by less than this.
const SKEW_MS_MAX: u64 = 600_000;

/// The keys that dropped batches have changed. Each row has an id and a version. The id of a key has its
/// database in the highest byte, and a hash of its name in the others.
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

fn birth_id(id: u64) -> u64 {
    id ^ 1 << 52
}

/// Whether an id is one of those that deleted, flushed and expired keys share.
fn is_of_removals(id: u64) -> bool {
    id <= flush_id(id) + EXPIRY_IDS
}

/// Whether a change can delete or empty a key that has not expired.
fn may_delete(change: Change<'_>) -> bool {
    matches!(
        change,
        Change::Delete { has_expired: false, .. }
            | Change::Remove { .. }
            | Change::FieldExpired(_)
            | Change::FieldValuesExpired { .. }
            | Change::ValuesRemoved { .. }
            | Change::Edit { .. }
    )
}

fn write_row(out: &mut Vec<u8>, (id, version): &(u64, Version)) {
    out.number(*id);
    version.write(out);
}

/// Whether `change` surely came before `batch`. A batch has only the delta of its causal context, so where
/// that does not tell, the clocks have to be far apart.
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

    /// The newest change of the key among the batches for which `counts` is true.
    pub fn newest(&self, key: Key<'_>, counts: impl Fn(Version) -> bool) -> Option<Version> {
        let id = id_of(key);
        let changes = self.versions(id).chain(self.versions(birth_id(id)));
        changes.filter(|version| counts(*version)).max()
    }

    /// Whether a batch for which `counts` is true has given birth to the key.
    pub fn has_birth(&self, key: Key<'_>, counts: impl Fn(Version) -> bool) -> bool {
        self.versions(birth_id(id_of(key))).any(counts)
    }

    /// Whether a batch for which `counts` is true may have deleted the key.
    pub fn may_have_deleted(&self, key: Key<'_>, counts: impl Fn(Version) -> bool) -> bool {
        self.versions(deletion_id(id_of(key))).chain(self.versions(flush_id(id_of(key)))).any(counts)
    }

    /// Whether a batch for which `counts` is true has appended to the key.
    pub fn has_appended(&self, key: Key<'_>, counts: impl Fn(Version) -> bool) -> bool {
        self.versions(append_id(id_of(key))).any(counts)
    }

    /// Whether a batch for which `counts` is true may have deleted the key as expired.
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

    /// Notes the keys of a batch that is about to leave the log. `store` shows the keys as they are now, and
    /// not as the batch left them.
    pub(crate) fn note(&mut self, batch: &Batch, store: &impl Store) {
        // A flush names no key, and reaches every range of a cluster.
        for effect in batch.effects().filter(|it| it.change == Change::Flush || store.owns(it.key)) {
            let id = id_of(effect.key);
            if effect.change.tells_of_expiry() {
                self.raise(expiry_id(id), batch.version);
            }
            match effect.change {
                Change::WithinSite(_) => {}
                change if change.is_remark() => {}
                Change::Flush => {
                    // The flush has ended the changes before it. But the rows of a database that shares its
                    // number cannot be told from those of the others, so they stay.
                    if effect.key.db < DB_MAX {
                        self.0.retain(|row| row.0 >> 56 != id >> 56 || !is_before(row.1, batch));
                    }
                    self.raise(flush_id(id), batch.version);
                }
                // The key is gone, so it gives up its own rows. That keeps the table bounded by the dataset.
                change if store.head(effect.key).is_none() => {
                    for own_id in [id, append_id(id), birth_id(id)] {
                        while self.remove_oldest(own_id).is_some() {}
                    }
                    if may_delete(change) {
                        self.raise(deletion_id(id), batch.version);
                    }
                }
                change if change.is_append() => {
                    [id, append_id(id)].into_iter().for_each(|id| self.raise(id, batch.version))
                }
                change if change.is_birth() => {
                    // The birth is now the last change by its writer, so one row is enough.
                    self.0.remove(id, |row| row.0 == id && row.1.writer == batch.version.writer);
                    self.raise(birth_id(id), batch.version);
                }
                _ if self.versions(birth_id(id)).any(|birth| birth == batch.version) => {}
                _ => self.raise(id, batch.version),
            }
        }
    }

    /// Notes an effect only if it is a flush or an expiry, or may have deleted a key that `is_gone` now.
    pub fn note_removal(&mut self, effect: Effect<'_>, version: Version, is_gone: impl FnOnce() -> bool) {
        if effect.change == Change::Flush {
            self.raise(flush_id(id_of(effect.key)), version);
        } else if effect.change.tells_of_expiry() {
            self.raise(expiry_id(id_of(effect.key)), version);
        } else if may_delete(effect.change) && is_gone() {
            self.raise(deletion_id(id_of(effect.key)), version);
        }
    }

    pub(crate) fn note_key(&mut self, key: Key<'_>, version: Version) {
        self.raise(id_of(key), version);
    }

    /// Notes a version in the row that this id has for the version's writer.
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
        self.0.into_pieces(write_row)
    }

    /// Encodes the rows of deletes, flushes and expiries by batches beyond `known`, with one piece for each page.
    pub fn into_removals(self, known: VersionVector) -> impl Iterator<Item = Vec<u8>> {
        self.0.into_pieces(move |out, row| {
            if is_of_removals(row.0) && !known.has(row.1) {
                write_row(out, row);
            }
        })
    }

    /// Adds the rows of an encoded piece. `None` if it is damaged.
    pub(crate) fn read_rows(&mut self, piece: &[u8]) -> Option<()> {
        let mut from = Reader(piece);
        while !from.0.is_empty() {
            self.read_row(&mut from)?;
        }
        Some(())
    }

    pub(crate) fn read_row(&mut self, from: &mut Reader<'_>) -> Option<()> {
        let id = from.number()?;
        let version = Version::read(from)?;
        self.raise(id, version);
        Some(())
    }
}
