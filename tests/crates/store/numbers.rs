//! Integers as text.

use proptest::prelude::*;
use squall_store::parse_i64;

#[test]
fn other_forms_are_refused() {
    for text in ["", "-", "-0", "+1", "01", "-01", " 1", "1 ", "1.0", "9223372036854775808"] {
        assert_eq!(parse_i64(text.as_bytes()), None, "{text:?}");
    }
    assert_eq!(parse_i64(b"-9223372036854775809"), None);
    assert_eq!(parse_i64(b"99999999999999999999"), None);
    assert_eq!(parse_i64(b"-9223372036854775808"), Some(i64::MIN));
    assert_eq!(parse_i64(b"9223372036854775807"), Some(i64::MAX));
    assert_eq!(parse_i64(b"0"), Some(0));
}

proptest! {
    #[test]
    fn a_printed_integer_is_parsed(n: i64) {
        prop_assert_eq!(parse_i64(n.to_string().as_bytes()), Some(n));
    }

    #[test]
    fn a_parsed_text_is_printed_unchanged(text in "-?[0-9]{1,21}") {
        if let Some(n) = parse_i64(text.as_bytes()) {
            prop_assert_eq!(n.to_string(), text);
        }
    }
}
