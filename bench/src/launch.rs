//! Starts a server for a measurement, and stops it in every case.

use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::path::{self, Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use squall_testkit::{Address, free_port};
use tempfile::TempDir;

use crate::Failure;
use crate::interrupt::Interrupt;

/// A server program to be measured.
pub struct ServerProgram {
    pub name: String,
    pub program: PathBuf,
    /// The output of `--version`.
    pub version: String,
    /// It writes a profile when it exits, so it must not be killed.
    pub is_instrumented: bool,
}

impl ServerProgram {
    pub fn new(name: String, program: &Path) -> Result<ServerProgram, Failure> {
        let output = Command::new(program).arg("--version").output();
        let output = output.map_err(|error| format!("cannot run {}: {error}", program.display()))?;
        let version = String::from_utf8_lossy(&[output.stdout, output.stderr].concat())
            .lines()
            .next()
            .unwrap_or_default()
            .to_owned();
        // Servers run in a directory of their own. A bare name is looked up on the PATH.
        let program =
            if program.components().count() > 1 { path::absolute(program)? } else { program.into() };
        Ok(ServerProgram { name, program, version, is_instrumented: false })
    }

    /// Squall's server at the given path, or beside this program, where Cargo puts both.
    pub fn squall(given: Option<&Path>) -> Result<ServerProgram, Failure> {
        let beside = std::env::current_exe()?.with_file_name("squall-server");
        let program = given.unwrap_or(&beside);
        if !program.exists() {
            let cause = format!("there is no {}", program.display());
            return Err(format!("{cause}; build it with: cargo build --release -p squall-server").into());
        }
        ServerProgram::new("squall".to_owned(), program)
    }
}

/// A running server; dropping it ends the process.
pub struct Server {
    server: squall_testkit::Server,
    port: u16,
    is_instrumented: bool,
}

impl Drop for Server {
    fn drop(&mut self) {
        if self.is_instrumented
            && let Err(error) = self.server.shut_down()
        {
            eprintln!("a server has written no profile: {error}");
        }
    }
}

/// How a server is started.
pub struct StartOptions<'a> {
    pub core: usize,
    /// A second core, for a server with I/O threads.
    pub second_core: Option<usize>,
    /// A directory for its files, if they must outlive the server.
    pub directory: Option<&'a Path>,
    pub arguments: &'a [&'a str],
}

impl Server {
    /// Starts a server without persistence, pinned to `core`; returns when it accepts requests.
    pub fn start(program: &ServerProgram, core: usize, interrupt: &Interrupt) -> Result<Server, Failure> {
        Server::start_with(
            program,
            &StartOptions { core, second_core: None, directory: None, arguments: &[] },
            interrupt,
        )
    }

    /// The same with additional options, on a free port of 127.0.0.1.
    pub fn start_with(
        program: &ServerProgram,
        options: &StartOptions<'_>,
        interrupt: &Interrupt,
    ) -> Result<Server, Failure> {
        Server::start_at(free_port(), program, options, interrupt)
    }

    pub fn start_at(
        port: u16,
        program: &ServerProgram,
        options: &StartOptions<'_>,
        interrupt: &Interrupt,
    ) -> Result<Server, Failure> {
        let directory = tempfile::tempdir()?;
        let cores = match options.second_core {
            Some(second) => format!("{},{second}", options.core),
            None => options.core.to_string(),
        };
        let mut process = Command::new("taskset");
        process
            .args(["-c", &cores])
            .arg(&program.program)
            .args(["--port", &port.to_string(), "--bind", "127.0.0.1", "--save", "", "--appendonly", "no"])
            .arg("--dir")
            .arg(options.directory.unwrap_or(directory.path()))
            .args(options.arguments);
        let mut server = Server::spawn(process, directory, port, interrupt)
            .map_err(|error| format!("{}: {error}", program.program.display()))?;
        server.is_instrumented = program.is_instrumented;
        Ok(server)
    }

    /// Runs a command in `directory`, and returns when it answers at `port`.
    pub fn spawn(
        process: Command,
        directory: TempDir,
        port: u16,
        interrupt: &Interrupt,
    ) -> Result<Server, Failure> {
        let address = Address::Tcp(format!("127.0.0.1:{port}"));
        let pause = |time| interrupt.sleep(time).map_err(io::Error::other);
        let server = squall_testkit::Server::spawn(process, directory, address, pause)?;
        Ok(Server { server, port, is_instrumented: false })
    }

    /// The same server, to which clients connect at another of its ports.
    pub fn reached_at(mut self, port: u16) -> Server {
        self.port = port;
        self
    }

    /// Lets the server exit by itself, so that its log is complete.
    pub fn shut_down(mut self) -> Result<(), Failure> {
        self.is_instrumented = false;
        Ok(self.server.shut_down()?)
    }

    pub fn pid(&self) -> u32 {
        self.server.pid()
    }

    pub fn port(&self) -> u16 {
        self.port
    }

    /// Opens a connection, and checks it with a PING.
    pub fn connect(&self) -> Result<TcpStream, Failure> {
        let mut stream = TcpStream::connect(("127.0.0.1", self.port))?;
        stream.set_read_timeout(Some(Duration::from_secs(5)))?;
        stream.set_nodelay(true)?;
        stream.write_all(b"PING\r\n")?;
        let mut reply = [0; 7];
        stream.read_exact(&mut reply)?;
        if &reply != b"+PONG\r\n" {
            return Err(format!("PING was answered with {:?}", String::from_utf8_lossy(&reply)).into());
        }
        Ok(stream)
    }
}
