//! Tells a primary that this sentinel names it. A primary of Squall refuses writes when most of its sentinels have stopped
//! doing so and a replica is away too, because that replica may have been promoted.
//!
//! The name of the connection carries the message. So the sentinel's user needs no further right, and servers of other makes
//! accept it.
//!
//! ```text
//! sentinel-<id>-cmd-primary-<number of sentinels>-<lease in ms>-<number of replicas>    to the primary
//! sentinel-<id>-cmd-removed                                                             to it at SENTINEL REMOVE or a shutdown
//! sentinel-<id>-cmd                                                                     to all other servers
//! ```
//!
//! The number of replicas tells a primary that has lost its files how many may still bring back its shared users.

use crate::core::Core;
use crate::replica_set::ReplicaSet;

/// The end of a connection's name that gives the lease back.
const GIVEN_BACK: &str = "cmd-removed";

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
        self.servers.get_mut(&primary).expect("it was found above").commands.set_purpose(core, GIVEN_BACK);
    }

    /// Whether this sentinel would know of a failover, and knows of none. Only then may its shutdown give the lease back. Otherwise a
    /// primary that the others have replaced behind a partition could take writes again.
    pub fn vouches_for_primary(&self, core: &Core) -> bool {
        let may_have_leader =
            self.voted_at.is_some_and(|at| core.now.mono.since(at) < self.failover_timeout());
        !self.settings.is_redis_compatible
            && core.tilt_since.is_none()
            && self.quorum().has_majority()
            && !self.primary().is_down()
            && self.failover.is_none()
            && !may_have_leader
    }

    /// Whether the lease has been given back, and the primary has yet to confirm that.
    pub fn is_giving_lease_back(&self) -> bool {
        let link = &self.primary().commands;
        link.purpose() == GIVEN_BACK && link.pending() > 0
    }
}
