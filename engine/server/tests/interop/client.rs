//! The connection of `testkit`, with methods that fail the test on an unexpected reply.

use std::io::ErrorKind;
use std::net::TcpStream;

use squall_testkit::{Connection, Request, Value, decode_frame};

use crate::harness::PATIENCE;

pub struct Client {
    connection: Connection,
}

impl Client {
    pub fn connect(port: u16) -> Client {
        let stream = TcpStream::connect(("127.0.0.1", port)).expect("a connection");
        Client::over(stream)
    }

    /// None if the connection is refused.
    pub fn try_connect(port: u16) -> Option<Client> {
        TcpStream::connect(("127.0.0.1", port)).ok().map(Client::over)
    }

    pub fn over(stream: TcpStream) -> Client {
        let mut connection = Connection::over_tcp(stream);
        connection.set_timeout(PATIENCE);
        Client { connection }
    }

    /// The reply to one command, errors included.
    pub fn ask<A: AsRef<[u8]>>(&mut self, arguments: &[A]) -> Value {
        self.try_ask(arguments).unwrap_or_else(|| panic!("the connection closed before the reply"))
    }

    /// The reply to one command, or `None` if the connection closes first.
    pub fn try_ask<A: AsRef<[u8]>>(&mut self, arguments: &[A]) -> Option<Value> {
        let request: Request = arguments.iter().map(|word| word.as_ref().to_vec()).collect();
        self.connection.send(&request).ok()?;
        self.try_read()
    }

    /// The reply to a command that must succeed.
    pub fn done<A: AsRef<[u8]>>(&mut self, arguments: &[A]) -> Value {
        let reply = self.ask(arguments);
        if let Value::Error(error) = &reply {
            let words: Vec<_> = arguments.iter().map(|word| String::from_utf8_lossy(word.as_ref())).collect();
            panic!("{}: {error}", words.join(" "));
        }
        reply
    }

    /// The reply to a command that must succeed, as text; empty for a null reply.
    pub fn text<A: AsRef<[u8]>>(&mut self, arguments: &[A]) -> Option<String> {
        match self.done(arguments) {
            Value::Simple(text) | Value::Verbatim { text, .. } => Some(text),
            Value::Bulk(bytes) => Some(String::from_utf8_lossy(&bytes).into_owned()),
            Value::Null => None,
            other => panic!("expected a text, got {other:?}"),
        }
    }

    /// The reply to a command that must succeed with a number.
    pub fn integer<A: AsRef<[u8]>>(&mut self, arguments: &[A]) -> i64 {
        match self.done(arguments) {
            Value::Integer(integer) => integer,
            other => panic!("expected an integer, got {other:?}"),
        }
    }

    pub fn info(&mut self, field: &str) -> Option<String> {
        let text = self.text(&["INFO", "everything"])?;
        let line = text.lines().find(|line| line.split(':').next() == Some(field))?;
        line.split_once(':').map(|(_, value)| value.trim().to_owned())
    }

    pub fn pings(&mut self) -> bool {
        self.try_ask(&["PING"]).is_some_and(|reply| match reply {
            Value::Simple(text) => text == "PONG",
            // It is there, and wants a password.
            Value::Error(text) => text.starts_with("NOAUTH"),
            _ => false,
        })
    }

    /// Writes raw bytes. A closed connection is no error, because tests that send nonsense expect it.
    pub fn send(&mut self, bytes: &[u8]) -> bool {
        self.connection.send_encoded(bytes).is_ok()
    }

    pub fn finish_sending(&mut self) {
        let _ = self.connection.finish_sending();
    }

    pub fn read(&mut self) -> Value {
        self.try_read().unwrap_or_else(|| panic!("the connection closed before the reply"))
    }

    pub fn try_read(&mut self) -> Option<Value> {
        match self.connection.read_frame() {
            Ok(frame) => Some(decode_frame(&frame)),
            Err(error) if matches!(error.kind(), ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset) => {
                None
            }
            Err(error) => panic!("no reply: {error}"),
        }
    }

    /// Everything until the server closes the connection.
    pub fn rest(&mut self) -> Vec<u8> {
        self.connection.read_to_end().unwrap_or_else(|error| panic!("the peer does not close: {error}"))
    }
}
