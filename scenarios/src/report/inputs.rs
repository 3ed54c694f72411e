//! What a run with guests has depended on besides its scenario and seed. A page records it, so that a replay that
//! differs can say why.

#![allow(clippy::disallowed_methods, reason = "the files are read after the world has ended")]

use std::collections::BTreeMap;
use std::io::Read;
use std::path::Path;

use serde_json::Value;
use xxhash_rust::xxh3::{Xxh3, xxh3_64};

use crate::guests::project::inherited_variables;

const NAMED_MAX: usize = 5;
const FILE_BYTES_MAX: u64 = 1 << 30;

/// A hash of the kernel's release, the processor, each variable and each of these files, by its name.
pub(crate) fn fingerprints<'a>(files: impl Iterator<Item = &'a Path>) -> BTreeMap<String, String> {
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

fn hash_of(path: &Path) -> Option<u64> {
    let mut file = std::fs::File::open(Some(path).filter(|path| path.is_file())?).ok()?.take(FILE_BYTES_MAX);
    let (mut hash, mut buffer) = (Xxh3::new(), vec![0; 1 << 16]);
    while let len @ 1.. = file.read(&mut buffer).ok()? {
        hash.update(&buffer[..len]);
    }
    Some(hash.digest())
}

/// Names what is no longer as it was recorded; `None` if nothing has changed.
pub(crate) fn changes(recorded: &Value) -> Option<String> {
    let recorded = recorded.as_object()?;
    let now = fingerprints(recorded.keys().filter(|name| name.starts_with('/')).map(Path::new));
    let changed = recorded.iter().filter(|(name, hash)| now.get(*name).map(String::as_str) != hash.as_str());
    let mut names: Vec<String> = changed.map(|(name, _)| name.replace(char::is_control, " ")).collect();
    names.extend(now.into_keys().filter(|name| !recorded.contains_key(name)));
    // The system and the variables come before the files.
    names.sort_by_key(|name| name.starts_with('/'));
    let others = names.split_off(names.len().min(NAMED_MAX)).len();
    names.extend((others > 0).then(|| format!("{others} more files")));
    (!names.is_empty()).then(|| names.join(", "))
}
