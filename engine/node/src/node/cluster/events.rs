//! Carries out the events of the cluster protocol. Messages go to links, nodes.conf to the disk, roles to
//! replication, and the owners of slots to the engine.

use squall_base::Address;
use squall_cluster::Event;
use squall_commands::Engine;

use crate::cluster::{AssignedPrimary, AssignedRole, bus, has_keys_of_shard, identity, routes};
use crate::effect::{Effect, LinkId};
use crate::node::subsystems::Subsystems;

use super::shard_group::awaits_successor;
use crate::node::turn::Phase;

impl Subsystems {
    /// Handles the protocol's events until there are none. After an event that may write, the phase ends and
    /// marks itself again, so that the next event sees those writes flushed.
    pub fn poll_cluster(&mut self, engine: &mut Engine) {
        // The flush has run, so the stream and the append-only file now end behind any new migration record.
        for recording in &mut self.slot_migrator.recording {
            recording.end.get_or_insert((self.replication.offset(), self.persistence.log.position()));
        }
        self.adopt_group_choice(engine);
        while let Some(event) = self.cluster_state.running_mut().and_then(|it| it.cluster.poll_event()) {
            let may_write = matches!(event, Event::SlotMigration(_) | Event::Management(_));
            self.handle_cluster_event(engine, event);
            if may_write {
                self.due.mark(Phase::Flush);
                return self.due.mark(Phase::Cluster);
            }
        }
        self.update_routes(engine);
        self.apply_assigned_role(engine);
        if !self.slot_migrator.bridges.is_empty() {
            self.step_bridges(engine);
        }
    }

    fn handle_cluster_event(&mut self, engine: &mut Engine, event: Event) {
        let Some(cluster_state) = self.cluster_state.running_mut() else { return };
        match event {
            Event::Connect { link, host, port } => {
                // A CLUSTER MEET can follow a change of the passwords before the next tick.
                cluster_state.cluster.set_passwords(bus::passwords(engine));
                let source = &engine.config.bind_source_addr;
                let tls = engine.config.tls_cluster;
                self.effects.connect(LinkId::Bus(link), host, port, source, tls);
            }
            Event::Send { link, bytes } => {
                if !bus::send(&mut self.effects, link, bytes, &engine.config) {
                    cluster_state.overfull_links += 1;
                    self.effects.warning("Freeing a cluster link: too much waits to be sent over it");
                    self.effects.close_link(LinkId::Bus(link));
                    cluster_state.cluster.link_closed(
                        link,
                        squall_cluster::CloseReason::Lost,
                        engine.data.now,
                    );
                }
            }
            Event::Close { link } => self.effects.close_link(LinkId::Bus(link)),
            Event::Persist { generation, text } => {
                cluster_state.file.write(&mut self.effects, generation, text);
            }
            Event::Promote => cluster_state.become_primary(AssignedRole::Primary),
            Event::StartEmpty => cluster_state.become_primary(AssignedRole::EmptyPrimary),
            Event::Follow { primary, host, port, same_shard } => {
                // The keys of a former primary are a copy, although no stream has brought them.
                cluster_state.has_synced |= !self.replication.is_following()
                    && !engine.data.loading
                    && has_keys_of_shard(engine, &cluster_state.cluster);
                // A sync with another shard does not count. Otherwise:
                // 1. A replica moves to another shard, whose primary fails before the first sync.
                // 2. The replica is elected, and serves the shard's slots without any of their keys.
                cluster_state.has_synced &= same_shard;
                cluster_state.lost_slots.clear();
                cluster_state.foreign_keys = None;
                self.slot_migrator.leave();
                cluster_state.restored_primary.take_if(|restored| *restored != primary);
                cluster_state.assigned_role = Some(AssignedRole::Replica(AssignedPrimary {
                    address: Address { host, port },
                    id: primary,
                    identity: identity::identity_of(&cluster_state.cluster, primary),
                    is_from_file: cluster_state.restored_primary.is_some(),
                }));
            }
            Event::SlotsLost(slots) => {
                let keys: usize = slots.iter().map(|slot| engine.data.keys_in_slot(slot)).sum();
                if keys > 0 && !self.replication.is_following() {
                    self.effects
                        .notice(format!("Deleting {keys} keys of slots that now belong to another shard"));
                    let moved = cluster_state.cluster.migrations().recorded_slots();
                    let is_unexplained = |slot| !moved.contains(slot) && engine.data.keys_in_slot(slot) > 0;
                    // The target of a migration has secured its keys. If a slot was lost in another way, this
                    // node may have the only copy, so it saves the keys before it deletes them.
                    if self.persistence.keeps_files(engine) && slots.iter().any(is_unexplained) {
                        cluster_state.set_aside_before_purge(engine);
                    }
                }
                cluster_state.lost_slots.extend(slots.iter());
            }
            Event::PauseWrites => {
                self.replication.set_cluster_failover(engine, true);
                cluster_state.cluster.writes_paused(self.replication.offset(), engine.data.now);
            }
            Event::ResumeWrites => self.replication.set_cluster_failover(engine, false),
            Event::Published { published, at_primary } => {
                if published.sharded {
                    engine.subscriptions.publish_to_shard(
                        &mut engine.clients,
                        &published.channel,
                        &published.message,
                        at_primary,
                    );
                } else {
                    engine.publish(&published.channel, &published.message);
                }
                self.due.mark(Phase::Flush);
            }
            Event::Availability { .. } => {}
            Event::SlotMigration(order) => self.handle_migration_order(engine, order),
            Event::Management(order) => self.carry_out_management(engine, order),
            Event::Log { level, message } => self.effects.log(level, message),
        }
    }

    /// Rebuilds the engine's routing table if the protocol's view of the cluster has changed.
    fn update_routes(&mut self, engine: &mut Engine) {
        let Some(cluster_state) = self.cluster_state.running_mut() else { return };
        let cluster = &cluster_state.cluster;
        let awaits_successor = cluster.is_ok() && awaits_successor(engine);
        let version = (cluster.version(), cluster.is_ok(), awaits_successor);
        if cluster_state.routes_version != Some(version) {
            cluster_state.routes_version = Some(version);
            cluster_state.routes_changes += 1;
            engine.node_status.expected_nodes = identity::expected_nodes(cluster);
            engine.node_status.own_host.clone_from(&cluster.myself().host);
            let mut routing = routes::routing(cluster, &engine.config);
            if awaits_successor {
                routing.paused_slots.extend(cluster.myself().slots.iter());
            }
            engine.data.hidden_slots = cluster.hidden_slots().iter().collect();
            engine.data.paused_slots.clone_from(&routing.paused_slots);
            let before = engine.routing.replace(Box::new(routing));
            engine.handle_slot_changes(before.as_deref());
            engine.review_held_slots();
            self.due.mark(Phase::Flush);
            // Requests that waited for a slot can be routed now.
            let postponed = self.waiters.wake(|_| true);
            self.effects.extend(postponed.into_iter().map(Effect::WakeClient));
        }
    }

    /// Passes the role that the cluster has assigned to replication, once the dataset is loaded. During the
    /// start the role is only announced, so that nobody takes a loading replica for a primary.
    fn apply_assigned_role(&mut self, engine: &mut Engine) {
        if engine.data.loading {
            let role = self.cluster_state.running().and_then(|state| state.assigned_role.as_ref());
            if let Some(role) = role.filter(|_| !self.is_up) {
                self.replication.will_follow(engine, role.primary());
            }
            return;
        }
        match self.cluster_state.running_mut().and_then(|cluster_state| cluster_state.assigned_role.take()) {
            None => {}
            // The group decides which node this one replicates.
            Some(_) if self.group_state.is_configured() => {}
            Some(role) => {
                self.replication.set_cluster_role(role);
                self.due.mark(Phase::Role);
            }
        }
    }
}
