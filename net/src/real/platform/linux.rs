//! The system calls of Linux, and its files in `/proc` and `/sys`.
#![allow(clippy::disallowed_methods, reason = "the kernel answers in files")]

use std::fs;
use std::io::{self, PipeWriter, Write};
use std::num::NonZeroU64;
use std::os::fd::BorrowedFd;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll};

use rustix::fs::{Advice, fadvise};
use rustix::io::Errno;
use rustix::time::ClockId;
use tokio::io::AsyncWrite;
use tokio::net::TcpStream;

use super::cgroup;

pub const MULTIPLEXING_API: &str = "epoll";
pub const SYSLOG_SOCKET: &str = "/dev/log";
pub const HAS_TRANSPARENT_HUGE_PAGES: bool = true;
/// A clock that never goes back, and counts the time in which the machine is suspended.
pub const MONOTONIC_CLOCK: ClockId = ClockId::Boottime;

/// Changes when the machine starts again.
pub fn boot_id() -> Option<String> {
    Some(fs::read_to_string("/proc/sys/kernel/random/boot_id").ok()?.trim().to_owned())
}

pub fn total_memory_bytes() -> Option<u64> {
    Some(rustix::system::sysinfo().totalram)
}

/// The memory that this process may use: the limit of its control group, or the machine's memory if that is less.
pub fn memory_limit_bytes() -> Option<u64> {
    let of_group = cgroup::memory_limit_bytes(|path| fs::read_to_string(path).ok());
    of_group.into_iter().chain(total_memory_bytes()).min()
}

/// The address of a Unix socket that has a name and no file.
pub fn abstract_socket_address(name: &[u8]) -> io::Result<SocketAddr> {
    SocketAddr::from_abstract_name(name)
}

/// The second number of `/proc/self/statm`, in pages.
pub fn resident_bytes() -> Option<u64> {
    let pages: u64 = fs::read_to_string("/proc/self/statm").ok()?.split(' ').nth(1)?.parse().ok()?;
    Some(pages * rustix::param::page_size() as u64)
}

/// The arguments of process 1, each with a NUL behind it.
pub fn command_line_of_init() -> Option<Vec<u8>> {
    fs::read("/proc/1/cmdline").ok()
}

/// The process's umask. The system call that returns it also changes it, for all threads.
pub fn file_creation_mask() -> u32 {
    const USUAL_MASK: u32 = 0o022;
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| line.strip_prefix("Umask:"));
    mask.and_then(|mask| u32::from_str_radix(mask.trim(), 8).ok()).unwrap_or(USUAL_MASK)
}

/// Advice only, which the kernel may ignore.
pub fn drop_cached_pages(file: BorrowedFd<'_>, offset: u64, len: NonZeroU64) {
    let _ = fadvise(file, offset, Some(len), Advice::DontNeed);
}

/// Writes to an empty pipe that nobody reads yet. Fails if the pipe cannot hold that much.
pub fn fill_pipe(mut pipe: PipeWriter, bytes: &[u8]) -> io::Result<()> {
    if rustix::pipe::fcntl_getpipe_size(&pipe)? < bytes.len() {
        rustix::pipe::fcntl_setpipe_size(&pipe, bytes.len())?;
    }
    pipe.write_all(bytes)
}

/// A socket nearly always has room for a reply. So this sends first, and asks tokio for readiness only if that fails. The
/// system call also bypasses the C library's cancellation point.
#[inline]
pub fn poll_send(stream: &mut TcpStream, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
    match rustix::net::send(&*stream, buf, rustix::net::SendFlags::NOSIGNAL) {
        Err(Errno::WOULDBLOCK) => {}
        sent => return Poll::Ready(Ok(sent?)),
    }
    Pin::new(stream).poll_write(cx, buf)
}
