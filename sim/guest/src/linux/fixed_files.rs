//! The files that a guest gets from the tracer: its host names, and those of `/proc` and `/sys` that would change from
//! run to run.

use super::kernel::{BOOT, Kernel};
use super::processes::Thread;

pub(super) const MEMORY_BYTES: u64 = 8 << 30;
pub(super) const FREE_BYTES: u64 = 6 << 30;
/// Every process seems to have this much in memory.
const RESIDENT_PAGES: u64 = 4_096;
const SECOND: u64 = 1_000_000_000;
/// The lines of `status` that are the same in each run.
const STABLE_LINES: [&str; 12] =
    ["Name", "Umask", "Tgid", "Pid", "PPid", "Uid", "Gid", "Groups", "Threads", "SigBlk", "SigIgn", "SigCgt"];

const IO_COUNTERS: [&str; 7] =
    ["rchar", "wchar", "syscr", "syscw", "read_bytes", "write_bytes", "cancelled_write_bytes"];

pub(super) enum Content {
    Real,
    Missing,
    Text(String),
}

pub(super) fn content(path: &str, kernel: &Kernel, thread: &mut Thread) -> Content {
    let text = match path {
        "/etc/hosts" => {
            kernel.surroundings.hosts().iter().map(|(name, ip)| format!("{ip} {name}\n")).collect()
        }
        "/etc/hostname" => kernel.host.name() + "\n",
        "/etc/resolv.conf" => "nameserver 127.0.0.1\noptions single-request\n".to_owned(),
        "/etc/nsswitch.conf" => "passwd: files\ngroup: files\nhosts: files dns\n".to_owned(),
        "/proc/cpuinfo" => {
            "processor\t: 0\nmodel name\t: simulated\ncpu MHz\t\t: 1000.000\nflags\t\t: fpu\n\n".to_owned()
        }
        "/proc/loadavg" => "0.00 0.00 0.00 1/1 1\n".to_owned(),
        "/proc/uptime" => format!("{0}.00 {0}.00\n", kernel.clock / SECOND),
        "/proc/meminfo" => {
            let free = ["MemFree", "MemAvailable"].map(|name| (name, FREE_BYTES));
            let none =
                ["Buffers", "Cached", "Active", "Inactive", "SwapTotal", "SwapFree"].map(|name| (name, 0));
            let lines = [("MemTotal", MEMORY_BYTES)].into_iter().chain(free).chain(none);
            lines.map(|(name, bytes)| format!("{name}: {} kB\n", bytes >> 10)).collect()
        }
        "/proc/stat" => {
            let ticks = format!("0 0 0 {} 0 0 0 0 0 0", kernel.clock / (SECOND / 100));
            format!("cpu  {ticks}\ncpu0 {ticks}\nbtime {}\n", kernel.wall_offset / SECOND)
        }
        "/proc/sys/kernel/random/uuid" => {
            let mut bytes = [0; 16];
            thread.entropy.fill(&mut bytes);
            uuid(u128::from_le_bytes(bytes))
        }
        "/proc/sys/kernel/random/boot_id" => {
            let boot = kernel.host.world().boot_id(kernel.host.machine());
            uuid(boot.bytes().fold(0, |number, byte| number << 8 | u128::from(byte)))
        }
        "/sys/devices/system/cpu/online"
        | "/sys/devices/system/cpu/possible"
        | "/sys/devices/system/cpu/present" => "0\n".to_owned(),
        // Servers look at these when they start.
        "/proc/sys/vm/overcommit_memory" => "1\n".to_owned(),
        "/proc/sys/net/core/somaxconn" => "4096\n".to_owned(),
        "/sys/kernel/mm/transparent_hugepage/enabled" => "always madvise [never]\n".to_owned(),
        "/sys/devices/system/clocksource/clocksource0/current_clocksource" => "tsc\n".to_owned(),
        "/proc/mounts" => "/dev/sda1 / ext4 rw 0 0\n".to_owned(),
        "/proc/cgroups" | "/proc/vmstat" | "/proc/diskstats" | "/proc/interrupts" => return Content::Missing,
        _ if path.starts_with("/sys/fs/cgroup")
            || path.contains("/cpufreq/") && path.starts_with("/sys/") =>
        {
            return Content::Missing;
        }
        _ => {
            let of_process = path.strip_prefix("/proc/").and_then(|rest| rest.rsplit_once('/'));
            return of_process
                .map_or(Content::Real, |(folder, name)| process_file(folder, name, kernel, thread));
        }
    };
    Content::Text(text)
}

/// A file of a process or thread.
fn process_file(folder: &str, name: &str, kernel: &Kernel, thread: &mut Thread) -> Content {
    let first = folder.split('/').next().unwrap_or_default();
    let is_own = matches!(first, "self" | "thread-self");
    if !is_own && first.parse::<u32>().is_err() {
        return Content::Real;
    }
    let real = || {
        let threads = kernel.threads.values().chain([&*thread]);
        let own = threads.map(|other| &other.tracee).find(|other| other.tid == thread.tracee.leader)?;
        let folder =
            if is_own { folder.replacen(first, &own.own_id().to_string(), 1) } else { folder.to_owned() };
        let bytes = std::fs::read(kernel.sandbox.path(format!("/proc/{folder}/{name}"))).ok()?;
        Some(String::from_utf8_lossy(&bytes).into_owned())
    };
    let text = match name {
        "stat" => real().and_then(|text| stable_stat(&text)),
        "status" => real().map(|text| stable_status(&text)),
        "statm" => Some(format!("{} {RESIDENT_PAGES} 0 0 0 0 0\n", 4 * RESIDENT_PAGES)),
        "mounts" => return content("/proc/mounts", kernel, thread),
        "mountinfo" => Some("1 1 8:1 / / rw - ext4 /dev/sda1 rw\n".to_owned()),
        "io" => Some(IO_COUNTERS.map(|name| format!("{name}: 0\n")).concat()),
        "smaps_rollup" => Some(one_mapping()),
        "smaps" | "sched" | "schedstat" | "cgroup" | "numa_maps" => None,
        _ => return Content::Real,
    };
    text.map_or(Content::Missing, Content::Text)
}

/// Without counters, times and sizes. `proc(5)` numbers the fields.
fn stable_stat(text: &str) -> Option<String> {
    let (start, rest) = text.rsplit_once(") ")?;
    let fields = (3..).zip(rest.split_whitespace()).map(|(number, field)| match number {
        3 if field != "Z" => "S".to_owned(),
        10..=17 | 29 | 30 | 35 | 39 | 42..=44 => "0".to_owned(),
        22 => (BOOT / (SECOND / 100)).to_string(),
        24 => RESIDENT_PAGES.to_string(),
        _ => field.to_owned(),
    });
    Some(format!("{start}) {}\n", fields.collect::<Vec<_>>().join(" ")))
}

fn stable_status(text: &str) -> String {
    let is_stable = |line: &&str| line.split_once(':').is_some_and(|(name, _)| STABLE_LINES.contains(&name));
    let state = if text.contains("State:\tZ") { "Z (zombie)" } else { "S (sleeping)" };
    let sizes =
        ["VmPeak", "VmSize", "VmHWM", "VmRSS"].map(|name| format!("{name}:\t{} kB\n", RESIDENT_PAGES * 4));
    let lines: String = text.split_inclusive('\n').filter(is_stable).collect();
    format!(
        "{lines}State:\t{state}\n{}voluntary_ctxt_switches:\t0\nnonvoluntary_ctxt_switches:\t0\n",
        sizes.concat()
    )
}

/// All resident memory, in the format of `smaps_rollup`.
fn one_mapping() -> String {
    let all =
        ["Size", "Rss", "Pss", "Private_Clean"].map(|name| format!("{name}: {} kB\n", RESIDENT_PAGES * 4));
    let none =
        ["Private_Dirty", "Shared_Clean", "Shared_Dirty", "Swap"].map(|name| format!("{name}: 0 kB\n"));
    format!("00000000-{:08x} rw-p 00000000 00:00 0\n{}{}", RESIDENT_PAGES << 12, all.concat(), none.concat())
}

fn uuid(number: u128) -> String {
    let digits = format!("{number:032x}");
    format!(
        "{}-{}-4{}-8{}-{}\n",
        &digits[..8],
        &digits[8..12],
        &digits[13..16],
        &digits[17..20],
        &digits[20..]
    )
}
