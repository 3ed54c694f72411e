//! Finds expired entries in steps. Segments, partitions and the database each know a lower bound of their
//! earliest expiry time, so parts without expired entries are skipped.
//!
//! This file removes nothing: the caller has to propagate a DEL and to send a notification.

use squall_clock::UnixMs;

use super::Db;
use crate::dict::{NEVER, Segment};
use crate::entry::Entry;
use crate::work::{self, Work};

/// The result of a step.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SweepProgress {
    /// The whole database was checked since `Complete` was last returned.
    Complete,
    /// The budget was used up.
    Partial,
}

/// The position of the sweep.
#[derive(Clone, Copy, Debug)]
pub(super) struct SweepState {
    partition: usize,
    segment: usize,
    /// No entry expires before this time. It may be too early, but never too late.
    earliest: UnixMs,
}

impl Default for SweepState {
    fn default() -> SweepState {
        SweepState { partition: 0, segment: 0, earliest: NEVER }
    }
}

impl SweepState {
    pub fn lower_earliest(&mut self, at: UnixMs) {
        self.earliest = self.earliest.min(at);
    }
}

impl Db {
    /// A time before which no entry expires, or `None` if none ever does. It may be too early.
    pub fn earliest_expiry(&self) -> Option<UnixMs> {
        (self.stats.expiry_sweep.earliest != NEVER).then_some(self.stats.expiry_sweep.earliest)
    }

    /// Continues to look for expired entries, and calls `expired` for each; the caller has to remember the
    /// key and remove it later. Checks about `budget` entries and segments.
    pub fn sweep_expired_step(
        &mut self,
        now: UnixMs,
        mut budget: usize,
        mut expired: impl FnMut(&Entry),
    ) -> SweepProgress {
        if self.stats.expiry_sweep.earliest > now {
            return SweepProgress::Complete;
        }
        while self.stats.expiry_sweep.partition < self.partition_lens.len() {
            if let Some(dict) = self.partitions.get_mut(self.stats.expiry_sweep.partition)
                && dict.earliest_expiry <= now
            {
                while self.stats.expiry_sweep.segment < dict.segments_len() {
                    if budget == 0 {
                        return SweepProgress::Partial;
                    }
                    let segment = dict.segment_mut(self.stats.expiry_sweep.segment);
                    self.stats.expiry_sweep.segment += 1;
                    budget -= 1;
                    if segment.earliest_expiry() <= now {
                        work::count(Work::KeyVisited, segment.len());
                        budget = budget.saturating_sub(segment.len());
                        segment.entries().iter().filter(|entry| entry.is_expired(now)).for_each(&mut expired);
                        segment.refresh_earliest_expiry();
                    }
                }
                let bounds = dict.segments().map(Segment::earliest_expiry);
                dict.earliest_expiry = bounds.min().unwrap_or(NEVER);
            }
            self.stats.expiry_sweep.partition += 1;
            self.stats.expiry_sweep.segment = 0;
        }
        self.stats.expiry_sweep.partition = 0;
        self.stats.expiry_sweep.earliest =
            self.partitions.iter().map(|dict| dict.earliest_expiry).min().unwrap_or(NEVER);
        SweepProgress::Complete
    }
}
