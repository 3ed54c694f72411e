//! The system calls of Linux, and its files in `/proc` and `/sys`.
#![allow(clippy::disallowed_methods, reason = "the kernel answers in files")]

use std::fs;
use std::io::{self, PipeWriter, Write};
use std::num::NonZeroU64;
use std::os::fd::BorrowedFd;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::task::{Context, Poll};

use rustix::fs::{Advice, Mode, OFlags, fadvise, open};
use rustix::io::Errno;
use tokio::io::AsyncWrite;
use tokio::net::TcpStream;

use super::{cgroup, portable};

pub const MULTIPLEXING_API: &str = "epoll";
pub const SYSLOG_SOCKET: &str = "/dev/log";
pub const HAS_TRANSPARENT_HUGE_PAGES: bool = true;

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

/// User and system time. In `/proc/self/stat`, the 12th and 13th field after the program's name in brackets, in clock ticks.
pub fn cpu_times_us() -> (u64, u64) {
    let text = fs::read_to_string("/proc/self/stat").unwrap_or_default();
    let fields = text.rsplit(") ").next().unwrap_or_default();
    let ticks = |index| fields.split(' ').nth(index).and_then(|field| field.parse::<u64>().ok()).unwrap_or(0);
    let tick_us = 1_000_000 / rustix::param::clock_ticks_per_second().max(1);
    (ticks(11) * tick_us, ticks(12) * tick_us)
}

/// Whether the kernel takes its time from the processor's time stamp counter.
pub fn clock_is_tsc() -> bool {
    let source = fs::read_to_string("/sys/devices/system/clocksource/clocksource0/current_clocksource");
    source.is_ok_and(|source| source.trim() == "tsc")
}

/// The arguments of process 1, each with a NUL behind it.
pub fn command_line_of_init() -> Option<Vec<u8>> {
    fs::read("/proc/1/cmdline").ok()
}

/// The id of another process that writes this file. A name that ends with a dot stands for all that begin with it.
pub fn process_writing(file: &Path) -> Option<u32> {
    let file = fs::canonicalize(file.parent()?).ok()?.join(file.file_name()?);
    let name = file.as_os_str().as_bytes();
    let is_wanted =
        |path: &Path| path == file || (name.ends_with(b".") && path.as_os_str().as_bytes().starts_with(name));
    // The link of a descriptor has the permissions with which the file was opened.
    let is_writing = |link: &fs::DirEntry| link.metadata().is_ok_and(|link| !link.permissions().readonly());
    let mut others = processes().filter(|(id, _)| *id != std::process::id());
    let writes = |link: fs::DirEntry| {
        fs::read_link(link.path()).is_ok_and(|path| is_wanted(&path)) && is_writing(&link)
    };
    others.find(|(_, process)| descriptors(process).any(writes)).map(|(id, _)| id)
}

/// The id of a server of Redis, Valkey or Squall 0.5 that works in this directory. Such a server changes to its `dir`.
pub fn server_without_locks_in(directory: &Path) -> Option<u32> {
    let directory = fs::canonicalize(directory).ok()?;
    let is_server = |process: &Path| -> Option<bool> {
        // The name of the process alone does not tell, since Squall can be installed as `redis-server`.
        let program = fs::read_link(process.join("exe")).ok()?;
        let program_name = program.file_name()?.to_string_lossy();
        let name = fs::read_to_string(process.join("comm")).ok()?;
        let is_of = |product: &&str| program_name.starts_with(product) && name.contains("-server");
        let arguments = fs::read(process.join("cmdline")).ok()?;
        let arguments = String::from_utf8_lossy(&arguments);
        let has_no_keys =
            ["[sentinel]", "\0--sentinel\0", "\0--backup\0"].iter().any(|it| arguments.contains(it));
        let is_lock = |link: fs::DirEntry| {
            fs::read_link(link.path()).is_ok_and(|path| path.extension() == Some("lock".as_ref()))
        };
        Some(
            ["redis", "valkey", "squall-server"].iter().any(is_of)
                && !has_no_keys
                && !descriptors(process).any(is_lock)
                && program != std::env::current_exe().ok()?,
        )
    };
    let mut inside =
        processes().filter(|(_, process)| fs::read_link(process.join("cwd")).is_ok_and(|it| it == directory));
    inside.find(|(_, process)| is_server(process) == Some(true)).map(|(id, _)| id)
}

/// The id of a process that has this file open.
pub fn process_with_file(file: &Path) -> Option<u32> {
    let file = fs::canonicalize(file).ok()?;
    let is_wanted = |link: fs::DirEntry| fs::read_link(link.path()).is_ok_and(|path| path == file);
    processes().find(|(_, process)| descriptors(process).any(is_wanted)).map(|(id, _)| id)
}

/// The id of each process, and its folder in `/proc`.
fn processes() -> impl Iterator<Item = (u32, PathBuf)> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    entries.filter_map(|entry| Some((entry.file_name().to_str()?.parse().ok()?, entry.path())))
}

/// The links to the open files of a process. Those of another user cannot be read.
fn descriptors(process: &Path) -> impl Iterator<Item = fs::DirEntry> {
    fs::read_dir(process.join("fd")).into_iter().flatten().flatten()
}

/// The process's umask. The system call that returns it also changes it, for all threads.
pub fn file_creation_mask() -> u32 {
    const USUAL_MASK: u32 = 0o022;
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| line.strip_prefix("Umask:"));
    mask.and_then(|mask| u32::from_str_radix(mask.trim(), 8).ok()).unwrap_or(USUAL_MASK)
}

/// Tries to create a file without a name, which leaves nothing behind. None if that succeeds, or says nothing: a full disk
/// can be emptied. Where the file system has no such files, the permissions have to do.
pub fn unwritable(directory: &Path) -> Option<io::Error> {
    let flags = OFlags::TMPFILE | OFlags::WRONLY | OFlags::CLOEXEC;
    match open(directory, flags, Mode::RUSR | Mode::WUSR) {
        Err(error @ (Errno::ACCESS | Errno::PERM | Errno::ROFS | Errno::NOENT | Errno::NOTDIR)) => {
            Some(error.into())
        }
        Err(Errno::OPNOTSUPP | Errno::ISDIR | Errno::INVAL) => portable::unwritable(directory),
        _ => None,
    }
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
