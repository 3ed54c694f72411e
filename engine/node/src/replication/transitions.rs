//! Changes of this server's role. Each is an [`Order`], and [`Replication::change_role`] carries out all of them.
//!
//! What a request or the cluster decides waits for the end of the request, when all its writes are in the stream. So a
//! transaction belongs to the old role as a whole.

use squall_base::Address;
use squall_commands::Engine;
use squall_lineage::{FollowReason, Generation, History, Order};

use super::authority::Authority;
use super::dataset_id::DatasetId;
use super::primary_link::PrimaryLink;
use super::role::Role;
use super::{Replication, fresh_id, new_id};
use crate::effect::Effects;
use crate::facts::Fact;
use crate::persistence::Persistence;
use crate::probes::Probe;

impl Replication {
    /// Changes the role if the authority has asked for it.
    pub fn obey_authority(
        &mut self,
        engine: &mut Engine,
        persistence: &mut Persistence,
        effects: &mut Effects,
    ) {
        match &mut self.authority {
            Authority::Plain(side) => {
                if let Some(order) = side.rules.poll_order() {
                    self.obey(engine, effects, order);
                }
            }
            Authority::Cluster(side) => {
                if let Some(assigned) = side.assigned.take() {
                    self.take_assigned_role(engine, persistence, effects, assigned);
                }
            }
            Authority::Group(_) => {}
        }
    }

    /// Changes the role of a running server, and makes that known.
    pub(super) fn obey(&mut self, engine: &mut Engine, effects: &mut Effects, order: Order) {
        if let Order::Follow(_, reason) = &order {
            let has_led = !self.is_following() || *reason == FollowReason::Configured;
            effects.probe(if has_led { Probe::Demoted } else { Probe::Retargeted });
        }
        let is_promotion = order == Order::Lead(History::Promoted);
        self.change_role(engine, effects, order);
        if is_promotion {
            effects.probe(Probe::Promoted);
            effects.notice(if engine.config.cluster_enabled {
                "MASTER MODE enabled (cluster)"
            } else {
                "MASTER MODE enabled (user request)"
            });
        }
        self.serve(engine, effects);
    }

    /// Leaves the present role, and enters the one that the order names.
    pub(super) fn change_role(&mut self, engine: &mut Engine, effects: &mut Effects, order: Order) {
        if order == Order::Stay {
            return self.save_decisions(engine, effects);
        }
        let from = self.role.name();
        let handover = self.role.take_handover();
        if handover.is_some() && !matches!(order, Order::Follow(_, FollowReason::Failover)) {
            effects.warning("FAILOVER aborted: this server takes another role");
        }
        let generation = self.tell(engine, effects, |rules, server| rules.leave_role(server, &order));
        self.role = match &order {
            Order::Lead(history) => {
                self.begin_history(engine, effects, *history, generation.unwrap_or_default());
                Role::Leading { handover: None }
            }
            Order::Follow(primary, reason) => {
                let link = self.begin_link(engine, effects, primary.clone(), *reason);
                let handover = handover.filter(|_| *reason == FollowReason::Failover);
                Role::Following {
                    link,
                    handover: handover.map(|handover| handover.asked(engine.data.now.mono)),
                }
            }
            Order::CatchUp => {
                self.step_down(engine, effects);
                Role::CatchingUp { fetch: None }
            }
            Order::Wait => {
                self.step_down(engine, effects);
                Role::Waiting { since: engine.data.now.mono }
            }
            Order::Stay => unreachable!("it changes nothing"),
        };
        assert_eq!(self.primary.is_following(), self.is_following(), "only a primary adds to its history");
        effects.report(|| Fact::RoleChanged { from, to: self.role.name() });
        self.settle_in_role(engine, effects, &order);
    }

    /// Passes the new role on to the engine, the log, the authority and the replicas.
    fn settle_in_role(&mut self, engine: &mut Engine, effects: &mut Effects, order: &Order) {
        let leads = !self.is_following();
        // In a cluster or a group, the configuration does not say which primary this node follows.
        if leads || self.rules().is_some() {
            engine.set_replicaof(self.role.link().map(|link| (link.primary.host.clone(), link.primary.port)));
        }
        self.publish_role(engine);
        effects.role = self.role.letter();
        engine.data.cross_shard.step_down();
        engine.data.propagation.feeds_replicas = leads && self.primary.has_backlog();
        if let Some(cluster) = self.authority.cluster_mut() {
            cluster.wait = None;
        }
        let dataset = self.dataset_id.map(|id| id.name);
        self.tell(engine, effects, |rules, server| rules.enter_role(server, order, dataset));
        self.save_decisions(engine, effects);
        if leads {
            self.copying.note_leading();
            engine.data.propagation.continue_in(self.stream_db);
            self.last_write = self.offset();
            self.serve(engine, effects);
        }
        self.tell(engine, effects, |rules, server| rules.role_taken(server, order));
        self.save_decisions(engine, effects);
    }

    /// Ends all that a primary or the replica of another primary does.
    fn step_down(&mut self, engine: &mut Engine, effects: &mut Effects) {
        assert!(engine.data.propagation.is_empty(), "what this server did as a primary is in its history");
        self.stream_db = self.selected_database(engine);
        self.disconnect_primary(engine, effects);
        self.primary.follow();
        self.unblock_all(engine, effects);
        engine.disconnect_blocked_clients();
    }

    fn begin_link(
        &mut self,
        engine: &mut Engine,
        effects: &mut Effects,
        primary: Address,
        reason: FollowReason,
    ) -> Box<PrimaryLink> {
        self.step_down(engine, effects);
        let mut link = PrimaryLink::begin(engine, primary, self.position(), self.stream_db, reason);
        // A writable replica can change its data outside the stream, so it could not resume under the same id.
        link.was_primary = !self.is_following() && engine.config.replica_read_only;
        let members = self.rules().map_or(Vec::new(), |rules| rules.decisions().members().to_vec());
        link.set_members(&engine.config, members);
        Box::new(link)
    }

    /// Lets this server add to its history. If that needs a new replication id, it is one of `generation`.
    fn begin_history(
        &mut self,
        engine: &mut Engine,
        effects: &mut Effects,
        history: History,
        generation: Generation,
    ) {
        let id = match history {
            History::Resumed => {
                self.disconnect_primary(engine, effects);
                return self.primary.resume_as_primary();
            }
            // The files have no position from which a replica could continue, so the id of this process will do.
            History::Loaded if !self.primary.is_following() => return,
            History::Promoted | History::Restored { .. } if !self.is_following() => {
                self.step_down(engine, effects);
                new_id(engine, generation)
            }
            History::Promoted if !self.holds_dataset(engine) => {
                effects
                    .warning("This server becomes a primary without ever having had its primary's dataset");
                new_id(engine, generation)
            }
            History::Term(id) => id,
            _ => new_id(engine, generation),
        };
        if self.is_following() && self.dataset_id.is_none() {
            self.dataset_id = Some(DatasetId::new(fresh_id(engine)).created_at(self.origin()));
        }
        // A primary that founds a group while it runs never steps down, so its blocked clients stay.
        self.stream_db = self.selected_database(engine);
        self.disconnect_primary(engine, effects);
        self.primary.follow();
        self.primary.promote(id, engine.data.now.mono);
    }

    /// Whether this server has data to lead with. A replica that has never received its primary's dataset has
    /// none, and its promotion would lose all keys.
    pub fn holds_dataset(&self, engine: &Engine) -> bool {
        !self.is_following() || self.primary.position().is_some() || !engine.data.keyspace.is_empty()
    }
}
