//! The driver of a [`Sentinel`](squall_sentinel::Sentinel), on real sockets and in the simulator. It moves bytes,
//! writes the configuration file and starts scripts, and decides nothing.
//!
//! `driver` holds what the tasks share and performs the sentinel's effects; `connection` is the task of one connection;
//! `file` reads sentinel.conf and replaces it; `metrics_port` serves the page that `metrics` writes.

mod connection;
mod driver;
mod file;
mod metrics;
mod metrics_port;

use std::pin::Pin;
use std::rc::Rc;

use squall_clock::Nanos;
use squall_net::Host;
use squall_node::Config;
use squall_node::config::choices::PubSubDefault;
use squall_sentinel::{Options, RemoteAccess, ScriptEnd, Sentinel, SentinelConfig};

use crate::LogLine;
use driver::Driver;
pub use file::{
    SENTINEL_PORT, check_sentinel_file, has_sentinel_lines, parse_sentinel_file, read_sentinel_file,
    sentinel_users,
};

/// Runs a program with arguments. Dropping the future kills it.
pub type RunScript = Box<dyn Fn(String, Vec<String>) -> Pin<Box<dyn Future<Output = ScriptEnd>>>>;

/// For a host without programs.
pub fn no_scripts() -> RunScript {
    Box::new(|_, _| Box::pin(std::future::ready(ScriptEnd::NotStarted)))
}

/// What a sentinel is started with.
pub struct SentinelOptions {
    /// The general part of its configuration file.
    pub config: Config,
    pub sentinel: SentinelConfig,
    /// Path of that file, which the sentinel rewrites.
    pub file: String,
    pub process_id: u32,
    pub run_script: RunScript,
    /// Receives each line of the log, in order.
    pub log: Box<dyn Fn(LogLine<'_>)>,
}

/// A running sentinel. A clone is another handle to the same one, which goes on when all handles are dropped.
pub struct RunningSentinel<H: Host> {
    driver: Rc<Driver<H>>,
}

/// Starts a sentinel on `host`. It listens as soon as the host polls its tasks.
pub fn start_sentinel<H: Host>(host: H, options: SentinelOptions) -> Result<RunningSentinel<H>, String> {
    let SentinelOptions { config, sentinel, file, process_id, run_script, log } = options;
    let mut seed = [0; 32];
    host.entropy(&mut seed);
    // Other sentinels connect to the port that this one announces. With `tls-replication` they speak TLS there, so they
    // would never reach the plain port, and there would be no quorum.
    let is_reached_by_tls = config.port == 0 || config.tls_replication && config.tls_port != 0;
    let port = if is_reached_by_tls { config.tls_port } else { config.port };
    // Sentinels and clients on other machines have to connect, and seldom have a password. So only a named
    // `protected-mode yes` shuts them out.
    let remote_access = match (config.protected_mode, config.names("protected-mode")) {
        (true, true) => RemoteAccess::Denied,
        (true, false) => RemoteAccess::LookUp,
        (false, _) => RemoteAccess::Full,
    };
    let options = Options {
        port,
        tls: config.tls_replication,
        password: config.requirepass.clone(),
        users: config.users.clone(),
        has_acl_file: !config.aclfile.is_empty(),
        all_channels: config.acl_pubsub_default == PubSubDefault::AllChannels,
        remote_access,
        renamed_commands: config.renamed_commands.clone(),
        clients_max: config.maxclients as usize,
        idle_max: Some(config.timeout_seconds).filter(|seconds| *seconds > 0).map(Nanos::from_secs),
        log_level: config.loglevel,
        config_file: file.clone(),
        process_id,
        commit: None,
        seed,
    };
    let sentinel = Sentinel::new(options, sentinel, host.now())?;
    let driver = Rc::new(Driver::new(host, sentinel, config, file, run_script, log));
    driver.start();
    Ok(RunningSentinel { driver })
}

impl<H: Host> RunningSentinel<H> {
    /// Waits until clients can connect. False if the sentinel has ended before.
    pub async fn listening(&self) -> bool {
        self.driver.listening().await
    }

    /// Waits for the exit, and returns the exit status.
    pub async fn exited(&self) -> i32 {
        self.driver.exited().await
    }

    /// Ends the sentinel, as SIGTERM does. Everything that matters is on disk already.
    pub fn terminate(&self) {
        self.driver.turn(Sentinel::terminate);
    }

    /// Sets the commit of the build, which INFO shows.
    pub fn set_commit(&self, commit: Option<&'static str>) {
        self.driver.turn(|sentinel, _| sentinel.set_commit(commit));
    }

    /// Reads the state between two turns.
    pub fn inspect<R>(&self, look: impl FnOnce(&Sentinel) -> R) -> R {
        self.driver.inspect(look)
    }
}

impl<H: Host> Clone for RunningSentinel<H> {
    fn clone(&self) -> RunningSentinel<H> {
        RunningSentinel { driver: self.driver.clone() }
    }
}
