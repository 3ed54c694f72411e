//! Futexes. The tracer keeps their queues itself, since the kernel's would let two threads run at once.

use libc::{FUTEX_OWNER_DIED, FUTEX_TID_MASK, FUTEX_WAITERS};
use rustix::io::Errno;
use syscalls::Sysno;

use super::time::NANOSECOND;
use super::{Caller, OK, Outcome, Reply, Waited};
use crate::Halt;
use crate::linux::kernel::{Kernel, Number};
use crate::linux::tracee::RESTART_ALWAYS;
use crate::linux::vdso::SCRATCH_AT;

const PAGE_BYTES: u64 = 4096;
/// Linux follows a list of robust futexes this far.
const ROBUST_MAX: usize = 2048;

pub(super) struct FutexWait {
    address: u64,
    value: u32,
    bits: u32,
    is_shared: bool,
    since: u64,
    is_woken: bool,
}

impl Kernel {
    /// A thread of `process` has ended. The kernel has changed the words of its robust futexes and the one that
    /// `pthread_join` waits on, but has found no waiters in its own queues.
    pub(in crate::linux) fn notice_exit(&mut self, process: Number) {
        for thread in self.threads.values_mut() {
            let Some(call) = &mut thread.call else { continue };
            let wait = call.futex.as_mut().filter(|wait| wait.is_shared || thread.process == process);
            if let Some(wait) = wait.filter(|wait| thread.tracee.read_u32(wait.address) != Ok(wait.value)) {
                (wait.is_woken, thread.wait) = (true, None);
            } else if call.number == Sysno::exit {
                thread.wait = None;
            }
        }
    }
}

impl Caller<'_> {
    pub(super) fn futex(&mut self) -> Outcome {
        let [address, operation, count, timeout, _, last] = self.call.arguments;
        let (operation, count) = (operation as i32, count as u32);
        let is_shared = operation & libc::FUTEX_PRIVATE_FLAG == 0;
        let is_wall_clock = operation & libc::FUTEX_CLOCK_REALTIME != 0;
        match operation & libc::FUTEX_CMD_MASK {
            _ if !address.is_multiple_of(4) => Err(Errno::INVAL.into()),
            libc::FUTEX_WAIT_BITSET | libc::FUTEX_WAKE_BITSET if last as u32 == 0 => Err(Errno::INVAL.into()),
            libc::FUTEX_WAIT => self.await_wake(u32::MAX, is_shared, self.read_time(timeout, NANOSECOND)?),
            libc::FUTEX_WAIT_BITSET => {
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
            command @ (libc::FUTEX_LOCK_PI | libc::FUTEX_LOCK_PI2) => {
                let is_wall_clock = is_wall_clock || command == libc::FUTEX_LOCK_PI;
                let timeout = self.time_until(self.read_time(timeout, NANOSECOND)?, is_wall_clock);
                self.lock_futex(is_shared, Some(timeout))
            }
            libc::FUTEX_TRYLOCK_PI => self.lock_futex(is_shared, None),
            libc::FUTEX_UNLOCK_PI => self.unlock_futex(is_shared),
            other => Err(Halt::not_modelled(format_args!("the futex operation {other}")).into()),
        }
    }

    /// A lock with priority inheritance, whose word holds its owner's ID. Threads have no priorities here.
    fn lock_futex(&mut self, is_shared: bool, timeout: Option<u64>) -> Outcome {
        let (address, tracee) = (self.call.arguments[0], &self.thread.tracee);
        let (word, own_id) = (tracee.read_u32(address)?, tracee.own_id());
        match word & FUTEX_TID_MASK {
            0 => {
                return Ok(tracee
                    .write(address, &(word | own_id).to_ne_bytes())
                    .map(|()| Reply::Value(0))?);
            }
            owner if owner == own_id => return Err(Errno::DEADLK.into()),
            _ => {}
        }
        let (timeout, value, since) = (timeout.ok_or(Errno::AGAIN)?, word | FUTEX_WAITERS, self.kernel.clock);
        tracee.write(address, &value.to_ne_bytes())?;
        self.call.futex =
            Some(FutexWait { address, value, bits: u32::MAX, is_shared, since, is_woken: false });
        match self.wait(Vec::new(), timeout, None) {
            Waited::Blocked(reply) => Ok(reply),
            Waited::Interrupted => Ok(Reply::Value(RESTART_ALWAYS)),
            Waited::TimedOut => Err(Errno::TIMEDOUT.into()),
        }
    }

    /// All waiters try again.
    fn unlock_futex(&mut self, is_shared: bool) -> Outcome {
        let (address, tracee) = (self.call.arguments[0], &self.thread.tracee);
        if tracee.read_u32(address)? & FUTEX_TID_MASK != tracee.own_id() {
            return Err(Errno::PERM.into());
        }
        tracee.write(address, &[0; 4])?;
        self.wake(u32::MAX, is_shared, u32::MAX).map(|_| Reply::Yield(0))
    }

    /// Does what the kernel does when a thread ends, for one whose end the tracer delays.
    pub(super) fn release_futexes(&mut self) -> Result<(), Errno> {
        let tracee = &mut self.thread.tracee;
        if tracee.execute(Sysno::prctl, &[libc::PR_GET_TID_ADDRESS as u64, SCRATCH_AT]) == 0 {
            tracee.write(tracee.read_words::<1>(SCRATCH_AT)?[0], &[0; 4])?;
        }
        tracee.try_execute(Sysno::get_robust_list, &[0, SCRATCH_AT, SCRATCH_AT + 8])?;
        let ([head], own_id) = (tracee.read_words(SCRATCH_AT)?, tracee.own_id());
        let [_, offset] = tracee.read_words(head)?;
        // The lowest bit of a link marks a lock with priority inheritance.
        let next =
            |entry: &u64| tracee.read_words(*entry).ok().map(|[link]| link & !1).filter(|link| *link != head);
        for entry in std::iter::successors(next(&head), next).take(ROBUST_MAX) {
            let address = entry.wrapping_add(offset);
            let word = tracee.read_u32(address)?;
            if word & FUTEX_TID_MASK == own_id {
                tracee.write(address, &(word & FUTEX_WAITERS | FUTEX_OWNER_DIED).to_ne_bytes())?;
            }
        }
        Ok(())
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
