//! Prefetching changes nothing and finds what a look-up finds.

use bytes::{BufMut, BytesMut};
use proptest::prelude::*;
use squall_store::db::PREFETCHED_KEYS_MAX;
use squall_store::rdb::prefetch::prefetch_keys;
use squall_store::rdb::{TYPE_STRING, opcode, put_length, put_string};
use squall_store::{EncodingLimits, Keyspace, Partitioning, Set, Value};

/// With keys that exist, are absent or empty, with values of every form, and with members that exist, are
/// absent or are long.
#[test]
fn prefetching_changes_nothing() {
    let mut keyspace = Keyspace::new(1, 7, Partitioning::ByHash);
    assert!(keyspace.db(0).prefetch().is_none(), "an empty database needs none");
    let limits = EncodingLimits::seeded(7);
    let member = |number: usize| match number % 100 {
        0 => format!("{number:0>600}"),
        _ => format!("member:{number}"),
    };
    let members: Vec<String> = (0..20_000).map(|number| member(2 * number)).collect();
    let mut set = Set::with_capacity(members.len(), members[0].as_bytes(), &limits);
    members.iter().for_each(|member| assert!(set.add(member.as_bytes(), &limits)));
    keyspace.db_mut(0).insert(b"set", Value::Set(set), None);
    for number in 0..1_000 {
        let value = match number % 3 {
            0 => Value::string(number.to_string().as_bytes()),
            1 => Value::string(b"text"),
            _ => Value::string(&[b'x'; 20_000]),
        };
        keyspace.db_mut(0).insert(format!("key:{number}").as_bytes(), value, None);
    }
    let before = keyspace.digest();
    for start in (0..1_000).step_by(100) {
        let wanted: Vec<String> = (start..start + 2 * PREFETCHED_KEYS_MAX).map(member).collect();
        let mut prefetch = keyspace.db(0).prefetch().expect("it is large");
        prefetch.add(b"", Some(b""));
        for (number, member) in wanted.iter().enumerate() {
            match number % 2 {
                0 => prefetch.add(format!("key:{}", start + number).as_bytes(), Some(member.as_bytes())),
                _ => prefetch.add(b"set", Some(member.as_bytes())),
            }
        }
        assert!(prefetch.is_full());
        assert!(prefetch.load());
    }
    assert!(keyspace.digest() == before);
    let is_useful = |key: &[u8]| {
        let mut prefetch = keyspace.db(0).prefetch().expect("it is large");
        [b"a", b"b"].iter().for_each(|member| prefetch.add(key, Some(*member)));
        prefetch.load()
    };
    assert!(!is_useful(b"key:1"), "one key without members");
    assert!(is_useful(b"set"));
}

fn large() -> Keyspace {
    let mut keyspace = Keyspace::new(1, 7, Partitioning::ByHash);
    for number in 0..20_000 {
        keyspace.db_mut(0).set_string(format!("key:{number}").as_bytes(), &[b'v'; 60], None);
    }
    keyspace
}

/// The prefetch skips exactly the pairs that were written.
#[test]
fn prefetching_ends_before_an_incomplete_or_unknown_item() {
    let keyspace = large();
    let (mut pairs, mut last) = (BytesMut::new(), 0);
    for (key, value) in [(&b"key:1"[..], &b"short"[..]), (b"12", b"-70000"), (b"key:2", &[b'x'; 500])] {
        pairs.put_u8(opcode::EXPIRY_MS);
        pairs.put_i64_le(5);
        last = pairs.len();
        pairs.put_u8(TYPE_STRING);
        put_string(&mut pairs, key, true);
        put_string(&mut pairs, value, true);
    }
    let known = pairs.len();
    pairs.put_u8(2);
    put_string(&mut pairs, b"a set", true);
    put_length(&mut pairs, 1);
    put_string(&mut pairs, b"member", true);
    assert_eq!(prefetch_keys(keyspace.db(0), &pairs), known);
    assert_eq!(prefetch_keys(keyspace.db(0), &pairs[..known - 1]), last);
    assert_eq!(prefetch_keys(Keyspace::new(1, 7, Partitioning::ByHash).db(0), &pairs), usize::MAX);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn any_bytes_can_be_prefetched(inputs: Vec<Vec<u8>>) {
        let keyspace = large();
        for input in inputs {
            prop_assert!((1..=input.len().max(1)).contains(&prefetch_keys(keyspace.db(0), &input)));
        }
    }
}
