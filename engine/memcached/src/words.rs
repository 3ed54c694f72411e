//! The words and numbers of command lines and replies.

use squall_resp::Output;

/// The words of a line, between any number of spaces.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Words<'a>(pub &'a [u8]);

impl<'a> Iterator for Words<'a> {
    type Item = &'a [u8];

    #[inline]
    fn next(&mut self) -> Option<&'a [u8]> {
        let rest = &self.0[self.0.iter().position(|byte| *byte != b' ')?..];
        let word;
        (word, self.0) = rest.split_at(rest.iter().position(|byte| *byte == b' ').unwrap_or(rest.len()));
        Some(word)
    }
}

/// A decimal number of 64 bits, as in a counter. It may have a plus sign, white space before it, and anything after
/// white space behind it.
#[inline]
pub fn number(text: &[u8]) -> Option<u64> {
    let text = text.trim_ascii_start();
    let text = text.strip_prefix(b"+").unwrap_or(text);
    let mut number = None;
    for byte in text {
        match byte {
            b'0'..=b'9' => {
                number = Some(number.unwrap_or(0u64).checked_mul(10)?.checked_add(u64::from(byte - b'0'))?);
            }
            _ if byte.is_ascii_whitespace() => break,
            _ => return None,
        }
    }
    number
}

#[inline]
pub(crate) fn signed(text: &[u8]) -> Option<i64> {
    match text {
        [b'-', digits @ ..] => 0i64.checked_sub_unsigned(number(digits)?),
        _ => number(text)?.try_into().ok(),
    }
}

/// The length of a data block.
#[inline]
pub(crate) fn length(text: &[u8]) -> Option<usize> {
    number(text).filter(|len| *len <= i32::MAX as u64 - 2).map(|len| len as usize)
}

#[inline]
pub(crate) fn put_number(output: &mut Output, before: &[u8], number: impl itoa::Integer) {
    output.extend(before);
    output.extend(itoa::Buffer::new().format(number).as_bytes());
}

#[inline]
pub(crate) fn put_line(output: &mut Output, line: &str) {
    output.extend(line.as_bytes());
    output.extend(b"\r\n");
}
