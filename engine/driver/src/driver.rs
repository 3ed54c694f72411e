//! What all tasks share: the node, the read buffer, and the notifications. Each call of the node is one turn. At its
//! end the node's effects are performed, and the timer knows the next deadline.

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::BTreeMap;
use std::io;
use std::rc::Rc;

use bytes::BytesMut;
use squall_clock::{Mono, Nanos, Now};
use squall_net::{Address, Host, Stream};
use squall_node::work::{self, Work};
use squall_node::{ClientId, DiskOp, Effect, Fact, LinkId, Node};

use crate::LogLine;
use crate::connection::{Connection, ConnectionKind};
use crate::disk_queues::DiskQueues;
use crate::listeners::{Held, Listeners};
use crate::notify::{Either, Notify, select};
use crate::shards::late_merge::LateMerge;
use crate::shards::mailbox::{self, Mailboxes};
use crate::timer::Timer;
use crate::tls::{self, FailedHandshakes};
use crate::watchdog::Watchdogs;
use crate::workers::{self, Lender, Workers};

pub(crate) struct Driver<H: Host> {
    pub host: H,
    node: RefCell<Node>,
    /// When the last turn began.
    turn_began: Cell<Now>,
    /// Input arrives here first. A connection copies what belongs to an incomplete request.
    pub read_buffer: RefCell<BytesMut>,
    clients: RefCell<BTreeMap<ClientId, Rc<Notify>>>,
    links: RefCell<BTreeMap<LinkId, Rc<Notify>>>,
    /// Other threads, which serve the clients that are not in `clients`.
    pub workers: Workers,
    pub lender: Lender,
    pub mailboxes: Mailboxes,
    pub listeners: Listeners,
    /// The ports that were opened before the node existed, until it listens.
    pub held_listeners: RefCell<Held<H>>,
    pub late_merge: LateMerge,
    pub disk_queues: DiskQueues<H>,
    pub timer: Timer,
    pub watchdogs: Watchdogs,
    pub failed_handshakes: FailedHandshakes,
    pause: Pause,
    exit: Exit,
    pub log: Box<dyn Fn(LogLine<'_>)>,
    pub observer: OnceCell<Observer>,
}

/// Looks at the node after each turn, and gets its facts.
type Observer = Box<dyn Fn(&Node, Vec<Fact>, Now)>;

/// During a pause no task calls the node.
#[derive(Default)]
struct Pause {
    until: Cell<Option<Mono>>,
    waiting: RefCell<Vec<Rc<Notify>>>,
}

#[derive(Default)]
struct Exit {
    status: Cell<Option<i32>>,
    notify: Notify,
}

impl<H: Host> Driver<H> {
    pub fn new(
        host: H,
        node: Node,
        log: Box<dyn Fn(LogLine<'_>)>,
        folder: String,
        mailboxes: Mailboxes,
    ) -> Driver<H> {
        Driver {
            turn_began: Cell::new(host.now()),
            host,
            node: RefCell::new(node),
            read_buffer: RefCell::default(),
            clients: RefCell::default(),
            links: RefCell::default(),
            workers: Workers::default(),
            lender: Lender::default(),
            mailboxes,
            listeners: Listeners::default(),
            held_listeners: RefCell::default(),
            late_merge: LateMerge::default(),
            disk_queues: DiskQueues::new(folder),
            timer: Timer::default(),
            watchdogs: Watchdogs::default(),
            failed_handshakes: FailedHandshakes::default(),
            pause: Pause::default(),
            exit: Exit::default(),
            log,
            observer: OnceCell::new(),
        }
    }

    /// Starts the permanent tasks, and performs the node's first effects.
    pub fn start(self: &Rc<Self>) {
        crate::disk_queues::start(self);
        self.host.spawn(crate::listeners::run(self.clone()));
        self.host.spawn(crate::timer::run(self.clone()));
        self.turn(|_, _| ());
        crate::watchdog::start(self);
    }

    /// Calls the node, then performs its effects.
    pub fn turn<R>(self: &Rc<Self>, act: impl FnOnce(&mut Node, Now) -> R) -> R {
        let (mut node, now) = self.begin_turn();
        let outcome = act(&mut node, now);
        self.end_turn(&mut node, now);
        outcome
    }

    /// The same, after the end of a pause.
    pub async fn turn_after_pause<R>(self: &Rc<Self>, act: impl FnOnce(&mut Node, Now) -> R) -> R {
        self.pause_over().await;
        self.turn(act)
    }

    /// Completes when tasks may call the node.
    pub async fn pause_over(&self) {
        while self.is_paused() {
            let notify = Rc::new(Notify::default());
            self.notify_after_pause(&notify);
            notify.notified().await;
        }
    }

    /// Begins a turn of several calls. `end_turn` ends it.
    pub fn begin_turn(&self) -> (std::cell::RefMut<'_, Node>, Now) {
        if self.watchdogs.take_has_spoken() {
            self.report_busy_period();
        }
        self.turn_began.set(self.host.now());
        self.timer.invalidate();
        self.continue_turn()
    }

    /// Tells the node that it has been too busy to listen, before a timer makes it blame its peers for the silence.
    #[cold]
    fn report_busy_period(&self) {
        self.node.borrow_mut().was_busy(self.turn_began.get().mono..self.host.now().mono);
    }

    /// Continues the last turn, without reading the clock again. A call that may move a deadline has to invalidate the timer.
    pub fn continue_turn(&self) -> (std::cell::RefMut<'_, Node>, Now) {
        (self.node.borrow_mut(), self.turn_began.get())
    }

    /// The node, read only.
    pub fn node(&self) -> std::cell::Ref<'_, Node> {
        self.node.borrow()
    }

    /// Performs the node's effects, and gives the timer the next deadline.
    #[inline]
    pub fn end_turn(self: &Rc<Self>, node: &mut Node, now: Now) {
        self.perform_effects(node, now);
        if let Some(observer) = self.observer.get() {
            let facts = node.take_facts();
            observer(node, facts, now);
        }
        // Computing the deadline takes time, so it is skipped if nothing can have moved it.
        if !self.timer.is_current()
            && let Some(deadline) = node.poll_timeout()
        {
            self.timer.wake_by(deadline);
        }
    }

    /// The first half of `end_turn`, for a turn that continues. Returns how many effects there were.
    #[inline]
    pub fn perform_effects(self: &Rc<Self>, node: &mut Node, now: Now) -> usize {
        if node.has_effects() { self.perform_all(node, now) } else { 0 }
    }

    #[inline(never)]
    fn perform_all(self: &Rc<Self>, node: &mut Node, now: Now) -> usize {
        self.timer.invalidate();
        let mut performed = 0;
        while let Some(effect) = node.poll_effect() {
            performed += 1;
            match effect {
                // A worker does not report the end of a connection that it was told to close, so the node is
                // told here.
                Effect::CloseClient(id) if self.workers.close(id) => node.client_closed(id, now),
                Effect::UseThreads(threads) => workers::resize(self, node, threads, now),
                Effect::RunSlowReads => workers::run_slow_reads(self, node),
                effect => self.perform(effect, now),
            }
        }
        performed
    }

    pub fn inspect<R>(&self, look: impl FnOnce(&Node) -> R) -> R {
        look(&self.node.borrow())
    }

    pub async fn exited(&self) -> i32 {
        loop {
            if let Some(status) = self.exit.status.get() {
                return status;
            }
            self.exit.notify.notified().await;
        }
    }

    /// Waits until clients can connect. False if the node has ended before.
    pub async fn listening(&self) -> bool {
        while !self.inspect(Node::is_listening) {
            match select(self.exited(), self.listeners.applied.notified()).await {
                Either::Left(_) => return false,
                Either::Right(()) => {}
            }
        }
        true
    }

    /// Whether tasks must not call the node: during DEBUG SLEEP, and after the exit.
    pub fn is_paused(&self) -> bool {
        self.pause.until.get().is_some()
    }

    /// Sends a notification when the pause is over.
    pub fn notify_after_pause(&self, notify: &Rc<Notify>) {
        self.pause.waiting.borrow_mut().push(notify.clone());
    }

    /// A new client. It is served until either side closes the connection.
    pub fn open_client(self: &Rc<Self>, stream: H::Stream) {
        if self.workers.are_in_use() {
            return workers::open_client(self, stream);
        }
        let (peer, local) = (stream.peer(), stream.local());
        self.host.spawn(self.client_connection(stream, |node, now| node.client_opened(peer, local, now)));
    }

    /// Lets `open` tell the node of a client, and returns the task that serves it.
    pub fn client_connection<S: Stream>(
        self: &Rc<Self>,
        stream: S,
        open: impl FnOnce(&mut Node, Now) -> ClientId,
    ) -> Connection<H, S> {
        let notify = Rc::new(Notify::default());
        let id = self.turn(|node, now| {
            let id = open(node, now);
            self.clients.borrow_mut().insert(id, notify.clone());
            id
        });
        Connection::new(self.clone(), ConnectionKind::Client(id), notify, stream)
    }

    /// A client whose connection another thread has served until now. `input` is what the node has not taken yet.
    pub fn continue_client(self: &Rc<Self>, id: ClientId, stream: H::Stream, input: BytesMut) {
        let notify = Rc::new(Notify::default());
        self.clients.borrow_mut().insert(id, notify.clone());
        let connection = Connection::new(self.clone(), ConnectionKind::Client(id), notify, stream);
        self.host.spawn(connection.with_earlier_input(input));
    }

    /// A connection from another node of the cluster.
    pub fn open_bus_link(self: &Rc<Self>, stream: H::Stream) {
        let (peer, local) = (stream.peer(), stream.local());
        self.open_link(stream, |node, now| node.link_accepted(&peer, &local, now));
    }

    /// A connection to `metrics-port`.
    pub fn open_metrics_link(self: &Rc<Self>, stream: H::Stream) {
        self.open_link(stream, |node, now| node.metrics_accepted(now));
    }

    fn open_link(self: &Rc<Self>, stream: H::Stream, accept: impl FnOnce(&mut Node, Now) -> LinkId) {
        let notify = Rc::new(Notify::default());
        let id = self.turn(|node, now| {
            let id = accept(node, now);
            self.links.borrow_mut().insert(id, notify.clone());
            id
        });
        self.host.spawn(Connection::new(self.clone(), ConnectionKind::Link(id), notify, stream));
    }

    /// The connection has ended. The node is told, unless it closed the link itself.
    pub fn connection_closed(self: &Rc<Self>, kind: ConnectionKind, reason: &io::Error) {
        match kind {
            ConnectionKind::Client(id) => {
                self.clients.borrow_mut().remove(&id);
                self.turn(|node, now| node.client_closed(id, now));
            }
            ConnectionKind::Link(id) => {
                if self.links.borrow_mut().remove(&id).is_some() {
                    self.turn(|node, now| node.link_closed(id, reason, now));
                }
            }
        }
    }

    fn perform(self: &Rc<Self>, effect: Effect, now: Now) {
        match effect {
            Effect::Listen(requests) => self.listeners.request(requests),
            Effect::WakeClient(id) => match self.clients.borrow().get(&id) {
                Some(notify) => notify.notify(),
                None => self.workers.wake(id),
            },
            Effect::CloseClient(id) => {
                if let Some(notify) = self.clients.borrow().get(&id) {
                    notify.close();
                }
            }
            Effect::UseThreads(_) | Effect::RunSlowReads => {
                unreachable!("`perform_effects` has the node that this needs")
            }
            Effect::LoadCertificates(config) => self.host.spawn(tls::load_certificates(self.clone(), config)),
            Effect::Connect { link, host, port, source, tls: uses_tls } => {
                let notify = Rc::new(Notify::default());
                self.links.borrow_mut().insert(link, notify.clone());
                let call = Dial { address: Address { host, port }, source, uses_tls };
                self.host.spawn(dial(self.clone(), link, notify, call));
            }
            Effect::ConnectShard { link, shard } => {
                let notify = Rc::new(Notify::default());
                self.links.borrow_mut().insert(link, notify.clone());
                self.host.spawn(mailbox::dial(self.clone(), link, notify, shard));
            }
            Effect::SignalShard { shard, signal } => self.mailboxes.signal(shard, signal),
            Effect::Resolve(name) => {
                let driver = self.clone();
                self.host.spawn(async move {
                    let hosts = driver.host.resolve(&name).await.unwrap_or_default();
                    driver.turn_after_pause(|node, now| node.resolved(&name, hosts, now)).await;
                });
            }
            Effect::WakeLink(id) => {
                if let Some(notify) = self.links.borrow().get(&id) {
                    notify.notify();
                }
            }
            Effect::CloseLink(id) => {
                if let Some(notify) = self.links.borrow_mut().remove(&id) {
                    notify.close();
                }
            }
            Effect::Disk(request) => {
                count_disk_work(&request.op);
                self.disk_queues.request(request);
            }
            Effect::Log { level, role, message } => {
                (self.log)(LogLine { at: now, role, level, message: &message });
            }
            Effect::Stall(duration) => self.stall(now, duration),
            Effect::Exit { status } => {
                self.mailboxes.exit(status);
                self.exit(status);
            }
        }
    }

    pub fn exit(&self, status: i32) {
        self.pause.until.set(Some(Mono(u64::MAX)));
        self.exit.status.set(Some(status));
        self.workers.end();
        self.exit.notify.notify();
    }

    fn stall(self: &Rc<Self>, now: Now, duration: Nanos) {
        let until = now.mono + duration;
        self.pause.until.set(Some(until));
        let driver = self.clone();
        self.host.spawn(async move {
            driver.host.sleep_until(until).await;
            // A longer pause may have begun, and has its own task.
            if driver.pause.until.get() == Some(until) {
                driver.pause.until.set(None);
                driver.pause.waiting.take().iter().for_each(|notify| notify.notify_again());
            }
        });
    }
}

/// Counts what an operation costs the node's thread. Reads are copied by another thread.
fn count_disk_work(operation: &DiskOp) {
    work::count(Work::DiskOperation, 1);
    if let DiskOp::Append { data, .. }
    | DiskOp::AppendAndSync { data, .. }
    | DiskOp::AppendNote { data, .. } = operation
    {
        work::count(Work::TransferredByte, data.len());
    }
}

/// The target of a connection, the local address, and whether to use TLS.
struct Dial {
    address: Address,
    source: Option<String>,
    uses_tls: bool,
}

/// Connects a link, and serves it until either side closes it.
async fn dial<H: Host>(driver: Rc<Driver<H>>, link: LinkId, notify: Rc<Notify>, call: Dial) {
    let connecting = async {
        let source = call.source.as_deref();
        match call.uses_tls {
            true => driver.host.connect_tls(&call.address, source).await,
            false => driver.host.connect(&call.address, source).await,
        }
    };
    let outcome = match select(notify.closed_by_owner(), connecting).await {
        Either::Left(()) => return,
        Either::Right(outcome) => outcome,
    };
    match outcome {
        Ok(stream) => {
            let local = stream.local();
            driver.turn_after_pause(|node, now| node.link_opened(link, local, now)).await;
            Connection::new(driver, ConnectionKind::Link(link), notify, stream).await;
        }
        Err(error) => {
            // A replica logs by itself what keeps it from its primary.
            if !matches!(link, LinkId::Primary(_))
                && let Some(line) =
                    driver.failed_handshakes.of_outgoing(&call.address, &error, driver.host.now().mono)
            {
                tls::warn(&driver, &line);
            }
            driver.connection_closed(ConnectionKind::Link(link), &error);
        }
    }
}
