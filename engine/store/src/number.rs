//! Parses integers of clients.

/// Length of the longest integer: `-9223372036854775808`.
const I64_DIGITS_MAX: usize = 20;

/// Parses an integer in its canonical form: no plus, no leading zeros, no blanks. So `parse_i64(t) ==
/// Some(n)` exactly if `n` is printed as `t`, and a string can be stored as its integer.
#[inline]
pub fn parse_i64(text: &[u8]) -> Option<i64> {
    // Every stored text comes here, and most can be told from a number by their first byte, without a call.
    match text {
        [b'-' | b'0'..=b'9', ..] => parse_sign_and_digits(text),
        _ => None,
    }
}

fn parse_sign_and_digits(text: &[u8]) -> Option<i64> {
    if text.len() > I64_DIGITS_MAX {
        return None;
    }
    if text == b"0" {
        return Some(0);
    }
    let (negative, digits) = match text {
        [b'-', digits @ ..] => (true, digits),
        digits => (false, digits),
    };
    if !matches!(digits.first(), Some(b'1'..=b'9')) {
        return None;
    }
    // Accumulated as a negative number, because there are more of those.
    let mut value: i64 = 0;
    for &byte in digits {
        let digit = byte.wrapping_sub(b'0');
        if digit > 9 {
            return None;
        }
        value = value.checked_mul(10)?.checked_sub(i64::from(digit))?;
    }
    if negative { Some(value) } else { value.checked_neg() }
}
