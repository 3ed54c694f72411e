//! What servers and sentinels serve at `metrics-port`.

use std::collections::BTreeSet;

use squall_resp::Value;

use crate::client::Client;
use crate::harness::{Server, eventually, free_port};
use crate::sentinel_access::Sentinel;

/// The status and the body of the reply to a request such as `GET /ready`.
fn http(port: u16, request: &str) -> (u16, String) {
    let mut client = Client::connect(port);
    client.send(format!("{request} HTTP/1.0\r\n\r\n").as_bytes());
    let reply = String::from_utf8(client.rest()).expect("text");
    let (head, body) = reply.split_once("\r\n\r\n").expect("a head and a body");
    (head.split(' ').nth(1).expect("a status").parse().expect("a number"), body.to_owned())
}

/// Waits until the page has all of these lines.
fn await_samples(port: u16, samples: &[&str]) {
    eventually(format!("the page has {samples:?}"), || {
        let (_, page) = http(port, "GET /metrics");
        samples.iter().all(|sample| page.lines().any(|line| line == *sample))
    });
}

#[test]
fn ready_over_http_follows_the_command_with_threads_and_with_shards() {
    for has_shards in [false, true] {
        let port = free_port();
        let options = ["--metrics-port", &port.to_string(), "--busy-reply-threshold", "1"];
        let server = match has_shards {
            true => Server::with_shards(&options),
            false => Server::squall(&[&options[..], &["--threads", "2"]].concat()),
        };
        // With shards, each of these keys is at another one.
        for key in ["a", "b", "c"] {
            assert_eq!(http(port, "GET /ready"), (200, "OK\n".to_owned()));
            let (mut caller, mut admin) = (server.client(), server.client());
            caller.send(format!("EVAL \"while true do end\" 1 {key}\r\n").as_bytes());
            eventually("READY fails", || matches!(admin.ask(&["READY"]), Value::Error(_)));
            assert_eq!(http(port, "GET /ready"), (503, "a script keeps the server busy\n".to_owned()));
            assert_eq!(http(port, "HEAD /ready"), (503, String::new()));
            admin.done(&["SCRIPT", "KILL"]);
            caller.read();
        }
    }
}

#[test]
fn a_script_below_the_busy_threshold_makes_no_shard_unready() {
    let port = free_port();
    let server =
        Server::with_shards(&["--metrics-port", &port.to_string(), "--busy-reply-threshold", "60000"]);
    let (mut caller, mut admin) = (server.client(), server.client());
    for key in ["a", "b", "c"] {
        std::thread::scope(|scope| {
            let script = scope.spawn(|| caller.done(&["EVAL", "for i = 1, 30000000 do end", "1", key]));
            let checks = scope.spawn(|| (0..20).for_each(|_| _ = admin.done(&["READY"])));
            while !script.is_finished() || !checks.is_finished() {
                assert_eq!(http(port, "GET /ready").0, 200);
            }
        });
    }
}

#[test]
fn the_metrics_of_a_sentinel_show_a_failover_and_the_loss_of_its_quorum() {
    let primary = Server::squall(&["--repl-diskless-sync-delay", "0"]);
    let replica = Server::squall(&["--replicaof", "127.0.0.1", &primary.port().to_string()]);
    eventually("the replica is linked", || replica.info("master_link_status") == "up");
    let lines = format!(
        "sentinel monitor main 127.0.0.1 {} 2\nsentinel down-after-milliseconds main 1000\n\
         sentinel failover-timeout main 3000\nrequirepass secret\n",
        primary.port()
    );
    let port = free_port();
    let _watched = Sentinel::start(&format!("{lines}metrics-port {port}\n"), &[]);
    let other = Sentinel::start(&lines, &[]);
    assert_eq!(http(port, "GET /ready"), (200, "OK\n".to_owned()));
    assert_eq!(http(port, "GET /other").0, 404);
    await_samples(
        port,
        &[
            r#"squall_sentinel_primary_down{master_name="main"} 0"#,
            r#"squall_sentinel_has_quorum{master_name="main"} 1"#,
            r#"squall_sentinel_promotable_replicas{master_name="main"} 1"#,
            r#"squall_sentinel_failovers_total{master_name="main"} 0"#,
            "squall_sentinel_config_saved 1",
        ],
    );
    drop(primary);
    let address = format!("127.0.0.1:{}", replica.port());
    await_samples(
        port,
        &[
            &format!(
                r#"redis_sentinel_master_status{{master_name="main",master_address="{address}",master_status="ok"}} 1"#
            ),
            r#"squall_sentinel_promotable_replicas{master_name="main"} 0"#,
            r#"squall_sentinel_failovers_total{master_name="main"} 1"#,
        ],
    );
    drop((other, replica));
    await_samples(
        port,
        &[
            r#"squall_sentinel_primary_down{master_name="main"} 1"#,
            r#"squall_sentinel_primary_objectively_down{master_name="main"} 0"#,
            r#"squall_sentinel_has_quorum{master_name="main"} 0"#,
            r#"squall_sentinel_has_majority{master_name="main"} 0"#,
        ],
    );
    assert_eq!(http(port, "GET /ready").0, 200, "it still tells clients where the primary is");
    assert!(!http(port, "GET /metrics").1.contains("secret"));
}

#[test]
fn silent_connections_to_a_sentinel_make_room_and_time_out() {
    let port = free_port();
    let _sentinel = Sentinel::start(&format!("metrics-port {port}\n"), &[]);
    let silent = Vec::from_iter((0..20).map(|_| Client::connect(port)));
    assert_eq!(http(port, "GET /ready").0, 200);
    for mut client in silent {
        assert_eq!(client.rest(), b"");
    }
}

/// An alert on a metric that does not exist never fires. The tests of `squall-node` check the rules for servers.
#[test]
fn the_alerts_for_sentinels_use_metrics_that_exist() {
    let port = free_port();
    let _sentinel = Sentinel::start(&format!("metrics-port {port}\n"), &[]);
    let (_, page) = http(port, "GET /metrics");
    let rules = include_str!("../../../../packaging/prometheus/squall.rules.yml");
    let words = rules.split(|character: char| !character.is_ascii_alphanumeric() && character != '_');
    let used = BTreeSet::from_iter(words.filter(|word| word.contains("_sentinel_")));
    assert!(used.len() >= 10, "{used:?}");
    for name in used {
        assert!(page.contains(&format!("# TYPE {name} ")), "{name}");
    }
}
