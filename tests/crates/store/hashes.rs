//! Hashes compared with an ordered map, in both encodings and across their limits.

use std::collections::BTreeMap;

use proptest::prelude::*;
use squall_clock::UnixMs;
use squall_store::table::Table;
use squall_store::{
    Collection, EncodingLimits, ExpiringCollection, Hash, Keyspace, Partitioning, Set, Value,
};

#[derive(Clone, Debug)]
enum Op {
    Set(u8, usize),
    Remove(u8),
}

fn op() -> impl Strategy<Value = Op> {
    prop_oneof![
        3 => (0u8..60, prop_oneof![9 => 0usize..30, 1 => 30usize..100]).prop_map(|(field, len)| Op::Set(field, len)),
        1 => (0u8..60).prop_map(Op::Remove),
    ]
}

fn name(field: u8) -> Vec<u8> {
    if field.is_multiple_of(2) {
        field.to_string().into_bytes()
    } else {
        format!("field:{field}").into_bytes()
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn behaves_like_an_ordered_map(ops in proptest::collection::vec(op(), 0..150), entries_max in 0usize..60) {
        let limits = EncodingLimits { hash_listpack_entries_max: entries_max, ..EncodingLimits::seeded(3) };
        let (mut hash, mut model) = (Hash::default(), BTreeMap::new());
        let mut is_large = false;
        for op in ops {
            match op {
                Op::Set(field, len) => {
                    let value = vec![b'0' + field % 10; len];
                    prop_assert_eq!(hash.set(&name(field), &value, &limits), model.insert(name(field), value).is_none());
                    is_large |= len > 64 || model.len() > entries_max;
                }
                Op::Remove(field) => {
                    prop_assert_eq!(hash.remove(&name(field)), model.remove(&name(field)).is_some());
                }
            }
            prop_assert_eq!(hash.encoding(), if is_large { "hashtable" } else { "listpack" });
        }
        for field in 0..60 {
            let value = hash.get(&name(field)).map(|value| value.to_vec());
            prop_assert_eq!(value.as_ref(), model.get(&name(field)));
        }
        let content: BTreeMap<_, _> = hash.iter().map(|(field, value)| (field.to_vec(), value.to_vec())).collect();
        prop_assert_eq!(&content, &model);
        let mut scanned = BTreeMap::new();
        let mut cursor = 0;
        loop {
            cursor = hash.view().scan(cursor, 5, |field, value| drop(scanned.insert(field.to_vec(), value.to_vec())));
            if cursor == 0 {
                break;
            }
        }
        prop_assert_eq!(scanned, model);
        prop_assert_eq!(&hash.clone(), &hash);
    }
}

/// Fields with their values and expiry times.
type FieldModel = BTreeMap<Vec<u8>, (Vec<u8>, Option<UnixMs>)>;

fn content(hash: &Hash) -> FieldModel {
    hash.iter()
        .map(|(field, value)| (field.to_vec(), (value.to_vec(), hash.expiry(&field.to_vec()))))
        .collect()
}

/// The hash lists each expiring field once, in the order of the times.
fn check_times(hash: &Hash, model: &FieldModel) {
    let times = hash.expiry_times().into_iter().flat_map(|times| times.iter());
    let mut listed: Vec<_> = times.map(|(field, at)| (field.to_vec(), at)).collect();
    assert!(listed.is_sorted_by_key(|(_, at)| *at));
    listed.sort();
    let expected = model.iter().filter_map(|(field, (_, at))| Some((field.clone(), (*at)?)));
    assert_eq!(listed, expected.collect::<Vec<_>>());
}

/// The order of the times knows a field only by its fingerprint, which these two share.
#[test]
fn fields_with_the_same_fingerprint_keep_their_own_times() {
    let limits = EncodingLimits { hash_listpack_entries_max: 0, ..EncodingLimits::seeded(3) };
    let twins: [&[u8]; 2] = [b"211728", b"578096"];
    let table = Table::empty(&limits.hasher);
    assert_eq!(table.fingerprint(twins[0]), table.fingerprint(twins[1]));
    let times = [None, Some(UnixMs(1)), Some(UnixMs(2))];
    // Each number stands for four changes, each of which gives one of the three times to one of the twins.
    for number in 0..6_usize.pow(4) {
        let (mut hash, mut model) = (Hash::default(), FieldModel::new());
        for change in (0..4).map(|place| number / 6_usize.pow(place) % 6) {
            let (field, at) = (twins[change % 2], times[change / 2]);
            hash.set_keeping_expiry(field, b"v", &limits);
            hash.set_expiry(field, at, &limits);
            model.insert(field.to_vec(), (b"v".to_vec(), at));
            check_times(&hash, &model);
        }
        hash.take_expired(UnixMs(1), usize::MAX);
        model.retain(|_, (_, at)| *at != Some(UnixMs(1)));
        assert_eq!(content(&hash), model);
    }
}

#[test]
fn times_take_little_memory_and_survive_the_growth_and_shrinking_of_the_table() {
    const FIELDS: u64 = 3_000;
    let limits = EncodingLimits::seeded(3);
    let (mut hash, mut plain, mut model) = (Hash::default(), Hash::default(), FieldModel::new());
    for number in 0..FIELDS {
        let (field, at) = (format!("{number:064}").into_bytes(), Some(UnixMs(number * 7 % 100)));
        plain.set(&field, b"v", &limits);
        hash.set(&field, b"v", &limits);
        hash.set_expiry(&field, at, &limits);
        model.insert(field, (b"v".to_vec(), at));
    }
    check_times(&hash, &model);
    let bytes = (Collection::heap_bytes(&hash) - Collection::heap_bytes(&plain)) as u64 / FIELDS;
    assert!(bytes < 40, "a time takes {bytes} bytes");
    hash.take_expired(UnixMs(95), usize::MAX);
    model.retain(|_, (_, at)| *at > Some(UnixMs(95)));
    check_times(&hash, &model);
    assert_eq!(content(&hash), model);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn expiring_fields_match_the_model(
        ops in proptest::collection::vec((0u8..8, 0u8..100, 0u64..100), 0..400), entries_max in 0usize..40,
    ) {
        let limits = EncodingLimits { hash_listpack_entries_max: entries_max, ..EncodingLimits::seeded(3) };
        let (mut hash, mut model) = (Hash::default(), FieldModel::new());
        for (op, field, number) in ops {
            // The lengths lie around those at which a record of a table changes its form.
            let len = [1, 1, 1, 2, 20, 252, 253, 254, 600][number as usize % 9];
            let (field, value, at) = (name(field), vec![b'0' + field % 10; len], UnixMs(number));
            let before = (hash.clone(), model.clone());
            match op {
                0 => {
                    hash.set(&field, &value, &limits);
                    model.insert(field, (value, None));
                }
                1 | 5 => {
                    hash.set_keeping_expiry(&field, &value, &limits);
                    let at = model.get(&field).and_then(|(_, at)| *at);
                    model.insert(field, (value, at));
                }
                2 | 6 | 7 if hash.contains(&field) => {
                    let at = (number % 5 > 0).then_some(at);
                    hash.set_expiry(&field, at, &limits);
                    model.get_mut(&field).unwrap().1 = at;
                }
                3 => {
                    hash.remove(&field);
                    model.remove(&field);
                }
                4 if number % 5 == 0 => {
                    let live: usize = hash.view().iter_live(at).count();
                    prop_assert_eq!(hash.view().live_len(at), live);
                    let expired = hash.take_expired(at, usize::MAX);
                    let before = model.len();
                    model.retain(|_, (_, time)| time.is_none_or(|time| time > at));
                    prop_assert_eq!((expired.len(), live), (before - model.len(), model.len()));
                }
                _ => {}
            }
            prop_assert_eq!(hash.next_expiry(), model.values().filter_map(|(_, at)| *at).min());
            if number < 5 {
                prop_assert_eq!(content(&before.0), before.1);
            }
        }
        check_times(&hash, &model);
        prop_assert_eq!(content(&hash), model);
        prop_assert_eq!(&hash.clone(), &hash);
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    /// A small hash lies in the block of its entry, and moves when it grows or gets expiring fields.
    #[test]
    fn a_stored_hash_changes_like_one_outside(ops in proptest::collection::vec((0u8..6, 0u8..50, 0usize..20), 0..150)) {
        let mut keyspace = Keyspace::new(1, 7, Partitioning::ByHash);
        let mut outside = Hash::default();
        keyspace.db_mut(0).insert(b"key", Value::Hash(Hash::default()), None);
        for (op, field, number) in ops {
            let (field, at) = (name(field), UnixMs(number as u64));
            let change = |hash: &mut Hash, limits: &EncodingLimits| match op {
                0..=3 => hash.set(&field, &vec![b'v'; number], limits),
                4 => hash.remove(&field),
                _ if number == 7 && hash.contains(&field) => {
                    hash.set_expiry(&field, Some(at), limits);
                    true
                }
                _ => false,
            };
            let (db, limits) = keyspace.db_and_limits(0);
            let changed = db.lookup_mut(b"key").unwrap().edit(|hash: &mut Hash| change(hash, limits));
            prop_assert_eq!(changed, Some(change(&mut outside, limits)));
            prop_assert_eq!(db.lookup_mut(b"key").unwrap().edit(|set: &mut Set| set.len()), None);
            let entry = db.lookup(b"key").unwrap();
            prop_assert_eq!(&entry.clone_value(), &Value::Hash(outside.clone()));
            prop_assert_eq!(entry.hash().unwrap().iter().count(), outside.len());
            prop_assert_eq!(entry.encoding(), outside.encoding());
            prop_assert_eq!(db.entry_bytes(), entry.memory_bytes());
            prop_assert_eq!(db.expiring_collections_len(), usize::from(outside.next_expiry().is_some()));
        }
    }
}
