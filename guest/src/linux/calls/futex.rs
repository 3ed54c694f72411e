//! Futexes. The tracer keeps their queues itself, since the kernel's would let two threads run at once.

use rustix::io::Errno;
use syscalls::Sysno;

use super::time::NANOSECOND;
use super::{Call, Caller, OK, Outcome, Reply};
use crate::Halt;
use crate::linux::tracee::Tracee;

const PAGE_BYTES: u64 = 4096;

pub(super) struct FutexWait {
    address: u64,
    value: u32,
    bits: u32,
    is_shared: bool,
    since: u64,
    is_woken: bool,
}

impl Call {
    /// Whether the end of another thread of its process lets this call go on. The kernel has cleared the word that
    /// `pthread_join` waits on.
    pub(in crate::linux) fn notices_exit(&mut self, tracee: &Tracee) -> bool {
        let Some(wait) = &mut self.futex else { return self.number == Sysno::exit };
        wait.is_woken |= tracee.read_u32(wait.address) != Ok(wait.value);
        wait.is_woken
    }
}

impl Caller<'_> {
    pub(super) fn futex(&mut self) -> Outcome {
        let [address, operation, count, timeout, _, last] = self.call.arguments;
        let (operation, count) = (operation as i32, count as u32);
        let is_shared = operation & libc::FUTEX_PRIVATE_FLAG == 0;
        match operation & libc::FUTEX_CMD_MASK {
            libc::FUTEX_WAIT => self.await_wake(u32::MAX, is_shared, self.read_time(timeout, NANOSECOND)?),
            libc::FUTEX_WAIT_BITSET => {
                let is_wall_clock = operation & libc::FUTEX_CLOCK_REALTIME != 0;
                let timeout = self.time_until(self.read_time(timeout, NANOSECOND)?, is_wall_clock);
                self.await_wake(last as u32, is_shared, timeout)
            }
            libc::FUTEX_WAKE => self.wake(u32::MAX, is_shared, count),
            libc::FUTEX_WAKE_BITSET => self.wake(last as u32, is_shared, count),
            libc::FUTEX_CMP_REQUEUE if self.thread.tracee.read_u32(address)? != last as u32 => {
                Err(Errno::AGAIN.into())
            }
            // Waiters must expect to be woken early, so they are woken instead of moved.
            libc::FUTEX_REQUEUE | libc::FUTEX_CMP_REQUEUE => {
                self.wake(u32::MAX, is_shared, count.saturating_add(timeout as u32))
            }
            // The C library asks with this one whether locks can inherit priorities.
            libc::FUTEX_UNLOCK_PI => Err(Errno::NOSYS.into()),
            other => Err(Halt::not_modelled(format_args!("the futex operation {other}")).into()),
        }
    }

    fn await_wake(&mut self, bits: u32, is_shared: bool, timeout: u64) -> Outcome {
        let (address, value) = (self.call.arguments[0], self.call.arguments[2] as u32);
        match &self.call.futex {
            Some(wait) if wait.is_woken => return OK,
            Some(_) => {}
            None if self.thread.tracee.read_u32(address)? != value => return Err(Errno::AGAIN.into()),
            None => {
                let since = self.kernel.clock;
                self.call.futex = Some(FutexWait { address, value, bits, is_shared, since, is_woken: false });
            }
        }
        self.wait_or_fail(Vec::new(), timeout, Errno::TIMEDOUT)
    }

    fn wake(&mut self, bits: u32, is_shared: bool, count: u32) -> Outcome {
        let (address, process) = (self.call.arguments[0], self.thread.process);
        let mut waiters = Vec::new();
        for thread in self.kernel.threads.values_mut() {
            let Some(wait) = thread.call.as_mut().and_then(|call| call.futex.as_mut()) else { continue };
            let is_own = thread.process == process && wait.address == address;
            // Another process may have mapped the page elsewhere. All that could be meant are woken.
            let may_share = is_shared && wait.is_shared && thread.process != process;
            let is_meant = is_own || may_share && wait.address % PAGE_BYTES == address % PAGE_BYTES;
            if is_meant && !wait.is_woken && wait.bits & bits != 0 {
                waiters.push((is_own, wait, &mut thread.wait));
            }
        }
        waiters.sort_by_key(|(is_own, wait, _)| (*is_own, wait.since));
        let others = waiters.iter().filter(|(is_own, ..)| !is_own).count();
        waiters.truncate(others + count.max(1) as usize);
        let woken = waiters.len().min(count.max(1) as usize) as i64;
        for (_, wait, blocked) in waiters {
            (wait.is_woken, *blocked) = (true, None);
        }
        Ok(if woken == 0 { Reply::Value(0) } else { Reply::Yield(woken) })
    }
}
