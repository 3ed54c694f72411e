//! Removes the temporary files that a killed server has left in `dir`.
//!
//! A server locks each of its temporary files until it renames or removes it, so those of a server that runs are known.
//! The temporary files of the configuration, of the ACL file, of a site's lost values and of a change of `shards` are not
//! touched: after a crash they may be the only copy.
#![allow(clippy::disallowed_methods, reason = "locks and the times of files are the process's own")]

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use squall_node::Config;
use squall_node::check::Manifest;

/// A server creates a file, then locks it, then writes. So an empty file that is younger may not be locked yet.
const EMPTY_AGE_MIN: Duration = Duration::from_secs(60);

/// A whole RDB file ends with this byte and a checksum.
const RDB_END: u8 = 0xff;
const RDB_CHECKSUM_BYTES: u64 = 8;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Leftover {
    /// `temp-N.rdb` or `temp-repl-N.rdb`.
    Snapshot,
    /// `temp-N.base`, of an append-only file.
    Base,
    /// `NAME.N.tmp`, which never took effect.
    State,
}

/// Returns lines for the log.
pub fn remove(config: &Config) -> Vec<String> {
    let mut lines = Vec::new();
    for folder in data_folders(Path::new(&config.dir)) {
        let log_folder = folder.join(&config.appenddirname);
        for path in [entries(&folder), entries(&log_folder)].concat() {
            let Some(leftover) = Leftover::of(&path, config) else { continue };
            let Some(file) = lock_if_abandoned(&path) else { continue };
            let shown = path.display();
            if may_hold_dataset(&file, leftover) && !is_superseded(&path, leftover, &folder, config) {
                lines.push(format!(
                    "'{shown}' was left by a server that was killed. It is kept, because no other file may have its data"
                ));
                continue;
            }
            lines.push(match fs::remove_file(&path) {
                Ok(()) => format!("Removed '{shown}', which was left by a server that was killed"),
                Err(error) => {
                    format!("'{shown}' was left by a server that was killed, and cannot be removed: {error}")
                }
            });
        }
    }
    lines
}

impl Leftover {
    fn of(path: &Path, config: &Config) -> Option<Leftover> {
        let name = name_of(path);
        if name == config.dbfilename || config.preload_file.ends_with(name) {
            return None;
        }
        if is_numbered(name, "temp-", ".rdb") || is_numbered(name, "temp-repl-", ".rdb") {
            return Some(Leftover::Snapshot);
        }
        if is_numbered(name, "temp-", ".base") {
            return Some(Leftover::Base);
        }
        let manifest = format!("{}.manifest", config.appendfilename);
        let site_note = format!("{}.site", config.appendfilename);
        let decisions = squall_node::decisions_file(config);
        let states = [
            &manifest,
            &site_note,
            &decisions,
            &config.cluster_config_file,
            &config.shared_settings_file,
            "group.conf",
            "group.ended",
        ];
        let state = states.into_iter().find(|state| is_numbered(name, &format!("{state}."), ".tmp"))?;
        path.with_file_name(state).exists().then_some(Leftover::State)
    }
}

/// `dir`, and the folders of its shards.
fn data_folders(directory: &Path) -> Vec<PathBuf> {
    let mut folders = entries(directory);
    folders.retain(|path| is_numbered(name_of(path), "shard-", ""));
    folders.push(directory.to_owned());
    folders
}

/// Opens and locks a file, unless a running server may need it.
fn lock_if_abandoned(path: &Path) -> Option<File> {
    let metadata = fs::symlink_metadata(path).ok().filter(fs::Metadata::is_file)?;
    let age = metadata.modified().ok()?.elapsed().unwrap_or_default();
    if metadata.len() == 0 && age < EMPTY_AGE_MIN {
        return None;
    }
    // NFS locks only files that are open for writing.
    let file = File::options().read(true).write(true).open(path).ok()?;
    file.try_lock().ok()?;
    Some(file)
}

/// An RDB file without its end cannot be loaded. A base of commands can, wherever it ends.
fn may_hold_dataset(file: &File, leftover: Leftover) -> bool {
    let Ok(metadata) = file.metadata() else { return true };
    let byte_at = |offset: u64| {
        let mut byte = [0];
        file.read_exact_at(&mut byte, offset).ok().map(|()| byte[0])
    };
    let has_end = metadata.len().checked_sub(RDB_CHECKSUM_BYTES + 1).and_then(byte_at) == Some(RDB_END);
    match leftover {
        Leftover::Snapshot => has_end,
        Leftover::Base => has_end || matches!(byte_at(0), Some(b'*' | b'#')),
        Leftover::State => false,
    }
}

/// Whether the server has files with the same data, or with newer data.
fn is_superseded(path: &Path, leftover: Leftover, folder: &Path, config: &Config) -> bool {
    let log_folder = folder.join(&config.appenddirname);
    let manifest = fs::read(log_folder.join(format!("{}.manifest", config.appendfilename)));
    let manifest = manifest.ok().and_then(|text| Manifest::parse(&text).ok());
    // A log that has got its first base has all writes since.
    let has_whole_log = manifest.is_some_and(|manifest| manifest.base.is_some());
    if config.appendonly && has_whole_log {
        return true;
    }
    let modified = |path: &Path| -> Option<SystemTime> { fs::metadata(path).ok()?.modified().ok() };
    let times = modified(&folder.join(&config.dbfilename)).zip(modified(path));
    leftover == Leftover::Snapshot && times.is_some_and(|(snapshot, left)| snapshot > left)
}

/// In the order of their names. None for what is no readable folder.
fn entries(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let mut paths: Vec<PathBuf> = entries.map(|entry| entry.path()).collect();
    paths.sort_unstable();
    paths
}

fn name_of(path: &Path) -> &str {
    path.file_name().and_then(|name| name.to_str()).unwrap_or_default()
}

fn is_numbered(name: &str, prefix: &str, suffix: &str) -> bool {
    let number = name.strip_prefix(prefix).and_then(|rest| rest.strip_suffix(suffix)).unwrap_or_default();
    !number.is_empty() && number.bytes().all(|byte| byte.is_ascii_digit())
}
