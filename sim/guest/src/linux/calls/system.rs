//! Entropy, and what calls tell about the machine: one idle core and constant memory.

use rustix::io::Errno;
use syscalls::Sysno;

use super::time::{MICROSECOND, SECOND, split};
use super::{Caller, OK, Outcome, Reply};
use crate::linux::fixed_files::{FREE_BYTES, MEMORY_BYTES};

/// Larger requests get this much, as the interface allows.
const RANDOM_BYTES_MAX: u64 = 1 << 20;
const TICK: u64 = SECOND / 100;

impl Caller<'_> {
    pub(super) fn get_random(&mut self) -> Outcome {
        let [address, len, flags, ..] = self.call.arguments;
        match flags as u32 & !libc::GRND_NONBLOCK {
            0 | libc::GRND_RANDOM | libc::GRND_INSECURE => self.fill_random(&[(address, len)]),
            _ => Err(Errno::INVAL.into()),
        }
    }

    pub(super) fn fill_random(&mut self, segments: &[(u64, u64)]) -> Outcome {
        let mut filled = 0;
        for &(address, len) in segments {
            let mut bytes = vec![0; len.min(RANDOM_BYTES_MAX - filled) as usize];
            self.thread.entropy.fill(&mut bytes);
            self.thread.tracee.write(address, &bytes)?;
            filled += bytes.len() as u64;
        }
        Ok(Reply::Value(filled as i64))
    }

    pub(super) fn describe_system(&mut self) -> Outcome {
        let ([a, b, c, ..], tracee) = (self.call.arguments, &self.thread.tracee);
        let (now, cpu_time) = (self.kernel.clock, self.cpu_time(libc::CLOCK_PROCESS_CPUTIME_ID)?);
        match self.call.number {
            Sysno::getrusage => {
                let cpu_time = match a as i32 {
                    libc::RUSAGE_SELF => cpu_time,
                    libc::RUSAGE_THREAD => self.thread.cpu_time,
                    libc::RUSAGE_CHILDREN => 0,
                    _ => return Err(Errno::INVAL.into()),
                };
                let mut usage = [0; size_of::<libc::rusage>() / 8];
                usage[..2].copy_from_slice(&split(cpu_time, MICROSECOND));
                tracee.write_words(b, &usage)?;
            }
            Sysno::times => {
                tracee.write_words(a, &[cpu_time / TICK, 0, 0, 0])?;
                return Ok(Reply::Value((now / TICK) as i64));
            }
            // Uptime, three loads, memory, free memory, ..., processes, ..., the unit of memory.
            Sysno::sysinfo => {
                tracee.write_words(
                    a,
                    &[now / SECOND, 0, 0, 0, MEMORY_BYTES, FREE_BYTES, 0, 0, 0, 0, 1, 0, 0, 1],
                )?;
            }
            Sysno::sched_getaffinity if b < 8 => return Err(Errno::INVAL.into()),
            Sysno::sched_getaffinity => {
                tracee.write_words(c, &[1])?;
                return Ok(Reply::Value(8));
            }
            _ => [a, b].into_iter().try_for_each(|address| tracee.write(address, &[0; 4]))?,
        }
        OK
    }
}
