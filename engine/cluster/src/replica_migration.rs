//! Replica migration: a primary with slots that has lost all healthy replicas gets one from the shard that
//! has the most, if enough stay there (`cluster-migration-barrier`).

use squall_clock::Nanos;

use crate::NodeId;
use crate::cluster::Cluster;
use crate::member::Member;
use crate::probes::ClusterProbe;

/// How long a primary is without replicas before one moves to it.
const ORPHAN_DELAY: Nanos = Nanos::from_secs(5);
const TICKS_PER_CHECK: u64 = 10;

impl Cluster {
    /// Notes since when each primary has been without replicas. One that never had any is left alone, since
    /// the operator may want it so.
    pub(crate) fn track_orphaned_primaries(&mut self) {
        if self.members.me().is_primary() || !self.ticks.is_multiple_of(TICKS_PER_CHECK) {
            return;
        }
        let now = self.now.mono;
        let replica_counts = self.members.healthy_replica_counts();
        let primaries = self.members.owners().filter(|node| node.is_voter() && node.is_healthy());
        let orphaned: Vec<(NodeId, bool)> =
            primaries.map(|node| (node.id, !replica_counts.contains_key(&node.id))).collect();
        for (id, is_orphaned) in orphaned {
            let node = self.members.known_mut(id);
            if is_orphaned && node.migrate_to {
                node.orphaned_since.get_or_insert(now);
            } else {
                node.orphaned_since = None;
            }
        }
    }

    /// Makes this replica follow an orphaned primary, if it is the one to move.
    pub(crate) fn migrate_to_orphan(&mut self) {
        let Some(mine) = self.members.me().primary else { return };
        // While the cluster is down, this replica may be needed for an election. A member of a group never
        // moves, because its group counts on it.
        let is_allowed = self.options.allow_replica_migration && self.is_ok() && self.group.is_none();
        if !is_allowed || !self.ticks.is_multiple_of(TICKS_PER_CHECK) || self.manual_failover.is_some() {
            return;
        }
        let replica_counts = self.members.healthy_replica_counts();
        let own = replica_counts.get(&mine).copied().unwrap_or(0);
        // The move must not leave this shard with too few replicas in its turn.
        if own <= self.options.migration_barrier {
            return;
        }
        // Each replica decides alone. If all moved, their shard would be the next orphan. So only the replica
        // with the smallest id moves, and only from a shard that has the most.
        let of_owners = self.members.owners().filter_map(|node| replica_counts.get(&node.id));
        let most = of_owners.copied().max().unwrap_or(0);
        let myself = self.my_id();
        let first = self.members.replicas_of(mine).filter(|node| !node.is_failed()).map(|node| node.id).min();
        if own < most || first != Some(myself) {
            return;
        }
        let now = self.now.mono;
        // The delay gives the replicas of a newly elected primary time to follow it.
        let is_orphaned = |node: &&Member| {
            node.is_healthy() && node.orphaned_since.is_some_and(|since| now.since(since) > ORPHAN_DELAY)
        };
        let orphan = self
            .members
            .owners()
            .filter(|node| node.is_voter())
            .filter(is_orphaned)
            .map(|node| node.id)
            .min();
        if let Some(orphan) = orphan {
            self.probes.insert(ClusterProbe::ReplicaMigrated);
            self.notice(format!("Migrating to orphaned master {orphan}"));
            self.follow(orphan);
        }
    }
}
