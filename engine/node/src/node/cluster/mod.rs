//! The cluster within a turn. `squall-cluster` makes the decisions, and this folder carries bytes, offsets
//! and roles between it, the engine and replication.
//!
//! # Terms
//!
//! - The **protocol** is the state machine [`Cluster`]. It talks to other nodes over the **bus**, and keeps
//!   its state in nodes.conf.
//! - A **shard** is a primary and its replicas. The **routes** tell the engine which shard serves each slot.
//! - A slot is **open** while it is MIGRATING or IMPORTING, and moves key by key.
//! - A **slot migration** moves whole slots atomically. Its **records** are notes in the replication stream
//!   and the append-only file, from which it continues after a failover or a restart.
//! - A **bridge** translates a slot migration to the protocol of Redis or Valkey.
//! - **Foreign keys** lie in slots that this node does not own. The **purge** deletes them. If their owner
//!   may lack them, the dataset is first **set aside** in a separate snapshot file.
//!
//! # The normal course
//!
//! 1. The protocol starts when nodes.conf has been read. Once the dataset is loaded too, the node compares
//!    its keys with its slots and takes its role.
//! 2. Bus messages, timers and CLUSTER commands (`commands`, `set_slot`) go to the protocol, and mark the
//!    cluster phase as due.
//! 3. In that phase, `events` carries out what the protocol has decided, and updates the routes and the role.
//!    It passes orders on to `slot_migration`, and in a cluster that runs itself to `management`.
//! 4. Steps that wait for replicas or for the disk continue in `cluster_timeout`.
//!
//! If the shard is a group, the group elects the primary, and `shard_group` tells the protocol the result.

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
use crate::cluster::{ClusterPart, ClusterState, bus, has_keys_of_shard, options};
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

    /// Tells the protocol what has happened on a link of the bus. Returns false if the link no longer exists.
    pub fn tell_of_bus(&mut self, link: LinkId, tell: impl FnOnce(&mut Cluster)) -> bool {
        self.due.mark(Phase::Cluster);
        let state = self.cluster_state.running_mut().filter(|_| self.effects.links.has(link));
        state.map(|state| tell(&mut state.cluster)).is_some()
    }

    /// Tells the protocol how far replication is: at each tick, and before it decides about an import.
    fn report_replication(&mut self, engine: &Engine) {
        let Some(state) = self.cluster_state.running_mut() else { return };
        let ClusterState { cluster, has_synced, assigned_role, .. } = state;
        let (is_streaming, down_since) = self.replication.stream_state(engine.data.now.mono);
        // Until this node has taken its assigned role, any stream is that of its former primary.
        let link_up = is_streaming && assigned_role.is_none();
        // The stream may have begun and ended since the last call.
        let has_streamed = assigned_role.is_none() && self.replication.has_streamed();
        *has_synced |= (link_up || has_streamed) && !engine.data.loading;
        if has_streamed && !engine.data.loading {
            cluster.stream_received(down_since.unwrap_or(engine.data.now.mono));
        }
        // If the shard has no other copy left, whatever this replica has of it counts as one.
        if !*has_synced && !engine.data.loading && cluster.is_last_resort() {
            // A file with a history but no keys is either the copy of an empty shard or outdated. So it
            // counts only if no other node of the shard can return with keys.
            let is_empty_copy = engine.data.keyspace.is_empty() && self.replication.position().is_some();
            *has_synced = has_keys_of_shard(engine, cluster)
                || is_empty_copy && cluster.table().is_shard_without_keys();
        }
        // Other nodes read a replica's offset of zero as "no data". The stream of a new primary may really be
        // at zero, so a synced replica reports at least 1.
        let offset = match (self.replication.is_following(), *has_synced) {
            // Keys that the replica has loaded after a crash may have no offset. They must still rank above
            // the dataset of an empty primary, at 1, and that of a former primary, at 2.
            (true, true) if !has_streamed && !engine.data.keyspace.is_empty() => {
                self.replication.offset().max(3)
            }
            (true, true) => self.replication.offset().max(1),
            (true, false) => 0,
            (false, _) => self.replication.offset(),
        };
        self.replication.keep_replicas_ahead(cluster.may_lack_writes());
        self.replication.note_wait_in_cluster(&mut self.effects, cluster);
        let offset_at_start = self.replication.offset_at_start();
        cluster.set_replication(ReplicationInfo {
            offset,
            offset_at_start,
            keys_predate_stream: self.replication.keys_predate_stream(),
            link_up,
            down_since,
            has_synced: *has_synced,
            is_loading: !self.is_up,
            // Save points count too. Otherwise a primary that restarts before its first snapshot would serve
            // its shard empty, while the replica with the keys is away.
            has_lost_files: (engine.config.appendonly || !engine.config.save.is_empty())
                && offset_at_start == Some(0)
                && engine.data.keyspace.is_empty(),
            replicas_online: self.replication.replicas_online(),
        });
    }

    /// Continues the steps that have waited for replicas or the disk, and fires the protocol's timer if it is
    /// due.
    pub fn cluster_timeout(&mut self, engine: &mut Engine) {
        self.cluster_state.report_records(engine);
        self.report_recorded(engine);
        self.advance_set_slot(engine);
        self.slot_migrator.retry_vacancies();
        self.report_secured_copies(engine);
        self.set_foreign_keys_aside(engine);
        if self.cluster_state.protocol().is_some_and(|cluster| cluster.migrations().is_importing()) {
            self.keep_imports_secured(engine);
        }
        self.report_replication(engine);
        let Some(cluster) = self.cluster_state.protocol() else { return };
        if cluster.poll_timeout() <= engine.data.now.mono {
            self.supply_line(engine);
            self.inform_management(engine);
            let cluster = &mut self.cluster_state.running_mut().expect("looked at above").cluster;
            cluster.set_passwords(bus::passwords(engine));
            cluster.timeout(engine.data.now);
            self.introduce_members(engine);
            self.review_passes(engine);
        }
        self.due.mark(Phase::Cluster);
        self.cluster_state.close_stranded_clients(engine, &mut self.effects);
        self.cluster_state.check_whole_databases(engine, &mut self.effects);
    }

    /// Lets logins use the passes that the nodes have agreed on for a change of their password.
    fn review_passes(&mut self, engine: &mut Engine) {
        let passes = self.cluster_state.protocol().map(bus::passes);
        if let Some(passes) = passes.filter(|passes| *passes != engine.config.passes) {
            engine.configure(|config| config.passes = passes);
            self.replication.config_changed(engine);
        }
    }

    /// When `cluster_timeout` has to run next. `Mono(0)` means at once, because a step has finished waiting.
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

    /// Gives up the steps of the cluster whose requests for securing have failed.
    pub(super) fn cluster_not_secured(&mut self, engine: &Engine, cause: &str) {
        let Some(state) = self.cluster_state.running_mut() else { return };
        // The manager needs no answer, because it repeats its order.
        state.securing_copies = None;
        let secured = &self.effects.gate.secured;
        let has_failed = |it: &mut Recording| it.securing.is_some_and(|request| secured.is_before(request));
        for Recording { job, .. } in self.slot_migrator.recording.extract_if(.., has_failed) {
            state.cluster.migration_not_secured(job, cause, engine.data.now);
        }
        self.due.mark(Phase::Cluster);
    }

    /// Writes the snapshot that has to precede the deletion of foreign keys, and lets the deletion begin when
    /// it is on disk.
    fn set_foreign_keys_aside(&mut self, engine: &mut Engine) {
        let Some(state) = self.cluster_state.running_mut() else { return };
        if self.persistence.keeps_files(engine) {
            state.sweep_inherited_keys(engine, &mut self.effects);
        }
        let Some(path) = &state.foreign_keys else { return };
        if self.persistence.has_set_aside(path) {
            state.foreign_keys = None;
            // Without a new snapshot, the next start would find the keys and set them aside again.
            state.saves_after_purge = !engine.config.appendonly;
        } else if !self.persistence.is_saving() {
            let aux = self.replication.snapshot_aux(engine);
            let reason = "This node has keys of slots that are not its own, and their owners may lack them.";
            self.persistence.set_dataset_aside(engine, &mut self.effects, aux, path, reason);
        }
    }

    /// Handles the result of a disk operation on nodes.conf.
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
            Some(FileOutcome::Read(text)) => {
                // Redis creates the file before it has anything to save, and people create it in order to mount it.
                let text = text.filter(|text| !text.is_empty());
                self.start_cluster_protocol(engine, text.as_deref());
            }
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
    }

    /// Starts the protocol from the `text` of nodes.conf, or as a new node if there is no such file.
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
                cluster.set_passwords(bus::passwords(engine));
                if !engine.config.cluster_drain_persistent && text.is_some() {
                    // A restart cancels a drain. The call fails at a node without `cluster-seeds`, which has
                    // no drain to cancel.
                    let _ = cluster.drain(false, engine.data.now);
                }
                if cluster.myself().is_primary() && cluster.myself().slots.is_empty() {
                    self.replication.starts_without_shard();
                }
                self.cluster_state.begin(|file| ClusterState::new(engine, cluster, file));
                // The cron and the protocol's tick have the same period. Aligning them saves wake-ups.
                self.cron.next_round = engine.data.now.mono;
                // A node that only reads files has no clients, and has not waited for this.
                if !self.persistence.has_begun_loading {
                    self.load(engine);
                }
            }
            Err(error) => {
                let path = &engine.config.cluster_config_file;
                self.effects.fatal(format!(
                    "Unrecoverable error: corrupted cluster config file {path}: {error}. It is left as it is."
                ));
            }
        }
    }

    /// Compares the loaded dataset with the node's slots, and lets the node take the role that it was
    /// assigned.
    pub fn cluster_loaded(&mut self, engine: &mut Engine) {
        let Some(cluster_state) = self.cluster_state.running_mut() else { return };
        cluster_state.has_synced = has_keys_of_shard(engine, &cluster_state.cluster);
        let is_first_load = !std::mem::replace(&mut cluster_state.is_dataset_reported, true);
        self.cluster_state.report_records(engine);
        self.cluster_state.reconcile_slots(engine, &mut self.effects);
        if is_first_load {
            // Slot migrations now continue from their records.
            self.tell_cluster(engine, |cluster, now| cluster.dataset_loaded(now));
        }
        self.due.mark(Phase::Cluster);
    }
}
