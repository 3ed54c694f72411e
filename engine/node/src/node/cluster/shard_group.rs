//! A shard that is a group (`cluster-enabled` with `group-members`). The group's protocol decides which node
//! leads and what is committed. This file tells the cluster's protocol, which takes the slots for that node,
//! and lets the other members join the cluster.

use std::net::IpAddr;

use squall_cluster::{Member, ShardGroup, ShardId};
use squall_commands::Engine;
use squall_commands::node_status::GroupService;
use squall_group::{Address, GroupId, Service};
use squall_store::SLOT_COUNT;

use crate::cluster::ClusterState;
use crate::group::GroupState;
use crate::node::subsystems::Subsystems;
use crate::node::turn::Phase;

impl Subsystems {
    /// Tells the cluster's protocol what the group has decided.
    pub fn inform_cluster(&mut self, engine: &mut Engine) {
        let group = self.group_state.running().map(|state| &state.group);
        let Some(state) = self.cluster_state.running_mut() else { return };
        // A primary that has lost its lease may already have a successor, from which it must not take the
        // slots. It keeps those that it has, and asks for none.
        let has_slots = state.cluster.myself().is_voter();
        let part = group.and_then(|group| {
            let may_ask = has_slots || group.service(engine.data.now.mono) == Service::Serves;
            let members = group.list().map_or(&[][..], |list| &list.members);
            let place = members.iter().position(|member| member.id == group.me()).unwrap_or(0);
            Some((group.group()?, group.is_primary() && may_ask, (place, members.len())))
        });
        if let Some((group, leads, seat)) = part.filter(|part| state.told_group != Some(*part)) {
            state.told_group = part;
            state.cluster.set_group(ShardGroup { shard: shard_of(group), leads, seat }, engine.data.now);
        }
        self.due.mark(Phase::Cluster);
    }

    /// Sends MEET to members of the group that the cluster does not know: this node's replicas, or its
    /// primary.
    ///
    /// A member that has lost its directory returns under a new node id, and the group may elect it before
    /// the cluster knows that id.
    pub(super) fn introduce_members(&mut self, engine: &Engine) {
        let Some(ClusterState { cluster, .. }) = self.cluster_state.running_mut() else { return };
        let Some(GroupState { group, .. }) = self.group_state.running() else { return };
        let me = cluster.myself();
        // While this node neither has all slots nor knows another shard, an operator may still be forming the
        // cluster, and the node does not interfere.
        let knows_cluster = me.slots.len() == SLOT_COUNT
            || cluster.members().any(|node| node.id != me.id && node.shard != me.shard && node.is_voter());
        let my_id = me.id;
        let shard = me.shard;
        let ports = me.ports;
        // Gossip about its former id can make a member known to all, while the member itself knows nobody and
        // so connects to nobody. Such a member still needs a MEET.
        let is_stranded = |node: &Member| {
            let is_idle = node.is_primary() && node.slots.is_empty();
            node.id != my_id && node.has_joined() && is_idle && node.inbound_link.is_none()
        };
        // The former id of a member stays in the table without a host. If it counted, the shard would seem
        // complete, and the new id would never be met.
        let is_there = |node: &&Member| {
            node.shard == shard && node.has_joined() && !node.host.is_empty() && !is_stranded(node)
        };
        let members = group.list().map_or(0, |list| list.members.len());
        if !knows_cluster
            || cluster.membership().cluster_id().is_some()
            || cluster.members().filter(is_there).count() >= members
        {
            return;
        }
        let addresses = match group.primary().filter(|_| !group.is_primary()) {
            Some(primary) => vec![primary.address.clone()],
            None => self.replication.replica_addresses(engine.data.now.mono),
        };
        for Address { host, port } in addresses {
            let is_known = cluster
                .members()
                .any(|node| node.host == host && node.ports.client == port && !is_stranded(node));
            // The cluster addresses its nodes by IP address, so it cannot meet a host name.
            if !is_known
                && host.parse::<IpAddr>().is_ok()
                && let Err(reason) = cluster.meet(&host, port, ports.bus_port_for(port), engine.data.now)
            {
                self.effects.warning(format!("The member {host}:{port} cannot join the cluster: {reason}"));
            }
        }
    }

    /// Whether a failover cannot lose what the replication stream has up to this offset.
    pub(super) fn survives_failover(&self, offset: u64) -> bool {
        if self.group_state.is_configured() {
            self.group_state
                .running()
                .is_some_and(|state| state.group.is_primary() && !state.is_uncommitted(offset))
        } else {
            self.replication.has_reached_all(offset)
        }
    }
}

/// Whether requests for this node's slots wait, because the group has another primary, which takes them over.
pub(super) fn awaits_successor(engine: &Engine) -> bool {
    matches!(engine.node_status.group, Some(GroupService::Replica { primary: Some(_) }))
}

/// Derives the shard id from the group's id, so that all members agree on it whenever they join the cluster.
/// Eight digits are repeated to reach the forty of a shard id.
fn shard_of(group: GroupId) -> ShardId {
    let digits = group.to_string();
    ShardId::parse([digits.as_bytes(), &digits.as_bytes()[..8]].concat().as_slice())
        .expect("forty hexadecimal digits")
}
