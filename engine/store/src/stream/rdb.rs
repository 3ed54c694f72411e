//! Streams in RDB files: the blocks, then the state of the stream and of its groups.
//!
//! ```text
//! stream    := blocks:length (id:string(16) block:string)* entries:length last:id2 [ first:id2 max_deleted:id2
//!              added:length ] groups:length group* << producers >>  ([...]: from type 19 on, <<...>>: from 26 on)
//! group     := name:string last:id2 [ read:length ] pending:length (id16 delivered_ms:i64 LE deliveries:length)*
//!              consumers:length consumer* (( released:length id16* ))                    ((...)): type 27
//! consumer  := name:string seen_ms:i64 LE { active_ms:i64 LE } pending:length id16*     ({...}: from type 21 on)
//! producers := seconds:length messages_max:length producers:length producer* added:length repeated:length
//! producer  := name:string messages:length (message:string id2)*
//! id2       := ms:length seq:length                 id16 := ms:u64 BE seq:u64 BE
//! ```
//! A stream is written in the oldest form that can hold it, since older servers know only these: type 19, which
//! all readers of RDB version 10 know and which has no activity times of consumers; type 26 if producers have named
//! messages; type 27 if consumers have given entries back. A reader that is known to have type 21 gets that in place of
//! type 19. For any other, a snapshot has the activity times in an auxiliary field, which only Squall reads.

use std::collections::BTreeMap;
use std::ops::Bound::{self, Excluded, Included, Unbounded};
use std::sync::Arc;

use bytes::{BufMut, BytesMut};

use super::producers::Producer;
use super::{ConsumerId, Group, Pending, ProducerLimits, Producers, Stream, StreamId};
use crate::entry::Value;
use crate::limits::EncodingLimits;
use crate::rdb::{
    Dialect, ElementReader, Feature, RDB_VERSION, RdbErrorKind, ReadError, Reader, ValueRead, put_length,
    put_listpack, put_string,
};

const TYPE_FIRST: u8 = 15;
pub const TYPE_SECOND: u8 = 19;
const TYPE_THIRD: u8 = 21;
const TYPE_FOURTH: u8 = 26;
const TYPE_FIFTH: u8 = 27;

const MALFORMED: RdbErrorKind = RdbErrorKind::Malformed("stream");
/// An unknown number of entries.
const UNKNOWN: u64 = u64::MAX;
/// About so many messages of producers are written in one step.
const MESSAGES_PER_PIECE: usize = 1000;

/// The forms in which streams are written. A later one can hold more.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Form {
    Common,
    WithActivity,
    WithProducers,
    WithReleased,
}

impl Form {
    /// The oldest form that can hold the stream.
    #[inline]
    pub fn of(stream: &Stream) -> Form {
        match (stream.released_entries, &stream.producers) {
            (0, None) => Form::Common,
            (0, Some(_)) => Form::WithProducers,
            _ => Form::WithReleased,
        }
    }

    /// This form, or the next one if the reader has that.
    #[must_use]
    pub fn in_dialect(self, dialect: Dialect) -> Form {
        if dialect.lacks.contains(Feature::ConsumerActivity) { self } else { self.max(Form::WithActivity) }
    }

    pub fn type_byte(self) -> u8 {
        match self {
            Form::Common => TYPE_SECOND,
            Form::WithActivity => TYPE_THIRD,
            Form::WithProducers => TYPE_FOURTH,
            Form::WithReleased => TYPE_FIFTH,
        }
    }

    /// The first RDB version that has this form.
    #[inline]
    pub fn rdb_version(self) -> u16 {
        match self {
            Form::Common => RDB_VERSION,
            Form::WithActivity => 11,
            Form::WithProducers => 13,
            Form::WithReleased => 14,
        }
    }
}

/// What is written in one step. A piece names its group, consumer or producer, so that it is found without passing those before it.
#[derive(Default)]
pub enum Piece {
    #[default]
    BlocksLen,
    Blocks {
        run: usize,
    },
    Facts,
    Group {
        name: Vec<u8>,
        part: GroupPart,
    },
    ProducersHead,
    Producers {
        first: Vec<u8>,
    },
    ProducersEnd,
}

/// A piece of a group.
pub enum GroupPart {
    Head,
    Pending { run: usize },
    ConsumersLen,
    ConsumerHead { name: Vec<u8> },
    ConsumerPending { consumer: ConsumerId, run: usize },
    ReleasedLen,
    Released { run: usize },
}

/// Writes one piece, and returns the next one. The stream must not change between pieces.
pub fn put_piece(
    stream: &Stream,
    piece: Piece,
    out: &mut BytesMut,
    compressed: bool,
    dialect: Dialect,
) -> Option<Piece> {
    let blocks_from =
        |run| if run < stream.entries.runs_len() { Piece::Blocks { run } } else { Piece::Facts };
    match piece {
        Piece::BlocksLen => {
            put_length(out, stream.entries.blocks_len() as u64);
            Some(blocks_from(0))
        }
        Piece::Blocks { run } => {
            for (first, block) in stream.entries.run(run) {
                put_string(out, &first.to_be_bytes(), false);
                put_listpack(out, &block, compressed, dialect);
            }
            Some(blocks_from(run + 1))
        }
        Piece::Facts => {
            put_length(out, stream.len());
            put_id(out, stream.last_id);
            put_id(out, stream.first_id());
            put_id(out, stream.max_deleted_id);
            put_length(out, stream.entries_added);
            put_length(out, stream.groups.len() as u64);
            groups_from(stream, Unbounded)
        }
        Piece::Group { name, part } => {
            let group = stream.group(&name).expect("the stream has not changed");
            let form = Form::of(stream).in_dialect(dialect);
            let read_max =
                if dialect.lacks.contains(Feature::OverreadGroup) { stream.entries_added } else { UNKNOWN };
            match put_group_part(&name, group, form, read_max, part, out) {
                Some(part) => Some(Piece::Group { name, part }),
                None => groups_from(stream, Excluded(&name)),
            }
        }
        Piece::ProducersHead => {
            let limits = stream.producers().map_or(ProducerLimits::DEFAULT, Producers::limits);
            let len = stream.producers().map_or(0, |producers| producers.by_name.len());
            put_length(out, limits.seconds);
            put_length(out, limits.messages_max);
            put_length(out, len as u64);
            Some(if len > 0 { Piece::Producers { first: Vec::new() } } else { Piece::ProducersEnd })
        }
        Piece::Producers { first } => {
            Some(put_producers(stream.producers().expect("the stream has not changed"), &first, out))
        }
        Piece::ProducersEnd => {
            put_length(out, stream.producers().map_or(0, |producers| producers.added));
            put_length(out, stream.producers().map_or(0, |producers| producers.repeated));
            None
        }
    }
}

/// The first group from this name on, or what follows the groups.
fn groups_from(stream: &Stream, start: Bound<&[u8]>) -> Option<Piece> {
    match stream.groups.range::<[u8], _>((start, Unbounded)).next() {
        Some((name, _)) => Some(Piece::Group { name: name.to_vec(), part: GroupPart::Head }),
        None => (Form::of(stream) >= Form::WithProducers).then_some(Piece::ProducersHead),
    }
}

/// Writes a part of a group, and returns the next one. `read_max` limits its count of entries that it has read.
fn put_group_part(
    name: &[u8],
    group: &Group,
    form: Form,
    read_max: u64,
    part: GroupPart,
    out: &mut BytesMut,
) -> Option<GroupPart> {
    let pending_from = |run| {
        if run < group.pending_runs_len() { GroupPart::Pending { run } } else { GroupPart::ConsumersLen }
    };
    let consumers_from = |start: Bound<&[u8]>| match group.first_consumer_name(start) {
        Some(name) => Some(GroupPart::ConsumerHead { name: name.to_vec() }),
        None => (form == Form::WithReleased).then_some(GroupPart::ReleasedLen),
    };
    let consumer_pending_from = |id, run| {
        let consumer = group.consumer(id);
        if run < consumer.pending_runs_len() {
            return Some(GroupPart::ConsumerPending { consumer: id, run });
        }
        consumers_from(Excluded(&consumer.name))
    };
    let released_from = |run| (run < group.released().runs_len()).then_some(GroupPart::Released { run });
    match part {
        GroupPart::Head => {
            put_string(out, name, false);
            put_id(out, group.last_id);
            put_length(out, group.entries_read.map_or(UNKNOWN, |read| read.min(read_max)));
            put_length(out, group.pending_len() as u64);
            Some(pending_from(0))
        }
        GroupPart::Pending { run } => {
            for (id, pending) in group.pending_run(run) {
                out.put_slice(&id.to_be_bytes());
                out.put_u64_le(pending.delivered_ms);
                put_length(out, pending.deliveries);
            }
            Some(pending_from(run + 1))
        }
        GroupPart::ConsumersLen => {
            put_length(out, group.consumers().len() as u64);
            consumers_from(Unbounded)
        }
        GroupPart::ConsumerHead { name } => {
            let id = group.consumer_id(&name).expect("the stream has not changed");
            let consumer = group.consumer(id);
            put_string(out, &name, false);
            out.put_u64_le(consumer.seen_ms);
            if form > Form::Common {
                out.put_i64_le(consumer.active_ms.map_or(-1, |active| active as i64));
            }
            put_length(out, consumer.pending_len() as u64);
            consumer_pending_from(id, 0)
        }
        GroupPart::ConsumerPending { consumer, run } => {
            for (id, ()) in group.consumer(consumer).pending_run(run) {
                out.put_slice(&id.to_be_bytes());
            }
            consumer_pending_from(consumer, run + 1)
        }
        GroupPart::ReleasedLen => {
            put_length(out, group.released_len() as u64);
            released_from(0)
        }
        GroupPart::Released { run } => {
            group.released().run(run).for_each(|id| out.put_slice(&id.to_be_bytes()));
            released_from(run + 1)
        }
    }
}

/// Writes some producers from this name on, and returns the next piece.
fn put_producers(producers: &Producers, first: &[u8], out: &mut BytesMut) -> Piece {
    let mut messages = 0;
    for (name, producer) in producers.by_name.range::<[u8], _>((Included(first), Unbounded)) {
        if messages >= MESSAGES_PER_PIECE {
            return Piece::Producers { first: name.to_vec() };
        }
        put_producer(out, name, producer);
        messages += 1 + producer.messages.len();
    }
    Piece::ProducersEnd
}

fn put_producer(out: &mut BytesMut, name: &[u8], producer: &Producer) {
    put_string(out, name, false);
    put_length(out, producer.messages.len() as u64);
    for (message, entry) in &producer.messages {
        put_string(out, message, false);
        put_id(out, *entry);
    }
}

/// When each consumer last got an entry, if the stream's form in this dialect would lose that: an `i64 LE` for each, in the
/// order of the names of groups and consumers. A negative time means never.
pub(crate) fn omitted_activity(stream: &Stream, dialect: Dialect) -> Option<Vec<u8>> {
    let consumers = || stream.groups().flat_map(|(_, group)| group.consumers().map(|(_, consumer)| consumer));
    // A reader of the oldest form takes the time at which the consumer was last seen.
    let is_lost = Form::of(stream).in_dialect(dialect) == Form::Common
        && consumers().any(|consumer| consumer.active_ms != Some(consumer.seen_ms));
    let times = consumers().map(|consumer| consumer.active_ms.map_or(-1, |active| active as i64));
    is_lost.then(|| times.flat_map(i64::to_le_bytes).collect())
}

/// Gives the consumers the times of [`omitted_activity`].
pub(crate) fn restore_activity(stream: &mut Stream, times: &[u8]) {
    let mut times = times.as_chunks::<8>().0.iter().map(|time| u64::try_from(i64::from_le_bytes(*time)).ok());
    for group in stream.groups.values_mut().map(Arc::make_mut) {
        let consumers: Vec<ConsumerId> = group.consumers().map(|(id, _)| id).collect();
        for (id, active_ms) in consumers.into_iter().zip(&mut times) {
            group.consumer_mut(id).active_ms = active_ms;
        }
    }
}

fn put_id(out: &mut BytesMut, id: StreamId) {
    put_length(out, id.ms);
    put_length(out, id.seq);
}

pub fn begin(type_byte: u8, reader: &mut Reader<'_>) -> Result<ValueRead, ReadError> {
    let left = reader.length()?;
    let stream = Box::<Stream>::default();
    Ok(ValueRead::Partial(Box::new(StreamReader { type_byte, stream, state: ReadState::Blocks { left } })))
}

/// Reads a stream part by part.
struct StreamReader {
    type_byte: u8,
    stream: Box<Stream>,
    state: ReadState,
}

/// The next part.
enum ReadState {
    Blocks { left: u64 },
    Groups { left: u64 },
    Pending { left: u64, partial: PartialGroup },
    Consumers { left: u64, partial: PartialGroup },
    ConsumerPending { left: u64, consumer: ConsumerId, partial: PartialGroup },
    Released { left: u64, partial: PartialGroup },
    Producers { left: u64 },
    Messages { left: u64, producer: Vec<u8>, producers_left: u64 },
}

/// A group that is being read.
struct PartialGroup {
    name: Vec<u8>,
    group: Group,
    /// Pending entries whose consumer is not known yet.
    unassigned: BTreeMap<StreamId, (u64, u64)>,
    groups_left: u64,
    consumers_left: u64,
}

impl ElementReader for StreamReader {
    fn read_next(&mut self, reader: &mut Reader<'_>, _: &EncodingLimits) -> Result<Option<Value>, ReadError> {
        // The state changes only after all bytes of a step have been read.
        match &mut self.state {
            ReadState::Blocks { left: 0 } => self.read_facts(reader)?,
            ReadState::Blocks { left } => {
                let (first, block) = (reader.string()?.into_slice(), reader.string()?.into_slice());
                let first: [u8; 16] = first[..].try_into().map_err(|_| MALFORMED)?;
                let entries = &mut self.stream.entries;
                entries.push_block(StreamId::from_be_bytes(first), &block).map_err(|_| MALFORMED)?;
                *left -= 1;
            }
            ReadState::Groups { left: 0 } => {
                if self.type_byte < TYPE_FOURTH {
                    return Ok(Some(self.finish()));
                }
                let limits = ProducerLimits { seconds: reader.length()?, messages_max: reader.length()? };
                let left = reader.length()?;
                self.stream.edit_producers(|producers| producers.set_limits(limits));
                self.state = ReadState::Producers { left };
            }
            ReadState::Groups { .. } => self.read_group(reader)?,
            ReadState::Pending { left: 0, .. } => self.read_consumers_len(reader)?,
            ReadState::Pending { left, partial } => {
                let (id, delivered_ms) = (read_id16(reader)?, read_ms(reader)?);
                let deliveries = reader.length()?;
                let before = partial.unassigned.insert(id, (delivered_ms.unwrap_or(0), deliveries));
                *left -= 1;
                before.map_or(Ok(()), |_| Err(MALFORMED))?;
            }
            ReadState::Consumers { left: 0, .. } if self.type_byte == TYPE_FIFTH => {
                let left = reader.length()?;
                let partial = self.take_partial();
                self.state = ReadState::Released { left, partial };
            }
            ReadState::Consumers { left: 0, .. } | ReadState::Released { left: 0, .. } => self.end_group()?,
            ReadState::Consumers { .. } => self.read_consumer(reader)?,
            ReadState::ConsumerPending { left: 0, .. } => self.end_consumer(),
            ReadState::ConsumerPending { left, consumer, partial } => {
                let id = read_id16(reader)?;
                let (delivered_ms, deliveries) = partial.unassigned.remove(&id).ok_or(MALFORMED)?;
                partial.group.assign(id, Pending { consumer: Some(*consumer), delivered_ms, deliveries });
                *left -= 1;
            }
            ReadState::Released { left, partial } => {
                let id = read_id16(reader)?;
                let (_, deliveries) = partial.unassigned.remove(&id).ok_or(MALFORMED)?;
                partial.group.assign(id, Pending { consumer: None, delivered_ms: 0, deliveries });
                *left -= 1;
            }
            ReadState::Producers { left: 0 } => {
                let (added, repeated) = (reader.length()?, reader.length()?);
                self.stream.end_producers(added, repeated);
                return Ok(Some(self.finish()));
            }
            ReadState::Producers { left } => {
                let (producer, messages) = (reader.string()?.into_bytes().to_vec(), reader.length()?);
                self.state = ReadState::Messages { left: messages, producer, producers_left: *left - 1 };
            }
            ReadState::Messages { left: 0, producers_left, .. } => {
                self.state = ReadState::Producers { left: *producers_left };
            }
            ReadState::Messages { left, producer, .. } => {
                let (message, entry) = (reader.string()?.into_bytes(), read_id(reader)?);
                self.stream.edit_producers(|producers| producers.remember(producer, message, entry));
                *left -= 1;
            }
        }
        Ok(None)
    }
}

impl StreamReader {
    fn finish(&mut self) -> Value {
        Value::Stream(std::mem::take(&mut self.stream))
    }

    fn read_facts(&mut self, reader: &mut Reader<'_>) -> Result<(), ReadError> {
        let (_len, last_id) = (reader.length()?, read_id(reader)?);
        let (mut max_deleted_id, mut entries_added) = (StreamId::MIN, self.stream.len());
        if self.type_byte != TYPE_FIRST {
            let _first_id = read_id(reader)?;
            max_deleted_id = read_id(reader)?;
            entries_added = reader.length()?;
        }
        let left = reader.length()?;
        let stream = &mut self.stream;
        if stream.last().is_some_and(|entry| entry.id > last_id) {
            return Err(MALFORMED.into());
        }
        // The number of entries in the file is ignored, since some servers have miscounted them. XSETID of
        // Redis 7.0 may have lowered the last id below that of the last deleted entry.
        stream.entries_added = entries_added.max(stream.len());
        (stream.last_id, stream.max_deleted_id) = (last_id, max_deleted_id);
        self.state = ReadState::Groups { left };
        Ok(())
    }

    fn read_group(&mut self, reader: &mut Reader<'_>) -> Result<(), ReadError> {
        let ReadState::Groups { left: groups_left } = self.state else {
            unreachable!("groups are read next")
        };
        let (name, last_id) = (reader.string()?.into_bytes().to_vec(), read_id(reader)?);
        let entries_read = match self.type_byte {
            TYPE_FIRST => self.stream.entries_up_to(last_id),
            _ => Some(reader.length()?).filter(|read| *read != UNKNOWN),
        };
        let left = reader.length()?;
        let group = Group::starting_after(last_id, entries_read);
        let unassigned = BTreeMap::new();
        let partial = PartialGroup { name, group, unassigned, groups_left, consumers_left: 0 };
        self.state = ReadState::Pending { left, partial };
        Ok(())
    }

    fn read_consumers_len(&mut self, reader: &mut Reader<'_>) -> Result<(), ReadError> {
        let left = reader.length()?;
        let partial = self.take_partial();
        self.state = ReadState::Consumers { left, partial };
        Ok(())
    }

    fn read_consumer(&mut self, reader: &mut Reader<'_>) -> Result<(), ReadError> {
        let (name, seen_ms) = (reader.string()?.into_bytes(), read_ms(reader)?);
        let active_ms = match self.type_byte {
            TYPE_FIRST | TYPE_SECOND => seen_ms,
            _ => read_ms(reader)?,
        };
        let left = reader.length()?;
        let ReadState::Consumers { left: consumers_left, .. } = self.state else {
            unreachable!("consumers are read next")
        };
        let mut partial = self.take_partial();
        if partial.group.consumer_id(&name).is_some() {
            return Err(MALFORMED.into());
        }
        let consumer = partial.group.add_consumer(&name, seen_ms.unwrap_or(0));
        partial.group.consumer_mut(consumer).active_ms = active_ms;
        partial.consumers_left = consumers_left;
        self.state = ReadState::ConsumerPending { left, consumer, partial };
        Ok(())
    }

    fn end_consumer(&mut self) {
        let partial = self.take_partial();
        self.state = ReadState::Consumers { left: partial.consumers_left - 1, partial };
    }

    fn end_group(&mut self) -> Result<(), ReadError> {
        let partial = self.take_partial();
        let is_complete = partial.unassigned.is_empty();
        if !is_complete || !self.stream.add_group(&partial.name, partial.group) {
            return Err(MALFORMED.into());
        }
        self.state = ReadState::Groups { left: partial.groups_left - 1 };
        Ok(())
    }

    fn take_partial(&mut self) -> PartialGroup {
        match std::mem::replace(&mut self.state, ReadState::Blocks { left: 0 }) {
            ReadState::Pending { partial, .. }
            | ReadState::Consumers { partial, .. }
            | ReadState::ConsumerPending { partial, .. }
            | ReadState::Released { partial, .. } => partial,
            _ => unreachable!("a group is being read"),
        }
    }
}

fn read_id(reader: &mut Reader<'_>) -> Result<StreamId, ReadError> {
    Ok(StreamId { ms: reader.length()?, seq: reader.length()? })
}

fn read_id16(reader: &mut Reader<'_>) -> Result<StreamId, ReadError> {
    Ok(StreamId::from_be_bytes(reader.array()?))
}

/// A time in milliseconds; negative: none.
fn read_ms(reader: &mut Reader<'_>) -> Result<Option<u64>, ReadError> {
    Ok(u64::try_from(i64::from_le_bytes(reader.array()?)).ok())
}
