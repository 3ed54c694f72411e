//! Notices a thread that never comes back to the tracer: it spins on memory, or blocks in a call that the tracer let
//! pass. Spinning is measured in CPU time, so a busy computer raises no false alarm.

use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use squall_sim::Nanos;

use super::sys::{self, Tid};

const LOOK_EVERY: Duration = Duration::from_millis(250);
/// The unit of CPU time in `/proc`.
const TICK: Nanos = Nanos::from_millis(10);

/// Watches the guests of one tracer. It has to be started before the world, in which no thread can be.
pub struct Watchdog {
    watched: Arc<Mutex<Watched>>,
    /// Ends the thread when it is dropped.
    _alive: Sender<()>,
}

#[derive(Clone, Copy, Default)]
struct Watched {
    /// The process, the thread, and its limit.
    running: Option<(Tid, Tid, Nanos)>,
    turn: u64,
    is_alarmed: bool,
}

impl Watchdog {
    pub fn start() -> Watchdog {
        let (watched, (alive, ended)) = (Arc::default(), channel());
        let theirs = Arc::clone(&watched);
        std::thread::spawn(move || {
            // The turn, and the thread's CPU time when it was first seen in it.
            let (mut first, mut asleep) = ((0, Nanos::ZERO), Duration::ZERO);
            while ended.recv_timeout(LOOK_EVERY) == Err(RecvTimeoutError::Timeout) {
                let Watched { running: Some((process, tid, limit)), turn, .. } = *lock(&theirs) else {
                    continue;
                };
                let Some((is_asleep, used)) = state_of(process, tid) else { continue };
                if first.0 != turn {
                    (first, asleep) = ((turn, used), Duration::ZERO);
                }
                asleep = if is_asleep { asleep + LOOK_EVERY } else { Duration::ZERO };
                let mut watched = lock(&theirs);
                if watched.turn == turn
                    && used.0.saturating_sub(first.1.0).max(asleep.as_nanos() as u64) >= limit.0
                {
                    watched.is_alarmed = true;
                    sys::signal_thread(process, tid, libc::SIGSTOP);
                }
            }
        });
        Watchdog { watched, _alive: alive }
    }

    /// A thread begins a turn; with `None`, no guest runs.
    pub(super) fn watch(&self, running: Option<(Tid, Tid, Nanos)>) {
        let mut watched = lock(&self.watched);
        (watched.running, watched.turn) = (running, watched.turn + 1);
    }

    /// Whether the watchdog has stopped the thread since the last call.
    pub(super) fn take_alarm(&self) -> bool {
        std::mem::take(&mut lock(&self.watched).is_alarmed)
    }
}

fn lock(watched: &Mutex<Watched>) -> MutexGuard<'_, Watched> {
    watched.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Whether the thread waits for an event, and its CPU time.
fn state_of(process: Tid, tid: Tid) -> Option<(bool, Nanos)> {
    let stat = std::fs::read(format!("/proc/{process}/task/{tid}/stat")).ok()?;
    let stat = String::from_utf8_lossy(&stat);
    let fields: Vec<&str> = stat.rsplit_once(')')?.1.split_whitespace().collect();
    let ticks = |field: usize| fields.get(field)?.parse::<u64>().ok();
    Some((*fields.first()? == "S", Nanos((ticks(11)? + ticks(12)?) * TICK.0)))
}
