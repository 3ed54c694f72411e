//! What is wrong with a text that is no JSON, in the words of RedisJSON, which clients may have learned to read. The
//! column is the number of bytes in the line up to the character that is wrong.

use std::fmt;

use super::TEXT_DEPTH_MAX;
use crate::json::{code_unit, is_first_of_pair};

/// What is wrong, and where.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct JsonError {
    what: &'static str,
    line: usize,
    column: usize,
}

impl JsonError {
    /// For a text that is wrong in a way that this file does not know.
    pub(super) fn unexplained() -> JsonError {
        JsonError { what: "expected value", line: 1, column: 1 }
    }

    /// `read`: how many bytes were read, with the wrong one.
    pub(super) fn at(text: &[u8], read: usize, what: &'static str) -> JsonError {
        let read = &text[..read.min(text.len())];
        let line_start = read.iter().rposition(|byte| *byte == b'\n').map_or(0, |end| end + 1);
        let line = 1 + read.iter().filter(|byte| **byte == b'\n').count();
        JsonError { what, line, column: read.len() - line_start }
    }
}

impl fmt::Display for JsonError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at line {} column {}", self.what, self.line, self.column)
    }
}

/// The length of the value that a text begins with, or what is wrong with it.
pub(super) fn value_len(text: &[u8]) -> Result<usize, JsonError> {
    let mut scan = Scan { text, at: 0 };
    let mut open: Vec<u8> = Vec::new();
    loop {
        // A value, or the end of an empty container.
        match scan.peek() {
            Some(start @ (b'[' | b'{')) => {
                if open.len() == TEXT_DEPTH_MAX {
                    return scan.wrong("recursion limit exceeded");
                }
                scan.at += 1;
                let is_object = start == b'{';
                open.push(start + 2);
                match scan.peek() {
                    None => return scan.wrong(end_in(is_object)),
                    Some(end) if end == start + 2 => {
                        scan.at += 1;
                        open.pop();
                    }
                    Some(_) => {
                        if is_object {
                            scan.key()?;
                        }
                        continue;
                    }
                }
            }
            _ => scan.scalar()?,
        }
        // What follows a value.
        loop {
            let Some(&end) = open.last() else { return Ok(scan.at) };
            let is_object = end == b'}';
            match scan.peek() {
                None => return scan.wrong(end_in(is_object)),
                Some(byte) if byte == end => {
                    scan.at += 1;
                    open.pop();
                }
                Some(b',') => {
                    scan.at += 1;
                    match scan.peek() {
                        None => return scan.wrong("EOF while parsing a value"),
                        Some(byte) if byte == end => return scan.wrong("trailing comma"),
                        Some(_) if is_object => scan.key()?,
                        Some(_) => {}
                    }
                    break;
                }
                Some(_) if is_object => return scan.wrong("expected `,` or `}`"),
                Some(_) => return scan.wrong("expected `,` or `]`"),
            }
        }
    }
}

fn end_in(is_object: bool) -> &'static str {
    if is_object { "EOF while parsing an object" } else { "EOF while parsing a list" }
}

struct Scan<'a> {
    text: &'a [u8],
    at: usize,
}

impl Scan<'_> {
    /// The next byte that is no blank.
    fn peek(&mut self) -> Option<u8> {
        while let Some(b' ' | b'\n' | b'\r' | b'\t') = self.text.get(self.at) {
            self.at += 1;
        }
        self.text.get(self.at).copied()
    }

    fn next(&mut self) -> Option<u8> {
        let byte = self.text.get(self.at).copied();
        self.at += 1;
        byte
    }

    /// The next byte is wrong, or missing.
    fn wrong<T>(&self, what: &'static str) -> Result<T, JsonError> {
        Err(JsonError::at(self.text, self.at + 1, what))
    }

    /// The latest byte was wrong, or missing.
    fn was_wrong<T>(&self, what: &'static str) -> Result<T, JsonError> {
        Err(JsonError::at(self.text, self.at, what))
    }

    /// A key with its colon.
    fn key(&mut self) -> Result<(), JsonError> {
        if self.peek() != Some(b'"') {
            return self.wrong("key must be a string");
        }
        self.string()?;
        match self.peek() {
            Some(b':') => self.at += 1,
            Some(_) => return self.wrong("expected `:`"),
            None => return self.wrong("EOF while parsing an object"),
        }
        match self.peek() {
            None => self.wrong("EOF while parsing a value"),
            Some(_) => Ok(()),
        }
    }

    fn scalar(&mut self) -> Result<(), JsonError> {
        match self.peek() {
            None => self.wrong("EOF while parsing a value"),
            Some(b'"') => self.string(),
            Some(b't') => self.word(b"true"),
            Some(b'f') => self.word(b"false"),
            Some(b'n') => self.word(b"null"),
            Some(b'-' | b'0'..=b'9') => self.number(),
            Some(_) => self.wrong("expected value"),
        }
    }

    fn word(&mut self, word: &[u8]) -> Result<(), JsonError> {
        for expected in word {
            match self.next() {
                Some(byte) if byte == *expected => {}
                Some(_) => return self.was_wrong("expected ident"),
                None => return self.was_wrong("EOF while parsing a value"),
            }
        }
        Ok(())
    }

    /// Skips digits, of which there must be one.
    fn digits(&mut self) -> Result<(), JsonError> {
        match self.text.get(self.at) {
            Some(b'0'..=b'9') => {}
            Some(_) => return self.wrong("invalid number"),
            None => return self.wrong("EOF while parsing a value"),
        }
        while let Some(b'0'..=b'9') = self.text.get(self.at) {
            self.at += 1;
        }
        Ok(())
    }

    fn number(&mut self) -> Result<(), JsonError> {
        let start = self.at;
        self.at += usize::from(self.text[start] == b'-');
        let first = self.at;
        self.digits()?;
        if self.text[first] == b'0' && self.at > first + 1 {
            self.at = first + 1;
            return self.wrong("invalid number");
        }
        if self.text.get(self.at) == Some(&b'.') {
            self.at += 1;
            self.digits()?;
        }
        if let Some(b'e' | b'E') = self.text.get(self.at) {
            self.at += 1;
            self.at += usize::from(matches!(self.text.get(self.at), Some(b'+' | b'-')));
            let exponent_at = self.at;
            self.digits()?;
            let exponent = &self.text[exponent_at..self.at];
            let is_too_large = |len: &usize| {
                let digits = exponent[..*len].iter().map(|digit| i32::from(digit - b'0'));
                digits
                    .into_iter()
                    .try_fold(0i32, |number, digit| number.checked_mul(10)?.checked_add(digit))
                    .is_none()
            };
            if super::parse::number(&self.text[start..self.at]).is_none()
                && let Some(len) = (1..=exponent.len()).find(is_too_large)
            {
                return Err(JsonError::at(self.text, exponent_at + len, OUT_OF_RANGE));
            }
        }
        match super::parse::number(&self.text[start..self.at]) {
            Some(_) => Ok(()),
            None => self.was_wrong(OUT_OF_RANGE),
        }
    }

    fn string(&mut self) -> Result<(), JsonError> {
        const UNENDED: &str = "EOF while parsing a string";
        self.at += 1;
        loop {
            match self.next() {
                None => return self.was_wrong(UNENDED),
                Some(b'"') => return Ok(()),
                Some(b'\\') => match self.next() {
                    None => return self.was_wrong(UNENDED),
                    Some(b'"' | b'\\' | b'/' | b'b' | b'f' | b'n' | b'r' | b't') => {}
                    Some(b'u') => self.unicode()?,
                    Some(_) => return self.was_wrong("invalid escape"),
                },
                Some(0..b' ') => {
                    return self
                        .was_wrong("control character (\\u0000-\\u001F) found while parsing a string");
                }
                Some(_) => {}
            }
        }
    }

    /// The digits of `\u`, and the second half of a pair.
    fn unicode(&mut self) -> Result<(), JsonError> {
        let first = self.code_unit()?;
        if (0xdc00..0xe000).contains(&first) {
            return self.was_wrong("lone leading surrogate in hex escape");
        }
        if !is_first_of_pair(first) {
            return Ok(());
        }
        for expected in *b"\\u" {
            match self.next() {
                Some(byte) if byte == expected => {}
                Some(_) => return self.was_wrong("unexpected end of hex escape"),
                None => return self.was_wrong("EOF while parsing a string"),
            }
        }
        match self.code_unit()? {
            0xdc00..0xe000 => Ok(()),
            _ => self.was_wrong("lone leading surrogate in hex escape"),
        }
    }

    fn code_unit(&mut self) -> Result<u32, JsonError> {
        let rest = &self.text[self.at.min(self.text.len())..];
        if rest.len() < 4 {
            self.at = self.text.len();
            return self.was_wrong("EOF while parsing a string");
        }
        match code_unit(rest) {
            Some(unit) => {
                self.at += 4;
                Ok(unit)
            }
            None => {
                self.at += 1 + rest.iter().take_while(|digit| digit.is_ascii_hexdigit()).count();
                self.was_wrong("invalid escape")
            }
        }
    }
}

const OUT_OF_RANGE: &str = "number out of range";
