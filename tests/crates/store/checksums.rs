//! The checksum of RDB files.

use proptest::prelude::*;
use squall_store::rdb::crc64;

#[test]
fn has_the_published_check_value() {
    assert_eq!(crc64(0, b"123456789"), 0xe9c6_d914_c4b8_d9ca);
}

/// Single bytes go through the tables, and blocks of 16 through the processor's multiplication if it has one.
#[test]
fn blocks_have_the_checksum_of_their_single_bytes() {
    let bytes: Vec<u8> = (0..600_u32).map(|n| (n.wrapping_mul(2_654_435_761) >> 24) as u8).collect();
    for start in [0, 0x0123_4567_89ab_cdef, u64::MAX] {
        let mut expected = start;
        for (last, &byte) in bytes.iter().enumerate() {
            expected = crc64(expected, &[byte]);
            assert_eq!(crc64(start, &bytes[..=last]), expected, "up to byte {last}");
        }
    }
}

/// The polynomial of Jones with its bits reversed.
const POLYNOMIAL: u64 = 0x95ac_9329_ac4b_c9b5;

proptest! {
    #[test]
    fn can_be_computed_in_pieces(bytes: Vec<u8>, cut: prop::sample::Index) {
        let (front, back) = bytes.split_at(cut.index(bytes.len() + 1));
        prop_assert_eq!(crc64(crc64(0, front), back), crc64(0, &bytes));
    }

    #[test]
    fn equals_the_checksum_computed_bit_by_bit(bytes: Vec<u8>) {
        let bitwise = bytes.iter().fold(0u64, |crc, &byte| {
            (0..8).fold(crc ^ u64::from(byte), |c, _| if c & 1 == 1 { c >> 1 ^ POLYNOMIAL } else { c >> 1 })
        });
        prop_assert_eq!(crc64(0, &bytes), bitwise);
    }
}
