//! What it costs to run a real program in the simulator: a minute with a Sentinel failover, with the programs of the
//! testbed's own tests.

use std::process::Command;

use rustix::thread::{CpuSet, sched_setaffinity};

use super::Comparison;
use crate::Failure;
use crate::figures::{Goal, Row, Table};

pub const COLUMNS: [&str; 1] = ["simulated"];
const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../scenarios/tests/guests");
const PROGRAMS: [(&str, &str); 3] = [
    ("Python, 8 threads", "python3 counter.py threads"),
    ("Python, asyncio", "python3 counter.py asyncio"),
    ("Node.js", "node counter.js"),
];
const CPU_SECONDS_MAX: f64 = 2.0;
const TICKS_PER_SECOND: f64 = 100.0;

pub fn measure(comparison: &Comparison<'_>) -> Result<Vec<Table>, Failure> {
    let (core, rounds) = (comparison.options.server_core, comparison.options.rounds);
    let mut rows = Vec::new();
    for (name, command) in PROGRAMS {
        let all = || (1..=rounds).map(|seed| cpu_seconds_of(command, seed, core)).collect();
        // The thread's children inherit its core.
        let seconds: Result<Vec<f64>, Failure> =
            std::thread::scope(|scope| scope.spawn(all).join().expect("it does not panic"));
        rows.push(Row::new(&[name], &[seconds?]).with_goal(Some(Goal::AtMost(CPU_SECONDS_MAX))));
        eprintln!("{name}: done");
    }
    let title = "CPU seconds of 60 simulated seconds with a failover, servers included".to_owned();
    Ok(vec![Table { title, labels: vec!["program"], rows }])
}

/// No parent is charged with the CPU time of a guest, so this is the busy time of the core. It has to be idle otherwise.
fn cpu_seconds_of(command: &str, seed: usize, core: usize) -> Result<f64, Failure> {
    let mut only = CpuSet::new();
    only.set(core);
    sched_setaffinity(None, &only)?;
    let mut squall = Command::new(std::env::current_exe()?.with_file_name("squall"));
    squall.args([
        "run",
        "failover.toml",
        "--no-replay-check",
        "--exec",
        command,
        "--seed",
        &seed.to_string(),
    ]);
    let before = busy_ticks(core)?;
    let run = squall
        .current_dir(FOLDER)
        .output()
        .map_err(|error| format!("squall, beside this program: {error}"))?;
    match run.status.success() {
        true => Ok((busy_ticks(core)? - before) as f64 / TICKS_PER_SECOND),
        false => Err(String::from_utf8_lossy(&[run.stderr, run.stdout].concat()).into()),
    }
}

fn busy_ticks(core: usize) -> Result<u64, Failure> {
    let (table, label) = (std::fs::read_to_string("/proc/stat")?, format!("cpu{core} "));
    let line = table.lines().find_map(|line| line.strip_prefix(&label)).ok_or("there is no such core")?;
    // user, nice, system, idle, iowait, irq, softirq
    let busy = line.split(' ').take(7).enumerate().filter(|(column, _)| !matches!(column, 3 | 4));
    Ok(busy.filter_map(|(_, ticks)| ticks.parse::<u64>().ok()).sum())
}
