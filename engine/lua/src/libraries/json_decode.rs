//! JSON to Lua. `null` becomes `cjson.null`. Errors contain the expected token, the token found, and its
//! position.

use std::borrow::Cow;

use squall_store::json::{EscapeError, JsonReader, Token, unescaped};

use super::json::{ARRAY_MARK, DEPTH_MAX, Settings};
use super::list::List;
use crate::errors::{LuaError, push_record};
use crate::{Item, Stack};

pub(super) fn push(stack: &mut Stack<'_>, settings: Settings, text: &[u8]) -> mlua::Result<()> {
    if text.len() >= 2 && (text[0] == 0 || text[1] == 0) {
        return Err(LuaError::text("JSON parser does not support UTF-16 or UTF-32").into());
    }
    let mut parser = Parser { stack, settings, reader: JsonReader::of(text), depth: 0 };
    let first = parser.next();
    parser.value(first)?;
    match parser.next() {
        (_, Found::Token(Token::End)) => Ok(()),
        other => Err(parser.unexpected("the end", &other)),
    }
}

const INVALID_NUMBER: &str = "invalid number";

enum Found<'a> {
    String(Cow<'a, [u8]>),
    Number(f64),
    /// Anything else that JSON has.
    Token(Token),
    Wrong(&'static str),
}

/// What was found, and its position.
type Placed<'a> = (usize, Found<'a>);

struct Parser<'a, 'c> {
    stack: &'a mut Stack<'c>,
    settings: Settings,
    reader: JsonReader<'a>,
    depth: usize,
}

impl<'a> Parser<'a, '_> {
    #[inline(always)]
    fn value(&mut self, found: Placed<'a>) -> mlua::Result<()> {
        match found.1 {
            Found::String(text) => self.stack.push(Item::String(&text)),
            Found::Number(number) => self.stack.push(Item::Number(number)),
            Found::Token(Token::True) => self.stack.push(Item::Boolean(true)),
            Found::Token(Token::False) => self.stack.push(Item::Boolean(false)),
            Found::Token(Token::Null) => self.stack.push(Item::Null),
            Found::Token(Token::ObjectStart) => self.object(),
            Found::Token(Token::ArrayStart) => self.list(),
            _ => Err(self.unexpected("value", &found)),
        }
    }

    #[inline(never)]
    fn object(&mut self) -> mlua::Result<()> {
        self.descend()?;
        // More room would change the order of the fields.
        let table = self.stack.push_table(0, 1)?;
        let mut token = self.next();
        if matches!(token.1, Found::Token(Token::ObjectEnd)) {
            self.depth -= 1;
            return Ok(());
        }
        loop {
            let Found::String(key) = token.1 else {
                return Err(self.unexpected("object key string", &token));
            };
            let colon = self.next();
            if !matches!(colon.1, Found::Token(Token::Colon)) {
                return Err(self.unexpected("colon", &colon));
            }
            let first = self.next();
            self.value(first)?;
            // The key comes second, so that each level takes one place of the stack.
            self.stack.push(Item::String(&key))?;
            self.stack.insert(table + 1);
            self.stack.set(table)?;
            token = self.next();
            match token.1 {
                Found::Token(Token::ObjectEnd) => {
                    self.depth -= 1;
                    return Ok(());
                }
                Found::Token(Token::Comma) => token = self.next(),
                _ => return Err(self.unexpected("comma or object end", &token)),
            }
        }
    }

    #[inline(never)]
    fn list(&mut self) -> mlua::Result<()> {
        self.descend()?;
        let mut list = List::begin(self.stack);
        let token = self.next();
        if !matches!(token.1, Found::Token(Token::ArrayEnd)) {
            self.elements(token, &mut list)?;
        }
        self.depth -= 1;
        list.finish(self.stack)?;
        if self.settings.marks_arrays {
            push_record(self.stack, &[(ARRAY_MARK, Item::Boolean(true))])?;
            self.stack.set_metatable(self.stack.top() - 1)?;
        }
        Ok(())
    }

    fn elements(&mut self, mut token: Placed<'a>, list: &mut List) -> mlua::Result<()> {
        loop {
            self.value(token)?;
            list.add(self.stack)?;
            token = self.next();
            match token.1 {
                Found::Token(Token::ArrayEnd) => return Ok(()),
                Found::Token(Token::Comma) => token = self.next(),
                _ => return Err(self.unexpected("comma or array end", &token)),
            }
        }
    }

    fn descend(&mut self) -> mlua::Result<()> {
        self.depth += 1;
        if self.depth as i64 > self.settings.decode_depth_max || self.depth > DEPTH_MAX {
            let text = format!(
                "Found too many nested data structures ({}) at character {}",
                self.depth,
                self.reader.position()
            );
            return Err(LuaError::text(text).into());
        }
        Ok(())
    }

    /// Inlined, so that what it has found stays in registers.
    #[inline(always)]
    fn next(&mut self) -> Placed<'a> {
        let token = self.reader.token();
        let found = match token {
            Token::String => match self.reader.string().unescaped() {
                Ok(text) => Found::String(text),
                Err(error) => return self.wrong_escape(error),
            },
            Token::Number => {
                fast_float2::parse(self.reader.number()).map_or(Found::Wrong(INVALID_NUMBER), Found::Number)
            }
            Token::Unknown => return self.unknown(),
            other => Found::Token(other),
        };
        (self.reader.token_position(), found)
    }

    /// What the original library accepts beyond JSON, or refuses in its own words.
    #[cold]
    fn unknown(&mut self) -> Placed<'a> {
        let (start, rest) = (self.reader.position(), self.reader.rest());
        match rest[0] {
            // A NUL ends the text.
            0 => (start, Found::Token(Token::End)),
            b'"' => match unescaped(&rest[1..]) {
                Ok(_) => (start + rest.len(), Found::Wrong("unexpected end of string")),
                Err(error) => self.wrong_escape(error),
            },
            b'-' | b'0'..=b'9' => (start, self.number()),
            _ => (start, self.word()),
        }
    }

    /// `at`: the position in the latest string.
    #[cold]
    fn wrong_escape(&self, (at, error): (usize, EscapeError)) -> Placed<'a> {
        let what = match error {
            EscapeError::Letter => "invalid escape code",
            EscapeError::Unicode => "invalid unicode escape code",
        };
        (self.reader.token_position() + 1 + at, Found::Wrong(what))
    }

    /// A literal, whatever follows it, or a number.
    fn word(&mut self) -> Found<'a> {
        let rest = self.reader.rest();
        for (word, token) in [("true", Token::True), ("false", Token::False), ("null", Token::Null)] {
            if rest.starts_with(word.as_bytes()) {
                self.reader.skip(word.len());
                return Found::Token(token);
            }
        }
        if self.settings.decode_invalid && is_invalid_number(rest) {
            self.number()
        } else {
            Found::Wrong("invalid token")
        }
    }

    fn number(&mut self) -> Found<'a> {
        let rest = self.reader.rest();
        match leading_number(rest) {
            Some((number, len)) if self.settings.decode_invalid || !is_invalid_number(rest) => {
                self.reader.skip(len);
                Found::Number(number)
            }
            _ => Found::Wrong(INVALID_NUMBER),
        }
    }

    #[cold]
    fn unexpected(&self, expected: &str, found: &Placed) -> mlua::Error {
        let name = match &found.1 {
            Found::String(_) => "T_STRING",
            Found::Number(_) => "T_NUMBER",
            Found::Wrong(what) => what,
            Found::Token(token) => match token {
                Token::ObjectStart => "T_OBJ_BEGIN",
                Token::ObjectEnd => "T_OBJ_END",
                Token::ArrayStart => "T_ARR_BEGIN",
                Token::ArrayEnd => "T_ARR_END",
                Token::True | Token::False => "T_BOOLEAN",
                Token::Null => "T_NULL",
                Token::Colon => "T_COLON",
                Token::Comma => "T_COMMA",
                Token::End => "T_END",
                Token::String | Token::Number | Token::Unknown => unreachable!("these were read"),
            },
        };
        LuaError::text(format!("Expected {expected} but found {name} at character {}", found.0 + 1)).into()
    }
}

/// Whether the text begins with a number that JSON does not have: `nan`, `infinity`, `0x1f`.
fn is_invalid_number(text: &[u8]) -> bool {
    let unsigned = text.strip_prefix(b"+").or(text.strip_prefix(b"-")).unwrap_or(text);
    match unsigned {
        [b'0', b'x' | b'X', ..] | [b'0', b'0'..=b'9', ..] => true,
        [b'0'..=b'9', ..] => text[0] == b'+',
        _ => [b"inf".as_slice(), b"nan"]
            .iter()
            .any(|word| unsigned.get(..3).is_some_and(|start| start.eq_ignore_ascii_case(word))),
    }
}

/// The number at the start of `text` and its length, as C's `strtod` parses it.
fn leading_number(text: &[u8]) -> Option<(f64, usize)> {
    let sign = usize::from(matches!(text.first(), Some(b'+' | b'-')));
    let negative = text.first() == Some(&b'-');
    let rest = &text[sign..];
    let signed = |number: f64| if negative { -number } else { number };
    let starts = |word: &[u8]| rest.get(..word.len()).is_some_and(|start| start.eq_ignore_ascii_case(word));
    for (word, number) in
        [(b"infinity".as_slice(), f64::INFINITY), (b"inf", f64::INFINITY), (b"nan", f64::NAN)]
    {
        if starts(word) {
            return Some((signed(number), sign + word.len()));
        }
    }
    if starts(b"0x") {
        let digits = rest[2..].iter().take_while(|digit| digit.is_ascii_hexdigit()).count();
        if digits > 0 {
            let number = rest[2..2 + digits].iter().fold(0.0, |number, &digit| {
                number * 16.0 + f64::from(char::from(digit).to_digit(16).expect("a digit"))
            });
            return Some((signed(number), sign + 2 + digits));
        }
    }
    let (number, len) = fast_float2::parse_partial::<f64, _>(rest).ok()?;
    (len > 0).then_some((signed(number), sign + len))
}
