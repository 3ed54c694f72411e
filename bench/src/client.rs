//! A blocking client, which fills the servers and reads their INFO.

use std::net::TcpStream;
use std::time::{Duration, Instant};

use bytes::BytesMut;
use squall_resp::{Value, encode_command};
use squall_testkit::{Connection, decode_frame};

use crate::Failure;
use crate::interrupt::Interrupt;

/// The maximum time for a reply; SAVE of the largest dataset takes the longest.
const REPLY_TIME_MAX: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// Requests that are sent before their replies are read.
const REQUESTS_PER_BATCH: usize = 1_000;

pub struct Client {
    connection: Connection,
}

impl Client {
    pub fn connect(port: u16) -> Result<Client, Failure> {
        let mut connection = Connection::over_tcp(TcpStream::connect(("127.0.0.1", port))?);
        connection.set_timeout(REPLY_TIME_MAX);
        Ok(Client { connection })
    }

    /// Sends a request; an error reply is an error.
    pub fn call(&mut self, words: &[&str]) -> Result<Value, Failure> {
        let request: Vec<Vec<u8>> = words.iter().map(|word| word.as_bytes().to_vec()).collect();
        self.connection.send(&request)?;
        self.reply().map_err(|error| format!("{}: {error}", words.join(" ")).into())
    }

    /// Sends many requests, all of which must succeed.
    pub fn call_all(
        &mut self,
        requests: impl Iterator<Item = Vec<String>>,
        interrupt: &Interrupt,
    ) -> Result<(), Failure> {
        let mut requests = requests.peekable();
        while requests.peek().is_some() {
            let batch: Vec<_> = requests.by_ref().take(REQUESTS_PER_BATCH).collect();
            self.exchange(&batch, interrupt)?;
        }
        Ok(())
    }

    /// Sends many requests, and returns their replies. An error reply is an error.
    pub fn exchange(
        &mut self,
        requests: &[Vec<impl AsRef<[u8]>>],
        interrupt: &Interrupt,
    ) -> Result<Vec<Value>, Failure> {
        self.pipeline(requests, interrupt)?.into_iter().map(unless_error).collect()
    }

    /// Sends many requests, and returns their replies, errors included.
    pub fn pipeline(
        &mut self,
        requests: &[Vec<impl AsRef<[u8]>>],
        interrupt: &Interrupt,
    ) -> Result<Vec<Value>, Failure> {
        let mut replies = Vec::with_capacity(requests.len());
        for batch in requests.chunks(REQUESTS_PER_BATCH) {
            interrupt.check()?;
            let mut bytes = BytesMut::new();
            batch.iter().for_each(|words| encode_command(&mut bytes, words.iter().map(AsRef::as_ref)));
            self.connection.send_encoded(&bytes)?;
            for _ in batch {
                replies.push(decode_frame(&self.connection.read_frame()?));
            }
        }
        Ok(replies)
    }

    /// Sends a request each millisecond until `is_over`, and returns the 99th percentile of their latency. A request that is
    /// late counts from the time at which it was due.
    pub fn p99_ms_of(&mut self, words: &[&str], is_over: impl Fn() -> bool) -> Result<f64, Failure> {
        const INTERVAL: Duration = Duration::from_millis(1);
        let mut waits = Vec::new();
        while waits.is_empty() || !is_over() {
            std::thread::sleep(INTERVAL);
            let began = Instant::now();
            self.call(words)?;
            waits.extend(std::iter::successors(Some(began.elapsed()), |wait| wait.checked_sub(INTERVAL)));
        }
        waits.sort();
        Ok(waits[waits.len() * 99 / 100].as_secs_f64() * 1e3)
    }

    /// Returns a field of INFO.
    pub fn info(&mut self, section: &str, field: &str) -> Result<String, Failure> {
        let text = match self.call(&["INFO", section])? {
            Value::Bulk(text) => String::from_utf8_lossy(&text).into_owned(),
            other => return Err(format!("INFO was answered with {other:?}").into()),
        };
        let value = text.lines().find_map(|line| line.strip_prefix(field)?.strip_prefix(':'));
        value.map(str::to_owned).ok_or_else(|| format!("INFO {section} has no field {field}").into())
    }

    /// Waits until a field of INFO has this value.
    pub fn await_info(
        &mut self,
        section: &str,
        field: &str,
        value: &str,
        interrupt: &Interrupt,
    ) -> Result<(), Failure> {
        let deadline = Instant::now() + REPLY_TIME_MAX;
        while self.info(section, field)? != value {
            if Instant::now() > deadline {
                return Err(format!("{field} did not become {value} in time").into());
            }
            interrupt.sleep(POLL_INTERVAL)?;
        }
        Ok(())
    }

    fn reply(&mut self) -> Result<Value, Failure> {
        unless_error(decode_frame(&self.connection.read_frame()?))
    }
}

fn unless_error(reply: Value) -> Result<Value, Failure> {
    match reply {
        Value::Error(text) => Err(text.into()),
        reply => Ok(reply),
    }
}
