//! One direction of a connection through a proxy. Data from the source gets an arrival time from the simulator's
//! model of paths (latency, bandwidth, loss, cuts), waits in a queue that is limited by the path's window, and is
//! then written to the target.
//!
//! The proxy ends TCP on both sides, so it imitates the sender's kernel: lost data is retransmitted after 200 ms,
//! then with exponential backoff, and unacknowledged data occupies the window.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::io;
use std::net::Shutdown;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use socket2::SockRef;
use squall_analysis::traffic::connection_log::ConnectionLog;
use squall_clock::{Mono, Nanos};
use squall_sim::{ConnectionId, MachineId, Message, Testbed};
use tokio::net::TcpStream;
use tokio::sync::Notify;

use super::world::RealWorld;

/// The delay of the first retransmission; each further delay is twice the one before.
const RETRANSMIT_FIRST: Nanos = Nanos::from_millis(200);
const RETRANSMIT_INTERVAL_MAX: Nanos = Nanos::from_secs(120);
/// The sender gives up after this many retransmissions, as with Linux's `tcp_retries2`.
const RETRANSMIT_ATTEMPTS_MAX: u32 = 15;
const SEGMENT_BYTES_MAX: usize = 16 << 10;

/// One direction of a connection.
pub(super) struct Pipe {
    pub(super) id: ConnectionId,
    pub(super) from: MachineId,
    pub(super) to: MachineId,
    source: Rc<TcpStream>,
    target: Rc<TcpStream>,
    queue: RefCell<VecDeque<Segment>>,
    /// Bytes in the queue, and delivered bytes whose acknowledgement could not pass.
    outstanding: Cell<usize>,
    unacknowledged: Cell<usize>,
    /// All data is silently dropped.
    pub(super) blackholed: Cell<bool>,
    /// The target has lost power since, so data that arrives there causes a reset.
    pub(super) forgotten: Cell<bool>,
    arrived: Notify,
    window_freed: Notify,
    tap: Option<Tap>,
}

/// Reads along on a connection of the user's program.
pub(super) enum Tap {
    Requests(Rc<ConnectionLog>),
    Replies(Rc<ConnectionLog>),
}

struct Segment {
    sent: Mono,
    /// `None` if the segment was lost.
    arrives: Option<Mono>,
    content: Content,
}

enum Content {
    Bytes(Bytes),
    /// The end of the stream.
    Finished,
    /// The sender's kernel has reset the connection.
    Reset,
}

/// How a direction ended.
pub(super) enum PipeEnd {
    Finished,
    Broken,
}

impl Pipe {
    pub(super) fn new(
        id: ConnectionId,
        (from, source): (MachineId, &Rc<TcpStream>),
        (to, target): (MachineId, &Rc<TcpStream>),
        tap: Option<Tap>,
    ) -> Rc<Pipe> {
        Rc::new(Pipe {
            id,
            from,
            to,
            source: Rc::clone(source),
            target: Rc::clone(target),
            queue: RefCell::default(),
            outstanding: Cell::new(0),
            unacknowledged: Cell::new(0),
            blackholed: Cell::new(false),
            forgotten: Cell::new(false),
            arrived: Notify::new(),
            window_freed: Notify::new(),
            tap,
        })
    }

    /// Reads from the source into the queue, as far as the window allows, until the stream ends.
    pub(super) async fn read_source(self: Rc<Self>, world: RealWorld) {
        let mut buffer = vec![0; SEGMENT_BYTES_MAX];
        loop {
            while self.outstanding.get() >= world.window(self.from, self.to) {
                self.window_freed.notified().await;
            }
            let content = match read(&self.source, &mut buffer).await {
                Ok(0) => Content::Finished,
                Ok(len) => Content::Bytes(Bytes::copy_from_slice(&buffer[..len])),
                Err(_) => Content::Reset,
            };
            let is_last = !matches!(content, Content::Bytes(_));
            let (sent, len) = (world.now(), content.len());
            let arrives = world.arrival_time(sent, self.from, self.to, len);
            if let (Some(Tap::Requests(log)), Content::Bytes(bytes)) = (&self.tap, &content) {
                log.sent(sent, bytes);
            }
            self.outstanding.set(self.outstanding.get() + len);
            self.queue.borrow_mut().push_back(Segment { sent, arrives, content });
            self.arrived.notify_one();
            if is_last {
                return;
            }
        }
    }

    /// Writes data to the target when it arrives, until the stream ends.
    pub(super) async fn write_target(self: Rc<Self>, world: RealWorld) -> PipeEnd {
        let mut recovering = false;
        loop {
            let segment = self.next_segment().await;
            match self.await_arrival(&world, &segment, recovering).await {
                Some(attempts) => recovering = attempts > 0,
                None => return PipeEnd::Broken,
            }
            match &segment.content {
                Content::Finished => {
                    let _ = SockRef::from(&*self.target).shutdown(Shutdown::Write);
                    return PipeEnd::Finished;
                }
                Content::Reset => return PipeEnd::Broken,
                Content::Bytes(bytes) => {
                    if self.deliver(&world, bytes).await.is_err() {
                        return PipeEnd::Broken;
                    }
                    if let Some(Tap::Replies(log)) = &self.tap {
                        log.answered(world.now(), bytes);
                    }
                    world.record_message(Message {
                        from: self.from,
                        to: self.to,
                        connection: self.id,
                        sent: segment.sent,
                        received: world.now(),
                        bytes: bytes.len() as u32,
                    });
                    self.acknowledge(&world, bytes.len());
                }
            }
        }
    }

    async fn next_segment(&self) -> Segment {
        loop {
            if let Some(segment) = self.queue.borrow_mut().pop_front() {
                return segment;
            }
            self.arrived.notified().await;
        }
    }

    /// Waits until the segment arrives, and retransmits it if necessary. Returns the number of retransmissions;
    /// `None` if the sender gives up, or the target does not know the connection any more.
    async fn await_arrival(&self, world: &RealWorld, segment: &Segment, recovering: bool) -> Option<u32> {
        let (mut arrives, len) = (segment.arrives, segment.content.len());
        // Segments lost behind this one are retransmitted together with it.
        if arrives.is_none() && recovering {
            arrives = world.arrival_time(world.now(), self.from, self.to, len);
        }
        let mut wait = RETRANSMIT_FIRST;
        let mut next_retransmission = segment.sent + wait;
        for attempt in 0..RETRANSMIT_ATTEMPTS_MAX {
            if let Some(arrives) = arrives {
                world.sleep_until(arrives).await;
                if !self.blackholed.get() && world.is_reachable(self.from, self.to) {
                    return (!self.forgotten.get()).then_some(attempt);
                }
            }
            world.sleep_until(next_retransmission).await;
            wait = Nanos(wait.0 * 2).min(RETRANSMIT_INTERVAL_MAX);
            next_retransmission = world.now() + wait;
            arrives = match self.blackholed.get() {
                true => None,
                false => world.arrival_time(world.now(), self.from, self.to, len),
            };
        }
        None
    }

    /// Writes in small pieces if the path's settings ask for short writes.
    async fn deliver(&self, world: &RealWorld, bytes: &Bytes) -> io::Result<()> {
        let mut left = &bytes[..];
        while !left.is_empty() {
            let piece = world.transfer_len(self.from, self.to, left.len());
            write(&self.target, &left[..piece]).await?;
            left = &left[piece..];
            if !left.is_empty() {
                tokio::task::yield_now().await;
            }
        }
        Ok(())
    }

    /// Frees the window, if the acknowledgement can pass.
    fn acknowledge(&self, world: &RealWorld, len: usize) {
        self.unacknowledged.set(self.unacknowledged.get() + len);
        if world.is_reachable(self.to, self.from) {
            let freed = self.unacknowledged.take();
            self.outstanding.set(self.outstanding.get() - freed);
            self.window_freed.notify_one();
        }
    }

    /// Repeats an acknowledgement that could not pass.
    pub(super) fn retry_acknowledgement(&self, world: &RealWorld) {
        self.acknowledge(world, 0);
    }
}

impl Content {
    fn len(&self) -> usize {
        match self {
            Content::Bytes(bytes) => bytes.len(),
            Content::Finished | Content::Reset => 0,
        }
    }
}

/// Makes closing the stream send a reset.
pub(super) fn close_by_reset(stream: &TcpStream) {
    let _ = SockRef::from(stream).set_linger(Some(Duration::ZERO));
}

async fn read(stream: &TcpStream, buffer: &mut [u8]) -> io::Result<usize> {
    loop {
        stream.readable().await?;
        match stream.try_read(buffer) {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
            outcome => return outcome,
        }
    }
}

async fn write(stream: &TcpStream, mut data: &[u8]) -> io::Result<()> {
    while !data.is_empty() {
        stream.writable().await?;
        match stream.try_write(data) {
            Ok(written) => data = &data[written..],
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}
