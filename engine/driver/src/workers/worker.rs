//! A worker: reads from and writes to the connections of some clients, on a thread of its own.
//!
//! A worker fills a batch before it hands it over: while its sockets give input, it goes on reading. The command thread then
//! gets many requests with one wake-up, which is what makes them cheap there.

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::rc::Rc;
use std::task::Poll;

use foldhash::fast::FixedState;
use hashbrown::HashMap;
use squall_net::Host;
use squall_node::{Borrower, ClientId};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender};

use super::batch::{Batch, ToCommands, ToWorker, Transfer};
use super::connection::{Connection, End};
use super::utilization::Meter;
use crate::notify::Notify;

/// The most clients in one batch. Without a limit, the command thread would be idle while a worker reads thousands of
/// sockets, and the first of those clients would wait for the last.
const BATCH_ENTRIES_MAX: usize = 64;
/// Messages that are handled before the connections have their turn.
const MESSAGES_PER_TURN: usize = 16;

struct Worker<H: Host> {
    host: H,
    number: usize,
    commands: UnboundedSender<ToCommands>,
    connections: RefCell<HashMap<ClientId, Rc<Place<H>>, FixedState>>,
    /// The batch that is being filled.
    batch: RefCell<Box<Batch>>,
    /// How many entries there were in all batches.
    submitted: Cell<u64>,
    /// Notified of the first entry of a batch.
    is_filling: Notify,
    /// The command thread is gone.
    is_over: Cell<bool>,
    /// Batches that have come back.
    #[allow(clippy::vec_box, reason = "a batch travels by its pointer")]
    spare_batches: RefCell<Vec<Box<Batch>>>,
    borrower: RefCell<Borrower>,
}

/// Shared by the connection's task and the worker's. Empty when the connection has left.
type Place<H> = RefCell<Option<Connection<<H as Host>::Stream>>>;

/// Decides when a worker gives up its core so that clients on the same core can send more. A yield that brings
/// no input only delays the batch, so after each such yield more of them are left out.
#[derive(Default)]
struct CoreYields {
    /// How often it is left out after the last time.
    pause: u32,
    pause_left: u32,
}

const CORE_YIELD_PAUSE_MAX: u32 = 1_023;

/// Serves connections until the command thread has dropped the other end of `inbox`.
pub(super) async fn run<H: Host>(
    host: H,
    number: usize,
    inbox: UnboundedReceiver<ToWorker>,
    commands: UnboundedSender<ToCommands>,
) {
    let worker = Rc::new(Worker {
        host,
        number,
        commands,
        connections: RefCell::default(),
        batch: RefCell::default(),
        submitted: Cell::new(0),
        is_filling: Notify::default(),
        is_over: Cell::new(false),
        spare_batches: RefCell::default(),
        borrower: RefCell::default(),
    });
    worker.host.spawn(hand_over_batches(worker.clone()));
    handle_messages(&worker, inbox).await;
    worker.is_over.set(true);
    worker.is_filling.notify();
    let mut left: Vec<_> = worker.connections.take().into_iter().collect();
    left.sort_unstable_by_key(|(client, _)| *client);
    for connection in left.iter().filter_map(|(_, place)| place.take()) {
        connection.wake();
    }
}

async fn handle_messages<H: Host>(worker: &Rc<Worker<H>>, mut inbox: UnboundedReceiver<ToWorker>) {
    let mut messages = Vec::new();
    let mut meter = Meter::start(&worker.host);
    loop {
        match inbox.recv_many(&mut messages, MESSAGES_PER_TURN).await {
            0 => return,
            // More messages may be waiting, and a steady flow of them must not starve the connections.
            MESSAGES_PER_TURN => worker.host.yield_now().await,
            _ => {}
        }
        messages.drain(..).for_each(|message| worker.handle(message));
        if let Some(sample) = meter.as_mut().and_then(|meter| meter.take_sample(&worker.host)) {
            worker.tell(ToCommands::Sampled(sample));
        }
    }
}

/// Hands each batch over when no socket has more input.
async fn hand_over_batches<H: Host>(worker: Rc<Worker<H>>) {
    let mut core_yields = CoreYields::default();
    while !worker.is_over.get() {
        worker.is_filling.notified().await;
        loop {
            if worker.grows_in_a_turn().await {
                continue;
            }
            if !core_yields.is_due() {
                break;
            }
            worker.host.yield_core();
            let has_grown = worker.grows_in_a_turn().await;
            core_yields.learn(has_grown);
            if !has_grown {
                break;
            }
        }
        worker.hand_over();
    }
}

impl<H: Host> Worker<H> {
    /// Lets all connections have a turn. Returns whether one of them has submitted something.
    async fn grows_in_a_turn(&self) -> bool {
        let before = self.submitted.get();
        self.host.yield_now().await;
        self.submitted.get() != before
    }

    fn handle(self: &Rc<Self>, message: ToWorker) {
        match message {
            ToWorker::Serve(transfer) => self.adopt(*transfer),
            ToWorker::Replies(mut batch) => {
                let Batch { entries, input, output } = &mut *batch;
                for entry in entries {
                    self.serve_client(entry.client, |connection| connection.take_back(entry, input, output));
                }
                batch.clear();
                self.spare_batches.borrow_mut().push(batch);
            }
            ToWorker::Output(mut batch) => {
                let Batch { entries, output, .. } = &mut *batch;
                let mut has_unsent = false;
                for entry in entries {
                    has_unsent |=
                        self.serve_client(entry.client, |connection| connection.receive(entry, output));
                }
                if has_unsent {
                    // The node must know of it before it gives more.
                    self.hand_over();
                }
                batch.clear();
                self.tell(ToCommands::OutputHandled { worker: self.number, batch });
            }
            ToWorker::Release(client) => {
                self.serve_client(client, |connection| {
                    connection.release();
                    Ok(())
                });
            }
            ToWorker::Help(loans) => loans.help(&mut self.borrower.borrow_mut()),
            ToWorker::Close(client) => {
                let place = self.connections.borrow_mut().remove(&client);
                if let Some(connection) = place.and_then(|place| place.take()) {
                    connection.wake();
                }
            }
        }
    }

    fn adopt(self: &Rc<Self>, transfer: Transfer) {
        let Transfer { client, stream, input, is_certificate_known, lingering } = transfer;
        let Ok(stream) = self.host.adopt(stream) else {
            return self.tell(ToCommands::Ended { client, refusal: None });
        };
        let connection = Connection::new(client, stream, input, is_certificate_known, lingering);
        let place = Rc::new(RefCell::new(Some(connection)));
        self.connections.borrow_mut().insert(client, place.clone());
        let worker = self.clone();
        self.host.spawn(poll_fn(move |cx| {
            worker.serve(&place, |connection| {
                connection.set_waker(cx.waker());
                Ok(())
            });
            if place.borrow().is_some() { Poll::Pending } else { Poll::Ready(()) }
        }));
    }

    /// The same for the connection of `client`, if it is still here. Returns whether it has output that could not be
    /// sent.
    fn serve_client(
        &self,
        client: ClientId,
        change: impl FnOnce(&mut Connection<H::Stream>) -> Result<(), End>,
    ) -> bool {
        let place = self.connections.borrow().get(&client).cloned();
        place.is_some_and(|place| {
            self.serve(&place, change);
            place.borrow().as_ref().is_some_and(Connection::has_unsent)
        })
    }

    /// Changes a connection, then does what has become possible.
    fn serve(&self, place: &Place<H>, change: impl FnOnce(&mut Connection<H::Stream>) -> Result<(), End>) {
        let mut content = place.borrow_mut();
        let Some(connection) = &mut *content else { return };
        let mut batch = self.batch.borrow_mut();
        let before = batch.entries.len();
        let outcome = change(connection).and_then(|()| connection.serve(&mut batch));
        let entries = batch.entries.len();
        drop(batch);
        if entries > before {
            self.submitted.set(self.submitted.get() + 1);
            if before == 0 {
                self.is_filling.notify();
            }
            if entries >= BATCH_ENTRIES_MAX {
                self.hand_over();
            }
        }
        if let Err(end) = outcome {
            let connection = content.take().expect("served above");
            drop(content);
            self.connections.borrow_mut().remove(&connection.client());
            connection.wake();
            self.tell_end(connection, end);
        }
    }

    fn tell_end(&self, connection: Connection<H::Stream>, end: End) {
        let client = connection.client();
        self.tell(match end {
            End::Closed => ToCommands::Ended { client, refusal: None },
            End::Refused(reason) => ToCommands::Ended { client, refusal: Some(reason) },
            End::Released => match connection.into_transfer() {
                Ok(transfer) => ToCommands::Released(Box::new(transfer)),
                Err(_) => ToCommands::Ended { client, refusal: None },
            },
        });
    }

    fn hand_over(&self) {
        if !self.batch.borrow().entries.is_empty() {
            let next = self.spare_batches.borrow_mut().pop().unwrap_or_default();
            let batch = self.batch.replace(next);
            self.tell(ToCommands::Requests { worker: self.number, batch });
        }
    }

    /// Without a command thread the worker ends soon.
    fn tell(&self, message: ToCommands) {
        let _ = self.commands.send(message);
    }
}

impl CoreYields {
    fn is_due(&mut self) -> bool {
        let is_due = self.pause_left == 0;
        self.pause_left = self.pause_left.saturating_sub(1);
        is_due
    }

    fn learn(&mut self, has_paid_off: bool) {
        self.pause = if has_paid_off { 0 } else { (2 * self.pause + 1).min(CORE_YIELD_PAUSE_MAX) };
        self.pause_left = self.pause;
    }
}
