//! Which worker serves which client.
//!
//! Only as many workers are *active* as the load needs. A new client goes to the active worker that has the fewest, and
//! the clients of the busiest one move to the idlest.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;

use squall_node::ClientId;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

use super::batch::{Batch, Entry, ToCommands, ToWorker};
use super::utilization::{CoreLimit, Sample, Utilization};
use crate::notify::Notify;

/// What an entry costs a worker, in bytes that it could read or write instead.
const ENTRY_COST_BYTES: u64 = 10_000;
/// The load after which the workers are compared: some ten thousand entries.
const LOAD_BETWEEN_COMPARISONS: u64 = 10_000 * ENTRY_COST_BYTES;
/// A client moves if the busiest worker has this many times the load of the idlest.
const UNBALANCED_RATIO: u64 = 2;

/// The workers, as the command thread sees them.
#[derive(Default)]
pub(crate) struct Workers {
    /// The link to each worker, by the worker's number. Dropping a link ends its worker. A lookup can find
    /// the link missing in two cases, and then has nothing left to update. At the server's exit, `end` drops
    /// all links while clients are still assigned. And after `threads` was lowered, `end_unused` drops the
    /// link of a worker without clients, whose last batches may still be on their way.
    links: RefCell<Vec<WorkerLink>>,
    /// How many workers `threads` asks for. Those after them are there until their clients have left.
    used: Cell<usize>,
    /// How many of the used workers get clients. The others only help in rounds.
    active: Cell<usize>,
    utilization: RefCell<Utilization>,
    /// Missing if the program that started the node has not said how many cores it has.
    core_limit: RefCell<Option<CoreLimit>>,
    /// The clients that workers serve. One that has closed is missing, and so is one that the command thread serves.
    /// Effects and messages that were queued earlier can still name such a client, and are then ignored here.
    clients: RefCell<BTreeMap<ClientId, Assignment>>,
    /// The clients that move after their next input or output, each with its new worker. Most of the time there are none.
    planned_moves: RefCell<BTreeMap<ClientId, usize>>,
    /// Where workers send their messages. Created with the first worker.
    commands: RefCell<Option<UnboundedSender<ToCommands>>>,
    /// Notified when a client has output that follows no request.
    pub(super) woken: Notify,
    /// The load since the last comparison.
    load: Cell<u64>,
    /// The next client in a batch of the first worker moves to the second.
    relief: Cell<Option<(usize, usize)>>,
}

struct WorkerLink {
    inbox: UnboundedSender<ToWorker>,
    clients: usize,
    /// Clients that may have output which follows no request.
    woken: Vec<ClientId>,
    /// The batch for such output, unless it is on its way.
    output_batch: Option<Box<Batch>>,
    load: u64,
}

struct Assignment {
    worker: usize,
    /// The client is among its worker's `woken`, or will be when it has moved.
    is_woken: bool,
    /// Where the client goes, from when its worker is asked to release the connection until it has done so.
    recalled: Option<Destination>,
}

#[derive(Clone, Copy)]
enum Destination {
    CommandThread,
    Worker(usize),
}

impl Workers {
    /// Notes how many cores the process may use.
    pub fn set_cores(&self, cores: usize) {
        self.core_limit.replace(Some(CoreLimit::new(cores)));
    }

    pub fn are_in_use(&self) -> bool {
        self.used.get() > 0
    }

    /// The number of workers, with those that are about to end.
    pub fn count(&self) -> usize {
        self.links.borrow().len()
    }

    /// The command thread's inbox, if no task reads it yet.
    pub fn take_inbox(&self) -> Option<UnboundedReceiver<ToCommands>> {
        let mut commands = self.commands.borrow_mut();
        if commands.is_some() {
            return None;
        }
        let (sender, inbox) = unbounded_channel();
        *commands = Some(sender);
        Some(inbox)
    }

    pub fn sender(&self) -> UnboundedSender<ToCommands> {
        self.commands.borrow().clone().expect("the inbox exists before the first worker")
    }

    pub fn add(&self, inbox: UnboundedSender<ToWorker>) {
        let output_batch = Some(Box::default());
        let link = WorkerLink { inbox, clients: 0, woken: Vec::new(), output_batch, load: 0 };
        self.links.borrow_mut().push(link);
    }

    /// From now on only the first `count` workers are used. The clients of the others move. Unless the number of
    /// active workers `follows_load`, all of them are active.
    pub fn use_first(&self, count: usize, follows_load: bool) {
        self.used.set(count.min(self.count()));
        self.activate(if follows_load { self.active.get().max(1) } else { count });
        let is_unused = |assignment: &Assignment| assignment.worker >= self.used.get();
        let clients = self.clients.borrow();
        let leaving: Vec<ClientId> = clients
            .iter()
            .filter(|(_, assignment)| is_unused(assignment))
            .map(|(client, _)| *client)
            .collect();
        drop(clients);
        for client in leaving {
            let destination = self.least_occupied().map_or(Destination::CommandThread, Destination::Worker);
            self.recall_to(client, destination);
        }
        self.end_unused();
    }

    /// Takes a worker's sample of its CPU time, and adapts the number of active workers.
    pub fn follow_load(&self, sample: Sample, busy_percent: u32) {
        let needed = self.utilization.borrow_mut().workers_needed(sample, self.active.get(), busy_percent);
        let allowed = match self.core_limit.borrow_mut().as_mut() {
            Some(limit) => limit.workers_allowed(sample, busy_percent),
            None => usize::MAX,
        };
        self.activate(needed.min(allowed));
    }

    /// Makes the first `count` workers the active ones, and plans to deal the clients out among them. No client moves
    /// yet, since moving thousands of idle connections would delay the requests of the others.
    fn activate(&self, count: usize) {
        let count = count.min(self.used.get());
        // Most samples leave the count as it is. Dealing the clients out again would undo the work of
        // `balance`.
        if self.active.replace(count) == count {
            return;
        }
        self.relief.set(None);
        let clients = self.clients.borrow();
        let moves = clients.iter().zip((0..count).cycle()).filter_map(|((client, assignment), worker)| {
            // A client that is on its way may arrive at any worker, so it needs a plan in any case.
            (worker != assignment.worker || assignment.recalled.is_some()).then_some((*client, worker))
        });
        self.planned_moves.replace(moves.collect());
    }

    /// Moves a client that has just had input or output, if another worker is planned for it.
    pub fn move_as_planned(&self, client: ClientId) {
        let mut planned_moves = self.planned_moves.borrow_mut();
        let clients = self.clients.borrow();
        if planned_moves.contains_key(&client)
            && let Some(assignment) = clients.get(&client)
            // A client that is on its way already keeps its plan until it has arrived.
            && assignment.recalled.is_none()
            && let Some(worker) = planned_moves.remove(&client)
            && worker != assignment.worker
        {
            drop(clients);
            self.recall_to(client, Destination::Worker(worker));
        }
    }

    /// Ends all workers when they have sent what they have.
    pub fn end(&self) {
        self.links.borrow_mut().clear();
        self.used.set(0);
        self.active.set(0);
    }

    pub fn send(&self, worker: usize, message: ToWorker) {
        if let Some(link) = self.links.borrow().get(worker) {
            // A worker ends before the command thread only if it has panicked.
            let _ = link.inbox.send(message);
        }
    }

    pub fn send_to_client(&self, client: ClientId, message: ToWorker) {
        let worker = self.clients.borrow().get(&client).map(|assignment| assignment.worker);
        if let Some(worker) = worker {
            self.send(worker, message);
        }
    }

    /// Assigns a new client. Returns its worker.
    pub fn assign(&self, client: ClientId) -> usize {
        let worker = self.least_occupied().expect("there are workers in use");
        let assignment = Assignment { worker, is_woken: false, recalled: None };
        self.clients.borrow_mut().insert(client, assignment);
        self.links.borrow_mut()[worker].clients += 1;
        worker
    }

    /// Returns false if no worker serves the client.
    pub fn forget(&self, client: ClientId) -> bool {
        let Some(assignment) = self.clients.borrow_mut().remove(&client) else { return false };
        self.planned_moves.borrow_mut().remove(&client);
        if let Some(link) = self.links.borrow_mut().get_mut(assignment.worker) {
            link.clients -= 1;
        }
        self.end_unused();
        true
    }

    /// Closes the client's connection at once. Returns false if no worker serves the client.
    pub fn close(&self, client: ClientId) -> bool {
        self.send_to_client(client, ToWorker::Close(client));
        self.forget(client)
    }

    /// The command thread will serve this client itself.
    pub fn recall(&self, client: ClientId) {
        self.recall_to(client, Destination::CommandThread);
    }

    fn recall_to(&self, client: ClientId, destination: Destination) {
        let mut clients = self.clients.borrow_mut();
        let Some(assignment) = clients.get_mut(&client) else { return };
        // This may be a replica, which only the command thread can serve.
        if matches!(assignment.recalled, Some(Destination::CommandThread)) {
            return;
        }
        // The worker is asked only once. A further recall merely changes the destination.
        if assignment.recalled.replace(destination).is_none() {
            self.send(assignment.worker, ToWorker::Release(client));
        }
    }

    /// A client has left its worker. Returns where it goes, a worker or the command thread, or `None` if it is closed.
    pub fn reassign(&self, client: ClientId) -> Option<Option<usize>> {
        let mut clients = self.clients.borrow_mut();
        let assignment = clients.get_mut(&client)?;
        let worker = match assignment.recalled.take() {
            Some(Destination::CommandThread) => return Some(None),
            // The destination may have become inactive while the client was on its way. Another worker then
            // takes the client, or the command thread if none is left.
            Some(Destination::Worker(worker)) if worker < self.active.get() => worker,
            _ => match self.least_occupied() {
                Some(worker) => worker,
                None => return Some(None),
            },
        };
        let mut links = self.links.borrow_mut();
        if let Some(link) = links.get_mut(assignment.worker) {
            link.clients -= 1;
        }
        assignment.worker = worker;
        links[worker].clients += 1;
        // `take_woken` skips a client that is moving. Its output would be stuck unless the new worker
        // inherited the wake-up.
        if assignment.is_woken {
            links[worker].woken.push(client);
            self.woken.notify();
        }
        drop((links, clients));
        self.end_unused();
        Some(Some(worker))
    }

    /// The client may have output that follows no request, or the node accepts input again.
    pub fn wake(&self, client: ClientId) {
        let mut clients = self.clients.borrow_mut();
        let Some(assignment) = clients.get_mut(&client) else { return };
        if !assignment.is_woken {
            assignment.is_woken = true;
            if let Some(link) = self.links.borrow_mut().get_mut(assignment.worker) {
                link.woken.push(client);
                self.woken.notify();
            }
        }
    }

    /// The clients of a worker that have been woken, and a batch for their output. `None` if there are none, or if the
    /// worker still has the last batch.
    pub fn take_woken(&self, worker: usize) -> Option<(Vec<ClientId>, Box<Batch>)> {
        let mut links = self.links.borrow_mut();
        let link = links.get_mut(worker).filter(|link| !link.woken.is_empty())?;
        let batch = link.output_batch.take()?;
        let mut woken = std::mem::take(&mut link.woken);
        let mut clients = self.clients.borrow_mut();
        woken.retain(|client| {
            let Some(assignment) = clients.get_mut(client) else { return false };
            // Output for a client that moves has to wait until it has arrived.
            let is_here = assignment.recalled.is_none() && assignment.worker == worker;
            assignment.is_woken &= !is_here;
            is_here
        });
        Some((woken, batch))
    }

    pub fn give_back(&self, worker: usize, batch: Box<Batch>) {
        if let Some(link) = self.links.borrow_mut().get_mut(worker) {
            link.output_batch = Some(batch);
            // Clients that were woken while the batch was away could not be served, and their notification is
            // used up.
            if !link.woken.is_empty() {
                self.woken.notify();
            }
        }
    }

    /// Notes the load of a worker. From time to time the busiest worker hands one of its clients to the idlest.
    pub fn balance(&self, worker: usize, batch: &Batch) {
        // There is no second worker that could take a client. A single *active* worker is no reason to
        // return, because the clients of workers that have just become inactive still have to move to it.
        if self.used.get() < 2 {
            return;
        }
        for entry in &batch.entries {
            self.move_as_planned(entry.client);
        }
        if let Some((busiest, idlest)) = self.relief.get()
            && busiest == worker
            // A client that is alone needs no other worker.
            && let [first, _, ..] = &batch.entries[..]
        {
            self.relief.set(None);
            self.recall_to(first.client, Destination::Worker(idlest));
        }
        let load = batch.load();
        let mut links = self.links.borrow_mut();
        let Some(link) = links.get_mut(worker) else { return };
        link.load += load;
        self.load.set(self.load.get() + load);
        if self.load.get() >= LOAD_BETWEEN_COMPARISONS {
            self.load.set(0);
            let loads = || links[..self.active.get()].iter().map(|link| link.load).zip(0..);
            let (most, busiest) = loads().max().expect("a worker is active");
            let (least, idlest) = loads().min().expect("a worker is active");
            self.relief.set((most > UNBALANCED_RATIO * least).then_some((busiest, idlest)));
            links.iter_mut().for_each(|link| link.load = 0);
        }
    }

    fn least_occupied(&self) -> Option<usize> {
        let links = self.links.borrow();
        (0..self.active.get()).min_by_key(|&worker| links[worker].clients)
    }

    /// Ends workers that are not used any more and have no clients.
    fn end_unused(&self) {
        let mut links = self.links.borrow_mut();
        // Only the last link can go, because a worker's number is its position in the list.
        while links.len() > self.used.get() && links.last().is_some_and(|link| link.clients == 0) {
            links.pop();
        }
    }
}

impl Batch {
    fn load(&self) -> u64 {
        let input = |entry: &Entry| entry.input.bytes(&self.input).len();
        let input: usize = self.entries.iter().map(input).sum();
        let output = self.output.total_bytes();
        self.entries.len() as u64 * ENTRY_COST_BYTES + (input + output) as u64
    }
}
