//! The dataset on disk: snapshots, the append-only file, and loading them. This module does no I/O. It
//! requests disk operations as effects, and gets their results through [`Persistence::disk_done`].
//!
//! # Terms
//!
//! - A **snapshot** is the dataset of one moment in the RDB format, which `squall-store` defines. A **save**
//!   writes one to a file. A **mark** is a fact that this server adds to a snapshot for itself (`marks`).
//! - The **log** is the append-only file: a snapshot as its **base**, and the writes since (`aof`).
//! - Data is **durable** when it has been synced, so that it survives a power failure.
//! - A **ticket** identifies a disk operation. The part that waits for the result **owns** the ticket. A
//!   result that nobody owns is dropped, which is how work is cancelled.
//!
//! # The normal course
//!
//! 1. A starting server looks at the log and at the snapshot in `dbfilename` (`survey`), and loads the one with
//!    the newest data, whatever `appendonly` says (`order`, `start`, `load`).
//! 2. The node passes the writes of each turn to [`Persistence::record`], and holds their replies until the
//!    log has them.
//! 3. A save point, a command or a rewrite of the log starts a save, which runs in slices while clients are
//!    served (`save`). It replaces no file that the server has neither loaded nor written (`own_files`).
//! 4. The log gets a new base when its replay has become slow or its disk short of room, and at a shutdown
//!    (`rewrite_causes`, `room`).
//!
//! The keyspace has only one snapshot cursor, which saves share with full syncs. While it is in use, BGSAVE
//! and BGREWRITEAOF are refused or scheduled, and replicas wait.
//!
//! In a cluster, `securing` makes imported keys durable before their source deletes them, and `set_aside`
//! saves keys that this node has to delete. `copies` keeps the writes that a sync discards. `backup` implements the BACKUP command. `check` and
//! `snapshot_reader` read files without a server.

mod aof;
mod backup;
mod backup_command;
mod backup_status;
pub mod check;
mod copies;
mod debug_reload;
mod expired_keys;
mod info;
mod load;
mod marks;
mod order;
mod own_files;
mod rewrite_causes;
mod room;
mod save;
mod securing;
mod set_aside;
mod snapshot_reader;
mod start;
mod survey;
pub(crate) mod test_delays;

use squall_clock::{Mono, UnixMs, soonest};
use squall_commands::config::AppendFsync;
use squall_commands::{Engine, Role};
use squall_replication::Position;
use squall_store::rdb::{Aux, Loaded, NO_DATASET_ID};

use crate::effect::{DiskDone, Effects};
use crate::participation::is_plain;
use crate::probes::Probe;
pub use aof::first_log;
pub(crate) use aof::{AppendLog, LogPosition, Recorded};
use aof::{ImportLog, LoadStep, LogLoad, LogLoaded, LogName, Replayed, Stamp};
use backup::Backup;
use backup_status::BackupStatus;
use copies::Copies;
pub(crate) use debug_reload::reload_snapshot;
pub(crate) use info::IncomingSync;
use load::Load;
pub(crate) use load::NOTE_PERIOD;
pub(crate) use marks::Mark;
use order::LastSave;
pub use own_files::NOT_LOADED_PREFIX;
use own_files::OwnFiles;
use rewrite_causes::SinceBase;
pub(crate) use room::NO_ROOM_FOR_SNAPSHOT;
use room::Room;
pub(crate) use save::SaveFor;
use save::{Save, SaveTarget};
pub(crate) use securing::DiskGoal;
use set_aside::SetAside;
use survey::Survey;
pub(crate) use survey::{Findings, site_note_path};
use test_delays::DelayedLoad;

/// A result of disk work on which the node has to act.
pub(crate) enum Outcome {
    /// The start has looked at the files, and goes on with `load_newest` or `replace_files`.
    Surveyed(Box<Findings>),
    /// The dataset is loaded. None if there was no file.
    Loaded(Option<Box<Loaded>>),
    /// The file exists and cannot be used. The reason has been logged.
    LoadFailed,
    /// The snapshot has to be loaded together with the import log that begins with this file.
    HasImportLog(LogName),
    /// Commands of the append-only file have been read: the node executes them, then calls
    /// `log_commands_executed`.
    LogCommands(Box<LogLoad>),
    /// A snapshot ended.
    Saved { purpose: SaveFor, result: Result<(), String> },
}

pub(crate) struct Persistence {
    pub log: AppendLog,
    import_log: ImportLog,
    pub backup: Backup,
    pub backup_status: BackupStatus,
    pub copies: Copies,
    own_files: OwnFiles,
    room: Room,
    since_base: SinceBase,
    survey: Option<Survey>,
    log_loading: Option<Box<LogLoad>>,
    loading: Option<Load>,
    saving: Option<Save>,
    /// Whether a background save is to begin as soon as the snapshot cursor is free.
    pub scheduled: bool,
    /// The time at which the last successful save ended.
    pub last_save: UnixMs,
    /// The time at which the last successful save began, or zero.
    pub last_save_began: Mono,
    /// The time at which the last save was attempted.
    last_attempt: Mono,
    pub last_save_ok: bool,
    /// The number of changes that the running save includes. Later changes still count as unsaved after it.
    dirty_at_start: u64,
    last_save_seconds: Option<u64>,
    saves: u64,
    /// The number of saves that have failed since the last successful one.
    failed_saves: u64,
    /// The number of keys that the last load has read.
    last_load_keys: u64,
    /// The number of keys that had expired before the last load. They do not count as read.
    last_load_expired_keys: u64,
    /// The start of the load on the wall clock, for INFO.
    loading_since: UnixMs,
    /// The start of the load on the monotonic clock, for `key-load-delay`.
    loading_from: Mono,
    delayed_load: Option<DelayedLoad>,
    /// The start has come as far as the data files.
    pub has_begun_loading: bool,
    /// The dataset has come from the append-only file.
    pub has_loaded_log: bool,
    /// A restart would find data, because this process has loaded a snapshot or an unused log, or has saved a snapshot.
    has_snapshot: bool,
    /// A full sync has replaced the dataset, and no snapshot has been saved since.
    has_unsaved_dataset: bool,
    /// The latest save has begun after the latest sync.
    saves_current_dataset: bool,
    /// The number of the latest snapshot to `dbfilename` that has ended, in the order of files.
    last_ended_snapshot: u64,
    set_aside: Option<SetAside>,
    /// A shutdown waits for the saves, so `rdb-key-save-delay` does not apply to them.
    pub is_ending: bool,
}

/// FLUSHALL and FUNCTION FLUSH, which empty the dataset when the append-only file is loaded.
const DROP_DATASET: &[u8] = b"*1\r\n$8\r\nFLUSHALL\r\n*2\r\n$8\r\nFUNCTION\r\n$5\r\nFLUSH\r\n";

/// How long automatic saves pause after a failure.
const RETRY_SECONDS: u64 = 5;

impl Persistence {
    pub fn new(engine: &Engine) -> Persistence {
        Persistence {
            log: AppendLog::new(&engine.config),
            import_log: ImportLog::new(engine),
            backup: Backup::new(&engine.config),
            backup_status: BackupStatus::default(),
            copies: Copies::default(),
            last_save_began: Mono(0),
            own_files: OwnFiles::new(engine),
            room: Room::default(),
            since_base: SinceBase::new(engine.data.now.mono),
            survey: None,
            log_loading: None,
            loading: None,
            saving: None,
            scheduled: false,
            last_save: engine.data.now.unix_ms(),
            last_attempt: engine.data.now.mono,
            last_save_ok: true,
            dirty_at_start: 0,
            last_save_seconds: None,
            saves: 0,
            failed_saves: 0,
            last_load_keys: 0,
            last_load_expired_keys: 0,
            loading_since: engine.data.now.unix_ms(),
            loading_from: engine.data.now.mono,
            delayed_load: None,
            has_begun_loading: false,
            has_loaded_log: false,
            has_snapshot: false,
            has_unsaved_dataset: false,
            saves_current_dataset: false,
            last_ended_snapshot: 0,
            set_aside: None,
            is_ending: false,
        }
    }

    pub fn start_loading_log(&mut self, engine: &mut Engine, effects: &mut Effects) {
        engine.data.loading = true;
        self.loading_from = engine.data.now.mono;
        self.log_loading = Some(Box::new(LogLoad::begin(engine, effects)));
    }

    /// The dataset of the append-only file is in memory already.
    pub fn resume_log(&mut self, engine: &mut Engine, effects: &mut Effects, aux: Aux) {
        let mut load = Box::new(LogLoad::begin(engine, effects));
        load.in_memory = Some(aux);
        self.log_loading = Some(load);
    }

    pub fn is_saving(&self) -> bool {
        self.saving.is_some()
    }

    /// Whether a BGSAVE or an automatic save is running. No client waits for these, so they can be aborted.
    pub fn is_saving_in_background(&self) -> bool {
        self.saving
            .as_ref()
            .is_some_and(|save| matches!(save.purpose, SaveFor::Background | SaveFor::ReceivedDataset))
    }

    /// Aborts a snapshot that only the import log or a full sync has asked for, so that SAVE and BGSAVE are
    /// not refused because of it. The client's snapshot serves them just as well.
    pub fn yield_to_client(&mut self, engine: &mut Engine, effects: &mut Effects) {
        if self
            .saving
            .as_ref()
            .is_some_and(|save| matches!(save.purpose, SaveFor::ImportLog | SaveFor::ReceivedDataset))
        {
            self.abort_snapshot(engine, effects);
        }
    }

    /// Starts a snapshot to `dbfilename`. The error is the text after `ERR `.
    pub fn start_saving(
        &mut self,
        engine: &mut Engine,
        effects: &mut Effects,
        mut aux: Aux,
        purpose: SaveFor,
    ) -> Result<(), String> {
        if self.is_saving() {
            return Err("Background save already in progress".to_string());
        }
        self.last_attempt = engine.data.now.mono;
        if engine.data.keyspace.snapshot_running() {
            return Err("A snapshot for a replica is in progress".to_string());
        }
        let is_last = purpose == SaveFor::Shutdown;
        self.reserve_for_snapshot(engine).inspect_err(|_| self.last_save_ok = false)?;
        if let Some(file) = self.import_log.snapshot_begins(engine, effects, is_last) {
            Mark::ImportLog.put(&mut aux, &file.mark());
            // The field tells a reader that this server wrote the commands after the snapshot.
            aux.dataset_id.get_or_insert_with(|| NO_DATASET_ID.to_owned());
        }
        // The mark makes a backup prefer the log to this snapshot. That would be wrong while the log still
        // waits for its base, because the manifest is then missing, or belongs to an abandoned log.
        if engine.config.appendonly && self.log.durable().is_some() {
            Mark::BesideLog.put(&mut aux, "yes");
        }
        // On a full disk, the log cannot say that it was given up. So the snapshot does.
        if let Some(sequence) = self.log.abandoned_sequence() {
            Mark::AfterLog.put(&mut aux, &sequence.to_string());
        }
        let place = self.own_files.next_snapshot(self.log.is_recording(), self.log.end());
        Mark::Place.put(&mut aux, &place.text());
        let target = SaveTarget {
            path: engine.config.dbfilename.clone(),
            as_commands: false,
            sync_often: engine.config.rdb_save_incremental_fsync,
        };
        let mut save = Save::begin(engine, effects, &aux, purpose, target)?;
        save.number = Some(place.number);
        if !self.log.has_secured(self.log.position()) {
            self.log.sync_soon();
            save.awaits_log = Some(self.log.position());
        }
        if self.log.has_files() {
            let last = LastSave {
                series: place.series,
                number: place.number,
                second: aux.created_s,
                is_final: is_last,
            };
            save.note = Some((LastSave::path(&engine.config), last.text(&engine.config).into()));
        }
        self.dirty_at_start = engine.data.dirty;
        self.saves_current_dataset = true;
        self.room.note_save_begun(engine);
        self.saving = Some(save);
        self.scheduled = false;
        Ok(())
    }

    /// Aborts a running save and a backup, for SHUTDOWN or a new dataset.
    pub fn abort_saving(&mut self, engine: &mut Engine, effects: &mut Effects) {
        if self.saving.as_ref().is_some_and(|save| save.purpose == SaveFor::LogBase) {
            // `abort_snapshot` would count the rewrite as failed, which would delay the next one.
            self.log.give_up_rewrite(effects);
        }
        self.abort_snapshot(engine, effects);
        if self.backup.is_recording() {
            self.backup.fail("the dataset is replaced, or the server ends", effects);
        }
    }

    /// Aborts the base of a backup that has failed.
    pub fn abort_needless_base(&mut self, engine: &mut Engine, effects: &mut Effects) {
        if self.saving.as_ref().is_some_and(|save| save.purpose == SaveFor::BackupBase)
            && !self.backup.is_recording()
        {
            self.abort_snapshot(engine, effects);
        }
    }

    /// Aborts a running save.
    pub fn abort_snapshot(&mut self, engine: &mut Engine, effects: &mut Effects) {
        let Some(save) = self.saving.take() else { return };
        effects.probe(Probe::SaveAborted);
        if save.purpose == SaveFor::LogBase {
            self.log.base_saved(Err("it was given up".to_owned()), effects, engine.data.now.mono);
        }
        if save.purpose == SaveFor::Copy {
            self.copies.snapshot_aborted();
        }
        save.abort(engine, effects);
    }

    /// Notes that a full sync has brought a dataset, and returns whether a snapshot of it is due.
    ///
    /// The dataset goes straight into memory, and save points count only later changes. Without this snapshot:
    ///
    /// 1. A new replica gets keys that its primary has had on disk for months.
    /// 2. The primary's machine is lost, and the replica is promoted.
    /// 3. The replica is killed before it reaches a save point, and restarts empty.
    pub fn dataset_received(&mut self, engine: &Engine) -> bool {
        self.has_unsaved_dataset = true;
        self.saves_current_dataset = false;
        self.wants_snapshot_after_sync(engine)
    }

    /// An append-only file gets a new base instead. A server without save points is not meant to write snapshots,
    /// but a plain one must not keep a snapshot of the data that it has replaced. Clusters and groups know whether
    /// their files are outdated.
    fn wants_snapshot_after_sync(&self, engine: &Engine) -> bool {
        let config = &engine.config;
        self.has_unsaved_dataset
            && !config.appendonly
            && (!config.save.is_empty()
                || is_plain(engine) && self.leaves_data()
                || config.imitates_sync_file())
    }

    /// Whether a restart would still find the data from before the last full sync or rewind.
    pub fn lacks_last_sync(&self, engine: &Engine) -> bool {
        if engine.config.appendonly { !self.log.is_settled() } else { self.wants_snapshot_after_sync(engine) }
    }

    /// Whether the last attempt to write the data files has failed.
    pub fn is_failing(&self, engine: &Engine) -> bool {
        if engine.config.appendonly { self.log.is_failing() } else { !self.last_save_ok }
    }

    /// Starts a save that the save points, a `BGSAVE SCHEDULE`, the import log or a full sync ask for.
    pub fn start_due_saves(
        &mut self,
        engine: &mut Engine,
        effects: &mut Effects,
        aux: impl FnOnce(&Engine) -> Aux,
    ) {
        if self.is_saving() || engine.data.loading {
            return;
        }
        let saves_to_log = engine.config.saves_to_log();
        // These requests replace an outdated snapshot, and the log has all that they are about.
        self.scheduled |=
            std::mem::take(&mut engine.snapshot_requested) && (!saves_to_log || self.has_snapshot_file());
        let since_save = engine.data.now.unix_ms().0.saturating_sub(self.last_save.0) / 1_000;
        let may_retry =
            self.last_save_ok || engine.data.now.mono.since(self.last_attempt).as_secs() > RETRY_SECONDS;
        let due = engine
            .config
            .reached_save_point(engine.data.dirty, since_save)
            .filter(|_| may_retry && !saves_to_log);
        if let Some(point) = due {
            effects.notice(format!("{} changes in {} seconds. Saving...", point.changes, point.seconds));
        }
        // While a failed save stops all writes, the changes that a save point waits for cannot come.
        let is_due = due.is_some() || !self.last_save_ok && engine.failed_save_stops_writes() && may_retry;
        if is_due {
            effects.signal_other_shards(&engine.config, &crate::effect::ShardSignal::SavePoint);
        }
        let purpose = if is_due || self.scheduled {
            SaveFor::Background
        } else if self.wants_snapshot_for_imports(engine) {
            SaveFor::ImportLog
        } else if self.wants_snapshot_after_sync(engine) && may_retry {
            SaveFor::ReceivedDataset
        } else {
            return;
        };
        let aux = aux(engine);
        if let Err(reason) = self.start_saving(engine, effects, aux, purpose) {
            effects.warning(format!("Can't save in background: {reason}"));
            self.scheduled = false;
        }
    }

    /// Whether `dbfilename` has a snapshot, as far as this process knows.
    pub fn has_snapshot_file(&self) -> bool {
        self.room.snapshot_bytes.is_some()
    }

    #[inline]
    pub fn next_slice(&self, engine: &Engine) -> Option<Mono> {
        let save = self.saving.as_ref()?;
        if self.has_log_caught_up(save) {
            Some(Mono(0))
        } else {
            save.next_slice(&engine.config, self.is_ending)
        }
    }

    pub fn write_slice(&mut self, engine: &mut Engine, effects: &mut Effects) {
        let has_log_caught_up = self.saving.as_ref().is_some_and(|save| self.has_log_caught_up(save));
        match &mut self.saving {
            Some(save) if has_log_caught_up => save.end_wait_for_log(effects),
            Some(save) => save.write_slice(engine, effects),
            None => {}
        }
        let snapshot = self.saving.as_ref().filter(|save| save.number.is_some() && !has_log_caught_up);
        if let Some(Err(reason)) =
            snapshot.map(Save::written_bytes).map(|bytes| self.check_snapshot_size(engine, bytes))
            && let Some(save) = &mut self.saving
        {
            save.lacks_room = true;
            save.fail(engine, effects, reason);
        }
    }

    fn has_log_caught_up(&self, save: &Save) -> bool {
        save.awaits_log.is_some_and(|position| self.log.has_secured(position))
    }

    /// The next time at which a log has to be synced or retried, or a delayed load ends.
    #[inline(always)]
    pub fn next_timeout(&self, engine: &Engine) -> Option<Mono> {
        let log = self.log.next_timeout(&engine.config, self.is_saving());
        if self.delayed_load.is_none() && !self.import_log.is_recording() {
            return log;
        }
        soonest([log, self.import_log.next_timeout(), self.next_delayed_load(engine)])
    }

    fn finish_saving(
        &mut self,
        engine: &mut Engine,
        effects: &mut Effects,
        save: Save,
        result: Result<(), String>,
    ) -> Option<Outcome> {
        if save.purpose == SaveFor::Copy {
            self.copies.written(effects, result, engine.data.now.mono);
            return None;
        }
        if result.is_ok() && save.purpose != SaveFor::SetAside {
            self.room.note_saved(save.written_bytes());
        }
        if save.purpose == SaveFor::LogBase {
            if result.is_ok() {
                self.since_base.note_base_saved();
            }
            let written = result.map(|()| save.written_bytes());
            self.log.base_saved(written, effects, engine.data.now.mono);
            return None;
        }
        if save.purpose == SaveFor::BackupBase {
            self.backup.base_saved(result, effects);
            return None;
        }
        if save.purpose == SaveFor::SetAside {
            self.dataset_set_aside(result, effects);
            return None;
        }
        let written = result.as_ref().map(|()| save.written_bytes()).map_err(String::as_str);
        self.import_log.snapshot_ended(written, engine, effects);
        self.has_snapshot |= result.is_ok();
        self.last_ended_snapshot = save.number.unwrap_or_default();
        self.last_save_ok = result.is_ok();
        self.failed_saves = if result.is_ok() { 0 } else { self.failed_saves + 1 };
        self.last_save_seconds = Some(engine.data.now.mono.since(save.started).as_secs());
        effects.probe(if result.is_ok() { Probe::SaveDone } else { Probe::SaveFailed });
        match &result {
            Ok(()) => {
                self.saves += 1;
                self.room.snapshot_bytes = Some(save.written_bytes());
                self.last_save_began = save.started;
                self.has_unsaved_dataset &= !self.saves_current_dataset;
                self.last_save = engine.data.now.unix_ms();
                count_as_saved(engine, self.dirty_at_start);
                effects.notice(match save.purpose {
                    SaveFor::Background => "Background saving terminated with success",
                    SaveFor::ImportLog => "DB saved on disk, because keys move to this node",
                    SaveFor::ReceivedDataset => "DB saved on disk after the full sync",
                    _ => "DB saved on disk",
                });
            }
            Err(reason) => {
                let directory = &engine.config.dir;
                let file = &engine.config.dbfilename;
                let path = match engine.config.shard {
                    Some(_) => format!("this shard's '{file}'"),
                    None => format!("'{directory}/{file}'"),
                };
                effects.warning(format!("Error saving DB on disk, to {path}: {reason}"));
            }
        }
        // The log has all writes, and the snapshot was given up so that they can go on.
        engine.node_status.snapshot_failed = result.is_err() && !save.lacks_room;
        Some(Outcome::Saved { purpose: save.purpose, result })
    }
}

/// The append-only file, beside the snapshots.
impl Persistence {
    /// Records writes in the append-only file. A snapshot that is being written may delay its syncs
    /// (`no-appendfsync-on-rewrite`).
    pub fn record(&mut self, engine: &Engine, effects: &mut Effects, recorded: &Recorded<'_>) {
        let saving = self.is_saving();
        self.log.record(recorded, engine, saving, effects);
        self.room.note_write(recorded.logged_bytes() as u64);
        self.import_log.record(recorded, effects, engine.data.now.mono);
        self.backup.record(recorded, effects);
    }

    /// Applies a new value of `appendonly`.
    pub fn set_log_wanted(&mut self, is_wanted: bool, effects: &mut Effects) {
        self.log.set_wanted(is_wanted, effects);
        // A restart prefers the log to a snapshot that was saved beside it, so imported keys need a new snapshot.
        if !is_wanted {
            self.import_log.end(effects);
        }
    }

    /// Notes in both logs that the replication offset has advanced without a logged write.
    pub fn note_position(&mut self, position: Option<Position>) {
        self.log.note_position(position);
        self.import_log.note_position(position);
    }

    /// Ends both logs, because another dataset has replaced the one that they describe.
    pub fn dataset_replaced(&mut self, effects: &mut Effects) {
        self.log.dataset_replaced(effects);
        self.import_log.end(effects);
    }

    /// Keeps a restart from bringing back a dataset that was deleted. The old log stays in force until a new
    /// base is published, so the deletion is appended to it first.
    pub fn dataset_dropped(&mut self, engine: &mut Engine, effects: &mut Effects) {
        let recorded = Recorded {
            stream: &[DROP_DATASET.into()],
            unlogged: &[],
            begins_in: None,
            ends_in: None,
            position: None,
        };
        self.record(engine, effects, &recorded);
        self.dataset_replaced(effects);
        engine.snapshot_requested = !engine.config.save.is_empty();
    }

    /// The position that the log has to reach before the output of this turn may be sent. `None` if the
    /// output need not wait.
    ///
    /// That is so if the output `shows_write`: it answers a write, or a read of a key that the log has yet to get. With
    /// `appendfsync always`, all output waits. Otherwise a client could see data that is then lost:
    ///
    /// 1. One client writes a key, and its reply waits for the sync.
    /// 2. Another client reads the new value.
    /// 3. The power fails before the sync has finished.
    pub fn shown_position(&self, engine: &Engine, shows_write: bool) -> Option<LogPosition> {
        let shows_log = shows_write || engine.config.appendfsync == AppendFsync::Always;
        (self.log.is_recording() && shows_log).then(|| self.log.position())
    }

    /// Tells the engine how far the log is written, so that it knows which reads have to wait for the rest.
    pub fn report_written(&self, engine: &mut Engine, effects: &Effects) {
        // A replica gets its data again after a crash, and a group shows only what a majority has logged.
        let is_only_copy = engine.data.role == Role::Primary && engine.node_status.group.is_none();
        // While appends fail, admission refuses such reads, and the others must not wait for a full disk.
        let reads_wait = is_only_copy && self.log.stuck_at().is_none();
        let written = effects.gate.log.short_of(self.log.position().0);
        engine.data.observer.unwritten.written_until(written.filter(|_| reads_wait));
    }

    /// Starts or schedules a rewrite for BGREWRITEAOF, and returns the command's reply.
    pub fn rewrite_log(
        &mut self,
        engine: &Engine,
        effects: &mut Effects,
    ) -> Result<&'static str, &'static str> {
        if self.log.is_rewriting() {
            return Err("ERR Background append only file rewriting already in progress");
        }
        if self.log.is_busy() || self.is_saving() || engine.data.keyspace.snapshot_running() {
            self.log.scheduled = true;
            return Ok("Background append only file rewriting scheduled");
        }
        self.log.begin_rewrite(&engine.config, effects, engine.data.now.mono);
        Ok("Background append only file rewriting started")
    }

    /// Whether a rewrite or a backup waits only for the snapshot cursor.
    pub fn wants_base(&mut self, engine: &Engine) -> bool {
        !self.is_saving() && (self.log.wants_cursor() || self.backup.wants_cursor() && !engine.data.loading)
    }

    /// Starts to save the base for which a rewrite or a backup waits. The rewrite goes first.
    pub fn begin_base(
        &mut self,
        engine: &mut Engine,
        effects: &mut Effects,
        aux: impl FnOnce(&Engine) -> Aux,
    ) {
        if !self.wants_base(engine) {
            return;
        }
        // A write that is not recorded yet would be in both the base and the increment, and be applied twice.
        assert!(engine.data.propagation.is_empty(), "what was done is in the history");
        let mut aux = Aux { aof_base: true, ..aux(engine) };
        let (purpose, target) = if self.log.wants_cursor() {
            // The field tells a reader that this server wrote the commands after the base.
            aux.dataset_id.get_or_insert_with(|| NO_DATASET_ID.to_owned());
            Mark::Place.put(&mut aux, &self.own_files.next_base(self.log.is_recording()).text());
            // A restart will prefer this base to the last snapshot, and so will not read its import log.
            self.import_log.end(effects);
            self.since_base.note_base_begun(engine);
            self.room.note_base_begun();
            (SaveFor::LogBase, self.log.switch(&engine.config, Stamp::of(engine), engine.data.now.mono))
        } else {
            // A restored dataset begins a history of its own.
            aux.replication = None;
            aux.dataset_id = None;
            aux.attachments.group_records.clear();
            aux.attachments.slot_migrations.retain(|line| !Mark::is_mark(line));
            (SaveFor::BackupBase, self.backup.begin_base(engine, effects))
        };
        // The new increment cannot rely on a SELECT in the previous file.
        engine.data.propagation.force_select();
        self.room.note_save_begun(engine);
        self.saving = Some(Save::begin(engine, effects, &aux, purpose, target).expect("the cursor is free"));
    }

    /// Starts the due disk operations of the logs and the backup. Also tells the engine whether writes have
    /// to be recorded, and whether they have to be refused.
    pub fn poll_log(&mut self, engine: &mut Engine, effects: &mut Effects) {
        self.abort_needless_base(engine, effects);
        self.backup.expire(engine, effects);
        self.log.clean_up(&engine.config, effects);
        self.log.release_shipped(self.backup_status.followed_until, engine, effects);
        self.log.note_time(engine);
        self.import_log.flush(effects, engine.data.now.mono);
        engine.data.propagation.feeds_aof =
            self.log.is_recording() || self.import_log.is_recording() || self.backup.is_recording();
        let saving = self.is_saving();
        self.log.flush(&engine.config, saving, effects, engine.data.now.mono);
        self.log.publish_saved_base(effects);
        // A load may still move the log's files.
        if self.log_loading.is_none() {
            self.log.check_names(effects, engine.data.now.mono);
        }
        self.review_room(engine, effects);
        self.log.report_unlogged(engine);
        engine.data.observer.unwritten.set_enabled(self.log.is_recording());
        self.report_written(engine, effects);
        if self.log.write_error() != engine.node_status.aof_write_error.as_deref() {
            engine.node_status.aof_write_error = self.log.write_error().map(str::to_owned);
        }
    }

    /// Updates the statistics after a load. Replayed commands do not count as unsaved changes.
    fn note_loaded(&mut self, engine: &mut Engine, effects: &mut Effects, loaded: &Loaded) {
        warn_of_skipped_modules(effects, &loaded.aux);
        self.last_load_keys = loaded.keys;
        self.last_load_expired_keys = loaded.expired_keys;
        count_as_saved(engine, engine.data.dirty);
    }
}

/// Moves changes from the count of unsaved ones to that of saved ones.
fn count_as_saved(engine: &mut Engine, changes: u64) {
    let changes = changes.min(engine.data.dirty);
    engine.data.dirty -= changes;
    engine.node_status.saved_changes += changes;
}

/// Warns about data of modules that was not loaded.
pub(crate) fn warn_of_skipped_modules(effects: &mut Effects, aux: &Aux) {
    if !aux.skipped.is_empty() {
        let what = aux.skipped.join(", ");
        effects.warning(format!("The dataset was loaded without what it holds for modules: {what}"));
    }
}

impl Persistence {
    /// Passes a finished disk operation to the part that owns its ticket.
    pub fn disk_done(
        &mut self,
        engine: &mut Engine,
        effects: &mut Effects,
        done: DiskDone,
    ) -> Option<Outcome> {
        if let Some(survey) = self.survey.as_mut().filter(|survey| survey.owns(done.ticket)) {
            let result = survey.advance(&engine.config, effects, done)?;
            let Survey { found, names, .. } = self.survey.take()?;
            if let Err(reason) = result {
                effects.fatal(format!("{reason}. The files are left as they are. Exiting."));
                return Some(Outcome::LoadFailed);
            }
            self.copies.note_names(&names);
            self.room.snapshot_bytes = found.snapshot.as_ref().map(|(_, identity)| identity.len);
            return Some(Outcome::Surveyed(Box::new(found)));
        }
        if let Some(mut load) = self.log_loading.take_if(|load| load.owns(done.ticket)) {
            let step = load.advance(engine, &mut self.log, effects, done);
            return self.log_load_advanced(engine, effects, load, step);
        }
        if let Some(load) = self.loading.as_mut().filter(|load| load.owns(done.ticket)) {
            let outcome = load.advance(engine, effects, done)?;
            let load = self.loading.take()?;
            self.has_snapshot |= !matches!(outcome, Outcome::Loaded(None));
            if let Outcome::HasImportLog(first) = outcome {
                // The log's loader reads the snapshot again, so the keys that were read so far have to go.
                engine.drop_dataset();
                self.import_log.note_loaded();
                self.log_loading = Some(Box::new(LogLoad::begin_with_import_log(engine, effects, first)));
                return None;
            }
            if let Outcome::Loaded(Some(loaded)) = &outcome {
                self.note_loaded(engine, effects, loaded);
                let file_bytes = self.room.snapshot_bytes.unwrap_or(0);
                self.room.note_loaded(engine, file_bytes, file_bytes);
                let deferred = load.deferred_expiries(&engine.data.keyspace);
                self.last_load_keys -= deferred;
                self.last_load_expired_keys += deferred;
            }
            return Some(outcome);
        }
        if self.room.owns(done.ticket) {
            self.room_measured(engine, effects, &done);
            return None;
        }
        if self.copies.owns(done.ticket) {
            let needed_bytes = match self.copies.is_of_dataset() {
                true => self.needed_bytes(engine),
                false => self.room.copy_size(engine).least,
            };
            self.copies.disk_done(effects, done, needed_bytes, engine.data.now.mono);
            return None;
        }
        if self.import_log.owns(done.ticket) {
            self.import_log.disk_done(engine, effects, done);
            return None;
        }
        if self.backup.owns(done.ticket) {
            self.backup.disk_done(engine, effects, done);
            return None;
        }
        if self.log.owns(done.ticket) {
            let saving = self.is_saving();
            let now = engine.data.now.mono;
            if engine.config.latency_monitor_threshold_ms != 0 {
                for (event, began) in self.log.delays(&engine.config, saving, done.ticket) {
                    engine.latency_monitor.record_delay(event, now.since(began), &engine.data);
                }
            }
            if let Err(reason) = self.log.disk_done(&engine.config, saving, effects, done, engine.data.now) {
                effects.fatal(reason);
            }
            // The log gives up its rewrite when it loses its files.
            if self.saving.as_ref().is_some_and(|save| save.purpose == SaveFor::LogBase)
                && self.log.is_lost()
                && !self.log.is_rewriting()
            {
                self.abort_snapshot(engine, effects);
            }
            return None;
        }
        let save = self.saving.as_mut().filter(|save| save.owns(done.ticket))?;
        let result = save.advance(engine, &mut self.own_files, effects, done)?;
        let save = self.saving.take().expect("looked at a line above");
        self.finish_saving(engine, effects, save, result)
    }

    /// Continues a load after the node has executed the commands of [`Outcome::LogCommands`].
    pub fn log_commands_executed(
        &mut self,
        engine: &mut Engine,
        effects: &mut Effects,
        mut load: Box<LogLoad>,
        result: Result<(), Replayed>,
    ) -> Option<Outcome> {
        let step = load.commands_executed(effects, result).map(LoadStep::Ended);
        self.log_load_advanced(engine, effects, load, step)
    }

    /// Acts on a step of the log's loader.
    fn log_load_advanced(
        &mut self,
        engine: &mut Engine,
        effects: &mut Effects,
        load: Box<LogLoad>,
        step: Option<LoadStep>,
    ) -> Option<Outcome> {
        match step {
            None => {
                self.log_loading = Some(load);
                None
            }
            Some(LoadStep::ExecuteCommands) => Some(Outcome::LogCommands(load)),
            Some(LoadStep::Ended(LogLoaded::Complete(loaded))) => {
                // The loader also reads `preload-file` and import logs, which are never published as the log.
                self.has_loaded_log = self.log.is_published();
                self.note_loaded(engine, effects, &loaded);
                self.room.note_loaded(engine, load.base_bytes(), load.progress().1);
                self.since_base.note_replay(load.replay_time(engine));
                Some(Outcome::Loaded(Some(Box::new(loaded))))
            }
            Some(LoadStep::Ended(LogLoaded::NoLog)) => {
                // Without the fallback to the snapshot, switching `appendonly` on between two starts would
                // lose the dataset.
                self.log.begin_first_log();
                self.loading = Some(Load::begin(engine, effects));
                None
            }
            Some(LoadStep::Ended(LogLoaded::Failed)) => Some(Outcome::LoadFailed),
        }
    }
}
