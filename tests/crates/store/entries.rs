//! Tests of all changes of an entry's block, small enough for Miri:
//! `cargo +nightly miri test -p squall-store --test store entries::`.

use bytes::Bytes;
use squall_clock::UnixMs;
use squall_store::entry::with_content;
use squall_store::{
    EncodingLimits, End, Entry, Hash, INLINE_BYTES_MAX, ItemMetadata, Keyspace, List, Partitioning, Removed,
    Set, StringValue, Value, ZSet,
};

/// Strings of each form, with sizes around the steps of the block.
fn strings() -> Vec<Value> {
    let text = |len: usize| Value::String(StringValue::from_bytes(Bytes::from(vec![b'v'; len])));
    vec![
        Value::String(StringValue::Int(-5)),
        Value::String(StringValue::Int(1 << 31)),
        text(0),
        text(3),
        text(4),
        text(33),
        text(INLINE_BYTES_MAX),
        text(INLINE_BYTES_MAX + 1),
        Value::String(StringValue::Buffer(b"changed in place".to_vec())),
    ]
}

/// The same, and collections in the block and outside.
fn values() -> Vec<Value> {
    let hash = |fields: usize| {
        let (mut hash, limits) = (Hash::default(), EncodingLimits::seeded(1));
        for field in 0..fields {
            hash.set(&[b'f', field as u8], b"value", &limits);
        }
        Value::Hash(hash)
    };
    let limits = EncodingLimits::seeded(1);
    let collections = |elements: Vec<Vec<u8>>| {
        let (mut list, mut set, mut zset) = (List::default(), Set::default(), ZSet::default());
        for element in &elements {
            list.push(End::Tail, element, &limits);
            set.add(element, &limits);
            zset.insert(element, element.len() as f64 / 4.0, &limits);
        }
        [Value::List(list), Value::Set(set), Value::ZSet(zset)]
    };
    let numbers = |count: i64| (0..count).map(|n| (n * n * n * n - 9).to_string().into_bytes()).collect();
    let texts = [0, 1, 63, 64, 130].map(|len| vec![b't'; len]).to_vec();
    let elements = [numbers(3), numbers(49), texts[..4].to_vec(), texts];
    let others =
        [0, 1, 3, 40, 41, 200].map(hash).into_iter().chain(elements.into_iter().flat_map(collections));
    strings().into_iter().chain(others).collect()
}

fn create(key: &[u8], value: Value, expire_at: Option<UnixMs>) -> Entry {
    with_content(value, |content| Entry::create(key, content, expire_at))
}

fn assert_is(entry: &Entry, key: &[u8], value: &Value, expire_at: Option<UnixMs>) {
    assert_eq!(entry.key(), key);
    assert_eq!(&entry.clone_value(), value);
    assert_eq!(entry.expire_at(), expire_at);
    assert_eq!(entry.encoding(), value.encoding());
    assert_eq!(entry.access(), 77);
    assert!(entry.memory_bytes() >= key.len());
}

#[test]
fn any_value_can_replace_any_other() {
    for key in [&b""[..], b"k", b"key:4", &[b'k'; 254], &[b'k'; 255]] {
        for expire_at in [None, Some(UnixMs(u64::MAX - 1))] {
            for before in values() {
                for after in values() {
                    let mut entry = create(key, before.clone(), expire_at);
                    entry.touch(77);
                    assert_is(&entry, key, &before, expire_at);
                    let was_object = entry.object().is_some();
                    let old = with_content(after.clone(), |content| entry.set_content(content));
                    assert_eq!(old.as_ref(), was_object.then_some(&before));
                    assert_is(&entry, key, &after, expire_at);
                }
            }
        }
    }
}

#[test]
fn a_value_is_overwritten_only_if_it_fits() {
    for expire_at in [None, Some(UnixMs(9))] {
        for before in values() {
            for after in values() {
                let mut entry = create(b"some key", before.clone(), expire_at);
                entry.touch(77);
                let bytes = create(b"some key", after.clone(), expire_at).block_bytes();
                let is_object = |value: &Value| create(b"", value.clone(), None).object().is_some();
                let fits = bytes == entry.block_bytes() && !is_object(&before) && !is_object(&after);
                let overwritten =
                    with_content(after.clone(), |content| entry.overwrite(content, None).is_ok());
                assert_eq!(overwritten, fits);
                assert_is(&entry, b"some key", if fits { &after } else { &before }, expire_at);
            }
        }
    }
}

#[test]
fn an_expiry_time_can_be_set_and_removed_with_any_value() {
    for key in [&b""[..], b"key", &[b'k'; 20], &[b'k'; 300]] {
        for value in values() {
            let mut entry = create(key, value.clone(), None);
            entry.touch(77);
            for at in [Some(3), Some(u64::MAX), None, None, Some(0), None] {
                entry.set_expire_at(at.map(UnixMs));
                assert_is(&entry, key, &value, at.map(UnixMs));
            }
        }
    }
}

#[test]
fn strings_are_changed_in_place() {
    for value in strings() {
        let mut entry = create(b"key", value.clone(), Some(UnixMs(5)));
        let mut expected = entry.string().unwrap().to_bytes().to_vec();
        for _ in 0..3 {
            entry.append(b"tail");
            expected.extend_from_slice(b"tail");
            entry.set_range(expected.len() + 2, b"patch");
            expected.extend_from_slice(b"\0\0patch");
            entry.set_range(1, b"!");
            expected[1] = b'!';
            assert_eq!(entry.string().unwrap().to_bytes(), expected);
        }
        assert_eq!(entry.encoding(), "raw");
    }
}

#[test]
fn item_metadata_stays_with_its_value_and_is_counted() {
    let short = ItemMetadata { cas: i64::MAX as u64, is_stale: true, ..ItemMetadata::default() };
    let items = [None, Some(short), Some(ItemMetadata { flags: u32::MAX, is_claimed: true, ..short })];
    let texts = strings().into_iter().map(|value| create(b"", value, None).string().unwrap().to_bytes());
    let mut keyspace = Keyspace::new(1, 0, Partitioning::ByHash);
    let db = keyspace.db_mut(0);
    for (text, (before, after)) in
        texts.flat_map(|text| (0..9).map(move |at| (text.clone(), (items[at / 3], items[at % 3]))))
    {
        db.set_item(b"key", &text, None, before);
        assert_eq!(db.lookup(b"key").unwrap().fetch_item(true), before.is_none());
        after.into_iter().for_each(|after| assert!(db.lookup_mut(b"key").unwrap().set_item_metadata(after)));
        for at in [Some(UnixMs(3)), None] {
            db.set_expire(b"key", at);
            let entry = db.lookup(b"key").unwrap();
            assert_eq!(
                (entry.string().unwrap().to_bytes(), entry.item_metadata()),
                (text.clone(), after.or(before))
            );
            assert_eq!(entry.memory_bytes(), db.entry_bytes());
        }
        if before == after {
            db.lookup_mut(b"key").unwrap().append(b"tail");
            let entry = db.lookup(b"key").unwrap();
            assert_eq!((entry.item_metadata(), entry.memory_bytes()), (None, db.entry_bytes()));
        }
    }
}

#[test]
fn a_removed_value_outlives_its_entry() {
    for value in values() {
        let removed = Removed(create(b"key", value.clone(), Some(UnixMs(5))));
        assert_eq!((removed.key(), removed.expire_at()), (&b"key"[..], Some(UnixMs(5))));
        assert_eq!(removed.into_value(), value);
        drop(Removed(create(b"key", value, None)));
    }
}
