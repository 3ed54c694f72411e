//! The ids of the elements of lists. Their order is the list's, and a pop removes an id. Without them, two sites that
//! pop the same of several equal jobs would remove two.
//!
//! ```text
//! id:       one segment, and more where its neighbours have left no position between them (Logoot)
//! segment:  position, 7 bytes | mark of the writer, 2 bytes
//! ```

use std::hash::BuildHasher;
use std::sync::Arc;

use foldhash::fast::FixedState;
use squall_site::codec::{Put, Reader, piece};
use squall_site::{Key, Table};
use squall_store::{End, Keyspace, List};

use crate::sorted_ids::{Segment, SortedIds};

const MIDDLE: u64 = 1 << 55;
/// Positions in one millisecond, and between two neighbours.
const PER_MS: u64 = 1 << 12;
const GAP: u64 = 1 << 10;
/// Between two neighbours in a further segment.
const INNER_GAP: u64 = 1 << 32;
/// Added to the stored number of a list's ids if each has its length before it.
const HAS_LENGTHS: u64 = 1 << 48;

#[derive(Clone)]
pub(crate) struct ListIds {
    lists: Table<Row>,
    hasher: FixedState,
}

#[derive(Clone)]
struct Row {
    db: usize,
    name: Box<[u8]>,
    ids: Arc<SortedIds>,
}

impl Row {
    fn key(&self) -> Key<'_> {
        Key { db: self.db, name: &self.name }
    }
}

fn id_at(position: u64, mark: u16) -> Segment {
    let number = u128::from(position) << 16 | u128::from(mark);
    *number.to_be_bytes().last_chunk().expect("sixteen bytes")
}

fn position(id: &[u8]) -> u64 {
    u64::from_be_bytes(*id.first_chunk().expect("nine bytes")) >> 8
}

/// Adds an id at an end: the later, the further out.
pub(crate) fn push(ids: &mut SortedIds, end: End, now_ms: u64, mark: u16) -> Segment {
    let time = now_ms.saturating_mul(PER_MS).min(MIDDLE / 2);
    let id = match end {
        End::Tail => {
            id_at(ids.iter().next_back().map_or(0, |last| position(last) + GAP).max(MIDDLE + time), mark)
        }
        End::Head => {
            let before = ids.iter().next().map_or(MIDDLE, |first| position(first).saturating_sub(GAP));
            id_at(before.min(MIDDLE - time), mark)
        }
    };
    ids.insert(if end == End::Head { 0 } else { ids.len() }, &id);
    id
}

/// `None` if it would need more segments than `segments_max`.
pub(crate) fn between(before: &[u8], after: &[u8], mark: u16, segments_max: usize) -> Option<Vec<u8>> {
    let [mut lower, mut upper]: [&[Segment]; 2] = [before, after].map(|id| id.as_chunks().0);
    let mut id = Vec::new();
    for _ in 0..segments_max {
        let (low, high) = (lower.split_off_first(), upper.split_off_first());
        let (from, to) = (low.map_or(0, |it| position(it)), high.map_or(2 * MIDDLE, |it| position(it)));
        // Inserts mostly go on in one direction, so an open side keeps its room.
        let chosen = match (low, high) {
            (Some(_), None) => from.midpoint(to).min(from + INNER_GAP),
            (None, Some(_)) => from.midpoint(to).max(to.saturating_sub(INNER_GAP)),
            _ => from.midpoint(to),
        };
        if chosen > from {
            id.extend(id_at(chosen, mark));
            return Some(id);
        }
        let segment = low.copied().unwrap_or_default();
        if high != Some(&segment) {
            upper = &[];
        }
        id.extend(segment);
    }
    None
}

pub(crate) fn is_id(name: &[u8]) -> bool {
    !name.is_empty() && name.len().is_multiple_of(size_of::<Segment>())
}

impl ListIds {
    pub fn new(seed: u64) -> ListIds {
        ListIds { lists: Table::default(), hasher: FixedState::with_seed(seed) }
    }

    /// Gives ids to the lists of a dataset that becomes a site's.
    pub fn add_all(&mut self, keyspace: &Keyspace, is_wanted: impl Fn(Key<'_>) -> bool) {
        for db in 0..keyspace.databases() {
            for entry in keyspace.db(db).iter() {
                let key = Key { db, name: entry.key() };
                if let Some(list) = entry.collection::<List>().filter(|_| is_wanted(key)) {
                    *self.edit(key) = (0..list.len() as u64).map(|at| id_at(MIDDLE + at * GAP, 0)).collect();
                }
            }
        }
    }

    fn hash(&self, key: Key<'_>) -> u64 {
        self.hasher.hash_one((key.db, key.name))
    }

    pub fn ids(&self, key: Key<'_>) -> Option<&SortedIds> {
        self.lists.get(self.hash(key), |row| row.key() == key).map(|row| &*row.ids)
    }

    pub fn shared_ids(&self, key: Key<'_>) -> Option<Arc<SortedIds>> {
        self.lists.get(self.hash(key), |row| row.key() == key).map(|row| Arc::clone(&row.ids))
    }

    pub fn index(&self, key: Key<'_>, id: &[u8]) -> Option<usize> {
        self.ids(key)?.search(id).ok()
    }

    pub fn edit(&mut self, key: Key<'_>) -> &mut SortedIds {
        let (hash, is_it) = (self.hash(key), |row: &Row| row.key() == key);
        if self.lists.get(hash, is_it).is_none() {
            self.lists.insert(hash, Row { db: key.db, name: key.name.into(), ids: Arc::default() });
        }
        Arc::make_mut(&mut self.lists.get_mut(hash, is_it).expect("it is there now").ids)
    }

    #[inline]
    pub fn forget(&mut self, key: Key<'_>) {
        if !self.lists.is_empty() {
            self.lists.remove(self.hash(key), |row| row.key() == key);
        }
    }

    pub fn retain(&mut self, keeps: impl Fn(Key<'_>) -> bool) {
        self.lists.retain(|row| keeps(row.key()));
    }

    pub fn flush(&mut self, db: usize) {
        self.retain(|key| key.db != db);
    }

    pub fn into_pieces(self) -> impl Iterator<Item = Vec<u8>> {
        piece(|out| out.number(self.lists.len() as u64)).chain(self.lists.into_pieces(|out, row| {
            out.number(row.db as u64);
            out.string(&row.name);
            let has_lengths = row.ids.may_have_long_ids();
            out.number(row.ids.len() as u64 + if has_lengths { HAS_LENGTHS } else { 0 });
            row.ids
                .iter()
                .for_each(|id| if has_lengths { out.string(id) } else { out.extend_from_slice(id) });
        }))
    }

    pub fn read_row(&mut self, from: &mut Reader<'_>) -> Option<()> {
        let (key, count) = (Key { db: from.index()?, name: from.string()? }, from.number()?);
        let read = |_| match count & HAS_LENGTHS {
            0 => from.0.split_off(..size_of::<Segment>()),
            _ => from.string().filter(|id| is_id(id)),
        };
        *self.edit(key) = (0..count & !HAS_LENGTHS).map(read).collect::<Option<_>>()?;
        Some(())
    }
}
