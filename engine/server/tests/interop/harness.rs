//! Servers as the tests start them, and functions that wait for conditions.

use std::ffi::OsStr;
use std::fmt::Display;
use std::fs;
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Output, Stdio};
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use squall_resp::Value;
pub use squall_testkit::free_port;
use tempfile::TempDir;

use crate::client::Client;

/// Longest wait on a busy machine. A test fails after it.
pub const PATIENCE: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Program {
    Squall,
    /// Debian's.
    Redis,
    NewestRedis,
    Valkey,
}

impl Program {
    pub fn require(self) {
        require(path_text(&self.path()));
    }

    pub fn path(self) -> PathBuf {
        match self {
            Program::Squall => std::env::var_os("SQUALL_SERVER")
                .map_or_else(|| PathBuf::from(env!("CARGO_BIN_EXE_squall-server")), PathBuf::from),
            Program::Redis => PathBuf::from("redis-server"),
            Program::NewestRedis => PathBuf::from("redis-server-8.10"),
            Program::Valkey => PathBuf::from("valkey-server"),
        }
    }
}

/// A running server. Dropping it ends the process, and prints its log if the test has failed.
pub struct Server {
    program: Program,
    process: Child,
    port: u16,
    directory: Arc<TempDir>,
    log: PathBuf,
}

impl Server {
    /// Starts a server with an empty directory, and returns when it replies.
    pub fn start(program: Program, options: &[&str]) -> Server {
        Server::start_in(&Arc::new(tempfile::tempdir().expect("a directory")), program, options)
    }

    pub fn squall(options: &[&str]) -> Server {
        Server::start(Program::Squall, options)
    }

    /// Starts a server with an existing directory.
    pub fn start_in(directory: &Arc<TempDir>, program: Program, options: &[&str]) -> Server {
        Server::spawn(directory, program, options).answering()
    }

    /// Starts Squall at a port that other servers have been told.
    pub fn start_at(port: u16, options: &[&str]) -> Server {
        let directory = Arc::new(tempfile::tempdir().expect("a directory"));
        Server::spawn_at(port, &directory, Program::Squall, options).answering()
    }

    fn answering(self) -> Server {
        let (program, mut server) = (self.program, self);
        let deadline = Instant::now() + PATIENCE;
        while !server.answers() {
            if let Some(status) = server.process.try_wait().expect("a child") {
                panic!("{program:?} ended at start: {status}");
            }
            assert!(Instant::now() < deadline, "{program:?} does not answer");
            thread::sleep(POLL_INTERVAL);
        }
        server
    }

    /// Starts the members of a group, each in a directory of its own.
    pub fn start_group(count: usize, options: &[&str]) -> Vec<Server> {
        let ports: Vec<u16> = (0..count).map(|_| free_port()).collect();
        let members: Vec<String> = ports.iter().map(|port| format!("127.0.0.1:{port}")).collect();
        let listed = members.join(" ");
        let options = [&["--group-members", &listed], options].concat();
        let start = |port: &u16| {
            let directory = Arc::new(tempfile::tempdir().expect("a directory"));
            Server::spawn_at(*port, &directory, Program::Squall, &options)
        };
        let members: Vec<Server> = ports.iter().map(start).collect();
        eventually("all members answer", || members.iter().all(Server::answers));
        members
    }

    /// Starts a server that should not come up, and returns its exit status and output.
    pub fn fail_to_start(
        directory: &Arc<TempDir>,
        program: Program,
        options: &[&str],
    ) -> (ExitStatus, String) {
        let mut server = Server::spawn(directory, program, options);
        let status = server.await_exit();
        (status, server.log_text())
    }

    /// A server whose three shards are a whole cluster, which has formed.
    pub fn with_shards(options: &[&str]) -> Server {
        let port = free_port();
        let cluster = cluster_of_shards(port);
        let server =
            Server::start_at(port, &Vec::from_iter(cluster.split(' ').chain(options.iter().copied())));
        eventually("the cluster has formed", || {
            !matches!(server.client().ask(&["READY"]), squall_resp::Value::Error(_))
        });
        server
    }

    fn spawn(directory: &Arc<TempDir>, program: Program, options: &[&str]) -> Server {
        Server::spawn_at(free_port(), directory, program, options)
    }

    fn spawn_at(port: u16, directory: &Arc<TempDir>, program: Program, options: &[&str]) -> Server {
        let log = directory.path().join(format!("{port}.log"));
        let output = fs::File::create(&log).expect("a log file");
        let io_threads = std::env::var("SQUALL_IO_THREADS").unwrap_or_else(|_| "1".to_owned());
        // The load of a test is light, and would otherwise stay on one worker. Only Squall has this parameter.
        let is_own_server = program.path() == Path::new(env!("CARGO_BIN_EXE_squall-server"));
        let on_all_workers: &[&str] = if is_own_server { &["--worker-busy-percent", "0"] } else { &[] };
        // A configuration file has to be the first argument.
        let has_file = options.first().is_some_and(|first| !first.starts_with("--"));
        let (file, options) = options.split_at(usize::from(has_file));
        // There are no automatic saves unless a test sets `--save`, and full synchronisations start at once.
        let process = Command::new(program.path())
            .args(file)
            .args(["--port", &port.to_string(), "--bind", "127.0.0.1", "--save", ""])
            .args(["--enable-debug-command", "yes", "--repl-diskless-sync-delay", "0"])
            .args(["--io-threads", &io_threads])
            .args(on_all_workers)
            .arg("--dir")
            .arg(directory.path())
            .args(options)
            .stdin(Stdio::null())
            .stdout(output.try_clone().expect("a log file"))
            .stderr(output)
            .spawn()
            .unwrap_or_else(|error| panic!("cannot run {}: {error}", program.path().display()));
        Server { program, process, port, directory: Arc::clone(directory), log }
    }

    pub fn port(&self) -> u16 {
        self.port
    }

    pub fn process_id(&self) -> u32 {
        self.process.id()
    }

    pub fn directory(&self) -> Arc<TempDir> {
        Arc::clone(&self.directory)
    }

    pub fn file(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    pub fn client(&self) -> Client {
        Client::connect(self.port)
    }

    /// A field of INFO, from all sections.
    pub fn info(&self, field: &str) -> String {
        self.client().info(field).unwrap_or_else(|| panic!("{:?} has no {field} in INFO", self.program))
    }

    pub fn log_text(&self) -> String {
        fs::read_to_string(&self.log).unwrap_or_default()
    }

    pub fn signal(&self, name: &str) {
        let sent = Command::new("sh").args(["-c", &format!("kill -{name} {}", self.process.id())]).status();
        assert!(sent.expect("sh").success(), "cannot signal {:?}", self.program);
    }

    pub fn await_exit(&mut self) -> ExitStatus {
        let deadline = Instant::now() + PATIENCE;
        loop {
            if let Some(status) = self.process.try_wait().expect("a child") {
                return status;
            }
            assert!(Instant::now() < deadline, "{:?} does not end", self.program);
            thread::sleep(POLL_INTERVAL);
        }
    }

    /// Whether the server is running and replies.
    pub fn assert_alive(&mut self) {
        let ended = self.process.try_wait().expect("a child");
        assert!(ended.is_none(), "{:?} ended: {ended:?}", self.program);
        assert_eq!(self.client().ask(&["PING"]), Value::Simple("PONG".into()));
    }

    pub fn is_running(&self) -> bool {
        TcpStream::connect(("127.0.0.1", self.port)).is_ok()
    }

    fn answers(&self) -> bool {
        TcpStream::connect(("127.0.0.1", self.port)).is_ok_and(|stream| Client::over(stream).pings())
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // The process may have ended already.
        let _ = self.process.kill();
        let _ = self.process.wait();
        if thread::panicking() {
            let log = self.log_text();
            let lines: Vec<&str> = log.lines().collect();
            let tail = lines[lines.len().saturating_sub(60)..].join("\n");
            eprintln!("--- log of {:?} on port {}:\n{tail}\n---", self.program, self.port);
        }
    }
}

/// Waits until the condition holds.
pub fn eventually(what: impl Display, mut condition: impl FnMut() -> bool) {
    let deadline = Instant::now() + PATIENCE;
    while !condition() {
        assert!(Instant::now() < deadline, "waited in vain until {what}");
        thread::sleep(POLL_INTERVAL);
    }
}

/// Fails the test if a program is not installed.
#[track_caller]
pub fn require(program: &str) {
    let asked = if program == "openssl" { "version" } else { "--version" };
    let is_there = Command::new(program).arg(asked).output().is_ok_and(|output| output.status.success());
    assert!(is_there, "{program} is not installed");
}

/// Runs a program with a time limit.
pub fn run<S: AsRef<OsStr>>(program: &str, arguments: &[S], input: &[u8]) -> Output {
    let scratch = tempfile::tempdir().expect("a directory");
    let feed = scratch.path().join("input");
    fs::write(&feed, input).expect("a file");
    let mut command = Command::new("timeout");
    // A resharding waits for the disks of both shards at each of its hundreds of slots.
    command.args([&(4 * PATIENCE.as_secs()).to_string(), program]).args(arguments);
    command.stdin(fs::File::open(&feed).expect("a file")).output().expect("timeout, from coreutils")
}

/// The output of a program, which must have succeeded.
pub fn words<S: AsRef<OsStr>>(program: &str, arguments: &[S], input: &[u8]) -> String {
    let output = run(program, arguments, input);
    let (said, complained) =
        (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    assert!(output.status.success(), "{program}: {}\n{said}\n{complained}", output.status);
    said.into_owned()
}

pub fn path_text(path: &Path) -> &str {
    path.to_str().expect("a path in UTF-8")
}

/// Whether the port accepts connections.
pub fn is_listening(port: u16) -> bool {
    TcpStream::connect(("127.0.0.1", port)).is_ok()
}

pub fn copy_folder(from: &Path, to: &Path) {
    fs::create_dir_all(to).expect("a folder");
    for entry in fs::read_dir(from).expect("a folder").flatten() {
        match entry.path().is_dir() {
            true => copy_folder(&entry.path(), &to.join(entry.file_name())),
            false => drop(fs::copy(entry.path(), to.join(entry.file_name())).expect("a copy")),
        }
    }
}

/// The options of a server at `port` whose three shards are a whole cluster.
fn cluster_of_shards(port: u16) -> String {
    let three_ports = || loop {
        let [first, _, last] = [(); 3].map(|()| free_port());
        if last == first + 2 {
            return first;
        }
    };
    format!(
        "--io-threads 1 --shards 3 --shards-port {} --cluster-enabled yes --cluster-port {} \
         --cluster-seeds 127.0.0.1:{port} --cluster-expect 3 --cluster-replicas 0",
        three_ports(),
        three_ports()
    )
}
