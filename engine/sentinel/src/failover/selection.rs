//! Which replica becomes the primary: the one that the primary itself follows, or else one that has followed since the last
//! failover. Of those, it is the one with the lowest priority number, then the one that has received most of the stream, then
//! the one with the smallest run id. A replica that its primary has excluded for lack of a key comes last, and replaces only
//! a primary that is down.
//!
//! A replica is no candidate if its data may be much older than the primary's: if it was already without its primary's
//! stream for longer than `down-after-milliseconds`, plus one period of INFO, when the primary was heard last. Only an
//! operator can promote such a replica. A replica that follows a server outside of the replica set belongs to somebody else.

use std::cmp::Reverse;

use squall_base::Address;
use squall_clock::Nanos;

use crate::core::Core;
use crate::replica_set::ReplicaSet;
use crate::server::{Role, Server};

/// A candidate has answered a PING within this many ping periods.
const SILENT_PERIODS_MAX: u64 = 5;
/// Redis documents that a replica may have been without its primary for this many `down-after-milliseconds`.
const COMPATIBLE_UNLINKED_PERIODS_MAX: u64 = 10;
/// A replica that was heard at most this long before the primary fell silent lacks only the last seconds of writes.
const LAST_SECONDS: Nanos = Nanos::from_secs(3);

impl ReplicaSet {
    /// The replica to promote. With `needs_fresh_data`, replicas with old data or another dataset are ignored.
    pub(crate) fn best_replica(&self, core: &Core, needs_fresh_data: bool) -> Option<Address> {
        let needs_former_dataset = self.primary_has_lost_its_data(core);
        // An operator may promote a replica whose data is missing, outdated or unsaved, if there is no other.
        let priority = |server: &Server| {
            server.info.configured_priority.filter(|_| !needs_fresh_data).unwrap_or(server.info.priority)
        };
        // The offset of such a replica does not show what it lacks, and WAIT may have confirmed those writes at another one.
        let is_excluded = |server: &Server| {
            self.servers.values().any(|other| other.info.excluded_replicas.contains(&server.address))
        };
        // SENTINEL FAILOVER is also the command for maintenance, which must not take a working primary back to older data.
        let would_roll_back = |server: &Server| {
            let is_outdated = server.info.refuses_dataset
                && server.info.configured_priority.is_some()
                && !server.has_other_data_than(self.primary());
            (is_outdated || server.info.lacks_data) && !self.primary().is_down()
        };
        let is_candidate = |replica: &&Server| {
            self.is_reachable(core, replica)
                && !would_roll_back(replica)
                && (!is_excluded(replica) || self.primary().is_down())
                && priority(replica) > 0
                // An empty replica that knows the primary by a host name has nothing by which to prove that it belongs here.
                && (!self.is_foreign(replica) || replica.info.lacks_data)
                && (!needs_fresh_data || self.has_fresh_data(core, replica))
                && (!needs_fresh_data || self.has_promotable_dataset(core, replica))
                && (!needs_fresh_data || !self.is_outdated(replica))
                && (!needs_former_dataset || self.has_former_dataset(replica))
        };
        let candidates = self.replicas().filter(is_candidate);
        let best = candidates.min_by(|one, other| {
            let key = |server: &Server| {
                let is_held_back = server.info.configured_priority.is_some();
                (
                    !self.leads_the_primary(server),
                    server.info.lacks_data,
                    is_excluded(server),
                    self.is_in_earlier_epoch(server),
                    is_held_back,
                    priority(server),
                    Reverse(server.info.offset),
                )
            };
            key(one).cmp(&key(other)).then_with(|| one.info.run_id.cmp(&other.info.run_id))
        });
        best.map(|replica| replica.address.clone())
    }

    /// Whether the server's data is from before the latest failover. Its offset then counts another stream than the primary's,
    /// and may be higher than that of a replica which has all writes since.
    fn is_in_earlier_epoch(&self, server: &Server) -> bool {
        let latest_reported = || self.servers.values().filter_map(|other| other.info.lineage_epoch).max();
        let latest = self.primary().info.lineage_epoch.or_else(latest_reported);
        server.info.has_lineage() && server.info.lineage_epoch < latest && !self.settings.is_redis_compatible
    }

    /// Whether a failover without an operator would find a replica to promote.
    pub(crate) fn has_candidate(&self, core: &Core) -> bool {
        self.best_replica(core, true).is_some()
    }

    /// After a failover without a candidate: the replicas that need not wait for the usual pause before the next attempt.
    ///
    /// A replica that fell silent well before the primary may lack many writes. For such a replica the pause stays as long as
    /// in Redis, because it gives the primary time to return. Otherwise:
    ///
    /// 1. The replica B crashes. The primary A takes writes for some more seconds, and crashes too.
    /// 2. B returns first, and is promoted at once.
    /// 3. A returns a moment later, and has to discard the writes that Redis would have kept.
    pub(super) fn recent_replicas(&self, core: &Core) -> Vec<Address> {
        // This sentinel's own link may have failed earlier than the primary, so only the agreement dates the failure.
        let agreed_at = self.objectively_down_since.unwrap_or(core.now.mono);
        let silence_max = self.down_after() + LAST_SECONDS;
        let is_recent = |replica: &&Server| agreed_at.since(replica.health.available_at) <= silence_max;
        self.replicas().filter(is_recent).map(|replica| replica.address.clone()).collect()
    }

    /// Whether a replica can be promoted now for which the last failover is worth repeating at once.
    pub(super) fn has_awaited_candidate(&self, core: &Core) -> bool {
        let Some(awaited) = &self.awaited_candidates else { return false };
        let Some(best) = self.best_replica(core, true) else { return false };
        // Nothing is gained by waiting for a primary that has returned without its data.
        if self.primary_has_lost_its_data(core) {
            return true;
        }
        let candidate = &self.servers[&best].info;
        // The pause also gives a replica with more writes time to return.
        let has_more = |other: &Server| {
            other.info.replication_id == candidate.replication_id && other.info.offset > candidate.offset
        };
        // A replica that has become a candidate by a sync shows that the primary is back.
        awaited.contains(&best) && !self.servers.values().any(has_more) && !candidate.is_linked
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

    pub(crate) fn has_fresh_data(&self, core: &Core, replica: &Server) -> bool {
        if self.predates_restore(replica) || self.has_missed_failover(core, replica) {
            return false;
        }
        let primary = self.primary();
        // A primary that restarted as a replica has taken no writes since.
        let heard = match primary.reported {
            // The dataset that the replica holds has taken no writes since the primary restarted without it.
            Role::Primary if replica.info.refuses_dataset || self.primary_has_other_dataset() => {
                primary.seen_before_restart.unwrap_or(primary.health.available_at)
            }
            Role::Primary => primary.health.available_at,
            Role::Replica => primary.led_at.unwrap_or(primary.reported_at),
        };
        if self.leads_the_primary(replica) {
            return true;
        }
        // A replica that restarts does not tell how long it was away, and its last report may be a period old.
        let limit = match self.settings.is_redis_compatible {
            true => Nanos(self.down_after().0.saturating_mul(COMPATIBLE_UNLINKED_PERIODS_MAX)),
            false => self.down_after() + core.timings.info_period(),
        };
        // A sentinel that has not seen the two linked cannot judge.
        replica.linked_at.is_none_or(|linked| heard.since(linked) <= limit)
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
