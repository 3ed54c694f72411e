//! Writes to a site with one peer, beside writes to a primary with one replica. All have an append-only file.

use std::time::Instant;

use squall_resp::Value;
use squall_testkit::free_port;

use super::pauses::await_true;
use super::{Comparison, cpu_time_of, take_turns};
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
/// Of the CPU time, for ten times the writes.
const GROWTH_MAX: f64 = 12.0;
const PFADDS: usize = 5_000;
const PFADD_RATIO_MAX: f64 = 2.0;
/// Rewrites are off; they are measured elsewhere.
const LOG: [&str; 4] = ["--appendonly", "yes", "--auto-aof-rewrite-percentage", "0"];

/// Two sites at the first two ports. Nothing listens on the last one.
pub struct Sites {
    pub servers: [Server; 2],
    ports: [u16; 3],
}

impl Sites {
    pub fn start(comparison: &Comparison<'_>) -> Result<Sites, Failure> {
        Sites::start_with(comparison, &LOG)
    }

    /// Starts both with these arguments, and otherwise with default settings.
    pub fn start_with(comparison: &Comparison<'_>, arguments: &[&str]) -> Result<Sites, Failure> {
        let ports = [(); 3].map(|()| free_port());
        let start = |at: usize| {
            let (name, peer) = (at.to_string(), format!("{}=127.0.0.1:{}", 1 - at, ports[1 - at]));
            comparison.start_squall_at(
                ports[at],
                &[arguments, &["--appendonly", "yes", "--site-id", &name, "--site-peers", &peer]].concat(),
            )
        };
        let servers = [start(0)?, start(1)?];
        for port in &ports[..2] {
            let mut client = Client::connect(*port)?;
            client.await_info("sites", "site_takes_writes", "1", &comparison.interrupt)?;
            // A site that has never reached the other one would not call it away in a partition.
            await_true(comparison, || Ok(client.info("sites", "site_peer0")?.contains("state=connected")))?;
        }
        Ok(Sites { servers, ports })
    }

    pub fn call(&self, at: usize, words: &[&str]) -> Result<(), Failure> {
        Client::connect(self.ports[at])?.call(words).map(drop)
    }

    fn set_connected(&self, is_connected: bool) -> Result<(), Failure> {
        (0..2).try_for_each(|at| {
            let port = self.ports[if is_connected { 1 - at } else { 2 }];
            self.call(at, &["CONFIG", "SET", "site-peers", &format!("{}=127.0.0.1:{port}", 1 - at)])
        })
    }

    /// A link closes a moment after its address has changed. Writes of that moment would merge outside the measurement.
    pub fn partition(&self, comparison: &Comparison<'_>) -> Result<(), Failure> {
        self.set_connected(false)?;
        self.ports[..2].iter().try_for_each(|port| {
            let mut client = Client::connect(*port)?;
            // INFO says "away" as soon as one of the two links has closed.
            await_true(comparison, || Ok(format!("{:?}", client.call(&["SITES"])?).contains("has been away")))
        })
    }

    /// Ends a partition, and waits until both have the same writes and no versions.
    pub fn heal(&self, comparison: &Comparison<'_>) -> Result<(), Failure> {
        self.set_connected(true)?;
        let mut clients = [Client::connect(self.ports[0])?, Client::connect(self.ports[1])?];
        await_true(comparison, || {
            let mut both = |field| {
                Ok::<_, Failure>([clients[0].info("sites", field)?, clients[1].info("sites", field)?])
            };
            let [one, other] = both("site_writes_id")?;
            Ok(one == other && both("site_versions")? == ["0"; 2] && both("site_changed_keys")? == ["0"; 2])
        })
    }
}

pub fn measure(comparison: &Comparison<'_>) -> Result<Vec<Table>, Failure> {
    Ok(vec![costs(comparison)?])
}

fn costs(comparison: &Comparison<'_>) -> Result<Table, Failure> {
    let (options, interrupt) = (comparison.options, &comparison.interrupt);
    let (sites, ports) = (Sites::start(comparison)?, [(); 3].map(|()| free_port()));
    let start =
        |at: usize, arguments: &[&str]| comparison.start_squall_at(ports[at], &[&LOG, arguments].concat());
    let plain = [start(0, &[])?, start(1, &["--replicaof", "127.0.0.1", &ports[0].to_string()])?];
    Client::connect(ports[1])?.await_info("replication", "master_link_status", "up", interrupt)?;
    let mut rows = Vec::new();
    for &pipeline in &options.pipelines {
        let requests = options.requests_in_pipelines_of(pipeline);
        let load = Load { command: SET, pipeline, clients: options.clients, requests, tls: None };
        let rounds = take_turns(options.rounds, 2, |side| {
            Ok(load::run(&load, [&sites.servers[0], &plain[0]][side], interrupt)?.cpu_us_per_request)
        })?;
        let name = format!("CPU time of a SET in a pipeline of {pipeline}, µs");
        rows.push(Row::new(&[&name], &rounds).with_goal(Some(Goal::RatioAtMost(CPU_RATIO_MAX))));
    }
    sites.partition(comparison)?;
    Client::connect(ports[1])?.call(&["REPLICAOF", "127.0.0.1", &ports[2].to_string()])?;
    [&sites.servers[0], &plain[0]]
        .into_iter()
        .try_for_each(|server| fill_strings(server, MISSED_WRITES, interrupt))?;
    let seconds = [
        seconds_of(|| {
            sites.set_connected(true)?;
            sites.call(0, &["SITES", "WAIT", "1", "0"])
        })?,
        seconds_of(|| {
            Client::connect(ports[0])?.call(&["CONFIG", "SET", "repl-diskless-sync-delay", "0"])?;
            let mut replica = Client::connect(ports[1])?;
            replica.call(&["REPLICAOF", "127.0.0.1", &ports[0].to_string()])?;
            replica.await_info("replication", "master_link_status", "up", interrupt)
        })?,
    ];
    let name = format!("{MISSED_WRITES} writes that were missed in a cut arrive, s");
    rows.push(Row::new(&[&name], &seconds).with_goal(Some(Goal::AtMost(CATCHING_UP_SECONDS_MAX))));
    Ok(Table { title: "What a site costs".to_owned(), labels: vec!["figure"], rows })
}

/// What both sites write during a partition. `#` stands for a new number each time, and `@` for one that both sites use once.
struct Race {
    name: &'static str,
    before: &'static str,
    /// Of each site, in turns.
    commands: [&'static [&'static str]; 2],
    /// The key expires at the second site, and the first one has prolonged it.
    expires: bool,
}

impl Race {
    const fn of(name: &'static str, before: &'static str, commands: &'static [&'static str]) -> Race {
        Race { name, before, commands: [commands; 2], expires: false }
    }
}

const RACES: [Race; 11] = [
    Race::of("ZINCRBY of a fraction", "ZADD k 0 m", &["ZINCRBY k 0.1 m"]),
    Race::of("APPEND", "SETRANGE k 99 x", &["APPEND k #"]),
    Race::of("JSON.ARRAPPEND", "JSON.SET k $ []", &["JSON.ARRAPPEND k $ 1"]),
    Race::of("JSON.ARRINSERT", "JSON.SET k $ []", &["JSON.ARRINSERT k $ 0 1"]),
    Race::of("JSON.SET by index", "JSON.SET k $ [0]", &["JSON.ARRAPPEND k $ 1", "JSON.SET k $[-2] #"]),
    Race::of("TS.ADD", "TS.CREATE k", &["TS.ADD k # 1"]),
    Race::of("LINSERT", "RPUSH k a b", &["LINSERT k AFTER a #"]),
    Race::of("HINCRBY of new fields", "HSET k f 0", &["HINCRBY k @ 1"]),
    Race::of("INCR of new keys", "SET k 0", &["INCR k@"]),
    Race {
        name: "SET and DEL in turns, beside SADD",
        before: "SADD k m",
        commands: [&["SADD k #"], &["SET k #", "DEL k"]],
        expires: false,
    },
    Race { expires: true, ..Race::of("INCR after a cancelled expiry", "SET k 0 PX 2000", &["INCR k"]) },
];

/// Both sites write during a partition, in turns. Returns the CPU seconds of the first for its own writes, and for
/// merging those of the other.
fn write_and_merge(comparison: &Comparison<'_>, race: &Race, count: usize) -> Result<[f64; 2], Failure> {
    const TURN: usize = 250;
    let sites = Sites::start(comparison)?;
    sites.call(0, &Vec::from_iter(race.before.split(' ')))?;
    sites.heal(comparison).and_then(|()| sites.partition(comparison))?;
    let mut clients = [Client::connect(sites.ports[0])?, Client::connect(sites.ports[1])?];
    if race.expires {
        // An error if the key has expired here, too.
        sites.call(0, &["EVAL", "assert(redis.call('PERSIST', 'k') == 1)", "0"])?;
        await_true(comparison, || Ok(clients[1].call(&["EXISTS", "k"])? == Value::Integer(0)))?;
    }
    let writing = cpu_time_of(&sites.servers[0], || {
        (0..2 * count / TURN).try_for_each(|turn| {
            let commands = race.commands[turn % 2];
            let request = |n: usize| {
                let line = commands[n % commands.len()]
                    .replace('#', &(turn % 2 * TURN + turn / 2 * TURN + n).to_string());
                line.replace('@', &n.to_string()).split(' ').map(str::to_owned).collect()
            };
            clients[turn % 2]
                .call_all((turn / 2 * TURN..(turn / 2 + 1) * TURN).map(request), &comparison.interrupt)
        })
    })?;
    Ok([writing, cpu_time_of(&sites.servers[0], || sites.heal(comparison))?].map(|time| time.as_secs_f64()))
}

/// What is compared by [`measure_merges`].
pub const MERGE_COLUMNS: [&str; 2] = ["case", "base"];

pub fn measure_merges(comparison: &Comparison<'_>) -> Result<Vec<Table>, Failure> {
    let (rounds, mut rows) = (comparison.options.rounds, Vec::new());
    let many = comparison.options.requests as usize;
    for race in &RACES {
        let times = take_turns(rounds, 2, |side| {
            Ok(1e3 * write_and_merge(comparison, race, [many, many / 10][side])?[1])
        })?;
        eprintln!("{}: done", race.name);
        rows.push(Row::new(&[race.name], &times).with_goal(Some(Goal::RatioAtMost(GROWTH_MAX))));
    }
    let mut times = [Vec::new(), Vec::new()];
    for _ in 0..rounds {
        let [local, merged] =
            write_and_merge(comparison, &Race::of("PFADD", "PFADD k", &["PFADD k #"]), PFADDS)?;
        times.iter_mut().zip([merged, local]).for_each(|(times, seconds)| times.push(1e3 * seconds));
    }
    let pfadd = Row::new(&["PFADD"], &times).with_goal(Some(Goal::RatioAtMost(PFADD_RATIO_MAX)));
    let table = |title, rows| Table { title, labels: vec!["writes"], rows };
    Ok(vec![
        table(format!("Merging {many} writes, and a tenth of them as the base, ms of CPU time"), rows),
        table(
            format!("Merging {PFADDS} concurrent writes, and making as many as the base, ms of CPU time"),
            vec![pfadd],
        ),
    ])
}

/// As the figures of one round.
fn seconds_of(work: impl FnOnce() -> Result<(), Failure>) -> Result<Vec<f64>, Failure> {
    let began = Instant::now();
    work().map(|()| vec![began.elapsed().as_secs_f64()])
}
