//! The seccomp filter. Calls that never block and show nothing of the real world run untouched; every other one is
//! trapped.

use syscalls::Sysno::{self, *};

use super::x86_64::AUDIT_ARCH;

#[rustfmt::skip]
const UNTOUCHED: &[Sysno] = &[
    // Memory
    brk, munmap, mremap, mprotect, madvise, mincore, mlock, mlock2, munlock, mlockall, munlockall,
    membarrier, memfd_create, pkey_alloc, pkey_free, pkey_mprotect, shmget, shmat, shmdt, shmctl,
    // Descriptors
    close, close_range, dup, dup2, dup3, ioctl, pipe, pipe2, eventfd, eventfd2, epoll_create, epoll_create1, epoll_ctl,
    inotify_init, inotify_init1, inotify_add_watch, inotify_rm_watch, socketpair, pidfd_open,
    // Files
    access, faccessat, faccessat2, chdir, fchdir, getcwd, getdents, getdents64, lseek, pread64, preadv, readahead,
    readlink, readlinkat, umask, fadvise64, sync_file_range, getxattr, lgetxattr, fgetxattr, listxattr, llistxattr,
    flistxattr,
    // Processes; ptrace reports those that matter
    clone, clone3, fork, vfork, execve, execveat, set_tid_address, set_robust_list, get_robust_list, prctl,
    arch_prctl, getpid, getppid, gettid, getpgid, getpgrp, setpgid, getsid, setsid, getrlimit, setrlimit, prlimit64,
    getpriority, setpriority, ioprio_get, ioprio_set, sched_getparam, sched_getscheduler, sched_getattr,
    sched_get_priority_min, sched_get_priority_max, uname, clock_getres,
    // Users
    getuid, geteuid, getgid, getegid, getresuid, getresgid, getgroups, setuid, setgid, setreuid, setregid, setresuid,
    setresgid, setfsuid, setfsgid, setgroups, capget, capset,
    // Signals. A call that is restarted has had a timeout of zero.
    rt_sigprocmask, rt_sigreturn, rt_sigpending, sigaltstack, restart_syscall,
];

/// The filter as `struct sock_filter`, one word for each instruction.
pub(super) fn program() -> Vec<u64> {
    let instruction = |code: u32, if_true: usize, if_false: usize, value: u32| {
        let jump = |distance: usize| u64::from(u8::try_from(distance).expect("the list is short"));
        u64::from(code) | jump(if_true) << 16 | jump(if_false) << 24 | u64::from(value) << 32
    };
    let load = |offset| instruction(libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, 0, 0, offset);
    let equals = libc::BPF_JMP | libc::BPF_JEQ | libc::BPF_K;
    let verdict = |action| instruction(libc::BPF_RET | libc::BPF_K, 0, 0, action);
    let count = UNTOUCHED.len();
    // A call in the convention of 32-bit programs has other numbers.
    let mut program =
        vec![load(4), instruction(equals, 1, 0, AUDIT_ARCH), verdict(libc::SECCOMP_RET_TRAP), load(0)];
    // These two are trapped only for some arguments: a mapping through which a file can change, and SIGSEGV.
    let (has_bit, argument) = (libc::BPF_JMP | libc::BPF_JSET | libc::BPF_K, |at: u32| load(16 + 8 * at));
    program.extend([
        instruction(equals, 0, 5, mmap.id() as u32),
        argument(3),
        instruction(has_bit, 0, count + 7, libc::MAP_SHARED as u32),
        instruction(has_bit, count + 6, 0, libc::MAP_ANONYMOUS as u32),
        argument(2),
        instruction(has_bit, count + 3, count + 4, libc::PROT_WRITE as u32),
        instruction(equals, 0, 2, rt_sigaction.id() as u32),
        argument(0),
        instruction(equals, count, count + 1, libc::SIGSEGV as u32),
    ]);
    let calls = UNTOUCHED.iter().enumerate();
    program.extend(calls.map(|(at, call)| instruction(equals, count - at, 0, call.id() as u32)));
    program.extend([verdict(libc::SECCOMP_RET_TRACE), verdict(libc::SECCOMP_RET_ALLOW)]);
    program
}
