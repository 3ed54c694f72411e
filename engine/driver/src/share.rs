//! The share of the thread that long work gets beside busy clients.
//!
//! All tasks take turns. With one step in each round of them, a snapshot would get ever less as the clients get more.

use squall_clock::{Mono, Nanos};
use squall_net::Host;

/// A task may go on for the time that the others have kept it waiting, divided by this.
const DIVISOR: u64 = 4;
/// The wait may also have been a stop of the whole process, after which the clients are overdue themselves.
const OWED_MAX: Nanos = Nanos::from_millis(25);

/// The time that the other tasks owe to one task.
#[derive(Default)]
pub(crate) struct Share {
    owed: Nanos,
    /// By then the load may have ended, and later clients should not wait for its sake.
    expires: Mono,
}

impl Share {
    /// Counts a step of work. Returns whether the task may take another one before it yields.
    pub fn lasts_after(&mut self, began: Mono, ended: Mono) -> bool {
        self.owed = Nanos(self.owed.0.saturating_sub(ended.since(began).0));
        // A clock that stands still within a task, as a simulated one does, would never end the share.
        self.owed > Nanos::ZERO && ended < self.expires && ended > began
    }

    /// Lets the other tasks run, and notes how long they have taken.
    pub async fn yield_to_others(&mut self, host: &impl Host, now: Mono) {
        host.yield_now().await;
        let resumed = host.now().mono;
        let waited = resumed.since(now);
        *self = Share { owed: Nanos(waited.0 / DIVISOR).min(OWED_MAX), expires: resumed + waited + waited };
    }
}
