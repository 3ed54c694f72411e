//! The binary of a real server: its path, its name and its version.

#![allow(clippy::disallowed_methods, reason = "real programs lie on a real disk")]

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::rc::Rc;
use std::sync::{Mutex, PoisonError};

/// A server program: Squall's or another one.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ServerProgram {
    pub path: PathBuf,
    /// The name and version that the program reports.
    pub name: String,
    pub is_squall: bool,
}

/// The settings that the testbed writes, and that Redis has only since 7.0. Earlier releases behave as the testbed asks
/// without them: they allow DEBUG, and connect from the first address of `bind`.
const SETTINGS_SINCE_REDIS_7: [&str; 2] = ["enable-debug-command", "bind-source-addr"];

/// The real server that each simulated machine runs at its next start.
#[derive(Clone, Default)]
pub(crate) struct InstalledServers(Rc<RefCell<BTreeMap<String, ServerProgram>>>);

impl InstalledServers {
    pub(crate) fn on(&self, machine: &str) -> Option<ServerProgram> {
        self.0.borrow().get(machine).cloned()
    }

    pub(crate) fn all(&self) -> Vec<ServerProgram> {
        self.0.borrow().values().cloned().collect()
    }

    pub(crate) fn install(&self, machine: &str, server: ServerProgram) {
        self.0.borrow_mut().insert(machine.to_owned(), server);
    }
}

impl ServerProgram {
    /// Finds a program by its path, in the directory of this program, or on PATH.
    pub fn find(given: &str) -> Result<ServerProgram, String> {
        /// Each seed asks again.
        static FOUND: Mutex<BTreeMap<String, Result<ServerProgram, String>>> = Mutex::new(BTreeMap::new());
        let found = || FOUND.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(known) = found().get(given) {
            return known.clone();
        }
        // The lock is not held while the program runs. A world that starts meanwhile gets a copy of the pipe for its output,
        // which then stays open until that world ends, and the world may itself be waiting for the lock.
        let program = ServerProgram::look_for(given);
        found().entry(given.to_owned()).or_insert(program).clone()
    }

    /// Whether the program reports a version of Redis before 7.0.
    pub(crate) fn is_before_redis_7(&self) -> bool {
        let major = self
            .name
            .rsplit_once(' ')
            .and_then(|(_, version)| version.split('.').next()?.parse::<u32>().ok());
        !self.is_squall && major.is_some_and(|major| major < 7)
    }

    /// A configuration file without the settings of the testbed that this program is too old for.
    pub fn fit_config(&self, text: String) -> String {
        // Only Squall knows `imitate`.
        let is_kept = |line: &&str| self.is_squall || !line.starts_with("imitate ");
        let text: String = text.split_inclusive('\n').filter(is_kept).collect();
        if !self.is_before_redis_7() {
            return text;
        }
        // A member of a cluster does need its `cluster-port`, so there the server's refusal is the right answer.
        let is_member = text.lines().any(|line| line == "cluster-enabled yes");
        let is_known = |line: &&str| {
            let name = line.split(' ').next().unwrap_or_default();
            !SETTINGS_SINCE_REDIS_7.contains(&name) && (name != "cluster-port" || is_member)
        };
        text.split_inclusive('\n').filter(is_known).collect()
    }

    fn look_for(given: &str) -> Result<ServerProgram, String> {
        let beside = || {
            let file = std::env::current_exe().ok()?.parent()?.join(given);
            file.is_file().then_some(file)
        };
        let path = match given.contains('/') {
            true => Some(PathBuf::from(given)).filter(|path| path.is_file()),
            false => beside().or_else(|| find_on_path(given)),
        };
        let path = path.ok_or_else(|| format!("{given}: no such program, here or on PATH"))?;
        // Symbolic links are kept, because some programs decide by their name what they do.
        let path = std::path::absolute(path).map_err(|error| format!("{given}: {error}"))?;
        let output = Command::new(&path).arg("--version").output();
        let output = output.map_err(|error| format!("{}: {error}", path.display()))?;
        let output = String::from_utf8_lossy(&output.stdout);
        Ok(ServerProgram {
            name: name_of(&path, &output),
            is_squall: output.to_lowercase().contains("squall"),
            path,
        })
    }
}

/// The program's name, and the first word of its output that looks like a version.
pub fn name_of(path: &Path, output: &str) -> String {
    let file = path.file_name().unwrap_or_default().to_string_lossy();
    let is_version = |word: &&str| word.contains('.') && word.starts_with(|c: char| c.is_ascii_digit());
    // Squall names the version of Redis first, for scripts that read it.
    let output = output.split_once("(Squall ").map_or(output, |(_, own)| own);
    let mut words = output.split([' ', '=', ',', ')', '\n']).map(|word| word.trim_start_matches('v'));
    match words.find(is_version) {
        Some(version) => format!("{file} {version}"),
        None => file.into_owned(),
    }
}

/// The file with this name in one of the directories of PATH.
#[allow(clippy::disallowed_methods, reason = "a program is looked for where the shell would look")]
pub fn find_on_path(name: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH")?;
    std::env::split_paths(&path).map(|directory| directory.join(name)).find(|file| file.is_file())
}
