//! Which replicas are stale, which means that promoting one would take the data far back in time:
//!
//! 1. The replica B stops. The primary A takes writes for an hour, and stops too.
//! 2. B returns first, and is promoted.
//! 3. A returns and is made a replica, so the writes of that hour are discarded.
//!
//! A replica becomes stale when the primary has served without it for longer than `down-after-milliseconds` plus one period of
//! INFO. A primary becomes stale when a failover replaces it. Either stays so until it reports that it has synced. This is in
//! sentinel.conf, because the sentinels may restart together with the servers.

use squall_base::Address;
use squall_clock::Nanos;

use crate::core::Core;
use crate::replica_set::ReplicaSet;
use crate::server::{Role, Server};

/// Redis documents that a replica may have been without its primary for this many `down-after-milliseconds`.
const COMPATIBLE_UNLINKED_PERIODS_MAX: u64 = 10;

impl ReplicaSet {
    /// Whether the server's last report shows that it receives the primary's stream, or has all that the primary has reported.
    pub fn is_in_sync(&self, server: &Server) -> bool {
        let primary = &self.primary().info;
        server.reported == Role::Replica
            && server.info.replication_id == primary.replication_id
            && (server.info.is_linked || server.info.offset >= primary.offset)
    }

    /// A serving primary has answered a PING. The time since its previous answer counts against the replicas that are away.
    pub fn count_missed_time(&mut self, core: &mut Core, since_previous_answer: Nanos) {
        let ping_period = core.timings.ping_period();
        // A primary that has been silent may have been down, and then the replicas have missed nothing.
        let served = since_previous_answer.min(Nanos(2 * ping_period.0));
        let limit = match self.settings.is_redis_compatible {
            true => Nanos(self.down_after().0.saturating_mul(COMPATIBLE_UNLINKED_PERIODS_MAX)),
            false => self.down_after() + core.timings.info_period(),
        };
        let addresses: Vec<Address> = self.replicas().map(|replica| replica.address.clone()).collect();
        for address in addresses {
            let is_in_sync = self.is_in_sync(&self.servers[&address]);
            let replica = self.servers.get_mut(&address).expect("it was listed");
            let silence = replica.health.silence(replica.commands.is_open(), core.now.mono);
            let keeps_up = is_in_sync && silence <= ping_period;
            replica.missed = if keeps_up { Nanos::ZERO } else { replica.missed + served };
            if replica.missed > limit {
                replica.set_stale(core, true);
            }
        }
    }

    /// A server has reported.
    pub fn note_sync(&mut self, core: &mut Core, address: &Address) {
        if self.is_in_sync(&self.servers[address]) {
            let server = self.servers.get_mut(address).expect("it has reported");
            server.missed = Nanos::ZERO;
            server.set_stale(core, false);
        }
    }
}

impl Server {
    fn set_stale(&mut self, core: &mut Core, is_stale: bool) {
        if std::mem::replace(&mut self.is_stale, is_stale) != is_stale {
            core.changed();
        }
    }
}
