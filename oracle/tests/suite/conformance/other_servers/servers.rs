//! The real servers: the primary, and those that get its data.

use std::fs::{self, File};
use std::io::Read;
use std::path::Path;
use std::time::{Duration, Instant};
use std::{error, fmt, thread};

use squall_oracle::family::may_block;
use squall_oracle::server::{REFERENCE, Server, ServerInfo, ServerLocation};
use squall_oracle::show::format_request;
use squall_resp::Value;
use squall_testkit::{Connection, free_port, parse_command};
use tempfile::TempDir;

use super::Outcome;
use super::contents::Place;
use super::rounds::Round;
use crate::conformance::corpus::{Case, row_of};
use crate::conformance::state::{bytes_of, items};

const TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(1);
const LOG_FILE: &str = "server.log";
const SNAPSHOT_FILE: &str = "dump.rdb";
const LOG_FOLDER: &str = "appendonlydir";

pub struct Make {
    pub name: &'static str,
    /// `None` stands for Squall, here and in `release`.
    program: Option<&'static str>,
    /// Its name in `compatible-with`.
    pub release: Option<&'static str>,
    pub has_field_expiry: bool,
}

pub static MAKES: [Make; 4] = [
    Make { name: "Squall", program: None, release: None, has_field_expiry: true },
    Make {
        name: "Redis 8.10",
        program: Some(REFERENCE),
        release: Some("redis-8.10"),
        has_field_expiry: true,
    },
    Make {
        name: "Valkey 9.1",
        program: Some("valkey-server"),
        release: Some("valkey-9.1"),
        has_field_expiry: true,
    },
    Make {
        name: "Redis 7.0",
        program: Some("redis-server"),
        release: Some("redis-7.0"),
        has_field_expiry: false,
    },
];

/// Where a new server gets its data from.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Source {
    FullSync,
    Snapshot,
    /// The append-only file after a rewrite into commands.
    RewrittenLog,
    /// The append-only file with all commands of the round.
    GrownLog,
}

impl Source {
    pub const ALL: [Source; 4] = [Source::FullSync, Source::Snapshot, Source::RewrittenLog, Source::GrownLog];

    pub fn same(self) -> &'static str {
        match self {
            Source::FullSync => "the same through a full sync",
            Source::Snapshot => "the same through a snapshot",
            Source::RewrittenLog => "the same through a rewritten log",
            Source::GrownLog => "the same through a grown log",
        }
    }

    pub fn refused(self) -> &'static str {
        match self {
            Source::GrownLog => "refused a grown log",
            _ => "refused a file, as COMPATIBILITY had foretold",
        }
    }
}

/// A server has ended at its start, and has not crashed. This holds its log.
#[derive(Debug)]
pub struct Refusal(String);

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "it refuses to start:\n{}", self.0)
    }
}

impl error::Error for Refusal {}

pub enum Standing {
    InStep,
    /// INFO names the replica, and the primary has keys that it cannot load.
    Excluded,
}

/// A connection on which an error reply is a failure.
pub struct Client(Connection);

impl Client {
    pub fn call(&mut self, request: &[Vec<u8>]) -> Outcome<Value> {
        match self.0.call(request) {
            Ok(Value::Error(error)) => Err(format!("{:.200} gets {error}", format_request(request)).into()),
            Ok(reply) => Ok(reply),
            Err(error) => Err(format!("{:.200} fails: {error}", format_request(request)).into()),
        }
    }

    pub fn done(&mut self, line: &str) -> Outcome<Value> {
        self.call(&parse_command(line))
    }

    /// Sends a request with a key between two lists of words.
    pub fn about(&mut self, before: &str, key: &[u8], after: &str) -> Outcome<Value> {
        let words = |text: &str| Vec::from_iter(text.split_whitespace().map(|word| word.as_bytes().to_vec()));
        self.call(&[words(before), vec![key.to_vec()], words(after)].concat())
    }

    pub fn info(&mut self, section: &str) -> Outcome<String> {
        Ok(String::from_utf8_lossy(&bytes_of(&self.done(&format!("INFO {section}"))?)).into_owned())
    }

    /// Selects the database, and returns its keys in order.
    pub fn keys(&mut self, db: u32) -> Outcome<Vec<Vec<u8>>> {
        self.done(&format!("SELECT {db}"))?;
        let mut keys: Vec<_> = items(self.done("KEYS *")?).iter().map(bytes_of).collect();
        keys.sort();
        Ok(keys)
    }
}

fn field<'i>(info: &'i str, name: &str) -> &'i str {
    info.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':')).unwrap_or_default()
}

/// Asks until there is an answer. `Err` from `ask` is a failure, and `Ok(Err(..))` says what is still missing.
fn eventually<T>(mut ask: impl FnMut() -> Outcome<Result<T, String>>) -> Outcome<T> {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        match ask()? {
            Ok(answer) => return Ok(answer),
            Err(missing) if Instant::now() > deadline => return Err(missing.into()),
            Err(_) => thread::sleep(POLL_INTERVAL),
        }
    }
}

/// The parameters of every server. `proto-max-bulk-len` bounds what one request can build.
fn parameters(port: u16, directory: &Path, more: &str) -> Vec<String> {
    let common =
        format!("--port {port} --bind 127.0.0.1 --proto-max-bulk-len 3mb --appendfsync no {more} --dir");
    common.split_whitespace().map(str::to_owned).chain([directory.display().to_string()]).collect()
}

pub struct Primary {
    pub client: Client,
    port: u16,
    server: Server,
    // It is removed after the server has stopped.
    directory: TempDir,
}

impl Primary {
    pub fn start() -> Outcome<Primary> {
        let directory = tempfile::tempdir()?;
        let port = free_port();
        let more = "--appendonly yes --aof-use-rdb-preamble no --auto-aof-rewrite-percentage 0 --repl-diskless-sync-delay 0";
        let server = Server::start(&ServerLocation::InProcess, &parameters(port, directory.path(), more))?;
        Ok(Primary { client: Client(server.connect()?), port, server, directory })
    }

    /// Empties the dataset and the log.
    pub fn begin_round(&mut self, round: &Round) -> Outcome {
        self.client.done("FLUSHALL")?;
        self.client.done("FUNCTION FLUSH")?;
        for index in items(self.client.done("FT._LIST")?) {
            let name =
                if let Value::Simple(name) = &index { name.as_bytes().to_vec() } else { bytes_of(&index) };
            self.client.about("FT.DROPINDEX", &name, "")?;
        }
        let is_diskless = if round.is_diskless { "yes" } else { "no" };
        self.client.done(&format!("CONFIG SET repl-diskless-sync {is_diskless}"))?;
        self.rewrite_log()
    }

    /// Sends the requests, whatever their replies are. A client that blocks goes on waiting, and another one takes its place.
    pub fn play(&mut self, db: usize, case: &Case) -> Outcome {
        let mut connections = vec![self.connect(db, case.protocol)?];
        for request in &case.requests {
            let (connection, id) = connections.last_mut().expect("there is one");
            connection.send(request)?;
            if !row_of(request).is_some_and(may_block) {
                connection.read_frame()?;
                continue;
            }
            while connection.poll_frame()?.is_none() {
                let shown = bytes_of(&self.client.done(&format!("CLIENT LIST ID {id}"))?);
                if String::from_utf8_lossy(&shown).contains(" flags=b ") {
                    connections.push(self.connect(db, case.protocol)?);
                    break;
                }
            }
        }
        for (_, id) in connections {
            self.client.done(&format!("CLIENT KILL ID {id}"))?;
        }
        Ok(())
    }

    fn connect(&self, db: usize, protocol: u8) -> Outcome<(Connection, i64)> {
        let mut client = Client(self.server.connect()?);
        let Value::Integer(id) = client.done("CLIENT ID")? else { panic!("an id is a number") };
        client.done(&format!("SELECT {db}"))?;
        client.done(&format!("HELLO {protocol}"))?;
        Ok((client.0, id))
    }

    /// The keys that COMPATIBILITY lists for this make.
    pub fn unreadable_keys(&mut self, make: &Make) -> Outcome<Vec<Place>> {
        let Some(release) = make.release else { return Ok(Vec::new()) };
        let rows = items(self.client.done(&format!("COMPATIBILITY {release} COUNT 100000"))?);
        let place = |row: Value| match &items(row)[..] {
            [Value::Integer(db), key, _] => (*db as u32, bytes_of(key)),
            other => panic!("no database, key and cause: {other:?}"),
        };
        Ok(rows.into_iter().map(place).collect())
    }

    pub fn await_standing(&mut self, replica: &mut Reader) -> Outcome<Standing> {
        eventually(|| self.standing(replica))
    }

    pub fn await_in_step(&mut self, replica: &mut Reader) -> Outcome {
        eventually(|| {
            Ok(self.standing(replica)?.and_then(|standing| match standing {
                Standing::InStep => Ok(()),
                Standing::Excluded => Err(format!("{} stays excluded", replica.make.name)),
            }))
        })
    }

    fn standing(&mut self, replica: &mut Reader) -> Outcome<Result<Standing, String>> {
        let ours = self.client.info("replication")?;
        let theirs = replica.client.info("replication").map_err(|error| replica.with_log(&error))?;
        let offset = |info: &str, name: &str| field(info, name).parse::<u64>().ok();
        let has_all = offset(&theirs, "slave_repl_offset") >= offset(&ours, "master_repl_offset");
        if field(&theirs, "master_link_status") == "up" && has_all {
            return Ok(Ok(Standing::InStep));
        }
        let port = format!(",port={},", replica.port);
        let is_named = ours.lines().any(|line| line.starts_with("excluded_replica") && line.contains(&port));
        if is_named && !self.unreadable_keys(replica.make)?.is_empty() {
            return Ok(Ok(Standing::Excluded));
        }
        Ok(Err(format!("{} is neither in step nor excluded for a key:\n{ours}", replica.make.name)))
    }

    pub fn expect_wait_to_count_at_most(&mut self, most: usize) -> Outcome {
        self.client.done("SET written-for-wait 1")?;
        match self.client.done(&format!("WAIT {} 5", most + 1))? {
            Value::Integer(count) if count as usize <= most => Ok(()),
            count => Err(format!("WAIT counts {count:?} replicas, but only {most} have all data").into()),
        }
    }

    fn rewrite_log(&mut self) -> Outcome {
        self.client.done("BGREWRITEAOF")?;
        eventually(|| {
            let info = self.client.info("persistence")?;
            let is_over = ["aof_rewrite_in_progress", "aof_rewrite_scheduled"]
                .iter()
                .all(|name| field(&info, name) == "0");
            Ok(if is_over && field(&info, "aof_last_bgrewrite_status") == "ok" { Ok(()) } else { Err(info) })
        })
    }

    /// Gives a new server its files, and returns its parameters.
    fn hand_over(&mut self, make: &Make, source: Source, to: &Path) -> Outcome<String> {
        if source == Source::FullSync {
            return Ok(format!("--replicaof 127.0.0.1 {}", self.port));
        }
        self.client.about("CONFIG SET compatible-with", make.release.unwrap_or_default().as_bytes(), "")?;
        match source {
            Source::Snapshot => self.save()?,
            Source::RewrittenLog => self.rewrite_log()?,
            Source::FullSync | Source::GrownLog => {}
        }
        self.client.about("CONFIG SET compatible-with", b"", "")?;
        if source == Source::Snapshot {
            fs::copy(self.directory.path().join(SNAPSHOT_FILE), to.join(SNAPSHOT_FILE))?;
            return Ok(String::new());
        }
        fs::create_dir(to.join(LOG_FOLDER))?;
        for entry in fs::read_dir(self.directory.path().join(LOG_FOLDER))? {
            let entry = entry?;
            match fs::copy(entry.path(), to.join(LOG_FOLDER).join(entry.file_name())) {
                // The files from before a rewrite are removed in the background.
                Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
                copied => drop(copied?),
            }
        }
        Ok("--appendonly yes".to_owned())
    }

    /// SAVE is refused while a full sync writes its snapshot.
    fn save(&mut self) -> Outcome {
        eventually(|| Ok(self.client.done("SAVE").map(drop).map_err(|error| error.to_string())))
    }
}

/// A server that has got its data from the primary.
pub struct Reader {
    pub make: &'static Make,
    pub client: Client,
    pub is_replica: bool,
    port: u16,
    log: File,
    /// What has been read from `log` since the last check for errors.
    unchecked_log: String,
    server: Server,
    _directory: TempDir,
}

impl Reader {
    pub fn start(make: &'static Make, source: Source, primary: &mut Primary) -> Outcome<Reader> {
        let directory = tempfile::tempdir()?;
        let port = free_port();
        let log_path = directory.path().join(LOG_FILE);
        File::create(&log_path)?;
        let more = primary.hand_over(make, source, directory.path())?;
        let mut parameters = parameters(port, directory.path(), &more);
        parameters.extend(["--logfile".to_owned(), log_path.display().to_string()]);
        let location =
            make.program.map_or(ServerLocation::InProcess, |program| ServerLocation::Program(program.into()));
        let server = Server::start(&location, &parameters).map_err(|error| -> Box<dyn error::Error> {
            let log = String::from_utf8_lossy(&fs::read(&log_path).unwrap_or_default()).into_owned();
            let has_refused = error.to_string().contains("exit status: 1") && !log.contains("BUG REPORT");
            if has_refused { Box::new(Refusal(log)) } else { format!("{error}\n{log}").into() }
        })?;
        let mut reader = Reader {
            make,
            client: Client(server.connect()?),
            is_replica: source == Source::FullSync,
            port,
            log: File::open(log_path)?,
            unchecked_log: String::new(),
            server,
            _directory: directory,
        };
        if reader.is_replica {
            primary.await_in_step(&mut reader)?;
        }
        Ok(reader)
    }

    pub fn commands(&self) -> Outcome<ServerInfo> {
        Ok(ServerInfo::query(&self.server)?)
    }

    fn read_log(&mut self) -> String {
        let mut bytes = Vec::new();
        self.log.read_to_end(&mut bytes).expect("the log can be read");
        let text = String::from_utf8_lossy(&bytes).into_owned();
        self.unchecked_log += &text;
        text
    }

    fn with_log(&mut self, error: &dyn fmt::Display) -> String {
        self.read_log();
        format!("{}: {error}\n{}", self.make.name, self.unchecked_log)
    }

    /// Whether a server of another make has had a full sync since the last call.
    pub fn has_had_full_sync(&mut self) -> bool {
        self.read_log().contains("Full resync from")
    }

    /// Fails if the server has counted or logged a failed command. Only the polls of this test get LOADING.
    pub fn expect_no_errors(&mut self) -> Outcome {
        let statistics = self.client.info("errorstats")?;
        let is_counted =
            |line: &str| line.starts_with("errorstat_") && !line.starts_with("errorstat_LOADING");
        if let Some(line) = statistics.lines().find(|line| is_counted(line)) {
            return Err(self.with_log(&line).into());
        }
        self.read_log();
        let log = std::mem::take(&mut self.unchecked_log);
        let is_error =
            |line: &&str| ["CRITICAL", "BUG REPORT", "orrupt"].iter().any(|word| line.contains(word));
        log.lines().find(is_error).map_or(Ok(()), |line| Err(format!("{}: {line}", self.make.name).into()))
    }
}
