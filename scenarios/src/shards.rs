//! The file that each shard of a hunt or a study leaves for `squall merge`, and the check that a set of such files is
//! one whole job.

#![allow(clippy::disallowed_methods, reason = "shards meet in real files, outside of any world")]

use std::io;
use std::path::{Path, PathBuf};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use squall_runner::run::seeds::Shard;
use xxhash_rust::xxh3::xxh3_64;

use crate::report::recording::VERSION;

/// The name of the file in a shard's folder.
pub const SHARD_FILE: &str = "shard.json";
/// An error names at most this many missing shards.
const MISSING_SHOWN_MAX: usize = 10;

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum JobKind {
    Hunt,
    Study,
}

/// What the shards of one job have in common.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Job {
    kind: JobKind,
    /// The command with the options that decide its result.
    command: String,
    /// Tells two scenario files of the same name apart.
    scenario_hash: u64,
}

#[derive(Serialize, Deserialize)]
struct Header {
    job: Job,
    index: u64,
    count: u64,
    /// A signal has ended the shard before the end of its seeds.
    was_interrupted: bool,
}

/// The whole file. Only `version` has the same form in all versions.
#[derive(Serialize)]
struct ShardFile<'a, Results> {
    version: &'a str,
    shard: Header,
    results: &'a Results,
}

/// All shards of one job, each once.
pub struct Shards {
    pub kind: JobKind,
    /// In the order of their indexes.
    pub folders: Vec<PathBuf>,
}

impl Job {
    /// `scenario` is the text of the file, or empty for a job that is built in.
    pub fn new(kind: JobKind, command: String, scenario: &str) -> Job {
        Job { kind, command, scenario_hash: xxh3_64(scenario.as_bytes()) }
    }

    /// Writes what one shard has found into its folder.
    pub fn save(
        self,
        folder: &Path,
        Shard { index, count }: Shard,
        was_interrupted: bool,
        results: &impl Serialize,
    ) -> io::Result<()> {
        let shard = Header { job: self, index, count, was_interrupted };
        let file = ShardFile { version: VERSION, shard, results };
        std::fs::write(folder.join(SHARD_FILE), serde_json::to_vec(&file)?)
    }
}

impl Shards {
    /// Finds the shards in these folders, or one level below them. Fails unless they are exactly those of one job.
    pub fn find(paths: &[PathBuf]) -> Result<Shards, String> {
        let mut shards = Vec::new();
        for path in paths {
            for folder in folders_of_shards(path)? {
                shards.push((read_header(&folder)?, folder));
            }
        }
        shards.sort_by_key(|(header, _)| header.index);
        let (first, first_folder) = shards.first().ok_or("name the folders of the shards")?;
        for (header, folder) in &shards {
            if let Some(difference) = header.difference_from(first) {
                let (one, other) = (first_folder.display(), folder.display());
                return Err(format!("{one} and {other} are shards of different jobs: {difference}"));
            }
        }
        let count = first.count;
        if let Some([(header, one), (_, other)]) =
            shards.array_windows().find(|[(one, _), (next, _)]| one.index == next.index)
        {
            let (one, other) = (one.display(), other.display());
            return Err(format!("shard {}/{count} is there twice: in {one} and in {other}", header.index));
        }
        let is_missing = |index: &u64| shards.binary_search_by_key(index, |(it, _)| it.index).is_err();
        let missing = (0..count).filter(is_missing).take(MISSING_SHOWN_MAX);
        let missing = Vec::from_iter(missing.map(|index| format!("{index}/{count}")));
        if !missing.is_empty() {
            let found = shards.len();
            return Err(format!("only {found} of {count} shards are there; missing: {}", missing.join(", ")));
        }
        if let Some((header, folder)) = shards.iter().find(|(header, _)| header.was_interrupted) {
            return Err(format!(
                "{}: shard {}/{count} was interrupted before the end of its seeds; run it again",
                folder.display(),
                header.index
            ));
        }
        let kind = first.job.kind;
        Ok(Shards { kind, folders: shards.into_iter().map(|(_, folder)| folder).collect() })
    }

    /// What each shard has saved, in the order of `folders`.
    pub fn results<Results: DeserializeOwned>(&self) -> Result<Vec<Results>, String> {
        #[derive(Deserialize)]
        struct Part<Results> {
            results: Results,
        }
        self.folders.iter().map(|folder| Ok(read::<Part<Results>>(folder)?.results)).collect()
    }
}

impl Header {
    fn difference_from(&self, first: &Header) -> Option<String> {
        if self.job.command != first.job.command {
            Some(format!("`{}` and `{}`", first.job.command, self.job.command))
        } else if self.job.scenario_hash != first.job.scenario_hash {
            Some("their scenario files differ".to_owned())
        } else if self.count != first.count {
            Some(format!("one was split into {} shards, and the other into {}", first.count, self.count))
        } else {
            None
        }
    }
}

/// The folder itself if it is that of a shard, or else those in it. A container may have no shell to list them.
fn folders_of_shards(path: &Path) -> Result<Vec<PathBuf>, String> {
    let is_shard = |folder: &Path| folder.join(SHARD_FILE).is_file();
    if is_shard(path) {
        return Ok(vec![path.to_owned()]);
    }
    let entries = std::fs::read_dir(path).map_err(|error| format!("{}: {error}", path.display()))?;
    let mut folders = Vec::from_iter(entries.flatten().map(|entry| entry.path()).filter(|it| is_shard(it)));
    folders.sort();
    if folders.is_empty() {
        return Err(format!(
            "{}: it has no {SHARD_FILE}, which a hunt or a study with --shard and --out writes at its end",
            path.display()
        ));
    }
    Ok(folders)
}

fn read_header(folder: &Path) -> Result<Header, String> {
    #[derive(Deserialize)]
    struct Part {
        version: String,
        shard: serde_json::Value,
    }
    let Part { version, shard } = read(folder)?;
    if version != VERSION {
        return Err(format!(
            "{}: squall {version} has played this shard, and this is squall {VERSION}; a seed means the same only in one version",
            folder.display()
        ));
    }
    serde_json::from_value(shard).map_err(|error| damaged(folder, &error))
}

fn read<Part: DeserializeOwned>(folder: &Path) -> Result<Part, String> {
    let path = folder.join(SHARD_FILE);
    let bytes = std::fs::read(&path).map_err(|error| format!("{}: {error}", path.display()))?;
    serde_json::from_slice(&bytes).map_err(|error| damaged(folder, &error))
}

/// The message for a shard's file that cannot be used.
pub(crate) fn damaged(folder: &Path, reason: &dyn std::fmt::Display) -> String {
    format!("{} is damaged: {reason}", folder.join(SHARD_FILE).display())
}
