//! Which sockets may share a port, and which of them gets a connection or a datagram.

use std::collections::VecDeque;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::pin::pin;
use std::task::{Context, Poll, Waker};

use libc::{SO_REUSEADDR, SO_REUSEPORT, SOL_SOCKET};
use rustix::event::PollFlags;
use rustix::io::Errno;
use squall_sim::net::{Endpoint, Host, Listener, Stream};
use squall_sim::random::{below, seeded_rng};
use squall_sim::{Datagram, SimHost, SimListener};

use super::{Network, Socket, State, parse_address, to_address};
use crate::linux::calls::events_of;

const BACKLOG_MAX: u32 = 4_096;
/// The rest of a backlog waits in the simulator: each byte takes much of a pair's buffer.
const QUEUED_MAX: u32 = 64;
/// Ports for `bind` to port 0. They lie below those of the simulator's connections.
const PORTS: std::ops::Range<u16> = 20_000..32_768;

/// The simulator has one listener for all sockets at a TCP port.
pub(super) struct Port {
    listener: SimListener,
    is_loopback_only: bool,
    sockets: Vec<u64>,
}

impl Socket {
    /// The guest may have closed it since the last exchange.
    fn is_held(&self) -> bool {
        self.ours.as_ref().is_some_and(|ours| events_of(ours, PollFlags::empty()).is_empty())
    }

    fn listens(&self) -> bool {
        matches!(self.state, State::Listening { .. })
    }

    fn has_room(&self) -> bool {
        matches!(&self.state, State::Listening { queue, backlog } if queue.len() < *backlog)
    }

    /// How well it suits traffic for this address; 0 if not at all.
    fn rank(&self, ip: Ipv4Addr) -> u8 {
        u8::from(self.local.ip().is_unspecified()) + 2 * u8::from(*self.local.ip() == ip)
    }
}

/// One of the sockets with the highest rank. As with `SO_REUSEPORT` on Linux, a hash of the peer decides.
fn choose(mut ranked: Vec<(u8, u64)>, host: &SimHost, peer: SocketAddrV4) -> Option<u64> {
    let best = ranked.iter().map(|(rank, _)| *rank).max()?;
    ranked.retain(|(rank, _)| *rank == best);
    let peer = u64::from(peer.ip().to_bits()) << 16 | u64::from(peer.port());
    let position = below(&mut seeded_rng(host.world().seed(), "shared port", peer), ranked.len() as u64);
    Some(ranked[position as usize].1)
}

impl Network {
    fn at_port(&self, port: u16) -> impl Iterator<Item = (u64, &Socket)> {
        let all = self.live.iter().map(|inode| (*inode, &self.sockets[inode]));
        all.filter(move |(_, socket)| {
            socket.local.port() == port && !socket.has_connected && socket.is_held()
        })
    }

    fn check_address(&self, inode: u64, address: SocketAddrV4) -> Result<(), Errno> {
        let socket = &self.sockets[&inode];
        let is_taken = self.at_port(address.port()).any(|(other_inode, other)| {
            let both = |name| [socket, other].iter().all(|it| it.option((SOL_SOCKET, name)) != 0);
            let overlaps = address.ip().is_unspecified() || other.rank(*address.ip()) > 0;
            let may_share = both(SO_REUSEPORT) || both(SO_REUSEADDR) && !other.listens();
            other_inode != inode && other.is_datagram() == socket.is_datagram() && overlaps && !may_share
        });
        if is_taken { Err(Errno::ADDRINUSE) } else { Ok(()) }
    }

    pub(in crate::linux) fn bind(&mut self, inode: u64, address: SocketAddrV4) -> Result<(), Errno> {
        if self.sockets[&inode].local.port() != 0 {
            return Err(Errno::INVAL);
        }
        if address.port() != 0 {
            self.check_address(inode, address)?;
        }
        self.sockets.entry(inode).and_modify(|socket| (socket.local, socket.bound) = (address, address));
        self.ensure_port(inode).map(drop)
    }

    /// Gives the socket a free port if it has none, and returns its address.
    pub(in crate::linux) fn ensure_port(&mut self, inode: u64) -> Result<SocketAddrV4, Errno> {
        if self.sockets[&inode].local.port() == 0 {
            let mut ports = (self.last_port.max(PORTS.start) + 1..PORTS.end).chain(PORTS);
            self.last_port =
                ports.find(|port| self.at_port(*port).next().is_none()).ok_or(Errno::ADDRINUSE)?;
            self.sockets.entry(inode).and_modify(|socket| socket.local.set_port(self.last_port));
        }
        Ok(self.sockets[&inode].local)
    }

    pub(in crate::linux) fn listen(&mut self, inode: u64, host: &SimHost, backlog: u32) -> Result<(), Errno> {
        match self.sockets[&inode].state {
            State::Fresh => {}
            State::Listening { .. } => return Ok(()),
            State::Datagram(_) => return Err(Errno::OPNOTSUPP),
            _ => return Err(Errno::INVAL),
        }
        let (local, backlog) = (self.ensure_port(inode)?, backlog.min(BACKLOG_MAX) + 1);
        self.check_address(inode, local)?;
        let others = self.at_port(local.port()).filter(|(_, other)| other.listens());
        let sockets: Vec<u64> = others.map(|(other, _)| other).chain([inode]).collect();
        let is_loopback_only = local.ip().is_loopback();
        let suits = |port: &Port| sockets.len() > 1 && (is_loopback_only || !port.is_loopback_only);
        let port = match self.ports.remove(&local.port()).filter(suits) {
            Some(port) => Port { sockets, ..port },
            None => {
                let listening = pin!(host.listen(&Endpoint::Tcp(to_address(local)), backlog));
                let Poll::Ready(Ok(listener)) = listening.poll(&mut Context::from_waker(Waker::noop()))
                else {
                    return Err(Errno::ADDRINUSE);
                };
                Port { listener, is_loopback_only, sockets }
            }
        };
        self.ports.insert(local.port(), port);
        let state = State::Listening { queue: VecDeque::new(), backlog: backlog.min(QUEUED_MAX) as usize };
        self.sockets.entry(inode).and_modify(|socket| socket.state = state);
        Ok(())
    }

    /// Moves new connections into the queues of their sockets.
    pub(super) fn receive_connections(&mut self, host: &SimHost, context: &mut Context<'_>) {
        self.ports.retain(|_, port| {
            port.sockets.retain(|inode| self.sockets.contains_key(inode));
            while port.sockets.iter().any(|inode| self.sockets[inode].has_room())
                && let Poll::Ready(Ok(stream)) = pin!(port.listener.accept()).poll(context)
            {
                let ip = *parse_address(&stream.local()).ip();
                let with_room = port.sockets.iter().filter(|inode| self.sockets[inode].has_room());
                let ranked = with_room.map(|inode| (self.sockets[inode].rank(ip), *inode)).collect();
                if let Some(inode) = choose(ranked, host, parse_address(&stream.peer()))
                    && let Some(socket) = self.sockets.get_mut(&inode)
                    && let State::Listening { queue, .. } = &mut socket.state
                {
                    queue.push_back(stream);
                    socket.deliver(b"c");
                }
            }
            !port.sockets.is_empty()
        });
    }

    /// Gives a datagram to its socket. Returns the refusal if there is none.
    pub(in crate::linux) fn deliver_datagram(
        &mut self,
        host: &SimHost,
        datagram: Datagram,
    ) -> Option<Datagram> {
        let ranked = self.at_port(datagram.to.port()).filter_map(|(inode, socket)| {
            let rank = socket.rank(*datagram.to.ip());
            // Only a connected socket learns of a refusal.
            let is_meant = socket.peer.map_or(datagram.payload.is_some(), |peer| peer == datagram.from);
            (socket.is_datagram() && rank > 0 && is_meant)
                .then_some((rank + u8::from(socket.peer.is_some()), inode))
        });
        let Some(inode) = choose(ranked.collect(), host, datagram.from) else { return datagram.refusal() };
        self.get(inode)?.queue_datagram(datagram);
        None
    }
}
