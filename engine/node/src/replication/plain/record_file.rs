//! Writes the record of decisions to its file, and lets those wait who must not go on before it is durable.
//!
//! The wait is bounded. A broken disk is a common reason for a failover, and a cache may have no writable
//! directory at all, so a decision is carried out even if it cannot be saved. If that is a demotion, the
//! file is replaced by an empty one, which fits on a full disk and keeps the next process from leading.

use squall_clock::{Mono, Nanos};
use squall_commands::config::Config;
use squall_commands::{Engine, ReplyTicket, Session};
use squall_lineage::{Decisions, Record};
use squall_resp::Reply;

use super::{address_of, storage};
use crate::effect::{DiskDone, DiskOwner, Effects};
use crate::persistence::Persistence;
use crate::replication::Replication;
use crate::replication::authority::Authority;
use crate::state_file::{FileOutcome, StateFile};

const WAIT_MAX: Nanos = Nanos::from_secs(5);
const RETRY_PERIOD: Nanos = Nanos::from_secs(1);

/// The name of the file in `dir`. The port keeps apart the servers that share a directory.
pub fn decisions_file(config: &Config) -> String {
    let port = if config.port == 0 { config.tls_port } else { config.port };
    format!("decisions-{port}.conf")
}

pub(in crate::replication) struct RecordFile {
    pub path: String,
    file: StateFile,
    /// What the file has, or will have when `version` is saved.
    latest: Record,
    version: u64,
    saved_version: u64,
    /// The version that a decision waits for, and the end of that wait.
    awaited: Option<(u64, Mono)>,
    /// While the disk fails: the time of the next attempt.
    retry_at: Option<Mono>,
    /// Whether this server is a replica, but would restart as a primary with the file as it is.
    lacks_demotion: bool,
    /// While the file is being emptied: why the record could not be written.
    emptied_for: Option<String>,
    /// The clients whose REPLICAOF waits for the file, with their replies.
    clients: Vec<(ReplyTicket, &'static str)>,
}

impl RecordFile {
    pub fn new(config: &Config, decisions: &Decisions) -> RecordFile {
        let path = decisions_file(config);
        let file = StateFile::unread(DiskOwner::Decisions, path.clone());
        RecordFile {
            path,
            file,
            latest: decisions.empty_record(),
            version: 0,
            saved_version: 0,
            awaited: None,
            retry_at: None,
            lacks_demotion: false,
            emptied_for: None,
            clients: Vec::new(),
        }
    }

    fn is_unsaved(&self) -> bool {
        self.saved_version < self.version
    }

    /// Whether a decision is on its way to the disk, so that nothing may depend on it yet.
    #[inline]
    pub fn is_awaited(&self) -> bool {
        self.awaited.is_some()
    }

    pub fn is_failing(&self) -> bool {
        self.retry_at.is_some()
    }

    /// Notes what the start has found in the file.
    pub fn found(&mut self, record: &Record) {
        self.latest.clone_from(record);
    }

    /// Notes what the file has to contain. `poll` writes it.
    fn update(&mut self, record: &Record) {
        if *record != self.latest {
            self.latest.clone_from(record);
            self.version += 1;
        }
    }

    /// Notes that the file may not have what `latest` says.
    pub fn outdate(&mut self) {
        self.version += 1;
    }

    /// Begins to wait until the file has this record. A disk that has failed before is tried again at once.
    pub fn note_decision(&mut self, record: &Record, follows: bool, is_demotion: bool, now: Mono) {
        self.lacks_demotion = is_demotion || follows && self.lacks_demotion;
        self.update(record);
        if self.is_unsaved() {
            let deadline = self.awaited.map_or(now + WAIT_MAX, |(_, deadline)| deadline);
            self.awaited = Some((self.version, deadline));
        }
    }

    /// Replies to REPLICAOF once the decision is saved, because its sender may restart the server next.
    pub fn confirm(&mut self, session: &mut Session, reply: &mut Reply<'_>, text: &'static str) {
        if self.is_awaited() {
            self.clients.push((session.ticket(), text));
            session.reply_later();
        } else {
            reply.simple(text);
        }
    }

    fn poll(&mut self, effects: &mut Effects, now: Mono) {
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

impl Replication {
    /// Whether a decision is on its way to the disk.
    #[inline]
    pub fn awaits_record(&self) -> bool {
        self.authority.plain().is_some_and(|side| side.file.is_awaited())
    }

    /// Whether a decision is not on the disk. Other changes of the record are written in passing, and count only if that fails.
    pub fn has_unsaved_decision(&self) -> bool {
        self.authority.plain().is_some_and(|side| side.file.is_awaited() || side.file.is_failing())
    }

    /// Begins to write the record if it has changed.
    pub fn save_decisions(&mut self, engine: &mut Engine, effects: &mut Effects) {
        let Some(side) = self.authority.plain_mut().filter(|side| side.reading.is_none()) else { return };
        let Some(record) = side.rules.decisions().record() else { return };
        side.file.update(record);
        side.file.poll(effects, engine.data.now.mono);
        self.decide_on_writes(engine);
    }

    /// Continues what has waited for the files. To be called after each disk result and each timer.
    pub fn poll_decisions(&mut self, engine: &mut Engine, persistence: &Persistence, effects: &mut Effects) {
        self.review_copy(engine, persistence);
        let Some(rules) = self.rules_mut() else { return };
        if rules.has_unsaved_sync() {
            match persistence.lacks_last_sync(engine) {
                true => rules.sync_unsaved(persistence.is_failing(engine)),
                false => rules.sync_saved(),
            }
        }
        if rules.decisions().keeps_files() != persistence.keeps_files(engine) {
            let storage = storage(engine, persistence);
            self.tell(engine, effects, |rules, server| rules.review_peers(server, storage));
        }
        self.save_decisions(engine, effects);
        if let Some(side) = self.authority.plain_mut().filter(|side| !side.file.is_awaited()) {
            for (client, text) in side.file.clients.drain(..) {
                effects.answer(engine, client, |reply| reply.simple(text));
            }
        }
    }

    /// Records what this primary has when it is asked to stop.
    pub fn record_stop(&mut self, engine: &mut Engine, persistence: &Persistence, effects: &mut Effects) {
        let storage = storage(engine, persistence);
        if self.tell(engine, effects, |rules, server| rules.record_stop(server, storage)) == Some(true) {
            self.save_decisions(engine, effects);
        }
    }

    /// Notes that CONFIG REWRITE has put this `replicaof` into the configuration file.
    pub fn config_rewritten(&mut self, config: &Config, written: &Option<(String, u16)>) {
        let decisions = match &mut self.authority {
            Authority::Plain(side) => side.rules.decisions_mut(),
            Authority::Group(side) => &mut side.decisions,
            Authority::Cluster(_) => return,
        };
        let role = address_of(&config.replicaof);
        decisions.config_rewritten(address_of(written), &role, config.replicaof_outlives_rewrite);
    }
}
