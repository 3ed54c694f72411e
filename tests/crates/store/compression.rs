//! The compression of strings in RDB files.

use bytes::BytesMut;
use proptest::prelude::*;
use squall_store::rdb::lzf::{compress, decompress};

fn round_trip(input: &[u8]) -> Option<usize> {
    let mut out = BytesMut::from(&b"before"[..]);
    if !compress(input, 4, &mut out) {
        assert_eq!(&out[..], b"before");
        return None;
    }
    assert!(out.len() - 6 <= input.len() - 4);
    assert_eq!(decompress(&out[6..], input.len()).as_deref(), Some(input));
    Some(out.len() - 6)
}

#[test]
fn repetitions_are_compressed_and_short_inputs_are_not() {
    assert!(round_trip(&b"abc".repeat(1000)).unwrap() < 60);
    assert!(round_trip(&[0; 100_000]).unwrap() < 100_000 / 80);
    let noise: Vec<u8> =
        (0..10_000u32).map(|n| (n.wrapping_mul(2_654_435_761).rotate_left(13) >> 7) as u8).collect();
    let _ = round_trip(&noise);
    assert_eq!(round_trip(b"short"), None);
    assert_eq!(round_trip(b""), None);
}

/// The compressor collects its output in a small buffer, which may be full at any instruction.
#[test]
fn literals_of_any_length_survive_around_copies() {
    let literals: Vec<u8> = (1..=300_u16).flat_map(u16::to_be_bytes).collect();
    for cut in 0..=literals.len() {
        let input = [&literals[..cut], &[b'x'; 300], b"abcd-abcd", &literals[cut..]].concat();
        let gain = input.len() - round_trip(&input).expect("the repetition is compressed");
        assert!(compress(&input, gain, &mut BytesMut::new()));
        assert!(!compress(&input, gain + 1, &mut BytesMut::new()));
    }
}

proptest! {
    #[test]
    fn repetitive_input_survives_a_round_trip(
        pieces in proptest::collection::vec((0usize..6, 1usize..400), 0..60),
    ) {
        let words: [&[u8]; 6] = [b"a", b"hello world ", b"0123456789", &[0, 255, 1], b"hello", b"xyzzy!"];
        let input: Vec<u8> =
            pieces.iter().flat_map(|&(word, n)| words[word].iter().copied().cycle().take(n)).collect();
        round_trip(&input);
    }

    #[test]
    fn any_input_survives_a_round_trip(input: Vec<u8>) {
        round_trip(&input);
    }

    #[test]
    fn any_bytes_expand_to_the_expected_length_or_fail(input: Vec<u8>, len in 0usize..100_000) {
        if let Some(out) = decompress(&input, len) {
            prop_assert_eq!(out.len(), len);
        }
    }
}
