//! Tests of `squall real`: its summary equals that of the simulator, unsupported faults are reported, and neither
//! processes nor files remain, even if the run is interrupted.

#![allow(
    clippy::disallowed_methods,
    reason = "real processes are looked at through real files, in real time"
)]

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use crate::determinism::server_binary;

/// The primary is cut off, and its replica crashes. Clients write during both.
const SHORT: &str = r#"
title = "A replica is cut off from its primary, then killed"

[server]
repl-diskless-sync-delay = 0
repl-timeout = 5

[[node]]
name = "a"

[[node]]
name = "b"
replica_of = "a"

[links]
latency = { min = "1ms", max = "3ms" }

[[clients]]
name = "w"
count = 3
work = { kind = "appends", rate = 50, write_to = ["a"], timeout = "500ms" }

[[clients]]
name = "r"
count = 2
work = { kind = "registers", rate = 50, keys = 4, reads = 0.5, write_to = ["a"], read_from = ["b"], timeout = "300ms" }

[[fault]]
at = "500ms"
for = "1300ms"
fault = "partition"
left = ["a"]
right = ["b"]

[[fault]]
at = "2s"
for = "300ms"
fault = "crash"
node = "b"

[[fault]]
at = "3s"
fault = "reset"
from = ["b"]
to = ["a"]

[faults]
duration = "4s"

[recovery]
within = "20s"

[observe]
every = "50ms"

[[expect]]
measure = "acknowledged-writes"
at_least = 200

[[expect]]
measure = "lost-writes"
at_most = 0

[[expect]]
measure = "stale-reads"
at_least = 1

[[expect]]
measure = "restarts"
at_least = 1

[[expect]]
measure = "refused-operations"
at_least = 1

[[expect]]
measure = "peak-lag"
at_least = "500ms"
at_most = "15s"
"#;

/// The first primary of a cluster fails, and slots of the second one move to the third.
const OF_A_CLUSTER: &str = r#"
title = "A replica takes its primary's place while slots move"

[cluster]
primaries = 3
replicas = 1

[server]
cluster-node-timeout = 1000
repl-diskless-sync-delay = 0

[links]
latency = { min = "200us", max = "600us" }

[[clients]]
name = "w"
count = 4
work = { kind = "appends", rate = 20, timeout = "500ms" }

[[fault]]
at = "200ms"
for = "4s"
fault = "crash"
node = "primary of shard 1"

[[operator]]
at = "100ms"
do = "reshard"
from = "primary of shard 2"
to = "primary of shard 3"
slots = [5461, 5463]

[faults]
duration = "5s"

[recovery]
within = "30s"

[[expect]]
measure = "promotions"
at_least = 1

[[expect]]
measure = "moved-slots"
at_least = 3

[[expect]]
measure = "restarts"
at_least = 1
"#;

/// A directory for the scenario and the files of a run.
struct Place(tempfile::TempDir);

impl Place {
    fn with(scenario: &str) -> Place {
        let directory = tempfile::tempdir().expect("a directory");
        std::fs::write(directory.path().join("short.toml"), scenario).expect("the scenario can be written");
        std::fs::create_dir(directory.path().join("tmp")).expect("a directory for what is temporary");
        Place(directory)
    }

    fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_squall"));
        command.current_dir(self.0.path()).env("TMPDIR", self.0.path().join("tmp"));
        command.args(["real", "./short.toml"]).args(arguments).stdin(Stdio::null());
        command
    }

    fn run(&self, arguments: &[&str]) -> Output {
        self.command(arguments).output().expect("squall can be run")
    }

    fn left_behind(&self) -> Vec<PathBuf> {
        let entries = std::fs::read_dir(self.0.path().join("tmp")).expect("the directory is there");
        entries.flatten().map(|entry| entry.path()).collect()
    }
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

fn plays_it(server: &str) {
    let place = Place::with(SHORT);
    let run = place.run(&["--server", server, "--json", "--report", "page.html"]);
    assert_eq!(run.status.code(), Some(0), "{}{}", text(&run.stdout), text(&run.stderr));
    let report: Value = serde_json::from_slice(&run.stdout).expect("it is JSON");
    let measures = report["measures"].as_object().expect("measures by name");
    assert!(squall_scenarios::MEASURES.iter().all(|measure| measures.contains_key(measure.name)));
    assert!(report["lag"]["nodes"]["b"].as_array().is_some_and(|points| points.len() > 20), "{report}");
    assert!(
        measures["peak-lag"].is_null() && measures["peak-lag-bytes"].is_null(),
        "a bound is no measurement"
    );
    assert!(report["lag"]["peak_at_least"].as_f64() < report["lag"]["peak_at_most"].as_f64(), "{report}");
    let page = text(&std::fs::read(place.0.path().join("page.html")).expect("a page"));
    assert!(page.contains("killed") && page.contains("squall real"), "the page tells what happened");
    assert_eq!(place.left_behind(), Vec::<PathBuf>::new());
}

#[test]
fn squall_server_gives_the_same_summary_as_the_simulator() {
    plays_it(server_binary().to_str().expect("a path of letters"));
}

#[test]
#[ignore = "needs redis-server"]
fn redis_server_runs_the_same_scenario() {
    Command::new("redis-server").arg("--version").output().expect("redis-server is installed");
    plays_it("redis-server");
}

#[test]
fn clusters_of_real_servers_elect_and_move_slots() {
    let place = Place::with(OF_A_CLUSTER);
    let own = server_binary();
    let mut servers = vec![own.to_str().expect("a path of letters")];
    if Command::new("redis-server").arg("--version").output().is_ok() {
        servers.push("redis-server");
    }
    for server in servers {
        let run = place.run(&["--server", server]);
        assert_eq!(run.status.code(), Some(0), "{server}: {}{}", text(&run.stdout), text(&run.stderr));
        assert_eq!(place.left_behind(), Vec::<PathBuf>::new());
    }
}

#[test]
#[ignore = "needs redis-server"]
fn clients_follow_real_sentinels_and_pipeline_wait() {
    let place = Place::with(
        "node = [{ name = 'a' }, { name = 'b', replica_of = 'a' }, { name = 'c', replica_of = 'a' }]
         server.repl-diskless-sync-delay = 0
         sentinel = [{ config.down-after-milliseconds = 1000 }]
         fault = [{ at = '1s', for = '5s', fault = 'crash', node = 'a' }]
         faults.duration = '6s'
         expect = [{ measure = 'promotions', at_least = 1 }, { measure = 'acknowledged-writes', at_least = 10 }]
         [[clients]]
         [clients.work]
         kind = 'counters'
         reads = 0.5
         arrivals = 'random'
         in_flight = 10
         sentinel = true
         replica_reads = true
         wait = { replicas = 1, within = '500ms', pipelined = true }",
    );
    let run = place.run(&["--server", "redis-server"]);
    assert_eq!(run.status.code(), Some(0), "{}{}", text(&run.stdout), text(&run.stderr));
}

#[test]
fn unsupported_faults_are_reported_before_anything_starts() {
    let impossible = SHORT.replace("fault = \"crash\"", "fault = \"power-loss\"").replace(
        "[faults]",
        "[[fault]]\nat = \"1s\"\nfault = \"clock-jump\"\nnode = \"a\"\nby_ms = 5000\n[faults]",
    );
    let place = Place::with(&impossible);
    let run = place.run(&["--server", env!("CARGO_BIN_EXE_squall")]);
    assert_eq!(run.status.code(), Some(2));
    let told = text(&run.stderr);
    for part in
        ["nothing was started", "at 2s: b loses power", "empty_disk = true", "jumps by 5000 ms", "squall run"]
    {
        assert!(told.contains(part), "{part}: {told}");
    }
    let nowhere = place.run(&["--server", "./no-such-server"]);
    assert_eq!(nowhere.status.code(), Some(2), "{}", text(&nowhere.stderr));
}

/// The process IDs of the children of `parent`.
fn children_of(parent: &Child) -> Vec<u32> {
    let tasks = std::fs::read_dir(format!("/proc/{}/task", parent.id())).into_iter().flatten().flatten();
    let lists = tasks.filter_map(|task| std::fs::read(task.path().join("children")).ok());
    lists
        .flat_map(|list| text(&list).split_whitespace().filter_map(|id| id.parse().ok()).collect::<Vec<_>>())
        .collect()
}

/// Polls until the condition is true; panics after a generous timeout.
fn await_that(what: &str, mut is_so: impl FnMut() -> bool) {
    let begun = Instant::now();
    while !is_so() {
        assert!(begun.elapsed() < Duration::from_secs(30), "never seen: {what}");
        std::thread::park_timeout(Duration::from_millis(5));
    }
}

#[test]
fn an_interrupted_run_leaves_no_process_and_no_file() {
    let server = server_binary();
    // The run must not end by itself before the signal arrives.
    let long = SHORT.replace("duration = \"4s\"", "duration = \"60s\"");
    assert_ne!(long, SHORT);
    let place = Place::with(&long);
    let mut run = place
        .command(&["--server", server.to_str().expect("a path of letters")])
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .expect("squall can be run");
    let mut servers = Vec::new();
    await_that("two servers", || {
        servers = children_of(&run);
        servers.len() == 2
    });
    kill_process(Pid::from_child(&run), Signal::INT).expect("it runs");
    assert_eq!(run.wait().expect("it ends").code(), Some(130));
    let gone = |id: &u32| !Path::new(&format!("/proc/{id}")).exists();
    assert!(servers.iter().all(gone), "{servers:?} are still there");
    assert_eq!(place.left_behind(), Vec::<PathBuf>::new());
}

/// The node is paused for half a second under a program, which talks to it with the shell's own means.
const FOR_A_PROGRAM: &str = r#"
[[node]]
name = "a"
[[fault]]
at = "500ms"
for = "500ms"
fault = "pause"
node = "a"
[faults]
duration = "20s"
"#;

/// A PING before the fault, and one during it, which waits until the node goes on.
const PINGS: &str = r#"bash -c 'exec 3<>/dev/tcp/$REDIS_HOST/$REDIS_PORT
    for pause in 0 0.7; do sleep $pause; printf "*1\r\n\$4\r\nPING\r\n" >&3; read -t 10 reply <&3; done
    [[ $reply == +PONG* && -n $REDIS_SENTINELS && $SQUALL_NODE_A == $REDIS_NODES ]]'"#;

#[test]
fn a_program_of_the_users_is_part_of_the_result() {
    let place = Place::with(FOR_A_PROGRAM);
    let own = server_binary();
    let server = ["--server", own.to_str().expect("a path of letters"), "--json"];
    let run = place.run(&[&server[..], &["--exec", PINGS, "--report", "page.html"]].concat());
    let report: Value = serde_json::from_slice(&run.stdout).expect("it is JSON");
    assert_eq!(run.status.code(), Some(0), "{report}{}", text(&run.stderr));
    assert_eq!(
        (&report["programs"][0]["commands"], &report["programs"][0]["unanswered"]),
        (&2.into(), &0.into())
    );
    // Without clients of the scenario's own, the run ends with the program, not after twenty seconds.
    assert!(report["seconds"].as_f64() < Some(15.0), "{report}");
    let page = text(&std::fs::read(place.0.path().join("page.html")).expect("a page"));
    assert!(page.contains("program 1") && page.contains("PING"), "its commands are on the page");

    let run = place.run(&[&server[..], &["--exec", "exit 3", "--junit", "results.xml"]].concat());
    assert_eq!(run.status.code(), Some(1), "{}", text(&run.stderr));
    let results = text(&std::fs::read(place.0.path().join("results.xml")).expect("results"));
    assert!(results.contains("the program `exit 3` ended with status 3"), "{results}");
    assert_eq!(place.left_behind(), Vec::<PathBuf>::new());
}

#[test]
fn faults_wait_for_a_slow_program_and_one_that_misses_them_fails() {
    let place = Place::with(FOR_A_PROGRAM);
    let own = server_binary();
    let run = |program: &str| {
        let run = place.run(&["--server", own.to_str().expect("a path of letters"), "--exec", program]);
        (run.status.code(), text(&run.stdout))
    };
    // Counted from its start, the fault would be over before its first command.
    let (status, told) = run(&format!("sleep 1.5; {}", PINGS.replace("0 0.7", "0 0.7 0.5")));
    assert_eq!(status, Some(0), "{told}");
    let (status, told) = run("true");
    let first_line = told.lines().next().unwrap_or_default();
    assert!(
        first_line.ends_with("FAILED: the program `true` sent nothing before the first fault ended"),
        "{told}"
    );
    assert_eq!(status, Some(1));
    let place = Place::with(&FOR_A_PROGRAM.replace("at = \"500ms\"", "at = \"19s\""));
    let told =
        text(&place.run(&["--server", own.to_str().expect("a path of letters"), "--exec", PINGS]).stdout);
    assert!(told.contains("ended before the first fault began"), "{told}");
}

#[test]
fn a_run_that_tests_nothing_has_another_status_than_one_that_fails() {
    let idle = "strict = true\nnode = [{ name = 'a' }]\nfaults.duration = '100ms'\n";
    let server = server_binary().to_str().expect("the path is text");
    for (more, status) in [("", 7), ("expect = [{ measure = 'restarts', at_least = 1 }]", 1)] {
        let run = Place::with(&format!("{idle}{more}")).run(&["--server", server]);
        assert_eq!(run.status.code(), Some(status), "{}{}", text(&run.stdout), text(&run.stderr));
    }
}
