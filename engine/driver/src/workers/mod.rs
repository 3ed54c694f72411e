//! I/O threads (`io-threads`). Workers read from and write to the connections of clients, and encrypt. The command
//! thread, on which everything else runs, executes the requests, so that each command stays atomic and the node knows
//! of no thread.
//!
//! ```text
//! clients        worker                            command thread
//! -------->  reads into a batch  ==Requests==>  executes each entry, writes the
//! <--------  writes the replies  <==Replies===  replies into the same batch
//! <--------  writes              <===Output===  messages, and replies that had to wait
//! ```
//!
//! [`batch`] is what travels, [`worker`] and [`connection`] are the other threads' side. This file is the command
//! thread's side; [`assignment`] knows which worker has which client. Replicas, and with them the replication stream,
//! are served by the command thread.

mod assignment;
mod batch;
mod connection;
mod worker;

use std::future::poll_fn;
use std::rc::Rc;
use std::task::Poll;

use bytes::BytesMut;
use squall_clock::Now;
use squall_net::{Host, Stream};
use squall_node::{ClientId, Node, OutputBatch};
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};

pub(crate) use assignment::Workers;
use batch::{Batch, Entry, Input, ToCommands, ToWorker, Transfer};

use crate::driver::Driver;

/// Messages of one round.
const MESSAGES_PER_ROUND: usize = 16;
/// Rounds after which timers, disk operations and links have their turn.
const ROUNDS_PER_TURN: u32 = 4;

/// Starts or retires workers, so that `threads` threads serve clients, with the command thread.
pub(crate) fn resize<H: Host>(driver: &Rc<Driver<H>>, node: &mut Node, threads: usize, now: Now) {
    let workers = &driver.workers;
    if let Some(inbox) = workers.take_inbox() {
        driver.host.spawn(serve(driver.clone(), inbox));
    }
    while workers.count() < threads - 1 {
        let number = workers.count();
        let (sender, inbox) = unbounded_channel();
        let commands = workers.sender();
        let name = format!("io-thread-{}", number + 1);
        let started = driver.host.start_worker(&name, move |host| worker::run(host, number, inbox, commands));
        match started {
            Ok(()) => workers.add(sender),
            Err(error) => {
                node.threads_failed(number + 1, &error.to_string(), now);
                break;
            }
        }
    }
    workers.use_first(threads - 1);
}

/// Slow reads get threads apart from the workers, whose clients would have to wait for them.
pub(crate) fn run_slow_reads<H: Host>(driver: &Rc<Driver<H>>, node: &mut Node) {
    while let Some(read) = node.take_slow_read() {
        let (running, owner) = (driver.host.offload(move || read.run()), driver.clone());
        driver.host.spawn(async move {
            // It fails only while the process ends.
            if let Ok(finished) = running.await {
                owner.turn_after_pause(|node, now| node.slow_read_done(finished, now)).await;
            }
        });
    }
}

/// A new client, for the worker that has the fewest.
pub(crate) fn open_client<H: Host>(driver: &Rc<Driver<H>>, stream: H::Stream) {
    let (peer, local) = (stream.peer(), stream.local());
    let client = driver.turn(|node, now| {
        let client = node.client_opened(peer, local, now);
        node.client_moved(client, driver.workers.assign(client) + 1);
        client
    });
    match stream.detach() {
        Ok(stream) => {
            let transfer = Transfer { client, stream, input: BytesMut::new(), is_certificate_known: false };
            driver.workers.send_to_client(client, ToWorker::Serve(Box::new(transfer)));
        }
        Err(_) => client_ended(driver, client, None),
    }
}

/// The task that serves the workers.
async fn serve<H: Host>(driver: Rc<Driver<H>>, mut inbox: UnboundedReceiver<ToCommands>) {
    let mut messages = Vec::new();
    let mut rounds: u32 = 0;
    loop {
        next_messages(&driver.workers, &mut inbox, &mut messages).await;
        for message in messages.drain(..) {
            driver.pause_over().await;
            handle(&driver, message).await;
        }
        driver.pause_over().await;
        send_output(&driver);
        rounds = rounds.wrapping_add(1);
        if rounds.is_multiple_of(ROUNDS_PER_TURN) {
            driver.host.yield_now().await;
        }
    }
}

/// Waits for messages, or for a client that has output which follows no request.
async fn next_messages(
    workers: &Workers,
    inbox: &mut UnboundedReceiver<ToCommands>,
    messages: &mut Vec<ToCommands>,
) {
    poll_fn(|cx| {
        workers.woken.register(cx);
        let is_notified = workers.woken.take_notification();
        match inbox.poll_recv_many(cx, messages, MESSAGES_PER_ROUND) {
            Poll::Pending if !is_notified => Poll::Pending,
            _ => Poll::Ready(()),
        }
    })
    .await;
}

async fn handle<H: Host>(driver: &Rc<Driver<H>>, message: ToCommands) {
    match message {
        ToCommands::Requests { worker, mut batch } => {
            let mut served = 0;
            while served < batch.entries.len() {
                served = execute(driver, &mut batch, served);
                // One of the requests may have begun a pause, in which no reply leaves.
                driver.pause_over().await;
            }
            driver.workers.balance(worker, &batch);
            driver.workers.send(worker, ToWorker::Replies(batch));
        }
        ToCommands::OutputHandled { worker, batch } => driver.workers.give_back(worker, batch),
        ToCommands::Ended { client, refusal } => client_ended(driver, client, refusal),
        ToCommands::Released(transfer) => place(driver, *transfer),
    }
}

/// Executes the entries from `first` on as one turn. Returns how many are done: all, unless a pause has begun.
fn execute<H: Host>(driver: &Rc<Driver<H>>, batch: &mut Batch, first: usize) -> usize {
    let (mut node, now) = driver.begin_turn();
    let Batch { entries, input, output } = batch;
    if entries.len() - first > 1 {
        node.look_ahead(entries[first..].iter().map(|entry| (entry.client, entry.input.bytes(input))));
    }
    let mut served = first;
    for entry in &mut entries[first..] {
        if let Some(names) = entry.certificate.take() {
            node.client_certified(entry.client, names.common_name.as_deref(), &names.uris, now);
        }
        exchange(&driver.workers, &mut node, entry, input, output, now);
        served += 1;
        driver.perform_effects(&mut node, now);
        if driver.is_paused() {
            break;
        }
    }
    driver.end_turn(&mut node, now);
    served
}

fn exchange(
    workers: &Workers,
    node: &mut Node,
    entry: &mut Entry,
    shared: &[u8],
    output: &mut OutputBatch,
    now: Now,
) {
    let start = output.end();
    entry.exchange = match &entry.input {
        Input::Long(input) => node.exchange_long(entry.client, entry.unsent, input, output, now),
        input => node.exchange(entry.client, entry.unsent, input.bytes(shared), output, now),
    };
    entry.output = start..output.end();
    if entry.exchange.is_replica {
        workers.recall(entry.client);
    }
}

/// Sends the output that follows no request.
fn send_output<H: Host>(driver: &Rc<Driver<H>>) {
    for worker in 0..driver.workers.count() {
        let Some((woken, mut batch)) = driver.workers.take_woken(worker) else { continue };
        let (mut node, now) = driver.begin_turn();
        for client in woken {
            let mut entry = Entry::new(client, Input::Own(BytesMut::new()), None);
            exchange(&driver.workers, &mut node, &mut entry, &[], &mut batch.output, now);
            if !entry.output.is_empty() || entry.exchange.wants_input || entry.exchange.closes {
                batch.entries.push(entry);
            }
            driver.perform_effects(&mut node, now);
        }
        driver.end_turn(&mut node, now);
        match batch.entries.is_empty() {
            true => driver.workers.give_back(worker, batch),
            false => driver.workers.send(worker, ToWorker::Output(batch)),
        }
    }
}

/// The node hears of the end once, unless it has closed the client itself.
fn client_ended<H: Host>(driver: &Rc<Driver<H>>, client: ClientId, refusal: Option<String>) {
    if driver.workers.forget(client) {
        driver.turn(|node, now| {
            if let Some(reason) = refusal {
                node.client_refused(client, &reason, now);
            }
            node.client_closed(client, now);
        });
    }
}

/// A worker has released a connection: it goes where it was recalled to. If the node has closed the client meanwhile,
/// the connection ends here.
fn place<H: Host>(driver: &Rc<Driver<H>>, transfer: Transfer) {
    let client = transfer.client;
    let Some(worker) = driver.workers.reassign(client) else { return };
    if let Some(worker) = worker {
        driver.turn(|node, _| node.client_moved(client, worker + 1));
        return driver.workers.send(worker, ToWorker::Serve(Box::new(transfer)));
    }
    match driver.host.adopt(transfer.stream) {
        Ok(stream) => {
            driver.workers.forget(client);
            driver.turn(|node, _| node.client_moved(client, 0));
            driver.continue_client(client, stream, transfer.input);
        }
        Err(_) => client_ended(driver, client, None),
    }
}
