//! The files of a server, opened so that they belong together. What the server removes afterwards stays readable, so it
//! need not wait for a backup.

use std::io::ErrorKind;

use squall_clock::Nanos;
use squall_net::{Disk, DiskFile, Host, OpenMode};
use squall_node::Config;
use squall_node::check::{LogFile, Manifest};
use squall_node::resharding::Layout;

use crate::error::{About, BackupError, Result};

/// Which files a server has.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Source {
    /// The server's directory, and the names of its files in there.
    pub directory: String,
    pub manifest: String,
    pub snapshot: String,
    pub nodes_conf: String,
    /// `--new-dataset`: the target may hold the backups of another dataset.
    pub is_new_dataset: bool,
    /// `appendonly`. None: if there is an append-only file.
    pub has_log: Option<bool>,
}

/// The files of one moment.
pub(crate) struct SourceFiles<F> {
    /// The name of the manifest. None for an RDB file alone.
    pub manifest: Option<String>,
    pub base: Option<OpenFile<F>>,
    pub increments: Vec<OpenFile<F>>,
    /// Replaced increments that lead to the first of `increments`.
    pub kept: Vec<OpenFile<F>>,
    /// The files hold everything that was acknowledged before.
    pub opened_at: u64,
}

pub(crate) struct OpenFile<F> {
    pub entry: LogFile,
    pub file: F,
    pub bytes: u64,
}

/// A rewrite replaces files between the reading of the manifest and the opening. Two in a row are rare.
const ATTEMPTS: usize = 10;
/// How often, and how many times, a folder without a manifest is looked at until it counts as abandoned.
const FIRST_LOG_POLL: Nanos = Nanos::from_millis(100);
const FIRST_LOG_POLLS: usize = 20;
/// The numbers of all databases fit.
const LAYOUT_BYTES_MAX: usize = 128 << 10;

impl Source {
    pub fn of(config: &Config, has_log: Option<bool>) -> Source {
        Source {
            directory: config.dir.clone(),
            manifest: format!("{}/{}.manifest", config.appenddirname, config.appendfilename),
            snapshot: config.dbfilename.clone(),
            nodes_conf: config.cluster_config_file.clone(),
            is_new_dataset: false,
            has_log,
        }
    }

    /// The files of all shards. They are opened before any is copied, so that their ends are close in time.
    pub(crate) async fn open_shards<H: Host>(
        &self,
        host: &H,
    ) -> Result<(Layout, Vec<SourceFiles<<H::Disk as Disk>::File>>)> {
        let layout = self.layout(host.disk()).await?;
        let mut shards = Vec::new();
        for folder in layout.folders() {
            let directory = if folder.is_empty() { self.directory.clone() } else { self.path_of(&folder) };
            shards.push(Source { directory, ..self.clone() }.open(host).await?);
        }
        if self.layout(host.disk()).await? != layout {
            return Err(self.refusal("was resharded meanwhile. Try again"));
        }
        if shards.iter().any(|files| files.manifest != shards[0].manifest) {
            return Err(self.refusal("has an append-only file for only some of its shards"));
        }
        if let Some(base) =
            shards[0].base.as_ref().filter(|base| base.bytes == Layout::PLACEHOLDER.len() as u64)
            && base
                .file
                .read(0, Layout::PLACEHOLDER.len())
                .await
                .is_ok_and(|text| text == Layout::PLACEHOLDER)
        {
            return Err(self.refusal(&format!("has shards, but no {}", Layout::FILE)));
        }
        Ok((layout, shards))
    }

    async fn layout<D: Disk>(&self, disk: &D) -> Result<Layout> {
        if disk.open(&self.path_of(Layout::JOURNAL), OpenMode::Read).await.is_ok() {
            return Err(self.refusal("is being resharded. Try again when its server is ready"));
        }
        let path = self.path_of(Layout::FILE);
        let file = match disk.open(&path, OpenMode::Read).await {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Layout::SINGLE),
            opened => opened.about(&path)?,
        };
        match Layout::parse(&file.read(0, LAYOUT_BYTES_MAX).await.about(&path)?) {
            Ok(layout) if layout.is_in_cluster => Err(self.refusal(
                "holds several members of a cluster. Use --cluster HOST:PORT, with the port of a shard",
            )),
            parsed => parsed.map_err(|reason| BackupError::Failed(format!("{path}: {reason}"))),
        }
    }

    fn refusal(&self, why: &str) -> BackupError {
        BackupError::Failed(format!("{} {why}", self.directory))
    }

    async fn open<H: Host>(&self, host: &H) -> Result<SourceFiles<<H::Disk as Disk>::File>> {
        self.wait_for_first_log(host).await;
        for _ in 0..ATTEMPTS {
            let opened_at = host.now().unix_seconds();
            let Some(manifest) = self.read_manifest(host.disk()).await? else {
                return self.open_snapshot(host.disk(), opened_at).await;
            };
            if let Some(files) = self.open_log(host.disk(), &manifest, opened_at).await? {
                return Ok(files);
            }
        }
        Err(BackupError::Failed(format!("{} names files that do not exist", self.path_of(&self.manifest))))
    }

    /// After `CONFIG SET appendonly yes` the server writes a base, and then the manifest that names it. Until then, an older
    /// snapshot would be all that there is to back up.
    async fn wait_for_first_log<H: Host>(&self, host: &H) {
        let (disk, manifest) = (host.disk(), self.path_of(&self.manifest));
        let (mut before, mut unchanged) = (0, 0);
        while self.has_log != Some(false) && unchanged < FIRST_LOG_POLLS {
            if disk.open(&manifest, OpenMode::Read).await.is_ok() {
                return;
            }
            let bytes = self.log_bytes(disk).await;
            if bytes == 0 {
                return;
            }
            unchanged = if bytes == before { unchanged + 1 } else { 0 };
            before = bytes;
            host.sleep_until(host.now().mono + FIRST_LOG_POLL).await;
        }
    }

    /// The size of all files beside the manifest.
    async fn log_bytes<D: Disk>(&self, disk: &D) -> u64 {
        let folder = self.path_of(self.manifest.rsplit_once('/').map_or("", |(folder, _)| folder));
        let mut bytes = 0;
        for name in disk.list(&folder).await.unwrap_or_default() {
            if let Ok(file) = disk.open(&format!("{folder}/{name}"), OpenMode::Read).await {
                bytes += file.len().await.unwrap_or(0);
            }
        }
        bytes
    }

    pub(crate) fn path_of(&self, name: &str) -> String {
        if name.starts_with('/') { name.to_owned() } else { format!("{}/{name}", self.directory) }
    }

    async fn read_manifest<D: Disk>(&self, disk: &D) -> Result<Option<Manifest>> {
        if self.has_log == Some(false) {
            return Ok(None);
        }
        let path = self.path_of(&self.manifest);
        let file = match disk.open(&path, OpenMode::Read).await {
            Err(error) if error.kind() == ErrorKind::NotFound && self.has_log.is_none() => return Ok(None),
            opened => opened.about(&path)?,
        };
        let len = file.len().await.about(&path)?;
        let text = file.read(0, usize::try_from(len).unwrap_or(usize::MAX)).await.about(&path)?;
        let manifest = Manifest::parse(&text);
        manifest.map(Some).map_err(|error| BackupError::Failed(format!("{path}: {error}")))
    }

    /// None if a file of the manifest has been replaced meanwhile.
    async fn open_log<D: Disk>(
        &self,
        disk: &D,
        manifest: &Manifest,
        opened_at: u64,
    ) -> Result<Option<SourceFiles<D::File>>> {
        let folder = self.manifest.rsplit_once('/').map_or("", |(folder, _)| folder);
        let mut opened = Vec::new();
        for entry in manifest.kept().chain(manifest.files()) {
            let path = self.path_of(&format!("{folder}/{}", entry.name));
            match disk.open(&path, OpenMode::Read).await {
                Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
                file => opened.push(OpenFile { entry: entry.clone(), file: file.about(&path)?, bytes: 0 }),
            }
        }
        // The last one first: if it holds anything, the ones before it do not grow any more.
        for OpenFile { entry, file, bytes } in opened.iter_mut().rev() {
            *bytes = file.len().await.about(&entry.name)?;
        }
        let mut current = opened.split_off(manifest.kept().count());
        let increments = current.split_off(usize::from(manifest.base.is_some()));
        Ok(Some(SourceFiles {
            manifest: Some(self.manifest.clone()),
            base: current.pop(),
            increments,
            kept: opened,
            opened_at,
        }))
    }

    async fn open_snapshot<D: Disk>(&self, disk: &D, opened_at: u64) -> Result<SourceFiles<D::File>> {
        let path = self.path_of(&self.snapshot);
        let file = match disk.open(&path, OpenMode::Read).await {
            Err(error) if error.kind() == ErrorKind::NotFound => {
                return Err(BackupError::Failed(format!(
                    "there is nothing to back up in {}: neither {} nor {}",
                    self.directory, self.manifest, self.snapshot
                )));
            }
            file => file.about(&path)?,
        };
        let bytes = file.len().await.about(&path)?;
        let entry = LogFile::new(self.snapshot.clone(), 1);
        Ok(SourceFiles {
            manifest: None,
            base: Some(OpenFile { entry, file, bytes }),
            increments: Vec::new(),
            kept: Vec::new(),
            opened_at,
        })
    }
}
