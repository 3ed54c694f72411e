//! A primary that starts without files cannot tell whether it is new, or has lost its disk. A former replica of Squall
//! brings the dataset back (`catch_up`). One of Redis or Valkey cannot, and takes any dataset, so the primary has to
//! protect it:
//!
//! 1. P restarts empty, and sends R a full sync.
//! 2. No server has the keys any more.

use squall_clock::Nanos;
use squall_commands::Engine;
use squall_replication::{Position, ReplicaKey, SyncRequest};

use super::Replication;
use super::catch_up::YOUTH;
use super::cut_off::count_known_replicas;
use super::generation::Generation;

/// How long former replicas get to call before a primary without shared users counts as ready.
const WAIT_FOR_REPLICAS: Nanos = Nanos::from_secs(5);

impl Replication {
    pub fn has_just_started_empty(&self, engine: &Engine) -> bool {
        self.has_started_empty && engine.data.now.mono.since(self.started) < YOUTH
    }

    /// Whether a replica of another make has to be refused, because it has a past that this primary may have lost. If one
    /// has come in the first minute, only a failover or REPLICAOF ends the refusal, and no restart.
    pub(super) fn must_guard_dataset_of(
        &self,
        engine: &Engine,
        replica: ReplicaKey,
        request: &SyncRequest,
    ) -> bool {
        let is_new = self.may_have_lost_dataset && self.has_just_started_empty(engine);
        // A server that has never synced has no offset, and an id of its own making.
        let has_synced = |at: &Position| at.offset.0 > 0 || Generation::of(at.id).is_some();
        let has_other_past = matches!(request, SyncRequest::Psync(Some(at)) if has_synced(at) && !self.primary.history().contains(*at));
        (is_new || self.decisions.past.guards_foreign_replica)
            && engine.config.replica_keep_dataset
            && !self.primary.can_rewind(replica)
            && has_other_past
    }

    /// Whether this primary still waits for a former replica, which would bring back the shared users. If its sentinels know of
    /// one that has not called, it waits for as long as its dataset would give way to that replica's.
    pub fn may_have_lost_disk(&self, engine: &Engine) -> bool {
        let uptime = engine.data.now.mono.since(self.started);
        // Each replica that has nothing to bring gets a full sync, and it still counts if it leaves again.
        let misses_replica =
            || self.has_started_empty && engine.stats.sync_full < count_known_replicas(engine);
        self.may_have_lost_dataset && (uptime < WAIT_FOR_REPLICAS || uptime < YOUTH && misses_replica())
    }
}
