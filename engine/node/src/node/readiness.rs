//! Whether this server is ready, for READY and `--ready-check`.
//!
//! A rolling update stops the next server as soon as this one is ready. So serving clients is not enough: a
//! replica is ready only when it could take over.

use squall_clock::Mono;
use squall_commands::Engine;
use squall_commands::group::MemberState;
use squall_commands::node_status::GroupService;

use super::subsystems::Subsystems;
use crate::cluster::ClusterPart;
use crate::persistence::NOTE_PERIOD;

/// When the restoration of indexes was first logged, and when the next line about its progress is due.
#[derive(Clone, Copy)]
pub(crate) struct IndexNotes {
    since: Mono,
    next: Mono,
}

impl Subsystems {
    /// Whether the node listens, and has read the dataset and nodes.conf. These happen in any order.
    pub(super) fn has_started(&self) -> bool {
        self.is_up
            && self.starting_shards == 0
            && self.listeners.has_begun()
            && !matches!(self.cluster_state, ClusterPart::Reading(_))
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

    /// Checks that the server is ready. The error says what is missing.
    pub(super) fn check_readiness(&self, engine: &Engine) -> Result<(), &'static str> {
        if self.shutdown.is_some() {
            return Err("the server is shutting down");
        }
        if self.persistence.log.hangs() {
            return Err("the disk of the append-only file hangs");
        }
        self.cluster_state.check_readiness(engine)?;
        check_group_readiness(engine)?;
        if self.site.is_some()
            && engine
                .site
                .as_ref()
                .is_some_and(|site| site.ranges.iter().any(|range| range.has_writer() && !range.may_write()))
        {
            return Err("this site takes no writes yet: SITES says why");
        }
        // A replica must have finished its sync. Otherwise:
        // 1. The replica restarts without its disk, and reports that it is ready.
        // 2. The rolling update replaces the primary, which had the only copy of the data.
        self.replication.check_readiness(engine)?;
        // Clients that a load balancer sent here now would be checked against outdated users.
        if engine.lacks_shared_settings(self) {
            return Err("the shared settings have not arrived yet");
        }
        // Settings never travel from a plain replica to its primary, so only a failover can bring them back.
        if engine.may_have_lost_settings(self) {
            return Err(
                "this primary has no shared settings, and waits to see whether a former replica replaces it",
            );
        }
        match engine.data.index_restoration() {
            Some(_) => Err("indexes are being restored: INFO persistence tells the progress"),
            None => Ok(()),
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

fn check_group_readiness(engine: &Engine) -> Result<(), &'static str> {
    let view = &engine.group_view;
    let own_state = view.members.iter().find(|member| member.is_me).map(|member| member.state);
    match engine.node_status.group {
        None => Ok(()),
        Some(GroupService::Removed) => Err("this server was removed from its group"),
        Some(_) if !view.has_primary() => Err("the group has no primary"),
        Some(_) if view.is_stalled => {
            Err("no majority of the group stores writes: GROUP MEMBERS says who does not")
        }
        Some(_) if own_state == Some(MemberState::Online) => Ok(()),
        Some(_) if own_state == Some(MemberState::Stalled) => {
            Err("this member stores none of its primary's writes")
        }
        Some(_) => Err("this member has no vote until it has all data"),
    }
}
