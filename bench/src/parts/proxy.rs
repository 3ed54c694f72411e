//! `proxy-port` of a cluster with three shards, beside Twemproxy in front of three servers of the first peer. The clients
//! use one address. All servers and the proxy share a core, and their CPU times are added up.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use squall_testkit::free_port;

use super::{Comparison, take_turns};
use crate::client::Client;
use crate::figures::{Goal, Row, Table};
use crate::launch::{Server, ServerProgram, StartOptions};
use crate::load::{self, Load};
use crate::{Failure, process};

pub const COLUMNS: [&str; 2] = ["squall", "twemproxy"];
const SLOTS: [[&str; 2]; 3] = [["0", "5460"], ["5461", "10922"], ["10923", "16383"]];
const TESTS: [(&str, &[&str]); 2] = [
    ("set", &["SET", "key:__rand_int__", "value:00000000000000000000000000"]),
    ("get", &["GET", "key:__rand_int__"]),
];

pub fn program() -> Result<ServerProgram, Failure> {
    let installed = ["/usr/sbin/nutcracker"].map(Path::new).into_iter().find(|path| path.exists());
    ServerProgram::new("twemproxy".to_owned(), installed.unwrap_or(Path::new("nutcracker")))
}

pub fn measure(comparison: &Comparison<'_>) -> Result<Vec<Table>, Failure> {
    let (options, sides) = (comparison.options, [cluster(comparison)?, twemproxy(comparison)?]);
    let total = |servers: &[Server]| -> Result<Duration, Failure> {
        servers.iter().map(|server| Ok(process::cpu_time(server.pid())?.total)).sum()
    };
    let (mut times, mut latencies) = (Vec::new(), Vec::new());
    for (pipeline, (name, command)) in
        options.pipelines.iter().flat_map(|pipeline| TESTS.map(|test| (*pipeline, test)))
    {
        let requests = options.requests_in_pipelines_of(pipeline);
        let load = Load { command, pipeline, clients: options.clients, requests, tls: None };
        let rounds = take_turns(options.rounds, 2, |side| {
            let before = total(&sides[side])?;
            let result = load::run(&load, &sides[side][0], &comparison.interrupt)?;
            Ok([(total(&sides[side])? - before).as_secs_f64() * 1e6 / requests as f64, result.p50_ms])
        })?;
        eprintln!("{name} with a pipeline of {pipeline} done");
        let row = |figure: usize| {
            let values: Vec<Vec<f64>> =
                rounds.iter().map(|side| side.iter().map(|round| round[figure]).collect()).collect();
            Row::new(&[name, &pipeline.to_string()], &values)
        };
        times.push(row(0).with_goal(Some(Goal::RatioAtMost(0.7))));
        latencies.push(row(1));
    }
    let table = |title: &str, rows| Table { title: title.to_owned(), labels: vec!["test", "pipeline"], rows };
    Ok(vec![
        table("CPU time of all processes per request, µs (less is better)", times),
        table("Latency p50, ms", latencies),
    ])
}

/// Clients connect to the first server.
pub fn cluster(comparison: &Comparison<'_>) -> Result<Vec<Server>, Failure> {
    let (ports, mut servers) = ([(); 3 * SLOTS.len()].map(|()| free_port()), Vec::new());
    for (own, [first, last]) in ports.chunks(3).zip(SLOTS) {
        let [_, bus, proxy] = [0, 1, 2].map(|index| own[index].to_string());
        // Twemproxy does not keep the order of a pipeline across its servers either.
        let arguments = [
            "--cluster-enabled",
            "yes",
            "--cluster-port",
            &bus,
            "--proxy-port",
            &proxy,
            "--proxy-split-transactions",
            "yes",
        ];
        let options = StartOptions {
            core: comparison.options.server_core,
            second_core: None,
            directory: None,
            arguments: &arguments,
        };
        servers.push(
            Server::start_at(own[0], &comparison.servers[0], &options, &comparison.interrupt)?
                .reached_at(own[2]),
        );
        let mut client = Client::connect(own[0])?;
        client.call(&["CLUSTER", "ADDSLOTSRANGE", first, last])?;
        client.call(&["CLUSTER", "MEET", "127.0.0.1", &ports[0].to_string(), &ports[1].to_string()])?;
    }
    // These wait until each shard takes writes.
    let mut client = Client::connect(ports[2])?;
    for key in ["a", "b", "c"] {
        client.call(&["SET", key, "1"])?;
    }
    client.call(&["FLUSHALL"])?;
    Ok(servers)
}

/// Clients connect to the first process.
fn twemproxy(comparison: &Comparison<'_>) -> Result<Vec<Server>, Failure> {
    let (core, peer) =
        (comparison.options.server_core, comparison.servers.get(1).ok_or("this part needs a peer")?);
    let mut servers: Vec<_> =
        SLOTS.iter().map(|_| Server::start(peer, core, &comparison.interrupt)).collect::<Result<_, _>>()?;
    let (ports, directory) = ([(); 2].map(|()| free_port()), tempfile::tempdir()?);
    let pool: String =
        servers.iter().map(|server| format!("    - 127.0.0.1:{}:1\n", server.port())).collect();
    let text = format!(
        "pool:\n  listen: 127.0.0.1:{}\n  redis: true\n  distribution: modula\n  servers:\n{pool}",
        ports[0]
    );
    std::fs::write(directory.path().join("pool.yml"), text)?;
    let mut command = Command::new("taskset");
    command.args(["-c", &core.to_string()]).arg(program()?.program);
    command.args(["--conf-file=pool.yml", "--stats-addr=127.0.0.1", &format!("--stats-port={}", ports[1])]);
    servers.insert(0, Server::spawn(command, directory, ports[0], &comparison.interrupt)?);
    Ok(servers)
}
