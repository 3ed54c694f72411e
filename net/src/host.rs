//! The traits between the server and the world it runs in. All futures are polled on one thread; none needs `Send`.

use std::any::Any;
use std::future::Future;
use std::io;
use std::task::Poll;

use bytes::Bytes;
use squall_base::FileIdentity;
use squall_clock::{Mono, Nanos, Now};
use tokio::io::{AsyncRead, AsyncWrite};

use crate::{Address, CertificateExpiry, CertifiedNames, Endpoint, TlsSettings};

/// One machine, as the server sees it. A clone is another handle to the same machine.
pub trait Host: Clone + 'static {
    /// The type of listening sockets.
    type Listener: Listener<Stream = Self::Stream>;
    /// The type of connections.
    type Stream: Stream;
    /// The type of the machine's disk.
    type Disk: Disk;

    /// Reads both clocks.
    fn now(&self) -> Now;

    /// Completes at `deadline` on the monotonic clock, or at once if `deadline` has passed. Dropping the future
    /// cancels the timer.
    fn sleep_until(&self, deadline: Mono) -> impl Future<Output = ()> + 'static;

    /// Starts to listen. `backlog` is the length of the queue of connections that have not been accepted yet.
    fn listen(
        &self,
        endpoint: &Endpoint,
        backlog: u32,
    ) -> impl Future<Output = io::Result<Self::Listener>> + 'static;

    /// Connects to `address`, from any local address or from `source` (an IP literal).
    fn connect(
        &self,
        address: &Address,
        source: Option<&str>,
    ) -> impl Future<Output = io::Result<Self::Stream>> + 'static;

    /// The IP addresses that a name stands for now. A host that cannot list them returns the name itself, which
    /// `connect` resolves.
    fn resolve(&self, name: &str) -> impl Future<Output = io::Result<Vec<String>>> + 'static {
        std::future::ready(Ok(vec![name.to_owned()]))
    }

    /// Reads certificates and keys. New connections in both directions use them; existing connections keep their
    /// settings. After a failure the previous settings stay in force; the error names the file or the setting. A host
    /// without TLS returns an error.
    fn configure_tls(&self, _settings: TlsSettings) -> impl Future<Output = io::Result<()>> + 'static {
        std::future::ready(Err(tls_unsupported()))
    }

    /// When the certificates of the last successful `configure_tls` expire, if the host knows it.
    fn certificate_expiry(&self) -> Option<CertificateExpiry> {
        None
    }

    /// What an operator should know about the files of the last successful `configure_tls`, such as those that it has
    /// ignored. Each entry is a line for the log.
    fn tls_warnings(&self) -> Vec<String> {
        Vec::new()
    }

    /// Like `connect`, over TLS. Completes after the handshake.
    fn connect_tls(
        &self,
        _address: &Address,
        _source: Option<&str>,
    ) -> impl Future<Output = io::Result<Self::Stream>> + 'static {
        std::future::ready(Err(tls_unsupported()))
    }

    /// Runs `task` on the same thread until it ends or the machine stops.
    fn spawn(&self, task: impl Future<Output = ()> + 'static);

    /// Completes after all other runnable tasks have been polled once. A task with a lot of work calls this between
    /// its steps. The wake-up is registered on the first poll.
    fn yield_now(&self) -> impl Future<Output = ()> + 'static {
        let mut yielded = false;
        std::future::poll_fn(move |cx| {
            if std::mem::replace(&mut yielded, true) {
                return Poll::Ready(());
            }
            cx.waker().wake_by_ref();
            Poll::Pending
        })
    }

    /// Calls `look` from another thread, also while a task keeps the main thread busy. `look` returns the time until
    /// its next call, or `None` to end the calls. Returns false if the host does not support this, as in a
    /// simulated world in which work takes no time.
    fn spawn_watchdog(&self, _look: impl FnMut() -> Option<Nanos> + Send + 'static) -> bool {
        false
    }

    /// Runs `body` with a host of its own for this machine: on a real machine in another thread, in a simulated world
    /// as one more task, whose turns follow from the seed. [`Stream::detach`] and [`Host::adopt`] move connections
    /// between hosts. The machine ends when all bodies have ended. An error if the host does not support this.
    fn start_worker<F: Future<Output = ()> + 'static>(
        &self,
        _name: &str,
        _body: impl FnOnce(Self) -> F + Send + 'static,
    ) -> io::Result<()> {
        Err(workers_unsupported())
    }

    /// Takes over a connection that another host of this machine has let go.
    fn adopt(&self, _stream: DetachedStream) -> io::Result<Self::Stream> {
        Err(workers_unsupported())
    }

    /// Completes with the outcome of `work`, which a real machine does in another thread. An error if the machine
    /// stops.
    fn offload<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> impl Future<Output = io::Result<T>> + 'static {
        async move { Ok(work()) }
    }

    /// Completes when the work of the calling task has taken its time. No other task of this thread runs meanwhile.
    /// On a real machine that time has passed already. A simulated thread waits here before it hands results to
    /// another thread.
    fn finish_computing(&self) -> impl Future<Output = ()> + 'static {
        std::future::ready(())
    }

    /// Lets another thread have the core, if one is waiting for it. In a simulated world nothing happens.
    fn yield_core(&self) {}

    /// The CPU time that the calling thread has used, if the host knows it. A simulated machine does not.
    fn thread_cpu_time(&self) -> Option<Nanos> {
        None
    }

    /// Fills `buffer` with unpredictable bytes. In a simulated world they follow from the seed.
    fn entropy(&self, buffer: &mut [u8]);

    /// The machine's disk.
    fn disk(&self) -> &Self::Disk;
}

/// A listening socket.
pub trait Listener: 'static {
    /// The type of connections.
    type Stream: Stream;

    /// Waits for the next connection.
    fn accept(&mut self) -> impl Future<Output = io::Result<Self::Stream>>;

    /// The address in use. If port 0 was requested, this holds the port that the system chose.
    fn endpoint(&self) -> &Endpoint;
}

/// A connected byte stream. Reads and writes may be short; a write waits while the peer's window is full. On an
/// accepted TLS connection, reads and writes fail with `PermissionDenied` if the handshake failed or the peer's
/// certificate was rejected.
pub trait Stream: AsyncRead + AsyncWrite + Unpin + 'static {
    /// The peer's address in the form of `CLIENT LIST`: `ip:port`, `[ipv6]:port` or `/path:0`.
    fn peer(&self) -> String;

    /// The local address in the same form.
    fn local(&self) -> String;

    /// A writer for this connection that works from any thread. `None` if only the connection's own task can write,
    /// as before the end of a TLS handshake.
    fn raw_writer(&self) -> Option<Box<dyn RawWriter>> {
        None
    }

    /// Lets the connection go, for [`Host::adopt`]. An error if the host does not support workers.
    fn detach(self) -> io::Result<DetachedStream>
    where
        Self: Sized,
    {
        Err(workers_unsupported())
    }

    /// The names in the peer's certificate, once some data has been read. `None` if the peer has sent no certificate.
    fn certified_names(&self) -> Option<CertifiedNames> {
        None
    }

    /// Turns on TCP keepalive after `idle` without traffic, so that a dead peer is noticed; `None` turns it off.
    fn set_keepalive(&self, idle: Option<Nanos>) -> io::Result<()>;
}

/// A connection on its way between two hosts of one machine. Dropping it closes the connection.
pub struct DetachedStream(Box<dyn Any + Send>);

impl DetachedStream {
    /// Wraps what the host needs to adopt the connection.
    pub fn new(content: impl Any + Send) -> DetachedStream {
        DetachedStream(Box::new(content))
    }

    /// Returns the content. An error if it comes from a host of another type.
    pub fn into_content<T: Any>(self) -> io::Result<T> {
        let content = self.0.downcast::<T>();
        content.map(|content| *content).map_err(|_| io::Error::other("the connection is another host's"))
    }
}

/// Writes to a connection from any thread.
pub trait RawWriter: Send {
    /// Writes all of `message` without waiting. If the socket buffer is full, nothing is written. If the buffer takes
    /// a part only, the connection is closed.
    fn try_write(&self, message: &[u8]);
}

/// How a file is opened.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum OpenMode {
    /// Opens an existing file.
    Read,
    /// Creates the file if it is missing. Writes append.
    Append,
    /// Creates the file, or empties an existing one. Writes append.
    Truncate,
}

/// A directory and the files below it. Paths are absolute or relative to this directory.
///
/// After a power failure, a file has at least the bytes of its last [`DiskFile::sync`], and a directory the names
/// (creations, renames, removals) of its last [`Disk::sync_dir`].
pub trait Disk: Clone + 'static {
    /// The type of open files.
    type File: DiskFile;

    /// Opens a file.
    fn open(&self, path: &str, mode: OpenMode) -> impl Future<Output = io::Result<Self::File>> + 'static;

    /// Renames `from` to `to` atomically; an existing `to` is replaced.
    fn rename(&self, from: &str, to: &str) -> impl Future<Output = io::Result<()>> + 'static;

    /// Removes a file.
    fn remove(&self, path: &str) -> impl Future<Output = io::Result<()>> + 'static;

    /// Creates the directory `path` if it is missing.
    fn create_dir(&self, path: &str) -> impl Future<Output = io::Result<()>> + 'static;

    /// The names in the directory `path`, sorted.
    fn list(&self, path: &str) -> impl Future<Output = io::Result<Vec<String>>> + 'static;

    /// The identity of the file that has the name `path` now.
    fn identify(&self, path: &str) -> impl Future<Output = io::Result<FileIdentity>> + 'static;

    /// How many more bytes fit into the directory `path`. A disk without a limit need not implement this.
    fn free_bytes(&self, _path: &str) -> impl Future<Output = io::Result<u64>> + 'static {
        std::future::ready(Ok(u64::MAX))
    }

    /// Makes the names in the directory `path` durable, as far as its file system can.
    fn sync_dir(&self, path: &str) -> impl Future<Output = io::Result<()>> + 'static;

    /// Locks the file `path`, which is created if it is missing. Fails with `WouldBlock` while anybody else has that
    /// lock, even in the same process.
    fn lock(&self, path: &str, afterwards: LockFile) -> impl Future<Output = io::Result<FileLock>> + 'static;

    /// Whether anybody has the lock of the file `path`. This creates nothing.
    fn is_locked(&self, path: &str) -> impl Future<Output = io::Result<bool>> + 'static;
}

/// What becomes of a file when its [`FileLock`] is dropped.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum LockFile {
    /// The file stays, with what was written to it.
    Stays,
    /// The file is removed. It stays if the process is killed.
    IsRemoved,
}

/// The lock of a file. It ends when it is dropped, or with its process.
pub struct FileLock {
    _guard: Box<dyn Send>,
}

impl FileLock {
    /// For a [`Disk`] whose lock ends when `guard` is dropped.
    pub fn new(guard: impl Send + 'static) -> FileLock {
        FileLock { _guard: Box::new(guard) }
    }
}

/// An open file. A clone is another handle to the same file. The order of concurrent operations is undefined, so the
/// caller awaits each operation before it starts the next. Only a sync may run beside other operations: it covers
/// everything that completed before the sync began, and perhaps more.
#[allow(clippy::len_without_is_empty, reason = "a length on a disk is asked for, not known")]
pub trait DiskFile: Clone + 'static {
    /// The length of the file in bytes.
    fn len(&self) -> impl Future<Output = io::Result<u64>> + 'static;

    /// Reads `len` bytes from `offset`; fewer at the end of the file, none past it.
    fn read(&self, offset: u64, len: usize) -> impl Future<Output = io::Result<Bytes>> + 'static;

    /// Appends all of `data`, or fails; a failed append may have written a part.
    fn append(&self, data: Bytes) -> impl Future<Output = io::Result<()>> + 'static;

    /// The same for a short append that replies wait for. On a real machine this is one `write(2)` into the page cache, on
    /// the first poll. That spares the way through another thread, but a disk that hangs stops the caller's thread.
    fn append_at_once(&self, data: Bytes) -> impl Future<Output = io::Result<()>> + 'static {
        self.append(data)
    }

    /// Appends `data` and syncs the file. The outer error is that of the append, after which nothing is synced, and the
    /// inner one that of the sync. On a real machine, a thread that lasts as long as the file is open does both.
    fn append_and_sync(&self, data: Bytes) -> impl Future<Output = io::Result<io::Result<()>>> + 'static {
        let file = self.clone();
        async move {
            file.append(data).await?;
            Ok(file.sync().await)
        }
    }

    /// Cuts the file to `len` bytes.
    fn truncate(&self, len: u64) -> impl Future<Output = io::Result<()>> + 'static;

    /// Makes the file's bytes durable.
    fn sync(&self) -> impl Future<Output = io::Result<()>> + 'static;

    /// Whether the disk has the synced bytes from `offset` on, as they are read now. After a failed sync it may not, even
    /// if later syncs succeed. From then on, reads may show what the disk has.
    fn matches_disk(&self, offset: u64) -> impl Future<Output = io::Result<bool>> + 'static;
}

fn workers_unsupported() -> io::Error {
    io::Error::new(io::ErrorKind::Unsupported, "this host has no workers")
}

fn tls_unsupported() -> io::Error {
    io::Error::new(io::ErrorKind::Unsupported, "this host has no encryption")
}
