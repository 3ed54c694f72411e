//! Starts a server process, and stops it in every case.

use std::fs::{self, File};
use std::io;
use std::net::TcpStream;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use squall_resp::Value;
use tempfile::TempDir;

use crate::Connection;
use crate::connection::parse_command;

/// For starting, which includes loading a dataset, and for exiting.
const TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(5);
const LOG_FILE: &str = "log";

/// Where a server listens.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Address {
    /// The path of a Unix socket.
    Unix(PathBuf),
    /// `HOST:PORT`.
    Tcp(String),
}

impl Address {
    /// Connects a client.
    pub fn connect(&self) -> io::Result<Connection> {
        Ok(match self {
            Address::Unix(path) => Connection::over_unix(UnixStream::connect(path)?),
            Address::Tcp(address) => Connection::over_tcp(TcpStream::connect(address)?),
        })
    }
}

/// A running server process with a temporary directory. Dropping it kills the process and removes the directory.
pub struct Server {
    process: Child,
    address: Address,
    directory: TempDir,
}

impl Server {
    /// Starts `program` without persistence on a free port of 127.0.0.1. `options` are those of redis-server. Returns
    /// when the server accepts requests.
    pub fn start(program: &Path, options: &[&str]) -> io::Result<Server> {
        let port = crate::free_port().to_string();
        let mut process = Command::new(program);
        process
            .args(["--port", &port, "--bind", "127.0.0.1", "--save", "", "--appendonly", "no"])
            .args(options);
        let address = Address::Tcp(format!("127.0.0.1:{port}"));
        Server::spawn(process, tempfile::tempdir()?, address, |time| {
            std::thread::sleep(time);
            Ok(())
        })
    }

    /// Starts a server with a command of the caller's, which makes it listen at `address`. `directory` gets its log,
    /// and is its working directory. While the server starts, `pause` is called between two attempts to connect; an
    /// error of `pause` stops the server.
    pub fn spawn(
        mut command: Command,
        directory: TempDir,
        address: Address,
        pause: impl FnMut(Duration) -> io::Result<()>,
    ) -> io::Result<Server> {
        let log = File::create(directory.path().join(LOG_FILE))?;
        command.current_dir(directory.path()).stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
        let program = command.get_program().to_string_lossy().into_owned();
        let process = command.spawn();
        let process = process
            .map_err(|error| io::Error::new(error.kind(), format!("cannot run {program}: {error}")))?;
        let mut server = Server { process, address, directory };
        server.await_ready(pause)?;
        Ok(server)
    }

    /// The process ID.
    pub fn pid(&self) -> u32 {
        self.process.id()
    }

    /// Where the server listens.
    pub fn address(&self) -> &Address {
        &self.address
    }

    /// Connects a client.
    pub fn connect(&self) -> io::Result<Connection> {
        self.address.connect()
    }

    /// Asks the server to exit without saving, and waits for that.
    pub fn shut_down(&mut self) -> io::Result<()> {
        let mut client = self.connect()?;
        client.send(&parse_command("SHUTDOWN NOSAVE NOW FORCE"))?;
        let deadline = Instant::now() + TIMEOUT;
        while self.process.try_wait()?.is_none() {
            if Instant::now() > deadline {
                return Err(io::Error::new(io::ErrorKind::TimedOut, "the server does not exit"));
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        Ok(())
    }

    fn await_ready(&mut self, mut pause: impl FnMut(Duration) -> io::Result<()>) -> io::Result<()> {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            // A server that is loading its dataset replies with an error.
            let reply = self.connect().and_then(|mut client| client.call(&parse_command("PING")));
            if reply.is_ok_and(|reply| !matches!(reply, Value::Error(_))) {
                return Ok(());
            }
            let ended = self.process.try_wait()?;
            if ended.is_some() || Instant::now() > deadline {
                let log = fs::read_to_string(self.directory.path().join(LOG_FILE)).unwrap_or_default();
                let state =
                    ended.map_or("does not answer".to_owned(), |status| format!("has ended: {status}"));
                return Err(io::Error::other(format!("the server {state}\n{log}")));
            }
            pause(POLL_INTERVAL)?;
        }
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // Fails only if the process has ended already.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
