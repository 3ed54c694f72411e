//! Files on a real disk. Operations that may wait for the device run on the runtime's blocking threads. But
//! `append_at_once` is a plain `write(2)` on the main thread, and `append_and_sync` has a thread of its own (`appender`).
//! The caller orders the operations on one file: it awaits each one before it starts the next.
//!
//! While a file is written under a temporary name, only its owner can read it, because it may hold passwords. Afterwards
//! it gets its `permissions`. It is also locked for as long as it has that name, so that a server which starts in the same
//! directory can tell it from the files of a killed one.
#![allow(clippy::disallowed_methods, reason = "this is where real files are reached")]

use std::collections::BTreeMap;
use std::fs::{self, DirBuilder, File, OpenOptions};
use std::future::Future;
use std::io::{self, Write};
use std::num::NonZeroU64;
use std::os::unix::fs::{DirBuilderExt, FileExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::{SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use rustix::fd::{AsFd, OwnedFd};
use rustix::fs::{Mode, OFlags, fstat, open};

use super::appender::{self, Appender};
use super::lock;
use tokio::task::JoinHandle;

use super::permissions::{
    NEW_DIRECTORY_MODE, NEW_FILE_MODE, PRIVATE_MODE, prepare_to_replace, share_like_directory,
};
use super::platform::drop_cached_pages;
use crate::{Disk, DiskFile, FileIdentity, FileLock, LockFile, OpenMode};

/// Bytes of page cache that are freed in one step, which takes some hundredths of a millisecond.
const CACHE_DROP_CHUNK_BYTES: NonZeroU64 = NonZeroU64::new(512 * 1024).expect("more than nothing");

/// The kernel drops only whole units of its cache, and none is larger than this.
const COMPARED_CHUNK_BYTES: NonZeroU64 = NonZeroU64::new(2 << 20).expect("more than nothing");

/// The file system as seen from one directory.
#[derive(Clone)]
pub struct RealDisk {
    directory: Arc<PathBuf>,
    temporaries: TemporaryFiles,
    releases: Releases,
}

/// The tasks that still have a removed file open, which keeps its room on the disk in use.
#[derive(Clone, Default)]
struct Releases(Arc<Mutex<Vec<JoinHandle<()>>>>);

/// The temporary files by their paths. They are kept open, since a lock ends when its file is closed.
#[derive(Clone, Default)]
struct TemporaryFiles(Arc<Mutex<BTreeMap<PathBuf, Locked>>>);

/// The lock lasts until this is dropped. On an SMB share it binds every other descriptor, and a shared lock would forbid
/// even its holder to write. So it is exclusive, and readers use the same descriptor.
struct Locked(Arc<File>);

impl Drop for Locked {
    fn drop(&mut self) {
        let _ = self.0.unlock();
    }
}

impl Releases {
    fn add(&self, task: Option<JoinHandle<()>>) {
        let mut tasks = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        tasks.retain(|task| !task.is_finished());
        tasks.extend(task);
    }

    fn take(&self) -> Vec<JoinHandle<()>> {
        std::mem::take(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl TemporaryFiles {
    fn lock(&self, path: PathBuf, file: &Arc<File>) {
        drop(self.take(&path));
        // Some file systems have no locks. Then no other server gets one either, and it removes nothing.
        if file.try_lock().is_ok() {
            self.0.lock().unwrap_or_else(PoisonError::into_inner).insert(path, Locked(Arc::clone(file)));
        }
    }

    fn get(&self, path: &Path) -> Option<Arc<File>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).get(path).map(|locked| Arc::clone(&locked.0))
    }

    fn take(&self, path: &Path) -> Option<Locked> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).remove(path)
    }
}

/// An open file.
#[derive(Clone)]
pub struct RealFile {
    file: Arc<File>,
    /// It is started by the first `append_and_sync`. `None` if the process could not get another thread.
    appender: Arc<OnceLock<Option<Appender>>>,
}

impl RealDisk {
    pub(super) fn new(directory: PathBuf) -> RealDisk {
        RealDisk {
            directory: Arc::new(directory),
            temporaries: TemporaryFiles::default(),
            releases: Releases::default(),
        }
    }

    /// Runs `work` on a blocking thread, with the host's directory as its argument.
    pub(super) async fn run_blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let directory = self.directory.clone();
        blocking(move || work(&directory)).await
    }

    /// `path` relative to the process. An absolute path stays as it is.
    fn resolve(&self, path: &str) -> PathBuf {
        self.directory.join(path)
    }
}

impl Disk for RealDisk {
    type File = RealFile;

    fn open(&self, path: &str, mode: OpenMode) -> impl Future<Output = io::Result<RealFile>> + 'static {
        let path = self.resolve(path);
        let temporaries = self.temporaries.clone();
        blocking(move || {
            if mode == OpenMode::Read
                && let Some(file) = temporaries.get(&path)
            {
                return Ok(RealFile { file, appender: Arc::default() });
            }
            let is_new = mode != OpenMode::Read && !path.exists();
            let is_new_temporary = mode == OpenMode::Truncate && is_temporary(&path);
            let mut options = OpenOptions::new();
            options.read(true);
            if mode != OpenMode::Read {
                options.append(true).create(true);
            }
            options.mode(if is_new_temporary { PRIVATE_MODE } else { NEW_FILE_MODE });
            let file = Arc::new(options.open(&path)?);
            if is_new_temporary {
                temporaries.lock(path, &file);
            } else if is_new {
                share_like_directory(&path);
            }
            if mode == OpenMode::Truncate {
                file.set_len(0)?;
            }
            Ok(RealFile { file, appender: Arc::default() })
        })
    }

    fn rename(&self, from: &str, to: &str) -> impl Future<Output = io::Result<()>> + 'static {
        let (from, to) = (self.resolve(from), self.resolve(to));
        let temporaries = self.temporaries.clone();
        let releases = self.releases.clone();
        blocking(move || {
            let _lock = temporaries.take(&from);
            let replaced = keep_open(&to);
            if is_temporary(&from) {
                prepare_to_replace(&from, &to);
            }
            fs::rename(from, to)?;
            releases.add(drop_page_cache(replaced));
            Ok(())
        })
    }

    fn remove(&self, path: &str) -> impl Future<Output = io::Result<()>> + 'static {
        let path = self.resolve(path);
        let temporaries = self.temporaries.clone();
        let releases = self.releases.clone();
        blocking(move || {
            let lock = temporaries.take(&path);
            let removed = keep_open(&path);
            fs::remove_file(path)?;
            drop(lock);
            releases.add(drop_page_cache(removed));
            Ok(())
        })
    }

    fn create_dir(&self, path: &str) -> impl Future<Output = io::Result<()>> + 'static {
        let path = self.resolve(path);
        blocking(move || match DirBuilder::new().mode(NEW_DIRECTORY_MODE).create(&path) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists && path.is_dir() => Ok(()),
            outcome => outcome.inspect(|()| share_like_directory(&path)),
        })
    }

    fn list(&self, path: &str) -> impl Future<Output = io::Result<Vec<String>>> + 'static {
        let path = self.resolve(path);
        blocking(move || {
            let mut names = Vec::new();
            for entry in fs::read_dir(path)? {
                names.push(entry?.file_name().to_string_lossy().into_owned());
            }
            names.sort_unstable();
            Ok(names)
        })
    }

    fn free_bytes(&self, path: &str) -> impl Future<Output = io::Result<u64>> + 'static {
        let path = self.resolve(path);
        let releases = self.releases.take();
        async move {
            for release in releases {
                release.await?;
            }
            blocking(move || {
                Ok(rustix::fs::statvfs(&path).map(|disk| disk.f_bavail.saturating_mul(disk.f_frsize))?)
            })
            .await
        }
    }

    fn identify(&self, path: &str) -> impl Future<Output = io::Result<FileIdentity>> + 'static {
        let path = self.resolve(path);
        blocking(move || {
            let file = fs::metadata(path)?;
            if file.is_dir() {
                return Err(io::ErrorKind::IsADirectory.into());
            }
            let nanoseconds = |time: io::Result<SystemTime>| {
                let age = time.ok().and_then(|time| time.duration_since(UNIX_EPOCH).ok());
                age.map_or(0, |age| age.as_nanos() as u64)
            };
            Ok(FileIdentity {
                inode: file.ino(),
                created: nanoseconds(file.created()),
                modified: nanoseconds(file.modified()),
                len: file.len(),
                owner: file.uid(),
            })
        })
    }

    fn sync_dir(&self, path: &str) -> impl Future<Output = io::Result<()>> + 'static {
        let path = self.resolve(path);
        blocking(move || File::open(path)?.sync_all())
    }

    fn lock(&self, path: &str, afterwards: LockFile) -> impl Future<Output = io::Result<FileLock>> + 'static {
        let path = self.resolve(path);
        blocking(move || lock::lock(path, afterwards))
    }

    fn is_locked(&self, path: &str) -> impl Future<Output = io::Result<bool>> + 'static {
        let path = self.resolve(path);
        blocking(move || lock::is_locked(&path))
    }
}

impl DiskFile for RealFile {
    fn len(&self) -> impl Future<Output = io::Result<u64>> + 'static {
        let file = self.file.clone();
        blocking(move || Ok(file.metadata()?.len()))
    }

    fn read(&self, offset: u64, len: usize) -> impl Future<Output = io::Result<Bytes>> + 'static {
        let file = self.file.clone();
        blocking(move || {
            let mut buffer = vec![0; len];
            let mut filled = 0;
            while filled < buffer.len() {
                match file.read_at(&mut buffer[filled..], offset + filled as u64) {
                    Ok(0) => break,
                    Ok(count) => filled += count,
                    Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                    Err(error) => return Err(error),
                }
            }
            buffer.truncate(filled);
            Ok(Bytes::from(buffer))
        })
    }

    fn append(&self, data: Bytes) -> impl Future<Output = io::Result<()>> + 'static {
        let file = self.file.clone();
        blocking(move || (&*file).write_all(&data))
    }

    fn append_at_once(&self, data: Bytes) -> impl Future<Output = io::Result<()>> + 'static {
        let file = self.file.clone();
        async move { (&*file).write_all(&data) }
    }

    fn append_and_sync(&self, data: Bytes) -> impl Future<Output = io::Result<io::Result<()>>> + 'static {
        let RealFile { file, appender } = self.clone();
        async move {
            match appender.get_or_init(|| Appender::start(Arc::clone(&file)).ok()) {
                Some(appender) => appender.append_and_sync(data).await,
                None => blocking(move || appender::append_and_sync(&file, &data)).await,
            }
        }
    }

    fn truncate(&self, len: u64) -> impl Future<Output = io::Result<()>> + 'static {
        let file = self.file.clone();
        blocking(move || file.set_len(len))
    }

    fn sync(&self) -> impl Future<Output = io::Result<()>> + 'static {
        let file = self.file.clone();
        blocking(move || file.sync_data())
    }

    fn matches_disk(&self, offset: u64) -> impl Future<Output = io::Result<bool>> + 'static {
        let file = self.file.clone();
        blocking(move || {
            let (len, chunk) = (file.metadata()?.len(), COMPARED_CHUNK_BYTES.get());
            for start in (offset - offset % chunk..len).step_by(chunk as usize) {
                let mut cached = vec![0; chunk.min(len - start) as usize];
                let mut stored = cached.clone();
                file.read_exact_at(&mut cached, start)?;
                drop_cached_pages(file.as_fd(), start, COMPARED_CHUNK_BYTES);
                file.read_exact_at(&mut stored, start)?;
                if cached != stored {
                    return Ok(false);
                }
            }
            Ok(true)
        })
    }
}

/// Whether the name is one that a file has only until it is complete.
fn is_temporary(path: &Path) -> bool {
    let name = path.file_name().map(|name| name.to_string_lossy()).unwrap_or_default();
    name.starts_with("temp-") || name.ends_with(".tmp") || name.ends_with(".part")
}

/// Opens a file that is about to lose its last name, so that its data is not freed at once. `None` if there is no
/// such file.
fn keep_open(path: &Path) -> Option<OwnedFd> {
    open(path, OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC, Mode::empty()).ok()
}

/// Frees the page cache of a removed file in small steps. Otherwise the kernel would free all of it with the last
/// name: some milliseconds for a hundred megabytes, in which the main thread gets no time if both share a core. Only
/// cached pages are dropped, so other readers and other names of the file still see all of its data.
fn drop_page_cache(held: Option<OwnedFd>) -> Option<JoinHandle<()>> {
    let file = held?;
    Some(tokio::task::spawn_blocking(move || {
        let len = fstat(&file).map_or(0, |stat| stat.st_size as u64);
        for offset in (0..len).step_by(CACHE_DROP_CHUNK_BYTES.get() as usize) {
            drop_cached_pages(file.as_fd(), offset, CACHE_DROP_CHUNK_BYTES);
            std::thread::yield_now();
        }
    }))
}

/// Runs `work` on a blocking thread. A panic in `work` is a bug in this program and continues in the caller.
pub(super) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    match tokio::task::spawn_blocking(work).await {
        Ok(outcome) => outcome,
        Err(error) => match error.try_into_panic() {
            Ok(panic) => std::panic::resume_unwind(panic),
            Err(_) => Err(io::Error::other("the runtime is shutting down")),
        },
    }
}
