//! Charges a simulated node time for the keys that it changes, also by merging or expiring them. A turn takes no simulated time
//! otherwise, so a turn that does too much at once would never make a link time out or a client wait.

use std::cell::Cell;

use squall_clock::{Mono, Nanos};
use squall_driver::Node;
use squall_sim::SimHost;

/// A node is paused once it is this far behind. Pausing it for less would only fill the trace.
const BACKLOG_MIN: Nanos = Nanos::from_millis(20);

/// For the process that starts on `host`, at which each change takes `cost`.
pub(crate) fn observer(cost: Nanos, host: &SimHost) -> impl Fn(&Node) + use<> {
    let world = host.world().clone();
    let machine = host.machine();
    let last_count = Cell::new(None);
    let busy_until = Cell::new(Mono(0));
    move |node| {
        let count = node.changes_made();
        let changes = last_count.replace(Some(count)).map_or(0, |last| count.saturating_sub(last));
        let now = world.now();
        let until = busy_until.get().max(now) + Nanos(cost.0.saturating_mul(changes));
        busy_until.set(until);
        if changes > 0 && until.since(now) >= BACKLOG_MIN {
            world.pause(machine);
            world.schedule(until, move |world| world.resume(machine));
        }
    }
}
