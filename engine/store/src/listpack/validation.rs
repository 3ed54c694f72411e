//! Checks every byte of a listpack that comes from a file or from another server.

use std::borrow::Cow;

use super::item::{backlen_bytes, decode, head_and_text_len, read_backlen, unframed_len};
use super::padding::{respell, spelled_backlen_bytes};
use super::{END, HEADER_BYTES, Item, LISTPACK_BYTES_MAX, Malformed};

/// What the check has learned about a valid listpack.
pub(super) struct Facts {
    pub count: usize,
    /// Whether each element has the shortest form, and is stored as a number if its text is one.
    pub is_canonical: bool,
    /// Whether a backwards length lacks the padding that it has in memory.
    lacks_padding: bool,
}

/// Checks a listpack. If it has unpadded lengths, `bytes` is replaced by a padded copy, since all other code expects those.
pub(super) fn validate(bytes: &mut Cow<'_, [u8]>) -> Result<Facts, Malformed> {
    let facts = examine(bytes).ok_or(Malformed)?;
    if facts.lacks_padding {
        *bytes = respell(bytes, true).into();
    }
    // The padding can make it too long.
    if bytes.len() <= LISTPACK_BYTES_MAX { Ok(facts) } else { Err(Malformed) }
}

/// Returns `None` if the header or an element is invalid.
fn examine(bytes: &[u8]) -> Option<Facts> {
    let (header, body) = bytes.split_first_chunk::<HEADER_BYTES>()?;
    let [announced_bytes @ .., count_low, count_high] = *header;
    if u32::from_le_bytes(announced_bytes) as usize != bytes.len() || bytes.len() > LISTPACK_BYTES_MAX {
        return None;
    }
    // The end byte is split off first, so that no element can reach into it.
    let mut rest = body.strip_suffix(&[END])?;
    let mut facts = Facts { count: 0, is_canonical: true, lacks_padding: false };
    while !rest.is_empty() {
        rest = &rest[examine_element(rest, &mut facts)?..];
        facts.count += 1;
    }
    // The highest count stands for "too many to store here".
    let announced_count = u16::from_le_bytes([count_low, count_high]);
    (usize::from(announced_count) == facts.count || announced_count == u16::MAX).then_some(facts)
}

/// Checks the element at the beginning of `bytes`, and notes its form in `facts`. Returns its whole length.
#[inline(always)]
fn examine_element(bytes: &[u8], facts: &mut Facts) -> Option<usize> {
    let is_no_number = |text| matches!(Item::of(text), Item::Bytes(_));
    // In the two most common forms, the head and the backwards length have one byte each.
    match *bytes {
        [0..0x80, 1, ..] => Some(2),
        [head @ 0x80..0xc0, ..] => {
            let len = 1 + usize::from(head & 0x3f);
            if usize::from(*bytes.get(len)?) != len {
                return None;
            }
            facts.is_canonical &= is_no_number(&bytes[1..len]);
            Some(len + 1)
        }
        _ => {
            let (head, text) = head_and_text_len(bytes)?;
            let len = head + text;
            let back_bytes = spelled_backlen_bytes(len, bytes.get(len..)?);
            let element = bytes.get(..len + back_bytes)?;
            if read_backlen(element)? != (len, back_bytes) {
                return None;
            }
            facts.lacks_padding |= back_bytes != backlen_bytes(len);
            facts.is_canonical &= match decode(element) {
                Item::Bytes(text) if !is_no_number(text) => false,
                item => unframed_len(item) == len,
            };
            Some(element.len())
        }
    }
}
