//! Reads, writes and locks, on any kind of descriptor.

use std::os::fd::OwnedFd;

use rustix::event::PollFlags;
use rustix::fs::{FileType, OFlags, fcntl_getfl, fcntl_setfl, fstat, major, minor};
use rustix::io::Errno;
use rustix::net::sockopt::{Timeout, socket_timeout};
use squall_sim::Nanos;
use syscalls::Sysno;

use super::fifos::is_at_end;
use super::polling::events_of;
use super::{Caller, Outcome, Reply, Waited};
use crate::linux::kernel::NEVER;
use crate::linux::network::State;
use crate::linux::paths::Inode;
use crate::linux::tracee::RESTART_AFTER_SIGNAL;
use crate::linux::vdso::SCRATCH_AT;

/// A descriptor that is writable takes this much without blocking.
const ATOMIC_BYTES: u64 = libc::PIPE_BUF as u64;
const RETRY_AFTER: u64 = Nanos::from_millis(1).0;
const WOULD_BLOCK: i64 = -(libc::EAGAIN as i64);

/// Where a call has its data.
#[derive(Clone, Copy)]
pub(super) enum Buffer {
    /// An address and a length.
    Plain(u64, u64),
    /// The same, and the two arguments for the peer's address.
    Addressed(u64, u64, u64, u64),
    /// A list of `struct iovec`, and its length.
    Vector(u64, u64),
    /// A `struct msghdr`.
    Message(u64),
    /// At most so many bytes of another file.
    File(u64),
}

fn total_length(segments: &[(u64, u64)]) -> u64 {
    segments.iter().fold(0, |total, (_, len)| total.saturating_add(*len))
}

impl Caller<'_> {
    pub(super) fn transfer(&mut self, direction: PollFlags, buffer: Buffer, flags: u64) -> Outcome {
        let (file, is_read, flags) =
            (self.borrow(self.call.arguments[0])?, direction == PollFlags::IN, flags as i32);
        let stat = fstat(&file)?;
        let kind = FileType::from_raw_mode(stat.st_mode);
        let is_socket = kind == FileType::Socket;
        if kind == FileType::RegularFile && !is_read {
            return self.write_file(&Inode { file, stat }, buffer, None);
        }
        let is_random = major(stat.st_rdev) == 1 && matches!(minor(stat.st_rdev), 8 | 9);
        if kind == FileType::CharacterDevice && is_random && is_read {
            return self.fill_random(&self.segments(buffer)?);
        }
        let mode = fcntl_getfl(&file)?;
        let may_block = !mode.contains(OFlags::NONBLOCK) && flags & libc::MSG_DONTWAIT == 0;
        if is_socket
            && let Some(reply) = self.transfer_on_socket(&file, stat.st_ino, is_read, buffer, flags)?
        {
            return match reply {
                Reply::Value(WOULD_BLOCK) if may_block => self.await_descriptor(file, direction),
                reply => Ok(reply),
            };
        }
        let wrong_way = if is_read { OFlags::WRONLY } else { OFlags::RDONLY };
        if !may_block || mode & OFlags::ACCMODE == wrong_way {
            return Ok(Reply::Pass);
        }
        let is_ready = !events_of(&file, direction).is_empty();
        if is_read && flags & (libc::MSG_WAITALL | libc::MSG_PEEK) != libc::MSG_WAITALL {
            let is_ready = is_ready
                || matches!(buffer, Buffer::Plain(_, 0))
                || kind == FileType::Fifo && is_at_end(&file)?;
            return if is_ready { Ok(Reply::Pass) } else { self.await_descriptor(file, direction) };
        }
        let segments = self.segments(buffer)?;
        let total = total_length(&segments);
        if is_ready && !is_read && self.call.done == 0 && (1..=ATOMIC_BYTES).contains(&total) {
            return Ok(Reply::Pass);
        }
        // No other thread runs meanwhile, so none sees the flag.
        fcntl_setfl(&file, mode | OFlags::NONBLOCK)?;
        let result = self.transfer_all(&segments, total, if is_socket { flags } else { 0 }, is_read);
        fcntl_setfl(&file, mode)?;
        match result {
            WOULD_BLOCK => self.await_descriptor(file, direction),
            _ if self.call.done > 0 => Ok(Reply::Value(self.call.done as i64)),
            result => Ok(Reply::Value(result)),
        }
    }

    /// Moves the rest of a blocking call's data, as far as it goes. Returns the last result.
    fn transfer_all(&mut self, segments: &[(u64, u64)], total: u64, flags: i32, is_read: bool) -> i64 {
        loop {
            let mut skipped = self.call.done;
            let rest = segments.iter().find_map(|&(address, len)| {
                let rest = (skipped < len).then(|| (address + skipped, len - skipped));
                skipped = skipped.saturating_sub(len);
                rest
            });
            let result = match rest.filter(|_| self.call.done > 0) {
                None => self.execute_with(&[]),
                Some((address, len)) => {
                    let writing = if flags == 0 { Sysno::write } else { Sysno::sendto };
                    let arguments = [self.call.arguments[0], address, len, flags as u64];
                    self.thread.tracee.execute(if is_read { Sysno::recvfrom } else { writing }, &arguments)
                }
            };
            self.call.done += result.max(0) as u64;
            if result <= 0 || self.call.done >= total {
                return result;
            }
        }
    }

    /// `None` if the kernel's own behaviour is right.
    fn transfer_on_socket(
        &mut self,
        file: &OwnedFd,
        inode: u64,
        is_read: bool,
        buffer: Buffer,
        flags: i32,
    ) -> Result<Option<Reply>, super::Failure> {
        let Some(socket) = self.kernel.network.get(inode) else {
            let address = if is_read { (0, 0) } else { self.peer_address(buffer)? };
            return self.check_unix_address(address).map(|()| None);
        };
        match socket.state {
            State::Open(_) if is_read => Ok(None),
            State::Open(_) => Ok(self.drop_peer_address(buffer).map(|()| None)?),
            State::Connecting { .. } => Ok(Some(Reply::Value(WOULD_BLOCK))),
            State::Fresh | State::Listening { .. } => {
                Err(if is_read { Errno::NOTCONN } else { Errno::PIPE }.into())
            }
            State::Closed if is_read && rustix::io::ioctl_fionread(file)? > 0 => Ok(None),
            State::Closed if self.call.done > 0 => Ok(Some(Reply::Value(self.call.done as i64))),
            State::Closed => match socket.error.take() {
                Some(error) => Err(error.into()),
                None => Ok(is_read.then_some(Reply::Value(0))),
            },
            State::Datagram(_) if is_read => self.receive_datagram(file, inode, buffer, flags).map(Some),
            State::Datagram(_) => self.send_datagram(file, inode, buffer).map(Some),
            State::Signals { mask, .. } if is_read => self.read_signals(mask, buffer).map(Some),
            State::Signals { .. } => Err(Errno::INVAL.into()),
            State::Timer(id) => match (self.segments(buffer)?.first(), is_read) {
                (Some(&(address, 8..)), true) => {
                    let count = self.take_expirations(id, file)?;
                    self.thread.tracee.write_words(if count == 0 { 0 } else { address }, &[count])?;
                    Ok(Some(Reply::Value(if count == 0 { WOULD_BLOCK } else { 8 })))
                }
                _ => Err(Errno::INVAL.into()),
            },
        }
    }

    /// Blocks with the timeout that the socket has for this direction.
    pub(super) fn await_descriptor(&mut self, file: OwnedFd, direction: PollFlags) -> Outcome {
        let timeout =
            socket_timeout(&file, if direction == PollFlags::IN { Timeout::Recv } else { Timeout::Send });
        let timeout = timeout.ok().flatten().map_or(NEVER, |timeout| timeout.as_nanos() as u64);
        let error = if self.call.number == Sysno::connect { Errno::INPROGRESS } else { Errno::AGAIN };
        self.wait_or_fail(vec![(file, direction)], timeout, error)
    }

    pub(super) fn length(&self, buffer: Buffer) -> Result<u64, Errno> {
        match buffer {
            Buffer::File(len) => Ok(len),
            _ => Ok(total_length(&self.segments(buffer)?)),
        }
    }

    /// The addresses and lengths of the data.
    pub(super) fn segments(&self, buffer: Buffer) -> Result<Vec<(u64, u64)>, Errno> {
        match buffer {
            Buffer::Plain(address, len) | Buffer::Addressed(address, len, ..) => Ok(vec![(address, len)]),
            Buffer::Vector(_, count) if count > libc::UIO_MAXIOV as u64 => Err(Errno::INVAL),
            Buffer::Vector(list, count) => {
                let bytes = self.thread.tracee.read(list, count as usize * 16)?;
                let words: Vec<u64> = bytes.as_chunks().0.iter().copied().map(u64::from_ne_bytes).collect();
                Ok(words.chunks(2).map(|pair| (pair[0], pair[1])).collect())
            }
            Buffer::Message(header) => {
                let [_, _, list, count] = self.thread.tracee.read_words(header)?;
                self.segments(Buffer::Vector(list, count))
            }
            Buffer::File(_) => Ok(Vec::new()),
        }
    }

    /// Where a call that sends has the peer's address, and its length.
    pub(super) fn peer_address(&self, buffer: Buffer) -> Result<(u64, u64), Errno> {
        match buffer {
            Buffer::Addressed(_, _, address, len) => Ok((address, len)),
            Buffer::Message(header) => self.thread.tracee.read_words(header).map(<(u64, u64)>::from),
            _ => Ok((0, 0)),
        }
    }

    /// TCP ignores that address, but a Unix socket would refuse it.
    fn drop_peer_address(&mut self, buffer: Buffer) -> Result<(), Errno> {
        match buffer {
            _ if self.peer_address(buffer)?.0 == 0 => {}
            Buffer::Message(header) => {
                let mut words = self.thread.tracee.read_words::<7>(header)?;
                (words[0], self.call.arguments[1]) = (0, SCRATCH_AT);
                self.thread.tracee.write_words(SCRATCH_AT, &words)?;
            }
            _ => self.call.arguments[4] = 0,
        }
        Ok(())
    }

    /// `flock`, and `fcntl`.
    pub(super) fn lock(&mut self) -> Outcome {
        let trying = match (self.call.number, self.call.arguments[1] as i32) {
            (Sysno::flock, operation) if operation & libc::LOCK_NB == 0 => operation | libc::LOCK_NB,
            (Sysno::fcntl, libc::F_SETLKW) => libc::F_SETLK,
            (Sysno::fcntl, libc::F_OFD_SETLKW) => libc::F_OFD_SETLK,
            _ => return Ok(Reply::Pass),
        };
        let result = self.execute_with(&[(1, trying as u64)]);
        self.retry_if_blocked(result)
    }

    /// Where no descriptor tells when a call can go on, the thread tries again and again.
    pub(super) fn retry_if_blocked(&mut self, result: i64) -> Outcome {
        if result != WOULD_BLOCK {
            return Ok(Reply::Value(result));
        }
        self.call.deadline = None;
        match self.wait(Vec::new(), RETRY_AFTER, None) {
            Waited::Blocked(reply) => Ok(reply),
            Waited::Interrupted | Waited::TimedOut => Ok(Reply::Value(RESTART_AFTER_SIGNAL)),
        }
    }
}
