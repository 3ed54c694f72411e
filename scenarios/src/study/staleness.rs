//! How stale a replica's answers are, beside the model of probabilistically bounded staleness (PBS: Bailis et al.,
//! 2012).

use squall_clock::Nanos;
use squall_scenario_format::file::Scenario;

use crate::report::Report;
use crate::study::questions::{points, read, value_of};
use crate::study::{Experiment, Outcome, Point, Study, StudyOutcome, Sweep};

pub(super) const STALENESS: Study = Study {
    name: "staleness",
    title: "How stale is what a replica answers?",
    method: "One client sets a register at the primary 7 times a second, and four read it at a replica 97 times a second \
             each, without faults. Each client is 0.1 ms from its server. The link between the servers has a log-normal \
             latency with a median of 20 ms and a sigma of 0.5, unless a curve varies it. A read is stale if the value \
             that it returned had been overwritten, and that had been acknowledged, before the read began; its age is \
             how long before. The first figure counts the reads that begin t ms after an acknowledgement, give or take \
             1 ms. Beside them is the t-visibility of probabilistically bounded staleness (PBS; Bailis et al., 2012) \
             for one acknowledging and one answering server: the chance that the write's way to the replica takes \
             longer than its acknowledgement, t, and the read's way together.",
    sweeps,
    outcomes: &[
        StudyOutcome::new("stale-share", "stale reads (%)", stale_share),
        StudyOutcome::new("stalest", "the stalest read (ms)", |run| {
            Some(value_of(run, "stalest-read")? * 1e3)
        }),
    ],
};

const MEDIAN_US: u64 = 20_000;
const SIGMA: f64 = 0.5;
const CLIENT_LATENCY_US: u64 = 100;
const WRITE_RATE: f64 = 7.0;
/// Reads count for a time after a write if they begin within this of it.
const TOLERANCE: Nanos = Nanos::from_millis(1);

/// The rates share no period, so reads fall at all times after a write.
fn scenario(median_us: u64, write_rate: f64, seconds: u64) -> Scenario {
    read(&format!(
        r#"server.repl-diskless-sync-delay = 0
        links.latency = "{CLIENT_LATENCY_US}us"
        faults.duration = "{seconds}s"
        node = [{{ name = "p" }}, {{ name = "q", replica_of = "p" }}]
        zone = [{{ name = "near", machines = ["p", "w"] }}, {{ name = "far", machines = ["q", "r"] }}]
        route = [{{ between = ["near", "far"], link.latency = {{ median = "{median_us}us", sigma = {SIGMA} }} }}]
        clients = [
            {{ name = "w", work = {{ kind = "registers", rate = {write_rate:?}, write_to = ["p"] }} }},
            {{ name = "r", count = 4, work = {{ kind = "registers", rate = 97.3, reads = 1.0, read_from = ["q"] }} }},
        ]"#
    ))
}

fn sweeps() -> Vec<Sweep> {
    let times = || [2, 5, 10, 15, 20, 25, 30, 40, 50, 70].into_iter();
    let point =
        |series: &'static str, ms: u64, experiment| Point { series: series.into(), x: ms as f64, experiment };
    let measured = times().map(|ms| {
        let scenario = Box::new(scenario(MEDIAN_US, WRITE_RATE, 40));
        point("measured", ms, Experiment::ReadsAfterWrites(scenario, Nanos::from_millis(ms)))
    });
    let modelled = times().map(|ms| point("PBS model", ms, Experiment::Model(stale_by_model(ms))));
    let latency = |median_us| scenario(median_us, WRITE_RATE, 8);
    vec![
        Sweep {
            name: "time-after-write".into(),
            axis: "time after a write was acknowledged (ms)".into(),
            points: measured.chain(modelled).collect(),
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
                |rate| scenario(MEDIAN_US, rate, 8),
            ),
            ..Sweep::default()
        },
    ]
}

/// The percentage of stale reads this long after a write: the tail of the link's log-normal distribution.
fn stale_by_model(after_ms: u64) -> f64 {
    // The write has this long to reach the replica: the acknowledgement's way, the wait, and the read's way.
    let slack_us = after_ms * 1_000 + 2 * CLIENT_LATENCY_US;
    let deviations = libm::log(slack_us as f64 / MEDIAN_US as f64) / SIGMA;
    50.0 * libm::erfc(deviations / std::f64::consts::SQRT_2)
}

/// The percentage of stale reads among those that began this long after a write.
pub(super) fn stale_after(report: &Report, after: Nanos) -> Option<f64> {
    let all = report.measures.reads_after_writes.iter();
    let reads = all.filter(|(delay, _)| delay.0.abs_diff(after.0) <= TOLERANCE.0);
    let (count, stale) = (reads.clone().count(), reads.filter(|(_, is_stale)| *is_stale).count());
    (count > 0).then(|| stale as f64 * 100.0 / count as f64)
}

fn stale_share(outcome: &Outcome) -> Option<f64> {
    if let Outcome::Value(share) = outcome {
        return *share;
    }
    let reads = value_of(outcome, "reads").filter(|reads| *reads > 0.0)?;
    Some(value_of(outcome, "stale-reads")? * 100.0 / reads)
}
