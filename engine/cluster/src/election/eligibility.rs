//! Whether this replica's copy may replace a failed primary without an operator's order.
//!
//! **A copy is only as recent as the last moment at which this process received the shard's stream.** Within
//! `cluster-replica-validity-factor` of that moment, the replica stands at once. Any other copy waits until
//! the primary has returned, with or without its data, however long that takes. Otherwise:
//!
//! 1. A1 is down while A takes writes.
//! 2. A is restarted, and A1 starts a few seconds before it.
//! 3. A1 is elected. A returns with all writes, follows A1, and deletes them.
//!
//! So a copy that was loaded from files is never recent, and neither is that of a former primary. A time in
//! the files would not help: however short a node's absence was, the primary may have taken writes during it.
//! The rule therefore needs no wall clock, and holds for the files of every release.

use squall_clock::{Mono, Nanos};

use crate::cluster::Cluster;
use crate::event::{Event, ReplicationInfo};
use crate::member::Member;
use crate::{Epoch, NodeId};

/// How long an outdated copy waits for a primary that has returned empty, in node timeouts. Better copies
/// take over meanwhile.
const EMPTY_PRIMARY_NODE_TIMEOUTS: u64 = 2;
/// The offset that a former primary announces until it has synced. It is above the 1 of an empty dataset.
const FORMER_PRIMARY_OFFSET: u64 = 2;

/// What this process knows of the age and the history of its dataset.
#[derive(Debug, Default)]
pub(crate) struct Recency {
    /// When this replica last received its shard's stream. `None` if it has not since it started, led, or
    /// changed its shard.
    streamed_until: Option<Mono>,
    /// When a stream last made an outdated copy recent.
    caught_up_from: Option<Mono>,
    /// The highest offset that this replica may announce until it has synced with its new primary.
    offset_max: Option<u64>,
    /// Whether the dataset may go beyond `offset_max`, with writes that a failover has given up.
    is_superseded: bool,
}

impl Cluster {
    /// What a replica tells the operator while [`Cluster::awaits_failed_primary`] holds.
    pub const AWAITS_FAILED_PRIMARY: &str = "this replica may lack writes of its failed primary, and waits for \
        it to return: CLUSTER FAILOVER FORCE makes it take over without them, which can lose acknowledged writes";

    /// Reports that this replica has received its primary's stream up to the time `until`. The server calls
    /// it before `set_replication`, for a stream that may have begun and ended since the last report.
    pub fn stream_received(&mut self, until: Mono) {
        // The server has yet to hear of the new primary, so it speaks of the former one's stream.
        if self.events.iter().any(|event| matches!(event, Event::Follow { .. })) {
            return;
        }
        if !self.is_copy_recent() {
            self.recency.caught_up_from = Some(until);
        }
        self.recency.streamed_until = self.recency.streamed_until.max(Some(until));
        self.recency.offset_max = None;
        if std::mem::take(&mut self.recency.is_superseded) {
            self.durability.save_now();
        }
    }

    /// Notes that this node ceases to be a primary, or leaves its shard. No earlier stream counts then.
    pub(crate) fn outdate_copy(&mut self) {
        self.recency = Recency::default();
    }

    /// Limits the offset that this replica announces, now that it follows another node than `former`. That is
    /// `None` if it was a primary. An offset may count writes that the new primary never got, and such an offset
    /// must not be compared:
    ///
    /// 1. A and A2 are cut off, and reach offset 500. A1 replaces A at 300, and takes writes up to 400.
    /// 2. A1 restarts, finds that A or A2 is ahead, and lets it take over. The writes of A1 are lost.
    ///
    /// A former replica keeps its offset as far as the new primary is known to have come. So it can still save
    /// writes if that primary restarts from older files.
    pub(crate) fn limit_offset(&mut self, former: Option<NodeId>) {
        // A group compares the logs of its members by itself.
        if self.group.is_some() || self.members.me().primary == former {
            return;
        }
        let offset_max = match self.members.my_primary() {
            Some(primary) if former.is_some() => primary.repl_offset.max(FORMER_PRIMARY_OFFSET + 1),
            _ => FORMER_PRIMARY_OFFSET,
        };
        self.recency.offset_max = Some(offset_max.min(self.recency.offset_max.unwrap_or(u64::MAX)));
        // The next header may leave before the server has reported its offset again.
        self.replication.offset = self.offset_to_announce(self.replication);
    }

    /// Returns the offset by which other nodes may rank the dataset. If that is not the true one, nodes.conf has to
    /// say so, or a restart would lift the limit.
    pub(crate) fn offset_to_announce(&mut self, dataset: ReplicationInfo) -> u64 {
        let limit = self.recency.offset_max.filter(|_| !self.members.me().is_primary());
        let Some(offset_max) = limit else { return dataset.offset };
        // A dataset that is still being loaded may turn out to have any offset.
        let may_exceed = dataset.offset > offset_max || dataset.is_loading;
        if may_exceed && !self.recency.is_superseded {
            self.recency.is_superseded = true;
            self.durability.save_now();
        }
        dataset.offset.min(offset_max)
    }

    /// Whether this replica may have writes that a failover has given up.
    pub(crate) fn has_superseded_copy(&self) -> bool {
        self.recency.is_superseded && !self.members.me().is_primary()
    }

    /// Limits the offset again if nodes.conf marks this replica's copy as superseded. The file does not have the
    /// former limit, so the lowest one applies.
    pub(crate) fn restore_offset_limit(&mut self) {
        let has_epoch = |node: &Member| node.config_epoch != Epoch::ZERO;
        let primary = self.members.my_primary().filter(|node| node.is_primary());
        if primary.is_some_and(has_epoch) && !has_epoch(self.members.me()) {
            self.recency.offset_max = Some(FORMER_PRIMARY_OFFSET);
            self.recency.is_superseded = true;
        }
    }

    /// Whether this replica may stand for election by itself. One without any copy never does:
    ///
    /// 1. A fails before the new replica A1 has finished its first synchronisation.
    /// 2. A1 is elected without any keys.
    /// 3. A returns with all keys, follows A1, and deletes them.
    pub(crate) fn has_eligible_copy(&self) -> bool {
        self.replication.has_synced && (self.is_copy_recent() || self.is_primary_gone())
    }

    /// Whether this replica has become eligible only after `primary` had failed. It then takes the full delay
    /// of an election, in which it receives what it has missed. Otherwise:
    ///
    /// 1. A returns, and still counts as failed. The outdated A1 begins a partial sync.
    /// 2. A1 is elected within milliseconds, before the writes that it lacks have arrived.
    pub(super) fn may_be_catching_up(&self, primary: NodeId) -> bool {
        self.recency.caught_up_from > self.members.failed_since(primary)
    }

    /// Whether `primary` has returned since it failed, and is giving this replica its stream. It is then replaced as in a
    /// manual failover. Otherwise:
    ///
    /// 1. A returns, and still counts as failed. A1 catches up, and its election falls due.
    /// 2. A has reached the majority by then, and acknowledges writes while A1 wins without them.
    ///
    /// Voters do not refuse a manual failover, so a majority has to report the failure still. This node's own mark may be old.
    pub(super) fn streams_from_returned_primary(&self, primary: NodeId) -> bool {
        let is_answering = self
            .members
            .get(primary)
            .is_some_and(|node| node.outbound_is_open && self.silence_of(node) < self.options.node_timeout);
        let is_streaming = self.group.is_none() && self.replication.link_up && is_answering;
        is_streaming
            && self.may_be_catching_up(primary)
            && self.failure_reports(primary) >= Some(self.members.quorum())
    }

    /// Whether the copy is as recent as `cluster-replica-validity-factor` demands.
    fn is_copy_recent(&self) -> bool {
        let factor = self.options.replica_validity_factor;
        // The primary was silent for the node timeout before it counted as failed; that time does not count.
        let timeouts = self.options.node_timeouts(factor.saturating_add(1));
        let age_max = Nanos(timeouts.0.saturating_add(self.options.replica_ping_period.0));
        factor == 0 || self.recency.streamed_until.is_some_and(|until| self.now.mono.since(until) <= age_max)
    }

    /// Whether the copy is recent, and not merely because a factor of zero makes every copy count.
    pub(crate) fn has_recent_stream(&self) -> bool {
        self.recency.streamed_until.is_some() && self.is_copy_recent()
    }

    /// Whether waiting for the primary would save no write, because it has returned empty. A long absence does not
    /// show that, since its disk may still have them. Only under `cluster-discard-lost-slots` are they given up after
    /// `cluster-replace-after`.
    fn is_primary_gone(&self) -> bool {
        let Some(primary) = self.members.my_primary() else { return false };
        let Some(since) = self.members.failed_since(primary.id) else { return false };
        // If a member with data answers at its address, the nodes have only swapped their addresses. The
        // primary then still has its disk, and may just be starting. A member that has joined since this node's
        // start is no such sign: it may be the primary itself, which has returned empty and synced another shard.
        let has_data = |node: &Member| {
            node.is_voter() || !node.is_primary() && (node.repl_offset > 0 || node.is_loading)
        };
        let replacement = primary.replaced_by.and_then(|id| self.members.get(id));
        let has_moved = replacement.is_some_and(|node| node.is_from_file && has_data(node));
        let patience = match &self.options.management {
            _ if primary.has_vanished() && !has_moved => {
                self.options.node_timeouts(EMPTY_PRIMARY_NODE_TIMEOUTS)
            }
            Some(policy) if policy.discards_lost_slots => policy.replace_after,
            _ => return false,
        };
        self.now.mono.since(since) >= patience
    }

    /// Whether the primary is gone for good, and no other replica has a copy. The server then counts whatever
    /// it has of the shard as a copy, even a dataset without keys. Otherwise a shard whose only copy is
    /// empty would stay down.
    pub fn is_last_resort(&self) -> bool {
        let Some(primary) = self.members.my_primary() else { return false };
        let has_copy = |node: &Member| {
            node.id != self.my_id() && !node.no_failover && !node.is_failed() && node.repl_offset > 0
        };
        self.is_primary_gone()
            && primary.is_voter()
            && self.group.is_none()
            && !self.members.replicas_of(primary.id).any(has_copy)
    }

    /// Whether the shard stays down because its best replica, this node, has no copy that may stand. Only the
    /// best one says so, or an operator would be advised to promote a worse one.
    pub fn awaits_failed_primary(&self) -> bool {
        let Some(primary) = self.members.my_primary() else { return false };
        primary.is_failed()
            && primary.is_voter()
            && self.group.is_none()
            && !self.options.no_failover
            && !self.replication.is_loading
            && !self.has_eligible_copy()
            && self.my_rank(primary.id) == 0
    }
}
