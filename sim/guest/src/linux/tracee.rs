//! A traced thread. While it is stopped in a system call, the tracer can make any calls in its name, and then answers.

use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;
use std::rc::Rc;

use rustix::io::Errno;
use syscalls::Sysno;

use super::Tracing;
use super::sys::{self, Status, Tid};
use super::vdso;
use super::x86_64::{ARCH_SET_CPUID, Registers, SYSCALL_BYTES, SYSCALL_CODE};
use crate::Variable;

/// The result with which the kernel restarts a call after a signal's handler, if that has `SA_RESTART`.
pub(super) const RESTART_AFTER_SIGNAL: i64 = -512;
/// The same for any handler.
pub(super) const RESTART_ALWAYS: i64 = -513;
const CALL_STOP: i32 = libc::SIGTRAP | 0x80;
const PAGE_BYTES: u64 = 4096;

pub(super) struct Tracee {
    pub(super) tid: Tid,
    /// The first thread of its process.
    pub(super) leader: Tid,
    pub(super) tracing: Rc<Tracing>,
    /// The thread's own, in the call in which it is stopped.
    pub(super) registers: Registers,
    /// The address of an instruction that makes a system call.
    call_at: u64,
    is_at_entry: bool,
    /// The signal that it receives when it goes on.
    pub(super) signal: i32,
    /// The process that `execute` has forked.
    pub(super) forked: Option<Tid>,
    ended: Option<Status>,
}

/// Why a thread has stopped.
pub(super) enum Event {
    /// At the entry of a call that the filter traps.
    Call,
    /// At the entry or the return of any call, within `execute`.
    Step,
    Signal(i32),
    /// It has created a thread or process. After `vfork` it has to wait for that.
    Created {
        tid: Tid,
        is_vfork: bool,
    },
    Exec,
    Ended(ExitStatus),
}

impl Tracee {
    /// Waits for the first stop of a new thread.
    pub(super) fn attach(tracing: &Rc<Tracing>, tid: Tid, leader: Tid) -> Tracee {
        let mut tracee = Tracee {
            tid,
            leader,
            tracing: Rc::clone(tracing),
            registers: Registers::none(),
            call_at: 0,
            is_at_entry: false,
            signal: 0,
            forked: None,
            ended: None,
        };
        tracee.wait();
        tracee.read_registers();
        tracee
    }

    /// Lets the thread run until its next event.
    pub(super) fn resume(&mut self) -> Event {
        let signal = std::mem::take(&mut self.signal);
        let event = self.go_on(false, signal);
        self.is_at_entry = matches!(event, Event::Call);
        if self.is_at_entry {
            self.read_registers();
        }
        event
    }

    fn go_on(&mut self, stepping: bool, signal: i32) -> Event {
        if self.ended.is_none() {
            sys::resume(self.tid, stepping, signal);
        }
        self.wait()
    }

    fn read_registers(&mut self) {
        self.registers = Registers::of(self.tid);
        self.call_at = self.registers.instruction().wrapping_sub(SYSCALL_BYTES);
    }

    fn wait(&mut self) -> Event {
        let status = self.ended.unwrap_or_else(|| self.next_status());
        if !libc::WIFSTOPPED(status) {
            self.ended = Some(status);
            return Event::Ended(ExitStatus::from_raw(status));
        }
        match (status >> 16, libc::WSTOPSIG(status)) {
            (0, CALL_STOP) => Event::Step,
            (0, signal) => Event::Signal(signal),
            (libc::PTRACE_EVENT_SECCOMP, _) => Event::Call,
            (libc::PTRACE_EVENT_EXEC, _) => Event::Exec,
            (event, _) => Event::Created {
                tid: sys::event_message(self.tid),
                is_vfork: event == libc::PTRACE_EVENT_VFORK,
            },
        }
    }

    fn next_status(&mut self) -> Status {
        let mut others = self.tracing.events.borrow_mut();
        if let Some(status) = others.remove(&self.tid) {
            return status;
        }
        while let Some((tid, status)) = sys::wait() {
            // A thread that calls `exec` takes the ID of the first one.
            if tid == self.tid || tid == self.leader && status >> 16 == libc::PTRACE_EVENT_EXEC {
                self.tid = tid;
                return status;
            }
            others.insert(tid, status);
        }
        libc::SIGKILL
    }

    pub(super) fn ended(&self) -> Option<ExitStatus> {
        self.ended.map(ExitStatus::from_raw)
    }

    /// Whether SIGKILL has reached this stopped thread.
    pub(super) fn is_killed(&self) -> bool {
        self.ended.is_some() || sys::registers(self.tid).is_none()
    }

    /// Waits for the end of a thread that has been killed.
    pub(super) fn reap(&mut self) -> ExitStatus {
        loop {
            if let Event::Ended(status) = self.wait() {
                return status;
            }
        }
    }

    /// Makes a call that does not block, and returns its raw result.
    pub(super) fn execute(&mut self, call: Sysno, arguments: &[u64]) -> i64 {
        let (number, arguments) =
            (call.id() as u64, std::array::from_fn(|at| *arguments.get(at).unwrap_or(&0)));
        let mut steps = 1;
        let mut mask = None;
        if std::mem::take(&mut self.is_at_entry) {
            self.registers.replacing_call(number, arguments).store(self.tid);
        } else {
            // The thread passes through user space, where a handler could run.
            (steps, mask) = (2, Some(sys::swap_signal_mask(self.tid, u64::MAX)));
            self.registers.making_call(self.call_at, number, arguments).store(self.tid);
        }
        while steps > 0 {
            match self.go_on(true, 0) {
                Event::Step => steps -= 1,
                Event::Created { tid, .. } => self.forked = Some(tid),
                Event::Ended(_) => return -i64::from(libc::ESRCH),
                Event::Call | Event::Signal(_) | Event::Exec => {}
            }
        }
        mask.map(|mask| sys::swap_signal_mask(self.tid, mask));
        Registers::of(self.tid).result()
    }

    /// The same with its error.
    pub(super) fn try_execute(&mut self, call: Sysno, arguments: &[u64]) -> Result<u64, Errno> {
        match self.execute(call, arguments) {
            error @ -4095..0 => Err(Errno::from_raw_os_error(-error as i32)),
            result => Ok(result as u64),
        }
    }

    /// Lets the kernel execute the thread's own call.
    pub(super) fn pass(&mut self, call: Sysno) {
        if !self.is_at_entry {
            let result = self.execute(call, &self.registers.arguments());
            self.answer(result);
        }
    }

    /// Ends the thread's call with this result.
    pub(super) fn answer(&mut self, result: i64) {
        if matches!(result, RESTART_AFTER_SIGNAL | RESTART_ALWAYS) && self.is_at_entry {
            // The kernel restarts no call that it has skipped.
            self.execute(Sysno::getpid, &[]);
        }
        self.registers.returning(result, self.is_at_entry).store(self.tid);
    }

    /// Goes from the event of `exec` to the return of that call.
    pub(super) fn finish_exec(&mut self) {
        self.go_on(true, 0);
    }

    /// Gives a program that stands at its first instruction the simulated clock, `random` in place of the kernel's
    /// random bytes, and the variables.
    pub(super) fn prepare_program(&mut self, random: [u8; 16], variables: &[Variable]) -> Result<(), Errno> {
        self.registers = Registers::of(self.tid);
        if !self.registers.is_64_bits() {
            return Err(Errno::NOEXEC);
        }
        // The stack holds the number of arguments, then the arguments, the environment and the auxiliary vector.
        let mut at = self.add_variables(self.registers.stack(), variables)?;
        self.registers = self.registers.with_stack(at);
        at += 8 * (self.read_words::<1>(at)?[0] + 2);
        while self.read_words(at)? != [0] {
            at += 8;
        }
        for at in (at + 8..).step_by(16) {
            match self.read_words(at)? {
                [libc::AT_NULL, _] => break,
                [libc::AT_SYSINFO_EHDR, _] => self.write_words(at + 8, &[vdso::IMAGE_AT])?,
                [libc::AT_RANDOM, address] => self.write(address, &random)?,
                _ => {}
            }
        }
        self.call_at = self.registers.instruction();
        let code = sys::swap_code(self.tid, self.call_at, SYSCALL_CODE);
        let access = (libc::PROT_READ | libc::PROT_WRITE | libc::PROT_EXEC) as u64;
        let flags = (libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_FIXED) as u64;
        self.try_execute(Sysno::mmap, &[vdso::IMAGE_AT, vdso::MAPPED_BYTES, access, flags, u64::MAX])?;
        if self.execute(Sysno::arch_prctl, &[ARCH_SET_CPUID, 0]) != 0 {
            self.tracing.shows_processor.set(true);
        }
        sys::swap_code(self.tid, self.call_at, code);
        self.answer(0);
        self.write(vdso::IMAGE_AT, &vdso::image())
    }

    /// For a thread whose instruction has been emulated. If it had SIGSEGV blocked or ignored, the trap has unblocked
    /// that and reset its `action`, a `struct sigaction`.
    pub(super) fn restore_fault_action(&mut self, action: [u64; 4]) {
        let (bit, handler) = (1 << (libc::SIGSEGV - 1), action[0] as usize);
        if handler == libc::SIG_DFL || self.signal_sets()("SigCgt:") & bit != 0 {
            return;
        }
        (self.registers, self.call_at) = (Registers::of(self.tid), vdso::SYSCALL_AT);
        if self.write_words(vdso::SCRATCH_AT, &action).is_ok() {
            self.execute(Sysno::rt_sigaction, &[libc::SIGSEGV as u64, vdso::SCRATCH_AT, 0, 8]);
            self.registers.store(self.tid);
        }
        if handler != libc::SIG_IGN {
            sys::swap_signal_mask(self.tid, sys::swap_signal_mask(self.tid, u64::MAX) | bit);
        }
    }

    /// Looks up sets of signals by their names in `/proc`.
    pub(super) fn signal_sets(&self) -> impl Fn(&str) -> u64 + use<> {
        let status = self.proc_file("status");
        move |name| {
            let digits = status.lines().find_map(|line| line.strip_prefix(name));
            digits.and_then(|digits| u64::from_str_radix(digits.trim(), 16).ok()).unwrap_or(0)
        }
    }

    pub(super) fn read(&self, address: u64, len: usize) -> Result<Vec<u8>, Errno> {
        let mut bytes = vec![0; len];
        sys::read_memory(self.tid, address, &mut bytes).then_some(bytes).ok_or(Errno::FAULT)
    }

    pub(super) fn read_words<const N: usize>(&self, address: u64) -> Result<[u64; N], Errno> {
        let mut words = [[0; 8]; N];
        let is_read = sys::read_memory(self.tid, address, words.as_flattened_mut());
        is_read.then(|| words.map(u64::from_ne_bytes)).ok_or(Errno::FAULT)
    }

    pub(super) fn read_u32(&self, address: u64) -> Result<u32, Errno> {
        let mut bytes = [0; 4];
        sys::read_memory(self.tid, address, &mut bytes).then(|| u32::from_ne_bytes(bytes)).ok_or(Errno::FAULT)
    }

    /// Reads a path, up to its zero.
    pub(super) fn read_string(&self, mut address: u64) -> Result<Vec<u8>, Errno> {
        let mut text = Vec::new();
        while text.len() < libc::PATH_MAX as usize {
            let part = self.read(address, (PAGE_BYTES - address % PAGE_BYTES).min(256) as usize)?;
            let end = part.iter().position(|byte| *byte == 0);
            text.extend(&part[..end.unwrap_or(part.len())]);
            if end.is_some() {
                return Ok(text);
            }
            address += part.len() as u64;
        }
        Err(Errno::NAMETOOLONG)
    }

    /// A null pointer asks for nothing.
    pub(super) fn write(&self, address: u64, bytes: &[u8]) -> Result<(), Errno> {
        (address == 0 || sys::write_memory(self.tid, address, bytes)).then_some(()).ok_or(Errno::FAULT)
    }

    pub(super) fn write_words(&self, address: u64, words: &[u64]) -> Result<(), Errno> {
        self.write(address, &words.iter().flat_map(|word| word.to_ne_bytes()).collect::<Vec<_>>())
    }

    /// The text of a file in the thread's folder of `/proc`.
    pub(super) fn proc_file(&self, name: &str) -> String {
        let bytes = std::fs::read(format!("/proc/{}/task/{}/{name}", self.leader, self.tid));
        String::from_utf8_lossy(&bytes.unwrap_or_default()).into_owned()
    }

    /// The thread's ID, as the guest sees it.
    pub(super) fn own_id(&self) -> u32 {
        let status = self.proc_file("status");
        let ids = status.lines().find_map(|line| line.strip_prefix("NSpid:"));
        ids.and_then(|ids| ids.split_whitespace().last()?.parse().ok()).unwrap_or(0)
    }
}
