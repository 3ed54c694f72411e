//! Writes at a constant rate, independent of the server's speed (an open loop). The latency of a write counts from
//! its scheduled time, so a pause of the server is charged for every write that it delayed.

use std::collections::VecDeque;
use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::sync::atomic::{AtomicBool, AtomicU8, Ordering};
use std::time::{Duration, Instant};

use bytes::{Buf, BytesMut};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use squall_resp::encode_command;

use crate::Failure;

const CONNECTIONS: usize = 10;
const TICKS_PER_SECOND: u32 = 1_000;
/// How long a server may take for the writes that it has not answered when the load ends.
const FINISH_TIME_MAX: Duration = Duration::from_secs(120);
const REPLY: &[u8] = b"+OK\r\n";

/// The phase in which a write was scheduled.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(u8)]
pub enum Phase {
    /// Not counted.
    Uncounted = 0,
    Baseline = 1,
    Snapshot = 2,
}

/// Tells the writer the current phase.
#[derive(Default)]
pub struct WriterControl {
    phase: AtomicU8,
    stopped: AtomicBool,
}

impl WriterControl {
    pub fn set_phase(&self, phase: Phase) {
        self.phase.store(phase as u8, Ordering::Relaxed);
    }

    pub fn stop(&self) {
        self.stopped.store(true, Ordering::Relaxed);
    }
}

/// The latencies of the writes of each phase.
#[derive(Default)]
pub struct Latencies {
    by_phase: [Vec<Duration>; 3],
}

impl Latencies {
    /// A share of 0.99 gives p99, 1 the maximum; zero without writes.
    pub fn quantile(&mut self, phase: Phase, share: f64) -> Duration {
        let sorted = &mut self.by_phase[phase as usize];
        sorted.sort_unstable();
        let last = sorted.len().saturating_sub(1);
        sorted.get((last as f64 * share).round() as usize).copied().unwrap_or_default()
    }
}

/// Overwrites `per_second` of the strings of `dataset` per second, until it is told to stop.
pub fn write_strings(
    port: u16,
    per_second: u32,
    keys: u64,
    control: &WriterControl,
) -> Result<Latencies, Failure> {
    write_strings_over(CONNECTIONS, port, per_second, keys, control)
}

/// The same over so many connections. The rate is a multiple of 1,000, since the writes of a millisecond are sent together.
pub fn write_strings_over(
    connection_count: usize,
    port: u16,
    per_second: u32,
    keys: u64,
    control: &WriterControl,
) -> Result<Latencies, Failure> {
    let mut connections: Vec<Connection> =
        (0..connection_count).map(|_| Connection::connect(port)).collect::<Result<_, _>>()?;
    let per_tick = (per_second / TICKS_PER_SECOND) as usize;
    let (tick, mut due) = (Duration::from_secs(1) / TICKS_PER_SECOND, Instant::now());
    let (mut latencies, mut key) = (Latencies::default(), 0u64);
    while !control.stopped.load(Ordering::Relaxed) {
        let phase = control.phase.load(Ordering::Relaxed);
        while due <= Instant::now() {
            for n in 0..per_tick {
                // A step that is coprime to the number of keys visits all of them.
                key = (key + 618_033) % keys;
                connections[n * connection_count / per_tick].enqueue(key, due, phase);
            }
            due += tick;
        }
        for connection in &mut connections {
            connection.send()?;
        }
        wait(&connections, due.saturating_duration_since(Instant::now()))?;
        for connection in &mut connections {
            connection.receive(&mut latencies)?;
        }
    }
    // The writes that are still unanswered are the slowest. Without them, an overloaded server would look better.
    for connection in &mut connections {
        connection.finish(&mut latencies)?;
    }
    Ok(latencies)
}

/// Sends SETs of so many different keys over one connection as fast as the server takes them, as `redis-cli --pipe`
/// does. Returns the time until the last reply.
pub fn mass_load(port: u16, keys: u64) -> Result<Duration, Failure> {
    let mut connection = Connection::connect(port)?;
    let due = Instant::now();
    (0..keys).for_each(|key| connection.enqueue(key, due, Phase::Uncounted as u8));
    let began = Instant::now();
    connection.finish(&mut Latencies::default())?;
    Ok(began.elapsed())
}

/// Waits for a reply or for room to send, at most for this time.
fn wait(connections: &[Connection], time: Duration) -> io::Result<()> {
    let mut descriptors: Vec<PollFd<'_>> = connections
        .iter()
        .map(|connection| PollFd::new(&connection.stream, connection.awaited_events()))
        .collect();
    let timeout = Timespec { tv_sec: 0, tv_nsec: i64::from(time.subsec_nanos()) };
    match poll(&mut descriptors, Some(&timeout)) {
        Err(rustix::io::Errno::INTR) | Ok(_) => Ok(()),
        Err(error) => Err(error.into()),
    }
}

struct Connection {
    stream: TcpStream,
    unsent: BytesMut,
    /// The scheduled time and phase of each request without a reply.
    unanswered: VecDeque<(Instant, u8)>,
    /// Received bytes of an incomplete reply.
    partial: usize,
}

impl Connection {
    fn connect(port: u16) -> io::Result<Connection> {
        let stream = TcpStream::connect(("127.0.0.1", port))?;
        stream.set_nodelay(true)?;
        stream.set_nonblocking(true)?;
        Ok(Connection { stream, unsent: BytesMut::new(), unanswered: VecDeque::new(), partial: 0 })
    }

    fn enqueue(&mut self, key: u64, due: Instant, phase: u8) {
        let (name, value) = (format!("key:{key:012}"), format!("value:{key:026}"));
        encode_command(&mut self.unsent, [&b"SET"[..], name.as_bytes(), value.as_bytes()].into_iter());
        self.unanswered.push_back((due, phase));
    }

    fn awaited_events(&self) -> PollFlags {
        if self.unsent.is_empty() { PollFlags::IN } else { PollFlags::IN | PollFlags::OUT }
    }

    /// Sends the remaining requests, and waits for all replies.
    fn finish(&mut self, latencies: &mut Latencies) -> Result<(), Failure> {
        let deadline = Instant::now() + FINISH_TIME_MAX;
        while !self.unanswered.is_empty() {
            if Instant::now() > deadline {
                return Err(format!(
                    "{} writes had no reply after {FINISH_TIME_MAX:?}",
                    self.unanswered.len()
                )
                .into());
            }
            self.send()?;
            wait(std::slice::from_ref(self), Duration::from_millis(100))?;
            self.receive(latencies)?;
        }
        Ok(())
    }

    fn send(&mut self) -> Result<(), Failure> {
        while !self.unsent.is_empty() {
            match self.stream.write(&self.unsent) {
                Ok(count) => self.unsent.advance(count),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => break,
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }

    fn receive(&mut self, latencies: &mut Latencies) -> Result<(), Failure> {
        let mut bytes = [0; 16 * 1024];
        let count = match self.stream.read(&mut bytes) {
            Ok(0) => return Err("the server closed the connection".into()),
            Ok(count) => count,
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(()),
            Err(error) => return Err(error.into()),
        };
        let output = &bytes[..count];
        let expected = REPLY.iter().cycle().skip(self.partial);
        if !output.iter().zip(expected).all(|(byte, expected)| byte == expected) {
            return Err(format!("SET was answered with {}", String::from_utf8_lossy(output)).into());
        }
        let (now, whole) = (Instant::now(), (self.partial + count) / REPLY.len());
        self.partial = (self.partial + count) % REPLY.len();
        for (due, phase) in self.unanswered.drain(..whole) {
            latencies.by_phase[usize::from(phase)].push(now.saturating_duration_since(due));
        }
        Ok(())
    }
}
