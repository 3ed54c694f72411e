//! The files of the BACKUP command: a separate append-only file in `backupdirname`, whatever `appendonly`
//! says. It has a base, one increment with the writes up to BACKUP SEAL, and a manifest. The manifest is
//! written last, so that an unfinished backup cannot be taken for a complete one.
//!
//! No reply waits for these files. If they cannot be written, the backup fails and the server goes on.

use std::collections::VecDeque;

use bytes::BytesMut;
use squall_commands::config::Config;
use squall_commands::{Engine, ReplyTicket};
use squall_resp::Reply;

use super::aof::Recorded;
use super::aof::manifest::{LogFile, Manifest};
use super::save::SaveTarget;
use crate::effect::{
    DiskDone, DiskOp, DiskOwner, DiskQueue, DiskResult, DiskTicket, Effects, FileId, OpenFor,
};
use crate::key_copy::put_select;

/// A backup whose disk is this far behind the writes fails.
const UNWRITTEN_BYTES_MAX: usize = 256 << 20;
const TEMPORARY_MANIFEST: &str = "temp-manifest";

pub(crate) struct Backup {
    state: State,
    directory: String,
    /// The common prefix of the file names.
    stem: String,
    /// Why the last backup has failed.
    error: String,
    /// The Unix second in which the base began, or zero before that.
    started: u64,
    /// The Unix second in which the backup was sealed, or zero before that.
    sealed: u64,
    increment: Option<FileId>,
    unwritten: BytesMut,
    /// The database that is selected at the end of the increment.
    selected: Option<usize>,
    /// The running disk operation.
    ticket: Option<DiskTicket>,
    /// The disk operations that follow, one at a time.
    steps: VecDeque<DiskOp>,
    /// The client that is answered when all `steps` are done.
    requester: Option<ReplyTicket>,
    /// Replies that the node has to send.
    pub answers: Vec<(ReplyTicket, Result<(), String>)>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum State {
    Idle,
    /// The directory is created, and has to be empty.
    Preparing,
    /// The backup waits for the snapshot cursor.
    Pending,
    /// The base is being saved, and writes go to the increment.
    Snapshotting,
    /// The base is complete, and writes go to the increment until BACKUP SEAL.
    Incrementing,
    /// The increment is synced, and then the manifest is written.
    Sealing,
    Sealed,
    Failed,
    Cleaning,
}

/// Whether a subcommand has been accepted. The error is the text after `ERR `.
type Ordered = Result<(), &'static str>;

impl Backup {
    pub fn new(config: &Config) -> Backup {
        Backup {
            state: State::Idle,
            directory: config.backupdirname.clone(),
            stem: config.appendfilename.clone(),
            error: String::new(),
            started: 0,
            sealed: 0,
            increment: None,
            unwritten: BytesMut::new(),
            selected: None,
            ticket: None,
            steps: VecDeque::new(),
            requester: None,
            answers: Vec::new(),
        }
    }

    pub fn is_in_progress(&self) -> bool {
        self.is_recording() || matches!(self.state, State::Preparing | State::Pending | State::Sealing)
    }

    pub fn is_recording(&self) -> bool {
        matches!(self.state, State::Snapshotting | State::Incrementing)
    }

    pub fn wants_cursor(&self) -> bool {
        self.state == State::Pending
    }

    pub fn start(&mut self, config: &Config, requester: ReplyTicket, effects: &mut Effects) -> Ordered {
        match self.state {
            State::Idle | State::Failed => {
                self.list_directory(config, State::Preparing, Some(requester), effects)
            }
            State::Sealed | State::Cleaning => Err("A sealed backup exists, CLEANUP it first"),
            _ => Err("A backup is already in progress, ABORT it first"),
        }
    }

    pub fn clean_up(
        &mut self,
        config: &Config,
        requester: Option<ReplyTicket>,
        effects: &mut Effects,
    ) -> Ordered {
        match self.state {
            State::Idle | State::Failed | State::Sealed => {
                self.list_directory(config, State::Cleaning, requester, effects)
            }
            _ => Err("Backup is in progress"),
        }
    }

    fn list_directory(
        &mut self,
        config: &Config,
        state: State,
        requester: Option<ReplyTicket>,
        effects: &mut Effects,
    ) -> Ordered {
        // CLEANUP removes files by their prefix, which the server's own log and temporary files share.
        if [".", "..", &config.appenddirname].contains(&self.directory.as_str()) {
            return Err("backupdirname has to name a directory of its own");
        }
        self.state = state;
        self.requester = requester;
        self.started = 0;
        self.sealed = 0;
        self.error.clear();
        self.steps.extend([
            DiskOp::CreateDir { path: self.directory.clone() },
            DiskOp::SyncDir { path: ".".to_owned() },
            DiskOp::List { path: self.directory.clone() },
        ]);
        self.go_on(effects);
        Ok(())
    }

    /// Directs later writes to the increment, and returns the file for the snapshot that begins now.
    pub fn begin_base(&mut self, engine: &Engine, effects: &mut Effects) -> SaveTarget {
        let [base, increment, _] = self.names().map(|name| self.path_of(&name));
        let file = effects.next_file();
        self.state = State::Snapshotting;
        self.started = engine.data.now.unix_seconds();
        self.increment = Some(file);
        self.selected = None;
        self.steps.push_back(DiskOp::Open { file, path: increment, mode: OpenFor::Replacing });
        self.go_on(effects);
        SaveTarget { path: base, as_commands: false, sync_often: engine.config.rdb_save_incremental_fsync }
    }

    pub fn base_saved(&mut self, result: Result<(), String>, effects: &mut Effects) {
        match result {
            Ok(()) if self.state == State::Snapshotting => self.state = State::Incrementing,
            Ok(()) => {}
            Err(reason) => self.fail(&reason, effects),
        }
    }

    #[inline]
    pub fn record(&mut self, recorded: &Recorded<'_>, effects: &mut Effects) {
        if !self.is_recording() || recorded.is_for_replicas_alone() {
            return;
        }
        if self.unwritten.len() > UNWRITTEN_BYTES_MAX {
            return self.fail("the disk does not keep up with the writes", effects);
        }
        if let Some(db) = recorded.begins_in.filter(|db| self.selected != Some(*db)) {
            put_select(db, &mut self.unwritten);
        }
        recorded.logged().for_each(|part| self.unwritten.extend_from_slice(&part));
        self.selected = recorded.ends_in;
        self.go_on(effects);
    }

    pub fn seal(&mut self, requester: ReplyTicket, effects: &mut Effects) -> Ordered {
        let (State::Incrementing, Some(file)) = (self.state, self.increment) else {
            return Err("No backup ready to seal (must be in the incrementing state)");
        };
        let [base, increment, name] = self.names();
        let manifest = Manifest::default().rebased(LogFile::new(base, 1), Some(LogFile::new(increment, 1)));
        let temporary = self.path_of(TEMPORARY_MANIFEST);
        let path = self.path_of(&name);
        self.state = State::Sealing;
        self.requester = Some(requester);
        self.steps.extend([
            DiskOp::Append { file, data: std::mem::take(&mut self.unwritten).freeze() },
            DiskOp::Sync { file },
            DiskOp::Close { file },
            DiskOp::Open { file, path: temporary.clone(), mode: OpenFor::Replacing },
            DiskOp::Append { file, data: manifest.render() },
            DiskOp::Sync { file },
            DiskOp::Close { file },
            DiskOp::Rename { from: temporary, to: path },
            DiskOp::SyncDir { path: self.directory.clone() },
        ]);
        self.go_on(effects);
        Ok(())
    }

    /// Ends the backup, and removes the files that it has made.
    pub fn fail(&mut self, reason: &str, effects: &mut Effects) {
        effects.warning(format!("The backup has failed: {reason}"));
        if let Some(file) = self.increment.take() {
            request(DiskOp::Close { file }, effects);
            for name in self.names().iter().rev().map(String::as_str).chain([TEMPORARY_MANIFEST]) {
                request(DiskOp::Remove { path: self.path_of(name) }, effects);
            }
        }
        self.state = State::Failed;
        self.error = reason.to_owned();
        self.ticket = None;
        self.steps = VecDeque::new();
        self.unwritten = BytesMut::new();
        self.answers.extend(self.requester.take().map(|requester| (requester, Err(reason.to_owned()))));
    }

    /// Removes a sealed backup that is older than `backup-sealed-ttl`.
    pub fn expire(&mut self, engine: &Engine, effects: &mut Effects) {
        let ttl = engine.config.backup_sealed_ttl_seconds;
        let now = engine.data.now.unix_seconds();
        if self.state == State::Sealed && ttl > 0 && now.saturating_sub(self.sealed) >= ttl {
            self.clean_up(&engine.config, None, effects).expect("a sealed backup can be removed");
        }
    }

    pub fn owns(&self, ticket: DiskTicket) -> bool {
        self.ticket == Some(ticket)
    }

    pub fn disk_done(&mut self, engine: &Engine, effects: &mut Effects, done: DiskDone) {
        self.ticket = None;
        match done.result {
            Err(error) => return self.fail(&format!("{}: {}", self.directory, error.message), effects),
            Ok(DiskResult::Names(names)) if self.state == State::Cleaning => {
                // In reverse order, the manifest is removed before the files that it names. So an interrupted
                // cleanup leaves nothing that looks like a complete backup.
                let own = names
                    .iter()
                    .rev()
                    .filter(|name| name.starts_with(&self.stem) || name.starts_with("temp-"));
                self.steps = own.map(|name| DiskOp::Remove { path: self.path_of(name) }).collect();
            }
            Ok(DiskResult::Names(names)) if !names.is_empty() => {
                let reason = format!("Backup directory {} is not empty, CLEANUP it first", self.directory);
                return self.fail(&reason, effects);
            }
            Ok(_) => {}
        }
        if self.steps.is_empty() {
            match self.state {
                State::Preparing => self.state = State::Pending,
                State::Cleaning => self.state = State::Idle,
                State::Sealing => {
                    self.state = State::Sealed;
                    self.increment = None;
                    self.sealed = engine.data.now.unix_seconds();
                }
                _ => {}
            }
            self.answers.extend(self.requester.take().map(|requester| (requester, Ok(()))));
        }
        self.go_on(effects);
    }

    /// Starts the next operation, unless one is under way.
    fn go_on(&mut self, effects: &mut Effects) {
        if self.ticket.is_none() {
            let file = self.increment.filter(|_| !self.unwritten.is_empty());
            let append = || file.map(|file| DiskOp::Append { file, data: self.unwritten.split().freeze() });
            self.ticket = self.steps.pop_front().or_else(append).map(|op| request(op, effects));
        }
    }

    pub fn reply_status(&self, reply: &mut Reply<'_>) {
        let state = match self.state {
            State::Idle | State::Cleaning => "idle",
            State::Preparing | State::Pending => "pending",
            State::Snapshotting => "snapshotting",
            State::Incrementing | State::Sealing => "incrementing",
            State::Sealed => "sealed",
            State::Failed => "failed",
        };
        reply.map(4);
        for text in ["state", state, "error", &self.error] {
            reply.bulk_str(text);
        }
        for (name, time) in [("start_time", self.started), ("end_time", self.sealed)] {
            reply.bulk_str(name);
            reply.integer(time as i64);
        }
    }

    /// Replies with the paths of the files that no longer change.
    pub fn reply_files(&self, config: &Config, reply: &mut Reply<'_>) {
        let names = self.names();
        let complete = match self.state {
            State::Incrementing | State::Sealing => &names[..1],
            State::Sealed => &names[..],
            _ => &[],
        };
        reply.array(complete.len());
        for name in complete {
            reply.bulk_str(&format!("{}/{}", config.dir, self.path_of(name)));
        }
    }

    /// The file names of the base, the increment and the manifest.
    fn names(&self) -> [String; 3] {
        ["1.base.rdb", "1.incr.aof", "manifest"].map(|end| format!("{}.{end}", self.stem))
    }

    fn path_of(&self, name: &str) -> String {
        format!("{}/{name}", self.directory)
    }
}

/// Starts a disk operation in the queue that also writes the base, so that the removal of the base cannot
/// overtake its creation.
fn request(op: DiskOp, effects: &mut Effects) -> DiskTicket {
    effects.disk(DiskOwner::Snapshot, DiskQueue::Snapshot, op)
}
