//! UDP. A datagram for the machine itself arrives within the call that sends it, as on Linux.

use std::net::{Ipv4Addr, SocketAddrV4};
use std::os::fd::OwnedFd;

use rustix::event::PollFlags;
use rustix::io::Errno;
use squall_sim::Datagram;

use super::descriptors::Buffer;
use super::{Caller, Failure, OK, Outcome, Reply, events_of, outside};
use crate::Halt;
use crate::linux::dns;

const PAYLOAD_BYTES_MAX: u64 = 65_507;

impl Caller<'_> {
    pub(super) fn connect_datagrams(&mut self, inode: u64, address: (u64, u64)) -> Outcome {
        if self.thread.tracee.read(address.0, 2)? == (libc::AF_UNSPEC as u16).to_ne_bytes() {
            let socket = self.socket_at(inode);
            (socket.local, socket.peer) = (socket.bound, None);
            return OK;
        }
        let peer = self.read_destination(address)?;
        let local = self.source_for(inode, peer)?;
        let socket = self.socket_at(inode);
        (socket.local, socket.peer) = (local, Some(peer));
        OK
    }

    pub(super) fn send_datagram(&mut self, file: &OwnedFd, inode: u64, buffer: Buffer) -> Outcome {
        let to = match self.peer_address(buffer)? {
            (0, _) => self.socket_at(inode).peer.ok_or(Errno::DESTADDRREQ)?,
            address => {
                Some(self.read_destination(address)?).filter(|to| to.port() != 0).ok_or(Errno::INVAL)?
            }
        };
        if self.length(buffer)? > PAYLOAD_BYTES_MAX {
            return Err(Errno::MSGSIZE.into());
        }
        let mut bytes = Vec::new();
        for (address, len) in self.segments(buffer)? {
            bytes.extend(self.thread.tracee.read(address, len as usize)?);
        }
        self.socket_at(inode).take_error(file)?;
        let (from, len) = (self.source_for(inode, to)?, bytes.len());
        if let Some(answer) = self.route_datagram(from, to, bytes)? {
            self.kernel.network.deliver_datagram(&self.kernel.host, answer);
        }
        Ok(Reply::Value(len as i64))
    }

    /// Returns the answer that comes at once: a refusal, or that of the name server.
    fn route_datagram(
        &mut self,
        from: SocketAddrV4,
        to: SocketAddrV4,
        bytes: Vec<u8>,
    ) -> Result<Option<Datagram>, Failure> {
        let (around, is_local) =
            (&self.kernel.surroundings, to.ip().is_loopback() || *to.ip() == self.own_ip());
        let is_machine = |ip: Ipv4Addr| !ip.is_loopback() && around.hosts().iter().any(|host| host.1 == ip);
        if to.port() == dns::PORT && !is_machine(*to.ip()) {
            let reply =
                dns::answer(&bytes, &around.hosts(), around.forbids_other_names()).map_err(|name| {
                    outside(format_args!(
                        "looked up `{}`, which is no machine of the scenario",
                        name.escape_debug()
                    ))
                })?;
            return Ok(Some(Datagram { from: to, to: from, payload: Some(reply) }));
        }
        let payload = Some(bytes);
        if is_local {
            return Ok(self
                .kernel
                .network
                .deliver_datagram(&self.kernel.host, Datagram { from, to, payload }));
        }
        if to.ip().is_multicast() || to.ip().is_broadcast() {
            return Err(Halt::not_modelled(format_args!("multicast or broadcast (to {to})")).into());
        }
        let to = around.route_datagram(to).ok_or_else(|| outside(format_args!("sent a datagram to {to}")))?;
        if from.ip().is_loopback() {
            return Err(Errno::INVAL.into());
        }
        self.kernel.host.send_datagram(Datagram { from, to, payload });
        Ok(None)
    }

    pub(super) fn receive_datagram(
        &mut self,
        file: &OwnedFd,
        inode: u64,
        buffer: Buffer,
        flags: i32,
    ) -> Outcome {
        if flags & libc::MSG_ERRQUEUE != 0 {
            return Err(Errno::AGAIN.into());
        }
        if matches!(buffer, Buffer::Plain(_, 0)) {
            return OK;
        }
        self.socket_at(inode).take_error(file)?;
        let Some(from) = self.socket_at(inode).first_sender() else {
            let is_shut_down = !events_of(file, PollFlags::IN).is_empty();
            return Ok(Reply::Value(if is_shut_down { 0 } else { -i64::from(libc::EAGAIN) }));
        };
        let (address, len_at) = match buffer {
            Buffer::Message(header) => (self.peer_address(buffer)?.0, header + 8),
            _ => self.peer_address(buffer)?,
        };
        // The kernel writes the length of the pair's empty name over the room.
        let room = if address == 0 { 0 } else { self.thread.tracee.read_u32(len_at)? };
        let result = self.execute_with(&[]);
        if flags & libc::MSG_PEEK == 0 {
            self.socket_at(inode).drop_first(file);
        }
        self.thread.tracee.write(if address == 0 { 0 } else { len_at }, &room.to_ne_bytes())?;
        self.write_address(address, len_at, from)?;
        Ok(Reply::Value(result))
    }
}
