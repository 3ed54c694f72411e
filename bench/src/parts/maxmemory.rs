//! Resident memory beside `maxmemory` and `used_memory`: in a full cache, and after most of the data has gone.
//!
//! All servers defragment with the same thresholds, which are Squall's defaults.

use std::time::{Duration, Instant};

use super::{Comparison, cpu_time_of};
use crate::client::Client;
use crate::figures::{Goal, Row, Table};
use crate::launch::{Server, ServerProgram, StartOptions};
use crate::{Failure, process};

const SIZES_MB: [usize; 2] = [200, 2_000];
const DEFRAG: [&str; 10] = [
    "--activedefrag",
    "yes",
    "--active-defrag-ignore-bytes",
    "8mb",
    "--active-defrag-threshold-lower",
    "8",
    "--active-defrag-threshold-upper",
    "30",
    "--active-defrag-cycle-max",
    "50",
];
/// The goal for resident memory: so many times `used_memory`, plus so many bytes, after so long.
const RESIDENT_MAX: (f64, f64, Duration) = (1.15, 20e6, Duration::from_secs(60));
/// For how many keys the cost of defragmentation is measured.
const CHURN_KEYS: usize = 500_000;

#[derive(Clone, Copy)]
enum Case {
    FullCache,
    Deletion,
    ExpiryWave,
    Drift,
}

const CASES: [(&str, Case); 4] = [
    ("a full cache, values of 16.5 kB", Case::FullCache),
    ("four keys in five deleted", Case::Deletion),
    ("four keys in five expired", Case::ExpiryWave),
    ("a full cache whose values double in size", Case::Drift),
];

pub fn measure(comparison: &Comparison<'_>) -> Result<Vec<Table>, Failure> {
    let (mut resident, mut share) = (Vec::new(), Vec::new());
    for megabytes in SIZES_MB {
        for (name, case) in CASES {
            let play = |program| play(comparison, program, case, megabytes << 20);
            let found: Vec<(f64, f64)> = comparison.servers.iter().map(play).collect::<Result<_, _>>()?;
            eprintln!("{name}, {megabytes} MB: done");
            let labels = [name, &megabytes.to_string()];
            let column =
                |of: fn(&(f64, f64)) -> f64| found.iter().map(|one| vec![of(one)]).collect::<Vec<_>>();
            resident.push(Row::new(&labels, &column(|(resident, _)| resident / 1e6)));
            let shares = column(|(resident, used)| resident / allowed(*used));
            share.push(Row::new(&labels, &shares).with_goal(Some(Goal::AtMost(1.0))));
        }
    }
    let table =
        |title: &str, rows| Table { title: title.to_owned(), labels: vec!["case", "MB of data"], rows };
    let churn = comparison.take_turns(|at| cost_of_defrag(comparison, &comparison.servers[at]))?;
    let churn =
        Row::new(&["SET of random sizes in a full cache"], &churn).with_goal(Some(Goal::AtMost(1.02)));
    Ok(vec![
        table("Resident set a minute later, MB", resident),
        table("The same, divided by 1.15 times `used_memory` plus 20 MB", share),
        Table {
            title: "CPU time with `activedefrag`, divided by that without".to_owned(),
            labels: vec!["load"],
            rows: vec![churn],
        },
    ])
}

fn allowed(used: f64) -> f64 {
    RESIDENT_MAX.0 * used + RESIDENT_MAX.1
}

/// A number that looks random.
fn mixed(n: usize) -> usize {
    n.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 33
}

/// Sets key `n` to a value of about this length.
fn set(n: usize, len: usize) -> Vec<String> {
    vec!["SET".to_owned(), format!("key:{n}"), "x".repeat(len / 2 + mixed(n) % len)]
}

fn start(comparison: &Comparison<'_>, program: &ServerProgram) -> Result<(Server, Client), Failure> {
    let core = comparison.options.server_core;
    let options = StartOptions { core, second_core: None, directory: None, arguments: &DEFRAG };
    let server = Server::start_with(program, &options, &comparison.interrupt)?;
    let client = Client::connect(server.port())?;
    Ok((server, client))
}

fn make_cache(client: &mut Client, bytes: usize) -> Result<(), Failure> {
    client
        .call(&["CONFIG", "SET", "maxmemory", &bytes.to_string(), "maxmemory-policy", "allkeys-random"])
        .map(drop)
}

/// The resident set and `used_memory`, when the former has settled within the goal or the time is over.
fn play(
    comparison: &Comparison<'_>,
    program: &ServerProgram,
    case: Case,
    bytes: usize,
) -> Result<(f64, f64), Failure> {
    const LEN: usize = 500;
    let ((server, mut client), interrupt) = (start(comparison, program)?, &comparison.interrupt);
    let keys = bytes / (LEN + 100);
    let gone = (0..keys).filter(|n| !mixed(n + 7).is_multiple_of(5)).map(|n| format!("key:{n}"));
    match case {
        Case::FullCache => {
            make_cache(&mut client, bytes)?;
            let set = |n| vec!["SET".to_owned(), format!("key:{n}"), "x".repeat(16_500)];
            client.call_all((0..bytes / 10_000).map(set), interrupt)?;
        }
        Case::Drift => {
            make_cache(&mut client, bytes)?;
            client
                .call_all((0..2 * keys).map(|n| set(n, if n < keys { LEN } else { 2 * LEN })), interrupt)?;
        }
        Case::Deletion => {
            client.call_all((0..keys).map(|n| set(n, LEN)), interrupt)?;
            client.call_all(gone.map(|key| vec!["DEL".to_owned(), key]), interrupt)?;
        }
        Case::ExpiryWave => {
            client.call_all((0..keys).map(|n| set(n, LEN)), interrupt)?;
            client.call_all(gone.map(|key| vec!["EXPIRE".to_owned(), key, "2".to_owned()]), interrupt)?;
        }
    }
    let (began, mut before) = (Instant::now(), f64::INFINITY);
    loop {
        interrupt.sleep(Duration::from_secs(5))?;
        let resident = process::resident_bytes(server.pid())? as f64;
        let used: f64 = client.info("memory", "used_memory")?.parse()?;
        let has_settled = resident <= allowed(used) && resident > 0.99 * before;
        if has_settled || began.elapsed() >= RESIDENT_MAX.2 {
            return Ok((resident, used));
        }
        before = resident;
    }
}

/// One server takes the same load with and without defragmentation, in turns.
fn cost_of_defrag(comparison: &Comparison<'_>, program: &ServerProgram) -> Result<f64, Failure> {
    let ((server, mut client), interrupt) = (start(comparison, program)?, &comparison.interrupt);
    make_cache(&mut client, SIZES_MB[0] << 20)?;
    let mut times = [Duration::ZERO; 2];
    for (turn, side) in [None, Some(0), Some(1), Some(1), Some(0)].into_iter().enumerate() {
        client.call(&["CONFIG", "SET", "activedefrag", if side == Some(0) { "yes" } else { "no" }])?;
        let requests = (turn * CHURN_KEYS..(turn + 1) * CHURN_KEYS).map(|n| set(n, 500));
        let time = cpu_time_of(&server, || client.call_all(requests, interrupt))?;
        side.into_iter().for_each(|side| times[side] += time);
    }
    Ok(times[0].as_secs_f64() / times[1].as_secs_f64())
}
