//! Atomic slot migration: whole slots move from one shard to another, driven by the servers themselves. At
//! any time only one shard serves a slot, so clients never have to ask two nodes for a key.
//!
//! ```text
//!   source (owns the slots)                         target
//!   ESTABLISH job slots        ->     deletes keys it may have of them; record for its replicas: Importing
//!                              <-     ACCEPTED, once that record is secured
//!   keys, and later writes     ->
//!   pauses requests for the slots
//!   COMPLETE                   ->     has applied everything; record for its replicas: Taking
//!                              <-     READY, once the copy and that record are secured, and nodes.conf is writable
//!   stops claiming the slots: in nodes.conf, and by a record for its replicas: Granted
//!   GRANT                      ->     takes the slots under a new epoch, in nodes.conf
//!                              <-     OWNED
//!   redirects clients to the target; deletes the keys, then the record
//! ```
//!
//! The **source** exports the slots, and the **target** imports them. A **record** is an entry of a shard's
//! replication stream that says how far a migration has come, so that a replica that takes over can continue
//! it. In the examples, A is the source and B the target.
//!
//! **Secured** means that the target and its replicas would still have it after a loss of power. Without
//! that, the slots could change hands while the only saved copy of their keys is at the source, which deletes
//! it.
//!
//! Until GRANT the source decides alone: after any error it keeps the slots, and the target deletes its copy.
//! After GRANT only the target's shard knows whether it took them. If the connection breaks then, the source,
//! or the replica that replaced it, keeps requests paused and asks that shard (OUTCOME). The answer is final:
//! either the target's shard takes the slots now, or it never will. A replica that replaced the target knows
//! from its records that its copy is complete, and asks the source's shard. So no decision depends on a
//! timeout, or on whether a node counts as failed.
//!
//! - `protocol`: the messages between source and target; `job`: a migration's status, records and orders;
//! - `export`: the source's side; `import`: the target's side;
//! - `outcome`: answers to OUTCOME;
//! - `foreign`: what differs where the other end is Redis or Valkey;
//! - `commands`: commands of operators.
//!
//! The server itself copies, applies and deletes the keys, and reports when it has done so. Commands and
//! states follow the documentation of Valkey 9 and Redis 8.4; the protocol is Squall's own.

mod commands;
mod export;
mod foreign;
mod import;
pub(crate) mod job;
mod outcome;
mod protocol;

use std::collections::BTreeMap;

use squall_clock::{Mono, Nanos, Now};

pub use foreign::MigrationProtocol;
pub use job::{JobState, JobStatus, MigrationLink, MigrationOrder, MigrationRecord, Operation, RecordKind};
pub use protocol::{MigrationMessage, parse_slots};

use crate::Options;
use crate::cluster::Cluster;
use crate::event::Event;
use crate::slots::SlotSet;
use crate::{JobId, Members, NodeId};

use self::export::Export;
use self::import::Import;
use self::job::{History, Job};

/// Delay between two attempts, and between two questions for the outcome.
const RETRY_DELAY: Nanos = Nanos::from_millis(500);
/// How long a source may pause requests before the attempt has failed, at least.
const HANDOVER_TIMEOUT_MIN: Nanos = Nanos::from_secs(5);
/// How long a migration may make no progress before it has failed, at least.
const PROGRESS_TIMEOUT_MIN: Nanos = Nanos::from_secs(30);

/// All migrations that this node takes part in.
#[derive(Default)]
pub struct SlotMigrations {
    exports: BTreeMap<JobId, Export>,
    imports: BTreeMap<JobId, Import>,
    /// The records in this shard's replication stream, for the case that this node becomes its primary.
    records: BTreeMap<JobId, MigrationRecord>,
    /// Whether the primary has been about to take slots since this node's last election. It may then have
    /// taken a new epoch, and the stream can delete the record before the bus brings that epoch.
    pub has_seen_taking: bool,
    /// The open connections, each with its migration once that is known.
    links: BTreeMap<MigrationLink, Option<JobId>>,
    last_link: u64,
    history: History,
}

impl Cluster {
    // --- Reports of the server ---

    /// Reports that a source or a target has connected to this node.
    pub fn migration_accepted(&mut self) -> MigrationLink {
        self.migrations.add_link(None)
    }

    /// Reports that the connection of a [`MigrationOrder::Connect`] is open.
    pub fn migration_opened(&mut self, link: MigrationLink, now: Now) {
        self.now = now;
        match self.migrations.job_of(link) {
            Some(Job::Export(name)) => self.export_link_opened(name, link),
            Some(Job::Import(name)) => self.import_link_opened(name, link),
            None => self.close_migration_link(link),
        }
        self.save_if_due(false);
    }

    /// Reports that a connection has ended, or could not be opened.
    pub fn migration_closed(&mut self, link: MigrationLink, now: Now) {
        self.now = now;
        match self.migrations.job_of(link) {
            Some(Job::Export(name)) => self.export_link_lost(name, link),
            Some(Job::Import(name)) => self.import_link_lost(name, link),
            None => {}
        }
        self.migrations.links.remove(&link);
        self.save_if_due(false);
    }

    /// Handles a message from the other end of a migration.
    pub fn migration_message(&mut self, link: MigrationLink, message: MigrationMessage, now: Now) {
        self.now = now;
        match message {
            MigrationMessage::Establish { job, source, slots } => {
                self.import_established(link, job, source, slots)
            }
            MigrationMessage::Complete => self.import_complete(link),
            MigrationMessage::Grant => {
                // A GRANT counts only on the connection on which this node has said READY. After anything
                // else it may have deleted its copy, or told the source that it does not take the slots.
                if let Some(name) = self.import_in_state(link, import::State::Ready) {
                    self.claim_slots(name);
                }
            }
            MigrationMessage::Request { job, target, slots } => {
                self.export_requested(link, job, target, slots)
            }
            MigrationMessage::Outcome { asker, slots } => self.answer_outcome(link, asker, &slots),
            reply => match self.migrations.job_of(link) {
                Some(Job::Export(name)) => self.handle_export_reply(name, link, reply),
                Some(Job::Import(name)) => self.handle_import_reply(name, link, reply),
                None => self.close_migration_link(link),
            },
        }
        self.save_if_due(false);
    }

    /// Reports that all keys have been sent, and that only few writes still wait to be sent.
    pub fn migration_copied(&mut self, link: MigrationLink, now: Now) {
        self.now = now;
        if let Some(Job::Export(name)) = self.migrations.job_of(link) {
            self.export_copied(name, link);
        }
        self.save_if_due(false);
    }

    /// Reports that a [`MigrationOrder::DeleteKeys`] is done.
    pub fn migration_keys_deleted(&mut self, job: JobId, now: Now) {
        self.now = now;
        self.import_keys_deleted(job);
        self.export_keys_deleted(job);
        self.save_if_due(false);
    }

    /// Reports that a [`MigrationOrder::Record`] is done.
    pub fn migration_recorded(&mut self, job: JobId, now: Now) {
        self.now = now;
        self.export_recorded(job);
        self.import_recorded(job);
        self.save_if_due(false);
    }

    /// Reports that the whole dataset was deleted or replaced. What has been copied no longer matches the
    /// source, so the attempts begin again.
    pub fn dataset_replaced(&mut self, now: Now) {
        self.now = now;
        self.restart_exports("the dataset was replaced");
        self.drop_imports("the dataset was replaced");
        self.save_if_due(false);
    }

    /// Sets the records of this shard's replication stream. To call whenever they change.
    pub fn set_migration_records(&mut self, records: BTreeMap<JobId, MigrationRecord>) {
        // A slot in an atomic migration has a settled owner. An earlier SETSLOT must not be applied to it
        // after a failover.
        let is_moving = |slot: &crate::Slot| records.values().any(|record| record.slots.contains(*slot));
        self.unconfirmed_owners.retain(|slot, _| !is_moving(slot));
        self.migrations.has_seen_taking |= self.migrations.is_about_to_take_slots();
        self.migrations.records = records;
        self.durability.bump_version();
    }

    /// Reports that the dataset is loaded, with its records. A primary continues their migrations.
    pub fn dataset_loaded(&mut self, now: Now) {
        self.now = now;
        if self.members.me().is_primary() {
            self.resume_slot_migrations();
        }
        self.save_if_due(false);
    }

    /// Slots of which this node may have an incomplete copy, which clients must not see.
    pub fn hidden_slots(&self) -> SlotSet {
        let imports = self.migrations.imports.values().filter(|import| import.has_keys());
        let imported = imports.flat_map(|import| import.slots.iter());
        let primary = self.members.my_shard_primary();
        let recorded = self.migrations.records.values().filter(|record| record.kind != RecordKind::Granted);
        let recorded = recorded.flat_map(|record| record.slots.iter());
        imported.chain(recorded.filter(|slot| self.members.owner(*slot) != Some(primary))).collect()
    }

    // --- Internal ---

    /// The slots that this node claims: its own without those that it has granted to another shard.
    pub(crate) fn claimed_slots(&self) -> SlotSet {
        let mut slots = self.members.me().slots.clone();
        for slot in self.migrations.granted_slots().map(|(slot, _)| slot) {
            slots.remove(slot);
        }
        slots
    }

    /// Continues the migrations of the records, because this node has become a primary or restarted as one.
    pub(crate) fn resume_slot_migrations(&mut self) {
        for (job, record) in self.migrations.records.clone() {
            match record.kind {
                RecordKind::Granted => self.resume_grant(job, record),
                RecordKind::Importing | RecordKind::Taking => self.resume_import(job, record),
            }
        }
    }

    /// Ends all migrations here, because this node has become a replica. The records stay, and its primary
    /// continues from them.
    pub(crate) fn abandon_slot_migrations(&mut self) {
        let links: Vec<MigrationLink> = self.migrations.links.keys().copied().collect();
        for link in links {
            self.close_migration_link(link);
        }
        for name in self.migrations.exports.keys().copied().collect::<Vec<_>>() {
            let export = &self.migrations.exports[&name];
            // A primary that has given its last slots away follows their new owner. Its migration has then
            // succeeded.
            if export.may_be_taken() && self.members.common_owner(&export.slots) == Some(export.target) {
                self.end_export(name, JobState::Success, "")
            } else {
                self.end_export(name, JobState::Failed, "this node is no primary any more")
            }
        }
        for name in self.migrations.imports.keys().copied().collect::<Vec<_>>() {
            self.end_import(name, JobState::Failed, "this node is no primary any more");
        }
    }

    fn push_migration_order(&mut self, order: MigrationOrder) {
        self.push(Event::SlotMigration(order));
    }

    fn send_migration_message(&mut self, link: MigrationLink, message: MigrationMessage) {
        self.push_migration_order(MigrationOrder::Send { link, message });
    }

    fn close_migration_link(&mut self, link: MigrationLink) {
        if self.migrations.links.remove(&link).is_some() {
            self.push_migration_order(MigrationOrder::Close { link });
        }
    }

    /// Dials the primary of a node's shard; `None` if that shard has no healthy primary.
    fn connect_to_shard(&mut self, node: NodeId, job: JobId) -> Option<(MigrationLink, NodeId)> {
        let primary = self.members.shard_primary_of(node)?;
        let node = self.members.get(primary).filter(|node| !node.host.is_empty())?;
        let host = node.host.clone();
        let port = node.ports.client;
        let link = self.migrations.add_link(Some(job));
        self.push_migration_order(MigrationOrder::Connect { link, node: primary, host, port });
        Some((link, primary))
    }

    /// How long requests may be paused while slots change hands, as in a manual failover.
    pub fn handover_timeout(&self) -> Nanos {
        self.options.manual_failover_timeout.max(HANDOVER_TIMEOUT_MIN)
    }
}

impl Options {
    /// How long a migration may make no progress before its connection is given up.
    fn progress_timeout(&self) -> Nanos {
        self.node_timeouts(4).max(PROGRESS_TIMEOUT_MIN)
    }
}

impl SlotMigrations {
    /// Whether this replica's primary has a complete copy of some slots, and takes them as soon as they are
    /// granted.
    pub fn is_about_to_take_slots(&self) -> bool {
        self.records.values().any(|record| record.kind == RecordKind::Taking)
    }

    /// Whether this node's shard has a copy of slots that it does not own yet.
    pub fn is_importing(&self) -> bool {
        self.records.values().any(|record| record.kind != RecordKind::Granted)
    }

    fn add_link(&mut self, job: Option<JobId>) -> MigrationLink {
        self.last_link += 1;
        let link = MigrationLink(self.last_link);
        self.links.insert(link, job);
        link
    }

    /// The job that currently uses this connection.
    fn job_of(&self, link: MigrationLink) -> Option<Job> {
        let name = (*self.links.get(&link)?)?;
        if self.exports.get(&name).is_some_and(|export| export.link == Some(link)) {
            return Some(Job::Export(name));
        }
        let import = self.imports.get(&name).filter(|import| import.link == Some(link));
        import.map(|_| Job::Import(name))
    }

    /// Whether a migration other than `but` has some of these slots. A slot is in one migration at a time, or
    /// two targets could both be granted it.
    fn is_busy_with(&self, slots: &SlotSet, but: Option<JobId>) -> bool {
        let (exports, imports) = self.jobs_for_slots(slots);
        exports.into_iter().chain(imports).any(|job| Some(job) != but)
    }

    /// All running migrations, and at most `over_max` finished ones.
    pub fn status(&self, over_max: usize) -> Vec<JobStatus> {
        let exports = self.exports.values().map(|export| &export.status);
        let imports = self.imports.values().map(|import| &import.status);
        let mut jobs: Vec<JobStatus> =
            self.history.newest(over_max).chain(exports).chain(imports).cloned().collect();
        jobs.sort_by_key(|job| (job.created.mono, job.id));
        jobs
    }

    /// The slots of all records. Their keys must not be deleted as keys of foreign slots: the migration
    /// deletes them.
    pub fn recorded_slots(&self) -> SlotSet {
        self.records.values().flat_map(|record| record.slots.iter()).collect()
    }

    /// The slots that this shard has granted to another one, according to its records.
    pub fn recorded_grants(&self) -> impl Iterator<Item = crate::Slot> {
        let grants = self.records.values().filter(|record| record.kind == RecordKind::Granted);
        grants.flat_map(|record| record.slots.iter())
    }

    /// Whether the slots of a record may still end up at this node's shard, so that its copy of their keys
    /// may be needed. A primary that has died also leaves records that are settled, and these must not keep
    /// its replica from being drained.
    pub(crate) fn may_get_recorded_slots(&self, members: &Members) -> bool {
        self.records.values().any(|record| match record.kind {
            RecordKind::Importing => false,
            RecordKind::Taking => true,
            RecordKind::Granted => record.slots.iter().any(|slot| members.owner(slot).is_none()),
        })
    }

    /// Slots whose requests are paused until their owner is known.
    pub fn paused_slots(&self) -> SlotSet {
        self.paused().flat_map(SlotSet::iter).collect()
    }

    /// Whether requests for the slot are paused.
    pub fn is_slot_paused(&self, slot: crate::Slot) -> bool {
        self.paused().any(|slots| slots.contains(slot))
    }

    pub(crate) fn paused(&self) -> impl Iterator<Item = &SlotSet> {
        let exports = self.exports.values().filter(|export| export.pauses_requests());
        let imports = self.imports.values().filter(|import| import.pauses_requests());
        exports.map(|export| &export.slots).chain(imports.map(|import| &import.slots))
    }

    /// Slots that another shard may have taken, each with the target.
    pub(crate) fn granted_slots(&self) -> impl Iterator<Item = (crate::Slot, NodeId)> + '_ {
        let exports = self.exports.values().filter(|export| export.is_released());
        exports.flat_map(|export| export.slots.iter().map(|slot| (slot, export.target)))
    }

    pub(crate) fn deadline(&self, handover_timeout: Nanos) -> Option<Mono> {
        let exports = self.exports.values().filter_map(|export| export.deadline(handover_timeout));
        exports.chain(self.imports.values().filter_map(Import::deadline)).min()
    }

    fn export_mut(&mut self, name: JobId) -> &mut Export {
        self.exports.get_mut(&name).expect("the caller has looked it up")
    }

    fn import_mut(&mut self, name: JobId) -> &mut Import {
        self.imports.get_mut(&name).expect("the caller has looked it up")
    }

    /// The exports and the imports that have any of these slots.
    fn jobs_for_slots(&self, slots: &SlotSet) -> (Vec<JobId>, Vec<JobId>) {
        let overlaps = |other: &SlotSet| slots.iter().any(|slot| other.contains(slot));
        let exports = self.exports.iter().filter(|(_, export)| overlaps(&export.slots));
        let imports = self.imports.iter().filter(|(_, import)| overlaps(&import.slots));
        (exports.map(|(name, _)| *name).collect(), imports.map(|(name, _)| *name).collect())
    }
}
