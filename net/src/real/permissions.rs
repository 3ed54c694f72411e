//! Who may use the files that a server creates. Other users cannot read them, and the group can, so that another user can
//! make backups. In a directory that is shared with the group, the group may write them too.
//!
//! Some network file systems allow no change of a mode or a group. A file then stays as it was created.
#![allow(clippy::disallowed_methods, reason = "this is where real files are reached")]

use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown};
use std::path::Path;

use super::platform::file_creation_mask;

/// Of a file that only its owner can read.
pub(super) const PRIVATE_MODE: u32 = 0o600;
/// Of any other new file, less the bits of the umask.
pub(super) const NEW_FILE_MODE: u32 = 0o640;
pub(super) const NEW_DIRECTORY_MODE: u32 = 0o750;

const GROUP_READS: u32 = 0o040;
const GROUP_WRITES: u32 = 0o020;
const OTHERS_WRITE: u32 = 0o002;
/// Only its owner can replace a file in such a directory, as in `/tmp`.
const STICKY: u32 = 0o1000;

/// Lets the group write a new file or folder if it could replace it anyway. A platform that gives each start another user
/// of one group relies on that: the next user has to continue the append-only file. A umask that hides files from the
/// group is respected.
pub(super) fn share_like_directory(path: &Path) {
    let (Ok(file), Some(Ok(directory))) = (fs::metadata(path), path.parent().map(fs::metadata)) else {
        return;
    };
    let writers = if file.gid() == directory.gid() { GROUP_WRITES } else { OTHERS_WRITE };
    if directory.mode() & (writers | STICKY) == writers && file.mode() & GROUP_READS != 0 {
        let _ = fs::set_permissions(path, Permissions::from_mode(file.mode() | GROUP_WRITES));
    }
}

/// Gives a private file the group and the mode of the one that it is about to replace, or else those of a new file.
pub(super) fn prepare_to_replace(private: &Path, replaced: &Path) {
    if let Ok(replaced) = fs::metadata(replaced) {
        let _ = chown(private, None, Some(replaced.gid()));
        let _ = fs::set_permissions(private, replaced.permissions());
    } else {
        let _ = fs::set_permissions(private, Permissions::from_mode(NEW_FILE_MODE & !file_creation_mask()));
        share_like_directory(private);
    }
}
