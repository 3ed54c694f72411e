//! HyperLogLogs compared with an array of registers, and the error of their estimates.

use proptest::prelude::*;
use squall_dataset::hyperloglog::estimate::{cardinality, hash_element};
use squall_dataset::hyperloglog::{
    HEADER_BYTES, REGISTERS, empty, invalidate_cardinality, merge_registers, raise_to, union, update_register,
};

proptest! {
    /// Sites of different releases have to arrive at the same bytes.
    #[test]
    fn a_union_equals_its_registers_raised_in_order(
        far in prop::collection::vec((0..REGISTERS, 1..33u8), 0..500),
        near in prop::collection::vec((REGISTERS - 90..REGISTERS, 1..3u8), 0..200),
    ) {
        let (mut halves, mut registers, mut expected) = ([empty(), empty()], [0u8; REGISTERS], empty());
        for (at, (index, count)) in far.into_iter().chain(near).enumerate() {
            update_register(&mut halves[at % 2], index, count, [60, 3_000][at % 2]).expect("a string of ours");
            registers[index] = registers[index].max(count);
        }
        for (index, count) in registers.into_iter().enumerate().filter(|(_, count)| *count > 0) {
            update_register(&mut expected, index, count, 1_000).expect("a string of ours");
        }
        invalidate_cardinality(&mut expected);
        prop_assert_eq!(union(&[&halves[0], &halves[1]]).expect("strings of ours"), expected);
    }

    /// A replica of another release raises the registers one by one, and has to arrive at the same bytes.
    #[test]
    fn a_merge_equals_its_registers_raised_in_order(
        own in prop_oneof![Just(Vec::new()), prop::collection::vec((0..300usize, 1..3u8), 0..200)],
        others in prop::collection::vec((prop_oneof![0..300usize, 0..REGISTERS], 1..4u8), 0..300),
        sparse_bytes_max in prop_oneof![Just(3_000usize), Just(400)],
    ) {
        let (mut bytes, mut registers) = (empty(), [0u8; REGISTERS]);
        for &(index, count) in &own {
            update_register(&mut bytes, index, count, usize::MAX).expect("a string of ours");
        }
        own.into_iter().chain(others).for_each(|(index, count)| registers[index] = registers[index].max(count));
        let mut expected = bytes.clone();
        for (index, count) in registers.into_iter().enumerate().filter(|(_, count)| *count > 0) {
            update_register(&mut expected, index, count, sparse_bytes_max).expect("a string of ours");
        }
        raise_to(&mut bytes, &registers, sparse_bytes_max).expect("a string of ours");
        prop_assert_eq!(&bytes, &expected);
        prop_assert_eq!(squall_dataset::hyperloglog::cardinality(&bytes).ok(), Some(cardinality(&registers)));
    }

    /// In both encodings, and after any conversion, the registers equal those of a plain array.
    #[test]
    fn registers_equal_those_of_an_array(steps in prop::collection::vec((0..REGISTERS, 1..40u8), 0..400),
                                       near in prop::collection::vec((0..60usize, 1..5u8), 0..400),
                                       sparse_bytes_max in prop_oneof![Just(3_000usize), Just(60)]) {
        let (mut bytes, mut expected) = (empty(), [0u8; REGISTERS]);
        for (index, count) in steps.into_iter().chain(near) {
            let was_lower = update_register(&mut bytes, index, count, sparse_bytes_max).expect("a string of ours");
            prop_assert_eq!(was_lower, expected[index] < count);
            expected[index] = expected[index].max(count);
        }
        let mut registers = [0; REGISTERS];
        merge_registers(&mut registers, &bytes).expect("a string of ours");
        prop_assert!(registers == expected);
    }

    #[test]
    fn foreign_strings_are_parsed_or_rejected(tail in prop::collection::vec(any::<u8>(), 0..40), index in 0..REGISTERS, count in 1..52u8) {
        let mut bytes = [&empty()[..HEADER_BYTES], &tail].concat();
        let _ = merge_registers(&mut [0; REGISTERS], &bytes);
        let _ = update_register(&mut bytes, index, count, 3_000);
    }
}

#[test]
fn estimates_are_close_to_the_cardinality() {
    let mut registers = [0; REGISTERS];
    assert_eq!(cardinality(&registers), 0);
    let mut seen = 0u32;
    for target in [1u32, 10, 100, 1_000, 10_000, 100_000, 1_000_000] {
        while seen < target {
            let (index, count) = hash_element(&seen.to_le_bytes());
            registers[index] = count.max(registers[index]);
            seen += 1;
        }
        let error = (cardinality(&registers) as f64 - f64::from(target)).abs() / f64::from(target);
        assert!(error < 0.03, "{target}: off by {error}");
    }
}
