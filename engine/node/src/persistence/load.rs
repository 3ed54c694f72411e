//! Loads `dbfilename` at start, in chunks. Clients get `-LOADING` in the meantime. If the file exists and
//! cannot be read, the process exits, because serving without it would lose the dataset.

use std::io::ErrorKind;

use bytes::BytesMut;
use squall_clock::{Mono, Nanos};
use squall_commands::{Engine, access_clock};
use squall_store::rdb::{LoadOptions, Loader, Loading};
use squall_store::{Db, Keyspace};

use crate::effect::{
    DiskDone, DiskError, DiskOp, DiskOwner, DiskQueue, DiskResult, DiskTicket, Effect, Effects, FileId,
    OpenFor,
};
use crate::persistence::aof::LogName;
use crate::persistence::check::BaseHeader;
use crate::persistence::{Mark, Outcome};
use crate::probes::Probe;

/// A running load of the snapshot in `dbfilename`.
pub(crate) struct Load {
    path: String,
    file: FileId,
    stage: Stage,
    ticket: DiskTicket,
    options: LoadOptions,
    loader: Loader,
    /// The server starts as a primary, and has kept the expired keys only for its replicas.
    defers_expiry: bool,
    input: BytesMut,
    started: Mono,
    next_note: Mono,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Stage {
    Opening,
    Measuring,
    Reading { offset: u64, size: u64 },
}

/// Interval of the log lines about a long load.
pub(crate) const NOTE_PERIOD: Nanos = Nanos::from_secs(5);

impl Load {
    pub fn begin(engine: &Engine, effects: &mut Effects) -> Load {
        let path = engine.config.dbfilename.clone();
        let file = effects.next_file();
        let open = DiskOp::Open { file, path: path.clone(), mode: OpenFor::Reading };
        let is_primary = engine.config.replicaof.is_none() && engine.config.group_members.is_empty();
        let options = LoadOptions {
            // A server that may become a replica keeps expired keys. Otherwise it could diverge:
            // 1. The replica saves a key with an expiry time, and stops.
            // 2. The primary prolongs the key, and the old time passes.
            // 3. The replica drops the key while it loads. A partial sync brings only the new time.
            //
            // A site keeps expired keys too, because another site may have prolonged them.
            drop_expired_at: (is_primary && engine.config.site_id.is_empty())
                .then(|| engine.data.now.unix_ms()),
            verify_checksum: engine.config.rdbchecksum,
            access_clock: access_clock::stored_recency(&engine.config, engine.data.now),
        };
        Load {
            path,
            file,
            stage: Stage::Opening,
            ticket: effects.disk(DiskOwner::DatasetLoad, DiskQueue::Load, open),
            options: options.clone(),
            loader: Loader::new(options),
            defers_expiry: false,
            input: BytesMut::new(),
            started: engine.data.now.mono,
            next_note: engine.data.now.mono + NOTE_PERIOD,
        }
    }

    pub fn owns(&self, ticket: DiskTicket) -> bool {
        self.ticket == ticket
    }

    /// Bytes read so far, and the size of the file once it is known.
    pub fn progress(&self) -> (u64, u64) {
        match self.stage {
            Stage::Reading { offset, size } => (offset, size),
            Stage::Opening | Stage::Measuring => (0, 0),
        }
    }

    pub fn advance(&mut self, engine: &mut Engine, effects: &mut Effects, done: DiskDone) -> Option<Outcome> {
        match (self.stage, done.result) {
            (Stage::Opening, Ok(_)) => {
                self.stage = Stage::Measuring;
                self.ticket =
                    effects.disk(DiskOwner::DatasetLoad, DiskQueue::Load, DiskOp::Len { file: self.file });
                None
            }
            (Stage::Opening, Err(error)) if error.kind == ErrorKind::NotFound => Some(Outcome::Loaded(None)),
            (Stage::Measuring, Ok(DiskResult::Len(size))) => {
                self.read_next(effects, 0, size);
                None
            }
            (Stage::Reading { offset, size }, Ok(DiskResult::Bytes(data))) => {
                self.take_chunk(engine, effects, offset, size, &data)
            }
            (_, Ok(other)) => unreachable!("the disk answered {other:?} while {:?}", self.stage),
            (_, Err(DiskError { message, .. })) => Some(self.fail(effects, &message)),
        }
    }

    fn take_chunk(
        &mut self,
        engine: &mut Engine,
        effects: &mut Effects,
        offset: u64,
        size: u64,
        data: &[u8],
    ) -> Option<Outcome> {
        if offset == 0 {
            self.keep_expired_keys_for_replicas(data);
        }
        self.input.extend_from_slice(data);
        let fed = self.loader.feed(&mut self.input, &mut engine.data.keyspace);
        let read = if let Ok(Loading::Done(loaded)) = &fed { loaded } else { self.loader.progress() };
        // A snapshot with an import log is loaded again from its start, as the base of that log. The mark
        // precedes the keys, so little has been read in vain.
        if let Some(first) = Mark::ImportLog.of(&read.aux).and_then(LogName::parse) {
            effects.disk(DiskOwner::DatasetLoad, DiskQueue::Load, DiskOp::Close { file: self.file });
            return Some(Outcome::HasImportLog(first));
        }
        match fed {
            Ok(Loading::Done(loaded)) => {
                if let Err(reason) = engine.adopt(&loaded.aux.attachments) {
                    return Some(self.fail(effects, &reason));
                }
                effects.disk(DiskOwner::DatasetLoad, DiskQueue::Load, DiskOp::Close { file: self.file });
                let seconds = engine.data.now.mono.since(self.started).as_micros() as f64 / 1e6;
                let keys = engine.data.keyspace.len();
                effects.notice(format!("DB loaded from disk: {keys} keys, {seconds:.3} seconds"));
                Some(Outcome::Loaded(Some(Box::new(loaded))))
            }
            Ok(Loading::NeedMore) if data.is_empty() => {
                Some(self.fail(effects, &self.loader.truncated().to_string()))
            }
            Ok(Loading::NeedMore) => {
                let read = offset + data.len() as u64;
                if engine.data.now.mono >= self.next_note {
                    self.next_note = engine.data.now.mono + NOTE_PERIOD;
                    let percent = read as f64 * 100.0 / size.max(1) as f64;
                    effects.notice(format!("Loading {}: {percent:.0} % of {size} bytes", self.path));
                }
                self.read_next(effects, read, size);
                None
            }
            Err(error) => Some(self.fail(effects, &error.to_string())),
        }
    }

    /// Keeps the expired keys if the `front` of the file has a replication offset, from which replicas may continue.
    /// They still have these keys, and need the deletions that ordinary expiry sends. Without those, only a full sync
    /// would make their data equal.
    fn keep_expired_keys_for_replicas(&mut self, front: &[u8]) {
        self.defers_expiry =
            self.options.drop_expired_at.is_some() && BaseHeader::read(front, &[]).position.is_some();
        if self.defers_expiry {
            self.loader = Loader::new(LoadOptions { drop_expired_at: None, ..self.options.clone() });
        }
    }

    /// The number of loaded keys that had expired before the load, and were kept only for the replicas.
    pub fn deferred_expiries(&self, keyspace: &Keyspace) -> u64 {
        let Some(began) = self.options.drop_expired_at.filter(|_| self.defers_expiry) else { return 0 };
        let databases = (0..keyspace.databases()).map(|number| keyspace.db(number));
        let entries = databases.filter(|db| db.volatile_len() > 0).flat_map(Db::iter);
        entries.filter(|entry| entry.is_expired(began)).count() as u64
    }

    fn read_next(&mut self, effects: &mut Effects, offset: u64, size: u64) {
        self.stage = Stage::Reading { offset, size };
        let read = DiskOp::Read { file: self.file, offset, len: self.loader.chunk_bytes() };
        self.ticket = effects.disk(DiskOwner::DatasetLoad, DiskQueue::Load, read);
    }

    fn fail(&self, effects: &mut Effects, what: &str) -> Outcome {
        effects.warning(format!(
            "Can't load {}: {what}. The file is left as it is; move it away to start without it. Exiting.",
            self.path
        ));
        effects.probe(Probe::LoadFailed);
        effects.push(Effect::Exit { status: 1 });
        Outcome::LoadFailed
    }
}
