//! The longest pause and the peak of memory while one large value is synchronised, migrated, loaded or set.
//!
//! A pause is the CPU time of the command thread between the replies to two PINGs. Other work on the computer can make
//! it look longer, if it keeps the pinging thread waiting, but never shorter.

use std::io::{Read, Write};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use squall_resp::Value;
use squall_testkit::free_port;

use super::Comparison;
use crate::client::Client;
use crate::dataset::DataType;
use crate::figures::{Goal, Row, Table};
use crate::launch::{Server, ServerProgram, StartOptions};
use crate::{Failure, process};

const ELEMENTS: [usize; 2] = [1_000_000, 10_000_000];
const STRING_MEGABYTES: [usize; 2] = [51, 511];
const PAUSE_GOAL: Goal = Goal::AtMost(20.0);
const KEY: &str = "large";
const ELEMENTS_PER_REQUEST: usize = 100;
const WAIT_MAX: Duration = Duration::from_secs(180);
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// No limit may end the link to a replica.
const ARGUMENTS: [&str; 4] =
    ["--repl-diskless-sync-delay", "0", "--client-output-buffer-limit", "replica 0 0 0"];

const COLLECTION_STEPS: [&str; 5] = [
    "full sync, primary",
    "full sync, replica",
    "slot migration, source",
    "slot migration, target",
    "restart",
];
const STRING_STEPS: [&str; 2] = ["SET, primary", "SET, replica"];

/// What one server went through.
#[derive(Clone, Copy)]
struct Cost {
    pause_ms: f64,
    peak_megabytes: f64,
}

/// The cost of a step that the server does not know.
const UNKNOWN: Cost = Cost { pause_ms: f64::NAN, peak_megabytes: f64::NAN };

pub fn measure(comparison: &Comparison<'_>) -> Result<Vec<Table>, Failure> {
    let (mut pauses, mut peaks) = (Vec::new(), Vec::new());
    let mut add = |value: String, steps: &[&str], rounds: Vec<Vec<Vec<Cost>>>| {
        for (number, step) in steps.iter().enumerate() {
            let row = |figure: fn(Cost) -> f64| {
                let of_server =
                    |rounds: &Vec<Vec<Cost>>| rounds.iter().map(|costs| figure(costs[number])).collect();
                Row::new(&[&value, step], &rounds.iter().map(of_server).collect::<Vec<_>>())
            };
            pauses.push(row(|cost| cost.pause_ms).with_goal(Some(PAUSE_GOAL)));
            peaks.push(row(|cost| cost.peak_megabytes));
        }
        eprintln!("{value}: done");
    };
    for megabytes in STRING_MEGABYTES {
        let rounds =
            comparison.take_turns(|at| play_string(comparison, &comparison.servers[at], megabytes))?;
        add(format!("string of {megabytes} MB"), &STRING_STEPS, rounds);
    }
    for elements in ELEMENTS {
        for kind in [DataType::Hash, DataType::SortedSet] {
            let rounds = comparison
                .take_turns(|at| play_collection(comparison, &comparison.servers[at], kind, elements))?;
            add(format!("{} of {elements}", kind.name()), &COLLECTION_STEPS, rounds);
        }
    }
    let table = |title: &str, rows| Table { title: title.to_owned(), labels: vec!["value", "step"], rows };
    Ok(vec![
        table("Longest pause, ms of CPU time", pauses),
        table("Peak of resident memory so far, MB", peaks),
    ])
}

fn play_string(
    comparison: &Comparison<'_>,
    program: &ServerProgram,
    megabytes: usize,
) -> Result<Vec<Cost>, Failure> {
    let start = || comparison.start_on_both_cores(program, &ARGUMENTS);
    let (primary, replica) = (start()?, start()?);
    follow(comparison, &replica, &primary)?;
    watched(&[primary.port(), replica.port()], || {
        let (mut stream, megabyte) = (primary.connect()?, vec![b'x'; 1 << 20]);
        write!(stream, "*3\r\n$3\r\nSET\r\n${}\r\n{KEY}\r\n${}\r\n", KEY.len(), megabytes << 20)?;
        (0..megabytes).try_for_each(|_| stream.write_all(&megabyte))?;
        stream.write_all(b"\r\n")?;
        stream.read_exact(&mut [0; 5])?;
        await_reply(comparison, &replica, &["STRLEN", KEY], megabytes << 20)
    })
}

fn play_collection(
    comparison: &Comparison<'_>,
    program: &ServerProgram,
    kind: DataType,
    elements: usize,
) -> Result<Vec<Cost>, Failure> {
    let (directory, ports) = (tempfile::tempdir()?, [(); 3].map(|()| free_port()));
    let start_node = |bus: u16, directory| {
        let bus = bus.to_string();
        let arguments = [&ARGUMENTS[..], &["--cluster-enabled", "yes", "--cluster-port", &bus]].concat();
        let options = StartOptions { directory, ..comparison.both_cores(&arguments) };
        Server::start_with(program, &options, &comparison.interrupt)
    };
    let (source, target) = (start_node(ports[0], Some(directory.path()))?, start_node(ports[1], None)?);
    let mut client = Client::connect(source.port())?;
    form_cluster(comparison, &source, &target, ports[1])?;
    let request = |first: usize| {
        let mut requests = (first..first + ELEMENTS_PER_REQUEST).map(|n| kind.request(KEY.to_owned(), n));
        let first = requests.next().unwrap_or_default();
        first.into_iter().chain(requests.flat_map(|request| request.into_iter().skip(2))).collect()
    };
    client.call_all((0..elements).step_by(ELEMENTS_PER_REQUEST).map(request), &comparison.interrupt)?;
    client.call(&["SAVE"])?;
    let count = [if kind == DataType::Hash { "HLEN" } else { "ZCARD" }, KEY];

    let replica = comparison.start_on_both_cores(program, &ARGUMENTS)?;
    let mut costs = watched(&[source.port(), replica.port()], || follow(comparison, &replica, &source))?;
    await_reply(comparison, &replica, &count, elements)?;
    drop(replica);

    let mut has_moved = false;
    let migration = watched(&[source.port(), target.port()], || {
        has_moved = begin_slot_migration(&source, &target)?;
        if has_moved { await_reply(comparison, &target, &count, elements) } else { Ok(()) }
    })?;
    costs.extend(if has_moved { migration } else { vec![UNKNOWN; 2] });
    drop((source, target));

    let mut restarted = None;
    costs.extend(watched(&ports[2..], || {
        let options = StartOptions { directory: Some(directory.path()), ..comparison.both_cores(&ARGUMENTS) };
        let server = restarted.insert(Server::start_at(ports[2], program, &options, &comparison.interrupt)?);
        await_reply(comparison, server, &count, elements)
    })?);
    Ok(costs)
}

/// Joins two nodes, and gives all slots to `source`.
pub(super) fn form_cluster(
    comparison: &Comparison<'_>,
    source: &Server,
    target: &Server,
    target_bus: u16,
) -> Result<(), Failure> {
    let mut client = Client::connect(source.port())?;
    client.call(&["CLUSTER", "ADDSLOTSRANGE", "0", "16383"])?;
    client.call(&["CLUSTER", "MEET", "127.0.0.1", &target.port().to_string(), &target_bus.to_string()])?;
    for node in [source, target] {
        let mut client = Client::connect(node.port())?;
        await_true(comparison, || Ok(text(client.call(&["CLUSTER", "INFO"])?).contains("cluster_state:ok")))?;
    }
    Ok(())
}

/// Orders an atomic migration of all slots but the first. Returns false if the servers have no command for that.
pub(super) fn begin_slot_migration(source: &Server, target: &Server) -> Result<bool, Failure> {
    let mut client = Client::connect(source.port())?;
    let mut orders = Client::connect(target.port())?;
    let id = text(orders.call(&["CLUSTER", "MYID"])?);
    Ok(orders.call(&["CLUSTER", "MIGRATION", "IMPORT", "1", "16383"]).is_ok()
        || client.call(&["CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", "1", "16383", "NODE", &id]).is_ok())
}

pub(super) fn follow(comparison: &Comparison<'_>, replica: &Server, primary: &Server) -> Result<(), Failure> {
    let mut client = Client::connect(replica.port())?;
    client.call(&["REPLICAOF", "127.0.0.1", &primary.port().to_string()])?;
    client.await_info("replication", "master_link_status", "up", &comparison.interrupt)
}

/// Waits until a request is answered with this number. Until then it may be redirected or refused.
pub(super) fn await_reply(
    comparison: &Comparison<'_>,
    server: &Server,
    words: &[&str],
    number: usize,
) -> Result<(), Failure> {
    let mut client = Client::connect(server.port())?;
    await_true(comparison, || {
        Ok(client.call(words).is_ok_and(|reply| reply == Value::Integer(number as i64)))
    })
}

pub(super) fn await_true(
    comparison: &Comparison<'_>,
    mut holds: impl FnMut() -> Result<bool, Failure>,
) -> Result<(), Failure> {
    let deadline = Instant::now() + WAIT_MAX;
    while !holds()? {
        if Instant::now() > deadline {
            return Err("a step did not end in time".into());
        }
        comparison.interrupt.sleep(POLL_INTERVAL)?;
    }
    Ok(())
}

fn text(reply: Value) -> String {
    match reply {
        Value::Bulk(text) => String::from_utf8_lossy(&text).into_owned(),
        other => format!("{other:?}"),
    }
}

/// The costs of `work` for the servers at these ports, which `work` may start.
fn watched(ports: &[u16], work: impl FnOnce() -> Result<(), Failure>) -> Result<Vec<Cost>, Failure> {
    let is_over = &AtomicBool::new(false);
    std::thread::scope(|scope| {
        let watchers: Vec<_> = ports.iter().map(|port| scope.spawn(move || watch(*port, is_over))).collect();
        let worked = work();
        is_over.store(true, Ordering::Relaxed);
        let costs =
            watchers.into_iter().map(|watcher| watcher.join().expect("a watcher does not panic")).collect();
        worked.and(costs)
    })
}

/// The longest pause of any of the servers at these ports during `work`.
pub(super) fn longest_pause_ms(
    ports: &[u16],
    work: impl FnOnce() -> Result<(), Failure>,
) -> Result<f64, Failure> {
    Ok(watched(ports, work)?.iter().map(|cost| cost.pause_ms).fold(0.0, f64::max))
}

fn watch(port: u16, is_over: &AtomicBool) -> Result<Cost, Failure> {
    let mut client = loop {
        match Client::connect(port) {
            Err(_) if !is_over.load(Ordering::Relaxed) => std::thread::sleep(Duration::from_millis(1)),
            connected => break connected?,
        }
    };
    let pid = client.info("server", "process_id")?.parse()?;
    let (mut before, mut longest) = (process::command_thread_time(pid)?, Duration::ZERO);
    while !is_over.load(Ordering::Relaxed) {
        // LOADING is a reply, too.
        _ = client.call(&["PING"]);
        let now = process::command_thread_time(pid)?;
        longest = longest.max(now - std::mem::replace(&mut before, now));
        std::thread::sleep(Duration::from_micros(500));
    }
    let peak_megabytes = process::peak_resident_bytes(pid)? as f64 / f64::from(1 << 20);
    Ok(Cost { pause_ms: longest.as_secs_f64() * 1e3, peak_megabytes })
}
