//! Strings of JSON: finding their end quickly, and replacing their escapes.

use std::borrow::Cow;

/// A string as it stands between its quotes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Quoted<'a> {
    pub raw: &'a [u8],
    pub has_escapes: bool,
    /// Whether it contains characters below the blank, which JSON forbids.
    pub has_controls: bool,
}

/// What is wrong with an escape.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum EscapeError {
    /// No escape begins with this letter, or the letter is missing.
    Letter,
    /// The hexadecimal digits of `\u` are wrong, or half a surrogate pair is missing.
    Unicode,
}

/// What a string contains besides plain characters.
#[derive(Clone, Copy, Default)]
pub(super) struct Marks {
    pub has_escapes: bool,
    pub has_controls: bool,
}

/// The length of the string that ends in this text, whose first quote precedes it. `None` if it does not end.
#[inline]
pub(super) fn string_len(text: &[u8]) -> Option<(usize, Marks)> {
    let (mut at, mut marks) = (0, Marks::default());
    loop {
        at += plain_len(text.get(at..)?);
        match text.get(at)? {
            b'"' => return Some((at, marks)),
            b'\\' => {
                marks.has_escapes = true;
                at += 2;
            }
            _ => {
                marks.has_controls = true;
                at += 1;
            }
        }
    }
}

impl<'a> Quoted<'a> {
    /// The string itself. A wrong escape is reported with its position in `raw`.
    pub fn unescaped(&self) -> Result<Cow<'a, [u8]>, (usize, EscapeError)> {
        if self.has_escapes { unescaped(self.raw).map(Cow::Owned) } else { Ok(Cow::Borrowed(self.raw)) }
    }
}

/// Replaces the escapes of a text. A wrong one is reported with its position.
pub fn unescaped(text: &[u8]) -> Result<Vec<u8>, (usize, EscapeError)> {
    let (mut plain, mut at) = (Vec::with_capacity(text.len()), 0);
    while at < text.len() {
        let len = plain_len(&text[at..]);
        plain.extend_from_slice(&text[at..at + len]);
        at += len;
        match text.get(at) {
            Some(b'\\') => at += push_escaped(&text[at..], &mut plain).map_err(|error| (at, error))?,
            // A control character.
            Some(other) => {
                plain.push(*other);
                at += 1;
            }
            None => {}
        }
    }
    Ok(plain)
}

/// Adds the character of the escape at the start of a text; returns the escape's length.
fn push_escaped(text: &[u8], plain: &mut Vec<u8>) -> Result<usize, EscapeError> {
    plain.push(match text.get(1).ok_or(EscapeError::Letter)? {
        letter @ (b'"' | b'\\' | b'/') => *letter,
        b'b' => 0x08,
        b'f' => 0x0c,
        b'n' => b'\n',
        b'r' => b'\r',
        b't' => b'\t',
        b'u' => {
            let (character, len) = escaped_character(text).ok_or(EscapeError::Unicode)?;
            plain.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes());
            return Ok(len);
        }
        _ => return Err(EscapeError::Letter),
    });
    Ok(2)
}

/// The character of `\uXXXX`, or of a surrogate pair of two, with its length.
fn escaped_character(text: &[u8]) -> Option<(char, usize)> {
    let unit = |at: usize| text.get(at..)?.strip_prefix(b"\\u").and_then(code_unit);
    let first = unit(0)?;
    if !is_first_of_pair(first) {
        // The second half of a pair is no character.
        return Some((char::from_u32(first)?, 6));
    }
    let second = unit(6).filter(|second| (0xdc00..0xe000).contains(second))?;
    Some((char::from_u32(joined(first, second))?, 12))
}

/// The number after `\u`: four hexadecimal digits.
pub fn code_unit(text: &[u8]) -> Option<u32> {
    let digits = text.get(..4)?;
    digits.iter().try_fold(0, |number, &digit| Some(number << 4 | char::from(digit).to_digit(16)?))
}

/// Whether another code unit follows this one, for the same character.
pub fn is_first_of_pair(unit: u32) -> bool {
    (0xd800..0xdc00).contains(&unit)
}

/// The character of a surrogate pair. Only the lower ten bits of each unit count.
pub fn joined(first: u32, second: u32) -> u32 {
    0x10000 + ((first & 0x3ff) << 10) + (second & 0x3ff)
}

/// How many bytes precede the first quote, backslash or control character.
#[inline]
pub fn plain_len(text: &[u8]) -> usize {
    let mut rest = text;
    while let Some((word, after)) = rest.split_first_chunk::<8>() {
        let marks = special_bytes(u64::from_le_bytes(*word));
        if marks != 0 {
            return text.len() - rest.len() + marks.trailing_zeros() as usize / 8;
        }
        rest = after;
    }
    let is_plain = |byte: &&u8| **byte >= b' ' && !matches!(**byte, b'"' | b'\\');
    text.len() - rest.len() + rest.iter().take_while(is_plain).count()
}

/// Whether a text has no quote, backslash or control character. Short texts are compared as a whole.
#[inline]
pub fn is_plain(text: &[u8]) -> bool {
    let half =
        |at: usize| u64::from(u32::from_le_bytes([text[at], text[at + 1], text[at + 2], text[at + 3]]));
    match text.len() {
        0..4 => text.iter().all(|byte| *byte >= b' ' && !matches!(*byte, b'"' | b'\\')),
        // The halves overlap.
        len @ 4..=8 => special_bytes(half(0) | half(len - 4) << 32) == 0,
        len => plain_len(text) == len,
    }
}

/// Marks the highest bit of every quote, backslash and control character. Bytes above the first mark may be marked
/// wrongly, because a subtraction borrows from them.
#[inline]
fn special_bytes(word: u64) -> u64 {
    const ONES: u64 = u64::MAX / 255;
    let below = |word: u64, bound: u8| word.wrapping_sub(ONES * u64::from(bound)) & !word;
    let equal = |byte: u8| below(word ^ (ONES * u64::from(byte)), 1);
    (below(word, b' ') | equal(b'"') | equal(b'\\')) & (ONES << 7)
}
