//! The target's side of a migration: it receives a copy of the keys, and takes the slots when they are
//! granted; or it deletes the copy.

use squall_clock::{Mono, Now};

use super::job::{JobState, JobStatus, Operation};
use super::{Job, MigrationLink, MigrationMessage, MigrationOrder, MigrationRecord, RETRY_DELAY, RecordKind};
use crate::cluster::Cluster;
use crate::durability::Deferred;
use crate::slots::SlotSet;
use crate::{JobId, ManagementOptions, NodeId};

const CANNOT_SAVE: &str = "I cannot save my cluster configuration";
const REPLICA_OUT_OF_STEP: &str = "A replica of mine is out of step";
/// Why a target gives a move of the manager up. The source knows it by its code, and does not try again.
const LACKS_COPY: &str = "NOREPLICAS the target's shard lacks one of its copies";

/// A migration at its target.
pub(crate) struct Import {
    pub slots: SlotSet,
    /// The primary that gives the slots, as far as this node knows.
    pub source: NodeId,
    pub link: Option<MigrationLink>,
    pub status: JobStatus,
    /// Whether an operator ordered the migration at this node. Then this node requests it again after a
    /// failure.
    pub ordered_here: bool,
    pub(super) state: State,
    /// Whether the record that announces the copy has yet to be secured.
    awaits_record: bool,
    /// When the source last accepted the migration or was connected.
    last_progress: Mono,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum State {
    /// This node has to ask the source for the slots.
    Requesting { next: Mono },
    /// The source has accepted, and is going to connect.
    AwaitingSource { until: Mono },
    /// Keys that this node has of the slots are being deleted.
    DeletingKeys { then: AfterDeletion },
    /// The old keys are gone, and the source may begin once the record of the import is secured. Securing can
    /// take as long as a snapshot the first time. It is done now so that it is quick later, while requests
    /// are paused.
    Preparing,
    /// The source sends keys and writes.
    Receiving,
    /// The copy is complete, and has to be secured with the record that says so. A write of nodes.conf has to succeed too.
    Recording { is_recorded: bool, can_save: bool },
    /// READY has been sent, and this node waits for GRANT.
    Ready,
    /// The slots are taken once nodes.conf is on disk.
    Claiming,
    /// This node has a complete copy, and asks the source's shard whether the slots were granted. Either it
    /// has replaced the primary that was ready, or it may have been replaced itself when GRANT came.
    Asking { next: Mono },
}

/// What follows when the keys of the slots have been deleted.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum AfterDeletion {
    Receive,
    Retry,
    End(JobState),
}

impl Import {
    pub fn pauses_requests(&self) -> bool {
        matches!(self.state, State::Claiming | State::Asking { .. })
    }

    /// Whether this node may have keys of the slots.
    pub fn has_keys(&self) -> bool {
        !matches!(self.state, State::Requesting { .. } | State::AwaitingSource { .. })
    }

    pub fn deadline(&self) -> Option<Mono> {
        match self.state {
            State::Requesting { next } | State::Asking { next } if self.link.is_none() => Some(next),
            State::AwaitingSource { until } => Some(until),
            _ => None,
        }
    }

    fn enter(&mut self, state: State, now: Now) {
        self.state = state;
        let job_state = match state {
            State::Requesting { .. } | State::AwaitingSource { .. } => JobState::Waiting,
            State::DeletingKeys { .. } | State::Preparing => JobState::Cleaning,
            State::Receiving => JobState::Copying,
            State::Recording { .. } | State::Ready => JobState::Pausing,
            State::Claiming | State::Asking { .. } => JobState::Granted,
        };
        if self.status.state != job_state {
            self.status.enter(job_state, now);
        }
    }
}

impl Cluster {
    /// Starts an import that an operator ordered. `source` owns all of the slots.
    pub(super) fn begin_import(&mut self, name: JobId, slots: SlotSet, source: NodeId) {
        let state = State::Requesting { next: self.now.mono };
        self.insert_import(name, slots, source, state);
        self.migrations.import_mut(name).ordered_here = true;
        self.poll_imports();
    }

    fn insert_import(&mut self, name: JobId, slots: SlotSet, source: NodeId, state: State) {
        let now = self.now;
        let status = JobStatus::new(name, Operation::Import, slots.clone(), source, self.my_id(), now);
        let mut import = Import {
            slots,
            source,
            link: None,
            status,
            ordered_here: false,
            state,
            awaits_record: false,
            last_progress: now.mono,
        };
        import.enter(state, now);
        self.migrations.imports.insert(name, import);
        self.durability.bump_version();
    }

    /// Continues an import of this node's shard from its record. An incomplete copy is deleted. A complete
    /// one may have been granted, so the source's shard is asked.
    pub(super) fn resume_import(&mut self, name: JobId, record: MigrationRecord) {
        let now = self.now;
        // The slots were taken, and only the end of the record is missing.
        if self.members.common_owner(&record.slots) == Some(self.my_id()) {
            return self.push_migration_order(MigrationOrder::Record { job: name, record: None });
        }
        let MigrationRecord { mut kind, peer, mut slots } = record;
        // The record may be outdated: the end of an import by Redis or Valkey is not in the append-only file,
        // and a loss of power can take the end of any. Slots that are this node's by now must not be deleted
        // with the copy.
        let count = slots.len();
        slots.subtract(&self.members.me().slots);
        if slots.len() < count {
            // Slots are taken all at once, so the others have been taken too, and have moved on since.
            kind = RecordKind::Importing;
        }
        let state = match kind {
            RecordKind::Taking => State::Asking { next: now.mono },
            _ => State::DeletingKeys { then: AfterDeletion::End(JobState::Failed) },
        };
        self.insert_import(name, slots.clone(), peer, state);
        if kind == RecordKind::Importing {
            self.set_inherited_copy_aside(slots.clone());
            self.push_migration_order(MigrationOrder::DeleteKeys { job: name, slots });
        }
    }

    /// Keeps a copy that this node has found after a restart or a promotion, before it is deleted. It may be the last one:
    ///
    /// 1. B secures the keys that it gets from A, with writes that A has not saved yet.
    /// 2. Both lose power. A returns without those writes, and keeps the slots.
    fn set_inherited_copy_aside(&mut self, slots: SlotSet) {
        self.push_migration_order(MigrationOrder::SetKeysAside { slots });
    }

    /// Handles ESTABLISH, with which a source begins an attempt.
    pub(super) fn import_established(
        &mut self,
        link: MigrationLink,
        name: JobId,
        source: NodeId,
        slots: SlotSet,
    ) {
        // A source has one migration for a slot, so another one that this node has requested will not begin.
        // If that stayed, each end would refuse the other's migration until a timeout.
        let given_up = self.migrations.imports.iter().filter(|(other, import)| {
            **other != name
                && import.source == source
                && !import.has_keys()
                && slots.iter().any(|slot| import.slots.contains(slot))
        });
        for other in given_up.map(|(other, _)| *other).collect::<Vec<_>>() {
            self.end_import(other, JobState::Cancelled, "the source has begun another one");
        }
        if let Some(reason) = self.refusal_reason(name, source, &slots) {
            if reason == REPLICA_OUT_OF_STEP && self.manager_plans_moves() {
                return self.give_up_for_lack_of_copy(link, name);
            }
            return self.send_migration_message(link, MigrationMessage::Refused(format!("ERR {reason}")));
        }
        let now = self.now;
        if !self.migrations.imports.contains_key(&name) {
            self.insert_import(name, slots.clone(), source, State::Receiving);
        }
        let import = self.migrations.import_mut(name);
        import.source = source;
        import.status.source = source;
        import.status.heard = now;
        import.slots = slots.clone();
        import.awaits_record = true;
        import.enter(State::DeletingKeys { then: AfterDeletion::Receive }, now);
        let previous = import.link.replace(link);
        // Writes that still arrive on the connection of an earlier attempt must not mix with the new copy.
        if let Some(previous) = previous.filter(|previous| *previous != link) {
            self.close_migration_link(previous);
        }
        self.migrations.links.insert(link, Some(name));
        let record = MigrationRecord { kind: RecordKind::Importing, peer: source, slots: slots.clone() };
        self.push_migration_order(MigrationOrder::Record { job: name, record: Some(record) });
        // Keys may be left from an earlier attempt or ownership. One that the source has deleted since would
        // come back to life.
        self.push_migration_order(MigrationOrder::DeleteKeys { job: name, slots });
        self.durability.bump_version();
    }

    /// Why the slots cannot be imported from this source.
    fn refusal_reason(&self, name: JobId, source: NodeId, slots: &SlotSet) -> Option<&'static str> {
        let import = self.migrations.imports.get(&name);
        if !self.members.me().is_primary() || self.follows_in_group() && self.members.me().slots.is_empty() {
            return Some("I am no primary");
        }
        // The source may not know yet that this node has left the shard that was to get the slots.
        if import.is_none() && self.is_spare() {
            return Some("I belong to no shard");
        }
        if self.members.joined(source).is_none() {
            return Some("I don't know the source");
        }
        // The source may have been replaced, so that its keys are outdated. Or the slots may be this node's
        // own, whose keys an import would delete first.
        if self.members.common_owner(slots) != Some(source) {
            return Some("The slots are not the source's, as I see it");
        }
        // A copy that may have been granted must not be deleted for a new attempt.
        if import.is_some_and(|import| import.pauses_requests() || import.slots != *slots) {
            return Some("That migration is at another point");
        }
        if self.has_replica_out_of_step() {
            return Some(REPLICA_OUT_OF_STEP);
        }
        if self.migrations.is_busy_with(slots, Some(name)) {
            return Some("Another migration has some of these slots");
        }
        // After GRANT, the clients of the slots would wait until this node has saved its claim.
        if self.durability.is_failing {
            return Some(CANNOT_SAVE);
        }
        None
    }

    pub(super) fn import_keys_deleted(&mut self, name: JobId) {
        let now = self.now;
        let Some(import) = self.migrations.imports.get_mut(&name) else { return };
        let State::DeletingKeys { then } = import.state else { return };
        match (then, import.link) {
            (AfterDeletion::Receive, Some(_)) => {
                import.enter(State::Preparing, now);
                self.accept_if_prepared(name);
            }
            (AfterDeletion::End(state), _) => {
                self.push_migration_order(MigrationOrder::Record { job: name, record: None });
                let message = self.migrations.import_mut(name).status.message.clone();
                self.end_import(name, state, &message);
            }
            (AfterDeletion::Retry | AfterDeletion::Receive, _) => {
                self.push_migration_order(MigrationOrder::Record { job: name, record: None });
                self.await_source(name);
            }
        }
    }

    /// Lets the source begin, if the old keys are gone and the record is secured. These may happen in either
    /// order.
    fn accept_if_prepared(&mut self, name: JobId) {
        let now = self.now;
        let import = self.migrations.import_mut(name);
        if import.state == State::Preparing
            && let Some(link) = import.link
            && !import.awaits_record
        {
            import.enter(State::Receiving, now);
            self.send_migration_message(link, MigrationMessage::Accepted);
        }
    }

    /// Waits until the source connects again; if this node ordered the migration, it asks the source or its
    /// successor.
    fn await_source(&mut self, name: JobId) {
        let import = &self.migrations.imports[&name];
        if !import.ordered_here && self.members.is_foreign(import.source) {
            let message = import.status.message.clone();
            return self.end_import(name, JobState::Failed, &message);
        }
        let now = self.now;
        let timeout = self.options.progress_timeout();
        let import = self.migrations.import_mut(name);
        // The source was connected until now.
        import.last_progress = now.mono;
        let state = if import.ordered_here {
            State::Requesting { next: now.mono + RETRY_DELAY }
        } else {
            State::AwaitingSource { until: now.mono + timeout }
        };
        import.enter(state, now);
        self.durability.bump_version();
    }

    /// Handles COMPLETE: the copy is whole. The record that says so has to be secured before READY, so that a
    /// successor of this node would keep the copy.
    ///
    /// nodes.conf is written as well, although it has not changed. The pause has no bound after GRANT, so a disk that
    /// cannot take the claim has to show before.
    pub(super) fn import_complete(&mut self, link: MigrationLink) {
        let now = self.now;
        let Some(name) = self.import_in_state(link, State::Receiving) else { return };
        let import = self.migrations.import_mut(name);
        import.enter(State::Recording { is_recorded: false, can_save: false }, now);
        let record =
            MigrationRecord { kind: RecordKind::Taking, peer: import.source, slots: import.slots.clone() };
        self.push_migration_order(MigrationOrder::Record { job: name, record: Some(record) });
        self.durability.defer(Deferred::ConfirmCopy(name));
    }

    /// Goes on with an import whose latest record is secured.
    pub(super) fn import_recorded(&mut self, name: JobId) {
        let Some(import) = self.migrations.imports.get_mut(&name) else { return };
        import.awaits_record = false;
        if let State::Recording { is_recorded, .. } = &mut import.state {
            *is_recorded = true;
            self.confirm_if_safe(name);
        }
        self.accept_if_prepared(name);
    }

    /// Goes on with an import whose copy is complete, now that a write of nodes.conf has succeeded.
    pub(crate) fn import_can_save(&mut self, name: JobId) {
        let Some(import) = self.migrations.imports.get_mut(&name) else { return };
        if let State::Recording { can_save, .. } = &mut import.state {
            *can_save = true;
            self.confirm_if_safe(name);
        }
    }

    /// Refuses the complete copies that wait for a write of nodes.conf, because that has failed. Their sources resume.
    pub(crate) fn imports_cannot_save(&mut self) {
        let waiting = self
            .migrations
            .imports
            .values()
            .filter(|it| matches!(it.state, State::Recording { can_save: false, .. }));
        for link in waiting.filter_map(|import| import.link).collect::<Vec<_>>() {
            self.send_migration_message(link, MigrationMessage::Refused(format!("ERR {CANNOT_SAVE}")));
        }
    }

    /// Answers READY, once this node could take the slots and keep their keys.
    fn confirm_if_safe(&mut self, name: JobId) {
        let now = self.now;
        let lacks_replica = self.has_replica_out_of_step();
        let is_planned = self.manager_plans_moves();
        let import = self.migrations.import_mut(name);
        let (State::Recording { is_recorded: true, can_save: true }, Some(link)) =
            (import.state, import.link)
        else {
            return;
        };
        if lacks_replica && is_planned {
            // The source closes the connection. If this node did, the reason would not arrive.
            import.link = None;
            return self.give_up_for_lack_of_copy(link, name);
        }
        if lacks_replica {
            return self.drop_copy(name, AfterDeletion::Retry, "a replica of this node is out of step");
        }
        import.enter(State::Ready, now);
        self.send_migration_message(link, MigrationMessage::Ready);
    }

    /// Reports that the copy cannot be made durable. The source is told why, keeps the slots, and closes the
    /// connection, which drops the copy. If this node closed it, the reason would not arrive.
    pub fn migration_not_secured(&mut self, name: JobId, cause: &str, now: Now) {
        self.now = now;
        let is_waiting = |import: &&Import| {
            matches!(
                import.state,
                State::DeletingKeys { then: AfterDeletion::Receive }
                    | State::Preparing
                    | State::Recording { .. }
            )
        };
        if let Some(link) =
            self.migrations.imports.get(&name).filter(is_waiting).and_then(|import| import.link)
        {
            let reason = format!("the target cannot write the keys to its disk: {cause}");
            self.send_migration_message(link, MigrationMessage::Refused(format!("ERR {reason}")));
            self.warning(format!("Slot migration {name}: {reason}"));
        }
        self.save_if_due(false);
    }

    /// Whether a replica that may be elected is not online, and so does not get the imported keys. No slots
    /// are taken then. Otherwise:
    ///
    /// 1. B takes the slots while its replica B1 is disconnected, and A deletes their keys.
    /// 2. B fails. B1 is elected, and serves the slots without any keys.
    fn has_replica_out_of_step(&self) -> bool {
        let may_be_elected =
            |node: &&crate::Member| node.has_joined() && !node.is_failed() && !node.no_failover;
        let successors = self.members.replicas_of(self.my_id()).filter(may_be_elected).count();
        successors > self.replication.replicas_online
    }

    /// Whether a manager decides which slots move, and so orders a failed move again when it can be made.
    fn manager_plans_moves(&self) -> bool {
        self.options.management.as_ref().is_some_and(|policy| !policy.is_paused)
    }

    /// Ends a move at both sides, because a replica of this node is out of step. The manager then plans with the
    /// copies that are left. Further attempts would only wait until the replica no longer counts:
    ///
    /// 1. The manager orders slots from A to B, since both shards have two copies. B1 loses its disk.
    /// 2. B refuses each attempt, until B1 has failed or is forgotten. Its shard gets no new replica meanwhile.
    /// 3. B takes the slots, and A's shard deletes their keys, which have a single copy now.
    fn give_up_for_lack_of_copy(&mut self, link: MigrationLink, name: JobId) {
        self.send_migration_message(link, MigrationMessage::Refused(LACKS_COPY.to_owned()));
        if self.migrations.imports.contains_key(&name) {
            self.drop_copy(name, AfterDeletion::End(JobState::Failed), LACKS_COPY);
        }
    }

    /// The import that uses this connection, if it is in that state. Otherwise the other end gets an error.
    pub(super) fn import_in_state(&mut self, link: MigrationLink, state: State) -> Option<JobId> {
        let found = match self.migrations.job_of(link) {
            Some(Job::Import(name)) => (self.migrations.imports[&name].state == state).then_some(name),
            _ => None,
        };
        if found.is_none() {
            self.send_migration_message(
                link,
                MigrationMessage::Refused("ERR There is nothing of that kind under way".to_owned()),
            );
        }
        found
    }

    /// Takes the granted slots under a new epoch. They are served and announced once that is on disk.
    pub(super) fn claim_slots(&mut self, name: JobId) {
        let myself = self.my_id();
        let now = self.now;
        // A new epoch would take this shard's other slots back from a successor. So the copy is kept, and the
        // decision is put off by asking the source's shard again.
        if self.may_have_been_replaced() || self.has_later_owner(name) {
            let import = self.migrations.import_mut(name);
            import.enter(State::Asking { next: now.mono + RETRY_DELAY }, now);
            if let Some(link) = import.link.take() {
                self.close_migration_link(link);
            }
            return;
        }
        let import = self.migrations.import_mut(name);
        import.enter(State::Claiming, now);
        let slots = import.slots.clone();
        self.members.assign(&slots, Some(myself));
        self.take_next_epoch();
        self.durability.defer(Deferred::SlotsTaken(name));
    }

    /// Whether a node outside the source's shard has some of the import's slots, under a later epoch than this
    /// node's. That may be a successor which this node does not know as such yet. Otherwise:
    ///
    /// 1. B takes slots from A, and loses the end of that record in a loss of power. B1 replaces B.
    /// 2. B restarts, hears that B1 has its slots, and goes on with the record. A says that it has granted them.
    /// 3. B takes them under a new epoch, so B1 follows B and gives up all keys of the shard.
    fn has_later_owner(&self, name: JobId) -> bool {
        let import = &self.migrations.imports[&name];
        let source_shard = self.members.get(import.source).and_then(|source| source.shard);
        let own_epoch = self.members.me().config_epoch;
        let mut owners = self.members.owner_ranges(&import.slots).filter_map(|(_, owner)| owner);
        owners.any(|owner| {
            let is_of_source = owner.id == import.source || owner.shard == source_shard;
            !is_of_source && owner.config_epoch > own_epoch
        })
    }

    /// Answers OWNED, now that nodes.conf lists the slots as this node's. The source deletes its keys on that
    /// answer, so a crash must no longer undo the claim.
    pub(crate) fn claim_is_durable(&mut self, name: JobId) {
        let Some(import) = self.migrations.imports.get(&name) else { return };
        if import.state != State::Claiming {
            return;
        }
        if let Some(link) = import.link {
            let owner = self.my_id();
            let epoch = self.members.me().config_epoch;
            self.send_migration_message(link, MigrationMessage::Owned { owner, epoch });
        }
        self.migrations.import_mut(name).link = None;
        self.push_migration_order(MigrationOrder::Record { job: name, record: None });
        self.end_import(name, JobState::Success, "");
        self.update_availability();
    }

    pub(super) fn import_link_lost(&mut self, name: JobId, link: MigrationLink) {
        self.migrations.links.remove(&link);
        let now = self.now;
        let import = self.migrations.import_mut(name);
        import.link = None;
        match import.state {
            State::Requesting { .. } => import.enter(State::Requesting { next: now.mono + RETRY_DELAY }, now),
            State::Asking { .. } => import.enter(State::Asking { next: now.mono + RETRY_DELAY }, now),
            State::AwaitingSource { .. } | State::Claiming => {}
            State::DeletingKeys { then: AfterDeletion::Receive } => {
                import.state = State::DeletingKeys { then: AfterDeletion::Retry };
            }
            State::DeletingKeys { .. } => {}
            // The copy can go even if a GRANT was lost with the connection. The source deletes nothing before
            // OWNED, and will be told NOTMINE when it asks.
            State::Preparing | State::Receiving | State::Recording { .. } | State::Ready => {
                self.drop_copy(name, AfterDeletion::Retry, "the connection to the source is lost");
            }
        }
    }

    /// Deletes the keys of an import whose slots this node does not get.
    pub(super) fn drop_copy(&mut self, name: JobId, then: AfterDeletion, reason: &str) {
        let now = self.now;
        let import = self.migrations.import_mut(name);
        import.status.message = reason.to_owned();
        import.status.retries += 1;
        let had_keys = import.has_keys();
        let is_inherited = matches!(import.state, State::Asking { .. });
        let slots = import.slots.clone();
        let link = import.link.take();
        import.enter(State::DeletingKeys { then }, now);
        if let Some(link) = link {
            self.close_migration_link(link);
        }
        self.notice(format!("Slot migration {name}: {reason}"));
        if is_inherited {
            self.set_inherited_copy_aside(slots.clone());
        }
        if had_keys {
            self.push_migration_order(MigrationOrder::DeleteKeys { job: name, slots })
        } else {
            self.import_keys_deleted(name)
        }
    }

    /// Deletes the copies of all imports whose slots cannot have been granted yet.
    pub(super) fn drop_imports(&mut self, reason: &str) {
        for name in self.migrations.imports.keys().copied().collect::<Vec<_>>() {
            let import = &self.migrations.imports[&name];
            if import.has_keys() && !import.pauses_requests() {
                self.drop_copy(name, AfterDeletion::Retry, reason);
            }
        }
    }

    pub(super) fn end_import(&mut self, name: JobId, state: JobState, message: &str) {
        let Some(mut import) = self.migrations.imports.remove(&name) else { return };
        if let Some(link) = import.link {
            self.close_migration_link(link);
        }
        import.status.enter(state, self.now);
        import.status.message = message.to_owned();
        self.notice(format!("Slot migration {name}: {} {message}", state.name()));
        self.migrations.history.keep(import.status);
        self.durability.bump_version();
    }

    /// Sends REQUEST or OUTCOME on the connection that this node has opened to the source.
    pub(super) fn import_link_opened(&mut self, name: JobId, link: MigrationLink) {
        let myself = self.my_id();
        let import = &self.migrations.imports[&name];
        let slots = import.slots.clone();
        match import.state {
            State::Requesting { .. } => self
                .send_migration_message(link, MigrationMessage::Request { job: name, target: myself, slots }),
            State::Asking { .. } => {
                self.send_migration_message(link, MigrationMessage::Outcome { asker: myself, slots })
            }
            _ => self.close_migration_link(link),
        }
    }

    /// Handles the source's answer to REQUEST or OUTCOME, which ends that connection.
    pub(super) fn handle_import_reply(
        &mut self,
        name: JobId,
        link: MigrationLink,
        message: MigrationMessage,
    ) {
        let now = self.now;
        let timeout = self.options.progress_timeout();
        self.close_migration_link(link);
        let import = self.migrations.import_mut(name);
        import.link = None;
        import.status.heard = now;
        match (import.state, message) {
            (State::Requesting { .. }, MigrationMessage::Accepted) => {
                import.last_progress = now.mono;
                import.enter(State::AwaitingSource { until: now.mono + timeout }, now);
            }
            (State::Requesting { .. }, MigrationMessage::Refused(reason)) => {
                import.status.message = reason;
                import.enter(State::Requesting { next: now.mono + RETRY_DELAY }, now);
            }
            (State::Asking { .. }, MigrationMessage::Yours) => self.claim_slots(name),
            (State::Asking { .. }, MigrationMessage::Owned { .. } | MigrationMessage::NotMine) => {
                self.drop_copy(name, AfterDeletion::End(JobState::Failed), "the source has kept the slots");
            }
            (State::Asking { .. }, _) => import.enter(State::Asking { next: now.mono + RETRY_DELAY }, now),
            _ => {}
        }
    }

    pub(crate) fn poll_imports(&mut self) {
        for name in self.migrations.imports.keys().copied().collect::<Vec<_>>() {
            self.poll_import(name);
        }
    }

    fn poll_import(&mut self, name: JobId) {
        let now = self.now;
        let import = &self.migrations.imports[&name];
        let owner = self.members.common_owner(&import.slots);
        let new_owner = owner.filter(|owner| *owner != import.source && *owner != self.my_id());
        match import.state {
            State::Requesting { .. } | State::AwaitingSource { .. } if owner == Some(self.my_id()) => {
                self.end_import(name, JobState::Success, "");
            }
            State::Requesting { .. } | State::AwaitingSource { .. }
                if now.mono.since(import.last_progress) >= self.options.progress_timeout() =>
            {
                let message = import.status.message.clone();
                self.end_import(name, JobState::Failed, &message);
            }
            State::AwaitingSource { .. } if new_owner.is_some() => {
                // Another node has replaced the source, and does not know of this migration.
                let import = self.migrations.import_mut(name);
                import.source = new_owner.expect("checked above");
                import.enter(State::Requesting { next: now.mono }, now);
            }
            State::Requesting { next } | State::Asking { next }
                if next <= now.mono && import.link.is_none() =>
            {
                // A request goes to whoever owns the slots now. The question for the outcome has to go to the
                // shard that may have granted them.
                let source = new_owner.filter(|_| matches!(import.state, State::Requesting { .. }));
                self.connect_to_source(name, source.unwrap_or(import.source));
            }
            _ => {}
        }
    }

    fn connect_to_source(&mut self, name: JobId, source: NodeId) {
        let now = self.now;
        let connection = self.connect_to_shard(source, name);
        let import = self.migrations.import_mut(name);
        match (connection, import.state) {
            (Some((link, primary)), _) => {
                import.link = Some(link);
                import.source = primary;
                import.status.source = primary;
            }
            (None, State::Requesting { .. }) => {
                import.enter(State::Requesting { next: now.mono + RETRY_DELAY }, now);
            }
            (None, _) => import.enter(State::Asking { next: now.mono + RETRY_DELAY }, now),
        }
    }

    /// Whether this node is a spare that the manager has yet to put into a shard. Slots that it took would
    /// have a single copy.
    fn is_spare(&self) -> bool {
        let me = self.members.me();
        let is_alone = self.group.is_none() && self.members.replicas_of(me.id).next().is_none();
        let wants_copies = |policy: &ManagementOptions| policy.replicas > 0 && !policy.is_paused;
        me.slots.is_empty() && is_alone && self.options.management.as_ref().is_some_and(wants_copies)
    }
}
