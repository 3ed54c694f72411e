//! Real servers in the simulator: their lag, the comparison of their replicas, old releases, failed starts,
//! crashes, disks, and sentinels that use names.
#![cfg(all(target_os = "linux", target_arch = "x86_64"))]
#![allow(clippy::disallowed_methods, reason = "guests are real processes with real files")]

use std::os::unix::fs::PermissionsExt;

use serde_json::{Value, json};

use crate::determinism::server_binary;
use crate::guests::{project, report, require, squall, text};

const REDIS: &str = "redis-server --version";
/// The replica `b` of the node `a`.
const REPLICA: &str = "[[node]]\nname = 'b'\nreplica_of = 'a'\n[server]\nsave = ''\nrepl-diskless-sync-delay = 0\nreplica-read-only = false\n";

/// Runs a scenario with the node `a` and these further lines on the servers. `./stand-in` is a shell script with this text.
fn run(more: &str, servers: &[&str], stand_in: &str) -> Value {
    let folder = project(more);
    let script = folder.path().join("stand-in");
    std::fs::write(
        &script,
        format!("#!/bin/sh\nPATH={}\n{stand_in}", std::env::var("PATH").expect("a PATH")),
    )
    .expect("a file");
    std::fs::set_permissions(&script, std::fs::Permissions::from_mode(0o755)).expect("a mode");
    let mut arguments = vec!["scenario.toml", "--no-replay-check"];
    arguments.extend(servers.iter().flat_map(|server| ["--server", server]));
    report(folder.path(), &arguments)
}

fn send(at_ms: u64, node: &str, command: &str) -> String {
    let words: Vec<&str> = command.split(' ').collect();
    format!("[[operator]]\nat = '{at_ms}ms'\ndo = 'send'\nnode = '{node}'\nwords = {words:?}\n")
}

#[test]
#[ignore = "needs ptrace and redis-server"]
fn the_lag_of_real_servers_is_the_latency_of_their_link() {
    require(REDIS);
    let far = "[[zone]]\nname = 'near'\nmachines = ['a']\n[[zone]]\nname = 'far'\nmachines = ['b']\n\
               [[route]]\nbetween = ['near', 'far']\nlink.latency = '40ms'\n[[clients]]\n[faults]\nduration = '2s'\n";
    for servers in [&["redis-server"][..], &["redis-server", "squall"], &["squall", "redis-server"]] {
        let report = run(&format!("{REPLICA}{far}"), servers, "");
        for measure in ["lag-p50", "lag-p99", "peak-lag"] {
            let seconds = report["measures"][measure].as_f64().unwrap_or_default();
            assert!((seconds - 0.040).abs() < 0.000_5, "{measure} is {seconds} s with {servers:?}");
        }
    }
}

#[test]
#[ignore = "needs ptrace and redis-server"]
fn a_real_replica_that_returns_empty_has_lagged_while_it_was_down() {
    require(REDIS);
    let loss = "[[clients]]\nwork.write_to = ['a']\n[faults]\nduration = '5s'\n\
                [[fault]]\nat = '1s'\nfor = '3s'\nfault = 'power-loss'\nnode = 'b'\nempty_disk = true\n";
    let report = run(&format!("{REPLICA}{loss}"), &["redis-server"], "");
    let seconds = report["measures"]["peak-lag"].as_f64().unwrap_or_default();
    assert!((2.9..10.0).contains(&seconds), "{seconds} s");
}

#[test]
#[ignore = "needs ptrace and redis-server"]
fn a_write_lags_while_its_real_replica_is_disconnected() {
    require(REDIS);
    // The replica cannot log in from before the write at 1 s until 3 s, and tries again each second.
    let orders = [
        send(400, "b", "CONFIG SET masterauth wrong"),
        send(500, "a", "CLIENT KILL TYPE replica"),
        send(1_000, "a", "SET key value"),
        send(3_000, "b", "CONFIG SET masterauth "),
    ];
    let report =
        run(&format!("{REPLICA}{}[faults]\nduration = '5s'", orders.concat()), &["redis-server"], "");
    let seconds = report["measures"]["lag-p99"].as_f64().unwrap_or_default();
    assert!((2.0..3.1).contains(&seconds), "{seconds} s");
}

#[test]
#[ignore = "needs ptrace and redis-server"]
fn replicas_are_compared_in_what_a_digest_leaves_out() {
    require(REDIS);
    let data = [
        "XADD jobs 1-1 f v",
        "XGROUP CREATE jobs workers 0",
        "XCLAIM jobs workers ada 0 1-1 FORCE RETRYCOUNT 1",
        "SET text value EX 1000",
        "ZADD ranks 0.1 member",
        "HSET hash one 1 two 2",
        "SADD set x y z",
    ];
    let data: String = data.iter().map(|command| send(100, "a", command)).collect();
    let failures = |servers: &[&str], change: &str| {
        let scenario = format!("{REPLICA}{data}{}[faults]\nduration = '1s'", send(500, "b", change));
        let report = run(&scenario, servers, "");
        assert_eq!(report["unfinished_orders"], Value::Array(Vec::new()));
        assert_eq!(report["measures"]["diverging-nodes"], u64::from(report["passed"] == false));
        report["failures"].to_string()
    };
    let mixed = ["redis-server", "squall"];
    assert_eq!(failures(&mixed, "PING"), "[]");
    for (servers, change, difference) in [
        (
            &mixed[..1],
            "XACK jobs workers 1-1",
            "pending entries of group workers of `jobs` is [1-1] at a, and [] at b",
        ),
        (&mixed[..1], "EXPIRE text 2000", "the time of expiry of `text`"),
        (&mixed[..], "SREM set y", "the value of `set` is [x, y, z] at a, and [x, z] at b"),
    ] {
        let failures = failures(servers, change);
        assert!(failures.contains(difference), "{failures}");
    }
}

#[test]
#[ignore = "needs ptrace and valkey-server"]
fn a_field_that_expires_between_the_reads_of_two_nodes_is_no_difference() {
    require("valkey-server --version");
    // One field expires in each millisecond, and the servers hide it without removing it.
    let fields = (1..=600).map(|ms| format!("['HSETEX', 'h', 'PX', '{ms}', 'FIELDS', '1', '{ms}', 'v'],"));
    let orders = format!(
        "[[operator]]\nat = '100ms'\ndo = 'pipeline'\nnode = 'a'\n\
         commands = [['DEBUG', 'SET-ACTIVE-EXPIRE', '0'], ['HSET', 'h', 'kept', 'v'], {}]\n",
        String::from_iter(fields)
    );
    let failures = |change: &str| {
        let scenario = format!("{REPLICA}{orders}{}[faults]\nduration = '200ms'", send(150, "b", change));
        run(&scenario, &["valkey-server"], "")["failures"].to_string()
    };
    assert_eq!(failures("PING"), "[]");
    assert!(failures("HEXPIRE h 100 FIELDS 1 kept").contains("the expiry of fields of `h`"));
}

#[test]
#[ignore = "needs ptrace and redis-server"]
fn a_hyperloglog_is_counted_as_uncompared_and_differs_from_another_string() {
    require(REDIS);
    let after = |change: &str| {
        let orders = [send(100, "a", "PFADD visitors ada"), send(500, "b", change)].concat();
        run(&format!("{REPLICA}{orders}[faults]\nduration = '1s'"), &["redis-server", "squall"], "")
    };
    // Equal digests would prove that the values are equal, so the replica gets another element.
    assert_eq!(after("PFADD visitors bob")["excuses"]["uncompared-key"], 1);
    let failures = after("SET visitors none")["failures"].to_string();
    assert!(failures.contains("is a HyperLogLog at a, and none at b"), "{failures}");
}

/// The threads read their CPU time through rustix, which needs `__vdso_getcpu`.
#[test]
#[ignore = "needs ptrace"]
fn the_real_server_runs_with_threads() {
    let server = server_binary().to_str().expect("the path is text");
    require("true");
    let report = run("[server]\nthreads = 4\n[[clients]]\n[faults]\nduration = '1s'", &[server], "");
    assert_eq!(report["passed"], true, "{}", report["failures"]);
}

#[test]
#[ignore = "needs ptrace and redis-server"]
fn an_old_redis_gets_no_setting_that_it_does_not_know() {
    let as_redis_6 = "[ $1 = --version ] && echo 'Redis server v=6.2.5' && exit\n\
                      grep enable-debug-command $1 && exit 1\n\
                      exec redis-server $1 --enable-debug-command yes";
    require(REDIS);
    let report = run("[faults]\nduration = '1s'", &["./stand-in"], as_redis_6);
    assert_eq!(report["passed"], true, "{}", report["failures"]);
}

#[test]
#[ignore = "needs ptrace and redis-server"]
fn a_server_that_cannot_restart_shows_its_last_lines() {
    let starts_once = "[ $1 = --version ] && exec redis-server $1\n\
                       [ -e started ] && echo 'corrupted cluster config file' && exit 1\n\
                       : > started; exec redis-server $1";
    require(REDIS);
    let crash = "[[fault]]\nat = '1s'\nfor = '1s'\nfault = 'crash'\nnode = 'a'\n[recovery]\nwithin = '3s'";
    let failure = run(crash, &["./stand-in"], starts_once)["failures"][0].to_string();
    assert!(
        failure.contains("(exit status: 1) after these lines: corrupted cluster config file"),
        "{failure}"
    );
}

#[test]
#[ignore = "needs ptrace and redis-server"]
fn a_crash_ends_the_run_and_names_its_assertion_or_its_function() {
    require(REDIS);
    for (command, signature) in [
        ("ASSERT", "assertion `1 == 2` in debug.c"),
        ("PANIC", "panic `DEBUG PANIC called at Unix time ` in debug.c"),
        ("SEGFAULT", "crash in debugCommand"),
    ] {
        let order = send(600, "a", &format!("DEBUG {command}"));
        let report = run(&format!("{order}[faults]\nduration = '60s'"), &["redis-server"], "");
        assert_eq!(report["signatures"], json!([signature]), "{}", report["failures"]);
        assert_eq!(report["failures"].as_array().map(Vec::len), Some(1));
        assert!(report["simulated_seconds"].as_f64() < Some(2.0));
    }
}

#[test]
#[ignore = "needs ptrace and redis-server"]
fn a_real_server_waits_for_its_disk_and_notices_its_errors() {
    require(REDIS);
    let with_disk = |sync: &str, state: &str| {
        let scenario = format!(
            "[server]\nappendonly = true\nappendfsync = '{sync}'\n[faults]\nduration = '3s'\n\
             [[clients]]\nwork = {{ rate = 5, timeout = '5s' }}\n\
             [[fault]]\nat = '1s'\nfor = '1500ms'\nfault = 'disk'\nnode = 'a'\nstate = {{ {state} }}"
        );
        let report = run(&scenario, &["redis-server"], "");
        assert_eq!(report["passed"], true, "{state}: {}", report["failures"]);
        assert_eq!(report["measures"]["lost-writes"], 0, "{state}");
        report["measures"].clone()
    };
    let seconds = |measures: &Value, name: &str| measures[name].as_f64().unwrap_or_default();
    let slow = with_disk("always", "sync_latency = '100ms'");
    assert!((0.100..0.105).contains(&seconds(&slow, "latency-p50-during")), "{slow}");
    assert!((0.000_5..0.005).contains(&seconds(&slow, "latency-p50-before")), "{slow}");
    let stalled = with_disk("always", "stalled = true");
    assert!((1.3..1.8).contains(&seconds(&stalled, "longest-outage")), "{stalled}");
    // After an error, Redis refuses writes until it can write its log again.
    for state in ["capacity = '100'", "fails = ['append']", "read_only = true"] {
        let failing = with_disk("everysec", state);
        assert!((1.0..3.0).contains(&seconds(&failing, "longest-outage")), "{state}: {failing}");
    }
}

#[test]
#[ignore = "needs ptrace and redis-server"]
fn sentinels_that_announce_names_replace_a_primary() {
    require(REDIS);
    let scenario = "[[node]]\nname = 'b'\nreplica_of = 'a'\n\
        [server]\nrepl-diskless-sync-delay = 0\nreplica-announce-ip = '{node}'\n\
        [[sentinel]]\ncount = 1\n\
        config = { down-after-milliseconds = 500, resolve-hostnames = true, announce-hostnames = true }\n\
        [[fault]]\nat = '100ms'\nfault = 'crash'\nnode = 'a'\n\
        [faults]\nduration = '3s'\npermanent = true\n[recovery]\nwithout = ['a']";
    for server in ["redis-server", "squall"] {
        let folder = project(scenario);
        let arguments = ["run", "scenario.toml", "--no-replay-check", "--server", server, "--trace", "trace"];
        let output = squall(folder.path(), &arguments);
        assert!(output.status.success(), "{}", text(&output));
        let trace = std::fs::read_to_string(folder.path().join("trace")).expect("a trace");
        assert!(trace.contains("+switch-master mymaster a 6379 b 6379"), "{server}");
    }
}
