//! Floating-point numbers as clients write them: whatever C's `strtod` accepts.

use crate::CommandError;
use crate::arguments::float80::Float80;

/// Parses all of `text`. `None` if it is not a number or exceeds the range of a double.
pub fn parse_float(text: &[u8]) -> Option<f64> {
    let number = read(text)?;
    let digits = text.iter().take_while(|byte| !matches!(byte, b'e' | b'E' | b'p' | b'P'));
    let is_lost = number == 0.0 && digits.clone().any(|byte| matches!(byte, b'1'..=b'9'));
    let is_too_large = number.is_infinite() && digits.clone().any(u8::is_ascii_digit);
    (!is_lost && !is_too_large).then_some(number)
}

/// Like [`parse_float`], with Redis's error.
pub fn float_argument(text: &[u8]) -> Result<f64, CommandError> {
    parse_float(text).ok_or(CommandError::NotAFloat)
}

/// Parses the bound of a range. As in Redis, blanks may precede it, too large a number is infinite,
/// an empty text is zero, and a zero byte ends the text.
pub fn parse_bound(text: &[u8]) -> Option<f64> {
    let text = text.split(|byte| *byte == 0).next().unwrap_or(&[]);
    if text.is_empty() {
        return Some(0.0);
    }
    read(text.trim_ascii_start())
}

/// Whether `text` is a number or a bound in a spelling that Valkey refuses: hexadecimal, after blanks, or before a zero byte. A
/// write with such an argument is not propagated as it was sent.
#[inline]
pub fn is_unusual_number(text: &[u8]) -> bool {
    let number = text.strip_prefix(b"(").unwrap_or(text);
    let is_unusual = |byte: &u8| matches!(byte, b'x' | b'X' | 0) || byte.is_ascii_whitespace();
    number.iter().any(is_unusual) && parse_bound(number).is_some()
}

fn read(text: &[u8]) -> Option<f64> {
    if matches!(text, [b'0', b'x' | b'X', ..] | [b'-' | b'+', b'0', b'x' | b'X', ..]) {
        return Float80::parse(text).map(Float80::to_f64);
    }
    fast_float2::parse(text).ok().filter(|number: &f64| !number.is_nan())
}
