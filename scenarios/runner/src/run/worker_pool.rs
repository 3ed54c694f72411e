//! Processes items on several threads. Items are taken in order, results are returned as soon as they are ready, and
//! only items in progress occupy memory. Each run has its own world and thread, so nothing is shared.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::sync_channel;
use std::sync::{Arc, Mutex, PoisonError};

/// Asks all workers to stop after their current item.
#[derive(Clone, Default, Debug)]
pub struct StopSignal(Arc<AtomicBool>);

impl StopSignal {
    pub fn request(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    pub fn is_requested(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }

    /// Goes on after a request that has been dealt with.
    pub fn withdraw(&self) {
        self.0.store(false, Ordering::Relaxed);
    }

    /// The flag itself, for signal handlers.
    pub fn flag(&self) -> Arc<AtomicBool> {
        Arc::clone(&self.0)
    }
}

/// Applies `work` to all items on `jobs` threads, and passes each result to `take` on the calling thread.
pub fn run_parallel<I, R>(
    jobs: usize,
    items: impl Iterator<Item = I> + Send,
    stop: &StopSignal,
    work: impl Fn(I) -> R + Sync,
    mut take: impl FnMut(R),
) where
    R: Send,
{
    let items = Mutex::new(items);
    let next = || items.lock().unwrap_or_else(PoisonError::into_inner).next();
    let (results, inbox) = sync_channel(jobs.max(1));
    std::thread::scope(|scope| {
        for _ in 0..jobs.max(1) {
            let (results, next, work) = (results.clone(), &next, &work);
            scope.spawn(move || {
                while !stop.is_requested()
                    && let Some(item) = next()
                {
                    let (taken, wait) = sync_channel::<()>(0);
                    if results.send((work(item), taken)).is_err() {
                        return;
                    }
                    // `take` may ask to stop, and then no further item must have begun.
                    let _ = wait.recv();
                }
            });
        }
        drop(results);
        inbox.into_iter().for_each(|(result, _taken)| take(result));
    });
}
