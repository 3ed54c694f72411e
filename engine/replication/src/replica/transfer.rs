//! A dataset that is being received: the line with its framing, its bytes, its end.
//!
//! ```text
//! $<length>\r\n<length bytes>            the stream follows at once
//! $EOF:<40 bytes>\r\n<bytes><40 bytes>   the stream follows after the first acknowledgement
//! ```

use bytes::{Bytes, BytesMut};
use memchr::memmem;

use super::handshake::{quoted, take_line};
use crate::Position;

const MARK_BYTES: usize = 40;

#[derive(Debug)]
pub(super) struct Transfer {
    position: Position,
    only_changes: bool,
    state: TransferState,
    received_bytes: u64,
    length_bytes: Option<u64>,
}

#[derive(Debug)]
enum TransferState {
    Header,
    Length {
        left: u64,
    },
    UntilMark {
        mark: [u8; MARK_BYTES],
    },
    /// The dataset is complete, but not loaded yet. What follows belongs to the stream.
    Complete,
}

#[derive(Debug)]
pub(super) enum TransferPart {
    Header { length_bytes: Option<u64> },
    Bytes(Bytes),
    End,
}

impl Transfer {
    /// Expects the dataset of `position`. With `only_changes` it is a rewind: the bytes are commands that
    /// turn this server's dataset into that one.
    pub(super) fn new(position: Position, only_changes: bool) -> Transfer {
        let state = TransferState::Header;
        Transfer { position, only_changes, state, received_bytes: 0, length_bytes: None }
    }

    pub(super) fn has_only_changes(&self) -> bool {
        self.only_changes
    }

    pub(super) fn position(&self) -> Position {
        self.position
    }

    pub(super) fn progress(&self) -> (u64, Option<u64>) {
        (self.received_bytes, self.length_bytes)
    }

    /// Returns the next part in `input`, if enough of it is there. An error ends the connection.
    pub(super) fn read(&mut self, input: &mut BytesMut) -> Result<Option<TransferPart>, String> {
        match self.state {
            TransferState::Header => self.read_header(input),
            TransferState::Length { left: 0 } => Ok(self.complete()),
            TransferState::Length { left } => {
                let len = input.len().min(usize::try_from(left).unwrap_or(usize::MAX));
                self.state = TransferState::Length { left: left - len as u64 };
                Ok(self.take(input, len))
            }
            TransferState::UntilMark { mark } => match memmem::find(input, &mark) {
                Some(0) => {
                    let _mark = input.split_to(MARK_BYTES);
                    Ok(self.complete())
                }
                Some(len) => Ok(self.take(input, len)),
                // The last bytes may be the beginning of the mark. If they were passed on as data, the mark
                // would never be found.
                None => {
                    let len = input.len().saturating_sub(MARK_BYTES - 1);
                    Ok(self.take(input, len))
                }
            },
            TransferState::Complete => Ok(None),
        }
    }

    fn read_header(&mut self, input: &mut BytesMut) -> Result<Option<TransferPart>, String> {
        let Some(line) = take_line(input)? else { return Ok(None) };
        let unexpected = || format!("it answered {} instead of a dataset", quoted(&line));
        let framing = line.strip_prefix(b"$").ok_or_else(unexpected)?;
        self.state = match framing.strip_prefix(b"EOF:") {
            Some(mark) => TransferState::UntilMark { mark: mark.try_into().map_err(|_| unexpected())? },
            None => {
                let length = std::str::from_utf8(framing).ok().and_then(|digits| digits.parse().ok());
                let length = length.ok_or_else(unexpected)?;
                self.length_bytes = Some(length);
                TransferState::Length { left: length }
            }
        };
        Ok(Some(TransferPart::Header { length_bytes: self.length_bytes }))
    }

    fn take(&mut self, input: &mut BytesMut, len: usize) -> Option<TransferPart> {
        self.received_bytes += len as u64;
        if len == 0 {
            return None;
        }
        Some(TransferPart::Bytes(input.split_to(len).freeze()))
    }

    fn complete(&mut self) -> Option<TransferPart> {
        self.state = TransferState::Complete;
        Some(TransferPart::End)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{ReplId, ReplOffset};

    /// Reads `wire` in pieces of `piece` bytes; returns the dataset, and what is left for the stream.
    fn read_in_pieces(wire: &[u8], piece: usize) -> Result<(Vec<u8>, Vec<u8>), String> {
        let position = Position { id: ReplId::from_random([1; 20]), offset: ReplOffset(5) };
        let mut transfer = Transfer::new(position, false);
        let mut input = BytesMut::new();
        let mut dataset = Vec::new();
        let mut ended = false;
        for bytes in wire.chunks(piece) {
            input.extend_from_slice(bytes);
            while let Some(part) = transfer.read(&mut input)? {
                match part {
                    TransferPart::Header { .. } => {}
                    TransferPart::Bytes(bytes) => dataset.extend_from_slice(&bytes),
                    TransferPart::End => ended = true,
                }
            }
        }
        assert!(ended, "the dataset is complete");
        assert_eq!(transfer.progress().0, dataset.len() as u64);
        Ok((dataset, input.to_vec()))
    }

    #[test]
    fn both_framings_are_read_in_pieces_of_any_size() {
        let mark = "fedcba9876543210".repeat(3)[..40].to_owned();
        // The dataset contains parts of its own mark, also right before it.
        let dataset = format!("{}-{mark_part}{}", &mark[..39], "data\r\n", mark_part = &mark[..16]);
        let marked = format!("\n\n$EOF:{mark}\r\n{dataset}{mark}");
        let counted = format!("\n${}\r\n{dataset}*1\r\n", dataset.len());
        for piece in 1..marked.len() {
            assert_eq!(read_in_pieces(marked.as_bytes(), piece), Ok((dataset.clone().into(), vec![])));
            assert_eq!(
                read_in_pieces(counted.as_bytes(), piece),
                Ok((dataset.clone().into(), b"*1\r\n".to_vec()))
            );
        }
        assert_eq!(read_in_pieces(b"$0\r\n", 1), Ok((vec![], vec![])));
    }

    #[test]
    fn other_headers_are_refused() {
        for header in ["+OK\r\n", "$x\r\n", "$-1\r\n", "$EOF:short\r\n", "-LOADING\r\n"] {
            assert!(read_in_pieces(header.as_bytes(), 3).is_err(), "{header}");
        }
    }
}
