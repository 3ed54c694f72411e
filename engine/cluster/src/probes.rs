//! Coverage probes: rare events of a cluster node, as a set of bits. Tests read them to see what a run has
//! reached; no decision depends on them.

use crate::cluster::Cluster;

/// An event; `self.probes.insert(ClusterProbe::...)` stands where it happens.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ClusterProbe {
    /// This node marked another one as PFAIL.
    Suspected,
    /// This node marked another one as FAIL, before any other node did.
    Failed,
    /// Another node reported a FAIL.
    FailMessageReceived,
    /// A failed node answered again before a replica had replaced it.
    FailureCleared,
    ElectionStarted,
    ElectionWon,
    /// No majority voted for this node in time.
    ElectionLost,
    VoteRefused,
    /// Two primaries have the same configuration epoch.
    EpochCollision,
    /// A claim with an outdated epoch was answered with an UPDATE.
    ClaimCorrected,
    /// A replica asked its primary for a manual failover.
    ManualFailoverRequested,
    /// The primary has paused writes, and the replica has applied all of them.
    ManualFailoverReady,
    ManualFailoverExpired,
    /// CLUSTER FAILOVER FORCE.
    ManualFailoverForced,
    /// CLUSTER FAILOVER TAKEOVER.
    ManualFailoverTakeover,
    /// `cluster_state` became `fail` at this node.
    Unavailable,
    /// A replica moved to an orphaned primary.
    ReplicaMigrated,
    AddressChanged,
    ConfigSaveFailed,
    /// SETSLOT: a slot was marked as migrating or importing, got another owner, or was set STABLE.
    SlotOpened,
    SlotMoved,
    SlotClosed,
    /// Atomic slot migration.
    SlotMigrationStarted,
    SlotMigrationRetried,
    SlotMigrationDone,
    SlotMigrationFailed,
    SlotMigrationCancelled,
}

/// A set of probes.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct ClusterProbes(u32);

impl ClusterProbes {
    pub fn has(self, probe: ClusterProbe) -> bool {
        self.0 >> (probe as u32) & 1 == 1
    }

    pub(crate) fn insert(&mut self, probe: ClusterProbe) {
        self.0 |= 1 << probe as u32;
    }
}

impl Cluster {
    /// The probes reached since this node started.
    pub fn probes(&self) -> ClusterProbes {
        self.probes
    }
}
