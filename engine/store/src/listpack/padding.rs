//! The three backwards lengths that servers write in two ways.
//!
//! The lengths 2^14 - 1, 2^21 - 1 and 2^28 - 1 just fit into two, three and four bytes. Older servers pad them with a
//! leading zero, and newer ones do not. Each server reads only its own form, and the RDB version does not tell the forms
//! apart. Squall reads both, keeps the padded one in memory, and writes the one that [`Dialect`](crate::rdb::Dialect) asks
//! for.
//!
//! No third form suits both kinds. Each reader skips as many bytes as it would have written, and then reads the length
//! backwards from there, so the same bytes would have to end at two places. A text of these lengths also has only one head.

use std::borrow::Cow;

use super::item::{backlen_bytes, head_and_text_len, write_backlen};
use super::{END, HEADER_BYTES, ListpackBytes};

/// The lengths of an element's head and text that can be padded, in ascending order.
const PADDED_LENGTHS: [usize; 3] = [(1 << 14) - 1, (1 << 21) - 1, (1 << 28) - 1];

/// The shortest text whose length can be padded. Its head has five bytes.
pub(crate) const SHORTEST_DISPUTED_TEXT_BYTES: usize = PADDED_LENGTHS[0] - 5;

impl ListpackBytes {
    /// The bytes for a server that does not pad lengths.
    pub(crate) fn without_padding(&self) -> Cow<'_, [u8]> {
        let bytes = self.as_listpack();
        if bytes.len() < PADDED_LENGTHS[0] { bytes.into() } else { respell(bytes, false).into() }
    }
}

/// The number of bytes of the backwards length with which `after_text` begins, in either form. The element's head and
/// text have `len` bytes.
pub(super) fn spelled_backlen_bytes(len: usize, after_text: &[u8]) -> usize {
    let lacks_padding = PADDED_LENGTHS.contains(&len) && after_text.first() != Some(&0);
    backlen_bytes(len) - usize::from(lacks_padding)
}

/// Returns a copy of a valid listpack in which all these lengths are padded, or none.
#[cold]
pub(super) fn respell(bytes: &[u8], pads: bool) -> Vec<u8> {
    let (header, mut rest) = bytes.split_at(HEADER_BYTES);
    let paddings_max = bytes.len() / PADDED_LENGTHS[0];
    let mut copy = Vec::with_capacity(bytes.len() + paddings_max);
    copy.extend_from_slice(header);
    while let Some((head, text)) = head_and_text_len(rest) {
        let len = head + text;
        let (element, after_text) = rest.split_at(len);
        copy.extend_from_slice(element);
        let backlen_at = copy.len();
        write_backlen(&mut copy, len);
        if !pads && PADDED_LENGTHS.contains(&len) {
            copy.remove(backlen_at);
            // A high bit would tell a reader that a further byte precedes this one.
            copy[backlen_at] &= 0x7f;
        }
        rest = &after_text[spelled_backlen_bytes(len, after_text)..];
    }
    copy.push(END);
    let total = u32::try_from(copy.len()).expect("a listpack is far shorter than 4 GiB");
    copy[..4].copy_from_slice(&total.to_le_bytes());
    copy
}
