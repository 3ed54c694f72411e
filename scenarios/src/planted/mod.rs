//! Planted bugs, for mutation testing: each removes a guard of the server and names the scenarios that must detect it.
//! They are files under `scenarios/planted`, so anyone can check that a scenario fails for the right reason. The
//! `planted` binary applies them to a copy of the sources.
//!
//! ```toml
//! tells = "What the server then does wrong, in a sentence."
//! file = "engine/node/src/somewhere.rs"     # from the root
//! find = "text that occurs in it exactly once"
//! replace = "what stands there instead"
//! caught_by = ["name-of-a-scenario"]        # each of them must fail
//! node_tests = ["file::name_of_a_test"]     # the same, for what no scenario file can describe
//! hangs = true                              # only if the bug keeps a run from ending, so that a timeout detects it
//!
//! [[also]]                                  # a second change, if two guards prevent the same bug
//! file = "..."
//! find = "..."
//! replace = "..."
//! ```

#![allow(clippy::disallowed_methods, reason = "sources lie on a real disk, outside of any world")]

pub mod score;
pub mod switches;

use std::ops::Range;
use std::path::Path;

use serde::Deserialize;

pub use switches::{SWITCH, switched_texts};

#[derive(Clone, Debug)]
pub struct PlantedBug {
    /// The file's name without extension.
    pub name: String,
    pub bug: Bug,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Bug {
    pub tells: String,
    pub file: String,
    pub find: String,
    pub replace: String,
    #[serde(default)]
    pub caught_by: Vec<String>,
    /// Tests in `tests/crates/node`.
    #[serde(default)]
    pub node_tests: Vec<String>,
    /// Whether the bug keeps a run from ending.
    #[serde(default)]
    pub hangs: bool,
    #[serde(default)]
    pub also: Vec<Change>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Change {
    pub file: String,
    pub find: String,
    pub replace: String,
}

impl PlantedBug {
    /// All bugs below the root of the sources, sorted by name.
    pub fn all(root: &Path) -> Result<Vec<PlantedBug>, String> {
        let folder = root.join("scenarios/planted");
        let entries = std::fs::read_dir(&folder).map_err(|error| format!("{}: {error}", folder.display()))?;
        let paths = entries.flatten().map(|entry| entry.path());
        let files = paths.filter(|path| path.extension().is_some_and(|extension| extension == "toml"));
        let mut all = files.map(|path| PlantedBug::read(&path)).collect::<Result<Vec<_>, String>>()?;
        all.sort_by(|one, other| one.name.cmp(&other.name));
        Ok(all)
    }

    fn read(path: &Path) -> Result<PlantedBug, String> {
        let refuse = |error: &dyn std::fmt::Display| format!("{}: {error}", path.display());
        let bytes = std::fs::read(path).map_err(|error| refuse(&error))?;
        let text = squall_base::text::decode_string(&bytes).map_err(|error| refuse(&error))?;
        let bug = toml::from_str(&text).map_err(|error| refuse(&error))?;
        let name = path.file_stem().unwrap_or_default().to_string_lossy().into_owned();
        Ok(PlantedBug { name, bug })
    }

    pub fn changes(&self) -> Vec<Change> {
        let Bug { file, find, replace, also, .. } = &self.bug;
        let first = Change { file: file.clone(), find: find.clone(), replace: replace.clone() };
        [first].into_iter().chain(also.iter().cloned()).collect()
    }

    /// The position of the text that a change replaces.
    fn place(&self, change: &Change, text: &str) -> Result<Range<usize>, String> {
        let places: Vec<usize> = text.match_indices(&change.find).map(|(at, _)| at).collect();
        match places[..] {
            [at] => Ok(at..at + change.find.len()),
            _ => {
                let (name, count, file) = (&self.name, places.len(), &change.file);
                Err(format!("{name}: what it looks for occurs {count} times in {file}, not once"))
            }
        }
    }
}
