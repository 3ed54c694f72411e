//! Work takes simulated time, and a busy node is not taken for a dead one.

use std::io::Write;

use squall_scenarios::catalog::load;
use squall_scenarios::{RunOptions, play};

use crate::told::plays;

stories! {
    group_busy_primary: "group-busy-primary",
    group_busy_for_too_long: "group-busy-for-too-long",
    group_busy_primary_is_cut_off: "group-busy-primary-is-cut-off",
    cluster_busy_primary: "cluster-busy-primary",
}

/// Plays the text of a scenario, and returns whether it has passed, with its summary.
fn outcome(text: &str) -> (bool, String) {
    let mut file = tempfile::Builder::new().suffix(".toml").tempfile().expect("a file");
    file.write_all(text.as_bytes()).expect("written");
    let found = load(&file.path().to_string_lossy()).unwrap_or_else(|error| panic!("{error}"));
    let report = play("cpu-time", &found.scenario, RunOptions::default())
        .unwrap_or_else(|failure| panic!("{failure}"));
    (report.passed(), report.to_string())
}

fn assert_passes(text: &str) {
    let (has_passed, summary) = outcome(text);
    assert!(has_passed, "{summary}");
}

#[test]
fn a_slow_command_deposes_a_primary_without_the_watchdog() {
    let text = include_str!("../../files/group-busy-primary.toml");
    let (has_passed, summary) = outcome(&text.replace("[server]", "[server]\ngroup-busy-timeout = 0"));
    assert!(!has_passed && summary.contains("promotions"), "{summary}");
}

#[test]
fn a_reply_leaves_at_the_end_of_its_own_turn() {
    let text = r#"
        title = "Each write takes 100 ms"
        change_cost = "100ms"
        server = { io-threads = 1 }
        node = [{ name = "a" }]
        clients = [{ work = { kind = "registers", rate = 2 } }]
        expect = [{ measure = "latency-p50-before", at_least = "100ms", at_most = "102ms" }]
    "#;
    assert_passes(text);
    assert_passes(&text.replace("io-threads = 1", "io-threads = 3"));
}

#[test]
fn the_end_of_a_connection_does_not_overtake_its_replies() {
    assert_passes(
        r#"
        title = "The server answers and closes in one turn"
        cpu_speed = 0.01
        node = [{ name = "a" }]
        clients = [{ work = { kind = "appends", half_close = true } }]
        faults = { duration = "1s" }
        expect = [{ measure = "unknown-operations", at_most = 0 }]
        "#,
    );
}

#[test]
fn a_crash_during_a_turn_loses_its_reply() {
    assert_passes(
        r#"
        title = "A server without files crashes during its first write"
        change_cost = "1s"
        node = [{ name = "a" }]
        clients = [{ work = { kind = "appends", timeout = "5s" } }]
        fault = [{ at = "500ms", for = "100ms", fault = "crash", node = "a" }]
        expect = [{ measure = "lost-writes", at_most = 0 }, { measure = "unknown-operations", at_least = 1 }]
        "#,
    );
}

#[test]
fn a_slow_replica_lags_by_the_time_in_which_it_applies_a_write() {
    assert_passes(
        r#"
        title = "Only the replica is slow"
        cpu_speed = 1.0
        node = [{ name = "a" }, { name = "b", replica_of = "a", cpu_speed = 0.001 }]
        operator = [
            { at = "1s", do = "send", node = "a", words = ["SETRANGE", "bits", "2000000", "x"] },
            { at = "2s", do = "send", node = "a", words = ["BITOP", "OR", "copy", "bits", "bits"] },
        ]
        expect = [{ measure = "peak-lag", at_least = "300ms", at_most = "3s" }]
        "#,
    );
}
