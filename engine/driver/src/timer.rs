//! Calls the node at its deadlines: one task with one pending sleep.

use std::cell::Cell;
use std::rc::Rc;

use squall_clock::{Mono, Nanos};
use squall_net::Host;

use crate::driver::Driver;
use crate::notify::{Either, Notify, select};

/// After the other tasks have kept due work waiting, it gets their time divided by this. With one slice in each round
/// of the tasks, a snapshot would get ever less as the clients get more.
const SHARE_DIVISOR: u64 = 4;
/// The wait may also have been a stop of the whole process, after which the clients are overdue themselves.
const SHARE_MAX: Nanos = Nanos::from_millis(25);

#[derive(Default)]
pub(crate) struct Timer {
    /// End of the sleep. A deadline that moves into the future does not change it, because waking early is cheaper.
    armed: Cell<Option<Mono>>,
    /// Whether the task sleeps and needs a notification for an earlier deadline. When it is awake it reads the deadline
    /// itself, after the other tasks.
    asleep: Cell<bool>,
    /// Whether the node has been asked for its deadline since that may have moved.
    is_current: Cell<bool>,
    notify: Notify,
}

impl Timer {
    pub fn is_current(&self) -> bool {
        self.is_current.get()
    }

    /// The node's deadline may move. [`Timer::wake_by`] follows.
    pub fn invalidate(&self) {
        self.is_current.set(false);
    }

    /// Makes sure that the node is called by `deadline`.
    #[inline]
    pub fn wake_by(&self, deadline: Mono) {
        self.is_current.set(true);
        if self.armed.get().is_none_or(|armed| deadline < armed) {
            self.armed.set(Some(deadline));
            if self.asleep.get() {
                self.notify.notify();
            }
        }
    }

    /// Sleeps until the current deadline. False if an earlier deadline woke it.
    async fn sleep<H: Host>(&self, host: &H) -> bool {
        self.asleep.set(true);
        let is_due = match self.armed.get() {
            Some(armed) => {
                matches!(select(self.notify.notified(), host.sleep_until(armed)).await, Either::Right(()))
            }
            None => {
                self.notify.notified().await;
                false
            }
        };
        self.asleep.set(false);
        is_due
    }
}

pub(crate) async fn run<H: Host>(driver: Rc<Driver<H>>) {
    let timer = &driver.timer;
    let mut share = Nanos::ZERO;
    loop {
        if !timer.sleep(&driver.host).await {
            continue;
        }
        driver.pause_over().await;
        let yielded = run_due_work(&driver, share);
        // The node may want to be called again at once, to continue work in slices.
        let continues = timer.armed.get().is_some_and(|deadline| deadline <= yielded);
        driver.host.yield_now().await;
        let waited = if continues { driver.host.now().mono.since(yielded) } else { Nanos::ZERO };
        share = Nanos(waited.0 / SHARE_DIVISOR).min(SHARE_MAX);
    }
}

/// Calls the node once, and again while work is due and `share` lasts. Returns the time at the end.
fn run_due_work<H: Host>(driver: &Rc<Driver<H>>, share: Nanos) -> Mono {
    let mut first = None;
    loop {
        driver.timer.armed.set(None);
        let began = driver.turn(|node, now| {
            // The deadline may have moved into the future during the sleep: see `Timer::armed`.
            if node.poll_timeout().is_some_and(|deadline| deadline <= now.mono) {
                node.timeout(now);
            }
            now.mono
        });
        let now = driver.host.now().mono;
        let is_due = driver.timer.armed.get().is_some_and(|deadline| deadline <= now) && !driver.is_paused();
        // A clock that stands still within a task, as a simulated one does, would never end the share.
        if !is_due || now == began || now.since(*first.get_or_insert(began)) >= share {
            return now;
        }
    }
}
