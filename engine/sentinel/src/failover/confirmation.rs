//! A primary is replaced only if it is still down when the order leaves. Otherwise:
//!
//! 1. Most sentinels are cut off for a while, and each finds the healthy primary silent.
//! 2. The partition ends. TCP resumes each link at another time, and those to the primary may be the last.
//! 3. The sentinels agree on the old silence, and promote a replica.
//!
//! So a sentinel dials a silent primary afresh when it votes. The leader does so again when it has chosen the replica, and asks the
//! others once more. It calls the failover off as soon as the primary is no longer objectively down.

use squall_base::{Address, LogLevel};
use squall_clock::{Mono, Nanos};

use super::{FailoverKind, Step};
use crate::core::{Core, LinkOwner};
use crate::link::Request;
use crate::peer::Peers;
use crate::replica_set::ReplicaSet;

/// A new link has its first reply within this many round trips, also with TLS.
const DIAL_ROUND_TRIPS: u64 = 4;

impl ReplicaSet {
    /// Whether this sentinel is attempting a failover by itself, and has given no order yet.
    pub fn can_call_failover_off(&self) -> bool {
        self.failover.as_ref().is_some_and(|failover| {
            let has_given_no_order = matches!(
                failover.step,
                Step::Electing | Step::Selecting | Step::Promoting { is_ordered: false, .. }
            );
            failover.kind == FailoverKind::Automatic
                && has_given_no_order
                && !self.settings.is_redis_compatible
        })
    }

    /// Replaces the link to a silent primary, so that its silence says something about the network as it is now.
    pub fn redial_silent_primary(&mut self, core: &mut Core) {
        let address = self.primary.clone();
        if self.settings.is_redis_compatible || !self.is_silent(core, &address) {
            return;
        }
        let owner =
            LinkOwner::Server { replica_set: self.name.clone(), address: address.clone(), is_feed: false };
        let link = &mut self.primary_mut().commands;
        link.close(core);
        link.connect(core, &address, owner);
    }

    /// Gathers the evidence against the primary once more, because the replica has been chosen.
    pub(super) fn begin_confirmation(&mut self, core: &mut Core) {
        if self.can_call_failover_off() {
            self.redial_silent_primary(core);
            self.opinions.values_mut().for_each(|opinion| opinion.asked_at = None);
        }
    }

    /// Whether a healthy primary might not have answered on the new link yet. In a local network that is over by the next tick.
    pub(super) fn awaits_confirmation(&self, core: &Core, since: Mono, replica: &Address) -> bool {
        let primary = self.primary();
        // A sentinel that has started during the partition does not know how far away the primary is.
        let round_trip = primary.health.round_trip.or_else(|| self.servers.get(replica)?.health.round_trip);
        let wait = Nanos(DIAL_ROUND_TRIPS * round_trip.unwrap_or_default().0).min(core.timings.ping_period());
        self.can_call_failover_off()
            && self.is_silent(core, &self.primary)
            && primary.commands.connection().is_some()
            && core.now.mono.since(since) < wait
    }

    /// Ends a failover whose reason has gone. The voters are released, so that a real failure soon afterwards does not have to wait
    /// for `failover-timeout`.
    pub fn call_failover_off_if_needless(&mut self, core: &mut Core, peers: &mut Peers) {
        if self.is_objectively_down() || !self.can_call_failover_off() {
            return;
        }
        let epoch = self.failover.take().expect("it can be called off").epoch;
        self.event_of_primary(core, LogLevel::Warning, "-failover-abort-master-is-back", "");
        let id = core.my_id.clone();
        self.release_vote(&id, epoch);
        // Sentinels that do not know this subcommand refuse it, and keep their vote for the usual time.
        let words = ["SENTINEL", "withdraw", &self.name, &epoch.to_string(), &id];
        for (_, peer) in peers.iter_mut().filter(|(id, _)| self.opinions.contains_key(*id)) {
            peer.link.send(core, &words, Request::Other);
        }
    }
}
