//! A primary that restarts before any replica has replaced it. It may have loaded an older dataset than its
//! replicas have, or none. So it first waits for their offsets, and asks a replica that is ahead to take
//! over. Otherwise:
//!
//! 1. A acknowledges a write, and WAIT confirms that A1 has it.
//! 2. A crashes, and restarts from an older snapshot within the node timeout.
//! 3. A1 synchronises with A, and the write is gone from both.
//!
//! That wait is short, since a cache has to come back even without its replicas. But a primary with
//! persistence that finds no data at all knows that only a replica can have the keys. In a managed cluster it
//! waits until that replica returns or an operator gives the keys up.

use squall_clock::{Mono, Nanos};

use crate::NodeId;
use crate::cluster::Cluster;
use crate::member::Member;

/// How long a restarted primary waits for its replicas after it has heard the majority, in units of
/// `cluster-manual-failover-timeout`. Without a majority no replica could take over.
const WAIT_MANUAL_FAILOVER_TIMEOUTS: u64 = 2;
/// How often the replica that is ahead is asked to take over.
const TICKS_PER_REQUEST: u64 = 5;

impl Cluster {
    /// Whether this primary has restarted and may still learn that a replica has more writes. Meanwhile no
    /// replica that is ahead may receive this primary's dataset.
    pub fn may_lack_writes(&self) -> bool {
        let timeout =
            Nanos(self.options.manual_failover_timeout.0.saturating_mul(WAIT_MANUAL_FAILOVER_TIMEOUTS));
        let is_over = |since: Mono| self.now.mono.since(since) > timeout;
        self.is_restarted_primary
            && (self.needs_last_copy() || !self.availability.majority_since().is_some_and(is_over))
    }

    /// Whether this primary has lost its files, so that no time ends its wait. Clients could not tell its empty slots from
    /// ones whose keys were deleted.
    fn needs_last_copy(&self) -> bool {
        let policy = self.options.management.as_ref();
        self.replication.has_lost_files && policy.is_some_and(|policy| !policy.discards_lost_slots)
    }

    /// The replica with the highest offset, if it is ahead of this restarted primary.
    pub(crate) fn replica_ahead(&self) -> Option<NodeId> {
        let started_from = self.replication.offset_at_start?;
        if !self.may_lack_writes() {
            return None;
        }
        // A replica that has received this primary's data since the start is not ahead. With an empty dataset
        // it reports 1, because zero would mean that it has no copy.
        let mine = started_from.max(self.replication.offset).max(1);
        let can_lead = |node: &&Member| node.is_squall && !node.no_failover && node.is_healthy();
        // Any copy is better than none, so an empty primary yields to a replica that it has left behind, too.
        let is_ahead =
            |node: &&Member| node.repl_offset > mine && (!node.is_left_behind || started_from == 0);
        // Keys without an offset are older than a copy that has just had the stream. Any other copy may be that of a
        // replica which left long before they were saved.
        let is_comparable = |node: &&Member| !self.replication.keys_predate_stream || node.has_recent_copy;
        let ahead =
            self.members.replicas_of(self.my_id()).filter(can_lead).filter(is_comparable).filter(is_ahead);
        ahead.max_by_key(|node| node.repl_offset).map(|node| node.id)
    }

    /// Whether a handover to this replica could lose writes that this restarted primary lacks. Otherwise:
    ///
    /// 1. A restarts with less than A1 has. A new replica A2 gets its dataset, and is told to take over.
    /// 2. A2 has all writes of A, and so wins before A1 does.
    pub(crate) fn would_pass_over_writes(&self, successor: NodeId) -> bool {
        let offset_of = |id| self.members.get(id).map(|node| node.repl_offset);
        match self.replica_ahead() {
            Some(ahead) => offset_of(successor) < offset_of(ahead),
            None => self.awaits_replica_offset(),
        }
    }

    /// Whether a replica that could take over has not told its offset since the start, and may still do so.
    /// Until it has spoken, it is not known whether it is Squall.
    pub(crate) fn awaits_replica_offset(&self) -> bool {
        // A replica that is loading its files reports offset zero, although it may have all data.
        let is_silent =
            |node: &Member| node.is_healthy() && (node.data_received.is_none() || node.is_loading);
        self.awaits_replica_that(is_silent) || self.awaits_last_copy()
    }

    /// Whether this primary has lost its files, and waits for an unreachable replica that may have the last copy.
    pub fn awaits_last_copy(&self) -> bool {
        let may_return = |node: &Member| !node.is_healthy() && !node.has_vanished();
        self.needs_last_copy() && self.awaits_replica_that(may_return)
    }

    fn awaits_replica_that(&self, is_awaited: impl Fn(&Member) -> bool) -> bool {
        self.replication.offset_at_start.is_some()
            && self.may_lack_writes()
            && self.members.replicas_of(self.my_id()).any(|node| !node.no_failover && is_awaited(node))
    }

    /// Notes in nodes.conf which replicas are away while this restarted primary resumes service. Their offsets may count
    /// writes that it has lost, and cannot be compared with its own from now on. Otherwise:
    ///
    /// 1. A1 stops at offset 900. A crashes, restarts from a snapshot at offset 100, and serves for a day, up to 800.
    /// 2. A restarts again, and A1 has returned meanwhile.
    /// 3. A1 seems to be ahead and takes over, so the writes of that day are lost.
    pub(crate) fn leave_absent_replicas_behind(&mut self) {
        // A primary that began empty has another dataset, which those replicas refuse.
        if self.replication.offset_at_start.is_none_or(|offset| offset == 0) {
            return;
        }
        let is_absent = |node: &&Member| node.data_received.is_none() || node.is_loading;
        let absent = self.members.replicas_of(self.my_id()).filter(is_absent);
        for id in absent.map(|node| node.id).collect::<Vec<_>>() {
            self.members.known_mut(id).is_left_behind = true;
            self.durability.save_soon();
        }
    }

    /// Ends that note for the replicas whose offsets show that they no longer have more than this primary.
    fn note_returned_replicas(&mut self) {
        let own = self.replication.offset;
        let has_returned = |node: &&Member| node.is_left_behind && (1..=own).contains(&node.repl_offset);
        let returned = self.members.replicas_of(self.my_id()).filter(has_returned);
        for id in returned.map(|node| node.id).collect::<Vec<_>>() {
            self.members.known_mut(id).is_left_behind = false;
            self.durability.save_soon();
        }
    }

    /// Asks a replica that is ahead to take over, and repeats that until it has begun.
    pub(crate) fn poll_restarted_primary(&mut self) {
        if !self.ticks.is_multiple_of(TICKS_PER_REQUEST) || self.failover_pause.is_some() {
            return;
        }
        self.note_returned_replicas();
        if let Some(successor) = self.replica_ahead() {
            self.notice(format!(
                "Replica {successor} has writes that this primary lacks: it is to take over."
            ));
            self.start_failover(self.now);
        }
    }
}
