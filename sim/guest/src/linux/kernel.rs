//! The scheduler of one machine. It runs the machine's threads one at a time until all of them wait, and then waits in
//! the simulated world for their connections and for their earliest deadline.

use std::collections::BTreeMap;
use std::future::Future;
use std::os::fd::OwnedFd;
use std::pin::Pin;
use std::process::ExitStatus;
use std::rc::Rc;
use std::task::{Context, Poll};

use rand_chacha::ChaCha8Rng;
use rand_core::Rng;
use rustix::event::{PollFd, PollFlags, Timespec};
use squall_sim::net::Host;
use squall_sim::{ClockChanges, Mono, Nanos, SimHost};
use syscalls::Sysno;

use super::calls::{Call, Caller, Reply, Timers, is_instant};
use super::network::Network;
use super::output::Output;
use super::processes::{Process, Thread};
use super::sandbox::Sandbox;
use super::tracee::Event;
use super::vdso::CLOCK_AT;
use super::x86_64::{Registers, emulate_instruction};
use crate::{Command, Halt, HaltKind, Surroundings};

/// Times here are nanoseconds on the guest's monotonic clock, which shows this when the world begins.
pub(super) const BOOT: u64 = Nanos::from_secs(1_000).0;
pub(super) const NEVER: u64 = u64::MAX;
/// Computing takes no time, but each trapped call takes this long. So a loop that polls lets the world go on.
const CALL_TIME: u64 = Nanos::from_micros(1).0;
/// It doubles after this many calls of a machine that is never idle, up to a millisecond.
const CALLS_PER_DOUBLING: u64 = 100_000;
/// A machine whose clock is further ahead of the world waits for it.
const AHEAD_MAX: u64 = Nanos::from_micros(200).0;
/// At one of this many calls, another thread may go first.
const SWITCH_EVERY: u64 = 16;

/// More instant calls in a row may be a loop that polls, so they take time like others.
const INSTANT_CALLS_MAX: u32 = 10_000;

/// Threads and processes are numbered in the order of their creation.
pub(super) type Number = u32;

pub(super) struct Kernel {
    pub(super) host: SimHost,
    pub(super) sandbox: Rc<Sandbox>,
    pub(super) surroundings: Rc<dyn Surroundings>,
    pub(super) threads: BTreeMap<Number, Thread>,
    pub(super) processes: BTreeMap<Number, Process>,
    pub(super) last_number: Number,
    pub(super) network: Network,
    pub(super) timers: Timers,
    /// How the first process has ended.
    pub(super) exit: Option<ExitStatus>,
    pub(super) clock: u64,
    /// From that clock to the wall clock.
    pub(super) wall_offset: u64,
    clock_changes: ClockChanges,
    /// How far the clock may advance before the world does.
    limit: u64,
    /// The trapped calls since all threads last waited.
    busy_calls: u64,
    stuck_after: Nanos,
    /// After a reseeding, this chooses among threads in place of the machine's entropy.
    pub(super) scheduling: Option<ChaCha8Rng>,
    output: Output,
    alarm: Option<Alarm>,
    /// A hash of all trapped calls, which goes into the trace, and the last of them.
    digest: u64,
    last_call: Option<(Number, Sysno)>,
}

struct Alarm {
    at: u64,
    sleep: Pin<Box<dyn Future<Output = ()>>>,
}

/// What a blocked thread waits for. Waking it early does no harm, since its call is looked at again.
pub(super) struct Wait {
    /// Duplicates of the guest's descriptors.
    pub(super) files: Vec<(OwnedFd, PollFlags)>,
    pub(super) until: u64,
}

impl Kernel {
    pub(super) fn start(
        host: SimHost,
        sandbox: Rc<Sandbox>,
        command: &Command,
        stream: Option<u64>,
        surroundings: Rc<dyn Surroundings>,
    ) -> Result<Kernel, Halt> {
        let first = sandbox.spawn(command)?;
        let mut kernel = Kernel {
            host,
            sandbox,
            surroundings,
            threads: BTreeMap::new(),
            processes: BTreeMap::new(),
            last_number: 0,
            network: Network::default(),
            timers: Timers::default(),
            exit: None,
            clock: 0,
            wall_offset: 0,
            clock_changes: ClockChanges::default(),
            limit: 0,
            busy_calls: 0,
            stuck_after: command.stuck_after,
            scheduling: None,
            output: Output::default(),
            alarm: None,
            digest: 0,
            last_call: None,
        };
        kernel.add_first_process(first, stream)?;
        if let Some(stream) = stream {
            kernel.reseed(stream);
        }
        Ok(kernel)
    }

    pub(super) fn poll(&mut self, context: &mut Context<'_>) -> Poll<Result<ExitStatus, Halt>> {
        let result = self.run_threads(context);
        if let Some((thread, call)) = self.last_call.take() {
            let digest = self.digest;
            let what = format_args!("calls {digest:016x} up to {call} in thread {thread}");
            self.host.world().trace(&self.host.name(), what);
        }
        if result.is_ready() {
            self.output.read(&self.sandbox.output, &*self.surroundings);
            self.output.finish(&*self.surroundings);
        }
        result
    }

    pub(super) fn wall_clock(&self) -> u64 {
        self.clock.wrapping_add(self.wall_offset)
    }

    /// The time at which the wall clock reaches `time`, unless a fault changes it before.
    pub(super) fn when_wall_clock_shows(&self, time: u64) -> u64 {
        let rate = self.clock_changes.drift_ppm.saturating_add(1_000_000).max(1) as u128;
        let left = (u128::from(time.saturating_sub(self.wall_clock())) * 1_000_000).div_ceil(rate);
        if time == NEVER { NEVER } else { self.clock.saturating_add(left.try_into().unwrap_or(NEVER)) }
    }

    /// Catches up with the world's time, and with the faults of the wall clock.
    fn set_clocks(&mut self, context: &Context<'_>) {
        let now = self.host.now();
        let world = BOOT + now.mono.0;
        (self.clock, self.limit) = (self.clock.max(world), world + AHEAD_MAX);
        self.wall_offset = now.unix_us.saturating_mul(1_000).wrapping_sub(world);
        let before = std::mem::replace(&mut self.clock_changes, self.host.watch_clock(context.waker()));
        if before != self.clock_changes {
            self.threads.values_mut().for_each(|thread| thread.wait = None);
        }
        if before.jumps != self.clock_changes.jumps {
            self.report_jump_to_timers();
        }
    }

    fn run_threads(&mut self, context: &mut Context<'_>) -> Poll<Result<ExitStatus, Halt>> {
        self.set_clocks(context);
        self.sandbox.disk.borrow_mut().advance(self.clock);
        loop {
            self.fire_timers();
            while self.exchange(context) {}
            self.output.check_limits()?;
            if let Some(status) = self.exit {
                return Poll::Ready(Ok(status));
            }
            let ready = self.threads.iter().filter(|(_, thread)| thread.is_ready(self.clock));
            let ready: Vec<Number> = ready.map(|(number, _)| *number).collect();
            if !ready.is_empty() && self.clock <= self.limit {
                let first = ready.iter().find(|number| self.threads[number].goes_first);
                let chosen = *first.unwrap_or_else(|| &ready[self.draw(ready.len() as u64) as usize]);
                self.run(chosen)?;
                continue;
            }
            let mut next = Some(self.clock);
            if ready.is_empty() {
                let deadlines = self.threads.values().filter_map(|thread| Some(thread.wait.as_ref()?.until));
                (next, self.busy_calls) = (deadlines.chain(self.next_timer()).min(), 0);
            }
            self.wake_at(next.filter(|next| *next != NEVER), context);
            return Poll::Pending;
        }
    }

    fn wake_at(&mut self, at: Option<u64>, context: &mut Context<'_>) {
        if self.alarm.as_ref().map(|alarm| alarm.at) != at {
            self.alarm = at.map(|at| Alarm { at, sleep: Box::pin(self.host.sleep_until(Mono(at - BOOT))) });
        }
        if let Some(alarm) = &mut self.alarm {
            assert!(
                alarm.sleep.as_mut().poll(context).is_pending(),
                "a deadline that is due has been handled"
            );
        }
    }

    /// A number below `bound`, from the seed.
    fn draw(&mut self, bound: u64) -> u64 {
        if bound == 1 {
            return 0;
        }
        if let Some(scheduling) = &mut self.scheduling {
            return scheduling.next_u64() % bound;
        }
        let mut bytes = [0; 8];
        self.host.entropy(&mut bytes);
        u64::from_le_bytes(bytes) % bound
    }

    /// Moves bytes between the guest's descriptors and the world, and wakes the threads whose descriptors are ready.
    /// Returns whether it has taken bytes, after which more may be ready.
    fn exchange(&mut self, context: &mut Context<'_>) -> bool {
        self.network.receive(&self.host, &*self.surroundings, context);
        let waits =
            self.threads.values().filter_map(|thread| thread.wait.as_ref()).flat_map(|wait| &wait.files);
        let mut files = vec![PollFd::new(&self.sandbox.output, PollFlags::IN)];
        files.extend(waits.map(|(file, events)| PollFd::new(file, *events)));
        files.extend(self.network.watched());
        if !poll_now(&mut files) {
            return false;
        }
        let mut events = files.iter().map(PollFd::revents).collect::<Vec<_>>().into_iter();
        let has_output = events.next().is_some_and(|events| events.contains(PollFlags::IN));
        if has_output {
            self.output.read(&self.sandbox.output, &*self.surroundings);
        }
        for thread in self.threads.values_mut() {
            let own = events.by_ref().take(thread.wait.as_ref().map_or(0, |wait| wait.files.len()));
            if own.filter(|events| !events.is_empty()).count() > 0 {
                thread.wait = None;
            }
        }
        self.network.send(events, context) || has_output
    }

    fn run(&mut self, number: Number) -> Result<(), Halt> {
        let mut thread = self.threads.remove(&number).expect("it was chosen among them");
        (thread.wait, thread.goes_first) = (None, false);
        let tracing = Rc::clone(&thread.tracee.tracing);
        let result = self.run_slice(&mut thread);
        tracing.watchdog.watch(None);
        let (has_ended, process, is_alone) =
            (thread.tracee.ended().is_some(), thread.process, thread.exits_alone);
        self.threads.insert(number, thread);
        match has_ended {
            true if is_alone => self.end_thread(number),
            true => self.end_process(process),
            false => {}
        }
        if has_ended || std::mem::take(&mut self.threads.get_mut(&number).expect("it is back").has_killed) {
            self.reap_killed();
        }
        result
    }

    /// Runs a thread until it blocks, ends, or lets another one go first.
    fn run_slice(&mut self, thread: &mut Thread) -> Result<(), Halt> {
        let mut before_instant_calls = None;
        loop {
            let tracee = &thread.tracee;
            tracee.tracing.watchdog.watch(Some((tracee.leader, tracee.tid, self.stuck_after)));
            if let Some(mut call) = thread.call.take() {
                match (Caller { kernel: self, thread, call: &mut call }).handle()? {
                    Reply::Pass => thread.tracee.pass(call.number),
                    Reply::Value(value) => thread.tracee.answer(value),
                    Reply::Yield(value) => {
                        thread.tracee.answer(value);
                        return Ok(());
                    }
                    Reply::Block(wait) => {
                        // Even a thread that is woken in vain again and again lets the world go on.
                        self.clock += CALL_TIME;
                        (thread.call, thread.wait) = (Some(call), Some(wait));
                        return Ok(());
                    }
                }
            }
            let _ = thread.tracee.write_words(CLOCK_AT, &[self.clock, self.limit, self.wall_offset]);
            let event = thread.tracee.resume();
            let before = before_instant_calls.take().unwrap_or(self.clock);
            self.clock = match thread.tracee.read_words(CLOCK_AT) {
                Ok([clock]) => clock.clamp(self.clock, self.clock.max(self.limit + CALL_TIME)),
                Err(_) => before,
            };
            if thread.tracee.tracing.watchdog.take_alarm() {
                return Err(self.stuck(thread));
            }
            if matches!(event, Event::Call) && Kernel::begin_instant_call(thread) {
                before_instant_calls = Some(before);
                continue;
            }
            let time = CALL_TIME << (self.busy_calls / CALLS_PER_DOUBLING).min(10);
            let process = self.processes.get_mut(&thread.process).expect("a thread has a process");
            (thread.cpu_time, process.cpu_time) = (thread.cpu_time + time, process.cpu_time + time);
            match event {
                Event::Call => self.begin_call(thread),
                Event::Signal(libc::SIGSEGV) if emulate_instruction(thread.tracee.tid, self.clock) => {
                    thread.tracee.restore_fault_action(process.fault_action);
                }
                Event::Signal(libc::SIGSTOP) => return Err(Halt::not_modelled("SIGSTOP")),
                Event::Signal(signal) => {
                    process.before_signal(signal);
                    thread.tracee.signal = signal;
                }
                Event::Created { tid, is_vfork } => return self.add_child(thread, tid, is_vfork),
                Event::Exec => self.replace_program(thread)?,
                Event::Ended(_) => return Ok(()),
                Event::Step => {}
            }
            (self.clock, self.busy_calls) = (self.clock + time, self.busy_calls + 1);
            let may_switch = thread.call.is_some() && !self.threads.is_empty();
            if self.clock > self.limit || may_switch && self.draw(SWITCH_EVERY) == 0 {
                return Ok(());
            }
        }
    }

    /// False if the thread's call is another one.
    fn begin_instant_call(thread: &mut Thread) -> bool {
        let registers = &thread.tracee.registers;
        let number =
            registers.call().and_then(|number| Sysno::new(number as usize)).filter(|it| is_instant(*it));
        thread.instant_calls = number.map_or(0, |_| thread.instant_calls.saturating_add(1));
        let number = number.filter(|_| thread.instant_calls <= INSTANT_CALLS_MAX);
        thread.call = number.map(|number| Call::new(number, registers.arguments()));
        thread.call.is_some()
    }

    fn begin_call(&mut self, thread: &mut Thread) {
        let registers = &thread.tracee.registers;
        let Some(number) = registers.call().and_then(|number| Sysno::new(number as usize)) else {
            // As on an older kernel.
            return thread.tracee.answer(-i64::from(libc::ENOSYS));
        };
        for word in [thread.number.into(), number.id() as u64, self.clock] {
            self.digest = (self.digest ^ word).wrapping_mul(0x0100_0000_01b3).rotate_left(29);
        }
        self.last_call = Some((thread.number, number));
        thread.call = Some(Call::new(number, registers.arguments()));
    }

    fn stuck(&self, thread: &Thread) -> Halt {
        let (registers, seconds) = (Registers::of(thread.tracee.tid), self.stuck_after.0 as f64 / 1e9);
        let who = format!("thread {} ({})", thread.number, thread.tracee.proc_file("comm").trim());
        let text = match registers.call().and_then(|number| Sysno::new(number as usize)) {
            Some(call) => format!("is stuck: {who} has spent {seconds} s in or around the call `{call}`"),
            None => format!(
                "is stuck: {who} has computed for {seconds} s without a system call, at {:#x}. No other thread runs \
                 meanwhile, so a loop that waits for one never ends",
                registers.instruction()
            ),
        };
        Halt::new(HaltKind::Stuck, text)
    }
}

impl Drop for Kernel {
    fn drop(&mut self) {
        self.kill_all();
        self.output.read(&self.sandbox.output, &*self.surroundings);
    }
}

/// Whether any of the descriptors is ready now.
pub(super) fn poll_now(files: &mut [PollFd<'_>]) -> bool {
    rustix::io::retry_on_intr(|| rustix::event::poll(files, Some(&Timespec::default())))
        .is_ok_and(|ready| ready > 0)
}
