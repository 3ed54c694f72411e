//! The command line: `squall-server [file|-] [--name value ...]`, as for `redis-server`. `squall_commands` knows the
//! parameters.
#![allow(clippy::disallowed_methods, reason = "configuration files are read before there is a host")]

use std::io::Read;
use std::time::Duration;

use squall_backup::command as backup;
use squall_node::check::FileKind;
use squall_node::{CONFIG_READER, Config, REDIS_VERSION, SQUALL_VERSION};

use crate::check::Task;
use crate::health::Expected;
use crate::relaunch::Launch;
use crate::server_address::{self, ServerAddress};
use crate::{container, help, log, sentinel};

/// Set in the container image, so that a server there listens on all addresses, whatever starts it.
const IN_CONTAINER: &str = "SQUALL_CONTAINER";

pub enum Invocation {
    /// The configuration file of a Sentinel, and options.
    Sentinel(Vec<String>),
    Serve(Box<Config>),
    Say(String),
    Check(Task),
    /// The arguments of a server whose configuration is to be checked.
    CheckConfiguration {
        arguments: Vec<String>,
        is_sentinel: bool,
    },
    /// A role, the file of a certificate, and the arguments of a server.
    CheckCertificate {
        arguments: Vec<String>,
        is_sentinel: bool,
    },
    /// Or why it is not one.
    Backup(Box<Result<backup::Command, String>>),
    HealthCheck(ServerAddress, Expected),
    /// The arguments of the server, and the least time to wait.
    PreStop(Vec<String>, Duration),
    Status(ServerAddress),
}

/// Reads the arguments.
pub fn read(launch: &mut Launch) -> Result<Invocation, String> {
    let Words { arguments, is_sentinel, is_container } = Words::of(&launch.arguments);
    if let Some(kind) = launch.arguments.first().and_then(|program| checker(program)) {
        return check(kind, &launch.arguments[1..]);
    }
    let help = |page: &str| Ok(Invocation::Say(page.to_owned()));
    let (first, rest) = arguments.split_first().map_or(("", &[][..]), |(first, rest)| (first.as_str(), rest));
    let wants_help = rest.iter().any(|word| word == "--help" || word == "-h");
    match first {
        "-v" | "--version" => return Ok(Invocation::Say(version())),
        "-h" | "--help" => return help(help::SERVER),
        option @ ("--test-memory" | "--check-system") => {
            return Err(format!(
                "{option} is not there: memtester tries the memory, and the system needs no settings"
            ));
        }
        "status" | "--status" if wants_help => return help(help::STATUS),
        "status" | "--status" => return server_address::read(rest).map(Invocation::Status),
        "--check" if wants_help => return help(help::CHECK),
        "--check" => return Ok(Invocation::CheckConfiguration { arguments: rest.to_vec(), is_sentinel }),
        "--check-certificate" if wants_help => return help(help::CHECK_CERTIFICATE),
        "--check-certificate" => {
            return Ok(Invocation::CheckCertificate { arguments: rest.to_vec(), is_sentinel });
        }
        "--health-check" => {
            return server_address::read(rest).map(|server| Invocation::HealthCheck(server, Expected::Life));
        }
        "--ready-check" => {
            return server_address::read(rest)
                .map(|server| Invocation::HealthCheck(server, Expected::Readiness));
        }
        "--pre-stop" => {
            let parsed = rest.split_first().and_then(|(seconds, words)| Some((seconds.parse().ok()?, words)));
            let (seconds, words) = parsed.ok_or("Usage: --pre-stop SECONDS FILE.")?;
            return Ok(Invocation::PreStop(words.to_vec(), Duration::from_secs(seconds)));
        }
        "--check-rdb" => return check(FileKind::Rdb, rest),
        "--check-aof" => return check(FileKind::Log, rest),
        _ => {}
    }
    if backup::is_about_backups(&arguments) {
        let configure = |arguments: &[String]| configuration(arguments, &mut None);
        return Ok(Invocation::Backup(Box::new(backup::read(arguments, configure))));
    }
    if is_sentinel {
        return Ok(Invocation::Sentinel(arguments));
    }
    let arguments =
        if is_container { container::with_arguments_of_environment(&arguments)? } else { arguments };
    let mut config = configuration(&arguments, &mut launch.standard_input)?;
    if is_container {
        container::take_password_of_environment(&mut config)?;
    } else if arguments.is_empty() {
        // Without a configuration the server listens on this machine only.
        config.bind = vec!["127.0.0.1".to_owned(), "-::1".to_owned()];
    }
    Ok(Invocation::Serve(Box::new(config)))
}

/// The names under which Redis's packages link their server to check files.
fn checker(program: &str) -> Option<FileKind> {
    match program.rsplit('/').next()?.split_once('-')? {
        ("redis" | "valkey" | "squall", "check-aof") => Some(FileKind::Log),
        ("redis" | "valkey" | "squall", "check-rdb") => Some(FileKind::Rdb),
        _ => None,
    }
}

/// The arguments without what only says in which way the program was started.
struct Words {
    arguments: Vec<String>,
    is_sentinel: bool,
    is_container: bool,
}

impl Words {
    /// The first argument is the name of the program.
    fn of(arguments: &[String]) -> Words {
        let (program, rest) =
            arguments.split_first().map_or(("", &[][..]), |(first, rest)| (first.as_str(), rest));
        let mut rest = rest.to_vec();
        let mut is_sentinel = sentinel::is_name(program);
        let is_entry_point = rest.first().is_some_and(|word| word == "--container");
        if is_entry_point {
            let named = rest.get(1).is_some_and(|word| is_program(word));
            is_sentinel |= named && sentinel::is_name(&rest[1]);
            rest.drain(..1 + usize::from(named));
        }
        if let Some(at) = rest.iter().position(|word| word == "--sentinel") {
            rest.remove(at);
            is_sentinel = true;
        }
        let is_container = is_entry_point || is_container_image();
        Words { arguments: rest, is_sentinel, is_container }
    }
}

/// Whether this is the program of the container image.
pub fn is_container_image() -> bool {
    std::env::var_os(IN_CONTAINER).is_some()
}

/// Whether this process behaves as the server of a container.
pub fn is_container(launch: &Launch) -> bool {
    Words::of(&launch.arguments).is_container
}

/// Whether a word, such as a path, is a name of this program.
pub fn is_program(word: &str) -> bool {
    let name = word.rsplit('/').next().unwrap_or_default();
    ["redis-server", "valkey-server", "squall-server"].contains(&name) || sentinel::is_name(word)
}

/// The configuration of a server or Sentinel that was started with these arguments.
pub fn configuration_of_server(arguments: &[String]) -> Result<Config, String> {
    let Words { arguments, is_sentinel, is_container } = Words::of(arguments);
    if is_sentinel || !is_container {
        return server_address::of_running(&arguments, is_sentinel);
    }
    // The tools in a container have the environment of its server.
    let mut config =
        server_address::of_running(&container::with_arguments_of_environment(&arguments)?, false)?;
    container::take_password_of_environment(&mut config)?;
    Ok(config)
}

/// Reads the configuration of a server that runs already. Its files may have been edited since it started, and a wrong
/// line there does the server no harm, so such lines are only reported. A wrong argument is still an error.
pub fn configuration_of_running_server(arguments: &[String]) -> Result<Config, String> {
    let mut standard_input = None;
    let mut files = |path: &str| configuration_files(path, &mut standard_input);
    let (config, errors) = CONFIG_READER.check_command_line(arguments, &mut files);
    for error in errors {
        if !error.file.is_empty() {
            log::complain(&format!("skipped: {error}"));
        } else if !error.line.is_empty() {
            return Err(format!("{error}\nTry --help."));
        }
        // Any other error is a conflict between parameters, which a skipped line can cause.
    }
    Ok(config)
}

/// Reads a configuration. `standard_input` is its text, if it has been read already.
pub fn configuration(arguments: &[String], standard_input: &mut Option<Vec<u8>>) -> Result<Config, String> {
    let mut files = |path: &str| configuration_files(path, standard_input);
    CONFIG_READER.command_line(arguments, &mut files).map_err(|error| format!("{error}\nTry --help."))
}

fn check(kind: FileKind, arguments: &[String]) -> Result<Invocation, String> {
    let words: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let (path, fix) = match (kind, words.as_slice()) {
        (FileKind::Log, ["--fix", path]) => (path, true),
        (_, [path]) if !path.starts_with("--") => (path, false),
        _ => return Err("Usage: --check-rdb FILE, or --check-aof [--fix] FILE|MANIFEST.".to_owned()),
    };
    Ok(Invocation::Check(Task { kind, path: path.into(), fix }))
}

/// Tools look for ` v=` or for the first number to find the Redis version.
pub fn version() -> String {
    let (bits, commit) = (usize::BITS, squall_version::COMMIT.unwrap_or("00000000"));
    format!(
        "Redis server v={REDIS_VERSION} sha={commit}:0 malloc=jemalloc bits={bits} build=0 (Squall {SQUALL_VERSION})"
    )
}

/// The files that a path of the configuration names, in order. `*` and `?` mean the same as in a shell.
pub fn configuration_files(
    path: &str,
    standard_input: &mut Option<Vec<u8>>,
) -> Result<Vec<(String, Vec<u8>)>, String> {
    if path == "-" {
        let text = match standard_input {
            Some(text) => text.clone(),
            None => {
                let mut text = Vec::new();
                let read = std::io::stdin().read_to_end(&mut text);
                read.map_err(|error| format!("can't read standard input: {error}"))?;
                standard_input.insert(text).clone()
            }
        };
        return Ok(vec![("standard input".to_owned(), text)]);
    }
    // A hidden file has to be named: `*` does not match its dot.
    let as_shells = glob::MatchOptions { require_literal_leading_dot: true, ..glob::MatchOptions::new() };
    let found = glob::glob_with(path, as_shells).map_err(|error| format!("can't read '{path}': {error}"))?;
    let mut files = Vec::new();
    for entry in found {
        let entry = entry.map_err(|error| format!("can't read '{path}': {error}"))?;
        if entry.is_dir() && path.contains(['*', '?']) {
            continue;
        }
        let text =
            std::fs::read(&entry).map_err(|error| format!("can't read '{}': {error}", entry.display()))?;
        files.push((entry.to_string_lossy().into_owned(), text));
    }
    if files.is_empty() && !path.contains(['*', '?']) {
        return Err(format!("can't read '{path}': there is no such file"));
    }
    Ok(files)
}
