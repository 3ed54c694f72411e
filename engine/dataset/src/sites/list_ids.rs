//! The ids of the elements of lists. Their order is the list's, and a pop removes an id. Without them, two sites that
//! pop the same of several equal jobs would remove two.
//!
//! ```text
//! id:  position, 7 bytes | mark of the writer, 2 bytes
//! ```

use std::collections::{BTreeMap, VecDeque};

use foldhash::fast::FixedState;
use hashbrown::HashMap;
use squall_site::Key;
use squall_site::codec::{Put, Reader};
use squall_store::{End, Keyspace, List};

pub(super) type Id = [u8; 9];

const MIDDLE: u64 = 1 << 55;
/// Positions in one millisecond, and between two neighbours.
const PER_MS: u64 = 1 << 12;
const GAP: u64 = 1 << 10;

type Lists = HashMap<Box<[u8]>, VecDeque<Id>, FixedState>;

pub(super) struct ListIds {
    by_db: BTreeMap<usize, Lists>,
    seed: u64,
}

fn id_at(position: u64, mark: u16) -> Id {
    let number = u128::from(position) << 16 | u128::from(mark);
    *number.to_be_bytes().last_chunk().expect("sixteen bytes")
}

fn position(id: &Id) -> u64 {
    u64::from_be_bytes(*id.first_chunk().expect("nine bytes")) >> 8
}

/// Adds an id at an end: the later, the further out.
pub(super) fn push(ids: &mut VecDeque<Id>, end: End, now_ms: u64, mark: u16) -> Id {
    let time = now_ms.saturating_mul(PER_MS).min(MIDDLE / 2);
    let id = match end {
        End::Tail => id_at(ids.back().map_or(0, |last| position(last) + GAP).max(MIDDLE + time), mark),
        End::Head => {
            let before = ids.front().map_or(MIDDLE, |first| position(first).saturating_sub(GAP));
            id_at(before.min(MIDDLE - time), mark)
        }
    };
    insert(ids, if end == End::Head { 0 } else { ids.len() }, id);
    id
}

/// The ids grow by an eighth, where a `VecDeque` would double.
pub(super) fn insert(ids: &mut VecDeque<Id>, at: usize, id: Id) {
    if ids.len() == ids.capacity() {
        ids.reserve_exact(ids.len() / 8 + 1);
    }
    ids.insert(at, id);
}

/// Gives memory back after removals.
pub(super) fn shrink(ids: &mut VecDeque<Id>) {
    if ids.len() < ids.capacity() / 2 {
        ids.shrink_to_fit();
    }
}

/// `None` if there is no room.
pub(super) fn between(before: &Id, after: &Id, mark: u16) -> Option<Id> {
    let middle = position(before).midpoint(position(after));
    (middle > position(before)).then(|| id_at(middle, mark))
}

impl ListIds {
    /// Gives ids to the lists of a dataset that becomes a site's.
    pub fn of(keyspace: &Keyspace) -> ListIds {
        let mut lists = ListIds { by_db: BTreeMap::new(), seed: keyspace.hash_seed() };
        for db in 0..keyspace.databases() {
            for entry in keyspace.db(db).iter() {
                if let Some(list) = entry.collection::<List>() {
                    let ids = (0..list.len() as u64).map(|at| id_at(MIDDLE + at * GAP, 0));
                    *lists.edit(Key { db, name: entry.key() }) = ids.collect();
                }
            }
        }
        lists
    }

    pub fn index(&self, key: Key<'_>, id: &[u8]) -> Option<usize> {
        self.by_db.get(&key.db)?.get(key.name)?.binary_search(id.try_into().ok()?).ok()
    }

    pub fn edit(&mut self, key: Key<'_>) -> &mut VecDeque<Id> {
        let lists =
            self.by_db.entry(key.db).or_insert_with(|| Lists::with_hasher(FixedState::with_seed(self.seed)));
        if !lists.contains_key(key.name) {
            lists.insert(key.name.into(), VecDeque::new());
        }
        lists.get_mut(key.name).expect("it is there now")
    }

    #[inline]
    pub fn forget(&mut self, key: Key<'_>) {
        if let Some(lists) = self.by_db.get_mut(&key.db) {
            lists.remove(key.name);
        }
    }

    pub fn flush(&mut self, db: usize) {
        self.by_db.remove(&db);
    }

    pub fn write(&self, out: &mut Vec<u8>) {
        let all =
            self.by_db.iter().flat_map(|(db, lists)| lists.iter().map(move |(name, ids)| (db, name, ids)));
        let mut all: Vec<_> = all.collect();
        all.sort_unstable();
        out.list(all, |out, (db, name, ids)| {
            out.number(*db as u64);
            out.string(name);
            out.list(ids, |out, id| out.extend(id));
        });
    }

    pub fn read(from: &mut Reader<'_>, seed: u64) -> Option<ListIds> {
        let mut lists = ListIds { by_db: BTreeMap::new(), seed };
        for _ in 0..from.number()? {
            let ids = lists.edit(Key { db: from.index()?, name: from.string()? });
            *ids = from.list(|from| Id::try_from(from.0.split_off(..size_of::<Id>())?).ok())?;
            ids.shrink_to_fit();
        }
        Some(lists)
    }
}
