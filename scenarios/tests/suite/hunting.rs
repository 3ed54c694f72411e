//! Tests of `squall hunt` as a user: equal seeds give equal results, several computers can share a range, and a hunt
//! that is interrupted with ^C keeps its results.

use std::process::{Command, Output, Stdio};
use std::time::Duration;

use serde_json::Value;

fn hunt(arguments: &[&str]) -> Output {
    let squall = Command::new(env!("CARGO_BIN_EXE_squall")).arg("hunt").args(arguments).output();
    squall.expect("squall can be run")
}

fn result_of(arguments: &[&str]) -> Value {
    let output = hunt(arguments);
    serde_json::from_slice(&output.stdout).unwrap_or_else(|error| {
        panic!("{error}: {}", String::from_utf8_lossy(&output.stderr));
    })
}

#[test]
#[ignore = "slow"]
fn a_hunt_gives_the_same_result_with_any_number_of_threads() {
    let alone = result_of(&["swarm", "--seeds", "1..8", "--json"]);
    assert_eq!(alone, result_of(&["swarm", "--seeds", "1..8", "--jobs", "3", "--json"]));
    assert_eq!((&alone["seeds"], &alone["failed"]), (&8.into(), &0.into()));
    assert_eq!(alone["probes"]["full-sync-served"]["seeds"], 8, "{alone}");
    let shard = |shard| result_of(&["swarm", "--seeds", "1..8", "--shard", shard, "--json"]);
    let (first, second) = (shard("0/2"), shard("1/2"));
    for number in ["seeds", "events", "operations"] {
        let sum = first[number].as_u64().zip(second[number].as_u64()).map(|(one, other)| one + other);
        assert_eq!(sum, alone[number].as_u64(), "{number}");
    }
}

#[test]
fn a_hunt_of_a_swarm_lists_the_probes_that_it_has_not_reached() {
    let told = String::from_utf8_lossy(&hunt(&["swarm", "--seeds", "1"]).stdout).into_owned();
    assert!(told.contains("reached  ") && told.contains("never    "), "{told}");
}

#[test]
fn a_hunt_counts_and_saves_failures() {
    let directory = tempfile::tempdir().expect("a directory");
    let at = |name: &str| directory.path().join(name).to_str().expect("a path of letters").to_owned();
    let shown = Command::new(env!("CARGO_BIN_EXE_squall")).args(["show", "chained-replicas"]).output();
    let text = String::from_utf8(shown.expect("squall can be run").stdout).expect("text");
    #[allow(clippy::disallowed_methods, reason = "a person writes this file")]
    std::fs::write(at("strict.toml"), text.replace("at_least = \"5s\"", "at_least = \"900s\""))
        .expect("the file can be written");
    let output = hunt(&[&at("strict.toml"), "--seeds", "1..4", "--out", &at("out")]);
    assert_eq!(output.status.code(), Some(1));
    let told = String::from_utf8_lossy(&output.stdout).into_owned();
    assert!(told.contains("4 seeds; squall run") && !told.contains("never    "), "{told}");
    assert!(directory.path().join("out/strict-seed-1/report.html").exists());
    #[allow(clippy::disallowed_methods, reason = "a CI system reads what squall wrote")]
    let kept = std::fs::read(at("out/hunt.json")).expect("a result");
    let kept: Value = serde_json::from_slice(&kept).expect("JSON");
    assert_eq!(kept["findings"][0]["count"], 4);
}

#[test]
fn an_interrupted_hunt_leaves_its_results() {
    let directory = tempfile::tempdir().expect("a directory");
    let mut child = Command::new(env!("CARGO_BIN_EXE_squall"))
        .args(["hunt", "swarm", "--for", "10m", "--out"])
        .arg(directory.path())
        .stdout(Stdio::piped())
        .spawn()
        .expect("squall can be run");
    // Without its signal handler, SIGINT would kill the process.
    let ready = (0..6_000).any(|_| {
        std::thread::sleep(Duration::from_millis(10));
        catches_interrupts(child.id())
    });
    assert!(ready, "squall installed no handler of SIGINT within a minute");
    let killed = Command::new("kill").args(["-INT", &child.id().to_string()]).status();
    assert!(killed.expect("kill can be run").success());
    assert_eq!(child.wait().expect("squall ends").code(), Some(0));
    assert!(directory.path().join("hunt.json").exists());
}

#[allow(clippy::disallowed_methods, reason = "the kernel tells about a process in a file")]
fn catches_interrupts(process: u32) -> bool {
    let status = std::fs::read(format!("/proc/{process}/status")).unwrap_or_default();
    let status = String::from_utf8_lossy(&status).into_owned();
    let caught = status.lines().find_map(|line| line.strip_prefix("SigCgt:"));
    let bits = caught.and_then(|bits| u64::from_str_radix(bits.trim(), 16).ok()).unwrap_or(0);
    bits >> 1 & 1 == 1
}
