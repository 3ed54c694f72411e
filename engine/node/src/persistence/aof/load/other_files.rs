//! Files that are loaded in the place of the log: a single append-only file of Redis 6, `preload-file`, a
//! snapshot with its import log, and a log that the server will not continue.

use super::*;
use crate::atomic_file::directory_of;

impl LogLoad {
    /// Begins to load `preload-file`, which is an RDB file, an append-only file or a manifest. The files are
    /// never changed.
    pub fn begin_preload(engine: &mut Engine, effects: &mut Effects) -> LogLoad {
        let setting = engine.config.preload_file.clone();
        let path = setting.split_once(':').map_or(setting.as_str(), |(_, path)| path);
        effects.warning(format!(
            "The dataset is that of {path}, at every start until 'preload-file' is removed"
        ));
        let name = path.rsplit('/').next().unwrap_or(path);
        let mut load = LogLoad { origin: Origin::Preload, ..LogLoad::new(engine) };
        load.names.directory = directory_of(path).to_owned();
        if let Some(stem) = name.strip_suffix(".manifest") {
            load.names.file = stem.to_owned();
            return load.read_manifest(effects);
        }
        load.manifest.base = Some(LogFile::new(name.to_owned(), 1));
        load.measure_all(effects);
        load
    }

    /// Loads the log in `folder` for a server with `appendonly no`.
    pub fn begin_unused(
        engine: &mut Engine,
        effects: &mut Effects,
        folder: String,
        manifest: Manifest,
    ) -> LogLoad {
        let mut load = LogLoad { origin: Origin::Unused, manifest, ..LogLoad::new(engine) };
        load.names.directory = folder;
        load.measure_all(effects);
        load
    }

    /// Loads `dbfilename`, which names `first`, and the files of the import log from that one on.
    pub fn begin_with_import_log(engine: &mut Engine, effects: &mut Effects, first: LogName) -> LogLoad {
        let mut load = LogLoad { origin: Origin::ImportLog(first), ..LogLoad::new(engine) };
        ".".clone_into(&mut load.names.directory);
        load.names.file.clone_from(&engine.config.dbfilename);
        let list = DiskOp::List { path: load.names.directory.clone() };
        load.stage = Stage::Listing { ticket: effects.disk(DiskOwner::LogLoad, DiskQueue::Load, list) };
        load
    }

    /// Picks the files of the import log from a directory listing. The log ends before the first missing
    /// file. That is not an error, because a snapshot that was copied elsewhere has no log at all.
    pub(super) fn take_listing(
        &mut self,
        effects: &mut Effects,
        listing: Result<DiskResult, DiskError>,
    ) -> Option<LogLoaded> {
        let Origin::ImportLog(first) = self.origin else { unreachable!("only an import log is looked for") };
        let names = match listing {
            Ok(DiskResult::Names(names)) => names,
            Ok(other) => unreachable!("the disk answered {other:?} to a listing"),
            Err(error) => return self.fail(effects, &self.names.directory, &error.message),
        };
        let snapshot = &self.names.file;
        let series = std::iter::successors(Some(first), |file| Some(file.next()));
        let paths = series.map(|file| file.path(snapshot)).take_while(|path| names.contains(path));
        let increments = paths.zip(1..).map(|(path, sequence)| LogFile::new(path, sequence)).collect();
        self.manifest =
            Manifest { base: Some(LogFile::new(snapshot.clone(), 1)), increments, history: Vec::new() };
        self.measure_all(effects);
        None
    }

    /// Ends the load of files to which nothing is appended. With
    /// `appendonly yes` a new base follows.
    pub(super) fn end_other(&mut self, engine: &Engine, effects: &mut Effects) -> LogLoaded {
        let keys = engine.data.keyspace.len() as u64;
        let mut loaded = Loaded { aux: self.replay.aux(), keys, ..Loaded::default() };
        if self.origin == Origin::Preload {
            // The dataset continues no history.
            loaded.aux.replication = None;
            effects.notice(format!("DB loaded from preload-file: {keys} keys"));
        } else if self.origin == Origin::Unused {
            effects.notice(format!("DB loaded from append only file: {keys} keys"));
        } else {
            effects.notice(format!("DB loaded from disk, with the log of imported keys: {keys} keys"));
        }
        LogLoaded::Complete(loaded)
    }

    pub(super) fn look_for_predecessor(&mut self, effects: &mut Effects) {
        let file = effects.next_file();
        let path = self.names.file.clone();
        let ticket = effects.disk(
            DiskOwner::LogLoad,
            DiskQueue::Load,
            DiskOp::Open { file, path, mode: OpenFor::Reading },
        );
        self.stage = Stage::Predecessor { ticket, file };
    }

    /// Makes the predecessor the base of the log. The manifest names the file before it is moved. In the
    /// other order, a crash between the two steps would leave neither a manifest nor a predecessor to be
    /// found, and the server would start without the log.
    pub(super) fn adopt_predecessor(&mut self, effects: &mut Effects, file: FileId) {
        effects.notice(format!("'{}' becomes the base of '{}'", self.names.file, self.names.directory));
        effects.disk(DiskOwner::LogLoad, DiskQueue::Load, DiskOp::Close { file });
        let directory = self.names.directory.clone();
        let steps = [DiskOp::CreateDir { path: directory }, DiskOp::SyncDir { path: ".".to_owned() }];
        self.take_steps(effects, steps, Then::NamePredecessor);
    }

    /// Whether the current file is a single file as written up to Redis 6, whose name has no number.
    pub(super) fn is_predecessor(&self) -> bool {
        let base = self.manifest.base.as_ref().filter(|_| self.manifest.increments.is_empty());
        self.origin == Origin::AppendOnlyFile && base.is_some_and(|base| base.name == self.names.file)
    }
}
