//! A client's connection on a worker: reads, submits the input for execution, and sends what comes back.
//!
//! Only one entry of a client is on its way at a time, and nothing is read until it has come back. So the order of
//! requests and replies needs no numbers, and one client cannot fill the command thread's queue.

use std::io::{self, IoSlice};
use std::task::{Context, Waker};

use bytes::{Buf, BytesMut};
use squall_net::{DetachedStream, Stream};
use squall_node::{ClientId, Lingering, Output, OutputBatch, long_input};

use super::batch::{Batch, Entry, Input, Transfer};
use crate::socket::{self, BUFFERED_INPUT_BYTES_MAX, Sent};

/// The most that one client adds to the shared input of a batch.
const SHARED_READ_BYTES_MAX: usize = 16 * 1024;
/// The most that is read of a long request before the node sees it.
const OWN_READ_BYTES_MAX: usize = 1024 * 1024;

pub(super) struct Connection<S> {
    client: ClientId,
    stream: S,
    /// Wakes the connection's task.
    waker: Waker,
    is_certificate_known: bool,
    /// An entry is on its way.
    is_submitted: bool,
    /// Input that the node has not taken yet.
    input: BytesMut,
    /// Whether `input` has something that the node has not seen, or could not use while the client had to wait.
    is_input_due: bool,
    /// Whether the node accepts input.
    accepts_input: bool,
    /// Whether the node wants input to be read, and to see how much waits, although it accepts none.
    reads_ahead: bool,
    lingering: Lingering,
    /// Whether the proxy has unanswered requests of the client.
    is_forwarding: bool,
    /// Whether the client has sent all that it will, and whether the node knows that.
    has_input_ended: bool,
    has_reported_end: bool,
    /// Output that the socket had no room for.
    output: Output,
    /// The length of `output` that the node knows of.
    reported_unsent: usize,
    /// Whether the stream has passed on all that was written to it.
    is_flushed: bool,
    /// The connection ends when all output has been sent.
    closes: bool,
    /// Another thread takes over when all output has been sent.
    is_released: bool,
}

/// Why a worker stops serving a connection.
pub(super) enum End {
    Closed,
    /// The TLS handshake has failed.
    Refused(String),
    Released,
}

impl<S: Stream> Connection<S> {
    pub fn new(
        client: ClientId,
        stream: S,
        input: BytesMut,
        is_certificate_known: bool,
        lingering: Lingering,
    ) -> Connection<S> {
        Connection {
            client,
            stream,
            waker: Waker::noop().clone(),
            is_certificate_known,
            is_submitted: false,
            is_input_due: !input.is_empty(),
            input,
            accepts_input: true,
            reads_ahead: false,
            lingering,
            is_forwarding: false,
            has_input_ended: false,
            has_reported_end: false,
            output: Output::new(),
            reported_unsent: 0,
            is_flushed: true,
            closes: false,
            is_released: false,
        }
    }

    pub fn client(&self) -> ClientId {
        self.client
    }

    pub fn has_unsent(&self) -> bool {
        !self.output.is_empty()
    }

    pub fn set_waker(&mut self, waker: &Waker) {
        self.waker.clone_from(waker);
    }

    /// Lets the connection's task notice that the connection has left.
    pub fn wake(&self) {
        self.waker.wake_by_ref();
    }

    pub fn release(&mut self) {
        self.is_released = true;
    }

    /// What another thread needs to go on.
    pub fn into_transfer(self) -> io::Result<Transfer> {
        let stream: DetachedStream = self.stream.detach()?;
        let Connection { client, input, is_certificate_known, lingering, .. } = self;
        Ok(Transfer { client, stream, input, is_certificate_known, lingering })
    }

    /// The entry that this connection has submitted comes back.
    pub fn take_back(
        &mut self,
        entry: &mut Entry,
        shared: &[u8],
        output: &mut OutputBatch,
    ) -> Result<(), End> {
        self.is_submitted = false;
        let exchange = entry.exchange;
        // An entry without input has only reported unsent output, and says nothing about the input that waits
        // here.
        if !entry.input.bytes(shared).is_empty() {
            self.is_input_due = exchange.has_to_wait;
        }
        match &mut entry.input {
            Input::Shared(range) => {
                self.input.extend_from_slice(&shared[range.start + exchange.consumed..range.end]);
            }
            Input::Own(bytes) => {
                bytes.advance(exchange.consumed);
                if !bytes.is_empty() {
                    self.input = std::mem::take(bytes);
                }
            }
            Input::Long(bytes) => {
                bytes.advance(exchange.consumed);
                self.input = long_input::unshare(std::mem::take(bytes));
            }
        }
        if exchange.bytes_wanted > 0 {
            // One allocation for the announced rest.
            self.input.reserve(long_input::room_for(
                self.input.len(),
                exchange.bytes_wanted,
                SHARED_READ_BYTES_MAX,
            ));
        }
        self.receive(entry, output)
    }

    /// Takes output from the command thread, and sends it if the socket has room.
    pub fn receive(&mut self, entry: &Entry, output: &mut OutputBatch) -> Result<(), End> {
        self.accepts_input = entry.exchange.wants_input;
        self.reads_ahead = entry.exchange.reads_ahead;
        self.lingering = entry.exchange.lingering;
        self.is_forwarding = entry.is_forwarding;
        self.closes |= entry.exchange.closes;
        self.reported_unsent = entry.exchange.unsent;
        if entry.output.is_empty() {
            return Ok(());
        }
        self.is_flushed = false;
        // New output may go straight to the socket only if no earlier output waits, which it would overtake.
        match output.slice(&entry.output).filter(|_| self.output.is_empty()) {
            None => output.move_to(&entry.output, &mut self.output),
            // The usual case: a short output that leaves without another copy.
            Some(bytes) => {
                let context = &mut Context::from_waker(&self.waker);
                match socket::write(&mut self.stream, context, &[IoSlice::new(bytes)]) {
                    Ok(sent) => self.output.extend(&bytes[sent.unwrap_or(0)..]),
                    Err(error) => self.write_failed(error)?,
                }
            }
        }
        Ok(())
    }

    /// Sends, reads, and submits input to `batch`, as far as that is possible now. The connection's task is woken when
    /// more is possible.
    pub fn serve(&mut self, batch: &mut Batch) -> Result<(), End> {
        if !self.is_flushed {
            self.send()?;
        }
        // Until the entry is back, closing or moving the connection would lose its replies, and new input
        // could overtake the part that the node leaves over.
        if self.is_submitted {
            return Ok(());
        }
        if self.is_flushed && self.closes {
            return Err(End::Closed);
        }
        // The connection leaves only after the node has heard that nothing is unsent:
        // 1. A subscriber reads slowly. The node hears of unsent output, and holds further messages back.
        // 2. The worker sends the rest, and releases the connection.
        // 3. The next worker has nothing to report, so the node would hold those messages back for ever.
        if self.is_flushed && self.is_released && self.reported_unsent == 0 {
            return Err(End::Released);
        }
        let buffered = self.input.len();
        if self.accepts_input && self.input.is_empty() {
            self.read_shared(batch)?;
        } else {
            self.read_own(batch)?;
        }
        // A blocked client's input is offered whenever it grows beyond the usual buffer, although the node
        // executes none of it. Otherwise the node could not apply its query buffer limit.
        let offers_input = self.accepts_input
            || self.reads_ahead && self.input.len() > buffered.max(BUFFERED_INPUT_BYTES_MAX);
        // A change in the unsent output is reported even without input, because the node counts it against
        // the client's limits, and may be holding requests back until it shrinks.
        let is_due = self.is_input_due && offers_input
            || self.output.len() != self.reported_unsent
            || self.has_input_ended && !self.has_reported_end;
        // The read above may have submitted an entry already, and only one may be on its way.
        if is_due && !self.is_submitted {
            let mut input = match offers_input {
                true => std::mem::take(&mut self.input),
                false => BytesMut::new(),
            };
            self.submit(batch, long_input::share(&mut input).map_or(Input::Own(input), Input::Long));
        }
        Ok(())
    }

    fn submit(&mut self, batch: &mut Batch, input: Input) {
        self.is_submitted = true;
        self.reported_unsent = self.output.len();
        let mut entry = Entry::new(self.client, input, Some(self.reported_unsent));
        entry.reports_end = self.has_input_ended && !std::mem::replace(&mut self.has_reported_end, true);
        // The certificate can log the client in. Reporting it a second time would undo a later AUTH.
        if !self.is_certificate_known {
            self.is_certificate_known = true;
            entry.certificate = self.stream.certified_names().map(Box::new);
        }
        batch.entries.push(entry);
    }

    fn send(&mut self) -> Result<(), End> {
        let context = &mut Context::from_waker(&self.waker);
        match socket::send(&mut self.stream, context, &mut self.output) {
            Ok(Sent::All) => self.is_flushed = true,
            Ok(Sent::StreamIsFull) => {}
            Ok(Sent::TurnIsOver) => self.waker.wake_by_ref(),
            Err(error) => self.write_failed(error)?,
        }
        Ok(())
    }

    /// Ends the connection, or only drops its output if requests are left.
    fn write_failed(&mut self, error: io::Error) -> Result<(), End> {
        if !self.has_requests_to_finish() {
            return Err(error.into());
        }
        self.output.clear();
        self.is_flushed = true;
        Ok(())
    }

    /// Whether requests have arrived that must run even if the connection breaks. A write behind a slow read
    /// would otherwise be lost when its client closes, whereas a single thread executes both before it sends.
    fn has_requests_to_finish(&self) -> bool {
        (self.is_input_due || self.is_submitted || self.is_forwarding) && self.lingering != Lingering::No
    }

    /// Reads once, to the end of the batch's input, and submits what it has read.
    fn read_shared(&mut self, batch: &mut Batch) -> Result<(), End> {
        let start = batch.input.len();
        batch.input.reserve(SHARED_READ_BYTES_MAX);
        if self.read(&mut batch.input, SHARED_READ_BYTES_MAX)?.is_some() {
            let range = start..batch.input.len();
            self.submit(batch, Input::Shared(range));
        }
        Ok(())
    }

    /// Reads behind the input that the node has left over, or ahead of a client that has to wait.
    fn read_own(&mut self, batch: &mut Batch) -> Result<(), End> {
        let mut room = match self.accepts_input || self.reads_ahead {
            true => OWN_READ_BYTES_MAX,
            false => BUFFERED_INPUT_BYTES_MAX.saturating_sub(self.input.len()),
        };
        while room > 0 {
            let outcome = if self.input.capacity() > self.input.len() {
                let mut input = std::mem::take(&mut self.input);
                let outcome = self.read(&mut input, room);
                self.input = input;
                outcome
            } else if self.input.len() >= long_input::LONG_BYTES && self.is_input_due && self.accepts_input {
                // Growing a long buffer step by step would copy it each time. Once the node has seen the input,
                // it says in `bytes_wanted` how much is still to come.
                return Ok(());
            } else {
                // A connection without input needs no buffer of its own.
                let start = batch.input.len();
                batch.input.reserve(SHARED_READ_BYTES_MAX);
                let outcome = self.read(&mut batch.input, room.min(SHARED_READ_BYTES_MAX));
                self.input.extend_from_slice(&batch.input[start..]);
                batch.input.truncate(start);
                outcome
            };
            match outcome {
                Ok(None) => return Ok(()),
                Ok(Some(count)) => {
                    self.is_input_due = true;
                    room -= count;
                }
                // What came before the end is executed first. The next read finds the end again.
                Err(_) if self.is_input_due && self.accepts_input => return Ok(()),
                Err(end) => return Err(end),
            }
        }
        Ok(())
    }

    /// Appends what has arrived to `buffer`. `None`: nothing has.
    fn read(&mut self, buffer: &mut BytesMut, bytes_max: usize) -> Result<Option<usize>, End> {
        let context = &mut Context::from_waker(&self.waker);
        // A client may close its side right after its requests, and is still owed the replies. With
        // `ForWorkers` the node is done, so only what this worker holds keeps the connection open.
        let lingers = match self.lingering {
            Lingering::No => false,
            Lingering::ForWorkers => self.is_input_due || !self.is_flushed,
            Lingering::Yes => true,
        };
        match socket::receive(&mut self.stream, context, buffer, bytes_max) {
            Err(error) if lingers && socket::is_end_of_input(&error) || self.has_requests_to_finish() => {
                self.has_input_ended = true;
                Ok(None)
            }
            received => Ok(received?),
        }
    }
}

impl From<io::Error> for End {
    fn from(error: io::Error) -> End {
        socket::refusal(&error).map_or(End::Closed, End::Refused)
    }
}
