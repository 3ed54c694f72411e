//! Which server a command is about. It is named by an address, or by the configuration that it uses: a file, parameters,
//! or those of process 1, which is the server in a container. Ports, certificates and logins come from there.

use std::fmt;
use std::path::{Path, PathBuf};

use squall_net::real::platform;
use squall_net::{Address, TlsSettings};
use squall_node::Config;

use crate::login::{self, Login};
use crate::{command_line, log, sentinel};

/// Where a server is asked.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ServerAddress {
    pub route: Route,
    /// They are tried in this order.
    pub logins: Vec<Login>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Route {
    Tcp(Address),
    Tls(Address, Box<TlsSettings>),
    Unix(PathBuf),
}

impl ServerAddress {
    /// For a tool that acts as a node, and may need the rights of the nodes' user.
    pub fn with_login_of_nodes_first(mut self) -> ServerAddress {
        self.logins.reverse();
        self
    }

    /// Another server with the same logins and certificates.
    pub fn beside(&self, address: Address) -> ServerAddress {
        let route = match &self.route {
            Route::Tls(_, settings) => Route::Tls(address, settings.clone()),
            Route::Tcp(_) | Route::Unix(_) => Route::Tcp(address),
        };
        ServerAddress { route, logins: self.logins.clone() }
    }

    /// The same port, spoken to without encryption.
    pub fn without_tls(&self) -> ServerAddress {
        let route = match &self.route {
            Route::Tls(address, _) => Route::Tcp(address.clone()),
            route => route.clone(),
        };
        ServerAddress { route, logins: self.logins.clone() }
    }
}

impl fmt::Display for ServerAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.route {
            Route::Tcp(address) | Route::Tls(address, _) => address.fmt(f),
            Route::Unix(path) => path.display().fmt(f),
        }
    }
}

/// `[HOST:PORT] [FILE] [--user NAME] [--PARAMETER VALUE ...]`
pub fn read(words: &[String]) -> Result<ServerAddress, String> {
    let mut words = words.to_vec();
    let user = login::take_user(&mut words);
    let (named, configuration) = match words.split_first() {
        Some((first, rest)) if !first.starts_with("--") && address(first).is_some() => (address(first), rest),
        _ => (None, &words[..]),
    };
    let config = match configuration {
        [] => of_container().unwrap_or_default(),
        words => of_running(words, false)?,
    };
    // Whoever names an address names another server than that of the container.
    let config = if configuration.is_empty() && named.is_some() { Config::default() } else { config };
    let mut server = of_config(&config, named);
    if let Some(user) = user {
        server.logins = vec![login::of_user(&user, &config)];
    }
    Ok(server)
}

/// The configuration of a server or a sentinel that runs already. A wrong line in its file is only reported.
pub fn of_running(arguments: &[String], is_sentinel: bool) -> Result<Config, String> {
    let Some((config, errors)) = sentinel::configuration(arguments, is_sentinel) else {
        return command_line::configuration_of_running_server(arguments);
    };
    errors.iter().for_each(|error| log::complain(&format!("skipped: {error}")));
    Ok(config)
}

/// How to reach the server that has this configuration, or the one at `named`.
pub fn of_config(config: &Config, named: Option<Address>) -> ServerAddress {
    let tls = |address| Route::Tls(address, Box::new(tls_settings(config)));
    let here = |port| Address { host: own_host(&config.bind), port };
    let route = match named {
        Some(address) if address.port == config.tls_port => tls(address),
        Some(address) => Route::Tcp(address),
        None if config.port != 0 => Route::Tcp(here(config.port)),
        None if config.tls_port != 0 => tls(here(config.tls_port)),
        None => Route::Unix(PathBuf::from(&config.unixsocket)),
    };
    ServerAddress { route, logins: login::of_config(config) }
}

/// The server's own TLS settings. Its relative paths start at `dir`, wherever the command runs.
fn tls_settings(config: &Config) -> TlsSettings {
    let mut settings = TlsSettings { asks_own_server: true, ..squall_driver::tls_settings(config) };
    let identities = std::iter::once(&mut settings.identity).chain(&mut settings.client_identity);
    let files = identities.flat_map(|identity| [&mut identity.certificate_file, &mut identity.key_file]);
    let paths = files.chain([&mut settings.authorities_file, &mut settings.authorities_directory]);
    for path in paths.filter(|path| !path.is_empty()) {
        let in_dir = Path::new(&config.dir).join(&path);
        *path = std::path::absolute(&in_dir).unwrap_or(in_dir).to_string_lossy().into_owned();
    }
    settings
}

/// None if it is no `HOST:PORT`.
pub fn address(word: &str) -> Option<Address> {
    let (host, port) = word.rsplit_once(':')?;
    let host = host.trim_matches(['[', ']']);
    let host = if host.is_empty() { "127.0.0.1" } else { host };
    Some(Address { host: host.to_owned(), port: port.parse().ok()? })
}

/// An address of this machine on which the server listens.
fn own_host(bind: &[String]) -> String {
    let first = bind.first().map_or("", |address| address.trim_start_matches('-'));
    match first {
        "" | "*" | "0.0.0.0" => "127.0.0.1",
        "::*" | "::" => "::1",
        address => address,
    }
    .to_owned()
}

/// The configuration of process 1, if that is a server.
fn of_container() -> Option<Config> {
    of_command_line(&platform::command_line_of_init()?)
}

/// The arguments of a process, each with a NUL behind it.
fn of_command_line(text: &[u8]) -> Option<Config> {
    let words = text.strip_suffix(b"\0")?.split(|byte| *byte == 0);
    let words: Vec<String> = words.map(|word| String::from_utf8_lossy(word).into_owned()).collect();
    // Process 1 may be a small program that starts the server, such as `docker run --init` adds.
    let program = words.iter().position(|word| command_line::is_program(word))?;
    // What came through a pipe is gone.
    let words: Vec<String> = words[program..].iter().filter(|word| *word != "-").cloned().collect();
    command_line::configuration_of_server(&words).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reached(command_line: &str) -> Option<String> {
        let text = command_line.replace(' ', "\0") + "\0";
        let address = of_config(&of_command_line(text.as_bytes())?, None);
        Some(match address.route {
            Route::Tcp(address) => address.to_string(),
            Route::Tls(address, _) => format!("tls {address}"),
            Route::Unix(path) => path.display().to_string(),
        })
    }

    #[test]
    fn the_server_of_a_container_is_found_by_its_arguments() {
        for (command_line, expected) in [
            ("/usr/local/bin/squall-server --container", Some("127.0.0.1:6379")),
            ("/usr/local/bin/squall-server --container redis-server --port 7000", Some("127.0.0.1:7000")),
            ("/sbin/docker-init -- squall-server --port 0 --tls-port 7001", Some("tls 127.0.0.1:7001")),
            ("squall-server --bind ::1 --requirepass ***", Some("[::1]:6379")),
            ("redis-server - --port 0 --unixsocket /run/s", Some("/run/s")),
            ("/sbin/init", None),
        ] {
            assert_eq!(reached(command_line).as_deref(), expected, "{command_line}");
        }
    }

    #[test]
    fn an_address_wins_over_the_ports_of_the_configuration() {
        let read = |line: &str| {
            read(&line.split_whitespace().map(str::to_owned).collect::<Vec<_>>()).expect("understood")
        };
        let far = Address { host: "far".to_owned(), port: 7000 };
        assert_eq!(read("far:7000").route, Route::Tcp(far.clone()));
        let with_password = read("far:7000 --requirepass secret");
        assert_eq!(
            (with_password.route, with_password.logins[0].password.as_str()),
            (Route::Tcp(far), "secret")
        );
        assert!(matches!(read("far:7000 --tls-port 7000").route, Route::Tls(..)));
        assert_eq!(read("--port 7002").route, Route::Tcp(Address { host: "127.0.0.1".into(), port: 7002 }));
    }
}
