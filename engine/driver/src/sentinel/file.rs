//! sentinel.conf on its way between the disk and the two readers of its lines: general parameters go to the server's
//! configuration, `sentinel` lines to the sentinel.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};

use bytes::Bytes;
use squall_base::text::decode;
use squall_net::{Disk, DiskFile, Host, OpenMode};
use squall_node::config::file::ReadFiles;
use squall_node::config::{CommandChecks, ConfigReader, Parameter};
use squall_node::{CONFIG_READER, Config};
use squall_sentinel::{SentinelConfig, check_user_lines, is_sentinel_line};

use crate::{Mode, UserLine, lines_of_acl_file};

/// The port of a sentinel whose file names none.
pub const SENTINEL_PORT: u16 = 26379;

/// Bytes read by one operation.
const CHUNK_BYTES: usize = 64 * 1024;

/// Reads a text that names no other file, and options of the command line, which win over it.
pub fn parse_sentinel_file(
    name: &str,
    text: &[u8],
    arguments: &[String],
) -> Result<(Config, SentinelConfig), String> {
    let mut no_files = |path: &str| Err(format!("can't open '{path}'"));
    let (config, sentinel, errors) = check_sentinel_file(name, text, arguments, &mut no_files);
    errors.into_iter().next().map_or(Ok((config, sentinel)), Err)
}

/// Whether the text is that of a sentinel.conf.
pub fn has_sentinel_lines(text: &[u8]) -> bool {
    decode(text).split(|byte| *byte == b'\n').any(is_sentinel_line)
}

/// [`parse_sentinel_file`] that skips invalid lines, and returns all errors. `read` supplies included files and those of
/// passwords.
pub fn check_sentinel_file(
    name: &str,
    text: &[u8],
    arguments: &[String],
    read: ReadFiles<'_>,
) -> (Config, SentinelConfig, Vec<String>) {
    let text = decode(text);
    // What the reader of general parameters gets for the path of each configuration file. It reports unreadable ones.
    let mut general = BTreeMap::from([(name.to_owned(), Ok(vec![(name.to_owned(), general_lines(&text))]))]);
    let (sentinel, errors) = SentinelConfig::check_with_includes(&text, &mut |path| {
        let files = read(path);
        let converted = |convert: fn(&[u8]) -> Vec<u8>| {
            let files = files.clone()?;
            Ok::<_, String>(Vec::from_iter(
                files.into_iter().map(|(file, text)| (file, convert(&decode(&text)))),
            ))
        };
        general.insert(path.to_owned(), converted(general_lines));
        converted(<[u8]>::to_vec).unwrap_or_default()
    });
    let mut errors: Vec<String> =
        errors.iter().map(|error| format!("{}, {error}", error.file.as_deref().unwrap_or(name))).collect();
    let words = [&[name.to_owned()], arguments].concat();
    let mut read_general = |path: &str| general.get(path).cloned().unwrap_or_else(|| read(path));
    let commands = CONFIG_READER
        .commands
        .map(|of_server| CommandChecks { check_users: |config| check_rules(&config.users), ..of_server });
    let (mut config, general_errors) =
        ConfigReader { commands }.check_command_line(&words, &mut read_general);
    errors.extend(general_errors.iter().map(ToString::to_string));
    errors.extend(Mode::Sentinel.review(&mut config));
    let mut config = applied_part(config);
    // The reader accepts the modules that a server has built in, and keeps no trace of such a line.
    let mut lines =
        general.values().flatten().flatten().flat_map(|(_, text)| text.split(|byte| *byte == b'\n'));
    if lines.any(|line| line.trim_ascii_start().to_ascii_lowercase().starts_with(b"loadmodule")) {
        config.ignored_lines.push("'loadmodule' changes nothing here: a Sentinel has no keys".to_owned());
    }
    // The shared reader has filled in a server's default port, which is not that of a sentinel. Beside a `tls-port` there
    // is none.
    if !config.names("port") && config.tls_port == 0 {
        config.port = SENTINEL_PORT;
    }
    (config, sentinel, errors)
}

/// The text with empty lines in place of the `sentinel` lines, which keeps the line numbers of errors.
fn general_lines(text: &[u8]) -> Vec<u8> {
    let lines = text.split(|byte| *byte == b'\n');
    let general: Vec<&[u8]> = lines.map(|line| if is_sentinel_line(line) { b"" } else { line }).collect();
    general.join(&b'\n')
}

/// The configuration without the parameters that a sentinel ignores. The code that it shares with servers would otherwise
/// act on some, and demand certificates for `tls-cluster`, for example.
fn applied_part(all: Config) -> Config {
    let mut config = Config { save: Vec::new(), ..Config::default() };
    for parameter in Parameter::all().iter().filter(|parameter| Mode::Sentinel.applies(parameter)) {
        let copied = parameter.set_value(&mut config, parameter.show(&all).as_bytes());
        copied.expect("a parameter accepts the value that it shows");
    }
    let Config { config_file, named, users, renamed_commands, ignored_lines, password_files, .. } = all;
    Config { config_file, named, users, renamed_commands, ignored_lines, password_files, ..config }
}

/// Checks the rules of `user` lines. A sentinel accepts the names of a server's commands too, so that both can share their
/// users, and only a server knows whether such a name is misspelled.
fn check_rules(lines: &[UserLine]) -> Result<(), String> {
    let is_of_server = |rule: &&Vec<u8>| !matches!(rule.to_ascii_lowercase().as_slice(), [b'+' | b'-', name @ ..] if name.starts_with(b"sentinel|"));
    let users = lines.iter().map(|line| line.iter().filter(is_of_server).cloned().collect()).collect();
    let of_server = Config { users, ..Config::default() };
    CONFIG_READER.commands.map_or(Ok(()), |commands| (commands.check_users)(&of_server))?;
    check_user_lines(lines)
}

/// The users in the text of a sentinel's `aclfile`.
pub fn sentinel_users(config: &Config, acl_file: &[u8]) -> Result<Vec<UserLine>, String> {
    let lines = lines_of_acl_file(config, acl_file)?;
    check_rules(&lines).map_err(|error| format!("{}: {error}", config.aclfile))?;
    Ok(lines)
}

/// The text of the file on a host's disk. `None` if there is none.
pub async fn read_sentinel_file<H: Host>(host: &H, path: &str) -> io::Result<Option<Vec<u8>>> {
    let file = match host.disk().open(path, OpenMode::Read).await {
        Ok(file) => file,
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(error),
    };
    let mut text = Vec::new();
    loop {
        let chunk = file.read(text.len() as u64, CHUNK_BYTES).await?;
        if chunk.is_empty() {
            return Ok(Some(text));
        }
        text.extend_from_slice(&chunk);
    }
}

/// Replaces the file by a new one that is durable when this returns. The old one is whole until then. A file that is a
/// mount point, as in many containers, is overwritten instead.
pub(super) async fn replace<H: Host>(host: &H, path: &str, text: Bytes) -> io::Result<()> {
    let disk = host.disk();
    let temporary = format!("{path}.tmp");
    write(disk, &temporary, text.clone()).await?;
    match disk.rename(&temporary, path).await {
        Err(error) if error.kind() == ErrorKind::ResourceBusy => {
            write(disk, path, text).await?;
            return disk.remove(&temporary).await;
        }
        outcome => outcome?,
    }
    let directory = match path.rsplit_once('/') {
        Some(("", _)) => "/",
        Some((directory, _)) => directory,
        None => ".",
    };
    disk.sync_dir(directory).await
}

async fn write(disk: &impl Disk, path: &str, text: Bytes) -> io::Result<()> {
    let file = disk.open(path, OpenMode::Truncate).await?;
    file.append(text).await?;
    file.sync().await
}
