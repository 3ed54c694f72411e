//! Loads the append-only file when the server starts.
//!
//! # Terms
//!
//! - A **source** is one of the files to load: the base or an increment.
//! - The **predecessor** is a single append-only file without a manifest, as Redis wrote it up to version 6.
//! - A **unit** is a command, or a transaction from MULTI to EXEC. It is applied completely or not at all.
//! - A **torn end** is damage that a crash has left in the unsynced part of the last file.
//!
//! # The normal course
//!
//! 1. The loader reads the manifest. If there is none, it looks for a predecessor (`other_files`).
//! 2. It opens and measures all sources.
//! 3. It reads the sources in order and in chunks. Their commands are executed like those that a replica gets
//!    from its primary: without permission checks, and without replies.
//! 4. It looks for the note that a sync has failed in an earlier process.
//! 5. It opens the last increment, in which the log continues (`resume`).
//!
//! If the files cannot be read, the process exits and leaves them unchanged. The exception is a torn end,
//! which is moved to a file of its own (`damaged_tail`).

mod damaged_tail;
mod other_files;
mod resume;

use std::collections::VecDeque;
use std::io::ErrorKind;

use bytes::BytesMut;
use squall_clock::Mono;
use squall_commands::{Engine, NodeControl, access_clock};
use squall_resp::long_input;
use squall_store::rdb::{Aux, LoadOptions, Loaded, Loader, Loading};

use super::manifest::Manifest;
use super::replay::Replay;
pub(crate) use super::replay::Replayed;
use super::scanner::{Damage, DamageKind};
use super::{AppendLog, FileNames, LogFile, LogName, Sizes};
use crate::atomic_file::{AtomicWrite, FileRead};
use crate::effect::{
    DiskDone, DiskError, DiskOp, DiskOwner, DiskQueue, DiskResult, DiskTicket, Effects, FileId, OpenFor,
};
use crate::persistence::load::NOTE_PERIOD;
use crate::probes::Probe;
use damaged_tail::{Cut, TailCheck};

/// A running load of the append-only file, or of other files in its format.
pub(crate) struct LogLoad {
    names: FileNames,
    origin: Origin,
    /// Whether the server is a member of a group, which can get its data from the others.
    is_of_member: bool,
    /// Set if the node has the dataset already, so that the files need not be read.
    pub in_memory: Option<Aux>,
    stage: Stage,
    manifest: Manifest,
    sources: Vec<Source>,
    /// The source at whose torn end a load stops that must not cut it, and the length before that end.
    readable: Option<(usize, u64)>,
    /// The index of the source that is being measured or read.
    current: usize,
    /// The offset of the next read in the current source.
    offset: u64,
    input: BytesMut,
    content: Content,
    replay: Replay,
    started: Mono,
    /// When the progress is next reported in the server's log.
    next_note: Mono,
}

/// Which files are loaded. Only the append-only file is continued afterwards.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Origin {
    AppendOnlyFile,
    /// The files of `preload-file`, which must not be changed.
    Preload,
    /// The append-only file of a server with `appendonly no`. It is not changed either.
    Unused,
    /// A snapshot, and the import log that begins with this file.
    ImportLog(LogName),
}

/// A file that holds a part of the dataset.
struct Source {
    path: String,
    file: FileId,
    size_bytes: u64,
}

/// The kind of content of the current file.
enum Content {
    Unknown,
    Dataset(Box<Loader>),
    Commands,
}

/// The disk operation for which the loader waits.
enum Stage {
    Manifest(FileRead),
    /// Looks for the files of an import log.
    Listing {
        ticket: DiskTicket,
    },
    /// There is no manifest. There may be a single file, as written up to Redis 6.
    Predecessor {
        ticket: DiskTicket,
        file: FileId,
    },
    /// A sequence of disk operations runs, one at a time.
    Steps {
        ticket: DiskTicket,
        /// The current step is a sync.
        syncs: bool,
        rest: VecDeque<DiskOp>,
        then: Then,
    },
    /// A new manifest is being written.
    Naming(AtomicWrite, Then),
    /// The current source is opened, and then its length is read.
    Measuring {
        ticket: DiskTicket,
        opened: bool,
    },
    Reading {
        ticket: DiskTicket,
    },
    /// The file is damaged. Its rest is read, to see whether it is a torn end.
    Judging(TailCheck),
    /// The torn end is copied to a file of its own, before it is cut off.
    Keeping(Cut),
    /// Looks for the note that a sync has failed in an earlier process.
    Asking {
        ticket: DiskTicket,
        file: FileId,
    },
    /// Nothing is under way.
    Over,
}

/// The action that follows `Stage::Steps` or `Stage::Naming`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Then {
    /// Write a manifest that names the predecessor as its base.
    NamePredecessor,
    /// Move the predecessor into the log's directory.
    MovePredecessor,
    /// Open and measure the sources.
    Measure,
    /// Load everything again: some executed commands are not in the file any more.
    Restart,
    /// Look for the note of a failed sync, then open the last increment for appending.
    OpenLast,
    /// Write a manifest that names the newly created increment.
    NameIncrement(FileId),
    /// Look for the hole of a failed sync that no note tells of.
    Verify(FileId),
    /// Hand the open increment to the writer, which ends the load.
    Resume(FileId),
}

/// The loader's request to the node, or the result of the load.
#[allow(clippy::large_enum_variant, reason = "there is one, at the start of a server")]
pub(crate) enum LoadStep {
    /// Call `execute_commands`, then `commands_executed`.
    ExecuteCommands,
    Ended(LogLoaded),
}

/// How a load ended.
#[allow(clippy::large_enum_variant, reason = "there is one, at the start of a server")]
pub(crate) enum LogLoaded {
    /// The dataset is in memory, and the log goes on.
    Complete(Loaded),
    NoLog,
    Failed,
}

const CHUNK_BYTES: usize = 256 * 1024;

const RESTORE_MEMBER: &str = "To restore this member, move all files out of its directory and start it again: the other \
    members then give it the data. Keep the files until 'squall-server status' shows the group as healthy. ";

impl LogLoad {
    pub fn begin(engine: &mut Engine, effects: &mut Effects) -> LogLoad {
        LogLoad::new(engine).read_manifest(effects)
    }

    fn read_manifest(self, effects: &mut Effects) -> LogLoad {
        let reading = FileRead::begin(effects, DiskOwner::LogLoad, DiskQueue::Load, &self.names.manifest());
        LogLoad { stage: Stage::Manifest(reading), ..self }
    }

    fn new(engine: &mut Engine) -> LogLoad {
        LogLoad {
            names: FileNames::of(&engine.config),
            origin: Origin::AppendOnlyFile,
            is_of_member: !engine.config.group_members.is_empty(),
            in_memory: None,
            stage: Stage::Over,
            manifest: Manifest::default(),
            sources: Vec::new(),
            readable: None,
            current: 0,
            offset: 0,
            input: BytesMut::new(),
            content: Content::Unknown,
            replay: Replay::beginning(engine),
            started: engine.data.now.mono,
            next_note: engine.data.now.mono + NOTE_PERIOD,
        }
    }

    pub fn owns(&self, own: DiskTicket) -> bool {
        match &self.stage {
            Stage::Manifest(reading) => reading.owns(own),
            Stage::Naming(replacement, _) => replacement.owns(own),
            Stage::Predecessor { ticket, .. }
            | Stage::Listing { ticket }
            | Stage::Steps { ticket, .. }
            | Stage::Measuring { ticket, .. }
            | Stage::Asking { ticket, .. }
            | Stage::Reading { ticket } => *ticket == own,
            Stage::Judging(judging) => judging.owns(own),
            Stage::Keeping(cut) => cut.owns(own),
            Stage::Over => false,
        }
    }

    /// Bytes read so far, and the total. Zero until the files have been measured.
    pub fn progress(&self) -> (u64, u64) {
        let sizes = |sources: &[Source]| sources.iter().map(|source| source.size_bytes).sum::<u64>();
        let read = match self.stage {
            Stage::Measuring { .. } => 0,
            _ => sizes(&self.sources[..self.current.min(self.sources.len())]) + self.offset,
        };
        (read, sizes(&self.sources))
    }

    /// Handles a finished disk operation. Returns `None` if the load now waits for another one.
    pub fn advance(
        &mut self,
        engine: &mut Engine,
        log: &mut AppendLog,
        effects: &mut Effects,
        done: DiskDone,
    ) -> Option<LoadStep> {
        match self.stage {
            Stage::Reading { .. } => self.take_chunk(engine, log, effects, done.result),
            _ => self.advance_stage(engine, log, effects, done).map(LoadStep::Ended),
        }
    }

    fn advance_stage(
        &mut self,
        engine: &mut Engine,
        log: &mut AppendLog,
        effects: &mut Effects,
        done: DiskDone,
    ) -> Option<LogLoaded> {
        match std::mem::replace(&mut self.stage, Stage::Over) {
            Stage::Manifest(mut reading) => match reading.advance(effects, done) {
                None => self.stage = Stage::Manifest(reading),
                Some(Ok(text)) => return self.take_manifest(effects, &text),
                Some(Err(error))
                    if error.kind == ErrorKind::NotFound && self.origin == Origin::AppendOnlyFile =>
                {
                    self.look_for_predecessor(effects)
                }
                Some(Err(error)) => return self.fail(effects, &self.names.manifest(), &error.message),
            },
            Stage::Listing { .. } => return self.take_listing(effects, done.result),
            Stage::Predecessor { file, .. } => match done.result {
                Ok(_) => self.adopt_predecessor(effects, file),
                Err(error) if error.kind == ErrorKind::NotFound => return Some(LogLoaded::NoLog),
                Err(error) => return self.fail(effects, &self.names.file, &error.message),
            },
            Stage::Naming(mut replacement, then) => match replacement.advance(effects, done) {
                None => self.stage = Stage::Naming(replacement, then),
                Some(Ok(())) => return self.go_on(engine, log, effects, then),
                Some(Err(error)) => return self.fail(effects, &self.names.manifest(), &error.message),
            },
            Stage::Steps { syncs, rest, then, .. } => {
                match done.result {
                    // Retrying would prove nothing, because a second sync can succeed although the data is
                    // lost. The load continues, and the note forces a new base.
                    Err(error) if syncs => {
                        let reason = error.message;
                        effects.warning(format!("Syncing the append-only file failed: {reason}"));
                        log.unsynced_note.leave(effects);
                    }
                    Err(error) => return self.fail(effects, &self.names.directory, &error.message),
                    Ok(_) => {}
                }
                if rest.is_empty() {
                    return self.go_on(engine, log, effects, then);
                }
                self.take_steps(effects, rest, then);
            }
            Stage::Measuring { opened, .. } => {
                return self.measured(engine, log, effects, opened, done.result);
            }
            Stage::Reading { .. } => unreachable!("`advance` has taken what was read"),
            Stage::Judging(judging) => return self.judge_more(effects, judging, done.result),
            Stage::Keeping(cut) => self.keep_more(effects, cut, done),
            Stage::Asking { file, .. } => {
                // Any other error counts as a note that exists. At worst, that causes a needless rewrite.
                let is_missing = done.result.is_err_and(|error| error.kind == ErrorKind::NotFound);
                if !is_missing {
                    effects.disk(DiskOwner::LogLoad, DiskQueue::Load, DiskOp::Close { file });
                    log.unsynced_note.may_be_there = true;
                }
                self.open_last(effects);
            }
            Stage::Over => unreachable!("nothing is under way"),
        }
        None
    }

    // --- Which files ---

    fn take_manifest(&mut self, effects: &mut Effects, text: &[u8]) -> Option<LogLoaded> {
        match Manifest::parse(text) {
            Ok(manifest) => self.manifest = manifest,
            Err(error) => return self.fail(effects, &self.names.manifest(), &error.to_string()),
        }
        self.names.note(&self.manifest);
        self.measure_all(effects);
        None
    }

    fn measure_all(&mut self, effects: &mut Effects) {
        self.sources.clear();
        self.current = 0;
        for entry in self.manifest.files() {
            let path = self.names.path_of(entry);
            self.sources.push(Source { path, file: effects.next_file(), size_bytes: 0 });
        }
        self.open_current(effects);
    }

    fn open_current(&mut self, effects: &mut Effects) {
        let Source { path, file, .. } = &self.sources[self.current];
        let open = DiskOp::Open { file: *file, path: path.clone(), mode: OpenFor::Reading };
        self.stage = Stage::Measuring {
            ticket: effects.disk(DiskOwner::LogLoad, DiskQueue::Load, open),
            opened: false,
        };
    }

    fn measured(
        &mut self,
        engine: &mut Engine,
        log: &mut AppendLog,
        effects: &mut Effects,
        opened: bool,
        result: Result<DiskResult, DiskError>,
    ) -> Option<LogLoaded> {
        let file = self.sources[self.current].file;
        match result {
            Ok(DiskResult::Len(size_bytes)) => {
                self.sources[self.current].size_bytes = size_bytes;
                self.current += 1;
                if self.current < self.sources.len() {
                    self.open_current(effects);
                } else if let Some(aux) = self.in_memory.take() {
                    for Source { file, .. } in &self.sources {
                        effects.disk(DiskOwner::LogLoad, DiskQueue::Load, DiskOp::Close { file: *file });
                    }
                    self.replay.take_base(aux);
                    return self.go_on(engine, log, effects, Then::OpenLast);
                } else {
                    self.begin_reading(engine, effects);
                }
            }
            Ok(_) => {
                assert!(!opened, "a length was asked for");
                self.stage = Stage::Measuring {
                    ticket: effects.disk(DiskOwner::LogLoad, DiskQueue::Load, DiskOp::Len { file }),
                    opened: true,
                };
            }
            // An earlier process has crashed after it named the predecessor in the manifest, and before it
            // moved the file.
            Err(error) if error.kind == ErrorKind::NotFound && self.is_predecessor() => {
                return self.go_on(engine, log, effects, Then::MovePredecessor);
            }
            Err(error) => {
                let path = self.sources[self.current].path.clone();
                return self.fail(effects, &path, &error.message);
            }
        }
        None
    }

    // --- Reading ---

    fn begin_reading(&mut self, engine: &mut Engine, effects: &mut Effects) {
        self.current = 0;
        self.replay = Replay::beginning(engine);
        if matches!(self.origin, Origin::ImportLog(_)) {
            self.replay.accept_torn_end();
        }
        self.begin_file(effects);
    }

    fn begin_file(&mut self, effects: &mut Effects) {
        self.offset = 0;
        self.input.clear();
        self.content = Content::Unknown;
        self.read_on(effects);
    }

    fn read_on(&mut self, effects: &mut Effects) {
        self.stage = Stage::Reading { ticket: self.ask_for_more(effects) };
    }

    fn ask_for_more(&self, effects: &mut Effects) -> DiskTicket {
        let file = self.sources[self.current].file;
        let len =
            if let Content::Dataset(loader) = &self.content { loader.chunk_bytes() } else { CHUNK_BYTES };
        let len = match self.readable {
            Some((source, bytes)) if source == self.current => {
                len.min(bytes.saturating_sub(self.offset) as usize)
            }
            _ => len,
        };
        effects.disk(DiskOwner::LogLoad, DiskQueue::Load, DiskOp::Read { file, offset: self.offset, len })
    }

    fn take_chunk(
        &mut self,
        engine: &mut Engine,
        log: &mut AppendLog,
        effects: &mut Effects,
        result: Result<DiskResult, DiskError>,
    ) -> Option<LoadStep> {
        let path = self.sources[self.current].path.clone();
        let data = match result {
            Ok(DiskResult::Bytes(data)) => data,
            Ok(other) => unreachable!("the disk answered {other:?} to a read"),
            Err(error) => return self.fail(effects, &path, &error.message).map(LoadStep::Ended),
        };
        if data.is_empty() {
            return self.end_of_file(engine, log, effects).map(LoadStep::Ended);
        }
        self.offset += data.len() as u64;
        self.input.extend_from_slice(&data);
        self.note_progress(engine, effects);
        if let Err(reason) = self.read_dataset(engine) {
            return self.fail(effects, &path, &reason).map(LoadStep::Ended);
        }
        match self.content {
            Content::Commands => Some(LoadStep::ExecuteCommands),
            _ => {
                self.read_on(effects);
                None
            }
        }
    }

    /// Executes the commands that have been read.
    pub fn execute_commands(
        &mut self,
        engine: &mut Engine,
        control: &mut dyn NodeControl,
    ) -> Result<(), Replayed> {
        self.replay.execute(engine, control, &mut self.input)
    }

    /// Continues the load with the result of `execute_commands`.
    pub fn commands_executed(
        &mut self,
        effects: &mut Effects,
        result: Result<(), Replayed>,
    ) -> Option<LogLoaded> {
        match result {
            Ok(()) => self.make_room(),
            Err(Replayed::Damaged(damage)) => {
                self.judge(effects, damage, None);
                return None;
            }
            Err(Replayed::Refused(reason)) => return self.refuse(effects, reason),
        }
        self.read_on(effects);
        None
    }

    /// Makes room for the current command. A damaged length may be huge, so no more than the rest of the file
    /// is reserved.
    fn make_room(&mut self) {
        let unread = self.sources[self.current].size_bytes.saturating_sub(self.offset);
        let wanted = self.replay.bytes_wanted(self.input.len());
        let wanted = long_input::room_for(self.input.len(), wanted, CHUNK_BYTES) as u64;
        self.input.reserve(wanted.min(unread) as usize);
    }

    /// Reads the part of the input that is an RDB file: the base, or the beginning of a single file.
    fn read_dataset(&mut self, engine: &mut Engine) -> Result<(), String> {
        if matches!(self.content, Content::Unknown) {
            let is_rdb = self.input.starts_with(b"REDIS") || self.input.starts_with(b"VALKEY");
            // Expired keys are loaded too, because later commands may have used or prolonged them in time. If
            // a key did expire, the log has its deletion.
            let options = LoadOptions {
                drop_expired_at: None,
                verify_checksum: engine.config.rdbchecksum,
                access_clock: access_clock::stored_recency(&engine.config, engine.data.now),
            };
            if is_rdb {
                self.content = Content::Dataset(Box::new(Loader::new(options)));
            } else {
                self.content = Content::Commands;
                self.replay.begin_file(0);
            }
        }
        let Content::Dataset(loader) = &mut self.content else { return Ok(()) };
        match loader.feed(&mut self.input, &mut engine.data.keyspace) {
            Ok(Loading::NeedMore) => {}
            Ok(Loading::Done(loaded)) => {
                let offset = loader.offset();
                engine.adopt(&loaded.aux.attachments)?;
                self.replay.take_base(loaded.aux);
                self.replay.begin_file(offset);
                self.content = Content::Commands;
            }
            Err(error) => return Err(error.to_string()),
        }
        Ok(())
    }

    fn end_of_file(
        &mut self,
        engine: &mut Engine,
        log: &mut AppendLog,
        effects: &mut Effects,
    ) -> Option<LogLoaded> {
        let path = self.sources[self.current].path.clone();
        if let Content::Dataset(loader) = &self.content {
            let reason = loader.truncated().to_string();
            return self.fail(effects, &path, &reason);
        }
        // A frame without its last line has no checksum, so even its complete commands may be damaged.
        if let Some(offset) = self.replay.frame_start() {
            self.judge(effects, Damage { offset, what: DamageKind::Frame }, None);
            return None;
        }
        if let Some(unit) = self.replay.unfinished() {
            return self.judge_truncated(effects, unit);
        }
        if !self.input.is_empty() {
            let unit = self.replay.offset();
            return self.judge_truncated(effects, unit);
        }
        self.next_file(engine, log, effects)
    }

    fn next_file(
        &mut self,
        engine: &mut Engine,
        log: &mut AppendLog,
        effects: &mut Effects,
    ) -> Option<LogLoaded> {
        let file = self.sources[self.current].file;
        effects.disk(DiskOwner::LogLoad, DiskQueue::Load, DiskOp::Close { file });
        self.current += 1;
        if self.current < self.sources.len() {
            self.begin_file(effects);
            return None;
        }
        self.offset = 0;
        self.go_on(engine, log, effects, Then::OpenLast)
    }

    fn note_progress(&mut self, engine: &Engine, effects: &mut Effects) {
        if engine.data.now.mono >= self.next_note {
            self.next_note = engine.data.now.mono + NOTE_PERIOD;
            let (read, size) = self.progress();
            let percent = read as f64 * 100.0 / size.max(1) as f64;
            effects.notice(format!("Loading the append-only file: {percent:.0} % of {size} bytes"));
        }
    }
}

impl LogLoad {
    fn take_steps(&mut self, effects: &mut Effects, steps: impl Into<VecDeque<DiskOp>>, then: Then) {
        let mut rest = steps.into();
        let first = rest.pop_front().expect("a row of steps has a first");
        let syncs = matches!(first, DiskOp::Sync { .. } | DiskOp::Verify { .. });
        self.stage = Stage::Steps {
            ticket: effects.disk(DiskOwner::LogLoad, DiskQueue::Load, first),
            syncs,
            rest,
            then,
        };
    }

    fn go_on(
        &mut self,
        engine: &mut Engine,
        log: &mut AppendLog,
        effects: &mut Effects,
        then: Then,
    ) -> Option<LogLoaded> {
        let directory = self.names.directory.clone();
        match then {
            Then::NamePredecessor => {
                let base = LogFile::new(self.names.file.clone(), 1);
                self.manifest = Manifest { base: Some(base), ..Manifest::default() };
                self.names.note(&self.manifest);
                let replacement = self.names.replace_manifest(DiskOwner::LogLoad, &self.manifest, effects);
                self.stage = Stage::Naming(replacement, Then::MovePredecessor);
            }
            Then::MovePredecessor => {
                let from = self.names.file.clone();
                let to = format!("{directory}/{from}");
                let steps = [
                    DiskOp::Rename { from, to },
                    DiskOp::SyncDir { path: directory },
                    DiskOp::SyncDir { path: ".".to_owned() },
                ];
                self.take_steps(effects, steps, Then::Measure);
            }
            Then::Measure => self.measure_all(effects),
            Then::Restart => {
                engine.drop_dataset();
                self.measure_all(effects);
            }
            Then::OpenLast if self.origin != Origin::AppendOnlyFile => {
                return Some(self.end_other(engine, effects));
            }
            Then::OpenLast => {
                let file = effects.next_file();
                let path = self.names.unsynced_note();
                let open = DiskOp::Open { file, path, mode: OpenFor::Reading };
                self.stage =
                    Stage::Asking { ticket: effects.disk(DiskOwner::LogLoad, DiskQueue::Load, open), file };
            }
            Then::NameIncrement(file) => {
                let replacement = self.names.replace_manifest(DiskOwner::LogLoad, &self.manifest, effects);
                self.stage = Stage::Naming(replacement, Then::Resume(file));
            }
            Then::Verify(file) if !log.unsynced_note.may_be_there => {
                let offset = self.replay.synced_bytes().unwrap_or(0);
                self.take_steps(effects, [DiskOp::Verify { file, offset }], Then::Resume(file));
            }
            Then::Verify(file) | Then::Resume(file) => return Some(self.resume(engine, log, effects, file)),
        }
        None
    }

    fn fail(&self, effects: &mut Effects, path: &str, what: &str) -> Option<LogLoaded> {
        let advice = if self.is_of_member { RESTORE_MEMBER } else { "" };
        effects.fatal(format!(
            "Can't load the append-only file: {path}: {what}. {advice}The files are left as they are. Exiting."
        ));
        Some(LogLoaded::Failed)
    }
}
