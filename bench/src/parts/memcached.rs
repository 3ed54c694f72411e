//! `memcached-port` beside `memcached` with one thread: CPU time of the text protocol, and memory for small items.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use squall_testkit::free_port;

use super::memory::SETTLING_TIME;
use super::{Comparison, take_turns};
use crate::figures::{Goal, Row, Table};
use crate::launch::{Server, ServerProgram, StartOptions};
use crate::load::{self, TextLoad};
use crate::{Failure, process};

pub const COLUMNS: [&str; 2] = ["squall", "memcached"];

/// As many as `__rand_int__` has numbers.
const ITEMS: usize = 1_000_000;
const ITEMS_PER_BATCH: usize = 1_000;
const VALUE_BYTES: [usize; 2] = [100, 32];
const MULTI_GET_KEYS: usize = 20;
const PIPELINE: u32 = 16;

pub fn program() -> Result<ServerProgram, Failure> {
    ServerProgram::new("memcached".to_owned(), Path::new("memcached"))
}

/// Both servers. Dropping them ends the processes.
struct Pair {
    squall: Server,
    memcached: Child,
    ports: [u16; 3],
}

impl Pair {
    fn start(comparison: &Comparison<'_>) -> Result<Pair, Failure> {
        let (ports, core) = ([(); 3].map(|()| free_port()), comparison.options.server_core);
        let arguments = ["--memcached-port", &ports[0].to_string()];
        let options = StartOptions { core, second_core: None, directory: None, arguments: &arguments };
        let squall = Server::start_at(ports[2], &comparison.servers[0], &options, &comparison.interrupt)?;
        let memcached = Command::new("taskset")
            .args(["-c", &core.to_string()])
            .arg(program()?.program)
            .args(["-u", "nobody", "-l", "127.0.0.1", "-t", "1", "-m", "1024", "-p", &ports[1].to_string()])
            .stdin(Stdio::null())
            .spawn()?;
        let mut pair = Pair { squall, memcached, ports };
        while TcpStream::connect(("127.0.0.1", pair.ports[1])).is_err() {
            if let Some(status) = pair.memcached.try_wait()? {
                return Err(format!("memcached has ended: {status}").into());
            }
            comparison.interrupt.sleep(Duration::from_millis(10))?;
        }
        Ok(pair)
    }

    fn pid(&self, side: usize) -> u32 {
        [self.squall.pid(), self.memcached.id()][side]
    }
}

impl Drop for Pair {
    fn drop(&mut self) {
        // The process may have ended already.
        let _ = self.memcached.kill();
        let _ = self.memcached.wait();
    }
}

pub fn measure(comparison: &Comparison<'_>) -> Result<Vec<Table>, Failure> {
    let (mut times, mut sizes) = (Vec::new(), Vec::new());
    for value_bytes in VALUE_BYTES {
        let (pair, value) = (Pair::start(comparison)?, "v".repeat(value_bytes));
        pair.ports[..2].iter().try_for_each(|port| fill(*port, &value, comparison))?;
        comparison.interrupt.sleep(SETTLING_TIME)?;
        let megabytes = take_turns(1, 2, |side| Ok(process::resident_bytes(pair.pid(side))? as f64 / 1e6))?;
        let what =
            format!("{ITEMS} items with keys of 16 bytes, values of {value_bytes}, flags and an expiry time");
        sizes.push(Row::new(&[&what], &megabytes).with_goal(Some(Goal::RatioAtMost(0.9))));
        if times.is_empty() {
            times = rows_of_cpu_time(&pair, &value, comparison)?;
        }
    }
    let title = format!(
        "Server CPU time per request, µs, with random keys among {ITEMS} and values of {} bytes",
        VALUE_BYTES[0]
    );
    Ok(vec![
        Table { title, labels: vec!["request", "pipeline"], rows: times },
        Table { title: "Resident set with it, MB".to_owned(), labels: vec!["what"], rows: sizes },
    ])
}

fn set(key: &str, value: &str) -> String {
    format!("set key:{key} 1 86400 {}\r\n{value}\r\n", value.len())
}

fn fill(port: u16, value: &str, comparison: &Comparison<'_>) -> Result<(), Failure> {
    let mut stream = TcpStream::connect(("127.0.0.1", port))?;
    let expected = b"STORED\r\n".repeat(ITEMS_PER_BATCH);
    let mut replies = expected.clone();
    for first in (0..ITEMS).step_by(ITEMS_PER_BATCH) {
        comparison.interrupt.check()?;
        let batch: String =
            (first..first + ITEMS_PER_BATCH).map(|n| set(&format!("{n:012}"), value)).collect();
        stream.write_all(batch.as_bytes())?;
        stream.read_exact(&mut replies)?;
        if replies != expected {
            return Err(format!("the server answered {:.80?}", String::from_utf8_lossy(&replies)).into());
        }
    }
    Ok(())
}

fn rows_of_cpu_time(pair: &Pair, value: &str, comparison: &Comparison<'_>) -> Result<Vec<Row>, Failure> {
    let options = comparison.options;
    let hit_bytes = format!("VALUE key:__rand_int__ 1 {}\r\n{value}\r\n", value.len()).len();
    let get =
        |keys| (format!("get{}\r\n", " key:__rand_int__".repeat(keys)), keys * hit_bytes + "END\r\n".len());
    let set = (set("__rand_int__", value), "STORED\r\n".len());
    let cases = [
        ("get".to_owned(), get(1), 1, 1.0),
        ("set".to_owned(), set.clone(), 1, 1.0),
        (format!("get of {MULTI_GET_KEYS} keys"), get(MULTI_GET_KEYS), 1, 0.8),
        ("get".to_owned(), get(1), PIPELINE, 0.8),
        ("set".to_owned(), set, PIPELINE, 0.8),
    ];
    let mut rows = Vec::new();
    for (name, (request, reply_bytes), pipeline, goal) in cases {
        let requests = options.requests_in_pipelines_of(pipeline);
        let load = TextLoad { request: &request, reply_bytes, pipeline, clients: options.clients, requests };
        let rounds = take_turns(options.rounds, 2, |side| {
            Ok(load::run_text(&load, pair.pid(side), pair.ports[side], &comparison.interrupt)?
                .cpu_us_per_request)
        })?;
        eprintln!("{name} with a pipeline of {pipeline}: done");
        rows.push(
            Row::new(&[&name, &pipeline.to_string()], &rounds).with_goal(Some(Goal::RatioAtMost(goal))),
        );
    }
    Ok(rows)
}
