//! The files in a server's folders, with errors that name them.

use std::io::{self, ErrorKind};

use bytes::Bytes;
use squall_net::{Disk, DiskFile, OpenMode};
use squall_node::Config;
use squall_node::check::Manifest;
use squall_node::resharding::Layout;

/// An operator puts a file of this name into the folder of a shard, to accept that it lacks a data file.
pub(super) const INCOMPLETE: &str = "incomplete";

pub(super) fn about(path: &str) -> impl Fn(io::Error) -> String {
    move |error| format!("{path}: {error}")
}

/// None if the file is missing.
pub(super) fn found<T>(path: &str, result: io::Result<T>) -> Result<Option<T>, String> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        result => result.map(Some).map_err(about(path)),
    }
}

pub(super) fn join(folder: &str, name: &str) -> String {
    if folder.is_empty() || name.starts_with('/') { name.to_owned() } else { format!("{folder}/{name}") }
}

pub(super) fn parent(path: &str) -> &str {
    path.rsplit_once('/').map_or(".", |(folder, _)| folder)
}

pub(super) fn manifest_of(config: &Config) -> String {
    format!("{}/{}.manifest", config.appenddirname, config.appendfilename)
}

async fn read_front(disk: &impl Disk, path: &str, bytes_max: usize) -> Result<Option<Bytes>, String> {
    let Some(file) = found(path, disk.open(path, OpenMode::Read).await)? else { return Ok(None) };
    let len = file.len().await.map_err(about(path))?;
    file.read(0, len.min(bytes_max as u64) as usize).await.map(Some).map_err(about(path))
}

pub(super) async fn read(disk: &impl Disk, path: &str) -> Result<Option<Bytes>, String> {
    read_front(disk, path, usize::MAX).await
}

pub(super) async fn exists(disk: &impl Disk, path: &str) -> Result<bool, String> {
    Ok(found(path, disk.open(path, OpenMode::Read).await)?.is_some())
}

/// The content is durable afterwards, the name not yet.
pub(super) async fn write(disk: &impl Disk, path: &str, content: Bytes) -> Result<(), String> {
    let file = disk.open(path, OpenMode::Truncate).await.map_err(about(path))?;
    file.append(content).await.map_err(about(path))?;
    file.sync().await.map_err(about(path))
}

/// What one folder has under the configured names.
#[derive(Default)]
pub(super) struct DataFiles {
    pub snapshot: Vec<String>,
    /// The manifest and all that it names, or the single file of Redis 6.
    pub log: Vec<String>,
    /// Such a single file beside a manifest. No server reads it.
    pub unused: Vec<String>,
    /// Files with a fixed text instead of data. Release 0.2.0 put them in `dir` under the usual names, so
    /// that a program that knows no shards would fail to load them instead of starting empty.
    pub placeholders: Vec<String>,
}

impl DataFiles {
    pub async fn find(disk: &impl Disk, config: &Config, folder: &str) -> Result<DataFiles, String> {
        let mut files = DataFiles::default();
        let names = [&config.dbfilename, &manifest_of(config), &config.appendfilename];
        for (name, list) in names.into_iter().zip([&mut files.snapshot, &mut files.log, &mut files.unused]) {
            let path = join(folder, name);
            match read_front(disk, &path, Layout::PLACEHOLDER.len()).await? {
                Some(front) if front == Layout::PLACEHOLDER => files.placeholders.push(path),
                Some(_) => list.push(path),
                None => {}
            }
        }
        // Without a manifest, the single file in the format of Redis 6 is the one that a server loads.
        let Some(path) = files.log.first().cloned() else {
            files.log = std::mem::take(&mut files.unused);
            return Ok(files);
        };
        // The node that loads a damaged manifest says what is wrong with it.
        let manifest = Manifest::parse(&read(disk, &path).await?.unwrap_or_default()).unwrap_or_default();
        files
            .log
            .extend(manifest.files().chain(&manifest.history).map(|file| join(parent(&path), &file.name)));
        files.log.push(join(parent(&path), &format!("{}.unsynced", config.appendfilename)));
        Ok(files)
    }

    pub fn all(&self) -> impl Iterator<Item = &String> {
        self.snapshot.iter().chain(&self.log).chain(&self.unused)
    }
}

/// A snapshot or a manifest in a shard's folder, under any name.
pub(super) async fn any_data_in(disk: &impl Disk, folder: &str) -> Option<String> {
    for name in disk.list(folder).await.ok()? {
        let path = join(folder, &name);
        // What cannot be listed is taken for a file. Every snapshot begins with `REDIS`.
        let is_data = match disk.list(&path).await {
            Ok(names) => names.iter().any(|name| name.ends_with(".manifest")),
            Err(_) => {
                read_front(disk, &path, 5).await.is_ok_and(|front| front.is_some_and(|it| it == "REDIS"))
            }
        };
        // A `temp-` file is left over from an unfinished save, and no server would load it.
        if is_data && !name.starts_with("temp-") {
            return Some(path);
        }
    }
    None
}
