//! Servers as people start them: in a working directory, and with no options but a port and their own.

use std::path::Path;
use std::process::{Child, Command, Stdio};

use squall_resp::Value;

use crate::client::Client;
use crate::harness::{Program, eventually};

/// Dropping it kills the server.
pub struct InFolder {
    pub process: Child,
    pub port: u16,
}

impl InFolder {
    /// `options` may begin with a configuration file.
    pub fn spawn(folder: &Path, port: u16, options: &[&str]) -> InFolder {
        let mut command = Command::new(Program::Squall.path());
        command.args(options).args(["--bind", "127.0.0.1", "--port", &port.to_string()]);
        let process = command.current_dir(folder).stdout(Stdio::null()).spawn().expect("a server");
        InFolder { process, port }
    }

    pub fn start(folder: &Path, port: u16, options: &[&str]) -> InFolder {
        InFolder::spawn(folder, port, options).loaded()
    }

    pub fn loaded(mut self) -> InFolder {
        eventually("the server has loaded", || {
            assert_eq!(self.process.try_wait().expect("a child"), None, "the server has refused to start");
            let reply = Client::try_connect(self.port).and_then(|mut client| client.try_ask(&["DBSIZE"]));
            matches!(reply, Some(Value::Integer(_)))
        });
        self
    }

    pub fn set(&self, value: &str) {
        Client::connect(self.port).done(&["SET", "whose", value]);
    }

    pub fn store(&self, value: &str) {
        self.set(value);
        Client::connect(self.port).done(&["SAVE"]);
    }

    pub fn value(&self) -> Option<String> {
        Client::connect(self.port).text(&["GET", "whose"])
    }

    pub fn shut_down(mut self) {
        Client::connect(self.port).send(b"SHUTDOWN\r\n");
        assert!(self.process.wait().expect("a child").success());
    }
}

impl Drop for InFolder {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
