//! Resolves the contests that merges have opened, so that a key or a field that has expired stays gone:
//!
//! 1. During a partition, fra creates `roles = {admin}`, and that expires.
//! 2. nyc creates `roles = {guest}` with a long time to live.
//! 3. The merge shows both members with the longer time, so `admin` is back.
//! 4. In the same turn, before any client can read the key, the primary writes an expiry of fra's generation.
//!
//! `squall-site` decides which effects a contest needs. This module supplies the clock and the stored keys.

use squall_dataset::Dataset;
use squall_site::{
    Circumstances, ContestSearch, Effect, Record, Resolution, SlotRange, VersionVector, Writer,
};

use crate::expiry::{has_expired, stored_entry};
use crate::prolonged_keys::has_stable_elements;
use crate::site::{Shared, SiteData};

/// A batch resolves up to so many contests, which is a few milliseconds of work.
const CONTESTS_PER_BATCH: usize = 1_000;

/// The writer that resolves contests, and what it knows beyond the dataset that has them.
#[derive(Clone, Copy)]
pub(crate) struct Resolver<'a> {
    pub writer: Writer,
    pub site: &'a str,
    /// The batches whose versions another site may have dropped.
    pub stable_elsewhere: &'a VersionVector,
    /// The dataset that the site's clients see, if the contests are in a received one.
    pub home: Option<&'a Dataset>,
}

impl SiteData<'_> {
    /// Whether merges have opened contests in a range, which its primary has to resolve before the end of the
    /// turn.
    pub fn has_contests(&self, slots: SlotRange) -> bool {
        let range = self.site.range(slots).filter(|range| range.has_writer());
        range.and_then(|range| range.state()).is_some_and(|state| state.versions.has_contests())
    }

    /// Does a slice of the search for the contests that an earlier primary may have left unresolved in a range.
    /// Returns true at its end.
    pub fn reopen_contests(&mut self, slots: SlotRange, search: &mut ContestSearch) -> bool {
        let shared = self.site.range_mut(slots).and_then(|range| range.shared.as_mut());
        shared.is_none_or(|shared| shared.state.versions.reopen_contests(search))
    }

    /// Takes some of the contests of a range. Returns the record that resolves them, unless they need no
    /// effect.
    pub fn take_resolutions(&mut self, slots: SlotRange, stable_elsewhere: &VersionVector) -> Option<Record> {
        let range = self.site.range_mut(slots)?;
        let resolver =
            Resolver { writer: range.writer?, site: &self.data.config.site_id, stable_elsewhere, home: None };
        resolver.take_resolutions(self.data, range.shared.as_mut()?)
    }
}

impl Resolver<'_> {
    /// Takes some of the contests of a dataset. Returns the record that resolves them, unless they need no
    /// effect.
    pub fn take_resolutions(self, data: &Dataset, shared: &mut Shared) -> Option<Record> {
        let state = &mut shared.state;
        let now = data.now.unix_ms();
        let contests =
            Vec::from_iter(std::iter::from_fn(|| state.versions.take_contest()).take(CONTESTS_PER_BATCH));
        let mut resolutions = Vec::new();
        // A resolution opens the contest again when it merges here. Answering that too would never end.
        for contest in contests.iter().filter(|contest| contest.cause.writer != self.writer) {
            let key = contest.key();
            // A cache may have evicted the key, and then leaves the contest to the other sites.
            let Some(entry) = stored_entry(data, key) else { continue };
            let circumstances = Circumstances {
                now_ms: now.0,
                is_hidden: entry.is_expired(now),
                has_expired_at_home: self.home.is_some_and(|home| has_expired(home, key, None)),
                has_any_evicted: shared.beside.evictions.is_anywhere(),
                stable_elsewhere: self.stable_elsewhere,
            };
            for resolution in state.versions.resolve(contest, circumstances) {
                // An element without a version goes with any expiry, even if it belongs to the generation
                // that lives. A rebase can leave such elements beside a namesake, and the expiry is then left
                // out.
                if matches!(resolution, Resolution::Expire { .. }) && has_stable_elements(state, key, entry) {
                    continue;
                }
                resolutions.push((key, resolution));
            }
        }
        if resolutions.is_empty() {
            return None;
        }
        let mut stamp = state.clock;
        let effects = resolutions.iter().map(|(key, resolution)| {
            stamp = stamp.next(now.0);
            Effect { key: *key, change: resolution.change(stamp) }
        });
        Some(Record::Batch(state.compose((self.writer, self.site), now.0, effects)))
    }
}
