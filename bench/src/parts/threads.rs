//! `threads`, beside one thread and beside the peers with an I/O thread. The servers and the load share two cores.

use std::time::{Duration, Instant};

use super::{Comparison, take_turns};
use crate::figures::{Row, Table};
use crate::launch::Server;
use crate::load::{self, Load, LoadResult};
use crate::{Failure, process};

const THREADS: [&str; 2] = ["2", "8"];
const SET: &[&str] = &["SET", "key:__rand_few____rand_few__", "value:00000000000000000000000000"];
const GET: &[&str] = &["GET", "key:__rand_few____rand_few__"];
/// Both heavy requests take about 100 µs.
const SCRIPT: &str = "for n = 1, 50 do redis.call('HINCRBY', KEYS[1], n % 10, 1) end";
/// Of one ZADD, to one of a hundred sets of up to 10,000.
const MEMBERS: usize = 50;
/// Enough for a few seconds, and to fill the sorted sets.
const HEAVY_REQUESTS: u64 = 20_000;
const IDLE_TIME: Duration = Duration::from_secs(3);

pub fn columns(comparison: &Comparison<'_>) -> Vec<String> {
    let peers = comparison.servers[1..].iter().map(|peer| peer.name.clone());
    ["squall", "one thread"].map(str::to_owned).into_iter().chain(peers).collect()
}

pub fn measure(comparison: &Comparison<'_>) -> Result<Vec<Table>, Failure> {
    let (options, squall) = (comparison.options, &comparison.servers[0]);
    let own = THREADS.into_iter().chain(["1"]).map(|count| (squall, ["--threads", count]));
    let all = own.chain(comparison.servers[1..].iter().map(|peer| (peer, ["--io-threads", "2"])));
    let servers = all.map(|(program, arguments)| comparison.start_on_both_cores(program, &arguments));
    let servers: Vec<Server> = servers.collect::<Result<_, _>>()?;
    let idle = idle_rows(comparison, &servers)?;

    let zadd =
        [&["ZADD", "set:__rand_few__"], &["__rand_int__", "__rand_few____rand_few__"].repeat(MEMBERS)[..]]
            .concat();
    let heavy = [
        ("script with 50 writes", &["EVAL", SCRIPT, "1", "hash:__rand_few____rand_few__"][..]),
        ("zadd of 50 members", &zadd),
    ];
    let mut cases = Vec::from(heavy.map(|test| (test, 4, HEAVY_REQUESTS)));
    for &pipeline in &options.pipelines {
        cases.extend(
            [("set", SET), ("get", GET)]
                .map(|test| (test, pipeline, options.requests_in_pipelines_of(pipeline))),
        );
    }
    let mut rates = Vec::new();
    let mut times = Vec::new();
    let mut command_times = Vec::new();
    for ((name, command), pipeline, requests) in cases {
        let load = Load { command, pipeline, clients: options.clients, requests, tls: None };
        let run = |side: usize| load::run(&load, &servers[side], &comparison.interrupt);
        let results = take_turns(options.rounds, servers.len(), run)?;
        eprintln!("{name} with a pipeline of {pipeline} done");
        let rows = |figure: fn(&LoadResult) -> f64| {
            let rounds: Vec<Vec<f64>> =
                results.iter().map(|side| side.iter().map(figure).collect()).collect();
            rows_of(&[name, &pipeline.to_string()], &rounds)
        };
        rates.extend(rows(|result| result.requests_per_second));
        times.extend(rows(|result| result.cpu_us_per_request));
        command_times.extend(rows(|result| result.command_us_per_request));
    }
    let table = |title: &str, labels: &[&'static str], rows| Table {
        title: title.to_owned(),
        labels: [labels, &["threads"]].concat(),
        rows,
    };
    Ok(vec![
        table("Requests per second on two cores, with the load", &["test", "pipeline"], rates),
        table("CPU time of all threads per request, µs (less is better)", &["test", "pipeline"], times),
        table(
            "CPU time of the command thread per request, µs (less is better)",
            &["test", "pipeline"],
            command_times,
        ),
        table("An empty server at rest", &["figure"], idle),
    ])
}

/// A row for each of `THREADS`, beside the other servers.
fn rows_of(labels: &[&str], rounds: &[Vec<f64>]) -> [Row; THREADS.len()] {
    std::array::from_fn(|at| {
        Row::new(&[labels, &[THREADS[at]]].concat(), &[&rounds[at..=at], &rounds[THREADS.len()..]].concat())
    })
}

fn idle_rows(comparison: &Comparison<'_>, servers: &[Server]) -> Result<Vec<Row>, Failure> {
    let (mut shares, mut sizes) = (vec![Vec::new(); servers.len()], vec![Vec::new(); servers.len()]);
    let time = |server: &Server| process::cpu_time(server.pid()).map(|time| time.total);
    for _ in 0..comparison.options.rounds {
        let (before, began) = (servers.iter().map(time).collect::<Result<Vec<_>, _>>()?, Instant::now());
        comparison.interrupt.sleep(IDLE_TIME)?;
        for (at, server) in servers.iter().enumerate() {
            shares[at]
                .push(100.0 * time(server)?.saturating_sub(before[at]).div_duration_f64(began.elapsed()));
            sizes[at].push(process::resident_bytes(server.pid())? as f64 / 1e6);
        }
    }
    Ok(rows_of(&["% of a core"], &shares).into_iter().chain(rows_of(&["resident MB"], &sizes)).collect())
}
