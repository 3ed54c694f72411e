//! The task of one connection: a client's, or a link. One poll reads and gives the bytes to the node. The next poll
//! writes the output, after the other connections with input have had their turn. A batch of requests therefore takes
//! two system calls and no other task. Output of other turns is announced with a notification.
//!
//! Clients on a worker (`io-threads`) are served by `workers/connection.rs`, since their input and output travel in
//! batches. Here the socket takes output straight from the node, without a copy, as links and replicas need it. Both
//! read and write through [`crate::socket`].

use std::future::Future;
use std::io::{self, IoSlice};
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::BytesMut;
use squall_clock::Now;
use squall_net::{Host, Stream};
use squall_node::{ClientId, Lingering, LinkId, Node, long_input};

use crate::driver::Driver;
use crate::notify::Notify;
use crate::socket::{self, BUFFERED_INPUT_BYTES_MAX, Sent, Unsent};
use crate::watchdog::SharedWriter;

/// The most that one read takes. A connection with more input waits until the others have had their turn.
const READ_BYTES_MAX: usize = 32 * 1024;
/// The same within one argument, where the input is only copied.
const LONG_READ_BYTES_MAX: usize = 512 * 1024;

/// If a request has caused more than this many effects, its reply leaves before the output of other connections.
const AUDIENCE_MAX: usize = 64;

/// What the connection is.
#[derive(Clone, Copy)]
pub(crate) enum ConnectionKind {
    Client(ClientId),
    Link(LinkId),
}

/// The task of one connection.
pub(crate) struct Connection<H: Host, S: Stream> {
    driver: Rc<Driver<H>>,
    kind: ConnectionKind,
    notify: Rc<Notify>,
    stream: S,
    /// Input that the node has not taken yet. It needs no memory while it is empty.
    buffered_input: BytesMut,
    /// How many bytes are missing of a long argument at its end.
    wanted_bytes: usize,
    /// Whether the node accepts input.
    accepts_input: bool,
    /// Whether output may be waiting.
    has_output: bool,
    /// Whether the node knows that the client has sent all that it will.
    has_reported_end: bool,
    /// Whether the node knows the names in the peer's certificate, or there is none.
    is_certificate_known: bool,
    /// Set if a watchdog may write to this connection as well.
    shared_writer: Option<Arc<SharedWriter>>,
}

/// When output is sent.
#[derive(Clone, Copy, PartialEq, Eq)]
enum SendWhen {
    Now,
    /// When all connections with input have had their turn. A peer with many connections then finds all replies at
    /// once, and is woken once. Waking it is what takes longest.
    AfterOthers,
}

/// Why a poll of a connection ends.
enum Interrupt {
    /// Nothing to do until the stream or a notification wakes the task.
    Idle,
    Ended(io::Error),
}

impl Interrupt {
    #[cold]
    fn closed_by_node() -> Interrupt {
        Interrupt::Ended(io::Error::other("closed by this server"))
    }
}

impl From<io::Error> for Interrupt {
    fn from(error: io::Error) -> Interrupt {
        Interrupt::Ended(error)
    }
}

impl<H: Host, S: Stream> Connection<H, S> {
    pub fn new(
        driver: Rc<Driver<H>>,
        kind: ConnectionKind,
        notify: Rc<Notify>,
        stream: S,
    ) -> Connection<H, S> {
        let shared_writer = match kind {
            ConnectionKind::Link(id) => {
                // The node may have entered its group since the start.
                if matches!(id, LinkId::Member(_)) {
                    crate::watchdog::start(&driver);
                }
                driver.watchdogs.share_writer(id, &stream)
            }
            ConnectionKind::Client(_) => None,
        };
        Connection {
            driver,
            kind,
            notify,
            stream,
            buffered_input: BytesMut::new(),
            wanted_bytes: 0,
            accepts_input: true,
            has_output: true,
            has_reported_end: false,
            is_certificate_known: false,
            shared_writer,
        }
    }

    /// The same, for a client that another thread has served until now.
    pub fn with_earlier_input(self, input: BytesMut) -> Connection<H, S> {
        // An empty buffer may still hold memory.
        let buffered_input = if input.is_empty() { BytesMut::new() } else { input };
        Connection { buffered_input, is_certificate_known: true, ..self }
    }

    fn serve(&mut self, cx: &mut Context<'_>) -> Result<(), Interrupt> {
        self.notify.register(cx);
        if self.driver.is_paused() {
            self.driver.notify_after_pause(&self.notify);
            return Err(Interrupt::Idle);
        }
        if self.notify.take_notification() || self.has_output {
            if self.buffered_input.is_empty() {
                self.send_without_input(cx)?;
            } else {
                self.exchange_buffered(cx, SendWhen::Now)?;
            }
        }
        loop {
            let had_output = self.has_output;
            if self.read(cx)? {
                // The read was as large as allowed, so the other connections are next.
                self.yield_to_others(cx);
                return Ok(());
            }
            if self.has_output && !had_output {
                // The output is sent by the scheduled poll, before a read that may find the end of the connection.
                return Ok(());
            }
        }
    }

    /// Schedules another poll, after the other tasks.
    fn yield_to_others(&self, cx: &mut Context<'_>) {
        let _ = pin!(self.driver.host.yield_now()).poll(cx);
    }

    /// Reads once and handles the input. Returns whether the read was as large as allowed.
    fn read(&mut self, cx: &mut Context<'_>) -> Result<bool, Interrupt> {
        // Not reading makes TCP slow down a client that has to wait. A blocked client is read nevertheless,
        // since it may wait for ever and its disconnect would go unnoticed.
        if self.has_input_backlog() && !self.kind.reads_ahead(&self.driver.node()) {
            return Err(Interrupt::Idle);
        }
        let driver = self.driver.clone();
        let mut scratch = driver.read_buffer.borrow_mut();
        // The rest of a long argument goes straight to the room that was reserved for it.
        let room = self.buffered_input.capacity() - self.buffered_input.len();
        let (buffer, bytes_max) = match self.wanted_bytes.min(room) {
            wanted @ 1.. => (&mut self.buffered_input, wanted.min(LONG_READ_BYTES_MAX)),
            _ => {
                scratch.reserve(READ_BYTES_MAX);
                (&mut *scratch, READ_BYTES_MAX)
            }
        };
        let count = match socket::receive(&mut self.stream, cx, buffer, bytes_max) {
            // A lingering client has closed only its sending side, and is still owed replies.
            Err(error) if socket::is_end_of_input(&error) && self.linger() => None,
            Err(_) if self.outlasts_failed_read() && self.linger() => None,
            received => received?,
        };
        let count = count.ok_or(Interrupt::Idle)?;
        self.wanted_bytes = self.wanted_bytes.saturating_sub(count);
        // The certificate can log the client in. Reporting it a second time would undo a later AUTH.
        if !self.is_certificate_known {
            self.report_certificate();
        }
        // After a full read, the connection yields until the other sockets have been looked at. `AfterOthers` would wake
        // it sooner, and one client with a long pipeline could then starve the others. So it sends its replies now.
        let sending = if count == bytes_max { SendWhen::Now } else { SendWhen::AfterOthers };
        // If no earlier input has to come first, the node reads the shared buffer, which saves a copy.
        if self.accepts_input && self.buffered_input.is_empty() {
            let outcome = self.exchange(cx, &mut scratch, sending);
            if !scratch.is_empty() {
                self.buffer(BytesMut::from(&scratch[..]));
                scratch.clear();
            }
            outcome?;
        } else {
            self.buffered_input.extend_from_slice(&scratch);
            scratch.clear();
            // The node sees the backlog of a blocked client too, so that it can apply its query buffer limit.
            if self.accepts_input || self.has_input_backlog() && self.kind.reads_ahead(&driver.node()) {
                self.exchange_buffered(cx, sending)?;
            }
        }
        Ok(count == bytes_max)
    }

    /// Handles the end of the input. Returns whether the connection stays for the requests and replies that are left.
    #[cold]
    fn linger(&mut self) -> bool {
        let ConnectionKind::Client(id) = self.kind else { return false };
        // The reply gate can have room again before it wakes the client, whose input then still waits here.
        let has_due_input =
            !self.accepts_input && !self.buffered_input.is_empty() && self.driver.node().wants_input(id);
        let lingers = match self.driver.inspect(|node| node.lingering(id)) {
            Lingering::No => false,
            // TLS may still hold the end of the last reply.
            Lingering::ForWorkers => self.has_output || has_due_input,
            Lingering::Yes => true,
        };
        if lingers && !std::mem::replace(&mut self.has_reported_end, true) {
            self.driver.turn(|node, now| node.client_input_ended(id, now));
        }
        lingers
    }

    /// Whether the connection stays for its remaining requests, although it has broken.
    #[cold]
    fn outlasts_failed_read(&self) -> bool {
        let has_waiting_input = !self.accepts_input && !self.buffered_input.is_empty();
        self.driver.inspect(|node| self.kind.has_requests_to_finish(node, has_waiting_input))
    }

    fn has_input_backlog(&self) -> bool {
        !self.accepts_input && self.buffered_input.len() >= BUFFERED_INPUT_BYTES_MAX
    }

    /// Gives the node the names in the client's certificate, before the first request.
    fn report_certificate(&mut self) {
        self.is_certificate_known = true;
        if let (ConnectionKind::Client(id), Some(names)) = (self.kind, self.stream.certified_names()) {
            let common_name = names.common_name.as_deref();
            self.driver.turn(|node, now| node.client_certified(id, common_name, &names.uris, now));
        }
    }

    fn exchange_buffered(&mut self, cx: &mut Context<'_>, sending: SendWhen) -> Result<(), Interrupt> {
        let mut input = std::mem::take(&mut self.buffered_input);
        let outcome = self.exchange(cx, &mut input, sending);
        if !input.is_empty() {
            self.buffer(input);
        }
        outcome
    }

    /// Keeps input that could not be used yet, in one allocation that also has room for the announced rest.
    fn buffer(&mut self, mut input: BytesMut) {
        let wanted = self.kind.bytes_wanted(&self.driver.node(), input.len());
        input.reserve(long_input::room_for(input.len(), wanted, READ_BYTES_MAX));
        self.buffered_input = input;
        self.wanted_bytes = if wanted >= READ_BYTES_MAX || self.wanted_bytes > 0 { wanted } else { 0 };
    }

    /// Gives `input` to the node and sends the output, and repeats that while sending makes room for more input.
    /// `input` is not empty.
    fn exchange(
        &mut self,
        cx: &mut Context<'_>,
        input: &mut BytesMut,
        sending: SendWhen,
    ) -> Result<(), Interrupt> {
        let driver = self.driver.clone();
        let (mut node, now) = driver.begin_turn();
        loop {
            driver.timer.invalidate();
            self.kind.data(&mut node, input, now);
            let waited = self.finish_turn(cx, &mut node, now, !input.is_empty(), sending)?;
            // Input that had to wait is offered again once the node accepts it. It has already left the
            // socket, so no read would bring the task back to it.
            if !(waited && self.accepts_input) {
                return Ok(());
            }
            // The other connections come first. `has_output` makes the next poll resume this exchange.
            if sending == SendWhen::AfterOthers {
                self.has_output = true;
                cx.waker().wake_by_ref();
                return Ok(());
            }
        }
    }

    /// Sends the output of earlier turns. No command runs, so the cost of reading the clock is saved.
    fn send_without_input(&mut self, cx: &mut Context<'_>) -> Result<(), Interrupt> {
        let driver = self.driver.clone();
        let (mut node, now) = driver.continue_turn();
        self.finish_turn(cx, &mut node, now, false, SendWhen::Now)?;
        Ok(())
    }

    /// Performs the node's effects, and sends the output or schedules that. Returns whether input is left that the
    /// node did not accept before the output was sent.
    #[inline(always)]
    fn finish_turn(
        &mut self,
        cx: &mut Context<'_>,
        node: &mut Node,
        now: Now,
        has_input_left: bool,
        sending: SendWhen,
    ) -> Result<bool, Interrupt> {
        let woken = self.driver.perform_effects(node, now);
        // Who publishes to thousands does not wait until all of them have the message.
        let sending = if woken > AUDIENCE_MAX { SendWhen::Now } else { sending };
        self.check_open()?;
        // A request has begun a pause, in which no reply may leave. The poll after the pause sends the
        // output and offers the remaining input.
        if self.driver.is_paused() {
            self.has_output = true;
            self.accepts_input = false;
            self.driver.notify_after_pause(&self.notify);
            return Err(Interrupt::Idle);
        }
        let waited = has_input_left && !self.kind.wants_input(node);
        let sent = match sending {
            SendWhen::Now => match self.send_exclusively(cx, node, now) {
                Err(_) if self.kind.has_requests_to_finish(node, waited) => {
                    NodeOutput { kind: self.kind, node, now, is_drained: false }.discard();
                    Ok(false)
                }
                sent => sent,
            },
            SendWhen::AfterOthers => Ok(self.schedule_send(cx, node)),
        };
        self.driver.end_turn(node, now);
        self.has_output = sent?;
        self.check_open()?;
        self.accepts_input = self.kind.wants_input(node);
        Ok(waited)
    }

    /// Schedules a poll after those that are already due, if there is output. Returns whether there is.
    fn schedule_send(&self, cx: &Context<'_>, node: &Node) -> bool {
        let has_output = self.kind.has_output(node);
        if has_output {
            cx.waker().wake_by_ref();
        }
        has_output
    }

    /// Sends output while no watchdog writes.
    #[inline]
    fn send_exclusively(
        &mut self,
        cx: &mut Context<'_>,
        node: &mut Node,
        now: Now,
    ) -> Result<bool, Interrupt> {
        let Some(shared_writer) = self.shared_writer.clone() else { return self.send(cx, node, now) };
        let mut writer = shared_writer.lock();
        let sent = self.send(cx, node, now);
        let is_stranger = matches!(self.kind, ConnectionKind::Link(id) if !node.may_show_life(id));
        writer.is_mid_message = !matches!(sent, Ok(false)) || is_stranger;
        sent
    }

    /// Sends output until there is none, the turn is used up, or the socket is full. Returns whether some may be left.
    fn send(&mut self, cx: &mut Context<'_>, node: &mut Node, now: Now) -> Result<bool, Interrupt> {
        let mut output = NodeOutput { kind: self.kind, node, now, is_drained: false };
        let sent = socket::send(&mut self.stream, cx, &mut output);
        // Output for another server can move the node's deadline, whereas the last reply to an ordinary
        // client cannot.
        if !output.is_drained {
            self.driver.timer.invalidate();
        }
        let sent = sent?;
        if sent == Sent::TurnIsOver {
            self.yield_to_others(cx);
        }
        Ok(sent != Sent::All)
    }

    /// The node may have closed the connection.
    #[inline(always)]
    fn check_open(&self) -> Result<(), Interrupt> {
        if self.notify.is_closed() { Err(Interrupt::closed_by_node()) } else { Ok(()) }
    }
}

impl<H: Host, S: Stream> Future for Connection<H, S> {
    type Output = ();

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        let connection = self.get_mut();
        match connection.serve(cx) {
            Ok(()) | Err(Interrupt::Idle) => Poll::Pending,
            Err(Interrupt::Ended(error)) => {
                let (driver, kind) = (&connection.driver, connection.kind);
                if let (ConnectionKind::Client(id), Some(reason)) = (kind, socket::refusal(&error)) {
                    driver.turn(|node, now| node.client_refused(id, &reason, now));
                }
                if let ConnectionKind::Link(_) = kind
                    && let Some(line) = driver.failed_handshakes.of_incoming(
                        &connection.stream.peer(),
                        &error,
                        driver.host.now().mono,
                    )
                {
                    crate::tls::warn(driver, &line);
                }
                // The kind of an error tells the cluster why a connection was not opened, and this one was.
                driver.connection_closed(kind, &io::Error::other(error));
                Poll::Ready(())
            }
        }
    }
}

impl ConnectionKind {
    #[inline]
    fn data(self, node: &mut Node, input: &mut BytesMut, now: Now) {
        match self {
            ConnectionKind::Client(id) => node.client_data(id, input, now),
            ConnectionKind::Link(id) => node.link_data(id, input, now),
        }
    }

    fn bytes_wanted(self, node: &Node, input_len: usize) -> usize {
        match self {
            ConnectionKind::Client(id) => node.bytes_wanted(id),
            ConnectionKind::Link(id) => node.link_bytes_wanted(id, input_len),
        }
    }

    #[inline]
    fn wants_input(self, node: &Node) -> bool {
        match self {
            ConnectionKind::Client(id) => node.wants_input(id),
            ConnectionKind::Link(id) => node.link_wants_input(id),
        }
    }

    /// Whether requests have arrived that must run even if the connection breaks. Otherwise:
    ///
    /// 1. A client sends a pipeline of writes, and closes its socket.
    /// 2. The first writes are answered while the others wait, as for room in the proxy's window.
    /// 3. The client's kernel answers those replies with a reset, and the other writes are dropped. Redis would have
    ///    executed all that it had read before it sent anything.
    #[cold]
    fn has_requests_to_finish(self, node: &Node, has_waiting_input: bool) -> bool {
        let ConnectionKind::Client(id) = self else { return false };
        (has_waiting_input || node.is_forwarding(id)) && node.lingering(id) != Lingering::No
    }

    fn reads_ahead(self, node: &Node) -> bool {
        matches!(self, ConnectionKind::Client(id) if node.reads_ahead(id))
    }

    #[inline]
    fn has_output(self, node: &Node) -> bool {
        match self {
            ConnectionKind::Client(id) => node.has_output(id),
            ConnectionKind::Link(id) => node.link_output_slices(id, &mut [IoSlice::new(&[])]) > 0,
        }
    }

    #[inline]
    fn output_slices<'a>(self, node: &'a Node, slices: &mut [IoSlice<'a>]) -> usize {
        match self {
            ConnectionKind::Client(id) => node.output_slices(id, slices),
            ConnectionKind::Link(id) => node.link_output_slices(id, slices),
        }
    }
}

/// What the node has for one connection.
struct NodeOutput<'n> {
    kind: ConnectionKind,
    node: &'n mut Node,
    now: Now,
    /// The last reply of an ordinary client has been written.
    is_drained: bool,
}

impl NodeOutput<'_> {
    /// Drops the output that is ready, because nobody can receive it any more.
    #[cold]
    fn discard(&mut self) {
        loop {
            let mut first = [IoSlice::new(&[])];
            if self.slices(&mut first) == 0 {
                return;
            }
            let count = first[0].len();
            self.advance(count);
        }
    }
}

impl Unsent for NodeOutput<'_> {
    #[inline]
    fn slices<'a>(&'a self, slices: &mut [IoSlice<'a>]) -> usize {
        self.kind.output_slices(self.node, slices)
    }

    fn is_drained(&self) -> bool {
        self.is_drained
    }

    #[inline]
    fn advance(&mut self, count: usize) {
        match self.kind {
            ConnectionKind::Client(id) => self.is_drained = self.node.output_written(id, count, self.now),
            ConnectionKind::Link(id) => self.node.link_output_written(id, count, self.now),
        }
    }
}
