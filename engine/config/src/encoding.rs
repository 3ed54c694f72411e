//! Decodes configuration files: UTF-8 or UTF-16, with or without a byte-order mark.

use std::borrow::Cow;

const UTF8_MARK: &[u8] = b"\xef\xbb\xbf";
const UTF16_LITTLE_ENDIAN_MARK: &[u8] = b"\xff\xfe";
const UTF16_BIG_ENDIAN_MARK: &[u8] = b"\xfe\xff";

/// The text in UTF-8, without a byte-order mark.
pub fn decoded(text: &[u8]) -> Cow<'_, [u8]> {
    if let Some(rest) = text.strip_prefix(UTF8_MARK) {
        Cow::Borrowed(rest)
    } else if let Some(rest) = text.strip_prefix(UTF16_LITTLE_ENDIAN_MARK) {
        Cow::Owned(from_utf16(rest, u16::from_le_bytes))
    } else if let Some(rest) = text.strip_prefix(UTF16_BIG_ENDIAN_MARK) {
        Cow::Owned(from_utf16(rest, u16::from_be_bytes))
    } else {
        Cow::Borrowed(text)
    }
}

fn from_utf16(text: &[u8], unit: fn([u8; 2]) -> u16) -> Vec<u8> {
    let units: Vec<u16> = text.chunks_exact(2).map(|pair| unit([pair[0], pair[1]])).collect();
    String::from_utf16_lossy(&units).into_bytes()
}
