//! Builds the new content of the file of lost values while the old content is read. It works chunk by chunk,
//! because parsing the whole file in one turn would stall the clients.

use std::collections::VecDeque;

use bytes::{Buf, Bytes, BytesMut};
use squall_commands::sites::{LOST_NAMES_BYTES, LOST_VALUES_BYTES_MAX};
use squall_resp::{Limits, Parsed, RequestParser, encode_command};

/// Drops the oldest commands until the rest fits into `LOST_VALUES_BYTES_MAX`. Each of them leaves an ECHO
/// with its key's name, as far as `LOST_NAMES_BYTES` has room.
pub(super) struct Compaction {
    /// The size of the commands that have not been fed yet.
    bytes_to_come: usize,
    /// The ECHO commands for the dropped values, oldest first, and the length of each.
    names: BytesMut,
    name_lengths: VecDeque<usize>,
    /// It stays empty for as long as commands are being dropped.
    content: BytesMut,
}

impl Compaction {
    /// `total_bytes` is the size of the old file and the new commands together.
    pub fn new(total_bytes: usize) -> Compaction {
        Compaction {
            bytes_to_come: total_bytes,
            names: BytesMut::new(),
            name_lengths: VecDeque::new(),
            content: BytesMut::with_capacity(total_bytes.min(LOST_VALUES_BYTES_MAX)),
        }
    }

    /// Takes the whole commands from the start of `input`.
    ///
    /// It stops at a torn command and does not search for another behind it. Those bytes are a user's value,
    /// which may look like a command, and must not become one when an operator loads the file.
    pub fn feed(&mut self, input: &mut BytesMut) {
        let mut parser = RequestParser::new();
        while input.starts_with(b"*")
            && let Ok(Parsed::Command { consumed }) = parser.parse(input, &Limits::OF_SERVERS)
        {
            if self.names.len() + self.bytes_to_come > LOST_VALUES_BYTES_MAX {
                self.keep_name(parser.args(input).get(1).unwrap_or_default());
            } else {
                self.write_names();
                self.content.extend_from_slice(&input[..consumed]);
            }
            self.skip(consumed);
            input.advance(consumed);
        }
    }

    /// Notes that so many of the announced bytes are not to come any more.
    pub fn skip(&mut self, bytes: usize) {
        self.bytes_to_come = self.bytes_to_come.saturating_sub(bytes);
    }

    pub fn take_content(&mut self) -> Bytes {
        self.write_names();
        std::mem::take(&mut self.content).freeze()
    }

    fn keep_name(&mut self, name: &[u8]) {
        let before = self.names.len();
        encode_command(&mut self.names, [b"ECHO", name].into_iter());
        self.name_lengths.push_back(self.names.len() - before);
        while self.names.len() > LOST_NAMES_BYTES
            && let Some(oldest) = self.name_lengths.pop_front()
        {
            self.names.advance(oldest);
        }
    }

    fn write_names(&mut self) {
        self.content.extend_from_slice(&self.names);
        self.names.clear();
        self.name_lengths.clear();
    }
}
