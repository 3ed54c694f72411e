//! The node's part of the server's health: whether it is ready, and what else keeps it from serving.
//!
//! A rolling update stops the next server as soon as this one is ready. So serving clients is not enough: a
//! replica is ready only when it could take over.

use std::cmp::Reverse;

use squall_clock::Mono;
use squall_cluster::Cluster;
use squall_commands::administration::health;
use squall_commands::group::MemberState;
use squall_commands::node_status::GroupService;
use squall_commands::{Engine, Hold, Trouble};

use super::subsystems::Subsystems;
use crate::metrics::Response;
use crate::persistence::NOTE_PERIOD;

/// When the restoration of indexes was first logged, and when the next line about its progress is due.
#[derive(Clone, Copy)]
pub(crate) struct IndexNotes {
    since: Mono,
    next: Mono,
}

const DISK_HANGS: &str = "the disk of the append-only file hangs";

impl Subsystems {
    /// Whether the node listens, and it and all other shards have read their datasets. These happen in any order.
    pub(super) fn has_started(&self) -> bool {
        self.is_up && self.starting_shards == 0 && self.listeners.has_begun()
    }

    /// Announces that the node has started, if the last of the steps in `has_started` is done.
    pub(super) fn finish_start(&mut self, engine: &mut Engine) {
        if !self.has_started() {
            return;
        }
        if engine.config.shard.is_some() {
            // The datasets may exceed `maxmemory` together, and no client must add to that.
            squall_commands::shards::memory::review(engine);
            self.tell_other_shards(engine);
        }
        if engine.config.is_first_shard() {
            self.effects.notice("Ready to accept connections");
        } else {
            self.effects.signal_first_shard(crate::ShardSignal::Started);
        }
    }

    /// Checks that the server is ready. The error is the first of its worst troubles.
    pub(super) fn check_readiness(&self, engine: &Engine) -> Result<(), Trouble> {
        let unless = |is_wrong: bool, trouble: Trouble| if is_wrong { Err(trouble) } else { Ok(()) };
        let checks = [
            unless(self.is_stopping(), Trouble::outage("the server is shutting down")),
            // The primary of a group serves with the disks of its replicas, until it counts as stalled and resigns.
            unless(self.persistence.log.hangs() && !self.group_state.leads(), Trouble::outage(DISK_HANGS)),
            self.cluster_state.check_readiness(engine),
            unless(
                self.group_state.running().is_some_and(|state| state.group.overruled_by().is_some()),
                Trouble::outage("the majority of the group has overruled GROUP RECOVER"),
            ),
            check_group_readiness(engine),
            self.check_site_readiness(engine),
            // A replica must have finished its sync. Otherwise:
            // 1. The replica restarts without its disk, and reports that it is ready.
            // 2. The rolling update replaces the primary, which had the only copy of the data.
            self.replication.check_readiness(engine),
            unless(
                engine.node_status.staleness(&engine.config).is_some(),
                Trouble::outage("the link to the primary is down"),
            ),
            // Clients that a load balancer sent here now would be checked against outdated users.
            unless(
                engine.lacks_shared_settings(self),
                Trouble::unsettled("the shared settings have not arrived yet"),
            ),
            unless(
                engine.may_have_lost_settings(self),
                Trouble::unsettled(
                    "this primary has no shared settings, and waits to see whether a former replica has some",
                ),
            ),
            unless(
                engine.data.indexes.restoring().next().is_some(),
                Trouble::unsettled("indexes are being restored: INFO persistence tells the progress"),
            ),
        ];
        let troubles = checks.into_iter().filter_map(Result::err);
        troubles.min_by_key(|trouble| Reverse(trouble.impact)).map_or(Ok(()), Err)
    }

    /// Answers the requests for `/ready` at `metrics-port` as READY would be answered.
    pub(super) fn answer_readiness_check(&mut self, engine: &mut Engine) {
        // READY waits too until a script ends or counts as busy. Otherwise each script that takes more than one slice could
        // make a load balancer drop the server.
        self.metrics.awaits_script = engine.clients_wait_for_script();
        if self.metrics.awaits_script {
            return;
        }
        match engine.config.shard {
            Some(_) => squall_commands::shards::ask_for_readiness(engine, self),
            None => {
                self.send_readiness(health::check_readiness(engine, self).map_err(|trouble| trouble.cause))
            }
        }
    }

    pub(super) fn send_readiness(&mut self, readiness: Result<(), &str>) {
        self.metrics.respond(&mut self.effects, Response::Readiness(readiness));
    }

    /// Checks that a site's primary takes writes. In a cluster, each range of slots may refuse them by itself, and
    /// that is no outage while the node serves another range.
    fn check_site_readiness(&self, engine: &Engine) -> Result<(), Trouble> {
        let Some(site) = engine.site.as_ref().filter(|_| self.site.is_some()) else { return Ok(()) };
        if !site.ranges.iter().any(|range| range.has_writer() && !range.may_write()) {
            Ok(())
        } else if site.ranges.iter().any(|range| range.may_write()) {
            Err(Trouble::unsettled("this site takes no writes for some slots yet: SITES says why"))
        } else {
            Err(Trouble::outage("this site takes no writes yet: SITES says why"))
        }
    }

    /// Why some requests are not served although the server may be ready.
    pub(super) fn find_limitation(&self, engine: &Engine) -> Option<&'static str> {
        // A replica that is in a full sync is only unsettled.
        let is_catching_up = self.replication.incoming().is_some();
        if self.persistence.log.hangs() {
            Some(DISK_HANGS)
        } else if self.proxy.keeps_requests_waiting(engine.data.now.mono) {
            Some("requests at proxy-port find no primary that serves them")
        } else if self.waiters.has_any_for(Hold::KeysInTransit)
            && self.migrate_jobs.has_hanging(engine.data.now.mono)
        {
            Some("writes to some keys wait for a MIGRATE that its target has not confirmed")
        } else if super::cross_shard::silent_home(engine).is_some() {
            Some(
                "some keys wait for another shard to tell the outcome of a request: INFO replication names it",
            )
        } else if crate::admission::is_full(engine) {
            Some("new clients are refused, because maxclients is reached")
        } else if !crate::admission::has_spare_file(engine, &self.effects) {
            Some("new clients are refused, because clients and their links use all open files")
        } else if self.cluster_state.protocol().is_some_and(Cluster::awaits_failed_primary) {
            Some(Cluster::AWAITS_FAILED_PRIMARY)
        } else if self.cluster_state.has_slots_without_primary(engine) {
            Some("some slots of the cluster have no working primary")
        } else if let Err(trouble) = self.check_site_readiness(engine) {
            Some(trouble.cause)
        } else if engine.node_status.primary_link_down && !is_catching_up {
            Some("this replica has no link to its primary")
        } else if self.group_state.running().is_some_and(|state| !state.logins.refusals.is_empty()) {
            Some("another member refuses new connections of this one, so a failover may not work")
        } else if engine.exceeds_sizing_rule() {
            Some("the process takes more memory than the sizing rule allows for maxmemory")
        } else if engine.is_denied_sharing() {
            Some(
                "a failover may undo changes of users and parameters: give masteruser +shared at each member",
            )
        } else {
            None
        }
    }

    /// Lets indexes work for a slice, and tells the log how their restoration goes.
    pub(super) fn index_slice(&mut self, engine: &mut Engine) {
        engine.data.index_slice();
        self.log_index_restoration(engine);
    }

    /// Logs the warnings of indexes, and from time to time the progress of their restoration.
    pub(super) fn log_index_restoration(&mut self, engine: &mut Engine) {
        for warning in engine.data.indexes.take_warnings() {
            self.effects.warning(warning);
        }
        let now = engine.data.now.mono;
        // The progress is a sum over all indexes, which is too expensive to compute after every slice.
        let is_noted = self.index_notes.is_some_and(|notes| now < notes.next);
        if is_noted && engine.data.indexes.restoring().next().is_some() {
            return;
        }
        match (engine.data.index_restoration(), self.index_notes) {
            (Some((count, progress)), notes) if notes.is_none_or(|notes| now >= notes.next) => {
                self.effects.notice(format!(
                    "restoring {count} of the indexes, {:.0} % done: their queries wait",
                    progress * 100.0
                ));
                self.index_notes = Some(IndexNotes {
                    since: notes.map_or(now, |notes| notes.since),
                    next: now + NOTE_PERIOD,
                });
            }
            (None, Some(IndexNotes { since, .. })) => {
                self.effects.notice(format!(
                    "all indexes are restored: {:.3} seconds",
                    now.since(since).as_micros() as f64 / 1e6
                ));
                self.index_notes = None;
            }
            _ => {}
        }
    }
}

fn check_group_readiness(engine: &Engine) -> Result<(), Trouble> {
    let view = &engine.group_view;
    let own_state = view.members.iter().find(|member| member.is_me).map(|member| member.state);
    match engine.node_status.group {
        None => Ok(()),
        Some(GroupService::Removed) => Err(Trouble::outage("this server was removed from its group")),
        Some(_) if !view.has_primary() => Err(Trouble::outage("the group has no primary")),
        Some(_) if view.is_stalled => {
            Err(Trouble::outage("no majority of the group stores writes: GROUP MEMBERS says who does not"))
        }
        Some(_) if view.has_overdue_commit => Err(Trouble::outage(
            "writes wait for a majority of the group to store them: GROUP MEMBERS says who lags",
        )),
        Some(_) if own_state == Some(MemberState::Online) => Ok(()),
        Some(_) if own_state == Some(MemberState::Stalled) => {
            Err(Trouble::unsettled("this member stores none of its primary's writes"))
        }
        Some(_) => Err(Trouble::unsettled("this member has no vote until it has all data")),
    }
}
