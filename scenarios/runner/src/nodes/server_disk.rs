//! The disk as a simulated server sees it: that of its machine, on which one file may be read-only.

use std::io;

use squall_net::{Disk, FileIdentity, FileLock, LockFile, OpenMode};
use squall_sim::{SimDisk, SimFile};

#[derive(Clone)]
pub(crate) struct ServerDisk {
    pub(crate) disk: SimDisk,
    pub(crate) read_only_file: Option<&'static str>,
}

impl ServerDisk {
    /// Runs an operation, unless the path that it changes is read-only.
    fn guard<T, F: Future<Output = io::Result<T>>>(
        &self,
        changed: Option<&str>,
        operation: F,
    ) -> impl Future<Output = io::Result<T>> + use<T, F> {
        // The temporary files that would replace the file begin with its name. A read-only mount refuses them too.
        let is_refused = changed.zip(self.read_only_file).is_some_and(|(path, file)| path.starts_with(file));
        async move { if is_refused { Err(io::ErrorKind::ReadOnlyFilesystem.into()) } else { operation.await } }
    }
}

impl Disk for ServerDisk {
    type File = SimFile;

    fn open(&self, path: &str, mode: OpenMode) -> impl Future<Output = io::Result<SimFile>> + 'static {
        let changed = (!matches!(mode, OpenMode::Read)).then_some(path);
        self.guard(changed, self.disk.open(path, mode))
    }

    fn rename(&self, from: &str, to: &str) -> impl Future<Output = io::Result<()>> + 'static {
        self.guard(Some(to), self.disk.rename(from, to))
    }

    fn remove(&self, path: &str) -> impl Future<Output = io::Result<()>> + 'static {
        self.guard(Some(path), self.disk.remove(path))
    }

    fn create_dir(&self, path: &str) -> impl Future<Output = io::Result<()>> + 'static {
        self.disk.create_dir(path)
    }

    fn list(&self, path: &str) -> impl Future<Output = io::Result<Vec<String>>> + 'static {
        self.disk.list(path)
    }

    fn free_bytes(&self, path: &str) -> impl Future<Output = io::Result<u64>> + 'static {
        self.disk.free_bytes(path)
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
        self.disk.sync_dir(path)
    }
}
