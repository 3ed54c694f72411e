//! The longest pauses of two sites that merge and reconcile, and the memory of a reconciliation.

use std::time::Duration;

use super::Comparison;
use super::pauses::longest_pause_ms;
use super::site_expiry::{peak_megabytes, sizing_rule_megabytes};
use super::sites::Sites;
use crate::Failure;
use crate::client::Client;
use crate::dataset::{DataType, fill_integers, fill_small, fill_strings};
use crate::figures::{Goal, Row, Table};
use crate::launch::Server;

/// What is compared, in place of programs.
pub const COLUMNS: [&str; 2] = ["sites", "bound"];
const PAUSE_MS_MAX: f64 = 50.0;
/// The limits grow with the keys, so that a run of any size takes the same paths. With a million keys, a rate
/// limiter has the default `site-log-max-size` and a `maxmemory` of 256mb.
const LOG_BYTES_PER_KEY: usize = 1_074;
const MAXMEMORY_BYTES_PER_KEY: usize = 268;
/// A log of this size overflows at both sites.
const SMALL_LOG_BYTES_PER_KEY: usize = 7;
const WINDOW: Duration = Duration::from_secs(3);
const WINDOWS: usize = 3;

pub fn measure(comparison: &Comparison<'_>) -> Result<Vec<Table>, Failure> {
    let keys = comparison.options.requests as usize;
    Ok(vec![lasting_keys(comparison, keys)?, rate_limiter(comparison, keys)?])
}

fn bounded_row(name: &str, figure: f64, bound: f64) -> Row {
    Row::new(&[name], &[vec![figure], vec![bound]]).with_goal(Some(Goal::AtMost(bound)))
}

/// The longest pause of either site during `work`.
fn pause_row(sites: &Sites, name: &str, work: impl FnOnce() -> Result<(), Failure>) -> Result<Row, Failure> {
    let pause_ms = longest_pause_ms(&sites.servers.each_ref().map(Server::port), work)?;
    eprintln!("{name}: done");
    Ok(bounded_row(name, pause_ms, PAUSE_MS_MAX))
}

fn configure(sites: &Sites, parameter: &str, bytes: usize) -> Result<(), Failure> {
    (0..2).try_for_each(|at| sites.call(at, &["CONFIG", "SET", parameter, &bytes.to_string()]))
}

/// Starts sites that take writes beyond their limit, and so have to reconcile.
fn start_unguarded(comparison: &Comparison<'_>) -> Result<Sites, Failure> {
    let sites = Sites::start(comparison)?;
    for at in 0..2 {
        sites.call(at, &["CONFIG", "SET", "site-refuse-writes-at-risk", "no"])?;
    }
    Ok(sites)
}

/// The sites merge after a first partition. In a second one both logs overflow, so they compare their keys.
fn lasting_keys(comparison: &Comparison<'_>, keys: usize) -> Result<Table, Failure> {
    let sites = &start_unguarded(comparison)?;
    let interrupt = &comparison.interrupt;
    let [one, other] = &sites.servers;
    configure(sites, "site-log-max-size", keys * LOG_BYTES_PER_KEY)?;
    sites.partition(comparison)?;
    let mut rows = vec![
        pause_row(sites, "writes during a partition", || {
            fill_strings(one, keys, interrupt)?;
            fill_small(other, DataType::List, keys / 5, interrupt)
        })?,
        pause_row(sites, "snapshot with their log and versions", || {
            sites.call(0, &["BGREWRITEAOF"])?;
            Client::connect(one.port())?.await_info("persistence", "aof_rewrite_in_progress", "0", interrupt)
        })?,
        pause_row(sites, "merge", || sites.heal(comparison))?,
        pause_row(sites, "SITES CHECK", || sites.call(0, &["SITES", "CHECK"]))?,
    ];
    configure(sites, "site-log-max-size", keys * SMALL_LOG_BYTES_PER_KEY)?;
    sites.partition(comparison)?;
    rows.push(pause_row(sites, "writes beyond the limit", || {
        fill_strings(other, keys / 2, interrupt)?;
        fill_integers(one, keys / 3, interrupt)
    })?);
    rows.push(pause_row(sites, "reconciliation and full sync", || sites.heal(comparison))?);
    Ok(Table { title: format!("Longest pause with {keys} keys, ms of CPU time"), labels: vec!["step"], rows })
}

/// Each site uses half of the names again in every window. Their histories fill the limit at both sites, and one
/// of them then holds both datasets.
fn rate_limiter(comparison: &Comparison<'_>, names: usize) -> Result<Table, Failure> {
    let sites = &start_unguarded(comparison)?;
    let log_bytes = names * LOG_BYTES_PER_KEY;
    let maxmemory_bytes = names * MAXMEMORY_BYTES_PER_KEY;
    configure(sites, "site-log-max-size", log_bytes)?;
    configure(sites, "maxmemory", maxmemory_bytes)?;
    sites.partition(comparison)?;
    let seconds = WINDOW.as_secs().to_string();
    for _ in 0..WINDOWS {
        for (at, server) in sites.servers.iter().enumerate() {
            let requests = (0..names / 2).flat_map(|client| {
                let name = format!("rate:{at}:{client}");
                [vec!["INCR".to_owned(), name.clone()], vec!["EXPIRE".to_owned(), name, seconds.clone()]]
            });
            Client::connect(server.port())?.call_all(requests, &comparison.interrupt)?;
        }
        comparison.interrupt.sleep(WINDOW)?;
    }
    let pause = pause_row(sites, "longest pause, ms of CPU time", || sites.heal(comparison))?;
    let peak = peak_megabytes(&sites.servers[0])?.max(peak_megabytes(&sites.servers[1])?);
    let allowed = sizing_rule_megabytes((maxmemory_bytes >> 20) as f64, (log_bytes >> 20) as f64);
    let rows = vec![pause, bounded_row("peak memory of a server, MB", peak, allowed)];
    Ok(Table {
        title: format!("Reconciliation of a rate limiter with {names} names"),
        labels: vec!["figure"],
        rows,
    })
}
