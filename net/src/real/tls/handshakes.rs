//! The threads that compute handshakes, and the order in which they do so.
//!
//! A handshake costs as much as a thousand GETs, and after a failover all clients connect at once. A thread that served
//! connections too would keep them waiting for seconds, and the other servers would take this one for dead.
//!
//! What waits here is a *step*: the answer to bytes that have arrived. A peer that is silent or far away therefore
//! occupies no thread.

use std::collections::VecDeque;
use std::num::NonZero;
use std::sync::{Arc, LazyLock, Mutex, MutexGuard, PoisonError};

use tokio::sync::oneshot;

/// Handshakes may take half of the cores, and at most eight.
static THREADS_MAX: LazyLock<usize> =
    LazyLock::new(|| (std::thread::available_parallelism().map_or(1, NonZero::get) / 2).clamp(1, 8));

/// Which steps go first.
#[derive(Clone, Copy)]
pub(super) enum Urgency {
    /// A step of a connection to a port for clients that has had no answer yet.
    Newcomer,
    /// A step of a link that is known to be between servers, or of a handshake on which work has been spent already.
    Urgent,
}

/// The steps of all connections of a process. A clone is another handle to them.
#[derive(Clone, Default)]
pub(super) struct Handshakes(Arc<Mutex<Waiting>>);

type Step = Box<dyn FnOnce() + Send>;

#[derive(Default)]
struct Waiting {
    urgent: VecDeque<Step>,
    /// The latest and the earliest one take turns. Members and sentinels connect to the port for clients too, and soon
    /// give up, so in the order of arrival each of their attempts would be in vain. But if the latest always went first,
    /// the earliest would wait for as long as others keep arriving.
    newcomers: VecDeque<Step>,
    is_turn_of_earliest: bool,
    threads: usize,
}

impl Waiting {
    fn take_step(&mut self) -> Option<Step> {
        self.urgent.pop_front().or_else(|| {
            self.is_turn_of_earliest = !self.is_turn_of_earliest;
            if self.is_turn_of_earliest { self.newcomers.pop_front() } else { self.newcomers.pop_back() }
        })
    }
}

impl Handshakes {
    /// Lets another thread call `work`, unless the returned receiver is dropped before. That completes afterwards.
    pub fn compute(&self, urgency: Urgency, work: impl FnOnce() + Send + 'static) -> oneshot::Receiver<()> {
        let (done, receiver) = oneshot::channel();
        let step = Box::new(move || {
            if !done.is_closed() {
                work();
                let _ = done.send(());
            }
        });
        let mut waiting = self.waiting();
        match urgency {
            Urgency::Newcomer => waiting.newcomers.push_back(step),
            Urgency::Urgent => waiting.urgent.push_back(step),
        }
        if waiting.threads < *THREADS_MAX {
            waiting.threads += 1;
            drop(waiting);
            let handshakes = self.clone();
            tokio::task::spawn_blocking(move || {
                while let Some(step) = handshakes.next_step() {
                    step();
                }
            });
        }
        receiver
    }

    /// Without a step, the calling thread counts as ended.
    fn next_step(&self) -> Option<Step> {
        let mut waiting = self.waiting();
        let step = waiting.take_step();
        waiting.threads -= usize::from(step.is_none());
        step
    }

    fn waiting(&self) -> MutexGuard<'_, Waiting> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neither_the_first_nor_the_last_of_a_crowd_waits_for_all_others() {
        let (served, order) = std::sync::mpsc::channel();
        let mut waiting = Waiting::default();
        for number in 0..100 {
            let served = served.clone();
            waiting.newcomers.push_back(Box::new(move || served.send(number).expect("the test listens")));
        }
        (0..4).for_each(|_| waiting.take_step().expect("steps wait")());
        assert_eq!(Vec::from_iter(order.try_iter()), [0, 99, 1, 98]);
    }
}
