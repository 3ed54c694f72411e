//! How stale a replica's answers are, beside the model of probabilistically bounded staleness (PBS: Bailis et al.,
//! 2012).

use serde::{Deserialize, Serialize};
use squall_runner::measures::samples::SampleKind;
use squall_scenario_format::file::Scenario;

use crate::study::questions::{points, read, value_of};
use crate::study::{Experiment, Point, Study, StudyOutcome, Sweep};

pub(super) const STALENESS: Study = Study {
    name: "staleness",
    title: "How stale is what a replica answers?",
    method: "One client sets a register at the primary 7 times a second, and four read it at a replica 97 times a second \
             each, without faults. Each client is 0.1 ms from its server. The link between the servers has a log-normal \
             latency with a median of 20 ms and a sigma of 0.5, unless a curve varies it. A read is stale if the value \
             that it returned had been overwritten, and that had been acknowledged, before the read began; its age is \
             how long before. The dashed curves are the t-visibility of probabilistically bounded staleness (PBS; \
             Bailis et al., 2012) for one acknowledging and one answering server: the chance that the write's way to \
             the replica takes no longer than its acknowledgement, the time t since then, and the read's way together.",
    sweeps,
    samples: &[SampleKind::Staleness],
    outcomes: &[
        StudyOutcome::new("stale-share", "stale reads (%)", |run| {
            Some(value_of(run, "stale-read-share")? * 100.0)
        }),
        StudyOutcome::new("stalest", "the stalest read (ms)", |run| {
            Some(value_of(run, "stalest-read")? * 1e3)
        }),
    ],
};

const SIGMA: f64 = 0.5;
const CLIENT_LATENCY_US: u64 = 100;
const WRITE_RATE: f64 = 7.0;
const LOG_NORMAL: LinkDelay = LinkDelay::LogNormal { median_us: 20_000 };
const UNIFORM: LinkDelay = LinkDelay::Uniform { min_us: 10_000, max_us: 30_000 };

/// The distribution of the time that a write takes from the primary to the replica.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub enum LinkDelay {
    Uniform { min_us: u64, max_us: u64 },
    LogNormal { median_us: u64 },
}

impl LinkDelay {
    /// The probability that a read is fresh if it begins so many seconds after a write was acknowledged.
    pub(super) fn chance_of_fresh_read(self, seconds: f64) -> f64 {
        // The write has this long to reach the replica: the acknowledgement's way, the wait, and the read's way.
        let slack_us = seconds * 1e6 + 2.0 * CLIENT_LATENCY_US as f64;
        match self {
            LinkDelay::Uniform { min_us, max_us } => {
                ((slack_us - min_us as f64) / (max_us - min_us) as f64).clamp(0.0, 1.0)
            }
            LinkDelay::LogNormal { median_us } => {
                let deviations = libm::log(slack_us / median_us as f64) / SIGMA;
                libm::erfc(-deviations / std::f64::consts::SQRT_2) / 2.0
            }
        }
    }

    fn to_toml(self) -> String {
        match self {
            LinkDelay::Uniform { min_us, max_us } => {
                format!(r#"{{ min = "{min_us}us", max = "{max_us}us" }}"#)
            }
            LinkDelay::LogNormal { median_us } => {
                format!(r#"{{ median = "{median_us}us", sigma = {SIGMA} }}"#)
            }
        }
    }
}

/// The rates share no period, so reads fall at all times after a write.
fn scenario(delay: LinkDelay, write_rate: f64, seconds: u64) -> Scenario {
    let latency = delay.to_toml();
    read(&format!(
        r#"server.repl-diskless-sync-delay = 0
        links.latency = "{CLIENT_LATENCY_US}us"
        faults.duration = "{seconds}s"
        node = [{{ name = "p" }}, {{ name = "q", replica_of = "p" }}]
        zone = [{{ name = "near", machines = ["p", "w"] }}, {{ name = "far", machines = ["q", "r"] }}]
        route = [{{ between = ["near", "far"], link.latency = {latency} }}]
        clients = [
            {{ name = "w", work = {{ kind = "registers", keys = 1, rate = {write_rate:?}, write_to = ["p"] }} }},
            {{ name = "r", count = 4, work = {{ kind = "registers", keys = 1, rate = 97.3, reads = 1.0, read_from = ["q"] }} }},
        ]"#
    ))
}

fn sweeps() -> Vec<Sweep> {
    let solvable = |(number, delay)| Point {
        series: "".into(),
        x: f64::from(number),
        experiment: Experiment::Solvable(Box::new(scenario(delay, WRITE_RATE, 40)), delay),
    };
    let latency = |median_us| scenario(LinkDelay::LogNormal { median_us }, WRITE_RATE, 8);
    vec![
        Sweep {
            name: "link-delay".into(),
            axis: "the delay of the link".into(),
            categories: vec!["uniform from 10 to 30 ms".to_owned(), "log-normal around 20 ms".to_owned()],
            points: (0..).zip([UNIFORM, LOG_NORMAL]).map(solvable).collect(),
            ..Sweep::default()
        },
        Sweep {
            name: "link-latency".into(),
            axis: "median latency of the link, one way (ms)".into(),
            is_logarithmic: true,
            points: points("", &[300, 1_000, 3_000, 10_000, 30_000, 100_000], |us| us as f64 / 1e3, latency),
            ..Sweep::default()
        },
        Sweep {
            name: "write-rate".into(),
            axis: "writes a second".into(),
            is_logarithmic: true,
            points: points(
                "",
                &[1.0, 3.0, 10.0, 30.0, 100.0],
                |rate| rate,
                |rate| scenario(LOG_NORMAL, rate, 8),
            ),
            ..Sweep::default()
        },
    ]
}
