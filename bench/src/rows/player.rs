//! Plays the set-up and the cases of a block on one server.

use std::error::Error;
use std::fmt;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use squall_resp::Value;
use squall_testkit::decode_frame;

use super::format::{Case, Step, StepKind};
use super::replies::ReplyScanner;
use super::template::{Source, Template};
use crate::Failure;
use crate::interrupt::Interrupt;
use crate::launch::Server;
use crate::process::ThreadTimes;

const WAIT_MAX: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(10);
const READ_BYTES: usize = 256 * 1024;
/// The limits of a pipeline: its requests, the bytes of its requests and replies, and the server's time for it.
const BATCH_REQUESTS: usize = 200;
const BATCH_BYTES: usize = 256 * 1024;
const BATCH_TIME: Duration = Duration::from_millis(10);
/// The time of the first pass includes what the server still does for the set-up, so the fastest of these counts.
const PROBES: usize = 3;

/// A server has answered with an error or an unexpected null. Its connection can still be used.
#[derive(Debug)]
pub struct Refusal(String);

impl fmt::Display for Refusal {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.0)
    }
}

impl Error for Refusal {}

/// A server with the connections of one block.
pub struct Player {
    server: Server,
    replicas: Vec<Server>,
    stream: TcpStream,
    size: usize,
    source: Source,
    /// Connections whose messages are read and dropped after each batch.
    listeners: Vec<TcpStream>,
    idle: Vec<TcpStream>,
    output: Vec<u8>,
    input: Vec<u8>,
}

impl Player {
    pub fn new(server: Server, replicas: Vec<Server>, size: usize) -> Result<Player, Failure> {
        let stream = server.connect()?;
        stream.set_read_timeout(Some(WAIT_MAX))?;
        stream.set_write_timeout(Some(WAIT_MAX))?;
        let (source, input) = (Source::new(size), vec![0; READ_BYTES]);
        Ok(Player {
            server,
            replicas,
            stream,
            size,
            source,
            listeners: Vec::new(),
            idle: Vec::new(),
            output: Vec::new(),
            input,
        })
    }

    /// Plays a step of the set-up, whose requests are `template`.
    pub fn prepare(
        &mut self,
        step: &Step,
        template: &Template,
        interrupt: &Interrupt,
    ) -> Result<(), Failure> {
        let size = self.size;
        let count = || if step.argument == "<n>" { Ok(size) } else { step.argument.parse::<usize>() };
        let first_unused = std::mem::take(&mut self.source.serial).max(size);
        match step.kind {
            StepKind::Fill => {
                let count = count()?;
                for first in (0..count).step_by(BATCH_REQUESTS) {
                    interrupt.check()?;
                    self.exchange(template, BATCH_REQUESTS.min(count - first), true, |_| ())?;
                }
            }
            StepKind::Let => {
                let reply = self.call(template)?;
                self.remember(step.argument.clone(), reply);
            }
            StepKind::Until => {
                let deadline = Instant::now() + WAIT_MAX;
                while !words_of(&self.call(template)?).contains(&step.argument) {
                    if Instant::now() > deadline {
                        return Err(format!("no reply has had {} in time", step.argument).into());
                    }
                    interrupt.sleep(POLL_INTERVAL)?;
                }
            }
            StepKind::Idle | StepKind::Listeners => {
                for _ in 0..count()? {
                    let other = self.connect_other(template)?;
                    if matches!(step.kind, StepKind::Idle) {
                        self.idle.push(other)
                    } else {
                        self.listeners.push(other)
                    }
                }
            }
        }
        self.source.serial = self.source.serial.max(first_unused);
        Ok(())
    }

    /// Plays a few passes, which also warm the server up. Returns how many passes fit into a pipeline.
    ///
    /// The servers have drawn different amounts of random numbers for earlier cases. `seed` gives them the same again.
    pub fn probe(&mut self, case: &Case, template: &Template, seed: u64) -> Result<usize, Failure> {
        self.source.reseed(seed);
        let (mut reply_bytes, mut time) = (0, Duration::MAX);
        for _ in 0..PROBES {
            let before = ThreadTimes::at_rest(self.server.pid())?;
            reply_bytes = 0;
            self.exchange(template, 1, case.may_be_null, |bytes| reply_bytes += bytes.len())?;
            time = time.min(ThreadTimes::at_rest(self.server.pid())?.since(&before));
        }
        let by_time = BATCH_TIME.div_duration_f64(time) as usize;
        let by_bytes = BATCH_BYTES / (self.output.len() + reply_bytes);
        let passes = (BATCH_REQUESTS / template.requests()).min(by_bytes).min(by_time);
        Ok(if case.is_unpipelined { 1 } else { passes.max(1) })
    }

    /// Sends pipelines of `passes` until `duration` is over, and returns the CPU time of the server and its
    /// replicas for a request, in µs.
    pub fn time(
        &mut self,
        case: &Case,
        template: &Template,
        passes: usize,
        duration: Duration,
    ) -> Result<f64, Failure> {
        let before = self.times_at_rest()?;
        let (began, mut requests) = (Instant::now(), 0);
        while requests == 0 || began.elapsed() < duration {
            self.exchange(template, passes, case.may_be_null, |_| ())?;
            requests += passes * template.requests();
        }
        let after = self.times_at_rest()?;
        let time: Duration = after.iter().zip(&before).map(|(after, before)| after.since(before)).sum();
        Ok(time.as_secs_f64() * 1e6 / requests as f64)
    }

    /// The accounts of the server and its replicas, once those have applied all writes.
    fn times_at_rest(&mut self) -> Result<Vec<ThreadTimes>, Failure> {
        if !self.replicas.is_empty() {
            // PUBLISH is replicated, but WAIT covers it only if a write follows.
            let requests = format!("SET last-write 1 ; WAIT {} 0", self.replicas.len());
            self.exchange(&Template::new(&requests, self.size)?, 1, false, |_| ())?;
        }
        let servers = std::iter::once(&self.server).chain(&self.replicas);
        servers.map(|server| ThreadTimes::at_rest(server.pid())).collect()
    }

    /// Sends one pipeline and checks its replies, whose bytes are shown to `see`.
    fn exchange(
        &mut self,
        template: &Template,
        passes: usize,
        may_be_null: bool,
        mut see: impl FnMut(&[u8]),
    ) -> Result<(), Failure> {
        self.output.clear();
        (0..passes).try_for_each(|_| template.encode(&mut self.source, &mut self.output))?;
        self.stream.write_all(&self.output)?;
        let mut scanner = ReplyScanner::new(passes * template.requests(), may_be_null);
        let mut kept = 0;
        while !scanner.is_done() {
            let read = self.stream.read(&mut self.input[kept..])?;
            if read == 0 {
                return Err("the server has closed the connection".into());
            }
            let used = scanner.scan(&self.input[..kept + read])?;
            see(&self.input[..used]);
            self.input.copy_within(used..kept + read, 0);
            kept = kept + read - used;
        }
        for listener in &mut self.listeners {
            while listener.read(&mut self.input).is_ok_and(|read| read == READ_BYTES) {}
        }
        scanner.fault.map_or(Ok(()), |fault| Err(Refusal(fault).into()))
    }

    /// The reply to the first request of one pass.
    fn call(&mut self, template: &Template) -> Result<Value, Failure> {
        let mut frame = Vec::new();
        self.exchange(template, 1, false, |bytes| frame.extend_from_slice(bytes))?;
        Ok(decode_frame(&frame))
    }

    /// Opens a further connection, which plays one pass and from then on never blocks.
    fn connect_other(&mut self, template: &Template) -> Result<TcpStream, Failure> {
        let own = std::mem::replace(&mut self.stream, self.server.connect()?);
        let played = self.call(template);
        let other = std::mem::replace(&mut self.stream, own);
        other.set_nonblocking(true)?;
        played.map(|_| other)
    }

    /// Makes a reply a variable. The elements of an array become `NAME.0`, `NAME.1` and so on.
    fn remember(&mut self, name: String, reply: Value) {
        match reply {
            Value::Array(elements) => {
                for (index, element) in elements.into_iter().enumerate() {
                    self.remember(format!("{name}.{index}"), element);
                }
            }
            Value::Bulk(bytes) => _ = self.source.variables.insert(name, bytes.to_vec()),
            other => _ = self.source.variables.insert(name, words_of(&other).into_bytes()),
        }
    }
}

/// A reply as text, with commas between the elements of an array.
fn words_of(reply: &Value) -> String {
    match reply {
        Value::Array(elements) => elements.iter().map(words_of).collect::<Vec<_>>().join(","),
        Value::Bulk(bytes) => String::from_utf8_lossy(bytes).into_owned(),
        Value::Simple(text) => text.clone(),
        Value::Integer(number) => number.to_string(),
        other => format!("{other:?}"),
    }
}
