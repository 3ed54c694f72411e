//! One run of one test, while it lasts: records its requests and operations. `injection.rs` adds the fault.
//!
//! An *operation* is an outermost call into the project's code. A key is *foreign* to it if somebody else changes
//! the key while it runs. If it also uses such a key, it is *disturbed*, and its data cannot be judged.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;

use squall_analysis::traffic::Access;
use squall_clock::{Mono, Nanos};
use squall_net::Address;
use squall_sim::World;
use tokio::sync::Mutex;

use super::injection::Progress;
use super::inspector::{Inspector, Scope};
use super::repetition::{Beginning, Repetition};
use super::shared::{POLL_INTERVAL, SecondServer, Shared};
use crate::command::leaves;
use crate::data::{Change, Data, Key, changes};
use crate::fault::Fault;
use crate::recording::{Delivery, End, Injection, Label, Operation, Recording, Request, TestStatus, Unseen};

/// The limits of a recording. Beyond them its test goes on, but is no longer judged.
const REQUESTS_MAX: usize = 20_000;
const BYTES_MAX: usize = 64 << 20;
/// About what a key or an element takes in memory, besides its text.
const OVERHEAD_BYTES: usize = 64;
/// Runs start at multiples of this, so that the server's periodic work meets each of them at the same moments.
const GRID: Nanos = Nanos::from_millis(100);
/// The end of an operation takes this long, whether or not its data is read.
const END_TIME: Nanos = Nanos::from_micros(300);

/// How many requests have come with each operation and signature.
type Occurrences = BTreeMap<(Option<String>, Arc<str>), usize>;

pub(super) struct Run {
    pub(super) shared: Rc<Shared>,
    pub(super) fault: Option<Fault>,
    /// It is present if the run is only one call of a paused test.
    pub(super) repetition: Option<Repetition>,
    /// The operations that will be repeated, each with its beginning once that has come.
    pub(super) kept: RefCell<BTreeMap<String, Option<Beginning>>>,
    /// The test waits before its clean-up.
    pub(super) is_paused: Cell<bool>,
    /// The wall clock at the start of the test.
    date_micros: u64,
    pub(super) recording: RefCell<Recording>,
    pub(super) progress: Progress,
    /// The first error that the plugin has met in its own code.
    pub(super) plugin_error: RefCell<Option<String>>,
    /// Whether the data is read after each request. With a fault, that begins shortly before it.
    pub(super) is_watching: Cell<bool>,
    /// The body of the test is running, and not only its fixtures.
    pub(super) is_in_body: Cell<bool>,
    pub(super) is_over: Cell<bool>,
    pub(super) started: Cell<Mono>,
    /// Counts all requests, also those beyond the limits.
    pub(super) requests_seen: Cell<usize>,
    /// The requests and messages that are being handled, apart from those that block.
    activities: Cell<usize>,
    occurrences: RefCell<Occurrences>,
    /// The positions of the operations that have not ended.
    open_operations: RefCell<BTreeMap<String, usize>>,
    bytes: Cell<usize>,
}

/// A request between its arrival and its reply.
pub(super) struct Ticket {
    /// Its position in the recording, unless that is full.
    position: Option<usize>,
    before: Option<Data>,
}

/// While one exists, the session does not prepare the next run.
pub(super) struct Activity<'a>(&'a Cell<usize>);

impl Drop for Activity<'_> {
    fn drop(&mut self) {
        self.0.update(|count| count - 1);
    }
}

impl Run {
    pub(super) fn new(
        shared: &Rc<Shared>,
        recording: Recording,
        fault: Option<Fault>,
        date_micros: u64,
    ) -> Run {
        Run {
            shared: Rc::clone(shared),
            is_watching: Cell::new(fault.is_none()),
            is_in_body: Cell::new(!recording.has_plugin),
            fault,
            repetition: None,
            kept: RefCell::default(),
            is_paused: Cell::new(false),
            date_micros,
            recording: RefCell::new(recording),
            progress: Progress::default(),
            plugin_error: RefCell::default(),
            is_over: Cell::new(false),
            started: Cell::new(shared.stage.host.world().now()),
            requests_seen: Cell::new(0),
            activities: Cell::new(0),
            occurrences: RefCell::default(),
            open_operations: RefCell::default(),
            bytes: Cell::new(0),
        }
    }

    pub(super) fn world(&self) -> &World {
        self.shared.stage.host.world()
    }

    fn second_server(&self) -> Option<&SecondServer> {
        self.shared.second_server.as_ref().filter(|_| self.repetition.is_some())
    }

    /// The server that has the data of this run.
    pub(super) fn node(&self) -> &Address {
        self.second_server().map_or(&self.shared.stage.node, |server| &server.node)
    }

    pub(super) fn inspector(&self) -> &Mutex<Inspector> {
        self.second_server().map_or(&self.shared.inspector, |server| &server.inspector)
    }

    pub(super) fn activity(&self, counts: bool) -> Option<Activity<'_>> {
        counts.then(|| {
            self.activities.update(|count| count + 1);
            Activity(&self.activities)
        })
    }

    pub(super) fn is_idle(&self) -> bool {
        self.activities.get() == 0
    }

    /// Gives the test the time and the entropy of its recording, whatever has run before in this world.
    pub(super) async fn start(&self) {
        let world = self.world();
        let start = Mono(world.now().0.next_multiple_of(GRID.0));
        self.shared.stage.suite.hurry_until(start + END_TIME);
        world.sleep_until(start).await;
        // In the direct mode, a program without a plugin sees the real date. If the server had another one, a key
        // with EXPIREAT would expire at the wrong time.
        let real_date =
            self.shared.stage.suite.real_date_micros().filter(|_| !self.recording.borrow().has_plugin);
        self.shared.set_clocks(real_date.unwrap_or(self.date_micros));
        self.shared.stage.suite.reseed(self.recording.borrow().take);
        self.shared.stage.suite.take_other_connections();
        self.restore_beginning().await;
        self.started.set(world.now());
        self.inspector().lock().await.forget();
    }

    /// Notes that the body of the test begins or ends. Connections to other servers count only while it runs.
    pub(super) fn note_body(&self, is_running: bool) {
        let elsewhere = self.shared.stage.suite.take_other_connections();
        let mut recording = self.recording.borrow_mut();
        recording.refused_ports.extend(elsewhere.refused_ports);
        // These connections are from the time since the last call, so they count if the body was running then. For
        // a test with its own servers, the plugin names such commands itself, with their source lines.
        if self.is_in_body.replace(is_running) && !recording.test.needs_own_servers {
            for (port, commands) in elsewhere.commands_by_port {
                let reason =
                    format!("a client that no plugin knows sends them to another server. Try --port {port}");
                let file = Some(recording.test.id.clone()).filter(|id| !id.is_empty());
                let file = file.unwrap_or_else(|| format!("port {port}"));
                recording.unseen.push(Unseen { file, line: 0, reason, commands });
            }
        }
    }

    /// Ends the run. Later calls change nothing, so that the end of a process cannot replace the result of its
    /// test.
    pub(super) fn finish(&self, status: TestStatus) {
        if !self.is_over.replace(true) {
            self.note_body(false);
            self.shared.stage.suite.hurry_until(self.world().now() + POLL_INTERVAL + POLL_INTERVAL);
            let mut recording = self.recording.borrow_mut();
            recording.status = status;
            recording.duration = self.world().now().since(self.started.get());
        }
    }

    pub(super) fn label(&self, request: &mut Request) {
        let operation = request.origin.operation.clone();
        let signature = Request::signature_of(&request.origin, &request.commands);
        self.requests_seen.update(|count| count + 1);
        let mut occurrences = self.occurrences.borrow_mut();
        let key = (operation.clone(), Arc::clone(&signature));
        let occurrence = occurrences.get(&key).copied().unwrap_or(0);
        // With this many entries the recording is full, and later labels no longer matter.
        if occurrences.len() < REQUESTS_MAX {
            occurrences.insert(key, occurrence + 1);
        }
        request.label = Label { operation, signature, occurrence };
        request.is_during_body = self.is_in_body.get();
    }

    fn is_full(&self) -> bool {
        self.bytes.get() > BYTES_MAX || self.recording.borrow().requests.len() >= REQUESTS_MAX
    }

    /// The data, if it is being watched.
    pub(super) async fn watch(&self, inspector: &mut Inspector) -> Option<Data> {
        if !self.is_watching.get() || self.is_full() {
            return None;
        }
        self.shared.checked(inspector.snapshot().await)
    }

    /// Marks the keys that services have changed as foreign in all operations that are running.
    ///
    /// Services write past the proxy, so their changes show only as a difference between the last snapshot and a fresh
    /// read. This has to be called before a request or a fault changes the keys, or the next snapshot would ascribe the
    /// service's change to that request or fault. It is also called at both bounds of an operation.
    pub(super) async fn note_writes_of_services(&self, scope: Scope<'_>, inspector: &mut Inspector) {
        if !self.shared.stage.has_services || !self.is_watching.get() || self.is_full() {
            return;
        }
        let keys = self.shared.checked(inspector.unexplained_changes(scope).await).unwrap_or_default();
        for position in self.open_operations.borrow().values() {
            self.recording.borrow_mut().operations[*position].foreign_keys.extend(keys.iter().cloned());
        }
    }

    /// The data at a bound of an operation, which the recording keeps.
    async fn watch_bound(&self, inspector: &mut Inspector) -> Option<Data> {
        let data = self.watch(inspector).await?;
        // A snapshot that only the inspector and this function hold is new to the recording.
        if Arc::strong_count(&data) <= 2 {
            self.bytes.update(|bytes| bytes + data.len() * OVERHEAD_BYTES);
        }
        Some(data)
    }

    /// Notes the beginning of an operation, unless that is known.
    pub(super) async fn open_operation(&self, id: &str, inspector: &mut Inspector) {
        if self.is_full() || self.recording.borrow().operations.iter().rev().any(|it| it.id == id) {
            return;
        }
        self.before_operation(id, inspector).await;
        self.note_writes_of_services(Scope::AllKeys, inspector).await;
        let before = self.watch_bound(inspector).await;
        let mut recording = self.recording.borrow_mut();
        self.open_operations.borrow_mut().insert(id.to_owned(), recording.operations.len());
        recording.operations.push(Operation {
            id: id.to_owned(),
            requests: Vec::new(),
            began: self.world().now(),
            before,
            ended: None,
            after: None,
            end: End::Open,
            foreign_keys: BTreeSet::new(),
            is_disturbed: false,
        });
    }

    pub(super) fn is_open(&self, operation: &str) -> bool {
        self.open_operations.borrow().contains_key(operation)
    }

    pub(super) fn open_operation_ids(&self) -> Vec<String> {
        self.open_operations.borrow().keys().cloned().collect()
    }

    pub(super) async fn begin_request(&self, request: &Request, inspector: &mut Inspector) -> Ticket {
        if let Some(id) = &request.label.operation {
            self.open_operation(id, inspector).await;
        }
        if self.is_full() {
            self.recording.borrow_mut().commands_left_out += request.commands.len();
            return Ticket { position: None, before: None };
        }
        // EXEC applies writes that earlier requests may have queued.
        let may_change = request.may_write() || request.commands.iter().any(|command| command.name == "exec");
        if may_change {
            self.note_writes_of_services(Scope::WrittenBy(&request.commands), inspector).await;
        }
        let before = if may_change && !request.blocks() { self.watch(inspector).await } else { None };
        let mut recording = self.recording.borrow_mut();
        recording.requests.push(request.clone());
        Ticket { position: Some(recording.requests.len() - 1), before }
    }

    /// Returns false if the request has done nothing, because a script was missing.
    pub(super) async fn finish_request(
        &self,
        ticket: Ticket,
        mut request: Request,
        inspector: &mut Inspector,
    ) -> bool {
        let mut before = ticket.before;
        // While it was blocked, others have written. The snapshot that the last of them has left is its beginning.
        if request.blocks() && request.may_write() {
            before = self.watch(inspector).await;
        }
        inspector.note_writes(&request.commands);
        if let Some(before) = before
            && let Some(after) = self.watch(inspector).await
        {
            request.changes = changes(&before, &after);
        }
        let is_void = request.is_void();
        // Whether a script is missing differs between runs. So the repetition takes over this request's label, and
        // its fault.
        if is_void {
            let Label { operation, signature, occurrence } = request.label.clone();
            self.occurrences.borrow_mut().insert((operation, signature), occurrence);
            request.is_hit = false;
        }
        if let Some(position) = ticket.position {
            self.bytes.update(|bytes| bytes + size_in_memory(&request));
            self.note_disturbance(&request);
            self.recording.borrow_mut().requests[position] = request;
        }
        !is_void
    }

    /// Marks the keys that this request has changed as foreign in all other operations that are running.
    fn note_disturbance(&self, request: &Request) {
        // A pop that a push has woken may show no change, because the element has come and gone between two
        // snapshots.
        let has_popped = request.blocks() && request.may_write() && request.found_something();
        let changed = request.changes.iter().map(|change| &change.key);
        let keys: Vec<&Key> = changed.chain(request.keys().filter(|_| has_popped)).collect();
        for (id, position) in self.open_operations.borrow().iter() {
            if request.label.operation.as_ref() != Some(id) {
                self.recording.borrow_mut().operations[*position]
                    .foreign_keys
                    .extend(keys.iter().copied().cloned());
            }
        }
    }

    pub(super) fn note_delivery(&self, connection: usize) {
        let mut recording = self.recording.borrow_mut();
        if recording.deliveries.len() < REQUESTS_MAX {
            recording.deliveries.push(Delivery { connection, at: self.world().now() });
        }
    }

    pub(super) async fn end_operation(&self, id: &str, end: End) {
        let _activity = self.activity(true);
        let arrived = self.world().now();
        // Requests that the operation has not waited for may be right behind its end.
        self.world().sleep(Nanos(END_TIME.0 / 2)).await;
        let mut inspector = self.inspector().lock().await;
        if self.is_open(id) {
            self.note_writes_of_services(Scope::AllKeys, &mut inspector).await;
        }
        let Some(position) = self.open_operations.borrow_mut().remove(id) else { return };
        self.after_operation(id, &mut inspector).await;
        let after = self.watch_bound(&mut inspector).await;
        drop(inspector);
        {
            let mut recording = self.recording.borrow_mut();
            let operation = &mut recording.operations[position];
            operation.ended = Some(self.world().now());
            operation.after = after;
            operation.end = end;
            // Reading the data costs time. Only a crash and an error in the background can be mended by later work.
            let is_background =
                || recording.hit().is_some_and(|hit| recording.requests[hit].origin.background);
            let is_settled =
                |fault: &Fault| fault.operation() == Some(id) && !matches!(fault, Fault::Crash { .. });
            if self.fault.as_ref().is_some_and(is_settled)
                && recording.injection == Injection::Done
                && !is_background()
            {
                self.is_watching.set(false);
            }
        }
        self.world().sleep_until(arrived + END_TIME).await;
    }

    /// The finished recording. Requests that outlast their operation, such as the first read of a loop that it has
    /// started, count as the background's.
    pub(super) fn take_recording(&self) -> Recording {
        let mut recording = self.recording.borrow().clone();
        recording.has_too_much_data = self.bytes.get() > BYTES_MAX;
        recording.requests.retain(|request| !request.is_void());
        let positions: BTreeMap<String, usize> =
            recording.operations.iter().enumerate().map(|(position, it)| (it.id.clone(), position)).collect();
        for (position, request) in recording.requests.iter().enumerate() {
            let Some(number) = request.label.operation.as_ref().and_then(|id| positions.get(id)) else {
                continue;
            };
            let operation = &mut recording.operations[*number];
            let last_moment = if request.blocks() { request.answered } else { Some(request.sent) };
            let outlasts = operation.ended.is_some_and(|end| last_moment.is_none_or(|at| at > end));
            // A subscription lasts beyond its operation too. The request with the fault stays in any case: it may
            // lack an answer only because its connection was cut.
            if request.is_hit || (!outlasts && !request.has(Access::Subscribe)) {
                operation.requests.push(position);
                let mut own_keys = request.keys().chain(request.changes.iter().map(|change| &change.key));
                operation.is_disturbed |= own_keys.any(|key| operation.foreign_keys.contains(key));
            }
        }
        recording
    }
}

fn size_in_memory(request: &Request) -> usize {
    let replies = request.commands.iter().flat_map(|command| &command.reply).flat_map(leaves);
    let words = request.commands.iter().flat_map(|command| command.words.iter().cloned());
    let of_change = |change: &Change| -> usize {
        let elements = change.after.iter().flat_map(|entry| &entry.elements);
        elements.map(|(field, value)| field.len() + value.len() + OVERHEAD_BYTES).sum()
    };
    let of_changes: usize = request.changes.iter().map(of_change).sum();
    of_changes + words.chain(replies).map(|word| word.len() + OVERHEAD_BYTES).sum::<usize>()
}
