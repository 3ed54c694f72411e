//! The page for Prometheus: its syntax, its agreement with INFO, and what it refuses. And `/ready` at the same port.

use std::collections::{BTreeMap, BTreeSet};
use std::io::IoSlice;

use bytes::BytesMut;
use squall_clock::Nanos;
use squall_node::{DiskQueue, LinkId};

use crate::common::{MemoryDisk, World, gathered};

fn send(world: &mut World, id: LinkId, text: &str) -> String {
    world.node.link_data(id, &mut BytesMut::from(text.as_bytes()), world.now);
    received(world, id)
}

fn received(world: &mut World, id: LinkId) -> String {
    let mut answer = String::new();
    loop {
        let mut slices = [IoSlice::new(&[]); 4];
        let filled = world.node.link_output_slices(id, &mut slices);
        let part = gathered(&slices[..filled], usize::MAX);
        if part.is_empty() {
            return answer;
        }
        answer.push_str(std::str::from_utf8(&part).expect("text"));
        world.node.link_output_written(id, part.len(), world.now);
        world.settle();
    }
}

fn page(world: &mut World) -> String {
    let id = world.node.metrics_accepted(world.now);
    let answer = send(world, id, "GET /metrics HTTP/1.1\r\nHost: here\r\n\r\n");
    let (head, body) = answer.split_once("\r\n\r\n").expect("a head and a body");
    assert!(head.starts_with("HTTP/1.1 200 OK\r\n"), "{head}");
    assert!(head.contains(&format!("Content-Length: {}\r\n", body.len())), "{head}");
    body.to_owned()
}

/// Parses the page strictly: each family once and in one piece, its type before its samples, no duplicate samples, and
/// numeric values.
fn samples(page: &str) -> BTreeMap<String, f64> {
    let mut samples = BTreeMap::new();
    let mut families = BTreeSet::new();
    let mut family = (String::new(), String::new());
    for line in page.lines() {
        if let Some(heading) = line.strip_prefix("# TYPE ") {
            let (name, kind) = heading.split_once(' ').expect("a name and a type");
            assert!(["counter", "gauge", "histogram", "summary"].contains(&kind), "{line}");
            assert!(families.insert(name.to_owned()), "{name} comes twice");
            family = (name.to_owned(), kind.to_owned());
            continue;
        }
        if line.starts_with("# HELP ") {
            continue;
        }
        let (sample, value) = line.rsplit_once(' ').expect("a sample and its value");
        let name = sample.split('{').next().expect("a name");
        let suffixes: &[&str] = match family.1.as_str() {
            "histogram" => &["_bucket", "_sum", "_count"],
            "summary" => &["", "_sum", "_count"],
            _ => &[""],
        };
        assert!(suffixes.iter().any(|suffix| name == format!("{}{suffix}", family.0)), "{line}");
        assert!(name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_'), "{line}");
        let value: f64 = value.parse().unwrap_or_else(|_| panic!("no number: {line}"));
        assert!(samples.insert(sample.to_owned(), value).is_none(), "twice: {line}");
    }
    samples
}

#[test]
fn the_page_has_the_names_that_dashboards_use() {
    let mut world = World::new(&["--maxmemory", "100mb"]);
    let client = world.connect();
    world.call(client, &["SET", "a", "1"]);
    world.call(client, &["SET", "b", "1", "EX", "100"]);
    world.call(client, &["GET", "a"]);
    world.call(client, &["GET", "missing"]);
    world.call(client, &["LPUSH", "a", "1"]);
    let samples = samples(&page(&mut world));
    let expected = [
        ("redis_up", 1.0),
        ("redis_connected_clients", 1.0),
        ("redis_memory_max_bytes", 104857600.0),
        ("redis_db_keys{db=\"db0\"}", 2.0),
        ("redis_db_keys_expiring{db=\"db0\"}", 1.0),
        ("redis_commands_total{cmd=\"set\"}", 2.0),
        ("redis_commands_failed_calls_total{cmd=\"lpush\"}", 1.0),
        ("redis_errors_total{err=\"WRONGTYPE\"}", 1.0),
        ("redis_errors_total{err=\"OOM\"}", 0.0),
        ("redis_keyspace_hits_total", 1.0),
        ("redis_keyspace_misses_total", 1.0),
        ("redis_connected_slaves", 0.0),
        ("redis_rdb_last_bgsave_status", 1.0),
        ("redis_slowlog_length", 0.0),
        ("redis_cluster_connections", 0.0),
        ("redis_mem_cluster_links_bytes", 0.0),
        ("redis_mem_aof_buffer_bytes", 0.0),
    ];
    for (name, value) in expected {
        assert_eq!(samples.get(name), Some(&value), "{name}");
    }
    assert!(samples.get("redis_memory_used_bytes").is_some_and(|bytes| *bytes > 0.0));
    let instance = samples.keys().find(|name| name.starts_with("redis_instance_info{")).expect("it is there");
    assert!(instance.contains("role=\"master\""), "{instance}");
}

#[test]
fn each_replicas_lag_is_on_the_page() {
    let mut world = World::new(&["--repl-diskless-sync-delay", "0"]);
    let replica = world.connect();
    world.call(replica, &["REPLCONF", "listening-port", "7001"]);
    world.send(replica, b"PSYNC ? -1\r\n");
    world.advance(Nanos::from_secs(2));
    let samples = samples(&page(&mut world));
    for name in [
        "redis_connected_slave_lag_seconds",
        "redis_connected_slave_offset_bytes",
        "squall_replica_lag_bytes",
        "squall_replica_lag_commands",
        "squall_replica_lag_milliseconds",
    ] {
        let of_replica = |sample: &&String| {
            sample.starts_with(&format!("{name}{{")) && sample.contains("slave_port=\"7001\"")
        };
        assert!(samples.keys().any(|sample| of_replica(&sample)), "{name} in {samples:?}");
    }
}

#[test]
fn a_connection_is_kept_until_it_is_misused_or_silent() {
    let mut world = World::new(&[]);
    let id = world.node.metrics_accepted(world.now);
    let mut half = BytesMut::from("GET /metrics HTTP/1.1\r\n");
    world.node.link_data(id, &mut half, world.now);
    assert_eq!(half.len(), 23, "the rest is waited for");
    assert!(send(&mut world, id, "GET /metrics HTTP/1.1\r\n\r\n").starts_with("HTTP/1.1 200 "));
    assert!(send(&mut world, id, "GET /other HTTP/1.1\r\n\r\n").starts_with("HTTP/1.1 404 "));
    assert!(send(&mut world, id, "SET a b\r\n\r\n").starts_with("HTTP/1.1 400 "));
    // All readers have left.
    assert_eq!(send(&mut world, id, "GET /metrics HTTP/1.1\r\n\r\n"), "");

    // Between two requests a reader may pause, within one it may not.
    let prometheus = world.node.metrics_accepted(world.now);
    assert!(is_answered(&mut world, prometheus));
    world.advance(Nanos::from_secs(60));
    assert!(is_answered(&mut world, prometheus));
    let slow = world.node.metrics_accepted(world.now);
    for letter in ["G", "E", "T"] {
        world.node.link_data(slow, &mut BytesMut::from(letter), world.now);
        world.advance(Nanos::from_secs(2));
    }
    assert!(!is_answered(&mut world, slow));
    world.advance(Nanos::from_secs(121));
    assert!(!is_answered(&mut world, prometheus));
}

fn is_answered(world: &mut World, id: LinkId) -> bool {
    !send(world, id, "HEAD /metrics HTTP/1.1\r\n\r\n").is_empty()
}

/// Silent connections keep nobody out, and the number of connections is limited.
#[test]
fn a_new_reader_takes_the_place_of_a_silent_one() {
    let mut world = World::new(&[]);
    let silent: Vec<LinkId> = (0..16).map(|_| world.node.metrics_accepted(world.now)).collect();
    let late = world.node.metrics_accepted(world.now);
    assert!(is_answered(&mut world, late));
    let answered = silent.iter().filter(|&&id| is_answered(&mut world, id)).count();
    assert_eq!(answered, 15);

    // Whoever reads a reply is not interrupted.
    let readers: Vec<LinkId> = (0..16).map(|_| world.node.metrics_accepted(world.now)).collect();
    for &id in &readers {
        world.node.link_data(id, &mut BytesMut::from("GET /metrics HTTP/1.1\r\n\r\n"), world.now);
    }
    let refused = world.node.metrics_accepted(world.now);
    assert!(!is_answered(&mut world, refused));
    let mut slices = [IoSlice::new(&[]); 4];
    assert!(readers.iter().all(|&id| world.node.link_output_slices(id, &mut slices) > 0));
}

const READY: &str = "GET /ready HTTP/1.1\r\n\r\n";

#[track_caller]
fn assert_reply(reply: &str, status: u16, body: &str) {
    assert!(reply.starts_with(&format!("HTTP/1.1 {status} ")), "{reply}");
    assert_eq!(reply.split_once("\r\n\r\n").expect("a head and a body").1, format!("{body}\n"));
}

#[test]
fn a_server_is_not_ready_over_http_while_it_loads_or_awaits_its_first_sync() {
    let mut world = World::new(&["--requirepass", "secret"]);
    let id = world.node.metrics_accepted(world.now);
    assert_reply(&send(&mut world, id, READY), 200, "OK");

    let mut world = World::holding(&[DiskQueue::Load], &[], MemoryDisk::default(), world.now);
    let id = world.node.metrics_accepted(world.now);
    assert_reply(&send(&mut world, id, READY), 503, "the dataset is being loaded");

    let mut world = World::new(&["--replicaof", "127.0.0.1 7001"]);
    let (id, client) = (world.node.metrics_accepted(world.now), world.connect());
    let squall_resp::Value::Error(error) = world.call(client, &["READY"]) else { panic!("it is ready") };
    assert_reply(&send(&mut world, id, READY), 503, error.trim_start_matches("NOTREADY "));
}

#[test]
fn a_check_over_http_waits_until_a_script_ends_or_counts_as_busy() {
    let mut world = World::new(&["--busy-reply-threshold", "2000"]);
    let (id, client) = (world.node.metrics_accepted(world.now), world.connect());
    for (script, status, body) in [
        ("for i = 1, 3000000 do end", 200, "OK"),
        ("while true do end", 503, "a script keeps the server busy"),
    ] {
        assert_eq!(world.try_call(client, &["EVAL", script, "0"]), None);
        assert_eq!(send(&mut world, id, READY), "");
        world.advance(Nanos::from_millis(2100));
        assert_reply(&received(&mut world, id), status, body);
        assert_eq!(world.reply(client).is_some(), status == 200);
    }
}

/// An alert on a metric that does not exist never fires, and nobody notices.
#[test]
fn alerts_and_the_dashboard_use_metrics_that_exist() {
    let mut families = BTreeSet::new();
    let members = ["--group-members", "127.0.0.1:6379 127.0.0.1:7001 127.0.0.1:7002"];
    let site = ["--appendonly", "yes", "--site-id", "fra", "--site-peers", "nyc=127.0.0.1:7001"];
    let replica = ["--replicaof", "127.0.0.1 7001"];
    for settings in [&["--tls-port", "6380"][..], &replica, &["--cluster-enabled", "yes"], &members, &site] {
        let mut world = World::new(settings);
        world.node.report_certificate_expiry(vec![("server", i64::MAX)], world.now);
        let page = page(&mut world);
        let names = page.lines().filter_map(|line| line.strip_prefix("# TYPE ")?.split(' ').next());
        families.extend(names.map(str::to_owned));
    }
    for (file, text, least) in [
        ("squall.rules.yml", include_str!("../../../packaging/prometheus/squall.rules.yml"), 12),
        ("squall.json", include_str!("../../../packaging/grafana/squall.json"), 20),
    ] {
        let words = text.split(|character: char| !character.is_ascii_alphanumeric() && character != '_');
        let used: BTreeSet<&str> =
            words.filter(|word| word.starts_with("redis_") || word.starts_with("squall_")).collect();
        assert!(used.len() >= least, "{file}: {used:?}");
        // The tests of the real program check the metrics of sentinels.
        let of_servers = used.iter().filter(|name| !name.contains("_sentinel_"));
        let unknown: Vec<&&str> = of_servers.filter(|name| !families.contains(**name)).collect();
        assert!(unknown.is_empty(), "{file}: {unknown:?}");
    }
}
