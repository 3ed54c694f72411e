//! Hashes whose fields' names stand in a template, as Redis 8.10 writes them.

use squall_store::rdb::{RdbErrorKind, restore};
use squall_store::{EncodingLimits, Hash, Value};

/// A file of Redis 8.10: three templates, hashes in both encodings, and an array.
const FILE: &str = "\
524544495330303135fa0972656469732d76657206382e31302e32fa0a72656469732d62697473c040fa056374696d65c2dc\
b12a6bfa08757365642d6d656dc2883b3700fa0e7265706c2d73747265616d2d6462c000fa077265706c2d69642864376464\
316433616664313463303833613463626166666430333435333835633238316430316663fa0b7265706c2d6f6666736574c2\
dcdb0b00fa08616f662d62617365c000f2010201610162f20307000142016101620163027a7a03626262f200030361676504\
6e616d6505656d61696cfe00fb05001e0268321515000000040000011f0183626f62048362407804ff1e0268330d0d000000\
0300010102010101ff1e0268311717000000040000011e0185616c696365068361407804ff200268340101780c3132333435\
363738393031321c0161030100000301790102000000000000044002030178ff06bfe848cecafaa5";

fn bytes(hex: &str) -> Vec<u8> {
    let digit = |digit: u8| char::from(digit).to_digit(16).expect("hexadecimal digits") as u8;
    hex.as_bytes().as_chunks::<2>().0.iter().map(|pair| digit(pair[0]) << 4 | digit(pair[1])).collect()
}

fn hash_of(pairs: &[(&str, &str)]) -> Value {
    let (mut hash, limits) = (Hash::default(), EncodingLimits::seeded(5));
    pairs.iter().for_each(|(field, value)| assert!(hash.set(field.as_bytes(), value.as_bytes(), &limits)));
    Value::Hash(hash)
}

#[test]
fn a_file_with_templates_loads_whole() {
    let (keyspace, loaded) = crate::rdb_damage::load(&bytes(FILE)).expect("a valid file");
    assert_eq!(loaded.keys, 5);
    for (key, value) in [
        ("h1", hash_of(&[("age", "30"), ("name", "alice"), ("email", "a@x")])),
        ("h2", hash_of(&[("age", "31"), ("name", "bob"), ("email", "b@x")])),
        ("h3", hash_of(&[("a", "2"), ("b", "1")])),
        ("h4", hash_of(&[("a", "x"), ("b", "123456789012")])),
    ] {
        assert_eq!(keyspace.db(0).lookup(key.as_bytes()).expect("a key").clone_value(), value, "{key}");
    }
    let array = keyspace.db(0).lookup(b"a").expect("a key");
    let array = array.collection::<squall_store::Array>().expect("an array");
    let elements = array.range(0, 9).map(|(index, value)| (index, value.to_vec())).collect::<Vec<_>>();
    assert_eq!(elements, [(0, b"y".to_vec()), (1, b"2.5".to_vec()), (2, b"x".to_vec())]);
    assert_eq!(array.last_inserted, Some(0));
}

/// A template that no opcode has announced, and names in the wrong order.
#[test]
fn payloads_name_their_fields() {
    let limits = EncodingLimits::seeded(5);
    let restored = |body: &str| restore(&bytes(&format!("{body}0f000000000000000000")), &limits);
    assert_eq!(
        restored("1f000d0d0000000200816102816202ff01780c313233343536373839303132"),
        Ok(hash_of(&[("a", "x"), ("b", "123456789012")]))
    );
    assert_eq!(
        restored("1d000d0d0000000200816102816202ff0d0d0000000300000102010101ff"),
        Ok(hash_of(&[("a", "2"), ("b", "1")]))
    );
    for wrong in [
        "1e0d0d0000000300010102010101ff",
        "200101780179",
        "1f000d0d0000000200816202816102ff01780179",
        "1f000d0d0000000200816102816102ff01780179",
        "1d000d0d0000000200816102816202ff0b0b00000002000001 0201ff".replace(' ', "").as_str(),
    ] {
        let kind = restored(wrong).map_err(|error| error.kind);
        assert_eq!(kind, Err(RdbErrorKind::Malformed("hash")), "{wrong}");
    }
}
