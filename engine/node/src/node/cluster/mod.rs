//! The cluster within a turn. `squall-cluster` decides; this folder carries bytes, offsets and roles between the
//! protocol, the engine and replication.
//!
//! - `events`: what the protocol decides, carried out;
//! - `shard_group`: shards whose nodes elect their primary among themselves; `management`: a cluster that runs itself;
//! - `commands`: CLUSTER; `set_slot`: CLUSTER SETSLOT; `slot_migration`: atomic slot migration.

mod commands;
mod events;
mod management;
mod set_slot;
mod shard_group;
mod slot_migration;

use rand_core::Rng;
use squall_clock::{Mono, Now};
use squall_cluster::{Cluster, ReplicationInfo};
use squall_commands::Engine;
use squall_commands::config::ConfigSaveBehavior;

use crate::cluster::slot_migration::Recording;
use crate::cluster::{ClusterPart, ClusterState, has_keys_of_shard, options};
use crate::effect::{DiskDone, LinkId};
use crate::node::subsystems::Subsystems;
use crate::node::turn::Phase;
use crate::state_file::FileOutcome;

impl Subsystems {
    /// Whether slots would be without a server if this node exited.
    pub fn serves_slots(&self) -> bool {
        let me = self.cluster_state.protocol().map(Cluster::myself);
        let leads = !self.group_state.is_configured() || self.group_state.leads();
        leads && me.is_some_and(|me| me.is_primary() && !me.slots.is_empty())
    }

    /// Tells the protocol what has happened. What it decides is carried out at the end of the turn.
    pub fn tell_cluster(&mut self, engine: &Engine, tell: impl FnOnce(&mut Cluster, Now)) {
        if let Some(state) = self.cluster_state.running_mut() {
            tell(&mut state.cluster, engine.data.now);
            self.due.mark(Phase::Cluster);
        }
    }

    /// The same for a link of the bus. False if there is no such link any more.
    pub fn tell_of_bus(&mut self, link: LinkId, tell: impl FnOnce(&mut Cluster)) -> bool {
        self.due.mark(Phase::Cluster);
        let state = self.cluster_state.running_mut().filter(|_| self.effects.links.has(link));
        state.map(|state| tell(&mut state.cluster)).is_some()
    }

    /// Tells the protocol how far replication is: at each tick, and before it decides about an import.
    fn report_replication(&mut self, engine: &Engine) {
        let Some(state) = self.cluster_state.running_mut() else { return };
        let ClusterState { cluster, has_synced, assigned_role, .. } = state;
        let (link_up, down_since) = self.replication.stream_state(engine.data.now.mono);
        // The stream may have begun and ended since the last call.
        let has_streamed = assigned_role.is_none() && self.replication.has_streamed();
        *has_synced |= (link_up || has_streamed) && !engine.data.loading;
        if !*has_synced && !engine.data.loading && cluster.is_last_resort() {
            // A file with a history and no keys is the copy of an empty shard, or an old one.
            let is_empty_copy = engine.data.keyspace.is_empty() && self.replication.position().is_some();
            *has_synced = has_keys_of_shard(engine, cluster)
                || is_empty_copy && cluster.table().is_shard_without_keys();
        }
        // The stream of a new primary may begin at offset zero, which means "no data" to other nodes.
        let offset = match (self.replication.is_following(), *has_synced) {
            // After a crash the keys of its own files may have no offset. They are still ahead of an empty primary.
            (true, true) if !has_streamed && !engine.data.keyspace.is_empty() => {
                self.replication.offset().max(2)
            }
            (true, true) => self.replication.offset().max(1),
            (true, false) => 0,
            (false, _) => self.replication.offset(),
        };
        self.replication.keep_replicas_ahead(cluster.may_lack_writes());
        let offset_at_start = self.replication.offset_at_start();
        cluster.set_replication(ReplicationInfo {
            offset,
            offset_at_start,
            link_up,
            down_since,
            has_synced: *has_synced,
            is_loading: !self.is_up,
            has_lost_files: (engine.config.appendonly || !engine.config.save.is_empty())
                && offset_at_start == Some(0)
                && engine.data.keyspace.is_empty(),
            replicas_online: self.replication.replicas_online(),
        });
    }

    pub fn cluster_timeout(&mut self, engine: &mut Engine) {
        self.cluster_state.report_records(engine);
        self.report_recorded(engine);
        self.advance_set_slot(engine);
        self.report_secured_copies(engine);
        self.set_foreign_keys_aside(engine);
        if self.cluster_state.protocol().is_some_and(|cluster| cluster.migrations().is_importing()) {
            self.keep_imports_secured(engine);
        }
        self.report_replication(engine);
        let Some(cluster) = self.cluster_state.protocol() else { return };
        if cluster.poll_timeout() <= engine.data.now.mono {
            self.inform_management(engine);
            self.cluster_state.running_mut().expect("looked at above").cluster.timeout(engine.data.now);
            self.introduce_members(engine);
        }
        self.due.mark(Phase::Cluster);
        self.cluster_state.close_stranded_clients(engine, &mut self.effects);
        self.cluster_state.check_whole_databases(engine, &mut self.effects);
    }

    pub fn next_cluster_timeout(&self, engine: &Engine, state: &ClusterState) -> Mono {
        let mut first = state.cluster.poll_timeout();
        for order in &state.set_slot.waiting {
            first = first.min(if self.is_acknowledged(order) { Mono(0) } else { order.until });
        }
        for opened in &state.set_slot.opened {
            first = first.min(if self.is_secured(opened.securing) { Mono(0) } else { opened.until });
        }
        let has_answer = self.slot_migrator.recording.iter().any(|it| self.is_recorded(engine, it))
            || state.securing_copies.is_some_and(|request| self.is_secured(request));
        if has_answer { Mono(0) } else { first }
    }

    /// What the cluster has asked to secure cannot be secured.
    pub(super) fn cluster_not_secured(&mut self, engine: &Engine, cause: &str) {
        let Some(state) = self.cluster_state.running_mut() else { return };
        // The manager repeats its order.
        state.securing_copies = None;
        let secured = &self.effects.gate.secured;
        let has_failed = |it: &mut Recording| it.securing.is_some_and(|request| secured.is_before(request));
        for Recording { job, .. } in self.slot_migrator.recording.extract_if(.., has_failed) {
            state.cluster.migration_not_secured(job, cause, engine.data.now);
        }
        self.due.mark(Phase::Cluster);
    }

    /// Writes the snapshot that has to precede the deletion of foreign keys, and lets the deletion begin when it is on disk.
    fn set_foreign_keys_aside(&mut self, engine: &mut Engine) {
        let Some(state) = self.cluster_state.running_mut() else { return };
        if self.persistence.keeps_files(engine) {
            state.sweep_inherited_keys(engine, &mut self.effects);
        }
        let Some(path) = &state.foreign_keys else { return };
        if self.persistence.has_set_aside(path) {
            state.foreign_keys = None;
            state.saves_after_purge = !engine.config.appendonly;
        } else if !self.persistence.is_saving() {
            let aux = self.replication.snapshot_aux(engine);
            let reason = "This node has keys of slots that are not its own, and their owners may lack them.";
            self.persistence.set_dataset_aside(engine, &mut self.effects, aux, path, reason);
        }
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
            None => {}
            Some(FileOutcome::Read(text)) => self.start_cluster_protocol(engine, text.as_deref()),
            Some(FileOutcome::Unreadable(reason)) => {
                let path = &engine.config.cluster_config_file;
                self.effects.fatal(format!("Can't use the cluster configuration {path}: {reason}"));
            }
            Some(FileOutcome::Written(generation)) => {
                if let Some(state) = self.cluster_state.running_mut() {
                    state.cluster.persisted(generation, engine.data.now);
                }
                self.cluster_state.answer_saved(engine, &mut self.effects, generation);
            }
            Some(FileOutcome::NotWritten(generation, reason)) => {
                if let Some(state) = self.cluster_state.running_mut() {
                    state.cluster.persist_failed(generation, &reason, engine.data.now);
                }
                if engine.config.cluster_config_save_behavior == ConfigSaveBehavior::Sync {
                    let path = &engine.config.cluster_config_file;
                    self.effects.fatal(format!("Can't save the cluster configuration {path}: {reason}"));
                }
            }
        }
        self.due.mark(Phase::Cluster);
        self.report_dataset(engine);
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
            Ok(mut cluster) => {
                if !engine.config.cluster_drain_persistent && text.is_some() {
                    // A node without seeds refuses, and has no drain to end.
                    let _ = cluster.drain(false, engine.data.now);
                }
                if cluster.myself().is_primary() && cluster.myself().slots.is_empty() {
                    self.replication.starts_without_shard();
                }
                self.cluster_state.begin(|file| ClusterState::new(engine, cluster, file));
                // Both have the same period, and share their wake-ups from now on.
                self.cron.next_round = engine.data.now.mono;
                if !engine.data.loading {
                    self.cluster_state.reconcile_slots(engine, &mut self.effects);
                }
                self.finish_start(engine);
            }
            Err(error) => {
                let path = &engine.config.cluster_config_file;
                self.effects.fatal(format!(
                    "Unrecoverable error: corrupted cluster config file {path}: {error}. It is left as it is."
                ));
            }
        }
    }

    /// The dataset is loaded: the role that the cluster has assigned can be applied.
    pub fn cluster_loaded(&mut self, engine: &mut Engine) {
        if let Some(cluster_state) = self.cluster_state.running_mut() {
            cluster_state.has_synced = has_keys_of_shard(engine, &cluster_state.cluster);
        }
        self.cluster_state.report_records(engine);
        self.cluster_state.reconcile_slots(engine, &mut self.effects);
        self.report_dataset(engine);
        self.due.mark(Phase::Cluster);
    }
}
