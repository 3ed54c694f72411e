//! The studies of servers under too much load. Each varies a built-in scenario, so that a reader can play any of its
//! points, or copy the file and put in other figures.

use squall_runner::measures::samples::SampleKind;
use squall_scenario_format::file::Scenario;

use crate::catalog::load;
use crate::study::own_file::set;
use crate::study::questions::{points, read, value_of};
use crate::study::{Study, StudyOutcome, Sweep};

pub(super) const LAG_UNDER_LOAD: Study = Study {
    name: "lag-under-load",
    title: "At which load does a replica fall behind?",
    method: "The scenario replica-falls-behind: for four seconds, a client sends writes of 1 kB at a fixed rate over one \
             connection, without waiting for replies. The primary has a cpu_speed of 0.004, so each write here stands \
             for 250 at a real server. The replica has the same speed, half of it, or a quarter. A queue grows in \
             front of the slowest node: at the replica it shows as lag, and at the primary as latency, which counts \
             from the time at which a write was due.",
    sweeps: load_sweeps,
    samples: &[SampleKind::Lag],
    outcomes: &[
        StudyOutcome::new("peak-lag", "peak lag (s)", |run| value_of(run, "peak-lag")),
        StudyOutcome::new("latency-p99", "99th percentile of latency (s)", |run| {
            value_of(run, "latency-p99-before")
        }),
    ],
};

pub(super) const SYNC_BUFFERS: Study = Study {
    name: "sync-buffers",
    title: "Which buffer ends a loop of full syncs?",
    method: "The scenario full-sync-loop: a replica that was down fetches 2 MB over a link of 500 kB a second, \
             while a client writes 200 kB a second for another 18 seconds. The primary has to keep these writes until \
             the snapshot has arrived. The curves vary the hard limit of client-output-buffer-limit for replicas. \
             Without repl-throttle-writes, which is Redis's behaviour, a replica that exceeds it starts over. With \
             it, the writers wait.",
    sweeps: buffer_sweeps,
    samples: &[],
    outcomes: &[
        StudyOutcome::new("full-syncs", "full syncs", |run| value_of(run, "full-resyncs")),
        StudyOutcome::new("recovery", "time until the replica is in sync (s)", |run| {
            value_of(run, "recovery")
        }),
        StudyOutcome::new("latency-p99", "99th percentile of latency (s)", |run| {
            value_of(run, "latency-p99-after")
        }),
    ],
};

pub(super) const RETRIES: Study = Study {
    name: "retries",
    title: "When does a storm of retries outlast its trigger?",
    method: "The scenario retry-storm: a client with up to 50 operations in flight and a timeout of 250 ms sends at a fixed \
             rate to a server that can carry about 50 operations a second. The server is paused for one second, and the \
             load goes on for 20 more. The client does not retry, retries five times at once, or does so with \
             a backoff of 1 to 8 seconds. The server counts as overloaded while it is saturated and serves at most \
             half of the operations in time. An overload of 20 seconds has ended only with the load.",
    sweeps: retry_sweeps,
    samples: &[],
    outcomes: &[
        StudyOutcome::new("overload", "overload after the pause (s)", |run| {
            value_of(run, "overload-after-trigger")
        }),
        StudyOutcome::new("given-up", "operations given up", |run| value_of(run, "unknown-operations")),
    ],
};

/// A built-in scenario without its expectations, and with these values at their places.
fn varied(name: &str, changes: &[(&str, &str)]) -> Scenario {
    let text = load(name).expect("the scenario is built in").text;
    let mut file: toml::Table = toml::from_str(&text).expect("a built-in scenario is valid");
    file.remove("expect");
    for (place, value) in changes {
        set(&mut file, place, value).expect("the scenario has this place");
    }
    read(&toml::to_string(&file).expect("a table can be written"))
}

fn load_sweeps() -> Vec<Sweep> {
    let replicas = [("an equal replica", "0.004"), ("half as fast", "0.002"), ("a quarter as fast", "0.001")];
    let curves = replicas.into_iter().flat_map(|(series, speed)| {
        points(series, &[200, 400, 800, 1_200, 1_600, 2_400], f64::from, |rate: u32| {
            varied(
                "replica-falls-behind",
                &[("node.b.cpu_speed", speed), ("clients.w.work.rate", &rate.to_string())],
            )
        })
    });
    vec![Sweep {
        name: "write-rate".into(),
        axis: "writes a second".into(),
        points: curves.collect(),
        ..Sweep::default()
    }]
}

fn buffer_sweeps() -> Vec<Sweep> {
    let policies = [("disconnect the replica", "no"), ("throttle the writers", "yes")];
    let curves = policies.into_iter().flat_map(|(series, throttles)| {
        points(series, &[128, 256, 512, 1_024, 2_048], f64::from, |kilobytes: u32| {
            let limit = format!("replica {kilobytes}kb 0 0");
            varied(
                "full-sync-loop",
                &[("server.repl-throttle-writes", throttles), ("server.client-output-buffer-limit", &limit)],
            )
        })
    });
    vec![Sweep {
        name: "buffer-limit".into(),
        axis: "limit of the replica's buffer (kB)".into(),
        is_logarithmic: true,
        points: curves.collect(),
        ..Sweep::default()
    }]
}

fn retry_sweeps() -> Vec<Sweep> {
    let policies = [
        ("no retries", ("clients.w.work.retries", "0")),
        ("retries at once", ("clients.w.work.retries", "5")),
        ("retries with backoff", ("clients.w.work.backoff", r#"{ first = "1s", max = "8s" }"#)),
    ];
    let curves = policies.into_iter().flat_map(|(series, policy)| {
        points(series, &[5, 10, 15, 20, 30, 40], f64::from, |rate: u32| {
            varied("retry-storm", &[policy, ("clients.w.work.rate", &rate.to_string())])
        })
    });
    vec![Sweep {
        name: "rate".into(),
        axis: "operations a second".into(),
        points: curves.collect(),
        ..Sweep::default()
    }]
}
