//! Loads restored files with the server's own code, and counts their keys. Only executing a log tells which keys it leaves.

use std::collections::BTreeMap;
use std::io;

use squall_net::OpenMode;
use squall_node::check::{DATABASES_MAX, FileCheck, FileKind, FileReport};
use squall_node::resharding::Part;
use squall_node::{Config, DiskDone, DiskError, DiskOp, DiskResult, Effect, FileId, LogLevel, Node, OpenFor};

use super::Restored;

const CHUNK_BYTES: usize = 1 << 20;

/// A function that is called before each read of a load. Its error ends the load, and says why.
pub(crate) type MemoryCheck<'a> = &'a dyn Fn() -> Result<(), String>;

/// The number of keys in a restored directory, including those that have expired since. An error says why it is unknown.
pub(crate) async fn count_keys(
    host: &dyn DynHost,
    directory: &str,
    restored: &Restored,
    check_memory: MemoryCheck<'_>,
) -> Result<u64, String> {
    let mut keys = 0;
    for folder in restored.layout.folders() {
        let folder = if folder.is_empty() { directory.to_owned() } else { format!("{directory}/{folder}") };
        if let Some(manifest) = &restored.manifest {
            keys += load(host, &format!("aof:{folder}/{manifest}"), check_memory).await?.key_count() as u64;
        } else if let Some(snapshot) = &restored.snapshot {
            let path = format!("{folder}/{snapshot}");
            let report = check_file(host.disk(), &path, FileKind::Rdb).await;
            let report = report.map_err(|error| format!("{path}: {error}"))?;
            keys += report.fault.map_or(Ok(report.keys), Err)?;
        }
    }
    Ok(keys)
}

/// The datasets in a restored directory: one, or one for each shard of the server.
pub(crate) async fn load_parts(
    host: &dyn DynHost,
    directory: &str,
    restored: &Restored,
) -> Result<Vec<Part>, String> {
    let mut parts = Vec::new();
    for folder in restored.layout.folders() {
        let folder = if folder.is_empty() { directory.to_owned() } else { format!("{directory}/{folder}") };
        let log = restored.manifest.as_ref().map(|manifest| format!("aof:{folder}/{manifest}"));
        let snapshot = restored.snapshot.as_ref().map(|snapshot| format!("rdb:{folder}/{snapshot}"));
        parts.push(load(host, &log.or(snapshot).ok_or("it has no file")?, &|| Ok(())).await?);
    }
    Ok(parts)
}

/// Decodes a snapshot or a base, without keeping its keys in memory.
pub(super) async fn check_file(disk: &dyn DynDisk, path: &str, kind: FileKind) -> io::Result<FileReport> {
    let file = disk.open(path, OpenMode::Read).await?;
    let mut check = FileCheck::begin(kind);
    let mut offset = 0;
    loop {
        let chunk = file.read(offset, CHUNK_BYTES).await?;
        offset += chunk.len() as u64;
        if chunk.is_empty() || !check.take(kind, &chunk) {
            return Ok(check.finish(offset));
        }
    }
}

/// Loads `files`, a value of `preload-file`.
pub(super) async fn load(
    host: &dyn DynHost,
    files: &str,
    check_memory: MemoryCheck<'_>,
) -> Result<Part, String> {
    let mut seed = [0; 32];
    host.entropy(&mut seed);
    // A backup does not record `databases`, so every number that a server could have used is allowed.
    let config =
        Config { preload_file: files.to_owned(), databases: DATABASES_MAX as _, ..Config::default() };
    let mut node = Node::reader(config, seed, host.now());
    let mut open_files = BTreeMap::new();
    let mut last_warning = String::new();
    loop {
        match node.poll_effect() {
            Some(Effect::Disk(request)) if node.is_loading() => {
                check_memory()?;
                let result = read(host.disk(), &mut open_files, request.op).await;
                let result =
                    result.map_err(|error| DiskError { kind: error.kind(), message: error.to_string() });
                node.disk_done(DiskDone { ticket: request.ticket, result }, host.now());
            }
            Some(Effect::Log { level: LogLevel::Warning, message, .. }) => last_warning = message,
            None if !node.is_loading() => return Ok(node.take_part()),
            // The node has given up, or is still loading but asks for nothing more. It has logged the reason.
            Some(Effect::Exit { .. }) | None => return Err(last_warning),
            Some(_) => {}
        }
    }
}

/// Executes an operation of a node that only reads.
async fn read(
    disk: &dyn DynDisk,
    open_files: &mut BTreeMap<FileId, File>,
    op: DiskOp,
) -> io::Result<DiskResult> {
    let open = |file| open_files.get(&file).ok_or(io::ErrorKind::NotFound);
    match op {
        DiskOp::Len { file } => return Ok(DiskResult::Len(open(file)?.len().await?)),
        DiskOp::Read { file, offset, len } => {
            return Ok(DiskResult::Bytes(open(file)?.read(offset, len).await?));
        }
        DiskOp::Open { file, path, mode: OpenFor::Reading } => {
            open_files.insert(file, disk.open(&path, OpenMode::Read).await?);
        }
        DiskOp::Close { file } => {
            open_files.remove(&file);
        }
        // A start looks for other files than those that it is told to load.
        DiskOp::List { .. } | DiskOp::Identify { .. } | DiskOp::FreeSpace { .. } => {
            return Err(io::ErrorKind::NotFound.into());
        }
        _ => return Err(io::ErrorKind::ReadOnlyFilesystem.into()),
    }
    Ok(DiskResult::Done)
}
use crate::host::{DynDisk, DynHost, File};
