//! CPU time and memory of a server's process, from /proc.

use std::fs;
use std::time::Duration;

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
    let children = fs::read_to_string(format!("/proc/{pid}/task/{pid}/children")).unwrap_or_default();
    for child in children.split_whitespace() {
        // A child that has just ended uses no memory.
        total += kibibytes(&format!("/proc/{child}/smaps_rollup"), "Pss:").unwrap_or(0);
    }
    Ok(total)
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
