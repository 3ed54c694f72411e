//! Estimates the time that is left of a phase, from the pace of the jobs that are done.

use std::time::Duration;

use super::{Phase, Progress};

/// The first jobs include the start of a runner, and say little about the others.
const JOBS_MEASURED_MIN: usize = 3;

pub struct Forecast {
    budget: Option<Duration>,
    last: Option<Progress>,
    /// When the present batch of jobs began.
    begun: Duration,
}

impl Forecast {
    pub fn new(budget: Option<Duration>) -> Forecast {
        Forecast { budget, last: None, begun: Duration::ZERO }
    }

    /// It has to be called with each progress. `elapsed` counts from the start of the campaign.
    pub fn time_left(&mut self, progress: Progress, elapsed: Duration) -> Option<Duration> {
        let Progress { phase, done, total, .. } = progress;
        let goes_on = |last: Progress| last.phase == phase && last.total == total && last.done <= done;
        if !self.last.replace(progress).is_some_and(goes_on) {
            self.begun = elapsed;
        }
        if done < JOBS_MEASURED_MIN || !matches!(phase, Phase::Recording | Phase::Injecting) {
            return None;
        }
        let left =
            elapsed.saturating_sub(self.begun).mul_f64(total.saturating_sub(done) as f64 / done as f64);
        Some(self.budget.map_or(left, |budget| left.min(budget.saturating_sub(elapsed))))
    }
}
