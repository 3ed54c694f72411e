//! Ends a simulated run from another thread, as a hunt does when its time is up.
//!
//! The signal is read by the world's watcher, which is no event of the world. A run that is not cancelled is therefore
//! the same as one that could not have been.

use std::cell::RefCell;
use std::future::poll_fn;
use std::pin::pin;
use std::rc::Rc;
use std::task::{Poll, Waker};

use squall_clock::Nanos;
use squall_sim::World;

use crate::run::worker_pool::StopSignal;

/// The signal is read at this interval of simulated time.
const LOOK_EVERY: Nanos = Nanos::from_millis(10);

/// The link between a signal and the run that obeys it.
#[derive(Clone, Default)]
pub(crate) struct Cancellation {
    signal: StopSignal,
    waker: Rc<RefCell<Option<Waker>>>,
}

impl Cancellation {
    pub(crate) fn new(signal: StopSignal) -> Cancellation {
        Cancellation { signal, waker: Rc::default() }
    }

    /// Wakes the run if the signal has been given. A world has one watcher, so whoever replaces it has to call this.
    pub(crate) fn look(&self) {
        if self.signal.is_requested()
            && let Some(waker) = self.waker.take()
        {
            waker.wake();
        }
    }

    /// Returns the result of `run`, or `None` if the signal comes first.
    pub(crate) async fn guard<T>(&self, world: &World, run: impl Future<Output = T>) -> Option<T> {
        let watcher = self.clone();
        world.watch(LOOK_EVERY, move |_| {
            watcher.look();
            true
        });
        let mut run = pin!(run);
        poll_fn(|context| {
            if self.signal.is_requested() {
                return Poll::Ready(None);
            }
            self.waker.replace(Some(context.waker().clone()));
            run.as_mut().poll(context).map(Some)
        })
        .await
    }
}
