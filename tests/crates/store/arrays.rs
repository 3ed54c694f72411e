//! Arrays: compared with an ordered map, and with what Redis 8.10 writes.

use std::collections::BTreeMap;

use bytes::BytesMut;
use proptest::prelude::*;
use squall_store::access_clock::AccessClock;
use squall_store::array::rdb::put_piece;
use squall_store::array::{Array, INDEX_MAX};
use squall_store::listpack::Item;
use squall_store::rdb::{Aux, Dialect};
use squall_store::{EncodingLimits, Keyspace, Partitioning, SnapshotOptions, SnapshotState, Value, rdb};

type Model = BTreeMap<u64, Vec<u8>>;

#[derive(Clone, Debug)]
enum Step {
    Set(u64, Vec<u8>),
    /// Sets many elements from an index on.
    Fill(u64, u64),
    Remove(u64, u64),
    Clone,
}

/// Dense ranges, gaps, and the last indexes.
fn index() -> impl Strategy<Value = u64> {
    prop_oneof![6 => 0..600_u64, 2 => (0..40_u64).prop_map(|index| index * 1_000), 1 => INDEX_MAX - 20..=INDEX_MAX]
}

fn step() -> impl Strategy<Value = Step> {
    let value = prop_oneof![
        4 => "[a-z0-9.]{0,9}".prop_map(String::into_bytes),
        2 => any::<i64>().prop_map(|number| number.to_string().into_bytes()),
        1 => (1..6_000_usize).prop_map(|len| vec![b'x'; len]),
    ];
    prop_oneof![
        6 => (index(), value).prop_map(|(index, value)| Step::Set(index, value)),
        2 => (0..5_000_u64, 1..300_u64).prop_map(|(from, count)| Step::Fill(from, count)),
        2 => (index(), 0..300_u64).prop_map(|(from, count)| Step::Remove(from, from.saturating_add(count).min(INDEX_MAX))),
        1 => Just(Step::Clone),
    ]
}

fn fill(array: &mut Array, indexes: impl Iterator<Item = u64>, value: impl Fn(u64) -> String) {
    for index in indexes {
        array.set(index, value(index).as_bytes());
    }
}

fn elements<'a>(items: impl Iterator<Item = (u64, Item<'a>)>) -> Vec<(u64, Vec<u8>)> {
    items.map(|(index, value)| (index, value.to_vec())).collect()
}

fn check(array: &Array, model: &Model) {
    let expected: Vec<(u64, Vec<u8>)> = model.iter().map(|(index, value)| (*index, value.clone())).collect();
    assert_eq!(elements(array.range(0, INDEX_MAX)), expected);
    assert_eq!(array.count(), model.len() as u64);
    assert_eq!(array.end(), model.last_key_value().map_or(0, |(index, _)| index + 1));
    assert_eq!(array.heap_bytes(), array.recounted_bytes(), "memory is accounted");
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(128))]

    #[test]
    fn an_array_is_an_ordered_map(steps in prop::collection::vec(step(), 1..60), from in index(), to in index()) {
        let (mut array, mut model) = (Array::default(), Model::new());
        let mut clones = Vec::new();
        for step in steps {
            match step {
                Step::Set(index, value) => {
                    let is_new = array.set(index, &value);
                    prop_assert_eq!(is_new, model.insert(index, value).is_none());
                }
                Step::Fill(from, count) => {
                    for index in from..from + count {
                        array.set(index, index.to_string().as_bytes());
                        model.insert(index, index.to_string().into_bytes());
                    }
                }
                Step::Remove(from, to) => {
                    let before = model.len();
                    model.retain(|index, _| !(from..=to).contains(index));
                    prop_assert_eq!(array.remove(from, to), (before - model.len()) as u64);
                }
                Step::Clone => clones.push((array.clone(), model.clone())),
            }
            check(&array, &model);
        }
        // Clones do not change with the original.
        clones.iter().for_each(|(array, model)| check(array, model));
        let (from, to) = (from.min(to), from.max(to));
        let within: Vec<(u64, Vec<u8>)> = model.range(from..=to).map(|(index, value)| (*index, value.clone())).collect();
        prop_assert_eq!(elements(array.range(from, to)), within.clone());
        prop_assert_eq!(elements(array.range_back(to, from)), within.into_iter().rev().collect::<Vec<_>>());
        prop_assert_eq!(array.get(from).map(|value| value.to_vec()), model.get(&from).cloned());
        if !model.is_empty() {
            prop_assert_eq!(reloaded(&array), array);
        }
    }
}

/// The array after it was written to an RDB file and read again.
fn reloaded(array: &Array) -> Array {
    let (mut bytes, mut number) = (BytesMut::new(), 0);
    while put_piece(array, number, &mut bytes, true) {
        number += 1;
    }
    let value = rdb::Reader::of(&bytes).value(28, &EncodingLimits::seeded(5)).expect("a valid array");
    let Value::Array(array) = value else { panic!("{value:?}") };
    *array
}

/// The payload of DUMP without its footer, in hexadecimal.
fn dumped(values: &[&str]) -> String {
    let mut array = Array::default();
    fill(&mut array, 0..values.len() as u64, |index| values[index as usize].to_owned());
    let mut keyspace = Keyspace::new(1, 7, Partitioning::ByHash);
    keyspace.db_mut(0).insert(b"k", Value::Array(Box::new(array)), None);
    let payload = rdb::dump(keyspace.db(0).lookup(b"k").expect("it was just stored"));
    payload[..payload.len() - 10].iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Recorded from Redis 8.10.
#[test]
fn elements_are_written_as_redis_writes_them() {
    for (value, payload) in [
        ("1", "1c010000010100000000000000"),
        ("-1", "1c01000001ffffffffffffffff"),
        ("3.5", "1c010000020000000000000c40"),
        ("0.1", "1c0100000303302e31"),
        ("007", "1c0100000303303037"),
        ("1.10", "1c0100000304312e3130"),
        ("0.30000000000000004", "1c01000002343333333333d33f"),
        ("123456789.125", "1c0100000200008054346f9d41"),
        ("12345678901234567.5", "1c010000001331323334353637383930313233343536372e35"),
        ("1234567.891", "1c010000000b313233343536372e383931"),
        ("3.0", "1c010000020000000000000840"),
        ("-2.5", "1c0100000200000000000004c0"),
        ("3.141592653589793", "1c01000002182d4454fb210940"),
        ("abcdefg", "1c010000030761626364656667"),
        ("abcdefgh", "1c01000000086162636465666768"),
        ("", "1c0100000300"),
    ] {
        assert_eq!(dumped(&[value]), payload, "{value}");
    }
}

/// Older servers then refuse the file by its version, not in the middle.
#[test]
fn only_a_file_with_an_array_needs_a_later_version() {
    let mut keyspace = Keyspace::new(1, 1, Partitioning::ByHash);
    let options = SnapshotOptions {
        compress: true,
        checksum: true,
        access_clock: AccessClock::Off,
        dialect: Dialect::COMMON,
    };
    for (value, magic) in [("text", b"REDIS0010"), ("array", b"REDIS0014"), ("text", b"REDIS0010")] {
        let value = match value {
            "array" => {
                let mut array = Array::default();
                fill(&mut array, (0..50_000).map(|index| index * 3), |index| index.to_string());
                array.last_inserted = Some(5);
                Value::Array(Box::new(array))
            }
            text => Value::string(text.as_bytes()),
        };
        keyspace.db_mut(0).insert(b"k", value, None);
        keyspace.begin_snapshot(options, &Aux::default()).expect("no other snapshot runs");
        while keyspace.snapshot_step(1_000) == SnapshotState::Running {}
        let mut bytes = Vec::new();
        while keyspace.snapshot_running() {
            bytes.extend_from_slice(&keyspace.take_snapshot_bytes());
        }
        assert_eq!(&bytes[..9], magic);
        let (read, _) = crate::rdb_damage::load(&bytes).expect("a valid file");
        assert_eq!(read.digest(), keyspace.digest());
    }
}

#[test]
fn dense_elements_need_few_bytes() {
    let mut array = Array::default();
    fill(&mut array, 0..100_000, |index| (index % 100).to_string());
    assert!(array.heap_bytes() < 400_000, "{} bytes", array.heap_bytes());
    let mut sparse = Array::default();
    fill(&mut sparse, (0..100_000).map(|index| index * 1_000_000_007), |_| "1".to_owned());
    assert!(sparse.heap_bytes() < 1_500_000, "{} bytes", sparse.heap_bytes());
}

#[test]
fn a_ring_of_another_size_keeps_the_newest_elements() {
    let ring = |texts: &str, last: Option<u64>, size: u64| {
        let mut array = Array::default();
        array.last_inserted = last;
        for (index, text) in (0..).zip(texts.bytes()).filter(|(_, text)| *text != b'-') {
            array.set(index, &[text]);
        }
        array.fit_ring(size);
        let kept = elements(array.range(0, INDEX_MAX)).into_iter().map(|(_, value)| char::from(value[0]));
        (kept.collect::<String>(), array.last_inserted)
    };
    // Recorded from Redis 8.10, which then inserts at the next place.
    assert_eq!(ring("abcdef", None, 4), ("cdef".into(), Some(3)));
    assert_eq!(ring("abcdef", Some(2), 4), ("fabc".into(), Some(3)));
    assert_eq!(ring("abcdef", Some(2), 10), ("defabc".into(), Some(5)));
    assert_eq!(ring("abcdef", Some(8), 3), ("abc".into(), Some(2)));
    assert_eq!(ring("ab", Some(1), 5), ("ab".into(), Some(1)));
    assert_eq!(ring("--a-----b-", None, 4), ("b".into(), Some(0)));
    assert_eq!(ring("c---ea", Some(2), 7), (String::new(), None));
    assert_eq!(ring("abc", Some(0), 3), ("abc".into(), Some(0)));
}
