//! The end of a load of the append-only file: its last increment is opened, and the log goes on there.

use super::*;

impl LogLoad {
    /// The size of the loaded base, or zero if the log has none.
    pub fn base_bytes(&self) -> u64 {
        self.sources.first().filter(|_| self.manifest.base.is_some()).map_or(0, |base| base.size_bytes)
    }

    /// How long the commands of the log have taken.
    pub fn replay_time(&self, engine: &Engine) -> squall_clock::Nanos {
        squall_clock::Nanos(self.replay.stats.write_nanos(engine.table))
    }

    /// Opens the last increment for appending, or creates the first.
    pub(super) fn open_last(&mut self, effects: &mut Effects) {
        let file = effects.next_file();
        if let Some(entry) = self.manifest.increments.last() {
            let path = self.names.path_of(entry);
            self.take_steps(
                effects,
                // The previous process may have left data in the page cache. The writer counts the whole file
                // as durable, so the file is synced first.
                [DiskOp::Open { file, path, mode: OpenFor::Appending }, DiskOp::Sync { file }],
                Then::Verify(file),
            );
            return;
        }
        let entry = self.names.next_increment();
        let path = self.names.path_of(&entry);
        self.manifest = self.manifest.extended(entry);
        self.sources.push(Source { path: path.clone(), file, size_bytes: 0 });
        let steps = [
            DiskOp::Open { file, path, mode: OpenFor::Replacing },
            DiskOp::SyncDir { path: self.names.directory.clone() },
        ];
        self.take_steps(effects, steps, Then::NameIncrement(file));
    }

    /// Hands the loaded files to `log`, which continues in the open increment `file`.
    pub(super) fn resume(
        &mut self,
        engine: &mut Engine,
        log: &mut AppendLog,
        effects: &mut Effects,
        file: FileId,
    ) -> LogLoaded {
        let (last, earlier) = self.sources.split_last().expect("a log has files");
        let sizes = Sizes {
            earlier_bytes: earlier.iter().map(|source| source.size_bytes).sum(),
            last_bytes: last.size_bytes,
        };
        log.note_increments(self.sources.iter().map(|source| (source.path.as_str(), source.size_bytes)));
        log.resume(self.manifest.clone(), file, last.path.clone(), sizes, engine.data.now.mono);
        log.hold_kept_increments(engine.data.now.unix_seconds());
        if self.replay.has_ended {
            log.revoke_end();
        }
        if log.is_distrusted() {
            effects.probe(Probe::LogSyncFailed);
            effects.warning(
                "A sync of the append-only file has failed. What it holds may not be on the disk, so no write is taken \
                 until the dataset is in another base.",
            );
        }
        let seconds = engine.data.now.mono.since(self.started).as_micros() as f64 / 1e6;
        let keys = engine.data.keyspace.len();
        effects.notice(format!("DB loaded from append only file: {keys} keys, {seconds:.3} seconds"));
        let aux = self.replay.aux();
        LogLoaded::Complete(Loaded { aux, keys: keys as u64, ..Loaded::default() })
    }
}
