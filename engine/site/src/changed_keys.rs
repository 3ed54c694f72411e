//! What is left of batches that have left the log before every site had them: for each key that they have changed, and that
//! exists, the newest of their versions. Sites reconcile by it. It is never larger than the dataset.

use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::codec::{Put, Reader};
use crate::effect::Change;
use crate::ledger::Batch;
use crate::store::{Key, Store};
use crate::table::Table;
use crate::version_vector::Version;

/// Higher databases share this number.
const DB_MAX: usize = 255;

/// Each row has the key's database in its highest byte, and a hash of its name in the others.
#[derive(Clone, Debug, Default)]
pub struct ChangedKeys(Table<(u64, Version)>);

fn id_of(key: Key<'_>) -> u64 {
    (key.db.min(DB_MAX) as u64) << 56 | xxh3_64_with_seed(key.name, key.db as u64) >> 8
}

impl ChangedKeys {
    pub fn keys_len(&self) -> usize {
        self.0.len()
    }

    pub fn memory_bytes(&self) -> usize {
        self.0.len() * Table::<(u64, Version)>::ROW_BYTES
    }

    pub fn version(&self, key: Key<'_>) -> Option<Version> {
        let id = id_of(key);
        self.0.get(id, |row| row.0 == id).map(|row| row.1)
    }

    pub(crate) fn note(&mut self, batch: &Batch, store: &impl Store) {
        for effect in batch.effects().filter(|effect| store.owns(effect.key)) {
            let id = id_of(effect.key);
            match effect.change {
                Change::WithinSite(_) => {}
                Change::Flush if effect.key.db >= DB_MAX => {}
                Change::Flush => self.0.retain(|row| row.0 >> 56 != id >> 56 || row.1 >= batch.version),
                _ if store.head(effect.key).is_none() => _ = self.0.remove(id, |row| row.0 == id),
                _ => self.raise(id, batch.version),
            }
        }
    }

    pub(crate) fn note_key(&mut self, key: Key<'_>, version: Version) {
        self.raise(id_of(key), version);
    }

    fn raise(&mut self, id: u64, version: Version) {
        match self.0.get_mut(id, |row| row.0 == id) {
            Some(row) => row.1 = row.1.max(version),
            None => self.0.insert(id, (id, version)),
        }
    }

    pub(crate) fn into_pieces(self) -> impl Iterator<Item = Vec<u8>> {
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
