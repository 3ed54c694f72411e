//! The time until a cluster replaces a failed primary, and the number of needless failovers: with quick
//! failover, and without.

use std::borrow::Cow;

use squall_runner::rules::SquallRules;
use squall_scenario_format::file::Scenario;

use crate::study::{Experiment, Point, Sweep};

/// The parameters of the base scenario.
#[derive(Clone, Copy)]
struct ElectionParameters {
    quick: bool,
    timeout_ms: u64,
    primaries: u16,
    replicas: u16,
    fault: PrimaryFault,
}

#[derive(Clone, Copy)]
enum PrimaryFault {
    /// The machine loses power: no answer at all.
    PowerLoss,
    /// The process ends, and its machine refuses connections.
    Crash,
    /// No failure: a partition separates the first primary and half of its clients from the rest.
    Partition,
    /// No failure: the first primary is paused now and then, for this share of the node timeout.
    Stalls { percent: u64 },
}

const ELECTING: ElectionParameters = ElectionParameters {
    quick: true,
    timeout_ms: 5_000,
    primaries: 3,
    replicas: 1,
    fault: PrimaryFault::PowerLoss,
};

impl ElectionParameters {
    fn scenario(self) -> Scenario {
        let ElectionParameters { quick, timeout_ms, primaries, replicas, fault } = self;
        let quick = if quick { "yes" } else { "no" };
        // A failure begins at 3 s and lasts three node timeouts and 2 s, which is ample for an election. The clients go
        // on for another timeout and a second, while the old primary returns.
        let lasting = 6_000 + 4 * timeout_ms;
        let fault = match fault {
            PrimaryFault::PowerLoss => {
                format!(
                    "at = \"3s\"\nfor = \"{}ms\"\nfault = \"power-loss\"\nnode = \"a1\"\n",
                    3 * timeout_ms + 2_000
                )
            }
            PrimaryFault::Crash => {
                format!(
                    "at = \"3s\"\nfor = \"{}ms\"\nfault = \"crash\"\nnode = \"a1\"\n",
                    3 * timeout_ms + 2_000
                )
            }
            PrimaryFault::Partition => {
                format!(
                    "at = \"3s\"\nfor = \"{}ms\"\nfault = \"partition\"\nleft = [\"a1\", \"w1\", \"w2\"]\n\
                     right = [\"*\"]\n",
                    3 * timeout_ms + 2_000
                )
            }
            PrimaryFault::Stalls { percent } => format!(
                "at = \"3s\"\nfault = \"cpu-stall\"\nnode = \"a1\"\nwork = \"{}ms\"\nstall = \"{}ms\"\n",
                timeout_ms / 2,
                timeout_ms * percent / 100
            ),
        };
        let text = format!(
            "title = \"election\"\n[cluster]\nprimaries = {primaries}\nreplicas = {replicas}\n\
             [server]\nsave = ''\nrepl-diskless-sync-delay = 0\ncluster-node-timeout = {timeout_ms}\n\
             cluster-quick-failover = \"{quick}\"\n\
             [links]\nlatency = {{ median = \"300us\", sigma = 0.4 }}\n\
             [[clients]]\nname = \"w\"\ncount = 4\nwork = {{ kind = \"appends\", rate = 10, slots = [0, 1000], \
             timeout = \"300ms\" }}\n\
             [[fault]]\n{fault}[faults]\nduration = \"{lasting}ms\"\n[recovery]\nwithin = \"120s\"\n"
        );
        Scenario::read("study", &text, &SquallRules).unwrap_or_else(|error| panic!("{error}\n{text}"))
    }
}

/// Both timings for each value.
fn both(values: &[u64], x: fn(u64) -> f64, change: fn(u64) -> ElectionParameters) -> Vec<Point> {
    let series = [("quick failover", true), ("default", false)];
    let point = |series, quick, value| {
        let scenario = ElectionParameters { quick, ..change(value) }.scenario();
        Point {
            series: Cow::Borrowed(series),
            x: x(value),
            experiment: Experiment::Scenario(Box::new(scenario)),
        }
    };
    series
        .into_iter()
        .flat_map(|(name, quick)| values.iter().map(move |value| point(name, quick, *value)))
        .collect()
}

/// The writes that a cluster loses, as a function of the node timeout.
pub(super) fn loss_sweep() -> Sweep {
    let faults = [
        ("partition", PrimaryFault::Partition),
        ("crash", PrimaryFault::Crash),
        ("loss of power", PrimaryFault::PowerLoss),
    ];
    let point = |series, fault, timeout_ms: u64| {
        let scenario = ElectionParameters { timeout_ms, fault, ..ELECTING }.scenario();
        Point {
            series: Cow::Borrowed(series),
            x: timeout_ms as f64 / 1e3,
            experiment: Experiment::Scenario(Box::new(scenario)),
        }
    };
    let values = [1_000, 2_000, 5_000, 15_000];
    let points = faults
        .into_iter()
        .flat_map(|(series, fault)| values.into_iter().map(move |value| point(series, fault, value)));
    Sweep {
        name: "node-timeout".into(),
        axis: "cluster-node-timeout (s), of a cluster that replaces the primary by itself".into(),
        is_logarithmic: true,
        categories: Vec::new(),
        points: points.collect(),
    }
}

pub(super) fn sweeps() -> Vec<Sweep> {
    let seconds = |ms| ms as f64 / 1e3;
    vec![
        Sweep {
            name: "node-timeout".into(),
            axis: "cluster-node-timeout (s), the primary loses power".into(),
            is_logarithmic: true,
            categories: Vec::new(),
            points: both(&[1_000, 2_000, 5_000, 15_000], seconds, |timeout_ms| ElectionParameters {
                timeout_ms,
                ..ELECTING
            }),
        },
        Sweep {
            name: "node-timeout-of-a-crash".into(),
            axis: "cluster-node-timeout (s), the primary's process ends".into(),
            is_logarithmic: true,
            categories: Vec::new(),
            points: both(&[1_000, 2_000, 5_000, 15_000], seconds, |timeout_ms| ElectionParameters {
                timeout_ms,
                fault: PrimaryFault::Crash,
                ..ELECTING
            }),
        },
        Sweep {
            name: "replicas".into(),
            axis: "replicas of each primary".into(),
            is_logarithmic: false,
            categories: Vec::new(),
            points: both(
                &[1, 2, 3],
                |count| count as f64,
                |count| ElectionParameters { replicas: count as u16, ..ELECTING },
            ),
        },
        Sweep {
            name: "stalls".into(),
            axis: "the primary lives, and stands still for (% of cluster-node-timeout)".into(),
            is_logarithmic: false,
            categories: Vec::new(),
            points: both(
                &[50, 80, 95, 110, 130],
                |percent| percent as f64,
                |percent| ElectionParameters {
                    timeout_ms: 2_000,
                    fault: PrimaryFault::Stalls { percent },
                    ..ELECTING
                },
            ),
        },
    ]
}
