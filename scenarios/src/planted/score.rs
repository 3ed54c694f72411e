//! The summary: how many bugs were detected, and how soon.

use std::fmt;
use std::time::Duration;

/// The result of one bug.
#[derive(Default)]
pub struct BugResult {
    /// Whether all scenarios that must detect the bug did.
    pub by_scenarios: bool,
    /// Whether in one of them an invariant did, before any checker.
    pub by_invariant: bool,
    /// Whether the first seeds of the swarm did.
    pub by_swarm: bool,
    /// The CPU time until a hunt found it.
    pub by_hunt: Option<Duration>,
}

pub struct Score {
    /// The limit of each hunt, if there were any.
    pub hunt_limit: Option<Duration>,
    pub results: Vec<BugResult>,
}

const TIME_STEPS: [Duration; 4] =
    [Duration::from_secs(1), Duration::from_secs(10), Duration::from_secs(100), Duration::from_secs(600)];

impl Score {
    pub fn new(cap: Option<Duration>) -> Score {
        Score { hunt_limit: cap, results: Vec::new() }
    }

    /// The time within which hunts find half of the bugs, if they do.
    pub fn median(&self) -> Option<Duration> {
        let mut times: Vec<_> =
            self.results.iter().map(|result| result.by_hunt.unwrap_or(Duration::MAX)).collect();
        times.sort();
        times.get(times.len() / 2).copied().filter(|time| *time < Duration::MAX)
    }
}

impl fmt::Display for Score {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut row = |found_by: &str, is_found: &dyn Fn(&BugResult) -> bool| {
            let found = self.results.iter().filter(|result| is_found(result)).count();
            writeln!(f, "{found_by:40} {found:3} of {}", self.results.len())
        };
        row("found by their own scenarios", &|result| result.by_scenarios)?;
        row("by an invariant before any checker", &|result| result.by_invariant)?;
        let Some(cap) = self.hunt_limit else { return Ok(()) };
        row("by the first 100 seeds of a swarm", &|result| result.by_swarm)?;
        for probe in TIME_STEPS.into_iter().filter(|probe| *probe < cap).chain([cap]) {
            let within = |result: &BugResult| result.by_hunt.is_some_and(|time| time <= probe);
            row(&format!("by a hunt within {} s", probe.as_secs()), &within)?;
        }
        match self.median() {
            Some(median) => writeln!(f, "median {:.1} s", median.as_secs_f64()),
            None => writeln!(f, "median more than {} s", cap.as_secs()),
        }
    }
}
