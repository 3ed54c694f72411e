//! Suggestions in RDB files: their number, then for each its text, score and payload. Texts end with a zero byte.
//! Version 2, of Redis 8.8, has a number of documents after each payload, which suggestions do not use.

use bytes::{Bytes, BytesMut};

use super::Suggestions;
use crate::collection::Collection;
use crate::entry::Value;
use crate::limits::EncodingLimits;
use crate::rdb::{
    ElementReader, RdbErrorKind, ReadError, Reader, ValueRead, put_module_double, put_module_end,
    put_module_integer, put_module_string,
};

const MALFORMED: RdbErrorKind = RdbErrorKind::Malformed("suggestions");

/// Writes one piece, which is a chunk; returns false after the last one.
pub(super) fn put_piece(all: &Suggestions, number: usize, out: &mut BytesMut, compressed: bool) -> bool {
    if number == 0 {
        put_module_integer(out, all.len() as u64);
    }
    let with_end = |text: &[u8]| [text, b"\0"].concat();
    for suggestion in all.chunks.get(number).into_iter().flat_map(|chunk| chunk.iter()) {
        put_module_string(out, &with_end(&suggestion.text), compressed);
        put_module_double(out, suggestion.score);
        put_module_string(out, &with_end(&suggestion.payload), compressed);
    }
    if number + 1 < all.chunks.len() {
        return true;
    }
    put_module_end(out);
    false
}

pub(crate) fn begin(
    version: u64,
    reader: &mut Reader<'_>,
    _: &EncodingLimits,
) -> Result<ValueRead, ReadError> {
    let left = reader.module_integer(MALFORMED)?;
    Ok(ValueRead::Partial(Box::new(SuggestionReader { version, left, read: Suggestions::default() })))
}

struct SuggestionReader {
    version: u64,
    left: u64,
    read: Suggestions,
}

impl ElementReader for SuggestionReader {
    fn read_next(&mut self, reader: &mut Reader<'_>, _: &EncodingLimits) -> Result<Option<Value>, ReadError> {
        if self.left == 0 {
            reader.module_end(MALFORMED)?;
            return Ok(Some(std::mem::take(&mut self.read).into_value()));
        }
        let without_end = |text: Bytes| match text.strip_suffix(b"\0") {
            Some(text) => Ok(text.to_vec()),
            None => Err(MALFORMED),
        };
        let text = without_end(reader.module_string(MALFORMED)?)?;
        let score = reader.module_double(MALFORMED)?;
        let payload = without_end(reader.module_string(MALFORMED)?)?;
        if self.version >= 2 {
            reader.module_integer(MALFORMED)?;
        }
        if text.is_empty() || score.is_nan() {
            return Err(MALFORMED.into());
        }
        self.read.set(&text, score, &payload, false);
        self.left -= 1;
        Ok(None)
    }
}
