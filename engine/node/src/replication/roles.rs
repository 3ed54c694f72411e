//! Changes of this server's role, which REPLICAOF, the cluster or the check of a recorded role ask for.
//!
//! A change is first only noted as a [`RoleChange`], and carried out at the end of the request. Every change ends in
//! `apply_role`, which tells the engine and makes the role survive a restart.

use squall_base::Address;
use squall_clock::Mono;
use squall_commands::{CommandError, CommandResult, Engine, Role, Session};
use squall_replication::ReplId;
use squall_resp::Reply;

use super::dataset_id::{DatasetId, Origin};
use super::decisions::ReplicaOf;
use super::primary_link::{FollowReason, PrimaryLink};
use super::upstream::Upstream;
use super::{Replication, fresh_id};
use crate::cluster::{AssignedPrimary, AssignedRole};
use crate::effect::Effects;
use crate::participation::is_plain;
use crate::persistence::Persistence;
use crate::probes::Probe;

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum RoleChange {
    /// REPLICAOF has named this primary.
    Follow(Address),
    /// The cluster has assigned this primary.
    FollowNode(AssignedPrimary),
    Promote {
        is_by_sentinel: bool,
    },
    /// Like `Promote`, but this server also gives up its dataset.
    StartEmpty,
    /// This primary was told to follow itself, and continues as a primary.
    ResumePrimary,
    /// The configured primary has succeeded this server, whose recorded promotion is outdated.
    Yield(Address),
    /// This server leads as it is configured, because its recorded primary waits for it.
    Reclaim,
    /// This primary has to fetch the dataset that it has lost.
    StopServing,
    /// This server leads, because no peer has later writes.
    CaughtUp,
}

impl Replication {
    /// `REPLICAOF`. The role changes at the end of the request.
    pub fn replica_of(
        &mut self,
        engine: &mut Engine,
        effects: &mut Effects,
        session: &mut Session,
        primary: ReplicaOf,
        reply: &mut Reply<'_>,
    ) -> CommandResult {
        // The change would close the link whose command is being executed.
        if self.upstream.link().is_some_and(PrimaryLink::is_executing) {
            return Err(CommandError::line(
                "ERR a primary cannot change the role of its replica by its stream",
            ));
        }
        if self.failover.is_some() {
            return Err(CommandError::line("ERR REPLICAOF not allowed while failing over."));
        }
        let mut text = "OK";
        match primary.clone().map(|(host, port)| Address { host, port }) {
            Some(address) if self.follows(&address) => {
                text = "OK Already connected to specified master";
                // This is an order only during a refusal, because scripts repeat the command to enforce roles, and do
                // not mean to consent to a later loss.
                if self.refuses_dataset() {
                    self.accept_any_dataset(engine.data.now.mono);
                }
            }
            Some(address) => self.role_change = Some(RoleChange::Follow(address)),
            None => {
                self.role_change = Some(RoleChange::Promote { is_by_sentinel: is_sentinel(session) });
                self.decisions.keep_loaded_data();
                self.accept_own_dataset();
                self.end_mandate(engine);
            }
        }
        // This also covers REPLICAOF NO ONE at a primary, which confirms its role without changing it.
        if self.role_change.is_some() {
            self.end_doubt(effects);
        }
        self.decisions.decide(&primary, engine.data.now);
        self.decisions.confirm(session, reply, text);
        Ok(())
    }

    /// Notes that this server has not lost its dataset, or that somebody has decided to do without it.
    pub(super) fn accept_own_dataset(&mut self) {
        self.may_have_lost_dataset = false;
        self.decisions.past.guards_foreign_replica = false;
    }

    pub fn refuses_dataset(&self) -> bool {
        self.upstream.link().is_some_and(|link| link.refuses_other_dataset)
    }

    /// Lets the primary's next dataset replace this server's, because an operator has named that primary
    /// again.
    pub fn accept_any_dataset(&mut self, now: Mono) {
        if let Some(link) = self.upstream.link_mut() {
            link.take_order(now);
        }
    }

    /// Takes the role that the cluster has assigned. It comes into effect at the end of the request.
    pub fn set_cluster_role(&mut self, role: AssignedRole) {
        self.role_change = match role {
            // The link already leads to this node. The address alone would not show that, since another node
            // may have taken it.
            AssignedRole::Replica(primary)
                if self.role_change.is_none()
                    && self.follows(&primary.address)
                    && self.link_to(&primary).is_some() =>
            {
                return;
            }
            AssignedRole::Replica(primary) => Some(RoleChange::FollowNode(primary)),
            AssignedRole::Primary => Some(RoleChange::Promote { is_by_sentinel: false }),
            AssignedRole::EmptyPrimary => Some(RoleChange::StartEmpty),
        };
    }

    pub fn has_role_change(&self) -> bool {
        self.role_change.is_some()
    }

    /// Changes the role if the last request asked for it.
    pub fn change_role(&mut self, engine: &mut Engine, persistence: &mut Persistence, effects: &mut Effects) {
        match self.role_change.take() {
            None => return,
            Some(RoleChange::Follow(primary)) => {
                effects.probe(if self.is_following() { Probe::Retargeted } else { Probe::Demoted });
                self.follow(engine, effects, primary, FollowReason::Ordered);
            }
            Some(RoleChange::Yield(primary)) => {
                effects.probe(Probe::Demoted);
                self.follow(engine, effects, primary, FollowReason::Configured);
            }
            Some(RoleChange::Reclaim) if self.await_peers(engine, effects) => {}
            // This is no promotion, so the history keeps its rank, and a recorded role is still in doubt.
            Some(change @ (RoleChange::Reclaim | RoleChange::CaughtUp)) => {
                let doubt = self.doubt.take_if(|_| change == RoleChange::CaughtUp);
                let own = self.generation().new_id(engine);
                self.promote_as(engine, effects, own);
                self.doubt = doubt;
                effects.notice("No other server has later writes, so this one leads");
            }
            Some(RoleChange::StopServing) => self.stop_serving(engine, effects),
            Some(RoleChange::FollowNode(primary)) => {
                effects.probe(if self.is_following() { Probe::Retargeted } else { Probe::Demoted });
                // Neither a restart nor a new address of the same primary is an order to take another
                // dataset:
                // 1. P and R lose power, and P returns without its data.
                // 2. R finds P in its nodes.conf, and loads P's empty dataset over the last copy.
                let link = self.link_to(&primary);
                let is_ordered = link.map_or(!primary.is_from_file, |link| link.is_ordered);
                let reason = if is_ordered { FollowReason::Ordered } else { FollowReason::Resumed };
                self.follow(engine, effects, primary.address, reason);
                if let Some(link) = self.upstream.link_mut() {
                    link.expect_node(&engine.config, primary.id, primary.identity);
                }
            }
            Some(RoleChange::ResumePrimary) => {
                self.disconnect_primary(engine, effects);
                self.primary.resume_as_primary();
                self.become_primary(engine, effects);
            }
            Some(RoleChange::Promote { is_by_sentinel }) => {
                self.obey_promotion(engine, effects, is_by_sentinel)
            }
            Some(RoleChange::StartEmpty) => {
                if self.is_following() {
                    self.drop_dataset(engine, persistence, effects);
                    self.offset_at_start = Some(0);
                    self.keys_predate_stream = false;
                    self.origin = Origin::FirstStart;
                    persistence.dataset_dropped(engine, effects);
                    let own = fresh_id(engine);
                    self.promote_as(engine, effects, own);
                }
            }
        }
        self.serve(engine, effects);
    }

    /// `DEBUG CHANGE-REPL-ID`.
    pub fn change_id(&mut self, engine: &mut Engine) {
        let own = self.generation().new_id(engine);
        self.primary.reset_replication_id(own);
        self.extend_lineage(engine);
    }

    /// Makes this server a replica of `primary`. It keeps its data, and offers its position for a partial
    /// sync.
    pub(super) fn follow(
        &mut self,
        engine: &mut Engine,
        effects: &mut Effects,
        primary: Address,
        intent: FollowReason,
    ) {
        // A writable replica can change its data outside the stream, so it could not resume under the same
        // id.
        let keeps_history = self.upstream.is_none() && engine.config.replica_read_only;
        self.prepare_to_follow(engine, effects);
        self.catch_up = None;
        self.accept_own_dataset();
        self.decisions.past.source.take_if(|_| intent != FollowReason::Configured);
        if matches!(intent, FollowReason::Ordered | FollowReason::Edited) {
            self.decisions.past.ordered = Some(primary.clone());
        }
        // In a cluster or a group, the configuration does not say which primary this node follows.
        if is_plain(engine) {
            engine.set_replicaof(Some((primary.host.clone(), primary.port)));
        }
        let position = self.primary.position();
        let mut primary_link = PrimaryLink::begin(engine, primary, position, self.stream_db, intent);
        primary_link.was_primary = keeps_history;
        if self.decisions.past.source.is_none() {
            self.decisions.past.members.clear();
        }
        primary_link.set_members(&engine.config, self.decisions.past.members.clone());
        self.upstream = Upstream::Link(Box::new(primary_link));
        self.apply_role(engine, effects);
    }

    /// Prepares this server to become a replica, or the replica of another primary.
    pub(super) fn prepare_to_follow(&mut self, engine: &mut Engine, effects: &mut Effects) {
        assert!(engine.data.propagation.is_empty(), "what this server did as a primary is in its history");
        self.stream_db = self.selected_database(engine);
        self.close_lineage(engine);
        self.disconnect_primary(engine, effects);
        self.primary.follow();
        self.unblock_all(engine, effects);
        engine.disconnect_blocked_clients();
        self.next_primary = None;
        self.has_streamed = false;
    }

    /// Makes this server a primary, under a new replication id of the next generation.
    pub(super) fn promote(&mut self, engine: &mut Engine, effects: &mut Effects) {
        self.accept_own_dataset();
        if !self.holds_dataset(engine) {
            effects.warning("This server becomes a primary without ever having had its primary's dataset");
        }
        let promoted = self.generation().promoted();
        let is_restore = self.decisions.has_unused_restore();
        let own = self.decisions.use_restore(promoted).new_id(engine);
        self.note_unsaved_promotion();
        self.promote_as(engine, effects, own);
        let epoch = self.decide_lineage(engine, None);
        if is_restore {
            self.decisions.note_restore_epoch(epoch);
            self.record_role(engine, effects);
        }
    }

    /// Makes this server a primary whose history continues under the id `own`.
    pub(super) fn promote_as(&mut self, engine: &mut Engine, effects: &mut Effects, own: ReplId) {
        if self.is_following() && self.dataset_id.is_none() {
            self.dataset_id = Some(DatasetId::new(fresh_id(engine)).created_at(self.origin));
        }
        let lineage = self.lineage(engine);
        self.disconnect_primary(engine, effects);
        self.catch_up = None;
        self.primary.promote(own, engine.data.now.mono);
        self.begin_leading_lineage(engine, lineage);
        self.become_primary(engine, effects);
    }

    /// An operator or the cluster has made this server a primary.
    pub(super) fn obey_promotion(
        &mut self,
        engine: &mut Engine,
        effects: &mut Effects,
        is_by_sentinel: bool,
    ) {
        engine.set_replicaof(None);
        if !is_by_sentinel && self.hurry_catch_up(engine) {
            return;
        }
        // A failover is a decision even if it chooses a server that already leads. Otherwise:
        // 1. R restarts as a second primary. Then P fails, and the sentinels choose R.
        // 2. P returns, finds no later decision than its own, and cannot tell that its writes are given up.
        let is_chosen_second_primary = !self.is_following() && is_by_sentinel && is_plain(engine);
        if is_chosen_second_primary {
            self.prepare_to_follow(engine, effects);
        }
        if self.is_following() || is_chosen_second_primary {
            self.promote(engine, effects);
            effects.probe(Probe::Promoted);
            effects.notice(if engine.config.cluster_enabled {
                "MASTER MODE enabled (cluster)"
            } else {
                "MASTER MODE enabled (user request)"
            });
        }
    }

    /// Deletes the dataset and ends its history: nobody can continue from it, neither a replica of this
    /// server nor this server as a replica.
    pub(super) fn drop_dataset(
        &mut self,
        engine: &mut Engine,
        persistence: &mut Persistence,
        effects: &mut Effects,
    ) {
        self.report_discard(effects, None);
        persistence.abort_saving(engine, effects);
        self.drop_lineage(engine);
        self.end_history(engine, effects);
        self.dataset_id = None;
        engine.drop_dataset();
    }

    /// Gives up this server's position, because the dataset no longer matches it. A later partial sync from
    /// that position would leave two servers with different data at the same offset.
    ///
    /// The dataset id stays as long as the keys do. Without it, a replica would accept the full sync of a
    /// primary that has restarted empty and taken a few writes, and so delete the last copy of the data.
    pub(super) fn end_history(&mut self, engine: &mut Engine, effects: &mut Effects) {
        let own = self.generation().new_id(engine);
        self.primary.dataset_lost(own, engine.data.now.mono);
        self.extend_lineage(engine);
        self.abort_full_sync(engine, effects);
        self.serve(engine, effects);
        self.has_streamed = false;
        engine.data.observer.journal.forget_history();
    }

    fn become_primary(&mut self, engine: &mut Engine, effects: &mut Effects) {
        engine.set_replicaof(None);
        self.apply_role(engine, effects);
        engine.data.propagation.continue_in(self.stream_db);
        self.last_write = self.offset();
        self.serve(engine, effects);
    }

    /// Passes the role on to the engine and the log. A server is a replica while it follows a primary or
    /// waits for its group to elect one.
    pub(super) fn apply_role(&mut self, engine: &mut Engine, effects: &mut Effects) {
        let is_replica = self.is_following();
        engine.data.role = if is_replica { Role::Replica } else { Role::Primary };
        engine.node_status.primary_link_down = is_replica;
        engine.node_status.is_refusing = false;
        engine.node_status.is_catching_up = self.catch_up.is_some();
        self.end_mandate(engine);
        self.conflicts.forget();
        self.end_doubt(effects);
        engine.data.propagation.feeds_replicas = !is_replica && self.primary.has_backlog();
        effects.role = if is_replica && self.catch_up.is_none() { 'S' } else { 'M' };
        self.record_role(engine, effects);
    }

    /// Makes the current role survive a restart.
    pub(super) fn record_role(&mut self, engine: &mut Engine, effects: &mut Effects) {
        if !self.is_following() {
            self.decisions.keep_loaded_data();
            self.tracker.note_leading();
            self.decisions.note_leading(self.primary.history().id);
            self.may_have_last_copy = true;
            self.copied = None;
        }
        self.decisions.decide(&engine.config.replicaof, engine.data.now);
        self.save_decisions(engine, effects);
    }

    /// Whether this server has data to lead with. A replica that has never received its primary's dataset has
    /// none, and its promotion would lose all keys.
    pub fn holds_dataset(&self, engine: &Engine) -> bool {
        self.upstream.is_none() || self.primary.position().is_some() || !engine.data.keyspace.is_empty()
    }

    /// The link, if it leads to this node of the cluster.
    fn link_to(&self, primary: &AssignedPrimary) -> Option<&PrimaryLink> {
        self.upstream.link().filter(|link| link.node_id() == Some(primary.id))
    }

    /// Whether this server follows that primary already, or is about to.
    fn follows(&self, primary: &Address) -> bool {
        match &self.role_change {
            Some(RoleChange::Follow(next) | RoleChange::Yield(next)) => next == primary,
            Some(RoleChange::FollowNode(next)) => next.address == *primary,
            Some(_) => false,
            None if self.catch_up.is_some() => false,
            None => self
                .upstream
                .link()
                .is_some_and(|link| link.primary_address() == (&primary.host, primary.port)),
        }
    }
}

/// Whether a sentinel has this session. Those of Redis and Valkey name their connections in this way too.
pub(super) fn is_sentinel(session: &Session) -> bool {
    session.name.starts_with(b"sentinel-")
}
