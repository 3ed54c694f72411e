//! The server processes of a run. Each has a directory of its own, is paused and resumed by signals, and is killed by
//! its ID at the end of the run. A drop guard around the run kills the processes on return, error and panic. If
//! `setpriv` is available, the kernel also kills them when this program is killed.

#![allow(clippy::disallowed_methods, reason = "real processes have real files and real time")]

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::rc::Rc;

use rustix::process::{Pid, Signal, kill_process};
use squall_runner::nodes::binary::find_on_path;
use squall_sim::MachineId;

/// The running processes; a clone refers to the same list.
#[derive(Clone, Default)]
pub struct Processes(Rc<RefCell<BTreeMap<MachineId, Child>>>);

/// Kills all processes that are still running when it is dropped.
pub(super) struct KillOnDrop(pub(super) Processes);

/// The number of log lines in the error message of a failed server.
const LOG_LINES_SHOWN: usize = 8;
const LOG_FILE: &str = "log";

impl Processes {
    /// Starts `server` with the configuration file in `directory`.
    pub(super) fn start(&self, id: MachineId, server: &Path, directory: &Path) -> io::Result<()> {
        let log = std::fs::File::options().create(true).append(true).open(directory.join(LOG_FILE))?;
        let mut command = match find_on_path("setpriv") {
            Some(setpriv) => {
                let mut command = Command::new(setpriv);
                command.args(["--pdeathsig", "KILL", "--"]).arg(server);
                command
            }
            None => Command::new(server),
        };
        let sentinel_file = directory.join(super::server::SENTINEL_FILE);
        if sentinel_file.exists() {
            command.arg(sentinel_file).arg("--sentinel");
        } else {
            command.arg(directory.join(super::server::CONFIG_FILE));
        }
        command
            .current_dir(directory)
            .stdin(Stdio::null())
            .stderr(log.try_clone()?)
            .stdout(log)
            // A ^C on the terminal must reach this program only, which ends the servers in order.
            .process_group(0);
        let child = command.spawn()?;
        let before = self.0.borrow_mut().insert(id, child);
        assert!(before.is_none(), "a machine has one process at a time");
        Ok(())
    }

    /// Kills the machine's process, if there is one, and waits for its end.
    pub(super) fn kill(&self, id: MachineId) {
        let child = self.0.borrow_mut().remove(&id);
        if let Some(mut child) = child {
            end(&mut child);
        }
    }

    pub(super) fn signal(&self, id: MachineId, signal: Signal) {
        if let Some(child) = self.0.borrow().get(&id) {
            // If the process has exited by itself, there is nothing to signal.
            let _ = kill_process(pid_of(child), signal);
        }
    }

    /// The exit status, if the machine's process has exited by itself.
    pub(super) fn ended(&self, id: MachineId) -> Option<ExitStatus> {
        let mut children = self.0.borrow_mut();
        let status = children.get_mut(&id)?.try_wait().ok()??;
        children.remove(&id);
        Some(status)
    }
}

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        let children = std::mem::take(&mut *self.0.0.borrow_mut());
        children.into_values().for_each(|mut child| end(&mut child));
    }
}

/// Creates a server's directory if necessary, and writes its configuration and other `files`.
pub(super) fn write_files(directory: &Path, config: &str, files: &[(&str, Vec<u8>)]) -> io::Result<()> {
    std::fs::create_dir_all(directory)?;
    for (name, content) in files {
        std::fs::write(directory.join(name), content)?;
    }
    std::fs::write(directory.join(super::server::CONFIG_FILE), config)
}

/// Writes the file of a sentinel that has none yet. Later it holds the sentinel's votes.
pub(super) fn write_sentinel_file(directory: &Path, text: &str) -> io::Result<()> {
    std::fs::create_dir_all(directory)?;
    let file = directory.join(super::server::SENTINEL_FILE);
    if file.exists() { Ok(()) } else { std::fs::write(file, text) }
}

/// The last lines of a server's log.
pub(super) fn log_tail(directory: &Path) -> String {
    let text = std::fs::read(directory.join(LOG_FILE)).unwrap_or_default();
    let text = String::from_utf8_lossy(&text);
    let lines: Vec<&str> = text.lines().filter(|line| !line.trim().is_empty()).collect();
    lines[lines.len().saturating_sub(LOG_LINES_SHOWN)..].join("\n    ")
}

/// SIGKILL also ends a paused process.
fn end(child: &mut Child) {
    let _ = child.kill();
    let _ = child.wait();
}

fn pid_of(child: &Child) -> Pid {
    Pid::from_child(child)
}
