//! `alarm`, POSIX timers and timerfd, as events in simulated time. Timers of CPU time never fire, since computing takes
//! none.

use std::collections::BTreeMap;
use std::os::fd::OwnedFd;

use rustix::io::Errno;
use syscalls::Sysno;

use super::time::{MICROSECOND, NANOSECOND, SECOND, check_clock, is_cpu_clock, is_wall_clock, split};
use super::{Caller, OK, Outcome, Reply, TIMEOUT_MIN};
use crate::linux::kernel::{Kernel, NEVER, Number};
use crate::linux::network::{State, take_token};
use crate::linux::sys::{self, Tid};

#[derive(Default)]
pub(in crate::linux) struct Timers {
    all: BTreeMap<Key, Timer>,
    last_id: i32,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Key {
    /// Of a process.
    Alarm(Number),
    Posix(Number, i32),
    /// A timerfd, by its number. To the kernel it is a socket, which holds a byte while the timer has expired.
    File(i32),
}

struct Timer {
    clock: u64,
    /// `due` is a time of the wall clock, not of the monotonic one.
    follows_wall_clock: bool,
    due: u64,
    /// `TFD_TIMER_CANCEL_ON_SET`, and whether the wall clock has jumped since the last read.
    reports_jumps: bool,
    has_seen_jump: bool,
    interval: u64,
    action: Action,
}

enum Action {
    Nothing,
    Signal { signal: i32, thread: Option<Tid>, value: u64 },
    Count { inode: u64, expirations: u64 },
}

impl Timer {
    fn new(clock: u64, action: Action) -> Timer {
        Timer {
            clock,
            follows_wall_clock: false,
            reports_jumps: false,
            has_seen_jump: false,
            due: NEVER,
            interval: 0,
            action,
        }
    }
}

impl Timers {
    /// An alarm survives `exec`.
    pub(in crate::linux) fn forget_process(&mut self, process: Number, with_alarm: bool) {
        self.all.retain(|key, _| match key {
            Key::Alarm(owner) => *owner != process || !with_alarm,
            Key::Posix(owner, _) => *owner != process,
            Key::File(_) => true,
        });
    }

    fn add(&mut self, key: impl FnOnce(i32) -> Key, timer: Timer) -> i32 {
        self.last_id += 1;
        self.all.insert(key(self.last_id), timer);
        self.last_id
    }
}

impl Kernel {
    pub(in crate::linux) fn next_timer(&self) -> Option<u64> {
        let due = |timer: &Timer| {
            if timer.follows_wall_clock { self.when_wall_clock_shows(timer.due) } else { timer.due }
        };
        self.timers.all.values().map(due).min()
    }

    pub(in crate::linux) fn report_jump_to_timers(&mut self) {
        for timer in self.timers.all.values_mut().filter(|timer| timer.reports_jumps) {
            timer.has_seen_jump = true;
            if let Action::Count { inode, expirations: expirations @ 0 } = &mut timer.action
                && let Some(file) = self.network.get(*inode)
            {
                *expirations = 1;
                file.deliver(b"t");
            }
        }
    }

    pub(in crate::linux) fn fire_timers(&mut self) {
        let (wall_clock, mut has_signalled) = (self.wall_clock(), false);
        self.timers.all.retain(|key, timer| {
            let now = if timer.follows_wall_clock { wall_clock } else { self.clock };
            if timer.due > now {
                return true;
            }
            let count = (now - timer.due).checked_div(timer.interval).map(|missed| missed + 1);
            timer.due = count.map_or(NEVER, |count| timer.due.saturating_add(count * timer.interval));
            match (&mut timer.action, key) {
                (Action::Signal { signal, thread, value }, Key::Alarm(process) | Key::Posix(process, _)) => {
                    let id = if let Key::Posix(_, id) = key { *id } else { 0 };
                    sys::signal_of_timer(self.processes[process].leader, *thread, *signal, id, *value);
                    has_signalled = true;
                }
                (Action::Count { inode, expirations }, _) => {
                    let is_first = *expirations == 0;
                    *expirations += count.unwrap_or(1);
                    return self
                        .network
                        .get(*inode)
                        .is_some_and(|file| file.deliver(if is_first { b"t" } else { b"" }));
                }
                _ => {}
            }
            true
        });
        if has_signalled {
            self.announce_signal();
            self.reap_killed();
        }
    }
}

impl Caller<'_> {
    fn timer(&mut self, key: Key) -> Result<&mut Timer, Errno> {
        self.kernel.timers.all.get_mut(&key).ok_or(Errno::INVAL)
    }

    /// Writes the interval and the time left.
    fn write_timer(&mut self, key: Key, address: u64, unit: u64) -> Outcome {
        let Timer { due, interval, follows_wall_clock, .. } = *self.timer(key)?;
        let now = if follows_wall_clock { self.kernel.wall_clock() } else { self.kernel.clock };
        let left = if due == NEVER { 0 } else { due.saturating_sub(now).max(unit) };
        self.thread.tracee.write_words(address, [split(interval, unit), split(left, unit)].as_flattened())?;
        OK
    }

    /// Reads the interval and the first expiry, and writes what they were.
    fn set_timer(&mut self, key: Key, flags: u64, [new, old]: [u64; 2], unit: u64) -> Outcome {
        let (interval, first) = match new {
            0 => (0, 0),
            _ => (self.read_time(new, unit)?, self.read_time(new + 16, unit)?),
        };
        self.write_timer(key, old, unit)?;
        let (now, is_absolute) = (self.kernel.clock, flags as i32 & libc::TIMER_ABSTIME != 0);
        let timer = self.timer(key)?;
        let due = match first {
            _ if first == 0 || is_cpu_clock(timer.clock) => NEVER,
            _ if is_absolute => first,
            _ => now.saturating_add(first),
        };
        timer.follows_wall_clock = is_absolute && is_wall_clock(timer.clock);
        timer.reports_jumps = timer.follows_wall_clock && flags as i32 & libc::TFD_TIMER_CANCEL_ON_SET != 0;
        (timer.due, timer.interval) = (due, if interval == 0 { 0 } else { interval.max(TIMEOUT_MIN) });
        OK
    }

    pub(super) fn interval_timer(&mut self) -> Outcome {
        let ([a, b, c, ..], key, now) =
            (self.call.arguments, Key::Alarm(self.thread.process), self.kernel.clock);
        let action = Action::Signal { signal: libc::SIGALRM, thread: None, value: 0 };
        let timer =
            self.kernel.timers.all.entry(key).or_insert(Timer::new(libc::CLOCK_MONOTONIC as u64, action));
        match self.call.number {
            Sysno::alarm => {
                let left = if timer.due == NEVER {
                    0
                } else {
                    (timer.due.saturating_sub(now).saturating_add(SECOND / 2) / SECOND).max(1)
                };
                let seconds = u64::from(a as u32);
                (timer.due, timer.interval) = (if seconds == 0 { NEVER } else { now + seconds * SECOND }, 0);
                Ok(Reply::Value(left as i64))
            }
            _ if a as u32 > libc::ITIMER_PROF as u32 => Err(Errno::INVAL.into()),
            number if a as i32 != libc::ITIMER_REAL => {
                self.thread.tracee.write_words(if number == Sysno::getitimer { b } else { c }, &[0; 4])?;
                OK
            }
            Sysno::getitimer => self.write_timer(key, b, MICROSECOND),
            _ => self.set_timer(key, 0, [b, c], MICROSECOND),
        }
    }

    pub(super) fn posix_timer(&mut self) -> Outcome {
        let ([a, b, c, d, ..], process) = (self.call.arguments, self.thread.process);
        let key = Key::Posix(process, a as i32);
        match self.call.number {
            Sysno::timer_create => {
                check_clock(a)?;
                let timer = Timer::new(a, self.read_action(b)?);
                let id = self.kernel.timers.add(|id| Key::Posix(process, id), timer);
                self.thread.tracee.write(c, &id.to_ne_bytes())?;
                OK
            }
            Sysno::timer_settime => self.set_timer(key, b, [c, d], NANOSECOND),
            Sysno::timer_gettime => self.write_timer(key, b, NANOSECOND),
            Sysno::timer_delete => {
                self.kernel.timers.all.remove(&key).map_or(Err(Errno::INVAL.into()), |_| OK)
            }
            _ => Ok(self.timer(key).map(|_| Reply::Value(0))?),
        }
    }

    /// Reads a `struct sigevent`.
    fn read_action(&self, address: u64) -> Result<Action, Errno> {
        if address == 0 {
            return Ok(Action::Signal { signal: libc::SIGALRM, thread: None, value: 0 });
        }
        let [value, how, target] = self.thread.tracee.read_words(address)?;
        let thread = match (how >> 32) as i32 {
            libc::SIGEV_NONE => return Ok(Action::Nothing),
            libc::SIGEV_THREAD_ID => {
                let mut threads = self.kernel.threads.values().chain([&*self.thread]);
                Some(
                    threads
                        .find(|thread| thread.tracee.own_id() == target as u32)
                        .ok_or(Errno::INVAL)?
                        .tracee
                        .tid,
                )
            }
            _ => None,
        };
        Ok(Action::Signal { signal: how as i32, thread, value })
    }

    pub(super) fn timer_file(&mut self) -> Outcome {
        let [a, b, c, d, ..] = self.call.arguments;
        if self.call.number == Sysno::timerfd_create {
            if is_cpu_clock(a) || b as i32 & !(libc::TFD_CLOEXEC | libc::TFD_NONBLOCK) != 0 {
                return Err(Errno::INVAL.into());
            }
            check_clock(a)?;
            let state = State::Timer(self.kernel.timers.last_id + 1);
            let (descriptor, inode) = self.open_socket(libc::SOCK_STREAM as u64 | b, state)?;
            self.kernel.timers.add(Key::File, Timer::new(a, Action::Count { inode, expirations: 0 }));
            return Ok(Reply::Value(descriptor as i64));
        }
        let (file, inode) = self.find_socket()?.ok_or(Errno::INVAL)?;
        let State::Timer(id) = self.socket_at(inode).state else { return Err(Errno::INVAL.into()) };
        if self.call.number == Sysno::timerfd_gettime {
            return self.write_timer(Key::File(id), b, NANOSECOND);
        }
        let _ = self.take_expirations(id, &file);
        self.set_timer(Key::File(id), b, [c, d], NANOSECOND)
    }

    /// How often a timerfd has expired since the last time.
    pub(super) fn take_expirations(&mut self, id: i32, file: &OwnedFd) -> Result<u64, Errno> {
        take_token(file);
        let Ok(Timer { action: Action::Count { expirations, .. }, has_seen_jump, .. }) =
            self.timer(Key::File(id))
        else {
            return Ok(0);
        };
        let count = std::mem::take(expirations);
        if std::mem::take(has_seen_jump) { Err(Errno::CANCELED) } else { Ok(count) }
    }
}
