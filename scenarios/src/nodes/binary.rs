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

/// The real server that each simulated machine runs at its next start.
#[derive(Clone, Default)]
pub(crate) struct InstalledServers(Rc<RefCell<BTreeMap<String, ServerProgram>>>);

impl InstalledServers {
    pub(crate) fn on(&self, machine: &str) -> Option<ServerProgram> {
        self.0.borrow().get(machine).cloned()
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
        let mut found = FOUND.lock().unwrap_or_else(PoisonError::into_inner);
        found.entry(given.to_owned()).or_insert_with(|| ServerProgram::look_for(given)).clone()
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
pub(crate) fn find_on_path(name: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH")?;
    std::env::split_paths(&path).map(|directory| directory.join(name)).find(|file| file.is_file())
}
