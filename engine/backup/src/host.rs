//! The parts of a [`Host`] that backups use, as trait objects.
//!
//! Code that is generic over `Host` is compiled in every program that calls it, once for each kind of host and target.
//! Backups do a lot of work for each call of their host, so a virtual call and a boxed future cost them nothing, and they
//! are compiled only once. Every `Host`, `Disk` and `DiskFile` implements the corresponding trait here, and the methods
//! mean what their namesakes in `squall-net` mean.

use std::any::Any;
use std::io;

use bytes::Bytes;
use futures_util::future::LocalBoxFuture;
use squall_clock::{Mono, Now};
use squall_net::{Disk, DiskFile, FileIdentity, FileLock, Host, LockFile, OpenMode};

/// An operation that is under way. It does not borrow what it was begun on.
type Operation<T> = LocalBoxFuture<'static, io::Result<T>>;
/// The result of work that is done in another thread.
type AnyResult = Box<dyn Any + Send>;

/// An open file.
pub type File = Box<dyn DynFile>;

/// The clocks, the entropy, the threads and the disk of a [`Host`].
pub trait DynHost {
    fn now(&self) -> Now;
    fn sleep_until(&self, deadline: Mono) -> LocalBoxFuture<'static, ()>;
    fn entropy(&self, buffer: &mut [u8]);
    fn disk(&self) -> &dyn DynDisk;
    /// A trait object cannot have generic methods, so the type of the result is erased. `offload` restores it.
    fn offload_any(&self, work: Box<dyn FnOnce() -> AnyResult + Send>) -> Operation<AnyResult>;
}

/// A [`Disk`].
pub trait DynDisk {
    fn open(&self, path: &str, mode: OpenMode) -> Operation<File>;
    fn rename(&self, from: &str, to: &str) -> Operation<()>;
    fn remove(&self, path: &str) -> Operation<()>;
    fn create_dir(&self, path: &str) -> Operation<()>;
    fn list(&self, path: &str) -> Operation<Vec<String>>;
    fn identify(&self, path: &str) -> Operation<FileIdentity>;
    fn sync_dir(&self, path: &str) -> Operation<()>;
    fn lock(&self, path: &str, afterwards: LockFile) -> Operation<FileLock>;
    fn is_locked(&self, path: &str) -> Operation<bool>;
}

/// A [`DiskFile`].
#[allow(clippy::len_without_is_empty, reason = "it has the methods of `DiskFile`")]
pub trait DynFile {
    fn len(&self) -> Operation<u64>;
    fn read(&self, offset: u64, len: usize) -> Operation<Bytes>;
    fn append(&self, data: Bytes) -> Operation<()>;
    fn truncate(&self, len: u64) -> Operation<()>;
    fn sync(&self) -> Operation<()>;
}

impl dyn DynHost + '_ {
    /// Completes with the result of `work`, which a real machine does in another thread.
    pub(crate) async fn offload<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> io::Result<T> {
        let result = self.offload_any(Box::new(|| Box::new(work()))).await?;
        Ok(*result.downcast().expect("the host returns the result of this work"))
    }
}

impl<H: Host> DynHost for H {
    fn now(&self) -> Now {
        Host::now(self)
    }

    fn sleep_until(&self, deadline: Mono) -> LocalBoxFuture<'static, ()> {
        Box::pin(Host::sleep_until(self, deadline))
    }

    fn entropy(&self, buffer: &mut [u8]) {
        Host::entropy(self, buffer);
    }

    fn disk(&self) -> &dyn DynDisk {
        Host::disk(self)
    }

    fn offload_any(&self, work: Box<dyn FnOnce() -> AnyResult + Send>) -> Operation<AnyResult> {
        Box::pin(Host::offload(self, work))
    }
}

impl<D: Disk> DynDisk for D {
    fn open(&self, path: &str, mode: OpenMode) -> Operation<File> {
        let opening = Disk::open(self, path, mode);
        Box::pin(async move { Ok(Box::new(opening.await?) as File) })
    }

    fn rename(&self, from: &str, to: &str) -> Operation<()> {
        Box::pin(Disk::rename(self, from, to))
    }

    fn remove(&self, path: &str) -> Operation<()> {
        Box::pin(Disk::remove(self, path))
    }

    fn create_dir(&self, path: &str) -> Operation<()> {
        Box::pin(Disk::create_dir(self, path))
    }

    fn list(&self, path: &str) -> Operation<Vec<String>> {
        Box::pin(Disk::list(self, path))
    }

    fn identify(&self, path: &str) -> Operation<FileIdentity> {
        Box::pin(Disk::identify(self, path))
    }

    fn sync_dir(&self, path: &str) -> Operation<()> {
        Box::pin(Disk::sync_dir(self, path))
    }

    fn lock(&self, path: &str, afterwards: LockFile) -> Operation<FileLock> {
        Box::pin(Disk::lock(self, path, afterwards))
    }

    fn is_locked(&self, path: &str) -> Operation<bool> {
        Box::pin(Disk::is_locked(self, path))
    }
}

impl<F: DiskFile> DynFile for F {
    fn len(&self) -> Operation<u64> {
        Box::pin(DiskFile::len(self))
    }

    fn read(&self, offset: u64, len: usize) -> Operation<Bytes> {
        Box::pin(DiskFile::read(self, offset, len))
    }

    fn append(&self, data: Bytes) -> Operation<()> {
        Box::pin(DiskFile::append(self, data))
    }

    fn truncate(&self, len: u64) -> Operation<()> {
        Box::pin(DiskFile::truncate(self, len))
    }

    fn sync(&self) -> Operation<()> {
        Box::pin(DiskFile::sync(self))
    }
}
