//! The options of `--backup` and its relatives.
//!
//! They may stand anywhere among the server's own parameters, as in `--backup TARGET --dir DIR --keep 7`. So this file takes
//! them out, and passes the rest on. clap cannot do that: after the first word that it passes on, it parses no further option.

use squall_base::parse_memory;
use squall_clock::Nanos;
use squall_node::Config;

use super::time;
use crate::choice::{RestorePoint, RestoreRequest};
use crate::follow::FollowOptions;
use crate::names::is_index;
use crate::retention::Keep;
use crate::source::Source;

/// What the command line asks for.
#[derive(Clone, Debug)]
pub struct Command {
    pub target: String,
    pub task: Task,
    /// The server that is backed up. Other tasks leave the default here.
    pub server: Box<Server>,
    /// `--limit`
    pub bytes_per_second: Option<u64>,
    /// `--key-file`
    pub key_file: Option<String>,
    /// `--json`
    pub prints_json: bool,
    /// `--dry-run`
    pub is_dry_run: bool,
}

/// The arguments that a server has too, and the configuration that they give.
#[derive(Clone, Debug, Default)]
pub struct Server {
    pub words: Vec<String>,
    pub config: Config,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Task {
    BackUp {
        source: Source,
        keep: Option<Keep>,
    },
    Follow {
        source: Source,
        options: FollowOptions,
    },
    Prune {
        keep: Keep,
        /// `--exclusive`: no backup is running on the target.
        is_exclusive: bool,
    },
    List,
    Verify,
    Restore {
        directory: String,
        request: RestoreRequest,
        /// False with `--no-count`.
        counts_keys: bool,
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
const PRUNE: &str = "--prune-backups";
const TASKS: [&str; 5] = [BACKUP, LIST, VERIFY, PRUNE, RESTORE];

/// The server keeps replaced files only for a follower whose lag is below an hour. Half of that leaves time for a
/// round that is slow or has to be repeated.
const INTERVAL_SECONDS_MAX: u64 = 1_800;

const USAGE: &str = "\
Usage: squall-server [FILE] --backup TARGET [--dir DIR] [--follow [--interval SECONDS]] [--keep COUNT|DAYSd]
                     [--new-dataset] [--new-timeline]
       squall-server --list-backups TARGET
       squall-server --verify-backups TARGET
       squall-server --prune-backups TARGET --keep COUNT|DAYSd [--exclusive] [--dry-run]
       squall-server --restore TARGET --dir DIR [--restore-to NAME|TIME] [--timeline NUMBER] [--accept-replica]
                     [--before-flush [NUMBER]] [--keep-expired] [--no-count] [--dry-run]
All take --key-file FILE for encrypted backups, --limit BYTES for the most bytes a second, and --json.
For all shards of a running cluster, --cluster [HOST:PORT] [FILE] names any node, in place of --dir.";

/// Whether the arguments are about backups.
pub fn is_about_backups(arguments: &[String]) -> bool {
    arguments.iter().any(|word| TASKS.contains(&word.as_str()))
}

/// Reads the arguments. `configure` reads those that the server has, too.
pub fn read(
    mut arguments: Vec<String>,
    configure: impl FnOnce(&[String]) -> Result<Config, String>,
) -> Result<Command, String> {
    let mut tasks = Vec::new();
    for name in TASKS {
        tasks.extend(take(&mut arguments, name)?.map(|target| (name, target)));
    }
    let [(name, target)] = <[_; 1]>::try_from(tasks).map_err(|_| USAGE.to_owned())?;
    let limit = take(&mut arguments, "--limit")?;
    let bytes_per_second = limit.map(|limit| match parse_memory(limit.as_bytes()) {
        Some(bytes) if bytes > 0 => Ok(bytes),
        _ => Err(format!("--limit {limit}: write the bytes per second like '50mb'")),
    });
    let key_file = take(&mut arguments, "--key-file")?;
    check_target(&target)?;
    let prints_json = take_flag(&mut arguments, "--json");
    let is_dry_run = take_flag(&mut arguments, "--dry-run");
    if is_dry_run && name != RESTORE && name != PRUNE {
        return Err(format!("'--dry-run' goes only with {RESTORE} and {PRUNE}.\n{USAGE}"));
    }
    let mut server = Box::<Server>::default();
    let task = match name {
        BACKUP => read_backup(&mut arguments, |words| {
            let config = configure(words)?;
            *server = Server { words: words.to_vec(), config: config.clone() };
            Ok(config)
        })?,
        RESTORE => read_restore(&mut arguments)?,
        PRUNE => read_pruning(&mut arguments)?,
        VERIFY => Task::Verify,
        _ => Task::List,
    };
    match arguments.first() {
        Some(word) => Err(format!("'{word}' does not go with {name}.\n{USAGE}")),
        None => Ok(Command {
            target,
            task,
            server,
            bytes_per_second: bytes_per_second.transpose()?,
            key_file,
            prints_json,
            is_dry_run,
        }),
    }
}

/// Other tools write `s3:bucket` or `user@host:path`. Such a target would be a local folder, and be lost with the machine.
fn check_target(target: &str) -> Result<(), String> {
    let first_part = target.split('/').next().unwrap_or_default();
    if first_part.contains(':') && !target.contains("://") {
        return Err(format!(
            "'{target}' is no target: write an object store like 's3://bucket/path', or a local folder like './{target}'"
        ));
    }
    Ok(())
}

fn read_pruning(arguments: &mut Vec<String>) -> Result<Task, String> {
    let missing = || format!("--keep is missing: how many backups stay, or those of how many days.\n{USAGE}");
    let keep = take(arguments, "--keep")?.ok_or_else(missing)?.parse()?;
    Ok(Task::Prune { keep, is_exclusive: take_flag(arguments, "--exclusive") })
}

fn parse_interval(text: &str) -> Result<Nanos, String> {
    match text.strip_suffix('s').unwrap_or(text).parse() {
        Ok(seconds @ 1..=INTERVAL_SECONDS_MAX) => Ok(Nanos::from_secs(seconds)),
        _ => Err(format!("--interval {text}: write a number of seconds from 1 to {INTERVAL_SECONDS_MAX}")),
    }
}

fn read_backup(
    arguments: &mut Vec<String>,
    configure: impl FnOnce(&[String]) -> Result<Config, String>,
) -> Result<Task, String> {
    let keep = take(arguments, "--keep")?.map(|keep| keep.parse()).transpose()?;
    let is_new_dataset = take_flag(arguments, "--new-dataset");
    let begins_timeline = take_flag(arguments, "--new-timeline");
    let interval = take(arguments, "--interval")?.map(|text| parse_interval(&text)).transpose()?;
    let follows = take_flag(arguments, "--follow");
    let is_cluster = take_flag(arguments, "--cluster");
    let server = std::mem::take(arguments);
    if interval.is_some() && !follows {
        return Err("--interval goes only with --follow".to_owned());
    }
    // A service manager would repeat the flag at each restart, even beside a server that has long been replaced.
    if begins_timeline && (follows || is_cluster) {
        return Err(
            "--new-timeline is for one backup of one server, without --follow or --cluster".to_owned()
        );
    }
    if is_cluster && follows {
        return Err(
            "--follow does not go with --cluster: follow each node, with a target for each shard".to_owned()
        );
    }
    if is_cluster {
        return Ok(Task::BackUpCluster { node: server, keep, is_new_dataset });
    }
    // A first word that is no option names a configuration file. Without one, and without the option, `appendonly`
    // is only the default value and says nothing about the server.
    let names_appendonly = server.first().is_some_and(|word| !word.starts_with("--"))
        || server.iter().any(|word| word == "--appendonly");
    let config = configure(&server)?;
    // Nor does a file that leaves the log to the default, which the server's release may not have.
    let is_default = config.appendonly && !config.names("appendonly");
    let has_log = (names_appendonly && !is_default).then_some(config.appendonly);
    let source = Source { is_new_dataset, begins_timeline, ..Source::of(&config, has_log) };
    let options = FollowOptions { keep, interval: interval.unwrap_or(FollowOptions::default().interval) };
    Ok(if follows { Task::Follow { source, options } } else { Task::BackUp { source, keep } })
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
    let flush = take_number_after(arguments, "--before-flush");
    let request = RestoreRequest {
        point,
        timeline: timeline.transpose()?,
        accepts_replica: take_flag(arguments, "--accept-replica"),
        before_flush: take_flag(arguments, "--before-flush"),
        flush,
        keeps_expired: take_flag(arguments, "--keep-expired"),
    };
    let is_cluster = take_flag(arguments, "--cluster");
    // A time would be a second place to cut the log, and the backup of a cluster has no log.
    if request.before_flush && (is_cluster || matches!(request.point, RestorePoint::Second(_))) {
        return Err("--before-flush goes neither with a time nor with --cluster".to_owned());
    }
    match (take(arguments, "--dir")?, is_cluster) {
        (Some(directory), false) => {
            Ok(Task::Restore { directory, request, counts_keys: !take_flag(arguments, "--no-count") })
        }
        (None, true) => Ok(Task::RestoreCluster { node: std::mem::take(arguments), request }),
        (None, false) => Err(format!("--dir is missing: an empty directory for the data.\n{USAGE}")),
        (Some(_), true) => Err(format!("'--dir' does not go with --cluster.\n{USAGE}")),
    }
}

/// Removes an option without a value from the arguments. True if it was there.
fn take_flag(arguments: &mut Vec<String>, name: &str) -> bool {
    arguments.extract_if(.., |word| word == name).count() > 0
}

/// Removes the number that may follow an option, and leaves the option.
fn take_number_after(arguments: &mut Vec<String>, name: &str) -> Option<usize> {
    let at = arguments.iter().position(|word| word == name)? + 1;
    let number = arguments.get(at)?.parse().ok()?;
    arguments.remove(at);
    Some(number)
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
