//! Changes the layout while no node runs: loads the old shards one by one, divides their data, and replaces the files.

use std::cell::Cell;

use bytes::Bytes;
use futures_util::future::join_all;
use squall_clock::{Mono, Nanos};
use squall_net::{Disk, DiskFile, Host, OpenMode};
use squall_node::resharding::{Layout, Part, Resharding, first_log};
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
    /// The old ones hold.
    Uncommitted(String),
    /// The new ones hold, and the next start puts them in place.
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
            self.say(LogLevel::Notice, &format!("Resharding: {}", text()));
        }
    }

    fn seed(&self) -> [u8; 32] {
        let mut seed = [0; 32];
        self.host.entropy(&mut seed);
        seed
    }

    async fn offload<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> T {
        match self.host.offload(work).await {
            Ok(outcome) => outcome,
            // The machine stops.
            Err(_) => std::future::pending().await,
        }
    }

    pub fn begin(&self, new: &Layout) -> Resharding {
        Resharding::new(self.config, new, self.seed(), self.host.now())
    }

    pub async fn divide_files(&self, old: &Layout, new: &Layout) -> Result<Vec<Part>, String> {
        let mut resharding = self.begin(new);
        for index in 0..if self.config.preload_file.is_empty() { old.count } else { 1 } {
            let mut part = self.load(old, index).await?;
            self.pour(&mut part, &mut resharding).await?;
        }
        Ok(resharding.finish())
    }

    /// If the first part is refused, it is unchanged.
    pub async fn pour(&self, part: &mut Part, resharding: &mut Resharding) -> Result<(), String> {
        resharding.add(part)?;
        while let Some(batches) = resharding.begin_round(part) {
            let inserted = join_all(batches.into_iter().map(|batch| self.offload(|| batch.insert()))).await;
            let keys = resharding.end_round(inserted.into_iter().collect::<Result<_, _>>()?);
            self.progress(|| format!("{keys} keys are moved"));
        }
        Ok(())
    }

    async fn load(&self, old: &Layout, index: u16) -> Result<Part, String> {
        let (disk, folder, is_preload) =
            (self.host.disk(), old.folder(index), !self.config.preload_file.is_empty());
        let mut config = if is_preload { self.config.clone() } else { old.config_of(self.config, index) };
        config.appendonly &= !is_preload && !DataFiles::find(disk, &config, &folder).await?.log.is_empty();
        let what = if folder.is_empty() || is_preload { "the dataset" } else { &folder };
        let (mut node, queues) =
            (Node::reader(config, self.seed(), self.host.now()), DiskQueues::new(folder.clone()));
        loop {
            match node.poll_effect() {
                Some(Effect::Disk(request)) if node.is_loading() => {
                    let done = queues.execute(self.host, request).await;
                    node.disk_done(done, self.host.now());
                    self.progress(|| format!("loading {what}"));
                }
                Some(Effect::Log { level, message, .. }) => self.say(level, &message),
                None if !node.is_loading() => break,
                Some(Effect::Exit { .. }) | None => return Err(format!("{what} cannot be loaded")),
                Some(_) => {}
            }
        }
        Ok(node.take_part())
    }

    /// Replaces the files, and returns the folders of the new shards. In a cluster there are no parts.
    pub async fn store(
        &self,
        old: &Layout,
        new: &Layout,
        parts: &mut Vec<Part>,
    ) -> Result<Vec<String>, Failure> {
        let committed = self.commit(old, new, parts).await;
        let completed = journal::complete(self.host.disk()).await;
        match committed {
            Err(reason) if !self.saves() && !self.config.has_cluster_bus() => {
                self.say(LogLevel::Warning, &format!("Nothing can be saved until the next start: {reason}"));
                // No such folder exists, so no file contradicts the layout on the disk.
                return Ok(vec!["shards-without-files".to_owned(); new.count.into()]);
            }
            committed => committed.map_err(Failure::Uncommitted)?,
        }
        completed.map_err(Failure::Incomplete)?;
        let keys: usize = parts.iter().map(Part::key_count).sum();
        let seconds = self.host.now().mono.since(self.began).as_micros() as f64 / 1e6;
        if keys > 0 {
            let (from, to) = (old.count, new.count);
            self.say(
                LogLevel::Notice,
                &format!("Resharded from {from} to {to}: {keys} keys, {seconds:.3} seconds"),
            );
        }
        Ok(new.folders())
    }

    fn saves(&self) -> bool {
        self.config.appendonly || !self.config.save.is_empty()
    }

    async fn commit(&self, old: &Layout, new: &Layout, parts: &mut Vec<Part>) -> Result<(), String> {
        let (disk, config) = (self.host.disk(), self.config);
        let (mut change, had_data) = self.old_files(old, new).await?;
        let (mut small, mut snapshots) = (Vec::<(String, Bytes)>::new(), Vec::new());
        if new.count > 1 && !new.is_in_cluster {
            let names = [files::manifest_of(config), config.dbfilename.clone()];
            small.extend(names.map(|name| (name, Layout::PLACEHOLDER.into())));
        }
        small.extend((new.count > 1).then(|| (Layout::FILE.to_owned(), new.to_string().into())));
        for folder in new.folders().iter().take(parts.len()) {
            if config.appendonly {
                let (base, others) = first_log(config, self.host.now());
                snapshots.push(join(folder, &base));
                small.extend(others.map(|(path, content)| (join(folder, &path), content)));
            } else if self.saves() || had_data {
                snapshots.push(join(folder, &config.dbfilename));
            }
        }
        change.written = small.iter().map(|(path, _)| path).chain(&snapshots).cloned().collect();
        change.begin(disk).await?;
        if !snapshots.is_empty() {
            let writes = parts.drain(..).zip(&snapshots).map(|(part, path)| self.write(part, path));
            let (written, results): (Vec<_>, Vec<_>) = join_all(writes).await.into_iter().unzip();
            *parts = written;
            results.into_iter().collect::<Result<(), _>>()?;
        }
        for (path, content) in small {
            files::write(disk, &temporary(&path), content).await?;
        }
        change.commit(disk).await?;
        if !change.kept.is_empty() {
            self.say(
                LogLevel::Warning,
                &format!("Files that were not loaded are set aside in {}", change.aside),
            );
        }
        Ok(())
    }

    /// What becomes of the old files, and whether any of them had data.
    async fn old_files(&self, old: &Layout, new: &Layout) -> Result<(Change, bool), String> {
        let (disk, config, mut had_data) = (self.host.disk(), self.config, false);
        let aside = format!("before-resharding-{}", self.host.now().unix_ms().0);
        let mut change = Change { aside, folders: new.folders(), ..Change::default() };
        for index in if config.has_cluster_bus() { new.count } else { 0 }..old.count {
            let folder = old.folder(index);
            let found = DataFiles::find(disk, config, &folder).await?;
            let loaded = match config.appendonly && !found.log.is_empty() {
                _ if config.has_cluster_bus() || !config.preload_file.is_empty() => &[][..],
                true => &found.log,
                false => &found.snapshot,
            };
            had_data |= found.all().next().is_some();
            change.removed.extend_from_slice(loaded);
            change.kept.extend(found.all().filter(|path| !loaded.contains(path)).cloned());
            if old.is_in_cluster {
                let names = [&config.cluster_config_file, &config.shared_settings_file];
                change.kept.extend(names.iter().filter(|it| !it.contains('/')).map(|it| join(&folder, it)));
            }
        }
        change.removed.extend(DataFiles::find(disk, config, "").await?.placeholders);
        change.removed.push(Layout::FILE.to_owned());
        Ok((change, had_data))
    }

    /// Another thread encodes the part, so that all are written at once.
    async fn write(&self, mut part: Part, path: &str) -> (Part, Result<(), String>) {
        let file = match self.host.disk().open(&temporary(path), OpenMode::Truncate).await {
            Ok(file) => file,
            Err(error) => return (part, Err(about(path)(error))),
        };
        let mut bytes = 0;
        loop {
            let ((pieces, is_last), rest) = self.offload(move || (part.snapshot_slice(), part)).await;
            part = rest;
            for piece in pieces {
                bytes += piece.len();
                if let Err(error) = file.append(piece).await {
                    part.abort_snapshot();
                    return (part, Err(about(path)(error)));
                }
            }
            self.progress(|| format!("{bytes} bytes of {path} are written"));
            if is_last {
                return (part, file.sync().await.map_err(about(path)));
            }
        }
    }
}
