//! The temporary folder of one command, and the *keeper*: a shell that ends the command's processes and removes the folder,
//! even if `squall` is killed.
//!
//! | path | content |
//! | --- | --- |
//! | `plugins` | The plugins, their settings in `direct.json`, and the files `clock`, `groups` and `refusal`. |
//! | `bin` | Shims for the interpreters, which put back the variables that a wrapper has dropped. |
//! | `tmp` | The command's `TMPDIR`. A test that is killed does not remove its files. |
//! | `output` | What the command has printed. |

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs::{self, Permissions};
use std::io::{self, Read, Write};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::{Mutex, PoisonError};

use serde_json::{Value, json};
use squall_guest::Variable;

use crate::report::shell_line;
use crate::session::PLUGIN_FILES;

macro_rules! direct_files {
    ($($name:literal),* $(,)?) => {
        &[$(($name, include_str!(concat!("../../plugins/direct/", $name)))),*]
    };
}

const FILES: &[(&str, &str)] = direct_files![
    "is_daemon.sh",
    "shim.sh",
    "vet.sh",
    "squall_children.py",
    "squall_clock.py",
    "squall_direct.py",
    "squall_network.py",
    "squall_settings.py",
    "squall_waits.py",
    "squall_children.cjs",
    "squall_clock.cjs",
    "squall_direct.cjs",
    "squall_network.cjs",
];
const KEEPER: &str = include_str!("../../plugins/direct/keeper.sh");
const SHIMS: [&str; 6] = ["node", "pytest", "python", "python3", "redis-server", "valkey-server"];
const SHELL: &str = "/bin/sh";

/// On macOS, a process can inherit the pipe that another thread is just creating. That keeper would never see its end.
static SPAWNING: Mutex<()> = Mutex::new(());

pub(super) struct Workspace {
    pub(super) folder: PathBuf,
    settings: Value,
    environment: BTreeMap<String, String>,
    keeper: RefCell<Child>,
}

/// Starts a process in a group of its own, which the terminal's ^C does not reach.
pub(super) fn spawn(command: &mut Command) -> io::Result<Child> {
    let _turn = SPAWNING.lock().unwrap_or_else(PoisonError::into_inner);
    command.process_group(0).spawn()
}

impl Workspace {
    pub(super) fn create(settings: Value, environment: BTreeMap<String, String>) -> io::Result<Workspace> {
        let mut shell = Command::new(SHELL);
        shell.args(["-c", KEEPER]).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
        let mut keeper = spawn(&mut shell)?;
        let folder = read_line(&mut keeper)
            .map_err(|_| io::Error::other("no temporary folder can be made. Set TMPDIR to a writable one"))?;
        let workspace =
            Workspace { folder: folder.into(), settings, environment, keeper: RefCell::new(keeper) };
        for (name, text) in PLUGIN_FILES.iter().chain(FILES) {
            fs::write(workspace.plugins().join(name), text)?;
        }
        let shim = workspace.plugins().join("shim.sh");
        fs::set_permissions(&shim, Permissions::from_mode(0o700))?;
        let path = workspace.environment.get("PATH").map_or("", String::as_str);
        // A script that looks for an interpreter must not find one that is not installed.
        let is_installed = |name: &&str| path.split(':').any(|folder| Path::new(folder).join(name).is_file());
        for name in SHIMS.into_iter().filter(is_installed) {
            symlink(&shim, workspace.folder.join("bin").join(name))?;
        }
        Ok(workspace)
    }

    pub(super) fn plugins(&self) -> PathBuf {
        self.folder.join("plugins")
    }

    /// A shell with the command's environment. The shims and the plugins get the same variables, to put them back.
    pub(super) fn shell(&self, additions: &[Variable]) -> io::Result<Command> {
        let folder = self.folder.display();
        let list = |name, separator, value| Variable { name, separator: Some(separator), value };
        // Each value goes to the front of its list, so the guards, which come last here, are loaded first.
        let own = [
            list("PYTHONPATH", b':', format!("{folder}/plugins")),
            list("NODE_OPTIONS", b' ', format!("--require {folder}/plugins/squall_direct.cjs")),
            list("PATH", b':', format!("{folder}/bin")),
            list("SQUALL_WORKSPACE", b':', folder.to_string()),
        ];
        let mut environment = self.environment.clone();
        environment.insert("TMPDIR".to_owned(), format!("{folder}/tmp"));
        let mut rows = Vec::new();
        for Variable { name, separator, value } in additions.iter().chain(&own) {
            let separator = String::from_iter(separator.map(char::from));
            let current = environment.entry((*name).to_owned()).or_default();
            if current.is_empty() || separator.is_empty() {
                current.clone_from(value);
            } else if !current.contains(value) {
                *current = format!("{value}{separator}{current}");
            }
            rows.push([(*name).to_owned(), separator, value.clone()]);
        }
        let calls: String = rows.iter().map(|row| format!("restore {}\n", shell_line(row))).collect();
        fs::write(self.plugins().join("variables.sh"), calls)?;
        let mut settings = self.settings.clone();
        settings["variables"] = json!(rows);
        fs::write(self.plugins().join("direct.json"), settings.to_string())?;
        let mut shell = Command::new(SHELL);
        shell.env_clear().envs(environment).stdin(Stdio::null());
        Ok(shell)
    }

    /// Fails unless the plugins can keep this line for the shell away from the real server at the port.
    pub(super) fn vet(&self, line: &str, port: u16) -> io::Result<()> {
        let mut shell = self.shell(&[])?;
        shell.arg(self.plugins().join("vet.sh")).args([&port.to_string(), SHELL, "-c", line]);
        if spawn(&mut shell)?.wait()?.success() {
            return Ok(());
        }
        Err(io::Error::other(self.refusal().unwrap_or_else(|| format!("`{line}` is no valid command"))))
    }

    /// Why a program was not allowed to start.
    pub(super) fn refusal(&self) -> Option<String> {
        fs::read_to_string(self.plugins().join("refusal")).ok()
    }

    /// Returns when the keeper has carried out the order. `keeper.sh` lists the orders.
    pub(super) fn tell_keeper(&self, order: &str) -> io::Result<()> {
        let mut keeper = self.keeper.borrow_mut();
        writeln!(keeper.stdin.as_mut().ok_or(io::ErrorKind::BrokenPipe)?, "{order}")?;
        read_line(&mut keeper).map(drop)
    }
}

impl Drop for Workspace {
    fn drop(&mut self) {
        // This closes the keeper's input, upon which it cleans up and ends.
        let _ = self.keeper.get_mut().wait();
    }
}

fn read_line(keeper: &mut Child) -> io::Result<String> {
    let output = keeper.stdout.as_mut().ok_or(io::ErrorKind::BrokenPipe)?;
    let mut line = Vec::new();
    loop {
        let mut byte = [0];
        output.read_exact(&mut byte)?;
        if byte == *b"\n" {
            return String::from_utf8(line).map_err(io::Error::other);
        }
        line.extend(byte);
    }
}
