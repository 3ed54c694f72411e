//! CPU time and memory of a server's process, from /proc.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::time::{Duration, Instant};
use std::{fs, thread};

#[cfg(target_os = "linux")]
use rustix::thread::{CpuSet, sched_setaffinity};

use crate::Failure;

/// Unit of `/proc/PID/stat`: the kernel's USER_HZ, which is 100 on all supported platforms.
const TICKS_PER_SECOND: u64 = 100;

/// CPU time of all threads since their start.
#[derive(Clone, Copy)]
pub struct CpuTime {
    /// From the scheduler's statistics, which have nanoseconds but exclude ended threads. If these used much time, or
    /// if the kernel has no such statistics, from `/proc/PID/stat`.
    pub total: Duration,
    /// Time outside the kernel, from `/proc/PID/stat`; accurate enough for runs of seconds.
    pub user: Duration,
    /// CPU time of ended children, such as those that write snapshots.
    pub children: Duration,
}

pub fn cpu_time(pid: u32) -> Result<CpuTime, Failure> {
    let ticks = cpu_ticks(pid)?;
    let time = |from: usize, to: usize| {
        Duration::from_millis(ticks[from..to].iter().sum::<u64>() * 1000 / TICKS_PER_SECOND)
    };
    let total = scheduled_time(pid)?.unwrap_or_default().max(time(0, 2));
    Ok(CpuTime { total, user: time(0, 1), children: time(2, 4) })
}

/// The CPU time of each thread, exact enough for runs of a few milliseconds.
pub struct ThreadTimes(BTreeMap<OsString, Duration>);

impl ThreadTimes {
    /// The kernel adds to a running thread's account only at its ticks, which are milliseconds apart. So this waits a
    /// little for each thread to sleep.
    pub fn at_rest(pid: u32) -> Result<ThreadTimes, Failure> {
        let deadline = Instant::now() + Duration::from_millis(20);
        let mut times = BTreeMap::new();
        for task in fs::read_dir(format!("/proc/{pid}/task"))? {
            let task = task?;
            let read = |file| fs::read_to_string(task.path().join(file));
            while read("stat").is_ok_and(|stat| stat.contains(") R ")) && Instant::now() < deadline {
                thread::sleep(Duration::from_micros(50));
            }
            // A thread may have ended meanwhile.
            if let Ok(account) = read("schedstat") {
                times.insert(task.file_name(), parse_running_time(&account)?);
            }
        }
        if times.is_empty() {
            return Err(format!("/proc/{pid}/task has no schedstat").into());
        }
        Ok(ThreadTimes(times))
    }

    /// The time that the threads which are still alive have used since `earlier`.
    pub fn since(&self, earlier: &ThreadTimes) -> Duration {
        self.0
            .iter()
            .map(|(id, time)| time.saturating_sub(earlier.0.get(id).copied().unwrap_or_default()))
            .sum()
    }
}

/// CPU time of the first thread. In all servers it is the one that executes commands.
pub fn command_thread_time(pid: u32) -> Result<Duration, Failure> {
    let account = fs::read_to_string(format!("/proc/{pid}/task/{pid}/schedstat"))?;
    parse_running_time(&account)
}

/// The first number of `schedstat`, in nanoseconds.
fn parse_running_time(account: &str) -> Result<Duration, Failure> {
    let running = account.split(' ').next().unwrap_or_default();
    let nanoseconds = running.parse::<u64>();
    nanoseconds.map(Duration::from_nanos).map_err(|_| format!("unreadable schedstat: {account:?}").into())
}

fn scheduled_time(pid: u32) -> Result<Option<Duration>, Failure> {
    let mut total = Duration::ZERO;
    for thread in fs::read_dir(format!("/proc/{pid}/task"))? {
        let Ok(account) = fs::read_to_string(thread?.path().join("schedstat")) else { return Ok(None) };
        total += parse_running_time(&account)?;
    }
    Ok(Some(total))
}

/// User and system time, of the process and of its ended children.
fn cpu_ticks(pid: u32) -> Result<[u64; 4], Failure> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat"))?;
    // The second field is the program's name, which may contain spaces and parentheses.
    let after_name = stat.rsplit_once(')').map(|(_, rest)| rest).unwrap_or_default();
    let ticks: Vec<u64> =
        after_name.split_whitespace().skip(11).take(4).filter_map(|field| field.parse().ok()).collect();
    ticks.try_into().map_err(|_| format!("unreadable /proc/{pid}/stat: {stat:?}").into())
}

/// Without the pages of the program itself, which are loaded on first use and hold no data.
pub fn resident_bytes(pid: u32) -> Result<u64, Failure> {
    kibibytes(&format!("/proc/{pid}/status"), "RssAnon:")
}

/// The most that was ever resident.
pub fn peak_resident_bytes(pid: u32) -> Result<u64, Failure> {
    kibibytes(&format!("/proc/{pid}/status"), "VmHWM:")
}

/// Memory of the process and its children; shared pages count once.
pub fn process_tree_bytes(pid: u32) -> Result<u64, Failure> {
    let mut total = kibibytes(&format!("/proc/{pid}/smaps_rollup"), "Pss:")?;
    for child in children(pid) {
        // A child that has just ended uses no memory.
        total += kibibytes(&format!("/proc/{child}/smaps_rollup"), "Pss:").unwrap_or(0);
    }
    Ok(total)
}

/// The processes that the first thread has forked and not yet waited for.
pub fn children(pid: u32) -> Vec<u32> {
    let children = fs::read_to_string(format!("/proc/{pid}/task/{pid}/children")).unwrap_or_default();
    children.split_whitespace().filter_map(|child| child.parse().ok()).collect()
}

fn kibibytes(path: &str, field: &str) -> Result<u64, Failure> {
    let text = fs::read_to_string(path)?;
    let kib = text
        .lines()
        .find_map(|line| line.strip_prefix(field))
        .and_then(|rest| rest.trim().strip_suffix("kB"))
        .and_then(|number| number.trim().parse::<u64>().ok());
    kib.map(|kib| kib * 1024).ok_or_else(|| format!("no {field} in {path}").into())
}

/// Pins the calling thread to `core`. An error names the `option` with which the user chose that core.
#[cfg(target_os = "linux")]
pub fn pin_thread(core: usize, option: &str) -> Result<(), Failure> {
    if core >= CpuSet::MAX_CPU {
        return Err(format!("{option} {core}: there is no such core").into());
    }
    let mut cores = CpuSet::new();
    cores.set(core);
    sched_setaffinity(None, &cores).map_err(|error| format!("{option} {core}: {error}").into())
}

#[cfg(not(target_os = "linux"))]
pub fn pin_thread(core: usize, option: &str) -> Result<(), Failure> {
    Err(format!("{option} {core}: a thread can be pinned to a core only on Linux").into())
}
