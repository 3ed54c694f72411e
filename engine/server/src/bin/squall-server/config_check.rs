//! `squall-server --check FILE`: everything that would keep a server with this configuration from starting, at once.
#![allow(clippy::disallowed_methods, reason = "files are checked without a host")]

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use squall_driver::Mode;
use squall_driver::sentinel::sentinel_users;
use squall_net::real::RealHost;
use squall_net::{Address, Endpoint, Host};
use squall_node::{CONFIG_READER, Config, ListenAddress, check_users, listen_requests};
use squall_resp::Value;
use squall_server::directives;

use crate::client::Client;
use crate::{command_line, directories, log, sentinel, server_address};

/// Prints the faults, and returns whether there are none.
pub fn run(arguments: &[String], is_sentinel: bool) -> Result<bool, String> {
    let (mode, mut config, mut faults) = read(arguments, is_sentinel);
    let mut warnings = Vec::new();
    faults.extend(directives::review_requirepass(&mut config).err());
    faults.extend(of_files(mode, &config));
    let of_host = RealHost::run(&config.dir, async |host| {
        let mut faults = Vec::new();
        if config.uses_tls()
            && let Err(error) = host.configure_tls(squall_driver::tls_settings(&config)).await
        {
            faults.push(format!("TLS: {error}"));
        }
        warnings.extend(host.tls_warnings());
        if Path::new(&config.dir).is_dir() {
            faults.extend(
                squall_driver::check_layout(host.disk(), &config, squall_server::startup::cores())
                    .await
                    .err(),
            );
        }
        faults.extend(of_ports(&host, &config).await);
        faults
    });
    faults.extend(of_host.map_err(|error| format!("the event loop cannot be set up: {error}"))?);
    let name = if config.config_file.is_empty() { "the configuration" } else { &config.config_file };
    for fault in &faults {
        log::say_plainly(fault);
    }
    for warning in &warnings {
        log::say_plainly(&format!("warning: {warning}"));
    }
    for note in &config.ignored_lines {
        log::say_plainly(&format!("no fault: {note}"));
    }
    log::say_plainly(&match faults.len() {
        0 => format!("{name}: no faults"),
        1 => format!("{name}: 1 fault"),
        count => format!("{name}: {count} faults"),
    });
    Ok(faults.is_empty())
}

/// The configuration of a server or a Sentinel, and the errors in it.
pub fn read(arguments: &[String], is_sentinel: bool) -> (Mode, Config, Vec<String>) {
    if let Some((config, mut errors)) = sentinel::configuration(arguments, is_sentinel) {
        errors.extend(sentinel::check_writable(&config.config_file).err());
        return (Mode::Sentinel, config, errors);
    }
    let mut standard_input = None;
    let mut files = |path: &str| command_line::configuration_files(path, &mut standard_input);
    let (mut config, errors) = CONFIG_READER.check_command_line(arguments, &mut files);
    let errors = errors.iter().map(ToString::to_string).chain(Mode::Server.review(&mut config)).collect();
    (Mode::Server, config, errors)
}

/// Directories that the server writes to, and the file of users.
fn of_files(mode: Mode, config: &Config) -> Vec<String> {
    let directory = PathBuf::from(&config.dir);
    if !directory.is_dir() {
        return vec![format!("dir: there is no directory '{}'", shown(&directory))];
    }
    let mut faults = directories::faults(config, &directory);
    for (name, path) in [("logfile", &config.logfile), ("unixsocket", &config.unixsocket)] {
        let path = directory.join(path);
        let folder = path.parent().filter(|_| path != directory).unwrap_or(&directory);
        let error = match path.is_file() && name == "logfile" {
            true => std::fs::OpenOptions::new().append(true).open(&path).err(),
            false if path == directory => None,
            false => directories::unwritable(folder),
        };
        faults.extend(error.map(|error| format!("{name}: can't write '{}': {error}", shown(&path))));
    }
    if !config.aclfile.is_empty() {
        let path = directory.join(&config.aclfile);
        let text = std::fs::read(&path).map_err(|error| format!("can't read '{}': {error}", shown(&path)));
        let checked = text.and_then(|text| match mode {
            Mode::Sentinel => sentinel_users(config, &text).map(drop),
            Mode::Server | Mode::Embedded => check_users(config, &text),
        });
        faults.extend(checked.err().map(|error| format!("aclfile: {error}")));
    }
    faults
}

/// Relative paths start at `dir`, which surprises.
fn shown(path: &Path) -> String {
    std::path::absolute(path).unwrap_or_else(|_| path.to_owned()).display().to_string()
}

/// Ports that another program has, and addresses that the machine does not have.
async fn of_ports(host: &RealHost, config: &Config) -> Vec<String> {
    let mut faults = Vec::new();
    let mut runs_already = None;
    let requests = match config.shards {
        1 => listen_requests(config),
        count => (0..count).flat_map(|index| listen_requests(&config.for_shard(index, count))).collect(),
    };
    for request in requests {
        // The socket file of a server that runs stays untouched.
        let ListenAddress::Tcp { host: name, port, .. } = &request.address else { continue };
        let endpoint = Endpoint::Tcp(Address { host: name.clone(), port: *port });
        let Err(error) = host.listen(&endpoint, 1).await else { continue };
        if error.kind() == ErrorKind::AddrInUse {
            if runs_already.is_none() {
                runs_already = Some(runs_with(host, config).await.unwrap_or(false));
            }
            if runs_already == Some(true) {
                continue;
            }
        }
        if !request.optional {
            faults.push(format!("can't listen on {}: {error}", request.address));
        }
    }
    faults
}

/// Whether the server of this configuration file is running.
async fn runs_with(host: &RealHost, config: &Config) -> io::Result<bool> {
    let file = std::path::absolute(&config.config_file)?;
    let server = server_address::of_config(config, None);
    let mut client = Client::open(host, &server).await?;
    let Value::Bulk(text) = client.ask(&["INFO", "server"]).await? else { return Ok(false) };
    let text = String::from_utf8_lossy(&text);
    let running = text.lines().find_map(|line| line.strip_prefix("config_file:"));
    Ok(running.is_some_and(|running| Path::new(running) == file))
}
