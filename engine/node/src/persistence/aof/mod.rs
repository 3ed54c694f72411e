//! The append-only file, or **log**: the commands that have changed the dataset, in Redis 7's multi-part
//! format.
//!
//! # Terms
//!
//! - The **base** is a snapshot of the dataset, and the **increments** hold the commands after it. The
//!   **manifest** names these files (`manifest`). Its **history** lists the files that have been replaced.
//! - A command is **recorded** when it is in the writer's buffer, **written** when the kernel has it, and
//!   **durable** when it has been synced.
//! - A [`LogPosition`] counts the bytes of recorded commands in this process. A [`Position`] is something
//!   else: a replication id and an offset in the replication stream.
//! - A **frame** is a run of commands with one checksum (`annotation`, `scanner`).
//! - The log is **published** when the manifest on disk names its files, so that a restart would load it.
//!   Only then is `appendfsync` in force.
//! - The log is **distrusted** from a failed sync (`unsynced_note`) or the loss of a file (`name_check`) until it
//!   has a new base.
//!
//! # The normal course
//!
//! 1. When the server starts, it loads the base and executes the increments (`load`, `replay`).
//! 2. The writes of each turn are recorded, appended to the last increment, and synced as `appendfsync` says
//!    (`writer`). A reply waits until the log is written, or with `always` durable, up to the
//!    [`AppendLog::position`] after its request.
//! 3. From time to time, a **rewrite** switches to a new increment and saves a new base, while
//!    clients are served (`rewrite`, `command_encoder`).
//! 4. A new manifest names these two files, and the old ones are removed (`cleanup`).
//!
//! For backups, `time_notes` records when commands were written, `reader` finds where to cut a log, and
//! `flushes` finds the flushes that a restore can undo.
//! `import_log` is the short-lived log of a node that has only snapshots, while keys move to it. `first_log`
//! creates the files that replace those of shards. `earlier_log` keeps a log that this process has not loaded.

mod annotation;
mod cleanup;
mod command_encoder;
mod disk_wait;
mod earlier_log;
mod first_log;
pub(super) mod flushes;
mod import_log;
mod info;
mod load;
pub(super) mod manifest;
mod name_check;
pub(super) mod reader;
mod recorded;
mod replay;
mod rewrite;
mod scanner;
mod time_notes;
mod unlogged;
mod unsynced_note;
mod writer;

use squall_clock::{Mono, Now};
use squall_commands::Engine;
use squall_commands::config::{AppendFsync, Config};
use squall_replication::Position;

use super::order::LogEnd;
use crate::atomic_file::{AtomicWrite, FileWork};
use crate::effect::{DiskDone, DiskOwner, DiskTicket, Effects, FileId};
use crate::group::position_file::Extent;
use crate::persistence::save::SaveTarget;
use crate::probes::Probe;
use cleanup::{Cleanup, Follower, IncrementSizes};
pub(crate) use command_encoder::CommandEncoder;
use disk_wait::DiskWait;
pub use first_log::first_log;
pub(crate) use import_log::{ImportLog, LogName};
pub(crate) use load::{LoadStep, LogLoad, LogLoaded, Replayed};
use manifest::LogFile;
pub(crate) use manifest::Manifest;
use name_check::NameCheck;
pub(crate) use recorded::Recorded;
use recorded::SyncPolicy;
use rewrite::{Kind, Rewrite, Step};
pub(crate) use scanner::{Item, Scanned, Scanner};
pub use time_notes::SILENCE_SECONDS_MAX;
pub(crate) use time_notes::Stamp;
use time_notes::TimeNotes;
use unsynced_note::UnsyncedNote;
pub(crate) use writer::LogPosition;
use writer::Writer;

/// The append-only file of a node. This state also exists while `appendonly` is off.
pub(crate) struct AppendLog {
    names: FileNames,
    /// The manifest as it is on disk.
    manifest: Manifest,
    /// The search for a log that this process has not loaded. It precedes the first rewrite, which could otherwise
    /// overwrite that log's files.
    earlier_log: Option<FileWork>,
    manifest_known: bool,
    /// The manifest of the latest such log, once it has been set aside.
    pub not_loaded: Option<String>,
    name_check: NameCheck,
    writer: Option<Writer>,
    /// The position at which the next writer starts, so that positions never go back.
    last_end: LogPosition,
    /// The bytes that earlier writers have appended.
    closed_bytes: u64,
    /// The position of the failed append whose commands the engine has been told of.
    reported_stuck_at: Option<LogPosition>,
    unsynced_note: UnsyncedNote,
    disk_wait: DiskWait,
    /// The manifest on disk names the current file.
    published: bool,
    /// The current value of `appendonly`.
    wanted: bool,
    /// The last attempt to start the append-only file has failed.
    failed_to_begin: bool,
    /// The server has started before its first log could be written, and takes no writes until then.
    is_overdue: bool,
    rewrite: Option<Rewrite>,
    increment_sizes: IncrementSizes,
    cleanup: Option<Cleanup>,
    follower: Follower,
    /// The manifest names files that are to be removed.
    has_leftovers: bool,
    /// Paths at which a killed process may have left a base that no manifest names.
    unpublished_bases: Vec<String>,
    /// BGREWRITEAOF waits for the snapshot cursor, or for another rewrite.
    pub scheduled: bool,
    stats: LogStats,
    /// The wall clock at the last call of `note_time`, for the line that ends a log.
    unix_seconds: u64,
}

/// Statistics for INFO and for automatic rewrites.
struct LogStats {
    /// Size of all files except the current one.
    earlier_bytes: u64,
    /// Size of all files after the last rewrite, or at start.
    base_bytes: u64,
    rewrites: u64,
    /// Failed rewrites since the last one that succeeded.
    failed_rewrites: u64,
    last_rewrite_ok: bool,
    last_rewrite_seconds: Option<u64>,
    last_attempt: Option<Mono>,
}

/// Names of the files, and the last numbers in use.
#[derive(Clone)]
pub(crate) struct FileNames {
    directory: String,
    file: String,
    last_base: u64,
    last_increment: u64,
}

/// After a failed rewrite, automatic ones wait this long.
const RETRY_SECONDS: u64 = 5;

impl AppendLog {
    pub fn new(config: &Config) -> AppendLog {
        let names = FileNames::of(config);
        AppendLog {
            unsynced_note: UnsyncedNote::of(&names),
            names,
            manifest: Manifest::default(),
            earlier_log: None,
            not_loaded: None,
            name_check: NameCheck::default(),
            manifest_known: false,
            writer: None,
            last_end: LogPosition::default(),
            closed_bytes: 0,
            reported_stuck_at: None,
            disk_wait: DiskWait::default(),
            published: false,
            wanted: config.appendonly,
            failed_to_begin: false,
            is_overdue: false,
            rewrite: None,
            increment_sizes: IncrementSizes::default(),
            cleanup: None,
            follower: Follower::default(),
            has_leftovers: false,
            unpublished_bases: Vec::new(),
            scheduled: false,
            unix_seconds: 0,
            stats: LogStats {
                earlier_bytes: 0,
                base_bytes: 0,
                rewrites: 0,
                failed_rewrites: 0,
                last_rewrite_ok: true,
                last_rewrite_seconds: None,
                last_attempt: None,
            },
        }
    }

    // --- On and off ---

    /// Continues a loaded log at the end of `file`.
    pub fn resume(&mut self, manifest: Manifest, file: FileId, path: String, sizes: Sizes, now: Mono) {
        self.take_manifest(manifest);
        self.note_unpublished_bases();
        let writer = self.writer.insert(Writer::open(file, path, sizes.last_bytes, self.last_end, now));
        writer.time_notes = TimeNotes::OfOtherProcess;
        if self.unsynced_note.may_be_there {
            writer.distrust("a sync of it has failed before");
        }
        self.published = true;
        self.has_leftovers = true;
        self.stats.earlier_bytes = sizes.earlier_bytes;
        self.stats.base_bytes = sizes.earlier_bytes + sizes.last_bytes;
    }

    /// Marks a loaded log as being in use again, although its last line says that it had ended.
    pub fn revoke_end(&mut self) {
        if let Some(writer) = &mut self.writer {
            writer.revoke_end();
        }
    }

    /// Notes that the loader has found no log, so that the first rewrite need not look for a manifest.
    pub fn begin_first_log(&mut self) {
        self.manifest_known = true;
    }

    /// Notes that the server starts with a dataset that has no log yet. If one is wanted, writes are refused
    /// until it is published, because a crash would lose them.
    pub fn begin_late(&mut self) {
        self.begin_first_log();
        self.is_overdue = self.wanted;
    }

    /// Applies a new value of `appendonly`.
    pub fn set_wanted(&mut self, wanted: bool, effects: &mut Effects) {
        self.wanted = wanted;
        self.is_overdue &= wanted;
        if wanted {
            self.failed_to_begin = false;
            self.stats.last_attempt = None;
        } else {
            let has_increment = self.rewrite.as_ref().is_some_and(|rewrite| !rewrite.is_base_only());
            if has_increment {
                self.give_up_rewrite(effects);
            }
            self.end_log(effects);
        }
    }

    /// Ends the log because another dataset has replaced the logged one, as in a full sync. Later writes
    /// would not fit the old base. The old files stay until the new dataset has a base of its own.
    pub fn dataset_replaced(&mut self, effects: &mut Effects) {
        self.give_up_rewrite(effects);
        self.end_log(effects);
    }

    /// Forgets the replication offsets that the log has reached, because the server has rewound. Otherwise a
    /// consensus group could commit a write that too few members have stored:
    ///
    /// 1. A member has logged the stream up to offset 900.
    /// 2. It rewinds to offset 500, and receives other writes from the new primary.
    /// 3. It still reports 900 as stored, and so counts towards the majority for writes that its log lacks.
    pub fn went_back(&mut self) {
        if let Some(writer) = &mut self.writer {
            writer.forget_positions();
        }
    }

    /// Stops logging, and notes in the file that it lacks all later writes.
    fn end_log(&mut self, effects: &mut Effects) {
        if let Some(writer) = &mut self.writer {
            writer.note_end(self.unix_seconds);
        }
        self.stop_writing(effects);
    }

    /// Closes the files so that they can be loaded again. The log does not count as ended.
    pub fn stop_for_reload(&mut self, effects: &mut Effects) {
        assert!(!self.is_busy() && self.is_durable(), "all that there is, is on the disk");
        self.stop_writing(effects);
    }

    /// Whether commands are recorded.
    pub fn is_recording(&self) -> bool {
        self.writer.is_some()
    }

    pub fn is_published(&self) -> bool {
        self.published
    }

    /// The sequence number of the first file of a log that this process has loaded or written, if `appendonly` is
    /// off now.
    pub fn abandoned_sequence(&self) -> Option<u64> {
        self.manifest.files().next().filter(|_| !self.wanted).map(|file| file.sequence)
    }

    /// Whether a restart would find a log that this process has loaded or written.
    pub fn has_files(&self) -> bool {
        self.manifest.files().next().is_some()
    }

    /// Whether there are files to read, or will be when the current work is done.
    pub fn may_be_read(&self) -> bool {
        self.published || self.manifest.base.is_some() || self.is_busy() || self.scheduled
    }

    /// Whether the first base is being written, or still has to be.
    pub fn is_beginning(&self) -> bool {
        self.wanted && !self.published
    }

    /// Whether the log is wanted, but its first file has not been created yet. The reply to
    /// `CONFIG SET appendonly yes` waits for that file, so that it can report a failure.
    pub fn is_being_prepared(&self) -> bool {
        self.is_beginning() && self.rewrite.as_ref().is_none_or(Rewrite::is_preparing)
    }

    /// Whether the first base could not be written.
    pub fn has_failed_to_begin(&self) -> bool {
        self.is_beginning() && self.rewrite.is_none() && self.failed_to_begin
    }

    fn stop_writing(&mut self, effects: &mut Effects) {
        self.published = false;
        if let Some(writer) = self.writer.take() {
            self.last_end = writer.end();
            self.closed_bytes += writer.appended_bytes + writer.waiting_bytes();
            writer.close(effects);
        }
        // Without a writer, nothing else would release the replies that wait for the log.
        self.release(LogPosition(u64::MAX), effects);
    }

    // --- Recording writes and releasing replies ---

    /// Records writes, and starts to append them if nothing else is being appended.
    pub fn record(&mut self, recorded: &Recorded<'_>, engine: &Engine, saving: bool, effects: &mut Effects) {
        let Some(writer) = &mut self.writer else { return };
        writer.record(recorded, Stamp::of(engine));
        self.flush(&engine.config, saving, effects, engine.data.now.mono);
    }

    /// Notes the time in the log if that is due.
    pub fn note_time(&mut self, engine: &Engine) {
        self.unix_seconds = engine.data.now.unix_seconds();
        if let Some(writer) = &mut self.writer {
            writer.note_time(Stamp::of(engine));
        }
    }

    /// Notes that the replication offset has advanced without a logged write.
    pub fn note_position(&mut self, position: Option<Position>) {
        if let Some(writer) = &mut self.writer {
            writer.note_position(position);
        }
    }

    /// Notes a record of the consensus group. No replication offset beyond the record may have been appended yet.
    pub fn note_record(&mut self, text: &str) {
        if let Some(writer) = &mut self.writer {
            writer.note_record(text);
        }
    }

    /// Notes the lineage of the data, which the commands after it continue.
    pub fn note_lineage(&mut self, text: &str) {
        if let Some(writer) = &mut self.writer {
            writer.note_lineage(text);
        }
    }

    /// Whether a restart would load this log, with all that `sync_soon` has asked for.
    pub fn is_settled(&self) -> bool {
        self.published && self.writer.as_ref().is_some_and(Writer::is_settled)
    }

    /// Whether the log cannot be written, or its last base could not.
    pub fn is_failing(&self) -> bool {
        self.write_error().is_some() || !self.published && !self.stats.last_rewrite_ok
    }

    /// The position after the last recorded command.
    pub fn position(&self) -> LogPosition {
        self.writer.as_ref().map_or(self.last_end, Writer::end)
    }

    /// How far the file is durable. None while `appendfsync` is not in force.
    pub fn durable(&self) -> Option<LogPosition> {
        self.writer.as_ref().filter(|_| self.published).map(Writer::durable)
    }

    /// The replication offset up to which the file is durable.
    pub fn durable_position(&self) -> Option<Position> {
        self.writer.as_ref().filter(|_| self.published).and_then(Writer::durable_position)
    }

    /// The replication offset up to which the file keeps what `appendfsync` promises: written, or synced with
    /// `always`.
    pub fn secured_position(&self, fsync: AppendFsync) -> Option<Position> {
        match fsync {
            AppendFsync::Always => self.durable_position(),
            AppendFsync::Everysec | AppendFsync::No => {
                self.writer.as_ref().filter(|_| self.published).and_then(|writer| writer.written_position)
            }
        }
    }

    /// Starts the disk operations that are possible, and releases replies that need not wait any more.
    pub fn flush(&mut self, config: &Config, saving: bool, effects: &mut Effects, now: Mono) {
        let policy = policy(config, saving);
        let Some(writer) = self.writer.as_mut().filter(|_| !self.unsynced_note.is_exit_pending()) else {
            return;
        };
        writer.pump(policy, effects, now);
        // A restart would not load an unpublished log, so replies would gain nothing by waiting for it.
        let released = if self.published { writer.released(policy) } else { LogPosition(u64::MAX) };
        self.release(released, effects);
    }

    pub fn next_timeout(&self, config: &Config, saving: bool) -> Option<Mono> {
        let writer = self.writer.as_ref().filter(|_| !self.unsynced_note.is_exit_pending())?;
        writer.next_timeout(policy(config, saving))
    }

    /// Why writes are refused, if they are.
    pub fn write_error(&self) -> Option<&str> {
        if self.is_overdue {
            return Some("the files of the shards could not be merged yet");
        }
        // A restart would load the files of an earlier dataset, without any write that is acknowledged from now on.
        if self.failed_to_begin && self.is_beginning() {
            return Some("its first base could not be written");
        }
        self.writer.as_ref().filter(|_| self.published).and_then(Writer::error)
    }

    /// The position up to which the log is written, if appends are failing. Later writes pile up in memory.
    pub fn stuck_at(&self) -> Option<LogPosition> {
        self.writer.as_ref().and_then(Writer::stuck_at)
    }

    /// Whether the disk hangs while much data waits for it. The node then stops taking writes from its
    /// primary and from other sites, which would otherwise fill its memory.
    pub fn is_stalled(&self, now: Mono) -> bool {
        self.writer.as_ref().is_some_and(|writer| writer.is_stalled(now))
    }

    /// Whether the retry of an append has failed too. The clients that wait for the log are then
    /// disconnected.
    pub fn has_given_up(&self) -> bool {
        self.writer.as_ref().is_some_and(Writer::has_given_up)
    }

    /// Syncs everything soon. `is_durable` tells when it is done.
    pub fn sync_soon(&mut self) {
        if let Some(writer) = &mut self.writer {
            writer.sync_soon();
        }
    }

    /// Syncs everything soon, and every later write at once.
    pub fn sync_all(&mut self) {
        if let Some(writer) = &mut self.writer {
            writer.sync_for_good();
        }
    }

    /// Whether the whole log is durable. This is also true after a disk error, so that a caller such as
    /// SHUTDOWN does not wait for a sync that may never succeed.
    pub fn is_durable(&self) -> bool {
        self.writer.as_ref().is_none_or(|writer| writer.is_durable() || writer.error().is_some())
    }

    /// Whether there is no need to wait for a sync up to `position`: it has happened or failed, or no start would load this log.
    pub fn has_secured(&self, position: LogPosition) -> bool {
        self.is_durable() || self.durable().is_none_or(|durable| durable >= position)
    }

    fn release(&mut self, released: LogPosition, effects: &mut Effects) {
        // A process that is about to exit because of a failed sync must not acknowledge any more writes.
        if !self.unsynced_note.is_exit_pending() {
            effects.release_logged(released.0);
        }
    }

    // --- Rewriting ---

    /// Starts a rewrite, for BGREWRITEAOF or automatically.
    pub fn begin_rewrite(&mut self, config: &Config, effects: &mut Effects, now: Mono) {
        assert!(!self.is_busy(), "one rewrite at a time");
        let kind = match (self.wanted, self.published) {
            (true, true) if self.is_distrusted() => Kind::Renewing,
            (true, true) => Kind::Continuing,
            (true, false) => Kind::Beginning,
            (false, _) => Kind::RewriteOnly,
        };
        self.scheduled = false;
        if !self.manifest_known {
            // The rewrite starts when the manifest has been read.
            self.scheduled = true;
            self.look_for_earlier_log(effects);
            return;
        }
        self.stats.last_attempt = Some(now);
        self.rewrite = Some(Rewrite::begin(kind, &mut self.names, config, effects, now));
    }

    /// Whether a rewrite is running, or the files that it replaced are being removed.
    pub fn is_busy(&self) -> bool {
        self.rewrite.is_some() || self.cleanup.is_some() || self.earlier_log.is_some()
    }

    pub fn is_rewriting(&self) -> bool {
        self.rewrite.is_some()
    }

    /// Whether an automatic rewrite may begin now.
    pub fn may_rewrite(&self, now: Mono) -> bool {
        let rested = |at: Mono| now.since(at).as_secs() >= RETRY_SECONDS;
        !self.is_busy() && (self.stats.last_rewrite_ok || self.stats.last_attempt.is_none_or(rested))
    }

    /// Whether a rewrite has been asked for, or the log is of no use without one.
    pub fn needs_rewrite(&self) -> bool {
        self.scheduled || self.is_beginning() || self.is_distrusted()
    }

    /// Whether the log has grown beyond both `auto-aof-rewrite-percentage` and `auto-aof-rewrite-min-size`.
    pub fn has_outgrown(&self, config: &Config) -> bool {
        let current_bytes = self.current_bytes();
        let base_bytes = self.stats.base_bytes.max(1);
        let percentage = u64::from(config.auto_aof_rewrite_percentage);
        let growth = current_bytes.saturating_sub(base_bytes).saturating_mul(100) / base_bytes;
        current_bytes > config.auto_aof_rewrite_min_size_bytes && growth >= percentage
    }

    /// Whether the rewrite waits only for the snapshot cursor.
    pub fn wants_cursor(&mut self) -> bool {
        let Some(rewrite) = &mut self.rewrite else { return false };
        if rewrite.is_settling() && self.writer.as_ref().is_none_or(Writer::is_settled) {
            rewrite.settled();
        }
        rewrite.is_ready()
    }

    /// Directs later commands to the new increment, and returns the file for the base. The caller must begin
    /// the snapshot before the next write, which would otherwise be in both files.
    pub fn switch(&mut self, config: &Config, stamp: Option<Stamp>, now: Mono) -> SaveTarget {
        let rewrite = self.rewrite.as_mut().expect("a rewrite wants the cursor");
        let (target, increment) = rewrite.start_saving(&self.names, config.aof_rewrite_incremental_fsync);
        if let Some((file, path)) = increment {
            match &mut self.writer {
                Some(writer) => {
                    writer.note_before_switch(stamp);
                    self.stats.earlier_bytes += writer.size_bytes();
                    self.increment_sizes.note(writer.last_file());
                    writer.switch(file, path);
                }
                None => self.writer = Some(Writer::open(file, path, 0, self.last_end, now)),
            }
            if let (Some(writer), Some(stamp)) = (&mut self.writer, stamp) {
                writer.note_switch(stamp);
            }
        }
        target
    }

    /// Publishes the new base, or ends the rewrite if the save has failed. `result` is the size or the error.
    pub fn base_saved(&mut self, result: Result<u64, String>, effects: &mut Effects, now: Mono) {
        let Some(rewrite) = &mut self.rewrite else { return };
        match result {
            Ok(bytes) => {
                self.stats.earlier_bytes = bytes;
                rewrite.saved(self.follower.hold(&self.increment_sizes, bytes, self.unix_seconds));
                self.publish_saved_base(effects);
            }
            Err(reason) => self.rewrite_failed(&reason, effects, now),
        }
    }

    fn rewrite_failed(&mut self, reason: &str, effects: &mut Effects, now: Mono) {
        effects.warning(format!("The append-only file could not be rewritten: {reason}"));
        self.end_rewrite(false, now);
        self.give_up_rewrite(effects);
    }

    /// Completes a rewrite whose manifest is now on disk.
    fn published(&mut self, effects: &mut Effects, now: Mono) {
        self.end_rewrite(true, now);
        self.rewrite = None;
        self.name_check.is_lost = false;
        effects.probe(Probe::LogRewritten);
        effects.notice(if self.published {
            "Background AOF rewrite finished successfully"
        } else {
            "The append-only file has its base"
        });
        if let Some(writer) = &mut self.writer {
            writer.forget_earlier(effects);
            self.is_overdue = false;
            self.published = true;
        }
        self.stats.base_bytes = self.current_bytes();
        self.remove_note(effects);
        self.has_leftovers = true;
    }

    fn end_rewrite(&mut self, ok: bool, now: Mono) {
        let started = self.rewrite.as_ref().map_or(now, |rewrite| rewrite.started);
        self.stats.last_rewrite_ok = ok;
        self.failed_to_begin = !ok && self.is_beginning();
        self.stats.last_rewrite_seconds = Some(now.since(started).as_secs());
        self.stats.rewrites += u64::from(ok);
        self.stats.failed_rewrites = if ok { 0 } else { self.stats.failed_rewrites + 1 };
    }

    // --- The disk ---

    pub fn owns(&self, ticket: DiskTicket) -> bool {
        self.writer.as_ref().is_some_and(|writer| writer.owns(ticket))
            || self.rewrite.as_ref().is_some_and(|rewrite| rewrite.owns(ticket))
            || self.earlier_log.as_ref().is_some_and(|work| work.owns(ticket))
            || self.name_check.owns(ticket)
            || self.cleanup.as_ref().is_some_and(|cleanup| cleanup.owns(ticket))
            || self.unsynced_note.owns(ticket)
    }

    /// The LATENCY events of the finished operation `ticket`, each with its start time.
    pub fn delays(&self, config: &Config, saving: bool, ticket: DiskTicket) -> Vec<(&'static str, Mono)> {
        let delays = |writer: &Writer| writer.delays(ticket, policy(config, saving), saving);
        self.writer.as_ref().map(delays).unwrap_or_default()
    }

    /// Handles a finished disk operation. An error means that the server has to exit.
    pub fn disk_done(
        &mut self,
        config: &Config,
        saving: bool,
        effects: &mut Effects,
        done: DiskDone,
        clocks: Now,
    ) -> Result<(), String> {
        let now = clocks.mono;
        if let Some(reason) = self.unsynced_note.done(done.ticket) {
            return Err(reason);
        }
        if let Some(writer) = self.writer.as_mut().filter(|writer| writer.owns(done.ticket)) {
            let is_failed_sync = writer.is_failed_sync(&done);
            let verdict = writer.disk_done(policy(config, saving), effects, done, now);
            return if is_failed_sync { self.sync_failed(verdict, effects) } else { verdict };
        }
        if self.name_check.owns(done.ticket) {
            self.name_checked(effects, done);
        } else if self.earlier_log.is_some() {
            self.earlier_log_disk_done(effects, done, clocks);
        } else if let Some(cleanup) = &mut self.cleanup {
            if cleanup.advance(&self.names, &mut self.manifest, effects, done) {
                self.cleanup = None;
            }
        } else if let Some(rewrite) = &mut self.rewrite {
            match rewrite.advance(&self.names, &mut self.manifest, effects, done) {
                Step::More => self.settle_rewrite(effects),
                Step::Published => self.published(effects, now),
                Step::Failed(reason) => self.rewrite_failed(&reason, effects, now),
            }
        }
        self.expect_own_manifest();
        Ok(())
    }

    /// Syncs the old increment once the manifest names the new one. After the switch, appends wait until the
    /// old increment is durable, so a sync in advance keeps that wait short.
    fn settle_rewrite(&mut self, effects: &mut Effects) {
        self.abort_unsafe_rewrite(effects);
        if self.rewrite.as_ref().is_some_and(Rewrite::is_settling) {
            self.sync_soon();
        }
    }

    /// Takes over a log that is not continued, so that the next rewrite replaces its files.
    pub fn take_over(&mut self, manifest: Manifest) {
        // The previous process may have left a note about these files.
        self.unsynced_note.may_be_there = true;
        self.take_manifest(manifest);
    }

    /// How far the files have been written. A rewrite is changing which files there are, so it has the default.
    pub(super) fn end(&self) -> LogEnd {
        let writer = self.writer.as_ref().filter(|_| self.published && self.rewrite.is_none());
        let last = writer.zip(self.manifest.increments.last());
        last.map_or_else(LogEnd::default, |(writer, file)| LogEnd {
            sequence: file.sequence,
            bytes: writer.last_written().1,
        })
    }

    fn take_manifest(&mut self, manifest: Manifest) {
        self.names.note(&manifest);
        self.manifest = manifest;
        self.manifest_known = true;
    }

    /// The size of the log on disk. `None` if a start after a crash might rightly find another one, as during a rewrite.
    pub fn extent(&self) -> Option<Extent> {
        let is_steady = self.published && !self.is_busy() && self.writer.as_ref()?.has_only_whole_frames();
        let base = self.manifest.base.as_ref().map_or(0, |base| base.sequence);
        is_steady.then(|| Extent { base, bytes: self.current_bytes() })
    }

    /// How many bytes this process has appended to the log's files.
    pub fn appended_bytes(&self) -> u64 {
        self.closed_bytes + self.writer.as_ref().map_or(0, |writer| writer.appended_bytes)
    }

    /// How many more are being appended, or wait for that.
    pub fn waiting_bytes(&self) -> u64 {
        self.writer.as_ref().map_or(0, Writer::waiting_bytes)
    }

    pub fn current_bytes(&self) -> u64 {
        self.stats.earlier_bytes + self.writer.as_ref().map_or(0, Writer::size_bytes)
    }
}

/// The sizes of a loaded log: that of all earlier files together, and that of the last increment.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sizes {
    pub earlier_bytes: u64,
    pub last_bytes: u64,
}

impl FileNames {
    pub fn of(config: &Config) -> FileNames {
        FileNames {
            directory: config.appenddirname.clone(),
            file: config.appendfilename.clone(),
            last_base: 0,
            last_increment: 0,
        }
    }

    pub fn manifest(&self) -> String {
        format!("{}/{}.manifest", self.directory, self.file)
    }

    /// The path of the note that a sync has failed.
    fn unsynced_note(&self) -> String {
        format!("{}/{}.unsynced", self.directory, self.file)
    }

    fn path_of(&self, file: &LogFile) -> String {
        format!("{}/{}", self.directory, file.name)
    }

    /// Skips the numbers that `manifest` uses, so that no new file overwrites one of its files. The history
    /// does not tell bases from increments, so it counts for both.
    fn note(&mut self, manifest: &Manifest) {
        let highest = |files: &mut dyn Iterator<Item = &LogFile>| files.map(|file| file.sequence).max();
        let bases = highest(&mut manifest.base.iter().chain(&manifest.history));
        let increments = highest(&mut manifest.increments.iter().chain(&manifest.history));
        // A base without increments may have replaced a log that is kept, whose files all have lower numbers.
        let increments = increments.or(bases.map(|base| base.saturating_sub(1)));
        self.last_base = self.last_base.max(bases.unwrap_or(0));
        self.last_increment = self.last_increment.max(increments.unwrap_or(0));
    }

    fn next_base(&mut self, as_commands: bool) -> LogFile {
        self.last_base += 1;
        let sequence = self.last_base;
        let extension = if as_commands { "aof" } else { "rdb" };
        LogFile::new(format!("{}.{sequence}.base.{extension}", self.file), sequence)
    }

    fn next_increment(&mut self) -> LogFile {
        self.last_increment += 1;
        let sequence = self.last_increment;
        LogFile::new(format!("{}.{sequence}.incr.aof", self.file), sequence)
    }

    fn replace_manifest(&self, owner: DiskOwner, manifest: &Manifest, effects: &mut Effects) -> AtomicWrite {
        AtomicWrite::begin(effects, owner, self.manifest(), manifest.render())
    }
}

fn policy(config: &Config, saving: bool) -> SyncPolicy {
    SyncPolicy {
        fsync: config.appendfsync,
        suspended: config.no_appendfsync_on_rewrite && saving,
        is_member: !config.group_members.is_empty(),
    }
}
