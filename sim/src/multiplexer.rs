//! Connections that several tasks of a client use at once, as a multiplexing client library has them. Requests are
//! written without waiting for earlier replies, and replies are matched to requests by their order.
//!
//! A call that times out leaves the connection open, and its reply is dropped when it arrives. The server thus still
//! does the work that nobody waits for, which is what feeds a storm of retries.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::rc::{Rc, Weak};
use std::task::{Context, Poll, Waker, ready};

use bytes::{Buf, BytesMut};
use squall_clock::Nanos;
use squall_net::{Address, Host, Stream};
use squall_resp::{Value, decode, encode_command};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::client::{CallError, with_timeout};
use crate::history::{CONNECTION_CLOSED, History, PipelinePlace, TIMED_OUT};
use crate::testbed::{Testbed, TestbedHost};
use crate::workload::Workload;

/// The size of a read, and the size up to which requests are joined into one write.
const CHUNK_BYTES: usize = 16 << 10;

type SharedConnection = Rc<RefCell<Connection>>;
type Opener = dyn Fn(&Address) -> SharedConnection;

/// One connection to each node, opened on demand.
pub(crate) struct Multiplexer {
    connections: RefCell<BTreeMap<Address, SharedConnection>>,
    open: Box<Opener>,
}

/// What the callers share with the task that serves the socket.
#[derive(Default)]
struct Connection {
    /// The place that the next call gets when it is written.
    next_place: PipelinePlace,
    /// A call whose caller has given up is gone, and is never written.
    unsent: VecDeque<Weak<RefCell<Call>>>,
    /// One entry for each reply that the server owes.
    awaited: VecDeque<Weak<RefCell<Call>>>,
    bytes_received: usize,
    /// The sending side is closed, so further calls need another connection.
    is_half_closed: bool,
    /// Why the connection has ended, if it has.
    end: Option<String>,
    socket_task: Option<Waker>,
}

/// The requests of one operation. They stay together on the wire, so that no other request falls into a transaction.
#[derive(Default)]
struct Call {
    requests: BytesMut,
    request_count: usize,
    /// `None` as long as no byte of the requests can have left.
    place: Option<PipelinePlace>,
    replies: Vec<Value>,
    caller: Option<Waker>,
}

struct Socket<S> {
    stream: S,
    input: BytesMut,
    output: BytesMut,
    half_closes: bool,
}

impl Multiplexer {
    pub(crate) fn new(host: &impl TestbedHost, workload: &Workload, history: &History) -> Multiplexer {
        let host = host.clone();
        let history = history.clone();
        let Workload { database, half_close, .. } = *workload;
        let open = move |address: &Address| {
            let next_place = PipelinePlace { connection: history.count_connection(), position: 0 };
            let connection = Rc::new(RefCell::new(Connection { next_place, ..Connection::default() }));
            host.spawn(serve(host.clone(), address.clone(), database, half_close, Rc::clone(&connection)));
            connection
        };
        Multiplexer { connections: RefCell::default(), open: Box::new(open) }
    }

    /// Sends encoded requests to a node. Returns their replies, and their place on the connection.
    pub(crate) async fn call(
        &self,
        host: &impl Host,
        address: &Address,
        requests: BytesMut,
        request_count: usize,
        timeout: Nanos,
    ) -> Result<(Vec<Value>, PipelinePlace), CallError> {
        let connection = self.connection_to(address);
        let call = Rc::new(RefCell::new(Call { requests, request_count, ..Call::default() }));
        connection.borrow_mut().unsent.push_back(Rc::downgrade(&call));
        wake(&mut connection.borrow_mut().socket_task);
        let received_before = connection.borrow().bytes_received;
        let finished = poll_fn(|context| {
            let mut call = call.borrow_mut();
            if call.replies.len() == request_count || connection.borrow().end.is_some() {
                return Poll::Ready(());
            }
            call.caller = Some(context.waker().clone());
            Poll::Pending
        });
        with_timeout(host, timeout, finished).await;

        let Call { place, replies, .. } = call.take();
        if let Some(place) = place.filter(|_| replies.len() == request_count) {
            return Ok((replies, place));
        }
        let mut connection = connection.borrow_mut();
        // Without this, a client would stay for ever with a machine that has vanished.
        if connection.bytes_received == received_before {
            connection.close(TIMED_OUT);
        }
        let reason = connection.end.clone().unwrap_or_else(|| TIMED_OUT.to_owned());
        Err(if place.is_some() { CallError::Unanswered(reason) } else { CallError::NotSent(reason) })
    }

    pub(crate) fn is_connected(&self, address: &Address) -> bool {
        self.connections.borrow().get(address).is_some_and(|known| known.borrow().takes_calls())
    }

    fn connection_to(&self, address: &Address) -> SharedConnection {
        let mut connections = self.connections.borrow_mut();
        if let Some(connection) = connections.get(address).filter(|known| known.borrow().takes_calls()) {
            return Rc::clone(connection);
        }
        let connection = (self.open)(address);
        connections.insert(address.clone(), Rc::clone(&connection));
        connection
    }
}

impl Drop for Multiplexer {
    fn drop(&mut self) {
        for connection in self.connections.get_mut().values() {
            connection.borrow_mut().close(CONNECTION_CLOSED);
        }
    }
}

impl Connection {
    fn takes_calls(&self) -> bool {
        self.end.is_none() && !self.is_half_closed
    }

    /// Ends the connection and all its calls. The first reason stays.
    fn close(&mut self, reason: &str) {
        self.end.get_or_insert_with(|| reason.to_owned());
        for call in self.awaited.drain(..).chain(self.unsent.drain(..)).filter_map(|call| call.upgrade()) {
            wake(&mut call.borrow_mut().caller);
        }
        wake(&mut self.socket_task);
    }

    /// Moves waiting calls to `output`. From then on their outcome is unknown until their replies arrive.
    fn take_unsent(&mut self, output: &mut BytesMut) {
        while output.len() < CHUNK_BYTES
            && let Some(waiting) = self.unsent.pop_front()
        {
            let Some(call) = waiting.upgrade() else { continue };
            let mut call = call.borrow_mut();
            output.extend_from_slice(&call.requests);
            call.place = Some(self.next_place);
            self.next_place.position += 1;
            self.awaited.extend(std::iter::repeat_n(waiting, call.request_count));
        }
    }

    fn deliver(&mut self, reply: Value) -> Result<(), String> {
        let awaited = self.awaited.pop_front().ok_or("a reply without a request")?;
        if let Some(call) = awaited.upgrade() {
            let mut call = call.borrow_mut();
            call.replies.push(reply);
            wake(&mut call.caller);
        }
        Ok(())
    }
}

fn wake(waker: &mut Option<Waker>) {
    if let Some(waker) = waker.take() {
        waker.wake();
    }
}

/// Connects, and then moves requests and replies until the socket fails or the callers close the connection.
async fn serve(
    host: impl TestbedHost,
    address: Address,
    database: u32,
    half_closes: bool,
    connection: SharedConnection,
) {
    let mut work = pin!(async {
        let stream = host.connect_without_limit(&address).await.map_err(|error| error.to_string())?;
        let mut socket = Socket { stream, input: BytesMut::new(), output: BytesMut::new(), half_closes };
        if let Some(user) = host.world().login() {
            socket.prepare(&["AUTH", &user, &user]).await?;
        }
        if database != 0 {
            socket.prepare(&["SELECT", &database.to_string()]).await?;
        }
        poll_fn(|context| socket.poll_exchange(&mut connection.borrow_mut(), context)).await
    });
    let ended = poll_fn(|context| {
        if connection.borrow().end.is_some() {
            return Poll::Ready(Ok(()));
        }
        connection.borrow_mut().socket_task = Some(context.waker().clone());
        work.as_mut().poll(context)
    });
    if let Err(reason) = ended.await {
        connection.borrow_mut().close(&reason);
    }
}

impl<S: Stream> Socket<S> {
    /// No request may run in another database or as another user, so calls are written only after this has succeeded.
    async fn prepare(&mut self, words: &[&str]) -> Result<(), String> {
        encode_command(&mut self.output, words.iter().map(|word| word.as_bytes()));
        self.stream.write_all_buf(&mut self.output).await.map_err(|error| error.to_string())?;
        loop {
            match self.next_reply()? {
                Some(Value::Error(error)) => return Err(error),
                Some(_) => return Ok(()),
                None => poll_fn(|context| self.poll_read(context)).await?,
            };
        }
    }

    /// Reads and writes at the same time. A client that only wrote would deadlock with a server whose output is full.
    fn poll_exchange(
        &mut self,
        connection: &mut Connection,
        context: &mut Context<'_>,
    ) -> Poll<Result<(), String>> {
        // Reading comes first, so that a failing write does not discard the replies that have arrived.
        while let Poll::Ready(count) = self.poll_read(context)? {
            connection.bytes_received += count;
            while let Some(reply) = self.next_reply()? {
                connection.deliver(reply)?;
            }
        }
        ready!(self.poll_write(connection, context)).map_err(|error| error.to_string())?;
        if connection.is_half_closed && connection.awaited.is_empty() {
            return Poll::Ready(Ok(()));
        }
        Poll::Pending
    }

    fn poll_write(
        &mut self,
        connection: &mut Connection,
        context: &mut Context<'_>,
    ) -> Poll<std::io::Result<()>> {
        connection.take_unsent(&mut self.output);
        while !self.output.is_empty() {
            let written = ready!(Pin::new(&mut self.stream).poll_write(context, &self.output))?;
            self.output.advance(written);
            connection.take_unsent(&mut self.output);
        }
        if self.half_closes && !connection.is_half_closed {
            ready!(Pin::new(&mut self.stream).poll_shutdown(context))?;
            connection.is_half_closed = true;
        }
        Poll::Ready(Ok(()))
    }

    fn poll_read(&mut self, context: &mut Context<'_>) -> Poll<Result<usize, String>> {
        self.input.reserve(CHUNK_BYTES);
        Poll::Ready(match ready!(pin!(self.stream.read_buf(&mut self.input)).poll(context)) {
            Ok(0) => Err(CONNECTION_CLOSED.to_owned()),
            Ok(count) => Ok(count),
            Err(error) => Err(error.to_string()),
        })
    }

    fn next_reply(&mut self) -> Result<Option<Value>, String> {
        let decoded = decode(&self.input).map_err(|error| format!("not a reply: {error}"))?;
        let Some((reply, length)) = decoded else { return Ok(None) };
        self.input.advance(length);
        Ok(Some(reply))
    }
}
