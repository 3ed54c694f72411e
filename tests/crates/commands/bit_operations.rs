//! Operations on bits compared with their definitions.

use bytes::Bytes;
use proptest::prelude::*;
use squall_core_commands::bitmaps::combine::{OPERATIONS, Operation};
use squall_core_commands::bitmaps::count::{StringRange, count_ones, find_first_bit};
use squall_core_commands::bitmaps::field::FieldType;

proptest! {
    #[test]
    fn bitop_equals_its_definition(bytes in prop::collection::vec(prop_oneof![Just(0u8), Just(0xff), any::<u8>()], 1..40),
                     start in -400i64..400, end in -400i64..400, in_bits: bool, wanted: bool) {
        let bit = |index: u64| bytes[(index / 8) as usize] >> (7 - index % 8) & 1 == 1;
        match (StringRange { start, end, in_bits }).resolve(&bytes) {
            None => {}
            Some(range) => {
                prop_assert!(range.end <= bytes.len() as u64 * 8);
                let ones = (range.first..range.end).filter(|&index| bit(index)).count() as u64;
                prop_assert_eq!(count_ones(&bytes, range), ones);
                let first = (range.first..range.end).find(|&index| bit(index) == wanted);
                prop_assert_eq!(find_first_bit(&bytes, range, wanted), first);
            }
        }
    }
}

fn field() -> impl Strategy<Value = FieldType> {
    prop_oneof![
        (1u32..=64).prop_map(|width| FieldType { signed: true, width }),
        (1u32..=63).prop_map(|width| FieldType { signed: false, width }),
    ]
}

proptest! {
    #[test]
    fn fields_read_back_and_leave_other_bits_unchanged(field in field(), offset in 0u64..40, value: i64, mut bytes: [u8; 16]) {
        let bits = |bytes: &[u8]| -> Vec<bool> {
            (0..128).map(|bit| bytes[bit / 8] >> (7 - bit % 8) & 1 == 1).collect()
        };
        let before = bits(&bytes);
        field.write(&mut bytes, offset, value);
        prop_assert_eq!(field.read(&bytes, offset), field.truncate(value as u64));
        let after = bits(&bytes);
        for bit in 0..128u64 {
            let inside = (offset..offset + u64::from(field.width)).contains(&bit);
            let from_end = (offset + u64::from(field.width)).wrapping_sub(bit + 1);
            let expected = if inside { value as u64 >> from_end & 1 == 1 } else { before[bit as usize] };
            prop_assert_eq!(after[bit as usize], expected, "bit {}", bit);
        }
    }
}

/// The result for the bits at one position, computed from the operation's definition.
fn expected(operation: Operation, bits: &[bool]) -> bool {
    let (first, ones) = (bits[0], bits.iter().filter(|bit| **bit).count());
    let others = ones - usize::from(first) > 0;
    match operation {
        Operation::And => ones == bits.len(),
        Operation::Or => ones > 0,
        Operation::Xor => ones % 2 == 1,
        Operation::Not => !first,
        Operation::Diff => first && !others,
        Operation::Diff1 => !first && others,
        Operation::AndOr => first && others,
        Operation::One => ones == 1,
    }
}

proptest! {
    #[test]
    fn bitop_sets_every_bit_as_defined(strings in prop::collection::vec(prop::collection::vec(any::<u8>(), 0..9), 1..5)) {
        let strings: Vec<Bytes> = strings.into_iter().map(Bytes::from).collect();
        for (_, operation) in OPERATIONS {
            for (at, byte) in operation.combine(&strings).into_iter().enumerate() {
                for bit in 0..8 {
                    let bits: Vec<bool> =
                        strings.iter().map(|string| string.get(at).is_some_and(|byte| byte >> bit & 1 == 1)).collect();
                    prop_assert_eq!(byte >> bit & 1 == 1, expected(operation, &bits), "{:?}", operation);
                }
            }
        }
    }
}
