//! The probability that a read is fresh against the time since the last write was acknowledged. Bailis et al. (2012)
//! call it the t-visibility of probabilistically bounded staleness.

use std::collections::BTreeMap;

use super::distribution::TimeCounts;

/// The bins begin at these multiples of a power of ten. Each is about 12 % wider than the one before, so the same
/// bins resolve a link within a rack and one between continents.
const BIN_STARTS: [u64; 20] =
    [100, 112, 125, 140, 160, 180, 200, 224, 250, 280, 315, 355, 400, 450, 500, 560, 630, 710, 800, 900];
/// A bin with fewer reads is joined with the next, because its share would be mostly chance.
const READS_MIN: u64 = 100;

/// The reads that began within one span of time after a write.
#[derive(Clone, Copy, Debug)]
pub(super) struct Bin {
    /// The times of its earliest and its latest read, in nanoseconds.
    pub(super) first: u64,
    pub(super) last: u64,
    pub(super) reads: u64,
    pub(super) fresh: u64,
    sum_of_times: u128,
}

/// The bins of one point, in the order of time. There is at least one.
pub(super) struct FreshnessCurve(pub(super) Vec<Bin>);

impl Bin {
    /// The mean time of its reads, in seconds.
    pub(super) fn time(&self) -> f64 {
        self.sum_of_times as f64 / self.reads as f64 / 1e9
    }

    /// From 0 to 1.
    pub(super) fn share(&self) -> f64 {
        self.fresh as f64 / self.reads as f64
    }

    fn join(&mut self, other: Bin) {
        self.first = self.first.min(other.first);
        self.last = self.last.max(other.last);
        self.reads += other.reads;
        self.fresh += other.fresh;
        self.sum_of_times += other.sum_of_times;
    }
}

fn bin_start(nanos: u64) -> u64 {
    let power = 10_u64.pow(nanos.checked_ilog10().unwrap_or(0).saturating_sub(2));
    BIN_STARTS.into_iter().map(|start| start * power).rfind(|start| *start <= nanos).unwrap_or(0)
}

impl FreshnessCurve {
    /// Takes the times after a write at which the fresh reads began, and those of the stale ones.
    pub(super) fn of(fresh: Option<&TimeCounts>, stale: Option<&TimeCounts>) -> Option<FreshnessCurve> {
        let mut narrow: BTreeMap<u64, Bin> = BTreeMap::new();
        for (times, is_fresh) in [(fresh, true), (stale, false)] {
            for (nanos, reads) in times.into_iter().flat_map(TimeCounts::iter) {
                let sum_of_times = u128::from(nanos) * u128::from(reads);
                let fresh = if is_fresh { reads } else { 0 };
                let bin = Bin { first: nanos, last: nanos, reads, fresh, sum_of_times };
                narrow.entry(bin_start(nanos)).and_modify(|known| known.join(bin)).or_insert(bin);
            }
        }
        let mut bins: Vec<Bin> = Vec::new();
        for bin in narrow.into_values() {
            match bins.last_mut() {
                Some(last) if last.reads < READS_MIN => last.join(bin),
                _ => bins.push(bin),
            }
        }
        if let [.., before, last] = &mut bins[..]
            && last.reads < READS_MIN
        {
            before.join(*last);
            bins.pop();
        }
        (!bins.is_empty()).then_some(FreshnessCurve(bins))
    }

    pub(super) fn reads(&self) -> u64 {
        self.0.iter().map(|bin| bin.reads).sum()
    }

    /// From when on the curve stays at or above this share of fresh reads.
    pub(super) fn time_to_reach(&self, share: f64) -> Reached {
        let Some(position) = self.0.iter().rposition(|bin| bin.share() < share) else {
            return Reached::Before(self.0[0].time());
        };
        let [below, above, ..] = self.0[position..] else { return Reached::Never };
        let part = (share - below.share()) / (above.share() - below.share());
        Reached::At(below.time() + part * (above.time() - below.time()))
    }
}

/// When a curve reaches a share, in seconds since the write.
#[derive(Clone, Copy)]
pub(super) enum Reached {
    /// Its first bin, which has this time, has reached the share already.
    Before(f64),
    At(f64),
    Never,
}

impl Reached {
    pub(super) fn at_the_latest(self) -> Option<f64> {
        match self {
            Reached::Before(time) | Reached::At(time) => Some(time),
            Reached::Never => None,
        }
    }
}
