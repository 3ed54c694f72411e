//! A server on a thread of the calling program.
#![allow(clippy::disallowed_methods, reason = "it starts a thread, and looks for a free port")]

use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, mpsc};
use std::thread::{self, JoinHandle};

use squall_backup::ownership::Place;
use squall_clock::Nanos;
use squall_driver::{CONFIG_READER, Config, LogLevel, Mode, ProcessInfo, RunningServer};
use squall_net::Host;
use squall_net::real::RealHost;
use tempfile::TempDir;
use tokio::sync::oneshot;

use crate::{directives, previews, startup};

/// Another process may take a free port before the server has it.
const PORT_ATTEMPTS: usize = 5;
const LOADING_POLL: Nanos = Nanos::from_millis(1);
/// A shutdown that takes longer, as during an endless script, ends like a crash.
const SHUTDOWN_TIME_MAX: Nanos = Nanos::from_secs(15);

/// A real server inside this program: on its own thread, on a free port of 127.0.0.1, with a temporary directory. It stops
/// when it is dropped.
///
/// Several can run in one process. None installs a signal handler, a panic hook or an allocator, or changes the current
/// directory. Its log goes to [`tracing`].
///
/// ```no_run
/// let server = squall_server::Embedded::start()?;
/// println!("clients connect to {}", server.url());
/// # std::io::Result::Ok(())
/// ```
#[derive(Debug)]
pub struct Embedded {
    address: SocketAddr,
    /// The server stops when this is dropped.
    stop: Option<oneshot::Sender<()>>,
    thread: Option<JoinHandle<()>>,
    _directory: TempDir,
}

impl Embedded {
    /// Starts an empty server that saves nothing. Returns when it serves clients.
    pub fn start() -> io::Result<Embedded> {
        Embedded::start_with::<&str>([])
    }

    /// The same with options as on the command line of `squall-server`, such as `["--maxmemory", "100mb"]`. With `--dir`,
    /// the data outlasts the server. Options of a process, such as `--daemonize`, `--pidfile`
    /// and `--logfile`, have no effect, and the log says so.
    pub fn start_with<S: Into<String>>(options: impl IntoIterator<Item = S>) -> io::Result<Embedded> {
        let options: Vec<String> = options.into_iter().map(Into::into).collect();
        let mut attempts = 0;
        loop {
            let directory = tempfile::tempdir()?;
            let free_port = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?.local_addr()?.port();
            let config = configure(&options, free_port, &directory)?;
            let is_chosen_port = config.port == free_port;
            attempts += 1;
            match Embedded::spawn(config, directory) {
                Err(_) if is_chosen_port && attempts < PORT_ATTEMPTS => {}
                result => return result,
            }
        }
    }

    /// `redis://127.0.0.1:PORT`.
    pub fn url(&self) -> String {
        format!("redis://{}", self.address)
    }

    pub fn address(&self) -> SocketAddr {
        self.address
    }

    fn spawn(mut config: Config, directory: TempDir) -> io::Result<Embedded> {
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, config.port));
        let ((stop, stopped), (report, reported)) = (oneshot::channel(), mpsc::channel());
        if let Some(complaint) = squall_backup::unfinished_restore(config.dir.as_ref()) {
            return Err(io::Error::other(complaint));
        }
        let lock = startup::prepare(&mut config, Place::Chosen, |line| tracing::info!("{line}"))
            .map_err(io::Error::other)?;
        let thread = thread::Builder::new()
            .name(format!("squall-{}", config.port))
            .stack_size(8 << 20)
            .spawn(move || {
                let served = RealHost::run(PathBuf::from(&config.dir), async |host| {
                    serve(host, config, &report, stopped).await
                });
                drop(lock);
                served.unwrap_or_else(|error| _ = report.send(Err(error)));
            })?;
        let server = Embedded { address, stop: Some(stop), thread: Some(thread), _directory: directory };
        reported.recv().unwrap_or_else(|_| Err(io::Error::other("the server's thread has panicked")))?;
        Ok(server)
    }
}

impl Drop for Embedded {
    /// Shuts the server down as SIGTERM does, and waits for its threads.
    fn drop(&mut self) {
        self.stop = None;
        // A panic of the server has been reported by the program's hook.
        let _ = self.thread.take().map(JoinHandle::join);
    }
}

fn configure(options: &[String], port: u16, directory: &TempDir) -> io::Result<Config> {
    let invalid = |text: String| io::Error::new(io::ErrorKind::InvalidInput, text);
    let mut no_files = |path: &str| Err(format!("an embedded server reads no configuration file: '{path}'"));
    let keeps_data = options.iter().any(|option| option == "--save" || option == "--dir");
    let (port, directory) = (port.to_string(), directory.path().to_string_lossy());
    let defaults = ["--bind", "127.0.0.1", "--port", &port, "--dir", &directory].into_iter();
    // Nothing is kept in the temporary directory, unless the caller asks for it.
    let defaults = defaults.chain(["--save", ""].into_iter().filter(|_| !keeps_data));
    if let Some(first) = options.first().filter(|first| !first.starts_with("--")) {
        return Err(invalid(format!("'{first}' is no option like --maxmemory")));
    }
    let arguments: Vec<String> = defaults.map(str::to_owned).chain(options.iter().cloned()).collect();
    let mut config =
        CONFIG_READER.command_line(&arguments, &mut no_files).map_err(|error| invalid(error.to_string()))?;
    let absolute = std::fs::canonicalize(&config.dir);
    config.dir = absolute
        .map_err(|error| invalid(format!("--dir {}: {error}", config.dir)))?
        .to_string_lossy()
        .into_owned();
    let errors = directives::review(Mode::Embedded, &mut config);
    if errors.is_empty() { Ok(config) } else { Err(invalid(errors.join("\n"))) }
}

async fn serve(
    host: RealHost,
    config: Config,
    report: &mpsc::Sender<io::Result<()>>,
    stopped: oneshot::Receiver<()>,
) {
    // Until the server has started.
    let warnings = Arc::new(Mutex::new(Some(Vec::new())));
    let take_warnings = || warnings.lock().ok()?.take();
    let kept = warnings.clone();
    let log = move |line: squall_driver::LogLine<'_>| match line.level {
        LogLevel::Warning => {
            tracing::warn!("{}", line.message);
            if let Ok(Some(lines)) = kept.lock().as_deref_mut() {
                lines.push(line.message.to_owned());
            }
        }
        LogLevel::Notice => tracing::info!("{}", line.message),
        _ => tracing::debug!("{}", line.message),
    };
    let environment = ProcessInfo {
        process_id: std::process::id(),
        commit: squall_version::COMMIT,
        ..ProcessInfo::default()
    };
    let spawn_tasks = |host: &RealHost, running: &RunningServer<RealHost>| {
        // A preview is no reason for a failed start, so its line stays out of `warnings`.
        let warn = |line: squall_driver::LogLine<'_>| tracing::warn!("{}", line.message);
        host.spawn(previews::announce(host.clone(), running.clone(), warn));
    };
    let running = match startup::start_nodes(&host, &config, environment, log, spawn_tasks).await {
        Ok(running) => running,
        Err(complaint) => return drop(report.send(Err(io::Error::other(complaint)))),
    };
    let life = async {
        if !running.listening().await {
            return std::future::pending().await;
        }
        while !running.inspect(|node| node.is_ready()) {
            host.sleep_until(host.now().mono + LOADING_POLL).await;
        }
        take_warnings();
        let _ = report.send(Ok(()));
        let _ = stopped.await;
        running.terminate().await;
        host.sleep_until(host.now().mono + SHUTDOWN_TIME_MAX).await;
    };
    futures_util::future::select(std::pin::pin!(running.exited()), std::pin::pin!(life)).await;
    if let Some(lines) = take_warnings() {
        let _ = report.send(Err(io::Error::other(lines.join(" "))));
    }
}
