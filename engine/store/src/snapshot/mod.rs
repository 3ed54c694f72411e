//! Snapshots without a fork: the content of the keyspace at one moment, written in small steps while commands
//! go on changing it.
//!
//! A snapshot begins with a new epoch. From then on each entry is captured once (`capture.rs`): by the
//! snapshot itself, or before the first write to the entry. The captured entries of all databases form one
//! stream (`stream.rs`), which is a complete RDB file. The content of databases that are flushed meanwhile is
//! moved to the snapshot, and freed when it is captured. Swapped databases keep their original number in the
//! file.

mod capture;
mod loan;
mod stream;

pub(crate) use capture::Capture;
pub(crate) use loan::{Loan, Loans};

use std::collections::VecDeque;

use bytes::Bytes;

use crate::access_clock::AccessClock;
use crate::db::Db;
use crate::entry::Value;
use crate::lazy_free::LazyFreeQueue;
use crate::rdb::{
    Aux, Compressed, Dialect, Fields, LongString, Progress, UnreadableKey, magic, put_compressed_start,
    put_file_end, put_file_start, put_piece, put_plain_start, put_resize, put_select, put_string,
};
use capture::{DeferredEntry, DeferredValue};
use stream::Stream;

/// How much of a long string is added to the stream in one step.
const SLICE_BYTES: usize = 64 * 1024;
/// What visiting a segment costs of the budget, besides its entries.
const SEGMENT_VISIT_BYTES: usize = 64;
/// How many entries of written collections are freed in one step.
const FREED_ENTRIES_PER_STEP: usize = 256;
/// What a piece costs that writes nothing, since it measured what a later one writes.
const MEASURED_BYTES: usize = 16 * 1024;
/// If writes made a database capture more than this, it is written before its turn.
const WAITING_BYTES_MAX: usize = 256 * 1024;

/// Options of a snapshot.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SnapshotOptions {
    pub compress: bool,
    pub checksum: bool,
    /// Which access information is written.
    pub access_clock: AccessClock,
    /// What the servers expect that will read the snapshot.
    pub dialect: Dialect,
}

/// The error if a snapshot is running already.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SnapshotRunning;

/// The progress of a snapshot.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SnapshotState {
    Running,
    /// Everything is written, and can be taken.
    Done,
}

/// A running snapshot, without what each database has captured for it.
pub(crate) struct Snapshot {
    pub options: SnapshotOptions,
    stream: Stream,
    /// The database that is selected in the stream.
    selected: Option<usize>,
    /// Whether the size of each database was written.
    announced: Vec<bool>,
    /// A long string that is being compressed. It has to be written next.
    long_string: Option<LongString>,
    /// What is left of the auxiliary fields. They come before all keys.
    long_fields: Option<Fields>,
    /// The rest of a long string, which has to be written next.
    string_rest: VecDeque<Bytes>,
    /// The same for one that is not compressed, from this offset on.
    plain_rest: Option<(Loan, usize)>,
    graphs: crate::rdb::GraphWriter,
    /// The rest of a large collection, from this piece on.
    collection_rest: Option<(Value, Progress)>,
    /// Written collections, to be freed in steps.
    written_collections: LazyFreeQueue,
    /// The content of flushed databases.
    flushed: VecDeque<Flushed>,
    /// A key that the reader cannot load, from when it is about to be written until somebody takes it.
    pub unreadable: Option<UnreadableKey>,
    /// About how many keys have entered the stream. A large value counts from its beginning.
    pub written_keys: u64,
    done: bool,
}

/// A flushed database: its captured entries, and the remaining segments.
struct Flushed {
    capture: Capture,
    segments: LazyFreeQueue,
}

impl Snapshot {
    pub fn begin(options: SnapshotOptions, dbs: &[Db], aux: &Aux) -> Snapshot {
        let mut stream = Stream::starting(options.checksum);
        let has_field_expiry = dbs.iter().any(|db| db.expiring_collections_len() > 0);
        let version = dbs.iter().map(Db::rdb_version).fold(options.dialect.version_min(), u16::max);
        put_file_start(stream.tail(), aux, magic(version, has_field_expiry, options.dialect.series));
        Snapshot {
            options,
            stream,
            selected: None,
            announced: vec![false; dbs.len()],
            long_string: None,
            long_fields: Some(aux.long_fields()),
            string_rest: VecDeque::new(),
            plain_rest: None,
            graphs: crate::rdb::GraphWriter::of(&aux.attachments.graphs),
            collection_rest: None,
            written_collections: LazyFreeQueue::default(),
            flushed: VecDeque::new(),
            unreadable: None,
            written_keys: 0,
            done: false,
        }
    }

    /// Continues by about `budget_bytes`.
    pub fn step(&mut self, dbs: &mut [Db], budget_bytes: usize) -> SnapshotState {
        let mut budget = i64::try_from(budget_bytes).unwrap_or(i64::MAX);
        while budget > 0 && !self.done {
            budget -= self.advance(dbs) as i64;
        }
        if self.done { SnapshotState::Done } else { SnapshotState::Running }
    }

    pub fn take(&mut self) -> Bytes {
        self.stream.take()
    }

    pub fn take_full(&mut self) -> Option<Bytes> {
        self.stream.take_full()
    }

    /// Whether the snapshot is complete; some of its bytes may not have been taken yet.
    pub fn is_done(&self) -> bool {
        self.done
    }

    /// Keeps the content of a flushed database that is not captured completely.
    pub fn keep_flushed(&mut self, capture: Capture, segments: LazyFreeQueue) {
        self.flushed.push_back(Flushed { capture, segments });
    }

    /// Ends the snapshot; returns the content of flushed databases.
    pub fn into_flushed(self) -> impl Iterator<Item = LazyFreeQueue> {
        self.flushed.into_iter().map(|flushed| flushed.segments).chain([self.written_collections])
    }

    /// Takes one small step; returns about how many bytes it processed.
    fn advance(&mut self, dbs: &mut [Db]) -> usize {
        if let Some(part) = self.string_rest.front_mut() {
            let slice = part.split_to(SLICE_BYTES.min(part.len()));
            if part.is_empty() {
                self.string_rest.pop_front();
            }
            let len = slice.len();
            self.stream.push(slice);
            return len;
        }
        if let Some(fields) = &mut self.long_fields {
            self.string_rest.extend(fields.next());
            self.long_fields.take_if(|_| self.string_rest.is_empty());
            return 0;
        }
        if let Some((string, from)) = self.plain_rest.take() {
            self.stream.push(string.read(from, SLICE_BYTES).into());
            self.plain_rest =
                Some((string, from + SLICE_BYTES)).filter(|(string, next)| *next < string.len());
            return SLICE_BYTES;
        }
        if let Some(string) = self.long_string.take() {
            self.compress(string);
            return SLICE_BYTES;
        }
        if let Some((value, progress)) = self.collection_rest.take() {
            return self.put_piece(value, progress);
        }
        if !self.written_collections.is_empty() {
            self.written_collections.free_step(FREED_ENTRIES_PER_STEP);
            return SEGMENT_VISIT_BYTES;
        }
        if let Some(flushed) = self.flushed.front_mut() {
            match flushed.advance() {
                Some(visited) => return visited + self.write_flushed(),
                None => {
                    let more = self.write_flushed();
                    if more == 0 {
                        self.flushed.pop_front();
                    }
                    return more;
                }
            }
        }
        let mut captures = dbs.iter_mut().filter_map(Db::capture_mut);
        if let Some(waiting) = captures.find(|capture| capture.encoded.len() > WAITING_BYTES_MAX) {
            return self.write_captured(waiting);
        }
        if !self.graphs.is_done() {
            self.graphs.step(self.stream.tail());
            return SLICE_BYTES;
        }
        if let Some(db) = dbs.iter_mut().find(|db| db.has_capture()) {
            let visited = db.capture_step();
            let written = self.write_captured(db.capture_mut().expect("found because it has one"));
            if visited == 0 && written == 0 {
                db.take_capture();
            }
            return visited * SEGMENT_VISIT_BYTES + written;
        }
        put_file_end(self.stream.tail());
        self.stream.finish();
        self.done = true;
        0
    }

    fn write_flushed(&mut self) -> usize {
        let mut flushed = self.flushed.pop_front().expect("there is one in front");
        let written = self.write_captured(&mut flushed.capture);
        self.flushed.push_front(flushed);
        written
    }

    /// Moves a chunk of encoded entries into the stream, or begins a large value; returns the number of bytes.
    fn write_captured(&mut self, capture: &mut Capture) -> usize {
        if capture.encoded.is_empty() && capture.deferred.is_empty() {
            return 0;
        }
        self.unreadable = self.unreadable.take().or(capture.unreadable.take());
        self.select(capture);
        if !capture.encoded.is_empty() {
            let encoded_len = capture.encoded.len();
            let chunk = capture.encoded.first();
            let len = chunk.len();
            self.stream.push_gathered(chunk);
            capture.encoded.forget_first();
            // The chunks do not count their entries, so each one is taken to have its share of them.
            let keys = (capture.encoded_keys * len as u64 / encoded_len as u64).min(capture.encoded_keys);
            capture.encoded_keys -= keys;
            self.written_keys += keys;
            return len;
        }
        self.written_keys += 1;
        let DeferredEntry { head, value } =
            capture.deferred.pop().expect("nothing is encoded, so a value is deferred");
        let tail = self.stream.tail();
        tail.extend_from_slice(&head);
        match value {
            DeferredValue::String(string) => {
                put_string(tail, &string, self.options.compress);
                return head.len() + string.len();
            }
            DeferredValue::LongString(string) if self.options.compress => {
                self.long_string = Some(LongString::new(string))
            }
            DeferredValue::LongString(string) => self.begin_plain(string),
            DeferredValue::Collection(value) => self.collection_rest = Some((value, Progress::default())),
        }
        head.len()
    }

    fn begin_plain(&mut self, string: Loan) {
        put_plain_start(self.stream.tail(), string.len());
        self.plain_rest = Some((string, 0));
    }

    fn compress(&mut self, string: LongString) {
        let len = string.len();
        match string.step(SLICE_BYTES) {
            Compressed::Unfinished(string) => self.long_string = Some(string),
            Compressed::Shorter { parts, len: compressed_len } => {
                put_compressed_start(self.stream.tail(), compressed_len, len);
                self.string_rest = parts;
            }
            Compressed::Plain(string) => self.begin_plain(string),
        }
    }

    /// Writes a piece of a large collection; returns the number of bytes.
    fn put_piece(&mut self, value: Value, mut progress: Progress) -> usize {
        let tail = self.stream.tail();
        let before = tail.len();
        let more = put_piece(&value, &mut progress, tail, self.options.compress, self.options.dialect);
        let written = tail.len() - before;
        match more {
            true => self.collection_rest = Some((value, progress)),
            false => self.written_collections.push(value),
        }
        if written == 0 { MEASURED_BYTES } else { written }
    }

    /// Selects the captured database in the stream.
    fn select(&mut self, capture: &Capture) {
        if self.selected != Some(capture.number) {
            self.selected = Some(capture.number);
            put_select(self.stream.tail(), capture.number);
            if !std::mem::replace(&mut self.announced[capture.number], true) {
                put_resize(self.stream.tail(), capture.keys, capture.volatile);
            }
        }
    }
}

impl Flushed {
    /// Captures and frees the next segment; returns its cost, or `None` if there is none left.
    fn advance(&mut self) -> Option<usize> {
        let mut segment = self.segments.pop()?;
        self.capture.capture_segment(&mut segment);
        Some(SEGMENT_VISIT_BYTES)
    }
}
