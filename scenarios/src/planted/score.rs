//! The verdict on each planted bug, and the summary: how many bugs were detected, and how soon.

use std::fmt;
use std::time::Duration;

use squall_runner::nodes::invariants::VIOLATION;

use super::Bug;

/// A run with a bug may take this many times as long as the same run without it.
const SLOWDOWN_MAX: u32 = 3;
/// A bug can keep a short scenario busy until its time for recovery is over. A checker should get to say so.
const TIME_LIMIT_MIN: Duration = Duration::from_secs(300);

/// How a scenario or a test has ended with a bug switched on.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Outcome {
    /// It has failed, with this message.
    Caught(String),
    /// It has passed.
    Missed,
    /// It was stopped at its time limit, without a verdict.
    TimedOut,
}

/// The CPU time after which a run with a bug is stopped, if the same run without a bug takes `baseline`.
pub fn time_limit(baseline: Duration) -> Duration {
    (baseline * SLOWDOWN_MAX).max(TIME_LIMIT_MIN)
}

impl Outcome {
    /// Whether the outcome shows the bug. A timeout does so only if the bug is known to hang. Otherwise a slow scenario
    /// that misses the bug would seem to have caught it.
    pub fn detects(&self, bug: &Bug) -> bool {
        match self {
            Outcome::Caught(_) => true,
            Outcome::Missed => false,
            Outcome::TimedOut => bug.hangs,
        }
    }

    fn is_violation(&self) -> bool {
        matches!(self, Outcome::Caught(failure) if failure.contains(VIOLATION))
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Outcome::Caught(_) if self.is_violation() => "caught by an invariant",
            Outcome::Caught(_) => "caught by a checker",
            Outcome::Missed => "MISSED",
            Outcome::TimedOut => "TIMED OUT",
        })
    }
}

/// The result of one bug.
#[derive(Default)]
pub struct BugResult {
    /// Whether all scenarios that must detect the bug did.
    pub by_scenarios: bool,
    /// Whether one of them passed.
    pub was_missed: bool,
    /// Whether one of them timed out, although the bug is not known to hang.
    pub has_timed_out: bool,
    /// Whether, in one of them, an invariant detected the bug before any checker.
    pub by_invariant: bool,
    /// Whether the first seeds of the swarm detected the bug.
    pub by_swarm: bool,
    /// The CPU time until a hunt found it.
    pub by_hunt: Option<Duration>,
}

impl BugResult {
    /// The result by the outcomes of the scenarios and tests that must detect the bug.
    pub fn of(bug: &Bug, outcomes: &[Outcome]) -> BugResult {
        BugResult {
            by_scenarios: outcomes.iter().all(|outcome| outcome.detects(bug)),
            was_missed: outcomes.contains(&Outcome::Missed),
            has_timed_out: outcomes.contains(&Outcome::TimedOut) && !bug.hangs,
            by_invariant: outcomes.iter().any(Outcome::is_violation),
            ..BugResult::default()
        }
    }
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
        row("missed by one of their scenarios", &|result| result.was_missed)?;
        row("timed out without a verdict", &|result| result.has_timed_out)?;
        let Some(cap) = self.hunt_limit else { return Ok(()) };
        row("by the first 100 seeds of a swarm", &|result| result.by_swarm)?;
        for limit in TIME_STEPS.into_iter().filter(|limit| *limit < cap).chain([cap]) {
            let within = |result: &BugResult| result.by_hunt.is_some_and(|time| time <= limit);
            row(&format!("by a hunt within {} s", limit.as_secs()), &within)?;
        }
        match self.median() {
            Some(median) => writeln!(f, "median {:.1} s", median.as_secs_f64()),
            None => writeln!(f, "median more than {} s", cap.as_secs()),
        }
    }
}
