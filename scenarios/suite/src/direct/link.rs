//! A real connection, joined to a simulated one. Bytes, the end of either direction and resets pass from each to the other.

use std::io::{ErrorKind, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::pin::{Pin, pin};
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::{Buf, BytesMut};
use rustix::event::{PollFd, PollFlags};
use rustix::net::sockopt::set_socket_linger;
use squall_sim::SimStream;
use tokio::io::{AsyncReadExt, AsyncWrite};

const READ_BYTES: usize = 16 << 10;
/// A sender has to wait while this much of its data has not been passed on.
const BUFFER_BYTES_MAX: usize = 1 << 20;

pub(super) struct Link {
    real: TcpStream,
    simulated: SimStream,
    /// Towards the world, and towards the process.
    inward: Direction,
    outward: Direction,
    is_reset: bool,
}

#[derive(Default)]
struct Direction {
    bytes: BytesMut,
    sender_has_closed: bool,
    receiver_knows_end: bool,
}

impl Direction {
    fn takes_more(&self) -> bool {
        !self.sender_has_closed && self.bytes.len() < BUFFER_BYTES_MAX
    }

    /// Returns true once, when the sender has closed and all its bytes have been passed on.
    fn take_end(&mut self) -> bool {
        self.sender_has_closed
            && self.bytes.is_empty()
            && !std::mem::replace(&mut self.receiver_knows_end, true)
    }
}

impl Link {
    /// `real` must not block.
    pub(super) fn new(real: TcpStream, simulated: SimStream) -> Link {
        Link { real, simulated, inward: Direction::default(), outward: Direction::default(), is_reset: false }
    }

    /// The events of the real socket that are worth waking up for.
    pub(super) fn interest(&self) -> Option<PollFd<'_>> {
        let mut flags = PollFlags::empty();
        flags.set(PollFlags::IN, self.inward.takes_more());
        flags.set(PollFlags::OUT, !self.outward.bytes.is_empty());
        (!flags.is_empty()).then(|| PollFd::new(&self.real, flags))
    }

    /// Returns whether the process has sent anything, or has closed the connection.
    pub(super) fn read_from_process(&mut self) -> bool {
        let mut has_news = false;
        let mut chunk = [0; READ_BYTES];
        while self.inward.takes_more() {
            match self.real.read(&mut chunk) {
                Ok(len @ 1..) => self.inward.bytes.extend_from_slice(&chunk[..len]),
                Err(error) if is_transient(&error) => break,
                Ok(0) | Err(_) => self.inward.sender_has_closed = true,
            }
            has_news = true;
        }
        has_news
    }

    /// Returns whether the world has something new for the process.
    pub(super) fn exchange_with_world(&mut self, context: &mut Context<'_>) -> bool {
        while !self.inward.bytes.is_empty() {
            match Pin::new(&mut self.simulated).poll_write(context, &self.inward.bytes) {
                Poll::Ready(Ok(len)) => self.inward.bytes.advance(len),
                Poll::Ready(Err(_)) => {
                    self.inward.bytes.clear();
                    self.is_reset = true;
                }
                Poll::Pending => break,
            }
        }
        if self.inward.take_end() {
            let _ = Pin::new(&mut self.simulated).poll_shutdown(context);
        }
        let mut has_news = self.is_reset;
        while self.outward.takes_more() && !self.is_reset {
            self.outward.bytes.reserve(READ_BYTES);
            let read = pin!(self.simulated.read_buf(&mut self.outward.bytes)).poll(context);
            match read {
                Poll::Ready(Ok(len)) => self.outward.sender_has_closed = len == 0,
                Poll::Ready(Err(_)) => self.is_reset = true,
                Poll::Pending => break,
            }
            has_news = true;
        }
        has_news
    }

    /// Returns whether the link is still needed.
    pub(super) fn write_to_process(&mut self) -> bool {
        while !self.outward.bytes.is_empty() {
            match self.real.write(&self.outward.bytes) {
                Ok(len) => self.outward.bytes.advance(len),
                Err(error) if is_transient(&error) => break,
                Err(_) => return false,
            }
        }
        // These calls fail only if the process has reset the connection itself.
        if self.is_reset {
            // Closing with a linger time of zero sends a reset, so the client sees the same fault as in the simulator.
            let _ = set_socket_linger(&self.real, Some(Duration::ZERO));
            return false;
        }
        if self.outward.take_end() {
            let _ = self.real.shutdown(Shutdown::Write);
        }
        !(self.inward.receiver_knows_end && self.outward.receiver_knows_end)
    }
}

pub(super) fn is_transient(error: &std::io::Error) -> bool {
    matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted)
}
