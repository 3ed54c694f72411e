//! The cluster within a turn. `squall-cluster` decides; this folder carries bytes, offsets and roles between the
//! protocol, the engine and replication.
//!
//! - `events`: what the protocol decides, carried out; `links`: the cluster bus;
//! - `shard_group`: shards whose nodes elect their primary among themselves;
//! - `commands`: CLUSTER; `set_slot`: CLUSTER SETSLOT; `slot_migration`: atomic slot migration.

mod commands;
mod events;
mod links;
mod set_slot;
mod shard_group;
mod slot_migration;

use bytes::Bytes;
use rand_core::Rng;
use squall_clock::{Mono, Now, soonest};
use squall_cluster::{Cluster, ClusterProbes, ReplicationInfo, SlotSet};
use squall_commands::cluster::Routing;
use squall_commands::config::ConfigSaveBehavior;
use squall_commands::{Engine, Role};
use squall_store::Slot;

use crate::cluster::{AssignedRole, ClusterPart, ClusterState, options};
use crate::effect::{DiskDone, DiskOwner, Effect};
use crate::node::turn::Subsystems;
use crate::state_file::{FileOutcome, StateFile};

impl Subsystems {
    /// A message for the bus that repeats this node's last heartbeat.
    pub fn heartbeat_message(&self) -> Option<Bytes> {
        self.cluster()?.heartbeat_message()
    }

    /// How many links the bus has, and how many bytes wait to be sent over them.
    pub fn bus_usage(&self) -> (usize, u64) {
        let waiting = || self.effects.links.waiting_on_bus();
        (waiting().count(), waiting().sum())
    }

    pub fn longest_bus_queue_bytes(&self) -> u64 {
        self.effects.links.waiting_on_bus().max().unwrap_or(0)
    }

    /// Whether slots would be without a server if this node exited.
    pub fn serves_slots(&self) -> bool {
        let me = self.cluster().map(Cluster::myself);
        let leads = !self.group_state.is_configured() || self.leads_group();
        leads && me.is_some_and(|me| me.is_primary() && !me.slots.is_empty())
    }

    /// Asks a replica to take over from this primary.
    pub fn start_failover(&mut self, engine: &mut Engine) {
        self.tell_cluster(engine, |cluster, now| {
            cluster.start_failover(now);
        });
    }

    /// Whether a replica may still take over.
    pub fn is_handing_over(&self) -> bool {
        self.cluster().is_some_and(Cluster::has_writes_paused)
    }

    /// The protocol. None without a cluster, and before nodes.conf has been read.
    pub fn cluster(&self) -> Option<&Cluster> {
        self.cluster_state.running().map(|state| &state.cluster)
    }

    /// Tells the protocol what has happened, and carries out what it decides.
    pub(super) fn tell_cluster(&mut self, engine: &mut Engine, tell: impl FnOnce(&mut Cluster, Now)) {
        if let Some(state) = self.cluster_state.running_mut() {
            tell(&mut state.cluster, engine.data.now);
            self.poll_cluster(engine);
        }
    }

    /// `cluster-enabled`: reads nodes.conf beside the dataset. Until then this node serves no slot.
    pub fn start_cluster(&mut self, engine: &mut Engine) {
        if !engine.config.cluster_enabled {
            return;
        }
        engine.routing = Some(Box::new(Routing::default()));
        let mut file = StateFile::at(DiskOwner::NodesConf, engine.config.cluster_config_file.clone());
        file.start_reading(&mut self.effects);
        self.cluster_state = ClusterPart::Reading(file);
    }

    pub fn cluster_timeout(&mut self, engine: &mut Engine) {
        self.cluster_state.report_records(engine);
        let Some(state) = self.cluster_state.running_mut() else { return };
        let ClusterState { cluster, has_synced, assigned_role, .. } = state;
        let (link_up, down_since) = self.replication.stream_state(engine.data.now.mono);
        // The stream may have begun and ended since the last call.
        let has_streamed = assigned_role.is_none() && self.replication.has_streamed();
        *has_synced |= (link_up || has_streamed) && !engine.data.loading;
        // The stream of a new primary may begin at offset zero, which means "no data" to other nodes.
        let offset = match (self.replication.is_following(), *has_synced) {
            (true, true) => self.replication.offset().max(1),
            (true, false) => 0,
            (false, _) => self.replication.offset(),
        };
        self.replication.keep_replicas_ahead(cluster.may_lack_writes());
        cluster.set_replication(ReplicationInfo {
            offset,
            offset_at_start: self.replication.offset_at_start(),
            link_up,
            down_since,
            has_synced: *has_synced,
            replicas_online: self.replication.replicas_online(),
        });
        if cluster.poll_timeout() <= engine.data.now.mono {
            cluster.timeout(engine.data.now);
            self.introduce_members(engine);
        }
        self.poll_cluster(engine);
        // Keys are deleted through the shard's replication stream, which only its primary writes.
        if engine.data.role == Role::Primary {
            self.drop_lost_keys(engine);
            // A copy would hold the first writes of a suspended script, and they are forwarded when it ends.
            if !engine.scripts.is_suspended() {
                self.advance_migrations(engine);
            }
        }
        for link in self.slot_migrator.bridges.keys().copied().collect::<Vec<_>>() {
            self.advance_bridge(engine, link);
        }
        self.advance_set_slot(engine);
    }

    pub fn next_cluster_timeout(&self, engine: &Engine) -> Option<Mono> {
        let cluster_state = self.cluster_state.running()?;
        let (now, leads) = (engine.data.now.mono, engine.data.role == Role::Primary);
        let slice = (leads && !cluster_state.lost_slots.is_empty()).then_some(now);
        let cluster = Some(cluster_state.cluster.poll_timeout());
        let migrator = self.slot_migrator.next_timeout(&self.effects.links, now);
        let migrator = migrator.filter(|_| leads && !engine.scripts.is_suspended());
        let orders = match cluster_state.set_slot.waiting.iter().any(|order| self.is_acknowledged(order)) {
            true => Some(now),
            false => cluster_state.set_slot.next_timeout(now),
        };
        let bridges = self
            .slot_migrator
            .bridges
            .values()
            .map(|bridge| bridge.next_timeout(engine, &self.effects.links));
        soonest([slice, cluster, migrator, orders, bridges.min()])
    }

    /// A disk operation on nodes.conf is done.
    pub fn nodes_conf_disk_done(&mut self, engine: &mut Engine, done: DiskDone) {
        let file = match &mut self.cluster_state {
            ClusterPart::Absent => return,
            ClusterPart::Reading(file) => file,
            ClusterPart::Running(state) => &mut state.file,
        };
        if !file.owns(done.ticket) {
            return;
        }
        match file.advance(&mut self.effects, done) {
            FileOutcome::InProgress => {}
            FileOutcome::Read(text) => self.start_cluster_protocol(engine, text.as_deref()),
            FileOutcome::Unreadable(reason) => {
                let path = &engine.config.cluster_config_file;
                self.effects.warning(format!("Can't use the cluster configuration {path}: {reason}"));
                self.effects.push(Effect::Exit { status: 1 });
            }
            FileOutcome::Written(generation) => {
                if let Some(state) = self.cluster_state.running_mut() {
                    state.cluster.persisted(generation, engine.data.now);
                }
                self.answer_saved(engine, generation);
            }
            FileOutcome::NotWritten(generation, reason) => {
                if let Some(state) = self.cluster_state.running_mut() {
                    state.cluster.persist_failed(generation, &reason, engine.data.now);
                }
                if engine.config.cluster_config_save_behavior == ConfigSaveBehavior::Sync {
                    let path = &engine.config.cluster_config_file;
                    self.effects.warning(format!("Can't save the cluster configuration {path}: {reason}"));
                    self.effects.push(Effect::Exit { status: 1 });
                }
            }
        }
        self.poll_cluster(engine);
        self.report_dataset(engine);
        self.change_role(engine);
    }

    /// Both nodes.conf and the dataset have been read: slot migrations continue from their records.
    fn report_dataset(&mut self, engine: &mut Engine) {
        let Some(cluster_state) = self.cluster_state.running_mut() else { return };
        if !engine.data.loading && !cluster_state.is_dataset_reported {
            cluster_state.is_dataset_reported = true;
            self.cluster_state.report_records(engine);
            self.tell_cluster(engine, |cluster, now| cluster.dataset_loaded(now));
        }
    }

    fn start_cluster_protocol(&mut self, engine: &mut Engine, text: Option<&str>) {
        let options = options::options(&engine.config);
        let mut seed = [0; 32];
        engine.data.rng.fill_bytes(&mut seed);
        let cluster = match text {
            None => Ok(Cluster::create(options, seed, engine.data.now)),
            Some(text) => Cluster::restore(options, seed, text, engine.data.now),
        };
        match cluster {
            Ok(cluster) => {
                self.cluster_state.begin(|file| ClusterState::new(engine, cluster, file));
                // Both have the same period, and share their wake-ups from now on.
                self.cron.next_round = engine.data.now.mono;
                if !engine.data.loading {
                    self.reconcile_slots(engine);
                }
            }
            Err(error) => {
                let path = &engine.config.cluster_config_file;
                self.effects.warning(format!(
                    "Unrecoverable error: corrupted cluster config file {path}: {error}. It is left as it is."
                ));
                self.effects.push(Effect::Exit { status: 1 });
            }
        }
    }

    /// The dataset is loaded: the role that the cluster has assigned can be applied.
    pub fn cluster_loaded(&mut self, engine: &mut Engine) {
        if let Some(cluster_state) = self.cluster_state.running_mut() {
            cluster_state.has_synced = !engine.data.keyspace.is_empty();
        }
        self.cluster_state.report_records(engine);
        self.reconcile_slots(engine);
        self.report_dataset(engine);
        self.poll_cluster(engine);
    }

    /// Compares the loaded keys with nodes.conf. Keys in slots of other nodes are outdated. Slots that have keys and no owner
    /// are taken, as after a restore from a backup.
    fn reconcile_slots(&mut self, engine: &Engine) {
        let Some(cluster_state) = self.cluster_state.running_mut() else { return };
        let cluster = &mut cluster_state.cluster;
        if !cluster.myself().is_primary() {
            return;
        }
        let (me, noted) = (cluster.myself().id, cluster.recorded_slots());
        let (mut foreign, mut unowned) = (SlotSet::default(), SlotSet::default());
        let slots = (0..squall_store::SLOT_COUNT as u64).filter_map(Slot::checked);
        for slot in slots.filter(|slot| engine.data.keys_in_slot(*slot) > 0) {
            match cluster.owner(slot).map(|node| node.id) {
                _ if noted.contains(slot) || cluster.importing_from(slot).is_some() => {}
                Some(owner) if owner == me => {}
                Some(_) => _ = foreign.insert(slot),
                None => _ = unowned.insert(slot),
            }
        }
        let described = |slots: &SlotSet| {
            let keys: usize = slots.iter().map(|slot| engine.data.keys_in_slot(slot)).sum();
            format!("{keys} loaded keys in {}", shown_slots(slots))
        };
        if !foreign.is_empty() {
            self.effects.warning(format!("Deleting {}, which belong to other nodes", described(&foreign)));
            cluster_state.lost_slots.extend(foreign.iter());
        }
        // The members of a group would each take them.
        let may_take = !unowned.is_empty() && engine.config.group_members.is_empty();
        if may_take && cluster.add_slots(&unowned, engine.data.now).is_ok() {
            self.effects
                .warning(format!("There are {} without an owner: this node takes them", described(&unowned)));
        }
    }

    /// Probes that this node has reached in its cluster.
    pub fn cluster_probes(&self) -> ClusterProbes {
        self.cluster().map(Cluster::probes).unwrap_or_default()
    }

    /// Whether the cluster has assigned this node a primary.
    pub fn is_cluster_replica(&self) -> bool {
        let role =
            self.cluster_state.running().and_then(|cluster_state| cluster_state.assigned_role.as_ref());
        matches!(role, Some(AssignedRole::Replica { .. }))
    }

    /// A `cluster-*` parameter has changed.
    pub fn cluster_config_changed(&mut self, engine: &mut Engine) {
        let options = options::options(&engine.config);
        self.tell_cluster(engine, |cluster, now| cluster.set_options(options, now));
    }
}

/// `3 slots (0-1 7)`, with the first few ranges.
fn shown_slots(slots: &SlotSet) -> String {
    const RANGES_MAX: usize = 10;
    let ranges = slots.ranges();
    let shown =
        |(first, last): &(_, _)| if first == last { format!("{first}") } else { format!("{first}-{last}") };
    let text: Vec<String> = ranges.iter().take(RANGES_MAX).map(shown).collect();
    let more = if ranges.len() > RANGES_MAX { " ..." } else { "" };
    format!("{} slots ({}{more})", slots.len(), text.join(" "))
}
