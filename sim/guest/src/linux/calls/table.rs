//! Which function handles which trapped call.

use rustix::event::PollFlags;
use rustix::io::Errno;
use syscalls::Sysno::{self, *};

use super::descriptors::Buffer::{Addressed, File, Message, Plain, Vector};
use super::files::{At, CWD};
use super::metadata::NO_FOLLOW;
use super::{Caller, OK, Outcome};

/// It gets the call's arguments.
type Handler = fn(&mut Caller<'_>, [u64; 6]) -> Outcome;

/// The names of the system calls that the tracer models.
pub fn modelled_calls() -> Vec<&'static str> {
    Sysno::iter().filter(|call| handler(*call).is_some()).map(|call| call.name()).collect()
}

/// The numbers of the system calls that always fail.
pub fn refused_calls() -> Vec<i32> {
    Sysno::iter().filter(|call| refusal(*call).is_some()).map(|call| call.id()).collect()
}

/// The tracer only keeps its books for these. They take no time, switch no thread and leave no trace, like calls that
/// are not trapped. So a call can move here from `filter.rs` without changing recorded runs. Only the disk of a
/// real server can make one of them wait.
#[rustfmt::skip]
pub(in crate::linux) fn is_instant(call: Sysno) -> bool {
    matches!(call,
        mmap | msync | mkdir | mkdirat | rmdir | rename | renameat | renameat2 | link | linkat | unlink | unlinkat
        | symlink | symlinkat | mknod | mknodat | chmod | fchmod | fchmodat | chown | fchown | lchown | fchownat
        | truncate | ftruncate | fallocate | fsync | fdatasync | syncfs | utime | utimes | utimensat | futimesat
        | setxattr | lsetxattr | fsetxattr | removexattr | lremovexattr | fremovexattr | pwrite64 | pwritev
        | copy_file_range | exit_group | rt_sigaction)
}

/// Programs do without these calls, as on an older kernel.
#[rustfmt::skip]
pub(super) fn refusal(call: Sysno) -> Option<Errno> {
    match call {
        rseq | io_uring_setup | io_setup | epoll_pwait2 | openat2 | fchmodat2 | preadv2 | pwritev2 | sendmmsg
        | recvmmsg | futex_waitv | userfaultfd | perf_event_open | get_mempolicy | set_mempolicy | mbind
        | move_pages | name_to_handle_at | landlock_create_ruleset | keyctl | add_key | request_key | kcmp | mseal
        | map_shadow_stack | cachestat | statmount | listmount => Some(Errno::NOSYS),
        splice | tee | vmsplice => Some(Errno::INVAL),
        _ => None,
    }
}

pub(super) fn handler(call: Sysno) -> Option<Handler> {
    Some(match call {
        read => |it, a| it.transfer(PollFlags::IN, Plain(a[1], a[2]), 0),
        write => |it, a| it.transfer(PollFlags::OUT, Plain(a[1], a[2]), 0),
        readv => |it, a| it.transfer(PollFlags::IN, Vector(a[1], a[2]), 0),
        writev => |it, a| it.transfer(PollFlags::OUT, Vector(a[1], a[2]), 0),
        recvfrom => |it, a| it.transfer(PollFlags::IN, Addressed(a[1], a[2], a[4], a[5]), a[3]),
        sendto => |it, a| it.transfer(PollFlags::OUT, Addressed(a[1], a[2], a[4], a[5]), a[3]),
        recvmsg => |it, a| it.transfer(PollFlags::IN, Message(a[1]), a[2]),
        sendmsg => |it, a| it.transfer(PollFlags::OUT, Message(a[1]), a[2]),
        sendfile => |it, a| it.transfer(PollFlags::OUT, File(a[3]), 0),
        flock | fcntl => |it, _| it.lock(),
        epoll_wait => |it, _| it.epoll(0),
        epoll_pwait => |it, a| it.epoll(a[4]),
        poll | ppoll => |it, _| it.poll(),
        select | pselect6 => |it, _| it.select(),
        futex => |it, _| it.futex(),
        semget => |it, _| it.get_semaphores(),
        semop => |it, _| it.change_semaphores(0),
        semtimedop => |it, a| it.change_semaphores(a[3]),
        semctl => |it, _| it.control_semaphores(),

        socket => |it, _| it.socket(),
        connect => |it, _| it.connect(),
        bind => |it, _| it.bind(),
        listen => |it, _| it.listen(),
        accept => |it, _| it.accept(0),
        accept4 => |it, a| it.accept(a[3]),
        shutdown => |it, _| it.shut_down(),
        getsockname | getpeername => |it, _| it.socket_name(),
        setsockopt => |it, _| it.set_option(),
        getsockopt => |it, _| it.get_option(),

        clock_gettime | gettimeofday | time => |it, _| it.tell_time(),
        nanosleep => |it, a| it.sleep(libc::CLOCK_MONOTONIC as u64, 0, a[0], a[1]),
        clock_nanosleep => |it, a| it.sleep(a[0], a[1], a[2], a[3]),
        sched_yield => |it, _| it.yield_core(),
        alarm | setitimer | getitimer => |it, _| it.interval_timer(),
        timer_create | timer_settime | timer_gettime | timer_getoverrun | timer_delete => {
            |it, _| it.posix_timer()
        }
        timerfd_create | timerfd_settime | timerfd_gettime => |it, _| it.timer_file(),

        kill | tkill | rt_sigqueueinfo | pidfd_send_signal => |it, a| it.send_signal(a[1]),
        tgkill | rt_tgsigqueueinfo => |it, a| it.send_signal(a[2]),
        pause => |it, _| it.await_signal(0),
        rt_sigsuspend => |it, a| it.await_signal(a[0]),
        rt_sigtimedwait => |it, _| it.take_signal(),
        rt_sigaction => |it, a| it.set_fault_action(a[1]),
        signalfd => |it, _| it.signal_file(0),
        signalfd4 => |it, a| it.signal_file(a[3]),
        wait4 | waitid => |it, _| it.await_child(),
        exit | exit_group => |it, _| it.exit_thread(),

        getrandom => |it, _| it.get_random(),
        getrusage | times | sysinfo | sched_getaffinity | getcpu => |it, _| it.describe_system(),
        // There is one core, and the seed schedules.
        sched_setaffinity | sched_setscheduler | sched_setparam | sched_setattr => |_, _| OK,
        _ => return file_handler(call),
    })
}

fn file_handler(call: Sysno) -> Option<Handler> {
    Some(match call {
        open => |it, a| it.open(At(CWD, a[0]), a[1], a[2]),
        openat => |it, a| it.open(At(a[0], a[1]), a[2], a[3]),
        creat => {
            |it, a| it.open(At(CWD, a[0]), (libc::O_CREAT | libc::O_WRONLY | libc::O_TRUNC) as u64, a[1])
        }
        stat | lstat => |it, a| it.stat(At(CWD, a[0]), a[1]),
        fstat => |it, a| it.stat(At(a[0], 0), a[1]),
        newfstatat => |it, a| it.stat(At(a[0], a[1]), a[2]),
        statx => |it, a| it.statx(At(a[0], a[1]), a[4]),
        statfs | fstatfs => |it, a| it.statfs(a[1]),

        pwrite64 => |it, a| it.write_at(a[0], Plain(a[1], a[2]), Some(a[3])),
        pwritev => |it, a| it.write_at(a[0], Vector(a[1], a[2]), Some(a[3])),
        copy_file_range => |it, _| it.copy_range(),
        truncate => |it, a| it.truncate(At(CWD, a[0]), a[1]),
        ftruncate => |it, a| it.truncate(At(a[0], 0), a[1]),
        fallocate => |it, _| it.allocate(),
        fsync | fdatasync | syncfs | sync => |it, _| it.sync(),
        mmap => |it, _| it.map(),
        msync => |it, _| it.sync_mapping(),

        mkdir | mknod => |it, a| it.create(At(CWD, a[0])),
        mkdirat | mknodat => |it, a| it.create(At(a[0], a[1])),
        link | symlink => |it, a| it.create(At(CWD, a[1])),
        linkat => |it, a| it.create(At(a[2], a[3])),
        symlinkat => |it, a| it.create(At(a[1], a[2])),
        unlink | rmdir => |it, a| it.remove(At(CWD, a[0])),
        unlinkat => |it, a| it.remove(At(a[0], a[1])),
        rename => |it, a| it.rename(At(CWD, a[0]), At(CWD, a[1]), 0),
        renameat => |it, a| it.rename(At(a[0], a[1]), At(a[2], a[3]), 0),
        renameat2 => |it, a| it.rename(At(a[0], a[1]), At(a[2], a[3]), a[4]),

        chmod | chown | setxattr | removexattr => |it, a| it.set_attribute(At(CWD, a[0]), 0),
        lchown | lsetxattr | lremovexattr => |it, a| it.set_attribute(At(CWD, a[0]), NO_FOLLOW),
        fchmod | fchown | fsetxattr | fremovexattr => |it, a| it.set_attribute(At(a[0], 0), 0),
        fchmodat => |it, a| it.set_attribute(At(a[0], a[1]), 0),
        fchownat => |it, a| it.set_attribute(At(a[0], a[1]), a[4]),
        utime | utimes => |it, a| it.set_times(At(CWD, a[0]), a[1], 0),
        futimesat => |it, a| it.set_times(At(a[0], a[1]), a[2], 0),
        utimensat => |it, a| it.set_times(At(a[0], a[1]), a[2], a[3]),
        _ => return None,
    })
}
