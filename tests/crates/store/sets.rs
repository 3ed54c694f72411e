//! Sets compared with an ordered set, in all encodings and across their limits.

use std::collections::BTreeSet;

use proptest::prelude::*;
use rand_chacha::ChaCha8Rng;
use rand_core::SeedableRng;
use squall_store::listpack::Item;
use squall_store::{EncodingLimits, Set};

fn member(number: u16) -> Vec<u8> {
    match number % 8 {
        0..6 => number.to_string().into_bytes(),
        6 => format!("member:{number}").into_bytes(),
        _ => vec![b'm'; usize::from(number)],
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn a_set_built_at_once_equals_one_built_by_members(
        integers in prop::collection::btree_set((any::<i64>(), 0..64u32).prop_map(|(number, shift): (i64, u32)| number >> shift), 0..60),
        texts in prop::collection::btree_set(prop_oneof![Just(6u16), Just(14), Just(71)], 0..2),
    ) {
        let limits = EncodingLimits { set_intset_entries_max: 20, set_listpack_entries_max: 10, ..EncodingLimits::seeded(3) };
        let members = Vec::from_iter(integers.iter().rev().map(|it| it.to_string().into_bytes()).chain(texts.into_iter().map(member)));
        let mut expected = Set::default();
        members.iter().for_each(|member| assert!(expected.add(member, &limits)));
        let built = Set::of_distinct(&Vec::from_iter(members.iter().map(|member| Item::Bytes(member))), &limits);
        prop_assert!(built == expected);
        prop_assert!(expected == built);
        prop_assert_eq!(built.encoding(), expected.encoding());
        prop_assert!(integers.iter().all(|number| built.contains_item(Item::Int(*number))));
    }

    #[test]
    fn behaves_like_an_ordered_set(
        numbers in prop_oneof![Just(8u16), Just(80)],
        ops in proptest::collection::vec((0u8..4, any::<u16>()), 0..200),
        integers_max in 0usize..20, listpack_max in 0usize..30,
    ) {
        let limits = EncodingLimits { set_intset_entries_max: integers_max, set_listpack_entries_max: listpack_max, ..EncodingLimits::seeded(3) };
        let (mut set, mut model) = (Set::default(), BTreeSet::new());
        for (op, number) in ops {
            let member = member(number % numbers);
            match op {
                0 => prop_assert_eq!(set.remove(&member), model.remove(&member)),
                _ => prop_assert_eq!(set.add(&member, &limits), model.insert(member.clone())),
            }
            prop_assert_eq!(set.contains(&member), model.contains(&member));
            prop_assert_eq!(set.len(), model.len());
            prop_assert!(set.encoding() != "intset" || set.len() <= integers_max);
            prop_assert!(set.encoding() != "listpack" || set.len() <= listpack_max);
        }
        let content: BTreeSet<_> = set.iter().map(|member| member.to_vec()).collect();
        prop_assert_eq!(&content, &model);
        let mut scanned = BTreeSet::new();
        let mut cursor = 0;
        loop {
            cursor = set.scan(cursor, 5, |member| scanned.extend([member.to_vec()]));
            if cursor == 0 {
                break;
            }
        }
        prop_assert_eq!(&scanned, &model);
        let random = set.random(&mut ChaCha8Rng::seed_from_u64(1)).map(|member| member.to_vec());
        prop_assert_eq!(random.is_some(), !model.is_empty());
        prop_assert!(random.is_none_or(|member| model.contains(&member)));
    }
}

#[test]
fn a_set_changes_its_encoding_as_in_redis() {
    let limits = EncodingLimits::seeded(1);
    let mut set = Set::default();
    for number in 0..512 {
        set.add(number.to_string().as_bytes(), &limits);
    }
    assert_eq!(set.encoding(), "intset");
    assert!(!set.clone().add(b"7", &limits));
    set.add(b"512", &limits);
    assert_eq!(set.encoding(), "hashtable");

    let mut set = Set::default();
    set.add(b"1", &limits);
    set.add(b"word", &limits);
    assert_eq!(set.encoding(), "listpack");
    for number in 0..126 {
        set.add(format!("{number}.").as_bytes(), &limits);
    }
    assert_eq!((set.encoding(), set.len()), ("listpack", 128));
    set.add(b"one more", &limits);
    assert_eq!(set.encoding(), "hashtable");
    assert_eq!(Set::with_capacity(513, b"1", &limits).encoding(), "hashtable");
    assert_eq!(Set::with_capacity(129, b"a", &limits).encoding(), "hashtable");
    assert_eq!(Set::with_capacity(128, b"a", &limits).encoding(), "listpack");
    assert_eq!(Set::with_capacity(512, b"1", &limits).encoding(), "intset");
}
