//! Removes the folders of former shards, which a host cannot do.
#![allow(clippy::disallowed_methods, reason = "a host removes no folders")]

use std::fs;
use std::path::Path;

use squall_backup::ownership::SHARDS_LOCK;
use squall_node::Config;
use squall_node::resharding::Layout;

/// Removes the folders of former shards, if they are empty.
pub fn remove_empty_folders(config: &Config) {
    let directory = Path::new(&config.dir);
    if !directory.join(SHARDS_LOCK).exists() {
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
