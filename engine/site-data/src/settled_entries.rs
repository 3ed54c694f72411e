//! Decides which entries of a stream XREAD may show, so that a reader passes no entry that is still on its way.
//!
//! A site gives a new entry a greater id than all that it has. So an entry is *settled* when every connected
//! site has it, and all that those sites wrote before they had it has arrived. That needs no clock.

use squall_dataset::Role;
use squall_site::{Element, Key, Kind, Version};

use crate::site::{SiteData, site_slot};
use crate::stream_effects::entry_name;

/// An entry of this age is shown in any case, so that a site which makes no progress does not stop the readers.
const HELD_MS_MAX: u64 = 5_000;

impl SiteData<'_> {
    /// Notes that the replicas of this primary show the entries that have been held for long enough. A replica has only
    /// its primary's gaps in its append-only file, so those have to cover the replica's readers too.
    pub fn allow_for_replicas(&mut self) {
        let shown_ms = &mut self.data.stream_readers.shown_elsewhere_ms;
        *shown_ms = (*shown_ms).max(self.data.now.unix_ms().0.saturating_sub(HELD_MS_MAX));
    }

    /// Releases the settled entries of a stream for XREAD.
    pub fn release_entries(&mut self, key: Key<'_>) {
        let slot = site_slot(self.data, key.db, key.name);
        let range = slot.map_or(self.site.ranges.first(), |slot| self.site.range_with(slot));
        let Some((range, state)) = range.and_then(|range| Some((range, range.state()?))) else { return };
        // A replica does not hear the other sites, and learns only what has become stable.
        let is_primary = self.data.role == Role::Primary;
        let now_ms = self.data.now.unix_ms().0;
        let has_settled = |version: Version| {
            is_primary && range.settled.iter().all(|at_site| at_site.has(version))
                || state.ledger.stable.has(version)
                || version.unix_ms.saturating_add(HELD_MS_MAX) <= now_ms
        };
        let is_settled = |entry: &Element| entry.values.iter().all(|value| has_settled(value.version));
        self.data.stream_readers.release(&self.data.keyspace, key.db, key.name, |id| {
            state.versions.with_element(key, Kind::Stream, &entry_name(id), is_settled).unwrap_or(true)
        });
    }
}
