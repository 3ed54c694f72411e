//! The arguments of a command, read one after the other. A faulty one is named as RediSearch names it.

use crate::error::{Result, SearchError};

const WRONG_KIND: &str = "Could not convert argument to expected type";
const OUT_OF_BOUNDS: &str = "Value is outside acceptable bounds";
const MISSING: &str = "Expected an argument, but none provided";

/// The arguments that are still to be read.
#[derive(Clone, Debug)]
pub struct Words<'a> {
    all: &'a [&'a [u8]],
    at: usize,
}

impl<'a> Words<'a> {
    pub fn new(all: &'a [&'a [u8]]) -> Words<'a> {
        Words { all, at: 0 }
    }

    /// How many words have been read.
    pub fn position(&self) -> usize {
        self.at
    }

    pub fn len(&self) -> usize {
        self.all.len() - self.at
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub fn peek(&self) -> Option<&'a [u8]> {
        self.all.get(self.at).copied()
    }

    /// Reads the next word.
    pub fn word(&mut self) -> Option<&'a [u8]> {
        let word = self.peek()?;
        self.at += 1;
        Some(word)
    }

    /// Reads a keyword, if it comes next.
    pub fn take(&mut self, keyword: &str) -> bool {
        let found = self.peek().is_some_and(|word| word.eq_ignore_ascii_case(keyword.as_bytes()));
        self.at += usize::from(found);
        found
    }

    /// Reads `ASC` or `DESC`, if one comes next.
    pub fn is_descending(&mut self) -> bool {
        !self.take("ASC") && self.take("DESC")
    }

    /// The next word, which belongs to the option `of`.
    pub fn text(&mut self, of: &str) -> Result<&'a [u8]> {
        self.word().ok_or_else(|| bad(of, MISSING))
    }

    pub fn float(&mut self, of: &str) -> Result<f64> {
        parse_float(self.text(of)?).ok_or_else(|| bad(of, WRONG_KIND))
    }

    pub fn integer(&mut self, of: &str) -> Result<i64> {
        squall_store::parse_i64(self.text(of)?).ok_or_else(|| bad(of, WRONG_KIND))
    }

    /// A number that is not negative.
    pub fn count(&mut self, of: &str) -> Result<usize> {
        usize::try_from(self.integer(of)?).map_err(|_| bad(of, OUT_OF_BOUNDS))
    }

    /// A number above zero.
    pub fn positive(&mut self, of: &str) -> Result<usize> {
        self.count(of).and_then(|count| if count == 0 { Err(bad(of, OUT_OF_BOUNDS)) } else { Ok(count) })
    }

    /// A list that is preceded by its length.
    pub fn list(&mut self, of: &str) -> Result<&'a [&'a [u8]]> {
        let count = self.count(of)?;
        if count > self.len() {
            return Err(bad(of, MISSING));
        }
        self.at += count;
        Ok(&self.all[self.at - count..self.at])
    }
}

pub fn bad(of: &str, why: &str) -> SearchError {
    SearchError::new(format!("Bad arguments for {of}: {why}"))
}

pub fn wrong_kind(of: &str) -> SearchError {
    bad(of, WRONG_KIND)
}

pub fn out_of_bounds(of: &str) -> SearchError {
    bad(of, OUT_OF_BOUNDS)
}

pub fn unknown(of: &str) -> SearchError {
    bad(of, "Unknown argument")
}

/// A number as documents and queries write it. Infinity is one, and hexadecimal digits are read, too.
pub fn parse_float(text: &[u8]) -> Option<f64> {
    let (is_negative, digits) = match text {
        [b'-', rest @ ..] => (true, rest),
        [b'+', rest @ ..] => (false, rest),
        _ => (false, text),
    };
    let magnitude = match digits {
        [b'0', b'x' | b'X', hex @ ..] => u64::from_str_radix(std::str::from_utf8(hex).ok()?, 16).ok()? as f64,
        [b'0'..=b'9' | b'.', ..] => fast_float2::parse(digits).ok()?,
        _ if digits.eq_ignore_ascii_case(b"inf") || digits.eq_ignore_ascii_case(b"infinity") => f64::INFINITY,
        _ => return None,
    };
    Some(if is_negative { -magnitude } else { magnitude })
}
