//! Which replica becomes the primary.
//!
//! A replica is *eligible* if an operator's SENTINEL FAILOVER may choose it. It is a *candidate* if the sentinels have no
//! objection to promoting it by themselves.

use std::cmp::Reverse;

use squall_base::Address;
use squall_clock::Nanos;

use crate::core::Core;
use crate::replica_set::ReplicaSet;
use crate::server::{Role, Server};

/// An eligible replica has answered a PING within this many ping periods.
const SILENT_PERIODS_MAX: u64 = 5;

impl ReplicaSet {
    /// The replica that the sentinels would promote by themselves.
    pub(super) fn best_candidate(&self, core: &Core) -> Option<Address> {
        self.best_of(self.candidates(core))
    }

    pub(crate) fn candidates(&self, core: &Core) -> impl Iterator<Item = &Server> {
        self.eligible_replicas(core).filter(|replica| self.objection_to(replica).is_none())
    }

    /// The replica that an operator's failover would promote.
    pub(crate) fn best_replica(&self, core: &Core) -> Option<Address> {
        self.best_of(self.eligible_replicas(core))
    }

    pub(crate) fn has_candidate(&self, core: &Core) -> bool {
        self.best_candidate(core).is_some()
    }

    /// Ranks by epoch before priority and offset. The offset of an earlier epoch counts another stream than the primary's, and
    /// may be higher than that of a replica which has all writes since.
    fn best_of<'a>(&self, replicas: impl Iterator<Item = &'a Server>) -> Option<Address> {
        let latest = self.replicas().filter_map(|replica| replica.info.lineage_epoch).max();
        let best = replicas.min_by_key(|&replica| {
            let info = &replica.info;
            // Redis and Valkey have no epoch, which must not count against them.
            let epoch = info.lineage_epoch.or(latest).filter(|_| !self.settings.is_redis_compatible);
            let doubts = (self.lacks_data(replica), replica.is_stale, self.is_excluded(replica));
            let is_held_back = info.priority == 0;
            let merits = (Reverse(epoch), is_held_back, info.configured_priority(), Reverse(info.offset));
            (!self.leads_the_primary(replica), doubts, merits, &info.run_id)
        });
        best.map(|replica| replica.address.clone())
    }

    fn eligible_replicas(&self, core: &Core) -> impl Iterator<Item = &Server> {
        self.replicas().filter(|replica| {
            // SENTINEL FAILOVER is also the command for maintenance, which must not cost a working primary its data.
            let lacks_writes =
                self.lacks_data(replica) || replica.info.refuses_primary || self.is_excluded(replica);
            self.is_reachable(core, replica)
                && replica.info.configured_priority() > 0
                && (!lacks_writes || self.primary().is_down() || self.settings.is_redis_compatible)
                // An empty replica that knows the primary by a host name has nothing by which to prove that it belongs here.
                && (!self.is_foreign(replica) || replica.info.lacks_data)
        })
    }

    /// Why only an operator may promote an eligible replica.
    pub(crate) fn objection_to(&self, replica: &Server) -> Option<&'static str> {
        let asks = self.primary_asks_for_failover();
        if asks && !self.has_what_the_primary_lacks(replica) {
            return Some("the primary is fetching writes that it may lack");
        }
        if self.lacks_data(replica) && !self.settings.is_redis_compatible {
            return (!self.is_cache()).then_some("it has no copy of the data");
        }
        if replica.info.priority == 0 {
            return Some("it refuses its primary, or has not saved its data yet");
        }
        // A stale replica is held back for the sake of a primary that can return with later writes.
        let is_wait_useless =
            asks || self.is_cache() || self.primary().info.lacks_data || self.leads_the_primary(replica);
        (replica.is_stale && !is_wait_useless).then_some("it was out of sync when the primary failed")
    }

    /// Whether the primary has lost writes in a restart, and prefers a failover to fetching them from a replica.
    pub(crate) fn primary_asks_for_failover(&self) -> bool {
        let primary = self.primary();
        primary.info.needs_failover && primary.commands.is_open() && !self.settings.is_redis_compatible
    }

    /// Whether the replica is the one from which such a primary would fetch. Promoting another would discard writes that the
    /// primary's own catch-up keeps. Nothing can be fetched from Redis or Valkey, so any of those that has not synced will do.
    fn has_what_the_primary_lacks(&self, replica: &Server) -> bool {
        let position = |server: &Server| (server.info.lineage_epoch, server.info.offset);
        let may_be_ahead = |other: &Server| {
            other.loading_since.is_some()
                || other.info.dataset == replica.info.dataset && position(other) > position(replica)
        };
        let is_behind = replica.info.has_lineage() && self.replicas().any(may_be_ahead);
        // Another replica may have copied the empty dataset with which the primary has started.
        let wanted = self.primary().info.wanted_dataset.as_ref();
        let has_dataset =
            wanted.map_or(!replica.info.lacks_data, |wanted| replica.info.dataset.as_ref() == Some(wanted));
        replica.reported == Role::Replica && !replica.info.is_linked && has_dataset && !is_behind
    }

    /// Whether no server keeps files, so that none can return from a restart with data.
    pub(crate) fn is_cache(&self) -> bool {
        self.servers.values().all(|server| !server.info.keeps_files)
    }

    /// Whether the server is an empty replica, or has started empty as a primary and so has a dataset of its own.
    pub(crate) fn lacks_data(&self, server: &Server) -> bool {
        server.info.lacks_data || self.servers.values().any(|other| server.has_started_empty_beside(other))
    }

    /// Whether a primary has found that the replica lacks a key. Its offset does not show that, and WAIT may have confirmed the
    /// write at another replica.
    fn is_excluded(&self, server: &Server) -> bool {
        self.servers.values().any(|other| other.info.excluded_replicas.contains(&server.address))
    }

    pub(crate) fn is_reachable(&self, core: &Core, replica: &Server) -> bool {
        let now = core.now.mono;
        // While the primary is down, replicas are asked every second.
        let info_age_max = match self.primary().is_down() {
            true => Nanos(5 * core.timings.ping_period().0),
            false => Nanos(3 * core.timings.info_period().0),
        };
        !replica.is_down()
            && replica.commands.is_open()
            && now.since(replica.health.available_at)
                <= Nanos(SILENT_PERIODS_MAX * core.timings.ping_period().0)
            && replica.info_at.is_some_and(|at| now.since(at) <= info_age_max)
    }

    /// Whether another replica set uses the address of a replica now: the process there is not known to belong to this replica set,
    /// follows a server outside of it, and has other data.
    pub fn is_foreign(&self, replica: &Server) -> bool {
        let history = &self.primary().info.replication_id;
        !replica.is_confirmed
            && !self.settings.is_redis_compatible
            && replica.info.primary.as_ref().is_some_and(|primary| self.server_at(primary).is_none())
            && !history.is_empty()
            && replica.info.replication_id != *history
    }
}
