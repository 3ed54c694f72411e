//! The files of a server, opened so that they belong together. What the server removes afterwards stays readable, so it
//! need not wait for a backup.
//!
//! A directory can hold an append-only file and a snapshot, and `appendonly` can be changed while the server runs. So the
//! configuration does not tell which of them is in use. A server ends a log that it gives up with a line that says so, and
//! one that starts without using its log leaves a note beside it (`unused_log`).
//!
//! The *manifest* names the files of a log: a *base*, which is a snapshot, and *increments* with the later writes.
//! A *rewrite* replaces them by a new base, and the server may *keep* the replaced increments for backups.

use std::io::ErrorKind;

use bytes::Bytes;
use squall_clock::Nanos;
use squall_net::OpenMode;
use squall_node::Config;
use squall_node::check::{BaseHeader, LogFile, Manifest, log_ended_at};
use squall_node::resharding::Layout;

use crate::error::{About, BackupError, Result};
use crate::host::{DynDisk, DynHost, File};

/// Which files a server has.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Source {
    /// Tells this server from others that back up to the same target: its machine and its directory.
    pub server: String,
    /// The server's directory, and the names of its files in there.
    pub directory: String,
    pub manifest: String,
    pub snapshot: String,
    pub nodes_conf: String,
    /// `aclfile` and `shared-settings-file` in the configuration, if it names them.
    pub acl_file: Option<String>,
    pub shared_settings_file: Option<String>,
    /// `--new-dataset`: the target may hold the backups of another dataset.
    pub is_new_dataset: bool,
    /// `--new-timeline`: the operator declares that this server has the newest state.
    pub begins_timeline: bool,
    /// `appendonly` in the configuration, if one was given.
    pub has_log: Option<bool>,
}

/// The files of one moment.
pub(crate) struct SourceFiles {
    /// The name of the manifest. None for an RDB file alone.
    pub manifest: Option<String>,
    pub base: Option<OpenFile>,
    pub header: BaseHeader,
    pub increments: Vec<OpenFile>,
    /// Replaced increments that lead to the first of `increments`.
    pub kept: Vec<OpenFile>,
    /// The second in which the files were opened. They hold all writes that were acknowledged before.
    pub opened_at: u64,
}

pub(crate) struct OpenFile {
    pub entry: LogFile,
    pub file: File,
    pub bytes: u64,
}

/// Enough for the header of a snapshot, which precedes its first key.
pub(crate) const HEADER_BYTES: usize = 64 << 10;
/// Enough for the last lines of a file, which say whether the server has given it up.
const TAIL_BYTES: u64 = 256;
/// A rewrite may replace files between the reading of the manifest and the opening. The pause between two attempts
/// lets a burst of rewrites pass.
const ATTEMPTS: usize = 50;
const ATTEMPT_PAUSE: Nanos = Nanos::from_millis(50);
/// How often, and how many times, a folder without a manifest is looked at until it counts as abandoned.
const FIRST_LOG_POLL: Nanos = Nanos::from_millis(100);
const FIRST_LOG_POLLS: usize = 20;
/// Enough for a shards.conf that lists all databases.
const LAYOUT_BYTES_MAX: usize = 128 << 10;

impl Source {
    pub fn of(config: &Config, has_log: Option<bool>) -> Source {
        Source {
            server: config.dir.clone(),
            directory: config.dir.clone(),
            manifest: format!("{}/{}.manifest", config.appenddirname, config.appendfilename),
            snapshot: config.dbfilename.clone(),
            nodes_conf: config.cluster_config_file.clone(),
            acl_file: config.names("aclfile").then(|| config.aclfile.clone()),
            shared_settings_file: config
                .names("shared-settings-file")
                .then(|| config.shared_settings_file.clone()),
            is_new_dataset: false,
            begins_timeline: false,
            has_log,
        }
    }

    /// The files of all shards. They are opened before any is copied, so that their ends are close in time.
    pub(crate) async fn open_shards(&self, host: &dyn DynHost) -> Result<(Layout, Vec<SourceFiles>)> {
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
        // A server with shards leaves a placeholder under the snapshot's name. Without its layout, that placeholder
        // would be taken for the data.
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

    async fn layout(&self, disk: &dyn DynDisk) -> Result<Layout> {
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

    /// The files that hold the server's current data.
    async fn open(&self, host: &dyn DynHost) -> Result<SourceFiles> {
        self.wait_for_first_log(host).await;
        let log = match self.open_log(host).await {
            // With `appendonly no`, the unreadable remains of an old log must not prevent the backup of the
            // snapshot.
            Err(_) if self.has_log == Some(false) => None,
            opened => opened?,
        };
        let Some(log) = log else { return self.open_snapshot(host).await };
        // The server has gone on without this log. Only a snapshot from a later second is sure to be newer than its
        // end. A base of commands from Redis or an earlier release has no date, but a snapshot that was saved beside
        // a log is older than the end of every log.
        if let Some(ended_at) = ended_at(&log).await? {
            let is_newer =
                |snapshot: &SourceFiles| !snapshot.header.is_beside_log && snapshot.header.created > ended_at;
            return self.open_snapshot(host).await.ok().filter(is_newer).ok_or_else(|| {
                self.refusal(
                    "has no current data: the server has given up its append-only file, and has saved no snapshot \
                     since. If 'appendonly' was switched off, run BGSAVE a second later. After a full synchronisation, try again",
                )
            });
        }
        if self.has_log != Some(false) {
            return Ok(log);
        }
        // The configuration has no log, but there is one. Either CONFIG SET has switched it on, or it is left over
        // from a server that leaves no note.
        match self.open_snapshot(host).await {
            Ok(snapshot) if snapshot.is_later_than(&log) => Ok(snapshot),
            _ => Ok(log),
        }
    }

    /// None if the server has no append-only file, or has started without it.
    async fn open_log(&self, host: &dyn DynHost) -> Result<Option<SourceFiles>> {
        let path = self.path_of(&self.manifest);
        for _ in 0..ATTEMPTS {
            let opened_at = host.now().unix_seconds();
            let Some(text) = read_small_file(host.disk(), &path).await? else {
                if self.has_log == Some(true) {
                    return Err(self.refusal(&format!("has no {}", self.manifest)));
                }
                return Ok(None);
            };
            if self.is_log_unused(host, &text).await? {
                return Ok(None);
            }
            let manifest =
                Manifest::parse(&text).map_err(|error| BackupError::Failed(format!("{path}: {error}")))?;
            let files = self.open_files_of(host.disk(), &manifest, opened_at).await?;
            // An unchanged manifest proves that no rewrite has ended meanwhile. After one, the server no longer
            // completes the increments that it has replaced, so they could lack acknowledged writes.
            if read_small_file(host.disk(), &path).await? == Some(text) {
                let missing = || BackupError::Failed(format!("{path} names files that do not exist"));
                return files.map(Some).ok_or_else(missing);
            }
            host.sleep_until(host.now().mono + ATTEMPT_PAUSE).await;
        }
        Err(BackupError::Failed(format!(
            "the server rewrites its append-only file so often that {path} has changed during each of {ATTEMPTS} \
             attempts to open the files. Nothing is damaged: try again, or raise auto-aof-rewrite-min-size"
        )))
    }

    /// After `CONFIG SET appendonly yes` the server writes a base, and then the manifest that names it. Until then, an older
    /// snapshot would be all that there is to back up.
    async fn wait_for_first_log(&self, host: &dyn DynHost) {
        let disk = host.disk();
        let manifest = self.path_of(&self.manifest);
        let mut before = 0;
        let mut unchanged = 0;
        while self.has_log != Some(false) && unchanged < FIRST_LOG_POLLS {
            if disk.open(&manifest, OpenMode::Read).await.is_ok() {
                return;
            }
            let bytes = self.log_bytes(disk).await;
            // No base is being written, so there is nothing to wait for.
            if bytes == 0 {
                return;
            }
            unchanged = if bytes == before { unchanged + 1 } else { 0 };
            before = bytes;
            host.sleep_until(host.now().mono + FIRST_LOG_POLL).await;
        }
    }

    /// The size of all files beside the manifest.
    async fn log_bytes(&self, disk: &dyn DynDisk) -> u64 {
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

    /// None if a file of the manifest has been replaced meanwhile.
    pub(crate) async fn open_files_of(
        &self,
        disk: &dyn DynDisk,
        manifest: &Manifest,
        opened_at: u64,
    ) -> Result<Option<SourceFiles>> {
        let folder = self.manifest.rsplit_once('/').map_or("", |(folder, _)| folder);
        let mut opened = Vec::new();
        for entry in manifest.kept().chain(manifest.files()) {
            let path = self.path_of(&format!("{folder}/{}", entry.name));
            match disk.open(&path, OpenMode::Read).await {
                // The server removes a kept increment before it updates the manifest. Those before it now lead to a gap.
                Err(error) if error.kind() == ErrorKind::NotFound && entry.kept_bytes.is_some() => {
                    opened.clear()
                }
                Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
                file => opened.push(OpenFile { entry: entry.clone(), file: file.about(&path)?, bytes: 0 }),
            }
        }
        // The last file is measured first. If it holds anything, the earlier ones have stopped growing. In the
        // other order, the backup could miss the end of one increment and yet have the beginning of the next.
        for OpenFile { entry, file, bytes } in opened.iter_mut().rev() {
            *bytes = file.len().await.about(&entry.name)?;
        }
        let mut current = opened.split_off(opened.len() - manifest.files().count());
        let increments = current.split_off(usize::from(manifest.base.is_some()));
        let base = current.pop();
        let header = match &base {
            Some(base) => base.header().await?,
            None => BaseHeader::default(),
        };
        Ok(Some(SourceFiles {
            manifest: Some(self.manifest.clone()),
            base,
            header,
            increments,
            kept: opened,
            opened_at,
        }))
    }

    pub(crate) async fn open_snapshot(&self, host: &dyn DynHost) -> Result<SourceFiles> {
        let opened_at = host.now().unix_seconds();
        let path = self.path_of(&self.snapshot);
        let file = match host.disk().open(&path, OpenMode::Read).await {
            Err(error) if error.kind() == ErrorKind::NotFound => {
                return Err(BackupError::Failed(format!(
                    "there is nothing to back up in {}: no {} that is in use, and no {}. BGSAVE writes a snapshot",
                    self.directory, self.manifest, self.snapshot
                )));
            }
            file => file.about(&path)?,
        };
        let bytes = file.len().await.about(&path)?;
        let base = OpenFile { entry: LogFile::new(self.snapshot.clone(), 1), file, bytes };
        Ok(SourceFiles {
            manifest: None,
            header: base.header().await?,
            base: Some(base),
            increments: Vec::new(),
            kept: Vec::new(),
            opened_at,
        })
    }
}

impl SourceFiles {
    /// Whether this snapshot was saved after the base of a log, and without that log. A snapshot that was saved while
    /// a log was in use says so, and lacks the later writes of that log.
    pub fn is_later_than(&self, log: &SourceFiles) -> bool {
        !self.header.is_beside_log && self.header.created > log.header.created
    }
}

impl OpenFile {
    pub async fn read(&self, offset: u64, len: usize) -> Result<Bytes> {
        self.file.read(offset, len).await.about(&self.entry.name)
    }

    async fn tail(&self) -> Result<Bytes> {
        let len = self.bytes.min(TAIL_BYTES);
        self.read(self.bytes - len, len as usize).await
    }

    async fn header(&self) -> Result<BaseHeader> {
        Ok(BaseHeader::read(&self.read(0, HEADER_BYTES).await?, &self.tail().await?))
    }
}

/// The second in which the server has given up this log, if it has.
pub(crate) async fn ended_at(log: &SourceFiles) -> Result<Option<u64>> {
    // BGREWRITEAOF without `appendonly` writes a base that no write follows.
    if log.increments.is_empty() {
        return Ok(Some(log.header.created));
    }
    // An empty increment may have been prepared for a rewrite, so the closing line is in the last one with content.
    match log.increments.iter().rfind(|increment| increment.bytes > 0) {
        Some(last) => Ok(log_ended_at(&last.tail().await?)),
        None => Ok(None),
    }
}

/// None if there is no such file.
pub(crate) async fn read_small_file(disk: &dyn DynDisk, path: &str) -> Result<Option<Bytes>> {
    let file = match disk.open(path, OpenMode::Read).await {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        opened => opened.about(path)?,
    };
    let len = file.len().await.about(path)?;
    file.read(0, usize::try_from(len).unwrap_or(usize::MAX)).await.map(Some).about(path)
}
