//! A closed-loop load on one server, and the CPU time that it costs the server. Each connection sends a batch of
//! requests, and the next batch after all replies.
//!
//! The load generator must be cheaper than the server, so that the server is always busy. A server that waits for its
//! load sleeps between batches, and the cost of waking up would count as that of the requests.

mod readiness;
mod replies;
mod requests;

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use crate::Failure;
use crate::interrupt::Interrupt;
use crate::launch::Server;
use crate::process;
use crate::tls::Tls;
use readiness::Readiness;
use replies::ReplyCounter;
use requests::Batch;

const READ_BYTES: usize = 64 * 1024;

/// The requests of a load.
pub struct Load<'a> {
    /// `__rand_int__` in a word stands for twelve digits: a random number below a million for each request.
    /// `__rand_few__` is one below a hundred.
    pub command: &'a [&'a str],
    /// Requests in a batch.
    pub pipeline: u32,
    pub clients: u32,
    pub requests: u64,
    /// Over TLS instead of plain TCP.
    pub tls: Option<&'a Tls>,
}

/// The same in another protocol, with replies that all have the same length.
pub struct TextLoad<'a> {
    pub request: &'a str,
    pub reply_bytes: usize,
    pub pipeline: u32,
    pub clients: u32,
    pub requests: u64,
}

/// The result of a load. Latencies are those of whole batches.
#[derive(Clone, Copy)]
pub struct LoadResult {
    pub requests_per_second: f64,
    pub p50_ms: f64,
    pub p99_ms: f64,
    pub cpu_us_per_request: f64,
    /// The part of it on the thread that executes commands.
    pub command_us_per_request: f64,
    /// The part of it outside the kernel.
    pub user_us_per_request: f64,
}

pub fn run(load: &Load<'_>, server: &Server, interrupt: &Interrupt) -> Result<LoadResult, Failure> {
    run_confirmed(load, None, server, interrupt)
}

/// The same with a further command, such as WAIT, behind each batch. It does not count as a request.
pub fn run_confirmed(
    load: &Load<'_>,
    confirmation: Option<&[&str]>,
    server: &Server,
    interrupt: &Interrupt,
) -> Result<LoadResult, Failure> {
    let mut batch = Batch::new(load.command, load.pipeline as usize);
    if let Some(command) = confirmation {
        batch.append(command);
    }
    measure(Run::prepare(load, server.port(), batch, None)?, server.pid(), interrupt)
}

pub fn run_text(
    load: &TextLoad<'_>,
    pid: u32,
    port: u16,
    interrupt: &Interrupt,
) -> Result<LoadResult, Failure> {
    let TextLoad { request, reply_bytes, pipeline, clients, requests } = *load;
    let load = Load { command: &[], pipeline, clients, requests, tls: None };
    measure(
        Run::prepare(&load, port, Batch::of_text(request, pipeline as usize), Some(reply_bytes))?,
        pid,
        interrupt,
    )
}

fn measure(mut run: Run, pid: u32, interrupt: &Interrupt) -> Result<LoadResult, Failure> {
    let thread_before = process::command_thread_time(pid)?;
    let (before, began) = (process::cpu_time(pid)?, Instant::now());
    run.run(interrupt)?;
    let (after, took) = (process::cpu_time(pid)?, began.elapsed());
    let thread_after = process::command_thread_time(pid)?;
    let requests = (run.latencies.len() * run.batch.requests()) as f64;
    let us_per_request =
        |now: Duration, then: Duration| now.saturating_sub(then).as_secs_f64() * 1e6 / requests;
    run.latencies.sort_unstable();
    let quantile = |share: f64| {
        let index = ((run.latencies.len() - 1) as f64 * share).round() as usize;
        run.latencies[index].as_secs_f64() * 1e3
    };
    Ok(LoadResult {
        requests_per_second: requests / took.as_secs_f64(),
        p50_ms: quantile(0.5),
        p99_ms: quantile(0.99),
        cpu_us_per_request: us_per_request(after.total, before.total),
        command_us_per_request: us_per_request(thread_after, thread_before),
        user_us_per_request: us_per_request(after.user, before.user),
    })
}

/// A running load.
struct Run {
    clients: Vec<Client>,
    /// Reports the clients with new replies.
    readiness: Readiness,
    batch: Batch,
    /// Batches that have not been sent yet.
    unsent: u64,
    /// The latencies of answered batches.
    latencies: Vec<Duration>,
}

/// A connection: TCP, or TLS.
trait Stream: Read + Write {}

impl<T: Read + Write> Stream for T {}

struct Client {
    stream: Box<dyn Stream>,
    replies: ReplyCounter,
    /// Requests of the last batch without a reply.
    unanswered: usize,
    sent_at: Instant,
}

impl Run {
    fn prepare(load: &Load<'_>, port: u16, batch: Batch, reply_bytes: Option<usize>) -> Result<Run, Failure> {
        let batches = load.requests.div_ceil(u64::from(load.pipeline));
        let port = load.tls.map_or(port, Tls::port);
        let readiness = Readiness::new()?;
        let mut clients = Vec::new();
        for number in 0..u64::from(load.clients).min(batches) {
            let socket = TcpStream::connect(("127.0.0.1", port))?;
            socket.set_nodelay(true)?;
            readiness.watch(&socket, number)?;
            let stream: Box<dyn Stream> = match load.tls {
                Some(tls) => Box::new(tls.connect(socket)?),
                None => Box::new(socket),
            };
            let replies = ReplyCounter::new(reply_bytes);
            clients.push(Client { stream, replies, unanswered: 0, sent_at: Instant::now() });
        }
        Ok(Run {
            clients,
            readiness,
            batch,
            unsent: batches,
            latencies: Vec::with_capacity(batches as usize),
        })
    }

    /// Runs until every batch has been answered.
    fn run(&mut self, interrupt: &Interrupt) -> Result<(), Failure> {
        for client in &mut self.clients {
            client.send(&mut self.batch)?;
        }
        self.unsent -= self.clients.len() as u64;
        let (mut busy, mut bytes) = (self.clients.len(), vec![0; READ_BYTES]);
        while busy > 0 {
            interrupt.check()?;
            for number in self.readiness.wait()? {
                let client = &mut self.clients[number];
                if !client.receive(&mut bytes)? {
                    continue;
                }
                self.latencies.push(client.sent_at.elapsed());
                match self.unsent.checked_sub(1) {
                    Some(left) => {
                        self.unsent = left;
                        client.send(&mut self.batch)?;
                    }
                    None => busy -= 1,
                }
            }
        }
        Ok(())
    }
}

impl Client {
    fn send(&mut self, batch: &mut Batch) -> Result<(), Failure> {
        (self.unanswered, self.sent_at) = (batch.replies(), Instant::now());
        Ok(self.stream.write_all(batch.draw())?)
    }

    /// Reads new replies; returns whether the batch has been answered.
    fn receive(&mut self, bytes: &mut [u8]) -> Result<bool, Failure> {
        let count = self.stream.read(bytes)?;
        if count == 0 {
            return Err("the server closed a connection".into());
        }
        let replies = self.replies.count(&bytes[..count])?;
        self.unanswered = self.unanswered.checked_sub(replies).ok_or("more replies than requests")?;
        Ok(self.unanswered == 0)
    }
}
