//! What each trapped system call does. The kernel executes a call only when that cannot block. Until then the thread is
//! held, and its call is looked at again whenever it is woken.

mod descriptors;
mod files;
mod futex;
mod polling;
mod signal_files;
mod signals;
mod sockets;
mod system;
mod time;
mod timers;

use std::os::fd::OwnedFd;

use rustix::event::PollFlags;
use rustix::io::Errno;
use squall_sim::Nanos;
use syscalls::Sysno;

use super::kernel::{Kernel, NEVER, Wait};
use super::processes::{Process, Thread};
use crate::Halt;
use descriptors::Buffer;
pub(super) use files::FileTable;
use futex::FutexWait;
pub(super) use timers::Timers;

/// Linux's timer slack.
const TIMEOUT_MIN: u64 = Nanos::from_micros(50).0;

/// A call in progress.
pub(super) struct Call {
    pub(super) number: Sysno,
    arguments: [u64; 6],
    /// Set when it first has to wait.
    deadline: Option<u64>,
    /// The bytes that it has moved so far.
    done: u64,
    futex: Option<FutexWait>,
}

pub(super) enum Reply {
    /// The kernel executes the call.
    Pass,
    Value(i64),
    /// The same, and the scheduler chooses the next thread.
    Yield(i64),
    Block(Wait),
}

/// A thread in a call. It is not among the kernel's threads meanwhile.
pub(super) struct Caller<'a> {
    pub(super) kernel: &'a mut Kernel,
    pub(super) thread: &'a mut Thread,
    pub(super) call: &'a mut Call,
}

enum Failure {
    Error(Errno),
    Halt(Halt),
}

type Outcome = Result<Reply, Failure>;

const OK: Outcome = Ok(Reply::Value(0));

enum Waited {
    Blocked(Reply),
    Interrupted,
    TimedOut,
}

impl Call {
    pub(super) fn new(number: Sysno, arguments: [u64; 6]) -> Call {
        Call { number, arguments, deadline: None, done: 0, futex: None }
    }
}

impl From<Errno> for Failure {
    fn from(error: Errno) -> Failure {
        Failure::Error(error)
    }
}

impl From<Halt> for Failure {
    fn from(halt: Halt) -> Failure {
        Failure::Halt(halt)
    }
}

impl Caller<'_> {
    pub(super) fn handle(mut self) -> Result<Reply, Halt> {
        match self.dispatch() {
            Ok(reply) => Ok(reply),
            Err(Failure::Error(error)) => Ok(Reply::Value(-i64::from(error.raw_os_error()))),
            Err(Failure::Halt(halt)) => Err(halt),
        }
    }

    #[rustfmt::skip]
    fn dispatch(&mut self) -> Outcome {
        use Sysno::*;
        let [a, b, c, d, e, f] = self.call.arguments;
        let (input, output) = (PollFlags::IN, PollFlags::OUT);
        match self.call.number {
            read => self.transfer(input, Buffer::Plain(b, c), 0),
            write => self.transfer(output, Buffer::Plain(b, c), 0),
            readv => self.transfer(input, Buffer::Vector(b, c), 0),
            writev => self.transfer(output, Buffer::Vector(b, c), 0),
            recvfrom => self.transfer(input, Buffer::Addressed(b, c, e, f), d),
            sendto => self.transfer(output, Buffer::Addressed(b, c, e, f), d),
            recvmsg => self.transfer(input, Buffer::Message(b), c),
            sendmsg => self.transfer(output, Buffer::Message(b), c),
            sendfile => self.transfer(output, Buffer::File, 0),
            flock | fcntl => self.lock(),
            epoll_wait => self.epoll(0),
            epoll_pwait => self.epoll(e),
            poll | ppoll => self.poll(),
            select | pselect6 => self.select(),
            futex => self.futex(),

            socket => self.socket(),
            connect => self.connect(),
            bind => self.bind(),
            listen => self.listen(),
            accept => self.accept(0),
            accept4 => self.accept(d),
            getsockname | getpeername => self.socket_name(),
            setsockopt => self.set_option(),
            getsockopt => self.get_option(),

            clock_gettime | gettimeofday | time => self.tell_time(),
            nanosleep => self.sleep(libc::CLOCK_MONOTONIC as u64, 0, a, b),
            clock_nanosleep => self.sleep(a, b, c, d),
            sched_yield => self.yield_core(),
            alarm | setitimer | getitimer => self.interval_timer(),
            timer_create | timer_settime | timer_gettime | timer_getoverrun | timer_delete => self.posix_timer(),
            timerfd_create | timerfd_settime | timerfd_gettime => self.timer_file(),

            kill | tkill | rt_sigqueueinfo | pidfd_send_signal => self.send_signal(b),
            tgkill | rt_tgsigqueueinfo => self.send_signal(c),
            pause => self.await_signal(0),
            rt_sigsuspend => self.await_signal(a),
            rt_sigtimedwait => self.take_signal(),
            signalfd => self.signal_file(0),
            signalfd4 => self.signal_file(d),
            wait4 | waitid => self.await_child(),
            exit | exit_group => self.exit_thread(),

            open => self.open(0, b),
            openat => self.open(1, c),
            stat | lstat | fstat => self.stat(b),
            newfstatat => self.stat(c),
            statx => self.statx(e),
            statfs | fstatfs => self.statfs(b),
            getrandom => self.fill_random(a, b),
            getrusage | times | sysinfo | sched_getaffinity | getcpu => self.describe_system(),

            creat | shutdown => Ok(Reply::Pass),
            // There is one core, no real disk to sync, and the seed schedules.
            sched_setaffinity | sched_setscheduler | sched_setparam | sched_setattr | sync => OK,
            // Programs do without these, as on an older kernel.
            rseq | io_uring_setup | io_setup | epoll_pwait2 | openat2 | fchmodat2 | preadv2 | pwritev2 | sendmmsg
            | recvmmsg | futex_waitv | userfaultfd | perf_event_open | get_mempolicy | set_mempolicy | mbind
            | move_pages | name_to_handle_at | landlock_create_ruleset | keyctl | add_key | request_key | kcmp | mseal
            | map_shadow_stack | cachestat | statmount | listmount => Err(Errno::NOSYS.into()),
            splice | tee | vmsplice => Err(Errno::INVAL.into()),
            other => Err(Halt::not_modelled(format_args!("the system call `{other}`")).into()),
        }
    }

    fn process(&mut self) -> &mut Process {
        self.kernel.processes.get_mut(&self.thread.process).expect("a thread has a process")
    }

    fn borrow(&self, descriptor: u64) -> Result<OwnedFd, Errno> {
        self.kernel.processes[&self.thread.process].borrow(descriptor)
    }

    /// Lets the kernel execute the call now, with these arguments changed.
    fn execute_with(&mut self, changes: &[(usize, u64)]) -> i64 {
        let mut arguments = self.call.arguments;
        changes.iter().for_each(|(position, value)| arguments[*position] = *value);
        self.thread.tracee.execute(self.call.number, &arguments)
    }

    /// Holds the thread until one of `files` is ready. The timeout counts from the call's first wait; `mask` replaces
    /// the blocked signals meanwhile.
    fn wait(&mut self, files: Vec<(OwnedFd, PollFlags)>, timeout: u64, mask: Option<u64>) -> Waited {
        let timeout = if timeout == 0 { 0 } else { timeout.max(TIMEOUT_MIN) };
        let until = *self.call.deadline.get_or_insert(self.kernel.clock.saturating_add(timeout));
        if self.call.number != Sysno::sched_yield {
            self.thread.yields = 0;
        }
        if self.has_signal(mask) {
            Waited::Interrupted
        } else if until <= self.kernel.clock {
            Waited::TimedOut
        } else {
            Waited::Blocked(Reply::Block(Wait { files, until }))
        }
    }

    /// The same for calls that end with `timed_out`, and that a signal restarts unless they have a timeout.
    fn wait_or_fail(&mut self, files: Vec<(OwnedFd, PollFlags)>, timeout: u64, timed_out: Errno) -> Outcome {
        match self.wait(files, timeout, None) {
            Waited::Blocked(reply) => Ok(reply),
            _ if self.call.done > 0 => Ok(Reply::Value(self.call.done as i64)),
            Waited::Interrupted if timeout == NEVER => Ok(Reply::Value(super::tracee::RESTART_AFTER_SIGNAL)),
            Waited::Interrupted => Err(Errno::INTR.into()),
            Waited::TimedOut => Err(timed_out.into()),
        }
    }
}
