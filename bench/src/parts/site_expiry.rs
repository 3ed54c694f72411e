//! Keys that expire together at two connected sites, beside a primary with a replica, and sessions during a partition.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use squall_resp::Value;
use squall_testkit::free_port;

use super::pauses::{await_true, longest_pause_ms};
use super::sites::Sites;
use super::{Comparison, take_turns};
use crate::client::Client;
use crate::figures::{Goal, Row, Table};
use crate::launch::Server;
use crate::{Failure, process};

/// What is compared, in place of programs. Each table says what its base is.
pub const COLUMNS: [&str; 2] = ["sites", "base"];
const EXPIRY_RATIO_MAX: f64 = 4.0;
const SET_AND_EXPIRY_RATIO_MAX: f64 = 2.5;
const MEMORY_RATIO_MAX: f64 = 2.0;
const PAUSE_RATIO_MAX: f64 = 2.0;
/// Of the CPU time, for ten times the keys or fields.
const GROWTH_MAX: f64 = 12.0;
/// The deadline leaves this much time for writing each key, which is enough on a busy machine, and a second more.
const WRITING_TIME_PER_KEY: Duration = Duration::from_micros(40);
const SESSION_BYTES: usize = 200;
const MAXMEMORY_MEGABYTES: f64 = 512.0;
/// The sizing rule of the manual for that `maxmemory` and the default `site-log-max-size`.
const ALLOWED_MEGABYTES: f64 = sizing_rule_megabytes(MAXMEMORY_MEGABYTES, 1_024.0);

/// The memory that the manual asks for at a site with this `maxmemory` and `site-log-max-size`, all in megabytes.
pub(super) const fn sizing_rule_megabytes(maxmemory: f64, log_max_size: f64) -> f64 {
    2.25 * maxmemory + 50.0 + 2.0 * log_max_size
}

/// What expires.
#[derive(Clone, Copy)]
enum Subject {
    Keys,
    /// Numbers in one hash.
    Fields,
}

/// What it has cost two servers to take some keys and to expire them. CPU times are the sums of both.
struct Cost {
    writing: Duration,
    expiring: Duration,
    peak_megabytes: f64,
    pause_ms: f64,
}

pub fn measure(comparison: &Comparison<'_>) -> Result<Vec<Table>, Failure> {
    let keys = comparison.options.requests as usize;
    Ok(vec![beside_a_replica(comparison, keys)?, growth(comparison, keys)?, sessions(comparison, 2 * keys)?])
}

fn beside_a_replica(comparison: &Comparison<'_>, keys: usize) -> Result<Table, Failure> {
    let costs = take_turns(comparison.options.rounds, 2, |side| {
        let servers = match side {
            0 => Sites::start_with(comparison, &[])?.servers,
            _ => start_pair(comparison)?,
        };
        expire_together(comparison, &servers, Subject::Keys, keys)
    })?;
    let row = |name: &str, ratio_max: f64, figure: &dyn Fn(&Cost) -> f64| {
        let sides = Vec::from_iter(costs.iter().map(|rounds| Vec::from_iter(rounds.iter().map(figure))));
        Row::new(&[name], &sides).with_goal(Some(Goal::RatioAtMost(ratio_max)))
    };
    let micros_per_key = |time: Duration| time.as_secs_f64() * 1e6 / keys as f64;
    let rows = vec![
        row("CPU time of an expiry, µs", EXPIRY_RATIO_MAX, &|cost| micros_per_key(cost.expiring)),
        row("CPU time of a SET with its expiry, µs", SET_AND_EXPIRY_RATIO_MAX, &|cost| {
            micros_per_key(cost.writing + cost.expiring)
        }),
        row("peak memory of a server, MB", MEMORY_RATIO_MAX, &|cost| cost.peak_megabytes),
        row("longest pause, ms of CPU time", PAUSE_RATIO_MAX, &|cost| cost.pause_ms),
    ];
    let title = format!("{keys} keys expire together, with a primary and a replica as the base");
    Ok(Table { title, labels: vec!["figure"], rows })
}

fn growth(comparison: &Comparison<'_>, keys: usize) -> Result<Table, Failure> {
    let mut rows = Vec::new();
    // Each number in a hash gets a history when it expires, so a field takes about ten times as long as a key.
    let subjects = [("keys", Subject::Keys, keys), ("fields of one hash", Subject::Fields, keys / 10)];
    for (name, subject, count) in subjects {
        let times = take_turns(comparison.options.rounds, 2, |side| {
            let sites = Sites::start_with(comparison, &[])?;
            let cost = expire_together(comparison, &sites.servers, subject, [count, count / 10][side])?;
            Ok(cost.expiring.as_secs_f64() * 1e3)
        })?;
        rows.push(
            Row::new(&[&format!("{count} {name}")], &times).with_goal(Some(Goal::RatioAtMost(GROWTH_MAX))),
        );
    }
    let title = "Expiry, with a tenth as many as the base, ms of CPU time".to_owned();
    Ok(Table { title, labels: vec!["what expires"], rows })
}

/// A site takes short-lived sessions while the other one is away. None of them may be refused.
fn sessions(comparison: &Comparison<'_>, count: usize) -> Result<Table, Failure> {
    let sites = Sites::start_with(comparison, &["--maxmemory", &format!("{MAXMEMORY_MEGABYTES}mb")])?;
    sites.partition(comparison)?;
    let value = "x".repeat(SESSION_BYTES);
    let request = |n: usize| ["SET", &format!("session:{n}"), &value, "PX", "500"].map(str::to_owned).into();
    let server = &sites.servers[0];
    Client::connect(server.port())?.call_all((0..count).map(request), &comparison.interrupt)?;
    let sides = [vec![peak_megabytes(server)?], vec![ALLOWED_MEGABYTES]];
    let row = Row::new(&["peak memory, MB"], &sides).with_goal(Some(Goal::RatioAtMost(1.0)));
    let title =
        format!("{count} sessions during a partition, with the sizing rule for maxmemory 512mb as the base");
    Ok(Table { title, labels: vec!["figure"], rows: vec![row] })
}

/// A primary and its replica, with an append-only file as sites have.
fn start_pair(comparison: &Comparison<'_>) -> Result<[Server; 2], Failure> {
    let primary = comparison.start_squall_at(free_port(), &["--appendonly", "yes"])?;
    let arguments = ["--appendonly", "yes", "--replicaof", "127.0.0.1", &primary.port().to_string()];
    let replica = comparison.start_squall_at(free_port(), &arguments)?;
    Client::connect(replica.port())?.await_info(
        "replication",
        "master_link_status",
        "up",
        &comparison.interrupt,
    )?;
    Ok([primary, replica])
}

/// Writes keys or fields with one deadline at the first server, and waits until both servers have deleted them.
fn expire_together(
    comparison: &Comparison<'_>,
    servers: &[Server; 2],
    subject: Subject,
    count: usize,
) -> Result<Cost, Failure> {
    let cpu_time = || -> Result<Duration, Failure> {
        Ok(process::cpu_time(servers[0].pid())?.total + process::cpu_time(servers[1].pid())?.total)
    };
    let deadline = SystemTime::now() + WRITING_TIME_PER_KEY * count as u32 + Duration::from_secs(1);
    let deadline_ms = deadline.duration_since(UNIX_EPOCH)?.as_millis().to_string();
    let request = |n: usize| {
        let name = format!("quota:{n}");
        let words = match subject {
            Subject::Keys => vec!["SET", &name, "1", "PXAT", &deadline_ms],
            Subject::Fields => vec!["HSETEX", "quotas", "PXAT", &deadline_ms, "FIELDS", "1", &name, "1"],
        };
        words.into_iter().map(str::to_owned).collect()
    };
    let at_start = cpu_time()?;
    Client::connect(servers[0].port())?.call_all((0..count).map(request), &comparison.interrupt)?;
    await_rest(comparison, servers, false)?;
    let written = cpu_time()?;
    let time_left =
        deadline.duration_since(SystemTime::now()).map_err(|_| "the keys expired while they were written")?;
    comparison.interrupt.sleep(time_left)?;
    let at_deadline = cpu_time()?;
    let ports = servers.each_ref().map(Server::port);
    let pause_ms = longest_pause_ms(&ports, || await_rest(comparison, servers, true))?;
    Ok(Cost {
        writing: written - at_start,
        expiring: cpu_time()? - at_deadline,
        peak_megabytes: peak_megabytes(&servers[0])?.max(peak_megabytes(&servers[1])?),
        pause_ms,
    })
}

/// Waits until both servers have as many keys, and sites keep no versions. With `is_empty`, they have no keys.
fn await_rest(comparison: &Comparison<'_>, servers: &[Server; 2], is_empty: bool) -> Result<(), Failure> {
    let mut clients = [Client::connect(servers[0].port())?, Client::connect(servers[1].port())?];
    await_true(comparison, || {
        let mut sizes = Vec::new();
        for client in &mut clients {
            // A plain server has no such field.
            if client.info("sites", "site_versions").is_ok_and(|versions| versions != "0") {
                return Ok(false);
            }
            sizes.push(client.call(&["DBSIZE"])?);
        }
        Ok(sizes[0] == sizes[1] && (!is_empty || sizes[0] == Value::Integer(0)))
    })
}

pub(super) fn peak_megabytes(server: &Server) -> Result<f64, Failure> {
    Ok(process::peak_resident_bytes(server.pid())? as f64 / f64::from(1 << 20))
}
