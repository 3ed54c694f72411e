//! Reads the state of a simulated node directly from memory: what INFO and CLUSTER NODES would return, without a
//! request. Nodes are sampled all the time, and this must not affect their behaviour.

use std::cell::RefCell;
use std::rc::Rc;

use squall_commands::Trouble;
use squall_commands::config::EvictionPolicy;
use squall_driver::{Node, RunningServer};
use squall_sim::checkers::{DatasetSample, MemorySample};

use crate::nodes::node_state::{ManagedState, NodeInspector, NodeState};
use crate::nodes::site_state::SiteState;
use crate::nodes::view_reader::ViewReader;
use crate::tls::ServerHost;

/// Inspects a simulated node in memory.
#[derive(Clone)]
pub(crate) struct DirectInspector {
    running: RunningServer<ServerHost>,
    clustered: bool,
    views: Rc<RefCell<ViewReader>>,
    stuck_log: Option<StuckLog>,
}

/// An append-only file that takes nothing, as on a full disk.
#[derive(Clone, Copy)]
struct StuckLog {
    written: u64,
    intake_bytes_max: u64,
}

impl DirectInspector {
    pub(crate) fn new(running: RunningServer<ServerHost>, clustered: bool) -> DirectInspector {
        DirectInspector { running, clustered, views: Rc::default(), stuck_log: None }
    }

    /// `None` until the node has loaded its files.
    pub(crate) fn read_state(&self) -> Option<NodeState> {
        self.running.inspect(|node| state_of(node, self.clustered, &mut self.views.borrow_mut()))
    }
}

impl NodeInspector for DirectInspector {
    async fn state(&mut self) -> Option<NodeState> {
        self.stuck_log = self.running.inspect(|node| check_stuck_log(node, self.stuck_log));
        self.read_state()
    }

    async fn memory(&mut self) -> Option<MemorySample> {
        Some(self.running.inspect(memory_of))
    }

    async fn dataset(&mut self, name: &str) -> Option<DatasetSample> {
        self.running.inspect(|node| data_of(node, name))
    }

    fn health(&self) -> Option<Result<(), Trouble>> {
        self.running.inspect(|node| node.is_listening().then(|| node.trouble().map_or(Ok(()), Err)))
    }
}

/// Asserts that a node whose append-only log is stuck takes no more writes, which would pile up in its memory. Its
/// keys may still expire, so the log's intake may grow by the size that the dataset had when the log was first seen
/// stuck at this position. `known` is the result of the previous call.
fn check_stuck_log(node: &Node, known: Option<StuckLog>) -> Option<StuckLog> {
    /// Room for what was under way when the log got stuck.
    const SLACK_BYTES: u64 = 64 << 10;
    let (written, intake_bytes) = node.intake_of_stuck_log()?;
    let stuck = known.filter(|known| known.written == written).unwrap_or_else(|| StuckLog {
        written,
        intake_bytes_max: intake_bytes + node.memory_usage().dataset + SLACK_BYTES,
    });
    assert!(intake_bytes <= stuck.intake_bytes_max, "memory stays bounded while a disk is full");
    Some(stuck)
}

fn state_of(node: &Node, clustered: bool, views: &mut ViewReader) -> Option<NodeState> {
    if let Some(shard) = node.config().shard {
        // A server with `shards` looks like one primary from outside, so only its first shard reports a state.
        let starting = || ManagedState {
            copies: 0,
            pending: Some("starting".to_owned()),
            is_drained: false,
            indexes: Vec::new(),
        };
        let managed = if node.is_ready() { managed_state_of(node) } else { Some(starting()) }.map(Box::new);
        return (shard.index == 0).then(|| NodeState { is_primary: true, managed, ..NodeState::default() });
    }
    // A primary that catches up has no role yet, like one that loads its files. It would seem to be promoted afterwards.
    let status = node.replication_status().filter(|status| status.is_primary || status.follows.is_some())?;
    let view = node.cluster().map(|cluster| views.read(cluster));
    // A node of a cluster has no state to report until it has its view.
    (view.is_some() == clustered).then(|| NodeState {
        is_overruled: false,
        is_primary: status.is_primary,
        primary: status.follows.unwrap_or_default(),
        link_up: status.link_is_up,
        syncing: status.is_syncing,
        replid: status.replid,
        offset: status.offset,
        full_syncs: status.full_syncs,
        partial_syncs: status.partial_syncs,
        refused_partial_syncs: status.refused_partial_syncs,
        backlog_bytes: status.backlog_bytes,
        backlog_bytes_max: status.backlog_bytes_max,
        replicas: status.replicas as u64,
        view,
        site: SiteState::parse(&node.site_info()),
        managed: managed_state_of(node).map(Box::new),
    })
}

fn managed_state_of(node: &Node) -> Option<ManagedState> {
    let cluster = node.cluster().filter(|cluster| cluster.is_managed())?;
    let first = cluster.plan().into_iter().next();
    let is_drained = first.as_ref().is_some_and(|line| line.starts_with("drained"));
    let pending = first.filter(|line| !line.starts_with("settled") && !is_drained);
    let copies = node.config().cluster_replicas as usize + 1;
    Some(ManagedState { copies, pending, is_drained, indexes: node.index_names() })
}

fn memory_of(node: &Node) -> MemorySample {
    let (held, config) = (node.memory_usage(), node.config());
    MemorySample {
        dataset: held.dataset,
        dataset_max: config.maxmemory_bytes,
        never_evicts: config.maxmemory_policy == EvictionPolicy::NoEviction,
        stream: held.stream,
        replica_output_max: config.replica_output_limit().hard_bytes_max,
        clients: held.clients,
        bus_link: held.bus_link,
        bus_link_max: config.cluster_link_sendbuf_bytes_max,
        ..MemorySample::default()
    }
}

fn data_of(node: &Node, name: &str) -> Option<DatasetSample> {
    let (status, digest) = (node.replication_status()?, node.dataset_digest()?);
    assert_eq!(node.index_difference(), None, "an index equals one that is built afresh");
    let digits = digest.iter().flat_map(|byte| [byte >> 4, byte & 15]);
    let digest = digits.filter_map(|digit| char::from_digit(digit.into(), 16)).collect();
    Some(DatasetSample { node: name.to_owned(), replid: status.replid, offset: status.offset, digest })
}
