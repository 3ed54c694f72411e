//! The arguments of a search command. A wrong one is reported as RediSearch reports it.

use std::ops::{Deref, DerefMut};

use squall_resp::ArgReader;

use crate::error::{Result, SearchError};

const WRONG_KIND: &str = "Could not convert argument to expected type";
const OUT_OF_BOUNDS: &str = "Value is outside acceptable bounds";
const MISSING: &str = "Expected an argument, but none provided";

/// An [`ArgReader`] with the errors of search. `of` is the option that an error names.
#[derive(Clone, Debug)]
pub struct SearchArgs<'a>(ArgReader<'a, &'a [&'a [u8]]>);

impl<'a> Deref for SearchArgs<'a> {
    type Target = ArgReader<'a, &'a [&'a [u8]]>;
    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

impl DerefMut for SearchArgs<'_> {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.0
    }
}

impl<'a> SearchArgs<'a> {
    pub fn new(all: &'a [&'a [u8]]) -> SearchArgs<'a> {
        SearchArgs(ArgReader::new(all, 0))
    }

    /// Reads `ASC` or `DESC`, if one comes next.
    pub fn is_descending(&mut self) -> bool {
        !self.take("ASC") && self.take("DESC")
    }

    /// The next argument, which has to be there.
    pub fn text(&mut self, of: &str) -> Result<&'a [u8]> {
        self.next_arg().ok_or_else(|| bad(of, MISSING))
    }

    pub fn float(&mut self, of: &str) -> Result<f64> {
        parse_float(self.text(of)?).ok_or_else(|| bad(of, WRONG_KIND))
    }

    pub fn integer(&mut self, of: &str) -> Result<i64> {
        let text = self.text(of)?;
        // Clients that have only floats send `10.0`.
        let whole = || parse_float(text).filter(|number| number.fract() == 0.0 && number.abs() < 1e15);
        squall_store::parse_i64(text)
            .or_else(|| whole().map(|number| number as i64))
            .ok_or_else(|| bad(of, WRONG_KIND))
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
        self.values(count).map_err(|_| bad(of, MISSING))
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
