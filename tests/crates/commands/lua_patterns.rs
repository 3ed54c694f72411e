//! Lua's patterns compared with Lua's own matcher.

use mlua::{Lua, MultiValue, Value};
use proptest::prelude::*;
use squall_lua::errors::LuaError;
use squall_lua::patterns::{Capture, Match, find};

/// The result of Lua's own matcher, in the same form.
fn by_lua(lua: &Lua, subject: &[u8], pattern: &[u8], start: usize) -> Result<Option<Match>, String> {
    let find: mlua::Function = lua.load("return string.find").eval().expect("Lua has it");
    let words =
        (lua.create_string(subject).expect("room"), lua.create_string(pattern).expect("room"), start + 1);
    let values = match find.call::<MultiValue>(words) {
        Ok(values) => values.into_vec(),
        Err(error) => return Err(error.to_string()),
    };
    let number = |value: &Value| match value {
        Value::Integer(number) => *number as usize,
        Value::Number(number) => *number as usize,
        other => panic!("no number: {other:?}"),
    };
    if values[0].is_nil() {
        return Ok(None);
    }
    let text = |value: &Value| match value {
        Value::String(text) => format!("{:?}", text.as_bytes().to_vec()),
        position => format!("at {}", number(position)),
    };
    let shown: Vec<String> = values[2..].iter().map(text).collect();
    let range = number(&values[0]) - 1..number(&values[1]);
    SHOWN.with(|kept| *kept.borrow_mut() = shown);
    Ok(Some(Match { range, captures: Vec::new() }))
}

thread_local! {
    static SHOWN: std::cell::RefCell<Vec<String>> = const { std::cell::RefCell::new(Vec::new()) };
}

fn pattern() -> impl Strategy<Value = Vec<u8>> {
    let parts = prop::sample::select(vec![
        "a", "b", ".", "%a", "%D", "[ab]", "[^a]", "[a-c]", "[%w_]", "%1", "%2", "%b()", "%f[%w]", "(", ")",
        "()", "*", "+", "-", "?", "^", "$", "%", "[", "]", "%%", "\0", "[]a]", "[a-]", "%z", "%S", "x",
    ]);
    prop::collection::vec(parts, 0..7).prop_map(|parts| parts.concat().into_bytes())
}

fn subject() -> impl Strategy<Value = Vec<u8>> {
    let letters = prop::sample::select(b"aaabbc( )_1\0x".to_vec());
    prop::collection::vec(letters, 0..10)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(5_000))]
    #[test]
    fn matches_equal_those_of_lua(subject in subject(), pattern in pattern(), start in 0..4usize) {
        let lua = Lua::new();
        let start = start.min(subject.len());
        let ours = find(&subject, &pattern, start, true, &mut || Ok(()));
        // If the pattern contains none of these characters, Lua does not validate the rest of it.
        let seen = pattern.split(|byte| *byte == 0).next().unwrap_or_default();
        if !seen.iter().any(|byte| b"^$*+?.([%-".contains(byte)) {
            return Ok(());
        }
        match (by_lua(&lua, &subject, &pattern, start), ours) {
            (Ok(None), Ok(None)) => {}
            (Ok(Some(theirs)), Ok(Some(ours))) => {
                prop_assert_eq!(theirs.range, ours.range);
                let text = |capture: &Capture| match capture {
                    Capture::Text(range) => format!("{:?}", &subject[range.clone()]),
                    Capture::Position(at) => format!("at {}", at + 1),
                };
                let ours: Vec<String> = ours.captures.iter().map(text).collect();
                prop_assert_eq!(SHOWN.with(|kept| kept.borrow().clone()), ours);
            }
            (Err(theirs), Err(ours)) => {
                let ours = ours.to_string();
                prop_assert!(theirs.contains(&ours), "Lua says {theirs}, we say {ours}");
            }
            (theirs, ours) => prop_assert!(false, "Lua finds {theirs:?}, we find {ours:?}"),
        }
    }
}

#[test]
fn exponential_patterns_can_be_interrupted() {
    let (subject, pattern) = ([b'a'; 60], "a*".repeat(30) + "b");
    let mut pauses = 0;
    let found = find(&subject, pattern.as_bytes(), 0, true, &mut || {
        pauses += 1;
        if pauses < 3 { Ok(()) } else { Err(LuaError::text("enough").into()) }
    });
    assert!(found.is_err() && pauses == 3);
}
