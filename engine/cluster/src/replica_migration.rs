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
            match is_orphaned && node.migrate_to {
                true => _ = node.orphaned_since.get_or_insert(now),
                false => node.orphaned_since = None,
            }
        }
    }

    pub(crate) fn migrate_to_orphan(&mut self) {
        let Some(mine) = self.members.me().primary else { return };
        let is_allowed = self.options.allow_replica_migration && self.is_ok() && self.group.is_none();
        if !is_allowed || !self.ticks.is_multiple_of(TICKS_PER_CHECK) || self.manual_failover.is_some() {
            return;
        }
        let replica_counts = self.members.healthy_replica_counts();
        let own = replica_counts.get(&mine).copied().unwrap_or(0);
        if own <= self.options.migration_barrier {
            return;
        }
        // One replica of the shard with the most replicas moves: the one with the smallest id.
        let of_owners = self.members.owners().filter_map(|node| replica_counts.get(&node.id));
        let most = of_owners.copied().max().unwrap_or(0);
        let myself = self.my_id();
        let first = self.members.replicas_of(mine).filter(|node| !node.is_failed()).map(|node| node.id).min();
        if own < most || first != Some(myself) {
            return;
        }
        let now = self.now.mono;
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
