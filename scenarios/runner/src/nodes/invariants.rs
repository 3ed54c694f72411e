//! Checks the invariants of each simulated node after every turn. A violation ends the run at once, like a panic of the
//! server.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::ops::Range;
use std::rc::Rc;

use squall_clock::Mono;
use squall_driver::{Fact, Node, Observed};
use squall_sim::SimHost;

use crate::excuses::{Excuse, Excuses};
use crate::nodes::busy_log::BusyLog;
use crate::nodes::loss_log::LossLog;
use crate::nodes::round_log::RoundLog;

/// The beginning of the message.
pub const VIOLATION: &str = "invariant violated";

/// What the checks of all processes of a run have in common.
#[derive(Default)]
pub(crate) struct InvariantLog {
    observed: Observed,
    /// The keys that a site has evicted, each with the time of its first eviction.
    pub(crate) evicted_keys: RefCell<BTreeMap<String, Mono>>,
    /// For each node of a site, the periods in which it has held writes back at its limit.
    pub(crate) backpressure: RefCell<BTreeMap<String, Vec<Range<Mono>>>>,
    /// The time from each slice of a long script until its next one is due.
    pub(crate) script_slices: RefCell<BusyLog>,
    pub(crate) losses: RefCell<LossLog>,
    pub(crate) rounds: RefCell<RoundLog>,
    pub(crate) excuses: RefCell<Excuses>,
}

impl InvariantLog {
    /// Begins or extends a period of backpressure. It grows turn by turn, so that it ends with a process that crashes.
    fn note_backpressure(&self, node: &str, now: Mono, continues: bool) {
        let mut by_node = self.backpressure.borrow_mut();
        let periods = by_node.entry(node.to_owned()).or_default();
        match periods.last_mut() {
            Some(period) if continues => period.end = now,
            _ => periods.push(now..now),
        }
    }
}

/// For the process that starts on `host`.
pub(crate) fn observer(log: &Rc<InvariantLog>, host: &SimHost) -> impl Fn(&Node, Vec<Fact>) + use<> {
    let log = Rc::clone(log);
    let world = host.world().clone();
    let name = host.name();
    // A disk that has changed what it had synced makes a correct process contradict its predecessor.
    let is_faithful = !world.has_unfaithful_disk(host.machine());
    let observed =
        RefCell::new(if is_faithful { log.observed.for_another_process() } else { Observed::default() });
    let needs_excuse = Cell::new(!is_faithful);
    move |node, facts| {
        if needs_excuse.take() && is_compared_with_others(node) {
            log.excuses.borrow_mut().grant(Excuse::UnfaithfulDisk, 1);
        }
        let mut observed = observed.borrow_mut();
        let had_backpressure = observed.has_backpressure();
        if let Err(invariant) = node.check_invariants(&facts, &mut observed) {
            world.trace(&name, format_args!("{VIOLATION}: {invariant}"));
            // Shrinking passes over words with digits, so it accepts the same violation at another node.
            panic!(
                "{VIOLATION}: {invariant} ({name}@{}ms since the machines started)",
                world.now().0 / 1_000_000
            );
        }
        for fact in facts {
            log.rounds.borrow_mut().note(&world, &name, &fact);
            log.losses.borrow_mut().note(&name, node.config(), fact, world.now());
        }
        if had_backpressure || observed.has_backpressure() {
            log.note_backpressure(&name, world.now(), had_backpressure);
        }
        // Only the time until the slice is due counts, so a script that is never resumed explains no wait.
        if let Some(due) = observed.next_script_slice() {
            log.script_slices.borrow_mut().add(&name, world.now()..due.max(world.now()));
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
