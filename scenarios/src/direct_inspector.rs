//! Reads the state of a simulated node directly from memory: what INFO and CLUSTER NODES would return, without a
//! request. Nodes are sampled all the time, and this must not affect their behaviour.

use std::sync::Arc;

use squall_cluster::wire::NodeFlags;
use squall_cluster::{Cluster, Health, Member, Slot};
use squall_server::{Node, RunningServer};
use squall_sim::SimHost;
use squall_sim::checkers::{ClusterView, DatasetSample, Member as Seen, MemorySample};

use crate::node_state::{NodeInspector, NodeState};
use crate::site_state::SiteState;

/// Inspects a simulated node in memory.
pub(crate) struct DirectInspector {
    pub(crate) running: RunningServer<SimHost>,
    pub(crate) clustered: bool,
}

impl NodeInspector for DirectInspector {
    async fn state(&mut self) -> Option<NodeState> {
        self.running.inspect(|node| read_state(node, self.clustered))
    }

    async fn memory(&mut self) -> Option<MemorySample> {
        Some(self.running.inspect(memory_of))
    }

    async fn dataset(&mut self, name: &str) -> Option<DatasetSample> {
        self.running.inspect(|node| data_of(node, name))
    }
}

/// `None` until the node has loaded its files.
pub(crate) fn read_state(node: &Node, clustered: bool) -> Option<NodeState> {
    let status = node.replication_status()?;
    let view = node.cluster().map(|cluster| Arc::new(view_of(cluster)));
    (view.is_some() == clustered).then(|| NodeState {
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
    })
}

fn memory_of(node: &Node) -> MemorySample {
    let (held, config) = (node.memory_usage(), node.config());
    MemorySample {
        dataset: held.dataset,
        dataset_max: config.maxmemory_bytes,
        stream: held.stream,
        replica_output_max: config.client_output_buffer_limit.replica.hard_bytes_max,
        clients: held.clients,
        bus_link: held.bus_link,
        bus_link_max: config.cluster_link_sendbuf_bytes_max,
        ..MemorySample::default()
    }
}

fn data_of(node: &Node, name: &str) -> Option<DatasetSample> {
    let (status, digest) = (node.replication_status()?, node.dataset_digest()?);
    assert_eq!(node.index_difference(), None, "an index equals one that is built afresh");
    let digest = digest.iter().map(|byte| format!("{byte:02x}")).collect();
    Some(DatasetSample { node: name.to_owned(), replid: status.replid, offset: status.offset, digest })
}

fn view_of(cluster: &Cluster) -> ClusterView {
    let members = cluster.members().map(|member| (member.id.to_string(), view_member(cluster, member)));
    ClusterView {
        myself: cluster.myself().id.to_string(),
        ok: cluster.is_ok(),
        current_epoch: cluster.current_epoch().0,
        members: members.collect(),
    }
}

fn view_member(cluster: &Cluster, member: &Member) -> Seen {
    let is_me = member.id == cluster.myself().id;
    let flags = member.flags(is_me);
    let range = |(first, last): &(Slot, Slot)| (first.number(), last.number());
    let open = cluster.known_open_slots().into_iter().flatten().filter(|_| is_me);
    Seen {
        address: format!("{}:{}", member.host, member.ports.client),
        is_primary: member.is_primary(),
        primary: member.primary.map(|primary| primary.to_string()),
        is_suspected: member.health == Health::Suspected,
        is_failed: member.is_failed(),
        is_unconfirmed: flags.has(NodeFlags::HANDSHAKE) || flags.has(NodeFlags::NO_ADDRESS),
        epoch: cluster.visible_epoch(member).0,
        slots: member.slots.ranges().iter().map(range).collect(),
        open_slots: open.map(|(slot, _)| slot.number()).collect(),
    }
}
