//! The files `discarded-TIME.aof` and `discarded-TIME.rdb`, which keep writes that a server has discarded to follow
//! another one. INFO counts them until an operator deletes them.
//!
//! A copy must not take the room that the server's own files need (`room`), or it would stop all writes. So the server
//! removes copies of whole datasets when that room is short, the oldest first, and a new copy counts only if it leaves
//! that room.

use bytes::Bytes;
use squall_clock::{Mono, Nanos, Now};
use squall_commands::Engine;
use squall_commands::administration::info::InfoFields;
use squall_lineage::Keeping;
use squall_store::rdb::Aux;

use super::save::{Save, SaveTarget};
use super::{Persistence, SaveFor, room};
use crate::atomic_file::AtomicWrite;
use crate::effect::{DiskDone, DiskOp, DiskOwner, DiskQueue, DiskResult, DiskTicket, Effects};

const PREFIX: &str = "discarded-";
/// How long a failure stands before the copy is tried again.
const RETRY_PERIOD: Nanos = Nanos::from_secs(60);
/// How often the directory is listed while it has copies, so that the alert ends when they are deleted.
const LISTING_PERIOD: Nanos = Nanos::from_secs(5);

#[derive(Default)]
pub(crate) struct Copies {
    /// The names of the copies in the directory, the oldest first.
    names: Vec<String>,
    listing: Option<DiskTicket>,
    next_listing: Mono,
    /// The name of the latest copy that has been begun.
    path: String,
    stage: Stage,
}

#[derive(Default)]
enum Stage {
    #[default]
    Idle,
    AwaitingCursor,
    Saving,
    Writing(Box<AtomicWrite>),
    /// The copy is written, and the free space is being measured.
    Measuring(DiskTicket),
    Kept,
    Failed(Mono),
}

impl Copies {
    /// How far the latest copy has come. `None` if there is none, or if it is time to try again.
    pub fn progress(&self, now: Mono) -> Option<Keeping> {
        match self.stage {
            Stage::Idle => None,
            Stage::Kept => Some(Keeping::Done),
            Stage::Failed(at) => (now.since(at) < RETRY_PERIOD).then_some(Keeping::Impossible),
            _ => Some(Keeping::Pending),
        }
    }

    /// Begins a copy of these commands, or else of the whole dataset.
    pub fn begin(&mut self, effects: &mut Effects, commands: Option<Bytes>, now: Now) {
        let extension = if commands.is_some() { "aof" } else { "rdb" };
        self.path = format!("{PREFIX}{}.{extension}", now.unix_ms().0);
        self.stage = commands.map_or(Stage::AwaitingCursor, |commands| {
            let write = AtomicWrite::begin(effects, DiskOwner::Snapshot, self.path.clone(), commands);
            Stage::Writing(Box::new(write))
        });
    }

    pub fn wants_cursor(&self) -> bool {
        matches!(self.stage, Stage::AwaitingCursor)
    }

    /// Takes the copies from the names in the directory.
    pub(super) fn note_names(&mut self, names: &[String]) {
        self.names = names.iter().filter(|name| is_copy(name)).cloned().collect();
    }

    /// Counts a file that has just been written, if it is a copy.
    pub(super) fn note_file(&mut self, name: String) {
        if is_copy(&name) && !self.names.contains(&name) {
            // A listing that is under way may lack the new name.
            self.listing = None;
            self.names.push(name);
        }
    }

    /// Looks from time to time whether copies have been deleted.
    pub fn review(&mut self, effects: &mut Effects, now: Mono) {
        if !self.names.is_empty() && self.listing.is_none() && self.next_listing <= now {
            self.next_listing = now + LISTING_PERIOD;
            self.listing = Some(request(effects, DiskOp::List { path: ".".to_owned() }));
        }
    }

    pub(super) fn owns(&self, ticket: DiskTicket) -> bool {
        self.listing == Some(ticket)
            || match &self.stage {
                Stage::Writing(write) => write.owns(ticket),
                Stage::Measuring(own) => *own == ticket,
                _ => false,
            }
    }

    /// Whether the latest copy is one of the whole dataset.
    pub(super) fn is_of_dataset(&self) -> bool {
        is_dataset(&self.path)
    }

    /// The name of the latest copy, if that has a whole dataset and is complete.
    pub fn kept_dataset(&self) -> Option<&str> {
        (matches!(self.stage, Stage::Kept) && self.is_of_dataset()).then_some(&self.path)
    }

    /// Removes a copy that has nothing which the server lacks.
    pub fn remove_needless(&mut self, effects: &mut Effects, path: &str) {
        effects.notice(format!("{path} is removed, because the primary has all of its keys"));
        self.names.retain(|name| name != path);
        // A listing that is under way may still have the name.
        self.listing = None;
        request(effects, DiskOp::Remove { path: path.to_owned() });
        if self.kept_dataset() == Some(path) {
            self.stage = Stage::Idle;
        }
    }

    /// Removes the oldest copy of a whole dataset, and returns false if there is none.
    pub(super) fn remove_oldest_dataset(&mut self, effects: &mut Effects) -> bool {
        // A listing may have found the copy that is still being judged.
        let is_judged = |name: &str| matches!(self.stage, Stage::Measuring(_)) && name == self.path;
        let Some(at) = self.names.iter().position(|name| is_dataset(name) && !is_judged(name)) else {
            return false;
        };
        let path = self.names.remove(at);
        effects
            .warning(format!("{path} is removed, because this server needs its room to go on taking writes"));
        // A listing that is under way may still have the name.
        self.listing = None;
        // The next measurement of the free space has to follow the removal.
        effects.disk(DiskOwner::Snapshot, DiskQueue::Snapshot, DiskOp::Remove { path });
        true
    }

    /// Handles a finished disk operation. A new copy has to leave `needed_bytes` free.
    pub(super) fn disk_done(&mut self, effects: &mut Effects, done: DiskDone, needed_bytes: u64, now: Mono) {
        if self.listing.take_if(|ticket| *ticket == done.ticket).is_some() {
            if let Ok(DiskResult::Names(names)) = &done.result {
                self.note_names(names);
            }
            return;
        }
        match (&mut self.stage, &done.result) {
            (Stage::Writing(write), _) => {
                if let Some(result) = write.advance(effects, done) {
                    self.written(effects, result.map_err(|error| error.message), now);
                }
            }
            (Stage::Measuring(_), Ok(DiskResult::Len(free))) if *free < needed_bytes => {
                if self.remove_oldest_dataset(effects) {
                    return self.written(effects, Ok(()), now);
                }
                request(effects, DiskOp::Remove { path: self.path.clone() });
                self.written(
                    effects,
                    Err("it would leave no room for the server's own files".to_owned()),
                    now,
                );
            }
            _ => {
                effects.warning(format!(
                    "This server's data is about to be replaced. What may be lost by that is kept in {}: look at the \
                     file, and then delete it",
                    self.path
                ));
                self.stage = Stage::Kept;
                self.note_file(self.path.clone());
            }
        }
    }

    /// Goes on when the file is durable, or has failed.
    pub(super) fn written(&mut self, effects: &mut Effects, result: Result<(), String>, now: Mono) {
        self.stage = match result {
            Ok(()) => Stage::Measuring(room::measure(effects)),
            Err(reason) => {
                effects.warning(format!(
                    "Can't keep the writes that a sync would discard in {}: {reason}",
                    self.path
                ));
                Stage::Failed(now)
            }
        };
    }

    /// Lets the copy begin anew, because its snapshot has been aborted.
    pub(super) fn snapshot_aborted(&mut self) {
        self.stage = Stage::Idle;
    }

    pub(super) fn info(&self, fields: &mut InfoFields<'_>) {
        fields.add("discarded_copies", self.names.len());
        if let Some(name) = self.names.last().filter(|name| !name.contains(char::is_control)) {
            fields.add("discarded_last_copy", name.as_str());
        }
    }
}

fn is_copy(name: &str) -> bool {
    name.starts_with(PREFIX) && !name.ends_with(".tmp")
}

/// Whether this server has given the name to a copy of its dataset. An operator keeps one by renaming it.
fn is_dataset(name: &str) -> bool {
    let time = name.strip_prefix(PREFIX).and_then(|rest| rest.strip_suffix(".rdb"));
    time.is_some_and(|time| time.parse::<u64>().is_ok())
}

fn request(effects: &mut Effects, op: DiskOp) -> DiskTicket {
    effects.disk(DiskOwner::Snapshot, DiskQueue::Meta, op)
}

impl Persistence {
    /// Starts the snapshot of a copy that waits for the cursor, unless an earlier save is still being written.
    pub fn begin_copy(
        &mut self,
        engine: &mut Engine,
        effects: &mut Effects,
        aux: impl FnOnce(&Engine) -> Aux,
    ) {
        if self.copies.wants_cursor() && !self.is_saving() {
            let sync_often = engine.config.rdb_save_incremental_fsync;
            let target = SaveTarget { path: self.copies.path.clone(), as_commands: false, sync_often };
            let aux = aux(engine);
            self.saving =
                Some(Save::begin(engine, effects, &aux, SaveFor::Copy, target).expect("the cursor is free"));
            self.copies.stage = Stage::Saving;
        }
    }
}
