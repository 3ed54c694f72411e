//! What the earlier runs of a script tell about its next one: whether that is worth another thread.

/// The average covers between half of so many runs and all of them. The command thread counts instructions only
/// in whole time slices, so a short script needs many runs for a fair average.
const RUNS_MAX: u64 = 256;
/// After a script was abandoned, it runs so often on the command thread before it is tried again. The cause may
/// have been a single large key or a rare branch.
const RUNS_AFTER_ABANDONMENT: u32 = 10_000;

#[derive(Default)]
pub(crate) struct TrackRecord {
    runs: u64,
    steps: u64,
    runs_until_retry: u32,
}

impl TrackRecord {
    pub fn note_run(&mut self, steps: u64) {
        if self.runs == RUNS_MAX {
            self.runs /= 2;
            self.steps /= 2;
        }
        self.runs += 1;
        self.steps += steps;
        self.runs_until_retry = self.runs_until_retry.saturating_sub(1);
    }

    pub fn note_abandonment(&mut self) {
        self.runs_until_retry = RUNS_AFTER_ABANDONMENT;
    }

    /// The expected work of the next run, or `None` if that has to be on the command thread.
    pub fn expected_steps(&self) -> Option<u64> {
        (self.runs_until_retry == 0).then(|| self.steps / self.runs.max(1))
    }
}
