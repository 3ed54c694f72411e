//! Checks the invariants of each simulated node after every turn. A violation ends the run at once, like a panic of the
//! server.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::ops::Range;
use std::rc::Rc;

use squall_clock::Mono;
use squall_commands::config::EvictionPolicy;
use squall_driver::{Node, Observed, Probe};
use squall_sim::SimHost;

use crate::excuses::{Excuse, Excuses};
use crate::nodes::busy_log::BusyLog;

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
    /// When each node has last given up its data, or a part of it, for that of its primary.
    pub(crate) last_discards: RefCell<BTreeMap<String, Mono>>,
    /// Whether any node has rewound a replica. Only the primary reaches the probe for that.
    has_rewound: Cell<bool>,
    /// When each node was last set to evict keys that do not expire.
    pub(crate) last_evicting_turns: RefCell<BTreeMap<String, Mono>>,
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
pub(crate) fn observer(log: &Rc<InvariantLog>, host: &SimHost) -> impl Fn(&Node) + use<> {
    let log = Rc::clone(log);
    let world = host.world().clone();
    let name = host.name();
    // A disk that has changed what it had synced makes a correct process contradict its predecessor.
    let is_faithful = !world.has_unfaithful_disk(host.machine());
    let observed =
        RefCell::new(if is_faithful { log.observed.for_another_process() } else { Observed::default() });
    let needs_excuse = Cell::new(!is_faithful);
    let last_history = Cell::new(None);
    let left_history_at = Cell::new(None);
    move |node| {
        // A replica has discarded data if it has left its history, and has got a dataset or been rewound. These two
        // may be seen in different turns.
        let place = node.replication_history();
        let history = place.map(|(_, history)| history);
        let goes_on = match (last_history.replace(history), history) {
            (Some(was), Some(is)) => was.id == is.id && was.offset <= is.offset,
            (was, is) => was.is_none() && is.is_none(),
        };
        if !goes_on && place.is_none_or(|(is_primary, _)| !is_primary) {
            left_history_at.set(Some(world.now()));
        }
        if has_reached(node, &[Probe::Rewound]) {
            log.has_rewound.set(true);
        }
        if left_history_at.get().is_some()
            && (log.has_rewound.get() || has_reached(node, &[Probe::SnapshotReceived, Probe::MadeRoom]))
        {
            log.last_discards.borrow_mut().extend(left_history_at.take().map(|at| (name.clone(), at)));
        }
        if may_evict_any_key(node) {
            log.last_evicting_turns.borrow_mut().insert(name.clone(), world.now());
        }
        if needs_excuse.take() && is_compared_with_others(node) {
            log.excuses.borrow_mut().grant(Excuse::UnfaithfulDisk, 1);
        }
        let mut observed = observed.borrow_mut();
        let had_backpressure = observed.has_backpressure();
        if let Err(invariant) = node.check_invariants(&mut observed) {
            world.trace(&name, format_args!("{VIOLATION}: {invariant}"));
            // Shrinking passes over words with digits, so it accepts the same violation at another node.
            panic!(
                "{VIOLATION}: {invariant} ({name}@{}ms since the machines started)",
                world.now().0 / 1_000_000
            );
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

fn has_reached(node: &Node, probes: &[Probe]) -> bool {
    node.probes().iter().any(|probe| probes.contains(&probe))
}

fn may_evict_any_key(node: &Node) -> bool {
    let config = node.config();
    let policy = config.maxmemory_policy;
    config.maxmemory_bytes > 0 && policy != EvictionPolicy::NoEviction && !policy.is_volatile()
}

/// Only groups and sites have invariants that span processes.
fn is_compared_with_others(node: &Node) -> bool {
    let config = node.config();
    !config.group_members.is_empty() || config.cluster_groups || !config.site_id.is_empty()
}
