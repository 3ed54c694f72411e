//! The budget of the disk. A log takes room for its base, for the next base, and for the writes between the two. The
//! server keeps the room for the next base free, because only a rewrite makes the log smaller. Otherwise:
//!
//! 1. Clients overwrite the same keys until the log has filled the disk.
//! 2. The rewrite that would free most of it has no room, and the server refuses writes for good.
//!
//! Three rules keep that room. A rewrite begins before it is gone (`rewrite_causes`). Writes wait if they would take it
//! while a base or a snapshot is being written. And no file that is only kept may have it (`copies`,
//! `aof::cleanup`).
//!
//! The free space is measured now and then, and the log's writes since then are subtracted from it.

use squall_clock::{Mono, Nanos};
use squall_commands::Engine;
use squall_commands::administration::info::InfoFields;
use squall_commands::node_status::GroupService;

use super::Persistence;
use crate::effect::{DiskDone, DiskOp, DiskOwner, DiskQueue, DiskResult, DiskTicket, Effects};

pub(crate) const NO_ROOM_FOR_SNAPSHOT: &str =
    "the snapshot would leave no room on the disk to rewrite the append-only file";

/// How often the free space is measured, which other programs change too.
const PERIOD: Nanos = Nanos::from_secs(5);
/// The period while the disk has less than twice what the server needs.
const SHORT_PERIOD: Nanos = Nanos::from_secs(1);
/// The period while the log grows by more than `MARGIN_BYTES` in it.
const BUSY_PERIOD: Nanos = Nanos::from_millis(100);
/// Room for manifests, for partly filled blocks, and for the expiries and evictions that no hold stops.
const MARGIN_BYTES: u64 = 64 << 10;
/// No mere estimate of a copy's size takes this last fraction of the free space from writes.
const WRITES_SHARE: u64 = 8;
/// A rewrite for the sake of room has to free this much.
const GAIN_BYTES_MIN: u64 = 4 << 10;
/// The most that may wait for the disk of a group's primary. Its replies do not wait for that disk, so faster replicas
/// would otherwise let the writes pile up in its memory.
const BEHIND_BYTES_MAX: u64 = 8 << 20;

#[derive(Default)]
pub(super) struct Room {
    measured: Option<Measurement>,
    /// The running measurement, and how many bytes the log had appended when it was asked for.
    asked: Option<(DiskTicket, u64)>,
    next_measurement: Mono,
    /// The free bytes when a base or a snapshot began. They count until the disk has been measured after its end.
    free_before_copy: Option<u64>,
    /// By how much the running snapshot exceeds the one that it will replace.
    promised_bytes: u64,
    /// The size of the snapshot in `dbfilename`, if there is one.
    pub snapshot_bytes: Option<u64>,
    /// The most that one flush has logged, before the last base and since. A write's size shows only when it has run, so
    /// there has to be room for one more of that size.
    largest_write_bytes: [u64; 2],
    sample: Sample,
    /// The dataset's memory when the running save began.
    saving_memory_bytes: u64,
}

#[derive(Clone, Copy)]
struct Measurement {
    at: Mono,
    free_bytes: u64,
    appended_bytes: u64,
}

/// The size of the dataset in a file and in memory, at one moment.
#[derive(Clone, Copy, Default)]
struct Sample {
    file_bytes: u64,
    memory_bytes: u64,
}

/// Estimates of the size of the next base or snapshot.
#[derive(Clone, Copy)]
pub(super) struct CopySize {
    /// If the data that is new since the sample takes no room at all.
    pub least: u64,
    /// If the new data takes as much as in memory.
    pub likely: u64,
    /// If all data does, as when values that compress have been replaced by ones that do not.
    most: u64,
}

pub(super) fn memory_bytes(engine: &Engine) -> u64 {
    (engine.data.keyspace.memory_bytes() + engine.site_bytes()) as u64
}

/// Asks for the free space. In the queue of snapshots, the answer counts no part of one that begins later.
pub(super) fn measure(effects: &mut Effects) -> DiskTicket {
    effects.disk(DiskOwner::Snapshot, DiskQueue::Snapshot, DiskOp::FreeSpace { path: ".".to_owned() })
}

fn scaled(bytes: u64, numerator: u64, denominator: u64) -> u64 {
    if numerator >= denominator {
        return bytes;
    }
    (u128::from(bytes) * u128::from(numerator) / u128::from(denominator)) as u64
}

impl Room {
    pub fn owns(&self, ticket: DiskTicket) -> bool {
        self.asked.is_some_and(|(own, _)| own == ticket)
    }

    pub fn copy_size(&self, engine: &Engine) -> CopySize {
        let memory_bytes = memory_bytes(engine);
        let least = scaled(self.sample.file_bytes, memory_bytes, self.sample.memory_bytes);
        let likely = least + memory_bytes.saturating_sub(self.sample.memory_bytes);
        CopySize { least, likely, most: likely.max(memory_bytes) }
    }

    /// Notes that the dataset has been loaded from `total_bytes`, of which `base_bytes` were a snapshot or a base.
    pub fn note_loaded(&mut self, engine: &Engine, base_bytes: u64, total_bytes: u64) {
        let memory_bytes = memory_bytes(engine);
        self.sample = Sample {
            // The commands after the base may have deleted most of it.
            file_bytes: base_bytes.min(memory_bytes),
            memory_bytes: scaled(memory_bytes, base_bytes, total_bytes),
        };
    }

    #[inline]
    pub fn note_write(&mut self, bytes: u64) {
        self.largest_write_bytes[1] = self.largest_write_bytes[1].max(bytes);
    }

    pub fn note_base_begun(&mut self) {
        self.largest_write_bytes = [self.largest_write_bytes[1], 0];
    }

    /// How much of the free space writes must leave, for a copy of this size and for the write that runs last.
    fn reserve(&self, size: CopySize, free_bytes: u64) -> u64 {
        let estimate =
            size.most.min(free_bytes.midpoint(size.likely)).min(free_bytes - free_bytes / WRITES_SHARE);
        let [earlier, latest] = self.largest_write_bytes;
        estimate.max(size.least) + MARGIN_BYTES + earlier.max(latest)
    }

    pub fn note_save_begun(&mut self, engine: &Engine) {
        self.saving_memory_bytes = memory_bytes(engine);
    }

    pub fn note_saved(&mut self, file_bytes: u64) {
        self.sample = Sample { file_bytes, memory_bytes: self.saving_memory_bytes };
    }

    /// Some file systems report the room of removed files only after a while. A figure that is too low for a base would
    /// prevent rewrites, so it is renewed before the log has used much of it.
    #[inline]
    fn is_measurement_due(&self, appended_bytes: u64, now: Mono) -> bool {
        let is_used = |last: Measurement| {
            let bytes = appended_bytes.saturating_sub(last.appended_bytes);
            bytes > last.free_bytes / WRITES_SHARE
                || bytes > MARGIN_BYTES && now.since(last.at) >= BUSY_PERIOD
        };
        self.next_measurement <= now || self.measured.is_some_and(is_used)
    }

    pub fn measure_soon(&mut self) {
        self.next_measurement = Mono::default();
    }
}

impl Persistence {
    /// The bytes that this server may still fill. The shards of one process share the disk evenly.
    #[inline]
    fn free_bytes(&self, engine: &Engine) -> Option<u64> {
        let Measurement { free_bytes, appended_bytes, .. } = self.room.measured?;
        let share = engine.config.shard.map_or(free_bytes, |shard| free_bytes / u64::from(shard.count));
        Some(share.saturating_sub(
            (self.log.appended_bytes() + self.log.waiting_bytes()).saturating_sub(appended_bytes)
                + self.room.promised_bytes,
        ))
    }

    /// The free space that keeps the server going under any load: with a log, what the log lacks to three times the data.
    pub(super) fn needed_bytes(&self, engine: &Engine) -> u64 {
        let copy_bytes = self.room.copy_size(engine).likely;
        if !engine.config.appendonly {
            return copy_bytes;
        }
        (3 * copy_bytes).saturating_sub(self.log.current_bytes()).max(copy_bytes)
    }

    /// Whether a base may fit. One that cannot would fill the disk, and make the log's appends fail.
    pub(super) fn has_room_for_base(&self, engine: &Engine) -> bool {
        self.free_bytes(engine).is_none_or(|free| free >= self.room.copy_size(engine).least)
    }

    /// Whether a rewrite would free as much as writes may still take. The writes during the rewrite then get as much room
    /// as those before it have had.
    #[inline]
    pub fn is_short_of_room(&self, engine: &Engine) -> bool {
        let log_bytes = self.log.current_bytes() + self.log.waiting_bytes();
        let Some(free) = self.free_bytes(engine).filter(|free| log_bytes >= free / WRITES_SHARE) else {
            return false;
        };
        let size = self.room.copy_size(engine);
        let gain = log_bytes.saturating_sub(size.likely);
        gain >= free.saturating_sub(self.room.reserve(size, free)).max(GAIN_BYTES_MIN)
    }

    /// Sets room aside for a snapshot to `dbfilename`, unless it is known to leave none for the log's next base.
    pub(super) fn reserve_for_snapshot(&mut self, engine: &Engine) -> Result<(), String> {
        let size = self.room.copy_size(engine);
        self.room.promised_bytes = 0;
        self.check_snapshot_size(engine, size.least)?;
        let growth = size.likely.saturating_sub(self.room.snapshot_bytes.unwrap_or(0));
        self.room.promised_bytes = growth.min(self.free_bytes(engine).unwrap_or(0) / 2);
        Ok(())
    }

    /// Checks that a snapshot of this size leaves room for a base, which will be as large. Its size is certain only at
    /// its end, so this is repeated while it is written.
    pub(super) fn check_snapshot_size(&mut self, engine: &Engine, bytes: u64) -> Result<(), String> {
        // A snapshot may be the only way to keep what a failing log lacks.
        let has_log = self.log.is_recording() && !self.log.is_failing();
        let Some(free) = self.free_bytes(engine).filter(|_| has_log) else { return Ok(()) };
        let growth = bytes.saturating_sub(self.room.snapshot_bytes.unwrap_or(0));
        if free.saturating_add(self.room.promised_bytes) >= bytes + growth {
            return Ok(());
        }
        self.room.measure_soon();
        // That may make room for the next attempt.
        let is_reducible = self.log.current_bytes() >= self.room.copy_size(engine).likely + GAIN_BYTES_MIN;
        self.log.scheduled |= is_reducible && self.may_renew_base(engine);
        Err(NO_ROOM_FOR_SNAPSHOT.to_owned())
    }

    /// Measures the free space if that is due. A temporary file would count twice, so nothing is measured beside one.
    pub(super) fn review_room(&mut self, engine: &mut Engine, effects: &mut Effects) {
        if self.is_copying() {
            self.room.measure_soon();
        } else if self.room.is_measurement_due(self.log.appended_bytes(), engine.data.now.mono)
            && self.room.asked.is_none()
            && self.has_begun_loading
            && !engine.data.loading
            && engine.config.imitated.is_none()
            && self.keeps_files(engine)
        {
            let ticket = measure(effects);
            self.room.asked = Some((ticket, self.log.appended_bytes()));
        }
        self.decide_on_writes(engine);
    }

    pub(super) fn room_measured(&mut self, engine: &Engine, effects: &mut Effects, done: &DiskDone) {
        let (_, appended_bytes) = self.room.asked.take().expect("the ticket is owned");
        self.room.free_before_copy = None;
        if !self.is_saving() {
            self.room.promised_bytes = 0;
        }
        self.room.measured = match done.result {
            Ok(DiskResult::Len(free_bytes)) => {
                Some(Measurement { at: engine.data.now.mono, free_bytes, appended_bytes })
            }
            _ => None,
        };
        let free = self.free_bytes(engine).unwrap_or(u64::MAX);
        let needed = self.needed_bytes(engine);
        let period = if free / 2 < needed + MARGIN_BYTES { SHORT_PERIOD } else { PERIOD };
        self.room.next_measurement = engine.data.now.mono + period;
        // A backup can usually fetch its increments within seconds, so they go only when the next base is at stake.
        let is_base_at_stake = free / 5 * 4 < self.room.copy_size(engine).likely + MARGIN_BYTES;
        if free < needed && self.copies.remove_oldest_dataset(effects)
            || is_base_at_stake && self.log.give_up_history(&engine.config, effects)
        {
            self.room.measure_soon();
        }
    }

    fn is_copying(&self) -> bool {
        self.log.is_busy() || self.is_saving()
    }

    /// Holds writes back while they would take the room of a copy that is being written, or while the log of a group's
    /// primary is far behind.
    #[inline]
    pub fn decide_on_writes(&mut self, engine: &mut Engine) {
        if self.room.free_before_copy.is_none() && self.is_copying() {
            self.room.free_before_copy = self.free_bytes(engine);
        }
        // A log that cannot be written refuses writes, which tells clients more than a wait. So does a stalled primary.
        let takes_writes = || self.log.is_recording() && self.log.stuck_at().is_none();
        let is_behind = matches!(engine.node_status.group, Some(GroupService::Serves))
            && self.log.waiting_bytes() > BEHIND_BYTES_MAX;
        let lacks_room = self.room.free_before_copy.is_some_and(|before| {
            let is_used_up = |free| free <= self.room.reserve(self.room.copy_size(engine), before);
            self.free_bytes(engine).is_some_and(is_used_up)
        });
        engine.data.write_holds.by_room = (is_behind || lacks_room) && takes_writes();
    }

    pub(super) fn info_of_room(&self, engine: &Engine, fields: &mut InfoFields<'_>) {
        let has_limit = self.room.measured.is_some_and(|measured| measured.free_bytes != u64::MAX);
        if let Some(free) = self.free_bytes(engine).filter(|_| has_limit && self.keeps_files(engine)) {
            fields.add("squall_disk_free_bytes", free);
            fields.add("squall_disk_needed_bytes", self.needed_bytes(engine));
        }
    }
}
