//! The source's side of a migration: it copies the keys, pauses requests, grants the slots and deletes the
//! keys; or it keeps the slots.

use std::collections::BTreeMap;

use squall_clock::{Mono, Nanos, Now};

use super::job::{JobState, JobStatus, Operation};
use super::{MigrationLink, MigrationMessage, MigrationOrder, MigrationRecord, RETRY_DELAY, RecordKind};
use crate::cluster::Cluster;
use crate::durability::Deferred;
use crate::probes::ClusterProbe;
use crate::slots::SlotSet;
use crate::{Epoch, JobId, NodeId, ShardId};

const CANNOT_SAVE: &str = "the source cannot save its cluster configuration";

/// A migration at its source. It may take several attempts.
pub(crate) struct Export {
    pub slots: SlotSet,
    /// The primary that gets the slots, as far as this node knows.
    pub target: NodeId,
    /// The target's shard at the beginning, in a managed cluster.
    shard: Option<ShardId>,
    pub link: Option<MigrationLink>,
    pub status: JobStatus,
    state: State,
    /// When the migration last made progress.
    last_progress: Mono,
    /// When this node last dialed the target, or sent it a message that needs an answer.
    asked: Mono,
    /// When a pause first ran out before the slots could be granted.
    late_since: Option<Mono>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum State {
    /// There is no connection. The next attempt begins at `until`.
    Waiting {
        until: Mono,
    },
    Connecting,
    /// ESTABLISH has been sent, and the target has not accepted yet.
    Establishing,
    Copying,
    /// Requests are paused, and all writes have been sent, followed by COMPLETE.
    Paused {
        since: Mono,
    },
    /// The target is ready, and this node no longer claims the slots. GRANT waits until that is on disk
    /// (`durable`) and known to the replicas (`recorded`).
    Releasing {
        since: Mono,
        durable: bool,
        recorded: bool,
    },
    /// GRANT has been sent, so the target may have taken the slots.
    Granted {
        since: Mono,
    },
    /// The connection broke after GRANT: this node asks the target's shard for the outcome.
    Asking {
        since: Mono,
        next: Mono,
    },
}

impl Export {
    pub fn pauses_requests(&self) -> bool {
        matches!(self.state, State::Paused { .. }) || self.is_released()
    }

    /// Whether this node has stopped claiming the slots.
    pub fn is_released(&self) -> bool {
        matches!(self.state, State::Releasing { .. }) || self.may_be_taken()
    }

    /// Whether only the target's shard knows the owner of the slots.
    pub fn may_be_taken(&self) -> bool {
        matches!(self.state, State::Granted { .. } | State::Asking { .. })
    }

    pub fn deadline(&self, handover_timeout: Nanos) -> Option<Mono> {
        match self.state {
            State::Waiting { until } => Some(until),
            State::Paused { since } | State::Releasing { since, .. } => Some(since + handover_timeout),
            State::Asking { next, .. } if self.link.is_none() => Some(next),
            _ => None,
        }
    }

    fn enter(&mut self, state: State, now: Now) {
        let paused_since = self.paused_since();
        let job_state = job_state(state);
        self.state = state;
        self.asked = now.mono;
        if self.status.state != job_state {
            self.status.enter(job_state, now);
        }
        if let Some(since) = paused_since
            && self.paused_since().is_none()
        {
            self.status.add_pause(since, now);
        }
    }

    fn paused_since(&self) -> Option<Mono> {
        match self.state {
            State::Paused { since }
            | State::Releasing { since, .. }
            | State::Granted { since }
            | State::Asking { since, .. } => Some(since),
            _ => None,
        }
    }
}

fn job_state(state: State) -> JobState {
    match state {
        State::Waiting { .. } => JobState::Waiting,
        State::Connecting => JobState::Connecting,
        State::Establishing => JobState::Establishing,
        State::Copying => JobState::Copying,
        State::Paused { .. } | State::Releasing { .. } => JobState::Pausing,
        State::Granted { .. } | State::Asking { .. } => JobState::Granted,
    }
}

impl Cluster {
    /// Starts a migration; the first attempt begins at once, over `link` if the target has connected.
    pub(super) fn begin_export(
        &mut self,
        name: JobId,
        slots: SlotSet,
        target: NodeId,
        link: Option<MigrationLink>,
    ) {
        let now = self.now;
        let status = JobStatus::new(name, Operation::Export, slots.clone(), self.my_id(), target, now);
        let state = if link.is_some() { State::Establishing } else { State::Waiting { until: now.mono } };
        let shard = self.members.get(target).and_then(|node| node.shard).filter(|_| self.is_managed());
        let export = Export {
            slots,
            target,
            shard,
            link,
            status,
            state,
            last_progress: now.mono,
            asked: now.mono,
            late_since: None,
        };
        self.probes.insert(ClusterProbe::SlotMigrationStarted);
        self.notice(format!("Slot migration {name}: {} to {target}", export.slots));
        self.migrations.exports.insert(name, export);
        self.poll_exports();
    }

    /// Continues a migration whose slots this node's shard has granted, by asking the target's shard for the
    /// outcome. Requests for the slots wait meanwhile. Serving them could make two owners, and deleting their
    /// keys could destroy the only copy.
    pub(super) fn resume_grant(&mut self, name: JobId, record: MigrationRecord) {
        let myself = self.my_id();
        let now = self.now;
        // No node claims granted slots. So they have no owner here if the former primary had inherited the
        // grant itself.
        let is_unsettled = |slot| self.members.owner(slot).is_none_or(|owner| owner == myself);
        if !record.slots.iter().all(is_unsettled) || self.migrations.is_busy_with(&record.slots, None) {
            // The grant is settled, or was never made. The former primary may have failed before it had
            // deleted the keys, which would otherwise stay here for ever.
            return self.delete_granted_keys(name, &record.slots);
        }
        self.members.assign(&record.slots, Some(myself));
        let slots = record.slots;
        let target = record.peer;
        let status = JobStatus::new(name, Operation::Export, slots.clone(), myself, target, now);
        let state = State::Asking { since: now.mono, next: now.mono };
        let export = Export {
            slots,
            target,
            shard: None,
            link: None,
            status,
            state,
            last_progress: now.mono,
            asked: now.mono,
            late_since: None,
        };
        self.migrations.exports.insert(name, export);
        self.durability.save_now();
    }

    /// Finds the grants in a nodes.conf that has just been read. The file shows them as migrating slots that
    /// this shard does not own.
    pub(crate) fn restore_grants(&mut self) {
        let myself = self.my_id();
        let shard_primary = self.members.my_shard_primary();
        // Migrating slots that the shard does own are moves key by key, and stay open also at a replica. If
        // that were elected without them, clients would create anew the keys that have moved, and MIGRATE
        // would then overwrite the real ones.
        let granted: Vec<_> = self
            .migrating
            .iter()
            .map(|(slot, to)| (*slot, *to))
            .filter(|(slot, _)| self.members.owner(*slot) != Some(shard_primary))
            .collect();
        let mut by_target: BTreeMap<NodeId, SlotSet> = BTreeMap::new();
        for (slot, to) in granted {
            self.migrating.remove(&slot);
            // If the slot has another owner, the grant is settled. And only a primary may ask for the
            // outcome.
            if self.members.owner(slot).is_none() && self.members.me().is_primary() {
                by_target.entry(to).or_default().insert(slot);
            }
        }
        for (peer, slots) in by_target {
            self.members.assign(&slots, Some(myself));
            let name = JobId::random(&mut self.rng);
            self.resume_grant(name, MigrationRecord { kind: RecordKind::Granted, peer, slots });
        }
    }

    pub(super) fn export_link_opened(&mut self, name: JobId, link: MigrationLink) {
        let myself = self.my_id();
        let now = self.now;
        let export = self.migrations.export_mut(name);
        let slots = export.slots.clone();
        match export.state {
            State::Connecting => {
                export.enter(State::Establishing, now);
                self.send_migration_message(
                    link,
                    MigrationMessage::Establish { job: name, source: myself, slots },
                );
            }
            State::Asking { .. } => {
                self.send_migration_message(link, MigrationMessage::Outcome { asker: myself, slots })
            }
            _ => self.export_link_lost(name, link),
        }
    }

    /// Handles the end of the connection. Before GRANT the attempt has simply failed. After it, only the
    /// target's shard knows the owner, and has to be asked.
    pub(super) fn export_link_lost(&mut self, name: JobId, link: MigrationLink) {
        let now = self.now;
        self.migrations.links.remove(&link);
        let is_foreign = self.members.is_foreign(self.migrations.exports[&name].target);
        let export = self.migrations.export_mut(name);
        export.link = None;
        match export.state {
            // Redis and Valkey close the connection when they have taken the slots, so they are asked at
            // once.
            State::Granted { since } if is_foreign => {
                export.enter(State::Asking { since, next: now.mono }, now)
            }
            State::Granted { since } | State::Asking { since, .. } => {
                export.enter(State::Asking { since, next: now.mono + RETRY_DELAY }, now);
            }
            State::Connecting => self.attempt_failed(name, "the target cannot be reached"),
            _ => self.attempt_failed(name, "the connection to the target is lost"),
        }
    }

    /// Pauses the requests for the slots, so that no write can follow COMPLETE.
    pub(super) fn export_copied(&mut self, name: JobId, link: MigrationLink) {
        let now = self.now;
        let export = self.migrations.export_mut(name);
        if export.state == State::Copying {
            export.enter(State::Paused { since: now.mono }, now);
            self.durability.bump_version();
            self.send_migration_message(link, MigrationMessage::Complete);
        }
    }

    /// Handles a message of the target.
    pub(super) fn handle_export_reply(
        &mut self,
        name: JobId,
        link: MigrationLink,
        message: MigrationMessage,
    ) {
        let now = self.now;
        let export = self.migrations.export_mut(name);
        export.status.heard = now;
        export.last_progress = now.mono;
        match (export.state, message) {
            (State::Establishing, MigrationMessage::Accepted) => {
                let slots = export.slots.clone();
                export.enter(State::Copying, now);
                self.push_migration_order(MigrationOrder::CopyKeys { link, slots });
            }
            (State::Paused { since }, MigrationMessage::Ready) => {
                export.enter(State::Releasing { since, durable: false, recorded: false }, now);
                let record = MigrationRecord {
                    kind: RecordKind::Granted,
                    peer: export.target,
                    slots: export.slots.clone(),
                };
                self.push_migration_order(MigrationOrder::Record { job: name, record: Some(record) });
                self.durability.defer(Deferred::GrantSlots(name));
            }
            (State::Granted { .. } | State::Asking { .. }, MigrationMessage::Owned { owner, epoch }) => {
                self.complete_export(name, owner, epoch);
            }
            // Both answers are final, so the slots stay here. YOURS comes from a target that holds an earlier
            // primary of this shard for their owner.
            (State::Asking { .. }, MigrationMessage::NotMine | MigrationMessage::Yours) => {
                self.close_migration_link(link);
                self.migrations.export_mut(name).link = None;
                self.attempt_failed(name, "the target did not take the slots");
            }
            // Any other answer decides nothing, so the question is repeated.
            (State::Asking { .. }, _) => {
                self.close_migration_link(link);
                self.export_link_lost(name, link);
            }
            (_, MigrationMessage::Refused(reason)) => {
                self.close_migration_link(link);
                if reason.starts_with("OOM ") || reason.starts_with("NOREPLICAS ") {
                    // Another attempt would fill the target again, or leave the slots with too few copies.
                    self.end_attempt(name, &reason);
                    return self.end_export(name, JobState::Failed, &reason);
                }
                self.attempt_failed(name, &reason);
            }
            _ => {
                self.close_migration_link(link);
                self.export_link_lost(name, link);
            }
        }
    }

    /// Notes that nodes.conf no longer lists the slots as this node's.
    pub(crate) fn grant_is_durable(&mut self, name: JobId) {
        let Some(export) = self.migrations.exports.get_mut(&name) else { return };
        if let State::Releasing { durable, .. } = &mut export.state {
            *durable = true;
            self.grant_if_safe(name);
        }
    }

    /// Notes that the replicas have the record of the grant.
    pub(super) fn export_recorded(&mut self, name: JobId) {
        let Some(export) = self.migrations.exports.get_mut(&name) else { return };
        if let State::Releasing { recorded, .. } = &mut export.state {
            *recorded = true;
            self.grant_if_safe(name);
        }
    }

    /// Sends GRANT, after which the target decides. It waits until the release is on disk and at the
    /// replicas. Otherwise:
    ///
    /// 1. A grants the slots. B takes them, and accepts writes.
    /// 2. A crashes. It restarts, or A1 is elected, without knowing of the grant.
    /// 3. That node serves the slots with the old keys, and A1's higher epoch even takes them from B.
    fn grant_if_safe(&mut self, name: JobId) {
        let now = self.now;
        let is_replaced = self.may_have_been_replaced();
        let export = self.migrations.export_mut(name);
        let State::Releasing { since, durable: true, recorded: true } = export.state else { return };
        let Some(link) = export.link else { return };
        // A successor would have taken these slots with all others, and may accept writes that the target's
        // copy lacks.
        if is_replaced {
            return self.attempt_failed(name, "this node may have been replaced");
        }
        export.enter(State::Granted { since }, now);
        self.send_migration_message(link, MigrationMessage::Grant);
    }

    /// Ends the migration, because `owner` in the target's shard has taken the slots under `epoch`.
    fn complete_export(&mut self, name: JobId, owner: NodeId, epoch: Epoch) {
        let myself = self.my_id();
        // Slots can only be assigned to another known node. Otherwise the keys stay and the requests go on
        // waiting, until a claim on the bus shows the owner.
        if self.members.joined(owner).is_none() || owner == myself {
            return;
        }
        self.raise_epoch(epoch);
        let node = self.members.known_mut(owner);
        node.config_epoch = node.config_epoch.max(epoch);
        let slots = self.migrations.exports[&name].slots.clone();
        self.members.assign(&self.members.slots_owned_by(&slots, myself), Some(owner));
        self.durability.save_now();
        self.migrations.export_mut(name).status.target = owner;
        self.end_export(name, JobState::Success, "");
        self.delete_granted_keys(name, &slots);
        self.follow_if_without_slots(owner);
        self.update_availability();
    }

    /// Deletes the keys of those granted slots that another shard owns now. The record stays until all are
    /// deleted, so that a successor of this node would continue. Slots that are already being imported again
    /// are left out, since their keys belong to that import.
    fn delete_granted_keys(&mut self, name: JobId, slots: &SlotSet) {
        let records = self.migrations.records.values().filter(|record| record.kind != RecordKind::Granted);
        let importing: SlotSet = records.flat_map(|record| record.slots.iter()).collect();
        let is_lost = |slot: &crate::Slot| {
            let owner = self.members.owner(*slot);
            owner.is_some_and(|owner| owner != self.my_id()) && !importing.contains(*slot)
        };
        let lost = slots.iter().filter(is_lost).collect();
        self.push_migration_order(MigrationOrder::DeleteKeys { job: name, slots: lost });
    }

    /// Deletes the record of a settled grant, now that its keys are gone.
    pub(super) fn export_keys_deleted(&mut self, name: JobId) {
        let record = self.migrations.records.get(&name);
        let is_settled = record.is_some_and(|record| record.kind == RecordKind::Granted)
            && !self.migrations.exports.contains_key(&name);
        if is_settled {
            self.push_migration_order(MigrationOrder::Record { job: name, record: None });
        }
    }

    /// Keeps the slots here, and schedules another attempt. The migration fails instead if it has made no
    /// progress for too long, or if the target is Redis or Valkey, whose protocols have no retry by the
    /// source.
    fn attempt_failed(&mut self, name: JobId, reason: &str) {
        self.end_attempt(name, reason);
        let export = &self.migrations.exports[&name];
        if self.now.mono.since(export.last_progress) > self.options.progress_timeout()
            || self.members.is_foreign(export.target)
        {
            self.end_export(name, JobState::Failed, reason);
        }
    }

    /// Ends an attempt whose pause has run out. The migration fails if that keeps happening. Each attempt copies the keys
    /// again, which counts as progress, so with a slow disk the slots would otherwise be paused most of the time for ever.
    fn pause_expired(&mut self, name: JobId) {
        let reason = "the target did not become ready in time";
        let now = self.now.mono;
        let late_since = *self.migrations.export_mut(name).late_since.get_or_insert(now);
        self.attempt_failed(name, reason);
        if now.since(late_since) > self.options.progress_timeout() {
            self.end_export(name, JobState::Failed, reason);
        }
    }

    pub(super) fn end_attempt(&mut self, name: JobId, reason: &str) {
        let now = self.now;
        self.reclaim_slots(name);
        let export = self.migrations.export_mut(name);
        // Copying counts as progress. Otherwise a copy that takes longer than the timeout would never be
        // repeated after a broken connection.
        if export.state == State::Copying {
            // The target took keys until now.
            export.last_progress = now.mono;
        }
        export.status.message = reason.to_owned();
        export.status.retries += 1;
        export.enter(State::Waiting { until: now.mono + RETRY_DELAY }, now);
        self.probes.insert(ClusterProbe::SlotMigrationRetried);
        self.notice(format!("Slot migration {name}: {reason}"));
    }

    /// Ends an attempt in which nothing was granted, or whose grant is void: this node claims the slots
    /// again.
    fn reclaim_slots(&mut self, name: JobId) {
        let export = self.migrations.export_mut(name);
        let was_released = export.is_released();
        let link = export.link.take();
        if let Some(link) = link {
            self.close_migration_link(link);
        }
        if was_released {
            // A write that this attempt has asked for must not pass for the release of the next one.
            self.durability.cancel(Deferred::GrantSlots(name));
            self.push_migration_order(MigrationOrder::Record { job: name, record: None });
            self.durability.save_and_announce();
        }
        self.durability.bump_version();
    }

    pub(super) fn end_export(&mut self, name: JobId, state: JobState, message: &str) {
        let Some(mut export) = self.migrations.exports.remove(&name) else { return };
        if let Some(since) = export.paused_since() {
            export.status.add_pause(since, self.now);
        }
        if let Some(link) = export.link {
            self.close_migration_link(link);
        }
        export.status.enter(state, self.now);
        if state != JobState::Success || !message.is_empty() {
            export.status.message = message.to_owned();
        }
        match state {
            JobState::Success => self.probes.insert(ClusterProbe::SlotMigrationDone),
            JobState::Cancelled => self.probes.insert(ClusterProbe::SlotMigrationCancelled),
            _ => self.probes.insert(ClusterProbe::SlotMigrationFailed),
        }
        self.notice(format!("Slot migration {name}: {} {message}", state.name()));
        self.migrations.history.keep(export.status);
        self.durability.bump_version();
    }

    /// Ends the current attempt, unless the slots may be taken already. Serving them again then could make
    /// two owners.
    pub(super) fn abort_attempt(&mut self, name: JobId, reason: &str) {
        if !self.migrations.exports[&name].may_be_taken() {
            self.attempt_failed(name, reason);
        }
    }

    pub(super) fn restart_exports(&mut self, reason: &str) {
        for name in self.migrations.exports.keys().copied().collect::<Vec<_>>() {
            if !matches!(self.migrations.exports[&name].state, State::Waiting { .. }) {
                self.abort_attempt(name, reason);
            }
        }
    }

    pub(crate) fn poll_exports(&mut self) {
        for name in self.migrations.exports.keys().copied().collect::<Vec<_>>() {
            self.poll_export(name);
        }
    }

    fn poll_export(&mut self, name: JobId) {
        let myself = self.my_id();
        let now = self.now;
        let export = &self.migrations.exports[&name];
        let state = export.state;
        let may_be_taken = export.may_be_taken();
        let owners: Vec<_> = export.slots.iter().map(|slot| self.members.owner(slot)).collect();
        if may_be_taken && owners.iter().all(|owner| *owner != Some(myself)) {
            // A claim on the cluster bus has shown the new owner.
            let slots = export.slots.clone();
            self.end_export(name, JobState::Success, "");
            return self.delete_granted_keys(name, &slots);
        }
        // A successor or an operator has taken some of the slots, so they are not this node's to give.
        if !may_be_taken && owners.iter().any(|owner| *owner != Some(myself)) {
            self.reclaim_slots(name);
            return self.end_export(name, JobState::Failed, "the slots are not this node's any more");
        }
        match state {
            State::Waiting { until } if until <= now.mono => self.start_attempt(name),
            // GRANT needs a write of nodes.conf. Clients must not wait for a disk that has refused one.
            State::Paused { .. } | State::Releasing { durable: false, .. } if self.durability.is_failing => {
                self.attempt_failed(name, CANNOT_SAVE);
            }
            // Clients wait, so the pause is bounded. That is safe only before GRANT, which is why the later
            // states have no timeout.
            State::Paused { since } | State::Releasing { since, .. }
                if now.mono.since(since) >= self.handover_timeout() =>
            {
                self.pause_expired(name);
            }
            State::Asking { next, .. }
                if next <= now.mono && self.migrations.exports[&name].link.is_none() =>
            {
                self.ask_for_outcome(name);
            }
            // A target that has lost power closes no connection, and this node has nothing more to send that would fail.
            State::Establishing | State::Granted { .. } | State::Asking { .. } => {
                let export = &self.migrations.exports[&name];
                let is_silent = now.mono.since(export.asked) >= self.options.progress_timeout();
                if let Some(link) = export.link.filter(|_| is_silent) {
                    self.close_migration_link(link);
                    self.export_link_lost(name, link);
                }
            }
            _ => {}
        }
    }

    fn start_attempt(&mut self, name: JobId) {
        let now = self.now;
        let Export { target, shard, .. } = self.migrations.exports[&name];
        // The manager has chosen a shard, and not a node. The slots must not follow that node into another
        // shard, or to one without replicas.
        if shard.is_some() && self.members.get(target).is_some_and(|node| node.shard != shard) {
            return self.end_export(name, JobState::Failed, "the target has left its shard");
        }
        // An attempt would copy all keys and pause the clients in vain. The wait does not count towards the
        // timeout for progress, which is meant for a target that is gone.
        if self.durability.is_failing {
            let export = self.migrations.export_mut(name);
            CANNOT_SAVE.clone_into(&mut export.status.message);
            export.last_progress = now.mono;
            return export.enter(State::Waiting { until: now.mono + RETRY_DELAY }, now);
        }
        match self.connect_to_shard(target, name) {
            Some((link, primary)) => {
                let export = self.migrations.export_mut(name);
                export.link = Some(link);
                export.target = primary;
                export.status.target = primary;
                export.enter(State::Connecting, now);
            }
            None => self.attempt_failed(name, "the target's shard has no primary that works"),
        }
    }

    fn ask_for_outcome(&mut self, name: JobId) {
        let now = self.now;
        let target = self.migrations.exports[&name].target;
        let connection = self.connect_to_shard(target, name);
        let export = self.migrations.export_mut(name);
        match connection {
            Some((link, primary)) => {
                export.link = Some(link);
                export.target = primary;
                export.asked = now.mono;
            }
            None => {
                let State::Asking { since, .. } = export.state else { return };
                export.enter(State::Asking { since, next: now.mono + RETRY_DELAY }, now);
            }
        }
    }
}
