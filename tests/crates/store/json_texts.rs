//! The tokens of JSON texts, and strings of every length, since they are searched in steps of eight bytes.

use proptest::prelude::*;
use squall_store::json::{EscapeError, JsonReader, Token, unescaped};

/// All tokens up to the end or the first one that JSON does not have, and the texts of strings and numbers.
fn tokens(text: &str) -> (Vec<Token>, Vec<&[u8]>) {
    let mut reader = JsonReader::of(text.as_bytes());
    let (mut tokens, mut texts) = (Vec::new(), Vec::new());
    while tokens.last().is_none_or(|token| !matches!(token, Token::End | Token::Unknown)) {
        tokens.push(reader.token());
        match tokens.last() {
            Some(Token::String) => texts.push(reader.string().raw),
            Some(Token::Number) => texts.push(reader.number()),
            _ => {}
        }
    }
    (tokens, texts)
}

#[test]
fn a_text_becomes_tokens() {
    use Token::*;
    let (tokens, texts) = tokens(" {\"a\\\"b\" : [ -0.5e+3,true , false\t],\r\n\"\":null}");
    let in_array = [ArrayStart, Number, Comma, True, Comma, False, ArrayEnd];
    let expected =
        [&[ObjectStart, String, Colon][..], &in_array, &[Comma, String, Colon, Null, ObjectEnd, End]];
    assert_eq!(tokens, expected.concat());
    assert_eq!(texts, [&b"a\\\"b"[..], b"-0.5e+3", b""]);
}

#[test]
fn a_token_has_a_position_and_unknown_text_is_left() {
    let mut reader = JsonReader::of(b"  12 nan");
    assert_eq!((reader.token(), reader.number()), (Token::Number, &b"12"[..]));
    assert_eq!((reader.token_position(), reader.position()), (2, 4));
    assert_eq!(reader.token(), Token::Unknown);
    assert_eq!((reader.token_position(), reader.rest()), (5, &b"nan"[..]));
    reader.skip(3);
    assert_eq!(reader.token(), Token::End);
}

#[test]
fn only_words_of_json_are_tokens() {
    for number in ["0", "-0", "10", "1.5", "0.05", "1e5", "1E-5", "1.0e+05"] {
        assert_eq!(tokens(number), (vec![Token::Number, Token::End], vec![number.as_bytes()]));
    }
    let unknown = ["01", "-", "+1", "1.", ".5", "1.e5", "1e", "1e+", "0x1f", "1a", "1.5.2", "nan", "-inf"];
    for word in unknown.into_iter().chain(["truer", "nul", "True", "\"a", "\"a\\\"", "\"a\\", "'a'", "\0"]) {
        assert_eq!(tokens(word).0, [Token::Unknown], "{word}");
    }
}

#[test]
fn escapes_are_replaced() {
    let text = r#"\"\\\/\b\f\n\r\t\u00e9\ud83d\ude00"#;
    assert_eq!(unescaped(text.as_bytes()).unwrap(), "\"\\/\x08\x0c\n\r\té😀".as_bytes());
    let error = |text: &str| unescaped(text.as_bytes()).unwrap_err();
    assert_eq!(error(r"ab\x"), (2, EscapeError::Letter));
    assert_eq!(error(r"\n\"), (2, EscapeError::Letter));
    for text in [r"a\u12", r"a\u12g4", r"a\ud83d", r"a\ud83dabcdef", r"a\ud83d\u0041", r"a\ude00"] {
        assert_eq!(error(text), (1, EscapeError::Unicode), "{text}");
    }
}

proptest! {
    #[test]
    fn a_string_ends_at_its_quote(
        raw in proptest::collection::vec(prop_oneof![8 => 32u8..=255, 1 => 0u8..32, 1 => Just(b'\\')], 0..40),
        rest in "[a\" ]{0,9}",
    ) {
        // Every backslash is one half of an escape.
        let raw: Vec<u8> = raw
            .into_iter()
            .filter(|byte| *byte != b'"')
            .flat_map(|byte| if byte == b'\\' { vec![b'\\', b'"'] } else { vec![byte] })
            .collect();
        let text = [b"\"", &raw[..], b"\"", rest.as_bytes()].concat();
        let mut reader = JsonReader::of(&text);
        prop_assert_eq!(reader.token(), Token::String);
        let quoted = reader.string();
        prop_assert_eq!(quoted.raw, &raw);
        prop_assert_eq!(quoted.has_escapes, raw.contains(&b'\\'));
        prop_assert_eq!(quoted.has_controls, raw.iter().any(|byte| *byte < b' '));
        prop_assert_eq!(reader.rest(), rest.as_bytes());
        let plain: Vec<u8> = raw.iter().copied().filter(|byte| *byte != b'\\').collect();
        prop_assert_eq!(&*quoted.unescaped().unwrap(), &plain);
    }
}
