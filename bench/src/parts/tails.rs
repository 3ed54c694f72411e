//! How long the unluckiest clients wait: in pipelines, among a thousand others, and while others get much output.

use std::io::{Read, Write};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use squall_resp::Value;

use super::Comparison;
use super::commands::SET;
use crate::Failure;
use crate::client::Client;
use crate::dataset::{DataType, fill_large};
use crate::figures::{Goal, Row, Table, median};
use crate::launch::Server;
use crate::load::{self, Load};

const GET: &[&str] = &["GET", "bench:string"];
/// With the pipeline and the number of clients.
const LOADS: [(&str, &[&str], u32, u32); 3] = [
    ("p99 of SET in pipelines of 16", SET, 16, 50),
    ("p99 of LPUSH in pipelines of 16", &["LPUSH", "bench:queue", "value"], 16, 50),
    ("p99 of GET with 1,000 clients", GET, 1, 1_000),
];
const RATIO_MAX: f64 = 0.9;
const SUBSCRIBERS: usize = 4_000;
const MESSAGES: usize = 11;
const RANGE_ELEMENTS: usize = 200_000;
const RANGES: u64 = 100;

pub fn measure(comparison: &Comparison<'_>) -> Result<Vec<Table>, Failure> {
    let (options, interrupt) = (comparison.options, &comparison.interrupt);
    let row = |name: &str, rounds: Vec<Vec<f64>>| {
        eprintln!("{name}: done");
        Row::new(&[name], &rounds).with_goal(Some(Goal::RatioAtMost(RATIO_MAX)))
    };
    let (servers, _) = comparison.start_all()?;
    let mut rows = Vec::new();
    for (name, command, pipeline, clients) in LOADS {
        let requests = options.requests_in_pipelines_of(pipeline);
        let load = Load { command, pipeline, clients, requests, tls: None };
        rows.push(row(
            name,
            comparison.take_turns(|at| Ok(load::run(&load, &servers[at], interrupt)?.p99_ms))?,
        ));
    }
    let name = format!("PUBLISH to {SUBSCRIBERS} subscribers, until its reply");
    rows.push(row(&name, comparison.take_turns(|at| publish_ms(&servers[at]))?));
    let threaded = |program| {
        let server = comparison.start_on_both_cores(program, &["--io-threads", "3"])?;
        fill_large(&server, DataType::List, RANGE_ELEMENTS, interrupt).map(|()| server)
    };
    let servers: Vec<Server> = comparison.servers.iter().map(threaded).collect::<Result<_, _>>()?;
    let name = format!("p99 of GET beside LRANGEs of {RANGE_ELEMENTS} elements, `io-threads 3`");
    rows.push(row(&name, comparison.take_turns(|at| p99_ms_beside_ranges(comparison, &servers[at]))?));
    Ok(vec![Table { title: "Latency, ms".to_owned(), labels: vec!["figure"], rows }])
}

/// The median of some messages, each of which is published when all subscribers have the one before.
fn publish_ms(server: &Server) -> Result<f64, Failure> {
    const CONFIRMATION: &[u8] = b"*3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n";
    const MESSAGE: &[u8] = b"*3\r\n$7\r\nmessage\r\n$1\r\nc\r\n$1\r\nm\r\n";
    let mut subscribers: Vec<_> = (0..SUBSCRIBERS).map(|_| server.connect()).collect::<Result<_, _>>()?;
    for subscriber in &mut subscribers {
        subscriber.write_all(b"SUBSCRIBE c\r\n")?;
        subscriber.read_exact(&mut [0; CONFIRMATION.len()])?;
    }
    let (mut publisher, mut times) = (Client::connect(server.port())?, Vec::new());
    for _ in 0..MESSAGES {
        let began = Instant::now();
        if publisher.call(&["PUBLISH", "c", "m"])? != Value::Integer(SUBSCRIBERS as i64) {
            return Err("a message did not reach all subscribers".into());
        }
        times.push(began.elapsed().as_secs_f64() * 1e3);
        subscribers.iter_mut().try_for_each(|subscriber| subscriber.read_exact(&mut [0; MESSAGE.len()]))?;
    }
    Ok(median(times.into_iter()))
}

fn p99_ms_beside_ranges(comparison: &Comparison<'_>, server: &Server) -> Result<f64, Failure> {
    let (mut client, is_over) = (Client::connect(server.port())?, AtomicBool::new(false));
    let command = &["LRANGE", DataType::List.name(), "0", "-1"];
    std::thread::scope(|scope| {
        let asking = scope.spawn(|| client.p99_ms_of(GET, || is_over.load(Ordering::Relaxed)));
        let load = Load { command, pipeline: 1, clients: 1, requests: RANGES, tls: None };
        let read = load::run(&load, server, &comparison.interrupt);
        is_over.store(true, Ordering::Relaxed);
        read.and(asking.join().expect("the GETs do not panic"))
    })
}
