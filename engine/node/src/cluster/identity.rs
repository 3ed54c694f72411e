//! Identity on the links between the nodes of a cluster, apart from the bus: which node each address should
//! lead to, and the check at the other end. An address alone is not enough:
//!
//! 1. A primary loses its disk, and returns at the same address with a new id and no keys.
//! 2. Its replica reconnects, and replaces its own data by the empty dataset.
//! 3. The replica is elected, and the shard's keys are gone.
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

/// The identity that a link should find at each member's address.
pub(crate) fn expected_nodes(cluster: &Cluster) -> BTreeMap<NodeAddress, String> {
    let mut members: Vec<&Member> = cluster.members().filter(|node| node.has_joined()).collect();
    // Two members can share an address until the bus has shown which of them is gone. Requests are meant for
    // the one with slots, which is sorted last so that it replaces the other in the map.
    members.sort_by_key(|node| (node.is_voter(), node.is_healthy()));
    let entry = |node: &Member| ((node.host.clone(), node.ports.client), identity_of(cluster, node.id));
    members.into_iter().map(entry).collect()
}

impl ClusterPart {
    /// Handles `REPLCONF expect-node`. A mismatch closes the connection, so that the commands that were sent
    /// behind it are not executed.
    pub fn check_identity(
        &mut self,
        engine: &Engine,
        session: &mut Session,
        expected: &[u8],
    ) -> CommandResult {
        let mut parts = expected.split(|byte| *byte == b'@');
        let node = parts.next().and_then(NodeId::parse);
        let cluster_id = parts.next();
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
        // Closed connections stay in the list, so it is pruned when they make up most of it.
        if state.peer_clients.len() > 2 * engine.clients.len() {
            state.peer_clients.retain(|id| *id != session.id && engine.clients.get(*id).is_some());
        }
        state.peer_clients.push(session.id);
        Ok(())
    }

    /// Closes connections when this node has just left its cluster or been drained. It is then no longer the
    /// node that other nodes' links have named, and it can serve no client of `proxy-port`. A subscriber, for
    /// example, would stay connected and get no messages.
    pub fn close_stranded_clients(&mut self, engine: &mut Engine, effects: &mut Effects) {
        let Some(ClusterState { cluster, was_outside, peer_clients, .. }) = self.running_mut() else {
            return;
        };
        let is_outside = cluster.is_outside();
        let is_drained = cluster.membership().is_drained();
        let (was_outside, was_drained) = std::mem::replace(was_outside, (is_outside, is_drained));
        if is_outside && !was_outside || is_drained && !was_drained {
            let peers: BTreeSet<ClientId> = peer_clients.drain(..).collect();
            let sessions = engine.clients.iter().map(|client| &client.session);
            let stranded =
                sessions.filter(|session| session.frontend.uses_proxy() || peers.contains(&session.id));
            let stranded: Vec<ClientId> = stranded.map(|session| session.id).collect();
            for id in stranded {
                effects.close_client(engine, id);
            }
        }
    }

    /// Whether this node has no cluster and no data, and so has to refuse PSYNC. A replica that asks it for a
    /// sync takes it for the node that had its address before. `check_identity` does not catch all of those,
    /// because Redis and Valkey do not name the node that they expect.
    pub fn has_nothing_to_replicate(&self, engine: &Engine) -> bool {
        self.protocol().is_some_and(|cluster| cluster.table().is_alone())
            && engine.data.keyspace.is_empty()
            && engine.config.group_members.is_empty()
    }
}
