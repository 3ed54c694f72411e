//! Writes to a site with one peer, beside writes to a primary with one replica. All have an append-only file.

use std::time::Instant;

use squall_testkit::free_port;

use super::{Comparison, take_turns};
use crate::Failure;
use crate::client::Client;
use crate::dataset::fill_strings;
use crate::figures::{Goal, Row, Table};
use crate::launch::Server;
use crate::load::{self, Load};

/// What is compared, in place of programs.
pub const COLUMNS: [&str; 2] = ["site", "plain"];
const CPU_RATIO_MAX: f64 = 1.25;
const SET: &[&str] = &["SET", "key:__rand_int__", "value:00000000000000000000000000"];
const MISSED_WRITES: usize = 1_000_000;
const CATCHING_UP_SECONDS_MAX: f64 = 10.0;
/// Rewrites are off; they are measured elsewhere.
const LOG: [&str; 4] = ["--appendonly", "yes", "--auto-aof-rewrite-percentage", "0"];

pub fn measure(comparison: &Comparison<'_>) -> Result<Vec<Table>, Failure> {
    let (options, interrupt) = (comparison.options, &comparison.interrupt);
    let ports = [(); 5].map(|()| free_port());
    let start =
        |at: usize, arguments: &[&str]| comparison.start_squall_at(ports[at], &[&LOG, arguments].concat());
    let peer = |name: &str, at: usize| format!("{name}=127.0.0.1:{}", ports[at]);
    let sites = [
        start(0, &["--site-id", "a", "--site-peers", &peer("b", 1)])?,
        start(1, &["--site-id", "b", "--site-peers", &peer("a", 0)])?,
    ];
    let plain = [start(2, &[])?, start(3, &["--replicaof", "127.0.0.1", &ports[2].to_string()])?];
    Client::connect(ports[3])?.await_info("replication", "master_link_status", "up", interrupt)?;
    Client::connect(ports[0])?.await_info("sites", "site_state", "serving", interrupt)?;
    let mut rows = Vec::new();
    for &pipeline in &options.pipelines {
        let requests = options.requests_in_pipelines_of(pipeline);
        let load = Load { command: SET, pipeline, clients: options.clients, requests, tls: None };
        let rounds = take_turns(options.rounds, 2, |side| {
            Ok(load::run(&load, [&sites[0], &plain[0]][side], interrupt)?.cpu_us_per_request)
        })?;
        let name = format!("CPU time of a SET in a pipeline of {pipeline}, µs");
        rows.push(Row::new(&[&name], &rounds).with_goal(Some(Goal::RatioAtMost(CPU_RATIO_MAX))));
    }
    let site_peers = |server: &Server, peers: String| {
        Client::connect(server.port())?.call(&["CONFIG", "SET", "site-peers", &peers]).map(drop)
    };
    // Nothing listens on the last port.
    site_peers(&sites[0], peer("b", 4)).and_then(|()| site_peers(&sites[1], peer("a", 4)))?;
    Client::connect(ports[3])?.call(&["REPLICAOF", "127.0.0.1", &ports[4].to_string()])?;
    [&sites[0], &plain[0]]
        .into_iter()
        .try_for_each(|server| fill_strings(server, MISSED_WRITES, interrupt))?;
    let seconds = [
        seconds_of(|| {
            site_peers(&sites[0], peer("b", 1)).and_then(|()| site_peers(&sites[1], peer("a", 0)))?;
            Client::connect(ports[0])?.call(&["SITES", "WAIT", "1", "0"]).map(drop)
        })?,
        seconds_of(|| {
            Client::connect(ports[2])?.call(&["CONFIG", "SET", "repl-diskless-sync-delay", "0"])?;
            let mut replica = Client::connect(ports[3])?;
            replica.call(&["REPLICAOF", "127.0.0.1", &ports[2].to_string()])?;
            replica.await_info("replication", "master_link_status", "up", interrupt)
        })?,
    ];
    let name = format!("{MISSED_WRITES} writes that were missed in a cut arrive, s");
    rows.push(Row::new(&[&name], &seconds).with_goal(Some(Goal::AtMost(CATCHING_UP_SECONDS_MAX))));
    Ok(vec![Table { title: "What a site costs".to_owned(), labels: vec!["figure"], rows }])
}

/// As the figures of one round.
fn seconds_of(work: impl FnOnce() -> Result<(), Failure>) -> Result<Vec<f64>, Failure> {
    let began = Instant::now();
    work().map(|()| vec![began.elapsed().as_secs_f64()])
}
