//! The threads of a simulated server, whose work takes time.
//!
//! Each thread has a [`Core`] of its own, on which its tasks take turns in the order in which they were woken:
//!
//! 1. A task is polled, in an instant. The server counts its work, and what it writes to sockets is held back.
//! 2. The core stays taken for as long as that work costs. The thread's other tasks wait, including those that
//!    carry out its disk operations. The kernel and the other threads go on.
//! 3. The held output leaves, and the next task gets the core. A crash before that loses the output.

mod costs;

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::VecDeque;
use std::future::poll_fn;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

use squall_clock::{Mono, Nanos};
use squall_driver::Node;
use squall_driver::work::{self, Counts};
use squall_net::Host;
use squall_sim::{HeldOutput, Process, SimHost};

use crate::nodes::busy_log::BusyLog;

/// Less work than this, at speed 1.0, is added to the next turn. An event for each would slow the simulator down.
const TURN_PICOSECONDS_MIN: u64 = 1_000_000;
/// A turn of this length gets a line in the trace, which says what it has done.
const TRACED_TURN_MIN: Nanos = Nanos::from_millis(10);

/// How long the work of a node takes.
#[derive(Clone, Copy)]
pub(crate) struct CpuSettings {
    pub speed: Option<f64>,
    pub change_cost: Option<Nanos>,
}

impl CpuSettings {
    pub fn takes_time(self) -> bool {
        self.speed.is_some() || self.change_cost.is_some()
    }

    /// The duration of work that takes `picoseconds` at speed 1.0.
    fn duration(self, picoseconds: u64) -> Nanos {
        self.speed.map_or(Nanos::ZERO, |speed| Nanos((picoseconds as f64 / (speed * 1000.0)) as u64))
    }
}

/// The core of one thread.
pub(crate) struct Core {
    host: SimHost,
    name: String,
    settings: CpuSettings,
    log: Rc<RefCell<BusyLog>>,
    is_taken: Cell<bool>,
    waiting: RefCell<VecDeque<(Rc<Cell<Place>>, Waker)>>,
    /// The tasks that have yielded during the current turn.
    yielded: RefCell<Vec<Waker>>,
    /// Whether the running task has asked to go on before all that wait.
    is_kept: Cell<bool>,
    /// The time of work that is done, but has not passed yet.
    owed: Cell<Nanos>,
    /// The end and the output of the current turn, until `end_turns` takes them.
    turn: Cell<Option<(Mono, HeldOutput)>>,
    turn_waker: Cell<Option<Waker>>,
    turn_observer: OnceCell<Box<dyn Fn()>>,
}

/// Where a task stands in the competition for its core.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Place {
    Idle,
    Waiting,
    Next,
}

impl Core {
    /// Adds a core to the process on `host`. It must be called from a task of that process.
    pub fn start(host: &SimHost, settings: CpuSettings, log: &Rc<RefCell<BusyLog>>) -> Rc<Core> {
        let core = Rc::new(Core {
            host: host.clone(),
            name: host.name(),
            settings,
            log: Rc::clone(log),
            is_taken: Cell::new(false),
            waiting: RefCell::default(),
            yielded: RefCell::default(),
            is_kept: Cell::new(false),
            owed: Cell::default(),
            turn: Cell::new(None),
            turn_waker: Cell::new(None),
            turn_observer: OnceCell::new(),
        });
        host.spawn(Rc::clone(&core).end_turns());
        core
    }

    /// Adds a core of the same speed, for another thread.
    pub fn start_another(&self) -> Rc<Core> {
        Core::start(&self.host, self.settings, &self.log)
    }

    /// Runs `task` on this core. The future must be polled until it completes or the process ends.
    pub fn run(self: Rc<Core>, task: Process) -> impl Future<Output = ()> {
        let mut task = Some(task);
        let place = Rc::new(Cell::new(Place::Idle));
        poll_fn(move |context| {
            if !self.take(&place, context) {
                return Poll::Pending;
            }
            let poll = || {
                let outcome = task.as_mut().map_or(Poll::Pending, |task| task.as_mut().poll(context));
                // A task that ends closes its socket. If that were not held too, it would overtake the last replies.
                if outcome.is_ready() {
                    task = None;
                }
                outcome
            };
            let ((outcome, counts), output) = self.host.world().hold_output(|| work::measure(poll));
            if self.is_kept.take() {
                place.set(Place::Waiting);
                self.waiting.borrow_mut().push_front((Rc::clone(&place), context.waker().clone()));
            }
            self.charge(&counts, output);
            outcome
        })
    }

    /// Lets the time of the calling task's work pass, without letting another task in.
    pub async fn finish_computing(&self) {
        self.is_kept.set(true);
        // `run` queues the task, so it needs no other wake-up.
        let mut has_waited = false;
        poll_fn(|_| if std::mem::replace(&mut has_waited, true) { Poll::Ready(()) } else { Poll::Pending })
            .await;
    }

    /// Wakes the running task when its turn has ended. As on a real host, sockets that become ready during a slice of
    /// long work are then served before the next slice.
    pub fn wake_after_turn(&self, waker: &Waker) {
        // The main task of a process does not run on the core, so there may be no turn, or another task's.
        if !self.is_taken.get() {
            return waker.wake_by_ref();
        }
        self.yielded.borrow_mut().push(waker.clone());
    }

    /// Does `job` as a thread of its own would, while this core stays free.
    pub async fn offload<T>(&self, job: impl FnOnce() -> T) -> T {
        let (outcome, counts) = work::measure(job);
        let world = self.host.world();
        let period = world.now()..world.now() + self.settings.duration(costs::picoseconds(&counts));
        self.log.borrow_mut().add(&self.name, period.clone());
        world.compute_until(period.end).await;
        outcome
    }

    /// Returns an observer of the node on this core, which charges `change_cost` for what each turn has changed.
    pub fn change_observer(self: Rc<Core>) -> Option<impl Fn(&Node)> {
        let cost = self.settings.change_cost?;
        let last_count = Cell::new(None);
        Some(move |node: &Node| {
            let count = node.changes_made();
            let changes = last_count.replace(Some(count)).map_or(0, |last| count.saturating_sub(last));
            self.owed.set(self.owed.get() + Nanos(cost.0.saturating_mul(changes)));
        })
    }

    /// Calls `observer` whenever the time of a turn has passed. Only the first observer is kept.
    pub fn observe_turn_ends(&self, observer: impl Fn() + 'static) {
        self.turn_observer.get_or_init(|| Box::new(observer));
    }

    /// Takes the core for a task that has been woken, or else queues the task and returns false.
    fn take(&self, place: &Rc<Cell<Place>>, context: &Context<'_>) -> bool {
        match place.get() {
            Place::Waiting => false,
            Place::Idle if self.is_taken.get() => {
                place.set(Place::Waiting);
                self.waiting.borrow_mut().push_back((Rc::clone(place), context.waker().clone()));
                false
            }
            Place::Idle | Place::Next => {
                place.set(Place::Idle);
                self.is_taken.set(true);
                true
            }
        }
    }

    /// Keeps the core taken for the time of the work that a task has just done.
    fn charge(&self, counts: &Counts, output: HeldOutput) {
        let owed = self.owed.get() + self.settings.duration(costs::picoseconds(counts));
        // The world's clock has whole microseconds. Rounding each turn up would make a fast core slower.
        let duration = Nanos::from_micros(owed.as_micros());
        if duration == Nanos::ZERO || duration < self.settings.duration(TURN_PICOSECONDS_MIN) {
            self.owed.set(owed);
            return self.pass_on(output);
        }
        self.owed.set(Nanos(owed.0 - duration.0));
        let world = self.host.world();
        if duration >= TRACED_TURN_MIN {
            let work: String = counts.iter().map(|(kind, units)| format!(" {kind:?}={units}")).collect();
            world.trace(&self.name, format_args!("busy {}us{work}", duration.as_micros()));
        }
        let end = world.now() + duration;
        self.log.borrow_mut().add(&self.name, world.now()..end);
        self.turn.set(Some((end, output)));
        if let Some(waker) = self.turn_waker.take() {
            waker.wake();
        }
    }

    /// Ends each turn at its time. This is a task of the process, so a pause delays the end and a crash prevents it.
    async fn end_turns(self: Rc<Core>) {
        loop {
            let next_turn = poll_fn(|context| {
                self.turn_waker.set(Some(context.waker().clone()));
                self.turn.take().map_or(Poll::Pending, Poll::Ready)
            });
            let (end, output) = next_turn.await;
            self.host.world().compute_until(end).await;
            self.pass_on(output);
        }
    }

    /// Sends the output of the turn that has ended, and gives the core to the task that has waited longest.
    fn pass_on(&self, output: HeldOutput) {
        if let Some(observer) = self.turn_observer.get() {
            observer();
        }
        self.host.world().release_output(output);
        self.yielded.borrow_mut().drain(..).for_each(Waker::wake);
        match self.waiting.borrow_mut().pop_front() {
            Some((place, waker)) => {
                place.set(Place::Next);
                waker.wake();
            }
            None => self.is_taken.set(false),
        }
    }
}
