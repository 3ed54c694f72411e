//! The role with which a server starts. It calls these functions in the order in which they stand here, and
//! [`Plain::files_loaded`] and [`Plain::lineage_loaded`] before [`Plain::start`].

use squall_base::Address;
use squall_clock::UnixMs;

use crate::decisions::Stage;
use crate::generation::Generation;
use crate::order::{FollowReason, History, Order};
use crate::plain::Plain;
use crate::record::{Past, Record, ReplicaOf};
use crate::restore::Restore;
use crate::situation::{Role, Situation};

/// Where the role of this start comes from.
#[derive(Clone, PartialEq, Eq)]
pub(crate) enum RoleSource {
    Configuration,
    /// The configuration, in which somebody has changed the role since the last start.
    Edit,
    Record(ReplicaOf),
}

impl Plain {
    /// Returns true if the server has yet to read its record and the note of a restore, and is to do so now.
    pub fn begin_reading(&mut self) -> bool {
        let is_unread = self.decisions.stage == Stage::Unread;
        if is_unread {
            self.decisions.stage = Stage::Reading;
        }
        is_unread
    }

    /// Takes the text of the record's file. Returns the record if it is this server's own, or why it cannot be used.
    pub fn read_record(&mut self, text: &str) -> Result<Option<&Record>, &'static str> {
        let decisions = &mut self.decisions;
        let record = match text {
            "" => Record { is_role_unknown: true, ..decisions.record.clone() },
            text => Record::parse(text).ok_or("it is damaged")?,
        };
        // A copy of a replica's directory, started to look at its data, must not sync from the real primary.
        if record.server != decisions.record.server {
            self.events.warning(format!(
                "{} is ignored, because it belongs to the server with the data in '{}'. The configuration decides the role",
                decisions.setup.record_path, record.server
            ));
            return Ok(None);
        }
        decisions.past = Past {
            name: record.past.name.clone().or(decisions.past.name.take()),
            configured: std::mem::take(&mut decisions.past.configured),
            ..record.past.clone()
        };
        decisions.record = record;
        Ok(Some(&decisions.record))
    }

    /// Takes the note of a restore, and chooses between the recorded role and the configured one, whichever is the later
    /// decision.
    pub fn choose_role(&mut self, restore: Option<Restore>) -> ReplicaOf {
        self.files.note_restore(restore);
        self.decisions.stage = Stage::Running;
        let Record { role, overrides, past, .. } = &self.decisions.record;
        let configured = &self.decisions.setup.replicaof;
        let path = &self.decisions.setup.record_path;
        if !self.decisions.remembers_role() || !overrides.is_empty() && role == configured {
            return configured.clone();
        }
        if !overrides.contains(configured) {
            // A file that is made afresh from a template returns to the role of the last start, and is no edit.
            let mut familiar = past.configured.iter().chain(overrides).peekable();
            if familiar.peek().is_some() && familiar.all(|role| role != configured) {
                self.start.role_source = RoleSource::Edit;
                self.events.notice(format!("'replicaof' has been edited, and replaces the role in {path}"));
            }
            return configured.clone();
        }
        let name = role
            .as_ref()
            .map_or("a primary".to_owned(), |Address { host, port }| format!("a replica of {host}:{port}"));
        self.events.warning(format!(
            "This server starts as {name}, as REPLICAOF or FAILOVER has decided, and not as it is configured. To change \
             that, send REPLICAOF, or start it without {path}"
        ));
        self.start.role_source = RoleSource::Record(role.clone());
        role.clone()
    }

    /// Notes that a server which has a record, and is about to lead, cannot change that record. It may be outdated:
    ///
    /// 1. The file system of P becomes read-only, so the operator hands P's role over to R.
    /// 2. P restarts, finds the record of an earlier promotion, and is a second primary.
    ///
    /// A server without a record is not tested, because a cache need not have a writable directory.
    pub fn note_unwritable_record(&mut self) {
        self.decisions.record.is_role_unknown = true;
    }

    /// The role that the server takes unless something speaks against it.
    pub fn role_at_start(&self) -> ReplicaOf {
        match &self.start.role_source {
            RoleSource::Configuration | RoleSource::Edit => self.decisions.setup.replicaof.clone(),
            RoleSource::Record(role) => role.clone(),
        }
    }

    /// Gives the first order, once the dataset is loaded. `keeps_files` tells whether a restart would find data.
    pub fn start(&mut self, server: &Situation<'_>, keeps_files: bool) {
        self.decisions.keeps_files = keeps_files;
        let is_edited = self.start.role_source == RoleSource::Edit;
        self.order = Some(match (self.role_at_start(), self.objection_to_leading()) {
            (Some(primary), _) => {
                self.decisions.past.source.take_if(|(source, _)| *source != primary);
                Order::Follow(
                    primary,
                    if is_edited { FollowReason::Edited } else { FollowReason::Configured },
                )
            }
            // The operator may be rescuing this server's data from a FLUSHALL, so it does not catch up.
            (None, _) if is_edited && !self.start.had_no_files => {
                self.decisions.past.peers.clear();
                Order::Lead(History::Promoted)
            }
            (None, Some(objection)) => {
                self.events.warning(objection);
                Order::Wait
            }
            (None, None) => self.start_as_primary(server),
        });
    }

    /// Begins to check a role that differs from the configuration, once the server has carried out all orders of its start.
    pub fn started(&mut self, server: &Situation<'_>) {
        // A server that waits for REPLICAOF has taken no role that could be doubted.
        if !matches!(server.role, Role::Waiting) {
            self.begin_doubt(server);
        }
    }

    fn start_as_primary(&mut self, server: &Situation<'_>) -> Order {
        if self.leads_with_restore() {
            return Order::Lead(History::Loaded);
        }
        if let Some(restored) = self.restore_by_hand(server) {
            self.events.warning(
                "The files have less than this server had when it was stopped. That counts as a restore, so its replicas \
                 discard their later writes",
            );
            return Order::Lead(restored);
        }
        self.start.may_have_lost_dataset = true;
        self.order_to_catch_up(server).unwrap_or(Order::Lead(History::Loaded))
    }

    /// The history of a restore, if the files lack writes that this primary had at a requested stop. Its epoch is only one
    /// higher than at that stop, so that any promotion since then wins.
    fn restore_by_hand(&self, server: &Situation<'_>) -> Option<History> {
        let stopped = self.decisions.past.stopped_with.as_ref().filter(|_| server.settings.keeps_dataset)?;
        let own = self.lineage(server.stream).filter(|_| !self.start.had_no_files)?;
        let epoch = own.next_epoch(stopped.next_epoch(UnixMs(0)));
        let generation = Generation::of(stopped.current().id).unwrap_or_default().promoted();
        // An empty dataset that has begun since the stop shows lost files, and no restore.
        let is_new =
            !own.is_related_to(stopped) && own.first().began > stopped.current().began && !server.has_data;
        let is_restore = !own.covers(stopped) && !own.is_later_than(stopped) && !is_new;
        is_restore.then_some(History::Restored { generation, epoch })
    }

    /// Why this server must not lead without an order, with the remedy.
    pub(crate) fn objection_to_leading(&self) -> Option<&'static str> {
        if self.decisions.is_role_unknown() {
            return Some(
                "This server could not save its role in 'dir', and may have been replaced, so it takes no writes. Make \
                 'dir' writable, and send it REPLICAOF with its primary's address; \
                 if it has not been replaced, REPLICAOF NO ONE. Two primaries would lose writes",
            );
        }
        // Leading with these files would bring back what an operator has discarded, at the replicas too.
        (self.decisions.remembers_role() && self.has_abandoned_data()).then_some(
            "This server's files are older than its last sync, so it takes no writes. Promote a replica \
             and send this server REPLICAOF with its address; to lead with these files and give up all later \
             writes, send REPLICAOF NO ONE",
        )
    }
}
