//! Checks the invariants of each simulated node after every turn. A violation ends the run at once, like a panic of the
//! server.

use std::cell::RefCell;

use squall_driver::{Node, Observed};
use squall_sim::SimHost;

/// The beginning of the message.
pub const VIOLATION: &str = "invariant violated";

/// For the process that starts on `host`. `all` is common to the run.
pub(crate) fn observer(all: &Observed, host: &SimHost) -> impl Fn(&Node) + use<> {
    let (world, name) = (host.world().clone(), host.name());
    let is_faithful = !world.has_unfaithful_disk(host.machine());
    let observed = RefCell::new(if is_faithful { all.for_another_process() } else { Observed::default() });
    move |node| {
        if let Err(invariant) = node.check_invariants(&mut observed.borrow_mut()) {
            world.trace(&name, format_args!("{VIOLATION}: {invariant}"));
            // Shrinking passes over words with digits, so it accepts the same violation at another node.
            panic!(
                "{VIOLATION}: {invariant} ({name}@{}ms since the machines started)",
                world.now().0 / 1_000_000
            );
        }
    }
}
