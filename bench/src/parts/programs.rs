//! The speed of the simulator: for built-in scenarios, and for a minute with a Sentinel failover in which a real program
//! of the testbed's own tests runs.

use std::process::Command;

use super::Comparison;
use crate::Failure;
use crate::figures::{Goal, Row, Table};
use crate::process::pin_thread;

pub const COLUMNS: [&str; 1] = ["simulated"];
const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../scenarios/tests/guests");
const PROGRAMS: [(&str, &str); 3] = [
    ("Python, 8 threads", "python3 counter.py threads"),
    ("Python, asyncio", "python3 counter.py asyncio"),
    ("Node.js", "node counter.js"),
];
const SCENARIOS: [&str; 5] =
    ["primary-partition", "cluster-drawn-faults", "swarm", "group-swarm", "site-swarm"];
const SEEDS: usize = 5;
const CPU_SECONDS_MAX: f64 = 2.0;
const TICKS_PER_SECOND: f64 = 100.0;

pub fn measure(comparison: &Comparison<'_>) -> Result<Vec<Table>, Failure> {
    let core = comparison.options.server_core;
    let rounds = comparison.options.rounds;
    let measure_pinned = || {
        // The thread's children inherit its core.
        pin_thread(core, "--server-core")?;
        Ok(vec![speed_of_scenarios(rounds, core)?, cost_of_programs(rounds, core)?])
    };
    std::thread::scope(|scope| scope.spawn(measure_pinned).join().expect("it does not panic"))
}

fn speed_of_scenarios(rounds: usize, core: usize) -> Result<Table, Failure> {
    let mut rows = Vec::new();
    for scenario in SCENARIOS {
        let mut speeds = Vec::new();
        for _ in 0..rounds {
            let mut simulated_seconds = 0.0;
            let before = busy_seconds(core)?;
            for seed in 1..=SEEDS {
                let report: serde_json::Value =
                    serde_json::from_slice(&simulate(&[scenario, "--json"], seed)?)?;
                simulated_seconds +=
                    report["simulated_seconds"].as_f64().ok_or("the report has no duration")?;
            }
            speeds.push(simulated_seconds / (busy_seconds(core)? - before));
        }
        rows.push(Row::new(&[scenario], &[speeds]));
        eprintln!("{scenario}: done");
    }
    let title = format!("Simulated seconds in one CPU second, over the first {SEEDS} seeds");
    Ok(Table { title, labels: vec!["scenario"], rows })
}

fn cost_of_programs(rounds: usize, core: usize) -> Result<Table, Failure> {
    let mut rows = Vec::new();
    for (name, command) in PROGRAMS {
        let mut seconds = Vec::new();
        for seed in 1..=rounds {
            let before = busy_seconds(core)?;
            simulate(&["failover.toml", "--exec", command], seed)?;
            seconds.push(busy_seconds(core)? - before);
        }
        rows.push(Row::new(&[name], &[seconds]).with_goal(Some(Goal::AtMost(CPU_SECONDS_MAX))));
        eprintln!("{name}: done");
    }
    let title = "CPU seconds of 60 simulated seconds with a failover, servers included".to_owned();
    Ok(Table { title, labels: vec!["program"], rows })
}

/// Plays one seed with `squall run`, and returns its standard output.
fn simulate(arguments: &[&str], seed: usize) -> Result<Vec<u8>, Failure> {
    let run = Command::new(std::env::current_exe()?.with_file_name("squall"))
        .args(["run", "--no-replay-check", "--seed", &seed.to_string()])
        .args(arguments)
        .current_dir(FOLDER)
        .output()
        .map_err(|error| format!("squall, beside this program: {error}"))?;
    if !run.status.success() {
        return Err(String::from_utf8_lossy(&[run.stderr, run.stdout].concat()).into());
    }
    Ok(run.stdout)
}

/// No parent is charged with the CPU time of a guest, so this is the busy time of the core. It has to be idle otherwise.
fn busy_seconds(core: usize) -> Result<f64, Failure> {
    let table = std::fs::read_to_string("/proc/stat")?;
    let label = format!("cpu{core} ");
    let line = table.lines().find_map(|line| line.strip_prefix(&label)).ok_or("there is no such core")?;
    // user, nice, system, idle, iowait, irq, softirq
    let busy = line.split(' ').take(7).enumerate().filter(|(column, _)| !matches!(column, 3 | 4));
    let ticks: u64 = busy.filter_map(|(_, ticks)| ticks.parse::<u64>().ok()).sum();
    Ok(ticks as f64 / TICKS_PER_SECOND)
}
