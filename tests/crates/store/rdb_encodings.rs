//! Every encoding that Redis and Valkey have used for collections, byte by byte: each can be read, and
//! damaged ones are refused or read as some valid value.

use bytes::{BufMut, BytesMut};
use proptest::prelude::*;
use squall_clock::UnixMs;
use squall_store::access_clock::AccessClock;
use squall_store::listpack::{Item, Listpack};
use squall_store::rdb::{
    Aux, Dialect, RdbError, RdbErrorKind, VersionSeries, crc64, dump, put_string, restore,
};
use squall_store::stream::StreamId;
use squall_store::{
    EncodingLimits, End, Hash, Keyspace, List, Partitioning, Set, SnapshotOptions, SnapshotState, Stream,
    Value, ZSet,
};

/// Restores a DUMP payload with this version, type byte and body.
fn restore_as(version: u16, type_byte: u8, body: &[u8]) -> Result<Value, RdbError> {
    let mut payload = BytesMut::from(&[type_byte][..]);
    payload.extend_from_slice(body);
    payload.put_u16_le(version);
    payload.put_u64_le(crc64(0, &payload));
    restore(&payload, &EncodingLimits::seeded(5))
}

fn text(bytes: &[u8]) -> Vec<u8> {
    let mut out = BytesMut::new();
    put_string(&mut out, bytes, false);
    out.to_vec()
}

/// A ziplist with these entries. Each entry is given without the field that holds the previous entry's length.
fn ziplist(bodies: &[&[u8]]) -> Vec<u8> {
    let mut bytes = vec![0; 10];
    let (mut previous, mut last) = (0usize, 10);
    for body in bodies {
        last = bytes.len();
        match u8::try_from(previous) {
            Ok(len) if len < 0xfe => bytes.push(len),
            _ => {
                bytes.push(0xfe);
                bytes.extend_from_slice(&(previous as u32).to_le_bytes());
            }
        }
        bytes.extend_from_slice(body);
        previous = bytes.len() - last;
    }
    bytes.push(0xff);
    let (total, count) = (bytes.len() as u32, bodies.len() as u16);
    bytes[..4].copy_from_slice(&total.to_le_bytes());
    bytes[4..8].copy_from_slice(&(last as u32).to_le_bytes());
    bytes[8..10].copy_from_slice(&count.to_le_bytes());
    bytes
}

/// Ziplist entries of every encoding, and the elements that they hold.
fn entries() -> (Vec<Vec<u8>>, Vec<Vec<u8>>) {
    let long = vec![b'z'; 300];
    let bodies = vec![
        b"\x03abc".to_vec(),
        b"\xf1".to_vec(),
        b"\xfd".to_vec(),
        b"\xfe\xfb".to_vec(),
        b"\xc0\x00\x80".to_vec(),
        b"\xf0\x00\x00\x80".to_vec(),
        b"\xd0\x00\x00\x00\x80".to_vec(),
        b"\xe0\x00\x00\x00\x00\x00\x00\x00\x80".to_vec(),
        [b"\x41\x2c", &long[..]].concat(),
        [b"\x80\x00\x00\x01\x2c", &long[..]].concat(),
        b"\x00".to_vec(),
        b"\x02no".to_vec(),
    ];
    let texts = ["abc", "0", "12", "-5", "-32768", "-8388608", "-2147483648", "-9223372036854775808"];
    let mut meanings: Vec<Vec<u8>> = texts.iter().map(|text| text.as_bytes().to_vec()).collect();
    meanings.extend([long.clone(), long, b"".to_vec(), b"no".to_vec()]);
    (bodies, meanings)
}

fn list_of(elements: &[Vec<u8>]) -> Value {
    let mut list = List::default();
    elements.iter().for_each(|element| list.push(End::Tail, element, &EncodingLimits::seeded(5)));
    Value::List(list)
}

fn hash_of(fields: &[(&[u8], &[u8], Option<u64>)]) -> Value {
    let (mut hash, limits) = (Hash::default(), EncodingLimits::seeded(5));
    for &(field, value, at) in fields {
        hash.set(field, value, &limits);
        hash.set_expiry(field, at.map(UnixMs), &limits);
    }
    Value::Hash(hash)
}

fn listpack_of(items: &[&str]) -> Vec<u8> {
    let mut listpack = Listpack::empty();
    items.iter().for_each(|item| listpack.push_back(Item::of(item.as_bytes())));
    listpack.as_listpack().to_vec()
}

#[test]
fn every_encoding_of_lists() {
    let (bodies, meanings) = entries();
    let bodies: Vec<&[u8]> = bodies.iter().map(Vec::as_slice).collect();
    let block = ziplist(&bodies);
    let expected = list_of(&meanings);
    assert_eq!(restore_as(6, 10, &text(&block)), Ok(expected));
    let twice = list_of(&[meanings.clone(), meanings].concat());
    assert_eq!(restore_as(9, 14, &[vec![2], text(&block), text(&block)].concat()), Ok(twice));
    let words = [b"a".to_vec(), b"12".to_vec(), b"b".to_vec()];
    assert_eq!(restore_as(6, 1, b"\x03\x01a\xc0\x0c\x01b"), Ok(list_of(&words)));
    let nodes = [vec![2, 1], text(b"a"), vec![2], text(&listpack_of(&["12", "b"]))].concat();
    assert_eq!(restore_as(10, 18, &nodes), Ok(list_of(&words)));
}

#[test]
fn every_encoding_of_sets() {
    let set = |members: &[&str]| {
        let mut set = Set::default();
        members.iter().for_each(|member| assert!(set.add(member.as_bytes(), &EncodingLimits::seeded(5))));
        Ok(Value::Set(set))
    };
    assert_eq!(restore_as(6, 2, b"\x02\x01a\xc0\x0c"), set(&["a", "12"]));
    let integers = b"\x02\x00\x00\x00\x02\x00\x00\x00\xff\xff\x0c\x00";
    assert_eq!(restore_as(6, 11, &text(integers)), set(&["-1", "12"]));
    assert_eq!(restore_as(11, 20, &text(&listpack_of(&["x", "12"]))), set(&["12", "x"]));
    for (type_byte, body) in [
        (2, b"\x02\x01a\x01a".to_vec()),
        (20, text(&listpack_of(&["a", "b", "a"]))),
        (11, text(b"\x02\x00\x00\x00\x02\x00\x00\x00\x0c\x00\x0c\x00")),
        (11, text(b"\x03\x00\x00\x00\x00\x00\x00\x00")),
    ] {
        assert_eq!(restore_as(11, type_byte, &body).unwrap_err().kind, RdbErrorKind::Malformed("set"));
    }
    assert_eq!(restore_as(11, 2, b"\x00").unwrap_err().kind, RdbErrorKind::Malformed("set"));
}

#[test]
fn every_encoding_of_sorted_sets() {
    let mut zset = ZSet::default();
    for (member, score) in [("a", 1.5), ("12", -3.0), ("b", f64::INFINITY)] {
        zset.insert(member.as_bytes(), score, &EncodingLimits::seeded(5));
    }
    let expected = || Ok(Value::ZSet(zset.clone()));
    assert_eq!(restore_as(6, 3, b"\x03\x01a\x031.5\xc0\x0c\x02-3\x01b\xfe"), expected());
    let doubles = [(&b"\x01a"[..], 1.5f64), (b"\xc0\x0c", -3.0), (b"\x01b", f64::INFINITY)];
    let members = doubles.map(|(member, score)| [member, &score.to_le_bytes()].concat()).concat();
    assert_eq!(restore_as(9, 5, &[&[3], &members[..]].concat()), expected());
    let block = ziplist(&[b"\xfd", b"\xfe\xfd", b"\x01a", b"\x031.5", b"\x01b", b"\x03inf"]);
    assert_eq!(restore_as(6, 12, &text(&block)), expected());
    assert_eq!(restore_as(10, 17, &text(&listpack_of(&["12", "-3", "a", "1.5", "b", "inf"]))), expected());
    for (type_byte, body) in [
        (17, text(&listpack_of(&["a", "1", "a", "2"]))),
        (17, text(&listpack_of(&["a", "nan"]))),
        (12, text(&ziplist(&[b"\x01a", b"\x01x"]))),
        (12, text(&ziplist(&[b"\x01a"]))),
        (5, [&b"\x01\x01a"[..], &f64::NAN.to_le_bytes()].concat()),
    ] {
        assert_eq!(restore_as(10, type_byte, &body).unwrap_err().kind, RdbErrorKind::Malformed("sorted set"));
    }
}

#[test]
fn every_encoding_of_hashes() {
    let expected = || Ok(hash_of(&[(b"a", b"1", None), (b"2", b"bc", None)]));
    assert_eq!(restore_as(6, 4, b"\x02\x01a\xc0\x01\xc0\x02\x02bc"), expected());
    assert_eq!(restore_as(6, 9, &text(b"\x02\x01a\x01\x001\x012\x02\x01bc~\xff")), expected());
    assert_eq!(restore_as(6, 13, &text(&ziplist(&[b"\x01a", b"\xf2", b"\xf3", b"\x02bc"]))), expected());
    assert_eq!(restore_as(10, 16, &text(&listpack_of(&["a", "1", "2", "bc"]))), expected());
    for body in [listpack_of(&["a"]), listpack_of(&["a", "1", "a", "2"])] {
        assert_eq!(restore_as(10, 16, &text(&body)).unwrap_err().kind, RdbErrorKind::Malformed("hash"));
    }
}

#[test]
fn every_encoding_of_hashes_with_field_expiry() {
    let at = 1_900_000_000_000u64;
    let expected = || Ok(hash_of(&[(b"a", b"1", Some(at + 5)), (b"b", b"2", None), (b"c", b"3", Some(at))]));
    let late = [b"\x81", &(at + 5).to_be_bytes()[..]].concat();
    let first = [b"\x81", &at.to_be_bytes()[..]].concat();
    let early_release =
        [b"\x03", &late[..], b"\x01a\xc0\x01\x00\x01b\xc0\x02", &first, b"\x01c\xc0\x03"].concat();
    assert_eq!(restore_as(12, 22, &early_release), expected());
    let relative =
        [&at.to_le_bytes()[..], b"\x03\x06\x01a\xc0\x01\x00\x01b\xc0\x02\x01\x01c\xc0\x03"].concat();
    assert_eq!(restore_as(12, 24, &relative), expected());
    let triples =
        text(&listpack_of(&["c", "3", &at.to_string(), "a", "1", &(at + 5).to_string(), "b", "2", "0"]));
    assert_eq!(restore_as(12, 23, &triples), expected());
    assert_eq!(restore_as(12, 25, &[&at.to_le_bytes()[..], &triples].concat()), expected());
    let never = u64::MAX.to_le_bytes();
    let valkey_body = [
        &b"\x03\x01a\xc0\x01"[..],
        &(at + 5).to_le_bytes(),
        b"\x01b\xc0\x02",
        &never,
        b"\x01c\xc0\x03",
        &at.to_le_bytes(),
    ];
    assert_eq!(restore_as(80, 22, &valkey_body.concat()), expected());
    let overflowing = [&at.to_le_bytes()[..], b"\x01\x81\xff\xff\xff\xff\xff\xff\xff\xff\x01a\x01b"].concat();
    assert_eq!(restore_as(12, 24, &overflowing).unwrap_err().kind, RdbErrorKind::Malformed("hash"));
}

/// The body of a stream with these blocks, this last id, largest deleted id and announced number of entries.
fn stream_of(blocks: &[(u64, &[&str])], last_ms: u8, max_deleted_ms: u8, len: u8) -> Vec<u8> {
    let mut body = vec![blocks.len() as u8];
    for (first_ms, items) in blocks {
        body.extend(text(&[first_ms.to_be_bytes(), [0; 8]].concat()));
        body.extend(text(&listpack_of(items)));
    }
    body.extend([len, last_ms, 0, 0, 0, max_deleted_ms, 0, len, 0]);
    body
}

fn ids_of(value: Result<Value, RdbError>) -> Vec<u64> {
    let Ok(Value::Stream(stream)) = value else { panic!("{value:?}") };
    let all = stream.range(StreamId::MIN, StreamId::MAX).map(|entry| entry.id.ms).collect::<Vec<_>>();
    assert_eq!(stream.len(), all.len() as u64);
    assert!(
        all.iter().all(|&ms| stream.range(StreamId { ms, seq: 0 }, StreamId { ms, seq: 0 }).count() == 1)
    );
    let mut backwards: Vec<u64> =
        stream.range_back(StreamId::MAX, StreamId::MIN).map(|entry| entry.id.ms).collect();
    backwards.reverse();
    assert_eq!(backwards, all);
    all
}

/// Real servers write such streams after entries were deleted and XSETID lowered the last id.
#[test]
fn streams_with_deleted_entries() {
    // `XTRIM MINID` keeps a block whose entries were all deleted one by one.
    let emptied = ["0", "2", "1", "f", "0", "3", "0", "0", "v", "4", "3", "1", "0", "v", "4"];
    let one = ["1", "0", "1", "f", "0", "2", "0", "0", "v", "4"];
    assert_eq!(ids_of(restore_as(10, 19, &stream_of(&[(1, &emptied), (5, &one)], 5, 2, 1))), [5]);
    // XSETID of Redis 7.0 accepts an id below the largest deleted one, and later entries join the same block.
    let set_back =
        ["2", "1", "1", "f", "0", "2", "0", "0", "v", "4", "3", "8", "0", "v", "4", "2", "2", "0", "v", "4"];
    assert_eq!(ids_of(restore_as(10, 19, &stream_of(&[(1, &set_back)], 3, 9, 2))), [1, 3]);
    // The same with the deleted id as the block's key.
    let before_first = [
        "2", "1", "1", "f", "0", "3", "0", "0", "v", "4", "2", "-4", "0", "v", "4", "0", "-3", "0", "1", "g",
        "w", "6",
    ];
    assert_eq!(ids_of(restore_as(10, 19, &stream_of(&[(9, &before_first)], 6, 9, 2))), [5, 6]);
    // Early servers stored wrong numbers of entries.
    assert_eq!(ids_of(restore_as(10, 19, &stream_of(&[(5, &one)], 5, 2, 3))), [5]);
    // Live entries out of order are invalid.
    let unordered = ["2", "0", "1", "f", "0", "2", "3", "0", "v", "4", "2", "2", "0", "v", "4"];
    let refused = restore_as(10, 19, &stream_of(&[(1, &unordered)], 9, 0, 2));
    assert_eq!(refused.unwrap_err().kind, RdbErrorKind::Malformed("stream"));
}

/// Payloads of Redis 8.10: streams in which consumers gave entries back, with producers, and with neither.
#[test]
fn streams_have_the_oldest_form_that_can_hold_them() {
    let released = "1b011000000000000000010000000000000000c32a331133000000140003010001010181660200010\
        2200a05000181760204200a0001e0010a401740150101ff03030001000000030101670300030300000000000000010000000000\
        000000000000000000000001000000000000000200000000000000003528b99ea2010000010000000000000003000000000000\
        00000000000000000000010101633528b99ea20100003528b99ea2010000010000000000000002000000000000000002000000\
        0000000003000000000000000000000000000000010000000000000000406440640000000f00ad7b6903b25cf9ce";
    let sent = "1b011000000000000000010000000000000000c334404311430000001400030100010101816602000102200\
        a05000181760204200a09f43a28b99ea201000009e00112003be005120101ff0381000001a29eb9283c00010000000300406440\
        6402017001026d3181000001a29eb9283b00017101c00781000001a29eb9283c0002010f00dc199fa8dde9378a";
    let plain = "1b0110000000000000000100000000000000001d1d0000000a000101000101018166020001020100010001817\
        6020401ff010100010000000100406440640000000f0031d0e34ed6d715c2";
    let limits = EncodingLimits::seeded(5);
    let mut keyspace = Keyspace::new(1, 1, Partitioning::ByHash);
    for (payload, type_byte, version) in [(released, 27, 14u16), (sent, 26, 13), (plain, 19, 10)] {
        let value = restore(&bytes_of(payload), &limits).unwrap();
        keyspace.db_mut(0).insert(b"s", value.clone(), None);
        let written = dump(keyspace.db(0).lookup(b"s").unwrap());
        assert_eq!(
            (written[0], &written[written.len() - 10..][..2]),
            (type_byte, &version.to_le_bytes()[..])
        );
        assert_eq!(restore(&written, &limits), Ok(value));
    }
    let Ok(Value::Stream(stream)) = restore(&bytes_of(released), &limits) else { panic!() };
    let group = stream.group(b"g").unwrap();
    let owners = group.pending_from(StreamId::MIN).map(|(id, pending)| (id.ms, group.owner_name(&pending)));
    assert_eq!(owners.collect::<Vec<_>>(), [(1, &b""[..]), (2, b"c"), (3, b"")]);
    let Ok(Value::Stream(stream)) = restore(&bytes_of(sent), &limits) else { panic!() };
    let producers = stream.producers().unwrap();
    let sent_ms = 1_797_959_264_315;
    assert_eq!(producers.find(b"p", b"m1", sent_ms), Some(StreamId { ms: sent_ms, seq: 0 }));
    assert_eq!((producers.known(sent_ms), producers.added, producers.repeated), ((2, 2), 2, 1));
}

fn bytes_of(hex: &str) -> Vec<u8> {
    let digits = |pair: &[u8]| u8::from_str_radix(std::str::from_utf8(pair).unwrap(), 16).unwrap();
    hex.as_bytes().chunks(2).map(digits).collect()
}

/// Valkey 9 reads only its own encoding of field expiry.
#[test]
fn field_expiry_is_written_for_redis_and_for_valkey() {
    let mut keyspace = Keyspace::new(1, 1, Partitioning::ByHash);
    let limits = EncodingLimits::seeded(5);
    let mut large = Hash::default();
    for n in 0..2000u64 {
        large.set(n.to_string().as_bytes(), b"v", &limits);
    }
    large.set_expiry(b"77", Some(UnixMs(5)), &limits);
    keyspace.db_mut(0).insert(b"large", Value::Hash(large), None);
    keyspace.db_mut(0).insert(b"small", hash_of(&[(b"a", b"1", Some(9)), (b"b", b"2", None)]), None);
    for series in [VersionSeries::Redis, VersionSeries::Valkey] {
        let dialect = Dialect { series, ..Dialect::COMMON };
        let options =
            SnapshotOptions { compress: true, checksum: true, access_clock: AccessClock::Off, dialect };
        keyspace.begin_snapshot(options, &Aux::default()).unwrap();
        while keyspace.snapshot_step(1000) == SnapshotState::Running {}
        let mut bytes = Vec::new();
        while keyspace.snapshot_running() {
            bytes.extend_from_slice(&keyspace.take_snapshot_bytes());
        }
        let magic: &[u8] = if series == VersionSeries::Valkey { b"VALKEY080" } else { b"REDIS0012" };
        assert_eq!(&bytes[..9], magic);
        let (read, _) = crate::rdb_damage::load(&bytes).unwrap();
        assert_eq!(read.digest(), keyspace.digest());
        let times = |keyspace: &Keyspace, key: &[u8]| keyspace.db(0).lookup(key).unwrap().next_field_expiry();
        assert_eq!([times(&read, b"large"), times(&read, b"small")], [Some(UnixMs(5)), Some(UnixMs(9))]);
    }
}

#[test]
fn a_file_has_the_oldest_version_that_can_hold_its_content() {
    let mut keyspace = Keyspace::new(1, 1, Partitioning::ByHash);
    assert_eq!(file_version(&mut keyspace), "REDIS0010");
    let timed = hash_of(&[(b"f", b"v", Some(77))]);
    keyspace.db_mut(0).insert(b"h", timed.clone(), None);
    assert_eq!(restore(&dump(keyspace.db(0).lookup(b"h").unwrap()), keyspace.limits()), Ok(timed));
    assert_eq!(file_version(&mut keyspace), "REDIS0012");
    keyspace.db_mut(0).insert(b"s", Value::Stream(Box::default()), None);
    assert_eq!(file_version(&mut keyspace), "REDIS0012");
    let entry = StreamId { ms: 1, seq: 1 };
    let add = |stream: &mut Stream| stream.edit_producers(|producers| producers.add(b"p", b"m", entry, 1));
    keyspace.db_mut(0).lookup_mut(b"s").unwrap().edit(add);
    assert_eq!(file_version(&mut keyspace), "REDIS0013");
    keyspace.db_mut(0).remove(b"s");
    keyspace.db_mut(0).insert(b"h", hash_of(&[(b"f", b"v", None)]), None);
    assert_eq!(file_version(&mut keyspace), "REDIS0010");
}

/// The start of the file that the keyspace is written to.
fn file_version(keyspace: &mut Keyspace) -> String {
    let access_clock = AccessClock::Off;
    let options = SnapshotOptions { compress: true, checksum: true, access_clock, dialect: Dialect::COMMON };
    keyspace.begin_snapshot(options, &Aux::default()).unwrap();
    while keyspace.snapshot_step(1000) == SnapshotState::Running {}
    let start = keyspace.take_snapshot_bytes()[..9].to_vec();
    drop(keyspace.abort_snapshot());
    String::from_utf8(start).unwrap()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2000))]

    /// A value of each type with one byte changed or its end cut off.
    #[test]
    fn damaged_values_are_refused_or_read_as_valid_ones(
        which in 0usize..14, at: prop::sample::Index, byte: u8, cut: bool, version in prop_oneof![Just(12u16), Just(80)],
    ) {
        let at_ms = 1_900_000_000_000u64.to_le_bytes();
        let (bodies, _) = entries();
        let bodies: Vec<&[u8]> = bodies.iter().map(Vec::as_slice).collect();
        let (type_byte, body) = [
            (10, text(&ziplist(&bodies))),
            (14, [vec![1], text(&ziplist(&bodies))].concat()),
            (13, text(&ziplist(&bodies))),
            (9, text(b"\x02\x01a\x01\x001\x012\x02\x01bc~\xff")),
            (11, text(b"\x02\x00\x00\x00\x02\x00\x00\x00\xff\xff\x0c\x00")),
            (16, text(&listpack_of(&["a", "1", "2", "bc"]))),
            (20, text(&listpack_of(&["a", "1", "2", "bc"]))),
            (18, [vec![2, 1], text(b"a"), vec![2], text(&listpack_of(&["12", "b"]))].concat()),
            (24, [&at_ms[..], b"\x03\x06\x01a\xc0\x01\x00\x01b\xc0\x02\x01\x01c\xc0\x03"].concat()),
            (22, [&b"\x01\x01a\xc0\x01"[..], &at_ms].concat()),
            (3, b"\x02\x01a\x031.5\x01b\xfe".to_vec()),
            (5, [&b"\x01\x01a"[..], &1.5f64.to_le_bytes()].concat()),
            (12, text(&ziplist(&[b"\x01a", b"\x031.5", b"\xf1", b"\xfd"]))),
            (17, text(&listpack_of(&["a", "1.5", "b", "2"]))),
        ][which].clone();
        let mut body = body;
        let at = at.index(body.len());
        if cut {
            body.truncate(at);
        } else {
            body[at] = byte;
        }
        if let Ok(value) = restore_as(version, type_byte, &body) {
            // The value can be written and read again.
            let mut keyspace = Keyspace::new(1, 5, Partitioning::ByHash);
            keyspace.db_mut(0).insert(b"k", value.clone(), None);
            prop_assert_eq!(restore(&dump(keyspace.db(0).lookup(b"k").unwrap()), keyspace.limits()), Ok(value));
        }
    }
}
