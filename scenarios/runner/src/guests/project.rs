//! What guests get from the user's folder and shell.

#![allow(clippy::disallowed_methods, reason = "this is read before any world begins")]

use std::collections::BTreeMap;
use std::io::Read;
use std::path::{Path, PathBuf};

/// The variables by which interpreters find themselves and their libraries. Others would differ from shell to shell.
const INHERITED: &[&str] = &[
    "PATH",
    "HOME",
    "LD_LIBRARY_PATH",
    "PYTHONPATH",
    "PYTHONHOME",
    "VIRTUAL_ENV",
    "PYENV_ROOT",
    "PYENV_VERSION",
    "NODE_PATH",
    "JAVA_HOME",
    "CLASSPATH",
    "GEM_HOME",
    "GEM_PATH",
    "GOPATH",
    "GOROOT",
    "CARGO_HOME",
    "RUSTUP_HOME",
    "DOTNET_ROOT",
];
const FIXED: &[(&str, &str)] = &[
    ("LANG", "C.UTF-8"),
    ("TZ", "UTC"),
    // So that a line has the time at which it was printed.
    ("PYTHONUNBUFFERED", "1"),
    // npm would ask its registry for a newer version of itself.
    ("npm_config_update_notifier", "false"),
];

pub fn inherited_variables() -> BTreeMap<String, String> {
    let inherited = INHERITED.iter().filter_map(|name| Some(((*name).to_owned(), std::env::var(name).ok()?)));
    inherited.chain(FIXED.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))).collect()
}

/// The names of what `squall` has written into a folder. Guests do not see them, or one run would change the next.
pub fn results_in(folder: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
    let mut names: Vec<PathBuf> =
        entries.filter(|entry| is_result(&entry.path())).map(|entry| entry.file_name().into()).collect();
    names.sort();
    names
}

/// Whether `squall` has written this. A file is recognized by a mark near its beginning, and a folder if it is a saved
/// run, or if its first entry is one or is the summary of a hunt or a shard.
fn is_result(path: &Path) -> bool {
    if let Ok(mut entries) = std::fs::read_dir(path) {
        let is_saved_run =
            |path: &Path| path.join("plan.toml").is_file() && path.join("scenario.toml").is_file();
        return entries.next().and_then(Result::ok).is_some_and(|first| {
            let is_summary = first.file_name() == "hunt.json" || first.file_name() == "shard.json";
            is_summary || is_saved_run(&first.path()) || is_saved_run(path)
        });
    }
    let mark = match path.extension().and_then(|extension| extension.to_str()) {
        Some("html") => "<meta name=\"generator\" content=\"squall\">",
        Some("xml") => "<testsuites name=\"squall\"",
        Some("toml") => "# Shrunk from ",
        _ => return false,
    };
    let mut head = Vec::new();
    let is_read = path.is_file()
        && std::fs::File::open(path).and_then(|file| file.take(512).read_to_end(&mut head)).is_ok();
    is_read && String::from_utf8_lossy(&head).contains(mark)
}
