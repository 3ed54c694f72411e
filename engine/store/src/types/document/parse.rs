//! From text to a value, in steps, so that a long text need not be read at once. A text that is no JSON is read a second
//! time by `error.rs`, which finds out what to say.

use super::branch::Node;
use super::builder::Builder;
use super::error::{self, JsonError};
use super::value::Number;
use super::{TEXT_DEPTH_MAX, packed};
use crate::json::{JsonReader, Token};

/// What is expected next.
#[derive(Clone, Copy)]
enum Expected {
    Value,
    /// Behind `[`.
    ValueOrEnd,
    /// Behind `{`.
    KeyOrEnd,
    Key,
    CommaOrEnd,
}

/// A text that is partly read.
pub(super) struct Parser {
    builder: Builder,
    depth: usize,
    depth_max: usize,
    expected: Expected,
}

/// Why a parser stopped: the text is no JSON.
pub(super) struct NotJson;

/// A value that was read from text.
pub(super) struct Parsed {
    pub node: Node,
    /// How deep its containers nest.
    pub depth: usize,
}

/// Reads the first value of a text. What follows it is returned, too.
pub(super) fn parse(text: &[u8]) -> Result<(Parsed, &[u8]), JsonError> {
    let whole = |text| {
        let mut reader = JsonReader::of(text);
        let mut parser = Parser::new(text.len(), TEXT_DEPTH_MAX);
        let is_done = parser.read(&mut reader, usize::MAX)?;
        if is_done { Ok((parser.finish(), reader.rest())) } else { Err(NotJson) }
    };
    whole(text).or_else(|NotJson| {
        // The first value may be complete even so, and be followed by something that joins it: `1x`.
        let (first, rest) = text.split_at(error::value_len(text)?);
        match whole(first) {
            Ok((parsed, _)) => Ok((parsed, rest)),
            Err(NotJson) => Err(JsonError::unexplained()),
        }
    })
}

impl Parser {
    pub fn new(text_len: usize, depth_max: usize) -> Parser {
        Parser { builder: Builder::for_text(text_len), depth: 0, depth_max, expected: Expected::Value }
    }

    pub fn finish(self) -> Parsed {
        Parsed { node: self.builder.finish(), depth: self.depth }
    }

    /// Reads about this many tokens. Returns true after the last one of the value.
    pub fn read(&mut self, reader: &mut JsonReader<'_>, tokens: usize) -> Result<bool, NotJson> {
        for _ in 0..tokens {
            let token = reader.token();
            match (self.expected, token) {
                (Expected::ValueOrEnd, Token::ArrayEnd) | (Expected::KeyOrEnd, Token::ObjectEnd) => {
                    self.close()
                }
                (Expected::Value | Expected::ValueOrEnd, _) => self.value(token, reader)?,
                (Expected::KeyOrEnd | Expected::Key, Token::String) => {
                    self.builder.key(&reader.string().unescaped().map_err(|_| NotJson)?);
                    if reader.string().has_controls || reader.token() != Token::Colon {
                        return Err(NotJson);
                    }
                    self.expected = Expected::Value;
                }
                (Expected::CommaOrEnd, Token::Comma) => {
                    self.expected = if self.builder.is_in_object() { Expected::Key } else { Expected::Value };
                }
                (Expected::CommaOrEnd, Token::ObjectEnd) if self.builder.is_in_object() => self.close(),
                (Expected::CommaOrEnd, Token::ArrayEnd) if !self.builder.is_in_object() => self.close(),
                _ => return Err(NotJson),
            }
            if self.builder.depth() == 0 {
                return Ok(true);
            }
        }
        Ok(false)
    }

    #[inline]
    fn value(&mut self, token: Token, reader: &JsonReader<'_>) -> Result<(), NotJson> {
        self.expected = Expected::CommaOrEnd;
        match token {
            Token::String => {
                let string = reader.string();
                if string.has_controls {
                    return Err(NotJson);
                }
                self.builder.string(&string.unescaped().map_err(|_| NotJson)?);
            }
            Token::Number => self.builder.number(number(reader.number()).ok_or(NotJson)?),
            Token::ObjectStart | Token::ArrayStart => {
                let is_object = token == Token::ObjectStart;
                self.builder.open(is_object);
                self.depth = self.depth.max(self.builder.depth());
                if self.depth > self.depth_max {
                    return Err(NotJson);
                }
                self.expected = if is_object { Expected::KeyOrEnd } else { Expected::ValueOrEnd };
            }
            Token::True => self.builder.literal(packed::TRUE),
            Token::False => self.builder.literal(packed::FALSE),
            Token::Null => self.builder.literal(packed::NULL),
            _ => return Err(NotJson),
        }
        Ok(())
    }

    fn close(&mut self) {
        self.builder.close();
        self.expected = Expected::CommaOrEnd;
    }
}

/// A number of JSON's grammar; `None` if it is too large for a float.
pub(super) fn number(text: &[u8]) -> Option<Number> {
    let (is_negative, digits) = match text {
        [b'-', digits @ ..] => (true, digits),
        digits => (false, digits),
    };
    // Eighteen digits cannot overflow.
    if digits.len() <= 18 && digits.iter().all(u8::is_ascii_digit) {
        let number = digits.iter().fold(0, |number, digit| number * 10 + i64::from(digit - b'0'));
        return Some(match (is_negative, number) {
            (true, 0) => Number::Float(-0.0),
            (true, number) => Number::Int(-number),
            (false, number) => Number::Int(number),
        });
    }
    let text = std::str::from_utf8(text).ok()?;
    if let Ok(number) = text.parse() {
        return Some(Number::Int(number));
    }
    if let Ok(number) = text.parse() {
        return Some(Number::Unsigned(number));
    }
    text.parse().ok().filter(|number: &f64| number.is_finite()).map(Number::Float)
}
