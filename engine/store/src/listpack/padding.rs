//! Reads the listpacks of servers that write three of the backwards lengths differently.
//!
//! The lengths 2^14 - 1, 2^21 - 1 and 2^28 - 1 just fit into two, three and four bytes. Redis 7.0 and all releases of Squall
//! pad them with a leading zero, while Redis 8.10 and Valkey 9.1 do not. The RDB version does not tell the forms apart.
//! Squall reads both. It keeps writing the padded one, without which a replica of an earlier release could not sync.

use super::item::{backlen_bytes, head_and_text_len, read_backlen, write_backlen};
use super::{END, HEADER_BYTES};

/// Returns a copy of a listpack in which these lengths are padded, or `None` if its elements cannot be told apart.
/// The copy still has to be validated.
#[cold]
pub(super) fn pad_lengths(bytes: &[u8]) -> Option<Vec<u8>> {
    let (header, body) = bytes.split_at_checked(HEADER_BYTES)?;
    // The total is replaced below, so the validation would not notice a wrong one.
    if u32::from_le_bytes(*header.first_chunk()?) as usize != bytes.len() {
        return None;
    }
    let mut rest = body.strip_suffix(&[END])?;
    let mut padded = header.to_vec();
    while !rest.is_empty() {
        let (head, text) = head_and_text_len(rest)?;
        let len = head + text;
        let (element, after) = rest.split_at_checked(len)?;
        // Only the three lengths can be spelled with a byte less, so no other damage passes.
        let spells_len = |width: &usize| after.get(..*width).and_then(read_backlen) == Some((len, *width));
        let width = [backlen_bytes(len), backlen_bytes(len) - 1].into_iter().find(spells_len)?;
        padded.extend_from_slice(element);
        write_backlen(&mut padded, len);
        rest = &after[width..];
    }
    padded.push(END);
    let total = u32::try_from(padded.len()).ok()?;
    padded[..4].copy_from_slice(&total.to_le_bytes());
    Some(padded)
}
