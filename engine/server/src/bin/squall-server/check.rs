//! `squall-server --check-rdb FILE` and `--check-aof [--fix] FILE|MANIFEST`: whether a server could load these files.
//! `--fix` cuts off a damaged end of the last file, and keeps what it cuts off beside it. A member of a
//! group loses its vote by that. In a directory with shards,
//! the usual name stands for that file of each shard.
#![allow(clippy::disallowed_methods, reason = "files are checked without a host")]

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

use squall_node::check::{
    FileCheck, FileKind, FileReport, GROUP_CONF, files_of_manifest, group_conf_without_vote,
};
use squall_node::resharding::Layout;

use crate::log;

const CHUNK_BYTES: usize = 1 << 20;

/// The files to check.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Task {
    pub kind: FileKind,
    pub path: PathBuf,
    pub fix: bool,
}

/// Prints the result. True if everything can be loaded, after a repair if there was one.
pub fn run(task: &Task) -> Result<bool, String> {
    let Some(paths) = paths_in_shards(&task.path) else { return check_dataset(task) };
    paths
        .into_iter()
        .try_fold(true, |are_whole, path| Ok(check_dataset(&Task { path, ..task.clone() })? && are_whole))
}

/// The files that a placeholder stands for.
fn paths_in_shards(path: &Path) -> Option<Vec<PathBuf>> {
    let placeholder = Layout::PLACEHOLDER.as_bytes();
    if fs::metadata(path).ok()?.len() != placeholder.len() as u64 || fs::read(path).ok()? != placeholder {
        return None;
    }
    let path = std::path::absolute(path).ok()?;
    path.ancestors().skip(1).take(2).find_map(|directory| {
        let layout = Layout::parse(&fs::read(directory.join(Layout::FILE)).ok()?).ok()?;
        let name = path.strip_prefix(directory).ok()?;
        Some(layout.folders().iter().map(|folder| directory.join(folder).join(name)).collect())
    })
}

fn check_dataset(task: &Task) -> Result<bool, String> {
    let files = match task.kind {
        FileKind::Rdb => vec![task.path.clone()],
        FileKind::Log => files_of_log(&task.path)?,
    };
    for (index, path) in files.iter().enumerate() {
        let complain = |error: io::Error| format!("{}: {error}", path.display());
        let report = check(task.kind, path).map_err(complain)?;
        log::say_plainly(&told(path, &report));
        if report.fault.is_none() {
            continue;
        }
        // Later files depend on this one.
        let later: Vec<&PathBuf> = files[index + 1..].iter().filter(|path| !is_empty(path)).collect();
        if let Some(later) = later.first() {
            log::say_plainly(&format!(
                "{}: it is not the last file, {} follows. It can't be cut.",
                path.display(),
                later.display()
            ));
            return Ok(false);
        }
        if !task.fix {
            return Ok(false);
        }
        take_vote_away(path).map_err(complain)?;
        let kept = cut(path, &report).map_err(complain)?;
        let cut_bytes = report.size_bytes - report.whole_bytes;
        let told = format!("{}: cut off {cut_bytes} bytes, kept in {}", path.display(), kept.display());
        log::say_plainly(&told);
    }
    Ok(true)
}

/// The files of a manifest, or the file itself.
fn files_of_log(path: &Path) -> Result<Vec<PathBuf>, String> {
    let complain = |what: String| format!("{}: {what}", path.display());
    let mut front = Vec::new();
    let file = File::open(path).map_err(|error| complain(error.to_string()))?;
    file.take(5).read_to_end(&mut front).map_err(|error| complain(error.to_string()))?;
    let is_manifest = front == b"file " || path.extension().is_some_and(|extension| extension == "manifest");
    if !is_manifest {
        return Ok(vec![path.to_owned()]);
    }
    let text = fs::read(path).map_err(|error| complain(error.to_string()))?;
    let names = files_of_manifest(&text).map_err(complain)?;
    log::say_plainly(&format!("{}: names {} files", path.display(), names.len()));
    Ok(names.iter().map(|name| path.with_file_name(name)).collect())
}

fn check(kind: FileKind, path: &Path) -> io::Result<FileReport> {
    let mut file = File::open(path)?;
    let size_bytes = file.metadata()?.len();
    let mut check = FileCheck::begin(kind);
    let mut chunk = vec![0; CHUNK_BYTES];
    loop {
        let count = file.read(&mut chunk)?;
        if count == 0 || !check.take(kind, &chunk[..count]) {
            return Ok(check.finish(size_bytes));
        }
    }
}

fn told(path: &Path, report: &FileReport) -> String {
    let FileReport { keys, commands, size_bytes, whole_bytes, fault } = report;
    let held = match (*keys, *commands) {
        (keys, 0) => format!("{keys} keys"),
        (0, commands) => format!("{commands} commands"),
        (keys, commands) => format!("{keys} keys and {commands} commands"),
    };
    match fault {
        None => format!("{}: {held} in {size_bytes} bytes, whole", path.display()),
        Some(fault) => format!(
            "{}: {fault}. {held} can be loaded from the {whole_bytes} bytes before; {} bytes can't.",
            path.display(),
            size_bytes - whole_bytes
        ),
    }
}

fn is_empty(path: &Path) -> bool {
    fs::metadata(path).is_ok_and(|facts| facts.len() == 0)
}

/// Takes the vote of the group's member to which this file of a log belongs, if there is one. That has to be durable
/// before the cut: after a power loss, the member itself may not know of the last second of its log.
fn take_vote_away(log_file: &Path) -> io::Result<()> {
    let log_file = std::path::absolute(log_file)?;
    // The files of a log lie in `appenddirname`, which lies in the server's directory.
    let resolved = fs::canonicalize(&log_file)?;
    let mut directories = [&log_file, &resolved].into_iter().filter_map(|file| file.ancestors().nth(2));
    let Some(directory) = directories.find(|directory| directory.join(GROUP_CONF).exists()) else {
        return Ok(());
    };
    let path = directory.join(GROUP_CONF);
    let text = group_conf_without_vote(&fs::read_to_string(&path)?);
    let text = text.map_err(|reason| io::Error::other(format!("{}: {reason}", path.display())))?;
    // The file is overwritten in place, so that it keeps its owner. Only one digit of it changes.
    let mut file = OpenOptions::new().write(true).open(&path)?;
    file.write_all(text.as_bytes())?;
    file.set_len(text.len() as u64)?;
    file.sync_all()?;
    log::say_plainly(&format!("{}: this member has no vote until it has caught up", path.display()));
    Ok(())
}

/// Copies the end of the file to another file, then cuts it off. Both are durable.
fn cut(path: &Path, report: &FileReport) -> io::Result<PathBuf> {
    let mut kept = path.as_os_str().to_owned();
    kept.push(format!(".cut-at-{}", report.whole_bytes));
    let kept = PathBuf::from(kept);
    let mut file = OpenOptions::new().read(true).write(true).open(path)?;
    file.seek(SeekFrom::Start(report.whole_bytes))?;
    let mut copy = File::create(&kept)?;
    io::copy(&mut file, &mut copy)?;
    copy.sync_all()?;
    file.set_len(report.whole_bytes)?;
    file.sync_all()?;
    Ok(kept)
}
