//! Failover without an election. Primaries that have lost their disks never vote again: other nodes answer at their
//! addresses. If too few voters are left for a majority, no replica can ever be elected. So the best replica of each
//! such primary takes over by itself, as with CLUSTER FAILOVER TAKEOVER.
//!
//! A primary that is only silent may serve behind a partition, and still counts as a voter.
//!
//! A group needs no takeover, but it needs its members. If most of them have lost their disks, it has no primary until
//! they are back, and without its vote there may be no manager to order that. So the members that are left recall them.

use squall_base::LogLevel;
use squall_clock::Nanos;

use super::GroupFacts;
use super::message::Message;
use super::view::name_of;
use crate::NodeId;
use crate::cluster::Cluster;
use crate::member::Member;

/// How long the best replica waits, and each further one after it, in node timeouts.
const WAIT_NODE_TIMEOUTS: u64 = 2;
const TICKS_PER_ROLL_CALL: u64 = 10;

/// What CLUSTER PLAN says while no replica can be elected.
pub(super) const ADVICE: &str = "most primaries do not answer, so no replica can be elected. Replicas take over from \
    primaries that have returned empty. For one that will not return, send CLUSTER FAILOVER TAKEOVER to its replica";

impl Cluster {
    pub(super) fn poll_takeover(&mut self) {
        let now = self.now.mono;
        let Some((primary, wait)) = self.irreplaceable_primary() else {
            return self.management.without_majority_since = None;
        };
        if self.management.without_majority_since.is_none() {
            self.announce_offset();
        }
        if now.since(*self.management.without_majority_since.get_or_insert(now)) >= wait {
            self.log(
                LogLevel::Warning,
                format!(
                    "Taking over from {primary} without an election: too many primaries have lost their disks"
                ),
            );
            // The primary may have used the next epoch without having announced it.
            self.current_epoch = self.current_epoch.next().next();
            self.take_over_primary(primary, self.current_epoch);
        }
    }

    /// This node's group, if it has no primary and no manager can help it.
    pub(super) fn stranded_group(&self) -> Option<&GroupFacts> {
        let group = self.management.facts.as_ref()?.group.as_ref()?;
        let has_majority = self.members.tally().healthy_voters >= self.members.quorum();
        (!group.knows_primary && !group.is_removed && !has_majority).then_some(group)
    }

    pub(super) fn recall_members(&mut self) {
        let group = self.stranded_group().filter(|_| self.ticks.is_multiple_of(TICKS_PER_ROLL_CALL));
        let Some(GroupFacts { address: Some(own), listed, .. }) = group.cloned() else { return };
        let shard = self.members.me().shard;
        let is_free = |node: &&Member| {
            node.has_joined() && node.is_primary() && !node.is_voter() && node.shard != shard
        };
        let free = self.members.peers().filter(is_free).map(|node| (node.id, name_of(node)));
        let is_listed = |address: &String| listed.iter().any(|(listed, _)| listed == address);
        for (id, address) in free.filter(|(_, address)| is_listed(address)).collect::<Vec<_>>() {
            self.tell(id, &Message::RejoinGroup(vec![own.clone(), address]));
        }
    }

    /// This replica's primary, if it has vanished and no election is possible, and how long that has to last.
    fn irreplaceable_primary(&mut self) -> Option<(NodeId, Nanos)> {
        let may_lead = self.group.is_none() && !self.options.no_failover && self.replication.has_synced;
        let primary = self.members.me().primary.filter(|_| may_lead && !self.is_forgotten())?;
        self.members.get(primary).filter(|node| node.is_voter() && node.has_vanished())?;
        if self.is_partial_mesh() && self.ticks >= self.management.next_roll_call_tick {
            self.management.next_roll_call_tick = self.ticks + TICKS_PER_ROLL_CALL;
            let voters: Vec<NodeId> = self.members.owners().map(|node| node.id).collect();
            voters.into_iter().for_each(|id| self.reach(id));
        }
        let vanished = || self.members.owners().filter(|node| node.has_vanished());
        let others = || self.members.iter().filter(|node| node.has_joined() && !node.has_vanished());
        // Of two replicas that do not hear each other, at most one hears most nodes.
        let hears_majority = others().filter(|node| node.is_healthy()).count() * 2 > others().count();
        if self.members.voter_count() >= vanished().count() + self.members.quorum() || !hears_majority {
            return None;
        }
        // If members have only swapped their addresses, the primaries may still be starting.
        let is_empty =
            |id| self.members.get(id).is_none_or(|node| node.is_primary() && node.slots.is_empty());
        let have_lost_disks = vanished().all(|node| node.replaced_by.is_some_and(is_empty));
        let patience = if have_lost_disks { Nanos::ZERO } else { self.policy().replace_after };
        let own = (self.replication.offset, self.my_id());
        let goes_first = |node: &&Member| {
            node.id != own.1 && !node.no_failover && !node.has_vanished() && (node.repl_offset, node.id) > own
        };
        let turn = 1 + self.members.replicas_of(primary).filter(goes_first).count() as u64;
        Some((
            primary,
            patience + Nanos(self.options.node_timeout.0.saturating_mul(WAIT_NODE_TIMEOUTS * turn)),
        ))
    }
}
