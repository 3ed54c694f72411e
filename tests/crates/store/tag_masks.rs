//! The comparison of tags, with this processor's instructions and with the portable code.

use squall_store::tag_masks::{LANES, equal_tags, equal_top_bytes, portable};

/// Lanes that hold `wanted` where `mask` has a bit. Each other lane differs from it in one of its lowest `bits` bits.
fn lanes_of(mask: u16, wanted: u16, bits: usize) -> [u16; LANES] {
    std::array::from_fn(|lane| if mask >> lane & 1 == 1 { wanted } else { wanted ^ (1 << (lane % bits)) })
}

#[test]
fn a_mask_has_the_bits_of_the_matching_lanes() {
    let single_lanes = (0..LANES).map(|lane| 1_u16 << lane);
    for mask in single_lanes.chain([0, 0x8001, 0x35ac, u16::MAX]) {
        // Vector instructions take some of these for negative numbers.
        for wanted in [0, 1, 0x7f, 0x80, 0x7fff, 0x8000, u16::MAX] {
            let tags = lanes_of(mask, wanted, 16);
            assert_eq!(equal_tags(&tags, wanted), mask);
            assert_eq!(portable::equal_tags(&tags, wanted), mask);
            let words = lanes_of(mask, wanted & 0xff, 8).map(|top| u32::from(top) << 24 | 0x00ff_807f);
            assert_eq!(equal_top_bytes(&words, wanted as u8), mask);
            assert_eq!(portable::equal_top_bytes(&words, wanted as u8), mask);
        }
    }
}
