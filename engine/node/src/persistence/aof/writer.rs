//! Appends commands to the log and syncs them, with group commit. Whatever is recorded while an append is
//! under way goes into the next append. So a hundred clients that write at once cost two appends. With
//! `appendfsync always`, an append and its sync are one disk operation.
//!
//! ```text
//!            synced            written             end
//!   log  ......|..................|..................|
//!        durable   handed to the    recorded, not yet
//!                  system           handed over
//! ```
//!
//! Positions count the bytes of recorded commands since the process began, across all files. Nothing is
//! appended to a file until the previous file is completely durable. Otherwise a power failure could keep
//! later writes and lose earlier ones.

mod notes;
mod target;

use std::collections::VecDeque;

use bytes::Bytes;
use squall_clock::{Mono, Nanos, soonest};
use squall_commands::config::AppendFsync;
use squall_replication::Position;
use squall_resp::long_input::LONG_BYTES;

use self::target::Target;
use super::recorded::{Recorded, SyncPolicy};
use super::time_notes::{Stamp, TimeNotes};
use super::unsynced_note::FailedSync;
use crate::effect::{DiskDone, DiskOp, DiskOwner, DiskQueue, DiskResult, DiskTicket, Effects, FileId};
use crate::key_copy::put_select;
use crate::probes::Probe;

/// A position in the log: the bytes of commands recorded since the process began, without annotations.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub(crate) struct LogPosition(pub u64);

pub(crate) struct Writer {
    /// The open files, oldest first. Commands are recorded for the last one, but only the first one is
    /// appended to and synced.
    files: VecDeque<Target>,
    end: LogPosition,
    written: LogPosition,
    synced: LogPosition,
    appending: Appending,
    syncing: Option<Syncing>,
    last_sync_began: Mono,
    /// The replication offset up to which the log has been written.
    pub written_position: Option<Position>,
    /// The replication offset up to which the log is durable.
    synced_position: Option<Position>,
    /// The position up to which the log has to be synced, whatever the policy is.
    sync_up_to: LogPosition,
    /// Whether a sync was requested, and none has begun since. `sync_up_to` cannot express this for
    /// annotations, which have no position. With `appendfsync no` they would never be synced, and a caller
    /// would wait for `is_durable` forever.
    owes_sync: bool,
    /// The database that is selected at the end of the log.
    db: Option<usize>,
    /// The replication position at the end of the recorded commands.
    position: Option<Position>,
    pub time_notes: TimeNotes,
    /// The failure of the last append, if it has failed.
    append_failure: Option<AppendFailure>,
    /// The sync failure that makes the log distrusted. Syncs continue, so that the writer can move on to the
    /// next file, but nothing more counts as durable.
    failed_sync: Option<FailedSync>,
    /// How often appends waited because a sync took too long.
    delayed_syncs: u64,
    /// The bytes of all appends that have succeeded.
    pub appended_bytes: u64,
}

/// Why appends fail.
struct AppendFailure {
    reason: String,
    /// The second attempt has failed as well.
    has_retried: bool,
}

/// The state of the current append. Its `data` is kept for a retry, and brings the log to the position `end`.
enum Appending {
    Idle,
    Underway {
        ticket: DiskTicket,
        data: Bytes,
        end: LogPosition,
        began: Mono,
        /// Whether the same operation also syncs the file.
        syncs: bool,
    },
    /// An append has failed. Its partial data is being cut off.
    Cutting {
        ticket: DiskTicket,
        data: Bytes,
        end: LogPosition,
    },
    /// A failed append is retried at `until`. `clean` says whether its partial data has been cut off.
    Waiting {
        until: Mono,
        data: Bytes,
        end: LogPosition,
        clean: bool,
    },
}

/// A running sync. It covers only what was written when it began, because appends continue beside it.
struct Syncing {
    ticket: DiskTicket,
    file: FileId,
    covers: LogPosition,
    position: Option<Position>,
    size_bytes: u64,
    began: Mono,
    /// Whether this sync has been counted in `delayed_syncs`.
    delayed: bool,
}

/// The pause before a failed append is retried.
const RETRY_PERIOD: Nanos = Nanos::from_secs(1);
const SYNC_PERIOD: Nanos = Nanos::from_secs(1);
/// Appends wait for a sync that takes longer than this, so that a loss of power cannot lose more than the
/// last seconds.
const SYNC_TIMEOUT: Nanos = Nanos::from_secs(2);
/// The most data that may pile up while the disk hangs. The limit is for writes from other servers, since
/// the reply gate stops clients much earlier.
const STALLED_BYTES_MAX: u64 = 64 << 20;

impl Writer {
    /// A writer for an open file of `size_bytes` durable bytes. Positions start at `start`.
    pub fn open(file: FileId, path: String, size_bytes: u64, start: LogPosition, now: Mono) -> Writer {
        Writer {
            files: VecDeque::from([Target::at(file, path, size_bytes, start)]),
            end: start,
            written: start,
            synced: start,
            appending: Appending::Idle,
            syncing: None,
            last_sync_began: now,
            written_position: None,
            synced_position: None,
            sync_up_to: start,
            owes_sync: false,
            db: None,
            position: None,
            time_notes: TimeNotes::default(),
            append_failure: None,
            failed_sync: None,
            delayed_syncs: 0,
            appended_bytes: 0,
        }
    }

    /// Lets nothing more count as durable, because the files have lost their names, or because a sync has failed in
    /// an earlier process or during the load.
    pub fn distrust(&mut self, reason: &str) {
        let durable = self.durable();
        let position = self.durable_position();
        let last = self.last();
        last.durable_bytes = 0;
        let file = last.file;
        self.failed_sync = Some(FailedSync { file, reason: reason.to_owned(), durable, position });
    }

    /// The path and the size of the last file.
    pub fn last_file(&self) -> (&str, u64) {
        let last = self.files.back().expect("there is always a file");
        (&last.path, last.size_bytes + last.pending_bytes() as u64)
    }

    /// The path of the last file, and how many bytes the disk has taken for it.
    pub fn last_written(&self) -> (&str, u64) {
        let last = self.files.back().expect("there is always a file");
        (&last.path, last.size_bytes)
    }

    /// Directs later commands to `file`, which must be open and empty.
    pub fn switch(&mut self, file: FileId, path: String) {
        let position = self.position;
        let end = self.end;
        let last = self.last();
        last.end_frame(position);
        last.handed_over = position;
        last.sealed = true;
        self.files.push_back(Target::at(file, path, 0, end));
        self.db = None;
    }

    /// Whether a file before the last one still lacks something, or is not durable.
    pub fn has_unfinished_file(&self) -> bool {
        self.files.len() > 1
    }

    /// Drops all files but the last, with their pending commands and their errors. A newly published base
    /// holds everything that was recorded for them.
    pub fn forget_earlier(&mut self, effects: &mut Effects) {
        while self.files.len() > 1 {
            let target = self.files.pop_front().expect("there are two");
            self.written = self.written.max(target.end);
            self.synced = self.synced.max(target.end);
            self.synced_position = target.handed_over;
            self.written_position = target.handed_over;
            self.appending = Appending::Idle;
            self.syncing = None;
            self.append_failure = None;
            effects.disk(DiskOwner::AppendLog, DiskQueue::Log, DiskOp::Close { file: target.file });
        }
        let file = self.files[0].file;
        // The base does not make up for a failed sync of the increment that follows it.
        self.failed_sync.take_if(|failed| failed.file != file);
    }

    /// Writes and syncs the rest, and closes the files. No client waits for it.
    pub fn close(self, effects: &mut Effects) {
        // Later commands must not follow a failed append. The file would load, with a gap in its history.
        // If an append fails only after this call, the driver skips those that are queued behind it.
        if matches!(self.appending, Appending::Cutting { .. } | Appending::Waiting { .. }) {
            return self.abandon(effects);
        }
        for mut target in self.files {
            target.end_frame(self.position);
            let file = target.file;
            let rest = target.recorded.split().freeze();
            for data in std::iter::from_fn(|| target.next_long_slice()).chain([rest]) {
                effects.disk(DiskOwner::AppendLog, DiskQueue::Log, DiskOp::Append { file, data });
            }
            effects.disk(DiskOwner::AppendLog, DiskQueue::Log, DiskOp::Sync { file });
            effects.disk(DiskOwner::AppendLog, DiskQueue::Log, DiskOp::Close { file });
        }
    }

    /// Closes the files and drops their pending commands. Each file ends with an intact frame, or with a torn
    /// one that the loader cuts off.
    pub fn abandon(self, effects: &mut Effects) {
        for Target { file, .. } in self.files {
            effects.disk(DiskOwner::AppendLog, DiskQueue::Log, DiskOp::Close { file });
        }
    }

    /// Buffers commands for the next append. They are copied, not shared with the replication backlog,
    /// because one append holds the writes of many turns with annotations between them. Only long commands
    /// are shared, and appended in slices.
    pub fn record(&mut self, recorded: &Recorded<'_>, stamp: Option<Stamp>) {
        if recorded.is_for_replicas_alone() {
            return;
        }
        let id = recorded.position.map(|position| position.id);
        let position = self.position;
        let db = self.db;
        let target = self.files.back_mut().expect("there is always a file");
        let is_long = recorded.logged_bytes() >= LONG_BYTES;
        if is_long {
            target.end_frame(position);
        }
        target.begin_frame(id, position);
        self.time_notes.put_before_write(&mut target.recorded, stamp);
        if let Some(begins_in) = recorded.begins_in.filter(|_| recorded.begins_in != db) {
            put_select(begins_in, &mut target.recorded);
        }
        if is_long {
            target.end_long_frame(recorded.logged(), recorded.position);
        } else {
            recorded.logged().for_each(|part| target.recorded.extend_from_slice(&part));
        }
        target.end.0 += recorded.logged_bytes() as u64;
        self.end = self.last().end;
        self.db = recorded.ends_in;
        self.position = recorded.position;
    }

    /// Notes that the replication offset has advanced without a logged write. A frame is opened even without
    /// commands, so that its `#AT` line brings the new offset to the disk.
    pub fn note_position(&mut self, position: Option<Position>) {
        if self.position != position {
            let before = self.position;
            self.last().begin_frame(position.map(|position| position.id), before);
            self.position = position;
        }
    }

    /// Forgets the replication offsets that have been reached, after a rewind (see `AppendLog::went_back`).
    /// Running operations forget theirs too, or they would restore them when they finish.
    pub fn forget_positions(&mut self) {
        self.written_position = None;
        self.synced_position = None;
        for target in &mut self.files {
            target.handed_over = None;
            target.written_to = None;
        }
        if let Some(syncing) = &mut self.syncing {
            syncing.position = None;
        }
        if let Some(failed) = &mut self.failed_sync {
            failed.position = None;
        }
    }

    pub fn end(&self) -> LogPosition {
        self.end
    }

    /// How far the log is known to be durable.
    pub fn durable(&self) -> LogPosition {
        self.failed_sync.as_ref().map_or(self.synced, |failed| failed.durable)
    }

    /// The replication position up to which the log is known to be durable.
    pub fn durable_position(&self) -> Option<Position> {
        self.failed_sync.as_ref().map_or(self.synced_position, |failed| failed.position)
    }

    /// The position up to which replies may be sent. A written command survives a crash of the process, but
    /// `appendfsync always` promises that it also survives a power failure.
    pub fn released(&self, policy: SyncPolicy) -> LogPosition {
        if policy.holds_replies() { self.synced } else { self.written }
    }

    /// Why writes are refused, if they are.
    pub fn error(&self) -> Option<&str> {
        let append_reason = self.append_failure.as_ref().map(|failure| failure.reason.as_str());
        append_reason.or(self.failed_sync.as_ref().map(|failed| failed.reason.as_str()))
    }

    /// How far the log is written, while appends fail.
    pub fn stuck_at(&self) -> Option<LogPosition> {
        self.append_failure.as_ref().map(|_| self.written)
    }

    /// All that is recorded and not yet written. Joined together, the parts are whole commands and annotations.
    pub fn unwritten(&self) -> Vec<&[u8]> {
        let current = match &self.appending {
            Appending::Idle => None,
            _ if self.files[0].is_within_long_frame() => None,
            Appending::Underway { data, .. }
            | Appending::Cutting { data, .. }
            | Appending::Waiting { data, .. } => Some(&data[..]),
        };
        current.into_iter().chain(self.files.iter().flat_map(Target::waiting)).collect()
    }

    /// Whether an append or a sync hangs while more than `STALLED_BYTES_MAX` wait to be written.
    pub fn is_stalled(&self, now: Mono) -> bool {
        let append = if let Appending::Underway { began, .. } = self.appending { Some(began) } else { None };
        let mut began = append.into_iter().chain(self.syncing.as_ref().map(|syncing| syncing.began));
        self.end.0 - self.written.0 > STALLED_BYTES_MAX && began.any(|began| now.since(began) > SYNC_TIMEOUT)
    }

    /// When the oldest disk operation began that later writes would have to wait for.
    pub fn waits_since(&self, policy: SyncPolicy) -> Option<Mono> {
        let append = if let Appending::Underway { began, .. } = self.appending { Some(began) } else { None };
        // With `appendfsync no`, or while `always` is suspended, appends wait for a sync only on their way to the next file.
        let needs_sync =
            policy.holds_replies() || policy.fsync == AppendFsync::Everysec || self.has_unfinished_file();
        soonest([append, self.syncing.as_ref().filter(|_| needs_sync).map(|syncing| syncing.began)])
    }

    /// Whether an append has failed twice, so that no client should wait for the next attempt.
    pub fn has_given_up(&self) -> bool {
        self.append_failure.as_ref().is_some_and(|failure| failure.has_retried)
    }

    pub fn sync_failed(&self) -> bool {
        self.failed_sync.is_some()
    }

    /// Whether this finished operation has failed in its sync.
    pub fn is_failed_sync(&self, done: &DiskDone) -> bool {
        match done.result {
            Ok(ref result) => matches!(result, DiskResult::NotSynced(_)),
            Err(_) => self.is_syncing(done.ticket),
        }
    }

    fn is_syncing(&self, ticket: DiskTicket) -> bool {
        self.syncing.as_ref().is_some_and(|syncing| syncing.ticket == ticket)
    }

    pub fn sync_under_way(&self) -> bool {
        self.syncing.is_some() || matches!(self.appending, Appending::Underway { syncs: true, .. })
    }

    pub fn delayed_syncs(&self) -> u64 {
        self.delayed_syncs
    }

    /// The total size of the files that are still open.
    pub fn size_bytes(&self) -> u64 {
        self.files.iter().map(|target| target.size_bytes).sum()
    }

    /// Whether there is only one file, and it ends with a whole frame. The loader cuts an incomplete one off.
    pub fn has_only_whole_frames(&self) -> bool {
        !self.has_unfinished_file() && self.files.iter().all(|target| !target.is_within_long_frame())
    }

    /// Bytes that are recorded and not yet written.
    pub fn pending_bytes(&self) -> usize {
        self.files.iter().map(Target::pending_bytes).sum()
    }

    /// The bytes that are being appended, or wait for that.
    pub fn waiting_bytes(&self) -> u64 {
        let underway = if let Appending::Underway { data, .. } = &self.appending { data.len() } else { 0 };
        (underway + self.pending_bytes()) as u64
    }

    /// Syncs everything that is recorded as soon as possible.
    pub fn sync_soon(&mut self) {
        self.sync_up_to = self.end;
        self.owes_sync = true;
    }

    /// Whether everything that `sync_soon` asked for is durable.
    pub fn is_settled(&self) -> bool {
        self.synced >= self.sync_up_to
    }

    /// Whether the whole log is durable, annotations included.
    pub fn is_durable(&self) -> bool {
        let target = self.files.back().expect("there is always a file");
        // The data of a running append is no longer recorded, and not yet a part of the file's size.
        let is_written = target.recorded.is_empty() && matches!(self.appending, Appending::Idle);
        self.files.len() == 1 && is_written && target.size_bytes == target.synced_bytes
    }

    /// Syncs everything, now and from now on.
    pub fn sync_for_good(&mut self) {
        self.sync_up_to = LogPosition(u64::MAX);
    }

    pub fn owns(&self, ticket: DiskTicket) -> bool {
        let appending = match &self.appending {
            Appending::Underway { ticket, .. } | Appending::Cutting { ticket, .. } => Some(*ticket),
            Appending::Idle | Appending::Waiting { .. } => None,
        };
        appending == Some(ticket) || self.is_syncing(ticket)
    }

    /// The policy by which syncs begin. After a failed sync none counts, so a member syncs only each second. With
    /// `always` it would repeat a failing sync without a pause.
    fn pace(&self, policy: SyncPolicy) -> SyncPolicy {
        let is_futile = self.sync_failed() && policy.is_member && policy.fsync == AppendFsync::Always;
        SyncPolicy { fsync: if is_futile { AppendFsync::Everysec } else { policy.fsync }, ..policy }
    }

    /// The time at which `pump` has to be called. `None` if the writer waits for no timer.
    pub fn next_timeout(&self, policy: SyncPolicy) -> Option<Mono> {
        let retry = match self.appending {
            Appending::Waiting { until, .. } => Some(until),
            _ => None,
        };
        let policy = self.pace(policy);
        let every_second = policy.fsync == AppendFsync::Everysec && !policy.suspended;
        let first = self.files.front()?;
        let sync = (every_second && self.syncing.is_none() && first.synced_bytes < first.size_bytes)
            .then(|| self.last_sync_began + SYNC_PERIOD);
        soonest([retry, sync])
    }

    /// Starts the disk operations that are possible now.
    pub fn pump(&mut self, policy: SyncPolicy, effects: &mut Effects, now: Mono) {
        let policy = self.pace(policy);
        self.retry(effects, now);
        self.drop_finished(effects);
        if self.syncing.is_none() && self.wants_sync(policy, now) {
            self.sync(effects, now);
        }
        if matches!(self.appending, Appending::Idle) && !self.is_held_up(policy, effects, now) {
            self.append(policy, effects, now);
        }
    }

    /// The LATENCY events of the finished operation `ticket`, each with its start time. A sync counts only if
    /// replies wait for it.
    pub fn delays(&self, ticket: DiskTicket, policy: SyncPolicy, saving: bool) -> Vec<(&'static str, Mono)> {
        match (&self.appending, &self.syncing) {
            (Appending::Underway { ticket: appending, began, syncs: true, .. }, _)
                if *appending == ticket =>
            {
                vec![("aof-fsync-always", *began)]
            }
            (Appending::Underway { ticket: appending, began, .. }, syncing) if *appending == ticket => {
                let beside = match syncing {
                    Some(_) => "aof-write-pending-fsync",
                    None if saving => "aof-write-active-child",
                    None => "aof-write-alone",
                };
                vec![("aof-write", *began), (beside, *began)]
            }
            (_, Some(syncing)) if syncing.ticket == ticket && policy.holds_replies() => {
                vec![("aof-fsync-always", syncing.began)]
            }
            _ => Vec::new(),
        }
    }

    /// Handles a finished disk operation. An error means that the server has to exit.
    pub fn disk_done(
        &mut self,
        policy: SyncPolicy,
        effects: &mut Effects,
        done: DiskDone,
        now: Mono,
    ) -> Result<(), String> {
        if let Some(syncing) = self.syncing.take_if(|syncing| syncing.ticket == done.ticket) {
            return self.sync_done(
                policy,
                effects,
                syncing,
                done.result.map(|_| ()).map_err(|error| error.message),
            );
        }
        match (std::mem::replace(&mut self.appending, Appending::Idle), done.result) {
            (Appending::Underway { ticket, data, end, began, syncs }, Ok(result)) => {
                self.appended(effects, data.len(), end);
                if syncs {
                    let syncing = self.cover_written(ticket, began);
                    let result =
                        if let DiskResult::NotSynced(reason) = result { Err(reason) } else { Ok(()) };
                    return self.sync_done(policy, effects, syncing, result);
                }
            }
            (Appending::Underway { data, end, .. }, Err(error)) => {
                if policy.exits_on_failure() {
                    return Err(format!(
                        "Can't recover from AOF write error when the AOF fsync policy is 'always': {}. Exiting...",
                        error.message
                    ));
                }
                self.append_refused(effects, data, end, error.message);
            }
            (Appending::Cutting { data, end, .. }, result) => {
                self.appending =
                    Appending::Waiting { until: now + RETRY_PERIOD, data, end, clean: result.is_ok() };
            }
            (Appending::Idle | Appending::Waiting { .. }, _) => {
                unreachable!("only a request that is under way is done")
            }
        }
        Ok(())
    }

    // --- Appending ---

    fn append(&mut self, policy: SyncPolicy, effects: &mut Effects, now: Mono) {
        let position = self.position;
        let first = self.files.front_mut().expect("there is always a file");
        if first.recorded.is_empty() {
            return;
        }
        if let Some(slice) = first.next_long_slice() {
            // A slice does not advance `written`, because the loader would cut off the incomplete frame.
            return self.start_append(effects, slice, self.written, false, now);
        }
        // `switch` has already ended the last frame of a sealed file. The current position belongs to a later
        // file.
        if !first.sealed {
            first.end_frame(position);
            first.handed_over = position;
        }
        first.frame_start = 0;
        let data = first.recorded.split().freeze();
        let end = first.end;
        self.start_append(effects, data, end, policy.holds_replies() && self.syncing.is_none(), now);
    }

    fn start_append(&mut self, effects: &mut Effects, data: Bytes, end: LogPosition, syncs: bool, now: Mono) {
        let file = self.files[0].file;
        let op = match syncs {
            true => DiskOp::AppendAndSync { file, data: data.clone() },
            false => DiskOp::Append { file, data: data.clone() },
        };
        let ticket = effects.disk(DiskOwner::AppendLog, DiskQueue::Log, op);
        self.appending = Appending::Underway { ticket, data, end, began: now, syncs };
    }

    fn appended(&mut self, effects: &mut Effects, bytes: usize, end: LogPosition) {
        self.written = end;
        self.appended_bytes += bytes as u64;
        let first = &mut self.files[0];
        first.size_bytes += bytes as u64;
        // After a switch, `handed_over` lies beyond all that has yet to be appended to this file. If that counted as
        // written, a member would acknowledge writes that are only in its memory.
        if first.long_frames.is_empty() && (!first.sealed || first.recorded.is_empty()) {
            first.written_to = first.handed_over;
        }
        self.written_position = first.written_to.or(self.written_position);
        if self.append_failure.take().is_some() {
            effects.warning("AOF write error looks solved. The server can write again.");
        }
    }

    /// Cuts off the partial data of a failed append, so that the next attempt does not follow it.
    fn append_refused(&mut self, effects: &mut Effects, data: Bytes, end: LogPosition, reason: String) {
        if self.append_failure.is_none() {
            let path = &self.files[0].path;
            effects.warning(format!("Error writing to the append-only file {path}: {reason}"));
        }
        let has_retried = self.append_failure.is_some();
        self.append_failure = Some(AppendFailure { reason, has_retried });
        effects.probe(Probe::LogAppendFailed);
        self.cut(effects, data, end);
    }

    fn cut(&mut self, effects: &mut Effects, data: Bytes, end: LogPosition) {
        let Target { file, size_bytes, .. } = self.files[0];
        let ticket =
            effects.disk(DiskOwner::AppendLog, DiskQueue::Log, DiskOp::Truncate { file, len: size_bytes });
        self.appending = Appending::Cutting { ticket, data, end };
    }

    fn retry(&mut self, effects: &mut Effects, now: Mono) {
        match std::mem::replace(&mut self.appending, Appending::Idle) {
            Appending::Waiting { until, data, end, clean } if until <= now => {
                if clean {
                    self.start_append(effects, data, end, false, now);
                } else {
                    self.cut(effects, data, end);
                }
            }
            other => self.appending = other,
        }
    }

    // --- Syncing ---

    /// Closes the sealed files that are completely synced, so that appends to the next file can begin.
    fn drop_finished(&mut self, effects: &mut Effects) {
        while let Some(first) = self.files.front().filter(|first| first.sealed)
            && matches!(self.appending, Appending::Idle)
            && first.recorded.is_empty()
            && first.synced_bytes == first.size_bytes
        {
            self.synced = self.synced.max(first.end);
            effects.disk(DiskOwner::AppendLog, DiskQueue::Log, DiskOp::Close { file: first.file });
            self.files.pop_front();
        }
    }

    /// Whether appends have to wait for a slow sync. With `everysec`, the acknowledged writes that a power
    /// failure can lose would otherwise grow without limit.
    fn is_held_up(&mut self, policy: SyncPolicy, effects: &mut Effects, now: Mono) -> bool {
        let Some(syncing) = &mut self.syncing else { return false };
        // With `always`, only long frames and retries get a sync of their own. An append beside that would need
        // another one, and so on for as long as clients write.
        if policy.holds_replies() {
            return self.files[0].long_frames.is_empty();
        }
        let held = policy.fsync == AppendFsync::Everysec && now.since(syncing.began) > SYNC_TIMEOUT;
        if held && !syncing.delayed && self.files.front().is_some_and(|first| !first.recorded.is_empty()) {
            syncing.delayed = true;
            self.delayed_syncs += 1;
            effects.probe(Probe::LogSyncDelayed);
        }
        held
    }

    fn wants_sync(&self, policy: SyncPolicy, now: Mono) -> bool {
        let first = self.files.front().expect("there is always a file");
        if first.synced_bytes == first.size_bytes {
            return false;
        }
        let by_policy = match policy.fsync {
            _ if policy.suspended => false,
            AppendFsync::Always => true,
            AppendFsync::Everysec => now >= self.last_sync_began + SYNC_PERIOD,
            AppendFsync::No => self.owes_sync,
        };
        // A sealed file is synced under any policy, because appends to the next file wait for it.
        by_policy || first.sealed || self.synced < self.sync_up_to
    }

    fn sync(&mut self, effects: &mut Effects, now: Mono) {
        let op = DiskOp::Sync { file: self.files[0].file };
        let ticket = effects.disk(DiskOwner::AppendLog, DiskQueue::LogSync, op);
        self.owes_sync = false;
        self.syncing = Some(self.cover_written(ticket, now));
    }

    /// Notes that the operation `ticket` syncs all that is written now.
    fn cover_written(&mut self, ticket: DiskTicket, began: Mono) -> Syncing {
        self.last_sync_began = began;
        let first = &self.files[0];
        Syncing {
            ticket,
            file: first.file,
            covers: self.written,
            position: first.written_to,
            size_bytes: first.size_bytes,
            began,
            delayed: false,
        }
    }

    fn sync_done(
        &mut self,
        policy: SyncPolicy,
        effects: &mut Effects,
        syncing: Syncing,
        result: Result<(), String>,
    ) -> Result<(), String> {
        match result {
            Ok(()) => {
                self.synced = self.synced.max(syncing.covers);
                self.synced_position = syncing.position.or(self.synced_position);
                let first = &mut self.files[0];
                assert_eq!(first.file, syncing.file, "a file is durable before the next one is synced");
                first.synced_bytes = syncing.size_bytes;
                // After a failed sync, a successful one proves nothing about the earlier pages. If frames
                // called them durable, the loader would refuse a hole there instead of cutting it off.
                if self.failed_sync.as_ref().is_none_or(|failed| failed.file != first.file) {
                    first.durable_bytes = syncing.size_bytes;
                }
                Ok(())
            }
            Err(reason) if policy.exits_on_failure() => Err(format!(
                "Can't persist AOF for fsync error when the AOF fsync policy is 'always': {reason}. Exiting..."
            )),
            Err(reason) => {
                let path = &self.files[0].path;
                effects.warning(format!(
                    "Syncing the append-only file {path} failed: {reason}. What it held may be lost, so no write \
                     is taken until the dataset is in another base."
                ));
                effects.probe(Probe::LogSyncFailed);
                let durable = self.durable();
                let position = self.durable_position();
                self.failed_sync = Some(FailedSync { file: syncing.file, reason, durable, position });
                Ok(())
            }
        }
    }

    fn last(&mut self) -> &mut Target {
        self.files.back_mut().expect("there is always a file")
    }
}

#[cfg(test)]
mod tests;
