//! Reads a long string as its bytes arrive, so that it is neither in memory twice nor copied or expanded in one turn.

use super::RdbErrorKind;
use super::lzf::{DISTANCE_MAX, EXPANSION_MAX, decompress_part};
use super::read::{ElementReader, ReadError, Reader};
use crate::entry::Value;
use crate::limits::EncodingLimits;

/// The most that is reserved for an announced length. Reserved pages take no memory until they are filled.
const RESERVED_BYTES_MAX: usize = 1 << 30;

/// A string of which a part has been read.
pub(crate) struct StringReader {
    /// Bytes of the input that have not been read.
    input_left: usize,
    /// Bytes of the string that are missing.
    missing: usize,
    is_compressed: bool,
    bytes: Vec<u8>,
    /// How many of `bytes` the caller is done with.
    taken: usize,
}

impl StringReader {
    pub(super) fn plain(len: usize) -> StringReader {
        StringReader { input_left: len, missing: len, is_compressed: false, bytes: Vec::new(), taken: 0 }
    }

    pub(super) fn compressed(compressed_len: usize, len: usize) -> Result<StringReader, RdbErrorKind> {
        if len > compressed_len.saturating_mul(EXPANSION_MAX) {
            return Err(RdbErrorKind::Compression);
        }
        Ok(StringReader { input_left: compressed_len, is_compressed: true, ..StringReader::plain(len) })
    }

    /// Makes room for the whole string, since a growing buffer would be copied.
    pub(super) fn reserve(&mut self) {
        // Without the room, it grows as the bytes arrive.
        _ = self.bytes.try_reserve_exact(self.missing.min(RESERVED_BYTES_MAX));
    }

    pub fn is_complete(&self) -> bool {
        self.input_left == 0
    }

    /// Reads as much of the rest as `reader` has.
    pub fn read(&mut self, reader: &mut Reader<'_>) -> Result<(), ReadError> {
        let input = &reader.rest()[..reader.rest().len().min(self.input_left)];
        let before = self.bytes.len();
        let read = if self.is_compressed {
            decompress_part(input, &mut self.bytes, before + self.missing).ok_or(RdbErrorKind::Compression)?
        } else {
            self.bytes.extend_from_slice(input);
            input.len()
        };
        self.missing -= self.bytes.len() - before;
        if input.len() == self.input_left && (read < input.len() || self.missing > 0) {
            return Err(RdbErrorKind::Compression.into());
        }
        if read == 0 {
            return Err(ReadError::NeedBytes(reader.position() + input.len() + 1));
        }
        self.input_left -= read;
        reader.take(read).map(drop)
    }

    /// What has been read and not taken.
    pub fn untaken(&self) -> &[u8] {
        &self.bytes[self.taken..]
    }

    /// The caller is done with this many more bytes. They are dropped, unless compressed data may refer to them.
    pub fn take(&mut self, count: usize) {
        self.taken += count;
        let dropped = self.taken.saturating_sub(DISTANCE_MAX);
        self.bytes.drain(..dropped);
        self.taken -= dropped;
    }
}

/// The string is a key's value.
impl ElementReader for StringReader {
    fn read_next(&mut self, reader: &mut Reader<'_>, _: &EncodingLimits) -> Result<Option<Value>, ReadError> {
        self.read(reader)?;
        Ok(self.is_complete().then(|| Value::from_bytes(std::mem::take(&mut self.bytes).into())))
    }

    fn is_plain(&self) -> bool {
        !self.is_compressed
    }
}
