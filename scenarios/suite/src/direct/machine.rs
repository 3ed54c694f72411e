//! Runs a command of the user's as an ordinary child process.
//!
//! The *keeper* is the shell that ends all processes of the command; see `workspace`. The *guards* are the parts of
//! the plugins that keep a process away from real servers.

use std::cell::{Cell, RefCell};
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::os::unix::process::ExitStatusExt;
use std::process::{Child, ExitStatus};
use std::rc::Rc;

use squall_clock::Mono;

use super::clock::Clock;
use super::workspace::{Workspace, spawn};
use crate::session::{Additions, Machine, OtherConnections};

/// When the file of the output is larger than this, only its end is kept.
const OUTPUT_BYTES_MAX: u64 = 8 << 20;
const OUTPUT_BYTES_KEPT: u64 = 32 << 10;
/// The status with which a shell says that a command cannot be started, as `wait` encodes it.
const NOT_STARTED: i32 = 126 << 8;

pub(super) struct DirectMachine {
    line: String,
    pub(super) workspace: Workspace,
    clock: Rc<Clock>,
    child: RefCell<Option<Child>>,
    exit_status: Cell<Option<ExitStatus>>,
    output: RefCell<Option<File>>,
    failure: RefCell<Option<String>>,
}

impl DirectMachine {
    pub(super) fn new(line: &str, workspace: Workspace, clock: &Rc<Clock>) -> DirectMachine {
        DirectMachine {
            line: line.to_owned(),
            workspace,
            clock: Rc::clone(clock),
            child: RefCell::default(),
            exit_status: Cell::new(None),
            output: RefCell::default(),
            failure: RefCell::default(),
        }
    }

    /// The workspace has the files of the plugins already, since even a command without a runner needs the guards.
    fn try_to_start(&self, additions: &Additions) -> io::Result<()> {
        let output = File::options().create(true).append(true).open(self.workspace.folder.join("output"))?;
        output.set_len(0)?;
        let mut shell = self.workspace.shell(&additions.variables)?;
        shell.args(["-c", &self.line]).stdout(output.try_clone()?).stderr(output.try_clone()?);
        self.output.replace(Some(output));
        self.clock.publish();
        let child = spawn(&mut shell)?;
        let order = format!("watch {}", child.id());
        self.child.replace(Some(child));
        self.workspace.tell_keeper(&order)
    }

    fn end_of_output(&self) -> io::Result<Vec<u8>> {
        let mut file = File::open(self.workspace.folder.join("output"))?;
        file.seek(SeekFrom::Start(file.metadata()?.len().saturating_sub(OUTPUT_BYTES_KEPT)))?;
        let mut end = Vec::new();
        file.take(OUTPUT_BYTES_KEPT).read_to_end(&mut end)?;
        Ok(end)
    }

    /// A loop that logs an error without a pause must not fill the disk.
    fn trim_output(&self) -> io::Result<()> {
        if let Some(file) = self.output.borrow_mut().as_mut()
            && file.metadata()?.len() > OUTPUT_BYTES_MAX
        {
            let end = self.end_of_output()?;
            file.set_len(0)?;
            file.write_all(&end)?;
        }
        Ok(())
    }

    fn fail(&self, what: &str, error: &io::Error) {
        self.failure.borrow_mut().get_or_insert(format!("`{}` {what}: {error}", self.line));
    }
}

impl Machine for DirectMachine {
    fn start(&self, additions: Additions) {
        self.stop();
        self.exit_status.set(None);
        if let Err(error) = self.try_to_start(&additions) {
            self.fail("cannot be started", &error);
            self.exit_status.set(Some(ExitStatus::from_raw(NOT_STARTED)));
        }
    }

    fn stop(&self) {
        let Some(mut child) = self.child.take() else { return };
        let stopped = self.workspace.tell_keeper("stop");
        // If the keeper is gone, the wait must still end.
        let _ = child.kill();
        if let Err(error) = stopped.and(child.wait()) {
            self.fail("cannot be stopped", &error);
        }
    }

    fn exit_status(&self) -> Option<ExitStatus> {
        if let Err(error) = self.trim_output() {
            self.fail("has output that cannot be kept", &error);
        }
        let status = self.child.borrow_mut().as_mut().and_then(|child| child.try_wait().ok().flatten());
        if status.is_some() {
            self.exit_status.set(status);
            // Later, the number of its process group could belong to a stranger.
            self.stop();
        }
        self.exit_status.get()
    }

    /// The plugins seed their process themselves, from the order for the run.
    fn reseed(&self, _stream: u64) {}

    fn output(&self) -> Vec<String> {
        String::from_utf8_lossy(&self.end_of_output().unwrap_or_default())
            .lines()
            .map(str::to_owned)
            .collect()
    }

    /// The plugins let no command go to another server.
    fn take_other_connections(&self) -> OtherConnections {
        OtherConnections::default()
    }

    fn hurry_until(&self, time: Mono) {
        self.clock.hurries_until.set(time);
    }

    fn real_date_micros(&self) -> Option<u64> {
        Some(self.clock.real_date_micros())
    }

    fn problem(&self) -> Option<String> {
        self.failure.borrow().clone().or_else(|| self.workspace.refusal())
    }
}

impl Drop for DirectMachine {
    fn drop(&mut self) {
        self.stop();
    }
}
