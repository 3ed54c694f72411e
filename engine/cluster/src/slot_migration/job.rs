//! A slot migration: its status for CLUSTER GETSLOTMIGRATIONS and CLUSTER MIGRATION STATUS, what it orders
//! the server to do, and what the replicas know of it.

use std::collections::VecDeque;

use squall_clock::{Mono, Now};

use super::protocol::MigrationMessage;
use crate::slots::SlotSet;
use crate::{JobId, NodeId};

/// How many finished migrations are remembered at most.
const HISTORY_MAX: usize = 1_000;

/// A connection between source and target, in either direction. Ids are never reused.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Hash)]
pub struct MigrationLink(pub u64);

/// What the server has to do for a migration.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum MigrationOrder {
    /// Connect to a node's port for clients; the answer is `migration_opened` or `migration_closed`.
    Connect { link: MigrationLink, node: NodeId, host: String, port: u16 },
    /// Close the connection; `migration_closed` is not called for it.
    Close { link: MigrationLink },
    /// Send the message after everything that was sent before on that link.
    Send { link: MigrationLink, message: MigrationMessage },
    /// Send all keys of the slots, then each write to them; call `migration_copied` when few writes are
    /// waiting.
    CopyKeys { link: MigrationLink, slots: SlotSet },
    /// The keys of these slots are about to be deleted, and may have writes that their owner has lost in a restart.
    SetKeysAside { slots: SlotSet },
    /// Delete the keys of these slots, then call `migration_keys_deleted`.
    DeleteKeys { job: JobId, slots: SlotSet },
    /// Write the record into the replication stream; `None` deletes it. Call `migration_recorded` when the
    /// replicas that are online have acknowledged it. The records of an import also have to be secured first,
    /// with all that precedes them; if that is impossible, call `migration_not_secured`.
    Record { job: JobId, record: Option<MigrationRecord> },
}

/// What the replicas know of a migration, from the replication stream: enough to continue it if they replace
/// the primary.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct MigrationRecord {
    pub kind: RecordKind,
    /// The primary at the other end.
    pub peer: NodeId,
    pub slots: SlotSet,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RecordKind {
    /// This shard has an incomplete copy of the slots.
    Importing,
    /// This shard has a complete copy, and the source may have granted the slots.
    Taking,
    /// This shard no longer claims the slots; the target may have taken them.
    Granted,
}

/// A migration, and whether this node is its source or its target.
pub(super) enum Job {
    Export(JobId),
    Import(JobId),
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Operation {
    Export,
    Import,
}

/// The phase of a migration.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum JobState {
    /// Not connected; the next attempt will follow.
    Waiting,
    Connecting,
    Establishing,
    /// The target deletes the keys that it has of the slots.
    Cleaning,
    Copying,
    /// Requests for the slots are paused.
    Pausing,
    /// The target may take the slots, or has taken them.
    Granted,
    Success,
    Failed,
    Cancelled,
}

impl JobState {
    pub fn is_over(self) -> bool {
        self >= JobState::Success
    }

    pub fn name(self) -> &'static str {
        match self {
            JobState::Waiting => "waiting",
            JobState::Connecting => "connecting",
            JobState::Establishing => "establishing",
            JobState::Cleaning => "cleaning",
            JobState::Copying => "snapshotting",
            JobState::Pausing => "pausing",
            JobState::Granted => "failover-granted",
            JobState::Success => "success",
            JobState::Failed => "failed",
            JobState::Cancelled => "cancelled",
        }
    }
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct JobStatus {
    pub id: JobId,
    pub operation: Operation,
    pub slots: SlotSet,
    pub source: NodeId,
    pub target: NodeId,
    pub state: JobState,
    pub created: Now,
    pub updated: Now,
    /// When the other end last sent a message.
    pub heard: Now,
    pub message: String,
    /// How many attempts have failed.
    pub retries: u64,
    /// How long requests were paused for the migration.
    pub paused_ms: u64,
}

impl JobStatus {
    pub fn new(
        id: JobId,
        operation: Operation,
        slots: SlotSet,
        source: NodeId,
        target: NodeId,
        now: Now,
    ) -> JobStatus {
        JobStatus {
            id,
            operation,
            slots,
            source,
            target,
            state: JobState::Waiting,
            created: now,
            updated: now,
            heard: now,
            message: String::new(),
            retries: 0,
            paused_ms: 0,
        }
    }

    pub fn enter(&mut self, state: JobState, now: Now) {
        self.state = state;
        self.updated = now;
    }

    pub fn add_pause(&mut self, since: Mono, now: Now) {
        self.paused_ms += now.mono.since(since).as_millis();
    }
}

/// Finished migrations; the oldest is forgotten first.
#[derive(Default)]
pub(super) struct History {
    jobs: VecDeque<JobStatus>,
}

impl History {
    pub fn keep(&mut self, status: JobStatus) {
        self.jobs.push_back(status);
        if self.jobs.len() > HISTORY_MAX {
            self.jobs.pop_front();
        }
    }

    pub fn forget(&mut self, job: JobId) {
        self.jobs.retain(|status| status.id != job);
    }

    /// The newest ones, at most `count_max`, oldest first.
    pub fn newest(&self, count_max: usize) -> impl Iterator<Item = &JobStatus> {
        self.jobs.iter().skip(self.jobs.len().saturating_sub(count_max))
    }
}
