//! A node that belongs to no world and has an empty disk. Checkers execute commands on it after a run.

use std::io::{ErrorKind, IoSlice};

use bytes::{Bytes, BytesMut};
use squall_clock::{Mono, Now};
use squall_node::{
    ClientId, Config, DiskDone, DiskError, DiskOp, DiskResult, Effect, Node, NodeOptions, ProcessInfo,
};
use squall_resp::{Value, decode, encode_command};

pub(crate) struct ScratchNode {
    node: Node,
    start_micros: u64,
    now: Now,
}

impl ScratchNode {
    /// `start_micros` is the Unix time at which the run began.
    pub(crate) fn start(start_micros: u64) -> ScratchNode {
        let now = Now { mono: Mono(0), unix_us: start_micros };
        let options =
            NodeOptions { config: Config::default(), seed: [0; 32], environment: ProcessInfo::default() };
        let mut node = Node::new(options, now);
        while let Some(effect) = node.poll_effect() {
            if let Effect::Disk(request) = effect {
                node.disk_done(DiskDone { ticket: request.ticket, result: on_empty_disk(&request.op) }, now);
            }
        }
        ScratchNode { node, start_micros, now }
    }

    pub(crate) fn connect(&mut self) -> ClientId {
        self.node.client_opened("127.0.0.1:1".to_owned(), "127.0.0.1:6379".to_owned(), self.now)
    }

    pub(crate) fn set_time(&mut self, at: Mono) {
        self.now = Now { mono: at, unix_us: self.start_micros + at.0 / 1_000 };
    }

    /// Executes a command, and returns its reply.
    pub(crate) fn send(&mut self, client: ClientId, words: &[Bytes]) -> Option<Value> {
        let mut request = BytesMut::new();
        encode_command(&mut request, words.iter().map(|word| &word[..]));
        self.node.client_data(client, &mut request, self.now);
        while self.node.poll_effect().is_some() {}
        self.take_replies(client).pop()
    }

    pub(crate) fn take_replies(&mut self, client: ClientId) -> Vec<Value> {
        let mut bytes = Vec::new();
        while self.node.has_output(client) {
            let mut slices = [IoSlice::new(&[]); 16];
            let filled = self.node.output_slices(client, &mut slices);
            let before = bytes.len();
            slices[..filled].iter().for_each(|slice| bytes.extend_from_slice(slice));
            self.node.output_written(client, bytes.len() - before, self.now);
        }
        let mut replies = Vec::new();
        let mut rest = &bytes[..];
        while let Ok(Some((reply, len))) = decode(rest) {
            replies.push(reply);
            rest = &rest[len..];
        }
        replies
    }
}

fn on_empty_disk(operation: &DiskOp) -> Result<DiskResult, DiskError> {
    match operation {
        DiskOp::List { .. } => Ok(DiskResult::Names(Vec::new())),
        DiskOp::Open { .. } | DiskOp::Identify { .. } => {
            Err(DiskError { kind: ErrorKind::NotFound, message: "no such file".to_owned() })
        }
        _ => Ok(DiskResult::Done),
    }
}
