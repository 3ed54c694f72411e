//! The host on a real machine: one tokio runtime on one thread, and one more on the thread of each worker. A
//! [`LocalRuntime`] runs tasks that are not `Send` without a `LocalSet`.
//!
//! This file has the clocks, random numbers and tasks; [`network`], [`stream`], [`tls`] and [`disk`] have the rest.
mod appender;
mod disk;
mod lock;
mod network;
mod permissions;
// For `squall-server`. It is no stable interface.
#[doc(hidden)]
pub mod platform;
mod stream;
// For the simulator and for `squall-server --check-certificate`. It is no stable interface.
#[doc(hidden)]
pub mod tls;

use std::cell::{Cell, RefCell};
use std::future::Future;
use std::io;
use std::path::PathBuf;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::mpsc;
use std::thread::JoinHandle;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use squall_clock::{Mono, Nanos, Now};
use tokio::runtime::{Builder, LocalOptions, LocalRuntime};

pub use disk::{RealDisk, RealFile};
pub use network::RealListener;
pub use stream::RealStream;

use crate::{Address, CertificateExpiry, DetachedStream, Endpoint, Host, TlsSettings};
use tls::SharedTlsConfigs;

/// Threads that wait for the disk and for name resolution, or compute. A server has only a few disk queues, and as many
/// slow reads as `io-threads` says. A thread exists only while there is work for it.
const BLOCKING_THREADS_MAX: usize = 8 + 128;

/// As much as the main thread usually has, since a worker may execute commands.
const WORKER_STACK_BYTES: usize = 8 << 20;

/// The wall clock is read again after this time; in between, the monotonic clock advances it. Each request asks for
/// the time, so reading it must be cheap. A change of the system's clock takes effect within this time.
const WALL_CLOCK_AGE_MAX: Nanos = Nanos::from_millis(10);

/// This machine. Exists inside [`RealHost::run`], and in its workers.
#[derive(Clone)]
pub struct RealHost {
    shared: Rc<Shared>,
}

struct Shared {
    /// The origin of this host's monotonic clock.
    start: Duration,
    /// Both clocks at the last reading of the wall clock.
    last_reading: Cell<Now>,
    disk: RealDisk,
    tls: SharedTlsConfigs,
    workers: RefCell<Vec<JoinHandle<()>>>,
}

impl RealHost {
    /// Runs `body` and all tasks that it spawns on this thread, until `body` ends. Then it waits for the workers.
    /// Relative paths on the host's disk start at `directory`.
    pub fn run<F, R>(directory: impl Into<PathBuf>, body: F) -> io::Result<R>
    where
        F: AsyncFnOnce(RealHost) -> R,
    {
        let runtime = runtime()?;
        let host = RealHost::new(monotonic(), RealDisk::new(directory.into()), SharedTlsConfigs::default());
        Ok(host.block_on(runtime, body))
    }

    /// Sets how long the TLS handshake of an accepted connection may take, until TLS is configured again. It exists so
    /// that a test need not wait ten seconds, and is no stable interface.
    #[doc(hidden)]
    pub fn set_tls_accept_timeout(&self, timeout: std::time::Duration) {
        self.shared.tls.set_accept_timeout(timeout);
    }

    fn new(start: Duration, disk: RealDisk, tls: SharedTlsConfigs) -> RealHost {
        let mono = Mono::default() + Nanos(elapsed_nanos(start));
        let last_reading = Cell::new(Now { mono, unix_us: wall_us() });
        RealHost { shared: Rc::new(Shared { start, last_reading, disk, tls, workers: RefCell::default() }) }
    }

    fn block_on<R>(self, runtime: LocalRuntime, body: impl AsyncFnOnce(RealHost) -> R) -> R {
        let outcome = runtime.block_on(body(self.clone()));
        // Workers may wait for a task that is still there.
        drop(runtime);
        for worker in self.shared.workers.take() {
            // A worker that has panicked has reported it.
            let _ = worker.join();
        }
        outcome
    }
}

/// Takes all tasks as one type, because tokio's code for a task would otherwise be compiled for each kind of task.
fn spawn_boxed(task: Pin<Box<dyn Future<Output = ()>>>) {
    tokio::task::spawn_local(task);
}

impl Host for RealHost {
    type Listener = RealListener;
    type Stream = RealStream;
    type Disk = RealDisk;

    fn now(&self) -> Now {
        let mono = Mono(elapsed_nanos(self.shared.start));
        let read = self.shared.last_reading.get();
        let age = mono.since(read.mono);
        if age < WALL_CLOCK_AGE_MAX {
            return Now { mono, unix_us: read.unix_us + age.as_micros() };
        }
        let now = Now { mono, unix_us: wall_us() };
        self.shared.last_reading.set(now);
        now
    }

    fn sleep_until(&self, deadline: Mono) -> impl Future<Output = ()> + 'static {
        let start = self.shared.start;
        async move {
            match deadline.0.saturating_sub(elapsed_nanos(start)) {
                // Tokio rounds a deadline up to its next millisecond, which would allow one slice of due work in each.
                0 => tokio::task::coop::consume_budget().await,
                rest => tokio::time::sleep(Duration::from_nanos(rest)).await,
            }
        }
    }

    fn listen(
        &self,
        endpoint: &Endpoint,
        backlog: u32,
    ) -> impl Future<Output = io::Result<RealListener>> + 'static {
        network::listen(endpoint.clone(), backlog, self.shared.tls.clone())
    }

    fn connect(
        &self,
        address: &Address,
        source: Option<&str>,
    ) -> impl Future<Output = io::Result<RealStream>> + 'static {
        network::connect(address.clone(), source.map(str::to_owned))
    }

    fn resolve(&self, name: &str) -> impl Future<Output = io::Result<Vec<String>>> + 'static {
        let found = tokio::net::lookup_host((name.to_owned(), 0));
        async move { Ok(found.await?.map(|address| address.ip().to_string()).collect()) }
    }

    fn configure_tls(&self, settings: TlsSettings) -> impl Future<Output = io::Result<()>> + 'static {
        let (encryption, disk) = (self.shared.tls.clone(), self.shared.disk.clone());
        async move {
            let now = i64::try_from(wall_us() / 1_000_000).unwrap_or(i64::MAX);
            disk.run_blocking(move |directory| encryption.configure(directory, &settings, now)).await
        }
    }

    fn certificate_expiry(&self) -> Option<CertificateExpiry> {
        self.shared.tls.expiry()
    }

    fn tls_warnings(&self) -> Vec<String> {
        self.shared.tls.warnings()
    }

    fn connect_tls(
        &self,
        address: &Address,
        source: Option<&str>,
    ) -> impl Future<Output = io::Result<RealStream>> + 'static {
        network::connect_tls(address.clone(), source.map(str::to_owned), self.shared.tls.clone())
    }

    fn spawn(&self, task: impl Future<Output = ()> + 'static) {
        spawn_boxed(Box::pin(task));
    }

    /// Uses tokio's own yield, which also polls the network. A task that only wakes itself would delay that.
    fn yield_now(&self) -> impl Future<Output = ()> + 'static {
        tokio::task::yield_now()
    }

    fn spawn_watchdog(&self, mut look: impl FnMut() -> Option<Nanos> + Send + 'static) -> bool {
        let watch = move || {
            while let Some(pause) = look() {
                std::thread::sleep(Duration::from_nanos(pause.0));
            }
        };
        std::thread::Builder::new().name("watch".to_owned()).spawn(watch).is_ok()
    }

    fn start_worker<F: Future<Output = ()> + 'static>(
        &self,
        name: &str,
        body: impl FnOnce(RealHost) -> F + Send + 'static,
    ) -> io::Result<()> {
        let Shared { start, disk, tls, .. } = &*self.shared;
        let (start, disk, tls) = (*start, disk.clone(), tls.clone());
        let (report, outcome) = mpsc::sync_channel(1);
        let builder = std::thread::Builder::new().name(name.to_owned()).stack_size(WORKER_STACK_BYTES);
        let thread = builder.spawn(move || match runtime() {
            Ok(runtime) => {
                let _ = report.send(Ok(()));
                RealHost::new(start, disk, tls).block_on(runtime, async |host| body(host).await);
            }
            Err(error) => {
                let _ = report.send(Err(error));
            }
        })?;
        self.shared.workers.borrow_mut().push(thread);
        outcome.recv().unwrap_or_else(|_| Err(io::Error::other("the thread has ended")))
    }

    fn adopt(&self, stream: DetachedStream) -> io::Result<RealStream> {
        stream.into_content::<RealStream>()?.register_again()
    }

    fn offload<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> impl Future<Output = io::Result<T>> + 'static {
        disk::blocking(move || Ok(work()))
    }

    fn yield_core(&self) {
        std::thread::yield_now();
    }

    fn thread_cpu_time(&self) -> Option<Nanos> {
        let time = rustix::time::clock_gettime(rustix::time::ClockId::ThreadCPUTime);
        Some(Nanos::from_secs(time.tv_sec as u64) + Nanos(time.tv_nsec as u64))
    }

    fn entropy(&self, buffer: &mut [u8]) {
        getrandom::fill(buffer).expect("the operating system gives random bytes");
    }

    fn disk(&self) -> &RealDisk {
        &self.shared.disk
    }
}

fn runtime() -> io::Result<LocalRuntime> {
    Builder::new_current_thread()
        .enable_io()
        .enable_time()
        .max_blocking_threads(BLOCKING_THREADS_MAX)
        .build_local(LocalOptions::default())
}

/// Reads a clock that goes on while the machine is suspended, unlike that of `Instant`. A lease would otherwise outlast its time.
fn monotonic() -> Duration {
    let time = rustix::time::clock_gettime(platform::MONOTONIC_CLOCK);
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}

fn elapsed_nanos(since: Duration) -> u64 {
    u64::try_from(monotonic().saturating_sub(since).as_nanos()).unwrap_or(u64::MAX)
}

#[allow(clippy::disallowed_methods, reason = "this is where the clock is read")]
fn wall_us() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or(Duration::ZERO);
    u64::try_from(since.as_micros()).unwrap_or(u64::MAX)
}
