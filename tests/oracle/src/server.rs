//! The two servers: Squall on a thread of this process, a program that is started, or a running server. Also the
//! commands and arguments that a server supports, as it reports them.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::str::FromStr;
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use squall_driver::{CONFIG_READER, ProcessInfo, ServerOptions};
use squall_net::real::RealHost;
use squall_resp::Value;
use squall_testkit::{Address, Connection, parse_command};
use tempfile::TempDir;

use crate::deployment::{Deployment, Topology};

/// The server that Squall follows, under the name that `.ci/peers` gives it.
pub const REFERENCE: &str = "redis-server-8.10";

const START_TIMEOUT: Duration = Duration::from_secs(20);
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Where a server comes from.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ServerLocation {
    /// Squall within this process.
    InProcess,
    /// Several of them, behind `proxy-port`.
    Proxy(Topology),
    /// A program to start.
    Program(PathBuf),
    /// A running server. Its dataset and functions are overwritten.
    Address(String),
}

impl FromStr for ServerLocation {
    type Err = String;

    fn from_str(text: &str) -> Result<ServerLocation, String> {
        let port = text.rsplit_once(':').map(|(_, port)| port.parse::<u16>());
        Ok(match port {
            _ if text == "proxy:replica" => ServerLocation::Proxy(Topology::Replicated),
            _ if text == "proxy:cluster" => ServerLocation::Proxy(Topology::Cluster),
            Some(Ok(_)) => ServerLocation::Address(text.to_owned()),
            _ => ServerLocation::Program(PathBuf::from(text)),
        })
    }
}

/// A server to compare. Dropping it stops the process or thread that was started.
pub struct Server {
    address: Address,
    running: Running,
}

#[allow(dead_code, reason = "the values stop their server when they are dropped")]
enum Running {
    Process(squall_testkit::Server),
    Thread(ServerThread),
    Deployment(Deployment),
    External,
}

impl Server {
    /// Starts or connects to a server, with additional parameters; returns when the server replies.
    pub fn start(location: &ServerLocation, parameters: &[String]) -> io::Result<Server> {
        if let ServerLocation::Address(address) = location {
            let server = Server { address: Address::Tcp(address.clone()), running: Running::External };
            server.connect()?.call(&parse_command("PING"))?;
            return Ok(server);
        }
        if let ServerLocation::Proxy(topology) = location {
            let deployment = Deployment::start(*topology, parameters)?;
            return Ok(Server {
                address: deployment.proxy.clone(),
                running: Running::Deployment(deployment),
            });
        }
        Server::start_in(tempfile::tempdir()?, location, parameters)
    }

    /// Starts a program or Squall with the files in `directory`. A program writes its log to the file `log` there.
    pub fn start_in(
        directory: TempDir,
        location: &ServerLocation,
        parameters: &[String],
    ) -> io::Result<Server> {
        let socket = directory.path().join("socket");
        let path = |path: &Path| path.display().to_string();
        let mut arguments =
            ["--port", "0", "--save", "", "--appendonly", "no", "--enable-debug-command", "yes"]
                .map(str::to_owned)
                .to_vec();
        arguments.extend(
            ["--repl-diskless-sync", "no", "--repl-timeout", "100000", "--hz", "100"].map(str::to_owned),
        );
        arguments.extend(["--unixsocket".to_owned(), path(&socket)]);
        arguments.extend(["--dir".to_owned(), path(directory.path())]);
        arguments.extend_from_slice(parameters);
        let address = Address::Unix(socket);
        let running = match location {
            ServerLocation::Program(program) => {
                let mut process = Command::new(program);
                process.args(&arguments);
                let pause = |time| {
                    thread::sleep(time);
                    Ok(())
                };
                Running::Process(squall_testkit::Server::spawn(process, directory, address.clone(), pause)?)
            }
            _ => Running::Thread(ServerThread::start(directory, address.clone(), &arguments)?),
        };
        Ok(Server { address, running })
    }

    pub fn connect(&self) -> io::Result<Connection> {
        self.address.connect()
    }

    pub fn deployment(&self) -> Option<&Deployment> {
        if let Running::Deployment(deployment) = &self.running { Some(deployment) } else { None }
    }
}

/// Squall's server on a thread of this process. Dropping it shuts the server down.
struct ServerThread {
    address: Address,
    thread: Option<JoinHandle<()>>,
    // Removed after the server that uses it.
    _directory: TempDir,
}

impl ServerThread {
    fn start(directory: TempDir, address: Address, arguments: &[String]) -> io::Result<ServerThread> {
        let thread = Some(serve_in_process(directory.path(), arguments)?);
        let server = ServerThread { address, thread, _directory: directory };
        let deadline = Instant::now() + START_TIMEOUT;
        loop {
            match server.address.connect().and_then(|mut client| client.call(&parse_command("PING"))) {
                Ok(reply) if !matches!(reply, Value::Error(_)) => return Ok(server),
                Err(error) if Instant::now() > deadline => return Err(error),
                _ if server.thread.as_ref().is_some_and(JoinHandle::is_finished) => {
                    return Err(io::Error::other("the server panicked at its start"));
                }
                _ => thread::sleep(POLL_INTERVAL),
            }
        }
    }
}

impl Drop for ServerThread {
    fn drop(&mut self) {
        if let (Ok(mut client), Some(thread)) = (self.address.connect(), self.thread.take()) {
            let _ = client.send(&parse_command("SHUTDOWN NOSAVE NOW FORCE"));
            let _ = thread.join();
        }
    }
}

fn serve_in_process(directory: &Path, arguments: &[String]) -> io::Result<JoinHandle<()>> {
    let mut files = |path: &str| Err(format!("'{path}' is no parameter"));
    let config = CONFIG_READER
        .command_line(arguments, &mut files)
        .map_err(|error| io::Error::other(format!("Squall does not take these parameters: {error}")))?;
    let directory = directory.to_owned();
    let serve = move || {
        let environment = ProcessInfo { process_id: std::process::id(), ..ProcessInfo::default() };
        let ended = RealHost::run(directory, async |host| {
            let options = ServerOptions { config, environment, log: Box::new(|_| {}) };
            squall_driver::start(host, options).exited().await
        });
        ended.expect("an event loop can be set up");
    };
    thread::Builder::new().name("squall".to_owned()).spawn(serve)
}

/// The name, version and commands of a server.
pub struct ServerInfo {
    /// For messages: `redis-server 7.0.15`.
    pub name: String,
    pub is_valkey: bool,
    /// Major and minor version of Redis that the server is compatible with.
    pub version: (u32, u32),
    /// The argument tokens of each command: `getex`, `client|list`.
    tokens: BTreeMap<String, BTreeSet<String>>,
}

impl ServerInfo {
    pub fn query(server: &Server) -> io::Result<ServerInfo> {
        let mut connection = server.connect()?;
        let Value::Bulk(info) = connection.call(&parse_command("INFO server"))? else {
            return Err(io::Error::other("INFO is refused"));
        };
        let info = String::from_utf8_lossy(&info).into_owned();
        let field = |name: &str| {
            let line = info.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
            line.map(|text| text.trim().to_owned())
        };
        let valkey = field("valkey_version");
        let version = valkey.clone().or(field("redis_version")).unwrap_or_default();
        let program = if valkey.is_some() { "valkey-server" } else { "redis-server" };
        let mut tokens = BTreeMap::new();
        if let Value::Array(docs) = connection.call(&parse_command("COMMAND DOCS"))? {
            gather_tokens(&docs, &mut tokens);
        }
        Ok(ServerInfo { tokens, ..ServerInfo::named(&format!("{program} {version}")) })
    }

    /// A server that is known only by its name and version: `redis-server 7.4.1`.
    pub fn named(name: &str) -> ServerInfo {
        let (program, version) = name.split_once(' ').unwrap_or((name, ""));
        let mut numbers = version.split('.').map(|part| part.parse().unwrap_or(0));
        ServerInfo {
            name: name.to_owned(),
            is_valkey: program == "valkey-server",
            version: (numbers.next().unwrap_or(0), numbers.next().unwrap_or(0)),
            tokens: BTreeMap::new(),
        }
    }

    pub fn knows(&self, command: &str) -> bool {
        self.tokens.contains_key(command)
    }

    pub fn knows_token(&self, command: &str, token: &str) -> bool {
        self.tokens.get(command).is_some_and(|tokens| tokens.contains(token))
    }

    pub fn is_redis_before(&self, version: (u32, u32)) -> bool {
        !self.is_valkey && self.version < version
    }

    /// Commands and tokens that this server has and `other` lacks.
    pub fn extra_commands_over(&self, other: &ServerInfo) -> Vec<String> {
        let mut beyond = Vec::new();
        for (command, tokens) in &self.tokens {
            match other.tokens.get(command) {
                None => beyond.push(command.clone()),
                Some(known) => {
                    beyond.extend(tokens.difference(known).map(|token| format!("{command} {token}")))
                }
            }
        }
        beyond
    }
}

/// Parses COMMAND DOCS in RESP2: names, each followed by a list of keys and values.
fn gather_tokens(docs: &[Value], tokens: &mut BTreeMap<String, BTreeSet<String>>) {
    for pair in docs.as_chunks::<2>().0 {
        let (Value::Bulk(name), Value::Array(facts)) = (&pair[0], &pair[1]) else { continue };
        // Redis writes the commands of its modules in capitals.
        let own = tokens.entry(String::from_utf8_lossy(name).to_ascii_lowercase()).or_default();
        for fact in facts.as_chunks::<2>().0 {
            if fact[0] == Value::Bulk("arguments".into()) {
                tokens_within(&fact[1], own);
            }
        }
        for fact in facts.as_chunks::<2>().0 {
            if let (true, Value::Array(inner)) = (fact[0] == Value::Bulk("subcommands".into()), &fact[1]) {
                gather_tokens(inner, tokens);
            }
        }
    }
}

fn tokens_within(value: &Value, tokens: &mut BTreeSet<String>) {
    let Value::Array(items) = value else { return };
    for pair in items.windows(2) {
        if let [Value::Bulk(name), Value::Bulk(token)] = pair
            && name == "token"
        {
            tokens.insert(String::from_utf8_lossy(token).to_ascii_uppercase());
        }
    }
    items.iter().for_each(|item| tokens_within(item, tokens));
}
