//! The fallbacks for other Unix systems, such as macOS. `linux.rs` says what each item is for.

use std::io::{self, PipeWriter, Write};
use std::num::NonZeroU64;
use std::os::fd::BorrowedFd;
use std::pin::Pin;
use std::sync::OnceLock;
use std::task::{Context, Poll};

use rustix::fs::Mode;
use rustix::process::umask;
use rustix::time::ClockId;
use tokio::io::AsyncWrite;
use tokio::net::TcpStream;

pub const MULTIPLEXING_API: &str = "kqueue";
pub const SYSLOG_SOCKET: &str = if cfg!(target_os = "macos") { "/var/run/syslog" } else { "/dev/log" };
pub const HAS_TRANSPARENT_HUGE_PAGES: bool = false;
pub const MONOTONIC_CLOCK: ClockId = ClockId::Monotonic;

/// Without it, a member of a group takes each crash for a loss of power.
pub fn boot_id() -> Option<String> {
    None
}

pub fn total_memory_bytes() -> Option<u64> {
    None
}

pub fn memory_limit_bytes() -> Option<u64> {
    None
}

pub fn abstract_socket_address(_name: &[u8]) -> io::Result<std::os::unix::net::SocketAddr> {
    Err(io::ErrorKind::Unsupported.into())
}

pub fn resident_bytes() -> Option<u64> {
    None
}

pub fn command_line_of_init() -> Option<Vec<u8>> {
    None
}

/// The mask has to be changed to be read, so it is read once. A file that another thread creates just then is private.
#[allow(clippy::useless_conversion, reason = "a mode has 16 bits on macOS")]
pub fn file_creation_mask() -> u32 {
    static MASK: OnceLock<u32> = OnceLock::new();
    *MASK.get_or_init(|| {
        let mask = umask(Mode::RWXG | Mode::RWXO);
        umask(mask);
        mask.bits().into()
    })
}

pub fn drop_cached_pages(_file: BorrowedFd<'_>, _offset: u64, _len: NonZeroU64) {}

/// The pipe keeps its size.
pub fn fill_pipe(mut pipe: PipeWriter, bytes: &[u8]) -> io::Result<()> {
    rustix::io::ioctl_fionbio(&pipe, true)?;
    pipe.write_all(bytes)
}

#[inline]
pub fn poll_send(stream: &mut TcpStream, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
    Pin::new(stream).poll_write(cx, buf)
}
