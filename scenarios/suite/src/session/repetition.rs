//! Pauses a test between its body and its clean-up, and repeats single calls of it against the second server.
//!
//! A *repetition* is a run of one call. It begins with the data and the date that the call had in its test, and takes
//! a fraction of the time that a run of the whole test does.
//!
//! Real code also plays the second client, although no two calls ever run at once. The first call is run up to the
//! point of the race, which shows the data there. The second call runs on that data. Then the first call runs again,
//! and at the same point the keys that the second has written get their new values. That is what two processes would
//! see, WATCH included, and a mutex or a connection that both calls share in memory hides nothing.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::rc::Rc;

use serde_json::json;
use squall_analysis::traffic::Access;
use squall_clock::Nanos;
use squall_net::Host;

use super::inspector::{Checkpoint, Inspector, Words, words};
use super::run::Run;
use super::shared::POLL_INTERVAL;
use super::{Begun, Interruption, LOADING_TIME, Session, patience_for, unreadable};
use crate::data::Key;
use crate::fault::{Fault, Replay, SecondCall};
use crate::recording::{End, Injection, Label, Recording, Request, TestStatus};

/// The timeout of a test that pauses. The session bounds each of its repetitions itself.
const PAUSE_TIME_MAX: Nanos = Nanos::from_secs(86_400);
/// A call without a fault may take this much longer than twice its time in the test.
const PLAIN_ALLOWANCE: Nanos = Nanos::from_secs(5);
/// A second client that takes this much longer than in its test, or sends this many more requests, waits for the first.
const WAITS_AFTER: Nanos = Nanos::from_millis(500);
const WAITS_AFTER_REQUESTS: usize = 50;

pub(super) struct PausedTest {
    begun: Begun,
    /// How long its clean-up may take.
    patience: Nanos,
    /// The scripts, functions and indexes that the first server has been given.
    definitions: Rc<Vec<(u32, Words)>>,
}

/// What a call has begun with.
#[derive(Clone)]
pub(super) struct Beginning {
    data: Rc<Checkpoint>,
    date_micros: u64,
}

pub(super) struct Repetition {
    pub(super) number: usize,
    data: Rc<Checkpoint>,
    definitions: Rc<Vec<(u32, Words)>>,
    /// What real code has done in the place of the fault's replay.
    pub(super) writes_of_second_client: Option<Vec<(u32, Words)>>,
    /// The request before which the data is copied, and that copy.
    witnessed: Option<Label>,
    copy: RefCell<Option<Checkpoint>>,
    has_waited: Cell<bool>,
}

/// A call to be repeated.
struct Order<'a> {
    operation: &'a str,
    beginning: Beginning,
    fault: Option<Fault>,
    writes_of_second_client: Option<Vec<(u32, Words)>>,
    witnessed: Option<Label>,
    /// If the call waits for another client, it gets this data, which lets it end. No call can be killed.
    releasing_data: Option<Rc<Checkpoint>>,
}

impl<'a> Order<'a> {
    fn plain(operation: &'a str, beginning: &Beginning) -> Order<'a> {
        Order {
            operation,
            beginning: beginning.clone(),
            fault: None,
            writes_of_second_client: None,
            witnessed: None,
            releasing_data: None,
        }
    }
}

impl Run {
    pub(super) async fn keep_beginning(&self, id: &str, inspector: &mut Inspector) {
        if self.kept.borrow().contains_key(id) {
            let date_micros = self.shared.stage.host.now().unix_us;
            let data = self.shared.checked(inspector.checkpoint().await);
            let beginning = data.map(|data| Beginning { data: Rc::new(data), date_micros });
            self.kept.borrow_mut().insert(id.to_owned(), beginning);
        }
    }

    pub(super) async fn restore_beginning(&self) {
        let Some(repetition) = &self.repetition else { return };
        let mut inspector = self.inspector().lock().await;
        self.shared.checked(inspector.restore(&repetition.data).await);
        self.shared.checked(inspector.define(&repetition.definitions).await);
    }

    /// Copies the data, if this is the request before which it is wanted.
    pub(super) async fn witness(&self, label: &Label) {
        let is_due = |it: &&Repetition| it.witnessed.as_ref() == Some(label) && it.copy.borrow().is_none();
        if let Some(repetition) = self.repetition.as_ref().filter(is_due) {
            let copy = self.inspector().lock().await.checkpoint().await;
            repetition.copy.replace(self.shared.checked(copy));
        }
    }

    /// The body of the test has ended, or a repetition has.
    pub(super) fn note_pause(&self, is_valid: bool) {
        if self.repetition.is_none() {
            self.is_paused.set(true);
        } else {
            self.finish(if is_valid { TestStatus::Passed } else { TestStatus::Unfinished });
        }
    }

    fn copy(&self) -> Option<Checkpoint> {
        self.repetition.as_ref()?.copy.take()
    }
}

impl Session {
    pub(crate) fn has_second_server(&self) -> bool {
        self.shared.second_server.is_some()
    }

    pub(crate) fn is_paused(&self) -> bool {
        self.paused.is_some()
    }

    /// Runs the test of `earlier` to the end of its body, and returns the recording so far. The operations that it
    /// `keeps` can then be repeated, until the test is resumed. Returns `None` if the test has ended without a pause.
    pub(crate) async fn run_until_pause(
        &mut self,
        earlier: &Recording,
        take: u64,
        keeps: &BTreeSet<String>,
    ) -> Result<Option<Recording>, Interruption> {
        self.resume().await?;
        let blank = Recording { test: earlier.test.clone(), take, has_plugin: true, ..Recording::default() };
        let begun = self.begin_run(blank, None, Some(PAUSE_TIME_MAX), keeps).await?;
        let patience = patience_for(earlier.duration) + LOADING_TIME;
        let supervised = self.supervise(&begun.run, patience, None).await;
        if supervised.is_err() || !begun.run.is_paused.get() {
            return self.end_run(begun, supervised).await.map(|_| None);
        }
        // Scripts of earlier tests would make this one depend on the jobs that its world has had.
        if let Some(server) = &self.shared.second_server {
            let flushes = [(0, words(&[b"SCRIPT", b"FLUSH"])), (0, words(&[b"FUNCTION", b"FLUSH"]))];
            server.inspector.lock().await.write(&flushes).await.map_err(unreadable)?;
        }
        let recording = begun.run.take_recording();
        let mut definitions = self.shared.definitions.borrow().clone();
        definitions.extend(definitions_in(&recording));
        self.paused = Some(PausedTest { begun, patience, definitions: Rc::new(definitions) });
        Ok(Some(recording))
    }

    /// Lets a paused test clean up and end.
    pub(crate) async fn resume(&mut self) -> Result<(), Interruption> {
        let Some(PausedTest { begun, patience, .. }) = self.paused.take() else { return Ok(()) };
        begun.run.is_watching.set(false);
        begun.run.is_paused.set(false);
        // A runner that waits for no order is stuck in a repetition, or has ended.
        let limit = if self.shared.next_order.borrow().is_some() { patience } else { Nanos(0) };
        self.order(&json!({ "order": "resume" }));
        let supervised = self.supervise(&begun.run, limit, None).await;
        self.end_run(begun, supervised).await.map(drop)
    }

    /// Repeats an operation of `base`, which is the recording of the paused test, on the data that the operation
    /// `data_of` has begun with. The result has only that one call. It is `None` if the call cannot be repeated.
    pub(crate) async fn repeat(
        &mut self,
        base: &Recording,
        operation: &str,
        data_of: &str,
        fault: Option<Fault>,
    ) -> Result<Option<Recording>, Interruption> {
        let kept = self.paused.as_ref().and_then(|it| it.begun.run.kept.borrow().get(data_of).cloned());
        let Some(beginning) = kept.flatten() else { return Ok(None) };
        let mut order = Order { fault: fault.clone(), ..Order::plain(operation, &beginning) };
        let mut second_client = None;
        if let Some(call) = fault.as_ref().and_then(Fault::second_call) {
            let mut meeting = beginning.clone();
            if let Some(Fault::Race { hold, lease, .. }) = fault.clone() {
                let witnessed = Some(hold.clone());
                let alone = Some(Fault::Race { hold, lease, replay: Replay::default(), rewind_to: None });
                let order = Order { fault: alone, witnessed, ..Order::plain(operation, &beginning) };
                let Some(run) = self.run_call(base, order).await? else { return Ok(None) };
                // Without a copy, the call has not come to the point of the race. Its recording says so.
                let Some(copy) = run.copy() else { return Ok(Some(run.take_recording())) };
                meeting.data = Rc::new(copy);
            }
            let Some((recording, data)) = self.run_second_call(base, call, &meeting, &beginning).await?
            else {
                return Ok(None);
            };
            order.writes_of_second_client = data.map(|data| data.writes_of(&keys_written(&recording, call)));
            second_client = Some(Box::new(recording));
            if order.writes_of_second_client.is_none() {
                let injection = Injection::Diverged(0);
                return Ok(Some(Recording { injection, second_client, ..Recording::default() }));
            }
        }
        let run = self.run_call(base, order).await?;
        Ok(run.map(|run| Recording { second_client, ..run.take_recording() }))
    }

    /// Gives a name to the data that the last repetition has left, by which later ones can begin with it. They get
    /// the date of the operation `data_of`.
    pub(crate) async fn keep_data(&self, name: &str, data_of: &str) -> Result<(), Interruption> {
        let (Some(paused), Some(server)) = (&self.paused, &self.shared.second_server) else { return Ok(()) };
        let data = Rc::new(server.inspector.lock().await.checkpoint().await.map_err(unreadable)?);
        let mut kept = paused.begun.run.kept.borrow_mut();
        let beginning = kept.get(data_of).cloned().flatten().map(|it| Beginning { data, ..it });
        kept.insert(name.to_owned(), beginning);
        Ok(())
    }

    /// Runs the second client on the data at which it meets the first. Also returns the data that it leaves, unless it
    /// has waited for the first client, or has not come to the request at which it should stop.
    async fn run_second_call(
        &mut self,
        base: &Recording,
        call: &SecondCall,
        meeting: &Beginning,
        beginning: &Beginning,
    ) -> Result<Option<(Recording, Option<Checkpoint>)>, Interruption> {
        let order = Order {
            witnessed: call.stops_before.clone(),
            releasing_data: Some(Rc::clone(&beginning.data)),
            ..Order::plain(&call.operation, meeting)
        };
        let Some(run) = self.run_call(base, order).await? else { return Ok(None) };
        let data = if run.repetition.as_ref().is_some_and(|it| it.has_waited.get()) {
            None
        } else if call.stops_before.is_some() {
            run.copy()
        } else {
            Some(run.inspector().lock().await.checkpoint().await.map_err(unreadable)?)
        };
        Ok(Some((run.take_recording(), data)))
    }

    async fn run_call(
        &mut self,
        base: &Recording,
        order: Order<'_>,
    ) -> Result<Option<Rc<Run>>, Interruption> {
        let (Some(paused), Some(usual)) = (&self.paused, base.operation(order.operation)) else {
            return Ok(None);
        };
        let main_run = Rc::clone(&paused.begun.run);
        if self.shared.next_order.borrow().is_none() {
            return Ok(None);
        }
        let duration = usual.ended.unwrap_or(usual.began).since(usual.began);
        let is_plain = order.fault.is_none() && order.releasing_data.is_none();
        let patience =
            if is_plain { Nanos(2 * duration.0) + PLAIN_ALLOWANCE } else { patience_for(duration) };
        self.repetitions += 1;
        let message = json!({
            "order": "repeat",
            "number": self.repetitions,
            "operation": order.operation,
            "target": order.fault.as_ref().filter(|fault| fault.has_replay()).and_then(Fault::operation),
            "timeout_seconds": patience.as_secs(),
        });
        let blank =
            Recording { test: base.test.clone(), take: base.take, has_plugin: true, ..Recording::default() };
        let mut run = Run::new(&self.shared, blank, order.fault, order.beginning.date_micros);
        run.is_in_body.set(true);
        run.repetition = Some(Repetition {
            number: self.repetitions,
            data: order.beginning.data,
            definitions: Rc::clone(&paused.definitions),
            writes_of_second_client: order.writes_of_second_client,
            witnessed: order.witnessed,
            copy: RefCell::default(),
            has_waited: Cell::new(false),
        });
        let run = Rc::new(run);
        self.shared.repetition.replace(Some(Rc::clone(&run)));
        self.order(&message);
        let usual = (duration, usual.requests.len());
        let supervised =
            self.supervise_call(&run, patience + LOADING_TIME, usual, order.releasing_data).await;
        self.shared.repetition.take();
        supervised?;
        if let Some(error) = self.shared.failure.take() {
            return Err(unreadable(error));
        }
        // The rules judge a call that hangs, but it goes on in the test's process, which is of no further use.
        let hangs = run.recording.borrow().operations.iter().any(|it| it.end == End::Hung);
        let has_ended = run.recording.borrow().status == TestStatus::Passed;
        if hangs && !has_ended {
            self.resume().await?;
        }
        let is_valid = (has_ended || hangs) && main_run.plugin_error.borrow().is_none();
        Ok(is_valid.then_some(run))
    }

    /// `usual` is the duration of the call in its test, and the number of its requests.
    async fn supervise_call(
        &self,
        run: &Run,
        limit: Nanos,
        usual: (Nanos, usize),
        mut releasing_data: Option<Rc<Checkpoint>>,
    ) -> Result<(), Interruption> {
        let deadline = self.world().now() + limit;
        let (duration, requests) = usual;
        while !run.is_over.get() && self.world().now() < deadline {
            self.pause().await?;
            if self.shared.stage.suite.exit_status().is_some() {
                break;
            }
            run.check_for_hang(usual).await;
            let waits = self.world().now().since(run.started.get()) > Nanos(2 * duration.0) + WAITS_AFTER
                || run.requests_seen.get() > requests + WAITS_AFTER_REQUESTS;
            if let Some(data) = releasing_data.take_if(|_| waits && !run.is_over.get()) {
                run.repetition.iter().for_each(|it| it.has_waited.set(true));
                run.inspector().lock().await.restore(&data).await.map_err(unreadable)?;
            }
        }
        while !run.is_idle() {
            self.world().sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }
}

/// The keys that the second client has written before it stops. A write of the same value counts, since WATCH sees it.
fn keys_written<'a>(recording: &'a Recording, call: &SecondCall) -> BTreeSet<&'a Key> {
    let is_executed = |request: &&Request| Some(&request.label) != call.stops_before.as_ref();
    let mut keys = BTreeSet::new();
    for request in recording.requests.iter().take_while(is_executed) {
        let writes = request.commands.iter().filter(|it| it.access == Access::Write && it.found_something());
        keys.extend(writes.flat_map(|command| &command.keys));
        keys.extend(request.changes.iter().map(|change| &change.key));
    }
    keys
}

/// The commands that give another server the scripts, functions and indexes of this recording.
fn definitions_in(recording: &Recording) -> BTreeSet<(u32, Words)> {
    let mut definitions = BTreeSet::new();
    for request in &recording.requests {
        for command in &request.commands {
            let definition = match (command.name, command.words.get(1)) {
                ("script|load" | "function|load" | "ft.create", _) => command.words.clone(),
                ("eval", Some(script)) => words(&[b"SCRIPT", b"LOAD", script]),
                _ => continue,
            };
            definitions.insert((request.database, definition));
        }
    }
    definitions
}
