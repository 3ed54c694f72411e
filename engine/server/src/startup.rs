//! The steps of a start that the program `squall-server` and [`crate::Embedded`] have in common.

use std::path::PathBuf;

use squall_backup::ownership::{Ownership, Place, claim_files, record_ownership};
use squall_clock::Nanos;
use squall_driver::{
    Config, Launcher, LogLevel, LogLine, Node, ProcessInfo, RunningServer, ServerOptions, start_shards,
};
use squall_net::Host;
use squall_net::real::{RealHost, platform};

use crate::{backup_notes, leftovers, memory_limit, shard_directory};

const LISTENING_POLL: Nanos = Nanos::from_millis(1);

/// The cores that this process may use, within its affinity mask and the CPU limit of its container.
pub fn cores() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

/// Fits `config` to this machine, and takes its files over. The caller keeps the returned locks while the server runs.
pub fn prepare(config: &mut Config, place: Place, notice: impl Fn(&str)) -> Result<Ownership, String> {
    // The locks depend on the number of shards, which may follow the cores.
    config.set_cores(cores());
    let ownership = claim(config, place)?;
    ownership.notices.iter().for_each(|line| notice(line));
    leftovers::remove(config).iter().for_each(|line| notice(line));
    if let Some(line) = memory_limit::apply(config) {
        notice(&line);
    }
    Ok(ownership)
}

#[allow(
    clippy::disallowed_methods,
    reason = "the program that embeds a server may call this within its own event loop"
)]
fn claim(config: &mut Config, place: Place) -> Result<Ownership, String> {
    let directory = PathBuf::from(&config.dir);
    let run = || RealHost::run(directory, async |host| claim_files(&host, config, place).await);
    let claimed = std::thread::scope(|scope| scope.spawn(run).join());
    let claimed = claimed.unwrap_or_else(|panic| std::panic::resume_unwind(panic));
    claimed.map_err(|error| format!("the event loop cannot be set up: {error}"))?
}

/// Writes the server's records into its lock files, once it has its ports.
async fn write_records(
    host: RealHost,
    running: RunningServer<RealHost>,
    config: Config,
    log: impl Fn(LogLine<'_>),
) {
    while !running.inspect(Node::is_listening) {
        host.sleep_until(host.now().mono + LISTENING_POLL).await;
    }
    if let Err(error) = record_ownership(host.disk(), &config).await {
        let message = format!(
            "The lock files cannot record their owner, whom a backup or a cache in this directory looks for: {error}"
        );
        log(LogLine { at: host.now(), role: 'M', level: LogLevel::Warning, message: &message });
    }
}

/// Starts the server's nodes, and returns the first one. `spawn_tasks` runs on the thread of each node.
pub async fn start_nodes(
    host: &RealHost,
    config: &Config,
    environment: ProcessInfo,
    log: impl Fn(LogLine<'_>) + Clone + Send + 'static,
    spawn_tasks: fn(&RealHost, &RunningServer<RealHost>),
) -> Result<RunningServer<RealHost>, String> {
    let node_log = log.clone();
    let start = move |host: RealHost, config, launcher: Launcher| {
        let options =
            ServerOptions { config, environment: environment.clone(), log: Box::new(node_log.clone()) };
        let running = launcher.start(host.clone(), options);
        running.read_memory_limit_with(platform::memory_limit_bytes);
        spawn_tasks(&host, &running);
        running
    };
    let running = start_shards(host.clone(), config.clone(), cores(), &log, start).await?;
    shard_directory::remove_empty_folders(config);
    host.spawn(write_records(host.clone(), running.clone(), config.clone(), log.clone()));
    host.spawn(backup_notes::keep(host.clone(), running.clone(), config.clone(), log));
    Ok(running)
}
