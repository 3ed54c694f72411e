//! Decides how many workers serve clients, from the CPU time that they use.
//!
//! A light load stays on one worker. That worker gathers larger batches than several would, so a request takes less CPU
//! time. It also reads the requests of different connections in the order of their arrival, as a single thread does.
//!
//! [`Utilization`] says how many workers the load asks for, and [`CoreLimit`] how many of them the machine has room for.

use squall_clock::{Mono, Nanos};
use squall_net::Host;

/// How often a working thread measures itself. A sudden load doubles the active workers after each such time.
const SAMPLE_INTERVAL: Nanos = Nanos::from_millis(20);
/// How long no worker must have been busy before fewer are used, so that clients do not move back and forth.
const CALM_PERIOD: Nanos = Nanos::from_secs(5);
/// The span over which saturation is judged. It is long, so that a burst of requests does not count.
const SATURATION_PERIOD: Nanos = Nanos::from_secs(1);
/// A worker is saturated at this many times the CPU time at which it is busy.
const SATURATION_FACTOR: u32 = 3;
/// Interrupts and other threads take a part of every core, so a worker might never reach a higher threshold.
const SATURATION_PERCENT_MAX: u32 = 90;

/// The CPU time that a worker has used in a span of time.
#[derive(Clone, Copy)]
pub(crate) struct Sample {
    began: Mono,
    ended: Mono,
    cpu_time: Nanos,
}

/// Takes the samples of the thread that owns it.
pub(super) struct Meter {
    read_at: Mono,
    cpu_time: Nanos,
}

impl Meter {
    /// Returns `None` if the host has no CPU time, as in a simulation.
    pub fn start(host: &impl Host) -> Option<Meter> {
        Some(Meter { cpu_time: host.thread_cpu_time()?, read_at: host.now().mono })
    }

    /// The sample since the last one, if it is due.
    pub fn take_sample(&mut self, host: &impl Host) -> Option<Sample> {
        if host.now().mono.since(self.read_at) < SAMPLE_INTERVAL {
            return None;
        }
        let earlier = std::mem::replace(self, Meter::start(host)?);
        let cpu_time = Nanos(self.cpu_time.0.saturating_sub(earlier.cpu_time.0));
        Some(Sample { began: earlier.read_at, ended: self.read_at, cpu_time })
    }
}

/// The samples of all workers since the last decision.
#[derive(Default)]
pub(super) struct Utilization {
    decided_at: Mono,
    cpu_time: Nanos,
}

impl Utilization {
    /// Takes a sample, and returns how many workers should serve clients instead of the `active` ones. A worker is busy if
    /// it uses `busy_percent` of a core.
    pub fn workers_needed(&mut self, sample: Sample, active: usize, busy_percent: u32) -> usize {
        // Such a sample shows the load from before the clients moved, and would double the workers a second time.
        if sample.began < self.decided_at {
            return active;
        }
        let busy_time_in = |span: Nanos| percent_of(span, busy_percent);
        self.cpu_time = self.cpu_time + sample.cpu_time;
        let calm_time = sample.ended.since(self.decided_at);
        let needed = if sample.cpu_time.0 >= busy_time_in(sample.ended.since(sample.began)) {
            2 * active
        } else if calm_time >= CALM_PERIOD {
            // The remaining workers are at most half busy, so that the next sample does not bring the others back.
            let half_busy_workers = 2 * self.cpu_time.0 / busy_time_in(calm_time) + 1;
            active.min(half_busy_workers as usize)
        } else {
            return active;
        };
        *self = Utilization { decided_at: sample.ended, cpu_time: Nanos(0) };
        needed
    }
}

/// Keeps a core free for the command thread when there are more threads than cores.
///
/// Workers that share a core wait for the scheduler's time slices, and their clients wait with them, which raises
/// the tail latency. That is worth it only while the other cores are saturated and so limit the throughput.
pub(super) struct CoreLimit {
    /// The cores beside that of the command thread, and at least one.
    spare_cores: usize,
    period_began: Mono,
    /// The CPU time of all workers in the current period.
    cpu_time: Nanos,
    /// The workers saturated the spare cores in the previous period.
    is_lifted: bool,
}

impl CoreLimit {
    pub fn new(cores: usize) -> CoreLimit {
        let spare_cores = cores.saturating_sub(1).max(1);
        CoreLimit { spare_cores, period_began: Mono::default(), cpu_time: Nanos(0), is_lifted: false }
    }

    /// Takes a sample, and returns the most workers that may serve clients.
    pub fn workers_allowed(&mut self, sample: Sample, busy_percent: u32) -> usize {
        self.cpu_time = self.cpu_time + sample.cpu_time;
        let period = sample.ended.since(self.period_began);
        if period >= SATURATION_PERIOD {
            let saturation_percent = (SATURATION_FACTOR * busy_percent).min(SATURATION_PERCENT_MAX);
            let time_per_core = self.cpu_time.0 / self.spare_cores as u64;
            self.is_lifted = time_per_core >= percent_of(period, saturation_percent);
            self.period_began = sample.ended;
            self.cpu_time = Nanos(0);
        }
        // With `worker-busy-percent 0`, the user has asked for all workers from the first sample on.
        if self.is_lifted || busy_percent == 0 { usize::MAX } else { self.spare_cores }
    }
}

/// A share of `span`, in nanoseconds.
fn percent_of(span: Nanos, percent: u32) -> u64 {
    (span.0 / 100).saturating_mul(u64::from(percent))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn workers_share_cores_only_while_the_spare_ones_are_saturated() {
        let mut limit = CoreLimit::new(4);
        let mut now = Mono::default();
        let mut allowed_after = |span_ms, cpu_ms, busy_percent| {
            let began = now;
            now = now + Nanos::from_millis(span_ms);
            let sample = Sample { began, ended: now, cpu_time: Nanos::from_millis(cpu_ms) };
            limit.workers_allowed(sample, busy_percent)
        };
        assert_eq!(allowed_after(100, 300, 30), 3, "a burst");
        assert_eq!(allowed_after(900, 2_000, 30), 3, "busy, but not saturated");
        assert_eq!(allowed_after(1_000, 2_800, 30), usize::MAX, "saturated");
        assert_eq!(allowed_after(1_000, 2_000, 30), 3, "no longer saturated");
        assert_eq!(allowed_after(20, 0, 0), usize::MAX, "all workers are asked for");
    }
}
