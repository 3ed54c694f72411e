//! The built-in studies: their base scenarios, parameters and outcomes.

use std::borrow::Cow;

use squall_runner::measures::samples::SampleKind;
use squall_runner::rules::SquallRules;
use squall_scenario_format::file::Scenario;

use crate::study::{
    Experiment, Outcome, Point, Study, StudyOutcome, Sweep, elections, gossip_cost, overload,
    price_of_safety, staleness,
};

pub const STUDIES: &[Study] = &[
    Study {
        name: "replication-lag",
        title: "How far behind is a replica?",
        method: "One primary and its replicas under steady writes of registers, without faults. The lag of a write \
                 runs from when the primary has executed it until a replica has applied it. \
                 Everything that a curve does not vary is as in the base scenario: 250 µs of \
                 latency one way, no limit of bandwidth, one replica, ten clients that write 100 bytes 20 times a \
                 second each.",
        sweeps: lag_sweeps,
        samples: &[SampleKind::Lag],
        outcomes: &[
            StudyOutcome::new("lag-mean", "mean lag (ms)", lag_mean),
            StudyOutcome::new("lag-p99", "99th percentile of lag (ms)", |report| {
                Some(value_of(report, "lag-p99")? * 1e3)
            }),
        ],
    },
    Study {
        name: "lost-write-window",
        title: "Which acknowledged writes does a failover lose?",
        method: "A primary with two replicas under appends of which each can be looked for at the end. Five seconds in, \
                 the primary is cut off with a third of its clients (partition), is killed (crash), or loses power; two \
                 seconds later a replica is promoted and the others follow it. A write is lost where its client was \
                 told that it had happened and nobody holds it at the end; the window is from the first such answer to \
                 the last. Six clients write 20 times a second each; for the latency of the link, 24 clients write 5 \
                 times a second, so that the same number of writes is sent at every latency. For appendfsync, the primary has no replica and comes back alone, from its append-only file. \
                 With WAIT, a client counts a write as acknowledged only when so many replicas have it. For the node \
                 timeout, it is the first primary of a cluster of three, which elects its replica by itself.",
        sweeps: loss_sweeps,
        samples: &[],
        outcomes: &[
            StudyOutcome::new("lost-writes", "acknowledged writes lost", |report| {
                value_of(report, "lost-writes")
            }),
            StudyOutcome::new("lost-window", "window (s)", |report| value_of(report, "lost-window")),
        ],
    },
    staleness::STALENESS,
    overload::LAG_UNDER_LOAD,
    overload::SYNC_BUFFERS,
    overload::RETRIES,
    Study {
        name: "failover-time",
        title: "How long are writes not served?",
        method: "The primary loses power five seconds in; an operator promotes a replica after the delay that is \
                 swept, or after one second where something else is. The time runs from the fault to the first write \
                 that the promoted node acknowledges, and from one served operation of the worst client to its next.",
        sweeps: failover_sweeps,
        samples: &[SampleKind::Outage],
        outcomes: &[FAILOVER, OUTAGE],
    },
    price_of_safety::PRICE_OF_SAFETY,
    gossip_cost::GOSSIP_COST,
    Study {
        name: "cluster-failover-time",
        title: "How soon does a cluster replace a primary, and how often one that lives?",
        method: "Three primaries with their replicas. The first primary dies three seconds in, or lives and stands still \
                 now and then; clients write to its slots all the time. Failover runs from the fault to the first \
                 write that the elected replica acknowledges; an election while the primary lives is a false alarm. \
                 With quick failover, a refused connection counts as a failure. By default only silence does.",
        sweeps: elections::sweeps,
        samples: &[],
        outcomes: &[
            FAILOVER,
            OUTAGE,
            StudyOutcome::new("elections", "elections", |report| value_of(report, "promotions")),
        ],
    },
];

const FAILOVER: StudyOutcome =
    StudyOutcome::new("failover", "failover (s)", |report| value_of(report, "failover"));

const OUTAGE: StudyOutcome = StudyOutcome::new("outage", "longest outage of a client (s)", |report| {
    value_of(report, "longest-outage")
});

/// The parameters of the base scenario for lag.
#[derive(Clone, Copy)]
struct SteadyParameters {
    replicas: usize,
    clients: u32,
    rate: f64,
    value_bytes: u64,
    latency_us: u64,
    bandwidth_kbit: u64,
}

const CALM: SteadyParameters = SteadyParameters {
    replicas: 1,
    clients: 10,
    rate: 20.0,
    value_bytes: 100,
    latency_us: 250,
    bandwidth_kbit: 0,
};

impl SteadyParameters {
    fn scenario(self) -> Scenario {
        let SteadyParameters { replicas, clients, rate, value_bytes, latency_us, bandwidth_kbit } = self;
        let bandwidth = match bandwidth_kbit {
            0 => String::new(),
            kbit => format!("bandwidth = \"{kbit}kbit\"\n"),
        };
        let names: Vec<String> = (1..=replicas).map(|number| format!("\"r{number}\"")).collect();
        let nodes: String =
            names.iter().map(|name| format!("[[node]]\nname = {name}\nreplica_of = \"p\"\n")).collect();
        read(&format!(
            "title = \"calm\"\n[server]\nsave = ''\nrepl-diskless-sync-delay = 0\n[[node]]\nname = \"p\"\n{nodes}\
             [links]\nlatency = {{ median = \"{latency_us}us\", sigma = 0.3 }}\n{bandwidth}\
             [[clients]]\nname = \"c\"\ncount = {clients}\nwork = {{ kind = \"registers\", rate = {rate:?}, keys = 50, \
             write_to = [\"p\"], value = \"{value_bytes}\" }}\n\
             [faults]\nduration = \"2s\"\n[recovery]\nwithin = \"60s\"\n"
        ))
    }
}

/// The fault of the primary.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum PrimaryFault {
    Partition,
    Crash,
    PowerLoss,
}

impl PrimaryFault {
    pub const ALL: [PrimaryFault; 3] =
        [PrimaryFault::Partition, PrimaryFault::Crash, PrimaryFault::PowerLoss];

    pub fn name(self) -> &'static str {
        match self {
            PrimaryFault::Partition => "partition",
            PrimaryFault::Crash => "crash",
            PrimaryFault::PowerLoss => "loss of power",
        }
    }

    /// The fault in a scenario file. A partition leaves a third of the clients with the primary.
    pub fn fault(self, clients: u32) -> String {
        match self {
            PrimaryFault::Partition => {
                let near: String = (1..=clients / 3).map(|number| format!(", \"c{number}\"")).collect();
                format!("fault = \"partition\"\nleft = [\"p\"{near}]\nright = [\"*\"]\n")
            }
            PrimaryFault::Crash => "fault = \"crash\"\nnode = \"p\"\n".to_owned(),
            PrimaryFault::PowerLoss => "fault = \"power-loss\"\nnode = \"p\"\n".to_owned(),
        }
    }
}

/// The parameters of the base scenario for failovers.
#[derive(Clone, Copy)]
struct FailoverParameters {
    fault: PrimaryFault,
    fault_ms: u64,
    promote_after_ms: u64,
    latency_us: u64,
    clients: u32,
    rate: f64,
    min_replicas: u64,
    max_lag_s: u64,
    timeout_ms: u64,
    /// Replicas that must confirm a write before it counts as acknowledged; 0 for none.
    wait: u64,
}

const FAILING: FailoverParameters = FailoverParameters {
    fault: PrimaryFault::Partition,
    fault_ms: 8_000,
    promote_after_ms: 2_000,
    latency_us: 250,
    clients: 6,
    rate: 20.0,
    min_replicas: 0,
    max_lag_s: 10,
    timeout_ms: 500,
    wait: 0,
};

impl FailoverParameters {
    fn scenario(self) -> Scenario {
        let FailoverParameters {
            fault,
            fault_ms,
            promote_after_ms,
            latency_us,
            clients,
            rate,
            min_replicas,
            max_lag_s,
            timeout_ms,
            wait,
        } = self;
        let fault = fault.fault(clients);
        let wait = match wait {
            0 => String::new(),
            replicas => format!(", wait = {{ replicas = {replicas}, within = \"{}ms\" }}", timeout_ms / 2),
        };
        let (promote, rejoin, seconds) =
            (5_000 + promote_after_ms, 5_000 + fault_ms, 6_000 + fault_ms.max(promote_after_ms));
        let order = |at, what: &str| format!("[[operator]]\nat = \"{at}ms\"\n{what}\n");
        read(&format!(
            "title = \"failover\"\n[server]\nsave = ''\nrepl-diskless-sync-delay = 0\nmin-replicas-to-write = {min_replicas}\n\
             min-replicas-max-lag = {max_lag_s}\n[[node]]\nname = \"p\"\n[[node]]\nname = \"q\"\nreplica_of = \"p\"\n\
             [[node]]\nname = \"r\"\nreplica_of = \"p\"\n[links]\nlatency = {{ median = \"{latency_us}us\", sigma = 0.3 }}\n\
             [[clients]]\nname = \"c\"\ncount = {clients}\nwork = {{ kind = \"appends\", rate = {rate:?}, write_to = [\"p\", \"q\", \"r\"], \
             timeout = \"{timeout_ms}ms\"{wait} }}\n[[fault]]\nat = \"5s\"\nfor = \"{fault_ms}ms\"\n{fault}{}{}{}\
             [faults]\nduration = \"{seconds}ms\"\n[recovery]\nwithin = \"60s\"\n",
            order(promote, "do = \"promote\"\nnode = \"q\""),
            order(promote, "do = \"replicate\"\nnode = \"r\"\nof = \"q\""),
            order(rejoin, "do = \"replicate\"\nnode = \"p\"\nof = \"q\""),
        ))
    }
}

pub(super) fn read(text: &str) -> Scenario {
    Scenario::read("study", text, &SquallRules).unwrap_or_else(|error| panic!("{error}\n{text}"))
}

pub(super) fn points<P: Copy>(
    series: &'static str,
    values: &[P],
    x: fn(P) -> f64,
    scenario: impl Fn(P) -> Scenario,
) -> Vec<Point> {
    let experiment = |value| Experiment::Scenario(Box::new(scenario(value)));
    values
        .iter()
        .map(|value| Point { series: Cow::Borrowed(series), x: x(*value), experiment: experiment(*value) })
        .collect()
}

fn whole(value: u64) -> f64 {
    value as f64
}

fn lag_sweeps() -> Vec<Sweep> {
    let latency = |latency_us| SteadyParameters { latency_us, ..CALM }.scenario();
    let rate = |rate| SteadyParameters { rate: rate / 10.0, ..CALM }.scenario();
    let value = |value_bytes| SteadyParameters { value_bytes, ..CALM }.scenario();
    let bandwidth =
        |bandwidth_kbit| SteadyParameters { bandwidth_kbit, value_bytes: 1_000, ..CALM }.scenario();
    let replicas = |replicas: u64| SteadyParameters { replicas: replicas as usize, ..CALM }.scenario();
    vec![
        Sweep {
            name: "link-latency".into(),
            axis: "latency of the link, one way (ms)".into(),
            is_logarithmic: true,
            categories: Vec::new(),
            points: points("", &[100, 300, 1_000, 3_000, 10_000, 30_000], |us| us as f64 / 1e3, latency),
        },
        Sweep {
            name: "write-rate".into(),
            axis: "writes a second".into(),
            is_logarithmic: true,
            categories: Vec::new(),
            points: points("", &[10.0, 30.0, 100.0, 300.0, 1_000.0], |rate| rate, rate),
        },
        Sweep {
            name: "value-size".into(),
            axis: "size of a value (bytes)".into(),
            is_logarithmic: true,
            categories: Vec::new(),
            points: points("", &[10, 100, 1_000, 10_000, 50_000], whole, value),
        },
        Sweep {
            name: "bandwidth".into(),
            axis: "bandwidth of the link (Mbit/s), with 1.7 Mbit/s of writes".into(),
            is_logarithmic: true,
            categories: Vec::new(),
            points: points(
                "",
                &[1_500, 2_000, 3_000, 5_000, 10_000, 30_000],
                |kbit| kbit as f64 / 1e3,
                bandwidth,
            ),
        },
        Sweep {
            name: "replicas".into(),
            axis: "replicas".into(),
            is_logarithmic: false,
            categories: Vec::new(),
            points: points("", &[1, 2, 4, 6], whole, replicas),
        },
    ]
}

fn loss_sweeps() -> Vec<Sweep> {
    let each = |change: fn(u64) -> FailoverParameters, values: &[u64], x: fn(u64) -> f64| {
        let of = |fault: PrimaryFault| {
            points(fault.name(), values, x, move |value| {
                FailoverParameters { fault, ..change(value) }.scenario()
            })
        };
        PrimaryFault::ALL.into_iter().flat_map(of).collect()
    };
    let guarded = |max_lag_s| FailoverParameters { min_replicas: 1, max_lag_s, ..FAILING }.scenario();
    let mut sweeps = vec![
        elections::loss_sweep(),
        Sweep {
            name: "fault-length".into(),
            axis: "the primary is away for (s)".into(),
            is_logarithmic: false,
            categories: Vec::new(),
            points: each(
                |fault_ms| FailoverParameters { fault_ms, ..FAILING },
                &[3_000, 5_000, 8_000, 12_000],
                |ms| ms as f64 / 1e3,
            ),
        },
        Sweep {
            name: "link-latency".into(),
            axis: "latency of the link, one way (ms)".into(),
            is_logarithmic: true,
            categories: Vec::new(),
            points: each(
                |latency_us| FailoverParameters { latency_us, clients: 24, rate: 5.0, ..FAILING },
                &[100, 1_000, 10_000, 50_000],
                |us| us as f64 / 1e3,
            ),
        },
        Sweep {
            name: "min-replicas-max-lag".into(),
            axis: "min-replicas-max-lag (s), with min-replicas-to-write 1, in a partition".into(),
            is_logarithmic: false,
            categories: Vec::new(),
            points: points("", &[1, 2, 3, 5, 8], whole, guarded),
        },
        Sweep {
            name: "min-replicas-to-write".into(),
            axis: "min-replicas-to-write, with min-replicas-max-lag 2".into(),
            is_logarithmic: false,
            categories: Vec::new(),
            points: each(
                |min_replicas| FailoverParameters { min_replicas, max_lag_s: 2, ..FAILING },
                &[0, 1, 2],
                whole,
            ),
        },
        Sweep {
            name: "wait".into(),
            axis: "replicas that WAIT must name".into(),
            is_logarithmic: false,
            categories: Vec::new(),
            points: each(|wait| FailoverParameters { wait, ..FAILING }, &[0, 1, 2], whole),
        },
    ];
    sweeps.push(fsync_sweep());
    sweeps
}

/// A single node restarts from its append-only file, so only data on its disk counts.
fn fsync_sweep() -> Sweep {
    const POLICIES: [&str; 3] = ["no", "everysec", "always"];
    let alone = |fault: PrimaryFault| {
        move |policy: u64| {
            let (policy, fault) = (POLICIES[policy as usize], fault.fault(6));
            read(&format!(
                "title = \"alone\"\n[server]\nappendonly = true\nappendfsync = \"{policy}\"\n[[node]]\nname = \"p\"\n\
                 [[clients]]\nname = \"c\"\ncount = 6\nwork = {{ kind = \"appends\", rate = 20.0, write_to = [\"p\"], \
                 timeout = \"500ms\" }}\n[[fault]]\nat = \"5500ms\"\nfor = \"1s\"\n{fault}\
                 [faults]\nduration = \"8s\"\n[recovery]\nwithin = \"60s\"\n"
            ))
        }
    };
    let of = |fault: PrimaryFault| points(fault.name(), &[0, 1, 2], whole, alone(fault));
    Sweep {
        name: "appendfsync".into(),
        axis: "appendfsync".into(),
        is_logarithmic: false,
        categories: POLICIES.map(str::to_owned).to_vec(),
        points: [PrimaryFault::Crash, PrimaryFault::PowerLoss].into_iter().flat_map(of).collect(),
    }
}

fn failover_sweeps() -> Vec<Sweep> {
    let base = FailoverParameters { fault: PrimaryFault::PowerLoss, promote_after_ms: 1_000, ..FAILING };
    let delay = move |promote_after_ms| FailoverParameters { promote_after_ms, ..base }.scenario();
    let timeout = move |timeout_ms| FailoverParameters { timeout_ms, ..base }.scenario();
    let latency = move |latency_us| FailoverParameters { latency_us, ..base }.scenario();
    vec![
        Sweep {
            name: "detection".into(),
            axis: "the operator promotes after (s)".into(),
            is_logarithmic: false,
            categories: Vec::new(),
            points: points("", &[100, 500, 1_000, 2_000, 4_000], |ms| ms as f64 / 1e3, delay),
        },
        Sweep {
            name: "client-timeout".into(),
            axis: "clients wait for an answer for (ms)".into(),
            is_logarithmic: true,
            categories: Vec::new(),
            points: points("", &[100, 300, 1_000, 3_000], whole, timeout),
        },
        Sweep {
            name: "link-latency".into(),
            axis: "latency of the link, one way (ms)".into(),
            is_logarithmic: true,
            categories: Vec::new(),
            points: points("", &[100, 1_000, 10_000, 50_000], |us| us as f64 / 1e3, latency),
        },
    ]
}

fn lag_mean(outcome: &Outcome) -> Option<f64> {
    let lags = &outcome.report()?.measures.lag.of_writes;
    (!lags.is_empty()).then(|| lags.iter().map(|lag| lag.0 as f64 / 1e6).sum::<f64>() / lags.len() as f64)
}

pub(super) fn value_of(outcome: &Outcome, measure: &str) -> Option<f64> {
    outcome.report()?.measures.get(measure).as_f64()
}
