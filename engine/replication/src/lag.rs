//! How far a replica is behind: the age of the oldest write that it lacks, and the number of commands.
//!
//! ```text
//!   time     t0        t1 t2              t3
//!   offset   o0--------o1-o2--------------o3-------- end
//! ```
//!
//! A sample stores the time at which the byte after its offset was written. There is at most one sample per
//! millisecond, and when there are more than [`SAMPLES_MAX`], the older ones are thinned out. So an age is
//! exact to a millisecond for writes of the last two seconds, and to one per cent before that. It is never
//! too small, because an offset between two samples gets the time of the older one.

use std::collections::VecDeque;

use squall_clock::{Mono, Nanos};

use crate::ReplOffset;

/// How many samples are kept before they are thinned out. They take about a hundred kilobytes.
const SAMPLES_MAX: usize = 4096;
const RESOLUTION: Nanos = Nanos::from_millis(1);
/// Younger samples are never removed.
const EXACT_AGE_MAX: Nanos = Nanos::from_secs(2);
/// Thinning leaves no gap that is longer than its age divided by this number.
const SAMPLES_PER_AGE: u64 = 100;

/// Remembers when the parts of the stream were written.
#[derive(Debug, Default)]
pub(crate) struct LagTracker {
    samples: VecDeque<Sample>,
    /// Number of commands in the whole stream.
    commands: u64,
}

#[derive(Clone, Copy, Debug)]
struct Sample {
    at: Mono,
    offset: ReplOffset,
    /// Number of commands before `offset`.
    commands: u64,
}

/// How far a replica is behind.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Lag {
    pub bytes: u64,
    /// Commands of the stream, including PING and SELECT; estimated in proportion between two samples.
    pub commands: u64,
    /// Age of the oldest missing byte; zero if none is missing.
    pub age: Nanos,
}

impl LagTracker {
    /// Records that `commands` commands were appended at `offset`.
    pub fn record(&mut self, offset: ReplOffset, commands: u64, now: Mono) {
        if self.samples.back().is_none_or(|last| now.since(last.at) >= RESOLUTION) {
            self.samples.push_back(Sample { at: now, offset, commands: self.commands });
            if self.samples.len() > SAMPLES_MAX {
                self.thin_out();
            }
        }
        self.commands += commands;
    }

    /// Drops samples before `offset`, which no replica needs any more.
    pub fn forget_before(&mut self, offset: ReplOffset) {
        // The last sample at or before `offset` stays, because it gives the age of the bytes that follow it.
        while self.samples.get(1).is_some_and(|second| second.offset <= offset) {
            self.samples.pop_front();
        }
    }

    /// The lag of a replica at `position`, while the stream ends at `end`.
    pub fn lag(&self, position: ReplOffset, end: ReplOffset, now: Mono) -> Lag {
        let bytes = end.bytes_since(position);
        let after = self.samples.partition_point(|sample| sample.offset <= position);
        let Some(sample) = self.samples.get(after.saturating_sub(1)) else {
            return Lag { bytes, ..Lag::default() };
        };
        // A replica that lacks nothing has no lag, however long ago the last write was.
        if bytes == 0 {
            return Lag::default();
        }
        let (next_offset, next_commands) =
            self.samples.get(after).map_or((end, self.commands), |next| (next.offset, next.commands));
        // Between two samples, the commands are assumed to be of equal length.
        let span = next_offset.bytes_since(sample.offset).max(1);
        let share =
            u128::from(next_commands - sample.commands) * u128::from(position.bytes_since(sample.offset));
        let before = sample.commands + (share / u128::from(span)) as u64;
        Lag { bytes, commands: self.commands.saturating_sub(before), age: now.since(sample.at) }
    }

    /// Removes samples, beginning with the newest, wherever the resulting gap is small compared to its age.
    fn thin_out(&mut self) {
        let Some(newest) = self.samples.back().map(|sample| sample.at) else { return };
        let mut kept: VecDeque<Sample> = VecDeque::with_capacity(self.samples.len());
        for (index, sample) in self.samples.iter().enumerate().rev() {
            let older = index.checked_sub(1).map(|older| self.samples[older].at);
            let is_removable = older.zip(kept.front()).is_some_and(|(older, newer)| {
                let age = newest.since(sample.at);
                age > EXACT_AGE_MAX && newer.at.since(older).0 <= age.0 / SAMPLES_PER_AGE
            });
            if !is_removable {
                kept.push_front(*sample);
            }
        }
        self.samples = kept;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(micros: u64) -> Mono {
        Mono(0) + Nanos::from_micros(micros)
    }

    #[test]
    fn the_oldest_missing_byte_determines_the_age() {
        let mut tracker = LagTracker::default();
        tracker.record(ReplOffset(0), 1, at(1_000));
        tracker.record(ReplOffset(100), 3, at(5_000));
        tracker.record(ReplOffset(200), 2, at(5_500));
        let lag = |position, now| tracker.lag(ReplOffset(position), ReplOffset(400), at(now));
        assert_eq!(lag(400, 9_000), Lag::default());
        assert_eq!(lag(0, 9_000), Lag { bytes: 400, commands: 6, age: Nanos::from_millis(8) });
        assert_eq!(lag(100, 9_000), Lag { bytes: 300, commands: 5, age: Nanos::from_millis(4) });
        // Between two samples: in proportion, and as old as the older sample.
        assert_eq!(lag(250, 9_000), Lag { bytes: 150, commands: 3, age: Nanos::from_millis(4) });
    }

    /// An hour with a write in each millisecond: few samples, and ages as exact as promised.
    #[test]
    fn an_hour_of_writes_needs_few_samples() {
        let mut tracker = LagTracker::default();
        let end = 3_600_000;
        for number in 0..end {
            tracker.record(ReplOffset(number * 10), 1, at(number * 1_000));
        }
        assert!(tracker.samples.len() <= SAMPLES_MAX);
        for behind in [1, 10, 1_000, 2_000, 5_000, 60_000, 600_000, 3_000_000] {
            let lag = tracker.lag(ReplOffset((end - behind) * 10), ReplOffset(end * 10), at(end * 1_000));
            let exact = behind;
            let given = lag.age.as_millis();
            assert!(given >= exact && given - exact <= 1 + exact / 100, "{exact} ms, given as {given} ms");
            assert!(lag.commands.abs_diff(behind) <= 1 + behind / 100, "{behind}, given as {}", lag.commands);
            if behind <= 2_000 {
                assert_eq!(given, exact);
            }
        }
    }

    #[test]
    fn forgotten_samples_are_removed() {
        let mut tracker = LagTracker::default();
        for number in 0..100 {
            tracker.record(ReplOffset(number), 1, at(number * 2_000));
        }
        tracker.forget_before(ReplOffset(90));
        assert_eq!(tracker.samples.len(), 10);
        let lag = tracker.lag(ReplOffset(90), ReplOffset(100), at(200_000));
        assert_eq!((lag.commands, lag.age.as_millis()), (10, 20));
    }
}
