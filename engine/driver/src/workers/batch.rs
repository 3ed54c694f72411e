//! What the command thread and its workers send each other. One message carries the requests or replies of many
//! clients, because waking the other thread costs more than a request.

use std::ops::Range;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use squall_net::{CertifiedNames, DetachedStream};
use squall_node::{ClientId, Exchange, Lingering, OutputBatch, OutputPosition};

use super::rounds::SharedLoans;
use super::utilization::Sample;

/// Input of several clients, and room for their output. Both threads use the same memory: the thread that has filled a
/// batch gets it back, and fills it again.
#[derive(Default)]
pub(crate) struct Batch {
    pub entries: Vec<Entry>,
    pub input: BytesMut,
    pub output: OutputBatch,
}

/// One client's part of a batch.
pub(crate) struct Entry {
    pub client: ClientId,
    /// The names in the client's certificate, with its first input.
    pub certificate: Option<Box<CertifiedNames>>,
    pub input: Input,
    /// The client has sent all that it will. Only one entry of a connection says so.
    pub reports_end: bool,
    /// Bytes of earlier output that the worker could not send yet. `None`: no news.
    pub unsent: Option<usize>,
    /// What the node has made of it.
    pub exchange: Exchange,
    /// Whether the proxy has unanswered requests of the client afterwards.
    pub is_forwarding: bool,
    pub output: Range<OutputPosition>,
}

pub(crate) enum Input {
    /// A part of the batch's input.
    Shared(Range<usize>),
    /// A long request, in a buffer that travels instead of being copied.
    Own(BytesMut),
    /// The same, if it is so long that the node keeps it instead of copying it.
    Long(Bytes),
}

/// Bytes that a batch keeps for its next use.
const KEPT_INPUT_BYTES_MAX: usize = 256 << 10;

/// Messages to a worker.
pub(crate) enum ToWorker {
    /// Serve this connection from now on.
    Serve(Box<Transfer>),
    /// A batch of requests comes back with the replies.
    Replies(Box<Batch>),
    /// Output that follows no request: messages, and replies that had to wait. Only one such batch is on its way to a
    /// worker, so that what it cannot send yet stays with the node and counts there.
    Output(Box<Batch>),
    /// Give the connection back when its output has been sent.
    Release(ClientId),
    /// Close the connection at once.
    Close(ClientId),
    /// Run loans of this round, if any are left.
    Help(Arc<SharedLoans>),
}

/// Messages to the command thread.
pub(crate) enum ToCommands {
    Requests {
        worker: usize,
        batch: Box<Batch>,
    },
    /// The worker is ready for the next batch of output.
    OutputHandled {
        worker: usize,
        batch: Box<Batch>,
    },
    /// The connection has ended. `refusal`: why its TLS handshake has failed.
    Ended {
        client: ClientId,
        refusal: Option<String>,
    },
    Released(Box<Transfer>),
    /// The CPU time that a worker has used lately.
    Sampled(Sample),
}

/// A client's connection on its way to another thread.
pub(crate) struct Transfer {
    pub client: ClientId,
    pub stream: DetachedStream,
    /// Input that the node has not taken yet.
    pub input: BytesMut,
    pub is_certificate_known: bool,
    /// Whether the client is still owed replies if it closes its side of the connection.
    pub lingering: Lingering,
}

impl Entry {
    pub fn new(client: ClientId, input: Input, unsent: Option<usize>) -> Entry {
        Entry {
            client,
            certificate: None,
            reports_end: false,
            is_forwarding: false,
            input,
            unsent,
            exchange: Exchange::default(),
            output: Range::default(),
        }
    }
}

impl Batch {
    /// The number of entries that have stopped before a heavy request.
    pub fn awaiting_round(&self) -> usize {
        self.entries.iter().filter(|entry| entry.exchange.awaits_round).count()
    }

    pub fn clear(&mut self) {
        self.entries.clear();
        self.output.clear();
        self.input.clear();
        if self.input.capacity() > KEPT_INPUT_BYTES_MAX {
            self.input = BytesMut::new();
        }
    }
}

impl Input {
    /// The bytes; `shared` is the input of the whole batch.
    pub fn bytes<'a>(&'a self, shared: &'a [u8]) -> &'a [u8] {
        match self {
            Input::Shared(range) => &shared[range.clone()],
            Input::Own(bytes) => bytes,
            Input::Long(bytes) => bytes,
        }
    }
}
