//! Commands of operators: CLUSTER MIGRATESLOTS, CANCELSLOTMIGRATIONS and GETSLOTMIGRATIONS as in Valkey 9,
//! CLUSTER MIGRATION as in Redis 8.4.

use squall_clock::Now;

use super::import::AfterDeletion;
use super::job::JobState;
use super::{MigrationLink, MigrationMessage, MigrationProtocol};
use crate::admin::OrderResult;
use crate::cluster::Cluster;
use crate::slots::{SetSlot, SlotSet};
use crate::{JobId, NodeId};

impl Cluster {
    /// CLUSTER MIGRATESLOTS: starts all of these migrations, or none.
    pub fn migrate_slots(&mut self, requests: Vec<(SlotSet, NodeId)>, now: Now) -> OrderResult {
        self.now = now;
        let mut all = SlotSet::default();
        for (slots, target) in &requests {
            self.check_export(slots, *target)?;
            if matches!(self.members.migration_protocol(*target), MigrationProtocol::Redis(_)) {
                return Err("ERR The target node is Redis: send CLUSTER MIGRATION IMPORT to it".into());
            }
            if slots.iter().any(|slot| !all.insert(slot)) {
                return Err("ERR Slot ranges in CLUSTER MIGRATESLOTS overlap".into());
            }
        }
        for (slots, target) in requests {
            let job = JobId::random(&mut self.rng);
            self.begin_export(job, slots, target, None);
        }
        self.save_if_due(false);
        Ok(())
    }

    /// Checks that this node can give these slots to `target`.
    pub(super) fn check_export(&self, slots: &SlotSet, target: NodeId) -> OrderResult {
        if !self.members.me().is_primary() {
            return Err("ERR Slot migration can only be used on primary nodes.".into());
        }
        let Some(node) = self.members.joined(target) else {
            return Err(format!("ERR Unknown node name: {target}").into());
        };
        if target == self.my_id() {
            return Err("ERR Target node can not be this node itself".into());
        }
        if !node.is_primary() {
            return Err("ERR Target node is not a primary".into());
        }
        // An older server would refuse each attempt.
        if self.members.migration_protocol(target) == MigrationProtocol::Unknown {
            return Err("ERR Target node does not know how to take slots over from this one".into());
        }
        if self.members.common_owner(slots) != Some(self.my_id()) {
            return Err("ERR Slots are not served by this node".into());
        }
        self.check_not_moving(slots)
    }

    /// Checks that none of the slots is on its way already. An open slot has keys at two nodes, so a copy
    /// from one of them would be incomplete.
    fn check_not_moving(&self, slots: &SlotSet) -> OrderResult {
        if slots.iter().any(|slot| self.slot_transfer(slot) != SetSlot::Stable) {
            return Err("ERR I am already migrating or importing slots by CLUSTER SETSLOT".into());
        }
        if self.migrations.is_busy_with(slots, None) {
            Err("ERR I am already migrating or importing one of these slots".into())
        } else {
            Ok(())
        }
    }

    /// CLUSTER MIGRATION IMPORT: returns the id of the migration.
    pub fn import_slots(
        &mut self,
        slots: SlotSet,
        now: Now,
    ) -> Result<JobId, std::borrow::Cow<'static, str>> {
        self.now = now;
        if !self.members.me().is_primary() {
            return Err("ERR Slot migration can only be used on master nodes.".into());
        }
        let Some(source) = self.members.common_owner(&slots) else {
            return Err("ERR Slots belong to different source nodes, or to none".into());
        };
        if source == self.my_id() {
            return Err("ERR This node is already the owner of the slots".into());
        }
        match self.members.migration_protocol(source) {
            MigrationProtocol::Squall | MigrationProtocol::Redis(_) => {}
            MigrationProtocol::Valkey => {
                return Err("ERR The source node is Valkey: send CLUSTER MIGRATESLOTS to it".into());
            }
            MigrationProtocol::Unknown => {
                return Err("ERR The source node does not know how to give slots to this one".into());
            }
        }
        self.check_not_moving(&slots)?;
        let job = JobId::random(&mut self.rng);
        self.begin_import(job, slots, source);
        self.save_if_due(false);
        Ok(job)
    }

    /// CLUSTER CANCELSLOTMIGRATIONS: cancels the exports of this node that are not granted yet, and returns
    /// their number.
    pub fn cancel_exports(&mut self, now: Now) -> usize {
        self.now = now;
        let jobs: Vec<JobId> = self.migrations.exports.keys().copied().collect();
        let cancelled = jobs.into_iter().filter(|job| self.cancel_export(*job)).count();
        self.save_if_due(false);
        cancelled
    }

    /// CLUSTER MIGRATION CANCEL: cancels one migration, or all, and returns their number.
    pub fn cancel_migrations(&mut self, only: Option<JobId>, now: Now) -> usize {
        self.now = now;
        let is_wanted = |job: &JobId| only.is_none_or(|only| only == *job);
        let exports: Vec<JobId> = self.migrations.exports.keys().copied().filter(is_wanted).collect();
        let imports: Vec<JobId> = self.migrations.imports.keys().copied().filter(is_wanted).collect();
        let mut cancelled = exports.into_iter().filter(|job| self.cancel_export(*job)).count();
        for job in imports {
            // It is too late for an import whose slots are being taken, or may have been granted.
            if !self.migrations.imports[&job].pauses_requests() {
                self.drop_copy(job, AfterDeletion::End(JobState::Cancelled), "");
                cancelled += 1;
            }
        }
        self.save_if_due(false);
        cancelled
    }

    fn cancel_export(&mut self, job: JobId) -> bool {
        // After GRANT only the target's shard decides.
        if self.migrations.exports[&job].may_be_taken() {
            return false;
        }
        self.end_attempt(job, "");
        self.end_export(job, JobState::Cancelled, "");
        true
    }

    /// Handles REQUEST: a target wants slots that this node owns.
    pub(super) fn export_requested(
        &mut self,
        link: MigrationLink,
        job: JobId,
        target: NodeId,
        slots: SlotSet,
    ) {
        // A target repeats its request after a broken connection. The running migration must not make this
        // node refuse it.
        let is_known = self.migrations.exports.get(&job).is_some_and(|export| export.slots == slots);
        let checked = if is_known { Ok(()) } else { self.check_export(&slots, target) };
        match checked {
            Ok(()) => {
                self.send_migration_message(link, MigrationMessage::Accepted);
                if !is_known {
                    self.begin_export(job, slots, target, None);
                }
            }
            Err(reason) => self.send_migration_message(link, MigrationMessage::Refused(reason.into_owned())),
        }
    }
}
