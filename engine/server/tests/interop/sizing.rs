//! Loads that pile work or buffers up. The resident memory has to stay within the sizing rule, and jobs have to go on.
#![cfg(target_os = "linux")]

use std::fs;

use squall_resp::Value;

use crate::client::Client;
use crate::harness::{Program, Server, eventually, free_port};

const CACHE: [&str; 4] = ["--maxmemory", "40mb", "--maxmemory-policy", "allkeys-lru"];
/// 2.25 × `maxmemory` + 50 MB.
const ALLOWED_MB: u64 = 140;

#[track_caller]
fn assert_within_the_rule(server: &Server) {
    let status =
        fs::read_to_string(format!("/proc/{}/status", server.process_id())).expect("the process runs");
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:")?.trim().strip_suffix(" kB"));
    let peak_mb = peak.expect("Linux reports it").parse::<u64>().expect("a number") >> 10;
    assert!(peak_mb <= ALLOWED_MB, "the server has needed {peak_mb} MB");
}

/// Sends a request so many times before it reads the first reply.
fn pipeline(client: &mut Client, request: &str, count: usize) -> Vec<Value> {
    assert!(client.send(format!("{request}\r\n").repeat(count).as_bytes()));
    (0..count).map(|_| client.read()).collect()
}

fn follow(primary: &Server) -> Server {
    let replica =
        Server::squall(&[&CACHE[..], &["--replicaof", "127.0.0.1", &primary.port().to_string()]].concat());
    eventually("the replica is in sync", || replica.info("master_link_status") == "up");
    replica
}

#[test]
#[ignore = "slow"]
fn replaced_collections_do_not_pile_up_at_a_primary_at_its_replica_or_in_a_restart() {
    let options = [&CACHE[..], &["--appendonly", "yes"]].concat();
    let mut primary = Server::squall(&options);
    let (replica, mut client) = (follow(&primary), primary.client());
    for number in 0..100 {
        client.done(&["ZADD", "scores", "1", &format!("{number:05000}")]);
    }
    assert_eq!(pipeline(&mut client, "ZUNIONSTORE ranking 1 scores", 400), vec![Value::Integer(100); 400]);
    assert_eq!(client.integer(&["WAIT", "1", "0"]), 1);
    assert_within_the_rule(&primary);
    assert_within_the_rule(&replica);

    primary.signal("TERM");
    assert!(primary.await_exit().success());
    let restarted = Server::start_in(&primary.directory(), Program::Squall, &options);
    eventually("it has loaded its log", || {
        restarted.client().ask(&["ZCARD", "ranking"]) == Value::Integer(100)
    });
    assert_within_the_rule(&restarted);
}

/// A server with 30 MB of strings, and a list of 1 MB.
fn with_events(options: &[&str]) -> Server {
    let server = Server::squall(&[&CACHE, options].concat());
    server.client().done(&["DEBUG", "POPULATE", "3000", "key", "10000"]);
    // LRU counts in seconds. Among keys of the same age, the list would be as likely to be evicted as any other.
    std::thread::sleep(std::time::Duration::from_millis(1_100));
    pipeline(&mut server.client(), &format!("RPUSH events {}", "e".repeat(1_000)), 1_000);
    server
}

#[test]
#[ignore = "slow"]
fn a_long_pipeline_gets_all_its_replies_and_costs_no_keys() {
    for (threads, uses_proxy) in [("1", false), ("2", false), ("1", true)] {
        let proxy_port = free_port();
        let server = with_events(&[
            "--io-threads",
            threads,
            "--proxy-port",
            &proxy_port.to_string(),
            "--timeout",
            "1",
        ]);
        let mut export = Client::connect(if uses_proxy { proxy_port } else { server.port() });
        // The requests behind the reads are more than the sockets hold, so the server has to read on while it waits.
        let behind = format!("EXISTS {}\r\n", "k".repeat(1_000)).repeat(4_000);
        assert!(export.send(("LRANGE events 0 -1\r\n".repeat(200) + &behind).as_bytes()));
        // The waiting client is not idle, unlike this one.
        assert_eq!(server.client().rest(), b"");
        (0..200)
            .for_each(|_| assert!(matches!(export.read(), Value::Array(events) if events.len() == 1_000)));
        (0..4_000).for_each(|_| assert_eq!(export.read(), Value::Integer(0)));
        assert_eq!(server.info("evicted_keys"), "0");
        assert_within_the_rule(&server);
    }
}

#[test]
fn waiting_never_takes_a_pipeline_beyond_the_limit_on_input() {
    let server = with_events(&["--client-query-buffer-limit", "1mb"]);
    let mut export = server.client();
    let behind = format!("EXISTS {}\r\n", "k".repeat(1_000)).repeat(8_000);
    assert!(export.send(("LRANGE events 0 -1\r\n".repeat(15) + &behind).as_bytes()));
    (0..15).for_each(|_| assert!(matches!(export.read(), Value::Array(_))));
    (0..8_000).for_each(|_| assert_eq!(export.read(), Value::Integer(0)));
}

#[test]
fn a_monitor_that_does_not_read_has_the_limit_of_subscribers() {
    let server = Server::squall(&["--client-output-buffer-limit", "pubsub 1mb 0 0"]);
    let (mut monitor, mut client) = (server.client(), server.client());
    monitor.done(&["MONITOR"]);
    eventually("the monitor is closed", || {
        pipeline(&mut client, &format!("EXISTS {}", "k".repeat(1_000)), 1_000);
        server.info("client_output_buffer_limit_disconnections") == "1"
    });
}

#[test]
fn a_limit_closes_a_client_within_its_pipeline() {
    for (limit, counter) in [
        (["--maxmemory-clients", "8mb"], "evicted_clients"),
        (["--client-output-buffer-limit", "normal 8mb 0 0"], "client_output_buffer_limit_disconnections"),
    ] {
        let server = with_events(&limit);
        let mut export = server.client();
        assert!(export.send("LRANGE events 0 -1\r\n".repeat(200).as_bytes()));
        eventually("the client is closed", || server.info(counter) == "1");
        assert_eq!(server.info("evicted_keys"), "0");
        assert_within_the_rule(&server);
    }
}

/// Lets so many clients send `requests` at the same moment. None of them reads yet.
fn send_at_once(server: &Server, count: usize, requests: &str) -> Vec<Client> {
    let mut clients: Vec<Client> = (0..count).map(|_| server.client()).collect();
    assert!(clients.iter_mut().all(Client::pings));
    server.signal("STOP");
    clients.iter_mut().for_each(|client| assert!(client.send(requests.as_bytes())));
    server.signal("CONT");
    clients
}

fn count_of(server: &Server, field: &str) -> usize {
    server.info(field).parse().expect("a number")
}

#[test]
#[ignore = "slow"]
fn a_limit_holds_for_the_pipelines_of_many_clients_with_any_number_of_threads() {
    // The requests run in rounds, unless the second number is too high for that.
    for (threads, heavy_us) in [("1", "10"), ("3", "10"), ("3", "1000000")] {
        let server = with_events(&[
            "--maxmemory-clients",
            "8mb",
            "--io-threads",
            threads,
            "--heavy-request-min-us",
            heavy_us,
        ]);
        let _clients = send_at_once(&server, 40, &"LRANGE events 0 -1\r\n".repeat(7));
        eventually("most clients are closed", || count_of(&server, "evicted_clients") >= 35);
        assert_within_the_rule(&server);
    }
}

/// Waits until the buffers that are left have cost what they will, which takes two windows of a burst.
#[track_caller]
fn assert_keeps_a_third_of_its_keys(server: &Server) {
    std::thread::sleep(std::time::Duration::from_millis(4_500));
    let evicted = count_of(server, "evicted_keys");
    assert!(evicted < 2_000, "{evicted} of 3,000 keys are gone");
    assert_within_the_rule(server);
}

#[test]
#[ignore = "slow"]
fn by_default_clients_that_do_not_read_are_closed_before_they_cost_all_keys() {
    for threads in ["1", "3"] {
        let server = with_events(&["--io-threads", threads]);
        // The kernel takes the first megabytes of each connection.
        let _clients = send_at_once(&server, 200, &"LRANGE events 0 -1\r\n".repeat(8));
        // How many may stay within the limit depends on what the kernel has left of their last reply.
        eventually("most clients are closed", || count_of(&server, "evicted_clients") > 100);
        assert_keeps_a_third_of_its_keys(&server);
    }
}

#[test]
#[ignore = "slow"]
fn by_default_stalled_subscribers_are_closed_but_not_one_that_reads() {
    for threads in ["1", "3"] {
        let server = with_events(&["--io-threads", threads]);
        let mut subscribers: Vec<Client> = (0..21).map(|_| server.client()).collect();
        subscribers.iter_mut().for_each(|client| drop(client.done(&["SUBSCRIBE", "news"])));
        let mut publisher = server.client();
        for _ in 0..120 {
            pipeline(&mut publisher, &format!("PUBLISH news {}", "n".repeat(1_000)), 100);
            (0..100).for_each(|_| assert!(matches!(subscribers[20].read(), Value::Array(_))));
        }
        eventually("most are closed", || count_of(&server, "evicted_clients") >= 15);
        assert_keeps_a_third_of_its_keys(&server);
    }
}

#[test]
#[ignore = "slow"]
fn by_default_more_readers_than_a_burst_may_have_wait_for_each_other() {
    for threads in ["1", "3"] {
        let server = with_events(&["--io-threads", threads]);
        let clients = send_at_once(&server, 120, "LRANGE events 0 -1\r\n");
        std::thread::scope(|scope| {
            for mut client in clients {
                scope.spawn(move || {
                    assert!(matches!(client.read(), Value::Array(events) if events.len() == 1_000))
                });
            }
        });
        assert_eq!(server.info("evicted_clients"), "0");
    }
}

#[test]
#[ignore = "slow"]
fn by_default_large_values_and_bursts_of_readers_close_no_client() {
    for threads in ["1", "3"] {
        let server = with_events(&["--io-threads", threads]);
        for mut client in send_at_once(&server, 30, "LRANGE events 0 -1\r\n") {
            assert!(matches!(client.read(), Value::Array(events) if events.len() == 1_000));
        }
        let mut client = server.client();
        client.done(&["FLUSHALL"]);
        client.done(&["SET", "large", &"v".repeat(20 << 20)]);
        let sharing = send_at_once(&server, 5, "GET large\r\n");
        let copying = send_at_once(&server, 1, "EVAL 'return string.rep(\"x\", 25e6)' 0\r\n");
        // These clients pause for longer than several others could.
        std::thread::sleep(std::time::Duration::from_millis(2_000));
        for mut client in sharing {
            assert!(matches!(client.read(), Value::Bulk(value) if value.len() == 20 << 20));
        }
        for mut client in copying {
            assert!(matches!(client.read(), Value::Bulk(value) if value.len() == 25_000_000));
        }
        assert_eq!(server.info("evicted_clients"), "0");
    }
}

#[test]
#[ignore = "slow"]
fn a_replica_that_stands_still_is_given_up_within_the_rule() {
    let primary = Server::squall(&CACHE);
    let (replica, mut client) = (follow(&primary), primary.client());
    replica.signal("STOP");
    for number in 0..2_000 {
        client.done(&["SET", &number.to_string(), &"v".repeat(100_000)]);
    }
    replica.signal("CONT");
    assert_within_the_rule(&primary);
}

#[test]
#[ignore = "slow"]
fn a_snapshot_gets_more_than_one_slice_in_a_round_of_busy_clients() {
    const SLICES: usize = 1_000;
    let server = Server::squall(&["--rdbcompression", "no"]);
    let mut admin = server.client();
    admin.done(&["DEBUG", "POPULATE", &SLICES.to_string(), "key", "16000"]);
    let request = "EVAL 'for n = 1, 100000 do end' 0\r\n";
    let mut clients: Vec<Client> = (0..100).map(|_| server.client()).collect();
    clients.iter_mut().for_each(|client| assert!(client.send(request.as_bytes())));
    admin.done(&["BGSAVE"]);
    let mut rounds = 0;
    while !server.file("dump.rdb").exists() {
        for client in &mut clients {
            assert_eq!(client.read(), Value::Null);
            assert!(client.send(request.as_bytes()));
        }
        rounds += 1;
        assert!(rounds < SLICES / 5, "the snapshot starves");
    }
}
