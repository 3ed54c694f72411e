//! The sizes of buffers for other servers and for clients. By default they follow `maxmemory`, so that a server whose
//! replica or clients stand still stays within the sizing rule.

use crate::kinds::Kind;
use crate::values::OutputLimitClasses;
use crate::{Config, OutputLimit, OutputLimits};

/// Redis's default, which holds without `maxmemory`.
const PEER_BYTES_MAX: u64 = 256 << 20;
/// With less, ordinary bursts would disconnect a replica.
const PEER_BYTES_MIN: u64 = 32 << 20;
const SOFT_BYTES_MAX: u64 = 64 << 20;
const SOFT_SECONDS_MAX: u64 = 60;
/// With less, a few clients that pause while they read would be disconnected.
const UNREAD_BYTES_MIN: u64 = 4 << 20;

impl Config {
    /// How many bytes of replies clients may leave unread if `maxmemory-clients` sets no limit: a quarter of a node's share
    /// of `maxmemory`.
    pub fn unread_replies_bytes_max(&self) -> Option<u64> {
        let is_unset = self.maxmemory_clients.bytes_of(self.maxmemory_bytes).is_none();
        let applies = is_unset && self.maxmemory_bytes != 0 && self.imitated.is_none();
        applies.then(|| (self.maxmemory_bytes / u64::from(self.shards) / 4).max(UNREAD_BYTES_MIN))
    }

    /// How many bytes may wait for another server by default: half of a node's share of `maxmemory`.
    pub fn peer_buffer_bytes_max(&self) -> u64 {
        // An imitation of Redis or Valkey has their default.
        if self.maxmemory_bytes == 0 || self.imitated.is_some() {
            return PEER_BYTES_MAX;
        }
        (self.maxmemory_bytes / u64::from(self.shards) / 2).clamp(PEER_BYTES_MIN, PEER_BYTES_MAX)
    }

    /// The limit on the replication stream that waits for one replica.
    pub fn replica_output_limit(&self) -> OutputLimit {
        let hard_bytes_max = self.peer_buffer_bytes_max();
        self.client_output_buffer_limit.replica.unwrap_or(OutputLimit {
            hard_bytes_max,
            soft_bytes_max: hard_bytes_max.min(SOFT_BYTES_MAX),
            soft_seconds_max: SOFT_SECONDS_MAX,
        })
    }

    /// The backlog of a member of a group. With Redis's default, a short absence would cost a full sync.
    pub fn group_backlog_bytes(&self) -> u64 {
        self.repl_backlog_bytes_max.max(self.peer_buffer_bytes_max() / 4)
    }
}

/// CONFIG GET shows the limits that are in force.
pub(crate) fn show_output_limits(config: &Config) -> String {
    let replica = Some(config.replica_output_limit());
    OutputLimitClasses.show(&OutputLimits { replica, ..config.client_output_buffer_limit })
}
