//! The calls that make and describe sockets. Machines have IPv4 only.

use std::net::{Ipv4Addr, SocketAddrV4};
use std::os::fd::OwnedFd;

use rustix::event::PollFlags;
use rustix::fs::{FileType, OFlags, fcntl_getfl, fcntl_setfl, fstat};
use rustix::io::Errno;
use rustix::net::sockopt::{set_socket_send_buffer_size, socket_acceptconn};
use syscalls::Sysno;

use super::files::CWD;
use super::polling::events_of;
use super::{Caller, Failure, OK, Outcome, Reply, outside};
use crate::linux::network::{BUFFER_BYTES, Inbox, Socket, SocketOption, State, take_token};
use crate::linux::paths::path_of;
use crate::linux::vdso::SCRATCH_AT;

const ADDRESS_BYTES: usize = size_of::<libc::sockaddr_in>();
const TCP_INFO_BYTES: usize = 104;
const TCP_ESTABLISHED: i32 = 1;
const TCP_CLOSE: i32 = 7;
const TYPE_MASK: i32 = 0xf;
/// The C library and loggers try these services by themselves, and do without them.
const OPTIONAL_SERVICES: [&str; 6] = ["/nscd/", "/dev/log", "/systemd/", "/sss/", "/winbindd/", "/dbus/"];

impl Caller<'_> {
    /// Gives the guest one end of a pair of Unix sockets. Returns its descriptor there, and the other end.
    pub(super) fn open_pair(&mut self, kind: u64) -> Result<(u64, OwnedFd), Errno> {
        self.thread.tracee.try_execute(Sysno::socketpair, &[libc::AF_UNIX as u64, kind, 0, SCRATCH_AT])?;
        let [both] = self.thread.tracee.read_words(SCRATCH_AT)?;
        let (descriptor, other) = (both & 0xffff_ffff, both >> 32);
        let ours = self.borrow(other);
        self.thread.tracee.execute(Sysno::close, &[other]);
        Ok((descriptor, ours?))
    }

    /// The same for a socket of the machine's network. Returns its descriptor and its inode.
    pub(super) fn open_socket(&mut self, kind: u64, state: State) -> Result<(u64, u64), Errno> {
        let (descriptor, ours) = self.open_pair(kind)?;
        let theirs = self.borrow(descriptor)?;
        // The default depends on the computer. Linux doubles the value.
        [&theirs, &ours]
            .into_iter()
            .try_for_each(|end| set_socket_send_buffer_size(end, BUFFER_BYTES / 2))?;
        let inode = fstat(&theirs)?.st_ino;
        self.kernel.network.add(inode, ours, state);
        Ok((descriptor, inode))
    }

    /// The call's first argument and its inode, unless that is a socket of the kernel's own, or none.
    pub(super) fn find_socket(&mut self) -> Result<Option<(OwnedFd, u64)>, Errno> {
        let file = self.borrow(self.call.arguments[0])?;
        let stat = fstat(&file)?;
        let is_socket = FileType::from_raw_mode(stat.st_mode) == FileType::Socket;
        Ok((is_socket && self.kernel.network.get(stat.st_ino).is_some()).then_some((file, stat.st_ino)))
    }

    pub(super) fn socket_at(&mut self, inode: u64) -> &mut Socket {
        self.kernel.network.get(inode).expect("it has been found")
    }

    pub(super) fn own_ip(&self) -> Ipv4Addr {
        self.kernel.host.world().address(self.kernel.host.machine())
    }

    fn read_address(&self, (address, len): (u64, u64)) -> Result<SocketAddrV4, Errno> {
        match self.thread.tracee.read(address, 8)?[..] {
            _ if (len as u32 as usize) < ADDRESS_BYTES => Err(Errno::INVAL),
            [family, 0, high, low, a, b, c, d] if i32::from(family) == libc::AF_INET => {
                Ok(SocketAddrV4::new(Ipv4Addr::new(a, b, c, d), u16::from_be_bytes([high, low])))
            }
            _ => Err(Errno::AFNOSUPPORT),
        }
    }

    pub(super) fn read_destination(&self, address: (u64, u64)) -> Result<SocketAddrV4, Errno> {
        let to = self.read_address(address)?;
        Ok(if to.ip().is_unspecified() { SocketAddrV4::new(Ipv4Addr::LOCALHOST, to.port()) } else { to })
    }

    /// The address from which a socket sends to this one.
    pub(super) fn source_for(&mut self, inode: u64, to: SocketAddrV4) -> Result<SocketAddrV4, Errno> {
        let mut source = self.kernel.network.ensure_port(inode)?;
        if source.ip().is_unspecified() {
            source.set_ip(if to.ip().is_loopback() { Ipv4Addr::LOCALHOST } else { self.own_ip() });
        }
        Ok(source)
    }

    /// Writes as much of a value as fits, and its length. `len_at` holds the room.
    fn write_sized(&self, address: u64, len_at: u64, bytes: &[u8]) -> Outcome {
        if address != 0 {
            let room = self.thread.tracee.read_u32(len_at)? as usize;
            self.thread.tracee.write(address, &bytes[..room.min(bytes.len())])?;
            self.thread.tracee.write(len_at, &(bytes.len() as u32).to_ne_bytes())?;
        }
        OK
    }

    pub(super) fn write_address(&self, address: u64, len_at: u64, value: SocketAddrV4) -> Outcome {
        let family = (libc::AF_INET as u16).to_ne_bytes();
        let bytes = [&family[..], &value.port().to_be_bytes(), &value.ip().octets(), &[0; 8]].concat();
        self.write_sized(address, len_at, &bytes)
    }

    pub(super) fn socket(&mut self) -> Outcome {
        let [family, kind, protocol] = [0, 1, 2].map(|position| self.call.arguments[position] as i32);
        let (pair, state) = match (family, kind & TYPE_MASK, protocol) {
            (libc::AF_UNIX, ..) | (libc::AF_NETLINK, _, libc::NETLINK_ROUTE) => return Ok(Reply::Pass),
            (libc::AF_INET, libc::SOCK_STREAM, 0 | libc::IPPROTO_TCP) => (libc::SOCK_STREAM, State::Fresh),
            (libc::AF_INET, libc::SOCK_DGRAM, 0 | libc::IPPROTO_UDP) => {
                (libc::SOCK_SEQPACKET, State::Datagram(Inbox::default()))
            }
            (libc::AF_INET, ..) => return Err(Errno::PROTONOSUPPORT.into()),
            _ => return Err(Errno::AFNOSUPPORT.into()),
        };
        Ok(Reply::Value(self.open_socket((pair | kind & !TYPE_MASK) as u64, state)?.0 as i64))
    }

    pub(super) fn connect(&mut self) -> Outcome {
        let address = (self.call.arguments[1], self.call.arguments[2]);
        let Some((file, inode)) = self.find_socket()? else {
            return self.connect_locally(address);
        };
        if self.socket_at(inode).is_datagram() {
            return self.connect_datagrams(inode, address);
        }
        let (dialed, may_block) =
            (self.read_destination(address)?, !fcntl_getfl(&file)?.contains(OFlags::NONBLOCK));
        let local = self.source_for(inode, dialed)?;
        let socket = self.socket_at(inode);
        match socket.state {
            State::Fresh => {
                (socket.local, socket.peer) = (local, Some(dialed));
                let route = self.kernel.surroundings.route(dialed);
                let to = route.ok_or_else(|| outside(format_args!("connected to {dialed}")))?;
                let host = self.kernel.host.clone();
                self.socket_at(inode).dial(&host, to, &file);
                if may_block {
                    self.await_descriptor(file, PollFlags::OUT)
                } else {
                    Err(Errno::INPROGRESS.into())
                }
            }
            State::Connecting { .. } if may_block => self.await_descriptor(file, PollFlags::OUT),
            State::Connecting { .. } => Err(Errno::ALREADY.into()),
            State::Closed if !socket.has_connected => {
                let error = socket.error.take().unwrap_or(Errno::CONNABORTED);
                self.renew_socket(&file, inode)?;
                Err(error.into())
            }
            _ if socket.is_dialing => {
                socket.is_dialing = false;
                OK
            }
            _ => Err(Errno::ISCONN.into()),
        }
    }

    /// A Unix socket waits while the listener's backlog is full.
    fn connect_locally(&mut self, address: (u64, u64)) -> Outcome {
        self.check_unix_address(address)?;
        let file = self.borrow(self.call.arguments[0])?;
        let mode = fcntl_getfl(&file)?;
        if mode.contains(OFlags::NONBLOCK) {
            return Ok(Reply::Pass);
        }
        fcntl_setfl(&file, mode | OFlags::NONBLOCK)?;
        let result = self.execute_with(&[]);
        fcntl_setfl(&file, mode)?;
        self.retry_if_blocked(result)
    }

    /// Linux lets a socket connect again after a failure. That takes another pair under the same descriptor.
    fn renew_socket(&mut self, file: &OwnedFd, inode: u64) -> Result<(), Errno> {
        let descriptor = self.call.arguments[0];
        let kind = libc::SOCK_STREAM as u64 | u64::from((fcntl_getfl(file)? & OFlags::NONBLOCK).bits());
        let closes_on_exec =
            self.thread.tracee.try_execute(Sysno::fcntl, &[descriptor, libc::F_GETFD as u64])? != 0;
        let (spare, renewed) = self.open_socket(kind, State::Fresh)?;
        self.socket_at(renewed).options = self.socket_at(inode).options.clone();
        let flags = if closes_on_exec { libc::O_CLOEXEC as u64 } else { 0 };
        self.thread.tracee.execute(Sysno::dup3, &[spare, descriptor, flags]);
        self.thread.tracee.try_execute(Sysno::close, &[spare]).map(drop)
    }

    /// The path of a Unix socket. Names without a path belong to the machine's namespace.
    fn unix_path(&self, (address, len): (u64, u64)) -> Option<Vec<u8>> {
        let bytes = self
            .thread
            .tracee
            .read(address, (len as u32 as usize).min(size_of::<libc::sockaddr_un>()))
            .ok()?;
        let path =
            bytes.strip_prefix(&(libc::AF_UNIX as u16).to_ne_bytes())?.split(|byte| *byte == 0).next()?;
        (!path.is_empty()).then(|| path.to_vec())
    }

    /// A Unix socket that no guest has made leads to a real server.
    pub(super) fn check_unix_address(&self, address: (u64, u64)) -> Result<(), Failure> {
        let Some(path) = self.unix_path(address).filter(|_| address.0 != 0) else { return Ok(()) };
        let text = String::from_utf8_lossy(&path);
        match self.find_path(CWD, &path, true) {
            Ok(inode) if inode.kind() != FileType::Socket || self.files().is_own_socket(&inode) => Ok(()),
            Ok(_) if !OPTIONAL_SERVICES.iter().any(|service| text.contains(service)) => {
                Err(outside(format_args!("connected to the socket {}", text.escape_debug())))
            }
            _ => Err(Errno::NOENT.into()),
        }
    }

    pub(super) fn bind(&mut self) -> Outcome {
        let address = (self.call.arguments[1], self.call.arguments[2]);
        let Some((_, inode)) = self.find_socket()? else {
            self.execute()?;
            if let Some(made) =
                self.unix_path(address).and_then(|path| self.find_path(CWD, &path, false).ok())
            {
                self.files().change(&made, self.timestamp()).is_own_socket = true;
                self.note_creation(&path_of(&made.file));
            }
            return OK;
        };
        let local = self.read_address(address)?;
        if !local.ip().is_unspecified() && !local.ip().is_loopback() && *local.ip() != self.own_ip() {
            return Err(Errno::ADDRNOTAVAIL.into());
        }
        self.kernel.network.bind(inode, local)?;
        OK
    }

    pub(super) fn listen(&mut self) -> Outcome {
        let Some((_, inode)) = self.find_socket()? else { return Ok(Reply::Pass) };
        self.kernel.network.listen(inode, &self.kernel.host, self.call.arguments[1] as u32)?;
        OK
    }

    pub(super) fn shut_down(&mut self) -> Outcome {
        let Some((_, inode)) = self.find_socket()? else { return Ok(Reply::Pass) };
        match self.socket_at(inode) {
            Socket { state: State::Fresh, .. } | Socket { has_failed: true, .. } => {
                Err(Errno::NOTCONN.into())
            }
            _ => Ok(Reply::Pass),
        }
    }

    pub(super) fn accept(&mut self, flags: u64) -> Outcome {
        let [descriptor, address, len_at, ..] = self.call.arguments;
        let file = self.borrow(descriptor)?;
        if flags as i32 & !(libc::SOCK_NONBLOCK | libc::SOCK_CLOEXEC) != 0 {
            return Err(Errno::INVAL.into());
        }
        let found = self.find_socket()?;
        match found.as_ref().map(|(_, inode)| &self.socket_at(*inode).state) {
            Some(State::Listening { .. }) => {}
            Some(State::Datagram(_)) => return Err(Errno::OPNOTSUPP.into()),
            None if socket_acceptconn(&file)? => {}
            _ => return Ok(Reply::Pass),
        }
        let is_readable = !events_of(&file, PollFlags::IN).is_empty();
        if !is_readable && !fcntl_getfl(&file)?.contains(OFlags::NONBLOCK) {
            return self.await_descriptor(file, PollFlags::IN);
        }
        let Some((_, inode)) = found else { return Ok(Reply::Pass) };
        match &self.socket_at(inode).state {
            State::Listening { queue, .. } if !queue.is_empty() => {}
            State::Listening { .. } if !is_readable => return Err(Errno::AGAIN.into()),
            _ => return Err(Errno::INVAL.into()),
        }
        let (accepted, accepted_inode) = self.open_socket(libc::SOCK_STREAM as u64 | flags, State::Fresh)?;
        take_token(&file);
        let peer = self.kernel.network.accept(inode, accepted_inode, &*self.kernel.surroundings);
        self.write_address(address, len_at, peer)?;
        Ok(Reply::Value(accepted as i64))
    }

    pub(super) fn socket_name(&mut self) -> Outcome {
        let Some((_, inode)) = self.find_socket()? else { return Ok(Reply::Pass) };
        let (is_own, socket) = (self.call.number == Sysno::getsockname, self.socket_at(inode));
        let is_connected = socket.has_connected && !socket.has_failed || socket.is_datagram();
        let name = if is_own { Some(socket.local) } else { socket.peer.filter(|_| is_connected) };
        self.write_address(self.call.arguments[1], self.call.arguments[2], name.ok_or(Errno::NOTCONN)?)
    }

    /// The socket and the option of a call, unless the kernel keeps that option.
    fn find_option(&mut self) -> Result<Option<(u64, SocketOption)>, Errno> {
        let option = (self.call.arguments[1] as i32, self.call.arguments[2] as i32);
        let is_timeout = matches!(option, (libc::SOL_SOCKET, libc::SO_RCVTIMEO | libc::SO_SNDTIMEO));
        Ok(self.find_socket()?.filter(|_| !is_timeout).map(|(_, inode)| (inode, option)))
    }

    pub(super) fn set_option(&mut self) -> Outcome {
        let Some((inode, option)) = self.find_option()? else { return Ok(Reply::Pass) };
        let [.., address, len, _] = self.call.arguments;
        let value = self.thread.tracee.read(address, (len as u32).min(64) as usize)?;
        self.socket_at(inode).set_option(option, value)?;
        OK
    }

    pub(super) fn get_option(&mut self) -> Outcome {
        let Some((inode, option)) = self.find_option()? else { return Ok(Reply::Pass) };
        let (file, socket) = (self.borrow(self.call.arguments[0])?, self.socket_at(inode));
        let is_datagram = socket.is_datagram();
        let number = match option {
            (libc::SOL_SOCKET, libc::SO_ERROR) => {
                socket.take_error(&file).err().map_or(0, Errno::raw_os_error)
            }
            (libc::SOL_SOCKET, libc::SO_DOMAIN) => libc::AF_INET,
            (libc::SOL_SOCKET, libc::SO_TYPE) if is_datagram => libc::SOCK_DGRAM,
            (libc::SOL_SOCKET, libc::SO_TYPE) => libc::SOCK_STREAM,
            (libc::SOL_SOCKET, libc::SO_PROTOCOL) if is_datagram => libc::IPPROTO_UDP,
            (libc::SOL_SOCKET, libc::SO_PROTOCOL) => libc::IPPROTO_TCP,
            (libc::SOL_SOCKET, libc::SO_ACCEPTCONN) => matches!(socket.state, State::Listening { .. }).into(),
            (libc::IPPROTO_TCP, libc::TCP_INFO) => {
                if matches!(socket.state, State::Open(_)) {
                    TCP_ESTABLISHED
                } else {
                    TCP_CLOSE
                }
            }
            _ => socket.option(option),
        };
        let mut value = socket.options.get(&option).cloned().unwrap_or_else(|| number.to_ne_bytes().to_vec());
        let [.., address, len_at, _] = self.call.arguments;
        match option {
            (libc::SOL_SOCKET, libc::SO_LINGER) => value.resize(size_of::<libc::linger>(), 0),
            // The state is its first byte. All counters are zero.
            (libc::IPPROTO_TCP, libc::TCP_INFO) => value.resize(TCP_INFO_BYTES, 0),
            _ => {}
        }
        value.truncate(self.thread.tracee.read_u32(len_at)? as usize);
        self.write_sized(address, len_at, &value)
    }
}
