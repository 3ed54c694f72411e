//! Drops the versions of the periods that have become stable, in steps that are short enough not to stall clients.

use std::sync::Arc;

use super::Versions;
use super::history::History;
use super::replay::Scope;
use super::row::{Form, unpack};
use crate::store::Saved;

/// How many bytes of versions a sweep looks at in one step. That is a few milliseconds of work.
const SWEPT_BYTES: usize = 2 << 20;
/// The largest expired value that a sweep frees itself. Larger ones go to [`Versions::discarded`], so that
/// freeing them does not stall clients.
const FREED_VALUE_BYTES_MAX: usize = 64 << 10;

/// The progress of the pass that drops versions. A pass goes through the table from the last page to the
/// first, in steps.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Sweep {
    /// The periods whose versions may go.
    until: Horizon,
    /// The pages before this one are still to be visited. Zero between passes.
    end: usize,
    /// The value of `until` when the pass began. If the two differ at its end, another pass follows.
    until_at_start: Horizon,
    /// The number of pages after the last step, by which the next step notices that the table has grown.
    pages_after_step: usize,
}

/// The last periods whose versions may go. The two differ only while batches are forced stable.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
struct Horizon {
    /// The last period whose batches are all stable, or forced stable.
    stable: u64,
    /// The last period with which no site will merge a concurrent batch any more. Keys with concurrent
    /// values, edits or histories wait for this one. What this site writes after it has forgotten their
    /// versions would merge differently at a site that has taken a write which this one lacks.
    agreed: u64,
}

impl Versions {
    /// Begins the next period, and returns the one that has ended.
    pub(crate) fn end_period(&mut self) -> u64 {
        self.period += 1;
        self.period - 1
    }

    /// Notes that the periods up to this one are stable. Their versions go in steps of [`Versions::sweep`].
    pub(crate) fn sweep_until(&mut self, period: u64) {
        self.sweep.until.stable = period;
    }

    /// Notes that no batch which is concurrent with the stable periods will be merged any more, neither here
    /// nor with what this site writes.
    pub(crate) fn agree(&mut self) {
        self.sweep.until.agreed = self.sweep.until.stable;
    }

    /// The last agreed period and the last stable one, for a snapshot.
    pub(crate) fn swept_periods(&self) -> [u64; 2] {
        [self.sweep.until.agreed, self.sweep.until.stable]
    }

    /// Whether [`Versions::sweep`] has work to do.
    pub fn is_sweeping(&self) -> bool {
        self.sweep.end > 0 || self.sweep.until_at_start != self.sweep.until
    }

    /// Takes one step of the pass that drops stable versions, and begins a pass if one is due.
    pub fn sweep(&mut self) {
        if !self.is_sweeping() {
            return;
        }
        let pages = self.keys.pages_len();
        let Sweep { until, end, until_at_start, pages_after_step } = &mut self.sweep;
        if *end == 0 {
            *end = pages;
            *until_at_start = *until;
            *pages_after_step = pages;
        }
        // A pass may miss rows when the table grows under it, so another one has to follow.
        if pages > *pages_after_step {
            *until_at_start = Horizon::default();
        }
        *end = self.keys.retain_some(*end, SWEPT_BYTES, |row| {
            self.edit_bytes -= row.form.edit_bytes();
            let before = row.memory_bytes();
            let is_left = row.form.drop_until(*until, &mut self.discarded);
            self.edit_bytes += if is_left { row.form.edit_bytes() } else { 0 };
            self.bytes = self.bytes - before + if is_left { row.memory_bytes() } else { 0 };
            self.with_orphans.update(row.key(), is_left.then_some(&row.form));
            (is_left, before)
        });
        *pages_after_step = self.keys.pages_len();
    }
}

impl Form {
    /// Drops the versions up to the horizon, and returns whether any is left. Large values that have expired
    /// for good go to `discarded`.
    fn drop_until(&mut self, horizon: Horizon, discarded: &mut Vec<Saved>) -> bool {
        let last_stable = horizon.stable;
        match self {
            Form::Set(string) => string.period > last_stable,
            Form::Packed { oldest_period, .. } if *oldest_period > last_stable => true,
            Form::Packed { bytes, .. } => {
                let mut versions = unpack(bytes);
                versions.drop_until(last_stable);
                let is_left = !versions.is_empty();
                if is_left {
                    *self = Form::of(Arc::new(versions), true);
                }
                is_left
            }
            Form::Expired(expired) => {
                let is_left = expired.period() > horizon.agreed;
                if !is_left && expired.value.memory_bytes() > FREED_VALUE_BYTES_MAX {
                    discarded.push(Arc::clone(&expired.value));
                }
                is_left
            }
            Form::General(versions) => {
                // See `Horizon::agreed` for why such a key keeps versions that are only forced stable.
                let awaits_agreement = horizon.agreed < last_stable && !versions.has_single_values();
                let versions = Arc::make_mut(versions);
                // Histories and generations go first, because a key keeps all its versions while it has
                // either.
                versions.fields.drop_until(horizon.agreed);
                let expired = History::drop_until(&mut versions.history, horizon.agreed, Scope::Key);
                versions.generations.take_if(|generations| generations.period <= horizon.agreed);
                discarded.extend(expired.filter(|value| value.memory_bytes() > FREED_VALUE_BYTES_MAX));
                versions.drop_until(if awaits_agreement { horizon.agreed } else { last_stable });
                if !awaits_agreement {
                    versions.count_bytes();
                }
                !versions.is_empty()
            }
        }
    }
}
