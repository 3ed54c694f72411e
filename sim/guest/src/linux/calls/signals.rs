//! Signals, and waiting for children. The kernel queues signals as usual, and delivers them when a thread goes on.

use rustix::io::Errno;
use syscalls::Sysno;

use super::time::NANOSECOND;
use super::{Caller, Outcome, Reply, Waited};
use crate::linux::kernel::{NEVER, Wait};
use crate::linux::vdso::SCRATCH_AT;

const fn bit(signal: i32) -> u64 {
    1 << (signal - 1)
}

/// Without a handler these do nothing. The kernel queues them for a traced thread all the same.
const HARMLESS: u64 = bit(libc::SIGCHLD) | bit(libc::SIGURG) | bit(libc::SIGWINCH) | bit(libc::SIGCONT);
const RUSAGE_BYTES: usize = size_of::<libc::rusage>();

#[derive(Default)]
pub(super) struct Signals {
    pub(super) pending: u64,
    blocked: u64,
    ignored: u64,
}

impl Caller<'_> {
    pub(super) fn signals(&mut self) -> Signals {
        if !self.thread.may_have_signal {
            return Signals::default();
        }
        let set = self.thread.tracee.signal_sets();
        let pending = set("SigPnd:") | set("ShdPnd:");
        self.thread.may_have_signal = pending != 0;
        Signals { pending, blocked: set("SigBlk:"), ignored: set("SigIgn:") | HARMLESS & !set("SigCgt:") }
    }

    /// Whether a signal would interrupt the thread, with `mask` in place of its blocked ones.
    pub(super) fn has_signal(&mut self, mask: Option<u64>) -> bool {
        let Signals { pending, blocked, ignored } = self.signals();
        pending & !mask.unwrap_or(blocked) & !ignored != 0
    }

    /// The filter traps `rt_sigaction` only for SIGSEGV, whose action a trapped instruction can reset.
    pub(super) fn set_fault_action(&mut self, action_at: u64) -> Outcome {
        if action_at != 0 && self.call.arguments[3] == 8 {
            self.process().fault_action = self.thread.tracee.read_words(action_at)?;
        }
        Ok(Reply::Pass)
    }

    pub(super) fn send_signal(&mut self, signal: u64) -> Outcome {
        if signal as i32 == 0 {
            return Ok(Reply::Pass);
        }
        let result = self.execute_with(&[]);
        self.thread.has_killed = signal as i32 == libc::SIGKILL;
        self.thread.announce_signal();
        self.kernel.announce_signal();
        Ok(Reply::Yield(result))
    }

    pub(super) fn await_signal(&mut self, mask_at: u64) -> Outcome {
        match self.wait(Vec::new(), NEVER, self.read_optional(mask_at)?) {
            Waited::Blocked(reply) => Ok(reply),
            Waited::Interrupted | Waited::TimedOut => Ok(Reply::Pass),
        }
    }

    pub(super) fn take_signal(&mut self) -> Outcome {
        let [wanted, _, timeout, ..] = self.call.arguments;
        if self.signals().pending & self.read_optional(wanted)?.ok_or(Errno::FAULT)? != 0 {
            return Ok(Reply::Pass);
        }
        // This call is never restarted.
        self.wait_or_fail(Vec::new(), self.read_time(timeout, NANOSECOND)?.min(NEVER - 1), Errno::AGAIN)
    }

    pub(super) fn await_child(&mut self) -> Outcome {
        let (arguments, is_waitid) = (self.call.arguments, self.call.number == Sysno::waitid);
        let (options, usage) = if is_waitid { (3, 4) } else { (2, 3) };
        let mut changes = vec![(options, arguments[options] | libc::WNOHANG as u64), (usage, 0)];
        let info = if arguments[2] == 0 { SCRATCH_AT } else { arguments[2] };
        changes.extend(is_waitid.then_some((2, info)));
        let result = self.execute_with(&changes);
        // The child's ID is the fifth integer of a `siginfo_t`.
        let is_none = result == 0 && (!is_waitid || self.thread.tracee.read_u32(info + 16)? == 0);
        if is_none && arguments[options] as i32 & libc::WNOHANG == 0 {
            return self.wait_or_fail(Vec::new(), NEVER, Errno::AGAIN);
        }
        if result >= 0 {
            self.thread.tracee.write(arguments[usage], &[0; RUSAGE_BYTES])?;
        }
        Ok(Reply::Value(result))
    }

    /// The kernel reports the end of a process's first thread only after the others, so that one ends last.
    pub(super) fn exit_thread(&mut self) -> Outcome {
        self.process().count_real_cpu_time();
        if self.call.number == Sysno::exit_group {
            return Ok(Reply::Pass);
        }
        let has_others = self.kernel.threads.values().any(|other| other.process == self.thread.process);
        if has_others && self.thread.tracee.tid == self.thread.tracee.leader {
            if self.call.deadline.replace(NEVER).is_none() {
                let _ = self.release_futexes();
                self.kernel.notice_exit(self.thread.process);
            }
            return Ok(Reply::Block(Wait { files: Vec::new(), until: NEVER }));
        }
        self.thread.exits_alone = has_others;
        Ok(Reply::Pass)
    }
}
