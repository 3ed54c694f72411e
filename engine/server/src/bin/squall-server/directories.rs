//! Whether the server can use the directories of its data. A server that can't write there takes writes and loses them
//! with its end.

use std::path::Path;

use rustix::fs::{Access, access};
use squall_node::Config;
use squall_node::resharding::Layout;

use crate::command_line;

/// What prevents the server from keeping its data. Paths are relative to `base`.
pub fn faults(config: &Config, base: &Path) -> Vec<String> {
    if let Some(complaint) = squall_backup::unfinished_restore(base) {
        return vec![complaint];
    }
    if config.save.is_empty()
        && !config.appendonly
        && !config.cluster_enabled
        && config.group_members.is_empty()
    {
        return Vec::new();
    }
    let mut directories = vec![base.to_owned()];
    let folders = Layout::of(config).folders();
    directories.extend(
        folders.iter().filter(|it| !it.is_empty()).map(|it| base.join(it)).filter(|path| path.exists()),
    );
    if config.appendonly {
        let logs = directories.clone().into_iter().map(|folder| folder.join(&config.appenddirname));
        directories.extend(logs.filter(|path| path.exists()));
    }
    let complaint = |path: &std::path::PathBuf| {
        let error = unwritable(path)?;
        Some(format!(
            "can't write to '{}' as user {}: {error}. The data is kept there. {}",
            path.display(),
            rustix::process::geteuid().as_raw(),
            remedy()
        ))
    };
    directories.iter().filter_map(complaint).collect()
}

/// Why this process cannot create files in a directory. A full disk is no reason, since it can be emptied.
pub fn unwritable(directory: &Path) -> Option<std::io::Error> {
    access(directory.join("."), Access::WRITE_OK | Access::EXEC_OK).err().map(Into::into)
}

fn remedy() -> String {
    let owner = "Make that user the owner of the directory and its files, choose another one with 'dir', or keep nothing with \
                 \"save ''\" and 'appendonly no'";
    match command_line::is_container_image() {
        true => format!(
            "{owner}. For a folder of the host: -v FOLDER:/data:U with Podman, or --user $(id -u) with Docker"
        ),
        false => owner.to_owned(),
    }
}
