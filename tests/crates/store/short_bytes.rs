//! The comparison of short byte strings.

use proptest::prelude::*;
use squall_store::short_bytes::bytes_equal;

proptest! {
    #[test]
    fn compares_like_slices(text in proptest::collection::vec(0u8..3, 0..40), at: usize, other: Vec<u8>) {
        prop_assert!(bytes_equal(&text, &text.clone()));
        prop_assert_eq!(bytes_equal(&text, &other), text == other);
        if let Some(at) = at.checked_rem(text.len()) {
            let mut changed = text.clone();
            changed[at] ^= 1;
            prop_assert!(!bytes_equal(&text, &changed));
            prop_assert!(!bytes_equal(&text, &text[..at]));
        }
    }
}
