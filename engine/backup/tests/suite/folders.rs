//! A folder as a target: what it syncs, what a failed write leaves, and what happens when it is emptied.

use std::cell::RefCell;
use std::io;
use std::rc::Rc;

use squall_backup::{Folder, Target};
use squall_net::{Disk, FileIdentity, FileLock, LockFile, OpenMode};

use crate::machine::{MemoryDisk, MemoryFile, on_machine};

/// A disk that records which folders are synced. Like a real one, it cannot sync a folder that is missing.
#[derive(Clone, Default)]
struct WatchedDisk {
    disk: MemoryDisk,
    synced: Rc<RefCell<Vec<String>>>,
    /// The last step of writing an object fails.
    is_full: bool,
}

impl Disk for WatchedDisk {
    type File = MemoryFile;

    fn open(&self, path: &str, mode: OpenMode) -> impl Future<Output = io::Result<MemoryFile>> + 'static {
        self.disk.open(path, mode)
    }

    fn rename(&self, from: &str, to: &str) -> impl Future<Output = io::Result<()>> + 'static {
        let renaming = (!self.is_full).then(|| self.disk.rename(from, to));
        async { renaming.ok_or(io::ErrorKind::StorageFull)?.await }
    }

    fn remove(&self, path: &str) -> impl Future<Output = io::Result<()>> + 'static {
        self.disk.remove(path)
    }

    fn create_dir(&self, path: &str) -> impl Future<Output = io::Result<()>> + 'static {
        self.disk.create_dir(path)
    }

    fn list(&self, path: &str) -> impl Future<Output = io::Result<Vec<String>>> + 'static {
        self.disk.list(path)
    }

    fn identify(&self, path: &str) -> impl Future<Output = io::Result<FileIdentity>> + 'static {
        self.disk.identify(path)
    }

    fn lock(&self, path: &str, afterwards: LockFile) -> impl Future<Output = io::Result<FileLock>> + 'static {
        self.disk.lock(path, afterwards)
    }

    fn is_locked(&self, path: &str) -> impl Future<Output = io::Result<bool>> + 'static {
        self.disk.is_locked(path)
    }

    fn sync_dir(&self, path: &str) -> impl Future<Output = io::Result<()>> + 'static {
        self.synced.borrow_mut().push(path.to_owned());
        let exists = path == "." || self.disk.0.borrow().contains_key(path);
        std::future::ready(if exists { Ok(()) } else { Err(io::ErrorKind::NotFound.into()) })
    }
}

#[test]
fn each_new_name_is_synced_also_after_the_target_was_removed() {
    on_machine(async |machine| {
        let disk = WatchedDisk { disk: machine.disk.clone(), ..WatchedDisk::default() };
        let folder = Folder::new(disk.clone(), "target/");
        folder.put("pieces/1", "content".into()).await.unwrap();
        folder.finish().await.unwrap();
        assert_eq!(disk.synced.take(), [".", "target", "target/pieces"]);
        machine.remove("target");
        folder.put("backups/1", "content".into()).await.unwrap();
        folder.finish().await.unwrap();
        assert_eq!(disk.synced.take()[..3], [".", "target", "target/backups"]);
    });
}

#[test]
fn a_write_that_fails_leaves_no_file() {
    on_machine(async |machine| {
        let disk = WatchedDisk { disk: machine.disk.clone(), is_full: true, ..WatchedDisk::default() };
        Folder::new(disk, "target").put("pieces/1", "content".into()).await.unwrap_err();
        assert_eq!(machine.files("target"), [""; 0]);
    });
}
