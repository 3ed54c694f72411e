//! Samples the state of each node at regular intervals from its own machine, so that no cut path interferes. A real
//! process is asked over the network. A simulated node is read from memory, which is much cheaper and does not affect
//! it.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use squall_clock::{Mono, Nanos};
use squall_scenario_format::file::Observe;
use squall_sim::checkers::{DatasetSample, MemorySample};
use squall_sim::{SimHost, Testbed, TestbedHost};

use crate::nodes::busy_log::BusyLog;
use crate::nodes::dataset_log::DatasetLog;
use crate::nodes::exits::ServerExits;
use crate::nodes::health_log::HealthLog;
use crate::nodes::invariants::InvariantLog;
use crate::nodes::node_state::{NodeInspector, NodeState};
use crate::nodes::offset_log::OffsetLog;
use crate::nodes::roles::RoleDirectory;
use crate::nodes::shard_log::ShardLog;
use crate::nodes::state_history::StateHistory;

/// One sample of one node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StateSample {
    /// When the request was sent, and when the reply arrived.
    pub at: Mono,
    pub answered: Mono,
    pub node: String,
    /// The number of the process, counted from 1.
    pub start: u32,
    pub state: NodeState,
}

/// All samples of a run, in order.
#[derive(Clone)]
pub struct Samples {
    states: Rc<RefCell<Vec<StateSample>>>,
    digests: Rc<RefCell<Vec<DatasetSample>>>,
    memory: Rc<RefCell<Vec<MemorySample>>>,
    interval: Nanos,
    digest_interval: Nanos,
    /// The roles of a cluster's nodes.
    pub roles: RoleDirectory,
    /// Set if the exact times of replication offsets are wanted.
    pub(crate) offsets: Option<OffsetLog>,
    pub(crate) shards: ShardLog,
    pub(crate) health: HealthLog,
    pub(crate) busy: Rc<RefCell<BusyLog>>,
    pub(crate) datasets: DatasetLog,
    pub(crate) invariants: Rc<InvariantLog>,
    pub(crate) exits: ServerExits,
    /// In a scenario with procedures, these let the operator reach the disk and the clock of each node.
    pub(crate) hosts: Rc<RefCell<BTreeMap<String, SimHost>>>,
    /// Set if the scenario has backups.
    pub(crate) held_states: Option<StateHistory>,
}

impl Samples {
    pub fn new(observe: &Observe) -> Samples {
        Samples {
            states: Rc::default(),
            digests: Rc::default(),
            memory: Rc::default(),
            interval: observe.every.0,
            digest_interval: observe.digest_every.0,
            roles: RoleDirectory::default(),
            offsets: None,
            shards: ShardLog::default(),
            health: HealthLog::default(),
            busy: Rc::default(),
            datasets: DatasetLog::default(),
            invariants: Rc::default(),
            exits: ServerExits::default(),
            hosts: Rc::default(),
            held_states: None,
        }
    }

    pub(crate) fn add(&self, sample: StateSample) {
        self.states.borrow_mut().push(sample);
    }

    /// The shards of a server have one `maxmemory`, so their datasets add up.
    fn add_memory(&self, mut sample: MemorySample) {
        let (mut all, round) = (self.memory.borrow_mut(), |it: &MemorySample| it.at.0 / self.interval.0);
        let mut of_round = all.iter().rev().take_while(|it| round(it) == round(&sample));
        sample.dataset += of_round.find(|it| it.node == sample.node).map_or(0, |it| it.dataset);
        all.push(sample);
    }

    pub fn is_empty(&self) -> bool {
        self.states.borrow().is_empty()
    }

    /// Takes all states out.
    pub(crate) fn take_states(&self) -> Vec<StateSample> {
        self.states.take()
    }

    /// Memory usage of the nodes.
    pub fn memory(&self) -> Vec<MemorySample> {
        self.memory.borrow().clone()
    }

    /// Digests of the nodes' data, with their offsets.
    pub fn digests(&self) -> Vec<DatasetSample> {
        self.digests.borrow().clone()
    }
}

/// Samples this machine's node at each multiple of the interval, so that the samples of different nodes coincide.
pub async fn sample_periodically<H: TestbedHost>(
    host: H,
    mut inspector: impl NodeInspector,
    samples: Samples,
) {
    let (node, start) = (host.name(), host.world().start_count(host.machine()));
    let mut health_period = None;
    loop {
        let now = host.world().now();
        host.world().sleep_until(Mono((now.0 / samples.interval.0 + 1) * samples.interval.0)).await;
        let at = host.world().now();
        let has_missed_a_sample = at.0 / samples.interval.0 > now.0 / samples.interval.0 + 1;
        let latest = health_period.filter(|_| !has_missed_a_sample);
        health_period = inspector.health().map(|health| samples.health.add(latest, &node, at, health.err()));
        let known = inspector.state().await;
        let is_digest_due = at.0 / samples.digest_interval.0 > now.0 / samples.digest_interval.0;
        let for_digest = is_digest_due.then(|| known.clone().unwrap_or_default());
        if let Some(mut state) = known {
            state.primary = host.world().machine_name_at(&state.primary).unwrap_or(state.primary);
            samples.add(StateSample { at, answered: host.world().now(), node: node.clone(), start, state });
        }
        if let Some(state) = for_digest {
            let held = inspector.memory().await;
            let held = held.map(|held| MemorySample { at, node: node.clone(), ..held });
            let dataset_bytes = held.as_ref().map_or(0, |held| held.dataset);
            held.into_iter().for_each(|held| samples.add_memory(with_role_limits(held, &state)));
            if !takes_digest(at.0 / samples.digest_interval.0, dataset_bytes) {
                continue;
            }
            // The offset is zero until the first replica connects, so data could not be compared by it.
            let data = inspector.dataset(&node).await;
            // Shards with the same writes may have different slots.
            let mut site = state.site.filter(|_| state.view.is_none());
            // A real server goes on between two requests.
            if site.is_some() {
                let later = inspector.state().await.and_then(|state| state.site);
                site = site.filter(|site| later.is_some_and(|later| later.writes == site.writes));
            }
            let by_writes = site.zip(data.as_ref()).and_then(|(site, data)| site.by_writes(data));
            samples
                .digests
                .borrow_mut()
                .extend(data.filter(|sample| sample.offset > 0).into_iter().chain(by_writes));
        }
    }
}

/// Whether a node's data is digested in this round. A digest reads all data, so the cost of a run whose data keeps
/// growing would be quadratic in its length. Late in such a run, only every second, fourth or eighth round has a digest.
/// Powers of two make the digests of different nodes coincide.
fn takes_digest(round: u64, dataset_bytes: u64) -> bool {
    const FULL_ROUNDS: u64 = 64;
    const BYTES_PER_ROUND: u64 = 64 << 10;
    let stride = round.div_ceil(FULL_ROUNDS).min(dataset_bytes / BYTES_PER_ROUND);
    round.is_multiple_of(stride.next_power_of_two())
}

/// Adjusts the limits to the node's role.
fn with_role_limits(mut held: MemorySample, state: &NodeState) -> MemorySample {
    (held.backlog, held.backlog_max) = (state.backlog_bytes, state.backlog_bytes_max);
    if !state.is_primary {
        // A replica leaves eviction to its primary.
        held.dataset_max = 0;
    }
    if held.replica_output_max == 0 && state.replicas > 0 {
        // The backlog reaches back to the slowest replica, however far behind it is.
        held.backlog_max = 0;
    }
    held
}
