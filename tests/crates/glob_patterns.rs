//! Glob patterns compared with their definition.

use proptest::prelude::*;
use squall_base::glob::{glob_match, match_one};

fn matches(pattern: &str, text: &str) -> bool {
    glob_match(pattern.as_bytes(), text.as_bytes())
}

#[test]
fn documented_patterns() {
    assert!(matches("h?llo", "hxllo") && !matches("h?llo", "hllo"));
    assert!(matches("h*llo", "hllo") && matches("h*llo", "heeeello"));
    assert!(matches("h[ae]llo", "hallo") && !matches("h[ae]llo", "hillo"));
    assert!(matches("h[^e]llo", "hallo") && !matches("h[^e]llo", "hello"));
    assert!(matches("h[a-b]llo", "hbllo") && !matches("h[a-b]llo", "hcllo"));
    assert!(matches("h[b-a]llo", "hallo"));
    assert!(matches("a\\*b", "a*b") && !matches("a\\*b", "axb"));
    assert!(matches("", "") && !matches("", "a") && !matches("*", "") && matches("**", "abc"));
    assert!(matches("[a\\]]", "]") && !matches("[]", "a") && matches("[^]", "a"));
    assert!(matches("a*b*c", "a-b-b-c") && !matches("a*b*c", "a-b-b-"));
    assert!(matches("[a", "a") && !matches("a?", "a"));
}

#[test]
fn many_stars_take_polynomial_time() {
    let pattern = b"a*".repeat(500);
    let mut text = b"a".repeat(20_000);
    text.push(b'b');
    assert!(glob_match(&pattern, &text));
    let mut pattern = pattern;
    pattern.push(b'c');
    assert!(!glob_match(&pattern, &text));
}

/// The definition for a text that is not empty: a star matches nothing, or one byte and then a star again.
fn matches_by_definition(pattern: &[u8], text: &[u8]) -> bool {
    match pattern {
        [] => text.is_empty(),
        [b'*', rest @ ..] => {
            matches_by_definition(rest, text)
                || (!text.is_empty() && matches_by_definition(pattern, &text[1..]))
        }
        _ => {
            !text.is_empty()
                && match_one(pattern, text[0])
                    .is_some_and(|width| matches_by_definition(&pattern[width..], &text[1..]))
        }
    }
}

proptest! {
    #[test]
    fn agrees_with_the_definition(pattern in "[ab*?\\[\\]^\\\\-]{0,10}", text in "[ab\\]^-]{0,10}") {
        let expected = if text.is_empty() { pattern.is_empty() } else { matches_by_definition(pattern.as_bytes(), text.as_bytes()) };
        prop_assert_eq!(matches(&pattern, &text), expected);
    }

    #[test]
    fn any_bytes_cause_no_panic(pattern: Vec<u8>, text: Vec<u8>) {
        glob_match(&pattern, &text);
    }
}
