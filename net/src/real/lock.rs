//! Locks on files, by `flock`. The kernel ends such a lock with its process, however that ends.
#![allow(clippy::disallowed_methods, reason = "this is where real files are locked")]

use std::fs::{self, File, TryLockError};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use super::permissions::share_like_directory;
use crate::{FileLock, LockFile};

/// The server of another user has to open the file to see that it is locked.
const LOCK_FILE_MODE: u32 = 0o644;

struct Held {
    file: File,
    path: PathBuf,
    afterwards: LockFile,
}

impl Drop for Held {
    fn drop(&mut self) {
        if self.afterwards == LockFile::IsRemoved && has_name(&self.file, &self.path) {
            let _ = fs::remove_file(&self.path);
        }
        // Closing is not enough while a child process that is being started has a copy of the descriptor.
        let _ = self.file.unlock();
    }
}

pub(super) fn lock(path: PathBuf, afterwards: LockFile) -> io::Result<FileLock> {
    loop {
        // NFS locks only files that are open for writing. Elsewhere reading is enough, as for a file of another user.
        let file = File::options().write(true).create(true).truncate(false).mode(LOCK_FILE_MODE).open(&path);
        let file = file.or_else(|error| File::open(&path).map_err(|_| error))?;
        file.try_lock()?;
        share_like_directory(&path);
        // The last holder may have removed the file since it was opened here. Nobody else would see this lock.
        if has_name(&file, &path) {
            return Ok(FileLock::new(Held { file, path, afterwards }));
        }
    }
}

pub(super) fn is_locked(path: &Path) -> io::Result<bool> {
    let file = match File::open(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(false),
        opened => opened?,
    };
    match file.try_lock_shared() {
        Ok(()) => file.unlock().map(|()| false),
        Err(TryLockError::WouldBlock) => Ok(true),
        Err(TryLockError::Error(error)) => Err(error),
    }
}

fn has_name(file: &File, path: &Path) -> bool {
    match (file.metadata(), fs::metadata(path)) {
        (Ok(open), Ok(named)) => open.ino() == named.ino(),
        (_, named) => !named.is_err_and(|error| error.kind() == ErrorKind::NotFound),
    }
}
