//! The dataset on its way to replicas. It is encoded in slices, at the pace of the slowest replica that
//! receives it, so that only a window of it is in memory.
//!
//! It is sent straight from the snapshot cursor. For replicas that need its length first, and with
//! `repl-diskless-sync no`, it goes through a file (`snapshot_file`). There is one cursor: while a save uses
//! it, replicas wait, and their connections are kept alive.

use bytes::Bytes;
use rand_core::Rng;
use squall_clock::Mono;
use squall_commands::{ClientId, Engine};
use squall_replication::{DatasetFormat, EofMark, Framing, ReplId, ReplicaKey, WantedDataset};
use squall_store::{Keyspace, SnapshotOptions, SnapshotState};

use super::Replication;
use super::snapshot_file::{FileProgress, SnapshotFile};
use super::sync_compression::Stretch;
use crate::effect::{DiskDone, DiskTicket, Effects};
use crate::persistence::test_delays;
use crate::{slice, snapshot};

/// The cursor waits while more than this waits in the output of a replica.
pub(super) const WINDOW_BYTES: usize = 1024 * 1024;

pub(super) struct FullSync {
    source: Source,
    format: DatasetFormat,
    started: Mono,
    keys: u64,
    /// `None` if `rdbcompression` decides alone, and for a dataset that goes through a file.
    stretch: Option<Stretch>,
}

enum Source {
    /// Sent while it is encoded.
    Cursor,
    /// A dataset without keys, for a replica that asked only for functions.
    EmptyKeyspace(Box<Keyspace>),
    /// The keyspace's snapshot, through a file.
    File(SnapshotFile),
}

impl FullSync {
    /// The earliest time of the next slice. Tests slow a transfer down with `rdb-key-save-delay`.
    fn not_before(&self, engine: &Engine) -> Mono {
        let keys = match self.source {
            // Newlines cannot keep this connection alive, so its replica would give up during one long wait.
            Source::Cursor => engine.data.keyspace.snapshot_written_keys(),
            Source::File(_) | Source::EmptyKeyspace(_) => self.keys,
        };
        test_delays::not_before(self.started, keys, engine.config.rdb_key_save_delay_us)
    }

    pub fn owns(&self, ticket: DiskTicket) -> bool {
        matches!(&self.source, Source::File(spool) if spool.owns(ticket))
    }
}

impl Replication {
    /// When the next slice of a full synchronisation is due. `is_queued` tells whether the replicas are
    /// already in the queue for the snapshot cursor.
    #[inline]
    pub fn next_full_sync_slice(&self, engine: &Engine, is_queued: impl Fn() -> bool) -> Option<Mono> {
        let now = engine.data.now.mono;
        let Some(sync) = &self.full_sync else {
            return (self.wanted_dataset(engine)?.without_keys || !is_queued()).then_some(now);
        };
        // All receivers are gone. The next slice aborts the transfer, which frees the cursor.
        if !self.primary.is_transferring() {
            return Some(now);
        }
        let window_is_open = self.window_is_open(engine);
        let wants_slice = match &sync.source {
            Source::File(spool) => spool.wants_slice(window_is_open),
            _ => window_is_open,
        };
        wants_slice.then(|| sync.not_before(engine).max(now))
    }

    /// Does one slice of a full synchronisation, or aborts one that has no receiver left. Returns true if a
    /// new one has to queue for the snapshot cursor.
    pub fn advance_full_sync(&mut self, engine: &mut Engine, effects: &mut Effects) -> bool {
        let needs_keys = self.wanted_dataset(engine).is_some_and(|wanted| !wanted.without_keys);
        let mut sent_bytes = 0;
        let format = self.full_sync.as_ref().map(|sync| sync.format).unwrap_or_default();
        match self.full_sync.as_mut().map(|sync| &mut sync.source) {
            None if needs_keys => return true,
            None => self.begin_full_sync(engine, effects),
            Some(_) if !self.primary.is_transferring() => self.abort_full_sync(engine, effects),
            Some(Source::File(spool)) => {
                let reads_keys = spool.uses_cursor();
                spool.advance(engine, effects);
                if reads_keys && self.abort_unreadable_transfer(engine, format) {
                    self.abort_full_sync(engine, effects);
                }
            }
            Some(source) => {
                let reads_keys = matches!(source, Source::Cursor);
                let keyspace = match source {
                    Source::EmptyKeyspace(keyspace) => &mut **keyspace,
                    _ => &mut engine.data.keyspace,
                };
                let (pieces, state) = match engine.config.rdb_key_save_delay_us {
                    0 => keyspace.take_snapshot_slice(slice::BYTES),
                    _ => keyspace.take_smallest_snapshot_slice(),
                };
                if reads_keys && self.abort_unreadable_transfer(engine, format) {
                    self.abort_full_sync(engine, effects);
                } else {
                    sent_bytes = pieces.iter().map(Bytes::len).sum();
                    self.send_slice(pieces, state, engine.data.now.mono);
                }
            }
        }
        self.serve(engine, effects);
        self.review_compression(engine, sent_bytes);
        false
    }

    fn review_compression(&mut self, engine: &mut Engine, sent_bytes: usize) {
        let has_to_wait = !self.window_is_open(engine);
        let stretch = self.full_sync.as_mut().and_then(|sync| sync.stretch.as_mut());
        if let Some(compresses) = stretch.and_then(|it| it.add(sent_bytes, has_to_wait, engine.data.now.mono))
        {
            engine.data.keyspace.set_snapshot_compression(compresses);
        }
    }

    fn send_slice(&mut self, pieces: Vec<Bytes>, state: SnapshotState, now: Mono) {
        for piece in pieces {
            self.primary.send_dataset_bytes(piece);
        }
        if state == SnapshotState::Done {
            self.primary.finish_transfer(now);
            self.full_sync = None;
        }
    }

    pub(super) fn full_sync_disk_done(
        &mut self,
        engine: &mut Engine,
        effects: &mut Effects,
        done: &DiskDone,
    ) {
        if !self.primary.is_transferring() {
            // All replicas that waited for the file are gone.
            return self.abort_full_sync(engine, effects);
        }
        let Some(FullSync { source: Source::File(spool), .. }) = &mut self.full_sync else { return };
        match spool.disk_done(effects, done) {
            FileProgress::Nothing => {}
            FileProgress::Complete { length_bytes } => self.primary.send_length_header(length_bytes),
            FileProgress::Bytes { bytes, is_last } => {
                self.primary.send_dataset_bytes(bytes);
                if is_last {
                    self.primary.finish_transfer(engine.data.now.mono);
                    self.full_sync = None;
                }
            }
            FileProgress::Failed(reason) => {
                self.primary.abort_transfer(&format!("the dataset could not be written: {reason}"));
                self.abort_full_sync(engine, effects);
            }
        }
    }

    /// Aborts a full synchronisation: the snapshot cursor is needed, or the dataset is replaced.
    pub fn abort_transfers(&mut self, engine: &mut Engine, effects: &mut Effects) {
        self.end_gift(engine, effects);
        if self.full_sync.is_some() {
            self.primary.abort_transfer("the full synchronisation was given up");
            self.abort_full_sync(engine, effects);
            self.serve(engine, effects);
        }
    }

    /// The dataset that replicas wait for, if its transfer may begin now. A dataset has to match an offset,
    /// which it does not while it is loaded or while a script is half done.
    #[inline]
    fn wanted_dataset(&self, engine: &Engine) -> Option<WantedDataset> {
        let wanted = self.primary.snapshot_wanted(engine.data.now.mono)?;
        let may_begin = self.full_sync.is_none()
            && !self.role.lacks_stream()
            && !engine.data.loading
            && !engine.scripts.is_suspended();
        may_begin.then_some(wanted)
    }

    /// Begins the transfer that replicas wait for. If they want keys, the snapshot cursor has to be free.
    pub fn begin_full_sync(&mut self, engine: &mut Engine, effects: &mut Effects) {
        let Some(wanted) = self.wanted_dataset(engine) else { return };
        // A write that is in the dataset but not yet in the stream would follow the announced offset, and the
        // replica would apply it a second time.
        assert!(engine.data.propagation.is_empty(), "what was done is in the history");
        let aux = self.snapshot_aux(engine);
        let dialect = self.foreign.dialect_of(engine, wanted.format);
        let options = SnapshotOptions { dialect, ..snapshot::options(engine) };
        let source = match wanted {
            WantedDataset { without_keys: true, .. } => {
                let mut keyspace = engine.data.create_keyspace();
                keyspace.begin_snapshot(options, &aux).expect("it is a new keyspace");
                Source::EmptyKeyspace(Box::new(keyspace))
            }
            WantedDataset { framing: form, .. } => {
                engine.data.keyspace.begin_snapshot(options, &aux).expect("the cursor is free");
                match form {
                    Framing::UntilMark => Source::Cursor,
                    Framing::WithLength => Source::File(SnapshotFile::begin(effects)),
                }
            }
        };
        let dataset_bytes = engine.data.keyspace.memory_bytes() as u64;
        self.primary.begin_transfer(wanted, dataset_bytes, engine.data.now.mono);
        if wanted.framing == Framing::UntilMark {
            let mut mark = [0; 20];
            engine.data.rng.fill_bytes(&mut mark);
            self.primary.send_eof_header(EofMark(ReplId::from_random(mark)));
        }
        // Replicas that start with this dataset have no database selected.
        engine.data.propagation.force_select();
        let keys = if wanted.without_keys { 0 } else { engine.data.keyspace.len() as u64 };
        let (config, started) = (&engine.config, engine.data.now.mono);
        let is_left_open = options.compress && !config.names("rdbcompression") && config.imitated.is_none();
        let stretch = (is_left_open && matches!(source, Source::Cursor)).then(|| Stretch::new(started));
        self.full_sync = Some(FullSync { source, format: wanted.format, started, keys, stretch });
        self.serve(engine, effects);
    }

    pub(super) fn abort_full_sync(&mut self, engine: &mut Engine, effects: &mut Effects) {
        match self.full_sync.take().map(|sync| sync.source) {
            Some(Source::Cursor) => snapshot::abort(engine),
            Some(Source::File(spool)) => {
                if spool.uses_cursor() {
                    snapshot::abort(engine);
                }
                spool.remove(effects);
            }
            Some(Source::EmptyKeyspace(_)) | None => {}
        }
    }

    /// Whether the output of every receiving replica has room for another slice.
    fn window_is_open(&self, engine: &Engine) -> bool {
        let has_room = |key: ReplicaKey| {
            engine.clients.get(ClientId(key.0)).is_some_and(|client| client.output.len() < WINDOW_BYTES)
        };
        self.primary.receiving_replicas().all(has_room)
    }
}
