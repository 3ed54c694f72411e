//! The role that a server takes when its files are loaded.

use squall_base::Address;
use squall_clock::{Nanos, UnixMs};
use squall_commands::Engine;

use super::Replication;
use super::generation::Generation;
use super::primary_link::FollowReason;
use super::upstream::Upstream;
use crate::effect::Effects;
use crate::participation::is_plain;
use crate::persistence::Persistence;

impl Replication {
    /// The dataset is loaded. Follows the configured primary, or becomes one.
    pub fn start(&mut self, engine: &mut Engine, persistence: &Persistence, effects: &mut Effects) {
        self.will_follow(engine, None);
        self.decisions.keeps_files = persistence.keeps_files(engine);
        let doubt = self.decisions.doubt_at_start(&engine.config.replicaof, engine.data.now.mono);
        let is_edited = self.decisions.is_edited;
        match (engine.config.replicaof.clone(), self.decisions.objection_to_leading()) {
            (Some((host, port)), _) => {
                let primary = Address { host, port };
                self.decisions.past.source.take_if(|(source, _)| *source != primary);
                let reason = if is_edited { FollowReason::Edited } else { FollowReason::Configured };
                self.follow(engine, effects, primary, reason);
            }
            // The operator may be rescuing this server's data from a FLUSHALL, so it does not catch up.
            (None, _) if is_edited && !self.has_started_empty => {
                self.prepare_to_follow(engine, effects);
                self.decisions.past.peers.clear();
                self.promote(engine, effects);
            }
            (None, Some(objection)) => {
                effects.warning(objection);
                self.prepare_to_follow(engine, effects);
                self.upstream = Upstream::Awaited { since: engine.data.now.mono };
                self.apply_role(engine, effects);
            }
            (None, None) => self.start_as_primary(engine, effects),
        }
        // A server that waits for REPLICAOF has taken no role that could be doubted.
        self.doubt = doubt.filter(|_| !self.awaits_order());
        self.review_doubt(engine, effects);
        self.decide_on_writes(engine);
    }

    fn start_as_primary(&mut self, engine: &mut Engine, effects: &mut Effects) {
        if self.decisions.leads_with_restore {
            let earlier = self.decisions.restore_epoch();
            self.lead_with_files(engine, effects);
            let epoch = self.decide_lineage(engine, earlier);
            self.decisions.note_restore_epoch(epoch);
            self.record_role(engine, effects);
            // No server can be ahead of a new restore. But one that is started again may have had writes since.
            if earlier.is_some() {
                self.await_peers(engine, effects);
            }
        } else if let Some((generation, epoch)) = self.restore_by_hand(engine) {
            effects.warning(
                "The files have less than this server had when it was stopped. That counts as a restore, so its replicas \
                 discard their later writes",
            );
            self.prepare_to_follow(engine, effects);
            let own = generation.new_id(engine);
            self.promote_as(engine, effects, own);
            self.decide_lineage(engine, Some(epoch));
            self.await_peers(engine, effects);
        } else {
            self.may_have_lost_dataset = is_plain(engine);
            // This may be the founder of a group that has lost its directory. The other members get time to say so, before
            // it shows an empty dataset to their clients, and acknowledges writes that the group never gets.
            if self.may_have_lost_dataset && self.has_started_empty && engine.config.has_proxy_port() {
                let wait = Nanos::from_millis(2 * engine.config.group_timeout_ms);
                engine.node_status.proxies_wait_until = engine.data.now.mono + wait;
            }
            if !self.await_peers(engine, effects) {
                self.lead_with_files(engine, effects);
            }
        }
    }

    /// Leads with the loaded data. A restart does not count as a promotion. Otherwise this server's generation would
    /// catch up with that of a replica which has replaced it, and nobody could tell that this data is older.
    fn lead_with_files(&mut self, engine: &mut Engine, effects: &mut Effects) {
        if self.primary.is_following() {
            let own = self.generation_at_start.new_id(engine);
            self.promote_as(engine, effects, own);
        } else {
            self.record_role(engine, effects);
        }
    }

    /// The generation and the epoch of a restore, if the files lack writes that this primary had at a requested stop.
    /// The epoch is only one higher than at that stop, so that any promotion since then wins.
    fn restore_by_hand(&self, engine: &Engine) -> Option<(Generation, UnixMs)> {
        let stopped =
            self.decisions.past.stopped_with.as_ref().filter(|_| engine.config.replica_keep_dataset)?;
        let own = self.lineage(engine).filter(|_| !self.has_started_empty)?;
        let epoch = own.next_epoch(stopped.next_epoch(UnixMs(0)));
        let generation = Generation::of(stopped.current().id).unwrap_or_default().promoted();
        // An empty dataset that has begun since the stop shows lost files, and no restore.
        let is_new =
            !own.is_related_to(stopped) && own.first().began > stopped.current().began && !engine.has_data();
        (!own.covers(stopped) && !own.is_later_than(stopped) && !is_new).then_some((generation, epoch))
    }

    /// Whether this plain server takes no role until it gets REPLICAOF.
    pub(super) fn awaits_order(&self) -> bool {
        self.awaits_primary() && self.catch_up.is_none()
    }
}
