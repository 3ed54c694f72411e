//! When the operations of a client are due: at regular intervals, or at random as a Poisson process.

use rand_chacha::ChaCha8Rng;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use squall_clock::Nanos;

use super::Workload;
use crate::random::{below, seeded_rng, unit_interval};

/// No run lasts this long, and a longer gap could overflow the clock.
const GAP_MAX: Nanos = Nanos::from_secs(365 * 24 * 3_600);

/// How the operations of a client are spread over time.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, JsonSchema, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Arrivals {
    /// All gaps between operations are equal.
    #[default]
    Regular,
    /// The gaps are independent and exponentially distributed, as between the requests of many users.
    Random,
}

impl Arrivals {
    pub(super) fn is_regular(&self) -> bool {
        *self == Arrivals::Regular
    }
}

/// The gaps between the operations of one client, or between its batches.
pub(super) struct Gaps {
    mean: Nanos,
    /// Only random arrivals have a generator. It is their own, so the client draws the same operations either way.
    rng: Option<ChaCha8Rng>,
}

impl Gaps {
    /// The gaps between arrivals of `batch` operations each, for the client with this number.
    pub(super) fn new(workload: &Workload, batch: u32, seed: u64, number: u64) -> Gaps {
        Gaps {
            mean: Nanos((1e9 * f64::from(batch) / workload.rate) as u64).min(GAP_MAX),
            rng: (!workload.arrivals.is_regular()).then(|| seeded_rng(seed, "arrivals", number)),
        }
    }

    pub(super) fn draw(&mut self) -> Nanos {
        let Some(rng) = &mut self.rng else { return self.mean };
        // libm gives equal results on every machine.
        Nanos((self.mean.0 as f64 * -libm::log(1.0 - unit_interval(rng))) as u64).min(GAP_MAX)
    }

    /// The time until the first arrival. With regular gaps, a random start keeps the clients from running in lockstep.
    pub(super) fn draw_first(&mut self, workload: &Workload, rng: &mut ChaCha8Rng) -> Nanos {
        let start = Nanos(below(rng, (1e9 / workload.rate) as u64)).min(GAP_MAX);
        if self.rng.is_some() { self.draw() } else { start }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Of exponential gaps, the share 1 - e^-x is shorter than x times the mean.
    #[test]
    fn random_gaps_are_exponential() {
        let work = Workload { rate: 50.0, arrivals: Arrivals::Random, ..Workload::default() };
        let mut gaps = Gaps::new(&work, 1, 1, 0);
        let drawn: Vec<Nanos> = (0..100_000).map(|_| gaps.draw()).collect();
        for (millis, expected) in [(2, 0.095), (20, 0.632), (60, 0.950)] {
            let shorter = drawn.iter().filter(|gap| **gap < Nanos::from_millis(millis)).count();
            assert!((shorter as f64 / 1e5 - expected).abs() < 0.005, "{shorter} are below {millis} ms");
        }
    }
}
