//! What a run with guests has depended on besides its scenario and seed. A page records it, so that a replay that
//! differs can say why.

#![allow(clippy::disallowed_methods, reason = "the files are read after the world has ended")]

use std::collections::{BTreeMap, BTreeSet};
use std::io::Read;
use std::path::{Path, PathBuf};

use serde_json::Value;
use squall_runner::guests::project::{inherited_variables, results_in};
use squall_scenario_format::variables::{VariableTable, reference};
use xxhash_rust::xxh3::{Xxh3, xxh3_64, xxh3_64_with_seed};

const NAMED_MAX: usize = 5;
const FILE_BYTES_MAX: u64 = 1 << 30;
/// The hash of a file that does not exist.
const MISSING: u64 = 0;

/// A hash of the kernel's release, the processor, each variable and each of these files, by its name.
pub(crate) fn fingerprints<'a>(
    files: impl Iterator<Item = &'a Path>,
    variables: &VariableTable,
) -> BTreeMap<String, String> {
    // Interpreters try many names. A missing folder stands for all below it.
    let outermost =
        |path: &'a Path| path.ancestors().take_while(|path| !path.exists()).last().unwrap_or(path);
    let mut all = hashes(files.map(outermost).collect::<BTreeSet<_>>().into_iter());
    all.extend(variable_hashes(variables));
    all
}

/// These have only 16 bits. That shows a change, but so many passwords share each hash that it confirms no guess.
fn variable_hashes(variables: &VariableTable) -> impl Iterator<Item = (String, String)> {
    variables.values().map(|(name, value)| {
        let hash = xxh3_64_with_seed(value.as_bytes(), xxh3_64(name.as_bytes())) as u16;
        (reference(name), format!("{hash:04x}"))
    })
}

/// Names the scenario's variables whose values are not the recorded ones; `None` if there are none.
pub(crate) fn changed_variables(recorded: &Value, variables: &VariableTable) -> Option<String> {
    let changed = variable_hashes(variables)
        .filter(|(name, hash)| recorded[name].as_str().is_some_and(|it| it != hash));
    let names: Vec<String> = changed.map(|(name, _)| name.replace(char::is_control, " ")).collect();
    (!names.is_empty()).then(|| names.join(", "))
}

fn hashes<'a>(files: impl Iterator<Item = &'a Path>) -> BTreeMap<String, String> {
    let text = |path| std::fs::read_to_string(path).unwrap_or_default();
    let processor =
        text("/proc/cpuinfo").lines().find(|line| line.starts_with("model name")).map(str::to_owned);
    let folder = std::env::current_dir().unwrap_or_default().display().to_string();
    let system = [
        ("the kernel", text("/proc/sys/kernel/osrelease")),
        ("the processor", processor.unwrap_or_default()),
    ];
    let system = system
        .into_iter()
        .chain([("the current folder", folder)])
        .map(|(name, value)| (name.to_owned(), value));
    let variables = inherited_variables().into_iter().map(|(name, value)| (format!("${name}"), value));
    let texts = system.chain(variables).map(|(name, value)| (name, xxh3_64(value.as_bytes())));
    let files = files.filter_map(|path| Some((path.display().to_string(), hash_of(path)?)));
    texts.chain(files).map(|(name, hash)| (name, format!("{hash:016x}"))).collect()
}

/// Of a file's content, or of the names that guests see in a folder.
fn hash_of(path: &Path) -> Option<u64> {
    if !path.exists() {
        return Some(MISSING);
    }
    if let Ok(entries) = std::fs::read_dir(path) {
        let is_project = std::env::current_dir().is_ok_and(|project| project == path);
        let hidden = if is_project { results_in(path) } else { Vec::new() };
        let names = entries.flatten().map(|entry| PathBuf::from(entry.file_name()));
        let names = names.filter(|name| !hidden.contains(name));
        return Some(names.fold(!MISSING, |all, name| all ^ xxh3_64(name.as_os_str().as_encoded_bytes())));
    }
    let mut file = std::fs::File::open(Some(path).filter(|path| path.is_file())?).ok()?.take(FILE_BYTES_MAX);
    let (mut hash, mut buffer) = (Xxh3::new(), vec![0; 1 << 16]);
    while let len @ 1.. = file.read(&mut buffer).ok()? {
        hash.update(&buffer[..len]);
    }
    Some(hash.digest())
}

/// Names what is no longer as it was recorded; `None` if nothing has changed.
pub(crate) fn changes(recorded: &Value, variables: &VariableTable) -> Option<String> {
    let recorded = recorded.as_object()?;
    let mut now = hashes(recorded.keys().filter(|name| name.starts_with('/')).map(Path::new));
    now.extend(variable_hashes(variables));
    let changed = recorded.iter().filter(|(name, hash)| now.get(*name).map(String::as_str) != hash.as_str());
    let mut names: Vec<String> = changed.map(|(name, _)| name.replace(char::is_control, " ")).collect();
    names.extend(now.into_keys().filter(|name| !recorded.contains_key(name)));
    // The system and the variables come before the files, and those before the folders.
    names.sort_by_key(|name| (name.starts_with('/'), Path::new(name).is_dir()));
    let others = names.split_off(names.len().min(NAMED_MAX)).len();
    names.extend((others > 0).then(|| format!("{others} more files")));
    (!names.is_empty()).then(|| names.join(", "))
}
