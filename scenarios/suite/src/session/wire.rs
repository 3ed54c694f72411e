//! Splits the bytes of a client into requests.
//!
//! A plugin puts the pseudo-command `SQUALL <json>` before each request, to say where it comes from. It travels on the
//! same connection, so that it cannot be mixed up with another request's. The server never sees it.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use squall_resp::{Limits, Parsed, RequestParser};

use crate::command::Command;
use crate::recording::Origin;

const MARKER: &[u8] = b"SQUALL";

/// The commands of one request.
pub(super) struct Batch {
    pub(super) origin: Arc<Origin>,
    pub(super) database: u32,
    pub(super) commands: Vec<Command>,
    pub(super) bytes: BytesMut,
}

#[derive(Default)]
pub(super) struct Splitter {
    pub(super) input: BytesMut,
    parser: RequestParser,
    origin: Arc<Origin>,
    database: u32,
    batches: VecDeque<Batch>,
}

impl Splitter {
    /// The next request that has arrived whole. The error is the server's text for bytes that are no RESP.
    pub(super) fn next(&mut self) -> Result<Option<Batch>, Bytes> {
        loop {
            let parsed = self.parser.parse(&self.input, &Limits::default());
            match parsed.map_err(|error| Bytes::from(error.text().into_owned()))? {
                Parsed::Incomplete => break,
                Parsed::Empty { consumed } => drop(self.input.split_to(consumed)),
                Parsed::Command { consumed } => self.take_command(consumed),
            }
        }
        // The last pipeline may go on in the bytes that are still on their way.
        if self.batches.len() == 1 && !self.input.is_empty() {
            return Ok(None);
        }
        Ok(self.batches.pop_front())
    }

    fn take_command(&mut self, len: usize) {
        let args = self.parser.args(&self.input);
        if args.get(0) == Some(MARKER) {
            let origin = args.get(1).and_then(|json| serde_json::from_slice::<Origin>(json).ok());
            let origin = origin.unwrap_or_default();
            // Commands form one request for as long as they share this `Arc`. A client may mark each command of a
            // pipeline, so a marker with the same pipeline number begins no new request. Zero stands for no
            // pipeline.
            if origin.pipeline == 0 || origin.pipeline != self.origin.pipeline {
                self.origin = Arc::new(origin);
            }
            drop(self.input.split_to(len));
            return;
        }
        let command = Command::parse(args, self.database);
        let database = self.database;
        if command.name == "select" {
            let number = command.words.get(1).and_then(|word| std::str::from_utf8(word).ok()?.parse().ok());
            self.database = number.unwrap_or(database);
        }
        let bytes = self.input.split_to(len);
        match self.batches.back_mut().filter(|batch| Arc::ptr_eq(&batch.origin, &self.origin)) {
            Some(batch) => {
                batch.commands.push(command);
                batch.bytes.unsplit(bytes);
            }
            None => {
                let origin = Arc::clone(&self.origin);
                self.batches.push_back(Batch { origin, database, commands: vec![command], bytes });
            }
        }
    }
}
