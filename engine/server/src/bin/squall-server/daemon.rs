//! Background mode, the pid file, and messages to a service manager.
#![allow(clippy::disallowed_methods, reason = "a process has files and an environment of its own")]

use std::fs::OpenOptions;
use std::io::{self, Read, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::path::PathBuf;

use squall_net::real::platform;
use squall_node::config::choices::Supervision;
use squall_node::{Config, LogLevel};

use crate::log;
use crate::relaunch::{Launch, start_in_background};

/// What a process in the background writes to its standard error when it serves. No complaint contains it.
const SERVES: u8 = 0;
/// The pid file of a daemon whose configuration names none, as in Redis.
const DEFAULT_PIDFILE: &str = "/var/run/redis.pid";

/// Whether to run in the background. Under a service manager the server stays in the foreground, because the manager
/// watches the process that it has started.
pub fn goes_into_background(config: &Config) -> bool {
    config.daemonize && !has_supervisor(config.supervised)
}

/// Whether the service manager that `supervised` names has started this process.
fn has_supervisor(supervised: Supervision) -> bool {
    let is_there = |variable| std::env::var_os(variable).is_some();
    let (systemd, upstart) = match supervised {
        Supervision::No => (false, false),
        Supervision::Systemd => (true, false),
        Supervision::Upstart => (false, true),
        Supervision::Auto => (true, true),
    };
    systemd && is_there("NOTIFY_SOCKET") || upstart && is_there("UPSTART_JOB")
}

/// Starts this program again without a terminal, and waits until it serves. Returns the exit status of this process; None
/// in the process that is to serve.
pub fn detach(launch: &Launch) -> Result<Option<i32>, String> {
    if launch.is_in_background {
        rustix::process::setsid().map_err(|error| format!("can't start a session: {error}"))?;
        log::copy_warnings_to_stderr(true);
        return Ok(None);
    }
    let complain = |error| format!("can't go into the background: {error}");
    let mut child = start_in_background(launch).map_err(complain)?;
    let mut said = Vec::new();
    for byte in io::BufReader::new(child.stderr.take().expect("it was asked for")).bytes() {
        match byte {
            Ok(SERVES) => return Ok(Some(0)),
            Ok(byte) => said.push(byte),
            Err(_) => break,
        }
    }
    let status = child.wait().map_err(complain)?;
    let _ = io::stderr().write_all(&said);
    // A signal has no exit status.
    Ok(Some(status.code().filter(|code| *code != 0).unwrap_or(1)))
}

/// Tells the process that has started this one that clients can connect. From now on nobody reads this one's complaints.
pub fn report_service(launch: &Launch) {
    if !launch.is_in_background {
        return;
    }
    log::copy_warnings_to_stderr(false);
    let _ = io::stderr().write_all(&[SERVES]);
    if let Ok(nowhere) = OpenOptions::new().write(true).open("/dev/null") {
        let _ = rustix::stdio::dup2_stderr(nowhere);
    }
}

/// The pid file. It is removed when the server exits.
pub struct Pidfile {
    path: PathBuf,
}

pub fn write_pidfile(config: &Config) -> Option<Pidfile> {
    let path = match config.pidfile.as_str() {
        "" if config.daemonize => DEFAULT_PIDFILE,
        "" => return None,
        path => path,
    };
    match std::fs::write(path, format!("{}\n", std::process::id())) {
        Ok(()) => Some(Pidfile { path: path.into() }),
        Err(error) => {
            log::say(LogLevel::Warning, &format!("Failed to write PID file {path}: {error}"));
            None
        }
    }
}

impl Drop for Pidfile {
    fn drop(&mut self) {
        let _ = std::fs::remove_file(&self.path);
    }
}

/// The connection to the service manager, with `supervised`.
pub struct Supervisor {
    told: Option<State>,
    supervised: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Loading,
    Ready,
}

impl Supervisor {
    pub fn new(config: &Config) -> Supervisor {
        let has_socket = std::env::var_os("NOTIFY_SOCKET").is_some();
        let wanted = matches!(config.supervised, Supervision::Systemd | Supervision::Auto);
        Supervisor { told: None, supervised: has_socket && wanted }
    }

    /// Reports a state that has not been reported yet.
    pub fn tell(&mut self, is_loading: bool) {
        let state = if is_loading { State::Loading } else { State::Ready };
        if !self.supervised || self.told == Some(state) {
            return;
        }
        let message = match state {
            State::Loading => "STATUS=Loading the dataset\n",
            State::Ready => "STATUS=Ready to accept connections\nREADY=1\n",
        };
        if let Err(error) = notify(message) {
            log::say(
                LogLevel::Warning,
                &format!("The service manager cannot be reached at NOTIFY_SOCKET: {error}"),
            );
        }
        self.told = Some(state);
    }
}

impl Drop for Supervisor {
    fn drop(&mut self) {
        if self.supervised {
            let _ = notify("STOPPING=1\n");
        }
    }
}

/// Sends a message of [systemd's protocol](https://www.freedesktop.org/software/systemd/man/latest/sd_notify.html).
fn notify(message: &str) -> io::Result<()> {
    let socket = std::env::var_os("NOTIFY_SOCKET").unwrap_or_default();
    let address = match socket.as_bytes().strip_prefix(b"@") {
        Some(name) => platform::abstract_socket_address(name)?,
        None => SocketAddr::from_pathname(&socket)?,
    };
    UnixDatagram::unbound()?.send_to_addr(message.as_bytes(), &address)?;
    Ok(())
}
