//! A plain primary that starts without files may be a new server, or may have lost its disk and with it the shared users.
//! Its configuration names no other server, so it can only wait for a former replica to ask for a sync. One that finds files
//! waits for its users too: it may have written them since the loss.

use squall_clock::{Mono, Nanos};
use squall_replication::ReplicaKey;

/// Replicas and sentinels try to connect every second.
const WAIT_FOR_REPLICAS: Nanos = Nanos::from_secs(5);
/// Without Sentinel nobody may ever replace this server.
const WAIT_FOR_FAILOVER: Nanos = Nanos::from_secs(60);

pub(super) struct EmptyStart {
    at: Mono,
    pub has_files: bool,
    /// The latest replica with another history, until it has accepted this server's dataset.
    former_replica: Option<ReplicaKey>,
}

impl EmptyStart {
    pub fn new(at: Mono, has_files: bool) -> EmptyStart {
        EmptyStart { at, has_files, former_replica: None }
    }

    pub fn note_other_history(&mut self, replica: ReplicaKey) {
        self.former_replica = Some(replica);
    }

    pub fn note_acknowledgement(&mut self, replica: ReplicaKey) {
        self.former_replica.take_if(|former| *former == replica);
    }

    pub fn may_have_lost_disk(&self, now: Mono) -> bool {
        self.is_waiting(now, self.former_replica.is_some())
    }

    pub fn is_waiting(&self, now: Mono, expects_failover: bool) -> bool {
        now.since(self.at) < if expects_failover { WAIT_FOR_FAILOVER } else { WAIT_FOR_REPLICAS }
    }
}
