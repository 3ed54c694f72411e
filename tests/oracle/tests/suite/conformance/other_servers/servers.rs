//! The real servers: the primary, and those that get its data.

use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use std::{error, fmt, thread};

use bytes::BytesMut;
use squall_oracle::family::may_block;
use squall_oracle::server::{REFERENCE, Server, ServerInfo, ServerLocation};
use squall_oracle::show::format_request;
use squall_resp::{Value, encode_command};
use squall_testkit::{Connection, Request, decode_frame, free_port, parse_command};

use super::Outcome;
use super::contents::Place;
use super::rounds::Round;
use crate::conformance::corpus::{Case, row_of};
use crate::conformance::state::{bytes_of, items};

const TIMEOUT: Duration = Duration::from_secs(60);
const FIRST_PAUSE: Duration = Duration::from_micros(500);
const PAUSE_MAX: Duration = Duration::from_millis(50);
const LOG_FILE: &str = "log";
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

impl Refusal {
    /// Whether a log has the command for a search index or a blessing, which other makes lack although they have the keys.
    pub fn is_for_metadata(&self) -> bool {
        ["FT.", "BLESS"].iter().any(|name| self.0.contains(&format!("nknown command '{name}")))
    }
}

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
pub struct Client {
    connection: Connection,
    /// How many error replies it has got. The server counts these among its own errors.
    error_replies: u64,
}

impl Client {
    fn connect(server: &Server) -> Outcome<Client> {
        Ok(Client { connection: server.connect()?, error_replies: 0 })
    }

    pub fn call(&mut self, request: &[Vec<u8>]) -> Outcome<Value> {
        self.connection.send(request)?;
        self.reply_to(request)
    }

    /// Sends the requests as one pipeline.
    pub fn call_all(&mut self, requests: &[Request]) -> Outcome<Vec<Value>> {
        let mut encoded = BytesMut::new();
        for request in requests {
            encode_command(&mut encoded, request.iter().map(Vec::as_slice));
        }
        self.connection.send_encoded(&encoded)?;
        requests.iter().map(|request| self.reply_to(request)).collect()
    }

    fn reply_to(&mut self, request: &[Vec<u8>]) -> Outcome<Value> {
        match self.connection.read_frame().map(|frame| decode_frame(&frame)) {
            Ok(Value::Error(error)) => {
                self.error_replies += 1;
                Err(format!("{:.200} gets {error}", format_request(request)).into())
            }
            Ok(reply) => Ok(reply),
            Err(error) => Err(format!("{:.200} fails: {error}", format_request(request)).into()),
        }
    }

    pub fn done(&mut self, line: &str) -> Outcome<Value> {
        self.call(&parse_command(line))
    }

    pub fn about(&mut self, before: &str, key: &[u8], after: &str) -> Outcome<Value> {
        self.call(&request_about(before, key, after))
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

/// A request with a key between two lists of words.
pub fn request_about(before: &str, key: &[u8], after: &str) -> Request {
    let word = |word: &str| word.as_bytes().to_vec();
    before
        .split_whitespace()
        .map(word)
        .chain([key.to_vec()])
        .chain(after.split_whitespace().map(word))
        .collect()
}

fn field<'i>(info: &'i str, name: &str) -> &'i str {
    info.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':')).unwrap_or_default()
}

/// Asks until there is an answer. `Err` from `ask` is a failure, and `Ok(Err(..))` says what is still missing.
fn eventually<T>(mut ask: impl FnMut() -> Outcome<Result<T, String>>) -> Outcome<T> {
    let deadline = Instant::now() + TIMEOUT;
    let mut pause = FIRST_PAUSE;
    loop {
        match ask()? {
            Ok(answer) => return Ok(answer),
            Err(missing) if Instant::now() > deadline => return Err(missing.into()),
            Err(_) => thread::sleep(pause),
        }
        pause = PAUSE_MAX.min(2 * pause);
    }
}

/// The parameters of every server. `proto-max-bulk-len` bounds what one request can build.
fn parameters(port: u16, more: &str) -> Vec<String> {
    let all = format!(
        "--port {port} --bind 127.0.0.1 --databases 64 --proto-max-bulk-len 3mb --appendfsync no --hz 10 {more}"
    );
    all.split_whitespace().map(str::to_owned).collect()
}

pub struct Primary {
    pub client: Client,
    port: u16,
    server: Server,
    directory: PathBuf,
}

impl Primary {
    pub fn start() -> Outcome<Primary> {
        let directory = tempfile::tempdir()?;
        let port = free_port();
        let more = "--appendonly yes --aof-use-rdb-preamble no --auto-aof-rewrite-percentage 0 --repl-diskless-sync-delay 0";
        let path = directory.path().to_owned();
        let server = Server::start_in(directory, &ServerLocation::InProcess, &parameters(port, more))?;
        Ok(Primary { client: Client::connect(&server)?, port, server, directory: path })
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
    pub fn play(&mut self, case: &Case) -> Outcome {
        let mut connections = vec![self.connect(case.protocol)?];
        for request in &case.requests {
            let (connection, id) = connections.last_mut().expect("there is one");
            connection.send(request)?;
            if !row_of(request).is_some_and(may_block) {
                match connection.read_frame() {
                    // An error that quotes a large argument is longer than the lines that this client reads.
                    Err(error) if error.to_string().contains("line has no end") => {
                        connections.push(self.connect(case.protocol)?)
                    }
                    reply => drop(reply?),
                }
                continue;
            }
            while connection.poll_frame()?.is_none() {
                let shown = bytes_of(&self.client.done(&format!("CLIENT LIST ID {id}"))?);
                let shown = String::from_utf8_lossy(&shown);
                if shown
                    .split(' ')
                    .any(|part| part.strip_prefix("flags=").is_some_and(|flags| flags.contains('b')))
                {
                    connections.push(self.connect(case.protocol)?);
                    break;
                }
            }
        }
        for (_, id) in connections {
            self.client.done(&format!("CLIENT KILL ID {id}"))?;
        }
        Ok(())
    }

    fn connect(&self, protocol: u8) -> Outcome<(Connection, i64)> {
        let mut client = Client::connect(&self.server)?;
        let Value::Integer(id) = client.done("CLIENT ID")? else { panic!("an id is a number") };
        client.done(&format!("HELLO {protocol}"))?;
        Ok((client.connection, id))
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
            // Valkey looks only once a second whether a dataset has arrived on its disk.
            return Ok(format!("--replicaof 127.0.0.1 {} --repl-diskless-load swapdb", self.port));
        }
        self.client.about("CONFIG SET compatible-with", make.release.unwrap_or_default().as_bytes(), "")?;
        match source {
            Source::Snapshot => self.save()?,
            Source::RewrittenLog => self.rewrite_log()?,
            Source::FullSync | Source::GrownLog => {}
        }
        self.client.about("CONFIG SET compatible-with", b"", "")?;
        if source == Source::Snapshot {
            fs::copy(self.directory.join(SNAPSHOT_FILE), to.join(SNAPSHOT_FILE))?;
            return Ok(String::new());
        }
        fs::create_dir(to.join(LOG_FOLDER))?;
        for entry in fs::read_dir(self.directory.join(LOG_FOLDER))? {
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
}

impl Reader {
    pub fn start(make: &'static Make, source: Source, primary: &mut Primary) -> Outcome<Reader> {
        let directory = tempfile::tempdir()?;
        let port = free_port();
        let log_path = directory.path().join(LOG_FILE);
        // Squall runs within this process, and writes none.
        File::create(&log_path)?;
        let more = primary.hand_over(make, source, directory.path())?;
        let location =
            make.program.map_or(ServerLocation::InProcess, |program| ServerLocation::Program(program.into()));
        let server = match Server::start_in(directory, &location, &parameters(port, &more))
            .map_err(|error| error.to_string())
        {
            Ok(server) => server,
            // Another process has taken the port since it was found free.
            Err(log) if log.contains("Address already in use") => {
                return Reader::start(make, source, primary);
            }
            Err(log) if log.contains("has ended: exit status") && !log.contains("BUG REPORT") => {
                return Err(Refusal(log).into());
            }
            Err(log) => return Err(log.into()),
        };
        let mut reader = Reader {
            make,
            client: Client::connect(&server)?,
            is_replica: source == Source::FullSync,
            port,
            log: File::open(log_path)?,
            unchecked_log: String::new(),
            server,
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

    /// Whether the server has logged failed commands, and each was an expiry time beyond the limit of Redis.
    pub fn has_refused_only_far_times(&mut self) -> bool {
        self.read_log();
        let mut failures = self.unchecked_log.lines().filter(|line| line.contains("CRITICAL")).peekable();
        failures.peek().is_some() && failures.all(|line| line.contains("invalid expire time in 'hpexpireat'"))
    }

    /// Fails if the server has counted or logged a failed command that did not come from this test. Only the test's polls
    /// get LOADING.
    pub fn expect_no_errors(&mut self) -> Outcome {
        let statistics = self.client.info("errorstats")?;
        let is_counted =
            |line: &&str| line.starts_with("errorstat_") && !line.starts_with("errorstat_LOADING");
        let errors: Vec<&str> = statistics.lines().filter(is_counted).collect();
        let count_of = |line: &&str| line.rsplit('=').next().unwrap_or_default().parse::<u64>();
        if errors.iter().map(count_of).sum::<Result<u64, _>>()? > self.client.error_replies {
            let calls = self.client.info("commandstats")?;
            let failed: Vec<&str> = calls
                .lines()
                .filter(|line| line.contains("calls=") && !line.contains("failed_calls=0"))
                .collect();
            return Err(self.with_log(&format!("{errors:?} {failed:?}")).into());
        }
        self.read_log();
        let log = std::mem::take(&mut self.unchecked_log);
        let is_error =
            |line: &&str| ["CRITICAL", "BUG REPORT", "orrupt"].iter().any(|word| line.contains(word));
        log.lines().find(is_error).map_or(Ok(()), |line| Err(format!("{}: {line}", self.make.name).into()))
    }
}
