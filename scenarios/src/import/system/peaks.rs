//! The bursts of a load: the most that the replication stream has grown in any stretch of some lengths.

use squall_sim::{Size, Span};

use super::info::Info;
use super::observation::Observation;

/// The lengths of the stretches. Only those that are shorter than the observation are used.
const STRETCH_MILLIS: [u64; 12] =
    [100, 200, 500, 1_000, 2_000, 5_000, 10_000, 20_000, 60_000, 120_000, 300_000, 600_000];

/// The counters of bytes in one output of INFO.
#[derive(Clone, Copy)]
pub(super) struct Sample {
    pub(super) seconds: f64,
    offset: f64,
    input_bytes: f64,
}

impl Sample {
    /// `None` before Redis 6.2, whose INFO has no exact time.
    pub(super) fn of(info: &Info) -> Option<Sample> {
        Some(Sample {
            seconds: info.number("server_time_usec")? / 1e6,
            offset: info.number("master_repl_offset").unwrap_or(0.0),
            input_bytes: info.number("total_net_input_bytes").unwrap_or(0.0),
        })
    }
}

impl Observation {
    /// The worst stretch of each length. Empty if there were no writes, or no samples between the two outputs of INFO.
    pub(super) fn peaks(&self) -> Vec<(Span, Size)> {
        let ends = Sample::of(&self.first).zip(Sample::of(&self.last));
        let Some((first, last)) = ends.filter(|_| !self.samples.is_empty()) else { return Vec::new() };
        // Without a stream, the writes are taken to come when the clients' bytes do.
        let counter = |sample: &Sample| if self.has_stream() { sample.offset } else { sample.input_bytes };
        let factor = self.stream_bytes() / (counter(&last) - counter(&first));
        if !factor.is_normal() {
            return Vec::new();
        }
        let samples = [&first].into_iter().chain(&self.samples).chain([&last]);
        let curve = Vec::from_iter(samples.map(|sample| (sample.seconds, counter(sample) * factor)));
        let peak = |millis: u64| {
            let growths = curve.iter().map(|(at, bytes)| bytes_at(&curve, at + millis as f64 / 1e3) - bytes);
            (Span::from_millis(millis), Size((growths.fold(0.0, f64::max) as u64).next_multiple_of(1 << 10)))
        };
        STRETCH_MILLIS
            .into_iter()
            .filter(|millis| (*millis as f64) < self.seconds() * 1e3)
            .map(peak)
            .collect()
    }
}

/// The bytes at a time that is not before the first point of the curve. Between two points they grow evenly.
fn bytes_at(curve: &[(f64, f64)], seconds: f64) -> f64 {
    let next = curve.partition_point(|(at, _)| *at <= seconds).max(1);
    let (from, before) = curve[next - 1];
    curve
        .get(next)
        .map_or(before, |(until, after)| before + (after - before) * (seconds - from) / (until - from))
}
