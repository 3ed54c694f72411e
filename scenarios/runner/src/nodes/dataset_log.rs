//! Which dataset each simulated node held at each moment. The checkers of programs tell by it which writes have survived.
//!
//! A replication offset names a dataset for free. A digest also does so across a restart, but takes time, so it is
//! computed only where it can matter: at a start, at a snapshot, and shortly before a crash.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::rc::{Rc, Weak};

use squall_analysis::datasets::{Version, Versions};
use squall_clock::{Mono, Nanos};
use squall_driver::Node;
use squall_sim::{Fault, FaultPlan, SimHost};
use xxhash_rust::xxh3::xxh3_64;

/// A loss of power takes at most this much of an append-only file that is synced every second.
const UNSYNCED_MAX: Nanos = Nanos::from_secs(3);
/// The sizes of all datasets that one process may digest turn by turn.
const DIGESTED_BYTES_MAX: u64 = 256 << 20;

#[derive(Clone, Default)]
pub(crate) struct DatasetLog(Rc<RefCell<State>>);

#[derive(Default)]
struct State {
    nodes: BTreeMap<String, Versions>,
    observers: BTreeMap<String, Weak<DatasetObserver>>,
    before_crashes: Vec<RangeInclusive<Mono>>,
}

/// Observes one process, as long as it is held.
pub(crate) struct DatasetObserver {
    log: DatasetLog,
    node: String,
    start: u32,
    digested_bytes: Cell<u64>,
}

impl DatasetLog {
    pub(crate) fn observer(&self, host: &SimHost) -> Rc<DatasetObserver> {
        let observer = Rc::new(DatasetObserver {
            log: self.clone(),
            node: host.name(),
            start: host.world().start_count(host.machine()),
            digested_bytes: Cell::default(),
        });
        self.0.borrow_mut().observers.insert(host.name(), Rc::downgrade(&observer));
        observer
    }

    /// Notes the periods before the planned crashes, in which each version gets a digest. While the programs start,
    /// `begin` is not known yet. If a crash comes early enough to take their first writes, all that time counts.
    pub(crate) fn expect_faults(&self, begin: Option<Mono>, plan: &FaultPlan) {
        let crashes = plan
            .steps
            .iter()
            .filter(|step| matches!(step.fault, Fault::Crash { .. } | Fault::PowerLoss { .. }));
        let times = crashes.filter_map(|step| match begin.map(|begin| begin + step.at.0) {
            Some(at) => Some(Mono(at.0.saturating_sub(UNSYNCED_MAX.0))..=at),
            None => (step.at.0 < UNSYNCED_MAX).then_some(Mono(0)..=Mono(u64::MAX)),
        });
        let state = &mut *self.0.borrow_mut();
        state.before_crashes = times.collect();
        state.observers.values().filter_map(Weak::upgrade).for_each(|it| it.digested_bytes.set(0));
    }

    pub(crate) fn take(&self) -> BTreeMap<String, Versions> {
        std::mem::take(&mut self.0.borrow_mut().nodes)
    }
}

impl DatasetObserver {
    /// Records a version of the node's dataset if its role or its place in the stream has changed, or if a digest
    /// is taken. Digests are expensive, so they are taken only of the first version and of those that a restart may
    /// load: shortly before a crash of a node with `appendonly`, and when the node `has_logged` a line, as it does
    /// when it begins a snapshot and when it shuts down.
    pub(crate) fn observe(&self, server: &Node, at: Mono, has_logged: bool) {
        let State { nodes, before_crashes, .. } = &mut *self.log.0.borrow_mut();
        let versions = nodes.entry(self.node.clone()).or_default();
        versions.proxy_port = server.config().proxy_port;
        let last = versions.list.last().filter(|last| last.start == self.start);
        let is_crash_near = || before_crashes.iter().any(|period| period.contains(&at));
        let needs_digest = has_logged || (server.config().appendonly && is_crash_near());
        let place = server.replication_history().map(|(is_primary, history)| (is_primary, history.offset.0));
        let last_place = last.and_then(|last| Some((last.is_primary, last.position?.1)));
        let unsaved_changes = server.unsaved_changes();
        if !needs_digest && place.is_some() && place == last_place {
            return;
        }
        let Some(status) = server.replication_status() else { return };
        let position = place.map(|_| (xxh3_64(status.replid.as_bytes()), status.offset));
        let is_primary = status.is_primary;
        let is_unchanged = last.is_some_and(|last| {
            (last.is_primary, last.position, last.unsaved_changes) == (is_primary, position, unsaved_changes)
        });
        let mut digest = None;
        if last.is_none() || (needs_digest && self.digested_bytes.get() < DIGESTED_BYTES_MAX) {
            self.digested_bytes.update(|bytes| bytes + server.memory_usage().dataset);
            digest = server
                .dataset_digest()
                .and_then(|digest| digest.first_chunk().copied())
                .map(u64::from_le_bytes);
        }
        if digest.is_some() || !is_unchanged {
            versions.list.push(Version {
                at,
                start: self.start,
                is_primary,
                position,
                unsaved_changes,
                digest,
            });
        }
    }
}
