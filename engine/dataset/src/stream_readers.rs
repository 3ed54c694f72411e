//! Keeps XREAD from skipping entries of a stream that several sites write.
//!
//! A reader remembers only the id of its last entry, and an entry of another site can arrive with a smaller one.
//! So XREAD shows an entry only when the site has *released* it, because no connected site can add one before it.
//!
//! A site that was away can still bring such a *late* entry. The ids from there up to the last released one are
//! then a *gap*: a reader with one of them may have missed the entry, and gets an error. To pass through a gap, a
//! connection begins before it, and goes on with the ids that it is given.
//!
//! A site stores and replicates the gaps. All else belongs to the process.

use std::collections::BTreeMap;

use squall_store::stream::StreamId;
use squall_store::{Entry, Keyspace, Stream};

use crate::{ClientId, CommandError, CommandResult};

/// How many entries are examined from the front, before the search for the last settled one begins at the end.
const FORWARD_ENTRIES_MAX: usize = 1_024;
/// Beyond this many readers within the gaps of one stream, the oldest connection is forgotten.
const POSITIONS_MAX: usize = 4_096;
/// Deleted streams are looked for only when at least this many are known.
const SWEPT_STREAMS_MIN: usize = 64;

/// What XREAD may have shown of each stream. It is empty on a server that is no site.
#[derive(Default)]
pub struct StreamReaders {
    by_db: BTreeMap<usize, BTreeMap<Vec<u8>, Shown>>,
    /// How many streams were added since the last sweep, and how many that sweep has left.
    added: usize,
    kept: usize,
    /// Other servers of this site may have shown the entries before this time, in Unix milliseconds. Those are this
    /// primary's predecessors and its replicas.
    pub shown_elsewhere_ms: u64,
    /// The gaps that late entries have opened or widened, until the site takes them to pass them on.
    pub new_gaps: Vec<Gap>,
}

/// The ids of a stream with which a reader may have missed a late entry.
pub struct Gap {
    pub db: usize,
    pub key: Vec<u8>,
    pub first: StreamId,
    pub last: StreamId,
}

#[derive(Default)]
struct Shown {
    /// The last entry that XREAD may show.
    released: StreamId,
    /// The first and the last id of each gap, in ascending order.
    gaps: Vec<(StreamId, StreamId)>,
    /// The ids within gaps up to which connections have missed nothing.
    positions: BTreeMap<ClientId, StreamId>,
}

impl Shown {
    /// The first id of the gap that contains `id`.
    fn gap_at(&self, id: StreamId) -> Option<StreamId> {
        let at = self.gaps.partition_point(|(_, last)| *last < id);
        self.gaps.get(at).map(|(first, _)| *first).filter(|first| *first <= id)
    }

    /// Returns false if the gap lies within a known one.
    fn add_gap(&mut self, mut first: StreamId, mut last: StreamId) -> bool {
        let is_new = self.gap_at(last).is_none_or(|known| known > first);
        self.released = self.released.max(last);
        self.positions.retain(|_, position| *position < first);
        while let Some(overlapped) = self.gaps.pop_if(|(_, end)| *end >= first) {
            first = first.min(overlapped.0);
            last = last.max(overlapped.1);
        }
        self.gaps.push((first, last));
        is_new
    }
}

fn stream_in<'k>(keyspace: &'k Keyspace, db: usize, key: &[u8]) -> Option<&'k Stream> {
    keyspace.db(db).lookup(key).and_then(Entry::collection::<Stream>)
}

impl StreamReaders {
    fn get(&self, db: usize, key: &[u8]) -> Option<&Shown> {
        self.by_db.get(&db)?.get(key)
    }

    /// The record of a stream that exists. Those of deleted streams are dropped whenever the records have doubled.
    fn get_or_add(&mut self, keyspace: &Keyspace, db: usize, key: &[u8]) -> &mut Shown {
        if self.get(db, key).is_none() {
            self.added += 1;
            if self.added > self.kept.max(SWEPT_STREAMS_MIN) {
                for (db, streams) in &mut self.by_db {
                    streams.retain(|key, _| stream_in(keyspace, *db, key).is_some());
                }
                self.kept = self.by_db.values().map(BTreeMap::len).sum();
                self.added = 0;
            }
            self.by_db.entry(db).or_default().insert(key.to_vec(), Shown::default());
        }
        self.by_db.get_mut(&db).and_then(|streams| streams.get_mut(key)).expect("it was added above")
    }

    /// Releases the entries up to the last one that `is_settled`, so that no smaller id can arrive in time.
    pub fn release(
        &mut self,
        keyspace: &Keyspace,
        db: usize,
        key: &[u8],
        is_settled: impl Fn(StreamId) -> bool,
    ) {
        let Some(stream) = stream_in(keyspace, db, key) else { return };
        let shown = self.get_or_add(keyspace, db, key);
        // The last id of a stream never goes back, so this is another stream of the same name.
        if stream.last_id < shown.released {
            *shown = Shown::default();
        }
        if !shown.gaps.is_empty() {
            let first_id = stream.first_id();
            shown.gaps.retain(|(_, last)| *last >= first_id);
        }
        let Some(from) = shown.released.next() else { return };
        let settled =
            stream.range(from, StreamId::MAX).map(|entry| entry.id).take_while(|id| is_settled(*id));
        let Some((before, id)) = settled.take(FORWARD_ENTRIES_MAX).enumerate().last() else { return };
        shown.released = id;
        if before + 1 == FORWARD_ENTRIES_MAX {
            let mut newest_first = stream.range_back(StreamId::MAX, id).map(|entry| entry.id);
            shown.released = newest_first.find(|id| is_settled(*id)).unwrap_or(id);
        }
    }

    /// Notes an entry of another site, before it is added to its stream.
    pub fn note_arrival(&mut self, keyspace: &Keyspace, db: usize, key: &[u8], id: StreamId) {
        let Some(stream) = stream_in(keyspace, db, key).filter(|stream| id < stream.last_id) else { return };
        let last = self.last_shown(db, key, stream);
        if id < last && stream.find(id).is_none() {
            self.open_gap(keyspace, Gap { db, key: key.to_vec(), first: id, last });
        }
    }

    /// The greatest id of a stream that any server of this site may have shown.
    fn last_shown(&self, db: usize, key: &[u8], stream: &Stream) -> StreamId {
        let released = self.get(db, key).map_or(StreamId::MIN, |shown| shown.released);
        released.max(StreamId { ms: self.shown_elsewhere_ms, seq: 0 }).min(stream.last_id)
    }

    fn open_gap(&mut self, keyspace: &Keyspace, gap: Gap) {
        if self.get_or_add(keyspace, gap.db, &gap.key).add_gap(gap.first, gap.last) {
            self.new_gaps.push(gap);
        }
    }

    /// Takes over a gap from a file or from another server, unless its stream is gone.
    pub fn adopt_gap(&mut self, keyspace: &Keyspace, Gap { db, key, first, last }: Gap) {
        if db < keyspace.databases() && stream_in(keyspace, db, &key).is_some() {
            self.get_or_add(keyspace, db, &key).add_gap(first, last);
        }
    }

    pub fn gaps(&self) -> impl Iterator<Item = Gap> {
        let streams = self.by_db.iter().flat_map(|(db, streams)| streams.iter().map(|it| (*db, it)));
        streams.flat_map(|(db, (key, shown))| {
            shown.gaps.iter().map(move |&(first, last)| Gap { db, key: key.clone(), first, last })
        })
    }

    /// Notes the late entries that a full sync brings, before the stream in `received` replaces that in `live`.
    pub fn note_full_sync(&mut self, live: &Keyspace, received: &Keyspace, db: usize, key: &[u8]) {
        let Some((old, new)) = stream_in(live, db, key).zip(stream_in(received, db, key)) else { return };
        let last = self.last_shown(db, key, old);
        let mut had = old.range(StreamId::MIN, last).map(|entry| entry.id).peekable();
        let late = new.range(StreamId::MIN, last).map(|entry| entry.id).find(|id| {
            while had.next_if(|known| known < id).is_some() {}
            had.peek() != Some(id)
        });
        if let Some(first) = late {
            self.open_gap(live, Gap { db, key: key.to_vec(), first, last });
        }
    }

    /// The greatest id that XREAD may show.
    pub fn released(&self, db: usize, key: &[u8]) -> StreamId {
        self.get(db, key).map_or(StreamId::MAX, |shown| shown.released)
    }

    /// Fails if a client that has read up to `position` may have missed a late entry.
    pub fn check(
        &self,
        db: usize,
        key: &[u8],
        client: Option<ClientId>,
        position: StreamId,
    ) -> CommandResult {
        let Some(shown) = self.get(db, key) else { return Ok(()) };
        let has_missed_none = client.is_some_and(|client| shown.positions.get(&client) == Some(&position));
        let Some(first) = shown.gap_at(position).filter(|_| !has_missed_none) else { return Ok(()) };
        let before = first.previous().unwrap_or_default();
        Err(CommandError::line(format!(
            "ERR Entries of another site have arrived before the ID {position}. Read again from {before} over one \
             connection, or use XREADGROUP, which delivers late entries"
        )))
    }

    /// Notes that a client has missed nothing up to `position`.
    pub fn note_position(&mut self, db: usize, key: &[u8], client: Option<ClientId>, position: StreamId) {
        let shown = self.by_db.get_mut(&db).and_then(|streams| streams.get_mut(key));
        let Some((shown, client)) = shown.zip(client) else { return };
        if shown.gap_at(position).is_none() {
            shown.positions.remove(&client);
            return;
        }
        if shown.positions.len() >= POSITIONS_MAX {
            shown.positions.pop_first();
        }
        shown.positions.insert(client, position);
    }
}
