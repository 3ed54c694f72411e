//! Members of a JSON object, found without reading more of it than necessary.
//!
//! Nobody checks attributes when they are set, so the text may be anything. Members before the first mistake are
//! found, as in Redis.

use std::collections::BTreeMap;

use squall_store::json::{JsonReader, Token, code_unit, is_first_of_pair, is_in_word, joined};

use super::Value;

/// Arrays that are nested deeper are not read.
const DEPTH_MAX: usize = 32;

/// The attributes from some position on.
struct Json<'a>(JsonReader<'a>);

/// The values of the members with these names. `None` if one is missing, or is an object.
pub(super) fn members<'a>(text: &'a [u8], names: &BTreeMap<Vec<u8>, usize>) -> Option<Vec<Value<'a>>> {
    let mut found: Vec<Option<Value<'a>>> = vec![None; names.len()];
    let mut missing = names.len();
    let mut json = Json(JsonReader::of(text));
    if missing > 0 {
        json.expect(Token::ObjectStart)?;
    }
    while missing > 0 {
        json.expect(Token::String)?;
        let name = json.0.string();
        json.expect(Token::Colon)?;
        // The first of several members with the same name counts.
        match names.get(name.raw).copied().filter(|index| found[*index].is_none()) {
            Some(index) => {
                let token = json.token();
                found[index] = Some(json.value(token, 0)?);
                missing -= 1;
            }
            None => json.skip_value()?,
        }
        if missing > 0 {
            json.expect(Token::Comma)?;
        }
    }
    found.into_iter().collect()
}

impl<'a> Json<'a> {
    /// The next token. A form feed counts as a blank.
    fn token(&mut self) -> Token {
        loop {
            match self.0.token() {
                Token::Unknown if self.0.rest()[0] == b'\x0c' => self.0.skip(1),
                token => return token,
            }
        }
    }

    fn expect(&mut self, token: Token) -> Option<()> {
        (self.token() == token).then_some(())
    }

    /// Takes a word that JSON does not have.
    fn unknown_word(&mut self) -> &'a [u8] {
        let rest = self.0.rest();
        let word = &rest[..rest.iter().position(|byte| !is_in_word(*byte)).unwrap_or(rest.len())];
        self.0.skip(word.len());
        word
    }

    /// The value that begins with this token.
    fn value(&mut self, token: Token, depth: usize) -> Option<Value<'a>> {
        match token {
            Token::String => Some(Value::Text(match self.0.string() {
                text if text.has_escapes => unescaped(text.raw).into(),
                text => text.raw.into(),
            })),
            Token::ArrayStart if depth < DEPTH_MAX => self.array(depth),
            Token::Number => number(self.0.number()),
            Token::True => Some(Value::Number(1.0)),
            Token::False => Some(Value::Number(0.0)),
            Token::Null => Some(Value::Null),
            Token::Unknown => match self.unknown_word() {
                word @ [b'0'..=b'9' | b'-' | b'+', ..] => number(word),
                _ => None,
            },
            _ => None,
        }
    }

    /// The array whose start was taken.
    fn array(&mut self, depth: usize) -> Option<Value<'a>> {
        let (mut values, mut token) = (Vec::new(), self.token());
        if token == Token::ArrayEnd {
            return Some(Value::Array(values));
        }
        loop {
            values.push(self.value(token, depth + 1)?);
            match self.token() {
                Token::Comma => token = self.token(),
                Token::ArrayEnd => return Some(Value::Array(values)),
                _ => return None,
            }
        }
    }

    fn skip_value(&mut self) -> Option<()> {
        let mut depth = 0usize;
        loop {
            match self.token() {
                Token::ObjectStart | Token::ArrayStart => depth += 1,
                Token::ObjectEnd | Token::ArrayEnd => depth = depth.checked_sub(1)?,
                Token::Comma | Token::Colon if depth == 0 => return None,
                Token::Unknown
                    if !matches!(
                        self.unknown_word(),
                        [b'0'..=b'9' | b'-' | b'+' | b't' | b'f' | b'n', ..]
                    ) =>
                {
                    return None;
                }
                Token::End => return None,
                _ => {}
            }
            if depth == 0 {
                return Some(());
            }
        }
    }
}

/// The longest number at the start of a word.
fn number(word: &[u8]) -> Option<Value<'static>> {
    fast_float2::parse_partial(word).ok().map(|(number, _)| Value::Number(number))
}

fn unescaped(text: &[u8]) -> Vec<u8> {
    let (mut plain, mut rest) = (Vec::with_capacity(text.len()), text);
    while let [byte, after @ ..] = rest {
        rest = after;
        if *byte != b'\\' {
            plain.push(*byte);
            continue;
        }
        let Some((escaped, after)) = rest.split_first() else { break };
        rest = after;
        match escaped {
            b'n' => plain.push(b'\n'),
            b't' => plain.push(b'\t'),
            b'r' => plain.push(b'\r'),
            b'b' => plain.push(8),
            b'f' => plain.push(12),
            b'u' => {
                let mut character = take_code_unit(&mut rest);
                if is_first_of_pair(character) && rest.starts_with(b"\\u") {
                    rest = &rest[2..];
                    character = joined(character, take_code_unit(&mut rest));
                }
                let character = char::from_u32(character).unwrap_or(char::REPLACEMENT_CHARACTER);
                plain.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes());
            }
            other => plain.push(*other),
        }
    }
    plain
}

/// Takes four hexadecimal digits; zero if there are none.
fn take_code_unit(rest: &mut &[u8]) -> u32 {
    let unit = code_unit(rest);
    if unit.is_some() {
        *rest = &rest[4..];
    }
    unit.unwrap_or(0)
}
