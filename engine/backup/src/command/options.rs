//! The options of `--backup` and its relatives.

use squall_node::Config;
use squall_node::config::kinds::parse_memory;

use super::time;
use crate::retention::Keep;
use crate::source::Source;

/// What the command line asks for.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Command {
    pub target: String,
    pub task: Task,
    /// `--limit`
    pub bytes_per_second: Option<u64>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Task {
    BackUp {
        source: Source,
        keep: Option<Keep>,
    },
    List,
    Verify,
    Restore {
        directory: String,
        second: Option<u64>,
    },
    /// `node` is the words that name a node, as for `status`.
    BackUpCluster {
        node: Vec<String>,
        keep: Option<Keep>,
        is_new_dataset: bool,
    },
    RestoreCluster {
        node: Vec<String>,
        second: Option<u64>,
    },
}

const BACKUP: &str = "--backup";
const LIST: &str = "--list-backups";
const VERIFY: &str = "--verify-backups";
const RESTORE: &str = "--restore";

const USAGE: &str = "\
Usage: squall-server [FILE] --backup TARGET [--dir DIR] [--keep COUNT|DAYSd] [--limit BYTES] [--new-dataset]
       squall-server --list-backups TARGET
       squall-server --verify-backups TARGET [--limit BYTES]
       squall-server --restore TARGET --dir DIR [--restore-to TIME] [--limit BYTES]
For all shards of a running cluster, --cluster [HOST:PORT] [FILE] names any node, in place of --dir.";

/// Whether the arguments are about backups.
pub fn is_about_backups(arguments: &[String]) -> bool {
    arguments.iter().any(|word| [BACKUP, LIST, VERIFY, RESTORE].contains(&word.as_str()))
}

/// Reads the arguments. `configure` reads those that the server has, too.
pub fn read(
    mut arguments: Vec<String>,
    configure: impl FnOnce(&[String]) -> Result<Config, String>,
) -> Result<Command, String> {
    let mut tasks = Vec::new();
    for name in [BACKUP, LIST, VERIFY, RESTORE] {
        tasks.extend(take(&mut arguments, name)?.map(|target| (name, target)));
    }
    let [(name, target)] = <[_; 1]>::try_from(tasks).map_err(|_| USAGE.to_owned())?;
    let limit = take(&mut arguments, "--limit")?;
    let bytes_per_second = limit.map(|limit| match parse_memory(limit.as_bytes()) {
        Some(bytes) if bytes > 0 => Ok(bytes),
        _ => Err(format!("--limit {limit}: write the bytes per second like '50mb'")),
    });
    let is_cluster =
        [BACKUP, RESTORE].contains(&name) && arguments.extract_if(.., |word| word == "--cluster").count() > 0;
    let task = match name {
        BACKUP => {
            let keep = take(&mut arguments, "--keep")?.map(|keep| read_keep(&keep)).transpose()?;
            let is_new_dataset = arguments.extract_if(.., |word| word == "--new-dataset").count() > 0;
            match is_cluster {
                true => Task::BackUpCluster { node: std::mem::take(&mut arguments), keep, is_new_dataset },
                false => {
                    // Without a word about the append-only file, its files tell whether there is one.
                    let is_told = arguments.first().is_some_and(|word| !word.starts_with("--"))
                        || arguments.iter().any(|word| word == "--appendonly");
                    let config = configure(&arguments)?;
                    let source = Source::of(&config, is_told.then_some(config.appendonly));
                    Task::BackUp { source: Source { is_new_dataset, ..source }, keep }
                }
            }
        }
        RESTORE => {
            let time = take(&mut arguments, "--restore-to")?;
            let second = time.map(|text| time::parse(&text, &jiff::tz::TimeZone::system())).transpose()?;
            match (take(&mut arguments, "--dir")?, is_cluster) {
                (Some(directory), false) => Task::Restore { directory, second },
                (None, true) => Task::RestoreCluster { node: std::mem::take(&mut arguments), second },
                (None, false) => {
                    return Err(format!("--dir is missing: an empty directory for the data.\n{USAGE}"));
                }
                (Some(_), true) => return Err(format!("'--dir' does not go with --cluster.\n{USAGE}")),
            }
        }
        VERIFY => Task::Verify,
        _ => Task::List,
    };
    match arguments.first().filter(|_| name != BACKUP) {
        Some(word) => Err(format!("'{word}' does not go with {name}.\n{USAGE}")),
        None => Ok(Command { target, task, bytes_per_second: bytes_per_second.transpose()? }),
    }
}

/// Removes an option and its value from the arguments.
fn take(arguments: &mut Vec<String>, name: &str) -> Result<Option<String>, String> {
    let Some(at) = arguments.iter().position(|word| word == name) else { return Ok(None) };
    if arguments.get(at + 1).is_none_or(|value| value.starts_with("--")) {
        return Err(format!("{name} needs a value.\n{USAGE}"));
    }
    let value = arguments.drain(at..at + 2).next_back();
    match arguments.iter().any(|word| word == name) {
        true => Err(format!("{name} is there twice.\n{USAGE}")),
        false => Ok(value),
    }
}

fn read_keep(text: &str) -> Result<Keep, String> {
    let (digits, is_days) = text.strip_suffix('d').map_or((text, false), |digits| (digits, true));
    match digits.parse::<u32>() {
        Ok(number) if number > 0 && is_days => Ok(Keep::Seconds(u64::from(number) * 24 * 3600)),
        Ok(number) if number > 0 => Ok(Keep::Count(number as usize)),
        _ => Err(format!("--keep {text}: write a number of backups like '7', or of days like '30d'")),
    }
}
