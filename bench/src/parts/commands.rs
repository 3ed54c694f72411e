//! Single commands with a closed-loop load.
//!
//! All servers run on the same core at the same time, but only one is under load.

use std::time::Instant;

use super::Comparison;
use crate::Failure;
use crate::client::Client;
use crate::figures::{Goal, Row, Table};
use crate::launch::Server;
use crate::load::{self, Load, LoadResult};

/// One command under load.
struct Test {
    name: &'static str,
    words: &'static [&'static str],
}

/// Commands with long replies are sent less often by this factor, to limit their total time.
const LONG_REPLY_SHARE: u64 = 10;
/// Elements of the collections from which 100 are read.
const RANGED_ELEMENTS: usize = 1_000;

impl Test {
    fn is_long(&self) -> bool {
        self.name.ends_with("range_100")
    }

    /// The maximum ratio of CPU time.
    fn goal(&self, pipeline: u32) -> Option<f64> {
        match pipeline {
            1 => Some(0.97),
            16 => Some(0.65),
            _ => None,
        }
    }

    /// The same outside the kernel.
    fn user_goal(&self, pipeline: u32) -> Option<f64> {
        (pipeline == 1 && matches!(self.name, "ping" | "get" | "incr" | "sadd" | "hset" | "xadd"))
            .then_some(0.7)
    }
}

const fn test(name: &'static str, words: &'static [&'static str]) -> Test {
    Test { name, words }
}

/// The commands that redis-benchmark tests, on one key; commands on the data of `prepare`; and some with random keys
/// or members among a million.
const TESTS: [Test; 21] = [
    test("ping", &["PING"]),
    test("set", SET),
    test("get", &["GET", "bench:string"]),
    test("incr", &["INCR", "bench:counter"]),
    test("mset", MSET_10),
    test("lpush", &["LPUSH", "bench:queue", "value"]),
    test("rpop", &["RPOP", "bench:queue"]),
    test("sadd", &["SADD", "bench:set", "element"]),
    test("hset", &["HSET", "bench:hash", "field", "value"]),
    test("zadd", &["ZADD", "bench:ranking", "0", "element"]),
    test("xadd", &["XADD", "bench:stream", "*", "field", "value"]),
    test("lrange_100", &["LRANGE", "bench:list", "0", "99"]),
    test("zrange_100", &["ZRANGE", "bench:zset", "0", "99"]),
    test("zscore", &["ZSCORE", "bench:zset", "element:500"]),
    test("pfadd", &["PFADD", "bench:hyperloglog", "element"]),
    test("set_random", &["SET", "key:__rand_int__", "value:__rand_int__"]),
    test("mset_random", MSET_10_RANDOM),
    test("incr_random", &["INCR", "counter:__rand_int__"]),
    test("sadd_random", &["SADD", "bench:members", "element:__rand_int__"]),
    test("hset_random", &["HSET", "bench:fields", "element:__rand_int__", "value"]),
    test("zadd_random", &["ZADD", "bench:scores", "__rand_int__", "element:__rand_int__"]),
];

/// A string of 32 bytes under one key.
pub const SET: &[&str] = &["SET", "bench:string", "value:00000000000000000000000000"];
#[rustfmt::skip]
const MSET_10: &[&str] = &[
    "MSET", "bench:0", "value", "bench:1", "value", "bench:2", "value", "bench:3", "value", "bench:4", "value",
    "bench:5", "value", "bench:6", "value", "bench:7", "value", "bench:8", "value", "bench:9", "value",
];
#[rustfmt::skip]
const MSET_10_RANDOM: &[&str] = &[
    "MSET", RANDOM_KEY, "value", RANDOM_KEY, "value", RANDOM_KEY, "value", RANDOM_KEY, "value", RANDOM_KEY, "value",
    RANDOM_KEY, "value", RANDOM_KEY, "value", RANDOM_KEY, "value", RANDOM_KEY, "value", RANDOM_KEY, "value",
];
const RANDOM_KEY: &str = "one-of-ten:__rand_int__";

pub fn measure(comparison: &Comparison<'_>) -> Result<Vec<Table>, Failure> {
    let (options, interrupt) = (comparison.options, &comparison.interrupt);
    let start = |program| Server::start(program, options.server_core, interrupt);
    let servers: Vec<Server> = comparison.servers.iter().map(start).collect::<Result<_, _>>()?;
    servers.iter().try_for_each(|server| prepare(server, comparison))?;
    let tests = chosen(&options.tests)?;
    let cases: Vec<(u32, &Test)> = options
        .pipelines
        .iter()
        .flat_map(|&pipeline| tests.iter().map(move |&test| (pipeline, test)))
        .collect();
    let mut turns: Vec<Vec<Vec<LoadResult>>> = vec![vec![Vec::new(); servers.len()]; cases.len()];
    let began = Instant::now();
    for round in 0..options.rounds {
        for (of_case, &(pipeline, test)) in turns.iter_mut().zip(&cases) {
            let share = if test.is_long() { LONG_REPLY_SHARE } else { 1 };
            let requests = options.requests_in_pipelines_of(pipeline) / share;
            let load = Load { command: test.words, pipeline, clients: options.clients, requests, tls: None };
            for server in comparison.server_order(round) {
                of_case[server].push(load::run(&load, &servers[server], interrupt)?);
            }
            let (name, round, rounds, seconds) =
                (test.name, round + 1, options.rounds, began.elapsed().as_secs());
            eprintln!(
                "round {round} of {rounds}: {name} with a pipeline of {pipeline} done after {seconds} s"
            );
        }
    }
    Ok(tables(&cases, &turns))
}

fn chosen(names: &[String]) -> Result<Vec<&'static Test>, Failure> {
    if names.is_empty() {
        return Ok(TESTS.iter().collect());
    }
    let find = |name: &String| TESTS.iter().find(|test| test.name == name);
    let known = || TESTS.map(|test| test.name).join(", ");
    names
        .iter()
        .map(|name| find(name).ok_or_else(|| format!("no test {name:?}; there are {}", known()).into()))
        .collect()
}

/// Creates the data that the tests read.
fn prepare(server: &Server, comparison: &Comparison<'_>) -> Result<(), Failure> {
    let element = |command: [&str; 2], n: usize| {
        let score = (command[0] == "ZADD").then(|| n.to_string());
        command.map(str::to_owned).into_iter().chain(score).chain([format!("element:{n}")]).collect()
    };
    let list = (0..RANGED_ELEMENTS).map(|n| element(["RPUSH", "bench:list"], n));
    let zset = (0..RANGED_ELEMENTS).map(|n| element(["ZADD", "bench:zset"], n));
    Client::connect(server.port())?.call_all(list.chain(zset), &comparison.interrupt)
}

fn tables(cases: &[(u32, &Test)], turns: &[Vec<Vec<LoadResult>>]) -> Vec<Table> {
    type Figure = fn(&LoadResult) -> f64;
    type RatioMax = fn(&Test, u32) -> Option<f64>;
    let no_goal: RatioMax = |_, _| None;
    let kinds: [(&str, Figure, RatioMax); 5] = [
        ("Server CPU time per request, µs (less is better)", |turn| turn.cpu_us_per_request, Test::goal),
        ("Of that, outside the kernel, µs", |turn| turn.user_us_per_request, Test::user_goal),
        ("Requests per second (more is better)", |turn| turn.requests_per_second, no_goal),
        ("Latency p50, ms", |turn| turn.p50_ms, no_goal),
        ("Latency p99, ms", |turn| turn.p99_ms, no_goal),
    ];
    let table = |&(title, figure, ratio_max): &(&str, Figure, RatioMax)| {
        let row = |(&(pipeline, test), turns): (&(u32, &Test), &Vec<Vec<LoadResult>>)| {
            let rounds: Vec<Vec<f64>> =
                turns.iter().map(|turns| turns.iter().map(figure).collect()).collect();
            let goal = ratio_max(test, pipeline).map(Goal::RatioAtMost);
            Row::new(&[test.name, &pipeline.to_string()], &rounds).with_goal(goal)
        };
        Table {
            title: title.to_owned(),
            labels: vec!["test", "pipeline"],
            rows: cases.iter().zip(turns).map(row).collect(),
        }
    };
    kinds.iter().map(table).collect()
}
