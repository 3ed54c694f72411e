//! `squall-server --sentinel FILE`: runs a Sentinel on this machine.
#![allow(clippy::disallowed_methods, reason = "the configuration file is read before there is a host")]

use std::fs::OpenOptions;
use std::path::Path;
use std::process::{ExitStatus, Stdio};

use squall_driver::LogLine;
use squall_driver::sentinel::{
    RunningSentinel, SentinelOptions, check_sentinel_file, has_sentinel_lines, start_sentinel,
};
use squall_net::Host;
use squall_net::real::RealHost;
use squall_node::{Config, LogLevel};
use squall_sentinel::{ScriptEnd, SentinelConfig};
use tokio::process::Command;
use tokio::signal::unix::{SignalKind, signal};

use crate::relaunch::{Launch, SENDER};
use crate::{command_line, daemon, enter_directory, log, open_files};

/// The pid file of a daemon whose configuration names none, as in Redis.
const DEFAULT_PIDFILE: &str = "/var/run/redis-sentinel.pid";
/// Names of the program that mean `--sentinel`.
const NAMES: [&str; 3] = ["redis-sentinel", "valkey-sentinel", "squall-sentinel"];

/// Whether a path or a word names a sentinel.
pub fn is_name(word: &str) -> bool {
    NAMES.contains(&word.rsplit('/').next().unwrap_or_default())
}

/// Runs a sentinel to its end, and returns the exit status. `arguments` are a file and options.
pub fn run(launch: &Launch, arguments: &[String]) -> Result<i32, String> {
    let usage = "a Sentinel needs a configuration file, where it also keeps its votes: --sentinel FILE";
    let (file, options) = arguments.split_first().filter(|(file, _)| !file.starts_with('-')).ok_or(usage)?;
    let text = std::fs::read(file).map_err(|error| format!("can't read '{file}': {error}"))?;
    let (mut config, sentinel, errors) = read(file, &text, options);
    if !errors.is_empty() {
        return Err(errors.join("\n"));
    }
    check_writable(file)?;
    if daemon::goes_into_background(&config)
        && let Some(status) = daemon::detach(launch)?
    {
        return Ok(status);
    }
    if config.daemonize && config.pidfile.is_empty() {
        DEFAULT_PIDFILE.clone_into(&mut config.pidfile);
    }
    enter_directory(&mut config)?;
    log::open(&config)?;
    open_files::raise_limit(&mut config);
    let _pidfile = daemon::write_pidfile(&config);
    let mut supervisor = daemon::Supervisor::new(&config);
    let outcome = RealHost::run(".", async |host| {
        let running = start(&host, config, sentinel)?;
        watch_signals(&host, &running).map_err(|error| format!("signals cannot be caught: {error}"))?;
        if running.listening().await {
            daemon::report_service(launch);
            supervisor.tell(false);
        }
        Ok(running.exited().await)
    });
    outcome.map_err(|error| format!("the event loop cannot be set up: {error}"))?
}

/// The configuration that the arguments name, and its errors. `None` if it is not that of a sentinel: that needs
/// `--sentinel`, or a `sentinel` line.
pub fn configuration(arguments: &[String], is_sentinel: bool) -> Option<(Config, Vec<String>)> {
    let (file, options) = arguments.split_first().filter(|(file, _)| !file.starts_with('-'))?;
    // A pipe would be empty for the reader of a server's configuration afterwards.
    let file = Some(file).filter(|file| is_sentinel || Path::new(file).is_file())?;
    let text = std::fs::read(file).ok().filter(|text| is_sentinel || has_sentinel_lines(text))?;
    let (config, _, errors) = read(file, &text, options);
    Some((config, errors))
}

fn read(file: &str, text: &[u8], options: &[String]) -> (Config, SentinelConfig, Vec<String>) {
    check_sentinel_file(file, text, options, &mut |path| command_line::configuration_files(path, &mut None))
}

pub fn check_writable(file: &str) -> Result<(), String> {
    let opened = OpenOptions::new().append(true).open(file).map(drop);
    opened.map_err(|error| format!("'{file}' has to be writable, for votes are kept there: {error}"))
}

fn start(
    host: &RealHost,
    config: Config,
    sentinel: SentinelConfig,
) -> Result<RunningSentinel<RealHost>, String> {
    let message = format!("Squall Sentinel is starting: {}", command_line::version());
    log::write(LogLine { at: host.now(), role: 'X', level: LogLevel::Notice, message: &message });
    let options = SentinelOptions {
        file: config.config_file.clone(),
        config,
        sentinel,
        process_id: std::process::id(),
        run_script: Box::new(|path, arguments| Box::pin(run_script(path, arguments))),
        log: Box::new(log::write),
    };
    start_sentinel(host.clone(), options).inspect(|running| running.set_commit(squall_version::COMMIT))
}

/// Dropping the future kills the program.
async fn run_script(path: String, arguments: Vec<String>) -> ScriptEnd {
    let mut command = Command::new(path);
    command.args(arguments).env_remove(SENDER).stdin(Stdio::null()).kill_on_drop(true);
    let status = command.status().await;
    let code = status.as_ref().ok().map(ExitStatus::code);
    match code {
        Some(Some(code)) => ScriptEnd::Exited(code),
        Some(None) => ScriptEnd::Killed,
        None => ScriptEnd::NotStarted,
    }
}

/// SIGTERM and SIGINT end the sentinel. SIGHUP is ignored.
fn watch_signals(host: &RealHost, running: &RunningSentinel<RealHost>) -> std::io::Result<()> {
    let mut hang_up = signal(SignalKind::hangup())?;
    host.spawn(async move { while hang_up.recv().await.is_some() {} });
    for kind in [SignalKind::terminate(), SignalKind::interrupt()] {
        let (mut stream, running) = (signal(kind)?, running.clone());
        host.spawn(async move {
            if stream.recv().await.is_some() {
                running.terminate();
            }
        });
    }
    Ok(())
}
