//! CPU time of a SET in a full cache, where each new key evicts one: on a single server, and at a node of a cluster.

use std::time::Duration;

use squall_resp::Value;
use squall_testkit::free_port;

use super::{Comparison, cpu_time_of};
use crate::Failure;
use crate::client::Client;
use crate::figures::{Goal, Row, Table};
use crate::launch::{Server, StartOptions};

const MAXMEMORY_MB: usize = 64;
const VALUE_BYTES: usize = 400;
/// They fill the cache, whatever a server needs beside a value.
const KEYS: usize = (MAXMEMORY_MB << 20) / VALUE_BYTES;
/// Redis 8.10 answers one SET with OOM in about half of its runs with `allkeys-lfu`. Squall may refuse none.
const REFUSED_BY_PEER_MAX: usize = 10;
/// Squall's policy, and that of the peers.
const POLICIES: [(&str, &str); 10] = [
    ("allkeys-lru", "allkeys-lru"),
    ("allkeys-lfu", "allkeys-lfu"),
    ("allkeys-lrm", "allkeys-lrm"),
    ("allkeys-random", "allkeys-random"),
    ("allkeys-adaptive", "allkeys-lru"),
    ("volatile-lru", "volatile-lru"),
    ("volatile-lfu", "volatile-lfu"),
    ("volatile-lrm", "volatile-lrm"),
    ("volatile-random", "volatile-random"),
    ("volatile-ttl", "volatile-ttl"),
];

pub fn measure(comparison: &Comparison<'_>) -> Result<Vec<Table>, Failure> {
    let mut rows = Vec::new();
    for (setup, is_cluster) in [("single server", false), ("cluster", true)] {
        for (policy, of_peers) in POLICIES {
            let rounds = comparison
                .take_turns(|at| play(comparison, at, if at == 0 { policy } else { of_peers }, is_cluster))?;
            eprintln!("{policy}, {setup}: done");
            rows.push(Row::new(&[setup, policy], &rounds).with_goal(Some(Goal::RatioAtMost(1.0))));
        }
    }
    let title = format!(
        "Server CPU time per pipelined SET that evicts, µs, with {MAXMEMORY_MB} MB of values of {VALUE_BYTES} bytes"
    );
    Ok(vec![Table { title, labels: vec!["set-up", "policy"], rows }])
}

/// Microseconds for one SET. The only node of a cluster has all slots.
fn play(comparison: &Comparison<'_>, at: usize, policy: &str, is_cluster: bool) -> Result<f64, Failure> {
    let (limit, bus_port) = (format!("{MAXMEMORY_MB}mb"), free_port().to_string());
    let mut arguments = vec!["--maxmemory", &limit, "--maxmemory-policy", policy];
    if is_cluster {
        arguments.extend(["--cluster-enabled", "yes", "--cluster-port", &bus_port]);
    }
    let (core, interrupt) = (comparison.options.server_core, &comparison.interrupt);
    let options = StartOptions { core, second_core: None, directory: None, arguments: &arguments };
    let server = Server::start_with(&comparison.servers[at], &options, interrupt)?;
    let mut client = Client::connect(server.port())?;
    if is_cluster {
        client.call(&["CLUSTER", "ADDSLOTSRANGE", "0", "16383"])?;
        let is_up = |info| matches!(info, Value::Bulk(text) if text.starts_with(b"cluster_state:ok"));
        while !is_up(client.call(&["CLUSTER", "INFO"])?) {
            interrupt.sleep(Duration::from_millis(50))?;
        }
    }
    let set = |n| {
        let mut words = vec!["SET".to_owned(), format!("key:{n}"), "x".repeat(VALUE_BYTES)];
        // These policies evict only keys that expire. None does so during the run.
        if policy.starts_with("volatile") {
            words.extend(["EX".to_owned(), "86400".to_owned()]);
        }
        words
    };
    let mut write = |first: usize| {
        let replies = client.pipeline(&(first..first + KEYS).map(set).collect::<Vec<_>>(), interrupt)?;
        let mut errors = replies.iter().filter(|reply| matches!(reply, Value::Error(_)));
        match errors.nth(if at == 0 { 0 } else { REFUSED_BY_PEER_MAX }) {
            Some(error) => Err(format!("{}: {error:?}", comparison.servers[at].name).into()),
            None => Ok(()),
        }
    };
    write(0)?;
    let time = cpu_time_of(&server, || write(KEYS))?;
    Ok(time.as_secs_f64() * 1e6 / KEYS as f64)
}
