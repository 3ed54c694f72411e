//! When links are opened, and when a silent one is replaced.
//!
//! TCP doubles the pause between its retransmissions. So a link stays silent after a partition has ended, for up to as long as the
//! partition has lasted, while a new connection would work at once.

use squall_clock::Nanos;

use crate::core::{Core, LinkOwner};
use crate::peer::Peers;
use crate::replica_set::{ReplicaSet, ReplicaSets};
use crate::server::Server;

/// Replaces the links that seem dead, and opens those that are closed.
pub(crate) fn connect_links(core: &mut Core, replica_sets: &mut ReplicaSets, peers: &mut Peers) {
    for replica_set in replica_sets.values_mut() {
        replica_set.connect_links(core);
    }
    let period = reconnect_period(core);
    let age_min =
        replica_sets.values().map(|replica_set| replica_set.link_age_min(core)).min().unwrap_or(period);
    for (id, peer) in peers.iter_mut() {
        let silence = peer.health.silence(peer.link.is_open(), core.now.mono);
        if silence > period && peer.link.is_older_than(age_min, core.now.mono) {
            peer.link.close(core);
        }
        peer.link.connect_if_due(core, &peer.address, LinkOwner::Peer(id.clone()));
    }
}

fn reconnect_period(core: &Core) -> Nanos {
    Nanos::from_millis(core.timings.reconnect_period_min_ms)
}

impl ReplicaSet {
    fn connect_links(&mut self, core: &mut Core) {
        let timeout = Nanos(self.down_after().0 / 2);
        let age_min = self.link_age_min(core);
        for (address, server) in &mut self.servers {
            server.close_silent_link(core, timeout, age_min);
            server.close_silent_feed(core, age_min);
            let owner = |is_feed| LinkOwner::Server {
                replica_set: self.name.clone(),
                address: address.clone(),
                is_feed,
            };
            server.commands.connect_if_due(core, address, owner(false));
            server.feed.connect_if_due(core, address, owner(true));
        }
    }

    /// How old a silent link has to be before it is replaced. A new link has at least as long for its first reply as an old one
    /// has for any.
    fn link_age_min(&self, core: &Core) -> Nanos {
        match self.settings.is_redis_compatible {
            true => reconnect_period(core),
            false => reconnect_period(core).max(self.down_after()),
        }
    }
}

impl Server {
    fn close_silent_link(&mut self, core: &mut Core, timeout: Nanos, age_min: Nanos) {
        let now = core.now.mono;
        let is_silent = self.health.unanswered_since.is_some_and(|since| now.since(since) > timeout)
            && now.since(self.health.answered_at) > timeout;
        if is_silent && self.commands.is_older_than(age_min, now) {
            self.commands.close(core);
        }
    }

    fn close_silent_feed(&mut self, core: &mut Core, age_min: Nanos) {
        // This sentinel's own messages come back on the channel.
        let silence_max = Nanos(3 * core.timings.publish_period().0).max(age_min);
        if self.feed.is_open() && core.now.mono.since(self.feed.heard_at) > silence_max {
            self.feed.close(core);
        }
    }
}
