//! Streams compared with a simple model: a map of entries, and a map of pending entries for each group.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::BytesMut;
use proptest::prelude::*;
use squall_store::entry::{Content, Entry};
use squall_store::rdb::{Dialect, ReadError, Reader, ValueRead};
use squall_store::stream::{
    Bound, Group, Pending, ProducerLimits, Producers, References, Removal, Stream, StreamEntry, StreamId,
    Trim, rdb,
};
use squall_store::{Collection, EncodingLimits, Value};

type Fields = Vec<(Vec<u8>, Vec<u8>)>;

#[derive(Clone, Debug)]
enum Step {
    Push { ms: u8, fields: Fields },
    Delete { nth: u8, references: References },
    Trim { trim: Trim, references: References },
    Deliver { group: u8, consumer: u8, count: u8 },
    Acknowledge { group: u8, nth: u8 },
    GiveBack { group: u8, nth: u8 },
    RemoveConsumer { group: u8, consumer: u8 },
    RemoveGroup { group: u8 },
    Freeze,
}

#[derive(Clone, Default, PartialEq, Debug)]
struct Model {
    entries: BTreeMap<StreamId, Fields>,
    last_id: StreamId,
    max_deleted_id: StreamId,
    added: u64,
    groups: BTreeMap<u8, ModelGroup>,
}

#[derive(Clone, Default, PartialEq, Debug)]
struct ModelGroup {
    last_id: StreamId,
    /// Each with its consumer, if it has one.
    pending: BTreeMap<StreamId, Option<u8>>,
    consumers: BTreeSet<u8>,
}

impl Model {
    fn is_referenced(&self, id: StreamId) -> bool {
        self.groups.values().any(|group| group.last_id < id || group.pending.contains_key(&id))
    }

    fn remove(&mut self, id: StreamId, references: References) -> bool {
        if references == References::Acknowledged && self.is_referenced(id) {
            return false;
        }
        if references == References::Delete {
            for group in self.groups.values_mut() {
                group.pending.remove(&id);
            }
        }
        self.entries.remove(&id).is_some()
    }
}

fn fields() -> impl Strategy<Value = Fields> {
    let text = prop_oneof![
        2 => "[a-c]{0,3}".prop_map(String::into_bytes),
        1 => any::<i32>().prop_map(|n| n.to_string().into_bytes()),
        1 => prop::collection::vec(any::<u8>(), 0..90),
    ];
    let same = prop::collection::vec(text.clone(), 2)
        .prop_map(|values| [b"name".to_vec(), b"age".to_vec()].into_iter().zip(values).collect());
    let other = prop::collection::vec((text.clone(), text), 1..4);
    prop_oneof![2 => same, 1 => other]
}

fn references() -> impl Strategy<Value = References> {
    prop_oneof![Just(References::Keep), Just(References::Delete), Just(References::Acknowledged)]
}

fn trim() -> impl Strategy<Value = Trim> {
    let bound = prop_oneof![
        (0..60u64).prop_map(Bound::Len),
        (0..200u64).prop_map(|ms| Bound::Id(StreamId { ms, seq: 0 })),
    ];
    (bound, any::<bool>()).prop_map(|(bound, approximate)| Trim { bound, approximate, entries_max: 0 })
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        12 => (0..3u8, fields()).prop_map(|(ms, fields)| Step::Push { ms, fields }),
        3 => (any::<u8>(), references()).prop_map(|(nth, references)| Step::Delete { nth, references }),
        1 => (trim(), references()).prop_map(|(trim, references)| Step::Trim { trim, references }),
        4 => (0..3u8, 0..3u8, 1..9u8)
            .prop_map(|(group, consumer, count)| Step::Deliver { group, consumer, count }),
        3 => (0..3u8, any::<u8>()).prop_map(|(group, nth)| Step::Acknowledge { group, nth }),
        2 => (0..3u8, any::<u8>()).prop_map(|(group, nth)| Step::GiveBack { group, nth }),
        1 => (0..3u8, 0..3u8).prop_map(|(group, consumer)| Step::RemoveConsumer { group, consumer }),
        1 => (0..3u8).prop_map(|group| Step::RemoveGroup { group }),
        1 => Just(Step::Freeze),
    ]
}

fn push(stream: &mut Stream, id: StreamId, fields: &Fields, limits: &EncodingLimits) {
    stream.push(id, fields.iter().map(|(field, value)| (&field[..], &value[..])), limits);
}

fn apply(
    stream: &mut Stream,
    model: &mut Model,
    step: Step,
    limits: &EncodingLimits,
) -> Result<(), TestCaseError> {
    match step {
        Step::Push { ms, fields } => {
            let next = model.last_id.next().expect("ids are small");
            let id = next.max(StreamId { ms: model.last_id.ms + u64::from(ms), seq: 0 });
            push(stream, id, &fields, limits);
            model.entries.insert(id, fields);
            (model.last_id, model.added) = (id, model.added + 1);
        }
        Step::Delete { nth, references } => {
            let nth = usize::from(nth) % (model.entries.len() + 1);
            let id = model.entries.keys().nth(nth).copied().unwrap_or(StreamId { ms: 7, seq: 99 });
            let expected = match model.entries.contains_key(&id) {
                false if references == References::Acknowledged && model.is_referenced(id) => {
                    Removal::Referenced
                }
                false => Removal::Missing,
                true if model.remove(id, references) => Removal::Removed,
                true => Removal::Referenced,
            };
            if expected == Removal::Removed {
                model.max_deleted_id = model.max_deleted_id.max(id);
            }
            prop_assert_eq!(stream.delete(id, references), expected);
        }
        Step::Trim { trim, references } => apply_trim(stream, model, trim, references)?,
        Step::Deliver { group, consumer, count } => deliver(stream, model, group, consumer, count),
        Step::Acknowledge { group, nth } => {
            let Some(own) = model.groups.get_mut(&group) else { return Ok(()) };
            let nth = usize::from(nth) % (own.pending.len() + 1);
            let id = own.pending.keys().nth(nth).copied().unwrap_or(StreamId::MAX);
            let was_pending = own.pending.remove(&id).is_some();
            prop_assert_eq!(stream.edit_group(&[group], |group| group.acknowledge(id)), Some(was_pending));
        }
        Step::GiveBack { group, nth } => {
            let Some(own) = model.groups.get_mut(&group) else { return Ok(()) };
            let nth = usize::from(nth) % (own.pending.len() + 1);
            if let Some((id, consumer)) = own.pending.iter_mut().nth(nth) {
                *consumer = None;
                let given_back = Pending { consumer: None, delivered_ms: 0, deliveries: 3 };
                stream.edit_group(&[group], |group| group.assign(*id, given_back));
            }
        }
        Step::RemoveConsumer { group, consumer } => {
            let Some(own) = model.groups.get_mut(&group) else { return Ok(()) };
            let before = own.pending.len();
            own.pending.retain(|_, other| *other != Some(consumer));
            let lost = own.consumers.remove(&consumer).then_some(before - own.pending.len());
            prop_assert_eq!(
                stream.edit_group(&[group], |group| group.remove_consumer(&[consumer])),
                Some(lost)
            );
        }
        Step::RemoveGroup { group } => {
            prop_assert_eq!(stream.remove_group(&[group]), model.groups.remove(&group).is_some());
        }
        Step::Freeze => {}
    }
    Ok(())
}

/// The model's entries, divided as the stream's blocks divide them.
fn ids_by_block(stream: &Stream, model: &Model) -> Vec<Vec<StreamId>> {
    let blocks = (0..stream.entries.runs_len()).flat_map(|run| stream.entries.run(run));
    let firsts: Vec<StreamId> = blocks.map(|(first, _)| first).collect();
    let block_of = |id: &StreamId| firsts.partition_point(|first| first <= id);
    let ids: Vec<StreamId> = model.entries.keys().copied().collect();
    ids.chunk_by(|one, next| block_of(one) == block_of(next)).map(<[StreamId]>::to_vec).collect()
}

/// An exact trim equals the model; an approximate one removes less, in whole blocks.
fn apply_trim(
    stream: &mut Stream,
    model: &mut Model,
    trim: Trim,
    references: References,
) -> Result<(), TestCaseError> {
    let mut wanted = model.clone();
    for block in ids_by_block(stream, model) {
        // As in Redis, `MAXLEN` with `ACKED` ends with the first block that could not be removed whole.
        let behind = (wanted.entries.len() - block.len()) as u64;
        let is_last =
            references == References::Acknowledged && matches!(trim.bound, Bound::Len(len) if behind < len);
        for id in block {
            let is_old = match trim.bound {
                Bound::Len(len) => wanted.entries.len() as u64 > len,
                Bound::Id(bound) => id < bound,
            };
            if is_old {
                wanted.remove(id, references);
            }
        }
        if is_last {
            break;
        }
    }
    let removed = stream.trim(trim, references);
    prop_assert_eq!(removed, model.entries.len() as u64 - stream.len());
    if trim.approximate {
        let left: BTreeSet<StreamId> =
            stream.range(StreamId::MIN, StreamId::MAX).map(|entry| entry.id).collect();
        let gone: Vec<StreamId> = model.entries.keys().filter(|id| !left.contains(id)).copied().collect();
        let old: Vec<StreamId> =
            model.entries.keys().filter(|id| !wanted.entries.contains_key(id)).copied().collect();
        prop_assert!(old.starts_with(&gone), "{:?} are gone, of {:?}", gone, old);
        for id in gone {
            model.remove(id, references);
        }
    } else {
        *model = wanted;
    }
    Ok(())
}

fn deliver(stream: &mut Stream, model: &mut Model, group: u8, consumer: u8, count: u8) {
    stream.add_group(&[group], Group::default());
    let own = model.groups.entry(group).or_default();
    let number = stream.edit_group(&[group], |group| {
        group.consumer_id(&[consumer]).unwrap_or_else(|| group.add_consumer(&[consumer], 5))
    });
    own.consumers.insert(consumer);
    let from = own.last_id.next().expect("ids are small");
    let entries: Vec<StreamId> = model.entries.range(from..).take(count.into()).map(|(id, _)| *id).collect();
    for id in entries {
        let consumer_id = number.expect("the group exists");
        let pending = Pending { consumer: Some(consumer_id), delivered_ms: 1, deliveries: 2 };
        stream.deliver(&[group], id, Some(pending));
        own.pending.insert(id, Some(consumer));
        own.last_id = id;
    }
}

fn check(stream: &Stream, model: &Model) -> Result<(), TestCaseError> {
    let owned = |entry: StreamEntry<'_>| -> (StreamId, Fields) {
        (entry.id, entry.fields().map(|(field, value)| (field.to_vec(), value.to_vec())).collect())
    };
    let entries: Vec<_> = model.entries.iter().map(|(id, fields)| (*id, fields.clone())).collect();
    let forward: Vec<_> = stream.range(StreamId::MIN, StreamId::MAX).map(owned).collect();
    prop_assert_eq!(&forward, &entries);
    let mut backward: Vec<_> = stream.range_back(StreamId::MAX, StreamId::MIN).map(owned).collect();
    backward.reverse();
    prop_assert_eq!(&backward, &entries);
    let (from, to) = (StreamId { ms: 10, seq: 1 }, StreamId { ms: 30, seq: 0 });
    let some: Vec<_> = stream.range(from, to).map(|entry| entry.id).collect();
    prop_assert_eq!(&some, &model.entries.range(from..=to).map(|(id, _)| *id).collect::<Vec<_>>());
    let some: Vec<_> = stream.range_back(to, from).map(|entry| entry.id).collect();
    prop_assert_eq!(some, model.entries.range(from..=to).rev().map(|(id, _)| *id).collect::<Vec<_>>());
    prop_assert_eq!(stream.len(), model.entries.len() as u64);
    prop_assert_eq!(stream.first_id(), model.entries.keys().next().copied().unwrap_or_default());
    prop_assert_eq!(
        (stream.last_id, stream.max_deleted_id, stream.entries_added),
        (model.last_id, model.max_deleted_id, model.added)
    );
    prop_assert_eq!(stream.groups().len(), model.groups.len());
    for (name, own) in &model.groups {
        let group = stream.group(&[*name]).expect("the group exists");
        prop_assert_eq!(group.last_id, own.last_id);
        let pending = group.pending_from(StreamId::MIN);
        let pending = pending.map(|(id, pending)| (id, group.owner_name(&pending).first().copied()));
        prop_assert_eq!(pending.collect::<BTreeMap<_, _>>(), own.pending.clone());
        prop_assert_eq!(group.released_len(), own.pending.values().filter(|name| name.is_none()).count());
        for (_, consumer) in group.consumers() {
            let theirs = own.pending.iter().filter(|(_, name)| **name == Some(consumer.name[0]));
            let theirs: Vec<StreamId> = theirs.map(|(id, _)| *id).collect();
            prop_assert_eq!(consumer.pending_from(StreamId::MIN).collect::<Vec<_>>(), theirs);
        }
        let names: BTreeSet<u8> = group.consumers().map(|(_, consumer)| consumer.name[0]).collect();
        prop_assert_eq!(&names, &own.consumers);
    }
    check_weight(stream)
}

/// Checks the stream's memory sizes.
fn check_weight(stream: &Stream) -> Result<(), TestCaseError> {
    let mut recounted = stream.clone();
    recounted.recount_group_bytes();
    prop_assert_eq!(stream.group_bytes, recounted.group_bytes);
    let blocks: u64 = (0..stream.entries.runs_len()).map(|run| stream.entries.run(run).count() as u64).sum();
    prop_assert_eq!(blocks, stream.entries.blocks_len() as u64);
    prop_assert_eq!(stream.entries.heap_bytes(), stream.entries.recounted_bytes());
    Ok(())
}

fn read_again(stream: &Stream, limits: &EncodingLimits) -> Stream {
    let mut bytes = BytesMut::new();
    let mut piece = rdb::Piece::default();
    let mut is_compressed = true;
    while let Some(next) = rdb::put_piece(stream, piece, &mut bytes, is_compressed, Dialect::COMMON) {
        piece = next;
        is_compressed = !is_compressed;
    }
    // The bytes arrive in two parts, cut anywhere.
    let mut reader = Reader::of(&bytes);
    let Ok(ValueRead::Partial(mut elements)) = rdb::begin(rdb::Form::of(stream).type_byte(), &mut reader)
    else {
        panic!("a stream is read in parts");
    };
    loop {
        let mut short = Reader::of(&bytes[reader.position()..bytes.len() - 1]);
        match elements.read_next(&mut short, limits) {
            Ok(None) => reader = advanced(&bytes, reader.position() + short.position()),
            Ok(Some(Value::Stream(stream))) => return *stream,
            Err(ReadError::NeedBytes(_)) => break,
            other => panic!("{:?}", other.is_ok()),
        }
    }
    loop {
        match elements.read_next(&mut reader, limits).expect("the bytes are complete") {
            Some(Value::Stream(stream)) => return *stream,
            Some(_) => panic!("another type"),
            None => {}
        }
    }
}

fn advanced(bytes: &[u8], position: usize) -> Reader<'_> {
    let mut reader = Reader::of(bytes);
    reader.take(position).expect("the bytes were read before");
    reader
}

proptest! {
    #[test]
    fn behaves_like_the_model(steps in prop::collection::vec(step(), 1..120), bytes_max in prop_oneof![Just(0usize), 60..400usize], entries_max in 0..9usize) {
        let limits = EncodingLimits { stream_node_bytes_max: bytes_max, stream_node_entries_max: entries_max, ..EncodingLimits::seeded(1) };
        let (mut stream, mut model) = (Stream::default(), Model::default());
        let mut clones = Vec::new();
        for step in steps {
            if matches!(step, Step::Freeze) {
                clones.push((stream.clone(), model.clone()));
            }
            apply(&mut stream, &mut model, step, &limits)?;
            check(&stream, &model)?;
        }
        for (stream, model) in &clones {
            check(stream, model)?;
        }
        let mut reread = read_again(&stream, &limits);
        // The written format has no activity times, and consumers are numbered anew.
        prop_assert!(reread.groups().all(|(_, group)| group.consumers().all(|(_, consumer)| consumer.seen_ms == 5)));
        reread.groups.values_mut().for_each(|group| Arc::make_mut(group).renumber());
        stream.groups.values_mut().for_each(|group| Arc::make_mut(group).renumber());
        prop_assert_eq!(&reread, &stream);
    }

    #[test]
    fn any_bytes_cause_no_panic(bytes: Vec<u8>, at: prop::sample::Index, flipped: u8) {
        let limits = EncodingLimits::seeded(1);
        let mut good = BytesMut::new();
        let mut stream = Stream::default();
        for ms in 1..20 {
            push(&mut stream, StreamId { ms, seq: 1 }, &vec![(b"f".to_vec(), bytes.clone())], &limits);
        }
        deliver(&mut stream, &mut Model::default(), 1, 1, 0);
        let (given_back, entry) = (Pending { consumer: None, delivered_ms: 0, deliveries: 3 }, StreamId { ms: 3, seq: 1 });
        stream.edit_group(&[1], |group| group.assign(entry, given_back));
        stream.edit_producers(|producers| producers.add(b"p", b"m", entry, 5));
        let mut piece = rdb::Piece::default();
        while let Some(next) = rdb::put_piece(&stream, piece, &mut good, false, Dialect::COMMON) {
            piece = next;
        }
        let at = at.index(good.len());
        good[at] ^= flipped;
        for bytes in [&bytes[..], &good[..]] {
            let mut reader = Reader::of(bytes);
            if let Ok(value) = reader.value(rdb::Form::of(&stream).type_byte(), &limits) {
                let entry = Entry::create(b"k", Content::Object(value), None);
                entry.digest();
            }
        }
    }
}

/// A message that a producer has sent.
type Sent = (u8, StreamId);

proptest! {
    /// A stream knows the last three messages of each producer, for two seconds.
    #[test]
    fn producers_behave_like_the_model(steps in prop::collection::vec((0..3u8, 0..5u8, 0..900u64), 1..60)) {
        let (mut stream, mut model) = (Stream::default(), BTreeMap::<u8, Vec<Sent>>::new());
        let limits = ProducerLimits { seconds: 2, messages_max: 3 };
        stream.edit_producers(|producers| producers.set_limits(limits));
        let mut now_ms = 1_000_000;
        let counts = |producers: &Producers| (producers.added, producers.repeated);
        for (seq, (producer, message, later)) in steps.into_iter().enumerate() {
            now_ms += later;
            model.values_mut().for_each(|sent| sent.retain(|(_, entry)| entry.ms + 2000 > now_ms));
            let sent = model.entry(producer).or_default();
            let expected = sent.iter().find(|(other, _)| *other == message).map(|(_, entry)| *entry);
            let entry = StreamId { ms: now_ms, seq: seq as u64 };
            stream.edit_producers(|producers| {
                prop_assert_eq!(producers.find(&[producer], &[message], now_ms), expected);
                if expected.is_none() {
                    producers.add(&[producer], &[message], entry, now_ms);
                }
                Ok(())
            })?;
            if expected.is_none() {
                sent.push((message, entry));
                sent.drain(..sent.len().saturating_sub(3));
            }
            model.retain(|_, sent| !sent.is_empty());
            let messages = model.values().map(Vec::len).sum::<usize>();
            let producers = stream.producers().expect("the stream has limits of its own");
            prop_assert_eq!(producers.known(now_ms), (model.len(), messages));
            let reread = read_again(&stream, &EncodingLimits::seeded(1));
            prop_assert_eq!(&reread, &stream);
            prop_assert_eq!(reread.producers().map(counts), stream.producers().map(counts));
            prop_assert_eq!(Collection::heap_bytes(&reread), Collection::heap_bytes(&stream));
        }
    }
}

/// Producers that send nothing any more do not stay in memory for ever.
#[test]
fn silent_producers_are_forgotten() {
    let mut stream = Stream::default();
    let heap_bytes = |count: u64, stream: &mut Stream| {
        for n in 0..count {
            let entry = StreamId { ms: n * 1000, seq: 0 };
            stream.edit_producers(|producers| producers.add(&n.to_be_bytes(), b"m", entry, entry.ms));
        }
        Collection::heap_bytes(stream)
    };
    let (few, many) = (heap_bytes(1000, &mut stream), heap_bytes(100_000, &mut Stream::default()));
    assert!(many < 2 * few, "{few} {many}");
}

/// Entries with more fields than the header of a listpack can count.
#[test]
fn a_large_entry_has_a_block_of_its_own() {
    let limits = EncodingLimits::seeded(1);
    let mut stream = Stream::default();
    let many: Fields = (0..40_000u32).map(|n| (n.to_string().into_bytes(), b"v".to_vec())).collect();
    let few = vec![(b"f".to_vec(), b"v".to_vec())];
    for (ms, fields) in [(1, &few), (2, &many), (3, &many), (4, &few)] {
        push(&mut stream, StreamId { ms, seq: 0 }, fields, &limits);
    }
    assert_eq!(stream.entries.blocks_len(), 4);
    let lens: Vec<usize> = stream.range_back(StreamId::MAX, StreamId::MIN).map(|entry| entry.len()).collect();
    assert_eq!(lens, [1, 40_000, 40_000, 1]);
    assert_eq!(read_again(&stream, &limits), stream);
    assert_eq!(stream.delete(StreamId { ms: 2, seq: 0 }, References::Keep), Removal::Removed);
    assert_eq!(stream.entries.blocks_len(), 3);
}

/// Redis 8.10 gives the same results.
#[test]
fn a_trim_of_acknowledged_entries_ends_with_the_first_block_that_is_too_large() {
    let limits = EncodingLimits { stream_node_entries_max: 6, ..EncodingLimits::seeded(1) };
    for (len, acknowledged, removed) in [(18, 8, 0), (18, 6, 1), (16, 8, 1)] {
        let (mut stream, mut model) = (Stream::default(), Model::default());
        let pushes = (0..22).map(|_| Step::Push { ms: 0, fields: vec![(b"a".to_vec(), b"b".to_vec())] });
        let reading = [
            Step::Deliver { group: 0, consumer: 0, count: 8 },
            Step::Acknowledge { group: 0, nth: acknowledged - 1 },
        ];
        pushes.chain(reading).try_for_each(|step| apply(&mut stream, &mut model, step, &limits)).unwrap();
        let trim = Trim { bound: Bound::Len(len), approximate: false, entries_max: 0 };
        apply_trim(&mut stream.clone(), &mut model, trim, References::Acknowledged).unwrap();
        assert_eq!(model.entries.len() as u64, 22 - removed, "the model: {len} {acknowledged}");
        assert_eq!(stream.trim(trim, References::Acknowledged), removed, "{len} {acknowledged}");
    }
}

#[test]
fn a_clone_shares_the_groups_until_one_changes() {
    let (limits, mut stream) = (EncodingLimits::seeded(1), Stream::default());
    stream.add_group(b"workers", Group::default());
    let before = stream.clone();
    stream.push(StreamId { ms: 1, seq: 0 }, [(&b"field"[..], &b"value"[..])].into_iter(), &limits);
    stream.delete(StreamId { ms: 1, seq: 0 }, References::Keep);
    assert!(stream.shares_groups_with(&before));
    assert!(stream.remove_group(b"workers"));
    assert!(!stream.shares_groups_with(&before) && before.group(b"workers").is_some());
}
