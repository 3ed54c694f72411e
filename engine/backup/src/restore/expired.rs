//! `--keep-expired`: a server deletes the restored keys whose time to live has passed since. Which keys those are is known
//! only at the end of the log. So the dataset is loaded here, by the server's own code, and saved without these times.

use std::collections::BTreeMap;
use std::io;

use squall_net::{Disk, DiskFile, Host, OpenMode};
use squall_node::check::{DATABASES_MAX, ExpiredBetween};
use squall_node::resharding::Part;
use squall_node::{Config, DiskDone, DiskError, DiskOp, DiskResult, Effect, FileId, LogLevel, Node, OpenFor};

use super::files::unfinished;
use crate::error::{About, BackupError, Result};

/// Loads `files`, a value of `preload-file`. If anything has expired in this time, it writes the dataset to `base`. Returns
/// the number of changed keys.
pub(super) async fn rewrite_without_expiry<H: Host>(
    host: &H,
    files: &str,
    base: &str,
    between: ExpiredBetween,
) -> Result<u64> {
    let mut dataset = load(host, files).await?;
    let kept_keys = dataset.keep_expired(between);
    if kept_keys == 0 {
        return Ok(0);
    }
    let written = unfinished(base);
    let file = host.disk().open(&written, OpenMode::Truncate).await.about(&written)?;
    loop {
        let (slices, is_last) = dataset.snapshot_slice();
        for slice in slices {
            file.append(slice).await.about(&written)?;
        }
        if is_last {
            break;
        }
    }
    file.sync().await.about(&written)?;
    host.disk().rename(&written, base).await.about(base)?;
    Ok(kept_keys)
}

async fn load<H: Host>(host: &H, files: &str) -> Result<Part> {
    let mut seed = [0; 32];
    host.entropy(&mut seed);
    let config =
        Config { preload_file: files.to_owned(), databases: DATABASES_MAX as _, ..Config::default() };
    let mut node = Node::reader(config, seed, host.now());
    let mut open_files = BTreeMap::new();
    let mut last_warning = String::new();
    loop {
        match node.poll_effect() {
            Some(Effect::Disk(request)) if node.is_loading() => {
                let result = read(host.disk(), &mut open_files, request.op).await;
                let result =
                    result.map_err(|error| DiskError { kind: error.kind(), message: error.to_string() });
                node.disk_done(DiskDone { ticket: request.ticket, result }, host.now());
            }
            Some(Effect::Log { level: LogLevel::Warning, message, .. }) => last_warning = message,
            None if !node.is_loading() => return Ok(node.take_part()),
            Some(Effect::Exit { .. }) | None => {
                return Err(BackupError::Failed(format!(
                    "--keep-expired cannot load the dataset: {last_warning}"
                )));
            }
            Some(_) => {}
        }
    }
}

/// Executes an operation of a node that only reads.
async fn read<D: Disk>(
    disk: &D,
    open_files: &mut BTreeMap<FileId, D::File>,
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
        _ => return Err(io::ErrorKind::ReadOnlyFilesystem.into()),
    }
    Ok(DiskResult::Done)
}
