//! System V semaphores. The kernel keeps their values, and undoes what `SEM_UNDO` asks for. The tracer keeps the queue of
//! waiting threads, and tries their operations without blocking.

use rustix::io::Errno;
use syscalls::Sysno;

use super::time::NANOSECOND;
use super::{Caller, Outcome, Reply};
use crate::linux::kernel::NEVER;
use crate::linux::tracee::Tracee;
use crate::linux::vdso::SCRATCH_AT;

/// Linux's `SEMOPM`.
const OPERATIONS_MAX: u32 = 500;
const NO_WAIT: i16 = libc::IPC_NOWAIT as i16;
/// In a `struct semid_ds`, which the bindings for musl lack, the times follow the permissions.
const TIMES_OFFSET: u64 = size_of::<libc::ipc_perm>() as u64;

/// A `struct sembuf`: the number of the semaphore, the change, and flags.
type Operation = [i16; 3];

/// When a set was last used and last changed, in seconds of the simulated wall clock.
#[derive(Clone, Copy, Default)]
pub(in crate::linux) struct SemaphoreTimes {
    used: u64,
    changed: u64,
}

pub(super) struct SemaphoreWait {
    set: u32,
    operations: Vec<Operation>,
    since: u64,
    blocked_at: Option<Operation>,
    result: Option<Result<u64, Errno>>,
}

impl SemaphoreWait {
    /// Returns whether the operations have now taken place.
    fn attempt(&mut self, tracee: &mut Tracee) -> bool {
        if self.result.is_some() {
            return false;
        }
        let fields =
            self.operations.iter().flat_map(|&[number, change, flags]| [number, change, flags | NO_WAIT]);
        let written = tracee.write(SCRATCH_AT, &fields.flat_map(i16::to_ne_bytes).collect::<Vec<_>>());
        let arguments = [self.set.into(), SCRATCH_AT, self.operations.len() as u64];
        let has_waited = self.blocked_at.take().is_some();
        self.result = match written.and_then(|()| tracee.try_execute(Sysno::semop, &arguments)) {
            Err(Errno::AGAIN) => {
                self.blocked_at = self.first_blocked(tracee).filter(|[.., flags]| flags & NO_WAIT == 0);
                self.blocked_at.is_none().then_some(Err(Errno::AGAIN))
            }
            Err(Errno::INVAL) if has_waited => Some(Err(Errno::IDRM)),
            result => Some(result),
        };
        self.result == Some(Ok(0))
    }

    fn first_blocked(&self, tracee: &mut Tracee) -> Option<Operation> {
        let (last, others) = self.operations.split_last()?;
        let blocked = others.iter().enumerate().find(|&(position, &[number, change, _])| {
            let earlier = others[..position].iter().filter(|other| other[0] == number);
            let value = tracee.execute(Sysno::semctl, &[self.set.into(), number as u64, libc::GETVAL as u64])
                + earlier.map(|other| i64::from(other[1])).sum::<i64>();
            if change == 0 { value != 0 } else { value + i64::from(change) < 0 }
        });
        Some(*blocked.map_or(last, |(_, operation)| operation))
    }
}

impl Caller<'_> {
    pub(super) fn get_semaphores(&mut self) -> Outcome {
        let (set, [now, _]) = (self.execute()?, self.timestamp());
        self.kernel
            .sandbox
            .semaphores
            .borrow_mut()
            .entry(set as u32)
            .or_insert(SemaphoreTimes { used: 0, changed: now });
        Ok(Reply::Value(set as i64))
    }

    pub(super) fn change_semaphores(&mut self, timeout_at: u64) -> Outcome {
        let ([set, list, count, ..], timeout) =
            (self.call.arguments, self.read_time(timeout_at, NANOSECOND)?);
        let mut wait = match self.call.semaphores.take() {
            Some(wait) => wait,
            None if count as u32 > OPERATIONS_MAX => return Err(Errno::TOOBIG.into()),
            None => {
                let bytes = self.thread.tracee.read(list, count as u32 as usize * size_of::<Operation>())?;
                let fields: Vec<i16> = bytes.as_chunks().0.iter().copied().map(i16::from_ne_bytes).collect();
                let (operations, since) = (fields.as_chunks().0.to_vec(), self.kernel.clock);
                SemaphoreWait { set: set as u32, operations, since, blocked_at: None, result: None }
            }
        };
        if wait.attempt(&mut self.thread.tracee) {
            self.serve_waiters(wait.set);
        }
        let Some(result) = wait.result else {
            self.call.semaphores = Some(wait);
            // This call is never restarted.
            return self.wait_or_fail(Vec::new(), timeout.min(NEVER - 1), Errno::AGAIN);
        };
        result?;
        self.kernel
            .sandbox
            .semaphores
            .borrow_mut()
            .entry(wait.set)
            .and_modify(|times| times.used = self.timestamp()[0]);
        Ok(Reply::Value(0))
    }

    /// As on Linux, the waiters get their turn before the thread that has changed a value can change it again.
    fn serve_waiters(&mut self, set: u32) {
        let waiters = self.kernel.threads.values_mut().filter_map(|thread| {
            let wait = thread.call.as_mut()?.semaphores.as_mut().filter(|wait| wait.set == set)?;
            Some((wait, &mut thread.tracee, &mut thread.wait))
        });
        let mut waiters: Vec<_> = waiters.collect();
        waiters.sort_by_key(|(wait, ..)| {
            (wait.operations.iter().any(|[_, change, _]| *change != 0), wait.since)
        });
        while waiters.iter_mut().any(|(wait, tracee, _)| wait.attempt(tracee)) {}
        for (wait, _, blocked) in waiters {
            blocked.take_if(|_| wait.result.is_some());
        }
    }

    pub(super) fn control_semaphores(&mut self) -> Outcome {
        let [set, number, command, address, ..] = self.call.arguments;
        let (set, command, result) = (set as u32, command as i32, self.execute()?);
        let mut all_times = self.kernel.sandbox.semaphores.borrow_mut();
        match command {
            libc::GETNCNT | libc::GETZCNT => {
                let waits = self
                    .kernel
                    .threads
                    .values()
                    .filter_map(|thread| thread.call.as_ref()?.semaphores.as_ref());
                let blocked = waits.filter(|wait| wait.set == set).filter_map(|wait| wait.blocked_at);
                let is_meant = |[at, change, _]: &Operation| {
                    *at == number as i16 && (*change == 0) == (command == libc::GETZCNT)
                };
                return Ok(Reply::Value(blocked.filter(is_meant).count() as i64));
            }
            libc::IPC_STAT | libc::SEM_STAT | libc::SEM_STAT_ANY => {
                let set = if command == libc::IPC_STAT { set } else { result as u32 };
                let SemaphoreTimes { used, changed } = all_times.get(&set).copied().unwrap_or_default();
                self.thread.tracee.write_words(address + TIMES_OFFSET, &[used, 0, changed])?;
            }
            libc::SETVAL | libc::SETALL | libc::IPC_SET | libc::IPC_RMID => {
                all_times.entry(set).or_default().changed = self.timestamp()[0];
                if command == libc::IPC_RMID {
                    all_times.remove(&set);
                }
                drop(all_times);
                self.serve_waiters(set);
            }
            _ => {}
        }
        Ok(Reply::Value(result as i64))
    }
}
