//! The system calls that have no safe wrapper: ptrace, another process's memory, clone, real-time signals.
#![allow(unsafe_code, reason = "these calls of the kernel have no safe binding")]

use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::ptr::null_mut;

use libc::{c_long, c_void, user_regs_struct};

/// The ID of a thread, as the tracer sees it. It differs from run to run, so no decision may depend on its value.
pub(super) type Tid = libc::pid_t;
/// What `waitpid` reports.
pub(super) type Status = libc::c_int;

std::arch::global_asm!(include_str!("clock_x86_64.s"));

unsafe extern "C" {
    /// The functions of the guests' vDSO. Here they are only data.
    #[link_name = "squall_guest_clock"]
    pub(super) safe static CLOCK_CODE: [u8; 512];
}

fn checked(result: c_long) -> io::Result<c_long> {
    if result == -1 { Err(io::Error::last_os_error()) } else { Ok(result) }
}

/// # Safety
/// If the request takes `data` for a pointer, it must be valid for that request.
unsafe fn ptrace(request: impl Into<c_long>, tid: Tid, address: u64, data: u64) -> io::Result<()> {
    checked(unsafe { libc::syscall(libc::SYS_ptrace, request.into(), c_long::from(tid), address, data) })
        .map(drop)
}

pub(super) fn set_options(tid: Tid, options: i32) -> io::Result<()> {
    // SAFETY: `data` is a number.
    unsafe { ptrace(libc::PTRACE_SETOPTIONS, tid, 0, options as u64) }
}

/// Lets a stopped thread go on. With `stepping` it also stops when a system call begins or returns.
pub(super) fn resume(tid: Tid, stepping: bool, signal: i32) {
    let request = if stepping { libc::PTRACE_SYSCALL } else { libc::PTRACE_CONT };
    // SAFETY: `data` is a number. It fails for a thread that was killed, whose end the next wait reports.
    let _ = unsafe { ptrace(request, tid, 0, signal as u64) };
}

pub(super) fn no_registers() -> user_regs_struct {
    // SAFETY: it consists of integers.
    unsafe { std::mem::zeroed() }
}

/// `None` if the thread has been killed.
pub(super) fn registers(tid: Tid) -> Option<user_regs_struct> {
    let mut registers = no_registers();
    // SAFETY: the kernel writes one `user_regs_struct`.
    unsafe { ptrace(libc::PTRACE_GETREGS, tid, 0, &raw mut registers as u64) }.ok().map(|()| registers)
}

pub(super) fn set_registers(tid: Tid, registers: &user_regs_struct) {
    // SAFETY: the kernel reads one `user_regs_struct`.
    let _ = unsafe { ptrace(libc::PTRACE_SETREGS, tid, 0, std::ptr::from_ref(registers) as u64) };
}

/// The thread that the last event has created.
pub(super) fn event_message(tid: Tid) -> Tid {
    let mut message = 0_u64;
    // SAFETY: the kernel writes one word.
    let _ = unsafe { ptrace(libc::PTRACE_GETEVENTMSG, tid, 0, &raw mut message as u64) };
    message as Tid
}

/// Sets the blocked signals, and returns those that were blocked.
pub(super) fn swap_signal_mask(tid: Tid, mask: u64) -> u64 {
    let mut old = 0_u64;
    // SAFETY: the kernel writes and reads 8 bytes.
    unsafe {
        let _ = ptrace(libc::PTRACE_GETSIGMASK, tid, 8, &raw mut old as u64);
        let _ = ptrace(libc::PTRACE_SETSIGMASK, tid, 8, &raw const mask as u64);
    }
    old
}

/// Replaces a word of code, which the thread itself may not write, and returns the old one.
pub(super) fn swap_code(tid: Tid, address: u64, word: u64) -> u64 {
    let mut old = 0_u64;
    // SAFETY: the kernel writes one word here, and `word` into the other process.
    unsafe {
        let _ = ptrace(libc::PTRACE_PEEKTEXT, tid, address, &raw mut old as u64);
        let _ = ptrace(libc::PTRACE_POKETEXT, tid, address, word);
    }
    old
}

/// Returns whether all of `into` was read.
pub(super) fn read_memory(tid: Tid, address: u64, into: &mut [u8]) -> bool {
    let local = libc::iovec { iov_base: into.as_mut_ptr().cast(), iov_len: into.len() };
    let remote = libc::iovec { iov_base: address as *mut c_void, iov_len: into.len() };
    // SAFETY: the kernel writes at most `into.len()` bytes here.
    unsafe { libc::process_vm_readv(tid, &local, 1, &remote, 1, 0) == into.len() as isize }
}

/// Returns whether all of `bytes` was written.
pub(super) fn write_memory(tid: Tid, address: u64, bytes: &[u8]) -> bool {
    let local = libc::iovec { iov_base: bytes.as_ptr().cast_mut().cast(), iov_len: bytes.len() };
    let remote = libc::iovec { iov_base: address as *mut c_void, iov_len: bytes.len() };
    // SAFETY: the kernel only reads here, and `tid` is another process.
    unsafe { libc::process_vm_writev(tid, &local, 1, &remote, 1, 0) == bytes.len() as isize }
}

/// Waits for an event of a thread that this thread traces. `None` if there is no such thread.
pub(super) fn wait() -> Option<(Tid, Status)> {
    loop {
        let mut status = 0;
        // SAFETY: the kernel writes one integer.
        match unsafe { libc::waitpid(-1, &mut status, libc::__WALL | libc::__WNOTHREAD) } {
            -1 if io::Error::last_os_error().kind() == io::ErrorKind::Interrupted => {}
            -1 => return None,
            tid => return Some((tid, status)),
        }
    }
}

/// Sends a signal to one thread. Returns false if the process has no such thread. Signal 0 only asks that.
pub(super) fn signal_thread(process: Tid, tid: Tid, signal: i32) -> bool {
    // SAFETY: it takes no pointers.
    unsafe { libc::syscall(libc::SYS_tgkill, process, tid, signal) == 0 }
}

/// Sends the signal of a timer to a process, or to one of its threads. `value` reaches the handler.
pub(super) fn signal_of_timer(process: Tid, tid: Option<Tid>, signal: i32, timer: i32, value: u64) {
    // A `siginfo_t`: number, errno, code, padding, timer, overrun, value.
    let mut info = [0_i32; 32];
    info[..8].copy_from_slice(&[signal, 0, libc::SI_TIMER, 0, timer, 0, value as i32, (value >> 32) as i32]);
    // SAFETY: the kernel reads 128 bytes.
    unsafe {
        match tid {
            Some(tid) => libc::syscall(libc::SYS_rt_tgsigqueueinfo, process, tid, signal, info.as_ptr()),
            None => libc::syscall(libc::SYS_rt_sigqueueinfo, process, signal, info.as_ptr()),
        };
    }
}

/// The CPU time of a process in nanoseconds; zero once it has been reaped.
pub(super) fn cpu_time_of(process: Tid) -> u64 {
    let (mut clock, mut time) = (0, [0_u64; 2]);
    // SAFETY: the calls write one integer and one `timespec`. The simulator has replaced libc's `clock_gettime`.
    unsafe {
        if libc::clock_getcpuclockid(process, &mut clock) == 0 {
            libc::syscall(libc::SYS_clock_gettime, clock, time.as_mut_ptr());
        }
    }
    time[0] * 1_000_000_000 + time[1]
}

/// The memory of what was sent into a Unix socket, and what its peer has not read yet.
pub(super) fn unread_by_peer(socket: &OwnedFd) -> usize {
    let mut bytes: libc::c_int = 0;
    // SAFETY: the request writes one integer.
    unsafe { libc::ioctl(socket.as_raw_fd(), libc::TIOCOUTQ, &raw mut bytes) };
    usize::try_from(bytes).unwrap_or(0)
}

/// Gives this thread a copy of the table of file descriptors.
pub(super) fn unshare_descriptors() -> io::Result<()> {
    // SAFETY: descriptors that exist stay valid in both tables. No descriptor that this thread opens later leaves it.
    checked(unsafe { libc::unshare(libc::CLONE_FILES) }.into()).map(drop)
}

/// Forks a process into new `namespaces`. It stops at once, traced by this thread, and never runs code of its own again.
/// If it may not be traced, it exits with the error's number.
pub(super) fn fork_stopped(namespaces: i32) -> io::Result<Tid> {
    let flags = c_long::from(namespaces | libc::SIGCHLD);
    // SAFETY: the child has its own memory, and makes only system calls.
    unsafe {
        let child =
            checked(libc::syscall(libc::SYS_clone, flags, null_mut::<c_void>(), 0_u64, 0_u64, 0_u64))?;
        if child == 0 {
            libc::syscall(libc::SYS_prctl, libc::PR_SET_PDEATHSIG, c_long::from(libc::SIGKILL));
            if libc::syscall(libc::SYS_ptrace, c_long::from(libc::PTRACE_TRACEME), 0_u64, 0_u64, 0_u64) == 0 {
                libc::syscall(libc::SYS_kill, libc::syscall(libc::SYS_getpid), libc::SIGSTOP);
            }
            libc::_exit(*libc::__errno_location());
        }
        Ok(child as Tid)
    }
}
