//! Both encodings of sorted sets, compared with an ordered map.

use std::collections::BTreeMap;

use proptest::prelude::*;
use rand_chacha::ChaCha8Rng;
use rand_core::SeedableRng;
use squall_store::listpack::{Item, Listpack};
use squall_store::rdb::{Dialect, ReadError, Reader, put_string};
use squall_store::zset::score::{ListpackScore, parse_score, score_of};
use squall_store::zset::{leaf, rdb};
use squall_store::{EncodingLimits, UnsortedMembers, Value, ZSet, ZSetIter};

#[derive(Clone, Debug)]
enum Step {
    Insert(Vec<u8>, f64),
    Remove(Vec<u8>),
    RemoveRange(usize, usize),
}

fn member() -> impl Strategy<Value = Vec<u8>> {
    prop_oneof![
        8 => (0..300u32).prop_map(|number| number.to_string().into_bytes()),
        4 => "[a-c]{0,3}".prop_map(String::into_bytes),
        1 => (60..70usize).prop_map(|len| vec![b'x'; len]),
    ]
}

fn step() -> impl Strategy<Value = Step> {
    let score = prop_oneof![
        3 => (-5..5i32).prop_map(f64::from),
        2 => -5.0..5.0f64,
        1 => prop::sample::select(vec![f64::INFINITY, f64::NEG_INFINITY, 1e300, 4e18, 5e18]),
    ];
    prop_oneof![
        8 => (member(), score).prop_map(|(member, score)| Step::Insert(member, score)),
        2 => member().prop_map(Step::Remove),
        1 => (0..400usize, 0..10usize).prop_map(|(start, len)| Step::RemoveRange(start, len)),
    ]
}

fn in_order(model: &BTreeMap<Vec<u8>, f64>) -> Vec<(Vec<u8>, f64)> {
    let mut members: Vec<_> = model.iter().map(|(member, score)| (member.clone(), *score)).collect();
    members.sort_by(|one, other| leaf::order((one.1, &one.0), (other.1, &other.0)));
    members
}

fn content(members: ZSetIter<'_>) -> Vec<(Vec<u8>, f64)> {
    members.map(|(member, score)| (member.to_vec(), score)).collect()
}

fn small_limits() -> EncodingLimits {
    EncodingLimits { zset_listpack_entries_max: 20, ..EncodingLimits::seeded(1) }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(60))]
    #[test]
    fn behaves_like_an_ordered_map(steps in prop::collection::vec(step(), 1..400), bounds in (0..500usize, 0..500usize)) {
        let limits = small_limits();
        let (mut zset, mut model) = (ZSet::default(), BTreeMap::new());
        let mut greatest_len = 0;
        for step in steps {
            match step {
                Step::Insert(member, score) => {
                    prop_assert_eq!(zset.insert(&member, score, &limits), model.insert(member, score));
                }
                Step::Remove(member) => prop_assert_eq!(zset.remove(&member), model.remove(&member)),
                Step::RemoveRange(start, len) => {
                    let ordered = in_order(&model);
                    let (start, end) = (start.min(ordered.len()), (start + len).min(ordered.len()));
                    ordered[start..end].iter().for_each(|(member, _)| assert!(model.remove(member).is_some()));
                    zset.remove_range(start..end);
                }
            }
            greatest_len = model.len().max(greatest_len);
        }
        let ordered = in_order(&model);
        prop_assert_eq!(content(zset.iter()), &ordered[..]);
        let (start, end) = (bounds.0.min(bounds.1).min(ordered.len()), bounds.1.min(ordered.len()));
        let end = end.max(start);
        prop_assert_eq!(content(zset.range(start..end, false)), &ordered[start..end]);
        let mut backwards = content(zset.range(start..end, true));
        backwards.reverse();
        prop_assert_eq!(backwards, &ordered[start..end]);
        for (rank, (member, score)) in ordered.iter().enumerate() {
            prop_assert_eq!(zset.rank(member), Some((rank, *score)));
            let before = zset.partition_point(|other, text| leaf::order((other, text), (*score, member)).is_lt());
            prop_assert_eq!(before, rank);
        }
        prop_assert!(greatest_len <= 20 || zset.encoding() == "skiplist");
        let mut scanned = BTreeMap::new();
        let mut cursor = 0;
        loop {
            cursor = zset.scan(cursor, 10, |member, score| {
                scanned.insert(member.to_vec(), score);
            });
            if cursor == 0 {
                break;
            }
        }
        prop_assert_eq!(scanned, model);
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(60))]
    #[test]
    fn a_set_built_at_once_equals_one_built_by_members(members in prop::collection::vec((member(), -3..3i8, any::<bool>()), 0..60)) {
        let (limits, mut expected) = (small_limits(), ZSet::default());
        for (member, score, _) in &members {
            expected.insert(member, expected.score(member).unwrap_or(0.0) + f64::from(*score) / 2.0, &limits);
        }
        // Small collections yield numbers as such, and large ones as text.
        let items = members.iter().map(|(member, score, is_packed)| {
            (if *is_packed { Item::of(member) } else { Item::Bytes(member) }, f64::from(*score) / 2.0)
        });
        let sorted = UnsortedMembers::merged(items, 0, &limits.hasher, |one, other| one + other).sorted();
        let built = ZSet::of_sorted(sorted.iter().copied(), &limits);
        prop_assert_eq!(content(built.iter()), content(expected.iter()));
        prop_assert_eq!(built.encoding(), expected.encoding());
        prop_assert!(members.iter().all(|(member, ..)| built.rank(member) == expected.rank(member)));
    }
}

#[test]
fn a_clone_does_not_change_with_the_original() {
    let limits = small_limits();
    let mut zset = ZSet::default();
    for number in 0..1_000 {
        zset.insert(number.to_string().as_bytes(), f64::from(number), &limits);
    }
    let copy = zset.clone();
    let before = content(copy.iter());
    zset.remove_range(100..900);
    for number in 0..1_000 {
        zset.insert(number.to_string().as_bytes(), -1.0, &limits);
    }
    assert_eq!(content(copy.iter()), before);
    assert_eq!(copy.score(b"500"), Some(500.0));
    assert_eq!(zset.score(b"500"), Some(-1.0));
}

#[test]
fn random_members_belong_to_the_set() {
    let limits = small_limits();
    let mut rng = ChaCha8Rng::from_seed([1; 32]);
    let mut zset = ZSet::default();
    assert!(zset.random(&mut rng).is_none());
    for number in 0..50u32 {
        zset.insert(number.to_string().as_bytes(), f64::from(number % 7), &limits);
        let (member, score) = zset.random(&mut rng).expect("it is not empty");
        assert_eq!(zset.score(&member.to_vec()), Some(score));
        let sample = zset.sample(number as usize / 2, &mut rng);
        let distinct: std::collections::BTreeSet<_> =
            sample.iter().map(|(member, _)| member.to_vec()).collect();
        assert_eq!(distinct.len(), number as usize / 2);
        assert!(distinct.iter().all(|member| zset.score(member).is_some()));
    }
    assert_eq!(zset.sample(51, &mut rng).len(), 50);
}

/// Memory per member of a large set: less than the hundred bytes that Redis needs.
#[test]
fn a_member_takes_less_than_95_bytes() {
    let limits = EncodingLimits::seeded(1);
    let mut zset = ZSet::default();
    for number in 0..100_000u64 {
        let score = number.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 40;
        zset.insert(format!("member:{number:06}").as_bytes(), score as f64, &limits);
    }
    let bytes_per_member = zset.heap_bytes() / zset.len();
    assert!(bytes_per_member < 95, "{bytes_per_member} bytes a member");
}

fn read(type_byte: u8, bytes: &[u8]) -> Result<ZSet, ReadError> {
    match Reader::of(bytes).value(type_byte, &small_limits())? {
        Value::ZSet(zset) => Ok(zset),
        other => panic!("{other:?} is no sorted set"),
    }
}

#[test]
fn scores_as_text_are_read() {
    let zset = read(3, b"\x03\x01a\x031.5\x01b\xfe\x01c\xff").expect("three members");
    assert_eq!(
        content(zset.iter()),
        [(b"c".to_vec(), f64::NEG_INFINITY), (b"a".to_vec(), 1.5), (b"b".to_vec(), f64::INFINITY)]
    );
    for refused in [&b"\x01\x01a\xfd"[..], b"\x01\x01a\x031,5", b"\x02\x01a\x011\x01a\x012"] {
        assert!(matches!(read(3, refused), Err(ReadError::Invalid(_))));
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(60))]
    #[test]
    fn any_listpack_is_read_or_refused(items in prop::collection::vec((member(), "[0-3](\\.5)?|nan|x"), 0..30)) {
        let mut listpack = Listpack::empty();
        for (member, score) in &items {
            listpack.push_back(Item::of(member));
            listpack.push_back(Item::of(score.as_bytes()));
        }
        let mut bytes = bytes::BytesMut::new();
        put_string(&mut bytes, listpack.as_listpack(), false);
        let members: BTreeMap<_, _> = items.iter().map(|(member, score)| (member.clone(), score.clone())).collect();
        let is_valid = members.len() == items.len() && members.values().all(|score| parse_score(score.as_bytes()).is_some());
        let read = read(17, &bytes);
        prop_assert_eq!(read.is_ok(), is_valid);
        if let Ok(zset) = read {
            let model = members.iter().map(|(member, score)| (member.clone(), score.parse().expect("a number"))).collect();
            prop_assert_eq!(content(zset.iter()), in_order(&model));
        }
    }

    #[test]
    fn a_written_set_is_read_again(members in prop::collection::btree_map(member(), -9.0..9.0f64, 0..60)) {
        let mut zset = ZSet::default();
        members.iter().for_each(|(member, score)| assert!(zset.insert(member, *score, &small_limits()).is_none()));
        let (mut bytes, mut number) = (bytes::BytesMut::new(), 0);
        while rdb::put_piece(&zset, number, &mut bytes, false, Dialect::COMMON) {
            number += 1;
        }
        prop_assert_eq!(read(rdb::type_byte(&zset), &bytes), Ok(zset));
    }
}

proptest! {
    #[test]
    fn a_score_in_a_listpack_keeps_its_value(score in prop_oneof![any::<f64>(), (-1e6..1e6), (-1000i64..1000).prop_map(|n| n as f64)]) {
        prop_assume!(!score.is_nan());
        prop_assert_eq!(score_of(ListpackScore::of(score).item()), Some(score));
    }
}
