//! The event loop of a simulated world. Between two events, all woken tasks run until none can continue; only then
//! does time advance, in whole microseconds. The executor's own clock has no meaning here.
//!
//! [`run`] creates a world on a new thread, so thread-local state cannot carry over from one run to the next.

mod frozen;
mod setup;

use std::cell::{RefCell, RefMut};
use std::collections::BTreeMap;
use std::future::Future;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use squall_clock::{Mono, Nanos};

use crate::clock::{Sleep, round_up};
use crate::cluster_bus::BusState;
use crate::connection::{ConnectionId, Connections};
use crate::event_queue::{Event, EventQueue};
use crate::former_files::FormerFiles;
use crate::held_output::HeldOutput;
use crate::link::LinkSettings;
use crate::machine::{Machine, MachineId};
use crate::network_paths::NetworkPaths;
use crate::timeline::Timeline;
use crate::trace::{Trace, TraceSink, TraceSummary};

/// A handle to the world; a clone is a handle to the same one.
#[derive(Clone)]
pub struct World(Rc<RefCell<WorldState>>);

/// The settings of a run.
#[derive(Default)]
pub struct WorldOptions {
    /// The initial settings of all paths.
    pub links: LinkSettings,
    /// The destination of the trace.
    pub trace: Option<TraceSink>,
    /// Turns the trace off if it has no sink, for runs that are not compared.
    pub untraced: bool,
    /// Whether to keep the timeline for the HTML report.
    pub timeline: bool,
    /// Receives the simulated time in nanoseconds, for display outside the simulation.
    pub progress: Option<Arc<AtomicU64>>,
}

/// The result of a finished run.
#[derive(Debug)]
pub struct Run<T> {
    /// What the body returned.
    pub outcome: T,
    /// The length and hash of the trace.
    pub trace: TraceSummary,
    /// Empty unless it was requested.
    pub timeline: Timeline,
    /// Counts events: segments, timers, disk operations, faults.
    pub events: u64,
    /// The simulated time that has passed.
    pub simulated: Nanos,
}

/// The run panicked: an assertion failed, or no event was left while a task was waiting.
#[derive(Debug)]
pub struct RunFailure {
    /// The message of the panic.
    pub message: String,
}

pub(crate) struct WorldState {
    pub(crate) seed: u64,
    pub(crate) now: Mono,
    pub(crate) queue: EventQueue,
    pub(crate) trace: Trace,
    pub(crate) timeline: Option<Timeline>,
    pub(crate) paths: NetworkPaths,
    pub(crate) machines: Vec<Machine>,
    /// Set if the files that leave the disks are kept.
    pub(crate) former_files: Option<FormerFiles>,
    pub(crate) connections: Connections,
    /// Set while a task runs whose work takes time.
    pub(crate) held_output: Option<HeldOutput>,
    /// By the number of the connection.
    pub(crate) taps: BTreeMap<u64, Rc<dyn crate::stream::AcceptorTap>>,
    pub(crate) listener_serial: u64,
    pub(crate) link_changes: u64,
    pub(crate) events: u64,
    /// The current second, and the number of timers that expired in it.
    pub(crate) timers_due: (u64, u64),
    /// For each pair of machines: a second, and the number of connection attempts in it.
    pub(crate) connects: BTreeMap<(MachineId, Option<MachineId>), (u64, u32)>,
    pub(crate) bus: BusState,
    pub(crate) access: setup::ServerAccess,
    /// In a frozen world: the first connection that still works.
    frozen_before: Option<ConnectionId>,
    progress: Option<Arc<AtomicU64>>,
    watcher: Option<Watcher>,
}

/// See [`World::watch`].
struct Watcher {
    interval: Nanos,
    next: Mono,
    look: Box<dyn FnMut(Mono) -> bool>,
}

/// The executor's clock advances only when no task can run, so after its shortest sleep all tasks are waiting.
struct Executor {
    clock: madsim::time::TimeHandle,
    /// Used for every event, since a new one costs more.
    sleep: madsim::time::Sleep,
}

impl Executor {
    const SLEEP_MIN: Duration = Duration::from_millis(1);

    fn current() -> Executor {
        let clock = madsim::time::TimeHandle::current();
        Executor { sleep: clock.sleep(Executor::SLEEP_MIN), clock }
    }

    async fn run_ready_tasks(&mut self) {
        let mut sleep = Pin::new(&mut self.sleep);
        sleep.as_mut().reset(self.clock.now_instant() + Executor::SLEEP_MIN);
        sleep.await;
    }
}

/// Futures of simulated machines need little stack; parsers of nested values need more.
const STACK_BYTES: usize = 16 << 20;

/// Runs `body` in a new world on a new thread, until it returns. The error is the message of a panic.
pub fn run<T, F, B>(seed: u64, options: WorldOptions, body: B) -> Result<Run<T>, RunFailure>
where
    T: Send + 'static,
    F: Future<Output = T> + 'static,
    B: FnOnce(World) -> F + Send + 'static,
{
    let thread = std::thread::Builder::new().name(format!("world {seed}")).stack_size(STACK_BYTES);
    let running = thread
        .spawn(move || {
            let runtime = madsim::runtime::Runtime::with_seed_and_config(seed, madsim::Config::default());
            let world = World::new(seed, options);
            let lived = catch_unwind(AssertUnwindSafe(|| runtime.block_on(world.run_body(body))));
            lived.unwrap_or_else(|panic| {
                // The last lines tell what has led to the panic.
                let _ = catch_unwind(AssertUnwindSafe(|| world.state().trace.finish()));
                // Frees what the panic left behind. This may panic again, which is ignored.
                let _ = catch_unwind(AssertUnwindSafe(|| runtime.block_on(world.shut_down())));
                resume_unwind(panic)
            })
        })
        .map_err(|error| RunFailure { message: format!("no thread for the run: {error}") })?;
    running.join().map_err(|panic| RunFailure { message: panic_message(&*panic) })
}

impl World {
    async fn run_body<T, F, B>(&self, body: B) -> Run<T>
    where
        T: 'static,
        F: Future<Output = T> + 'static,
        B: FnOnce(World) -> F,
    {
        let body = madsim::task::spawn_local(body(self.clone())).cancel_on_drop();
        let mut executor = Executor::current();
        executor.run_ready_tasks().await;
        while !body.is_finished() {
            self.advance_time();
            executor.run_ready_tasks().await;
        }
        let outcome = body.await.expect("the body has finished");
        self.shut_down().await;
        let mut state = self.state();
        let mut timeline = state.timeline.take().unwrap_or_default();
        timeline.machines = state.machines.iter().map(|machine| machine.name.clone()).collect();
        let (trace, events, simulated) = (state.trace.finish(), state.events, Nanos(state.now.0));
        Run { outcome, trace, timeline, events, simulated }
    }

    fn new(seed: u64, options: WorldOptions) -> World {
        World(Rc::new(RefCell::new(WorldState {
            seed,
            now: Mono(0),
            queue: EventQueue::default(),
            trace: Trace::new(options.trace, options.untraced),
            timeline: options.timeline.then(Timeline::default),
            paths: NetworkPaths::new(seed, options.links),
            machines: Vec::new(),
            connections: Connections::default(),
            former_files: None,
            held_output: None,
            taps: BTreeMap::new(),
            listener_serial: 0,
            link_changes: 0,
            events: 0,
            timers_due: (0, 0),
            connects: BTreeMap::new(),
            bus: BusState::default(),
            access: setup::ServerAccess::default(),
            frozen_before: None,
            progress: options.progress,
            watcher: None,
        })))
    }

    /// Advances time to the next event, and handles all events of that time.
    fn advance_time(&self) {
        let next = self.state().queue.next_time().expect("nothing is left that could ever happen");
        self.let_watcher_look(next);
        let now = {
            let mut state = self.state();
            state.now = state.now.max(next);
            if let Some(progress) = &state.progress {
                progress.store(state.now.0, Ordering::Relaxed);
            }
            state.now
        };
        while let Some(event) = self.take_due_event(now) {
            match event {
                Event::Wake(waker) => waker.wake(),
                Event::Call(_) if self.state().frozen_before.is_some() => {}
                Event::Call(act) => act(self),
                Event::Segment(id, side) => self.state().segment_arrives(id, side),
                Event::Retransmit(id, side) => self.state().retransmit(id, side),
                Event::Ack(id, side) => self.state().ack_arrives(id, side),
                Event::Reset(id, side) => self.state().reset_arrives(id, side),
                Event::Keepalive(id, side) => self.state().keepalive_is_due(id, side),
            }
        }
    }

    /// Nothing changes between two events, so one look before `next` sees the state of the whole time until then.
    fn let_watcher_look(&self, next: Mono) {
        let due = self.state().watcher.take_if(|watcher| watcher.next < next);
        let Some(mut watcher) = due else { return };
        if (watcher.look)(watcher.next) {
            watcher.next = Mono(next.0.next_multiple_of(watcher.interval.0));
            self.state().watcher = Some(watcher);
        }
    }

    fn take_due_event(&self, now: Mono) -> Option<Event> {
        let mut state = self.state();
        let event = state.queue.pop_due(now)?;
        state.events += 1;
        Some(event)
    }

    /// Tasks hold the world, and the world holds their wakers. Breaking this cycle frees the memory of the world.
    async fn shut_down(&self) {
        for machine in self.machine_ids() {
            self.kill_tasks(machine);
        }
        Executor::current().run_ready_tasks().await;
        // Destructors may access the state, so the borrow must end first.
        let left = {
            let mut state = self.state();
            let programs: Vec<_> = state.machines.iter_mut().map(Machine::take_program).collect();
            let watcher = state.watcher.take();
            (std::mem::take(&mut state.queue), std::mem::take(&mut state.connections), programs, watcher)
        };
        drop(left);
        // Lets the executor drop the tasks that can no longer be woken.
        Executor::current().run_ready_tasks().await;
    }

    /// The seed of the run.
    pub fn seed(&self) -> u64 {
        self.state().seed
    }

    /// The simulated time.
    pub fn now(&self) -> Mono {
        self.state().now
    }

    /// Completes at `deadline`.
    pub fn sleep_until(&self, deadline: Mono) -> Sleep {
        Sleep::new(self.clone(), deadline)
    }

    /// Completes after `duration`.
    pub fn sleep(&self, duration: Nanos) -> Sleep {
        self.sleep_until(self.now() + duration)
    }

    /// Calls `act` at the time `at`. No task runs between the events of one time.
    pub fn schedule(&self, at: Mono, act: impl FnOnce(&World) + 'static) {
        let mut state = self.state();
        let at = round_up(at).max(state.now);
        state.queue.push(at, Event::Call(Box::new(act)));
    }

    /// Calls `look` with the time at each multiple of `interval`, until it returns false. It is no event of the world,
    /// so the run is the same with and without it. There is one at a time.
    pub fn watch(&self, interval: Nanos, look: impl FnMut(Mono) -> bool + 'static) {
        let mut state = self.state();
        let next = Mono(state.now.0.next_multiple_of(interval.0));
        state.watcher = Some(Watcher { interval, next, look: Box::new(look) });
    }

    /// Adds a line to the trace.
    pub fn trace(&self, source: &str, what: std::fmt::Arguments<'_>) {
        let mut state = self.state();
        let now = state.now;
        state.trace.line(now, source, what);
    }

    /// Adds a line to the trace and to the timeline of the HTML report.
    pub fn annotate(&self, source: &str, what: std::fmt::Arguments<'_>) {
        let mut state = self.state();
        let now = state.now;
        state.trace.line(now, source, what);
        if let Some(timeline) = &mut state.timeline {
            timeline.annotate(now, source, what);
        }
    }

    pub(crate) fn state(&self) -> RefMut<'_, WorldState> {
        self.0.borrow_mut()
    }

    pub(crate) fn downgrade(&self) -> std::rc::Weak<RefCell<WorldState>> {
        Rc::downgrade(&self.0)
    }

    pub(crate) fn upgrade(weak: &std::rc::Weak<RefCell<WorldState>>) -> Option<World> {
        weak.upgrade().map(World)
    }
}

impl std::fmt::Display for RunFailure {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for RunFailure {}

impl From<RunFailure> for io::Error {
    fn from(failure: RunFailure) -> io::Error {
        io::Error::other(failure)
    }
}

fn panic_message(panic: &(dyn std::any::Any + Send)) -> String {
    let text = panic.downcast_ref::<String>().map(String::as_str);
    let text = text.or_else(|| panic.downcast_ref::<&str>().copied());
    text.unwrap_or("a panic without a message").to_owned()
}
