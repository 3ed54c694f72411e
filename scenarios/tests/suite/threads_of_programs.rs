//! A thread that a failover leaves behind is found, although the other threads of its program are served.
#![cfg(all(target_os = "linux", target_arch = "x86_64"))]

use serde_json::Value;

use crate::guests::{project, report, require};

const HEARTBEAT: &str = "2 endpoint SET heartbeat 1";
const PRIMARY_VANISHES: &str = "[[fault]]\nat = '2s'\nfault = 'power-loss'\nnode = 'a'\n\
                                [[operator]]\nat = '3s'\ndo = 'promote'\nnode = 'b'\n\
                                [faults]\npermanent = true\nduration = '10s'\n[recovery]\nwithout = ['a']\n";
const ROLES_ARE_SWAPPED: &str = "[[operator]]\nat = '2s'\ndo = 'promote'\nnode = 'b'\n\
                                 [[operator]]\nat = '2s'\ndo = 'replicate'\nnode = 'a'\nof = 'b'\n\
                                 [faults]\nduration = '10s'\n";

/// A run of a service with these threads.
fn run(course: &str, threads: [&str; 2]) -> Value {
    let program = concat!("python3 -S ", env!("CARGO_MANIFEST_DIR"), "/tests/guests/loops.py");
    let [one, other] = threads;
    let folder = project(&format!(
        "[[node]]\nname = 'b'\nreplica_of = 'a'\n[endpoint]\n{course}\
         [[program]]\nname = 'p'\nbackground = true\nrun = '{program} \"{one}\" \"{other}\"'"
    ));
    report(folder, &["scenario.toml", "--no-replay-check"])
}

#[test]
#[ignore = "slow, and needs ptrace and Python"]
fn a_thread_that_is_never_served_again_fails_beside_a_healthy_one() {
    require("python3 -V");
    for (course, threads, measure) in [
        (PRIMARY_VANISHES, [HEARTBEAT, "never endpoint SET order 1"], "unended-outages"),
        (PRIMARY_VANISHES, [HEARTBEAT, "2 a SET order 1"], "stopped-loops"),
        (ROLES_ARE_SWAPPED, [HEARTBEAT, "2 a SET order 1"], "unended-outages"),
        (
            PRIMARY_VANISHES,
            ["2 endpoint PUBLISH news x", "never endpoint SUBSCRIBE news"],
            "silent-consumers",
        ),
    ] {
        let run = run(course, threads);
        assert!(
            run["passed"] == false && run["measures"][measure] == 1,
            "{threads:?}: {:#}",
            run["failures"]
        );
    }
}

#[test]
#[ignore = "slow, and needs ptrace and Python"]
fn a_thread_with_a_long_timeout_gets_the_time_to_recover() {
    require("python3 -V");
    for (course, threads) in [
        (PRIMARY_VANISHES, [HEARTBEAT, "30 endpoint SET order 1"]),
        (ROLES_ARE_SWAPPED, [HEARTBEAT, "never endpoint SET order 1"]),
        (PRIMARY_VANISHES, ["2 endpoint PUBLISH news x", "20 endpoint SUBSCRIBE news"]),
    ] {
        let run = run(course, threads);
        assert_eq!(run["passed"], true, "{threads:?}: {:#}", run["failures"]);
    }
}
