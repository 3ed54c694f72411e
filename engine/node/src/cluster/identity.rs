//! Identity on the links between the nodes of a cluster, apart from the bus: which node each address should lead to, and
//! the check at the other end.
//!
//! An identity is `<node id>`, or `<node id>@<cluster id>` in a cluster that has founded itself.

use std::collections::{BTreeMap, BTreeSet};

use squall_cluster::{Cluster, Member, NodeId};
use squall_commands::cluster::NodeAddress;
use squall_commands::{ClientId, CommandError, CommandResult, Engine, Session};
use squall_replication::WRONG_NODE;

use super::{ClusterPart, ClusterState};
use crate::effect::Effects;

pub(crate) fn identity_of(cluster: &Cluster, node: NodeId) -> String {
    match cluster.membership().founded_id() {
        Some(id) => format!("{node}@{id}"),
        None => node.to_string(),
    }
}

/// Two members have one address until the bus has shown which of them is gone. Requests are meant for the one with slots.
pub(crate) fn expected_nodes(cluster: &Cluster) -> BTreeMap<NodeAddress, String> {
    let mut members: Vec<&Member> = cluster.members().filter(|node| node.has_joined()).collect();
    members.sort_by_key(|node| (node.is_voter(), node.is_healthy()));
    let entry = |node: &Member| ((node.host.clone(), node.ports.client), identity_of(cluster, node.id));
    members.into_iter().map(entry).collect()
}

impl ClusterPart {
    /// `REPLCONF expect-node`. After a mismatch nothing else of the connection is executed.
    pub fn check_identity(
        &mut self,
        engine: &Engine,
        session: &mut Session,
        expected: &[u8],
    ) -> CommandResult {
        let mut parts = expected.split(|byte| *byte == b'@');
        let (node, cluster_id) = (parts.next().and_then(NodeId::parse), parts.next());
        let is_meant = |cluster: &Cluster| {
            // A node that is joining may be known to others before it has the cluster's id.
            let ids = cluster.membership().founded_id().zip(cluster_id);
            node == Some(cluster.myself().id)
                && !cluster.is_outside()
                && ids.is_none_or(|(own, id)| own.to_string().as_bytes() == id)
        };
        let Some(state) = self.running_mut().filter(|state| is_meant(&state.cluster)) else {
            session.close_after_reply = true;
            return Err(CommandError::line(format!(
                "{WRONG_NODE} This server is not the node that the link expects"
            )));
        };
        if state.peer_clients.len() > 2 * engine.clients.len() {
            state.peer_clients.retain(|id| *id != session.id && engine.clients.get(*id).is_some());
        }
        state.peer_clients.push(session.id);
        Ok(())
    }

    /// A node that leaves its cluster is no longer the one that other nodes' links have named, and it can serve no client
    /// of `proxy-port`. These have to connect to another node.
    pub fn close_stranded_clients(&mut self, engine: &mut Engine, effects: &mut Effects) {
        let Some(ClusterState { cluster, was_outside, peer_clients, .. }) = self.running_mut() else {
            return;
        };
        let (is_outside, is_drained) = (cluster.is_outside(), cluster.membership().is_drained());
        let (was_outside, was_drained) = std::mem::replace(was_outside, (is_outside, is_drained));
        if is_outside && !was_outside || is_drained && !was_drained {
            let peers: BTreeSet<ClientId> = peer_clients.drain(..).collect();
            let sessions = engine.clients.iter().map(|client| &client.session);
            let stranded =
                sessions.filter(|session| session.frontend.uses_proxy() || peers.contains(&session.id));
            let stranded: Vec<ClientId> = stranded.map(|session| session.id).collect();
            stranded.into_iter().for_each(|id| effects.close_client(engine, id));
        }
    }

    /// Whether this node has no cluster and no data. A replica that asks it for a sync takes it for the node that had
    /// its address before. Redis and older releases do not name the node that they expect.
    pub fn has_nothing_to_replicate(&self, engine: &Engine) -> bool {
        self.protocol().is_some_and(|cluster| cluster.table().is_alone())
            && engine.data.keyspace.is_empty()
            && engine.config.group_members.is_empty()
    }
}
