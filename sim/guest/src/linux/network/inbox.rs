//! The datagrams that a UDP socket has received. The guest's end of the pair holds a copy of the first, so that the kernel
//! can poll, measure and read it.

use std::collections::VecDeque;
use std::net::SocketAddrV4;
use std::os::fd::OwnedFd;

use rustix::io::Errno;
use squall_sim::Datagram;

use super::{Socket, State, take_token};

/// Linux's `rmem_default`, and about what it counts for a datagram besides the payload.
const BYTES_MAX: usize = 212_992;
const OVERHEAD_BYTES: usize = 832;

#[derive(Default)]
pub(in crate::linux) struct Inbox {
    queue: VecDeque<(SocketAddrV4, Vec<u8>)>,
    bytes: usize,
}

impl Socket {
    pub(in crate::linux) fn is_datagram(&self) -> bool {
        matches!(self.state, State::Datagram(_))
    }

    pub(super) fn queue_datagram(&mut self, datagram: Datagram) {
        let State::Datagram(inbox) = &mut self.state else { return };
        let is_first = inbox.queue.is_empty() && self.error.is_none();
        match datagram.payload {
            Some(_) if inbox.bytes >= BYTES_MAX => {}
            Some(bytes) => {
                inbox.bytes += bytes.len() + OVERHEAD_BYTES;
                inbox.queue.push_back((datagram.from, bytes));
            }
            None => self.error = Some(Errno::CONNREFUSED),
        }
        if is_first {
            self.show_first();
        }
    }

    /// An error makes the socket readable, too.
    fn show_first(&self) {
        let State::Datagram(inbox) = &self.state else { return };
        if let Some(bytes) = inbox.queue.front().map(|(_, bytes)| &bytes[..]).or(self.error.map(|_| &[][..]))
        {
            self.deliver(bytes);
        }
    }

    pub(in crate::linux) fn first_sender(&self) -> Option<SocketAddrV4> {
        let State::Datagram(inbox) = &self.state else { return None };
        inbox.queue.front().map(|(sender, _)| *sender)
    }

    /// `theirs` is the guest's end.
    pub(in crate::linux) fn drop_first(&mut self, theirs: &OwnedFd) {
        let State::Datagram(inbox) = &mut self.state else { return };
        inbox.bytes -= inbox.queue.pop_front().map_or(0, |(_, bytes)| bytes.len() + OVERHEAD_BYTES);
        take_token(theirs);
        self.show_first();
    }

    /// Reports the pending error of any kind of socket, once.
    pub(in crate::linux) fn take_error(&mut self, theirs: &OwnedFd) -> Result<(), Errno> {
        let Some(error) = self.error.take() else { return Ok(()) };
        if self.is_datagram() {
            take_token(theirs);
            self.show_first();
        }
        Err(error)
    }
}
