//! A primary that starts without files cannot tell whether it is new, or has lost its disk, so it serves at once. For a
//! minute its dataset gives way to the one that a former replica of Squall brings back (`catch_up`). A replica of Redis or
//! Valkey cannot do that, and takes any dataset, so the primary has to protect it:
//!
//! 1. P restarts empty, and sends R a full sync.
//! 2. No server has the keys any more.

use squall_clock::{Mono, Nanos};
use squall_replication::Position;

use crate::generation::Generation;
use crate::plain::Plain;
use crate::situation::Situation;
use crate::start::RoleSource;

/// A dataset of this age no longer gives way to another one.
pub(crate) const YOUTH: Nanos = Nanos::from_secs(60);
/// How long former replicas get to call before a primary without shared users counts as ready.
const WAIT_FOR_REPLICAS: Nanos = Nanos::from_secs(5);

/// How this process has begun.
#[derive(Clone)]
pub(crate) struct Start {
    at: Mono,
    pub role_source: RoleSource,
    pub had_no_files: bool,
    /// Whether the server has started as a primary, and nobody has decided for its data since.
    pub may_have_lost_dataset: bool,
}

impl Start {
    pub fn at(now: Mono) -> Start {
        Start {
            at: now,
            role_source: RoleSource::Configuration,
            had_no_files: false,
            may_have_lost_dataset: false,
        }
    }
}

impl Plain {
    pub fn has_just_started_empty(&self, now: Mono) -> bool {
        self.start.had_no_files && now.since(self.start.at) < YOUTH
    }

    /// Whether this primary has started without files, and nobody has decided for its data since.
    pub fn has_unconfirmed_empty_start(&self) -> bool {
        self.start.had_no_files && self.start.may_have_lost_dataset
    }

    /// Judges a replica of another make that asks to continue from a position outside this server's history. Returns true
    /// if it has to be refused, because it has a past that this primary may have lost. If one has come in the first
    /// minute, only a failover or REPLICAOF ends the refusal, and no restart.
    pub fn refuses_foreign_replica(&mut self, server: &Situation<'_>, wanted: Position) -> bool {
        let is_new = self.start.may_have_lost_dataset && self.has_just_started_empty(server.now.mono);
        // A server that has never synced has no offset, and an id of its own making.
        let has_synced = wanted.offset.0 > 0 || Generation::of(wanted.id).is_some();
        let refuses =
            (is_new || self.guards_foreign_replica()) && server.settings.keeps_dataset && has_synced;
        self.decisions.past.guards_foreign_replica |= refuses;
        refuses
    }

    /// Whether this primary has refused such a replica, and nobody has decided since.
    pub fn guards_foreign_replica(&self) -> bool {
        self.decisions.past.guards_foreign_replica
    }

    /// Notes that this server has not lost its dataset, or that somebody has decided to do without it.
    pub(crate) fn accept_own_dataset(&mut self) {
        self.start.may_have_lost_dataset = false;
        self.decisions.past.guards_foreign_replica = false;
    }

    /// Notes that an operator has decided for this server's dataset. If that is in its first minute, the record has to say so,
    /// or a restart would let it give way again.
    pub(crate) fn confirm_own_dataset(&mut self, server: &Situation<'_>) {
        if self.lineage(server.stream).is_some_and(|own| self.may_give_way(server, &own, None)) {
            self.decisions.past.confirmed = self.dataset();
        }
        self.accept_own_dataset();
    }

    /// Whether this primary still waits for a former replica, which would bring back the shared users. If its sentinels know of
    /// one that has not called, it waits for as long as its dataset would give way to that replica's.
    pub fn may_have_lost_disk(&self, now: Mono, misses_replica: impl FnOnce() -> bool) -> bool {
        let uptime = now.since(self.start.at);
        self.start.may_have_lost_dataset
            && (uptime < WAIT_FOR_REPLICAS || self.has_just_started_empty(now) && misses_replica())
    }
}
