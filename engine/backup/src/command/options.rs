//! The options of `--backup` and its relatives.

use squall_node::Config;
use squall_node::config::kinds::parse_memory;

use super::time;
use crate::choice::{RestorePoint, RestoreRequest};
use crate::names::is_index;
use crate::retention::Keep;
use crate::source::Source;

/// What the command line asks for.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Command {
    pub target: String,
    pub task: Task,
    /// `--limit`
    pub bytes_per_second: Option<u64>,
    /// `--key-file`
    pub key_file: Option<String>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Task {
    BackUp {
        source: Source,
        keep: Option<Keep>,
    },
    Follow {
        source: Source,
        keep: Option<Keep>,
    },
    List,
    Verify,
    Restore {
        directory: String,
        request: RestoreRequest,
    },
    /// `node` is the words that name a node, as for `status`.
    BackUpCluster {
        node: Vec<String>,
        keep: Option<Keep>,
        is_new_dataset: bool,
    },
    RestoreCluster {
        node: Vec<String>,
        request: RestoreRequest,
    },
}

const BACKUP: &str = "--backup";
const LIST: &str = "--list-backups";
const VERIFY: &str = "--verify-backups";
const RESTORE: &str = "--restore";

const USAGE: &str = "\
Usage: squall-server [FILE] --backup TARGET [--dir DIR] [--follow] [--keep COUNT|DAYSd] [--new-dataset]
       squall-server --list-backups TARGET
       squall-server --verify-backups TARGET
       squall-server --restore TARGET --dir DIR [--restore-to NAME|TIME] [--timeline NUMBER] [--accept-replica]
                     [--before-flush] [--keep-expired]
All take --key-file FILE for encrypted backups, and --limit BYTES for the most bytes a second.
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
    let key_file = take(&mut arguments, "--key-file")?;
    let task = match name {
        BACKUP => read_backup(&mut arguments, configure)?,
        RESTORE => read_restore(&mut arguments)?,
        VERIFY => Task::Verify,
        _ => Task::List,
    };
    match arguments.first() {
        Some(word) => Err(format!("'{word}' does not go with {name}.\n{USAGE}")),
        None => Ok(Command { target, task, bytes_per_second: bytes_per_second.transpose()?, key_file }),
    }
}

fn read_backup(
    arguments: &mut Vec<String>,
    configure: impl FnOnce(&[String]) -> Result<Config, String>,
) -> Result<Task, String> {
    let keep = take(arguments, "--keep")?.map(|keep| keep.parse()).transpose()?;
    let is_new_dataset = take_flag(arguments, "--new-dataset");
    let follows = take_flag(arguments, "--follow");
    let is_cluster = take_flag(arguments, "--cluster");
    let server = std::mem::take(arguments);
    if is_cluster && follows {
        return Err(
            "--follow does not go with --cluster: follow each node, with a target for each shard".to_owned()
        );
    }
    if is_cluster {
        return Ok(Task::BackUpCluster { node: server, keep, is_new_dataset });
    }
    let names_appendonly = server.first().is_some_and(|word| !word.starts_with("--"))
        || server.iter().any(|word| word == "--appendonly");
    let config = configure(&server)?;
    let source =
        Source { is_new_dataset, ..Source::of(&config, names_appendonly.then_some(config.appendonly)) };
    Ok(if follows { Task::Follow { source, keep } } else { Task::BackUp { source, keep } })
}

fn read_restore(arguments: &mut Vec<String>) -> Result<Task, String> {
    let point = match take(arguments, "--restore-to")? {
        None => RestorePoint::Newest,
        Some(name) if is_index(&name) => RestorePoint::Backup(name),
        Some(text) => RestorePoint::Second(time::parse(&text, &jiff::tz::TimeZone::system())?),
    };
    let timeline = take(arguments, "--timeline")?.map(|text| {
        text.parse().map_err(|_| format!("--timeline {text}: write a number that --list-backups shows"))
    });
    let request = RestoreRequest {
        point,
        timeline: timeline.transpose()?,
        accepts_replica: take_flag(arguments, "--accept-replica"),
        before_flush: take_flag(arguments, "--before-flush"),
        keeps_expired: take_flag(arguments, "--keep-expired"),
    };
    let is_cluster = take_flag(arguments, "--cluster");
    if request.before_flush && (is_cluster || matches!(request.point, RestorePoint::Second(_))) {
        return Err("--before-flush goes neither with a time nor with --cluster".to_owned());
    }
    match (take(arguments, "--dir")?, is_cluster) {
        (Some(directory), false) => Ok(Task::Restore { directory, request }),
        (None, true) => Ok(Task::RestoreCluster { node: std::mem::take(arguments), request }),
        (None, false) => Err(format!("--dir is missing: an empty directory for the data.\n{USAGE}")),
        (Some(_), true) => Err(format!("'--dir' does not go with --cluster.\n{USAGE}")),
    }
}

/// Removes an option without a value from the arguments. True if it was there.
fn take_flag(arguments: &mut Vec<String>, name: &str) -> bool {
    arguments.extract_if(.., |word| word == name).count() > 0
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
