//! Parses requests in a read buffer, which the caller owns.
//!
//! If a request is incomplete, the parser remembers its progress, and the next call continues there. So the
//! time is linear in the number of bytes, however they are split. Until [`Parsed::Command`] or
//! [`Parsed::Empty`] is returned, the buffer must begin with the same byte, and may only grow.
//!
//! ```text
//! *3\r\n  $3\r\n SET\r\n  $1\r\n k\r\n  $5\r\n value\r\n        an array of bulk strings
//! SET k "va\x6cue"\r\n                                          or a line, see `inline`
//! ```

use std::borrow::Cow;
use std::fmt;

use crate::args::{ArgRange, Args};
use crate::inline::split_line;
use crate::limits::Limits;

/// Capacity that is kept for the next request; a large request's remaining capacity is freed.
const RANGES_KEPT_MAX: usize = 1_024;
const TEXT_KEPT_BYTES_MAX: usize = 4_096;

/// The state of the request at the beginning of the buffer.
#[derive(Default)]
pub struct RequestParser {
    /// The arguments found so far; for an inline command they are ranges of `text`.
    ranges: Vec<ArgRange>,
    /// Number of missing arguments; zero before the count is parsed, and after the last one.
    args_left: u32,
    /// The length of the argument at `position`, once its header is parsed.
    bulk_bytes: Option<u32>,
    /// How much of the buffer is parsed.
    position: usize,
    /// The line at `position` has no end before this index.
    scanned: usize,
    /// The unquoted arguments of an inline command.
    text: Vec<u8>,
    inline: bool,
    /// While a request is dropped: the bytes that are left of its current argument.
    dropped_bytes_left: Option<usize>,
}

/// What is known of an incomplete request.
#[derive(Clone, Copy)]
pub struct Arriving<'a> {
    /// The arguments that are complete.
    pub args: Args<'a>,
    pub args_left: usize,
    /// The length of the request so far, with all of the argument that is arriving.
    pub announced_bytes: usize,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Parsed {
    /// More bytes are needed.
    Incomplete,
    /// An empty line, an array without elements, or a part of a request that is dropped.
    Empty { consumed: usize },
    /// A request. [`RequestParser::args`] returns it until the next call of `parse`.
    Command { consumed: usize },
}

/// The bytes are not valid RESP, or exceed the limits. The client gets the error and is disconnected, because
/// the start of its next request is unknown.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ProtocolError {
    InvalidMultibulkLength,
    InvalidBulkLength,
    ExpectedBulk { got: u8 },
    InlineTooBig,
    MultibulkCountTooBig,
    BulkCountTooBig,
    UnbalancedQuotes,
    UnauthenticatedMultibulkLength,
    UnauthenticatedBulkLength,
}

impl RequestParser {
    pub fn new() -> RequestParser {
        RequestParser::default()
    }

    /// Continues with `buf`, which begins with the incomplete request of the last call, or with a new one.
    #[inline]
    pub fn parse(&mut self, buf: &[u8], limits: &Limits) -> Result<Parsed, ProtocolError> {
        if self.args_left == 0 {
            if self.position != 0 || !self.ranges.is_empty() {
                self.reset();
            }
            match buf.first() {
                Some(b'*') => {}
                Some(_) => return self.parse_inline(buf, limits),
                None => return Ok(Parsed::Incomplete),
            }
            match self.parse_count(buf, limits)? {
                Parsed::Command { .. } => {}
                other => return Ok(other),
            }
        } else if let Some(left) = self.dropped_bytes_left {
            return self.drop_part(buf, left, limits);
        }
        self.parse_bulks(buf, limits)
    }

    /// The arguments of the request that `parse` has found in `buf`.
    #[inline]
    pub fn args<'a>(&'a self, buf: &'a [u8]) -> Args<'a> {
        debug_assert!(self.args_left == 0, "the request is not whole");
        Args::from_ranges(if self.inline { &self.text } else { buf }, &self.ranges)
    }

    /// Drops an incomplete request; the next call begins a new one.
    #[inline]
    pub fn reset(&mut self) {
        self.ranges.clear();
        self.args_left = 0;
        self.bulk_bytes = None;
        self.dropped_bytes_left = None;
        self.position = 0;
        self.scanned = 0;
        if self.inline {
            self.inline = false;
            self.text.clear();
            self.text.shrink_to(TEXT_KEPT_BYTES_MAX);
        }
        if self.ranges.capacity() > RANGES_KEPT_MAX {
            self.ranges.shrink_to(RANGES_KEPT_MAX);
        }
    }

    /// How many bytes of the current argument are missing, if `buf_len` bytes have arrived; zero if unknown.
    /// A reader that reserves them receives a large value into one allocation.
    pub fn bytes_wanted(&self, buf_len: usize) -> usize {
        match self.bulk_bytes {
            Some(len) => (self.position + len as usize + 2).saturating_sub(buf_len),
            None => 0,
        }
    }

    /// The array that `parse` has found incomplete in `buf`, unless it is being dropped.
    pub fn arriving<'a>(&'a self, buf: &'a [u8]) -> Option<Arriving<'a>> {
        (self.args_left > 0 && self.dropped_bytes_left.is_none()).then(|| Arriving {
            args: Args::from_ranges(buf, &self.ranges),
            args_left: self.args_left as usize,
            announced_bytes: self.position + self.bulk_bytes.map_or(0, |len| len as usize + 2),
        })
    }

    /// From now on the incomplete request is consumed as it arrives, and never returned.
    pub fn drop_request(&mut self) {
        let announced = self.bulk_bytes.take();
        self.dropped_bytes_left = Some(self.position + announced.map_or(0, |len| len as usize + 2));
        // The first part may end before a header, and counts as an argument of its own.
        self.args_left += u32::from(announced.is_none());
        (self.position, self.scanned) = (0, 0);
    }

    #[cold]
    fn drop_part(&mut self, buf: &[u8], mut left: usize, limits: &Limits) -> Result<Parsed, ProtocolError> {
        if left == 0 {
            let Some(len) = self.parse_bulk_header(buf, &mut left, limits)? else {
                return Ok(Parsed::Incomplete);
            };
            left += len as usize + 2;
            self.scanned = 0;
        }
        let consumed = left.min(buf.len());
        self.args_left -= u32::from(consumed == left);
        self.dropped_bytes_left = (self.args_left > 0).then_some(left - consumed);
        Ok(if consumed == 0 { Parsed::Incomplete } else { Parsed::Empty { consumed } })
    }

    /// Parses `*<count>`. Here `Command` means that arguments follow.
    #[inline]
    fn parse_count(&mut self, buf: &[u8], limits: &Limits) -> Result<Parsed, ProtocolError> {
        let (count, header_len) = match *buf {
            [_, digit @ b'1'..=b'9', b'\r', _, ..] => (i64::from(digit - b'0'), 4),
            [_, tens @ b'1'..=b'9', ones @ b'0'..=b'9', b'\r', _, ..] => {
                (i64::from(tens - b'0') * 10 + i64::from(ones - b'0'), 5)
            }
            _ => match self.line(buf, limits.inline_bytes_max) {
                Line::Whole { text, len } => {
                    (canonical_integer(&text[1..]).ok_or(ProtocolError::InvalidMultibulkLength)?, len)
                }
                Line::Partial => return Ok(Parsed::Incomplete),
                Line::TooLong => return Err(ProtocolError::MultibulkCountTooBig),
            },
        };
        if count > i64::from(limits.multibulk_count_max) {
            return Err(match limits.authenticated || count > i64::from(i32::MAX) {
                true => ProtocolError::InvalidMultibulkLength,
                false => ProtocolError::UnauthenticatedMultibulkLength,
            });
        }
        if count <= 0 {
            self.scanned = 0;
            return Ok(Parsed::Empty { consumed: header_len });
        }
        self.args_left = count as u32;
        self.position = header_len;
        Ok(Parsed::Command { consumed: header_len })
    }

    /// Parses `$<length>` and the bytes after it, for each missing argument.
    #[inline]
    fn parse_bulks(&mut self, buf: &[u8], limits: &Limits) -> Result<Parsed, ProtocolError> {
        // Copies of the fields stay in registers.
        let (mut position, mut args_left) = (self.position, self.args_left);
        let mut announced = self.bulk_bytes.take();
        let parsed = loop {
            let len = match announced.take() {
                Some(len) => len,
                None => match self.parse_bulk_header(buf, &mut position, limits) {
                    Ok(Some(len)) => len,
                    Ok(None) => break Ok(Parsed::Incomplete),
                    Err(error) => break Err(error),
                },
            };
            // The two bytes in the place of CR LF are not checked, as in Redis.
            let end = position + len as usize + 2;
            if end > buf.len() {
                self.bulk_bytes = Some(len);
                break Ok(Parsed::Incomplete);
            }
            self.ranges.push(ArgRange { start: position as u32, len });
            position = end;
            args_left -= 1;
            if args_left == 0 {
                break Ok(Parsed::Command { consumed: position });
            }
        };
        (self.position, self.args_left) = (position, args_left);
        parsed
    }

    /// Parses the header at `position` and advances past it; `None` while it is incomplete.
    #[inline]
    fn parse_bulk_header(
        &mut self,
        buf: &[u8],
        position: &mut usize,
        limits: &Limits,
    ) -> Result<Option<u32>, ProtocolError> {
        let (len, header_len) = match buf[*position..] {
            [b'$', digit @ b'0'..=b'9', b'\r', _, ..] => (u64::from(digit - b'0'), 4),
            [b'$', tens @ b'1'..=b'9', ones @ b'0'..=b'9', b'\r', _, ..] => {
                (u64::from(tens - b'0') * 10 + u64::from(ones - b'0'), 5)
            }
            _ => {
                self.position = *position;
                let Some(header) = self.parse_long_bulk_header(buf, limits)? else { return Ok(None) };
                header
            }
        };
        let start = *position + header_len;
        if len > limits.bulk_bytes_max || start as u64 + len + 2 > u64::from(u32::MAX) {
            return Err(match limits.authenticated || len > Limits::default().bulk_bytes_max {
                true => ProtocolError::InvalidBulkLength,
                false => ProtocolError::UnauthenticatedBulkLength,
            });
        }
        *position = start;
        Ok(Some(len as u32))
    }

    /// A header of three digits or more, or an incomplete or invalid one.
    #[inline(never)]
    fn parse_long_bulk_header(
        &mut self,
        buf: &[u8],
        limits: &Limits,
    ) -> Result<Option<(u64, usize)>, ProtocolError> {
        match self.line(buf, limits.inline_bytes_max) {
            Line::Whole { text: [b'$', digits @ ..], len } => {
                let number = canonical_integer(digits).and_then(|number| u64::try_from(number).ok());
                Ok(Some((number.ok_or(ProtocolError::InvalidBulkLength)?, len)))
            }
            Line::Whole { .. } => Err(ProtocolError::ExpectedBulk { got: buf[self.position] }),
            Line::Partial => Ok(None),
            Line::TooLong => Err(ProtocolError::BulkCountTooBig),
        }
    }

    /// The line at `position`. It ends with a CR and one more byte.
    #[inline(never)]
    fn line<'a>(&mut self, buf: &'a [u8], bytes_max: usize) -> Line<'a> {
        let from = self.scanned.max(self.position);
        match buf[from..].iter().position(|byte| *byte == b'\r') {
            Some(at) if from + at + 1 < buf.len() => {
                let end = from + at;
                Line::Whole { text: &buf[self.position..end], len: end + 2 - self.position }
            }
            Some(at) => {
                self.scanned = from + at;
                Line::Partial
            }
            None if buf.len() - self.position > bytes_max => Line::TooLong,
            None => {
                self.scanned = buf.len();
                Line::Partial
            }
        }
    }

    #[cold]
    fn parse_inline(&mut self, buf: &[u8], limits: &Limits) -> Result<Parsed, ProtocolError> {
        let Some(at) = buf[self.scanned..].iter().position(|byte| *byte == b'\n') else {
            self.scanned = buf.len();
            return match buf.len() > limits.inline_bytes_max {
                true => Err(ProtocolError::InlineTooBig),
                false => Ok(Parsed::Incomplete),
            };
        };
        let end = self.scanned + at;
        let line = buf[..end].strip_suffix(b"\r").unwrap_or(&buf[..end]);
        self.inline = true;
        self.position = end + 1;
        split_line(line, &mut self.text, &mut self.ranges).map_err(|_| ProtocolError::UnbalancedQuotes)?;
        Ok(match self.ranges.is_empty() {
            true => Parsed::Empty { consumed: end + 1 },
            false => Parsed::Command { consumed: end + 1 },
        })
    }
}

enum Line<'a> {
    /// The line without its end, and its length with it.
    Whole {
        text: &'a [u8],
        len: usize,
    },
    Partial,
    TooLong,
}

impl ProtocolError {
    /// The text after `ERR Protocol error: `. It consists of bytes because it may quote one of the client's.
    pub fn text(&self) -> Cow<'static, [u8]> {
        let text: &[u8] = match self {
            ProtocolError::InvalidMultibulkLength => b"invalid multibulk length",
            ProtocolError::InvalidBulkLength => b"invalid bulk length",
            ProtocolError::ExpectedBulk { got } => {
                return Cow::Owned([b"expected '$', got '".as_slice(), &[*got], b"'"].concat());
            }
            ProtocolError::InlineTooBig => b"too big inline request",
            ProtocolError::MultibulkCountTooBig => b"too big mbulk count string",
            ProtocolError::BulkCountTooBig => b"too big bulk count string",
            ProtocolError::UnbalancedQuotes => b"unbalanced quotes in request",
            ProtocolError::UnauthenticatedMultibulkLength => b"unauthenticated multibulk length",
            ProtocolError::UnauthenticatedBulkLength => b"unauthenticated bulk length",
        };
        Cow::Borrowed(text)
    }
}

impl fmt::Display for ProtocolError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&String::from_utf8_lossy(&self.text()))
    }
}

impl std::error::Error for ProtocolError {}

/// A decimal integer in its only accepted form: without blanks, plus or leading zeros.
fn canonical_integer(text: &[u8]) -> Option<i64> {
    let digits = text.strip_prefix(b"-").unwrap_or(text);
    let is_canonical = matches!(digits, [b'0'] | [b'1'..=b'9', ..]) && text != b"-0";
    if !is_canonical || text.len() > 20 || !digits.iter().all(u8::is_ascii_digit) {
        return None;
    }
    std::str::from_utf8(text).ok()?.parse().ok()
}
