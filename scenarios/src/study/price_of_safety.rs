//! What it costs not to lose a write: the same clients and the same fault under five ways to keep data safe.

use squall_runner::measures::samples::SampleKind;
use squall_scenario_format::file::Scenario;

use crate::study::questions::{PrimaryFault, points, read, value_of};
use crate::study::{Study, StudyOutcome, Sweep};

pub(super) const PRICE_OF_SAFETY: Study = Study {
    name: "price-of-safety",
    title: "What does it cost not to lose a write?",
    method: "Three servers, 250 µs apart, and three clients that append 400 times a second each, as long as they are \
             answered. Five seconds in, the primary is cut off for five seconds with one of the clients (partition), is \
             killed (crash), or loses power. Without Sentinel and group, an operator promotes a replica after one second. \
             With WAIT 1, a client counts a write as acknowledged when one replica has it; min-replicas is \
             min-replicas-to-write 1 with min-replicas-max-lag 1; Sentinel replicates asynchronously, with \
             down-after-milliseconds 1000; the group has its defaults, so it alone syncs each write to disks. Latency and \
             throughput are those before the fault.",
    sweeps,
    samples: &[SampleKind::Latency],
    outcomes: &[
        StudyOutcome::new("lost-writes", "acknowledged writes lost", |run| value_of(run, "lost-writes")),
        StudyOutcome::new("latency-p50", "median latency of a write (ms)", |run| {
            Some(value_of(run, "latency-p50-before")? * 1e3)
        }),
        StudyOutcome::new("latency-p99", "99th percentile of latency (ms)", |run| {
            Some(value_of(run, "latency-p99-before")? * 1e3)
        }),
        StudyOutcome::new("throughput", "writes a second over one connection, one after the other", |run| {
            Some(1.0 / value_of(run, "latency-p50-before").filter(|seconds| *seconds > 0.0)?)
        }),
        StudyOutcome::new("outage", "longest outage of a client (s)", |run| value_of(run, "longest-outage")),
    ],
};

const WAYS: [&str; 5] = ["asynchronous", "WAIT 1", "min-replicas", "Sentinel", "group"];

fn sweeps() -> Vec<Sweep> {
    let of = |fault: PrimaryFault| {
        points(
            fault.name(),
            &[0, 1, 2, 3, 4],
            |way| way as f64,
            move |way| scenario(WAYS[way as usize], fault),
        )
    };
    vec![Sweep {
        name: "way".into(),
        axis: "how writes are kept".into(),
        is_logarithmic: false,
        categories: WAYS.map(str::to_owned).to_vec(),
        points: PrimaryFault::ALL.into_iter().flat_map(of).collect(),
    }]
}

fn scenario(way: &str, fault: PrimaryFault) -> Scenario {
    let (server, follows) = match way {
        "group" => ("group-members = \"p:6379 q:6379 r:6379\"", ""),
        "min-replicas" => ("min-replicas-to-write = 1\nmin-replicas-max-lag = 1", "replica_of = \"p\""),
        _ => ("", "replica_of = \"p\""),
    };
    let wait = if way == "WAIT 1" { ", wait = { replicas = 1, within = \"250ms\" }" } else { "" };
    let order = |at, what: &str| format!("[[operator]]\nat = \"{at}s\"\n{what}\n");
    let replaced = match way {
        "group" => String::new(),
        "Sentinel" => "[[sentinel]]\nconfig = { down-after-milliseconds = 1000 }\n".to_owned(),
        _ => [
            order(6, "do = \"promote\"\nnode = \"q\""),
            order(6, "do = \"replicate\"\nnode = \"r\"\nof = \"q\""),
            order(10, "do = \"replicate\"\nnode = \"p\"\nof = \"q\""),
        ]
        .concat(),
    };
    read(&format!(
        "title = \"price\"\n[server]\nsave = ''\nrepl-diskless-sync-delay = 0\n{server}\n[[node]]\nname = \"p\"\n\
         [[node]]\nname = \"q\"\n{follows}\n[[node]]\nname = \"r\"\n{follows}\n\
         [links]\nlatency = {{ median = \"250us\", sigma = 0.3 }}\n\
         [[clients]]\nname = \"c\"\ncount = 3\nwork = {{ kind = \"appends\", rate = 400.0, \
         write_to = [\"p\", \"q\", \"r\"], timeout = \"500ms\"{wait} }}\n\
         [[fault]]\nat = \"5s\"\nfor = \"5s\"\n{}{replaced}\
         [faults]\nduration = \"11s\"\n[recovery]\nwithin = \"60s\"\n",
        fault.fault(3),
    ))
}
