//! What is left of batches that have left the log before every site had them: for each key that they have changed, and that
//! exists, the last version of each writer. Sites reconcile by it. One version would not do: the newest one by the clocks
//! can be the one that the other site has.
//!
//! Deleted keys are not bounded by the dataset. So they share a fixed number of rows, which tell only that a key may have
//! been deleted. So do keys that were deleted as expired. One that was begun anew at that has a row for this,
//! and one for its writer's last change before. A string that was appended to has a row for that, too.
//!
//! A batch names only what its author has learned since its last one. So each pair of writers has a row for that.

use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::codec::{Put, Reader};
use crate::effect::Change;
use crate::ledger::{Batch, Ledger};
use crate::store::{Key, Store};
use crate::table::Table;
use crate::version_vector::{Version, VersionVector, Writer};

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

fn renewal_id(id: u64) -> u64 {
    id ^ 1 << 55
}

fn before_renewal_id(id: u64) -> u64 {
    id ^ 1 << 54
}

fn append_id(id: u64) -> u64 {
    id ^ 1 << 53
}

fn learning_id(writer: Writer, of: Writer) -> u64 {
    (DB_MAX as u64) << 56 | xxh3_64_with_seed(&of.0.to_be_bytes(), writer.0) >> 8
}

/// Whether the change surely came first. A batch does not name all that its author had seen.
fn is_before(change: Version, batch: &Batch) -> bool {
    match change.writer == batch.version.writer {
        true => change.number < batch.version.number,
        false => {
            batch.learned.has(change) || change.unix_ms < batch.version.unix_ms.saturating_sub(SKEW_MS_MAX)
        }
    }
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

    /// The batches that have found the key expired, and have begun it anew.
    pub fn renewals(&self, key: Key<'_>) -> impl Iterator<Item = Version> {
        self.versions(renewal_id(id_of(key)))
    }

    /// The batches that may have deleted the key as expired.
    pub fn expiries(&self, key: Key<'_>) -> impl Iterator<Item = Version> {
        self.versions(expiry_id(id_of(key)))
    }

    /// Whether one of the batches that `counts` may have changed the key without having seen `delete`.
    pub fn may_precede(&self, key: Key<'_>, delete: Version, counts: impl Fn(Version) -> bool) -> bool {
        let mut changes = self.versions(id_of(key)).chain(self.versions(before_renewal_id(id_of(key))));
        changes.any(|it| counts(it) && (it.writer != delete.writer || it.number < delete.number))
    }

    /// What a writer has learned in the batches that have left the log. `None` if an older release has dropped them.
    pub fn learned(&self, writer: Writer, ledger: &Ledger) -> Option<VersionVector> {
        let mut learned = VersionVector::default();
        let rows = ledger.seen.iter().flat_map(|(of, _)| self.versions(learning_id(writer, of)));
        rows.for_each(|it| learned.raise(it.writer, it.number));
        (learned.of(writer) == ledger.dropped.of(writer)).then_some(learned)
    }

    fn versions(&self, id: u64) -> impl Iterator<Item = Version> {
        self.0.candidates(id).filter(move |row| row.0 == id).map(|row| row.1)
    }

    fn remove_oldest(&mut self, id: u64) -> Option<(u64, Version)> {
        let oldest = self.versions(id).min()?;
        self.0.remove(id, |row| *row == (id, oldest))
    }

    pub(crate) fn note(&mut self, batch: &Batch, store: &impl Store) {
        for (writer, number) in batch.learned.iter().chain([(batch.version.writer, batch.version.number)]) {
            self.raise(
                learning_id(batch.version.writer, writer),
                Version { writer, number, ..batch.version },
            );
        }
        let mut effects = batch.effects().filter(|effect| store.owns(effect.key)).peekable();
        while let Some(effect) = effects.next() {
            let id = id_of(effect.key);
            if effect.change == Change::DELETE_EXPIRED {
                while self.remove_oldest(renewal_id(id)).is_some() {}
                let is_renewed = effects.peek().is_some_and(|next| next.key == effect.key);
                self.raise(if is_renewed { renewal_id(id) } else { expiry_id(id) }, batch.version);
                let last = self.versions(id).find(|it| is_renewed && it.writer == batch.version.writer);
                last.into_iter().for_each(|last| self.raise(before_renewal_id(id), last));
            }
            match effect.change {
                Change::WithinSite(_) => {}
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
        let (id, version) = (from.number()?, Version::read(from)?);
        self.raise(id, version);
        Some(())
    }
}
