//! Reads the record of decisions and the note of a restore, and tests whether the record can be changed.

use squall_base::Address;
use squall_commands::Engine;
use squall_lineage::Restore;

use super::PlainSide;
use crate::effect::{DiskDone, DiskOp, DiskOwner, DiskQueue, DiskTicket, Effects, FileId, OpenFor};
use crate::replication::Replication;
use crate::replication::authority::Authority;
use crate::state_file::{FileOutcome, StateFile};

const RESTORE_FILE: &str = "restored-from";

pub(super) enum Reading {
    Record(StateFile),
    Restore {
        file: StateFile,
        has_found_record: bool,
    },
    /// A temporary file is being created, to see whether the directory is writable.
    Probe(DiskTicket, FileId),
}

impl PlainSide {
    /// Takes the record over. Returns whether this server has one, or the reason why it cannot be used.
    fn take_record(&mut self, outcome: FileOutcome) -> Result<bool, String> {
        match outcome {
            FileOutcome::Read(Some(text)) => {
                let record = self.rules.read_record(&text)?;
                record.into_iter().for_each(|record| self.file.found(record));
                Ok(record.is_some())
            }
            FileOutcome::Unreadable(reason) => Err(reason),
            _ => Ok(false),
        }
    }

    fn begin_probe(&mut self, effects: &mut Effects) {
        let file = effects.next_file();
        let open = DiskOp::Open { file, path: self.probe_path(file), mode: OpenFor::Replacing };
        self.reading = Some(Reading::Probe(effects.disk(DiskOwner::Decisions, DiskQueue::Meta, open), file));
    }

    fn end_probe(&mut self, effects: &mut Effects, file: FileId, is_writable: bool) {
        self.reading = None;
        if !is_writable {
            return self.rules.note_unwritable_record();
        }
        effects.disk(DiskOwner::Decisions, DiskQueue::Meta, DiskOp::Close { file });
        effects.disk(DiskOwner::Decisions, DiskQueue::Meta, DiskOp::Remove { path: self.probe_path(file) });
    }

    /// The name of an unfinished record, which the next start removes if this one is killed.
    fn probe_path(&self, file: FileId) -> String {
        format!("{}.{}.tmp", self.file.path, file.0)
    }
}

impl Replication {
    /// Begins to read the files, and returns true, if this is a plain server that has yet to do so.
    pub fn begin_reading_record(&mut self, effects: &mut Effects) -> bool {
        let Some(side) = self.authority.plain_mut() else { return false };
        let is_unread = side.rules.begin_reading();
        if is_unread {
            let file = StateFile::read(effects, DiskOwner::Decisions, side.file.path.clone());
            side.reading = Some(Reading::Record(file));
        }
        is_unread
    }

    pub fn is_reading_record(&self) -> bool {
        self.authority.plain().is_some_and(|side| side.reading.is_some())
    }

    /// Handles a disk result for the record. Returns true if the start can now go on.
    pub fn decisions_disk_done(
        &mut self,
        engine: &mut Engine,
        effects: &mut Effects,
        done: DiskDone,
    ) -> bool {
        let now = engine.data.now.mono;
        let side = match &mut self.authority {
            Authority::Plain(side) => side,
            Authority::Group(side) => {
                side.file.disk_done(effects, done, now);
                return false;
            }
            Authority::Cluster(_) => return false,
        };
        match &mut side.reading {
            Some(Reading::Record(file)) if file.owns(done.ticket) => {
                let Some(outcome) = file.advance(effects, done) else { return false };
                match side.take_record(outcome) {
                    Ok(has_found_record) => {
                        let file = StateFile::read(effects, DiskOwner::Decisions, RESTORE_FILE.to_owned());
                        side.reading = Some(Reading::Restore { file, has_found_record });
                    }
                    // Going on in the configured role could make this server a second primary.
                    Err(reason) => effects.fatal(format!(
                        "Can't use {}: {reason}. Set 'replicaof' to the role that this server shall have, and remove \
                         the file",
                        side.file.path
                    )),
                }
                self.carry_out_events(engine, effects);
                false
            }
            &mut Some(Reading::Restore { ref mut file, has_found_record }) if file.owns(done.ticket) => {
                let Some(outcome) = file.advance(effects, done) else { return false };
                side.reading = None;
                let role = side.rules.choose_role(restore_in(effects, outcome));
                if role.is_none() && side.rules.decisions().remembers_role() && has_found_record {
                    side.begin_probe(effects);
                }
                self.carry_out_events(engine, effects);
                engine.set_replicaof(role.clone().map(|Address { host, port }| (host, port)));
                self.will_follow(engine, role);
                !self.is_reading_record()
            }
            &mut Some(Reading::Probe(ticket, file)) if ticket == done.ticket => {
                side.end_probe(effects, file, done.result.is_ok());
                true
            }
            _ => {
                side.file.disk_done(effects, done, now);
                false
            }
        }
    }
}

/// The note of a restore, if the file exists and can be read.
fn restore_in(effects: &mut Effects, outcome: FileOutcome) -> Option<Restore> {
    let restore = match outcome {
        FileOutcome::Read(None) => return None,
        FileOutcome::Read(Some(text)) => parse_restore(&text),
        _ => None,
    };
    if restore.is_none() {
        effects.warning(format!("Can't read {RESTORE_FILE}, so this start does not count as a restore"));
    }
    restore
}

/// Reads the fields of the JSON object that concern a server.
fn parse_restore(text: &str) -> Option<Restore> {
    let note: serde_json::Value = serde_json::from_str(text).ok()?;
    let ids = note["inherited_ids"].as_array().into_iter().flatten();
    Some(Restore {
        id: note["id"].as_str()?.to_owned(),
        began: note["began"].as_u64()?,
        inherited_ids: ids.filter_map(|id| Some(id.as_str()?.to_owned())).collect(),
    })
}
