//! Calls the node at its deadlines: one task with one pending sleep.

use std::cell::Cell;
use std::rc::Rc;

use squall_clock::Mono;
use squall_net::Host;

use crate::driver::Driver;
use crate::notify::{Either, Notify, select};
use crate::share::Share;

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
    let mut share = Share::default();
    loop {
        if !driver.timer.sleep(&driver.host).await {
            continue;
        }
        driver.pause_over().await;
        let now = run_due_work(&driver, &mut share);
        // The node may want to be called again at once, to continue work in slices.
        share.yield_to_others(&driver.host, now).await;
    }
}

/// Calls the node once, and again while work is due and the share lasts. Returns the time at the end.
fn run_due_work<H: Host>(driver: &Rc<Driver<H>>, share: &mut Share) -> Mono {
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
        if !is_due || !share.lasts_after(began, now) {
            return now;
        }
    }
}
