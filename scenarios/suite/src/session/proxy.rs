//! Carries one connection of the suite to the server, request by request. The current run records each request, and may
//! hold it or cut the connection.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::ops::Range;
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::task::Poll;

use bytes::BytesMut;
use squall_analysis::traffic::Access;
use squall_clock::Nanos;
use squall_resp::{Value, decode, encode_command};
use squall_sim::SimStream;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};

use super::injection::Cut;
use super::inspector::{Words, words};
use super::run::Run;
use super::shared::Shared;
use super::wire::{Batch, Splitter};
use crate::command::{assign_replies, elements};
use crate::recording::{Label, Request};

/// Each request takes at least this long. Reading the data after it takes less, so that a test sees the same times
/// whether or not its data is watched.
const REQUEST_TIME: Nanos = Nanos::from_micros(100);
const READ_BYTES: usize = 16 << 10;
/// While a client's request blocks, no more than this is read of its next ones.
const WAITING_BYTES_MAX: usize = 1 << 20;

/// What a run can do to a connection.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Signal {
    Reset,
    /// Closes it as a server does that shuts down. Unlike after a reset, one sees whether the client takes notice.
    HangUp,
}

/// Why a connection ends.
enum Ending {
    Closed,
    Signalled(Signal),
}

struct Connection {
    shared: Rc<Shared>,
    number: usize,
    client: SimStream,
    server: SimStream,
    signals: UnboundedReceiver<Signal>,
    requests: Splitter,
    from_server: BytesMut,
    to_client: BytesMut,
    is_resp3: bool,
    has_subscribed: bool,
    /// After CLIENT REPLY, one cannot tell which commands get a reply.
    skips_replies: bool,
    /// The last HELLO and the last AUTH, by their names. A connection to the second server begins with them.
    logins: BTreeMap<&'static str, Words>,
    detour: Option<Detour>,
}

/// The connection to the second server. Each repetition gets a new one, and so inherits no WATCH from the last.
struct Detour {
    repetition: usize,
    database: u32,
    server: SimStream,
    from_server: BytesMut,
}

pub(super) async fn serve(shared: Rc<Shared>, client: SimStream) {
    let Ok(server) = shared.stage.host.connect_unlimited(&shared.stage.node).await else {
        return client.abort();
    };
    let (sender, signals) = unbounded_channel();
    let number = shared.add_connection(sender);
    let mut connection = Connection {
        requests: Splitter::default(),
        shared: Rc::clone(&shared),
        number,
        client,
        server,
        signals,
        from_server: BytesMut::new(),
        to_client: BytesMut::new(),
        is_resp3: false,
        has_subscribed: false,
        skips_replies: false,
        logins: BTreeMap::new(),
        detour: None,
    };
    let Err(ending) = connection.carry().await;
    let Connection { mut client, server, mut signals, detour, .. } = connection;
    drop((server, detour));
    match ending {
        Ending::Closed => {}
        Ending::Signalled(Signal::Reset) => client.abort(),
        Ending::Signalled(Signal::HangUp) => {
            let _ = client.shutdown().await;
            // A client that reads the end closes its side, or writes something and fails.
            let mut buffer = BytesMut::new();
            poll_fn(|context| match signals.poll_recv(context) {
                Poll::Ready(_) => Poll::Ready(()),
                Poll::Pending => poll_fill(&mut client, &mut buffer, context).map(drop),
            })
            .await;
        }
    }
    shared.remove_connection(number);
}

/// Reads more bytes.
fn poll_fill(
    stream: &mut (impl AsyncRead + Unpin),
    buffer: &mut BytesMut,
    context: &mut std::task::Context<'_>,
) -> Poll<Result<(), Ending>> {
    buffer.reserve(READ_BYTES);
    let read: Pin<&mut _> = pin!(stream.read_buf(buffer));
    read.poll(context).map(|read| if matches!(read, Ok(1..)) { Ok(()) } else { Err(Ending::Closed) })
}

fn encoded<'a>(commands: impl Iterator<Item = &'a Words>) -> BytesMut {
    let mut bytes = BytesMut::new();
    for command in commands {
        encode_command(&mut bytes, command.iter().map(|word| &word[..]));
    }
    bytes
}

impl Connection {
    async fn carry(&mut self) -> Result<std::convert::Infallible, Ending> {
        loop {
            match self.requests.next() {
                Ok(Some(batch)) => self.handle(batch).await?,
                Ok(None) => {
                    self.receive(true).await?;
                    self.take_replies(0)?;
                    self.flush().await?;
                }
                Err(complaint) => {
                    self.to_client.extend([b"-ERR ", &complaint[..], b"\r\n"].concat());
                    self.flush().await?;
                    return Err(Ending::Closed);
                }
            }
        }
    }

    /// Waits for a signal, or for bytes of either end.
    async fn receive(&mut self, hears_client: bool) -> Result<(), Ending> {
        poll_fn(|context| {
            if let Poll::Ready(signal) = self.signals.poll_recv(context) {
                return Poll::Ready(Err(Ending::Signalled(signal.unwrap_or(Signal::Reset))));
            }
            match poll_fill(&mut self.server, &mut self.from_server, context) {
                Poll::Pending if hears_client => {
                    poll_fill(&mut self.client, &mut self.requests.input, context)
                }
                result => result,
            }
        })
        .await
    }

    async fn flush(&mut self) -> Result<(), Ending> {
        self.client.write_all(&self.to_client.split()).await.map_err(|_| Ending::Closed)
    }

    async fn handle(&mut self, batch: Batch) -> Result<(), Ending> {
        let Batch { origin, database, commands, bytes } = batch;
        let world = self.shared.stage.host.world().clone();
        let mut request = Request {
            origin,
            connection: self.number,
            database,
            is_resp3: self.is_resp3,
            commands,
            changes: Vec::new(),
            sent: world.now(),
            answered: None,
            label: Label::default(),
            is_during_body: false,
            is_hit: false,
        };
        self.note_modes(&request);
        // AUTH, PING and the like get no faults. Their number depends on when a client reconnects.
        let is_greeting = request.commands.iter().all(|command| !command.is_recorded());
        // What an earlier repetition still sends goes to the first server, where it disturbs nothing.
        let number = request.origin.repetition.filter(|_| !is_greeting);
        let is_sender = |run: &Rc<Run>| run.repetition.as_ref().map(|it| it.number) == number;
        if let Some((run, number)) = self.shared.current_repetition().filter(is_sender).zip(number) {
            self.handle_in_repetition(&run, number, request, &bytes).await?;
            return self.flush().await;
        }
        match self.shared.current_run() {
            Some(run) if !is_greeting && !run.is_paused.get() => {
                self.handle_in(&run, request, &bytes).await?
            }
            Some(_) => self.exchange(&mut request, &bytes).await?,
            None => {
                self.shared.note_outside_of_runs(&request);
                self.exchange(&mut request, &bytes).await?;
            }
        }
        self.flush().await
    }

    fn note_modes(&mut self, request: &Request) {
        for command in &request.commands {
            if command.name == "hello" && command.words.len() > 1 {
                self.is_resp3 = command.words[1] == "3";
            }
            if matches!(command.name, "hello" | "auth") {
                self.logins.insert(command.name, command.words.clone());
            }
            self.has_subscribed |= command.access == Access::Subscribe;
            self.skips_replies |= command.name == "client|reply" && !command.has_option("ON");
        }
    }

    async fn handle_in_repetition(
        &mut self,
        run: &Run,
        repetition: usize,
        request: Request,
        bytes: &[u8],
    ) -> Result<(), Ending> {
        let database = request.database;
        let known = self.detour.take().filter(|it| it.repetition == repetition && it.database == database);
        let is_new = known.is_none();
        let mut detour = match known {
            Some(detour) => detour,
            None => {
                let server = self.shared.stage.host.connect_unlimited(run.node()).await;
                let server = server.map_err(|_| Ending::Closed)?;
                Detour { repetition, database, server, from_server: BytesMut::new() }
            }
        };
        self.swap_servers(&mut detour);
        if is_new {
            self.log_in(database).await?;
        }
        self.handle_in(run, request, bytes).await?;
        self.swap_servers(&mut detour);
        self.detour = Some(detour);
        Ok(())
    }

    fn swap_servers(&mut self, detour: &mut Detour) {
        std::mem::swap(&mut self.server, &mut detour.server);
        std::mem::swap(&mut self.from_server, &mut detour.from_server);
    }

    /// Gives a new connection to a server the state that the client expects. The client gets none of the replies.
    async fn log_in(&mut self, database: u32) -> Result<(), Ending> {
        let select = words(&[b"SELECT", database.to_string().as_bytes()]);
        let bytes = encoded(self.logins.values().chain([&select]));
        self.server.write_all(&bytes).await.map_err(|_| Ending::Closed)?;
        let mut replies_left = self.logins.len() + 1;
        while replies_left > 0 {
            match decode(&self.from_server).map_err(|_| Ending::Closed)? {
                Some((_, len)) => {
                    drop(self.from_server.split_to(len));
                    replies_left -= 1;
                }
                None => self.receive(false).await?,
            }
        }
        Ok(())
    }

    async fn handle_in(&mut self, run: &Run, mut request: Request, bytes: &[u8]) -> Result<(), Ending> {
        let _activity = run.activity(!request.blocks());
        run.label(&mut request);
        let gap = run.gap_in(&request);
        if let Some(gap) = gap {
            let mut inspector = run.inspector().lock().await;
            self.exchange_part(&mut request, 0..gap).await?;
            inspector.note_writes(&request.commands[..gap]);
        }
        let cut = run.before_request(&mut request).await;
        run.witness(&request.label).await;
        let world = self.shared.stage.host.world().clone();
        request.sent = world.now();
        // The server gets one request at a time, so that each change of the data has one cause. A request that blocks
        // has to let the others pass.
        let mut turn = Some(run.inspector().lock().await);
        let ticket = run.begin_request(&request, turn.as_mut().expect("it has just been taken")).await;
        if cut == Some(Cut::BeforeRequest) {
            return Err(Ending::Signalled(Signal::Reset));
        }
        turn.take_if(|_| request.blocks());
        match gap.map(|gap| gap..request.commands.len()) {
            Some(rest) => self.exchange_part(&mut request, rest).await?,
            None => self.exchange(&mut request, bytes).await?,
        }
        let mut inspector = match turn {
            Some(inspector) => inspector,
            None => run.inspector().lock().await,
        };
        let sent = request.sent;
        let label = request.label.clone();
        let has_effect = run.finish_request(ticket, request, &mut inspector).await;
        drop(inspector);
        // A request without effect has met a missing script. The client repeats it, and the fault waits for that.
        if has_effect && cut == Some(Cut::BeforeReply) {
            run.note_injection();
            return Err(Ending::Signalled(Signal::Reset));
        }
        if has_effect {
            run.after_request(&label).await;
        }
        world.sleep_until(sent + REQUEST_TIME).await;
        Ok(())
    }

    /// Sends the request, and waits for its replies. They stay in `to_client`.
    async fn exchange(&mut self, request: &mut Request, bytes: &[u8]) -> Result<(), Ending> {
        self.server.write_all(bytes).await.map_err(|_| Ending::Closed)?;
        let expected = request.commands.iter().filter(|it| it.expects_reply() && !self.skips_replies).count();
        let mut replies = Vec::new();
        while replies.len() < expected {
            // The server has to learn that a blocked client is gone. Any other request is executed all the same.
            self.receive(request.blocks() && self.requests.input.len() < WAITING_BYTES_MAX).await?;
            replies.extend(self.take_replies(expected - replies.len())?);
        }
        assign_replies(&mut request.commands, replies);
        request.answered = Some(self.shared.stage.host.world().now());
        Ok(())
    }

    /// Does the same for some commands of a pipeline. The range must not cut a transaction.
    async fn exchange_part(&mut self, request: &mut Request, range: Range<usize>) -> Result<(), Ending> {
        let mut part = Request { commands: request.commands[range.clone()].to_vec(), ..request.clone() };
        let bytes = encoded(part.commands.iter().map(|command| &command.words));
        self.exchange(&mut part, &bytes).await?;
        request.commands[range].clone_from_slice(&part.commands);
        request.answered = part.answered;
        Ok(())
    }

    /// Moves what the server has sent to `to_client`, and returns up to `wanted` replies among it.
    fn take_replies(&mut self, wanted: usize) -> Result<Vec<Value>, Ending> {
        let mut replies = Vec::new();
        while let Some((value, len)) = decode(&self.from_server).map_err(|_| Ending::Closed)? {
            self.to_client.extend_from_slice(&self.from_server.split_to(len));
            match self.push_kind(&value) {
                // `message`, `pmessage` and `smessage` deliver data. Other pushes, such as confirmations, are only
                // passed on.
                Some(kind) if kind.ends_with(b"message") => {
                    self.shared.current_run().iter().for_each(|run| run.note_delivery(self.number));
                }
                None if replies.len() < wanted => replies.push(value),
                _ => {}
            }
        }
        Ok(replies)
    }

    /// The first word of a value that the server has sent by itself. In RESP2, these are ordinary arrays.
    fn push_kind<'a>(&self, value: &'a Value) -> Option<&'a [u8]> {
        let first = match elements(value).first() {
            Some(Value::Bulk(word)) => &word[..],
            _ => &[],
        };
        let is_of_channels = first.ends_with(b"message") || first.ends_with(b"subscribe");
        let is_push =
            matches!(value, Value::Push(_)) || self.has_subscribed && !self.is_resp3 && is_of_channels;
        is_push.then_some(first)
    }
}
