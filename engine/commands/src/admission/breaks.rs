//! A node takes breaks from a long pipeline, to attend to its cluster or its group. Without them:
//!
//! 1. A client pipelines hundreds of commands of 20 ms, which all run in one turn.
//! 2. The watchdog takes that for one command that hangs, and stops speaking for the node. A replica is elected.
//! 3. The former primary acknowledges the pipeline's writes before it hears of the election, and they are lost.
//!
//! A group would lose no write, but its heartbeats, votes and commits would wait for the whole pipeline, even for one at
//! a replica. In both set-ups, the requests wait under [`crate::Hold::Break`].

use squall_clock::Nanos;

use crate::Engine;

/// A break ends by a timer, so the driver has to look at all its sockets and timers before the requests go on.
const BREAK: Nanos = Nanos::from_millis(1);
/// Even with a tiny timeout, the node works for this long between two breaks.
const WORK_MIN: Nanos = Nanos::from_millis(25);

impl Engine {
    /// Whether a request has to wait for a break. One begins when a turn has taken longer than `work_ms`.
    #[inline]
    pub(super) fn takes_break(&mut self, work_ms: u64) -> bool {
        let busy = self.stopwatch.busy_time();
        // The private engine of a round has no timer that would end a break.
        let is_due = busy > WORK_MIN && busy.as_millis() > work_ms && self.confinement.is_none();
        if is_due && self.config.imitated.is_none() {
            // The node's own time stands still during a turn.
            self.node_status.break_until = Some(self.data.now.mono + busy + BREAK);
        }
        self.node_status.break_until.is_some()
    }
}
