//! The ids that name the elements of lists, as in the sequence CRDT Logoot. Ids compare as bytes, and their
//! order is that of the list.
//!
//! An effect cannot name an element by its index, which differs between sites, or by its content:
//!
//! 1. A queue holds two equal jobs.
//! 2. fra and nyc concurrently pop the first one.
//! 3. If each sent "remove one such job", both jobs would be gone. With ids, both remove the same one.
//!
//! ```text
//! id:       one segment, and more where its neighbours have left no position between them
//! segment:  position, 7 bytes | mark of the writer, 2 bytes
//! ```
//!
//! The mark keeps ids distinct when two sites choose the same position.

use std::hash::BuildHasher;
use std::sync::Arc;

use foldhash::fast::FixedState;
use squall_site::codec::{Put, Reader, piece};
use squall_site::{Key, Table};
use squall_store::{End, Keyspace, List};

use crate::sorted_ids::{Segment, SortedIds};

/// The middle of all positions. Lists grow from here in both directions.
const MIDDLE: u64 = 1 << 55;
/// The number of positions by which each millisecond moves the ends outwards.
const PER_MS: u64 = 1 << 12;
/// The least distance between a pushed id and its neighbour, which leaves room for inserts.
const GAP: u64 = 1 << 10;
/// The distance that an id keeps from its only neighbour in a further segment.
const INNER_GAP: u64 = 1 << 32;
/// A flag in the stored number of a list's ids. It says that each id is preceded by its length.
const HAS_LENGTHS: u64 = 1 << 48;

/// The ids of all lists of a range. Unlike versions, they stay for as long as their elements do.
#[derive(Clone)]
pub(crate) struct ListIds {
    lists: Table<Row>,
    hasher: FixedState,
}

#[derive(Clone)]
struct Row {
    db: usize,
    name: Box<[u8]>,
    /// Snapshots and checkpoints share the ids until the list changes.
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

/// The position in the first segment of an id.
fn position(id: &[u8]) -> u64 {
    u64::from_be_bytes(*id.first_chunk().expect("nine bytes")) >> 8
}

/// Adds an id at one end of a list, and returns it. A later push lies further out, so the concurrent pushes
/// of several sites interleave in the order of their times.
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

/// Chooses an id between two adjacent ones. Returns `None` if that takes more than `segments_max` segments.
pub(crate) fn between(before: &[u8], after: &[u8], mark: u16, segments_max: usize) -> Option<Vec<u8>> {
    let mut lower: &[Segment] = before.as_chunks().0;
    let mut upper: &[Segment] = after.as_chunks().0;
    let mut id = Vec::new();
    for _ in 0..segments_max {
        let low = lower.split_off_first();
        let high = upper.split_off_first();
        let from = low.map_or(0, |it| position(it));
        let to = high.map_or(2 * MIDDLE, |it| position(it));
        // Inserts mostly go on in one direction, and halving an open side each time would soon use it up. So
        // the id stays close to its only neighbour.
        let chosen = match (low, high) {
            (Some(_), None) => from.midpoint(to).min(from + INNER_GAP),
            (None, Some(_)) => from.midpoint(to).max(to.saturating_sub(INNER_GAP)),
            _ => from.midpoint(to),
        };
        if chosen > from {
            id.extend(id_at(chosen, mark));
            return Some(id);
        }
        // No position is free at this depth, so the id repeats the lower segment and goes one deeper. If that
        // segment differs from the upper one, the id is below `after` whatever follows.
        let segment = low.copied().unwrap_or_default();
        if high != Some(&segment) {
            upper = &[];
        }
        id.extend(segment);
    }
    None
}

/// Whether a name that comes from another site or from a file consists of whole segments.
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

    /// The ids of a list for a checkpoint, which shares their memory.
    pub fn shared_ids(&self, key: Key<'_>) -> Option<Arc<SortedIds>> {
        self.lists.get(self.hash(key), |row| row.key() == key).map(|row| Arc::clone(&row.ids))
    }

    /// The index of the element with this id. `None` if it is gone, as after a concurrent pop.
    pub fn index(&self, key: Key<'_>, id: &[u8]) -> Option<usize> {
        self.ids(key)?.search(id).ok()
    }

    /// The ids of a list, for a change. A list that has none yet gets an empty row.
    pub fn edit(&mut self, key: Key<'_>) -> &mut SortedIds {
        let hash = self.hash(key);
        let is_it = |row: &Row| row.key() == key;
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

    /// Encodes the number of lists, and then a row for each.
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

    /// Decodes the ids of one list. If the row is incomplete, this returns `None` and changes nothing.
    pub fn read_row(&mut self, from: &mut Reader<'_>) -> Option<()> {
        let key = Key { db: from.index()?, name: from.string()? };
        let count = from.number()?;
        let read = |_| match count & HAS_LENGTHS {
            0 => from.0.split_off(..size_of::<Segment>()),
            _ => from.string().filter(|id| is_id(id)),
        };
        *self.edit(key) = (0..count & !HAS_LENGTHS).map(read).collect::<Option<_>>()?;
        Some(())
    }
}
