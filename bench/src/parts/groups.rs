//! Writes to a group of three, beside writes to a primary with two asynchronous replicas. All servers and the load
//! share two cores.

use std::time::Duration;

use squall_resp::Value;
use squall_testkit::free_port;

use super::commands::SET;
use super::{Comparison, take_turns};
use crate::Failure;
use crate::client::Client;
use crate::figures::{Goal, Row, Table};
use crate::launch::{Server, ServerProgram};
use crate::load::{self, Load, LoadResult};

/// What is compared, in place of programs.
pub const COLUMNS: [&str; 2] = ["group", "asynchronous"];
const SERVERS: usize = 3;
/// The pipeline to which the goal applies.
const GOAL_PIPELINE: u32 = 16;
/// A group has at least 0.7 of the throughput.
const TIME_RATIO_MAX: f64 = 1.43;
const START_TRIES: u32 = 100;

pub fn measure(comparison: &Comparison<'_>) -> Result<Vec<Table>, Failure> {
    let (options, interrupt) = (comparison.options, &comparison.interrupt);
    let sides = [group(comparison, &[])?, asynchronous(comparison, &comparison.servers[0], &[])?];
    let (mut times, mut latencies, mut tails) = (Vec::new(), Vec::new(), Vec::new());
    for &pipeline in &options.pipelines {
        let requests = options.requests_in_pipelines_of(pipeline);
        let load = Load { command: SET, pipeline, clients: options.clients, requests, tls: None };
        let rounds = take_turns(options.rounds, 2, |side| load::run(&load, &sides[side][0], interrupt))?;
        eprintln!("writes with a pipeline of {pipeline} done");
        let figures = |figure: fn(&LoadResult) -> f64| {
            rounds.iter().map(|results| results.iter().map(figure).collect()).collect::<Vec<_>>()
        };
        let labels = [pipeline.to_string()];
        let labels = labels.each_ref().map(String::as_str);
        let goal = (pipeline == GOAL_PIPELINE).then_some(Goal::RatioAtMost(TIME_RATIO_MAX));
        times.push(Row::new(&labels, &figures(|result| 1e6 / result.requests_per_second)).with_goal(goal));
        latencies.push(Row::new(&labels, &figures(|result| result.p50_ms)));
        tails.push(Row::new(&labels, &figures(|result| result.p99_ms)));
    }
    let table = |title: &str, rows| Table { title: title.to_owned(), labels: vec!["pipeline"], rows };
    Ok(vec![
        table("Time per write, µs (less is better)", times),
        table("Latency p50, ms", latencies),
        table("Latency p99, ms", tails),
    ])
}

/// Starts a group with these further settings. Its primary is the first server.
pub fn group(comparison: &Comparison<'_>, settings: &[&str]) -> Result<Vec<Server>, Failure> {
    let ports = [(); SERVERS].map(|()| free_port());
    let members: Vec<String> = ports.iter().map(|port| format!("127.0.0.1:{port}")).collect();
    let arguments: Vec<&str> = settings
        .iter()
        .copied()
        .chain(["--group-members"])
        .chain(members.iter().map(String::as_str))
        .collect();
    let start = |port: &u16| comparison.start_squall_at(*port, &arguments);
    let mut servers: Vec<Server> = ports.iter().map(start).collect::<Result<_, _>>()?;
    for _ in 0..START_TRIES {
        let takes_writes =
            |server: &Server| Client::connect(server.port()).and_then(|mut client| client.call(SET)).is_ok();
        if let Some(primary) = servers.iter().position(takes_writes) {
            servers.swap(0, primary);
            await_replicas(&servers[0])?;
            return Ok(servers);
        }
        comparison.interrupt.sleep(Duration::from_millis(100))?;
    }
    Err("the group has elected no primary".into())
}

/// Starts a primary, which is the first server, and two replicas.
pub fn asynchronous(
    comparison: &Comparison<'_>,
    program: &ServerProgram,
    settings: &[&str],
) -> Result<Vec<Server>, Failure> {
    let primary = comparison
        .start_on_both_cores(program, &[settings, &["--repl-diskless-sync-delay", "0"]].concat())?;
    let port = primary.port().to_string();
    let replica_settings = [settings, &["--replicaof", "127.0.0.1", &port]].concat();
    let mut servers = vec![primary];
    for _ in 1..SERVERS {
        servers.push(comparison.start_on_both_cores(program, &replica_settings)?);
    }
    await_replicas(&servers[0])?;
    Ok(servers)
}

/// Waits until both replicas have all that the primary has written.
pub fn await_replicas(primary: &Server) -> Result<(), Failure> {
    let mut client = Client::connect(primary.port())?;
    client.call(SET)?;
    match client.call(&["WAIT", "2", "30000"])? {
        Value::Integer(2) => Ok(()),
        _ => Err("the replicas have not caught up within 30 seconds".into()),
    }
}
