//! Saves one snapshot. The snapshot is written to a temporary file in slices and synced. Then the file is
//! renamed over the target, and the directory is synced. A failed save therefore never damages the old file.
//!
//! A save to `dbfilename` first sets aside a file that this server has neither loaded nor written, or that belongs
//! to another user. That user's server may still be running, since a start cannot inspect its process.

use std::io::ErrorKind;

use bytes::Bytes;
use squall_base::FileIdentity;
use squall_clock::Mono;
use squall_commands::config::Config;
use squall_commands::{Engine, ReplyTicket};
use squall_store::SnapshotState;
use squall_store::rdb::Aux;

use super::aof::{CommandEncoder, LogPosition};
use super::own_files::{OwnFiles, not_loaded_name};
use super::test_delays;
use crate::atomic_file::directory_of;
use crate::effect::{
    DiskDone, DiskOp, DiskOwner, DiskQueue, DiskResult, DiskTicket, Effects, FileId, OpenFor,
};
use crate::slice;
use crate::snapshot::{self, UNWRITTEN_BYTES_MAX};

/// What a save is for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum SaveFor {
    /// BGSAVE, or a save point.
    Background,
    /// SAVE: the client waits.
    Client(ReplyTicket),
    /// SHUTDOWN: the node waits.
    Shutdown,
    /// The base of the append-only file.
    LogBase,
    /// The base of BACKUP.
    BackupBase,
    /// A snapshot to `dbfilename` that only the import log has asked for.
    ImportLog,
    /// A snapshot to `dbfilename` of the dataset that a full sync has brought.
    ReceivedDataset,
    /// Keys are about to be deleted that may exist nowhere else.
    SetAside,
    /// A sync is about to replace the dataset.
    Copy,
}

/// The target of a snapshot, and its format.
pub(crate) struct SaveTarget {
    pub path: String,
    /// Whether the file consists of commands instead of RDB.
    pub as_commands: bool,
    /// Whether the file is synced while it is written, so that the last sync is short.
    pub sync_often: bool,
}

pub(crate) struct Save {
    pub purpose: SaveFor,
    pub started: Mono,
    /// The number of a snapshot to `dbfilename` in the order of files.
    pub number: Option<u64>,
    /// The path and the content of a note that is written once the snapshot is durable.
    pub note: Option<(String, Bytes)>,
    /// How far the append-only file has to be durable before this snapshot takes its name. A start loads that file, so
    /// after a loss of power the snapshot would otherwise have the only copy of some writes, until the next save.
    pub awaits_log: Option<LogPosition>,
    /// Whether the save has failed only because it would have taken the room of the log.
    pub lacks_room: bool,
    /// The number of keys at the start of the save, for `rdb-key-save-delay`.
    keys: u64,
    file: FileId,
    temporary: String,
    target: String,
    command_encoder: Option<CommandEncoder>,
    sync_often: bool,
    /// Bytes written and not covered by a sync yet.
    unsynced_bytes: usize,
    /// The sync that runs beside the appends.
    syncing: Option<DiskTicket>,
    written_bytes: u64,
    stage: Stage,
    /// Operations under way, and the bytes that each of them writes.
    in_flight: Vec<(DiskTicket, usize)>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
enum Stage {
    Writing,
    /// The cursor has reached the end. The last appends are under way.
    Draining,
    Syncing,
    IdentifyingNew,
    /// The target is identified. The value is the identity of the new file.
    IdentifyingOld(FileIdentity),
    /// The target is renamed to this path.
    SettingAside(String),
    Renaming,
    SyncingDirectory,
    Noting,
    /// The temporary file of a failed save is being removed.
    Failed(String),
}

/// Bytes written between two syncs, unless the disk takes longer. The kernel needs 0.2 ms for them, possibly
/// on the core that serves clients.
const SYNC_BYTES: usize = 1024 * 1024;

impl Save {
    pub fn begin(
        engine: &mut Engine,
        effects: &mut Effects,
        aux: &Aux,
        purpose: SaveFor,
        target: SaveTarget,
    ) -> Result<Save, String> {
        let options = snapshot::options(engine);
        engine
            .data
            .keyspace
            .begin_snapshot(options, aux)
            .map_err(|_| "A snapshot for a replica is in progress".to_string())?;
        let file = effects.next_file();
        let SaveTarget { path, as_commands, sync_often } = target;
        let temporary = match directory_of(&path) {
            "." => format!("temp-{}.rdb", file.0),
            directory => format!("{directory}/temp-{}.base", file.0),
        };
        let mut save = Save {
            purpose,
            number: None,
            note: None,
            awaits_log: None,
            lacks_room: false,
            started: engine.data.now.mono,
            keys: engine.data.keyspace.len() as u64,
            file,
            temporary,
            target: path,
            command_encoder: as_commands
                .then(|| CommandEncoder::beginning(engine.data.create_keyspace(), aux)),
            sync_often,
            unsynced_bytes: 0,
            syncing: None,
            written_bytes: 0,
            stage: Stage::Writing,
            in_flight: Vec::new(),
        };
        let open = DiskOp::Open { file, path: save.temporary.clone(), mode: OpenFor::Replacing };
        save.request(effects, open, 0);
        Ok(save)
    }

    pub fn owns(&self, ticket: DiskTicket) -> bool {
        self.in_flight.iter().any(|(own, _)| *own == ticket)
    }

    /// When the next slice is due. None while the save waits for the disk.
    pub fn next_slice(&self, config: &Config, is_ending: bool) -> Option<Mono> {
        let wants_slice = self.stage == Stage::Writing && self.unwritten_bytes() < UNWRITTEN_BYTES_MAX;
        wants_slice.then(|| match is_ending {
            true => Mono(0),
            false => test_delays::not_before(self.started, self.keys, config.rdb_key_save_delay_us),
        })
    }

    /// Size of the file, including what is being written.
    pub fn written_bytes(&self) -> u64 {
        self.written_bytes
    }

    /// Encodes the next part of the dataset and hands it to the disk.
    pub fn write_slice(&mut self, engine: &mut Engine, effects: &mut Effects) {
        let (pieces, state) = engine.data.keyspace.take_snapshot_slice(slice::SAVED_BYTES);
        for piece in pieces {
            let data = match &mut self.command_encoder {
                None => piece,
                Some(command_encoder) => command_encoder.take(&piece).expect("a snapshot is well-formed RDB"),
            };
            self.append(effects, data);
        }
        if state == SnapshotState::Done {
            self.stage = Stage::Draining;
            self.step(effects);
        }
    }

    /// Goes on, because the append-only file has the writes of this snapshot.
    pub fn end_wait_for_log(&mut self, effects: &mut Effects) {
        self.awaits_log = None;
        self.step(effects);
    }

    /// Handles a finished disk operation. Returns the result of the save once it has ended.
    pub fn advance(
        &mut self,
        engine: &mut Engine,
        own_files: &mut OwnFiles,
        effects: &mut Effects,
        done: DiskDone,
    ) -> Option<Result<(), String>> {
        if let Some(at) = self.in_flight.iter().position(|(ticket, _)| *ticket == done.ticket) {
            let (_, written) = self.in_flight.swap_remove(at);
            self.unsynced_bytes += written;
        }
        self.syncing.take_if(|ticket| *ticket == done.ticket);
        match (&self.stage, &done.result) {
            (Stage::IdentifyingNew, Ok(DiskResult::Identity(new))) => {
                self.stage = Stage::IdentifyingOld(*new);
                self.request(effects, DiskOp::Identify { path: self.target.clone() }, 0);
            }
            (&Stage::IdentifyingOld(new), Ok(DiskResult::Identity(old))) => {
                let is_own = own_files.has_snapshot(&self.target, *old) && old.owner == new.owner;
                own_files.add_snapshot(&self.target, new, Some(*old));
                if !is_own {
                    let to = not_loaded_name(engine.data.now, "rdb");
                    self.stage = Stage::SettingAside(to.clone());
                    self.request(effects, DiskOp::Rename { from: self.target.clone(), to }, 0);
                }
            }
            (&Stage::IdentifyingOld(new), Err(error)) if error.kind == ErrorKind::NotFound => {
                own_files.add_snapshot(&self.target, new, None);
                return self.step(effects);
            }
            (Stage::SettingAside(path), Ok(_)) => {
                let name = &self.target;
                effects.warning(format!(
                    "This server has neither loaded nor written '{name}', or it is another user's. So it is kept as \
                     '{path}'. To load a snapshot, put it in place while the server is stopped"
                ));
                own_files.not_loaded = Some(path.clone());
            }
            _ => {}
        }
        if let Err(error) = done.result
            && !matches!(self.stage, Stage::Failed(_) | Stage::Noting)
        {
            self.fail(engine, effects, error.message);
        }
        if self.stage == Stage::Writing {
            self.sync_now_and_then(effects);
        }
        if !self.in_flight.is_empty() {
            return None;
        }
        self.step(effects)
    }

    /// Removes the file, and then ends with this error.
    pub fn fail(&mut self, engine: &mut Engine, effects: &mut Effects, reason: String) {
        // In later stages this save has released the snapshot cursor, which may have another user by now.
        if self.stage == Stage::Writing {
            snapshot::abort(engine);
        }
        self.stage = Stage::Failed(reason);
        self.request(effects, DiskOp::Close { file: self.file }, 0);
        self.request(effects, DiskOp::Remove { path: self.temporary.clone() }, 0);
    }

    /// Aborts the save and removes its file.
    pub fn abort(self, engine: &mut Engine, effects: &mut Effects) {
        if self.stage == Stage::Writing {
            snapshot::abort(engine);
        }
        effects.disk(DiskOwner::Snapshot, DiskQueue::Snapshot, DiskOp::Close { file: self.file });
        effects.disk(DiskOwner::Snapshot, DiskQueue::Snapshot, DiskOp::Remove { path: self.temporary });
    }

    /// Enters the next stage once all disk operations are done. Returns the result after the last stage.
    fn step(&mut self, effects: &mut Effects) -> Option<Result<(), String>> {
        if !self.in_flight.is_empty() {
            return None;
        }
        let (stage, op) = match &self.stage {
            Stage::Writing => return None,
            Stage::Draining => (Stage::Syncing, DiskOp::Sync { file: self.file }),
            Stage::Syncing if self.awaits_log.is_some() => return None,
            Stage::Syncing if self.number.is_some() => {
                (Stage::IdentifyingNew, DiskOp::Identify { path: self.temporary.clone() })
            }
            Stage::IdentifyingNew => unreachable!("the identity is followed by that of the target"),
            Stage::Syncing | Stage::IdentifyingOld(_) | Stage::SettingAside(_) => {
                let from = self.temporary.clone();
                let to = self.target.clone();
                (Stage::Renaming, DiskOp::Rename { from, to })
            }
            Stage::Renaming => {
                let path = directory_of(&self.target).to_owned();
                (Stage::SyncingDirectory, DiskOp::SyncDir { path })
            }
            Stage::SyncingDirectory => {
                effects.disk(DiskOwner::Snapshot, DiskQueue::Snapshot, DiskOp::Close { file: self.file });
                let Some((path, data)) = self.note.take() else { return Some(Ok(())) };
                let file = effects.next_file();
                self.request(effects, DiskOp::Open { file, path, mode: OpenFor::Replacing }, 0);
                self.request(effects, DiskOp::Append { file, data }, 0);
                (Stage::Noting, DiskOp::Close { file })
            }
            Stage::Noting => return Some(Ok(())),
            Stage::Failed(reason) => return Some(Err(reason.clone())),
        };
        self.stage = stage;
        self.request(effects, op, 0);
        None
    }

    fn append(&mut self, effects: &mut Effects, data: Bytes) {
        let bytes = data.len();
        if bytes == 0 {
            return;
        }
        self.request(effects, DiskOp::Append { file: self.file, data }, bytes);
        self.written_bytes += bytes as u64;
    }

    /// Syncs what has been written, beside the appends. If appends waited for the sync, the old content of
    /// changed segments would pile up in memory.
    fn sync_now_and_then(&mut self, effects: &mut Effects) {
        if self.sync_often && self.unsynced_bytes >= SYNC_BYTES && self.syncing.is_none() {
            let ticket =
                effects.disk(DiskOwner::Snapshot, DiskQueue::SnapshotSync, DiskOp::Sync { file: self.file });
            self.in_flight.push((ticket, 0));
            self.syncing = Some(ticket);
            self.unsynced_bytes = 0;
        }
    }

    fn request(&mut self, effects: &mut Effects, op: DiskOp, bytes: usize) {
        let ticket = effects.disk(DiskOwner::Snapshot, DiskQueue::Snapshot, op);
        self.in_flight.push((ticket, bytes));
    }

    fn unwritten_bytes(&self) -> usize {
        self.in_flight.iter().map(|(_, bytes)| bytes).sum()
    }
}
