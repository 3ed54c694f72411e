//! sentinel.conf on its way between the disk and the two readers of its lines: general parameters go to the server's
//! configuration, `sentinel` lines to the sentinel.

use std::io::{self, ErrorKind};

use bytes::Bytes;
use squall_base::text::decode;
use squall_net::{Disk, DiskFile, Host, OpenMode};
use squall_node::{CONFIG_READER, Config};
use squall_sentinel::{SentinelConfig, is_sentinel_line};

/// The port of a sentinel whose file names none.
pub const SENTINEL_PORT: u16 = 26379;

/// Bytes read by one operation.
const CHUNK_BYTES: usize = 64 * 1024;

/// Reads the text of a file, and options of the command line, which win over it.
pub fn parse_sentinel_file(
    name: &str,
    text: &[u8],
    arguments: &[String],
) -> Result<(Config, SentinelConfig), String> {
    let (config, sentinel, errors) = check_sentinel_file(name, text, arguments);
    errors.into_iter().next().map_or(Ok((config, sentinel)), Err)
}

/// Whether the text is that of a sentinel.conf.
pub fn has_sentinel_lines(text: &[u8]) -> bool {
    decode(text).split(|byte| *byte == b'\n').any(is_sentinel_line)
}

/// [`parse_sentinel_file`] that skips invalid lines, and returns all errors.
pub fn check_sentinel_file(
    name: &str,
    text: &[u8],
    arguments: &[String],
) -> (Config, SentinelConfig, Vec<String>) {
    let text = decode(text);
    let (sentinel, errors) = SentinelConfig::check(&text);
    let mut errors: Vec<String> = errors.iter().map(|error| format!("{name}, {error}")).collect();
    // Empty lines in place of the others keep the line numbers of errors.
    let lines = text.split(|byte| *byte == b'\n');
    let general: Vec<&[u8]> = lines.map(|line| if is_sentinel_line(line) { b"" } else { line }).collect();
    let general = general.join(&b'\n');
    let names = |wanted: &str| {
        let in_file = general.split(|byte| *byte == b'\n').any(|line| {
            let word = line.trim_ascii_start().split(u8::is_ascii_whitespace).next().unwrap_or_default();
            word.eq_ignore_ascii_case(wanted.as_bytes())
        });
        in_file || arguments.iter().any(|argument| argument.eq_ignore_ascii_case(&format!("--{wanted}")))
    };
    let (names_port, names_protection) = (names("port"), names("protected-mode"));
    let mut words = vec![name.to_owned()];
    words.extend(arguments.iter().cloned());
    let mut read = |path: &str| match path == name {
        true => Ok(vec![(name.to_owned(), general.clone())]),
        false => Err("a Sentinel reads no other file".to_owned()),
    };
    let (mut config, general_errors) = CONFIG_READER.check_command_line(&words, &mut read);
    errors.extend(general_errors.iter().map(ToString::to_string));
    // The shared reader has filled in a server's default port, which is not that of a sentinel.
    if !names_port {
        config.port = SENTINEL_PORT;
    }
    // Sentinels on other machines have to connect, and seldom have a password.
    config.protected_mode &= names_protection;
    (config, sentinel, errors)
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
