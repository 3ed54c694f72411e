//! The steps of a start that the program `squall-server` and [`crate::Embedded`] have in common.

use std::fs::File;

use squall_driver::{Config, Launcher, LogLine, ProcessInfo, RunningServer, ServerOptions, start_shards};
use squall_net::Host;
use squall_net::real::{RealHost, platform};

use crate::{backup_notes, leftovers, memory_limit, shard_directory};

/// The cores that this process may use, within its affinity mask and the CPU limit of its container.
pub fn cores() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

/// Fits `config` to this machine, and takes its directory over. The caller keeps the returned lock while the server runs.
pub fn prepare(config: &mut Config, notice: impl Fn(&str)) -> Result<Option<File>, String> {
    // The kind of lock depends on the number of shards, which may follow the cores.
    config.set_cores(cores());
    let lock = shard_directory::lock(config)?;
    leftovers::remove(config).iter().for_each(|line| notice(line));
    if let Some(line) = memory_limit::apply(config) {
        notice(&line);
    }
    Ok(lock)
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
    host.spawn(backup_notes::keep(host.clone(), running.clone(), config.clone(), log));
    Ok(running)
}
