//! A key as a sequence of ordinary commands, each of which takes little time to write and to execute. A slot
//! migration sends large keys like this. Every server that has the type knows the commands, so `portable` also uses
//! them for values whose payload would not suit all servers.
//!
//! What such commands cannot rebuild comes first, as the RESTORE of the value without its elements: the
//! groups of a stream, the options of a time series. If a value turns out to have more of that kind, one
//! RESTORE replaces all that was sent.

use bytes::{Bytes, BytesMut};
use squall_clock::UnixMs;
use squall_resp::{DoubleText, OwnedArgs, encode_command};
use squall_store::document::Document;
use squall_store::listpack::Item;
use squall_store::rdb::{self, Dialect};
use squall_store::stream::StreamId;
use squall_store::time_series::TimeSeries;
use squall_store::{
    Array, Collection, DataType, End, Entry, ExpiringCollection, Hash, List, ModuleType, ReadableCollection,
    Set, Stream, Value, ZSet,
};

use super::document::DocumentWalk;
use crate::Engine;

/// A key that takes more memory is large.
const SMALL_BYTES_MAX: usize = 128 << 10;
/// A command is full with this many arguments, or this many bytes of them.
const PART_ARGS: usize = 1_024;
pub(super) const PART_BYTES: usize = 32 << 10;
/// How many elements one step of a scan asks for.
const SCANNED_PER_STEP: usize = 16;

pub struct LargeKey {
    key: Vec<u8>,
    /// A clone of the value, so that all parts show one state while clients go on writing.
    value: Value,
    expire_at: Option<UnixMs>,
    is_blessed: bool,
    item: Option<squall_store::ItemMetadata>,
    dialect: Dialect,
    /// Where the next part begins. `None` before the first.
    next: Option<Place>,
    walk: DocumentWalk,
}

/// A place within a value. A stream uses both numbers, for an entry's id. Other types use only the first, for
/// an index, the cursor of a scan, or a timestamp.
type Place = (u64, u64);

/// The value has something that its commands cannot rebuild.
pub(super) struct Unfit;

/// A command that is being filled with elements.
pub(super) struct Part(OwnedArgs);

impl LargeKey {
    /// Whether the entry is large, and of a type that can be sent in parts.
    pub fn suits(engine: &Engine, entry: &Entry) -> bool {
        entry.expanded_bytes() > SMALL_BYTES_MAX
            && match entry.data_type() {
                // The target would index the whole document again after each part.
                DataType::Module(ModuleType::Json) => !engine.data.indexes.may_have(entry.key()),
                DataType::Module(module) => module == ModuleType::TimeSeries,
                _ => true,
            }
    }

    pub fn of(entry: &Entry, dialect: Dialect) -> LargeKey {
        LargeKey {
            key: entry.key().to_vec(),
            value: entry.clone_value(),
            expire_at: entry.expire_at(),
            is_blessed: entry.is_blessed(),
            item: entry.item_metadata(),
            dialect,
            next: None,
            walk: DocumentWalk::default(),
        }
    }

    /// Returns the clone of the value. If the key has been deleted since, dropping it frees the whole value.
    pub fn into_value(self) -> Value {
        self.value
    }

    /// Writes the next commands. Returns false after the last one.
    pub fn put_next(&mut self, out: &mut BytesMut) -> bool {
        match self.next {
            None => put(out, &[b"DEL", &self.key]),
            // This changes nothing, but fails if the target has evicted the earlier parts.
            Some(_) => put(out, &[b"RENAME", &self.key, &self.key]),
        }
        self.next = self.put_part(out).unwrap_or_else(|Unfit| {
            self.put_restore(self.value.clone(), out);
            None
        });
        let key = &self.key[..];
        if self.next.is_some() {
            return true;
        }
        if let Some(item) = self.item {
            item.with_command(key, |command| put(out, command));
        }
        if self.is_blessed {
            put(out, &[b"BLESS", b"SET", key, b"NO-EVICT"]);
        }
        // The expiry time comes last, so that the key cannot expire at the target between two parts.
        if let Some(at) = self.expire_at {
            put(out, &[b"PEXPIREAT", key, at.0.max(1).to_string().as_bytes()]);
        }
        false
    }

    /// Writes one part of the value. Returns where the next part begins, if there is one.
    fn put_part(&mut self, out: &mut BytesMut) -> Result<Option<Place>, Unfit> {
        let key = &self.key[..];
        let at = self.next.map_or(0, |(at, _)| at);
        let next = match &self.value {
            Value::String(string) => put_string(key, string.as_ref().to_bytes(), at as usize, out),
            Value::List(list) => put_list(key, list, at, out),
            Value::Set(set) => put_set(key, set, at, out),
            Value::Hash(hash) => put_hash(key, hash, at, out),
            Value::ZSet(zset) => put_sorted_set(key, zset, at, out),
            Value::Array(array) => self.put_array(array, at, out),
            Value::Stream(stream) => return self.put_stream(stream, out),
            value => match (Document::downcast_ref(value), TimeSeries::downcast_ref(value)) {
                (Some(document), _) => self.walk.put_next(key, document, out)?.then_some(0),
                (_, Some(series)) => self.put_series(series, at, out)?,
                _ => return Err(Unfit),
            },
        };
        Ok(next.map(|at| (at, 0)))
    }

    fn put_restore(&self, value: Value, out: &mut BytesMut) {
        put(out, &[b"RESTORE", &self.key, b"0", &rdb::dump_value(value, self.dialect), b"REPLACE"]);
    }

    fn put_array(&self, array: &Array, from: u64, out: &mut BytesMut) -> Option<u64> {
        let mut elements = array.range(from, array.end().saturating_sub(1)).peekable();
        // The first element travels in a RESTORE, which also carries the index of the last insertion.
        if self.next.is_none() {
            let (index, element) = elements.next()?;
            let mut first = Array::default();
            first.set(index, element.as_bytes(&mut itoa::Buffer::new()));
            first.last_inserted = array.last_inserted;
            self.put_restore(first.into_value(), out);
        }
        let mut part = Part::of(&[b"ARMSET", &self.key]);
        while let Some((index, element)) = elements.next_if(|_| part.has_room(2)) {
            part.push(itoa::Buffer::new().format(index).as_bytes());
            part.push_item(element);
        }
        part.put(2, out);
        elements.next().map(|(index, _)| index)
    }

    fn put_stream(&self, stream: &Stream, out: &mut BytesMut) -> Result<Option<Place>, Unfit> {
        if self.next.is_none() {
            // XSETID refuses a deleted id beyond the last id, and so great a count.
            if stream.max_deleted_id > stream.last_id || stream.entries_added > i64::MAX as u64 {
                return Err(Unfit);
            }
            // Redis 8.10 refuses a payload in which a group has read more entries than the stream has had. The true
            // count is set at the end.
            let mut empty = stream.without_entries();
            empty.entries_added =
                stream.groups().filter_map(|(_, group)| group.entries_read).max().unwrap_or(0);
            self.put_restore(empty.into_value(), out);
        }
        let (ms, seq) = self.next.unwrap_or_default();
        let end = out.len() + PART_BYTES;
        for entry in stream.range(StreamId { ms, seq }, StreamId::MAX) {
            if out.len() >= end {
                return Ok(Some((entry.id.ms, entry.id.seq)));
            }
            let mut part = Part::of(&[b"XADD", &self.key, entry.id.to_string().as_bytes()]);
            for item in entry.fields().flat_map(<[Item<'_>; 2]>::from) {
                part.push_item(item);
            }
            part.put(3, out);
        }
        // The XADDs tell nothing of deleted entries, so the stream's ids and its count are set afterwards.
        let last = stream.last_id.to_string();
        let deleted = stream.max_deleted_id.to_string();
        let added = stream.entries_added.to_string();
        let facts = [last.as_str(), "ENTRIESADDED", &added, "MAXDELETEDID", &deleted];
        let mut part = Part::of(&[b"XSETID", &self.key]);
        for word in facts {
            part.push(word.as_bytes());
        }
        part.put(2, out);
        Ok(None)
    }

    fn put_series(&self, series: &TimeSeries, from: u64, out: &mut BytesMut) -> Result<Option<u64>, Unfit> {
        if self.next.is_none() {
            // Rules would compact the samples a second time, and IGNORE would filter them.
            if !series.rules().is_empty() || series.options.ignored_distance > 0 {
                return Err(Unfit);
            }
            let mut empty = TimeSeries::new(series.options, series.labels().clone());
            empty.source = series.source.clone();
            empty.key = series.key.clone();
            self.put_restore(empty.into_value(), out);
        }
        let mut samples = series.samples(from, u64::MAX).peekable();
        let mut part = Part::of(&[b"TS.MADD"]);
        while let Some(sample) = samples.next_if(|_| part.has_room(1)) {
            if sample.value.is_infinite() || sample.value.is_subnormal() {
                return Err(Unfit);
            }
            part.push(&self.key);
            part.push(itoa::Buffer::new().format(sample.time).as_bytes());
            part.push(format!("{:?}", sample.value).as_bytes());
        }
        part.put(1, out);
        Ok(samples.next().map(|sample| sample.time))
    }
}

fn put_string(key: &[u8], string: Bytes, from: usize, out: &mut BytesMut) -> Option<u64> {
    let mut put_range = |from: usize, to: usize| {
        put(out, &[b"SETRANGE", key, from.to_string().as_bytes(), &string[from..to]]);
    };
    if from == 0 {
        // The last byte comes first, so that the target allocates the string once.
        put_range(string.len() - 1, string.len());
    }
    let to = string.len().min(from + PART_BYTES);
    put_range(from, to);
    (to < string.len()).then_some(to as u64)
}

fn put_list(key: &[u8], list: &List, from: u64, out: &mut BytesMut) -> Option<u64> {
    let mut part = Part::of(&[b"RPUSH", key]);
    let mut next = from;
    list.find_map(End::Head, from as usize, |element| {
        part.push_item(element);
        next += 1;
        (!part.has_room(2)).then_some(())
    });
    part.put(2, out);
    (next < list.len() as u64).then_some(next)
}

fn put_sorted_set(key: &[u8], zset: &ZSet, from: u64, out: &mut BytesMut) -> Option<u64> {
    let mut part = Part::of(&[b"ZADD", key]);
    let mut next = from;
    let mut members = zset.range(from as usize..zset.len(), false);
    while part.has_room(2)
        && let Some((member, score)) = members.next()
    {
        part.push(DoubleText::of(score).as_bytes());
        part.push_item(member);
        next += 1;
    }
    part.put(2, out);
    (next < zset.len() as u64).then_some(next)
}

fn put_set(key: &[u8], set: &Set, cursor: u64, out: &mut BytesMut) -> Option<u64> {
    put_scanned([b"SADD", key], cursor, out, |cursor, part, times| {
        set.scan(cursor, SCANNED_PER_STEP, |member| {
            part.push_item(member);
            put_expiry(set, [b"SPEXPIREAT", key, b"MEMBERS"], member, times);
        })
    })
}

fn put_hash(key: &[u8], hash: &Hash, cursor: u64, out: &mut BytesMut) -> Option<u64> {
    put_scanned([b"HSET", key], cursor, out, |cursor, part, times| {
        hash.view().scan(cursor, SCANNED_PER_STEP, |field, value| {
            part.push_item(field);
            part.push_item(value);
            put_expiry(hash, [b"HPEXPIREAT", key, b"FIELDS"], field, times);
        })
    })
}

/// Fills a command by the steps of a scan, and returns the next cursor. A step may also write commands that
/// have to follow that command, such as the expiry times of its elements.
fn put_scanned(
    head: [&[u8]; 2],
    mut cursor: u64,
    out: &mut BytesMut,
    mut step: impl FnMut(u64, &mut Part, &mut BytesMut) -> u64,
) -> Option<u64> {
    let mut part = Part::of(&head);
    let mut following = BytesMut::new();
    loop {
        cursor = step(cursor, &mut part, &mut following);
        if cursor == 0 || !part.has_room(2) {
            part.put(2, out);
            out.extend_from_slice(&following);
            return (cursor != 0).then_some(cursor);
        }
    }
}

/// Writes the command that sets the expiry time of a field or member, if it has one.
fn put_expiry(
    collection: &impl ExpiringCollection,
    [command, key, keyword]: [&[u8]; 3],
    element: Item<'_>,
    out: &mut BytesMut,
) {
    let mut digits = itoa::Buffer::new();
    let element = element.as_bytes(&mut digits);
    if let Some(at) = collection.expiry(element) {
        put(out, &[command, key, at.0.to_string().as_bytes(), keyword, b"1", element]);
    }
}

pub(super) fn put(out: &mut BytesMut, args: &[&[u8]]) {
    encode_command(out, args.iter().copied());
}

impl Part {
    pub fn of(head: &[&[u8]]) -> Part {
        Part(OwnedArgs::from_slices(head))
    }

    /// Whether another element fits behind the `head_len` leading arguments. The first one always does, or a
    /// very long key name would stop all progress.
    pub fn has_room(&self, head_len: usize) -> bool {
        let len = self.0.as_args().len();
        len == head_len || len < PART_ARGS && self.0.bytes_len() < PART_BYTES
    }

    pub fn push(&mut self, arg: &[u8]) {
        assert!(self.0.push(arg), "a few elements have less than 4 GiB");
    }

    fn push_item(&mut self, item: Item<'_>) {
        self.push(item.as_bytes(&mut itoa::Buffer::new()));
    }

    /// Writes the command, unless it has no element.
    pub fn put(self, head_len: usize, out: &mut BytesMut) {
        if self.0.as_args().len() > head_len {
            encode_command(out, self.0.as_args().iter());
        }
    }
}
