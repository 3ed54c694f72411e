//! The threads of `threads`. Workers read from and write to the connections of clients, and encrypt. The command
//! thread, on which everything else runs, executes the requests, so that each command stays atomic and the node knows
//! of no thread. Only heavy requests are shared with the workers, in [`rounds`].
//!
//! A request is *heavy* if the node expects it to take long, as a script does. The node does not execute it at once,
//! but *gathers* it with those of other clients. In a *round*, it then takes their keys out of the keyspace and
//! packs each request with its keys as a *loan*, which any thread can run. A *repayment* brings back keys and reply.
//!
//! ```text
//! clients        worker                            command thread
//! -------->  reads into a batch  ==Requests==>  executes each entry, writes the
//! <--------  writes the replies  <==Replies===  replies into the same batch
//! <--------  writes              <===Output===  messages, and replies that had to wait
//! ```
//!
//! [`batch`] is what travels, [`worker`] and [`connection`] are the other threads' side. This file is the command
//! thread's side; [`assignment`] knows which worker has which client, and [`utilization`] how many workers get any.
//! Replicas, and with them the replication stream, are served by the command thread.

mod assignment;
mod batch;
mod connection;
mod rounds;
mod utilization;
mod worker;

use std::future::poll_fn;
use std::rc::Rc;
use std::task::Poll;

use bytes::BytesMut;
use squall_clock::Now;
use squall_net::{Host, Stream};
use squall_node::{ClientId, Lingering, Node, OutputBatch};
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};

pub(crate) use assignment::Workers;
use batch::{Batch, Entry, Input, ToCommands, ToWorker, Transfer};
pub(crate) use rounds::Lender;

use crate::driver::Driver;

/// The most messages that are handled together, in one pass.
const MESSAGES_PER_PASS: usize = 16;
/// Passes after which timers, disk operations and links have their turn.
const PASSES_PER_TURN: u32 = 4;

/// A batch of requests, and the worker that gets it back.
type Submitted = (usize, Box<Batch>);

/// Which entries of a batch are executed.
#[derive(Clone, Copy)]
struct Offer {
    /// Only those that have waited for a round.
    follows_round: bool,
    /// How many such entries all batches at hand have together.
    clients: usize,
}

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
    // With `worker-busy-percent 0`, or on a host that cannot measure CPU time, all workers get clients at
    // once.
    let follows_load = node.config().worker_busy_percent > 0 && driver.host.thread_cpu_time().is_some();
    workers.use_first(threads - 1, follows_load);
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
            let transfer = Transfer {
                client,
                stream,
                input: BytesMut::new(),
                is_certificate_known: false,
                lingering: Lingering::No,
            };
            driver.workers.send_to_client(client, ToWorker::Serve(Box::new(transfer)));
        }
        Err(_) => client_ended(driver, client, None),
    }
}

/// The task that serves the workers.
async fn serve<H: Host>(driver: Rc<Driver<H>>, mut inbox: UnboundedReceiver<ToCommands>) {
    let mut messages = Vec::new();
    let mut unfinished = Vec::new();
    let mut passes: u32 = 0;
    loop {
        next_messages(&driver.workers, &mut inbox, &mut messages).await;
        let entries = |message: &ToCommands| match message {
            ToCommands::Requests { batch, .. } => batch.entries.len(),
            _ => 0,
        };
        let offer = Offer { follows_round: false, clients: messages.iter().map(entries).sum() };
        for message in messages.drain(..) {
            driver.pause_over().await;
            match message {
                ToCommands::Requests { worker, batch } => {
                    unfinished.extend(serve_batch(&driver, (worker, batch), offer).await)
                }
                ToCommands::OutputHandled { worker, batch } => driver.workers.give_back(worker, batch),
                ToCommands::Ended { client, refusal } => client_ended(&driver, client, refusal),
                ToCommands::Released(transfer) => place(&driver, *transfer),
                ToCommands::Sampled(sample) => {
                    let busy_percent = driver.inspect(|node| node.config().worker_busy_percent);
                    driver.workers.follow_load(sample, busy_percent);
                }
            }
        }
        // A pipeline of heavy requests needs a round for each of them.
        while !unfinished.is_empty() {
            run_rounds(&driver).await;
            let clients = unfinished.iter().map(|(_, batch)| batch.awaiting_round()).sum();
            for submitted in std::mem::take(&mut unfinished) {
                unfinished
                    .extend(serve_batch(&driver, submitted, Offer { follows_round: true, clients }).await);
            }
        }
        driver.pause_over().await;
        send_output(&driver);
        passes = passes.wrapping_add(1);
        if passes.is_multiple_of(PASSES_PER_TURN) {
            driver.host.yield_now().await;
        }
    }
}

/// Runs the requests that the node has gathered.
async fn run_rounds<H: Host>(driver: &Rc<Driver<H>>) {
    let mut run_loans = |loans| driver.lender.run(&driver.host, &driver.workers, loans);
    // A round takes only a bounded amount of work, so requests can be left over. They have no reply yet, and the
    // caller would offer their batches to the node in vain.
    while driver.inspect(Node::has_gathered_requests) {
        driver.turn_after_pause(|node, now| node.run_round(&mut run_loans, now)).await;
    }
    driver.pause_over().await;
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
        match inbox.poll_recv_many(cx, messages, MESSAGES_PER_PASS) {
            Poll::Pending if !is_notified => Poll::Pending,
            _ => Poll::Ready(()),
        }
    })
    .await;
}

/// Executes a batch and sends it back. Returns it instead if some of its requests wait for a round.
async fn serve_batch<H: Host>(
    driver: &Rc<Driver<H>>,
    (worker, mut batch): Submitted,
    offer: Offer,
) -> Option<Submitted> {
    let mut served = 0;
    while served < batch.entries.len() {
        served = execute(driver, &mut batch, served, offer);
        // One of the requests may have begun a pause, in which no reply leaves.
        driver.pause_over().await;
    }
    if batch.awaiting_round() > 0 {
        return Some((worker, batch));
    }
    driver.host.finish_computing().await;
    driver.workers.balance(worker, &batch);
    driver.workers.send(worker, ToWorker::Replies(batch));
    None
}

/// Executes the entries from `first` on as one turn. Returns how many are done: all, unless a pause has begun.
fn execute<H: Host>(driver: &Rc<Driver<H>>, batch: &mut Batch, first: usize, offer: Offer) -> usize {
    let (mut node, now) = driver.begin_turn();
    let Batch { entries, input, output } = batch;
    // Prefetching lets the cache misses of several clients overlap, so a single client gains nothing. After a
    // round, the batch has been prefetched already.
    if entries.len() - first > 1 && !offer.follows_round {
        node.look_ahead(entries[first..].iter().map(|entry| (entry.client, entry.input.bytes(input))));
    }
    // The node gathers heavy requests only if enough clients are at hand to make a round worthwhile.
    node.expect_clients(offer.clients);
    let mut served = first;
    for entry in &mut entries[first..] {
        served += 1;
        // This entry was finished before the round. Another exchange would overwrite the position of its
        // replies.
        if offer.follows_round && !entry.exchange.awaits_round {
            continue;
        }
        if let Some(names) = entry.certificate.take() {
            node.client_certified(entry.client, names.common_name.as_deref(), &names.uris, now);
        }
        if std::mem::take(&mut entry.reports_end) {
            node.client_input_ended(entry.client, now);
        }
        exchange(&driver.workers, &mut node, entry, input, output, now);
        driver.perform_effects(&mut node, now);
        if driver.is_paused() {
            break;
        }
    }
    // No round follows the requests that reach the node in other ways, so these must not be gathered.
    node.expect_clients(0);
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
    // Before a round, the node may have taken a part of the input already.
    let taken = entry.exchange.consumed;
    entry.exchange = match &entry.input {
        Input::Long(input) => {
            node.exchange_long(entry.client, entry.unsent, &input.slice(taken..), output, now)
        }
        input => node.exchange(entry.client, entry.unsent, &input.bytes(shared)[taken..], output, now),
    };
    entry.exchange.consumed += taken;
    entry.is_forwarding = entry.exchange.lingering == Lingering::Yes && node.is_forwarding(entry.client);
    entry.output = start..output.end();
    // The replication stream does not travel in batches, so only the command thread can send it.
    if entry.exchange.is_replica {
        workers.recall(entry.client);
    }
}

/// Sends the output that follows no request.
fn send_output<H: Host>(driver: &Rc<Driver<H>>) {
    for worker in 0..driver.workers.count() {
        let Some((woken, mut batch)) = driver.workers.take_woken(worker) else { continue };
        let (mut node, now) = driver.begin_turn();
        for &client in &woken {
            let mut entry = Entry::new(client, Input::Own(BytesMut::new()), None);
            exchange(&driver.workers, &mut node, &mut entry, &[], &mut batch.output, now);
            // Even without output, the worker has to learn that it may submit input again, or has to read ahead, or has
            // to close the connection.
            let exchange = entry.exchange;
            if !entry.output.is_empty() || exchange.wants_input || exchange.reads_ahead || exchange.closes {
                batch.entries.push(entry);
            }
            driver.perform_effects(&mut node, now);
        }
        driver.end_turn(&mut node, now);
        match batch.entries.is_empty() {
            true => driver.workers.give_back(worker, batch),
            false => driver.workers.send(worker, ToWorker::Output(batch)),
        }
        // This comes after the output, which a worker could not deliver once it has released the connection.
        for client in woken {
            driver.workers.move_as_planned(client);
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
