//! A pull reader for JSON: the tokens of a text, one after the other. It copies nothing and nests nothing, so that
//! each caller builds what it needs, and decides what it accepts beyond JSON.

mod strings;

use crate::work::{self, Work};

pub use strings::{EscapeError, Quoted, code_unit, is_first_of_pair, is_plain, joined, plain_len, unescaped};
use strings::{Marks, string_len};

/// A reading position in a text.
#[derive(Clone)]
pub struct JsonReader<'a> {
    text: &'a [u8],
    at: usize,
    /// Where the latest token begins.
    token_at: usize,
    string_marks: Marks,
}

/// A piece of JSON between blanks. The reader has its text, so that a token fits into a register.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Token {
    ObjectStart,
    ObjectEnd,
    ArrayStart,
    ArrayEnd,
    Colon,
    Comma,
    /// [`JsonReader::string`] returns it.
    String,
    /// [`JsonReader::number`] returns it.
    Number,
    True,
    False,
    Null,
    /// Only blanks were left.
    End,
    /// Something else, such as `nan`, `01` or a string without its end. The reader stays before it.
    Unknown,
}

impl<'a> JsonReader<'a> {
    pub fn of(text: &'a [u8]) -> JsonReader<'a> {
        JsonReader { text, at: 0, token_at: 0, string_marks: Marks::default() }
    }

    /// How many bytes have been read.
    pub fn position(&self) -> usize {
        self.at
    }

    /// Where the latest token begins.
    pub fn token_position(&self) -> usize {
        self.token_at
    }

    /// The latest token, if it is a string.
    #[inline]
    pub fn string(&self) -> Quoted<'a> {
        let Marks { has_escapes, has_controls } = self.string_marks;
        Quoted { raw: &self.text[self.token_at + 1..self.at - 1], has_escapes, has_controls }
    }

    /// The text of the latest token, if it is a number. It follows the grammar of JSON.
    #[inline]
    pub fn number(&self) -> &'a [u8] {
        &self.text[self.token_at..self.at]
    }

    /// What has not been read.
    pub fn rest(&self) -> &'a [u8] {
        &self.text[self.at..]
    }

    /// Skips a part of the rest. For callers that read more than JSON.
    pub fn skip(&mut self, len: usize) {
        self.at += len;
    }

    /// Takes the next token.
    #[inline]
    pub fn token(&mut self) -> Token {
        work::count(Work::JsonToken, 1);
        while let Some(b' ' | b'\n' | b'\r' | b'\t') = self.text.get(self.at) {
            self.at += 1;
        }
        self.token_at = self.at;
        let Some(&byte) = self.text.get(self.at) else { return Token::End };
        let token = match byte {
            b',' => Token::Comma,
            b':' => Token::Colon,
            b'{' => Token::ObjectStart,
            b'}' => Token::ObjectEnd,
            b'[' => Token::ArrayStart,
            b']' => Token::ArrayEnd,
            b'"' => return self.take_string(),
            _ => return self.take_word(),
        };
        self.at += 1;
        token
    }

    /// Apart from [`JsonReader::token`], which stays small for the tokens of one character.
    #[inline(never)]
    fn take_string(&mut self) -> Token {
        let Some((len, marks)) = string_len(&self.text[self.at + 1..]) else { return Token::Unknown };
        self.string_marks = marks;
        self.at += len + 2;
        Token::String
    }

    /// Takes a number or a literal.
    #[inline(never)]
    fn take_word(&mut self) -> Token {
        let rest = self.rest();
        let (token, len) = match rest {
            [b't', b'r', b'u', b'e', ..] => (Token::True, 4),
            [b'f', b'a', b'l', b's', b'e', ..] => (Token::False, 5),
            [b'n', b'u', b'l', b'l', ..] => (Token::Null, 4),
            _ => match number_len(rest) {
                Some(len) => (Token::Number, len),
                None => return Token::Unknown,
            },
        };
        // A longer word is no JSON, even if its start is.
        if rest.get(len).is_some_and(|byte| is_in_word(*byte)) {
            return Token::Unknown;
        }
        self.at += len;
        token
    }
}

/// Whether words contain this character: numbers and literals, also those that JSON does not have.
pub fn is_in_word(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'+' | b'-' | b'.')
}

/// The length of the number at the start of a text.
fn number_len(text: &[u8]) -> Option<usize> {
    let digits_end = |from: usize| {
        let mut end = from;
        while let Some(b'0'..=b'9') = text.get(end) {
            end += 1;
        }
        (end > from).then_some(end)
    };
    let start = usize::from(text.first() == Some(&b'-'));
    let mut end = digits_end(start)?;
    if text[start] == b'0' && end > start + 1 {
        return None;
    }
    if text.get(end) == Some(&b'.') {
        end = digits_end(end + 1)?;
    }
    if let Some(b'e' | b'E') = text.get(end) {
        let sign = usize::from(matches!(text.get(end + 1), Some(b'+' | b'-')));
        end = digits_end(end + 1 + sign)?;
    }
    Some(end)
}
