//! The CPU time of the thread that executes commands, with and without I/O threads, over TCP and TLS. It limits the
//! throughput of a server on a computer with enough cores.
//!
//! The servers and the load share two cores, so throughput and latency say little here.

use super::Comparison;
use super::commands::SET;
use crate::Failure;
use crate::client::Client;
use crate::figures::{Goal, Row, Table};
use crate::launch::{Server, ServerProgram};
use crate::load::{self, Load, LoadResult};
use crate::tls::Tls;

pub const CLIENTS: u32 = 200;
const TESTS: [(&str, &[&str]); 2] = [("get", &["GET", "bench:string"]), ("set", SET)];
/// Threads of each server, with the one that executes commands.
const THREADS: [&str; 2] = ["1", "3"];
/// The goal with I/O threads, against each peer.
const COMMAND_THREAD_RATIO_MAX: f64 = 0.5;

/// What the load sends its requests over.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Transport {
    Tcp,
    Tls,
}

type Figure = fn(&LoadResult) -> f64;

const FIGURES: [(&str, Figure); 4] = [
    ("CPU time of the thread that executes commands, per request, µs", |result| {
        result.command_us_per_request
    }),
    ("CPU time of all threads, per request, µs", |result| result.cpu_us_per_request),
    ("Requests per second on two cores, with the load", |result| result.requests_per_second),
    ("Latency p99 on two cores, with the load, ms", |result| result.p99_ms),
];

/// The labels of a row, the results of its rounds by server, and the goal for the command thread.
type Case = (Vec<String>, Vec<Vec<LoadResult>>, Option<Goal>);

pub fn measure(comparison: &Comparison<'_>, transports: &[Transport]) -> Result<Vec<Table>, Failure> {
    let (options, interrupt) = (comparison.options, &comparison.interrupt);
    let mut measured: Vec<Case> = Vec::new();
    for threads in THREADS {
        let start = |program| start(comparison, program, threads, transports.contains(&Transport::Tls));
        let servers: Vec<(Server, Option<Tls>)> =
            comparison.servers.iter().map(start).collect::<Result<_, _>>()?;
        for (server, _) in &servers {
            Client::connect(server.port())?.call(SET)?;
        }
        let cases = options.pipelines.iter().flat_map(|&pipeline| {
            TESTS.into_iter().flat_map(move |test| transports.iter().map(move |&via| (pipeline, test, via)))
        });
        for (pipeline, (test, command), transport) in cases {
            let requests = options.requests_in_pipelines_of(pipeline);
            let rounds = comparison.take_turns(|at| {
                let (server, tls) = &servers[at];
                let tls = tls.as_ref().filter(|_| transport == Transport::Tls);
                load::run(&Load { command, pipeline, clients: CLIENTS, requests, tls }, server, interrupt)
            })?;
            let name = match transport {
                Transport::Tcp => test.to_owned(),
                Transport::Tls => format!("{test} over TLS"),
            };
            eprintln!("{name} with a pipeline of {pipeline} and {threads} threads done");
            let goal = (threads != "1").then_some(Goal::RatioAtMost(COMMAND_THREAD_RATIO_MAX));
            measured.push((vec![threads.to_owned(), name, pipeline.to_string()], rounds, goal));
        }
    }
    Ok(tables_of(&["threads", "test", "pipeline"], &measured))
}

/// A table for each figure, with a row for each case.
fn tables_of(labels: &[&'static str], cases: &[Case]) -> Vec<Table> {
    let table = |(index, (title, figure)): (usize, (&str, Figure))| {
        let row = |(labels, results, goal): &Case| {
            let rounds: Vec<Vec<f64>> =
                results.iter().map(|results| results.iter().map(figure).collect()).collect();
            let labels: Vec<&str> = labels.iter().map(String::as_str).collect();
            Row::new(&labels, &rounds).with_goal(goal.filter(|_| index == 0))
        };
        Table { title: title.to_owned(), labels: labels.to_vec(), rows: cases.iter().map(row).collect() }
    };
    FIGURES.into_iter().enumerate().map(table).collect()
}

/// Starts a server that listens for TLS as well, if the load needs it.
fn start(
    comparison: &Comparison<'_>,
    program: &ServerProgram,
    threads: &str,
    has_tls: bool,
) -> Result<(Server, Option<Tls>), Failure> {
    let tls = has_tls.then(Tls::prepare);
    let of_tls = tls.as_ref().map(Tls::arguments).unwrap_or_default();
    let arguments: Vec<&str> =
        ["--io-threads", threads].into_iter().chain(of_tls.iter().map(String::as_str)).collect();
    Ok((comparison.start_on_both_cores(program, &arguments)?, tls))
}
