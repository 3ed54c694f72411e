//! A group of three, beside the nearest that a peer comes to its safety: a primary with two replicas, all of which sync each
//! write, and clients that send `WAIT 1` after each pipeline. All servers and the load share two cores and one disk.

use std::io::Write;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use squall_resp::Value;
use squall_testkit::free_port;

use super::Comparison;
use super::commands::SET;
use crate::Failure;
use crate::client::Client;
use crate::figures::{Goal, Row, Table, median};
use crate::launch::{Server, ServerProgram};
use crate::load::{self, Load};
use crate::process::{self, ThreadTimes};

/// The log that a group has by default. A rewrite would fall into the measurements of only some servers, so there is none.
pub const SYNCED_LOG: &[&str] =
    &["--appendonly", "yes", "--appendfsync", "always", "--auto-aof-rewrite-percentage", "0"];

const SERVERS: usize = 3;
const START_TRIES: u32 = 100;
const VALUE_BYTES: usize = 100;
const WAIT: &[&str] = &["WAIT", "1", "0"];
/// A lone client waits for a sync with each write, so it sends only this fraction of `--requests`.
const LONE_CLIENT_DIVISOR: u64 = 25;
/// So few writers keep the disk busy, but not the cores, for which a read would wait too.
const WRITERS_BESIDE_READS: usize = 4;
const SAMPLING_TIME: Duration = Duration::from_millis(400);
const IDLE_TIME: Duration = Duration::from_millis(1_500);

/// For a number of clients and a pipeline: the most CPU time and the lowest rate, as ratios to the peer's.
const WRITE_GOALS: [((u32, u32), f64, f64); 3] =
    [((1, 1), 1.25, 1.25), ((50, 1), 1.0, 1.25), ((50, 16), 0.75, 1.5)];
const READ_SYNCS_MAX: f64 = 0.2;
const IDLE_PERCENT_MAX: f64 = 1.0;

/// The three servers of one program. The first one is the primary.
struct Side {
    servers: Vec<Server>,
    /// What its clients send after each pipeline, if anything.
    confirmation: Option<&'static [&'static str]>,
}

struct Writes {
    cpu_us: f64,
    per_second: f64,
    resident_megabytes: f64,
}

struct Reads {
    latency_ms: f64,
    /// How much longer a read takes than without writers, in syncs of the disk.
    syncs: f64,
}

pub fn measure(comparison: &Comparison<'_>) -> Result<Vec<Table>, Failure> {
    let options = comparison.options;
    let mut sides = vec![Side { servers: group(comparison, SYNCED_LOG)?, confirmation: None }];
    for peer in &comparison.servers[1..] {
        sides.push(Side { servers: asynchronous(comparison, peer, SYNCED_LOG)?, confirmation: Some(WAIT) });
    }
    let idle = comparison.take_turns(|side| sides[side].idle_percent(comparison))?;
    let reads = comparison.take_turns(|side| sides[side].read_beside_writers(comparison))?;
    eprintln!("idle servers and reads done");
    let others = vec![
        row(&["GET of another key beside writers, ms"], &reads, |reads| reads.latency_ms),
        row(&["syncs for which that GET waits"], &reads, |reads| reads.syncs)
            .with_goal(Some(Goal::AtMost(READ_SYNCS_MAX))),
        Row::new(&["CPU time of all servers at rest, % of a core"], &idle)
            .with_goal(Some(Goal::AtMost(IDLE_PERCENT_MAX))),
    ];

    let value = "v".repeat(VALUE_BYTES);
    let command = ["SET", "key:__rand_int__", &value];
    let lone = (1, 1, options.requests.div_ceil(LONE_CLIENT_DIVISOR));
    let crowds = options
        .pipelines
        .iter()
        .map(|&depth| (options.clients, depth, options.requests_in_pipelines_of(depth)));
    let (mut times, mut rates, mut memory) = (Vec::new(), Vec::new(), Vec::new());
    for (clients, pipeline, requests) in std::iter::once(lone).chain(crowds) {
        let load = Load { command: &command, pipeline, clients, requests, tls: None };
        let rounds = comparison.take_turns(|side| sides[side].write(comparison, &load))?;
        eprintln!("writes of {clients} × {pipeline} done");
        let labels = [clients.to_string(), pipeline.to_string()];
        let labels = labels.each_ref().map(String::as_str);
        let goals = WRITE_GOALS.iter().find(|(case, ..)| *case == (clients, pipeline));
        let (time_goal, rate_goal) =
            goals.map(|(_, time, rate)| (Goal::RatioAtMost(*time), Goal::RatioAtLeast(*rate))).unzip();
        times.push(row(&labels, &rounds, |writes| writes.cpu_us).with_goal(time_goal));
        rates.push(row(&labels, &rounds, |writes| writes.per_second).with_goal(rate_goal));
        memory.push(row(&labels, &rounds, |writes| writes.resident_megabytes));
    }
    let table =
        |title: &str, rows| Table { title: title.to_owned(), labels: vec!["clients", "pipeline"], rows };
    Ok(vec![
        table("CPU time of all servers for a write, µs", times),
        table("Writes a second (more is better)", rates),
        table("Resident memory of all servers afterwards, MB", memory),
        Table { title: "Reads, and servers at rest".to_owned(), labels: vec!["figure"], rows: others },
    ])
}

/// One figure of the results of all rounds, which are by side.
fn row<T>(labels: &[&str], rounds: &[Vec<T>], figure: fn(&T) -> f64) -> Row {
    Row::new(labels, &Vec::from_iter(rounds.iter().map(|side| side.iter().map(figure).collect())))
}

impl Side {
    fn write(&self, comparison: &Comparison<'_>, load: &Load<'_>) -> Result<Writes, Failure> {
        let cpu_time = || -> Result<Duration, Failure> {
            self.servers.iter().map(|server| Ok(process::cpu_time(server.pid())?.total)).sum()
        };
        let before = cpu_time()?;
        let result = load::run_confirmed(load, self.confirmation, &self.servers[0], &comparison.interrupt)?;
        // No client has waited for the slower replica, but its work counts too.
        await_replicas(&self.servers[0])?;
        let used = cpu_time()?.saturating_sub(before);
        let resident = self.servers.iter().map(|server| process::resident_bytes(server.pid()));
        Ok(Writes {
            cpu_us: used.as_secs_f64() * 1e6 / load.requests.next_multiple_of(load.pipeline.into()) as f64,
            per_second: result.requests_per_second,
            resident_megabytes: resident.sum::<Result<u64, _>>()? as f64 / 1e6,
        })
    }

    fn idle_percent(&self, comparison: &Comparison<'_>) -> Result<f64, Failure> {
        let times = || -> Result<Vec<ThreadTimes>, Failure> {
            self.servers.iter().map(|server| ThreadTimes::at_rest(server.pid())).collect()
        };
        let (before, began) = (times()?, Instant::now());
        comparison.interrupt.sleep(IDLE_TIME)?;
        let used: Duration = times()?.iter().zip(&before).map(|(after, before)| after.since(before)).sum();
        Ok(used.div_duration_f64(began.elapsed()) * 100.0)
    }

    fn read_beside_writers(&self, comparison: &Comparison<'_>) -> Result<Reads, Failure> {
        let mut reader = Client::connect(self.servers[0].port())?;
        reader.call(&["SET", "bench:old", "value"])?;
        await_replicas(&self.servers[0])?;
        let mut read = || reader.call(&["GET", "bench:old"]).map(drop);
        let alone_ms = median_ms(comparison, &mut read)?;
        // The servers' directories are temporary too, so this file is on their disk.
        let mut file = tempfile::tempfile()?;
        let sync = || Ok(file.write_all(&[b'v'; VALUE_BYTES]).and_then(|()| file.sync_data())?);
        let is_over = AtomicBool::new(false);
        std::thread::scope(|scope| {
            let writers =
                [(); WRITERS_BESIDE_READS].map(|()| scope.spawn(|| self.write_until(comparison, &is_over)));
            let (latency_ms, sync_ms) = (median_ms(comparison, read), median_ms(comparison, sync));
            is_over.store(true, Ordering::Relaxed);
            writers.into_iter().try_for_each(|writer| writer.join().expect("a writer does not panic"))?;
            let latency_ms = latency_ms?;
            Ok(Reads { latency_ms, syncs: (latency_ms - alone_ms).max(0.0) / sync_ms? })
        })
    }

    fn write_until(&self, comparison: &Comparison<'_>, is_over: &AtomicBool) -> Result<(), Failure> {
        let mut client = Client::connect(self.servers[0].port())?;
        let requests = Vec::from_iter(std::iter::once(SET).chain(self.confirmation).map(<[&str]>::to_vec));
        while !is_over.load(Ordering::Relaxed) {
            client.exchange(&requests, &comparison.interrupt)?;
        }
        Ok(())
    }
}

/// The median time of an operation that is repeated with short pauses.
fn median_ms(
    comparison: &Comparison<'_>,
    mut operation: impl FnMut() -> Result<(), Failure>,
) -> Result<f64, Failure> {
    let end = Instant::now() + SAMPLING_TIME;
    let mut times = Vec::new();
    while times.is_empty() || Instant::now() < end {
        comparison.interrupt.check()?;
        std::thread::sleep(Duration::from_millis(2));
        let began = Instant::now();
        operation()?;
        times.push(began.elapsed().as_secs_f64() * 1e3);
    }
    Ok(median(times.into_iter()))
}

/// Starts a group with these further settings, which have to turn the log on. Its primary is the first server.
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
