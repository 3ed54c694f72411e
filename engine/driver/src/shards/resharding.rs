//! Changes the layout while no node runs: replaces the files, and outside a cluster first merges the data of the shards.

use std::cell::Cell;

use bytes::Bytes;
use squall_clock::{Mono, Nanos};
use squall_net::{Disk, DiskFile, Host, OpenMode};
use squall_node::resharding::{Layout, Merger, Part, first_log};
use squall_node::{Config, Effect, LogLevel, Node};

use super::files::{self, DataFiles, about, join};
use super::journal::{self, Change, temporary};
use crate::LogLine;
use crate::disk_queues::DiskQueues;

const PROGRESS_PERIOD: Nanos = Nanos::from_secs(2);

pub(super) struct Resharder<'a, H> {
    host: &'a H,
    config: &'a Config,
    log: &'a dyn Fn(LogLine<'_>),
    began: Mono,
    last_progress: Cell<Mono>,
}

/// Why the files were not replaced.
pub(super) enum Failure {
    /// The change was not committed, so the old files are still the valid ones.
    Uncommitted(String),
    /// The change was committed, so the new files are the valid ones. The next start puts them in place.
    Incomplete(String),
}

impl<'a, H: Host> Resharder<'a, H> {
    pub fn new(host: &'a H, config: &'a Config, log: &'a dyn Fn(LogLine<'_>)) -> Resharder<'a, H> {
        let began = host.now().mono;
        Resharder { host, config, log, began, last_progress: Cell::new(began) }
    }

    pub fn say(&self, level: LogLevel, message: &str) {
        (self.log)(LogLine { at: self.host.now(), role: 'M', level, message });
    }

    fn progress(&self, text: impl FnOnce() -> String) {
        let now = self.host.now().mono;
        if now.since(self.last_progress.get()) >= PROGRESS_PERIOD {
            self.last_progress.set(now);
            self.say(LogLevel::Notice, &format!("Merging the shards: {}", text()));
        }
    }

    fn seed(&self) -> [u8; 32] {
        let mut seed = [0; 32];
        self.host.entropy(&mut seed);
        seed
    }

    /// Loads the shards one by one, and moves their keys into one dataset. With `preload-file`, loads only that.
    pub async fn merge_files(&self, old: &Layout) -> Result<Part, String> {
        let mut merger = Merger::new(self.config, self.seed(), self.host.now());
        let is_preload = !self.config.preload_file.is_empty();
        for index in 0..if is_preload { 1 } else { old.count } {
            let mut part = self.load(old, index).await?;
            // A file that was copied from another shard's folder stands in the place of this shard's own,
            // whose keys would silently be missing. A preloaded file is the whole dataset, and may have keys
            // of any slot.
            if !is_preload && !part.belongs_to_shard(index, old.count) {
                return Err(format!(
                    "{} has the keys of another shard. Put the right files back",
                    old.folder(index)
                ));
            }
            merger.add_definitions(&part)?;
            while merger.move_keys(&mut part)? {
                self.progress(|| format!("{} keys are moved", merger.key_count()));
            }
        }
        Ok(merger.finish())
    }

    /// Loads the files of one shard with a temporary node that serves nobody, and takes that node's data.
    async fn load(&self, old: &Layout, index: u16) -> Result<Part, String> {
        let (disk, folder, is_preload) =
            (self.host.disk(), old.folder(index), !self.config.preload_file.is_empty());
        // A preloaded file has the keys of all shards, so it is not read with the configuration of one.
        let mut config = if is_preload { self.config.clone() } else { old.config_of(self.config, index) };
        // A shard without an append-only file is loaded from its snapshot, even with `appendonly yes`. A
        // preloaded file takes the place of both.
        config.appendonly &= !is_preload && !DataFiles::find(disk, &config, &folder).await?.log.is_empty();
        let what = if folder.is_empty() || is_preload { "the dataset" } else { &folder };
        let (mut node, queues) =
            (Node::reader(config, self.seed(), self.host.now()), DiskQueues::new(folder.clone()));
        loop {
            match node.poll_effect() {
                // After loading, the node goes on as if it were to serve from this folder: it resumes its
                // append-only file, and may ask to write there. The last arm drops such requests. Only the
                // data is wanted, and the shard's files must stay as they were loaded in case the merge
                // fails.
                Some(Effect::Disk(request)) if node.is_loading() => {
                    let done = queues.execute(self.host, request).await;
                    node.disk_done(done, self.host.now());
                    self.progress(|| format!("loading {what}"));
                }
                Some(Effect::Log { level, message, .. }) => self.say(level, &message),
                None if !node.is_loading() => break,
                // Disk results are this node's only input. If it is still loading and asks for nothing, it
                // will never finish.
                Some(Effect::Exit { .. }) | None => return Err(format!("{what} cannot be loaded")),
                Some(_) => {}
            }
        }
        Ok(node.take_part())
    }

    /// Replaces the files. Outside a cluster, `merged` has the data of the old ones.
    pub async fn store(&self, old: &Layout, new: &Layout, merged: Option<&mut Part>) -> Result<(), Failure> {
        let keys = merged.as_deref().map(Part::key_count);
        self.complete(self.write_and_commit(old, new, merged).await).await?;
        if let Some(keys) = keys {
            let seconds = self.host.now().mono.since(self.began).as_micros() as f64 / 1e6;
            let line = format!("Merged the files of {} shards: {keys} keys, {seconds:.3} seconds", old.count);
            self.say(LogLevel::Notice, &line);
        }
        Ok(())
    }

    /// Replaces the files of the shards by one that the node has finished under the name `from`.
    pub async fn store_saved(&self, old: &Layout, from: &str, to: &str) -> Result<(), Failure> {
        let disk = self.host.disk();
        let commit = async {
            let (mut change, _) = self.old_files(old, &Layout::SINGLE).await?;
            change.written.push(to.to_owned());
            change.begin(disk).await?;
            disk.rename(from, &temporary(to)).await.map_err(about(from))?;
            self.commit(&change).await
        };
        self.complete(commit.await).await
    }

    /// Takes the steps of the journal, which put the new files in place after a commit, and else remove them.
    async fn complete(&self, committed: Result<(), String>) -> Result<(), Failure> {
        let completed = journal::complete(self.host.disk()).await;
        committed.map_err(Failure::Uncommitted)?;
        completed.map(drop).map_err(Failure::Incomplete)
    }

    async fn write_and_commit(
        &self,
        old: &Layout,
        new: &Layout,
        merged: Option<&mut Part>,
    ) -> Result<(), String> {
        let disk = self.host.disk();
        let config = self.config;
        let (mut change, had_data) = self.old_files(old, new).await?;
        let mut small_files = Vec::<(String, Bytes)>::new();
        let mut snapshot = None;
        // The missing layout file is what marks the directory of a single node, which Redis can open as well.
        if new.count > 1 {
            small_files.push((Layout::FILE.to_owned(), new.to_string().into()));
        }
        // The merged data goes where the next start will look for it: into the base of a new append-only
        // file, or else into a snapshot. The snapshot is needed even with `save ""` if the shards had files,
        // because those are about to go. Only a server with neither files nor save points gets none.
        if merged.is_some() && config.appendonly {
            let (base, others) = first_log(config, self.host.now());
            snapshot = Some(base);
            small_files.extend(others);
        } else if merged.is_some() && (had_data || !config.save.is_empty()) {
            snapshot = Some(config.dbfilename.clone());
        }
        change.written = small_files.iter().map(|(path, _)| path).chain(&snapshot).cloned().collect();
        change.begin(disk).await?;
        if let Some((part, path)) = merged.zip(snapshot) {
            self.write(part, &path).await.inspect_err(|_| part.abort_snapshot())?;
        }
        for (path, content) in small_files {
            files::write(disk, &temporary(&path), content).await?;
        }
        self.commit(&change).await
    }

    async fn commit(&self, change: &Change) -> Result<(), String> {
        change.commit(self.host.disk()).await?;
        if !change.kept.is_empty() {
            let line = format!("Files that were not loaded are set aside in {}", change.aside);
            self.say(LogLevel::Warning, &line);
        }
        Ok(())
    }

    /// What becomes of the old files, and whether any of them had data.
    async fn old_files(&self, old: &Layout, new: &Layout) -> Result<(Change, bool), String> {
        let (disk, config, mut had_data) = (self.host.disk(), self.config, false);
        let aside = format!("before-resharding-{}", self.host.now().unix_ms().0);
        let mut change = Change { aside, folders: new.folders(), ..Change::default() };
        // The remaining members of a cluster keep their files, so only the folders beyond the new count are
        // cleared. A merge clears all folders.
        for index in if config.has_cluster_bus() { new.count } else { 0 }..old.count {
            let folder = old.folder(index);
            let found = DataFiles::find(disk, config, &folder).await?;
            // Only files whose data is in the merged dataset may be removed, and all others are set aside. In
            // a cluster, or with `preload-file`, none of a shard's files was loaded.
            let loaded = match config.appendonly && !found.log.is_empty() {
                _ if config.has_cluster_bus() || !config.preload_file.is_empty() => &[][..],
                true => &found.log,
                false => &found.snapshot,
            };
            had_data |= found.all().next().is_some();
            change.removed.extend_from_slice(loaded);
            change.removed.push(join(&folder, files::INCOMPLETE));
            change.kept.extend(found.all().filter(|path| !loaded.contains(path)).cloned());
            // A shard that is later added in this folder must not inherit the former member's identity and
            // settings. A name with a path is not a shard's own file: see `layout::check_members`.
            if old.is_in_cluster {
                let names = [&config.cluster_config_file, &config.shared_settings_file];
                change.kept.extend(names.iter().filter(|it| !it.contains('/')).map(|it| join(&folder, it)));
            }
        }
        change.removed.extend(DataFiles::find(disk, config, "").await?.placeholders);
        // With the layout beside them, a server can be started on the files that are set aside. In a cluster
        // these are only the files of the members that have left, which the old layout does not describe.
        let is_layout_kept = !config.has_cluster_bus() && !change.kept.is_empty();
        let list = if is_layout_kept { &mut change.kept } else { &mut change.removed };
        list.push(Layout::FILE.to_owned());
        Ok((change, had_data))
    }

    /// Writes a snapshot of the part under the temporary name of `path`.
    async fn write(&self, part: &mut Part, path: &str) -> Result<(), String> {
        let file = self.host.disk().open(&temporary(path), OpenMode::Truncate).await.map_err(about(path))?;
        let mut bytes = 0;
        loop {
            let (pieces, is_last) = part.snapshot_slice();
            for piece in pieces {
                bytes += piece.len();
                file.append(piece).await.map_err(about(path))?;
            }
            self.progress(|| format!("{bytes} bytes of {path} are written"));
            if is_last {
                return file.sync().await.map_err(about(path));
            }
        }
    }
}
