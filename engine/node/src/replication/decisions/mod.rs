//! What operators and sentinels have decided for a plain server, in a file that a restart reads. Clusters and
//! groups have nodes.conf and group.conf for this.
//!
//! **Once a server has acted on a handover, a promotion, a rewind or a restore, no restart takes that back.**
//! If its data files are too old for the decision, it refuses writes and says what it needs. Without the rule:
//!
//! 1. P hands its role to R, and is restarted for an upgrade.
//! 2. Its configuration is read-only, or nobody has rewritten it, so it starts as a second primary.
//! 3. P acknowledges writes, which are lost when it follows R again.
//!
//! Editing `replicaof` is a decision too, because people manage servers through files. So the record names the
//! configured values that its role overrides, and any other value wins over it.
//!
//! - `record` is the content of the file, `file` writes it, and `start` reads it.
//! - `histories` has the decisions about data, and `restore` recognises restored files.

mod file;
mod histories;
mod record;
mod restore;
mod start;

use squall_base::Address;
use squall_clock::{Mono, Now};
use squall_commands::config::Config;
use squall_commands::{Engine, ReplyTicket, Session};
use squall_replication::ReplId;
use squall_resp::Reply;

use self::file::RecordFile;
pub use self::file::decisions_file;
pub(super) use self::histories::{Abandoned, UnsavedSync};
pub(super) use self::record::ReplicaOf;
use self::record::{Past, Record};
use self::restore::Restore;
use super::Replication;
use super::lineage::Doubt;
use crate::effect::{DiskTicket, Effects, FileId};
use crate::persistence::Persistence;
use crate::state_file::StateFile;

/// The most ids that a server remembers having led.
const LED_MAX: usize = 16;

pub(crate) struct Decisions {
    stage: Stage,
    record: Record,
    /// `record_past` puts this into the record if a restart could use it.
    pub(super) past: Past,
    /// Whether a restart would find data.
    pub(super) keeps_files: bool,
    /// Whether somebody has edited `replicaof` since the last start, and has changed the role by that.
    pub(super) is_edited: bool,
    file: RecordFile,
    pub remembers_role: bool,
    /// Whether this start has found a record of this server.
    has_found_record: bool,
    /// Whether the last decided role is that of a primary.
    leads: bool,
    /// The values of `replicaof` that the next start may find, unless somebody edits the configuration. The
    /// first is that of this start, as long as it is among them.
    configured: Vec<ReplicaOf>,
    /// The clients whose REPLICAOF waits for the file, with their replies.
    clients: Vec<(ReplyTicket, &'static str)>,
    /// The note of a restore, until the data files are loaded.
    restore: Option<Restore>,
    /// The restore whose data this server holds, until it leads with that data or follows a primary.
    unused_restore: Option<Restore>,
    /// This process starts as a primary with the files of a restore.
    pub(super) leads_with_restore: bool,
    pub(super) abandoned_data: Option<Abandoned>,
}

enum Stage {
    /// This node keeps no record.
    Off,
    Unread,
    ReadingRecord(StateFile),
    ReadingRestore(StateFile),
    /// A temporary file is being created, to see whether the directory is writable.
    Probing(DiskTicket, FileId),
    Running,
}

impl Decisions {
    pub(super) fn new(engine: &Engine) -> Decisions {
        let config = &engine.config;
        let record = Record { server: format!("{}/{}", config.dir, config.dbfilename), ..Record::default() };
        Decisions {
            stage: Stage::Off,
            file: RecordFile::new(config, record.clone()),
            record,
            past: Past {
                name: Some(engine.run_id.clone()),
                configured: vec![config.replicaof.clone()],
                ..Past::default()
            },
            keeps_files: false,
            is_edited: false,
            remembers_role: config.remember_role && !awaits_role_at_each_start(config),
            has_found_record: false,
            leads: false,
            configured: vec![config.replicaof.clone()],
            clients: Vec::new(),
            restore: None,
            unused_restore: None,
            leads_with_restore: false,
            abandoned_data: None,
        }
    }

    /// Stops keeping the record, because this server has entered a group.
    pub(super) fn suspend(&mut self) {
        self.stage = Stage::Off;
    }

    /// Begins a new record for a server whose group has ended. The file may still have one from before the group.
    pub(super) fn resume(&mut self) {
        self.stage = Stage::Running;
        self.record = Record { server: std::mem::take(&mut self.record.server), ..Record::default() };
        self.past = Past {
            name: self.past.name.take(),
            configured: std::mem::take(&mut self.past.configured),
            ..Past::default()
        };
        self.file.outdate();
    }

    /// Whether a decision is on its way to the disk, so that nothing may depend on it yet.
    #[inline]
    pub fn is_awaited(&self) -> bool {
        self.file.is_awaited()
    }

    /// Whether a decision is not on the disk. Changes of `past` are written in passing, and count only if that fails.
    pub fn is_unsaved(&self) -> bool {
        self.file.is_awaited() || self.file.is_failing()
    }

    /// Whether this server may restart as a primary, because the disk fails to record that it is a replica.
    pub(super) fn may_forget_demotion(&self) -> bool {
        self.file.is_failing() && self.record.overrides.contains(&None)
    }

    /// Whether the previous process may have been demoted without a record of it.
    pub(super) fn is_role_unknown(&self) -> bool {
        self.remembers_role && self.record.is_role_unknown
    }

    /// Why this server must not start as a primary, with the remedy.
    pub(super) fn objection_to_leading(&self) -> Option<&'static str> {
        if self.is_role_unknown() {
            return Some(
                "This server could not save its role in 'dir', and may have been replaced, so it takes no writes. Make \
                 'dir' writable, and send it REPLICAOF with its primary's address; \
                 if it has not been replaced, REPLICAOF NO ONE. Two primaries would lose writes",
            );
        }
        // Leading with these files would bring back what an operator has discarded, at the replicas too.
        (self.remembers_role && self.abandoned_data.is_some()).then_some(
            "This server's files are older than its last sync, so it takes no writes. Promote a replica \
             and send this server REPLICAOF with its address; to lead with these files and give up all later \
             writes, send REPLICAOF NO ONE",
        )
    }

    /// Brings the record up to date with `past`. That begins a record only for a server with files and replicas or a primary.
    pub(super) fn record_past(&mut self) {
        let has_record = self.record.past.name.is_some() || self.overrides_configuration();
        let is_needed = has_record
            || self.keeps_files && (!self.past.peers.is_empty() || self.past.guards_foreign_replica)
            || self.keeps_files && !self.past.members.is_empty();
        // Reading the record would overwrite the change, and the next call repeats it.
        if is_needed && matches!(self.stage, Stage::Running) && self.record.past != self.past {
            self.record.past.clone_from(&self.past);
        }
    }

    /// Notes that this server leads under this replication id.
    pub(super) fn note_leading(&mut self, id: ReplId) {
        self.past.source = None;
        self.past.ordered = None;
        self.past.led.retain(|led| *led != id);
        self.past.led.insert(0, id);
        self.past.led.truncate(LED_MAX);
    }

    /// Whether a restart would need the record to take the present role.
    pub(super) fn overrides_configuration(&self) -> bool {
        !self.record.overrides.is_empty()
    }

    /// What there is to doubt about the role with which this server starts.
    pub(super) fn doubt_at_start(&self, role: &ReplicaOf, now: Mono) -> Option<Doubt> {
        let configured = self.configured.first().filter(|_| matches!(self.stage, Stage::Running))?;
        if configured == role {
            return None;
        }
        Some(match configured.as_ref().map(|(host, port)| Address::new(host, *port)) {
            Some(primary) if role.is_none() => Doubt::leads(primary, now),
            Some(primary) => Doubt::follows_another(primary, now),
            None => Doubt::Follows,
        })
    }

    /// Records the role that this server takes, together with all else that has been decided.
    pub(super) fn decide(&mut self, role: &ReplicaOf, now: Now) {
        match self.stage {
            // A server that has found no data files, and remembers no role, has had no reason to read.
            Stage::Unread | Stage::Running => self.stage = Stage::Running,
            Stage::Off | Stage::ReadingRecord(_) | Stage::ReadingRestore(_) | Stage::Probing(..) => return,
        }
        let has_led = std::mem::replace(&mut self.leads, role.is_none());
        self.file.lacks_demotion =
            self.remembers_role && !self.leads && (has_led || self.file.lacks_demotion);
        // A server that waits for its role has no primary, so only an address ends the doubt here.
        self.record.is_role_unknown &= role.is_none();
        self.set_role(role);
        self.record_past();
        let is_new = (&self.record.role, &self.record.overrides)
            != (&self.file.latest.role, &self.file.latest.overrides);
        if is_new {
            self.record.decided_at = (!self.record.overrides.is_empty()).then(|| now.unix_ms());
        }
        self.file.update(&self.record);
        self.file.await_latest(now.mono);
    }

    fn set_role(&mut self, role: &ReplicaOf) {
        let outdated = self.configured.iter().filter(|configured| self.remembers_role && *configured != role);
        self.record.overrides = outdated.cloned().collect();
        self.record.role = role.clone().filter(|_| !self.record.overrides.is_empty());
    }

    /// Notes that CONFIG REWRITE has put `written` into the configuration file. The next start must not take
    /// that value for an edit, since a later decision may have outdated it.
    pub fn config_rewritten(&mut self, config: &Config, written: ReplicaOf) {
        self.configured.truncate(usize::from(config.replicaof_outlives_rewrite));
        self.past.configured.truncate(1);
        self.past.configured.push(written.clone());
        self.record_past();
        self.configured.push(written);
        self.configured.dedup();
        self.set_role(&config.replicaof);
    }

    /// Replies to REPLICAOF once the decision is saved, because its sender may restart the server next.
    pub(super) fn confirm(&mut self, session: &mut Session, reply: &mut Reply<'_>, text: &'static str) {
        if self.is_awaited() {
            self.clients.push((session.ticket(), text));
            session.reply_later();
        } else {
            reply.simple(text);
        }
    }
}

impl Replication {
    /// The dataset that this replica has last got from this address, if it has had no order or refusal since.
    pub(super) fn dataset_from(&self, primary: &Address) -> Option<ReplId> {
        self.decisions
            .past
            .source
            .as_ref()
            .filter(|(source, _)| source == primary)
            .map(|(_, dataset)| *dataset)
    }

    /// Records what this primary has when it is asked to stop. Files with less are then an operator's restore, which
    /// a catch-up must not undo.
    pub fn record_stop(&mut self, engine: &mut Engine, persistence: &Persistence, effects: &mut Effects) {
        if self.upstream.is_none() && persistence.keeps_files(engine) && !engine.data.loading {
            self.review_peers(engine, persistence);
            self.decisions.past.stopped_with = self.lineage(engine);
            self.record_role(engine, effects);
        }
    }

    /// Begins to write the record if it has changed.
    pub fn save_decisions(&mut self, engine: &mut Engine, effects: &mut Effects) {
        let Decisions { stage: Stage::Running, record, file, .. } = &mut self.decisions else { return };
        file.update(record);
        file.poll(effects, engine.data.now.mono);
        self.decide_on_writes(engine);
    }

    /// Continues what has waited for the record. To be called after each disk result and each timer.
    pub fn poll_decisions(&mut self, engine: &mut Engine, persistence: &Persistence, effects: &mut Effects) {
        self.check_unsaved_sync(engine, persistence);
        self.review_copy(engine, persistence);
        if self.decisions.keeps_files != persistence.keeps_files(engine) {
            self.review_peers(engine, persistence);
        }
        self.save_decisions(engine, effects);
        if !self.decisions.is_awaited() {
            for (client, text) in self.decisions.clients.drain(..) {
                effects.answer(engine, client, |reply| reply.simple(text));
            }
        }
    }
}

/// Whether `replicaof` names the server itself. Kubernetes operators configure that so that a restarted pod
/// takes no writes until they have given it a role, and a remembered promotion would defeat them.
fn awaits_role_at_each_start(config: &Config) -> bool {
    config.replicaof.as_ref().is_some_and(|(host, port)| {
        ["127.0.0.1", "::1", "localhost"].contains(&host.as_str())
            && [config.port, config.tls_port].contains(port)
    })
}
