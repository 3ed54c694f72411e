//! Tells a primary that this sentinel names it. A primary of Squall refuses writes when most of its sentinels have stopped
//! doing so and a replica is away too, because that replica may have been promoted.
//!
//! The name of the connection carries the message. So the sentinel's user needs no further right, and servers of other makes
//! accept it.
//!
//! ```text
//! sentinel-<id>-cmd-primary-<number of sentinels>-<lease in ms>-<number of replicas>    to the primary
//! sentinel-<id>-cmd-removed                                                             to it at SENTINEL REMOVE
//! sentinel-<id>-cmd                                                                     to all other servers
//! ```
//!
//! The number of replicas tells a primary that has lost its files how many may still bring back its shared users.

use crate::core::Core;
use crate::replica_set::ReplicaSet;

impl ReplicaSet {
    /// Renames the connections whose names are out of date.
    pub fn name_connections(&mut self, core: &mut Core) {
        let primary = self.current_primary().address.clone();
        // Each PING renews the lease, which must not end between two of them.
        let lease_ms = self.settings.down_after_ms.max(core.timings.ping_period_ms.saturating_mul(2));
        let lease = format!("cmd-primary-{}-{lease_ms}-{}", self.opinions.len() + 1, self.replicas().count());
        for server in self.servers.values_mut() {
            let is_named = server.address == primary && !self.settings.is_redis_compatible;
            server.commands.set_purpose(core, if is_named { &lease } else { "cmd" });
        }
    }

    /// Gives the lease back. A primary takes a connection that merely closes for a sentinel that it has lost.
    pub fn give_lease_back(&mut self, core: &mut Core) {
        let primary = self.current_primary().address.clone();
        self.servers.get_mut(&primary).expect("it was found above").commands.set_purpose(core, "cmd-removed");
    }
}
