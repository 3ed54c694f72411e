//! Hunts of a user's set-up: the faults that they draw, the harm that they report, and their end.

#![cfg(all(target_os = "linux", target_arch = "x86_64"))]
#![allow(clippy::disallowed_methods, reason = "a hunt reads and writes real files")]

use std::path::Path;

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::guests::{report, require, squall, text};

const PAIR: &str = "node = [{ name = 'a' }, { name = 'b', replica_of = 'a' }]";
const CLIENT: &str = "clients = [{ work = { rate = 2 } }]";
const BUGS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples/bugs");

fn project(lines: &[&str]) -> TempDir {
    let folder = tempfile::tempdir().expect("a folder");
    std::fs::write(folder.path().join("s.toml"), lines.join("\n")).expect("a file");
    folder
}

/// The exit status and the summary of a hunt of `s.toml`.
fn hunt(folder: &TempDir, options: &[&str]) -> (Option<i32>, Value) {
    let output = squall(folder, &[&["hunt", "s.toml", "--json"], options].concat());
    let summary = serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{}", text(&output)));
    (output.status.code(), summary)
}

fn read(path: impl AsRef<Path>) -> String {
    String::from_utf8(std::fs::read(path).expect("the file is there")).expect("text")
}

#[test]
#[ignore = "slow"]
fn every_setup_with_a_replica_fails_over_under_traffic_in_half_of_its_seeds_and_recovers() {
    let slow_sentinels = "sentinel = [{ config = { down-after-milliseconds = 30000 } }]";
    let setups: [&[&str]; 9] = [
        &[PAIR],
        &[PAIR, "endpoint = {}", "compatible = 'redis'"],
        &["node = [{ name = 'a' }, { name = 'b', replica_of = 'a' }, { name = 'c', replica_of = 'b' }]"],
        &[PAIR, slow_sentinels, "compatible = 'redis'"],
        &["cluster = { primaries = 3, replicas = 1 }", "compatible = 'redis'"],
        &["cluster = { primaries = 3, replicas = 1, formed = 'by-itself' }"],
        &["node = [{ name = 'a' }, { name = 'b' }, { name = 'c' }]", "group = true"],
        &["site = [{ name = 'east', nodes = ['e1', 'e2'] }, { name = 'west', nodes = ['w1', 'w2'] }]"],
        &[
            "site = [{ name = 'x', shards = 2, nodes = ['x1', 'x2', 'x3', 'x4'] }, { name = 'y', shards = 1, nodes = ['y1'] }]",
        ],
    ];
    for setup in setups {
        let (status, summary) = hunt(&project(&[setup, &[CLIENT]].concat()), &["--seeds", "1..6"]);
        assert_eq!(status, Some(0), "{setup:?}: {}", summary["findings"]);
        assert!(summary["failovers_under_traffic"].as_u64() >= Some(3), "{setup:?}: {summary}");
        assert_eq!(summary["not_tested"], json!([]), "{setup:?}");
    }
}

#[test]
fn a_summary_begins_with_what_was_not_tested_and_lists_no_probes() {
    let folder = project(&["node = [{ name = 'a' }]"]);
    let output = squall(&folder, &["hunt", "s.toml", "--seeds", "1..2"]);
    let told = String::from_utf8_lossy(&output.stdout).into_owned();
    let lines: Vec<&str> = told.lines().map(str::trim).collect();
    assert_eq!(lines[2], "not tested traffic: the scenario has no clients and no programs");
    assert_eq!(lines[3], "not tested a failover: the set-up has no replica");
    assert!(lines.len() < 10, "{told}");
}

#[test]
#[ignore = "needs ptrace"]
fn a_hunt_whose_seeds_all_test_nothing_is_inconclusive() {
    let idle = "program = [{ run = 'sleep 1000', background = true, ready = { run = 'true' } }]";
    require("sleep 0");
    let (status, summary) = hunt(&project(&[PAIR, idle]), &["--seeds", "1..2"]);
    assert_eq!((status, &summary["inconclusive"], &summary["failed"]), (Some(7), &json!(2), &json!(0)));
}

#[test]
fn a_hunt_with_only_servers_is_inconclusive_if_it_is_strict() {
    let folder = project(&[PAIR]);
    assert_eq!(hunt(&folder, &["--seeds", "1"]).0, Some(0));
    assert_eq!(hunt(&folder, &["--seeds", "1", "--strict"]).0, Some(7));
}

#[test]
#[ignore = "needs ptrace and redis-cli"]
fn a_command_that_is_always_refused_is_not_tested() {
    let counter = "program = [{ background = true, run = 'redis-cli -u $REDIS_URL set n text; \
        while true; do redis-cli -u $REDIS_URL incr n; sleep 1; done' }]";
    require("redis-cli --version");
    let run = report(project(&[PAIR, counter, "faults.duration = '5s'"]), &["s.toml"]);
    let untested = run["not_tested"].to_string();
    assert!(untested.contains("INCR of") && !untested.contains("SET of"), "{untested}");
}

#[test]
fn faults_are_drawn_for_a_failure_detector_that_takes_a_day() {
    let sentinels = "sentinel = [{ config = { down-after-milliseconds = 86400000 } }]";
    let output =
        squall(project(&[PAIR, CLIENT, sentinels]), &["hunt", "s.toml", "--seeds", "2", "--for", "2s"]);
    assert!(matches!(output.status.code(), Some(0 | 7)), "{}", text(&output));
}

#[test]
fn a_folder_for_findings_that_cannot_be_made_is_refused_before_the_hunt() {
    let output = squall(project(&[PAIR, CLIENT]), &["hunt", "s.toml", "--out", "s.toml"]);
    assert_eq!(output.status.code(), Some(2));
    assert!(text(&output).contains("s.toml/hunt.json"), "{}", text(&output));
}

#[test]
fn harm_to_simulated_clients_is_saved_shrunk_and_reported_but_fails_only_a_strict_hunt() {
    // The holder of a lock stays with the old primary, while the other client takes it at the new one.
    let folder = project(&[
        PAIR,
        "clients = [{ name = 'x', work = { kind = 'locks', lease = '2s', write_to = ['a'] } },",
        "    { name = 'y', work = { kind = 'locks', lease = '2s', write_to = ['b'] } }]",
        "fault = [{ at = '1s', for = '4s', fault = 'partition', left = ['a'], right = ['b'] },",
        "    { at = '1s', for = '1s', fault = 'clock-drift', node = 'b', ppm = 1 }]",
        "operator = [{ at = '1s', do = 'promote', node = 'b' }, { at = '5s', do = 'replicate', node = 'a', of = 'b' }]",
    ]);
    let (status, summary) =
        hunt(&folder, &["--seeds", "1..9", "--until-found", "--out", "out", "--junit", "hunt.xml"]);
    assert_eq!((status, &summary["seeds"], &summary["failed"]), (Some(0), &json!(1), &json!(0)), "{summary}");
    assert_eq!(summary["harm"][0]["measure"], "mutual-exclusion-violations");
    assert!(read(folder.path().join("hunt.xml")).contains("<failure"));
    assert!(folder.path().join("out/s-seed-1/report.html").exists());

    let shrunk = "out/s-seed-1/shrunk-mutual-exclusion-violations.toml";
    assert!(!read(folder.path().join(shrunk)).contains("clock-drift"));
    assert!(report(&folder, &[shrunk])["failures"][0].to_string().contains("held twice"));
    assert!(text(&squall(&folder, &["shrink", "s.toml"])).contains("strict = true"));

    assert_eq!(hunt(&folder, &["--seeds", "1", "--strict"]).0, Some(1));
    assert_eq!(squall(&folder, &["run", "s.toml"]).status.code(), Some(0));
    assert_eq!(squall(&folder, &["run", "s.toml", "--strict"]).status.code(), Some(1));
    let bound = "\nexpect = [{ measure = 'mutual-exclusion-violations', at_most = 1000 }]";
    let scenario = folder.path().join("s.toml");
    std::fs::write(&scenario, read(&scenario) + bound).expect("a file");
    assert_eq!(squall(&folder, &["run", "s.toml", "--strict"]).status.code(), Some(0));
}

#[test]
#[ignore = "needs ptrace and redis-server"]
fn the_end_of_the_time_ends_a_seed_that_would_take_hours() {
    let endless =
        "faults.duration = '86400s'\nfault = [{ at = '1s', for = '1s', fault = 'pause', node = 'b' }]";
    let folder = project(&[PAIR, "clients = [{ count = 20 }]", endless]);
    let mut options = vec![vec!["--for", "500ms"]];
    require("redis-server --version");
    options.push(vec!["--for", "1s", "--cpu", "--server", "redis-server"]);
    for options in options {
        let (status, summary) = hunt(&folder, &options);
        assert_eq!((status, &summary["seeds"]), (Some(7), &json!(0)), "{summary}");
    }
}

#[test]
#[ignore = "needs ptrace and redis-cli"]
fn a_test_without_sleeps_meets_a_failover() {
    let suite = "program = [{ run = 'for n in $(seq 20); do until redis-cli -e -u $REDIS_URL set n $n; do sleep 1; done; done' }]";
    require("redis-cli --version");
    let (status, summary) = hunt(&project(&[PAIR, "endpoint = {}", suite]), &["--seeds", "1..4"]);
    assert_eq!(status, Some(0), "{}", summary["findings"]);
    assert!(summary["failovers_under_traffic"].as_u64() >= Some(2), "{summary}");
}

#[test]
#[ignore = "needs ptrace and redis-cli"]
fn a_program_that_dies_of_a_failover_has_met_it_but_one_that_has_ended_before_has_not() {
    require("redis-cli --version");
    for (repeats, failovers) in [(1000, 1), (50, 0)] {
        let writer = format!("program = [{{ run = 'redis-cli -e -h a -r {repeats} -i 0.02 incr n' }}]");
        let folder = project(&[
            PAIR,
            &writer,
            "operator = [{ at = '1200ms', do = 'promote', node = 'b' }, { at = '1200ms', do = 'replicate', node = 'a', of = 'b' }]",
            "faults = { duration = '6s', jitter = '0s' }",
            "observe.every = '3s'",
        ]);
        let (_, summary) = hunt(&folder, &["--seeds", "1"]);
        assert_eq!(
            (&summary["failovers"], &summary["failovers_under_traffic"]),
            (&json!(1), &json!(failovers)),
            "{summary}"
        );
    }
}

#[test]
#[ignore = "slow, and needs ptrace and Python"]
fn a_program_without_a_timeout_is_found_and_its_twin_passes() {
    // The first set-up loses its primary for good. The second cannot do without it, and loses only its connections.
    let setups = [&[PAIR, "endpoint = {}"][..], &["node = [{ name = 'a' }]"]];
    require("python3 -c pass");
    for setup in setups {
        let service = "program = [{ background = true, run = 'python3 -S writer.py' }]";
        let folder = project(&[setup, &[service]].concat());
        let writer = include_str!("../guests/writer.py");
        let path = folder.path().join("writer.py");
        std::fs::write(&path, writer.replace("TIMEOUT = 30", "TIMEOUT = None")).expect("a file");
        let (status, summary) = hunt(&folder, &["--seeds", "1..20", "--until-found"]);
        assert_eq!(
            (status, &summary["harm"][0]["measure"]),
            (Some(1), &json!("unended-outages")),
            "{summary}"
        );

        std::fs::write(&path, writer).expect("a file");
        let (status, summary) = hunt(&folder, &["--seeds", &format!("1..{}", summary["seeds"])]);
        assert_eq!(status, Some(0), "{summary}");
    }
}

#[test]
#[ignore = "needs ptrace, Python and Node.js"]
fn the_bugs_of_the_example_applications_are_found_without_their_placed_faults() {
    let bugs = [
        ("double_charge", "py", "python3 -c 'import redis'", "the account has b'51'"),
        ("stuck_worker", "py", "python3 -c 'import redis'", "the worker takes none"),
        ("read_only", "js", "node -e 'require(\"ioredis\")'", "READONLY"),
    ];
    for (name, extension, needed, symptom) in bugs {
        require(needed);
        let placed = read(format!("{BUGS}/{name}.toml"));
        let end = ["[[fault]]", "[[operator]]"].iter().filter_map(|table| placed.find(table)).min();
        let folder = project(&[&placed[..end.expect("the example has faults or orders")]]);
        let program = format!("{name}.{extension}");
        std::fs::copy(Path::new(BUGS).join(&program), folder.path().join(&program)).expect("a copy");
        let is_found = (1..=50).any(|seed| {
            let seed = seed.to_string();
            let run = report(&folder, &["s.toml", "--random-faults", "--no-replay-check", "--seed", &seed]);
            run["failures"].to_string().contains(symptom)
        });
        assert!(is_found, "{name}");
    }
}

#[test]
#[ignore = "needs ptrace and redis-cli"]
fn a_client_that_ignores_redirections_has_an_outage_that_never_ends() {
    require("redis-cli --version");
    for (option, outages) in [("", 1), ("-c", 0)] {
        let writer = format!("while true; do redis-cli {option} -h a1 set b 1; sleep 1; done");
        let folder = project(&[
            "cluster = { primaries = 3, replicas = 1 }",
            &format!("program = [{{ background = true, run = '{writer}' }}]"),
            "operator = [{ at = '1s', do = 'failover', node = 'b1' }]",
            "faults.duration = '10s'",
        ]);
        assert_eq!(report(folder, &["s.toml"])["measures"]["unended-outages"], outages, "{option}");
    }
}

#[test]
#[ignore = "needs ptrace and redis-cli"]
fn work_that_waits_for_an_orphaned_lock_has_stopped_only_if_the_lock_has_no_lease() {
    require("redis-cli --version");
    for (lease, loops) in [("ex 600", 0), ("", 1)] {
        // The server is down when the lock should be released for the tenth time.
        let worker = format!(
            "while true; do if redis-cli -h a set lock me nx {lease} | grep -q OK; then \
             sleep 0.5; redis-cli -h a set work 1; sleep 0.5; redis-cli -h a del lock; fi; sleep 1; done"
        );
        let folder = project(&[
            "node = [{ name = 'a', config = { appendonly = 'yes' } }]",
            &format!("program = [{{ background = true, run = '{worker}' }}]"),
            "fault = [{ at = '18750ms', for = '700ms', fault = 'crash', node = 'a' }]",
            "faults = { duration = '22s', jitter = '0s' }",
        ]);
        let run = report(folder, &["s.toml", "--no-replay-check"]);
        assert_eq!(run["measures"]["stopped-loops"], loops, "{run}");
    }
}

#[test]
fn a_hunt_names_what_the_simulated_clients_of_any_workload_have_suffered() {
    for (work, measures) in [
        ("kind = 'appends'", &["lost-writes"][..]),
        ("kind = 'registers', reads = 0.5", &["stale-reads", "non-linearizable-keys"]),
        ("kind = 'rate-limits', limit = 5, lease = '1s'", &["rate-limit-violations"]),
    ] {
        let folder = project(&[&crate::verdicts::split_brain(work)]);
        let output =
            squall(&folder, &["hunt", "s.toml", "--seeds", "1..2", "--out", "out", "--junit", "hunt.xml"]);
        let said = text(&output);
        assert_eq!(output.status.code(), Some(0), "{said}");
        let summary: Value = serde_json::from_str(&read(folder.path().join("out/hunt.json"))).expect("JSON");
        let anomalies = summary["anomalies"].as_array().expect("a list");
        for measure in measures {
            assert!(said.contains(&format!("2 with {measure}")), "{said}");
            assert!(anomalies.iter().any(|it| it["measure"] == *measure && it["count"] == 2), "{summary}");
            assert!(read(folder.path().join("hunt.xml")).contains(&format!("seen: {measure}")));
        }
    }
}

#[test]
#[ignore = "needs ptrace and redis-cli"]
fn healthy_nodes_converge_beside_a_service_that_keeps_writing() {
    let service =
        "program = [{ background = true, run = 'redis-cli -h a -r -1 -i 0.03 incr n > /dev/null' }]";
    let far_replica = "zone = [{ name = 'east', machines = ['a'] }, { name = 'west', machines = ['b'] }]\n\
        route = [{ between = ['east', 'west'], link = { latency = '40ms' } }]";
    let sites = "site = [{ name = 'fra', nodes = ['a'], latency = '40ms' }, { name = 'nyc', nodes = ['x'] }]";
    require("redis-cli --version");
    for setup in [&[PAIR, far_replica][..], &[sites]] {
        let folder = project(&[setup, &[service, "faults.duration = '2s'"]].concat());
        let run = report(folder, &["s.toml", "--no-replay-check"]);
        assert_eq!((&run["failures"], &run["harms"]), (&json!([]), &json!([])), "{setup:?}");
        assert!(run["measures"]["acknowledged-writes"].as_u64() > Some(30), "{run}");
    }
}
