//! Failover without an election. Primaries that have lost their disks never vote again: other nodes answer at
//! their addresses. If too few voters are left for a majority, no replica can ever be elected. So the best
//! replica of each such primary takes over by itself, as with CLUSTER FAILOVER TAKEOVER.
//!
//! A primary that is only silent still counts as a voter. Otherwise:
//!
//! 1. A partition separates A and B from their replicas. They are a majority, and go on serving.
//! 2. A1 and B1 take over on the other side, and one side's writes are lost afterwards.
//!
//! A group needs no takeover, but it needs its members. If most of them have lost their disks, it has no
//! primary until they are back, and without its vote there may be no manager to order that. So the members
//! that are left recall them.

use squall_clock::Nanos;

use super::message::Message;
use super::view::name_of;
use super::{GroupFacts, Management};
use crate::NodeId;
use crate::cluster::Cluster;
use crate::member::Member;

/// How long the best replica waits, and each further one after it, in node timeouts.
const WAIT_NODE_TIMEOUTS: u64 = 2;
const TICKS_PER_ROLL_CALL: u64 = 10;

/// What CLUSTER PLAN says while no replica can be elected.
pub(super) const ADVICE: &str = "most primaries do not answer, so no replica can be elected. Replicas take over from \
    primaries that have returned empty. For one that will not return, send CLUSTER FAILOVER TAKEOVER to its replica, \
    which loses the acknowledged writes that the replica lacks";

impl Management {
    /// Takes over from a vanished primary, once an election has been impossible for long enough.
    pub(super) fn poll_takeover(&mut self, cluster: &mut Cluster) {
        let now = cluster.now.mono;
        let Some((primary, wait)) = self.irreplaceable_primary(cluster) else {
            self.without_majority_since = None;
            return;
        };
        // The replicas go in the order of their offsets, so each has to know those of the others.
        if self.without_majority_since.is_none() {
            cluster.announce_offset();
        }
        if now.since(*self.without_majority_since.get_or_insert(now)) >= wait {
            cluster.warning(format!(
                "Taking over from {primary} without an election: too many primaries have lost their disks"
            ));
            // One epoch is skipped, because the primary may have taken it without having announced it.
            cluster.current_epoch = cluster.current_epoch.next().next();
            cluster.take_over_primary(primary, cluster.current_epoch);
        }
    }

    /// This node's group, if it has no primary and no manager can help it.
    pub(super) fn stranded_group(&self, cluster: &Cluster) -> Option<&GroupFacts> {
        let group = self.facts.as_ref()?.group.as_ref()?;
        let has_majority = cluster.members.tally().healthy_voters >= cluster.members.quorum();
        if !group.knows_primary && !group.is_removed && !has_majority { Some(group) } else { None }
    }

    /// Asks the empty nodes at the addresses of this group's members to join it again, while no manager can
    /// order that.
    pub(super) fn recall_members(&mut self, cluster: &mut Cluster) {
        let group = self.stranded_group(cluster);
        if !cluster.ticks.is_multiple_of(TICKS_PER_ROLL_CALL) {
            return;
        }
        let Some(GroupFacts { address: Some(own), listed, .. }) = group.cloned() else { return };
        let shard = cluster.members.me().shard;
        let is_free = |node: &&Member| {
            node.has_joined() && node.is_primary() && !node.is_voter() && node.shard != shard
        };
        let free = cluster.members.peers().filter(is_free).map(|node| (node.id, name_of(node)));
        let is_listed = |address: &String| listed.iter().any(|(listed, _)| listed == address);
        for (id, address) in free.filter(|(_, address)| is_listed(address)).collect::<Vec<_>>() {
            cluster.send_management(id, &Message::RejoinGroup(vec![own.clone(), address]));
        }
    }

    /// This replica's primary, if it has vanished and no election is possible, and how long that has to last.
    fn irreplaceable_primary(&mut self, cluster: &mut Cluster) -> Option<(NodeId, Nanos)> {
        let may_lead =
            cluster.group.is_none() && !cluster.options.no_failover && cluster.replication.has_synced;
        let primary = cluster.members.me().primary?;
        // As in an election, a replica without a copy must not take over, or the shard's keys would be lost.
        if !may_lead || cluster.is_forgotten() {
            return None;
        }
        let node = cluster.members.get(primary)?;
        if !(node.is_voter() && node.has_vanished()) {
            return None;
        }
        // A partial mesh has no links to most voters, so it has to ask who answers at their addresses.
        if cluster.members.is_partial_mesh() && cluster.ticks >= self.next_voter_pings_tick {
            self.next_voter_pings_tick = cluster.ticks + TICKS_PER_ROLL_CALL;
            let voters: Vec<NodeId> = cluster.members.owners().map(|node| node.id).collect();
            for id in voters {
                cluster.ping_even_if_failed(id);
            }
        }
        let vanished = || cluster.members.owners().filter(|node| node.has_vanished());
        let others = || cluster.members.iter().filter(|node| node.has_joined() && !node.has_vanished());
        // No vote keeps two replicas from both taking over. But of two that are on different sides of a
        // partition, at most one hears most of the remaining nodes.
        let hears_majority = others().filter(|node| node.is_healthy()).count() * 2 > others().count();
        // While the voters that have not vanished could make a majority, an election is possible, and is
        // awaited.
        if cluster.members.voter_count() >= vanished().count() + cluster.members.quorum() || !hears_majority {
            return None;
        }
        // If members have only swapped their addresses, the primaries still have their disks and may just be
        // starting. They get `cluster-replace-after`.
        let is_empty =
            |id| cluster.members.get(id).is_none_or(|node| node.is_primary() && node.slots.is_empty());
        let have_lost_disks = vanished().all(|node| node.replaced_by.is_some_and(is_empty));
        let patience = if have_lost_disks { Nanos::ZERO } else { cluster.options.policy().replace_after };
        // Each replica waits for one more period than the next better one, so that it hears of that one's
        // takeover first.
        let own = (cluster.replication.offset, cluster.my_id());
        let goes_first = |node: &&Member| {
            node.id != own.1 && !node.no_failover && !node.has_vanished() && (node.repl_offset, node.id) > own
        };
        let turn = 1 + cluster.members.replicas_of(primary).filter(goes_first).count() as u64;
        Some((primary, patience + cluster.options.node_timeouts(WAIT_NODE_TIMEOUTS * turn)))
    }
}
