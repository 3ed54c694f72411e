//! Sets of integers compared with an ordered set.

use std::collections::BTreeSet;

use proptest::prelude::*;
use squall_store::set::intset::IntSet;

fn number() -> impl Strategy<Value = i64> {
    prop_oneof![
        -50i64..50,
        -40_000i64..40_000,
        any::<i32>().prop_map(i64::from),
        Just(i64::MIN),
        Just(i64::MAX),
        any::<i64>(),
    ]
}

proptest! {
    #[test]
    fn behaves_like_a_btree_set(ops in proptest::collection::vec((any::<bool>(), number()), 0..100)) {
        let (mut set, mut model) = (IntSet::empty(), BTreeSet::new());
        for (insert, number) in ops {
            match insert {
                true => prop_assert_eq!(set.insert(number), model.insert(number)),
                false => prop_assert_eq!(set.remove(number), model.remove(&number)),
            }
            prop_assert!(!set.contains(number) ^ insert);
        }
        prop_assert!(set.iter().eq(model.into_iter()));
        prop_assert_eq!(IntSet::from_block(set.as_block()), Some(set));
    }

    #[test]
    fn any_bytes_cause_no_panic(mut bytes: Vec<u8>, width in 0u8..9) {
        let len = bytes.len() as u32 / u32::from(width.max(1));
        bytes.splice(0..0, u32::from(width).to_le_bytes().into_iter().chain(len.to_le_bytes()));
        if let Some(set) = IntSet::from_block(&bytes) {
            prop_assert_eq!(set.iter().count(), set.len());
        }
    }
}
