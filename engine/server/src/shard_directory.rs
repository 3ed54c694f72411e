//! What a process does about a `dir` with shards, and a host cannot: locking it, and removing empty folders.
#![allow(clippy::disallowed_methods, reason = "a lock is the process's own")]

use std::fs::{self, File, TryLockError};
use std::path::Path;

use squall_net::real::platform;
use squall_node::Config;
use squall_node::resharding::Layout;

const LOCK: &str = "shards.lock";

/// Keeps other servers out until the file is dropped. None if there are no shards, or no lock can be had there.
pub fn lock(config: &Config) -> Result<Option<File>, String> {
    let directory = Path::new(&config.dir);
    let is_marked = [Layout::FILE, Layout::JOURNAL].iter().any(|name| directory.join(name).exists());
    let has_shards = is_marked || config.shards > 1;
    let opened = File::options().create(has_shards).truncate(false).write(true).open(directory.join(LOCK));
    let Ok(file) = opened else { return Ok(None) };
    let locked = if has_shards { file.try_lock() } else { file.try_lock_shared() };
    let other = match locked {
        Err(TryLockError::WouldBlock) => Some("another server".to_owned()),
        // A server with one shard may hold no lock, and would go on writing to removed files.
        _ if has_shards && !is_marked => {
            platform::process_with_file_in(&directory.join(&config.appenddirname))
                .map(|id| format!("process {id}"))
        }
        _ => None,
    };
    match other {
        Some(other) => Err(format!(
            "'{}' is in use by {other}. A server with shards needs a 'dir' of its own",
            config.dir
        )),
        None => Ok(Some(file)),
    }
}

/// Removes the folders of former shards, if they are empty.
pub fn remove_empty_folders(config: &Config) {
    let directory = Path::new(&config.dir);
    if !directory.join(LOCK).exists() {
        return;
    }
    let layout = fs::read(directory.join(Layout::FILE)).ok().and_then(|text| Layout::parse(&text).ok());
    for index in layout.map_or(0, |layout| layout.count)..u16::MAX {
        let folder = directory.join(format!("shard-{index}"));
        let _ = fs::remove_dir(folder.join(&config.appenddirname));
        if fs::remove_dir(folder).is_err() && index > 0 {
            break;
        }
    }
}
