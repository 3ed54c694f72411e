//! What each trapped system call does. The kernel executes a call only when that cannot block. Until then the thread is
//! held, and its call is looked at again whenever it is woken.

mod datagrams;
mod descriptors;
mod disk_faults;
mod fifos;
mod files;
mod futex;
mod metadata;
mod polling;
mod semaphores;
mod signal_files;
mod signals;
mod sockets;
mod storage;
mod system;
mod table;
mod time;
mod timers;

use std::cell::RefMut;
use std::os::fd::OwnedFd;

use rustix::event::PollFlags;
use rustix::io::Errno;
use squall_sim::Nanos;
use syscalls::Sysno;

use super::disk::Disk;
use super::file_table::FileTable;
use super::kernel::{Kernel, NEVER, Wait};
use super::processes::{Process, Thread};
use crate::{Halt, HaltKind};
use fifos::FifoWait;
use futex::FutexWait;
pub(super) use polling::events_of;
pub(super) use semaphores::SemaphoreTimes;
use semaphores::SemaphoreWait;
pub(super) use table::is_instant;
pub use table::{modelled_calls, refused_calls};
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
    fifo: Option<FifoWait>,
    semaphores: Option<SemaphoreWait>,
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
        Call { number, arguments, deadline: None, done: 0, futex: None, fifo: None, semaphores: None }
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

fn outside(what: impl std::fmt::Display) -> Failure {
    Halt::new(HaltKind::RealNetwork, format!("reached for the real network: it {what}")).into()
}

impl Caller<'_> {
    pub(super) fn handle(mut self) -> Result<Reply, Halt> {
        match self.dispatch() {
            Ok(reply) => Ok(reply),
            Err(Failure::Error(error)) => Ok(Reply::Value(-i64::from(error.raw_os_error()))),
            Err(Failure::Halt(halt)) => Err(halt),
        }
    }

    fn dispatch(&mut self) -> Outcome {
        let Call { number, arguments, .. } = *self.call;
        match (table::handler(number), table::refusal(number)) {
            (Some(handler), _) => {
                // A handler may change the arguments for this one look at the call.
                let outcome = match handler(self, arguments) {
                    Ok(Reply::Pass) if self.call.arguments != arguments => {
                        Ok(Reply::Value(self.execute_with(&[])))
                    }
                    outcome => outcome,
                };
                self.call.arguments = arguments;
                outcome
            }
            (_, Some(error)) => Err(error.into()),
            _ => Err(Halt::not_modelled(format_args!("the system call `{number}`")).into()),
        }
    }

    fn disk(&self) -> RefMut<'_, Disk> {
        self.kernel.sandbox.disk.borrow_mut()
    }

    fn files(&self) -> RefMut<'_, FileTable> {
        self.kernel.sandbox.files.borrow_mut()
    }

    /// The word at an address that may be null.
    fn read_optional(&self, address: u64) -> Result<Option<u64>, Errno> {
        (address != 0).then(|| self.thread.tracee.read_words(address).map(|[word]| word)).transpose()
    }

    fn process(&mut self) -> &mut Process {
        self.kernel.processes.get_mut(&self.thread.process).expect("a thread has a process")
    }

    fn borrow(&self, descriptor: u64) -> Result<OwnedFd, Errno> {
        self.kernel.processes[&self.thread.process].borrow(descriptor)
    }

    /// Lets the kernel execute the call now.
    fn execute(&mut self) -> Result<u64, Errno> {
        self.thread.tracee.try_execute(self.call.number, &self.call.arguments)
    }

    /// The same with these arguments changed, and with the raw result.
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
