//! Tables compared with an ordered map; clones; scans during changes; random records.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use rand_chacha::ChaCha8Rng;
use rand_core::SeedableRng;
use squall_store::table::{CHUNK_RECORDS_MIN, SeededHasher, Table};

type Model = BTreeMap<Vec<u8>, Vec<u8>>;

#[derive(Clone, Debug)]
enum Op {
    Insert(u16, usize),
    InsertAbsent(u16, usize),
    Remove(u16),
    InsertMany(u16),
    RemoveMany(u16),
}

fn op() -> impl Strategy<Value = Op> {
    let len = prop_oneof![8 => 0usize..40, 2 => 240usize..270, 2 => 480usize..530, 1 => 3_000usize..70_000];
    prop_oneof![
        10 => (0u16..700, len.clone()).prop_map(|(key, len)| Op::Insert(key, len)),
        3 => (0u16..700, len).prop_map(|(key, len)| Op::InsertAbsent(key, len)),
        8 => (0u16..700).prop_map(Op::Remove),
        1 => (0u16..700).prop_map(Op::InsertMany),
        1 => (0u16..700).prop_map(Op::RemoveMany),
    ]
}

fn key(number: u16) -> Vec<u8> {
    match number % 50 {
        0 => vec![number as u8; 250 + usize::from(number)],
        _ => format!("key:{number}").into_bytes(),
    }
}

fn apply(table: &mut Table, model: &mut Model, op: &Op) {
    match *op {
        Op::Insert(number, len) => {
            let value = vec![len as u8; len];
            let is_added = table.insert(&key(number), &value);
            assert_eq!(is_added, model.insert(key(number), value).is_none());
        }
        Op::InsertAbsent(number, len) => {
            let is_added = table.insert_absent(&key(number), &vec![7; len]);
            assert_eq!(is_added, !model.contains_key(&key(number)));
            model.entry(key(number)).or_insert(vec![7; len]);
        }
        Op::Remove(number) => assert_eq!(table.remove(&key(number)), model.remove(&key(number)).is_some()),
        Op::InsertMany(from) => {
            (from..from + 300).for_each(|number| apply(table, model, &Op::Insert(number, 5)))
        }
        Op::RemoveMany(from) => {
            (from..from + 300).for_each(|number| apply(table, model, &Op::Remove(number)))
        }
    }
}

fn content(table: &Table) -> Model {
    let content: Model = table.iter().map(|record| (record.key.to_vec(), record.value.to_vec())).collect();
    assert_eq!(content.len(), table.len());
    content
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(40))]

    #[test]
    fn behaves_like_an_ordered_map(ops in proptest::collection::vec(op(), 0..300), seed: u64) {
        let (mut table, mut model) = (Table::empty(&SeededHasher::seeded(seed)), Model::new());
        for op in &ops {
            apply(&mut table, &mut model, op);
        }
        for number in 0..1000 {
            prop_assert_eq!(table.get(&key(number)), model.get(&key(number)).map(Vec::as_slice));
        }
        prop_assert_eq!(table.heap_bytes(), table.recounted_bytes());
        prop_assert_eq!(content(&table), model);
        prop_assert!(table.len() >= (table.chunks_len() - 1) * (CHUNK_RECORDS_MIN - 1));
    }

    #[test]
    fn a_clone_does_not_change_with_the_original(
        before in proptest::collection::vec(op(), 0..60), after in proptest::collection::vec(op(), 0..60), seed: u64,
    ) {
        let (mut table, mut model) = (Table::empty(&SeededHasher::seeded(seed)), Model::new());
        before.iter().for_each(|op| apply(&mut table, &mut model, op));
        let (copy, old) = (table.clone(), model.clone());
        after.iter().for_each(|op| apply(&mut table, &mut model, op));
        prop_assert_eq!(table.heap_bytes(), table.recounted_bytes());
        prop_assert_eq!(content(&copy), old);
        prop_assert_eq!(content(&table), model);
        let by_chunk = (0..copy.chunks_len()).flat_map(|number| copy.chunk_records(number)).count();
        prop_assert_eq!(by_chunk, copy.len());
    }

    #[test]
    fn a_scan_visits_each_permanent_record_once(
        before in proptest::collection::vec(op(), 0..60), during in proptest::collection::vec(op(), 0..60),
        count in 1usize..200, seed: u64,
    ) {
        let (mut table, mut model) = (Table::empty(&SeededHasher::seeded(seed)), Model::new());
        before.iter().for_each(|op| apply(&mut table, &mut model, op));
        let mut permanent: BTreeSet<Vec<u8>> = model.keys().cloned().collect();
        let (mut visited, mut cursor, mut during) = (Vec::new(), 0, during.iter());
        loop {
            let before = visited.len();
            cursor = table.scan(cursor, count, |record| visited.push(record.key.to_vec()));
            prop_assert!(cursor < 1 << 46 && visited.len() - before <= count + 1);
            if cursor == 0 {
                break;
            }
            prop_assert!(visited.len() - before >= count);
            if let Some(op) = during.next() {
                apply(&mut table, &mut model, op);
                permanent.retain(|key| model.contains_key(key));
            }
        }
        for key in permanent {
            prop_assert_eq!(visited.iter().filter(|visited| **visited == key).count(), 1);
        }
    }
}

#[test]
fn random_records_are_equally_likely() {
    for len in [1, 5, 100, 300] {
        let mut table = Table::empty(&SeededHasher::seeded(7));
        for number in 0..len {
            table.insert(&u32::to_be_bytes(number), b"");
        }
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        let mut drawn = BTreeMap::<Vec<u8>, u32>::new();
        const EACH: u32 = 400;
        (0..len * EACH)
            .for_each(|_| *drawn.entry(table.random(&mut rng).unwrap().key.to_vec()).or_default() += 1);
        assert_eq!(drawn.len(), len as usize);
        // Six standard deviations on either side.
        assert!(drawn.values().all(|&count| count.abs_diff(EACH) <= 6 * 20), "{drawn:?}");
    }
    assert!(Table::empty(&SeededHasher::seeded(7)).random(&mut ChaCha8Rng::seed_from_u64(1)).is_none());
}

/// The prefetched record is the one that a lookup finds.
#[test]
fn prefetching_finds_the_record() {
    let mut table = Table::empty(&SeededHasher::seeded(7));
    let key = |number: u32| format!("{number:0width$}", width = 6 + number as usize % 40);
    assert!(table.prefetch(b"any").is_none(), "a small table needs none");
    for number in 0..20_000 {
        table.insert(key(number).as_bytes(), &vec![b'v'; number as usize % 700]);
    }
    let likely = |number: u32| {
        let key = key(number);
        let prefetch = table.prefetch(key.as_bytes()).expect("it is large");
        prefetch.load_record();
        prefetch.likely_key().is_some_and(|found| found.len() == key.len())
    };
    let found = (0..20_000).filter(|&number| likely(number)).count();
    assert!(found > 19_000, "{found} of 20000");
}
