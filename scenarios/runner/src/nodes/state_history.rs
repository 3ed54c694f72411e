//! Every dataset that each simulated node has held, as a digest after each turn that changed it. Restored backups are
//! compared with these. It is recorded only in scenarios with backups, whose datasets should be small.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::rc::Rc;

use squall_clock::{Mono, Nanos, Now};
use squall_driver::Node;
use squall_net::Host;
use squall_sim::SimHost;
use xxhash_rust::xxh3::xxh3_64;

/// A running process appends a write to its log within this time. It takes longest when the log moves to a new file,
/// and has to wait for the sync of the previous one.
const APPEND_DELAY: Nanos = Nanos::from_millis(5);

/// The longest step of a clock, or standstill of a process, whose seconds a backup may offer. It equals the server's
/// `SILENCE_SECONDS_MAX`.
const CLOCK_STEP_SECONDS_MAX: u64 = 10;

pub(crate) type Digest = [u8; 20];

/// The dataset and the role of a node, from the end of a turn until the next state.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct HeldState {
    pub(crate) at: Mono,
    /// The number of the process.
    pub(crate) start: u32,
    pub(crate) is_primary: bool,
    pub(crate) digest: Digest,
    /// A time by which its process has appended it to the log. None if the process has ended before.
    pub(crate) logged_by: Option<Mono>,
}

pub(crate) struct NodeHistory {
    /// Reaches the machine's disk and clock.
    pub(crate) host: SimHost,
    pub(crate) states: Vec<HeldState>,
    /// What `appendonly` and `aof-timestamp-enabled` were last.
    pub(crate) has_log: bool,
    pub(crate) has_times: bool,
}

#[derive(Default)]
pub(crate) struct Recorded {
    pub(crate) nodes: BTreeMap<String, NodeHistory>,
    /// What a primary held when its own clock passed the end of these seconds.
    pub(crate) ends_of_seconds: Vec<(RangeInclusive<u64>, Digest)>,
}

#[derive(Clone, Default)]
pub(crate) struct StateHistory(pub(crate) Rc<RefCell<Recorded>>);

/// Observes one process.
pub(crate) struct StateObserver {
    history: StateHistory,
    host: SimHost,
    name: String,
    /// The first second whose end has not been recorded.
    second: u64,
    /// None while the dataset is loaded.
    state: Option<HeldState>,
    /// The count of changes and the place in the replication history. A digest is computed only if these differ.
    counters: (u64, Option<(u64, u64)>),
}

impl StateHistory {
    /// For the process that starts on `host`.
    pub(crate) fn observer(&self, host: &SimHost) -> StateObserver {
        let fresh =
            || NodeHistory { host: host.clone(), states: Vec::new(), has_log: false, has_times: false };
        self.0.borrow_mut().nodes.entry(host.name()).or_insert_with(fresh);
        StateObserver {
            history: self.clone(),
            host: host.clone(),
            name: host.name(),
            second: host.now().unix_seconds(),
            state: None,
            counters: (0, None),
        }
    }
}

impl StateObserver {
    pub(crate) fn observe(&mut self, node: &Node, now: Now) {
        let before = self.state;
        self.state = self.read(node);
        let Recorded { nodes, ends_of_seconds } = &mut *self.history.0.borrow_mut();
        let history = nodes.get_mut(&self.name).expect("the node was entered at its start");
        history.has_log = node.config().appendonly;
        history.has_times = node.config().aof_timestamp_enabled;
        let at = self.host.world().now();
        let start = self.host.world().start_count(self.host.machine());
        // This turn shows that the process is still running, so it has logged the states that are old enough.
        let waiting =
            history.states.iter_mut().rev().take_while(|it| it.start == start && it.logged_by.is_none());
        waiting
            .filter(|state| at.since(state.at) >= APPEND_DELAY)
            .for_each(|state| state.logged_by = Some(at));
        history.states.extend(self.state.filter(|_| self.state != before));
        // The seconds of a load count for the dataset that is loaded, as the first base of a log does.
        let Some(held) = before.or(self.state) else { return };
        let second = now.unix_seconds();
        // Seconds that a clock has skipped come again when it is corrected, and then have other data.
        if held.is_primary && second > self.second && second - self.second <= CLOCK_STEP_SECONDS_MAX {
            ends_of_seconds.push((self.second..=second - 1, held.digest));
        }
        self.second = second;
    }

    fn read(&mut self, node: &Node) -> Option<HeldState> {
        let history = node.replication_history();
        let is_primary = match history {
            Some((is_primary, _)) => is_primary,
            None => node.replication_status()?.is_primary,
        };
        let place = history.map(|(_, history)| (xxh3_64(history.id.as_str().as_bytes()), history.offset.0));
        let counters = (node.unsaved_changes(), place);
        let is_unchanged = std::mem::replace(&mut self.counters, counters) == counters && !node.is_loading();
        let digest = match self.state {
            Some(state) if is_unchanged => state.digest,
            _ => node.dataset_digest()?,
        };
        let world = self.host.world();
        let same = self.state.filter(|state| state.digest == digest && state.is_primary == is_primary);
        same.or_else(|| {
            Some(HeldState {
                at: world.now(),
                start: world.start_count(self.host.machine()),
                is_primary,
                digest,
                logged_by: None,
            })
        })
    }
}
