//! Writes the record of decisions to its file, and lets those wait who must not go on before it is durable.
//!
//! The wait is bounded. A broken disk is a common reason for a failover, and a cache may have no writable
//! directory at all, so a decision is carried out even if it cannot be saved. If that is a demotion, the
//! file is replaced by an empty one, which fits on a full disk and keeps the next process from leading.

use squall_clock::{Mono, Nanos};
use squall_commands::config::Config;

use super::record::Record;
use crate::effect::{DiskDone, DiskOwner, Effects};
use crate::state_file::{FileOutcome, StateFile};

const WAIT_MAX: Nanos = Nanos::from_secs(5);
const RETRY_PERIOD: Nanos = Nanos::from_secs(1);

/// The name of the file in `dir`. The port keeps apart the servers that share a directory.
pub fn decisions_file(config: &Config) -> String {
    let port = if config.port == 0 { config.tls_port } else { config.port };
    format!("decisions-{port}.conf")
}

pub(super) struct RecordFile {
    pub path: String,
    file: StateFile,
    /// What the file has, or will have when `version` is saved.
    pub latest: Record,
    version: u64,
    saved_version: u64,
    /// The version that a decision waits for, and the end of that wait.
    awaited: Option<(u64, Mono)>,
    /// While the disk fails: the time of the next attempt.
    retry_at: Option<Mono>,
    /// Whether this server is a replica, but would restart as a primary with the file as it is.
    pub lacks_demotion: bool,
    /// While the file is being emptied: why the record could not be written.
    emptied_for: Option<String>,
}

impl RecordFile {
    pub fn new(config: &Config, latest: Record) -> RecordFile {
        let path = decisions_file(config);
        let file = StateFile::unread(DiskOwner::Decisions, path.clone());
        RecordFile {
            path,
            file,
            latest,
            version: 0,
            saved_version: 0,
            awaited: None,
            retry_at: None,
            lacks_demotion: false,
            emptied_for: None,
        }
    }

    fn is_unsaved(&self) -> bool {
        self.saved_version < self.version
    }

    pub fn is_awaited(&self) -> bool {
        self.awaited.is_some()
    }

    pub fn is_failing(&self) -> bool {
        self.retry_at.is_some()
    }

    /// Notes what the file has to contain. `poll` writes it.
    pub fn update(&mut self, record: &Record) {
        if *record != self.latest {
            self.latest.clone_from(record);
            self.version += 1;
        }
    }

    /// Notes that the file may not have what `latest` says.
    pub fn outdate(&mut self) {
        self.version += 1;
    }

    /// Begins to wait for the latest version. A disk that has failed before is tried again at once.
    pub fn await_latest(&mut self, now: Mono) {
        if self.is_unsaved() {
            let deadline = self.awaited.map_or(now + WAIT_MAX, |(_, deadline)| deadline);
            self.awaited = Some((self.version, deadline));
        }
    }

    pub fn poll(&mut self, effects: &mut Effects, now: Mono) {
        if self.awaited.is_some_and(|(_, deadline)| deadline <= now) {
            self.fail(effects, "the disk does not answer", now);
        }
        let is_due = self.is_awaited() || self.retry_at.is_none_or(|at| at <= now);
        if self.is_unsaved() && is_due && !self.file.is_busy() {
            self.file.write(effects, self.version, self.latest.to_string());
        }
    }

    pub fn disk_done(&mut self, effects: &mut Effects, done: DiskDone, now: Mono) {
        if !self.file.owns(done.ticket) {
            return;
        }
        let Some(outcome) = self.file.advance(effects, done) else { return };
        if let Some(reason) = self.emptied_for.take() {
            self.lacks_demotion &= !matches!(outcome, FileOutcome::Written(_));
            return self.fail(effects, &reason, now);
        }
        match outcome {
            FileOutcome::Written(version) => {
                self.saved_version = version;
                self.lacks_demotion &= self.is_unsaved();
                self.awaited.take_if(|(awaited, _)| *awaited <= version);
                if self.retry_at.take().is_some() {
                    effects.notice(format!("{} can be written again", self.path));
                }
            }
            FileOutcome::NotWritten(version, reason) if self.lacks_demotion => {
                self.emptied_for = Some(reason);
                self.file.write(effects, version, String::new());
            }
            FileOutcome::NotWritten(_, reason) => self.fail(effects, &reason, now),
            FileOutcome::Read(_) | FileOutcome::Unreadable(_) => {}
        }
    }

    fn fail(&mut self, effects: &mut Effects, reason: &str, now: Mono) {
        self.awaited = None;
        if self.retry_at.replace(now + RETRY_PERIOD).is_none() {
            effects.warning(format!(
                "Can't save {}: {reason}. A restart would forget this server's latest change of role or history. Make \
                 'dir' writable, or bring 'replicaof' up to date before the next start",
                self.path
            ));
        }
    }
}
