//! The import log: a temporary append-only file for a node that otherwise has only snapshots, kept while keys
//! move to that node.
//!
//! Without it, moving a slot could lose data that had been safe for a long time:
//!
//! 1. The target receives keys, and has them only in memory.
//! 2. The source deletes the keys, and saves a snapshot without them.
//! 3. The target loses power before its next snapshot. The keys are now on no disk.
//!
//! So the target has to have the keys on disk before step 2. A snapshot takes too long for that: requests for
//! the slots are paused meanwhile, and MIGRATE brings a few keys at a time. Instead, the node takes one
//! snapshot before the keys come, and logs every write after it.
//!
//! ```text
//!   dump.rdb, marked with "import-log=7f3a09c2-1"      the dataset when the snapshot began
//!   dump.rdb.import-7f3a09c2-1.aof                     the writes since
//!   dump.rdb.import-7f3a09c2-2.aof                     the writes since a later, unfinished snapshot began
//! ```
//!
//! Each snapshot begins the next file of the series, and names it. So whichever snapshot is on disk, it and
//! the files from the one that it names are the dataset. When no keys have come for a while, a snapshot
//! without a mark ends the log, and its files are removed. They have the format of the append-only file, and
//! are loaded by the same code.

use rand_core::Rng;
use squall_clock::{Mono, Nanos};
use squall_commands::Engine;
use squall_commands::config::AppendFsync;
use squall_replication::Position;

use super::recorded::{Recorded, SyncPolicy};
use super::writer::{LogPosition, Writer};
use crate::atomic_file::directory_of;
use crate::effect::{DiskDone, DiskOp, DiskOwner, DiskQueue, DiskResult, DiskTicket, Effects, OpenFor};

/// How long the log goes on after it was last needed. Slots usually move in many steps, and each new log
/// costs a snapshot.
const LINGER: Nanos = Nanos::from_secs(10);
/// The delay after a failure of the disk.
const RETRY_DELAY: Nanos = Nanos::from_secs(5);
/// A new snapshot shortens the log once the log exceeds both this size and that of the last snapshot.
const LOG_BYTES_MAX: u64 = 64 << 20;
/// No reply waits for this log, except those that have asked for a sync.
const POLICY: SyncPolicy = SyncPolicy { fsync: AppendFsync::Everysec, suspended: false, is_member: false };

/// The name of one file of an import log.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct LogName {
    /// The random id that the files of one log share, so that they are never taken for those of a later log.
    series: u32,
    number: u64,
}

#[derive(Default)]
pub(crate) struct ImportLog {
    open: Option<OpenLog>,
    /// The position at which the next log begins. Positions never go back, so a goal that was set in an
    /// earlier log is reached when the snapshot of a later log is on disk.
    last_end: LogPosition,
    wanted_until: Option<Mono>,
    /// The reason of the last failure, and the time at which the next attempt may begin.
    failure: Option<(String, Mono)>,
    /// The file that the running snapshot names.
    named_by_save: Option<LogName>,
    /// The file that the snapshot on disk names.
    named_on_disk: Option<LogName>,
    /// The log has ended, and its writes are in no snapshot yet.
    owes_snapshot: bool,
    /// Whether files may be left that no snapshot names.
    may_have_leftovers: bool,
    listing: Option<DiskTicket>,
}

struct OpenLog {
    writer: Writer,
    /// The file that is appended to.
    last: LogName,
    /// The unfinished disk operations that create `last`. Until its directory is synced, a power failure
    /// could remove the file, so nothing is appended and nothing counts as durable.
    creating: Vec<DiskTicket>,
    /// The position at which `last` begins.
    last_begins: LogPosition,
    /// The writes up to here are in the snapshot on disk. None until a snapshot on disk names this log.
    saved: Option<LogPosition>,
    snapshot_bytes: u64,
}

impl LogName {
    /// Parses the value of a snapshot's mark.
    pub fn parse(text: &str) -> Option<LogName> {
        let (series, number) = text.split_once('-')?;
        Some(LogName { series: u32::from_str_radix(series, 16).ok()?, number: number.parse().ok()? })
    }

    pub fn mark(self) -> String {
        format!("{:08x}-{}", self.series, self.number)
    }

    pub fn next(self) -> LogName {
        LogName { number: self.number + 1, ..self }
    }

    /// The path of this file, beside the snapshot at `snapshot`.
    pub fn path(self, snapshot: &str) -> String {
        format!("{snapshot}.import-{}.aof", self.mark())
    }

    fn of_path(path: &str, snapshot: &str) -> Option<LogName> {
        LogName::parse(path.strip_prefix(snapshot)?.strip_prefix(".import-")?.strip_suffix(".aof")?)
    }
}

impl ImportLog {
    pub fn new(engine: &Engine) -> ImportLog {
        // A process may have ended between the creation of a file and the snapshot that was to name it.
        ImportLog { may_have_leftovers: engine.config.has_cluster_bus(), ..ImportLog::default() }
    }

    // --- Securing imported keys ---

    /// Begins the log with the next snapshot, or keeps it going.
    pub fn want(&mut self, now: Mono) {
        self.wanted_until = Some(now + LINGER);
    }

    /// The end of the recorded writes.
    pub fn position(&self) -> LogPosition {
        self.open.as_ref().map_or(self.last_end, |log| log.writer.end())
    }

    pub fn sync_soon(&mut self) {
        if let Some(log) = &mut self.open {
            log.writer.sync_soon();
        }
    }

    /// The position up to which writes would survive a power failure. `None` until a snapshot on disk names
    /// the log, because a restart would not read the log before that.
    pub fn durable(&self) -> Option<LogPosition> {
        let log = self.open.as_ref().filter(|log| log.creating.is_empty())?;
        log.saved.map(|saved| saved.max(log.writer.durable()))
    }

    /// The reason of the last failure, as long as it delays the next attempt.
    pub fn failure(&self, now: Mono) -> Option<&str> {
        self.failure.as_ref().filter(|(_, until)| now < *until).map(|(reason, _)| reason.as_str())
    }

    // --- Writes ---

    pub fn is_recording(&self) -> bool {
        self.open.is_some()
    }

    pub fn record(&mut self, recorded: &Recorded<'_>, effects: &mut Effects, now: Mono) {
        if let Some(log) = &mut self.open {
            log.writer.record(recorded, None);
            self.flush(effects, now);
        }
    }

    /// Notes that the replication offset has advanced without a logged write.
    pub fn note_position(&mut self, position: Option<Position>) {
        if let Some(log) = &mut self.open {
            log.writer.note_position(position);
        }
    }

    /// Starts the disk operations that are possible.
    pub fn flush(&mut self, effects: &mut Effects, now: Mono) {
        match &mut self.open {
            // Clients do not wait for this log, so nothing else would bound what piles up.
            Some(log) if log.writer.is_stalled(now) => self.fail("the disk does not keep up", effects, now),
            Some(log) if log.creating.is_empty() => log.writer.pump(POLICY, effects, now),
            Some(_) | None => {}
        }
    }

    pub fn next_timeout(&self) -> Option<Mono> {
        self.open.as_ref().filter(|log| log.creating.is_empty())?.writer.next_timeout(POLICY)
    }

    /// Stops logging, for example because the disk has failed or the dataset was replaced. The files stay
    /// valid until the next snapshot.
    pub fn end(&mut self, effects: &mut Effects) {
        if let Some(log) = self.open.take() {
            self.last_end = log.writer.end();
            log.writer.abandon(effects);
            self.owes_snapshot = true;
        }
    }

    fn fail(&mut self, reason: &str, effects: &mut Effects, now: Mono) {
        effects.warning(format!("The log of imported keys cannot be written: {reason}"));
        self.failure = Some((reason.to_owned(), now + RETRY_DELAY));
        self.end(effects);
    }

    // --- Snapshots ---

    /// Notes that the dataset is loaded from a snapshot and its import log. That log is not continued, so a
    /// new snapshot has to replace both.
    pub fn note_loaded(&mut self) {
        self.owes_snapshot = true;
        self.may_have_leftovers = true;
    }

    /// Whether a snapshot has to begin the log, shorten it, or end it.
    pub fn wants_snapshot(&self, now: Mono) -> bool {
        if self.failure(now).is_some() {
            return false;
        }
        let Some(log) = &self.open else { return self.is_wanted(now) || self.owes_snapshot };
        let Some(saved) = log.saved else { return true };
        let logged_bytes = log.writer.end().0 - saved.0;
        !self.is_wanted(now) || logged_bytes > LOG_BYTES_MAX.max(log.snapshot_bytes)
    }

    fn is_wanted(&self, now: Mono) -> bool {
        self.wanted_until.is_some_and(|until| now < until)
    }

    /// Prepares for a snapshot to `dbfilename` that begins now. Returns the file that the snapshot has to
    /// name, if the log continues. `is_last` says that the process is about to exit.
    pub fn snapshot_begins(
        &mut self,
        engine: &mut Engine,
        effects: &mut Effects,
        is_last: bool,
    ) -> Option<LogName> {
        let now = engine.data.now.mono;
        // A pending directory listing is dropped. It could include the file that is created below, which no
        // snapshot on disk names yet, and that file would be removed as a leftover.
        self.listing = None;
        // A write that is in the dataset but not yet in the log would end up in both the snapshot and the
        // next file, and a restart would apply it twice.
        let is_between_writes =
            engine.data.propagation.is_empty() && !engine.data.propagation.has_unfinished_request();
        let goes_on = self.is_wanted(now) && self.failure(now).is_none() && is_between_writes && !is_last;
        if goes_on {
            self.named_by_save = Some(self.begin_file(engine, effects));
        } else {
            self.named_by_save = None;
            self.end(effects);
        }
        self.named_by_save
    }

    fn begin_file(&mut self, engine: &mut Engine, effects: &mut Effects) -> LogName {
        let name = match &self.open {
            Some(log) => log.last.next(),
            None => LogName { series: engine.data.rng.next_u32(), number: 1 },
        };
        let file = effects.next_file();
        let path = name.path(&engine.config.dbfilename);
        let steps = [
            DiskOp::Open { file, path: path.clone(), mode: OpenFor::Replacing },
            DiskOp::SyncDir { path: directory_of(&path).to_owned() },
        ];
        let creating = steps.map(|step| effects.disk(DiskOwner::AppendLog, DiskQueue::Log, step));
        let begins = self.position();
        match &mut self.open {
            Some(log) => {
                log.writer.switch(file, path);
                log.creating.extend(creating);
                log.last = name;
                log.last_begins = begins;
            }
            None => {
                self.open = Some(OpenLog {
                    writer: Writer::open(file, path, 0, begins, engine.data.now.mono),
                    last: name,
                    creating: creating.to_vec(),
                    last_begins: begins,
                    saved: None,
                    snapshot_bytes: 0,
                });
            }
        }
        self.may_have_leftovers = true;
        // The loader begins each file in database 0, whatever the previous file had selected.
        engine.data.propagation.force_select();
        engine.data.propagation.feeds_aof = true;
        name
    }

    /// Handles the end of the snapshot that `snapshot_begins` announced. `result` is its size or its error.
    pub fn snapshot_ended(&mut self, result: Result<u64, &str>, engine: &Engine, effects: &mut Effects) {
        let named = self.named_by_save.take();
        let now = engine.data.now.mono;
        let bytes = match result {
            Ok(bytes) => bytes,
            Err(reason) => {
                // A log that an earlier snapshot names stays valid. No restart would read any other log.
                if self.open.as_ref().is_some_and(|log| log.saved.is_none()) {
                    self.end(effects);
                }
                self.failure = Some((reason.to_owned(), now + RETRY_DELAY));
                return;
            }
        };
        self.named_on_disk = named;
        // If the log has ended during the save, only another snapshot, without a mark, frees its files.
        self.owes_snapshot = named.is_some() && self.open.is_none();
        if let Some(log) = &mut self.open {
            log.saved = Some(log.last_begins);
            log.snapshot_bytes = bytes;
        }
        if self.may_have_leftovers {
            let list = DiskOp::List { path: directory_of(&engine.config.dbfilename).to_owned() };
            self.listing = Some(effects.disk(DiskOwner::AppendLog, DiskQueue::Snapshot, list));
        }
    }

    /// Removes the files that the snapshot on disk has replaced.
    fn remove_leftovers(&mut self, names: &[String], snapshot: &str, effects: &mut Effects) {
        let is_needed = |file: &LogName| {
            self.named_on_disk.is_some_and(|first| file.series == first.series && file.number >= first.number)
        };
        let files = names.iter().filter_map(|name| LogName::of_path(name, snapshot));
        for file in files.filter(|file| !is_needed(file)) {
            effects.disk(
                DiskOwner::AppendLog,
                DiskQueue::Snapshot,
                DiskOp::Remove { path: file.path(snapshot) },
            );
        }
        self.may_have_leftovers = self.named_on_disk.is_some();
    }

    // --- The disk ---

    pub fn owns(&self, ticket: DiskTicket) -> bool {
        let is_of_log = |log: &OpenLog| log.writer.owns(ticket) || log.creating.contains(&ticket);
        self.listing == Some(ticket) || self.open.as_ref().is_some_and(is_of_log)
    }

    /// Handles a finished disk operation. Any error of the log ends it: a new snapshot is simpler than a
    /// repair, and is needed anyway after a failed sync.
    pub fn disk_done(&mut self, engine: &Engine, effects: &mut Effects, done: DiskDone) {
        let now = engine.data.now.mono;
        if self.listing.take_if(|listing| *listing == done.ticket).is_some() {
            if let Ok(DiskResult::Names(names)) = &done.result {
                self.remove_leftovers(names, &engine.config.dbfilename, effects);
            }
            return;
        }
        if let Err(error) = &done.result {
            return self.fail(&error.message, effects, now);
        }
        let log = self.open.as_mut().expect("it owns the ticket");
        if log.writer.owns(done.ticket) {
            log.writer.disk_done(POLICY, effects, done, now).expect("the operation has succeeded");
        } else {
            log.creating.retain(|ticket| *ticket != done.ticket);
        }
    }
}
