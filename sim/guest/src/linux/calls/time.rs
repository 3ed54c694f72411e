//! Clocks and sleeps.

use rustix::io::Errno;
use squall_sim::Nanos;
use syscalls::Sysno;

use super::{Caller, OK, Outcome, Reply, Waited};
use crate::linux::file_table::Timestamp;
use crate::linux::kernel::NEVER;

pub(super) const SECOND: u64 = Nanos::from_secs(1).0;
/// The units of the second field of `struct timespec` and `struct timeval`.
pub(super) const NANOSECOND: u64 = 1;
pub(super) const MICROSECOND: u64 = 1_000;
/// A thread that yields sleeps this long, and longer if it does nothing else.
const YIELD_TIME: u64 = Nanos::from_micros(50).0;

pub(super) fn is_wall_clock(clock: u64) -> bool {
    use libc::{CLOCK_REALTIME, CLOCK_REALTIME_ALARM, CLOCK_REALTIME_COARSE, CLOCK_TAI};
    matches!(clock as i32, CLOCK_REALTIME | CLOCK_REALTIME_COARSE | CLOCK_REALTIME_ALARM | CLOCK_TAI)
}

/// Negative numbers stand for the clocks of other threads.
pub(super) fn is_cpu_clock(clock: u64) -> bool {
    matches!(clock as i32, ..0 | libc::CLOCK_PROCESS_CPUTIME_ID | libc::CLOCK_THREAD_CPUTIME_ID)
}

pub(super) fn check_clock(clock: u64) -> Result<(), Errno> {
    matches!(clock as i32, i32::MIN..=libc::CLOCK_BOOTTIME_ALARM | libc::CLOCK_TAI)
        .then_some(())
        .ok_or(Errno::INVAL)
}

pub(super) fn split(time: u64, unit: u64) -> [u64; 2] {
    [time / SECOND, time % SECOND / unit]
}

impl Caller<'_> {
    pub(super) fn timestamp(&self) -> Timestamp {
        split(self.kernel.wall_clock(), NANOSECOND)
    }

    /// Reads a clock of CPU time. A negative number holds the ID of a process or, with the bit 4, of a thread.
    pub(super) fn cpu_time(&self, clock: i32) -> Result<u64, Errno> {
        let (id, is_of_thread) = match clock {
            ..0 => (!(clock >> 3) as u32, clock & 4 != 0),
            _ => (0, clock == libc::CLOCK_THREAD_CPUTIME_ID),
        };
        let mut threads = [&*self.thread].into_iter().chain(self.kernel.threads.values());
        let thread = threads.find(|thread| id == 0 || thread.tracee.own_id() == id).ok_or(Errno::INVAL)?;
        Ok(if is_of_thread { thread.cpu_time } else { self.kernel.processes[&thread.process].cpu_time })
    }

    /// Reads seconds and a fraction. A null pointer means never.
    pub(super) fn read_time(&self, address: u64, unit: u64) -> Result<u64, Errno> {
        if address == 0 {
            return Ok(NEVER);
        }
        // Only `select` carries microseconds over into seconds.
        let limit = if self.call.number == Sysno::select { SECOND } else { SECOND / unit };
        match self.thread.tracee.read_words(address)? {
            [seconds, part] if (seconds as i64) < 0 || part >= limit => Err(Errno::INVAL),
            [seconds, part] => Ok(seconds.saturating_mul(SECOND).saturating_add(part * unit)),
        }
    }

    /// The timeout of a call that waits until a clock shows this time. The wall clock can jump, so such a deadline is
    /// set anew whenever the call is looked at.
    pub(super) fn time_until(&mut self, time: u64, is_wall_clock: bool) -> u64 {
        self.call.deadline.take_if(|_| is_wall_clock);
        let due = if is_wall_clock { self.kernel.when_wall_clock_shows(time) } else { time };
        if due == NEVER { NEVER } else { due.saturating_sub(self.kernel.clock) }
    }

    /// Writes what is left of the call's timeout.
    pub(super) fn write_time_left(&self, address: u64, unit: u64) -> Result<(), Errno> {
        let left = self.call.deadline.map(|deadline| split(deadline.saturating_sub(self.kernel.clock), unit));
        left.map_or(Ok(()), |left| self.thread.tracee.write_words(address, &left))
    }

    pub(super) fn tell_time(&mut self) -> Outcome {
        let ([a, b, ..], tracee, wall) = (self.call.arguments, &self.thread.tracee, self.kernel.wall_clock());
        match self.call.number {
            Sysno::time => {
                tracee.write_words(a, &[wall / SECOND])?;
                return Ok(Reply::Value((wall / SECOND) as i64));
            }
            Sysno::gettimeofday => {
                tracee.write_words(a, &split(wall, MICROSECOND))?;
                tracee.write_words(b, &[0])?;
            }
            _ if check_clock(a).is_err() => return Err(Errno::INVAL.into()),
            _ if b == 0 => return Err(Errno::FAULT.into()),
            _ if is_wall_clock(a) => tracee.write_words(b, &split(wall, NANOSECOND))?,
            _ if is_cpu_clock(a) => tracee.write_words(b, &split(self.cpu_time(a as i32)?, NANOSECOND))?,
            _ => tracee.write_words(b, &split(self.kernel.clock, NANOSECOND))?,
        }
        OK
    }

    pub(super) fn sleep(&mut self, clock: u64, flags: u64, time_at: u64, left_at: u64) -> Outcome {
        check_clock(clock)?;
        if time_at == 0 {
            return Err(Errno::FAULT.into());
        }
        let (time, is_absolute) =
            (self.read_time(time_at, NANOSECOND)?, flags as i32 & libc::TIMER_ABSTIME != 0);
        let timeout = if is_absolute { self.time_until(time, is_wall_clock(clock)) } else { time };
        match self.wait(Vec::new(), timeout, None) {
            Waited::Blocked(reply) => Ok(reply),
            Waited::TimedOut => Ok(Reply::Yield(0)),
            Waited::Interrupted => {
                self.write_time_left(if is_absolute { 0 } else { left_at }, NANOSECOND)?;
                Err(Errno::INTR.into())
            }
        }
    }

    pub(super) fn yield_core(&mut self) -> Outcome {
        self.thread.yields = self.thread.yields.saturating_add(1);
        match self.wait(Vec::new(), YIELD_TIME << (self.thread.yields / 64).min(5), None) {
            Waited::Blocked(reply) => Ok(reply),
            Waited::TimedOut | Waited::Interrupted => OK,
        }
    }
}
