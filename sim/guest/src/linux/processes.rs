//! The threads and processes of a machine: how they begin, change their program, and end.

use std::os::fd::OwnedFd;
use std::rc::Rc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use rand_chacha::ChaCha8Rng;
use rand_core::Rng;
use rustix::io::Errno;
use rustix::process::{Pid, PidfdFlags, PidfdGetfdFlags, pidfd_getfd, pidfd_open};
use squall_sim::random::seeded_rng;

use super::calls::Call;
use super::kernel::{Kernel, Number, Wait};
use super::sandbox::forbidden;
use super::sys::{self, Tid};
use super::tracee::Tracee;
use crate::Halt;

const THREADS_MAX: usize = 2_000;
/// The process with which a machine starts, and ends.
const FIRST: Number = 1;

static REAL_CPU_TIME: AtomicU64 = AtomicU64::new(0);

/// The real CPU time of the guests of all runs that have ended.
pub fn cpu_time() -> Duration {
    Duration::from_nanos(REAL_CPU_TIME.load(Ordering::Relaxed))
}

pub(super) struct Process {
    pub(super) leader: Tid,
    handle: Option<OwnedFd>,
    /// The thread that waits in `vfork` for this process.
    parent_in_vfork: Option<Number>,
    /// The descriptor and the inode of each signalfd.
    pub(super) signal_files: Vec<(u64, u64)>,
    /// The `struct sigaction` of SIGSEGV.
    pub(super) fault_action: [u64; 4],
    pub(super) cpu_time: u64,
    real_cpu_time: u64,
}

/// The random bytes of a thread follow from the seed and from its ancestors. They stay the same when it makes other
/// calls, or when threads run in another order.
pub(super) struct Entropy {
    own: ChaCha8Rng,
    children: ChaCha8Rng,
}

impl Entropy {
    pub(super) fn fill(&mut self, bytes: &mut [u8]) {
        self.own.fill_bytes(bytes);
    }

    fn new(seed: u64, number: u64) -> Box<Entropy> {
        Box::new(Entropy {
            own: seeded_rng(seed, "thread", number),
            children: seeded_rng(seed, "children", number),
        })
    }
}

pub(super) struct Thread {
    pub(super) number: Number,
    /// The number of its process's first thread.
    pub(super) process: Number,
    pub(super) tracee: Tracee,
    /// The call at whose entry it stands, or in which it is blocked.
    pub(super) call: Option<Call>,
    pub(super) wait: Option<Wait>,
    is_in_vfork: bool,
    /// A signal may be pending for it. Looking is slow, so the tracer looks only then.
    pub(super) may_have_signal: bool,
    /// Linux prefers the first thread of a process for its signals, and Python relies on that.
    pub(super) goes_first: bool,
    /// It has sent SIGKILL.
    pub(super) has_killed: bool,
    /// It is ending without the rest of its process.
    pub(super) exits_alone: bool,
    /// Its calls of `sched_yield` since it last blocked in another call.
    pub(super) yields: u32,
    /// Its instant calls since any other.
    pub(super) instant_calls: u32,
    pub(super) entropy: Box<Entropy>,
    pub(super) cpu_time: u64,
}

impl Thread {
    pub(super) fn announce_signal(&mut self) {
        (self.may_have_signal, self.goes_first, self.wait) =
            (true, self.tracee.tid == self.tracee.leader, None);
    }

    pub(super) fn is_ready(&self, now: u64) -> bool {
        !self.is_in_vfork && self.wait.as_ref().is_none_or(|wait| wait.until <= now)
    }
}

impl Process {
    /// To be called whenever it may be about to end.
    pub(super) fn count_real_cpu_time(&mut self) {
        let more = sys::cpu_time_of(self.leader).saturating_sub(self.real_cpu_time);
        self.real_cpu_time += more;
        REAL_CPU_TIME.fetch_add(more, Ordering::Relaxed);
    }

    pub(super) fn before_signal(&mut self, signal: i32) {
        self.count_real_cpu_time();
        if signal == libc::SIGSEGV && self.fault_action[1] as i32 & libc::SA_RESETHAND != 0 {
            self.fault_action = [0; 4];
        }
    }

    /// A duplicate of one of its descriptors.
    pub(super) fn borrow(&self, descriptor: u64) -> Result<OwnedFd, Errno> {
        // A program may pass -1 for a socket that it has closed, which rustix takes for a mistake of its own caller.
        if (descriptor as i32) < 0 {
            return Err(Errno::BADF);
        }
        pidfd_getfd(self.handle.as_ref().ok_or(Errno::MFILE)?, descriptor as i32, PidfdGetfdFlags::empty())
    }
}

impl Kernel {
    pub(super) fn add_first_process(&mut self, mut tracee: Tracee, stream: Option<u64>) -> Result<(), Halt> {
        let (world, machine) = (self.host.world(), self.host.machine());
        let of_start = (machine.index() as u64) << 32 | u64::from(world.start_count(machine));
        let mut entropy = Entropy::new(world.seed(), stream.unwrap_or(of_start));
        let prepared = self.prepare_program(&mut tracee, &mut entropy);
        self.add_thread(tracee, entropy, None, None);
        self.processes[&FIRST].borrow(0).map_err(|error| forbidden("pidfd_getfd", &error.into()))?;
        prepared
    }

    /// Gives the scheduler and each thread a stream of entropy that depends only on the seed, on `stream`, and on the
    /// thread's place among the living ones.
    pub(super) fn reseed(&mut self, stream: u64) {
        let seed = self.host.world().seed();
        self.scheduling = Some(seeded_rng(seed, "scheduling of a stream", stream));
        let mut seeds = seeded_rng(seed, "threads of a stream", stream);
        for thread in self.threads.values_mut() {
            thread.entropy = Entropy::new(seeds.next_u64(), 0);
        }
    }

    /// `parent` has created a thread or a process.
    pub(super) fn add_child(&mut self, parent: &mut Thread, tid: Tid, is_vfork: bool) -> Result<(), Halt> {
        let is_thread = sys::signal_thread(parent.tracee.leader, tid, 0);
        let leader = if is_thread { parent.tracee.leader } else { tid };
        let tracee = Tracee::attach(&Rc::clone(&parent.tracee.tracing), tid, leader);
        parent.is_in_vfork = is_vfork;
        let entropy = Entropy::new(parent.entropy.children.next_u64(), 0);
        self.add_thread(
            tracee,
            entropy,
            is_thread.then_some(parent.process),
            is_vfork.then_some(parent.number),
        );
        let Process { signal_files, fault_action, .. } = &self.processes[&parent.process];
        let inherited = (signal_files.clone(), *fault_action);
        self.processes
            .entry(self.last_number)
            .and_modify(|child| (child.signal_files, child.fault_action) = inherited);
        match self.threads.len() < THREADS_MAX {
            true => Ok(()),
            false => Err(Halt::not_modelled(format_args!("more than {THREADS_MAX} threads on one machine"))),
        }
    }

    fn add_thread(
        &mut self,
        tracee: Tracee,
        entropy: Box<Entropy>,
        process: Option<Number>,
        parent_in_vfork: Option<Number>,
    ) {
        self.last_number += 1;
        let number = self.last_number;
        if process.is_none() {
            let handle = Pid::from_raw(tracee.tid).and_then(|pid| pidfd_open(pid, PidfdFlags::empty()).ok());
            self.processes.insert(
                number,
                Process {
                    leader: tracee.tid,
                    handle,
                    parent_in_vfork,
                    signal_files: Vec::new(),
                    fault_action: [0; 4],
                    cpu_time: 0,
                    real_cpu_time: 0,
                },
            );
        }
        let thread = Thread {
            number,
            process: process.unwrap_or(number),
            tracee,
            call: None,
            wait: None,
            is_in_vfork: false,
            may_have_signal: false,
            goes_first: false,
            has_killed: false,
            exits_alone: false,
            yields: 0,
            instant_calls: 0,
            entropy,
            cpu_time: 0,
        };
        self.threads.insert(number, thread);
    }

    /// `thread` has called `exec`, which has ended the other threads of its process.
    pub(super) fn replace_program(&mut self, thread: &mut Thread) -> Result<(), Halt> {
        for mut other in self.take_threads(thread.process) {
            // Nobody reports the end of the first thread, whose ID `thread` has taken.
            if other.tracee.tid != thread.tracee.tid {
                other.tracee.reap();
            }
        }
        self.timers.forget_process(thread.process, false);
        self.release_parent(thread.process);
        thread.tracee.finish_exec();
        self.notice_exit(thread.process);
        let process = self.processes.get_mut(&thread.process);
        if let Some(process) = process.filter(|process| process.fault_action[0] as usize != libc::SIG_IGN) {
            process.fault_action = [0; 4];
        }
        self.prepare_program(&mut thread.tracee, &mut thread.entropy)
    }

    fn prepare_program(&self, tracee: &mut Tracee, entropy: &mut Entropy) -> Result<(), Halt> {
        if tracee.tracing.options.notes_inputs {
            tracee
                .tracing
                .inputs
                .borrow_mut()
                .extend(std::fs::read_link(format!("/proc/{}/exe", tracee.tid)));
        }
        let mut random = [0; 16];
        entropy.fill(&mut random);
        match tracee.prepare_program(random, &self.surroundings.variables()) {
            Err(Errno::NOEXEC) => Err(Halt::not_modelled("a 32-bit program")),
            result => result.map_err(|error| forbidden("a replacement of the vDSO", &error.into())),
        }
    }

    fn take_threads(&mut self, process: Number) -> Vec<Thread> {
        self.threads.extract_if(.., |_, thread| thread.process == process).map(|(_, thread)| thread).collect()
    }

    fn release_parent(&mut self, process: Number) {
        let parent = self.processes.get_mut(&process).and_then(|process| process.parent_in_vfork.take());
        if let Some(parent) = parent.and_then(|parent| self.threads.get_mut(&parent)) {
            parent.is_in_vfork = false;
        }
    }

    /// A thread has ended, and its process goes on.
    pub(super) fn end_thread(&mut self, number: Number) {
        let process = self.threads.remove(&number).expect("it has just run").process;
        self.notice_exit(process);
    }

    /// Waits for all threads of a process that is ending. Only then does its parent learn of it.
    pub(super) fn end_process(&mut self, process: Number) {
        self.processes.entry(process).and_modify(Process::count_real_cpu_time);
        let statuses: Vec<_> =
            self.take_threads(process).iter_mut().rev().map(|thread| thread.tracee.reap()).collect();
        if process == FIRST {
            self.exit = statuses.last().copied();
        }
        self.release_parent(process);
        self.processes.remove(&process);
        self.timers.forget_process(process, true);
        self.notice_exit(process);
        self.announce_signal();
    }

    /// Ends the processes that SIGKILL has reached.
    pub(super) fn reap_killed(&mut self) {
        let killed = |kernel: &Kernel| {
            let leaders = kernel.threads.values().filter(|thread| thread.tracee.tid == thread.tracee.leader);
            leaders.filter(|thread| thread.tracee.is_killed()).map(|thread| thread.process).next()
        };
        while let Some(process) = killed(self) {
            self.end_process(process);
        }
    }

    pub(super) fn kill_all(&mut self) {
        while let Some((&number, process)) = self.processes.last_key_value() {
            sys::signal_thread(process.leader, process.leader, libc::SIGKILL);
            self.end_process(number);
        }
    }

    /// Lets every blocked thread look whether a signal or the end of a child concerns it.
    pub(super) fn announce_signal(&mut self) {
        for thread in self.threads.values_mut() {
            thread.announce_signal();
        }
    }
}
