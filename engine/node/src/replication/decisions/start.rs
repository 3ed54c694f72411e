//! Reads the record of decisions and the note of a restore, and gives a starting server its role.

use squall_base::Address;
use squall_commands::Engine;
use squall_store::rdb::Aux;

use super::record::{Past, Record, ReplicaOf};
use super::restore::{RESTORE_FILE, Restore};
use super::{Decisions, Stage};
use crate::effect::{DiskDone, DiskOp, DiskOwner, DiskQueue, Effects, FileId, OpenFor};
use crate::participation::is_plain;
use crate::replication::Replication;
use crate::state_file::{FileOutcome, StateFile};

impl Decisions {
    /// Turns the record on, unless a cluster or a group decides this server's role.
    pub fn enable(&mut self, engine: &Engine) {
        if is_plain(engine) {
            self.stage = Stage::Unread;
        }
    }

    /// Begins to read the files, and returns true, if that is still to be done.
    pub fn begin_reading(&mut self, effects: &mut Effects) -> bool {
        let is_unread = matches!(self.stage, Stage::Unread);
        if is_unread {
            self.stage =
                Stage::ReadingRecord(StateFile::read(effects, DiskOwner::Decisions, self.file.path.clone()));
        }
        is_unread
    }

    pub fn is_reading(&self) -> bool {
        matches!(self.stage, Stage::ReadingRecord(_) | Stage::ReadingRestore(_) | Stage::Probing(..))
    }

    /// Takes the record over, and returns the reason if it cannot be used.
    fn take_record(&mut self, effects: &mut Effects, outcome: FileOutcome) -> Result<(), String> {
        let record = match outcome {
            FileOutcome::Read(Some(text)) if text.is_empty() => {
                Record { is_role_unknown: true, ..self.record.clone() }
            }
            FileOutcome::Read(Some(text)) => Record::parse(&text).ok_or("it is damaged")?,
            FileOutcome::Unreadable(reason) => return Err(reason),
            _ => return Ok(()),
        };
        // A copy of a replica's directory, started to look at its data, must not sync from the real primary.
        if record.server == self.record.server {
            self.file.latest.clone_from(&record);
            self.past = Past {
                name: record.past.name.clone().or(self.past.name.take()),
                configured: std::mem::take(&mut self.past.configured),
                ..record.past.clone()
            };
            self.record = record;
            self.has_found_record = true;
        } else {
            effects.warning(format!(
                "{} is ignored, because it belongs to the server with the data in '{}'. The configuration decides the role",
                self.file.path, record.server
            ));
        }
        Ok(())
    }

    /// Begins to test whether the record can be changed. If it cannot, it may be outdated:
    ///
    /// 1. The file system of P becomes read-only, so the operator hands P's role over to R.
    /// 2. P restarts, finds the record of an earlier promotion, and is a second primary.
    ///
    /// A server without a record is not tested, because a cache need not have a writable directory.
    fn begin_probe(&mut self, effects: &mut Effects) {
        let file = effects.next_file();
        let open = DiskOp::Open { file, path: self.probe_path(file), mode: OpenFor::Replacing };
        self.stage = Stage::Probing(effects.disk(DiskOwner::Decisions, DiskQueue::Meta, open), file);
    }

    fn end_probe(&mut self, effects: &mut Effects, file: FileId, is_writable: bool) {
        self.stage = Stage::Running;
        self.record.is_role_unknown |= !is_writable;
        if is_writable {
            effects.disk(DiskOwner::Decisions, DiskQueue::Meta, DiskOp::Close { file });
            effects.disk(
                DiskOwner::Decisions,
                DiskQueue::Meta,
                DiskOp::Remove { path: self.probe_path(file) },
            );
        }
    }

    /// The name of an unfinished record, which the next start removes if this one is killed.
    fn probe_path(&self, file: FileId) -> String {
        format!("{}.{}.tmp", self.file.path, file.0)
    }

    /// Chooses between the recorded role and the configured one, whichever is the later decision.
    fn role_at_start(&mut self, effects: &mut Effects, configured: &ReplicaOf) -> ReplicaOf {
        let Record { role, overrides, past, .. } = &self.record;
        let path = &self.file.path;
        if !self.remembers_role || !overrides.is_empty() && role == configured {
            return configured.clone();
        }
        if !overrides.contains(configured) {
            // A file that is made afresh from a template returns to the role of the last start, and is no edit.
            let mut familiar = past.configured.iter().chain(overrides).peekable();
            self.is_edited = familiar.peek().is_some() && familiar.all(|role| role != configured);
            if self.is_edited {
                effects.notice(format!("'replicaof' has been edited, and replaces the role in {path}"));
            }
            return configured.clone();
        }
        let name = role
            .as_ref()
            .map_or("a primary".to_owned(), |(host, port)| format!("a replica of {host}:{port}"));
        effects.warning(format!(
            "This server starts as {name}, as REPLICAOF or FAILOVER has decided, and not as it is configured. To change \
             that, send REPLICAOF, or start it without {path}"
        ));
        role.clone()
    }

    /// Returns to the configured role if a recorded promotion has lost its data, or if Redis or Valkey has written the
    /// data files since the recorded decision. Those servers do not keep the record up to date. Otherwise:
    ///
    /// 1. R is promoted. The operator then goes back to Redis, with which R follows P as it is configured.
    /// 2. Months later R gets Squall again, and starts as a second primary.
    pub(in crate::replication) fn check_role_against(
        &self,
        engine: &mut Engine,
        effects: &mut Effects,
        files: Option<&Aux>,
    ) {
        let is_void = files.map_or(engine.config.replicaof.is_none(), |files| {
            !files.is_written_by_squall()
                && self.record.decided_at.is_some_and(|at| files.created_s > at.0 / 1_000)
        });
        let configured = self.configured.first().filter(|configured| **configured != engine.config.replicaof);
        if let Some(configured) = configured.filter(|_| is_void) {
            effects.warning(format!(
                "The data files are not those of the decision in {}, so this server starts as it is configured after all",
                self.file.path
            ));
            engine.set_replicaof(configured.clone());
        }
    }
}

impl Replication {
    /// Handles a disk result, if it is for the decisions. Returns true if the start can now go on.
    pub fn decisions_disk_done(
        &mut self,
        engine: &mut Engine,
        effects: &mut Effects,
        done: DiskDone,
    ) -> bool {
        let decisions = &mut self.decisions;
        match &mut decisions.stage {
            Stage::ReadingRecord(file) if file.owns(done.ticket) => {
                let Some(outcome) = file.advance(effects, done) else { return false };
                match decisions.take_record(effects, outcome) {
                    Ok(()) => {
                        let file = StateFile::read(effects, DiskOwner::Decisions, RESTORE_FILE.to_owned());
                        decisions.stage = Stage::ReadingRestore(file);
                    }
                    // Going on in the configured role could make this server a second primary.
                    Err(reason) => effects.fatal(format!(
                        "Can't use {}: {reason}. Set 'replicaof' to the role that this server shall have, and remove \
                         the file",
                        decisions.file.path
                    )),
                }
                false
            }
            Stage::ReadingRestore(file) if file.owns(done.ticket) => {
                let Some(outcome) = file.advance(effects, done) else { return false };
                if let FileOutcome::Read(Some(text)) = &outcome {
                    decisions.restore = Restore::parse(text);
                }
                if decisions.restore.is_none() && !matches!(outcome, FileOutcome::Read(None)) {
                    effects.warning(format!(
                        "Can't read {RESTORE_FILE}, so this start does not count as a restore"
                    ));
                }
                decisions.stage = Stage::Running;
                let role = decisions.role_at_start(effects, &engine.config.replicaof);
                if role.is_none() && decisions.remembers_role && decisions.has_found_record {
                    decisions.begin_probe(effects);
                }
                engine.set_replicaof(role.clone());
                self.will_follow(engine, role.map(|(host, port)| Address { host, port }));
                !self.decisions.is_reading()
            }
            &mut Stage::Probing(ticket, file) if ticket == done.ticket => {
                decisions.end_probe(effects, file, done.result.is_ok());
                true
            }
            _ => {
                decisions.file.disk_done(effects, done, engine.data.now.mono);
                false
            }
        }
    }
}
