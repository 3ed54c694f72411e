//! The sockets of a machine. The guest holds one end of a pair of Unix sockets, so reads, writes and epoll are the
//! kernel's. The tracer holds the other end, and copies between that and a simulated connection.

mod inbox;
mod ports;

use std::collections::{BTreeMap, VecDeque};
use std::future::Future;
use std::io;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::os::fd::OwnedFd;
use std::pin::Pin;
use std::task::{Context, Poll};

use libc::{IPPROTO_TCP, SOL_SOCKET};
use rustix::buffer::spare_capacity;
use rustix::event::{PollFd, PollFlags};
use rustix::io::Errno;
use rustix::net::{RecvFlags, SendFlags, Shutdown, recv, send, shutdown};
use squall_sim::net::{Address, Stream};
use squall_sim::{Nanos, SimHost, SimStream, TcpKeepalive, with_timeout};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::{Surroundings, Tap};
pub(super) use inbox::Inbox;
use ports::Port;

/// The buffer of each direction of a pair.
pub(super) const BUFFER_BYTES: usize = 128 << 10;
/// A Unix socket with more than a quarter of its buffer unread is not writable, like a TCP socket that connects.
const FILLER_BYTES: usize = BUFFER_BYTES / 4 + 1;
const CHUNK_BYTES: usize = 32 << 10;
const AT_ONCE: SendFlags = SendFlags::DONTWAIT.union(SendFlags::NOSIGNAL);

/// A level and a name.
pub(super) type SocketOption = (i32, i32);

#[derive(Default)]
pub(super) struct Network {
    /// By the inode of the guest's end.
    sockets: BTreeMap<u64, Socket>,
    /// Those whose other end the tracer still holds, in the order of their creation.
    live: Vec<u64>,
    ports: BTreeMap<u16, Port>,
    last_port: u16,
    has_used_udp: bool,
    buffer: Vec<u8>,
}

pub(super) struct Socket {
    ours: Option<OwnedFd>,
    pub(super) state: State,
    pub(super) local: SocketAddrV4,
    /// What it has asked of `bind`.
    pub(super) bound: SocketAddrV4,
    pub(super) peer: Option<SocketAddrV4>,
    pub(super) has_connected: bool,
    pub(super) has_failed: bool,
    /// No call of `connect` has reported the result of the attempt yet.
    pub(super) is_dialing: bool,
    pub(super) options: BTreeMap<SocketOption, Vec<u8>>,
    /// The next call reports it.
    pub(super) error: Option<Errno>,
}

pub(super) enum State {
    Fresh,
    /// The guest's end holds a byte for each connection in the queue.
    Listening {
        queue: VecDeque<SimStream>,
        backlog: usize,
    },
    Connecting {
        to: SocketAddrV4,
        attempt: Pin<Box<dyn Future<Output = io::Result<SimStream>>>>,
    },
    Open(Box<Link>),
    Closed,
    Datagram(Inbox),
    /// A timerfd, with its number.
    Timer(i32),
    /// A signalfd: its signals, and those for which it is readable.
    Signals {
        mask: u64,
        shown: u64,
    },
}

pub(super) struct Link {
    stream: SimStream,
    tap: Option<Box<dyn Tap>>,
    /// Bytes that the next stage has not taken yet.
    inbound: Vec<u8>,
    outbound: Vec<u8>,
    has_received_fin: bool,
    has_sent_fin: bool,
}

/// Takes the byte that makes a listener or a timer readable.
pub(super) fn take_token(file: &OwnedFd) {
    let _ = recv(file, &mut [0], RecvFlags::DONTWAIT);
}

impl Network {
    pub(super) fn add(&mut self, inode: u64, ours: OwnedFd, state: State) {
        let (ours, local) = (Some(ours), SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, 0));
        let socket = Socket {
            ours,
            state,
            local,
            bound: local,
            peer: None,
            has_connected: false,
            has_failed: false,
            is_dialing: false,
            options: BTreeMap::new(),
            error: None,
        };
        self.has_used_udp |= socket.is_datagram();
        self.sockets.insert(inode, socket);
        self.live.push(inode);
    }

    pub(super) fn get(&mut self, inode: u64) -> Option<&mut Socket> {
        self.sockets.get_mut(&inode)
    }

    /// Gives the listener's first connection to a fresh socket, and returns the peer's address.
    pub(super) fn accept(&mut self, listener: u64, accepted: u64, around: &dyn Surroundings) -> SocketAddrV4 {
        let listener = self.get(listener).expect("it has been found");
        let State::Listening { queue, .. } = &mut listener.state else { unreachable!("it listens") };
        let (stream, options) = (queue.pop_front().expect("it has a connection"), listener.options.clone());
        let peer = parse_address(&stream.peer());
        let socket = self.get(accepted).expect("it has just been made");
        (socket.peer, socket.options) = (Some(peer), options);
        socket.open(stream, around.accepted(peer));
        peer
    }

    /// Passes on what the world has for the guest.
    pub(super) fn receive(
        &mut self,
        host: &SimHost,
        surroundings: &dyn Surroundings,
        context: &mut Context<'_>,
    ) {
        self.receive_connections(host, context);
        while self.has_used_udp
            && let Poll::Ready(datagram) = host.poll_datagram(context)
        {
            if let Some(refusal) = self.deliver_datagram(host, datagram) {
                host.send_datagram(refusal);
            }
        }
        self.buffer.resize(CHUNK_BYTES, 0);
        self.live.retain(|inode| {
            let socket = self.sockets.get_mut(inode).expect("live sockets are known");
            if let Err(error) = socket.receive(surroundings, &mut self.buffer, context) {
                socket.fail(&error);
            }
            socket.ours.is_some()
        });
    }

    /// What to poll for [`Network::send`]. A hang-up is always reported.
    pub(super) fn watched(&self) -> impl Iterator<Item = PollFd<'_>> {
        self.live.iter().map(|inode| {
            let socket = &self.sockets[inode];
            let has_room =
                matches!(&socket.state, State::Open(link) if link.outbound.is_empty() && !link.has_sent_fin);
            let ours = socket.ours.as_ref().expect("live sockets have both ends");
            PollFd::new(ours, if has_room { PollFlags::IN } else { PollFlags::empty() })
        })
    }

    /// Passes on what the guest has written or closed. Returns whether anything has changed for it.
    pub(super) fn send(
        &mut self,
        mut events: impl Iterator<Item = PollFlags>,
        context: &mut Context<'_>,
    ) -> bool {
        let mut has_changed = false;
        self.live.retain(|inode| {
            let events = events.next().unwrap_or(PollFlags::empty());
            if events.is_empty() {
                return true;
            }
            let socket = self.sockets.get_mut(inode).expect("live sockets are known");
            match socket.send(events.contains(PollFlags::HUP), context) {
                Ok(has_moved) => has_changed |= has_moved,
                Err(error) => socket.fail(&error),
            }
            let is_live = socket.ours.is_some();
            has_changed |= !is_live;
            // Once it is forgotten, a socket that the guest still holds behaves as any Unix socket without a peer.
            if !is_live && !matches!(socket.state, State::Closed) {
                self.sockets.remove(inode);
            }
            is_live
        });
        has_changed
    }
}

impl Socket {
    /// Puts bytes into the guest's end. Returns false if the guest has closed that.
    pub(super) fn deliver(&self, bytes: &[u8]) -> bool {
        self.ours.as_ref().is_some_and(|ours| send(ours, bytes, AT_ONCE) != Err(Errno::PIPE))
    }

    /// The value of an option that is a number, with Linux's defaults.
    pub(super) fn option(&self, option: SocketOption) -> i32 {
        match (self.options.get(&option).and_then(|value| value.first_chunk()), option) {
            (Some(bytes), _) => i32::from_ne_bytes(*bytes),
            (None, (IPPROTO_TCP, libc::TCP_KEEPIDLE)) => 7_200,
            (None, (IPPROTO_TCP, libc::TCP_KEEPINTVL)) => 75,
            (None, (IPPROTO_TCP, libc::TCP_KEEPCNT)) => 9,
            (None, (SOL_SOCKET, libc::SO_SNDBUF | libc::SO_RCVBUF)) => BUFFER_BYTES as i32,
            (None, _) => 0,
        }
    }

    /// Checks the options that the model follows as Linux does. It only remembers the others.
    pub(super) fn set_option(&mut self, option: SocketOption, value: Vec<u8>) -> Result<(), Errno> {
        use libc::{
            SO_ACCEPTCONN, SO_DOMAIN, SO_ERROR, SO_KEEPALIVE, SO_PROTOCOL, SO_REUSEADDR, SO_REUSEPORT,
            SO_TYPE,
        };
        let number = value.first_chunk().map(|bytes| i32::from_ne_bytes(*bytes));
        let within =
            |least, most| number.filter(|number| (least..=most).contains(number)).ok_or(Errno::INVAL);
        let checked = match option {
            (IPPROTO_TCP, _) if self.is_datagram() => return Err(Errno::NOPROTOOPT),
            (SOL_SOCKET, SO_TYPE | SO_ERROR | SO_DOMAIN | SO_PROTOCOL | SO_ACCEPTCONN) => {
                return Err(Errno::NOPROTOOPT);
            }
            (SOL_SOCKET, SO_KEEPALIVE | SO_REUSEADDR | SO_REUSEPORT) | (IPPROTO_TCP, libc::TCP_NODELAY) => {
                Some(i32::from(number.ok_or(Errno::INVAL)? != 0))
            }
            (SOL_SOCKET, libc::SO_SNDBUF | libc::SO_RCVBUF) => {
                Some(number.ok_or(Errno::INVAL)?.saturating_mul(2))
            }
            (IPPROTO_TCP, libc::TCP_KEEPIDLE | libc::TCP_KEEPINTVL) => Some(within(1, 32_767)?),
            (IPPROTO_TCP, libc::TCP_KEEPCNT) => Some(within(1, 127)?),
            (IPPROTO_TCP, libc::TCP_USER_TIMEOUT) => Some(within(0, i32::MAX)?),
            _ => None,
        };
        self.options.insert(option, checked.map_or(value, |number| number.to_ne_bytes().to_vec()));
        self.apply_options();
        Ok(())
    }

    fn user_timeout(&self) -> Option<Nanos> {
        let millis = self.option((IPPROTO_TCP, libc::TCP_USER_TIMEOUT));
        (millis > 0).then(|| Nanos::from_millis(millis as u64))
    }

    fn apply_options(&self) {
        let State::Open(link) = &self.state else { return };
        let number = |name| self.option((IPPROTO_TCP, name)).max(1) as u32;
        let seconds = |name| Nanos::from_secs(number(name).into());
        let keepalive = TcpKeepalive {
            idle: seconds(libc::TCP_KEEPIDLE),
            interval: seconds(libc::TCP_KEEPINTVL),
            probes: number(libc::TCP_KEEPCNT),
        };
        let is_on = self.option((SOL_SOCKET, libc::SO_KEEPALIVE)) != 0;
        link.stream.set_tcp_timeouts(is_on.then_some(keepalive), self.user_timeout());
    }

    /// Begins to connect. `theirs` is the guest's end.
    pub(super) fn dial(&mut self, host: &SimHost, to: SocketAddrV4, theirs: &OwnedFd) {
        let _ = send(theirs, &[0; FILLER_BYTES], AT_ONCE);
        let (host, timeout) = (host.clone(), self.user_timeout());
        let attempt = async move {
            let connecting = host.connect_unlimited(&to_address(to));
            let Some(timeout) = timeout else { return connecting.await };
            with_timeout(&host, timeout, connecting).await.unwrap_or(Err(io::ErrorKind::TimedOut.into()))
        };
        self.is_dialing = true;
        self.state = State::Connecting { to, attempt: Box::pin(attempt) };
    }

    fn open(&mut self, stream: SimStream, tap: Option<Box<dyn Tap>>) {
        (self.local, self.has_connected) = (parse_address(&stream.local()), true);
        let (inbound, outbound) = (Vec::new(), Vec::new());
        let link = Link { stream, tap, inbound, outbound, has_received_fin: false, has_sent_fin: false };
        self.state = State::Open(Box::new(link));
        self.apply_options();
    }

    fn fail(&mut self, error: &io::Error) {
        if let State::Open(link) = &self.state
            && !link.has_received_fin
        {
            link.tap.iter().for_each(|tap| tap.received(&[]));
        }
        self.has_failed = true;
        self.error = Some(match error.kind() {
            io::ErrorKind::ConnectionRefused => Errno::CONNREFUSED,
            io::ErrorKind::TimedOut => Errno::TIMEDOUT,
            io::ErrorKind::HostUnreachable => Errno::HOSTUNREACH,
            _ => Errno::CONNRESET,
        });
        (self.state, self.ours) = (State::Closed, None);
        self.options.clear();
    }

    fn receive(
        &mut self,
        around: &dyn Surroundings,
        buffer: &mut [u8],
        context: &mut Context<'_>,
    ) -> io::Result<()> {
        let Some(ours) = &self.ours else { return Ok(()) };
        match &mut self.state {
            State::Open(link) => link.flush(context).and_then(|()| link.receive(ours, buffer, context)),
            State::Connecting { to, attempt } => {
                let Poll::Ready(result) = attempt.as_mut().poll(context) else { return Ok(()) };
                let tap =
                    around.connected(self.peer.unwrap_or(*to), *to, result.as_ref().ok().map(SimStream::id));
                let stream = result?;
                // The guest can have written nothing behind the filler.
                while recv(ours, &mut *buffer, RecvFlags::DONTWAIT).is_ok_and(|(len, _)| len > 0) {}
                self.open(stream, tap);
                self.receive(around, buffer, context)
            }
            _ => Ok(()),
        }
    }

    /// Returns whether bytes have left the pair.
    fn send(&mut self, has_hung_up: bool, context: &mut Context<'_>) -> io::Result<bool> {
        let lingers_not = self
            .options
            .get(&(SOL_SOCKET, libc::SO_LINGER))
            .is_some_and(|it| it == &[1, 0, 0, 0, 0, 0, 0, 0]);
        let (State::Open(link), Some(ours)) = (&mut self.state, &self.ours) else {
            self.ours = None;
            return Ok(false);
        };
        let mut has_moved = false;
        while link.outbound.is_empty() && !link.has_sent_fin {
            link.outbound.reserve(CHUNK_BYTES);
            match recv(ours, spare_capacity(&mut link.outbound), RecvFlags::DONTWAIT) {
                Err(Errno::AGAIN) => break,
                Ok((1.., _)) => {
                    link.tap.iter().for_each(|tap| tap.sent(&link.outbound));
                    link.flush(context)?;
                    has_moved = true;
                }
                // The error says that the guest has closed its end with data unread.
                result => {
                    link.has_sent_fin = true;
                    match result.is_err() || has_hung_up && lingers_not {
                        true => link.stream.abort(),
                        false => drop(Pin::new(&mut link.stream).poll_shutdown(context)),
                    }
                }
            }
        }
        if has_hung_up && link.has_sent_fin {
            // After both FINs the guest may still ask for the socket's addresses.
            (self.state, self.ours) =
                (if link.has_received_fin { State::Closed } else { State::Fresh }, None);
            self.options.clear();
        }
        Ok(has_moved)
    }
}

impl Link {
    fn flush(&mut self, context: &mut Context<'_>) -> io::Result<()> {
        while !self.outbound.is_empty()
            && let Poll::Ready(written) = Pin::new(&mut self.stream).poll_write(context, &self.outbound)
        {
            self.outbound.drain(..written?);
        }
        Ok(())
    }

    fn receive(&mut self, ours: &OwnedFd, buffer: &mut [u8], context: &mut Context<'_>) -> io::Result<()> {
        while !self.has_received_fin {
            if self.inbound.is_empty() {
                let mut filled = ReadBuf::new(buffer);
                if Pin::new(&mut self.stream).poll_read(context, &mut filled)?.is_pending() {
                    break;
                }
                self.inbound.extend(filled.filled());
                if let Some(tap) = &self.tap {
                    tap.arriving(super::sys::unread_by_peer(ours));
                    tap.received(&self.inbound);
                }
            }
            if self.inbound.is_empty() {
                self.has_received_fin = true;
                let _ = shutdown(ours, Shutdown::Write);
                break;
            }
            match send(ours, &self.inbound, AT_ONCE) {
                Ok(len) => drop(self.inbound.drain(..len)),
                Err(Errno::AGAIN) => break,
                // The guest reads no more.
                Err(_) => self.inbound.clear(),
            }
        }
        Ok(())
    }
}

/// The simulator has one loopback address.
fn to_address(address: SocketAddrV4) -> Address {
    let ip = if address.ip().is_loopback() { Ipv4Addr::LOCALHOST } else { *address.ip() };
    Address { host: ip.to_string(), port: address.port() }
}

fn parse_address(text: &str) -> SocketAddrV4 {
    text.parse().unwrap_or(SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, 0))
}
