//! The time after its start in which a plain primary cannot tell whether it has lost its disk.
//!
//! A primary that starts without files may be a new server, or may have lost its data and with it the shared
//! users. If it reported itself ready at once, it would deny those users. Its configuration names no other
//! server, so it can only wait and see whether a former replica asks for a sync, or a sentinel warns it
//! of the loss. A primary that finds files waits for its users too, because it may have written those files
//! since the loss.

use squall_clock::{Mono, Nanos};
use squall_commands::Engine;
use squall_replication::ReplicaKey;

/// How long former replicas and sentinels get to show up. They try to connect every second.
const WAIT_FOR_REPLICAS: Nanos = Nanos::from_secs(5);
/// How long a failover is awaited. The wait has to end, because without Sentinel none may ever come.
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

    /// Notes an acknowledgement, which shows that the replica has accepted this server's dataset.
    pub fn note_acknowledgement(&mut self, replica: ReplicaKey) {
        self.former_replica.take_if(|former| *former == replica);
    }

    pub fn may_have_lost_disk(&self, engine: &Engine) -> bool {
        let now = engine.data.now.mono;
        self.is_waiting(now, self.former_replica.is_some())
            || self.may_await_failover(now) && is_warned_by_sentinel(engine)
    }

    /// Whether the start is so recent that a sign of a lost disk still makes the primary wait.
    pub fn may_await_failover(&self, now: Mono) -> bool {
        self.is_waiting(now, true)
    }

    pub fn is_waiting(&self, now: Mono, expects_failover: bool) -> bool {
        now.since(self.at) < if expects_failover { WAIT_FOR_FAILOVER } else { WAIT_FOR_REPLICAS }
    }
}

/// Whether a sentinel remembers another dataset than this server's, which it says in the name of its
/// connection. While all former replicas are down, that is the only sign of the loss.
fn is_warned_by_sentinel(engine: &Engine) -> bool {
    let mut names = engine.clients.iter().map(|client| &client.session.name);
    names.any(|name| name.starts_with(b"sentinel-") && name.ends_with(b"-dataset-lost"))
}
