//! Checks the invariants of each simulated node after every turn. A violation ends the run at once, like a panic of the
//! server.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

use squall_clock::Mono;
use squall_driver::{Node, Observed};
use squall_sim::SimHost;

use crate::excuses::{Excuse, Excuses};

/// The beginning of the message.
pub const VIOLATION: &str = "invariant violated";

/// What the checks of all processes of a run have in common.
#[derive(Default)]
pub(crate) struct InvariantLog {
    observed: Observed,
    /// The keys that a site has evicted, each with the time of its first eviction.
    pub(crate) evicted_keys: RefCell<BTreeMap<String, Mono>>,
    pub(crate) excuses: RefCell<Excuses>,
}

/// For the process that starts on `host`.
pub(crate) fn observer(log: &Rc<InvariantLog>, host: &SimHost) -> impl Fn(&Node) + use<> {
    let log = Rc::clone(log);
    let world = host.world().clone();
    let name = host.name();
    // A disk that has changed what it had synced makes a correct process contradict its predecessor.
    let is_faithful = !world.has_unfaithful_disk(host.machine());
    let observed =
        RefCell::new(if is_faithful { log.observed.for_another_process() } else { Observed::default() });
    let needs_excuse = Cell::new(!is_faithful);
    move |node| {
        if needs_excuse.take() && is_compared_with_others(node) {
            log.excuses.borrow_mut().grant(Excuse::UnfaithfulDisk, 1);
        }
        let mut observed = observed.borrow_mut();
        if let Err(invariant) = node.check_invariants(&mut observed) {
            world.trace(&name, format_args!("{VIOLATION}: {invariant}"));
            // Shrinking passes over words with digits, so it accepts the same violation at another node.
            panic!(
                "{VIOLATION}: {invariant} ({name}@{}ms since the machines started)",
                world.now().0 / 1_000_000
            );
        }
        for key in observed.take_evicted_keys() {
            let key = String::from_utf8_lossy(&key).into_owned();
            log.evicted_keys.borrow_mut().entry(key).or_insert(world.now());
        }
    }
}

/// Only groups and sites have invariants that span processes.
fn is_compared_with_others(node: &Node) -> bool {
    let config = node.config();
    !config.group_members.is_empty() || config.cluster_groups || !config.site_id.is_empty()
}
