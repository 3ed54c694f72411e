//! Decides how many workers serve clients, from the CPU time that they use.
//!
//! A light load stays on one worker. That worker gathers larger batches than several would, so a request takes less CPU
//! time. It also reads the requests of different connections in the order of their arrival, as a single thread does.

use squall_clock::{Mono, Nanos};
use squall_net::Host;

/// How often a working thread measures itself. A sudden load doubles the active workers after each such time.
const SAMPLE_INTERVAL: Nanos = Nanos::from_millis(20);
/// How long no worker must have been busy before fewer are used, so that clients do not move back and forth.
const CALM_PERIOD: Nanos = Nanos::from_secs(5);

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
        let busy_time_in = |span: Nanos| (span.0 / 100).saturating_mul(u64::from(busy_percent));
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
